//! The sources that receive TCP streams or datagrams.

use super::{INVALID_MESSAGES, WHOLE_RECORDS};
use crate::sources::driver::{AtStop, Driver, Exemption, Held, Input, Invalid};
use crate::sources::items;

pub(super) const DRIVERS: &[Driver] = &[
    Driver {
        component: "loki.source.gelf",
        input: Input::Udp,
        blocks: r#"
            loki.source.gelf "test" {
                listen_address = "127.0.0.1:0"
                forward_to     = $LOGS
            }"#,
        record: items::gelf_message,
        held: Err(Exemption("a message that lacks a chunk cannot be decoded, so it is dropped and counted")),
        invalid: Ok(Invalid {
            item: || b"{".to_vec(),
            counter: "loki_source_gelf_target_parsing_errors_total",
        }),
    },
    Driver {
        component: "loki.source.syslog",
        input: Input::Tcp,
        blocks: r#"
            loki.source.syslog "test" {
                listener {
                    address      = "127.0.0.1:0"
                    idle_timeout = "$TIMEOUT"
                }
                forward_to = $LOGS
            }"#,
        record: items::syslog_message,
        held: Ok(Held { record: || b"<13>1 - - - - - - held".to_vec(), at_stop: AtStop::Forwarded }),
        invalid: Ok(Invalid {
            item: || b"no priority\n".to_vec(),
            counter: "loki_source_syslog_parsing_errors_total",
        }),
    },
    Driver {
        component: "otelcol.receiver.fluentforward",
        input: Input::Tcp,
        blocks: r#"
            otelcol.receiver.fluentforward "test" {
                endpoint = "127.0.0.1:0"
                output { logs = $OTLP }
            }"#,
        record: items::forward_event,
        held: Err(WHOLE_RECORDS),
        // The time of the first event and the tag of the second one are booleans.
        invalid: Ok(Invalid {
            item: || b"\x93\xa1t\xc3\x80\x93\xc3\x01\x80".to_vec(),
            counter: INVALID_MESSAGES,
        }),
    },
    Driver {
        component: "otelcol.receiver.jaeger",
        input: Input::Udp,
        blocks: r#"
            otelcol.receiver.jaeger "test" {
                protocols {
                    thrift_compact { endpoint = "127.0.0.1:0" }
                }
                output { traces = $OTLP }
            }"#,
        record: items::jaeger_datagram,
        held: Err(WHOLE_RECORDS),
        invalid: Ok(Invalid { item: || b"not Thrift".to_vec(), counter: INVALID_MESSAGES }),
    },
    Driver {
        component: "otelcol.receiver.syslog",
        input: Input::Tcp,
        blocks: r#"
            otelcol.receiver.syslog "test" {
                tcp {
                    listen_address = "127.0.0.1:0"
                    multiline { line_start_pattern = "^<" }
                }
                output { logs = $OTLP }
            }"#,
        record: items::syslog_message,
        held: Ok(Held {
            record: || b"<13>1 - - - - - - held\n  at shop.Pay.run\n".to_vec(),
            at_stop: AtStop::Forwarded,
        }),
        invalid: Ok(Invalid { item: || b"<no priority\n".to_vec(), counter: INVALID_MESSAGES }),
    },
    Driver {
        component: "otelcol.receiver.tcplog",
        input: Input::Tcp,
        blocks: r#"
            otelcol.receiver.tcplog "test" {
                listen_address = "127.0.0.1:0"
                multiline { line_start_pattern = "^#" }
                output { logs = $OTLP }
            }"#,
        record: items::first_line,
        held: Ok(Held { record: items::stack_trace, at_stop: AtStop::Forwarded }),
        invalid: Ok(Invalid { item: items::oversized_line, counter: INVALID_MESSAGES }),
    },
];
