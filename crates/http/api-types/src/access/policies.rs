//! Policies, which give permissions to tokens.

#[cfg(test)]
pub(crate) fn describe(_api: &mut crate::openapi::Api) {}
