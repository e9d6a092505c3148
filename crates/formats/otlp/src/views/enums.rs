//! The enums of OTLP. They are open: a field can hold a value that this version does not know.

use crate::schema::{SEVERITIES, SPAN_KINDS, STATUS_CODES, TEMPORALITIES};

macro_rules! open_enum {
    ($(#[$doc:meta])* $name:ident($names:ident) { $($constant:ident = $value:literal),* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
        pub struct $name(pub(crate) u64);

        impl $name {
            $(
                #[doc = concat!("The value `", stringify!($constant), "`.")]
                pub const $constant: Self = Self($value);
            )*

            /// Returns the value with this name, which has no prefix.
            #[must_use]
            pub fn from_name(name: &str) -> Option<Self> {
                $names.iter().position(|other| *other == name).map(|number| Self(number as u64))
            }

            /// Returns the name without its prefix, or `None` for an unknown value.
            #[must_use]
            pub fn name(self) -> Option<&'static str> {
                $names.get(self.0 as usize).copied()
            }
        }

        impl From<i32> for $name {
            fn from(number: i32) -> Self {
                // Protobuf sign-extends a negative value to 64 bits.
                Self(i64::from(number) as u64)
            }
        }

        impl From<$name> for i32 {
            fn from(value: $name) -> Self {
                value.0 as Self
            }
        }
    };
}

open_enum! {
    /// The role of a span in a request.
    SpanKind(SPAN_KINDS) { UNSPECIFIED = 0, INTERNAL = 1, SERVER = 2, CLIENT = 3, PRODUCER = 4, CONSUMER = 5 }
}

open_enum! {
    /// The outcome of a span.
    StatusCode(STATUS_CODES) { UNSET = 0, OK = 1, ERROR = 2 }
}

open_enum! {
    /// The severity number of a log record, from 1 (`TRACE`) to 24 (`FATAL4`).
    Severity(SEVERITIES) { UNSPECIFIED = 0, INFO = 9 }
}

open_enum! {
    /// The aggregation temporality of a sum or a histogram.
    Temporality(TEMPORALITIES) { UNSPECIFIED = 0, DELTA = 1, CUMULATIVE = 2 }
}
