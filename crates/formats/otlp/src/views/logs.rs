//! The messages of opentelemetry/proto/logs/v1/logs.proto.

use super::enums::Severity;
use super::values::ValueWriter;

message! {
    /// A log record.
    LogRecord, LogRecordWriter {
        1: fixed64 => time, set_time;
        2: enumeration(Severity) => severity, set_severity;
        3: string => severity_text, set_severity_text;
        5: any_value => body, set_body, body_with;
        6: key_values => attributes, attributes_mut;
        7: uint32 => dropped_attributes_count, set_dropped_attributes_count;
        8: fixed32 => flags, set_flags;
        9: bytes => trace_id, set_trace_id;
        10: bytes => span_id, set_span_id;
        11: fixed64 => observed_time, set_observed_time;
        12: string => event_name, set_event_name;
    }
}

impl LogRecord<'_> {
    /// Returns the time of the event or, if that is unknown, the time at which it was observed.
    #[must_use]
    pub fn effective_time(&self) -> Option<u64> {
        let time = match self.time() {
            0 => self.observed_time(),
            time => time,
        };
        (time > 0).then_some(time)
    }
}
