//! The description of a backend: its URLs, what it requires of a request, and how it responds otherwise.

use crate::reference::Protocol;

/// The text of a response that no public source quotes. A sender must not depend on it.
pub const UNKNOWN_TEXT: &str = "the real text of this response is unknown";

/// The documented behavior of a backend.
#[derive(Clone, Copy, Debug)]
pub struct Profile {
    /// The heading of its recipe in `docs/guides/backends.md`.
    pub name: &'static str,
    /// The URLs at which it accepts data.
    pub intakes: &'static [Intake],
}

/// One URL of a backend. The rules of each list apply in order.
#[derive(Clone, Copy, Debug)]
pub struct Intake {
    /// The host and the path.
    pub url: &'static str,
    /// The protocol of its requests.
    pub protocol: Protocol,
    /// The rules for the headers.
    pub authentication: &'static [Rule<Credential>],
    /// The rules for whole requests.
    pub limits: &'static [Rule<Limit>],
    /// The rules for each sample, data point, log record or span. They do not apply to Loki's entries.
    pub validation: &'static [Rule<Validation>],
}

/// A requirement, and the response to a request that violates it.
#[derive(Clone, Copy, Debug)]
pub struct Rule<T> {
    /// The requirement.
    pub requires: T,
    /// The response to a violation.
    pub otherwise: Reply,
    /// The documentation, code or bug report that the rule comes from, and what the rule assumes beyond it.
    pub source: &'static str,
}

/// The response to a violation. `{n}` in a text stands for the offending number of bytes or items.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reply {
    /// A status and a text. Nothing is stored.
    Error(u16, &'static str),
    /// A status and a text. The valid items are stored.
    PartialWrite(u16, &'static str),
    /// OTLP's partial success with a text. The valid items are stored.
    PartialSuccess(&'static str),
    /// A success, although only the valid items are stored.
    SilentDrop,
}

/// What identifies the sender.
#[derive(Clone, Copy, Debug)]
pub enum Credential {
    /// A header with this name and value.
    Header(&'static str, &'static str),
    /// A signature for this AWS service, with the temporary keys in [`super::credentials`]. The mock checks
    /// the key, the scope and the session token. The tests of `net` check the signature itself.
    SigV4(&'static str),
}

/// A limit on requests.
#[derive(Clone, Copy, Debug)]
pub enum Limit {
    /// The maximum size of one request.
    Size(u64, Unit),
    /// A token bucket.
    Rate {
        /// The rate at which the bucket fills.
        per_second: u64,
        /// The capacity of the bucket.
        burst: u64,
        /// What the tokens stand for.
        unit: Unit,
    },
}

/// What a limit counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// Requests.
    Requests,
    /// Samples, data points, log records or spans.
    Items,
    /// Bytes of the body as it was sent.
    WireBytes,
    /// Bytes of the decompressed body.
    DecodedBytes,
}

/// What makes an item valid.
#[derive(Clone, Copy, Debug)]
pub enum Validation {
    /// No label value is longer than this number of bytes.
    LabelValueBytes(usize),
    /// The names and values of all labels and attributes have at most this number of bytes.
    LabelSetBytes(usize),
    /// The metric name starts with a letter.
    NameStartsWithLetter,
    /// The resource has one of these attributes.
    ResourceAttribute(&'static [&'static str]),
    /// The item is not older than the newest stored item of its series.
    InOrder,
    /// The item is not a cumulative counter or histogram.
    NotCumulative,
    /// A cumulative counter or histogram has a start time before its time.
    StartTime,
}

impl Intake {
    /// Returns whether the intake has a rate limit.
    #[must_use]
    pub fn has_rate_limit(&self) -> bool {
        self.limits.iter().any(|rule| matches!(rule.requires, Limit::Rate { .. }))
    }

    /// Returns whether the intake stores the valid part of a request with an invalid item.
    #[must_use]
    pub fn stores_valid_part(&self) -> bool {
        self.validation.iter().any(|rule| !matches!(rule.otherwise, Reply::Error(..)))
    }
}
