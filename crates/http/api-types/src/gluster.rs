//! Events of GlusterFS and their settings.

#[cfg(test)]
pub(crate) fn describe(_api: &mut crate::openapi::Api) {}
