//! Tests of `otelcol.processor.discovery`.

use otelcol_components::processor::discovery::Discovery;
use otlp::Kind;

use crate::edits::process;

#[test]
fn applies_labels_of_the_target_with_the_first_address() {
    let targets = r#"targets = [
        {__address__ = "10.0.0.1:80", __hidden = "x", team = "new", zone = "a"},
        {__address__ = "[::1]:80", zone = "b"},
        {zone = "c"},
    ]"#;
    let pair = |key: &str, value: &str| format!(r#"{{"key":"{key}","value":{{"stringValue":"{value}"}}}}"#);
    for (settings, key, address, team, zone) in [
        ("", "ip", "10.0.0.1", "new", Some("a")),
        (r#"operation_type = "insert""#, "k8s.pod.ip", "10.0.0.1", "old", Some("a")),
        (r#"operation_type = "update""#, "net.host.ip", "10.0.0.1", "new", None),
        ("", "host.name", "::1", "old", Some("b")),
        ("", "ip", "10.0.0.2", "old", None),
        (r#"pod_associations = ["hostname"]"#, "ip", "10.0.0.1", "old", None),
    ] {
        let attributes = [pair(key, address), pair("team", "old")].join(",");
        let request = format!(
            r#"{{"resourceSpans":[{{"resource":{{"attributes":[{attributes}]}},"scopeSpans":[{{"spans":[{{"name":"s"}}]}}]}}]}}"#
        );
        let output = process::<Discovery>(&format!("{targets}\n{settings}"), Kind::Traces, &request);
        let mut expected = vec![pair(key, address), pair("team", team)];
        expected.extend(zone.map(|zone| pair("zone", zone)));
        assert!(output.contains(&format!("[{}]", expected.join(","))), "{settings} {key}: {output}");
    }
}
