//! The sources that read from a server.

use super::{NO_RECORDS, WHOLE_RECORDS};
use crate::sources::driver::{AtStop, Driver, Exemption, Held, Input, Invalid};
use crate::sources::items;

const JOINED_BY_KUBELET: Exemption =
    Exemption("the kubelet joins partial lines, and a line that has not ended is read again");
const OVERSIZED_POD_LINE: Invalid =
    Invalid { item: items::oversized_text, counter: "collector_source_kubernetes_split_lines_total" };

pub(super) const DRIVERS: &[Driver] = &[
    Driver {
        component: "loki.source.cloudflare",
        input: Input::Cloudflare,
        blocks: r#"
            loki.source.cloudflare "test" {
                api_token  = "token"
                zone_id    = "zone"
                workers    = 1
                pull_range = "300ms"
                forward_to = $LOGS
            }"#,
        record: items::cloudflare_line,
        held: Err(WHOLE_RECORDS),
        invalid: Ok(Invalid {
            item: || items::cloudflare_line(&"x".repeat(5 << 20)),
            counter: "collector_source_cloudflare_oversized_lines_total",
        }),
    },
    Driver {
        component: "loki.source.gcplog",
        input: Input::PubSub,
        blocks: r#"
            loki.source.gcplog "test" {
                pull {
                    project_id   = "shop"
                    subscription = "logs"
                }
                forward_to = $LOGS
            }"#,
        record: items::cloud_logging_entry,
        held: Err(WHOLE_RECORDS),
        invalid: Ok(Invalid {
            item: || b"not JSON".to_vec(),
            counter: "loki_source_gcplog_pull_parsing_errors_total",
        }),
    },
    Driver {
        component: "loki.source.kubernetes",
        input: Input::PodLog,
        blocks: r#"
            loki.source.kubernetes "test" {
                targets = [{
                    __pod_namespace__      = "shop",
                    __pod_name__           = "web",
                    __pod_container_name__ = "app",
                    __pod_uid__            = "1",
                }]
                client { api_server = "$PEER" }
                forward_to = $LOGS
            }"#,
        record: items::text,
        held: Err(JOINED_BY_KUBELET),
        invalid: Ok(OVERSIZED_POD_LINE),
    },
    Driver {
        component: "loki.source.kubernetes_events",
        input: Input::KubernetesEvents,
        blocks: r#"
            loki.source.kubernetes_events "test" {
                client { api_server = "$PEER" }
                forward_to = $LOGS
            }"#,
        record: items::text,
        held: Err(WHOLE_RECORDS),
        invalid: Err(Exemption("the API server validates each event and limits its size")),
    },
    Driver {
        component: "loki.source.podlogs",
        input: Input::PodLog,
        blocks: r#"
            loki.source.podlogs "test" {
                client { api_server = "$PEER" }
                forward_to = $LOGS
            }"#,
        record: items::text,
        held: Err(JOINED_BY_KUBELET),
        invalid: Ok(OVERSIZED_POD_LINE),
    },
    Driver {
        component: "otelcol.receiver.nginx",
        input: Input::NginxStatus,
        blocks: r#"
            otelcol.receiver.nginx "test" {
                endpoint            = "$PEER"
                collection_interval = "200ms"
                output { metrics = $OTLP }
            }"#,
        record: items::text,
        held: Err(NO_RECORDS),
        invalid: Err(NO_RECORDS),
    },
    // Cases start from the end of the table, and those of Docker take the longest.
    Driver {
        component: "loki.source.docker",
        input: Input::Docker,
        blocks: r#"
            loki.source.docker "test" {
                host       = "$PEER"
                targets    = [{__meta_docker_container_id = "web"}]
                labels     = {job = "shop"}
                forward_to = $LOGS
            }"#,
        record: items::first_line,
        held: Ok(Held { record: items::docker_piece, at_stop: AtStop::ReadAgain { end: b"\n" } }),
        invalid: Ok(Invalid {
            item: items::oversized_line,
            counter: "collector_source_docker_incomplete_lines_total",
        }),
    },
];
