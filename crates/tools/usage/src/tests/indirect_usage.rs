//! Tests of usage that is not a plain query in a plain file.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::complete_reading::{GZIP_HEADER, RULE_FILE, wrappers_of};
use super::*;

#[test]
fn manifests_in_a_list_of_strings_are_read() {
    let values = json!({"extraManifests": ["kind: Namespace\n", RULE_FILE]});
    assert_eq!(kept(&plan(&values)), "app_total");

    for document in wrappers_of(&format!("extraManifests:\n- {}\n", Value::from(RULE_FILE))) {
        assert_eq!(kept(&plan(&document)), "app_total", "{document}");
    }

    let malformed = json!({"extraManifests": [format!("name: a: b\n{RULE_FILE}")]});
    assert!(read(malformed, &[]).is_err());

    let script = json!({"args": ["-c", format!("cat <<EOF\n{RULE_FILE}EOF\n")]});
    assert_eq!(kept(&plan(script)), "");
}

#[test]
fn autoscalers_are_read_whatever_the_name_of_their_file() {
    let text = "kind: ScaledObject\ntriggers:\n- {type: prometheus, metadata: {query: app_total}}\n";

    for document in wrappers_of(text) {
        assert_eq!(kept(&plan(&document)), "app_total", "{document}");
    }
}

#[test]
fn encoded_files_in_cloud_init_are_read_or_are_errors() {
    let cloud_init = |path: &str, encoding: &str, bytes: &[u8]| {
        let file = json!({"path": path, "encoding": encoding, "content": STANDARD.encode(bytes)});
        json!({"write_files": [file]})
    };

    assert_eq!(kept(&plan(cloud_init("/etc/shop.yml", "b64", RULE_FILE.as_bytes()))), "app_total");
    assert!(read(cloud_init("/etc/rules.yml", "gz+base64", &GZIP_HEADER), &[]).is_err());

    for path in ["/etc/docker/daemon.json", "/etc/udev/rules.d/disk.rules"] {
        assert!(read(cloud_init(path, "gz+base64", &GZIP_HEADER), &[]).is_ok(), "{path}");
    }
}

#[test]
fn later_export_of_a_library_panel_is_read_with_the_variables_of_its_users() {
    let export = |query: &str| json!({"uid": "u", "name": "n", "model": {"targets": [{"expr": query}]}});
    let variable = json!({"type": "constant", "name": "metric", "query": "db_total"});
    let user = json!({"templating": {"list": [variable]}, "panels": [{"libraryPanel": {"uid": "u"}}]});

    let mut sources = Sources::default();
    for document in [user, export("app_total"), export("$metric")] {
        sources.add_value("file", &document).unwrap();
    }

    let usage = Usage::new(sources, &[], &[]).unwrap();
    assert_eq!(kept(&plan_for(&usage, &inventory())), "app_total db_total");
}

#[test]
fn service_graph_of_tempo_needs_its_metrics() {
    let panel = json!({"datasource": {"type": "tempo"}, "targets": [{"queryType": "serviceMap"}]});
    let embedded = wrappers_of("panels:\n- targets:\n  - queryType: serviceMap\n");

    for document in embedded.into_iter().chain([panel]) {
        let usage = read(&document, &[]).unwrap();

        for metric in ["traces_service_graph_request_total", "traces_spanmetrics_latency_bucket"] {
            assert!(!usage.of(metric).is_empty(), "{metric}: {document}");
        }
        assert!(usage.of("app_total").is_empty());
    }
}

#[test]
fn placeholder_in_a_rule_matches_any_value() {
    for value in ["${MODE}", "${MODE:=idle}", "$MODE"] {
        let rules = json!({"rules": [{"alert": "A", "expr": format!("app_total{{mode=\"{value}\"}}")}]});
        let plan = plan(rules);

        assert_eq!(kept(&plan), "app_total", "{value}");
        assert!(plan.reduced_metrics.is_empty(), "{value}");
    }

    let rules = json!({"rules": [{"alert": "A", "expr": r#"{__name__="${PREFIX}_total"}"#}]});
    assert_eq!(kept(&plan(rules)), "app_total db_total");
}

#[test]
fn other_dollar_signs_in_a_rule_are_text() {
    for value in ["Outer$Inner", "Outer$1", "$mode", "[[mode]]"] {
        let rules = json!({"rules": [{"alert": "A", "expr": format!("app_total{{mode=\"{value}\"}}")}]});
        let usage = read(rules, &[]).unwrap();
        let selector = &usage.of("app_total")[0].selector;

        assert!(selector.allows("mode", value), "{value}");
        assert!(!selector.allows("mode", "idle"), "{value}");
    }
}

#[test]
fn variable_in_a_quoted_label_name_may_be_any_label() {
    for query in [r#"sum by ("$label") (app_total)"#, r#"sum(app_total{"$label"="a"})"#] {
        assert_eq!(aggregation(&plan_gauges(dashboard(query))), None, "{query}");
    }
}
