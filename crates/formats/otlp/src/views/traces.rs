//! The messages of opentelemetry/proto/trace/v1/trace.proto.

use super::enums::{SpanKind, StatusCode};

message! {
    /// A span.
    Span, SpanWriter {
        1: bytes => trace_id, set_trace_id;
        2: bytes => span_id, set_span_id;
        3: string => trace_state, set_trace_state;
        4: bytes => parent_span_id, set_parent_span_id;
        5: string => name, set_name;
        6: enumeration(SpanKind) => kind, set_kind;
        7: fixed64 => start_time, set_start_time;
        8: fixed64 => end_time, set_end_time;
        9: key_values => attributes, attributes_mut;
        10: uint32 => dropped_attributes_count, set_dropped_attributes_count;
        11: repeated(SpanEvent, SpanEventWriter) => events, set_events, encoded_events, event;
        12: uint32 => dropped_events_count, set_dropped_events_count;
        13: repeated(SpanLink, SpanLinkWriter) => links, set_links, encoded_links, link;
        14: uint32 => dropped_links_count, set_dropped_links_count;
        15: message(Status, StatusWriter) => status, set_status, encoded_status;
        16: fixed32 => flags, set_flags;
    }
}

impl Span<'_> {
    /// Returns whether the span has no parent. A parent ID of zeros counts as missing.
    #[must_use]
    pub fn is_root(&self) -> bool {
        self.parent_span_id().iter().all(|byte| *byte == 0)
    }
}

message! {
    /// An event of a span.
    SpanEvent, SpanEventWriter {
        1: fixed64 => time, set_time;
        2: string => name, set_name;
        3: key_values => attributes, attributes_mut;
        4: uint32 => dropped_attributes_count, set_dropped_attributes_count;
    }
}

message! {
    /// A link from one span to another.
    SpanLink, SpanLinkWriter {
        1: bytes => trace_id, set_trace_id;
        2: bytes => span_id, set_span_id;
        3: string => trace_state, set_trace_state;
        4: key_values => attributes, attributes_mut;
        5: uint32 => dropped_attributes_count, set_dropped_attributes_count;
        6: fixed32 => flags, set_flags;
    }
}

message! {
    /// The status of a span.
    Status, StatusWriter {
        2: string => message, set_message;
        3: enumeration(StatusCode) => code, set_code;
    }
}
