//! Tests that the suite detects deliberately faulty components and passes a correct one.

#![allow(clippy::unwrap_used, clippy::expect_used)] // a panic is how a test fails

mod faulty;
mod unlisted;

use std::time::Duration;

use component::{Registration, Services};
use conformance::Suite;

static FAMILIES: &[&[Registration]] = &[faulty::COMPONENTS];

const EXAMPLE: &str = "\
wrong.NAME \"short\" {
	forward_to = []
	level      = 1
}

wrong.NAME \"full\" {
	forward_to = []
	level      = 2
	password   = \"x\"
}
";

fn check(name: &str) -> Vec<String> {
    // Faults are permanent, so only the correct component needs a long timeout.
    let timeout = Duration::from_millis(if name == "nothing" { 10_000 } else { 300 });
    let suite = Suite { families: FAMILIES, services: Services::default, timeout };
    let full_name = format!("wrong.{name}");
    let component = faulty::COMPONENTS.iter().find(|component| component.name == full_name).unwrap();
    suite.check(component, &EXAMPLE.replace("NAME", name), Some("forward_to = []\nlevel = 100"))
}

/// The checks run sequentially, because the captured log is attributed to the component under test.
#[test]
fn each_fault_is_detected_without_false_positives() {
    assert_eq!(check("nothing"), [""; 0]);
    for (name, expected) in [
        ("queues", "`walk` omits some"),
        ("secret", "the secret password is readable in the API"),
        ("logged", "the secret password is readable in the log"),
        ("arguments", "unusable arguments"),
        ("unreported", "do not fail the reload"),
        ("hidden", "live debugging does not show"),
        ("task", "tasks are still running after shutdown"),
        ("metric", "after removal, metrics remain registered"),
    ] {
        let violations = check(name);
        let all_match = violations.iter().all(|violation| violation.contains(expected));
        assert!(all_match && !violations.is_empty(), "{name}: {violations:#?}");
    }
}
