//! One `[[event]]` of a mapping.

mod application;
mod compilation;
mod compiled;

pub(crate) use compilation::FieldCompiler;
pub(crate) use compiled::Rule;
