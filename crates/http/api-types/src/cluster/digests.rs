//! Digests that compare the histories of servers.

#[cfg(test)]
pub(crate) fn describe(_api: &mut crate::openapi::Api) {}
