//! The part of the history that is in object storage.
