//! Nomad's routes for objects.

#[cfg(test)]
pub(crate) fn describe(_api: &mut crate::openapi::Api) {}
