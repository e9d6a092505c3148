//! Comparison of values. Comparing incompatible types is not an error; the values are unequal
//! (<https://github.com/open-telemetry/opentelemetry-collector-contrib/blob/main/pkg/ottl/LANGUAGE.md#comparison-rules>).

use std::cmp::Ordering;

use otlp::Value;

use crate::datum::Datum;

/// A comparison operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Comparison {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

impl Comparison {
    pub(crate) fn from_operator(operator: &str) -> Self {
        match operator {
            "==" => Self::Equal,
            "!=" => Self::NotEqual,
            "<" => Self::Less,
            "<=" => Self::LessOrEqual,
            ">" => Self::Greater,
            _ => Self::GreaterOrEqual,
        }
    }

    /// Evaluates the operator for an ordering. `None` means that the values are unordered.
    fn accepts_ordering(self, order: Option<Ordering>) -> bool {
        match self {
            Self::Equal => order == Some(Ordering::Equal),
            Self::NotEqual => order != Some(Ordering::Equal),
            Self::Less => order == Some(Ordering::Less),
            Self::LessOrEqual => matches!(order, Some(Ordering::Less | Ordering::Equal)),
            Self::Greater => order == Some(Ordering::Greater),
            Self::GreaterOrEqual => matches!(order, Some(Ordering::Greater | Ordering::Equal)),
        }
    }

    /// Evaluates the operator for values that support only equality.
    fn accepts_equality(self, is_equal: bool) -> bool {
        match self {
            Self::Equal => is_equal,
            Self::NotEqual => !is_equal,
            _ => false,
        }
    }

    /// Evaluates `left OPERATOR right`.
    pub(crate) fn evaluate(self, left: &Datum<'_>, right: &Datum<'_>) -> bool {
        use Datum::{Duration, Messages, Plain, SpanId, Time, TraceId};
        use Value::{Bool, Bytes, Double, Empty, Int, List, Map, Text};
        match (left, right) {
            (Plain(left), Plain(right)) => match (left, right) {
                (Text(left), Text(right)) => {
                    self.accepts_ordering(Some(left.as_bytes().cmp(right.as_bytes())))
                }
                (Int(left), Int(right)) => self.accepts_ordering(Some(left.cmp(right))),
                (Int(left), Double(right)) => self.accepts_ordering((*left as f64).partial_cmp(right)),
                (Double(left), Int(right)) => self.accepts_ordering(left.partial_cmp(&(*right as f64))),
                (Double(left), Double(right)) => self.accepts_ordering(left.partial_cmp(right)),
                (Bool(left), Bool(right)) => self.accepts_ordering(Some(left.cmp(right))),
                (Bytes(left), Bytes(right)) => self.accepts_ordering(Some(left.cmp(right))),
                (Empty, Empty) => self.accepts_ordering(Some(Ordering::Equal)),
                (List(_), List(_)) | (Map(_), Map(_)) => self.accepts_equality(left.is_equivalent(right)),
                _ => self == Self::NotEqual,
            },
            (Time(left, _), Time(right, _)) => self.accepts_ordering(Some(left.cmp(right))),
            (Duration(left), Duration(right)) => self.accepts_ordering(Some(left.cmp(right))),
            (TraceId(left), TraceId(right)) => self.accepts_equality(left == right),
            (SpanId(left), SpanId(right)) => self.accepts_equality(left == right),
            (Messages(left), Messages(right)) => self.accepts_equality(left == right),
            _ => self == Self::NotEqual,
        }
    }
}
