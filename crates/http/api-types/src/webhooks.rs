//! Webhooks and other sinks.

#[cfg(test)]
pub(crate) fn describe(_api: &mut crate::openapi::Api) {}
