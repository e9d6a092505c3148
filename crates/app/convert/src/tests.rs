//! Tests with complete files of each format, and with Alloy's converter test cases.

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

fn converted_with(format: Format, text: &str, flags: &str) -> (String, Vec<String>) {
    let mut report = Report::new(catalog::test_families());
    let text = convert(text, Some(format), flags, false, &mut report).unwrap();
    let source = runtime::Source::text("converted.alloy", &*text);
    let actual = runtime::validate(&source, catalog::test_families(), syntax::Stability::Experimental, "");
    assert!(!actual.diagnostics.has_errors(), "{text}\n{}", actual.diagnostics);
    (text, report.lines)
}

#[test]
fn converts_prometheus_job_and_reports_unsupported_keys() {
    let (text, report) = converted(
        Format::Prometheus,
        "global: {scrape_interval: 1d, unknown_key: 1m}\n\
         scrape_configs:\n- job_name: shop-1\n  static_configs: [{targets: [a]}]\n  \
         relabel_configs: [{action: labeldrop, regex: x}]\n  bearer_token: t\n\
         remote_write: [{url: http://m}]\n",
    );
    for part in [
        "discovery.relabel \"shop_1\" {\n\ttargets = [{\n\t\t__address__ = \"a\",",
        "credentials = \"t\"",
        "scrape_interval = \"24h0m0s\"",
        "forward_to      = [prometheus.remote_write.default.receiver]",
    ] {
        assert!(text.contains(part), "{part} is not in\n{text}");
    }
    assert_eq!(report, ["(Error) line 1: global unknown_key cannot be converted"]);
}

#[test]
fn server_settings_are_omitted_with_a_warning() {
    let (_, report) = converted(
        Format::Prometheus,
        "global: {evaluation_interval: 15s, rule_query_offset: 1m, query_log_file: q}\n\
         rule_files: [a.yml]\nalerting: {alertmanagers: []}\nremote_read: [{url: http://m}]\n\
         storage: {tsdb: {}}\notlp: {}\nruntime: {gogc: 50}\ntracing: {endpoint: t}\n\
         scrape_configs: [{job_name: a}]\nremote_write: [{url: http://m}]",
    );
    assert_eq!(report.len(), 10, "{report:?}");
    assert!(report.iter().all(|line| line.starts_with("(Warning) ")), "{report:?}");
    assert!(report[0].contains("line 1: global evaluation_interval is omitted"), "{report:?}");
    assert!(report[3].contains("line 2: rule_files is omitted"), "{report:?}");
}

#[test]
fn default_timeout_is_capped_at_the_interval() {
    let (text, report) = converted(
        Format::Prometheus,
        "global: {scrape_interval: 5s, external_labels: {replica: '${HOSTNAME}', zone: $ZONE-a}}\n\
         scrape_configs: [{job_name: a}, {job_name: b, scrape_interval: 1m}]\nremote_write: [{url: http://m}]\n",
    );
    assert_eq!(text.matches("scrape_timeout").count(), 1, "{text}");
    for part in ["scrape_timeout  = \"5s\"", "coalesce(sys.env(\"HOSTNAME\"), \"\")", "sys.env(\"ZONE\")"] {
        assert!(text.contains(part), "{part} is not in\n{text}");
    }
    assert!(report.is_empty(), "{report:?}");
    let (text, report) = converted(Format::Prometheus, "scrape_configs: [{job_name: a}]");
    assert!(text.contains("forward_to = []") && report[0].contains("no remote_write"), "{text} {report:?}");
}

#[test]
fn colliding_labels_are_made_unique() {
    let file = "scrape_configs: [{job_name: a-b}, {job_name: a_b}]\nremote_write: [{url: http://m}]";
    let (text, report) = converted(Format::Prometheus, file);
    assert!(text.contains("\"a_b\" {") && text.contains("\"a_b_2\" {"), "{text}");
    assert!(report.is_empty(), "{report:?}");
}

#[test]
fn actions_are_case_insensitive_and_differences_warn() {
    let (text, report) = converted(
        Format::Prometheus,
        "remote_write: [{url: http://m, write_relabel_configs: [{action: LabelDrop, regex: a}]}]\n\
         scrape_configs:\n- job_name: k\n  relabel_configs:\n  \
         - {source_labels: [job], regex: '', target_label: job, replacement: k}\n  \
         - {source_labels: [job, __scheme__], action: UpperCase, target_label: b}",
    );
    assert_contains_all(&text, &["action = \"labeldrop\"", "action = \"uppercase\"", "regex = \"\""]);
    assert_eq!(report.len(), 1, "{report:?}");
    assert!(report[0].starts_with("(Warning) line 6: job \"k\": this rule reads __scheme__"), "{report:?}");
}

#[test]
fn utf8_label_names_set_the_validation_scheme() {
    for (global, job, is_utf8) in [
        ("", "static_configs: [{targets: [a], labels: {service.name: x}}]", true),
        ("", "relabel_configs: [{target_label: service.name, replacement: x}]", true),
        ("metric_name_validation_scheme: utf8", "scheme: https", true),
        ("", "static_configs: [{targets: [a], labels: {service_name: x}}]", false),
    ] {
        let file = format!("global: {{{global}}}\nscrape_configs: [{{job_name: a, {job}}}]");
        let (text, _) = converted(Format::Prometheus, &file);
        assert_eq!(text.contains("\"utf8\""), is_utf8, "{text}");
    }
    let file = "scrape_configs: [{job_name: a, metric_relabel_configs: [{target_label: a.b}]}]";
    let mut report = Report::new(catalog::test_families());
    convert(file, None, "", false, &mut report).unwrap();
    assert!(report.lines.concat().contains("cannot set the label \"a.b\""), "{:?}", report.lines);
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
fn hostmetrics_error_names_the_alternative() {
    let file = "receivers: {hostmetrics: {}}\nexporters: {debug: {}}\n\
                service: {pipelines: {metrics: {receivers: [hostmetrics], exporters: [debug]}}}";
    let mut report = Report::new(catalog::test_families());
    convert(file, None, "", false, &mut report).unwrap();
    assert!(report.lines.concat().contains("use prometheus.exporter.unix"), "{:?}", report.lines);
}

#[test]
fn errors_have_source_line_numbers() {
    let file = "remote_write:\n- url: http://m\n  queue_config:\n    capacity: x\nscrape_configs:\n\
                - job_name: a\n  static_configs: [{targets: [a, b]}]\n  relabel_configs:\n  \
                - {target_label: a}\n  - {regex: '(', action: keep}\n  scrape_interval: soon\n\
                - job_name: a\n  file_sd_configs:\n  - {}\n- scheme: http";
    let mut report = Report::new(catalog::test_families());
    convert(file, None, "", false, &mut report).unwrap();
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
        let text = convert(&file, None, "", true, &mut report).unwrap();
        assert_eq!(text.matches("clustering {\n\t\tenabled = true").count(), clustered_jobs, "{text}");
        assert!(!report.has_errors, "{:?}", report.lines);
        assert_eq!(report.lines.concat().contains("--clustering has no effect"), clustered_jobs == 0);
    }
}

#[test]
fn invalid_result_is_an_error() {
    let mut report = Report::new(catalog::test_families());
    let file = "receivers: {otlp: {protocols: {grpc: }}}\nprocessors: {batch/a-b: , batch/a_b: }\nexporters: {debug: }\n\
                service: {pipelines: {traces: {receivers: [otlp], processors: [batch/a-b, batch/a_b], exporters: [debug]}}}";
    convert(file, None, "", false, &mut report).unwrap();
    assert!(report.has_errors && report.lines[0].contains("a_b"), "{:?}", report.lines);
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
        "endpoint = coalesce(sys.env(\"HOST\"), \"\") + \":4317\"",
        "forward_to = [prometheus.remote_write.default.receiver]",
        "forward_to = [otelcol.receiver.prometheus.default.receiver]",
        "limit          = \"400MiB\"",
        "__address__ = coalesce(sys.env(\"IP\"), \"\") + \":8888\"",
        "trace = [\"set(span.name, \\\"a\\\")\", \"set(span.name, \\\"b\\\")\"]",
    ] {
        assert!(text.contains(part), "{part} is not in\n{text}");
    }
    assert!(report.is_empty(), "{report:?}");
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
    assert_contains_all(&text, &[r#"string.format("%q", coalesce(sys.env("ZONE"), "z"))"#]);
    let (_, report) = converted(Format::Otelcol, &file("{key: a, action: hash}"));
    assert_eq!(report, ["(Error) line 3: this action of processor resource cannot be converted"]);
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
fn remote_write_exporter_converts_tls_and_omits_queue_settings() {
    let settings = "endpoint: 'https://m/push', tls: {insecure: true, insecure_skip_verify: true}, \
                    retry_on_failure: {enabled: true}, target_info: {enabled: false}";
    let (text, report) = converted(Format::Otelcol, &with_exporter("prometheus_remote_write", settings));
    assert_contains_all(&text, &["url = \"https://m/push\"", "include_target_info = false"]);
    assert!(!text.contains("insecure"), "{text}");
    assert!(report.len() == 2 && report.iter().all(|line| line.starts_with("(Warning)")), "{report:?}");

    let settings = "endpoint: 'https://m/push', \
                    tls: {insecure: false, server_name_override: backend, min_version: '1.3'}";
    let (text, report) = converted(Format::Otelcol, &with_exporter("prometheusremotewrite", settings));
    assert_contains_all(&text, &["server_name = \"backend\"", "min_version = \"TLS13\""]);
    assert!(report.is_empty(), "{report:?}");
}

#[test]
fn otlphttp_exporter_needs_only_a_signal_endpoint() {
    let file = with_exporter("otlphttp", "metrics_endpoint: 'http://m/otlp/v1/metrics'");
    let (text, report) = converted(Format::Otelcol, &file);
    assert_contains_all(&text, &["metrics_endpoint = \"http://m/otlp/v1/metrics\""]);
    assert!(report.is_empty(), "{report:?}");
}

#[test]
fn unsupported_settings_name_an_alternative() {
    let receiver = "receivers: {prometheusremotewrite: {}}\nexporters: {debug: {}}\n\
                    service: {pipelines: {metrics: {receivers: [prometheusremotewrite], \
                    exporters: [debug]}}}";
    for (file, alternative) in [
        (with_exporter("prometheus", "endpoint: ':8889'"), "--web.enable-remote-write-receiver"),
        (receiver.to_owned(), "use prometheus.receive_http"),
        ("scrape_config_files: [jobs.yml]".to_owned(), "into scrape_configs"),
    ] {
        let mut report = Report::new(catalog::test_families());
        convert(&file, None, "", false, &mut report).unwrap();
        assert!(report.has_errors && report.lines.concat().contains(alternative), "{:?}", report.lines);
    }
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
        (Format::Otelcol, "extensions:\n  oidc:\nservice: {extensions: [oidc]}", "2: extension oidc"),
    ] {
        let (_, report) = converted(format, file);
        assert!(
            report.iter().any(|line| line.starts_with(&format!("(Error) line {expected}"))),
            "{file}\n{report:?}"
        );
    }
    let alloy_syntax =
        convert("loki.echo \"a\" { }", None, "", false, &mut Report::new(catalog::test_families()));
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
            "line 3: host_filter cannot be converted; enable clustering",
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
    assert!(
        text.contains("zone = coalesce(sys.env(\"ZONE\"), \"\")") && !report.concat().contains("ZONE"),
        "{text}"
    );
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
            Format::Prometheus,
            "scrape_configs: [{job_name: a, nomad_sd_configs: [{}]}]",
            "nomad",
            "add `discovery.nomad \"a\" { }`",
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
        let text = convert(file, Some(format), "", false, &mut report).unwrap();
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

/// A Windows-only test case whose expected output differs from that on Linux. The case
/// `static_linux/promtail_prom` covers the same input.
const WINDOWS_ONLY_CASE: &str = "static_windows/promtail_prom";

/// Outputs that differ are written next to the expected files.
#[test]
#[ignore = "needs Alloy's sources: ALLOY_CHECKOUT=DIR cargo test -p convert alloys_pairs -- --ignored"]
fn alloys_pairs_are_the_same_byte_for_byte() {
    let checkout = std::env::var_os("ALLOY_CHECKOUT").expect("ALLOY_CHECKOUT names a checkout of Alloy");
    let converters = PathBuf::from(checkout).join("internal/converter/internal");
    let (mut same, mut unsupported, mut different) = (0, 0, Vec::new());
    for path in expected_files_in(&converters) {
        let name = path.strip_prefix(&converters).unwrap().with_extension("").display().to_string();
        let expected = std::fs::read_to_string(&path).unwrap();
        let mut components = expected.lines().filter_map(|line| line.split_once(" \"")).map(|(name, _)| name);
        if components
            .any(|name| !name.starts_with('\t') && Catalog(catalog::test_families()).schema(name).is_none())
        {
            unsupported += 1;
            continue;
        }
        let format = Format::from_str(name.split("convert").next().unwrap(), false).ok();
        let features = if name.contains("-v2") { "integrations-next" } else { "" };
        let flags =
            format!("-config.expand-env={} -enable-features={features}", format == Some(Format::Static));
        let file = std::fs::read_to_string(path.with_extension("yaml")).unwrap();
        let mut report = Report::new(catalog::test_families());
        report.omits_ineffective_defaults = false;
        let actual = convert(&file, format, &flags, false, &mut report).unwrap();
        if actual == expected {
            same += 1;
        } else {
            std::fs::write(path.with_extension("found"), actual).unwrap();
            different.push(name.replace("convert/testdata", ""));
        }
    }
    println!("{same} identical, {} different, {unsupported} need an unsupported component", different.len());
    assert_eq!(different, [WINDOWS_ONLY_CASE]);
}

fn expected_files_in(dir: &Path) -> Vec<PathBuf> {
    let paths = std::fs::read_dir(dir).unwrap().flatten().map(|entry| entry.path());
    let paths = paths.flat_map(|path| if path.is_dir() { expected_files_in(&path) } else { vec![path] });
    paths.filter(|path| path.extension().is_some_and(|end| end == "alloy")).collect()
}
