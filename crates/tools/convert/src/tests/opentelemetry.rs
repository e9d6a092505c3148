//! Tests of the pipelines, connectors and exporters of OpenTelemetry Collector files.

use super::*;

/// Converts a file with an `otlp` receiver, and requires that there are no errors.
fn pipelines(components: &str, pipelines: &[&str]) -> String {
    let file = format!(
        "receivers: {{otlp: {{protocols: {{grpc: }}}}}}\n{components}\nservice: {{pipelines: {{{}}}}}",
        pipelines.join(", ")
    );
    let (text, report) = converted(Format::Otelcol, &file);

    assert!(!report.concat().contains("(Error)"), "{report:?}");
    text
}

#[test]
fn pipelines_share_processors_unless_that_forms_a_cycle() {
    let components =
        "processors: {batch: , groupbyattrs: }\nconnectors: {spanmetrics: }\nexporters: {debug: }";
    let traces =
        "traces: {receivers: [otlp], processors: [batch, groupbyattrs], exporters: [debug, spanmetrics]}";

    for (other, instances) in [
        ("logs: {receivers: [otlp], processors: [batch], exporters: [debug]}", 1),
        ("logs: {receivers: [otlp], processors: [groupbyattrs, batch], exporters: [debug]}", 2),
        ("metrics: {receivers: [spanmetrics], processors: [batch], exporters: [debug]}", 2),
    ] {
        let text = pipelines(components, &[traces, other]);

        assert_eq!(text.matches("otelcol.processor.batch \"").count(), instances, "{text}");
    }
}

#[test]
fn cycle_of_connectors_is_an_error_at_its_pipeline() {
    let file = "connectors: {forward: }\nservice:\n  pipelines:\n    logs: {receivers: [forward], exporters: [forward]}";

    let (_, report) = attempted(file);

    assert!(
        report[0].starts_with("(Error) line 4: pipeline logs cannot be converted; it leads"),
        "{report:?}"
    );
}

#[test]
fn forward_and_nop_need_no_component() {
    let text = pipelines(
        "processors: {batch: }\nconnectors: {forward: }\nexporters: {debug: , nop: }",
        &[
            "logs/in: {receivers: [otlp], exporters: [forward, nop]}",
            "logs/a: {receivers: [forward], processors: [batch], exporters: [nop]}",
            "logs/b: {receivers: [forward], exporters: [debug]}",
        ],
    );

    let inputs = "logs = [otelcol.processor.batch.a_default.input, otelcol.exporter.debug.b_default.input]";
    assert_contains_all(&text, &[inputs, "output { }"]);
}

#[test]
fn each_route_drops_what_earlier_routes_have_moved() {
    let routing = r#"exporters: {debug: }
connectors:
  routing:
    default_pipelines: [logs/rest]
    table:
    - {statement: 'route() where attributes["a"] == 1', pipelines: [logs/a]}
    - {condition: 'log.severity_number > 9', action: copy, pipelines: [logs/b]}"#;
    let text = pipelines(
        routing,
        &[
            "logs: {receivers: [otlp], exporters: [routing]}",
            "logs/a: {receivers: [routing], exporters: [debug]}",
            "logs/b: {receivers: [routing], exporters: [debug]}",
            "logs/rest: {receivers: [routing], exporters: [debug]}",
        ],
    );

    let moved = r#"log_conditions { context = "resource" conditions = ["attributes[\"a\"] == 1"] }"#;
    let output = |name| format!("output {{ logs = [otelcol.exporter.debug.{name}_default.input] }}");
    assert_contains_all(
        &text,
        &[
            "logs = [otelcol.processor.filter.default_routing_logs_1.input, ",
            &format!(r#"conditions = ["not (attributes[\"a\"] == 1)"] }} {}"#, output("a")),
            &format!(
                r#"{moved} log_conditions {{ conditions = ["not (log.severity_number > 9)"] }} {}"#,
                output("b")
            ),
            &format!(r#"_default" {{ error_mode = "propagate" {moved} {}"#, output("rest")),
        ],
    );
}

#[test]
fn prometheus_exporter_has_one_listener_for_all_pipelines() {
    let text = pipelines(
        "exporters:\n  prometheusremotewrite: {endpoint: 'http://m'}\n  \
         prometheus: {endpoint: ':8889', namespace: my-app, const_labels: {a: b}, metric_expiration: 3h}",
        &[
            "metrics: {receivers: [otlp], exporters: [prometheus, prometheusremotewrite]}",
            "metrics/2: {receivers: [otlp], exporters: [prometheus]}",
        ],
    );

    assert_eq!(text.matches("listen_port").count(), 1, "{text}");
    let expected = [
        "max_stale = \"3h0m0s\"",
        "honor_metadata = true",
        "replacement = \"my_app_${1}\"",
        "target_label = \"a\" replacement = \"b\"",
        "prometheus.expose \"default_prometheus\" { expiration = \"3h0m0s\" http { listen_port = 8889 } }",
    ];
    assert_contains_all(&text, &expected);
}

#[test]
fn remote_write_exporter_gets_the_credentials_of_its_extension() {
    for (extension, settings, expected) in [
        (
            "basicauth",
            "client_auth: {username: u, password: p}",
            "basic_auth { username = \"u\" password = \"p\"",
        ),
        ("bearertokenauth", "filename: /token", "credentials_file = \"/token\""),
        (
            "oauth2client",
            "client_id: i, client_secret: s, token_url: 'http://t'",
            "oauth2 { client_id = \"i\"",
        ),
        ("sigv4auth", "region: r, service: aps", "sigv4 { region = \"r\""),
    ] {
        let file = with_exporter(
            "prometheusremotewrite",
            &format!("endpoint: 'http://m', auth: {{authenticator: {extension}}}"),
        )
        .replace(
            "service: {",
            &format!("extensions: {{{extension}: {{{settings}}}}}\nservice: {{extensions: [{extension}], "),
        );

        let (text, report) = converted(Format::Otelcol, &file);

        assert_contains_all(text.split_once("prometheus.remote_write \"").unwrap().1, &[expected]);
        assert!(!report.concat().contains("(Error)"), "{report:?}");
    }
}

#[test]
fn exporter_settings_are_converted() {
    for (exporter, settings, expected) in [
        ("prometheusremotewrite", "target_info: {enabled: false}", "include_target_info = false"),
        (
            "prometheusremotewrite",
            "translation_strategy: UnderscoreEscapingWithoutSuffixes",
            "suffixes = false",
        ),
        (
            "prometheus_remote_write",
            "tls: {insecure: true, insecure_skip_verify: true}",
            "url = \"https://m:1\" } }",
        ),
        (
            "prometheus_remote_write",
            "tls: {server_name_override: b, min_version: '1.3'}",
            "\"b\" min_version = \"TLS13\"",
        ),
        ("otlphttp", "headers: [{name: a, value: b}]", "headers = { a = \"b\", }"),
        ("otlp", "tls: {server_name_override: b}", "server_name = \"b\""),
    ] {
        let file = with_exporter(exporter, &format!("endpoint: 'https://m:1', {settings}"));

        let (text, report) = converted(Format::Otelcol, &file);

        assert_contains_all(&text, &[expected]);
        assert!(!report.concat().contains("(Error)"), "{report:?}");
    }
}

#[test]
fn older_and_differently_spelled_settings_are_converted() {
    let text = pipelines(
        "processors:\n  k8sattributes: {filter: {node_from_env_var: NODE}}\n  \
         filter: {metrics: {exclude: {match_type: regexp, metric_names: [a.*]}}}\n\
         connectors: {spanmetrics: {aggregation_temporality: AGGREGATION_TEMPORALITY_DELTA}}\n\
         exporters: {logging: {loglevel: debug}}",
        &[
            "traces: {receivers: [otlp], processors: [k8sattributes], exporters: [spanmetrics]}",
            "metrics: {receivers: [spanmetrics], processors: [filter], exporters: [logging]}",
        ],
    );

    let expected =
        ["node = sys.env(\"NODE\")", r#"["(IsMatch(name, \"a.*\"))"]"#, "\"DELTA\"", "\"Detailed\""];
    assert_contains_all(&text, &expected);
}

#[test]
fn health_check_keeps_its_address() {
    let file = "extensions: {health_check: {endpoint: '0.0.0.0:13133', response_body: {healthy: ok}}}\n\
                service: {extensions: [health_check]}";

    let (text, report) = converted(Format::Otelcol, file);

    assert_contains_all(
        &text,
        &["health_check \"default\" { endpoint = \"0.0.0.0:13133\" response_body = \"ok\""],
    );
    assert!(report.is_empty(), "{report:?}");
}

#[test]
fn receivers_with_the_same_job_get_distinct_labels() {
    let jobs = "{config: {scrape_configs: [{job_name: x}]}}";
    let file = format!(
        "receivers: {{prometheus/a-b: {jobs}, prometheus/a_b: {jobs}}}\nexporters: {{debug: }}\n\
         service: {{pipelines: {{metrics: {{receivers: [prometheus/a-b, prometheus/a_b], exporters: [debug]}}}}}}"
    );

    let (text, report) = converted(Format::Otelcol, &file);

    assert_contains_all(
        &text,
        &["prometheus.scrape \"x_2\"", "default_a_b_2.receiver", "honor_metadata = true"],
    );
    assert!(report.is_empty(), "{report:?}");
}

#[test]
fn missing_receivers_name_the_equivalent_scrape() {
    for (receiver, alternative) in [
        ("hostmetrics", "prometheus.exporter.unix"),
        ("kubeletstats", "/metrics/cadvisor"),
        ("k8s_cluster", "kube-state-metrics"),
        ("prometheusremotewrite", "prometheus.receive_http"),
    ] {
        let file = format!(
            "receivers: {{{receiver}: }}\nservice: {{pipelines: {{metrics: {{receivers: [{receiver}]}}}}}}"
        );

        let (_, report) = attempted(&file);

        assert!(report[0].starts_with("(Error) line 1: ") && report[0].contains(alternative), "{report:?}");
    }
}

#[test]
fn string_literal_does_not_determine_the_context_of_a_route() {
    for pattern in ["(log.x|y)", r#"\" log.x"#, "${env:ABSENT} log.x"] {
        let routing = format!(
            "exporters: {{debug: }}\nconnectors: {{routing: {{table: [\
             {{condition: 'IsMatch(attributes[\"a\"], \"{pattern}\")', pipelines: [logs/a]}}]}}}}"
        );
        let text = pipelines(
            &routing,
            &[
                "logs: {receivers: [otlp], exporters: [routing]}",
                "logs/a: {receivers: [routing], exporters: [debug]}",
            ],
        );

        assert_contains_all(&text, &["context = \"resource\""]);
    }
}

#[test]
fn only_target_info_itself_lacks_the_constant_labels() {
    let settings = "endpoint: ':8889', namespace: app, const_labels: {a: b}";

    let (text, _) = converted(Format::Otelcol, &with_exporter("prometheus", settings));

    assert!(text.find("= \"target_info\"").unwrap() < text.find("app_${1}").unwrap(), "{text}");
}

#[test]
fn kafka_client_settings_are_converted() {
    let file = "receivers: {kafka: {group_rebalance_strategies: [roundrobin, range]}}\n\
                exporters: {kafka: {producer: {linger: 1s, max_broker_write_bytes: 200000000}}}\n\
                service: {pipelines: {logs: {receivers: [kafka], exporters: [kafka]}}}";

    let (text, _) = converted(Format::Otelcol, file);

    let strategies = "group_rebalance_strategies = [\"roundrobin\", \"range\"]";
    assert_contains_all(&text, &[strategies, "linger = \"1s\"", "max_broker_write_bytes = 200000000"]);
}

#[test]
fn loki_exporter_label_can_be_disabled() {
    let file = |labels| {
        with_exporter("loki", &format!("endpoint: 'http://l', default_labels_enabled: {labels}"))
            .replace("metrics", "logs")
    };

    let (text, _) = converted(Format::Otelcol, &file("{exporter: false, job: true}"));
    let rule = r#"source_labels = ["exporter"] regex = "OTLP" target_label = "exporter" replacement = """#;
    assert_contains_all(&text, &["forward_to = [loki.relabel.default.receiver]", rule]);

    let (_, report) = attempted(&file("{level: false}"));
    assert_contains_all(&report.concat(), &["default_labels_enabled level cannot be converted"]);
}

#[test]
fn sampler_gets_a_clustering_block_only_from_its_settings() {
    let convert_sampler = |setting: &str| {
        let file = format!(
            "receivers: {{otlp: {{protocols: {{grpc: }}}}}}\nexporters: {{debug: }}\n\
             processors: {{tail_sampling: {{{setting}policies: [{{name: all, type: always_sample}}]}}}}\n\
             service: {{pipelines: {{traces: {{receivers: [otlp], processors: [tail_sampling], exporters: [debug]}}}}}}"
        );
        let mut report = Report::new(catalog::test_families());
        let text = convert(&file, None, "", Clustering::Unspecified, &mut report).unwrap();

        assert!(!report.has_errors() && !report.lines.concat().contains("cluster"), "{:?}", report.lines);
        text
    };

    assert!(!convert_sampler("").contains("clustering"));

    let text = convert_sampler("clustering: {enabled: true}, ");
    assert_contains_all(&text, &["clustering { enabled = true }"]);
}
