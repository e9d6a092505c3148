//! Tests that a failure caused by an unset environment variable is reported as a warning that names the
//! variable.

use std::collections::BTreeMap;

use syntax::{Block, Severity, StdlibOptions, decode_str, stdlib};

/// A variable that is never set.
const UNSET: &str = "SYNTAX_TEST_NEVER_SET";

#[derive(Block)]
#[syntax(validate = "Arguments::check")]
struct Arguments {
    port: u16,
    size: u16,
    url: String,
    name: String,
    labels: BTreeMap<String, String>,
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        if self.labels.contains_key("A B") {
            return Err("labels: \"A B\": no name".to_owned());
        }
        if self.url.is_empty() { Err("url must not be empty".to_owned()) } else { Ok(()) }
    }
}

fn diagnostics(body: &str) -> Vec<(Severity, String)> {
    let errors =
        decode_str::<Arguments>(&body.replace("UNSET", UNSET), &stdlib::root(&StdlibOptions::default()))
            .map(drop);
    errors
        .err()
        .into_iter()
        .flatten()
        .map(|diagnostic| (diagnostic.severity, diagnostic.message.replace(UNSET, "UNSET")))
        .collect()
}

fn unset() -> (Severity, String) {
    (Severity::Warning, "the environment variable UNSET is not set".to_owned())
}

#[test]
fn unset_variable_is_a_warning_and_other_errors_remain() {
    assert_eq!(diagnostics("url = \"x\"\nport = sys.env(\"UNSET\")"), [unset()]);
    assert_eq!(diagnostics("url = sys.env(\"UNSET\")"), [unset()], "the hook names the argument");
    assert_eq!(diagnostics("url = env(\"UNSET\") + \"\""), [unset()]);
    let both = diagnostics("port = sys.env(\"UNSET\")\nsize = \"x\"");
    assert_eq!(both, [unset(), (Severity::Error, "\"x\" should be number, got string".to_owned())]);
}

#[test]
fn harmless_or_unrelated_variables_are_not_reported() {
    assert_eq!(diagnostics("url = \"x\"\nname = sys.env(\"UNSET\")"), []);
    assert_eq!(diagnostics("url = \"x\"\nport = coalesce(sys.env(\"UNSET\"), 5)"), []);
    let errors = diagnostics("url = \"x\"\nport = coalesce(sys.env(\"UNSET\"), \"x\")");
    assert!(matches!(errors.as_slice(), [(Severity::Error, _)]), "{errors:?}");
    let errors = diagnostics("name = sys.env(\"UNSET\")");
    assert_eq!(errors, [(Severity::Error, "url must not be empty".to_owned())]);
}

#[test]
fn errors_next_to_an_unset_variable_are_reported() {
    let errors = diagnostics("url = \"x\"\nlabels = {a = sys.env(\"UNSET\"), b = [1]}");
    assert_eq!(errors, [(Severity::Error, "[1] should be string, got array".to_owned())]);
    let errors = diagnostics("url = \"x\"\nlabels = {\"A B\" = \"1\", b = sys.env(\"UNSET\")}");
    assert_eq!(errors, [(Severity::Error, "labels: \"A B\": no name".to_owned())]);
}
