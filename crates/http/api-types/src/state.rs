//! The state: the current entry of each key.

#[cfg(test)]
pub(crate) fn describe(_api: &mut crate::openapi::Api) {}
