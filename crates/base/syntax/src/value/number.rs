//! Numbers, which are one type in the language and have three internal representations.

use std::cmp::Ordering;
use std::fmt;

/// A number. Arithmetic promotes unsigned to signed to float.
#[derive(Clone, Copy, Debug)]
pub enum Number {
    /// A signed integer.
    Int(i64),
    /// An unsigned integer; literals above `i64::MAX`.
    Uint(u64),
    /// A float.
    Float(f64),
}

impl Number {
    /// Converts to the nearest float.
    #[must_use]
    #[expect(clippy::cast_precision_loss, reason = "the configuration language defines this conversion")]
    pub const fn to_f64(self) -> f64 {
        match self {
            Self::Int(n) => n as f64,
            Self::Uint(n) => n as f64,
            Self::Float(n) => n,
        }
    }

    /// Converts to a signed integer. Floats truncate toward zero and saturate; unsigned integers wrap.
    #[must_use]
    pub const fn to_i64(self) -> i64 {
        match self {
            Self::Int(n) => n,
            Self::Uint(n) => n.cast_signed(),
            #[expect(
                clippy::cast_possible_truncation,
                reason = "the configuration language defines this conversion"
            )]
            Self::Float(n) => n as i64,
        }
    }

    /// Whether this is zero.
    #[must_use]
    pub fn is_zero(self) -> bool {
        match self {
            Self::Int(n) => n == 0,
            Self::Uint(n) => n == 0,
            Self::Float(n) => n == 0.0,
        }
    }
}

/// Compares by value across kinds. If either number is a float, both are compared as floats.
impl PartialOrd for Number {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        match (*self, *other) {
            (Self::Uint(a), Self::Uint(b)) => Some(a.cmp(&b)),
            (Self::Float(_), _) | (_, Self::Float(_)) => self.to_f64().partial_cmp(&other.to_f64()),
            (Self::Int(a), Self::Int(b)) => Some(a.cmp(&b)),
            (Self::Int(a), Self::Uint(b)) => Some(u64::try_from(a).map_or(Ordering::Less, |a| a.cmp(&b))),
            (Self::Uint(a), Self::Int(b)) => Some(u64::try_from(b).map_or(Ordering::Greater, |b| a.cmp(&b))),
        }
    }
}

impl PartialEq for Number {
    fn eq(&self, other: &Self) -> bool {
        self.partial_cmp(other) == Some(Ordering::Equal)
    }
}

/// Floats use the shortest form without an exponent that round-trips.
impl fmt::Display for Number {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Int(n) => n.fmt(f),
            Self::Uint(n) => n.fmt(f),
            Self::Float(n) => go_compat::float::Decimal(*n).fmt(f),
        }
    }
}
