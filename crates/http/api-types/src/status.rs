//! Status, health and metrics.

#[cfg(test)]
pub(crate) fn describe(_api: &mut crate::openapi::Api) {}
