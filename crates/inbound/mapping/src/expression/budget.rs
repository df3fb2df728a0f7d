//! Bounds the time and the memory that mapping one body takes.

use std::cell::Cell;

/// Maximum number of steps for one body. A step is one operation, 16 copied bytes or
/// 128 skipped ones. An alert takes about 400.
pub const STEPS_MAX: usize = 6_000_000;

const COPIED_BYTES_PER_STEP: usize = 16;
const SKIPPED_BYTES_PER_STEP: usize = 128;

/// The memory of one field or item, in steps.
const MEMBER_STEPS: usize = 5;

/// Why an expression has no value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Problem<'a> {
    /// The delivery has nothing at this path. A list of alternatives then continues with the next one.
    Missing(&'a str),
    /// An operation cannot be applied to its operands.
    Invalid(String),
    /// The budget is used up. Every further step fails too.
    TooCostly,
}

/// The result of an expression, or of a part of its evaluation.
pub(crate) type Evaluated<'a, T> = Result<T, Problem<'a>>;

/// The steps that remain.
pub(crate) struct Budget(Cell<usize>);

impl Default for Budget {
    fn default() -> Budget {
        Budget(Cell::new(STEPS_MAX))
    }
}

impl Budget {
    pub(crate) fn spend(&self, steps: usize) -> Evaluated<'static, ()> {
        let rest = self.0.get().saturating_sub(steps);
        self.0.set(rest);
        if rest == 0 {
            return Err(Problem::TooCostly);
        }
        Ok(())
    }

    pub(crate) fn copy(&self, bytes: usize) -> Evaluated<'static, ()> {
        self.spend(1 + bytes / COPIED_BYTES_PER_STEP)
    }

    pub(crate) fn skip(&self, bytes: usize) -> Evaluated<'static, ()> {
        self.spend(bytes / SKIPPED_BYTES_PER_STEP)
    }

    pub(crate) fn add_members(&self, count: usize) -> Evaluated<'static, ()> {
        self.spend(count.saturating_mul(MEMBER_STEPS))
    }
}
