//! Applications: programs with a secret and a role of their own.

#[cfg(test)]
pub(crate) fn describe(_api: &mut crate::openapi::Api) {}
