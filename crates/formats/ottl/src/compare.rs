//! Comparison of values. Comparing incompatible types is not an error; the values are unequal
//! (<https://github.com/open-telemetry/opentelemetry-collector-contrib/blob/main/pkg/ottl/LANGUAGE.md#comparison-rules>).

use std::cmp::Ordering;

use otlp::Value;

use crate::datum::Datum;

/// A comparison operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Comparison {
    Equal,
    Different,
    Less,
    AtMost,
    Greater,
    AtLeast,
}

impl Comparison {
    pub(crate) fn of(sign: &str) -> Self {
        match sign {
            "==" => Self::Equal,
            "!=" => Self::Different,
            "<" => Self::Less,
            "<=" => Self::AtMost,
            ">" => Self::Greater,
            _ => Self::AtLeast,
        }
    }

    /// Evaluates the operator for an ordering. `None` means that the values are unordered.
    fn takes(self, order: Option<Ordering>) -> bool {
        match self {
            Self::Equal => order == Some(Ordering::Equal),
            Self::Different => order != Some(Ordering::Equal),
            Self::Less => order == Some(Ordering::Less),
            Self::AtMost => matches!(order, Some(Ordering::Less | Ordering::Equal)),
            Self::Greater => order == Some(Ordering::Greater),
            Self::AtLeast => matches!(order, Some(Ordering::Greater | Ordering::Equal)),
        }
    }

    /// Evaluates the operator for values that support only equality.
    fn takes_equality(self, is_equal: bool) -> bool {
        match self {
            Self::Equal => is_equal,
            Self::Different => !is_equal,
            _ => false,
        }
    }

    /// Evaluates `left OPERATOR right`.
    pub(crate) fn holds(self, left: &Datum<'_>, right: &Datum<'_>) -> bool {
        use Datum::{Duration, Messages, Plain, SpanId, Time, TraceId};
        use Value::{Bool, Bytes, Double, Empty, Int, List, Map, Text};
        match (left, right) {
            (Plain(left), Plain(right)) => match (left, right) {
                (Text(left), Text(right)) => self.takes(Some(left.as_bytes().cmp(right.as_bytes()))),
                (Int(left), Int(right)) => self.takes(Some(left.cmp(right))),
                (Int(left), Double(right)) => self.takes((*left as f64).partial_cmp(right)),
                (Double(left), Int(right)) => self.takes(left.partial_cmp(&(*right as f64))),
                (Double(left), Double(right)) => self.takes(left.partial_cmp(right)),
                (Bool(left), Bool(right)) => self.takes(Some(left.cmp(right))),
                (Bytes(left), Bytes(right)) => self.takes(Some(left.cmp(right))),
                (Empty, Empty) => self.takes(Some(Ordering::Equal)),
                (List(_), List(_)) | (Map(_), Map(_)) => self.takes_equality(is_same(left, right)),
                _ => self == Self::Different,
            },
            (Time(left, _), Time(right, _)) => self.takes(Some(left.cmp(right))),
            (Duration(left), Duration(right)) => self.takes(Some(left.cmp(right))),
            (TraceId(left), TraceId(right)) => self.takes_equality(left == right),
            (SpanId(left), SpanId(right)) => self.takes_equality(left == right),
            (Messages(left), Messages(right)) => self.takes_equality(left == right),
            _ => self == Self::Different,
        }
    }
}

/// Compares values deeply, including their types. The order of map keys is ignored.
pub(crate) fn is_same(left: &Value<'_>, right: &Value<'_>) -> bool {
    match (left, right) {
        (Value::List(left), Value::List(right)) => {
            left.len() == right.len() && left.iter().zip(right).all(|(left, right)| is_same(left, right))
        }
        (Value::Map(left), Value::Map(right)) => {
            left.len() == right.len()
                && left.iter().all(|(key, value)| {
                    right
                        .iter()
                        .find(|(other, _)| other == key)
                        .is_some_and(|(_, other)| is_same(value, other))
                })
        }
        _ => left == right,
    }
}
