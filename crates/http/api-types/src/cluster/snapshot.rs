//! Snapshot files: backup and restore.

#[cfg(test)]
pub(crate) fn describe(_api: &mut crate::openapi::Api) {}
