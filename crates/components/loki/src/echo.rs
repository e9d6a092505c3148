//! `loki.echo`: writes the lines it receives to the collector's log, for debugging.

use std::collections::BTreeMap;

use component::{BuildError, Fanout, Setup, Transform};
use model::logs::{Entry, Lines, Logs};
use syntax::Block;

use crate::LogsReceiver;

/// Writes log lines to the collector's own log.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Arguments {}

/// Exports of `loki.echo`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Exports {
    /// Receiver for the lines to log.
    #[syntax(required)]
    pub receiver: LogsReceiver,
}

/// The component's state.
pub struct Echo {
    id: Box<str>,
}

impl Transform for Echo {
    const NAME: &'static str = "loki.echo";
    const ACTIVITY: &'static str = "writing to the log";
    const IS_DESTINATION: bool = true;
    type Signal = Logs;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(_: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        Ok(Self { id: setup.id().into() })
    }

    fn outputs(_: &Arguments) -> Vec<LogsReceiver> {
        Vec::new()
    }

    fn exports(&self, receiver: LogsReceiver) -> Exports {
        Exports { receiver }
    }

    fn apply(&self, lines: Lines<'_>, _: &Fanout<Logs>) {
        for entry in lines.entries {
            let labels =
                lines.streams.get(entry.stream as usize).map(ToString::to_string).unwrap_or_default();
            // The UI excludes this target from a component's recent log lines, because they contain user
            // data.
            tracing::info!(
                target: "loki_components::echo",
                component_id = &*self.id,
                entry = entry.line,
                entry_timestamp = format_timestamp(entry),
                labels,
                structured_metadata = format_metadata(&lines, entry),
                "received log entry"
            );
        }
    }
}

/// Formats the timestamp as RFC 3339, or as a number if it is out of range.
fn format_timestamp(entry: &Entry<'_>) -> String {
    jiff::Timestamp::from_nanosecond(entry.time.into())
        .map_or_else(|_| entry.time.to_string(), |time| time.to_string())
}

/// Formats the entry's structured metadata as a JSON object.
fn format_metadata(lines: &Lines<'_>, entry: &Entry<'_>) -> String {
    let pairs: BTreeMap<&str, &str> = lines.metadata_of(entry).iter().copied().collect();
    serde_json::to_string(&pairs).unwrap_or_default() // a string map always serializes
}

#[cfg(test)]
mod tests {
    use model::Receipt;

    use super::*;

    #[test]
    fn times_and_metadata_are_readable() {
        let entry = Entry { time: 1_763_637_480_123_000_000, line: "x", stream: 0, metadata: 1 };
        assert_eq!(format_timestamp(&entry), "2025-11-20T11:18:00.123Z");
        let metadata_of: [model::logs::Pairs<'_>; 1] = [&[("trace_id", "\"7\"")]];
        let lines =
            Lines { entries: &[], streams: &[], metadata: &metadata_of, receipt: &Receipt::default() };
        assert_eq!(format_metadata(&lines, &entry), r#"{"trace_id":"\"7\""}"#);
    }
}
