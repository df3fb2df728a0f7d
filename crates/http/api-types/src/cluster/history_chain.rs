//! The chain of digests that proves that the history was not changed.

#[cfg(test)]
pub(crate) fn describe(_api: &mut crate::openapi::Api) {}
