//! The classification of a receiver's response. Protocols classify; `shards` decides what follows.
//!
//! [`Response::parse`] covers what all HTTP receivers have in common. It reads the receiver's text once.

mod quotes;
#[cfg(test)]
mod tests;
mod texts;
mod wording;

use std::borrow::Cow;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use error_kind::{ClassifiedError, ErrorKind};
use self_metrics::LossCause;

use crate::payload::Payload;
pub(crate) use quotes::without_data;
pub use texts::Meaning;
pub use wording::wording;

/// The response of Mimir, Loki, Tempo and Pyroscope to a request without a tenant. Its status is 401.
pub const MISSING_TENANT_RESPONSE: &str = "no org id";

/// The result of one attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    /// What happened to the data.
    pub outcome: Outcome,
    /// The HTTP status, or the closest one for a gRPC code. Zero if no response arrived.
    pub status: u16,
    /// The delay that the receiver requested.
    pub retry_after: Option<Duration>,
    /// The cause for logs and health, without secrets. With [`Outcome::Accepted`], a warning or empty.
    pub message: String,
    /// The kind of that cause.
    pub error_kind: ErrorKind,
    /// Advice or context that follows the message when it is displayed.
    pub remark: Option<Cow<'static, str>>,
    /// What the receiver's text means.
    pub meaning: Meaning,
    /// Whether that text is about the time of the data.
    is_about_time: bool,
    /// The most rows per request, if that text states them.
    max_rows: Option<usize>,
    /// Equal for texts that differ only in what varies between any two requests.
    cause: u64,
}

/// What happened to the data of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The receiver stored all of it.
    Accepted,
    /// The receiver stored the valid rows and rejected the others.
    Partial(RejectedRows),
    /// The receiver rejected the whole request because of something in it.
    Rejected,
    /// The request exceeds a size limit.
    TooLarge,
    /// The attempt failed, and the response does not show that the data is invalid.
    Failed,
    /// The receiver got this many rows from the start of the request, at least one, and then failed. Only for
    /// protocols that filter no rows.
    Interrupted(usize),
    /// The protocol has switched to another encoding or size limit, so the request must be built again.
    Renegotiated,
    /// The request could not be built, so nothing was sent.
    Unsendable,
}

/// The number of rows that a receiver rejected while it stored the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RejectedRows {
    /// The response accounts for every row.
    Exactly(usize),
    /// The response gives no number.
    Unknown,
}

impl RejectedRows {
    /// Returns how many of the `rows` of a request count as failed. Without a number, all of them do, as in
    /// Prometheus.
    #[must_use]
    pub fn count(self, rows: usize) -> usize {
        match self {
            Self::Exactly(rejected) => rejected.min(rows),
            Self::Unknown => rows,
        }
    }

    /// Returns how many of the `rows` of a request were certainly rejected.
    pub(crate) fn at_least(self, rows: usize) -> usize {
        match self {
            Self::Exactly(rejected) => rejected.min(rows),
            Self::Unknown => rows.min(1),
        }
    }
}

impl Response {
    /// A response without a requested delay.
    #[must_use]
    pub fn new(outcome: Outcome, status: u16, message: String) -> Self {
        Self {
            outcome,
            status,
            retry_after: None,
            cause: hash_cause(&message),
            message,
            error_kind: ErrorKind::Other,
            remark: None,
            meaning: Meaning::Unknown,
            is_about_time: false,
            max_rows: None,
        }
    }

    /// Classifies a response by its HTTP status and the beginning of its text.
    #[must_use]
    pub fn parse(status: u16, text: &str) -> Self {
        let text = texts::ReceiverText::new(text);
        let meaning = text.meaning(status);
        let outcome = text.outcome(status, meaning);

        let shown = if meaning == Meaning::WebPage { "a web page" } else { text.raw };
        let message = match (outcome, shown) {
            (Outcome::Accepted, _) => String::new(),
            (_, "") => format!("status {status}"),
            _ => format!("status {status}: {shown}"),
        };

        Self {
            meaning,
            is_about_time: text.is_about_time(),
            max_rows: text.max_rows(),
            cause: hash_cause(&text.wording),
            error_kind: ErrorKind::of_status(status),
            message,
            ..Self::new(outcome, status, String::new())
        }
    }

    /// Returns the message with its remark.
    #[must_use]
    pub fn error(&self) -> ClassifiedError {
        match &self.remark {
            Some(remark) => self.error_kind.error(format!("{} ({remark})", self.message)),
            None => self.error_kind.error(&self.message),
        }
    }

    /// Returns the remark for status 401 or 403. `rows` names the data, such as `lines`.
    #[must_use]
    pub fn denial_remark(&self, rows: &str) -> String {
        if self.message.contains(MISSING_TENANT_RESPONSE) {
            format!("the {rows} are kept")
        } else {
            format!("the {rows} are kept: check the endpoint's credentials")
        }
    }

    /// The connection failed, or the request timed out.
    #[must_use]
    pub fn transport_error(error: impl Into<ClassifiedError>) -> Self {
        let ClassifiedError { kind, message } = error.into();
        Self { error_kind: kind, ..Self::new(Outcome::Failed, 0, message) }
    }

    /// The request could not be built.
    #[must_use]
    pub fn unsendable(message: String) -> Self {
        Self::new(Outcome::Unsendable, 500, message)
    }

    /// Whether the receiver is limiting the sender's rate.
    pub(crate) const fn is_throttled(&self) -> bool {
        self.status == 429
    }

    /// Whether the receiver rejected the credentials or the tenant.
    pub(crate) const fn is_denied(&self) -> bool {
        matches!(self.status, 401 | 403)
    }

    /// Whether the failure probably applies to all data of one tenant, and not to other tenants.
    pub(crate) fn may_be_specific_to_tenant(&self) -> bool {
        self.is_denied() || self.is_throttled() || matches!(self.status, 400 | 409 | 422)
    }

    /// Whether receivers and firewalls are known to fail in this way for the data of one request.
    pub(crate) fn may_be_caused_by_data(&self) -> bool {
        self.may_be_caused_by_size() && self.meaning != Meaning::Outage
    }

    /// Whether a smaller request may succeed. That includes the timeouts and broken connections within a
    /// receiver.
    pub(crate) fn may_be_caused_by_size(&self) -> bool {
        let is_reset = self.error_kind == ErrorKind::ConnectionClosed;

        (is_reset || matches!(self.status, 400 | 403 | 409 | 422 | 500)) && self.retry_after.is_none()
    }

    /// Returns a failure as a rejection, because only its data fails.
    pub(crate) fn to_rejection(&self) -> Self {
        Self {
            meaning: Meaning::FailsAlone,
            remark: Some("only this data fails; the backend accepts other data".into()),
            ..Self::new(Outcome::Rejected, self.status, self.message.clone())
        }
    }

    /// Returns the reported cause, with the tenant of the `payload` that it concerns.
    pub(crate) fn describe(&self, payload: &impl Payload) -> ClassifiedError {
        let error = self.error();
        match payload.tenant() {
            Some(tenant) => error.context(format_args!("tenant {tenant:?}")),
            None => error,
        }
    }

    /// Whether a rejection is about the time of the data.
    #[must_use]
    pub const fn is_about_time(&self) -> bool {
        self.is_about_time
    }

    /// Returns the cause under which the rejected rows count as lost.
    pub(crate) const fn loss_cause(&self) -> LossCause {
        if self.is_about_time { LossCause::OutOfOrder } else { LossCause::Rejected }
    }

    /// Returns the most rows per request, if an error about the size states them.
    pub(crate) const fn max_rows(&self) -> Option<usize> {
        self.max_rows
    }

    /// Whether two responses differ only in what varies between any two requests.
    pub(crate) const fn has_same_cause(&self, other: &Self) -> bool {
        self.status == other.status && self.cause == other.cause
    }

    /// Whether a failure after `elapsed` is a timeout of the client, a proxy or the receiver.
    pub(crate) fn is_timeout(&self, elapsed: Duration) -> bool {
        let is_cut_off = self.outcome == Outcome::Failed && matches!(self.status, 0 | 400 | 408 | 502 | 504);
        is_cut_off && elapsed >= MIN_TIMEOUT && self.retry_after.is_none()
    }

    /// Whether this kind of failure usually affects every request, whatever its content.
    pub(crate) const fn suggests_outage(&self) -> bool {
        matches!(self.status, 0 | 200..=399 | 401 | 404 | 405 | 407 | 408 | 429 | 502..=504 | 529)
    }
}

/// A request that fails sooner than this has not timed out.
const MIN_TIMEOUT: Duration = Duration::from_millis(500);

/// Endings of the names of fields that hold an ID, which may consist of letters only.
const ID_SUFFIXES: [&str; 4] = ["_id", "-id", "Id", "ID"];

fn hash_cause(text: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    stable_words(text).for_each(|word| word.hash(&mut hasher));
    hasher.finish()
}

/// Returns the words of a text up to its first parenthesis, without IDs, numbers and times.
fn stable_words(text: &str) -> impl Iterator<Item = &str> {
    let words = text
        .split_once(" (")
        .map_or(text, |(before, _)| before)
        .split(|c: char| !c.is_alphanumeric() && !"-_+/".contains(c));

    let mut follows_id_name = false;
    words.filter(|word| !word.is_empty()).filter(move |word| {
        let is_id_name = *word == "id" || ID_SUFFIXES.iter().any(|suffix| word.ends_with(suffix));
        let is_id = std::mem::replace(&mut follows_id_name, is_id_name);
        !is_id && !word.contains(char::is_numeric)
    })
}
