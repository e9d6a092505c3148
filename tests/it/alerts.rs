//! Every alert of `deploy/mixin` has annotations, a section in the runbook and a test.

use harness::mixin::rules;
use harness::repository_path;

#[test]
fn every_alert_has_annotations_runbook_section_and_test() {
    let runbook = std::fs::read_to_string(repository_path("docs/operate/alerts.md")).unwrap();
    let sections: Vec<_> = runbook.lines().filter_map(|line| line.strip_prefix("### ")).collect();
    let tests = std::fs::read_to_string(repository_path("deploy/mixin/alerts_test.yaml")).unwrap();
    let alerts = rules("alerts.yaml");
    for rule in &alerts {
        let name = rule.alert.as_deref().unwrap();
        let severity = rule.labels.get("severity").map(String::as_str);
        assert!(matches!(severity, Some("info" | "warning" | "critical")), "{name}: {severity:?}");
        for annotation in ["summary", "description"] {
            assert!(
                rule.annotations.get(annotation).is_some_and(|text| !text.is_empty()),
                "{name} has no {annotation}"
            );
        }
        assert_eq!(
            rule.annotations["runbook_url"],
            format!("docs/operate/alerts.md#{}", name.to_ascii_lowercase())
        );
        assert!(sections.contains(&name), "docs/operate/alerts.md has no section {name}");
        assert!(tests.contains(&format!("  - name: {name}\n")), "alerts_test.yaml has no test for {name}");
    }
    let alert_names: Vec<_> = alerts.iter().filter_map(|rule| rule.alert.as_deref()).collect();
    let stale: Vec<_> = sections.iter().filter(|section| !alert_names.contains(*section)).collect();
    assert!(stale.is_empty(), "docs/operate/alerts.md has sections for alerts that do not exist: {stale:?}");
}
