//! Reads and writes the archive's objects in S3-compatible storage or in a mounted directory.
//!
//! [`open`] turns a [`BucketConfig`] into a [`StorageClient`], which implements the archive's
//! [`Bucket`](tidings_archive::Bucket). Its calls block, while the requests run on threads of their own. `object_store`
//! signs, retries and parses S3's requests; this crate sends them, chooses the credentials, and explains failures.
//!
//! No message contains a credential, and the instance metadata service is asked only if the configuration allows it.
//!
//! # Invariants
//!
//! - An object counts as missing only if S3 answers `NoSuchKey`, or the directory has its marker file.
//! - A truncated list, a foreign document or a part of an object is an error, never a shorter answer.
//! - No message contains a credential, and `object_store` never chooses their source, because it would fall back to the
//!   instance metadata service.

mod client;
mod config;
mod credentials;
mod directory;
mod failure;
mod location;
mod progress;
mod s3;
#[cfg(test)]
mod tests;
mod traffic;
mod transport;
mod upload_headers;

pub use client::{StorageClient, open, open_with_variables};
pub use config::{BucketConfig, OpenError, ServerSideEncryption};
pub use directory::MARKER_FILE;
pub use location::{Endpoint, InvalidAddress, KmsKey, Location, Region};
pub use traffic::Traffic;
