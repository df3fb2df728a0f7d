//! User events and members of the Serf pool.

#[cfg(test)]
pub(crate) fn describe(_api: &mut crate::openapi::Api) {}
