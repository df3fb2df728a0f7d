//! The sections that tell which events can have a text.

pub(super) mod code_grams;
pub(super) mod dictionary;
pub(super) mod ids;
pub(super) mod token_collector;
pub(super) mod tokens;
