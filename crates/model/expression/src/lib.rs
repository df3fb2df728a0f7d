//! The language in which users write filters, mappings, rules and paths: a subset of CEL, the Common Expression
//! Language. `docs/reference/expressions.md` teaches it.
//!
//! ```text
//! text ──parse──▶ syntax tree ──Compiler: resolve names──▶ Node ──Scope: variables, Budget──▶ Value, or Problem
//! ```
//!
//! A *host*, such as a filter or a mapping, declares its variables and its own functions to the [`Compiler`], and
//! supplies their values to the [`Scope`]. Every step of an evaluation is charged to a [`Budget`]. JSON stays text until
//! an expression looks inside. A [`Template`] is a text with expressions, and a [`PayloadPath`] is the simplest
//! expression, which is read without a scope.
//!
//! Nothing here does I/O, reads a clock, or uses randomness.
//!
//! # Invariants
//!
//! - There is one evaluator, and every step of it is charged to a `Budget`. CEL's conformance cases check it;
//!   `tests/conformance/differences.txt` lists those that do not pass, with the reasons.
//! - A stored filter or mapping gives the same results in later versions. The two differ only in their `Reading`: a
//!   mapping copies JSON exactly as it is written, and a filter sees the values that a decoder would produce.

mod budget;
mod compiler;
mod error;
mod evaluation;
mod forms;
mod function;
mod literal;
mod node;
mod operator;
mod path;
mod pattern;
mod released;
mod step;
mod syntax;
mod template;
#[cfg(test)]
mod tests;
mod text;
mod time;
mod value;

pub use budget::{Budget, Evaluated, MEMORY_BYTES_PER_STEP, Mark, Problem, optional};
pub use compiler::{Compiler, HostFunction};
pub use error::{CompileError, EXPRESSION_BYTES_MAX, SyntaxFault};
pub use evaluation::{Host, Scope};
pub use forms::{first_sentence_of, host_of, message_of};
pub use function::{Function, ResultKind};
pub use literal::Literal;
pub use node::{Loop, LoopKind, LoopVariables, Node};
pub use operator::Operator;
pub use path::{ITEM_NAMES, PayloadPath, PayloadPathError};
pub use step::Step;
pub use template::{Part, Placeholder, Template};
pub use text::{digest, end_of_chars, escaped_len};
pub use value::{Member, Members, Reading, Value};
