//! Limits the regular expressions that validation compiles for an editor.
//!
//! A pattern of ten bytes, such as `\pL{150}`, compiles to megabytes. Validation hooks cannot be interrupted,
//! so their cost is estimated in advance, with every string of a block treated as a pattern.

use syntax::ast::{Body, Expr, ExprKind, Stmt};
use syntax::{Scope, Value};

/// The budget of one validation, in bytes of plain patterns. A file of 5,000 lines needs a few percent of it.
const TOTAL_COST: usize = 4_000_000;
/// The cost of a pattern with a Unicode class, relative to one without.
const UNICODE_CLASS_FACTOR: usize = 100;
/// The largest count of a repetition in RE2. A larger one is rejected before compilation.
const MAX_REPETITIONS: usize = 1000;

/// The estimated cost of the patterns that a validation has compiled.
#[derive(Default)]
pub(super) struct PatternBudget {
    spent: usize,
}

impl PatternBudget {
    /// Spends the cost of a block's patterns. Returns `false` and spends nothing if they exceed the budget.
    pub fn try_spend(&mut self, body: &Body, scope: &Scope) -> bool {
        let total = self.spent.saturating_add(body_cost(body, scope));
        if total > TOTAL_COST {
            return false;
        }

        self.spent = total;
        true
    }
}

fn body_cost(body: &Body, scope: &Scope) -> usize {
    let costs = body.statements.iter().map(|statement| match statement {
        Stmt::Attribute(attribute) => expression_cost(&attribute.value, scope),
        Stmt::Block(block) => body_cost(&block.body, scope),
    });
    costs.fold(0, usize::saturating_add)
}

/// A pattern can be computed or come from a module's argument, so its value counts instead of its text.
fn expression_cost(expr: &Expr, scope: &Scope) -> usize {
    // One unknown item must not hide the other items of a list.
    if let ExprKind::Array(_) | ExprKind::Object(_) = expr.kind {
        let costs = expr.children().into_iter().map(|child| expression_cost(child, scope));
        return costs.fold(0, usize::saturating_add);
    }

    syntax::eval(expr, scope).map_or(0, |value| value_cost(&value))
}

fn value_cost(value: &Value) -> usize {
    match value {
        Value::String(text) => pattern_cost(text),
        Value::Bytes(bytes) => pattern_cost(&String::from_utf8_lossy(bytes)),
        Value::Array(items) => items.iter().map(value_cost).fold(0, usize::saturating_add),
        Value::Object(fields) => {
            fields.iter().map(|(_, field)| value_cost(field)).fold(0, usize::saturating_add)
        }
        _ => 0,
    }
}

fn pattern_cost(pattern: &str) -> usize {
    let in_braces = pattern.split('{').skip(1).filter_map(|rest| Some(rest.split_once('}')?.0));
    let counts = in_braces.flat_map(|bounds| bounds.split(',')).filter_map(|count| count.parse().ok());
    let repetitions = counts.fold(1, usize::max).min(MAX_REPETITIONS);

    let has_unicode_class = pattern.contains("\\p") || pattern.contains("\\P");
    let class_factor = if has_unicode_class { UNICODE_CLASS_FACTOR } else { 1 };

    pattern.len().saturating_mul(repetitions * class_factor)
}

#[cfg(test)]
mod tests {
    use super::PatternBudget;

    #[test]
    fn costly_patterns_exceed_the_budget_and_ordinary_ones_do_not() {
        let rules = |regex: &str, count| {
            let text = format!("rule {{ regex = `{regex}` }}\n").repeat(count);
            syntax::parse("f", &text).0.body
        };
        let scope = syntax::Scope::new();
        let mut budget = PatternBudget::default();

        assert!(!budget.try_spend(&rules(r"\pL{150}x", 200), &scope));
        assert!(budget.try_spend(&rules(r"([^:]+):\d{1,5}", 2000), &scope));

        let accepted = (0..200).filter(|_| budget.try_spend(&rules(r"\pL{150}x", 1), &scope)).count();
        assert!((1..40).contains(&accepted), "{accepted}");
    }

    #[test]
    fn computed_patterns_have_the_cost_of_their_value() {
        let scope = syntax::Scope::new().with("pattern", syntax::Value::String(r"\pL{900}".repeat(9).into()));

        for regex in [
            "pattern",
            "[{ a = pattern }, undefined]",
            r"`\pL{9` + `00}` + `and a long enough literal after the class`",
        ] {
            let body = syntax::parse("f", &format!("regex = {regex}")).0.body;
            assert!(!PatternBudget::default().try_spend(&body, &scope), "{regex}");
        }
    }
}
