//! Counters of events.

#[cfg(test)]
pub(crate) fn describe(_api: &mut crate::openapi::Api) {}
