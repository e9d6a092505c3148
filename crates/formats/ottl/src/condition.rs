//! Conditions: comparisons combined with boolean operators.

use otlp::{Entry, Value};

use crate::compare::Comparison;
use crate::context::Context;
use crate::datum::Datum;
use crate::error::{CompileError, Error, RunError};
use crate::expression::{Compiler, Converter, Expression};
use crate::parser;
use crate::path::EvalContext;
use crate::scratch::Scratch;
use crate::tree::{BoolExpr, NodeKind};

/// A compiled boolean expression over a record.
#[derive(Debug)]
pub struct Condition(pub(crate) Predicate);

impl Condition {
    /// Parses a condition, such as `attributes["a"] == "b" and not IsMatch(name, "x.*")`.
    ///
    /// # Errors
    /// Returns an error if the condition is invalid or uses a name that the context does not define.
    pub fn parse(text: &str, context: Context) -> Result<Self, Error> {
        let tree = parser::condition(text);
        let predicate = tree.and_then(|tree| Predicate::compile(&tree, Compiler { context }));
        predicate.map(Self).map_err(|error| error.in_text(text))
    }

    /// Evaluates the condition for a record.
    ///
    /// # Errors
    /// Returns an error if a function or an arithmetic operation fails. Comparing incompatible types is not
    /// an error.
    pub fn evaluate(&self, entry: &Entry<'_>, scratch: &Scratch) -> Result<bool, RunError> {
        self.0.evaluate(EvalContext { entry, scratch })
    }
}

#[derive(Debug)]
pub(crate) enum Predicate {
    Constant(bool),
    Comparison(Box<(Expression, Comparison, Expression)>),
    Call(Box<Converter>),
    Not(Box<Predicate>),
    All(Vec<Predicate>),
    Any(Vec<Predicate>),
}

/// The operator that joins the terms of a condition.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Connective {
    Or,
    And,
}

impl Predicate {
    pub(crate) fn compile(expr: &BoolExpr, compiler: Compiler) -> Result<Self, CompileError> {
        Ok(match expr {
            BoolExpr::Or(terms) => Self::compile_terms(terms, Connective::Or, compiler)?,
            BoolExpr::And(terms) => Self::compile_terms(terms, Connective::And, compiler)?,
            BoolExpr::Not(inner) => match Self::compile(inner, compiler)? {
                Self::Constant(flag) => Self::Constant(!flag),
                predicate => Self::Not(Box::new(predicate)),
            },
            BoolExpr::Comparison(left, operator, right) => {
                let (left, right) = (compiler.expression(left)?, compiler.expression(right)?);
                let comparison = Comparison::from_operator(operator);
                if let (Expression::Constant(left), Expression::Constant(right)) = (&left, &right) {
                    return Ok(Self::Constant(comparison.evaluate(left, right)));
                }
                Self::Comparison(Box::new((left, comparison, right)))
            }
            BoolExpr::Plain(node) => match &node.kind {
                NodeKind::Call(call) => Self::Call(Box::new(compiler.converter(call)?)),
                kind => Self::Constant(*kind == NodeKind::Bool(true)),
            },
        })
    }

    /// Compiles an `and` or `or`. As in the reference implementation, a constant term can decide the result
    /// even if other terms would fail.
    fn compile_terms(
        terms: &[BoolExpr],
        connective: Connective,
        compiler: Compiler,
    ) -> Result<Self, CompileError> {
        let is_any = connective == Connective::Or;

        let mut predicates =
            terms.iter().map(|term| Self::compile(term, compiler)).collect::<Result<Vec<_>, _>>()?;
        if predicates.iter().any(|predicate| matches!(predicate, Self::Constant(flag) if *flag == is_any)) {
            return Ok(Self::Constant(is_any));
        }
        predicates.retain(|predicate| !matches!(predicate, Self::Constant(_)));
        Ok(match predicates.len() {
            0 => Self::Constant(!is_any),
            1 => predicates.remove(0),
            _ if is_any => Self::Any(predicates),
            _ => Self::All(predicates),
        })
    }

    pub(crate) fn evaluate(&self, eval_context: EvalContext<'_, '_>) -> Result<bool, RunError> {
        match self {
            Self::Constant(flag) => Ok(*flag),
            Self::Comparison(operands) => {
                let (left, comparison, right) = operands.as_ref();
                let left = left.eval(eval_context)?;
                match right {
                    Expression::Constant(right) => Ok(comparison.evaluate(&left, right)),
                    _ => Ok(comparison.evaluate(&left, &right.eval(eval_context)?)),
                }
            }
            Self::Call(call) => match call.eval(eval_context)? {
                Datum::Plain(Value::Bool(flag)) => Ok(flag),
                other => other.type_mismatch("a boolean from a function used as a condition"),
            },
            Self::Not(predicate) => predicate.evaluate(eval_context).map(|flag| !flag),
            Self::All(predicates) => {
                for predicate in predicates {
                    if !predicate.evaluate(eval_context)? {
                        return Ok(false);
                    }
                }
                Ok(true)
            }
            Self::Any(predicates) => {
                for predicate in predicates {
                    if predicate.evaluate(eval_context)? {
                        return Ok(true);
                    }
                }
                Ok(false)
            }
        }
    }
}
