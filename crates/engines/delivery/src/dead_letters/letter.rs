//! A dead letter: a rejected payload, and a note about its sources and the rejection.

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

use serde::{Deserialize, Serialize};

use crate::payload::Payload;
use crate::protocol::Protocol;
use crate::response::{Meaning, Response};

/// Stands for the sources or reasons beyond a limit.
pub(super) const OTHER: &str = "(other)";
/// The sources that a note names. A scrape has one, and a batch of pushes a few.
const MAX_SOURCES: usize = 32;
/// Longer names of sources and tenants are cut.
const MAX_NAME_BYTES: usize = 200;
/// Longer reasons are cut. Receivers state the cause first, and then list the items.
const MAX_REASON_BYTES: usize = 400;
/// Reasons are the same if they begin with this many equal words. The rest usually names an item.
const COMPARED_WORDS: usize = 12;

/// How long a letter that only a comparison has set aside is retried. Partial outages rarely last longer, and
/// Loki accepts entries that are up to an hour behind their stream.
const RETRY_PERIOD: Duration = Duration::from_secs(3600);

/// Ends the reason of a letter with automatic retries in a note without `recovery`, as release 1.3.0 writes it.
const RETRY_REMARK_OF_1_3: &str = " (only this data fails; the receiver accepts other data)";

/// What sends a letter again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Recovery {
    /// Only an operator's replay.
    #[default]
    Manual,
    /// Also the automatic retries.
    Automatic,
}

/// A rejected payload.
#[derive(Clone)]
pub(crate) struct Letter<P> {
    pub note: Note,
    pub payload: P,
}

/// Describes a rejected payload without its content or credentials.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Note {
    /// Automatic retries end after [`RETRY_PERIOD`].
    #[serde(default)]
    pub recovery: Recovery,
    /// The time of the rejection, in milliseconds since the epoch.
    pub time: i64,
    /// See [`Response::status`].
    pub status: u16,
    pub reason: String,
    pub tenant: Option<String>,
    /// The rows of each source. The name is empty if the source is unknown.
    pub sources: BTreeMap<String, u64>,
}

impl<P: Payload> Letter<P> {
    /// Describes a payload that has just been rejected with `response`.
    pub fn new(protocol: &impl Protocol<Payload = P>, payload: P, response: &Response) -> Self {
        let message = cut(&syntax::redact_urls(&response.message), MAX_REASON_BYTES);
        let remark =
            response.remark.as_ref().map(|remark| cut(&syntax::redact_urls(remark), MAX_REASON_BYTES));
        let reason = remark.map_or_else(|| message.clone(), |remark| format!("{message} ({remark})"));

        let note = Note {
            recovery: if response.meaning == Meaning::FailsAlone {
                Recovery::Automatic
            } else {
                Recovery::Manual
            },
            time: now_millis(),
            status: response.status,
            reason,
            tenant: payload.tenant().map(|tenant| cut(tenant, MAX_NAME_BYTES)),
            sources: BTreeMap::new(),
        };
        Self::with_note(protocol, payload, note)
    }

    /// Gives a payload the time and the reason of `note`, and its own sources.
    pub fn with_note(protocol: &impl Protocol<Payload = P>, payload: P, mut note: Note) -> Self {
        note.sources.clear();
        protocol.visit_origins(&payload, &mut |name, rows| note.add_source(name, rows as u64));
        Self { note, payload }
    }
}

impl Note {
    /// Reads a stored note, or returns `None` if it is corrupt.
    pub(super) fn parse(json: &[u8]) -> Option<Self> {
        let mut note: Self = serde_json::from_slice(json).ok()?;
        if note.reason.ends_with(RETRY_REMARK_OF_1_3) {
            note.recovery = Recovery::Automatic;
        }

        // No payload has more rows, and greater numbers would overflow the sums of a summary.
        note.sources.values().all(|rows| *rows <= u64::from(u32::MAX)).then_some(note)
    }
    /// Returns the rows of the payload.
    pub fn rows(&self) -> u64 {
        self.sources.values().sum()
    }

    /// Returns whether only a comparison has set the payload aside, and recently so.
    pub fn is_retried_automatically(&self) -> bool {
        self.recovery == Recovery::Automatic && is_within_retry_period(self.time)
    }

    /// Returns what sends the letter again from now on.
    pub(super) fn current_recovery(&self) -> Recovery {
        if self.is_retried_automatically() { Recovery::Automatic } else { Recovery::Manual }
    }

    /// Returns whether both payloads were rejected for the same reason.
    pub fn has_same_reason(&self, other: &Self) -> bool {
        self.status == other.status && is_same_reason(&self.reason, &other.reason)
    }

    fn add_source(&mut self, name: &str, rows: u64) {
        // The `instance` of a probe is a URL, which can have a password.
        let name = cut(&syntax::redact_urls(name), MAX_NAME_BYTES);
        let fits = self.sources.len() < MAX_SOURCES || self.sources.contains_key(&name);

        *self.sources.entry(if fits { name } else { OTHER.to_owned() }).or_default() += rows;
    }
}

/// Compares errors without their numbers, metric names, labels and remarks, which differ between any two.
pub(super) fn is_same_reason(left: &str, right: &str) -> bool {
    let [left, right] = [left, right].map(|reason| {
        // Prometheus repeats its error in one line for each item.
        let first_line = reason.lines().next().and_then(|line| line.split(" (").next()).unwrap_or_default();
        let words = first_line.split([' ', ':', ',']).filter(|word| !word.is_empty());
        words.filter(|word| word.chars().all(char::is_alphabetic)).take(COMPARED_WORDS)
    });
    left.eq(right)
}

/// Returns the time in milliseconds since the epoch.
pub(super) fn now_millis() -> i64 {
    wall_clock::now().duration_since(UNIX_EPOCH).map_or(0, |now| now.as_millis() as i64)
}

fn cut(text: &str, max_bytes: usize) -> String {
    if text.len() <= max_bytes {
        return text.to_owned();
    }
    format!("{}…", &text[..text.floor_char_boundary(max_bytes)])
}

/// Returns whether a letter with this time of rejection is recent enough for automatic retries.
pub(super) fn is_within_retry_period(rejected_ms: i64) -> bool {
    now_millis().saturating_sub(rejected_ms) < RETRY_PERIOD.as_millis() as i64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn note_of_release_1_3_keeps_its_automatic_retries() {
        let recovery = |reason: &str| {
            let json =
                format!(r#"{{"time":1,"status":500,"reason":"{reason}","tenant":null,"sources":{{"a":1}}}}"#);
            Note::parse(json.as_bytes()).unwrap().recovery
        };

        assert_eq!(
            recovery("status 500 (only this data fails; the receiver accepts other data)"),
            Recovery::Automatic
        );
        assert_eq!(recovery("status 500: invalid temporality"), Recovery::Manual);
    }
}
