//! Publishing and following events.

#[cfg(test)]
pub(crate) fn describe(_api: &mut crate::openapi::Api) {}
