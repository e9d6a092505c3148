//! Tests of Prometheus files. The differential suite compares what they send with Prometheus.

use super::*;

const REMOTE_WRITE: &str = "remote_write: [{url: http://m}]";

/// Converts a job `k` with these settings, and requires an empty report.
fn job(global: &str, settings: &str) -> String {
    let file = format!("global: {{{global}}}\nscrape_configs: [{{job_name: k, {settings}}}]\n{REMOTE_WRITE}");
    let (text, report) = converted(Format::Prometheus, &file);

    assert!(report.is_empty(), "{report:?}");
    text
}

#[test]
fn job_has_the_defaults_of_prometheus_3() {
    let text = job("scrape_interval: 1d", "static_configs: [{targets: [a]}], bearer_token: t");

    let expected = [
        "credentials = \"t\"",
        "scrape_interval = \"24h0m0s\"",
        "forward_to = [prometheus.remote_write.default.receiver]",
        "metric_name_validation_scheme = \"utf8\"",
        "honor_metadata = true",
        "send_exemplars = false",
    ];
    assert_contains_all(&text, &expected);
}

#[test]
fn open_metrics_2_is_omitted_if_another_protocol_remains() {
    let protocols = "scrape_protocols: [OpenMetricsText2.0.0, OpenMetricsText1.0.0]";

    for (global, settings) in [(protocols, ""), ("", protocols)] {
        let file =
            format!("global: {{{global}}}\nscrape_configs: [{{job_name: k, {settings}}}]\n{REMOTE_WRITE}");
        let (text, report) = converted(Format::Prometheus, &file);

        assert_contains_all(&text, &["scrape_protocols = [\"OpenMetricsText1.0.0\"]"]);
        assert!(matches!(&report[..], [line] if line.starts_with("(Warning)")), "{report:?}");
    }
}

#[test]
fn metric_rules_become_part_of_the_scrape() {
    let text = job("", "sample_limit: 5, metric_relabel_configs: [{action: LabelDrop, regex: a}]");

    assert_contains_all(&text, &["metric_relabel_config { regex = \"a\" action = \"labeldrop\" }"]);
    assert!(!text.contains("prometheus.relabel"), "{text}");
}

#[test]
fn labels_that_rules_read_are_set_first() {
    for (rule, expected) in [
        ("{source_labels: [job], regex: k, action: Keep}", vec!["job\" replacement = \"k\""]),
        ("{source_labels: [__scheme__], target_label: s}", vec!["__scheme__\" replacement = \"https\""]),
        ("{action: labelmap, regex: __param_(.+)}", vec!["__param_module\" replacement = \"a$$b\""]),
        ("{action: labelmap, regex: __meta_(.+)}", vec![]),
        ("{source_labels: [a], regex: (.+), target_label: job}", vec![]),
        (
            "{source_labels: [a], target_label: job}",
            vec!["job\" replacement = \"k\"", "add_job_label = false"],
        ),
    ] {
        let text =
            job("", &format!("scheme: https, params: {{module: [a$b, c]}}, relabel_configs: [{rule}]"));

        assert_contains_all(&text, &expected);
        assert_eq!(text.matches("rule {").count(), 1 + expected.len().min(1), "{text}");
    }
}

#[test]
fn jobs_inherit_global_settings_as_in_prometheus() {
    for (global, settings, expected) in [
        ("scrape_interval: 5s", "scrape_interval: 1m", "scrape_timeout = \"5s\""),
        ("scrape_timeout: 30s", "scrape_interval: 20s", "scrape_timeout = \"20s\""),
        ("sample_limit: 5", "sample_limit: 0", "sample_limit = 5"),
        ("extra_scrape_metrics: true", "", "extra_metrics = true"),
        ("metric_name_escaping_scheme: allow-utf-8", "metric_name_validation_scheme: legacy", "job_name"),
    ] {
        assert_contains_all(&job(global, settings), &[expected]);
    }
}

#[test]
fn warnings_state_whether_they_change_data() {
    let file = "global: {evaluation_interval: 15s, keep_dropped_targets: 5}\nrule_files: [a.yml]\n\
                scrape_configs:\n- job_name: a\n  metric_relabel_configs: [{source_labels: [le], regex: '10', action: drop}]";

    let (_, report) = converted(Format::Prometheus, &format!("{file}\n{REMOTE_WRITE}"));

    let expected = [
        "(Warning: changes data) line 5: le 10 is 10.0",
        "(Warning: changes data) line 2: rule_files is omitted",
        "(Warning) line 1: global evaluation_interval is omitted",
        "(Warning) line 1: global keep_dropped_targets is omitted",
    ];
    assert_eq!(report.len(), expected.len(), "{report:?}");
    assert!(report.iter().zip(expected).all(|(line, start)| line.starts_with(start)), "{report:?}");
}

#[test]
fn path_of_a_header_file_is_not_sent_as_its_value() {
    let text = job("", "http_headers: {Key: {files: [/key]}, Team: {secrets: [b], values: [a]}}");

    assert_contains_all(
        &text,
        &[r#"http_header_files = { Key = ["/key"], }"#, r#"http_headers = { Team = ["a", "b"], }"#],
    );
}

#[test]
fn included_files_have_their_own_directory_and_lines() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("prometheus.yml");
    let main = "global: {sample_limit: 5}\nscrape_config_files: [jobs/*.yml]\n\
                scrape_configs: [{job_name: main, bearer_token_file: token, params: {files: [a]}}]";
    let first = "\u{feff}scrape_configs:\r\n- job_name: first\r\n  file_sd_configs: [{files: [a.json]}]";
    std::fs::create_dir(directory.path().join("jobs")).unwrap();
    std::fs::write(&path, main).unwrap();
    std::fs::write(directory.path().join("jobs/1.yml"), first).unwrap();
    std::fs::write(directory.path().join("jobs/2.yml"), "global: {}\nscrape_configs: [{job_name: main}]")
        .unwrap();

    let mut files = SourceFiles::of(&path);
    let mut report = Report::new(catalog::test_families());
    let text = convert_with_files(main, &mut files, None, "", Clustering::Enabled, &mut report).unwrap();

    let absolute = |name: &str| syntax::quoted(&directory.path().join(name).display().to_string());
    assert_contains_all(&text, &[&absolute("token"), &absolute("jobs/a.json"), "files = [\"a\"]"]);
    assert_eq!(text.matches("= 5\n").count(), 3, "{text}");
    assert_eq!(text.matches("clustering {").count(), 3, "{text}");
    assert_contains_all(
        &report.lines.concat(),
        &["2.yml: line 1: global cannot", "2.yml: line 2: duplicate job_name"],
    );

    assert!(files.are_unchanged());
    std::fs::remove_file(directory.path().join("jobs/2.yml")).unwrap();
    assert!(!files.are_unchanged());
}

#[test]
fn relative_path_is_reported_if_the_directory_is_unknown() {
    let (_, report) =
        converted(Format::Prometheus, "remote_write: [{url: 'http://m', tls_config: {ca_file: ca.pem}}]");

    assert!(report[0].starts_with("(Warning) line 1: ca_file has the relative path"), "{report:?}");
}

#[test]
fn error_of_the_whole_result_has_a_source_line() {
    let file = "scrape_configs:\n- job_name: a\n  dns_sd_configs: [{names: [a]}, {names: [b]}]\n\
                - job_name: a_2\n  dns_sd_configs: [{names: [c]}]";

    let (_, report) = attempted(file);

    assert_contains_all(&report.concat(), &["(Error) line 5: discovery.dns.a_2: "]);
}

#[test]
fn null_in_a_rule_is_an_empty_string() {
    for key in ["regex", "replacement", "separator"] {
        let text = job("", &format!("relabel_configs: [{{target_label: a, {key}: null}}]"));

        assert_contains_all(&text, &[&format!("{key} = \"\"")]);
    }
}

#[test]
fn missing_space_after_a_colon_is_an_error_without_the_value() {
    let (_, report) =
        attempted("scrape_configs:\n- job_name: a\n  basic_auth: {username: u, password:hunter2}");

    assert_contains_all(&report.concat(), &["(Error) line 3: scrape_configs basic_auth password cannot"]);
    assert!(!report.concat().contains("hunter2"), "{report:?}");
}

#[test]
fn duplicate_key_is_an_error_unless_it_overrides_a_merge() {
    assert!(yaml::read("a: 1\nb: 2\na: 3").unwrap_err().starts_with("line 3: duplicate key"));
    assert!(yaml::read("a: &a {b: 1}\nc: {<<: *a, b: 2}").is_ok());
}

#[test]
fn address_of_a_target_overrides_the_label_of_its_group() {
    let text = job("", "static_configs: [{targets: [own], labels: {__address__: shared}}]");

    assert!(text.contains("\"own\"") && !text.contains("shared"), "{text}");
}

#[test]
fn removed_labels_are_not_restored() {
    for (target, expected) in [
        ("__scrape_interval__", "[\"__scrape_interval__\"] regex = \"\" action = \"drop\""),
        ("__scheme__", "replacement = \"none\""),
        ("$1", "add_job_label = false"),
    ] {
        let text = job("", &format!("relabel_configs: [{{source_labels: [a], target_label: {target}}}]"));

        assert_contains_all(&text, &[expected]);
    }

    let text = job("", "relabel_configs: [{source_labels: [a], regex: (https?), target_label: __scheme__}]");
    assert_eq!(text.matches("rule {").count(), 1, "{text}");
}

#[test]
fn comment_without_a_space_gets_a_remedy() {
    let error = yaml::read("metrics_path: \"/m\"# comment").unwrap_err();

    assert!(error.contains("a space before its `#`"), "{error}");
}

#[test]
fn continuation_lines_need_no_indentation_as_in_go() {
    let read = |text| yaml::write(&yaml::read(text).unwrap());

    assert_eq!(read("match:\n  - '{a=\"b\",\n  c=\"d\"}'"), read("match: ['{a=\"b\", c=\"d\"}']"));
}

#[test]
fn empty_values_of_a_template_enable_nothing() {
    let file = "remote_write: [{url: http://m, sigv4: null, basic_auth: null, bearer_token: '', \
                convert_nhcb_to_classic: false}]";

    assert_eq!(converted(Format::Prometheus, file), converted(Format::Prometheus, REMOTE_WRITE));
}

#[test]
fn scalars_are_read_as_by_go() {
    let text = job("", "sample_limit: 10_000, label_limit: 0x10, params: {a: null}");

    assert_contains_all(&text, &["sample_limit = 10000", "label_limit = 16", "a = [],"]);
}
