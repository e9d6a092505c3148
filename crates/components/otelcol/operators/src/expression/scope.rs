//! The values that an expression can refer to, and the limit on the work of one evaluation.

use std::cell::Cell;

use crate::entry::{Entry, Value};

/// The maximum number of steps of one evaluation, which is also Expr's default memory budget. Lists come from
/// log records, so nested predicates could otherwise take unbounded time and memory.
const MAX_STEPS: usize = 1_000_000;
/// The size of a stored result that counts as one step. The results are therefore limited to 64 MB.
const BYTES_PER_STEP: usize = 64;

/// The context of an expression.
#[derive(Clone, Copy)]
pub(super) struct Scope<'a, 'b> {
    pub entry: &'a Entry<'a>,
    /// The current element of the innermost predicate.
    pub element: Option<Element<'a>>,
    /// The variable of the innermost `let`.
    pub variable: Option<&'a Variable<'a>>,
    pub budget: &'b Budget,
}

impl<'a> Scope<'a, '_> {
    /// Returns the value of a variable.
    pub fn lookup(self, slot: Slot) -> Option<&'a Value<'a>> {
        let mut variables = std::iter::successors(self.variable, |variable| variable.outer);
        variables.find(|variable| variable.slot == slot).map(|variable| variable.value)
    }
}

/// Identifies a variable by the number of `let` expressions that enclose its declaration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Slot(pub usize);

/// The value that a `let` has bound.
pub(super) struct Variable<'a> {
    pub slot: Slot,
    pub value: &'a Value<'a>,
    /// The variable of the enclosing `let`.
    pub outer: Option<&'a Self>,
}

/// What `#`, `#index` and `#acc` refer to.
#[derive(Clone, Copy)]
pub(super) struct Element<'a> {
    pub value: &'a Value<'a>,
    pub index: usize,
    /// Set only in `reduce`.
    pub accumulator: Option<&'a Value<'a>>,
}

/// The steps that an evaluation has taken.
#[derive(Default)]
pub(super) struct Budget(Cell<usize>);

impl Budget {
    /// Accounts for one evaluation of a predicate.
    pub fn step(&self) -> Result<(), String> {
        self.spend(1)
    }

    /// Accounts for a result that is kept.
    pub fn store(&self, value: &Value<'_>) -> Result<(), String> {
        self.spend(crate::entry::value_size(value) / BYTES_PER_STEP)
    }

    fn spend(&self, steps: usize) -> Result<(), String> {
        self.0.set(self.0.get().saturating_add(steps));

        if self.0.get() > MAX_STEPS {
            return Err(format!("the expression takes more than {MAX_STEPS} steps; use shorter lists"));
        }
        Ok(())
    }
}
