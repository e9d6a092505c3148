//! Tests of the files that cloud-init writes.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::complete_reading::{GZIP_HEADER, RULE_FILE};
use super::*;

/// Returns a cloud-init document with one file, alone and in each way in which it can be a string itself.
fn documents(path: &str, encoding: &str, content: &str) -> [Value; 4] {
    let file = json!({"path": path, "encoding": encoding, "content": content});
    let text = format!("#cloud-config\nwrite_files:\n- {file}\n");

    [
        json!({"write_files": [file]}),
        json!({"kind": "ConfigMap", "data": {"user-data": text}}),
        json!({"kind": "Secret", "stringData": {"userdata": text}}),
        json!({"parts": [text]}),
    ]
}

fn assert_skipped(path: &str, encoding: &str, content: &str) {
    for document in documents(path, encoding, content) {
        assert_eq!(read(&document, &[]).map(|usage| usage.queries), Ok(0), "{document}");
    }
}

fn assert_rejected(path: &str, encoding: &str, content: &str) {
    for document in documents(path, encoding, content) {
        let error = read(&document, &[]).err().unwrap_or_else(|| panic!("accepted: {document}"));

        assert!(error.contains("> content: "), "{error}");
    }
}

#[test]
fn placeholder_for_encoded_content_is_skipped() {
    let placeholders = [
        "${provider}",
        "${base64encode(file(\"files/a_file_with_a_long_name.yaml\"))}",
        "{{ provider | b64encode }}",
        "PLACEHOLDER",
        "CHANGEME",
    ];

    for path in ["/etc/falco/falco_rules.local.yaml", "/etc/alerts.yml", "/opt/dashboards/shop.json"] {
        for placeholder in placeholders {
            assert_skipped(path, "b64", placeholder);
        }
    }
}

#[test]
fn encoded_rules_are_read_if_the_document_is_a_string() {
    for document in documents("/etc/shop.yml", "b64", &STANDARD.encode(RULE_FILE)) {
        assert_eq!(kept(&plan(&document)), "app_total", "{document}");
    }
}

#[test]
fn compressed_rules_are_an_error_if_the_document_is_a_string() {
    let content = STANDARD.encode(GZIP_HEADER);

    assert_rejected("/etc/rules.yml", "gz+b64", &content);
    assert_skipped("/etc/docker/daemon.json", "gz+b64", &content);
}

#[test]
fn name_of_the_encoding_is_case_insensitive() {
    for encoding in ["B64", "Base64"] {
        let [document, ..] = documents("/etc/shop.yml", encoding, &STANDARD.encode(RULE_FILE));

        assert_eq!(kept(&plan(&document)), "app_total", "{document}");
    }
}

#[test]
fn truncated_json_is_an_error() {
    let text = r#"{"title": "Shop", "uid": "shop", "pan"#;

    assert_rejected("/opt/shop.json", "b64", &STANDARD.encode(text));
    assert_rejected("/opt/shop.json", "text/plain", text);
}

#[test]
fn truncated_base64_is_an_error() {
    for (path, text) in [("/etc/rules.yml", RULE_FILE), ("/opt/shop.json", &dashboard("up").to_string())] {
        assert_rejected(path, "b64", &STANDARD.encode(text)[..41]);
    }
}

#[test]
fn other_json_files_are_skipped() {
    for text in ["", r#"{"message": "Welcome"}"#, r#"{"mtu": ${mtu}}"#, "// Defaults\n{}", "{{ settings }}"] {
        assert_skipped("/etc/docker/daemon.json", "b64", &STANDARD.encode(text));
        assert_skipped("/etc/docker/daemon.json", "text/plain", text);
    }

    assert_skipped("/etc/credentials.json", "b64", &STANDARD.encode([0xc3_u8, 0x28, 0xa0].repeat(20)));
}
