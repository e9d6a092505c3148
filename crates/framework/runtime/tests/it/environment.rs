//! Tests configurations that depend on the machine, and valid configurations that do nothing.

use runtime::{Source, validate};
use syntax::{Diagnostics, Stability};

use crate::support::{FAMILIES, Harness};

/// A configuration that references an unset environment variable.
const UNSET: &str = "\
fake.node \"bad\" { count = sys.env(\"RUNTIME_TEST_NEVER_SET\") }
fake.node \"good\" { forward_to = [fake.node.also.receiver] }
fake.node \"also\" { }";

const UNSET_WARNING: &str = "test.alloy:1:27: the environment variable RUNTIME_TEST_NEVER_SET is not set";

fn validate_text(text: &str) -> Diagnostics {
    validate(&Source::text("test.alloy", text), FAMILIES, Stability::GenerallyAvailable, "1.2.3").diagnostics
}

fn messages(findings: &Diagnostics) -> Vec<String> {
    findings.iter().map(ToString::to_string).collect()
}

#[tokio::test]
async fn an_unset_variable_is_a_warning_and_one_unhealthy_component() {
    assert_eq!(messages(&validate_text(UNSET)), [UNSET_WARNING]);
    assert!(!validate_text(UNSET).has_errors());
    let harness = Harness::new();
    let report = harness.load(UNSET).await.unwrap();
    assert_eq!(messages(&report.warnings.diagnostics), [UNSET_WARNING]);
    assert_eq!(
        harness.health("fake.node.bad"),
        ("unhealthy", format!("component evaluation failed: {UNSET_WARNING}"))
    );
    assert_eq!(harness.wait_for_health("fake.node.good", "healthy").await, "started component");
}

#[tokio::test]
async fn unset_variable_warns_unless_it_has_a_fallback() {
    let text = "fake.node \"a\" { value = { a = sys.env(\"RUNTIME_TEST_NEVER_SET\"), b = sys.env(\"PATH\") } }\n\
                fake.node \"b\" { value = { a = coalesce(sys.env(\"RUNTIME_TEST_NEVER_SET\"), fake.node.a.out, \"\"), \
                b = sys.env(\"RUNTIME_TEST_NEVER_SET\") == \"on\" } }";
    let warning = "test.alloy:1:31: the environment variable RUNTIME_TEST_NEVER_SET is not set";
    assert_eq!(messages(&validate_text(text)), [warning]);
    assert_eq!(messages(&Harness::new().load(text).await.unwrap().warnings.diagnostics), [warning]);
}

#[tokio::test]
async fn unset_variable_does_not_affect_other_components() {
    let harness = Harness::new();
    let config = |count: &str| {
        let to = "fake.node \"to\" { forward_to = [fake.slot.bad.receiver, fake.slot.good.receiver] }";
        format!("fake.slot \"bad\" {{ count = {count} }}\nfake.slot \"good\" {{ }}\n{to}")
    };
    harness.load(&config("sys.env(\"RUNTIME_TEST_NEVER_SET\")")).await.unwrap();
    assert_eq!(harness.wait_for_health("fake.node.to", "healthy").await, "started component");
    assert_eq!(harness.health("fake.slot.bad").0, "unhealthy");
    harness.reload(&config("5")).await.unwrap();
    harness.director.wait_for("update fake.node.to null 0").await;
}

#[tokio::test]
async fn missing_import_directory_warns_only_in_validation() {
    let dir = tempfile::tempdir().unwrap();
    let config = |file: &str| {
        format!("import.file \"m\" {{ filename = {:?} }}\nm.web \"a\" {{ }}", dir.path().join(file))
    };
    let missing = validate_text(&config("modules/web.alloy"));
    assert!(
        !missing.has_errors() && messages(&missing)[0].contains("does not exist on this machine"),
        "{missing}"
    );
    assert!(validate_text(&config("wbe.alloy")).has_errors());
    assert!(Harness::new().load(&config("modules/web.alloy")).await.is_err());
}

#[tokio::test]
async fn a_configuration_without_components_is_loaded_with_a_warning() {
    let expected = "the configuration has no components, so nothing is collected";
    for text in ["", "logging { }", "// Nothing yet."] {
        assert_eq!(messages(&validate_text(text)), [format!("test.alloy: {expected}")], "{text}");
        assert_eq!(Harness::new().load(text).await.unwrap().warnings.diagnostics, validate_text(text));
    }
    let commented_out = validate_text("// Our nodes. fake.node \"a\" { count = 1 }");
    assert_eq!(messages(&commented_out), [format!("test.alloy:1:1: {expected}")]);
    assert!(commented_out.iter().next().unwrap().help.as_ref().unwrap().contains("line breaks"));
}

#[tokio::test]
async fn bare_carriage_returns_are_line_endings() {
    let findings = validate_text("// Our nodes.\rfake.node \"a\" {\r\tcount = \"x\"\r}\r");
    let messages = messages(&findings);
    assert!(
        messages[0].contains("carriage return") && messages[1].starts_with("test.alloy:3:10: "),
        "{messages:?}"
    );
}
