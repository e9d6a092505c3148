//! Limits the work of evaluating text that is not trusted, such as a file that is open in an editor.
//!
//! Each operation is cheap for small operands, but modules pass results on, so a few lines can double a value
//! many times. The evaluator therefore charges the size of every value that an expression reads or computes.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use super::EvalError;
use crate::ast::{Expr, ExprKind};
use crate::diagnostics::Diagnostic;
use crate::value::Value;

/// The size limit of one value, which is about 10,000 targets. It also bounds the cost of one operation.
const MAX_VALUE_BYTES: usize = 2 << 20;
/// The limit of all charges together. An ordinary configuration of 50,000 lines stays below it.
const MAX_TOTAL_BYTES: usize = 128 << 20;
/// The nesting limit of a value. Values are compared and dropped recursively.
const MAX_DEPTH: usize = 256;
/// The size of a value without its text and its items.
const VALUE_BYTES: usize = 32;

/// The allowance for all evaluations in a [`Scope`](crate::Scope) and its children. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Budget(Arc<BudgetState>);

#[derive(Debug, Default)]
struct BudgetState {
    spent: AtomicUsize,
    exhaustion: OnceLock<Diagnostic>,
}

impl Budget {
    /// Returns the error at the expression that exceeded a limit. All later evaluations fail with this error.
    #[must_use]
    pub fn exhaustion(&self) -> Option<&Diagnostic> {
        self.0.exhaustion.get()
    }

    /// Evaluates `expr` by calling `evaluate`, and charges the result.
    pub(super) fn meter(
        &self,
        expr: &Expr,
        evaluate: impl FnOnce() -> Result<Value, EvalError>,
    ) -> Result<Value, EvalError> {
        if let Some(error) = self.exhaustion() {
            return Err(Box::new(error.clone()));
        }

        let value = evaluate()?;
        self.charge(expr, &value)?;
        Ok(value)
    }

    fn charge(&self, expr: &Expr, value: &Value) -> Result<(), EvalError> {
        let size = match expr.kind {
            // The parts of these expressions have been charged already.
            ExprKind::Array(_) | ExprKind::Object(_) | ExprKind::Paren(_) => Some(VALUE_BYTES),
            _ => add_size(0, value, MAX_DEPTH),
        };

        let message = match size {
            None => "this value is too large to check",
            Some(size) if self.0.spent.fetch_add(size, Ordering::Relaxed) + size > MAX_TOTAL_BYTES => {
                "the values up to here are too large to check"
            }
            Some(_) => return Ok(()),
        };

        let error = self.0.exhaustion.get_or_init(|| Diagnostic::error(&expr.file, expr.span, message));
        Err(Box::new(error.clone()))
    }
}

/// Adds the size of a value to `total`, or returns `None` as soon as a limit is exceeded. A shared part
/// counts each time that it occurs, because converting or comparing the value visits it that often.
fn add_size(total: usize, value: &Value, depth_left: usize) -> Option<usize> {
    let text_bytes = match value {
        Value::String(text) => text.len(),
        Value::Bytes(bytes) => bytes.len(),
        Value::Secret(secret) => secret.expose().len(),
        Value::OptionalSecret(secret) => secret.expose().len(),
        _ => 0,
    };

    let total = Some(total + VALUE_BYTES + text_bytes).filter(|total| *total <= MAX_VALUE_BYTES)?;
    let depth_left = depth_left.checked_sub(1)?;

    match value {
        Value::Array(items) => items.iter().try_fold(total, |total, item| add_size(total, item, depth_left)),
        Value::Object(fields) => fields
            .iter()
            .try_fold(total, |total, (name, field)| add_size(total + name.len(), field, depth_left)),
        _ => Some(total),
    }
}
