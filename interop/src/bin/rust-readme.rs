//! The first program of the Rust client's README.

include!(concat!(env!("OUT_DIR"), "/readme.rs"));
