//! The servers that store the timeline.

#[cfg(test)]
pub(crate) fn describe(_api: &mut crate::openapi::Api) {}
