//! Conditions: comparisons combined with boolean operators.

use otlp::{Entry, Value};

use crate::compare::Comparison;
use crate::context::Context;
use crate::datum::Datum;
use crate::error::{Error, Fault, RunError};
use crate::expression::{Compiler, Converter, Expression};
use crate::parser;
use crate::place::View;
use crate::scratch::Scratch;
use crate::tree::{Is, Logic};

/// A compiled boolean expression over a record.
#[derive(Debug)]
pub struct Condition(pub(crate) Test);

impl Condition {
    /// Parses a condition, such as `attributes["a"] == "b" and not IsMatch(name, "x.*")`.
    ///
    /// # Errors
    /// Returns an error if the condition is invalid or uses a name that the context does not define.
    pub fn parse(text: &str, context: Context) -> Result<Self, Error> {
        let tree = parser::condition(text);
        let test = tree.and_then(|tree| Test::compile(&tree, Compiler { context }));
        test.map(Self).map_err(|fault| fault.in_text(text))
    }

    /// Evaluates the condition for a record.
    ///
    /// # Errors
    /// Returns an error if a function or an arithmetic operation fails. Comparing incompatible types is not
    /// an error.
    pub fn holds(&self, entry: &Entry<'_>, scratch: &Scratch) -> Result<bool, RunError> {
        self.0.holds(View { entry, scratch })
    }
}

#[derive(Debug)]
pub(crate) enum Test {
    Fixed(bool),
    Compared(Box<(Expression, Comparison, Expression)>),
    Call(Box<Converter>),
    Not(Box<Test>),
    All(Vec<Test>),
    Any(Vec<Test>),
}

impl Test {
    pub(crate) fn compile(logic: &Logic, compiler: Compiler) -> Result<Self, Fault> {
        Ok(match logic {
            Logic::Or(terms) => Self::joined(terms, true, compiler)?,
            Logic::And(terms) => Self::joined(terms, false, compiler)?,
            Logic::Not(inner) => match Self::compile(inner, compiler)? {
                Self::Fixed(flag) => Self::Fixed(!flag),
                test => Self::Not(Box::new(test)),
            },
            Logic::Compared(left, sign, right) => {
                let (left, right) = (compiler.expression(left)?, compiler.expression(right)?);
                let comparison = Comparison::of(sign);
                if let (Expression::Constant(left), Expression::Constant(right)) = (&left, &right) {
                    return Ok(Self::Fixed(comparison.holds(left, right)));
                }
                Self::Compared(Box::new((left, comparison, right)))
            }
            Logic::Plain(node) => match &node.is {
                Is::Call(call) => Self::Call(Box::new(compiler.converter(call)?)),
                is => Self::Fixed(*is == Is::Bool(true)),
            },
        })
    }

    /// Compiles an `and` or `or`. As in the reference implementation, a constant term can decide the result
    /// even if other terms would fail.
    fn joined(terms: &[Logic], is_any: bool, compiler: Compiler) -> Result<Self, Fault> {
        let mut tests =
            terms.iter().map(|term| Self::compile(term, compiler)).collect::<Result<Vec<_>, _>>()?;
        if tests.iter().any(|test| matches!(test, Self::Fixed(flag) if *flag == is_any)) {
            return Ok(Self::Fixed(is_any));
        }
        tests.retain(|test| !matches!(test, Self::Fixed(_)));
        Ok(match tests.len() {
            0 => Self::Fixed(!is_any),
            1 => tests.remove(0),
            _ if is_any => Self::Any(tests),
            _ => Self::All(tests),
        })
    }

    pub(crate) fn holds(&self, view: View<'_, '_>) -> Result<bool, RunError> {
        match self {
            Self::Fixed(flag) => Ok(*flag),
            Self::Compared(sides) => {
                let (left, comparison, right) = sides.as_ref();
                let left = left.eval(view)?;
                match right {
                    Expression::Constant(right) => Ok(comparison.holds(&left, right)),
                    _ => Ok(comparison.holds(&left, &right.eval(view)?)),
                }
            }
            Self::Call(call) => match call.eval(view)? {
                Datum::Plain(Value::Bool(flag)) => Ok(flag),
                other => other.is_no("a boolean from a function used as a condition"),
            },
            Self::Not(test) => test.holds(view).map(|flag| !flag),
            Self::All(tests) => {
                for test in tests {
                    if !test.holds(view)? {
                        return Ok(false);
                    }
                }
                Ok(true)
            }
            Self::Any(tests) => {
                for test in tests {
                    if test.holds(view)? {
                        return Ok(true);
                    }
                }
                Ok(false)
            }
        }
    }
}
