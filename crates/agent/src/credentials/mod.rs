//! Reads the tokens, secrets and certificates that the configuration names.

pub(crate) mod certificates;
pub(crate) mod secret_file;
pub(crate) mod token;
