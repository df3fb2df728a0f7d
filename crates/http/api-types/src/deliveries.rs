//! Deliveries, attempts and dead letters of webhooks.

#[cfg(test)]
pub(crate) fn describe(_api: &mut crate::openapi::Api) {}
