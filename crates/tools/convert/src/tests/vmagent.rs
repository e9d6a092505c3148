//! Tests of files in vmagent's dialect.

use super::*;

fn job(settings: &str) -> (String, Vec<String>) {
    attempted(&format!("remote_write: [{{url: http://m}}]\nscrape_configs:\n- {{job_name: k, {settings}}}"))
}

#[test]
fn extensions_are_translated_with_a_warning_about_the_defaults() {
    let (text, report) = job("kubernetes_sd_configs: [{role: endpointslices}], \
         relabel_configs: [{action: keep_if_equal, source_labels: [a, b, c]}], \
         metric_relabel_configs: [{action: drop_metrics, regex: [d, e]}]");

    let expected = [
        r#"role = "endpointslice""#,
        r#"source_labels = ["a"] target_label = "b" action = "keepequal""#,
        r#"source_labels = ["a"] target_label = "c" action = "keepequal""#,
        r#"source_labels = ["__name__"] regex = "d|e" action = "drop""#,
    ];
    assert_contains_all(&text, &expected);
    assert!(matches!(&report[..], [line] if line.contains("the defaults of Prometheus")), "{report:?}");
}

#[test]
fn text_with_another_meaning_in_vmagent_gets_a_warning() {
    for settings in [
        "basic_auth: {username: a, password: '%{hunter2}'}",
        "relabel_configs: [{target_label: a, replacement: '{{b}}'}]",
        "relabel_configs: [{target_label: __tenant_id__, replacement: '1'}]",
        "static_configs: [{targets: [a], labels: {__sample_limit__: '1'}}]",
        "static_configs: [{targets: ['https://a/stats']}]",
        "file_sd_configs: [{files: ['https://a/targets.json']}]",
    ] {
        let report = job(settings).1.concat();

        assert_contains_all(&report, &["(Warning: changes data) line 3", "vmagent"]);
        assert!(!report.contains("hunter2"), "{report}");
    }
}

#[test]
fn urls_of_a_prober_get_no_warning() {
    let (_, report) = job("static_configs: [{targets: ['https://a/']}], \
         relabel_configs: [{target_label: __address__, replacement: 'prober:9115'}]");

    assert!(report.is_empty(), "{report:?}");
}

#[test]
fn other_extensions_are_rejected_with_an_alternative() {
    for (settings, alternative) in [
        ("max_scrape_size: 5MB", "body_size_limit"),
        ("relabel_configs: [{action: keep_metrics, regex: a, if: b}]", "source_labels and regex"),
        ("relabel_configs: [{action: drop_if_equal, source_labels: [a, b, c]}]", "exactly two"),
        ("relabel_configs: [{action: graphite}]", "one replace rule"),
    ] {
        assert_contains_all(&job(settings).1.concat(), &["(Error) line 3", alternative]);
    }
}
