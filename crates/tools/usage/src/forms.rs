//! Finds the selectors of a query, and those whose series an aggregate can replace.

use std::time::Duration;

use promql_parser::parser::token::{T_DIV, T_GROUP, T_MAX, T_MIN, T_MUL, T_SUM};
use promql_parser::parser::{AggregateExpr, Expr, LabelModifier, VectorSelector};
use serde::Serialize;

use crate::selector::VARIABLE;

/// An output of `prometheus.aggregate`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Output {
    Total,
    Sum,
    Max,
    Min,
}

impl Output {
    pub(crate) const ALL: [Self; 4] = [Self::Total, Self::Sum, Self::Max, Self::Min];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Total => "total",
            Self::Sum => "sum",
            Self::Max => "max",
            Self::Min => "min",
        }
    }
}

/// How a query combines the series of a selector.
#[derive(Clone, Default)]
pub(crate) struct Form {
    /// The output that gives the same result, or `None` if each does.
    pub(crate) output: Option<Output>,
    /// The range of `rate()` or `increase()`.
    pub(crate) range: Option<Duration>,
    grouping: Option<LabelModifier>,
}

impl Form {
    /// Whether the result may have this label. A quoted label name can have a variable.
    pub(crate) fn groups_by(&self, label: &str) -> bool {
        match &self.grouping {
            None => false,
            Some(LabelModifier::Include(by)) => {
                by.labels.iter().any(|name| name == label || name.contains(VARIABLE))
            }
            Some(LabelModifier::Exclude(without)) => without.labels.iter().all(|name| name != label),
        }
    }
}

/// Returns each selector, with its form unless the query needs the raw series.
pub(crate) fn selectors(query: &Expr) -> Vec<(&VectorSelector, Option<Form>)> {
    let mut found = Vec::new();
    let mut pending = vec![query];

    while let Some(expression) = pending.pop() {
        if let Some((selector, form)) =
            form_of(expression).filter(|(selector, _)| selector.matchers.or_matchers.is_empty())
        {
            found.push((selector, Some(form)));
            continue;
        }

        match expression {
            Expr::VectorSelector(selector) => found.push((selector, None)),
            Expr::MatrixSelector(matrix) => found.push((&matrix.vs, None)),
            Expr::Aggregate(aggregate) => {
                pending.extend(aggregate.param.as_deref().into_iter().chain([&*aggregate.expr]))
            }
            Expr::Binary(binary) => pending.extend([&*binary.lhs, &*binary.rhs]),
            Expr::Call(call) => pending.extend(call.args.args.iter().map(|argument| &**argument)),
            Expr::Paren(inner) => pending.push(&inner.expr),
            Expr::Subquery(inner) => pending.push(&inner.expr),
            Expr::Unary(inner) => pending.push(&inner.expr),
            Expr::Extension(extension) => pending.extend(extension.expr.children()),
            Expr::NumberLiteral(_) | Expr::StringLiteral(_) => {}
        }
    }
    found
}

fn form_of(expression: &Expr) -> Option<(&VectorSelector, Form)> {
    match expression {
        Expr::Aggregate(aggregate) => form_of_aggregate(aggregate),
        Expr::Call(call) if call.func.name == "absent" => {
            Some((as_selector(call.args.args.first()?)?, Form::default()))
        }
        _ => None,
    }
}

fn form_of_aggregate(aggregate: &AggregateExpr) -> Option<(&VectorSelector, Form)> {
    let form = |output| Form { output, range: None, grouping: aggregate.modifier.clone() };
    let direct = |output| Some((as_selector(&aggregate.expr)?, form(output)));

    match (aggregate.op.id(), without_factors(&aggregate.expr)) {
        (T_GROUP, _) => direct(None),
        (T_MAX, _) => direct(Some(Output::Max)),
        (T_MIN, _) => direct(Some(Output::Min)),
        (T_SUM, Expr::VectorSelector(selector)) => Some((selector, form(Some(Output::Sum)))),
        (T_SUM, Expr::Call(call)) if matches!(call.func.name, "rate" | "increase") => {
            let Expr::MatrixSelector(matrix) = &**call.args.args.first()? else { return None };
            Some((&matrix.vs, Form { range: Some(matrix.range), ..form(Some(Output::Total)) }))
        }
        _ => None,
    }
}

fn as_selector(expression: &Expr) -> Option<&VectorSelector> {
    match expression {
        Expr::Paren(inner) => as_selector(&inner.expr),
        Expr::VectorSelector(selector) => Some(selector),
        _ => None,
    }
}

/// Removes parentheses and constant factors, over which a sum distributes.
fn without_factors(expression: &Expr) -> &Expr {
    match expression {
        Expr::Paren(inner) => without_factors(&inner.expr),
        Expr::Binary(binary) => match (&*binary.lhs, binary.op.id(), &*binary.rhs) {
            (operand, T_MUL | T_DIV, Expr::NumberLiteral(_)) | (Expr::NumberLiteral(_), T_MUL, operand) => {
                without_factors(operand)
            }
            _ => expression,
        },
        _ => expression,
    }
}
