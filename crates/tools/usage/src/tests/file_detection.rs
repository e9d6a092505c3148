//! Tests which strings of a document count as embedded files.

use super::*;

const RULE_FILE: &str = "groups:\n- name: g\n  rules:\n  - alert: A\n    expr: app_total > 0\n";
const VARIABLES: &str = "templating:\n  list:\n  - type: query\n    query: label_values(app_total, a)\n";

/// Returns the metrics that a document needs.
fn needed_by(document: &Value) -> String {
    let usage = read(document, &[]).unwrap_or_else(|error| panic!("{error}: {document}"));

    kept(&plan_for(&usage, &inventory()))
}

fn config_map(name: &str, text: &str) -> Value {
    json!({"kind": "ConfigMap", "data": {name: text}})
}

fn cloud_init(text: &str) -> Value {
    json!({"write_files": [{"path": "/etc/shop.yaml", "content": text}]})
}

#[test]
fn unescaped_links_are_not_files() {
    let state = r#"{"datasource":"p","queries":[{"refId":"A","expr":"db_total"}]}"#;
    let typed_logs = r#"{"refId":"A","expr":"{job=\"x\"}","datasource":{"type":"loki"}}"#;
    let piped_logs = r#"{"refId":"A","expr":"{job=\"x\"} |= \"e\""}"#;

    for (url, expected) in [
        (format!("/explore?orgId=1&left={state}"), "db_total"),
        (format!("https://grafana.example/explore?left={state}"), "db_total"),
        (format!(r#"/explore?schemaVersion=1&panes={{"a":{state}}}"#), "db_total"),
        (format!(r#"/explore?left={{"datasource":"loki","queries":[{typed_logs}]}}"#), ""),
        (format!(r#"/explore?left={{"datasource":"Loki","queries":[{piped_logs}]}}"#), ""),
        (r#"/explore?left={"queries":[{"expr":"db_total / rules:count"}]}"#.to_owned(), "db_total"),
    ] {
        let panel = json!({"targets": [{"expr": "other"}], "links": [{"url": url}]});
        let alert = json!({"alert": "A", "expr": "other", "annotations": {"explore": url}});

        for document in [json!({"panels": [panel]}), json!({"groups": [{"rules": [alert]}]})] {
            assert_eq!(needed_by(&document), expected, "{document}");
        }
    }
}

#[test]
fn scripts_and_settings_with_query_keys_are_not_files() {
    let python = "import json\npanel = {\"refId\": \"A\", \"expr\": query}\nprint(json.dumps(panel))\n";
    let curl = "#!/bin/sh\ncurl -d '{\"queries\":[{\"refId\":\"A\",\"expr\":\"up\"}]}' \"$GRAFANA\"\n";
    let variable = json!({"name": "Q", "value": r#"queries=[{"refId":"A","expr":"up"}]"#});

    for document in [
        config_map("make.py", python),
        config_map("probe.sh", curl),
        config_map("install.sh", &format!("set -e\ncat <<EOF\n{VARIABLES}EOF\n")),
        config_map("checks.yaml", "schemaVersion: 2.0.0\nchecks:\n- expr: db_total > 1 && has(x)\n"),
        json!({"kind": "Job", "spec": {"containers": [{"env": [variable]}]}}),
    ] {
        assert_eq!(needed_by(&document), "", "{document}");
    }
}

#[test]
fn correlations_of_data_sources_are_not_dashboards() {
    for url in ["http://tempo", "{{ .Values.url }}/x"] {
        let provisioning = format!(
            r#"apiVersion: 1
datasources:
- name: Tempo
  url: {url}
  correlations:
  - targetUID: loki
    config:
      type: query
      target:
        refId: A
        expr: '{{job="$${{job}}"}}'
"#
        );

        assert_eq!(needed_by(&config_map("ds.yaml", &provisioning)), "", "{url}");
    }
}

#[test]
fn content_of_text_panels_is_not_a_file() {
    let fenced = "```yaml\nrules:\n- alert: A\n  expr: app_total > 1\n```\n";

    for content in [
        format!("Add this:\n~~~yaml\napiVersion: 1\n{RULE_FILE}~~~\n"),
        format!("variables: choose a cluster above.\n\nAlert:\n{fenced}"),
        format!("groups: one per team.\n\n{fenced}"),
        "Add this:\n\n    rules:\n    - alert: A\n      expr: app_total > 1\n".to_owned(),
        RULE_FILE.to_owned(),
    ] {
        for panel in [
            json!({"type": "text", "options": {"mode": "markdown", "content": content}}),
            json!({"type": "text", "content": content}),
            json!({"vizConfig": {"kind": "text", "spec": {"options": {"content": content}}}}),
            json!({"vizConfig": {"group": "text", "spec": {"options": {"content": content}}}}),
        ] {
            let document = json!({"panels": [panel, {"targets": [{"expr": "db_total"}]}]});

            assert_eq!(needed_by(&document), "db_total", "{document}");
        }
    }
}

#[test]
fn files_in_cloud_init_are_read_whatever_their_comments_contain() {
    for text in [RULE_FILE, VARIABLES] {
        assert_eq!(needed_by(&cloud_init(&format!("# see ```x```\n{text}"))), "app_total", "{text}");
    }
}

#[test]
fn malformed_file_that_is_named_as_a_dashboard_is_an_error() {
    let text = format!("title: {{{{ .Values.title }}}}/x\n{VARIABLES}");
    let error = read(config_map("shop-dashboard.yaml", &text), &[]).err().unwrap();

    assert!(error.contains("fix or remove it"), "{error}");
}

#[test]
fn file_without_an_extension_is_read_from_a_manifest_in_cloud_init() {
    let manifest = format!("kind: ConfigMap\ndata:\n  shop: {}\n", Value::from(VARIABLES));

    assert_eq!(needed_by(&cloud_init(&manifest)), "app_total");
}
