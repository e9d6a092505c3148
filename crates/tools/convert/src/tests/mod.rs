//! Tests with complete files of each format.

mod credentials;
mod opentelemetry;
mod origins;
mod partial_build;
mod prometheus;
mod settings;
mod substitution;
mod vmagent;

use std::path::{Path, PathBuf};

use super::*;

/// Returns the output and the report.
fn converted(format: Format, text: &str) -> (String, Vec<String>) {
    converted_with(format, text, "")
}

fn assert_contains_all(text: &str, parts: &[&str]) {
    let normalized = text.split_whitespace().collect::<Vec<_>>().join(" ");
    for part in parts {
        assert!(normalized.contains(part), "{part} is not in\n{text}");
    }
}

/// Returns the output and the report, without requiring that the output is valid.
fn attempted(text: &str) -> (String, Vec<String>) {
    let mut report = Report::new(catalog::test_families());
    let text = convert(text, None, "", Clustering::Unspecified, &mut report).unwrap();

    (text, report.lines)
}

fn converted_with(format: Format, text: &str, flags: &str) -> (String, Vec<String>) {
    let mut report = Report::new(catalog::test_families());
    let text = convert(text, Some(format), flags, Clustering::Unspecified, &mut report).unwrap();
    let source = runtime::Source::text("converted.alloy", &*text);
    let actual = runtime::validate(&source, catalog::test_families(), syntax::Stability::Experimental, "");
    assert!(!actual.diagnostics.has_errors(), "{text}\n{}", actual.diagnostics);
    (text, report.lines)
}

#[test]
fn colliding_labels_are_made_unique() {
    let file = "scrape_configs: [{job_name: a-b}, {job_name: a_b}]\nremote_write: [{url: http://m}]";
    let (text, report) = converted(Format::Prometheus, file);
    assert!(text.contains("\"a_b\" {") && text.contains("\"a_b_2\" {"), "{text}");
    assert!(report.is_empty(), "{report:?}");
}

#[test]
fn arguments_without_effect_are_written_only_if_the_source_sets_them() {
    let (text, _) = converted(
        Format::Promtail,
        "clients: [{url: http://l/loki/api/v1/push}]\n\
         scrape_configs:\n- job_name: a\n  syslog: {listen_address: 'localhost:1514'}\n\
         - job_name: b\n  loki_push_api: {server: {http_listen_port: 3500}}\n",
    );
    assert_contains_all(&text, &["loki.source.syslog", "listen_port = 3500"]);
    for name in ["udp_queue_size", "udp_host_cache_size", "grpc"] {
        assert!(!text.contains(name), "{name} is in\n{text}");
    }
}

#[test]
fn filelog_receiver_is_converted_with_its_operators() {
    let file = "receivers:\n  file_log:\n    include: [/var/log/*.log]\n    max_log_size: 2mib\n    \
                operators: [{type: container, max_log_size: 4096}]\n    \
                ordering_criteria: {regex: '(?P<n>.*)', sort_by: [{sort_type: alphabetical, regex_key: n}]}\n\
                exporters: {debug: {}}\n\
                service: {pipelines: {logs: {receivers: [file_log], exporters: [debug]}}}";
    let (text, _) = converted(Format::Otelcol, file);
    assert_contains_all(&text, &["otelcol.receiver.filelog", "\"2MiB\"", "= 4096", "\"lexicographic\""]);
}

#[test]
fn snake_case_component_types_are_converted() {
    let file = "receivers:\n  otlp: {protocols: {grpc: {}}}\n  \
                fluent_forward: {endpoint: 'localhost:8006'}\n  \
                tcp_log: {listen_address: 'localhost:5140'}\n\
                processors: {cumulative_to_delta: {}}\nexporters: {debug: {}}\n\
                service:\n  pipelines:\n    \
                logs: {receivers: [fluent_forward, tcp_log], exporters: [debug]}\n    \
                metrics: {receivers: [otlp], processors: [cumulative_to_delta], exporters: [debug]}";
    let (text, _) = converted(Format::Otelcol, file);
    assert_contains_all(&text, &["receiver.fluentforward", "receiver.tcplog", "processor.cumulativetodelta"]);
}

#[test]
fn kafka_and_s3_settings_are_converted() {
    let file = "receivers:\n  kafka: {auth: {sasl: {username: u, password: p, mechanism: PLAIN}}}\n\
                exporters:\n  \
                kafka: {protocol_version: '3.0.0', auth: {plain_text: {username: u, password: p}}}\n  \
                awss3: {s3uploader: {s3_bucket: b}, marshaler: otlp_proto}\n\
                service: {pipelines: {logs: {receivers: [kafka], exporters: [kafka, awss3]}}}";
    let (text, _) = converted(Format::Otelcol, file);
    let expected = [
        "brokers = [\"localhost:9092\"] protocol_version = \"2.4.0\" authentication { sasl {",
        "protocol_version = \"3.0.0\" authentication { plaintext {",
        "s3_uploader { s3_bucket = \"b\" s3_prefix = \"\" }",
        "marshaler { type = \"otlp_proto\" }",
    ];
    assert_contains_all(&text, &expected);
}

#[test]
fn errors_have_source_line_numbers() {
    let file = "remote_write:\n- url: http://m\n  queue_config:\n    capacity: x\nscrape_configs:\n\
                - job_name: a\n  static_configs: [{targets: [a, b]}]\n  relabel_configs:\n  \
                - {target_label: a}\n  - {regex: '(', action: keep}\n  scrape_interval: soon\n\
                - job_name: a\n  file_sd_configs:\n  - {}\n- scheme: http";
    let mut report = Report::new(catalog::test_families());
    convert(file, None, "", Clustering::Unspecified, &mut report).unwrap();
    for expected in [
        "4: prometheus.remote_write.default: \"x\" should be number",
        "10: discovery.relabel.a: error parsing regexp",
        "11: prometheus.scrape.a: \"soon\"",
        "12: duplicate job_name \"a\"",
        "14: discovery.file.a_2: missing required attribute",
        "15: a job has no job_name",
    ] {
        let expected = format!("(Error) line {expected}");
        assert!(
            report.lines.iter().any(|line| line.starts_with(&expected)),
            "{expected}\n{:#?}",
            report.lines
        );
    }
}

#[test]
fn clustering_applies_to_jobs_but_not_integrations() {
    let jobs = "scrape_configs: [{job_name: a}, {job_name: b}]";
    let pipeline = "service: {pipelines: {metrics: {receivers: [prometheus], exporters: [debug]}}}";
    for (file, clustered_jobs) in [
        (jobs.to_owned(), 2),
        (
            format!(
                "metrics: {{configs: [{{name: m, {jobs}}}]}}\nintegrations: {{agent: {{enabled: true}}}}"
            ),
            2,
        ),
        (format!("receivers: {{prometheus: {{config: {{{jobs}}}}}}}\nexporters: {{debug: }}\n{pipeline}"), 2),
        ("clients: [{url: http://l}]\nscrape_configs: [{job_name: a, journal: {}}]".to_owned(), 0),
    ] {
        let mut report = Report::new(catalog::test_families());
        let text = convert(&file, None, "", Clustering::Enabled, &mut report).unwrap();
        assert_eq!(text.matches("clustering {\n\t\tenabled = true").count(), clustered_jobs, "{text}");
        assert!(!report.has_errors(), "{:?}", report.lines);
        assert_eq!(report.lines.concat().contains("--clustering has no effect"), clustered_jobs == 0);
    }
}

#[test]
fn converts_promtail_stages_and_clients() {
    let (text, report) = converted(
        Format::Promtail,
        "clients: [{url: http://l/loki/api/v1/push, batchsize: 1500}]\n\
         scrape_configs:\n- job_name: app\n  static_configs: [{labels: {__path__: /var/log/*.log}}]\n  \
         pipeline_stages:\n  - regex: {expression: '(?P<level>\\w+)'}\n  - labels: {level: }\n  \
         - metrics: {lines: {type: Counter, config: {match_all: true, action: inc}}}\n",
    );
    for part in [
        "loki.process \"app\"",
        "level = null",
        "metric.counter {\n\t\t\tname ",
        "__address__ = \"localhost\"",
        "legacy_positions_file = \"/var/log/positions.yaml\"",
        "batch_size = \"1KiB476B\"",
        "max_idle_duration = \"0s\"",
    ] {
        assert!(text.contains(part), "{part} is not in\n{text}");
    }
    assert!(report.len() == 1 && report[0].ends_with("lines `prefix = \"promtail_custom_\"`"), "{report:?}");
}

#[test]
fn converts_otel_pipelines_to_references() {
    let (text, report) = converted(
        Format::Otelcol,
        "receivers:\n  otlp: {protocols: {grpc: }}\n  \
         prometheus: {config: {scrape_configs: [{job_name: a, static_configs: [{targets: ['${env:IP}:8888']}]}]}}\n\
         processors:\n  batch:\n  transform: {trace_statements: ['set(span.name, \"a\")', {statements: ['set(span.name, \"b\")']}]}\n  memory_limiter: {check_interval: 1s, limit_mib: 400}\n\
         exporters:\n  otlp/2: {endpoint: '${env:HOST}:4317', tls: {insecure: true}}\n  \
         prometheusremotewrite: {endpoint: 'http://m/api/v1/write'}\n\
         service:\n  pipelines:\n    \
         traces: {receivers: [otlp], processors: [memory_limiter, transform, batch], exporters: [otlp/2]}\n    \
         metrics: {receivers: [otlp, prometheus], exporters: [prometheusremotewrite]}\n",
    );
    for part in [
        "endpoint = \"localhost:4317\"",
        "metrics = [otelcol.exporter.prometheus.default.input]",
        "traces  = [otelcol.processor.memory_limiter.default.input]",
        "endpoint = sys.env(\"HOST\") + \":4317\"",
        "= [prometheus.remote_write.default.receiver]",
        "= [otelcol.receiver.prometheus.default.receiver]",
        "limit          = \"400MiB\"",
        "__address__ = sys.env(\"IP\") + \":8888\"",
        "trace = [\"set(span.name, \\\"a\\\")\", \"set(span.name, \\\"b\\\")\"]",
    ] {
        assert!(text.contains(part), "{part} is not in\n{text}");
    }
    assert!(report.len() == 2, "{report:?}");
    assert_contains_all(&report.concat(), &["check_interval is ignored", "otel_scope_name"]);
}

#[test]
fn resource_processor_becomes_a_transform() {
    let file = |actions: &str| {
        format!(
            "receivers: {{otlp: {{protocols: {{grpc: }}}}}}\nexporters: {{debug: }}\n\
             processors: {{resource: {{attributes: [{actions}]}}}}\nservice:\n  pipelines:\n    \
             logs: {{receivers: [otlp], processors: [resource], exporters: [debug]}}"
        )
    };
    let actions = "{key: a, value: x, action: upsert}, {key: b, value: 1, action: insert}, \
                   {key: c, from_attribute: a, action: update}, {key: d, action: delete}";
    let (text, report) = converted(Format::Otelcol, &file(actions));
    assert_contains_all(
        &text,
        &[
            r#"log_statements { context = "resource""#,
            r#"set(resource.attributes[\"a\"], \"x\")""#,
            r#"set(resource.attributes[\"b\"], 1) where resource.attributes[\"b\"] == nil"#,
            r#"resource.attributes[\"a\"]) where resource.attributes[\"c\"] != nil"#,
            r#"delete_key(resource.attributes, \"d\")"#,
        ],
    );
    assert!(report.is_empty() && !text.contains("trace_statements"), "{text}{report:?}");
    let (text, _) = converted(Format::Otelcol, &file("{key: a, value: '${env:ZONE:-z}', action: upsert}"));
    assert_contains_all(&text, &[r#"encoding.to_json({v = {"true" = coalesce(sys.env("ZONE"), "z"),"#]);
    let (_, report) = converted(Format::Otelcol, &file("{key: a, action: hash}"));
    assert!(report[0].starts_with("(Error) line 3: this action of processor resource cannot"), "{report:?}");
}

#[test]
fn agent_instances_and_integrations_are_labeled_by_name() {
    let (text, report) = converted(
        Format::Static,
        "metrics:\n  global: {scrape_interval: 30s, remote_write: [{url: http://m}]}\n  \
         configs: [{name: a, scrape_configs: [{job_name: b, static_configs: [{targets: [c]}]}]}]\n\
         logs:\n  positions_directory: /p\n  configs:\n  - name: d\n    clients: [{url: http://l}]\n    \
         scrape_configs: [{job_name: e, static_configs: [{labels: {__path__: /f}}]}]\n\
         integrations:\n  prometheus_remote_write: [{url: http://m}]\n  \
         node_exporter: {enabled: true, filesystem_mount_timeout: 7s}\n",
    );
    for part in [
        "prometheus.scrape \"metrics_a_b\"",
        "forward_to      = [prometheus.remote_write.metrics_a.receiver]",
        "forward_to = [loki.write.logs_d.receiver]",
        "legacy_positions_file = \"/p/d.yml\"",
        "prometheus.exporter.unix \"integrations_node_exporter\" {\n\tfilesystem {\n\t\tmount_timeout = \"7s\"",
        "targets = prometheus.exporter.unix.integrations_node_exporter.targets",
        "replacement  = \"integrations/node_exporter\"",
    ] {
        assert!(text.contains(part), "{part} is not in\n{text}");
    }
    assert!(report.is_empty(), "{report:?}");
}

#[test]
fn loki_exporter_becomes_a_translator_and_a_writer() {
    let (text, report) = converted(
        Format::Otelcol,
        "receivers: {otlp: {protocols: {grpc: }}}\nexporters: {loki: {endpoint: 'http://l/push'}}\n\
         service: {pipelines: {logs: {receivers: [otlp], exporters: [loki]}}}",
    );
    assert_contains_all(
        &text,
        &[
            "logs = [otelcol.exporter.loki.default.input]",
            "forward_to = [loki.write.default.receiver]",
            "url = \"http://l/push\"",
        ],
    );
    assert!(report.is_empty(), "{report:?}");
}

/// Returns an OpenTelemetry Collector file that sends metrics to one exporter.
fn with_exporter(id: &str, settings: &str) -> String {
    format!(
        "receivers: {{otlp: {{protocols: {{grpc: }}}}}}\nexporters: {{{id}: {{{settings}}}}}\n\
         service: {{pipelines: {{metrics: {{receivers: [otlp], exporters: [{id}]}}}}}}"
    )
}

#[test]
fn otlphttp_exporter_needs_only_a_signal_endpoint() {
    let file = with_exporter("otlphttp", "metrics_endpoint: 'http://m/otlp/v1/metrics'");
    let (text, report) = converted(Format::Otelcol, &file);
    assert_contains_all(&text, &["metrics_endpoint = \"http://m/otlp/v1/metrics\""]);
    assert!(report.is_empty(), "{report:?}");
}

#[test]
fn omitted_keys_are_reported_with_their_line() {
    for (format, file, expected) in [
        (
            Format::Prometheus,
            "scrape_configs:\n- job_name: a\n  static_configs:\n  - label: {a: b}",
            "4: static_configs label",
        ),
        (
            Format::Prometheus,
            "scrape_configs:\n- job_name: a\n  basic_auth: me",
            "3: scrape_configs basic_auth",
        ),
        (Format::Promtail, "target_config:\n  stdin: true", "2: target_config stdin"),
        (
            Format::Promtail,
            "scrape_configs:\n- journal: {}\n  pipeline_stages:\n  - cri:\n    docker:",
            "4: a pipeline stage",
        ),
        (Format::Static, "metrics:\n  configs:\n  - host_filter: true", "3: host_filter"),
        (
            Format::Static,
            "traces:\n  configs:\n  - service_graphs: {enabled: true}",
            "3: traces service_graphs",
        ),
        (Format::Otelcol, "extensions:\n  oidc:\nservice: {extensions: [oidc]}", "2: extensions oidc"),
    ] {
        let (_, report) = converted(format, file);
        assert!(
            report.iter().any(|line| line.starts_with(&format!("(Error) line {expected}"))),
            "{file}\n{report:?}"
        );
    }
    let alloy_syntax = convert(
        "loki.echo \"a\" { }",
        None,
        "",
        Clustering::Unspecified,
        &mut Report::new(catalog::test_families()),
    );
    assert!(alloy_syntax.unwrap_err().contains("needs no conversion"));
}

#[test]
fn unsupported_agent_settings_name_their_replacement() {
    let (_, report) = converted(
        Format::Static,
        "metrics:\n  configs:\n  - host_filter: true\ntraces:\n  configs:\n  - spanmetrics: {namespace: a}",
    );
    assert_contains_all(
        &report.join("\n"),
        &[
            "line 3: host_filter cannot be converted; run a cluster",
            "line 6: traces spanmetrics cannot be converted; use otelcol.connector.spanmetrics",
        ],
    );
}

#[test]
fn converts_google_auth_and_jaeger_remote_sampling() {
    let (text, report) = converted(
        Format::Otelcol,
        "extensions:\n  googleclientauth: {project: shop}\n  \
         jaegerremotesampling: {http: {endpoint: 'localhost:5779'}, source: {file: /etc/sampling.json}}\n\
         receivers: {otlp: {protocols: {grpc: }}}\n\
         exporters: {otlp: {endpoint: 'gateway:4317', auth: {authenticator: googleclientauth}}}\n\
         service:\n  extensions: [googleclientauth, jaegerremotesampling]\n  \
         pipelines: {traces: {receivers: [otlp], exporters: [otlp]}}",
    );
    assert_contains_all(
        &text,
        &[
            "project = \"shop\"",
            "auth = otelcol.auth.google.default.handler",
            "otelcol.extension.jaeger_remote_sampling \"default\"",
            "endpoint = \"localhost:14250\"",
            "endpoint = \"localhost:5779\"",
            "file = \"/etc/sampling.json\"",
        ],
    );
    assert!(report.iter().all(|line| !line.starts_with("(Error)")), "{report:?}");
}

#[test]
fn converts_inherited_limits_merge_keys_and_azure_auth() {
    let (text, report) = converted(
        Format::Prometheus,
        "global: {sample_limit: 5}\nremote_write: [{url: http://m}]\nscrape_configs:\n\
         - &a {job_name: a, scheme: https, metrics_path: /a}\n\
         - job_name: b\n  metrics_path: /b\n  <<: [*a]\n  \
         azure_sd_configs: [{subscription_id: s, authentication_method: ManagedIdentity, client_id: c}]",
    );
    let job = "job_name = \"b\" metrics_path = \"/b\" scheme = \"https\" sample_limit = 5";
    assert_contains_all(&text, &[job, "managed_identity { client_id = \"c\" }"]);
    assert!(report.is_empty(), "{report:?}");
}

#[test]
fn grpc_message_size_is_converted() {
    let (text, report) = converted(
        Format::Otelcol,
        "receivers:\n  otlp: {protocols: {grpc: {max_recv_msg_size_mib: 16}}}\n  \
         jaeger: {protocols: {grpc: {max_recv_msg_size_mib: 32}}}\nexporters: {debug: }\n\
         service: {pipelines: {traces: {receivers: [otlp, jaeger], exporters: [debug]}}}",
    );
    assert_contains_all(&text, &["max_recv_msg_size = \"16MiB\"", "max_recv_msg_size = \"32MiB\""]);
    assert!(report.is_empty(), "{report:?}");
}

#[test]
fn variables_in_stages_require_expand_env() {
    let file = "clients: [{url: http://l}]\nscrape_configs:\n- job_name: a\n  journal: {}\n  \
                pipeline_stages: [{static_labels: {zone: '${ZONE}'}}]";
    let (text, report) = converted(Format::Promtail, file);
    assert!(
        text.contains("\"${ZONE}\"") && report[0].contains("line 5: ${ZONE} is kept as literal text"),
        "{report:?}"
    );
    let (text, report) = converted_with(Format::Promtail, file, "-config.expand-env=true");
    assert!(text.contains("zone = sys.env(\"ZONE\")") && !report.concat().contains("ZONE"), "{text}");
}

#[test]
fn connector_is_written_once_and_links_pipelines() {
    let (text, report) = converted(
        Format::Otelcol,
        "receivers: {otlp: {protocols: {grpc: }}}\nconnectors: {spanmetrics: }\nexporters: {debug: }\n\
         service:\n  pipelines:\n    traces/a: {receivers: [otlp], exporters: [spanmetrics]}\n    \
         traces/b: {receivers: [otlp], exporters: [spanmetrics]}\n    \
         metrics/c: {receivers: [spanmetrics], exporters: [debug]}",
    );
    assert_eq!(text.matches("otelcol.connector.spanmetrics \"").count(), 1, "{text}");
    assert_contains_all(&text, &["metrics = [otelcol.exporter.debug.c_default.input]"]);
    assert!(report.is_empty(), "{report:?}");
}

#[test]
fn alias_and_canonical_type_get_different_labels() {
    let (text, report) = converted(
        Format::Otelcol,
        "receivers: {otlp: {protocols: {grpc: }}}\nexporters: {debug: , logging: }\n\
         service:\n  pipelines:\n    traces: {receivers: [otlp], exporters: [debug]}\n    \
         logs: {receivers: [otlp], exporters: [logging]}",
    );
    assert_contains_all(
        &text,
        &[
            "traces = [otelcol.exporter.debug.default.input]",
            "logs = [otelcol.exporter.debug.default_logging.input]",
        ],
    );
    assert!(report.is_empty(), "{report:?}");
}

#[test]
fn converts_agent_server_traces_and_next_integrations() {
    let (text, report) = converted_with(
        Format::Static,
        "server: {log_level: '${COLLECTOR_TEST_NOT_SET:-debug}'}\n\
         metrics: {configs: [{name: default, remote_write: [{url: http://m}]}]}\n\
         integrations:\n  redis_configs: [{instance: r, redis_addr: 'r:6379', check_keys: 'a,b'}]\n  \
         blackbox:\n    blackbox_targets: [{name: n, address: 'http://n', module: m}]\n    \
         blackbox_config: {modules: {m: {prober: http, http: {valid_status_codes: [200], body: 'no'}}}}\n\
         traces:\n  configs:\n  - receivers: {otlp: {protocols: {grpc: }}}\n    batch: {timeout: 1s}\n    \
         remote_write: [{endpoint: 't:443', basic_auth: {username: u, password_file: /p}}]",
        "-config.expand-env",
    );
    assert_contains_all(
        &text,
        &[
            "logging { level = \"debug\" }",
            "prometheus.exporter.redis \"integrations_r\" { redis_addr = \"r:6379\" check_keys = [\"a\", \"b\"] }",
            "target_label = \"instance\" replacement = \"r\"",
            "valid_status_codes:\\n - 200\\n body: 'no'\\n\"",
            "traces = [otelcol.exporter.otlp.default_0.input]",
            "auth = otelcol.auth.basic.default_otlp0.handler",
        ],
    );
    assert!(report.is_empty(), "{report:?}");
}

#[test]
fn report_suggests_additions_for_behavior_differences() {
    let clients = "clients: [{url: http://l}]\nscrape_configs:\n- job_name: a\n  journal: {}";
    for (format, file, absent, expected) in [
        (
            Format::Promtail,
            clients,
            "legacy_position",
            "`file = \"/var/log/positions.yaml\"` and `name = \"a\"`",
        ),
        (
            Format::Promtail,
            &*format!("{clients}\n  pipeline_stages: [{{drop: {{older_than: soon}}}}]"),
            "stage.drop",
            "(Error) line 5: pipeline stage drop is omitted because its older_than is invalid in Promtail",
        ),
        (
            Format::Static,
            "integrations:\n  blackbox: {enabled: true, config_file: b, probe_timeout_offset: 2}",
            "\"2s\"",
            "line 2: probes have a longer timeout: to keep the original behavior, give \
             prometheus.exporter.blackbox.integrations_blackbox `probe_timeout_offset = \"2s\"`",
        ),
    ] {
        let mut report = Report::new(catalog::test_families());
        let text = convert(file, Some(format), "", Clustering::Unspecified, &mut report).unwrap();
        assert!(
            !text.contains(absent) && report.lines.concat().contains(expected),
            "{text}{:#?}",
            report.lines
        );
    }
}

/// The first hash is Alloy's. The second is from JSON written by hand to match Prometheus' structs.
#[test]
fn agent_endpoints_keep_their_generated_names() {
    let (text, _) = converted(
        Format::Static,
        "metrics:\n  global: {remote_write: [{url: 'http://localhost:9009/api/prom/push'}]}\n  configs:\n  \
         - name: a\n  - name: b\n  - name: c\n    remote_write:\n    - {url: 'http://m', name: own}\n    \
         - url: 'http://m/?a&b'\n      bearer_token: t\n      headers: {b: 1, a: x}\n      remote_timeout: 90s\n      \
         tls_config: {ca_file: /c}\n      write_relabel_configs: [{source_labels: [x], action: Drop}]",
    );
    assert_eq!(text.matches("\"a-04b53d\"").count(), 2, "{text}");
    assert_contains_all(&text, &["name = \"own\"", "name = \"c-0b884a\""]);
}
