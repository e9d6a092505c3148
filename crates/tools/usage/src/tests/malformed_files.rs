//! Tests that a malformed source in a manifest stops the command, and that other malformed files do not.

use super::complete_reading::wrappers_of;
use super::*;

/// A dashboard for each place that can have the only query.
const DASHBOARDS: [&str; 7] = [
    "templating:\n  list:\n  - type: query\n    query: label_values(app_total, a)\n",
    "templating: {list: [{type: query, query: app_total}]}\n",
    "annotations:\n  list:\n  - expr: app_total\n",
    "panels:\n- targets:\n  - expr: app_total\n",
    "panels:\n- libraryPanel:\n    uid: orders\n",
    "variables:\n- kind: QueryVariable\n  spec: {query: {spec: {query: app_total}}}\n",
    "name: Orders\nmodel:\n  targets:\n  - expr: app_total\n",
];

/// Asserts that a file stops the command in every wrapper.
fn assert_rejected(text: &str) {
    for document in wrappers_of(text) {
        let error = read(&document, &[]).err().unwrap_or_else(|| panic!("accepted: {document}"));

        assert!(error.contains("fix or remove it"), "{error}: {document}");
    }
}

#[test]
fn dashboard_is_an_error_wherever_the_mistake_is() {
    let mistakes = [
        "title: \"Shop\n",
        "title: Shop: orders\n",
        "title: {{ .Values.title }}/x\n",
        "tags: [a, b\n",
        "time:\n\tfrom: now-1h\n  to: now\n",
        "{{- if .Values.enabled }}\ntitle: Shop\n{{- end }}\n",
        "title: Shop\ntitle: Orders\n",
    ];

    for dashboard in DASHBOARDS {
        for mistake in mistakes {
            assert_rejected(&format!("{mistake}{dashboard}"));
            assert_rejected(&format!("{dashboard}{mistake}"));
            assert_rejected(&format!("\u{feff}# Shop\n---\n{mistake}{dashboard}").replace('\n', "\r\n"));
        }
    }
}

#[test]
fn dashboard_is_an_error_if_the_mistake_is_in_its_structure() {
    for text in [
        "title: Shop\ntemplating\n  list:\n  - type: query\n    query: label_values(app_total, a)\n",
        "templating:\n  list\n  - type: query\n    query: app_total\n",
        "templating:\n  list:\n  - name: a\n type: query\n    query: app_total\n",
        "annotations:\n{{- if .Values.events }}\n  list:\n  - expr: app_total\n{{- end }}\n",
        // These end before their first query.
        "templating:\n  list:\n  - name: \"po",
        "panels:\n- gridPos: {h: 8, w",
    ] {
        assert_rejected(text);
    }
}

#[test]
fn file_that_parses_up_to_its_first_query_is_an_error() {
    let variables = DASHBOARDS[0];

    for start in [
        "uid: u\nmodel:\n  targets:\n  - editorMode: code\n    expr: app_total\n".to_owned(),
        "annotations:\n  enable: true\n  list:\n  - expr: app_total\n".to_owned(),
        format!("$schema: dashboard\n{variables}"),
        format!("%YAML 1.2\n---\n{variables}"),
        format!("&shop\n{variables}"),
    ] {
        assert_rejected(&format!("{start}title: \"Sho"));
    }
}

#[test]
fn file_with_a_yaml_name_need_not_start_as_yaml() {
    let text = format!("<<<<<<< HEAD\ntitle: A\n=======\ntitle: B\n>>>>>>> main\n{}", DASHBOARDS[0]);

    for document in [
        json!({"kind": "ConfigMap", "data": {"shop.yml": text}}),
        json!({"write_files": [{"path": "/etc/shop.yaml", "content": text}]}),
    ] {
        assert!(read(&document, &[]).is_err(), "{document}");
    }
}

#[test]
fn malformed_rules_and_autoscalers_are_errors() {
    for text in [
        "name: a: b\nspec:\n  groups:\n  - rules:\n    - alert: A\n      expr: app_total\n",
        "name: a: b\nkind: ScaledObject\ntriggers:\n- type: prometheus\n  metadata: {query: app_total}\n",
    ] {
        assert_rejected(text);
    }
}

#[test]
fn other_malformed_files_are_skipped() {
    for text in [
        "grafana.ini:\n  panels:\n    enable_alpha: true\ntargets: [a]\ndatasource: b\n",
        "templating:\n  engine: twig\nallow:\n  list: [a]\n",
        "metadata:\n  annotations:\n    example.com/list: a\n",
        "providers:\n- name: dashboards\n  type: file\n",
        "datasources:\n- type: prometheus\n  jsonData: {query: a}\n",
        "model: small\ntargets: [a]\nfilters:\n- expr: db_total\n",
        "panels:\n- title: Welcome\n  icon: home\n",
        "# templating:\n#   list:\n#   - type: query\n",
    ] {
        let templated = format!("url: {{{{ .Values.url }}}}/x\n{text}");

        for document in wrappers_of(&templated) {
            assert_eq!(kept(&plan(json!([document, dashboard("app_total")]))), "app_total", "{document}");
        }
    }
}

#[test]
fn scripts_and_prose_that_quote_a_dashboard_are_skipped() {
    let quoted = DASHBOARDS[0];

    for text in [
        format!("#!/bin/sh\ncat > shop.yaml <<EOF\n{quoted}EOF\n"),
        format!("kubectl apply -f - <<EOF\n---\n{quoted}EOF\n"),
        format!("Example:\n```yaml\n{quoted}```\n"),
        format!("Example:\n<pre>\n{quoted}</pre>\n"),
    ] {
        for document in [
            json!({"kind": "ConfigMap", "data": {"setup": text}}),
            json!({"write_files": [{"path": "/opt/setup", "content": text}]}),
            json!({"containers": [{"args": ["-c", text]}]}),
        ] {
            assert_eq!(kept(&plan(&document)), "", "{document}");
        }
    }
}
