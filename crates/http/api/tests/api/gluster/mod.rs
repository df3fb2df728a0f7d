//! The routes and formats of GlusterFS.

mod rest;
mod settings;
mod stream;
