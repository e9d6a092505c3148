//! The sources that read from Kafka.

use serde_json::json;

use super::WHOLE_RECORDS;
use crate::sources::driver::{Driver, Input, Invalid};
use crate::sources::items;
use crate::sources::peers::kafka::CORRUPT_BATCH;

pub(super) const DRIVERS: &[Driver] = &[
    Driver {
        component: "loki.source.azure_event_hubs",
        input: Input::EventHubs,
        blocks: r#"
            loki.source.azure_event_hubs "test" {
                fully_qualified_namespace = "$PEER"
                event_hubs                = ["matrix"]
                group_id                  = "matrix"
                disallow_custom_messages  = true
                forward_to                = $LOGS
                authentication {
                    mechanism         = "connection_string"
                    connection_string = "key"
                }
            }"#,
        record: items::azure_resource_log,
        held: Err(WHOLE_RECORDS),
        invalid: Ok(Invalid {
            item: || br#"{"category": "incomplete"}"#.to_vec(),
            counter: "collector_source_kafka_invalid_messages_total",
        }),
    },
    Driver {
        component: "loki.source.kafka",
        input: Input::Kafka,
        blocks: r#"
            loki.source.kafka "test" {
                brokers    = ["$PEER"]
                topics     = ["matrix"]
                group_id   = "matrix"
                labels     = {job = "shop"}
                forward_to = $LOGS
            }"#,
        record: items::text,
        held: Err(WHOLE_RECORDS),
        invalid: Ok(Invalid {
            item: || CORRUPT_BATCH.to_vec(),
            counter: "collector_source_kafka_skipped_messages_total",
        }),
    },
    Driver {
        component: "otelcol.receiver.kafka",
        input: Input::Kafka,
        blocks: r#"
            otelcol.receiver.kafka "test" {
                brokers          = ["$PEER"]
                protocol_version = "2.4.0"
                group_id         = "matrix"
                initial_offset   = "earliest"
                logs {
                    topics   = ["matrix"]
                    encoding = "json"
                }
                output { logs = $OTLP }
            }"#,
        record: |marker| json!({"message": marker}).to_string().into_bytes(),
        held: Err(WHOLE_RECORDS),
        invalid: Ok(Invalid {
            item: || b"not JSON".to_vec(),
            counter: "otelcol_kafka_receiver_unmarshal_failed_log_records_total",
        }),
    },
];
