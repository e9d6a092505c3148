//! Tests that each source is either read or stops the command.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::*;

pub(super) const RULE_FILE: &str = "groups:\n- name: g\n  rules:\n  - alert: A\n    expr: app_total > 0\n";
const VARIABLE_DASHBOARD: &str =
    "templating:\n  list:\n  - type: query\n    query: label_values(app_total, a)\n";
pub(super) const GZIP_HEADER: [u8; 4] = [0x1f, 0x8b, 8, 0];

fn error_of(document: &Value) -> String {
    read(document, &[]).err().unwrap_or_else(|| panic!("accepted: {document}"))
}

#[test]
fn references_in_chart_values_are_errors() {
    let url = "https://example.com/shop.json?token=hunter2";

    for (values, path) in [
        (json!({"dashboards": {"default": {"shop": {"url": url}}}}), "dashboards.default.shop"),
        (json!({"dashboards": {"default": {"shop": {"file": "shop.json"}}}}), "dashboards.default.shop"),
        (json!({"dashboards": {"default": {"shop": {"directory": "shop"}}}}), "dashboards.default.shop"),
        (json!({"dashboards": {"default": {"shop": {"gnetId": "1860"}}}}), "dashboards.default.shop"),
        (json!({"dashboardsConfigMaps": {"default": "shop"}}), "dashboardsConfigMaps.default"),
        (json!({"alerting": {"rules.yaml": {"file": "rules.yaml"}}}), "alerting.rules.yaml"),
    ] {
        let error = error_of(&json!({"grafana": values}));

        assert!(error.contains(path) && !error.contains("hunter2"), "{error}");
    }

    assert!(read(json!({"dashboards": {}, "dashboardsConfigMaps": {}, "alerting": {}}), &[]).is_ok());
}

#[test]
fn secrets_with_queries_are_errors_that_quote_no_content() {
    let data = json!({"alerts": STANDARD.encode(RULE_FILE)});

    for secret in [
        json!({"kind": "Secret", "data": data}),
        json!({"kind": "SecretList", "items": [{"data": data}]}),
        json!({"kind": "Secret", "data": {"shop": STANDARD.encode(dashboard("app_total").to_string())}}),
        json!({"kind": "Secret", "data": {"rules.gz": STANDARD.encode(GZIP_HEADER)}}),
        json!({"kind": "SealedSecret", "spec": {"encryptedData": {"alerts.yaml": "app_total"}}}),
    ] {
        let error = error_of(&secret);

        assert!(error.contains("Secrets are not read") && !error.contains("app_total"), "{error}");
    }
}

#[test]
fn string_data_of_a_secret_is_read_unless_it_is_encrypted() {
    let secret = |text| json!({"kind": "Secret", "stringData": {"alerts.yaml": text}});

    assert_eq!(kept(&plan(secret(RULE_FILE))), "app_total");
    assert!(error_of(&secret("ENC[AES256_GCM,data:app_total]")).contains("encrypted"));
}

#[test]
fn secrets_without_queries_are_skipped() {
    let secret = json!({
        "kind": "Secret",
        "data": {"password": STANDARD.encode("hunter2"), "keystore": STANDARD.encode([0xc3_u8, 0x28, 0xa0])},
        "stringData": {"alertmanager.yaml": "inhibit_rules: []"},
    });

    assert_eq!(kept(&plan(json!([secret, dashboard("app_total")]))), "app_total");
}

#[test]
fn manifests_that_only_resemble_sources_are_skipped() {
    for manifest in [
        json!({"kind": "SealedSecret", "spec": {"encryptedData": {"alertmanager.yaml": "AgBy"}}}),
        json!({"kind": "Secret", "stringData": {"objstore.yml": "ENC[AES256_GCM,data:a]"}}),
        json!({"kind": "Secret", "data": {"prometheus.yaml.gz": STANDARD.encode(GZIP_HEADER)}}),
        json!({"kind": "ConfigMap", "data": {"run.sh": "cat <<EOF\nkind: ScaledObject\nEOF\n"}}),
        json!({"kind": "Kustomization", "patches": [{"patch": "kind: GrafanaDashboard\n"}]}),
    ] {
        assert_eq!(kept(&plan(json!([manifest, dashboard("app_total")]))), "app_total", "{manifest}");
    }
}

#[test]
fn content_is_read_if_it_is_a_rule_file() {
    let cloud_init = json!({"write_files": [{"path": "rules.yml", "content": RULE_FILE}]});
    assert_eq!(kept(&plan(cloud_init)), "app_total");

    let text_panel = json!({"content": format!("An example:\n```\n{RULE_FILE}\n```")});
    assert_eq!(kept(&plan(text_panel)), "");
}

#[test]
fn files_in_config_maps_are_read_in_every_form() {
    let quoted = "\"groups\":\n- \"rules\":\n  - \"expr\": \"app_total\"\n";
    let scaled_object = "kind: ScaledObject\ntriggers:\n- {type: prometheus, metadata: {query: app_total}}\n";
    let variable =
        json!({"templating": {"list": [{"type": "query", "query": "label_values(app_total, a)"}]}});

    for (name, text) in [
        ("rules.yaml", RULE_FILE.to_owned()),
        ("rules.yaml", quoted.to_owned()),
        ("keda.yaml", scaled_object.to_owned()),
        ("shop.json", dashboard("app_total").to_string()),
        ("shop", variable.to_string()),
    ] {
        let plain = json!({"kind": "ConfigMap", "data": {name: text}});
        let binary = json!({"kind": "ConfigMap", "binaryData": {name: STANDARD.encode(text.as_bytes())}});

        for config_map in [plain, binary] {
            assert_eq!(kept(&plan(&config_map)), "app_total", "{config_map}");
        }
    }
}

/// Returns a document for each way in which an object can contain a file.
pub(super) fn wrappers_of(text: &str) -> [Value; 5] {
    let config_map = json!({"apiVersion": "v1", "kind": "ConfigMap", "data": {"shop.yaml": text}});
    let manifest = format!("apiVersion: v1\nkind: ConfigMap\ndata:\n  shop.yaml: {}\n", Value::from(text));

    [
        config_map,
        json!({"kind": "ConfigMap", "binaryData": {"shop": STANDARD.encode(text)}}),
        json!({"kind": "Secret", "stringData": {"shop.yaml": text}}),
        json!({"write_files": [{"path": "shop.yaml", "content": text}]}),
        json!({"write_files": [{"path": "manifest.yaml", "content": manifest}]}),
    ]
}

#[test]
fn embedded_yaml_dashboards_without_panel_queries_are_read() {
    for text in [
        VARIABLE_DASHBOARD,
        &format!("\u{feff}{VARIABLE_DASHBOARD}description: Run ```make```\n"),
        "\"templating\":\r\n  \"list\":\r\n  - \"query\": \"app_total\"\r\n    \"type\": \"query\"\r\n",
        "variables:\n- kind: QueryVariable\n  spec: {query: {spec: {query: app_total}}}\n",
        "annotations:\n  list:\n  - expr: app_total\nschemaVersion: 39\n",
        "model:\n  targets:\n  - {refId: A, expr: app_total}\nname: n\nuid: u\n",
    ] {
        for document in wrappers_of(text) {
            assert_eq!(kept(&plan(&document)), "app_total", "{document}");
        }
    }
}

#[test]
fn embedded_yaml_dashboards_that_cannot_be_read_completely_are_errors() {
    let malformed = format!("{VARIABLE_DASHBOARD}title: \"Sho");

    for (text, expected) in
        [(malformed.as_str(), "fix or remove it"), ("panels:\n- libraryPanel: {uid: u}\n", "was not read")]
    {
        for document in wrappers_of(text) {
            assert!(error_of(&document).contains(expected), "{document}");
        }
    }

    let secret = json!({"kind": "Secret", "data": {"shop.yaml": STANDARD.encode(VARIABLE_DASHBOARD)}});
    assert!(error_of(&secret).contains("Secrets are not read"));
}

#[test]
fn embedded_files_that_only_resemble_dashboards_are_skipped() {
    for text in [
        "templating:\n  engines: [{% engines %}\n",
        "variables:\n- type: query\n  value: [{% value %}\n",
        "targets: [a]\noperators:\n- expr: db_total\n",
        "jq '{templating: {list: []}}' < \"$1\": [\n",
    ] {
        for document in wrappers_of(text) {
            assert_eq!(kept(&plan(json!([document, dashboard("app_total")]))), "app_total", "{document}");
        }
    }

    for [open, close] in [["```", "```"], ["<pre>", "</pre>"]] {
        let text_panel = json!({"content": format!("An example:\n{open}\n{VARIABLE_DASHBOARD}{close}")});

        assert_eq!(kept(&plan(text_panel)), "");
    }
}

#[test]
fn binary_files_are_errors_if_they_may_have_queries() {
    let binary = STANDARD.encode([0xc3_u8, 0x28, 0xa0]);

    for files in [json!({"shop.json.gz": STANDARD.encode(GZIP_HEADER)}), json!({"rules.yaml": binary})] {
        let error = error_of(&json!({"kind": "ConfigMap", "binaryData": files}));

        assert!(error.contains("pass it as a plain file"), "{error}");
    }

    assert!(read(json!({"kind": "ConfigMap", "binaryData": {"logo.png": binary}}), &[]).is_ok());
}

#[test]
fn panels_do_not_inherit_a_data_source() {
    let panel = json!({"datasource": null, "targets": [{"expr": "app_total"}]});
    let library = json!({"uid": "u", "name": "n", "model": panel});

    for kind in ["loki", "influxdb"] {
        let source = json!({"type": kind, "uid": "other"});

        for document in [
            json!({"panels": [{"type": "row", "collapsed": true, "datasource": source, "panels": [panel]}]}),
            json!({"datasource": source, "rows": [{"panels": [panel]}]}),
            json!([library, {"datasource": source, "libraryPanel": {"uid": "u"}}]),
        ] {
            assert_eq!(kept(&plan(&document)), "app_total", "{document}");
        }
    }
}

#[test]
fn data_source_of_a_panel_overrides_its_targets_unless_it_is_mixed() {
    let target = json!({"datasource": {"type": "loki", "uid": "l"}, "expr": "app_total"});

    for (source, expected) in [
        (json!({"type": "victoriametrics-metrics-datasource", "uid": "v"}), "app_total"),
        (json!("Thanos"), "app_total"),
        (json!({"type": "datasource", "uid": "-- Mixed --"}), ""),
        (json!("-- Mixed --"), ""),
        (json!({"uid": "l"}), ""),
        (Value::Null, ""),
    ] {
        let panel = json!({"datasource": source, "targets": [target]});

        assert_eq!(kept(&plan(&panel)), expected, "{panel}");
    }

    let first = json!({"datasource": {"type": "prometheus", "uid": "p"}, "expr": "up"});
    assert_eq!(kept(&plan(json!({"targets": [first, target]}))), "app_total");
}

#[test]
fn listed_dashboards_must_be_read_or_ignored() {
    let listing = json!([{"uid": "shop", "title": "Shop", "url": "/d/shop", "type": "dash-db"}]);

    assert!(error_of(&listing).contains("only listed"));
    assert!(read(&listing, &["shop".to_owned()]).is_ok());
    assert!(read(json!([listing, {"uid": "shop", "panels": []}]), &[]).is_ok());
}

#[test]
fn empty_exports_are_errors() {
    for text in ["null", "{}", r#"{"dashboard": null}"#] {
        let error = Sources::default().add_document("shop.json", text).unwrap_err();

        assert!(error.contains("empty export"), "{error}");
    }

    assert!(read(json!({"kind": "ConfigMap", "data": {"settings.json": "{}"}}), &[]).is_ok());
}

#[test]
fn library_panels_without_a_dashboard_are_read() {
    let library = json!({"uid": "u", "name": "n", "model": {"targets": [{"expr": "app_total"}]}});

    assert_eq!(kept(&plan(&library)), "app_total");
    assert_eq!(read(&library, &["u".to_owned()]).unwrap().queries, 0);
}
