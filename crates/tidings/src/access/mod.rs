//! The verbs for credentials and permissions.

pub mod app;
pub mod issuer;
pub mod policy;
pub mod tls;
pub mod token;
