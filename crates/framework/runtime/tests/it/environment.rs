//! Tests configurations that depend on the machine, and valid configurations that do nothing.

use runtime::{Source, validate};
use syntax::{Diagnostics, Stability};

use crate::support::{FAMILIES, World};

/// A configuration that references an unset environment variable.
const UNSET: &str = "\
fake.node \"bad\" { count = sys.env(\"RUNTIME_TEST_NEVER_SET\") }
fake.node \"good\" { forward_to = [fake.node.also.receiver] }
fake.node \"also\" { }";

const SAID: &str = "test.alloy:1:27: the environment variable RUNTIME_TEST_NEVER_SET is not set";

fn checked(text: &str) -> Diagnostics {
    validate(&Source::text("test.alloy", text), FAMILIES, Stability::GenerallyAvailable, "1.2.3").diagnostics
}

fn told(findings: &Diagnostics) -> Vec<String> {
    findings.iter().map(ToString::to_string).collect()
}

#[tokio::test]
async fn an_unset_variable_is_a_warning_and_one_unhealthy_component() {
    assert_eq!(told(&checked(UNSET)), [SAID]);
    assert!(!checked(UNSET).has_errors());
    let world = World::new();
    let report = world.load(UNSET).await.unwrap();
    assert_eq!(told(&report.warnings.diagnostics), [SAID]);
    assert_eq!(world.health("fake.node.bad"), ("unhealthy", format!("component evaluation failed: {SAID}")));
    assert_eq!(world.health_becomes("fake.node.good", "healthy").await, "started component");
}

#[tokio::test]
async fn unset_variable_warns_unless_it_has_a_fallback() {
    let text = "fake.node \"a\" { value = { a = sys.env(\"RUNTIME_TEST_NEVER_SET\"), b = sys.env(\"PATH\") } }\n\
                fake.node \"b\" { value = { a = coalesce(sys.env(\"RUNTIME_TEST_NEVER_SET\"), fake.node.a.out, \"\"), \
                b = sys.env(\"RUNTIME_TEST_NEVER_SET\") == \"on\" } }";
    let said = "test.alloy:1:31: the environment variable RUNTIME_TEST_NEVER_SET is not set";
    assert_eq!(told(&checked(text)), [said]);
    assert_eq!(told(&World::new().load(text).await.unwrap().warnings.diagnostics), [said]);
}

#[tokio::test]
async fn unset_variable_does_not_affect_other_components() {
    let world = World::new();
    let config = |count: &str| {
        let to = "fake.node \"to\" { forward_to = [fake.slot.bad.receiver, fake.slot.good.receiver] }";
        format!("fake.slot \"bad\" {{ count = {count} }}\nfake.slot \"good\" {{ }}\n{to}")
    };
    world.load(&config("sys.env(\"RUNTIME_TEST_NEVER_SET\")")).await.unwrap();
    assert_eq!(world.health_becomes("fake.node.to", "healthy").await, "started component");
    assert_eq!(world.health("fake.slot.bad").0, "unhealthy");
    world.reload(&config("5")).await.unwrap();
    world.stage.see("update fake.node.to null 0").await;
}

#[tokio::test]
async fn missing_import_directory_warns_only_in_validation() {
    let folder = tempfile::tempdir().unwrap();
    let config = |file: &str| {
        format!("import.file \"m\" {{ filename = {:?} }}\nm.web \"a\" {{ }}", folder.path().join(file))
    };
    let elsewhere = checked(&config("modules/web.alloy"));
    assert!(
        !elsewhere.has_errors() && told(&elsewhere)[0].contains("does not exist on this machine"),
        "{elsewhere}"
    );
    assert!(checked(&config("wbe.alloy")).has_errors());
    assert!(World::new().load(&config("modules/web.alloy")).await.is_err());
}

#[tokio::test]
async fn a_configuration_without_components_is_loaded_with_a_warning() {
    let nothing = "the configuration has no components, so nothing is collected";
    for text in ["", "logging { }", "// Nothing yet."] {
        assert_eq!(told(&checked(text)), [format!("test.alloy: {nothing}")], "{text}");
        assert_eq!(World::new().load(text).await.unwrap().warnings.diagnostics, checked(text));
    }
    let swallowed = checked("// Our nodes. fake.node \"a\" { count = 1 }");
    assert_eq!(told(&swallowed), [format!("test.alloy:1:1: {nothing}")]);
    assert!(swallowed.iter().next().unwrap().help.as_ref().unwrap().contains("line breaks"));
}

#[tokio::test]
async fn bare_carriage_returns_are_line_endings() {
    let findings = checked("// Our nodes.\rfake.node \"a\" {\r\tcount = \"x\"\r}\r");
    let told = told(&findings);
    assert!(told[0].contains("carriage return") && told[1].starts_with("test.alloy:3:10: "), "{told:?}");
}
