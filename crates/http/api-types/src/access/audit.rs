//! Denied requests that relays report.

#[cfg(test)]
pub(crate) fn describe(_api: &mut crate::openapi::Api) {}
