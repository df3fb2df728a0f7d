//! Reads and writes objects in S3-compatible storage or a directory.
