//! The suite finds what is wrong with components that are wrong on purpose, and nothing with one that is not.

#![allow(clippy::unwrap_used, clippy::expect_used)] // a test that can't go on has failed

mod wrong;

use std::time::Duration;

use component::{Registration, Services};
use contract::Suite;

static FAMILIES: &[&[Registration]] = &[wrong::COMPONENTS];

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
    // What is wrong stays wrong; only what is not must have its time.
    let patience = Duration::from_millis(if name == "nothing" { 10_000 } else { 300 });
    let suite = Suite { families: FAMILIES, services: Services::default, patience };
    let full_name = format!("wrong.{name}");
    let component = wrong::COMPONENTS.iter().find(|component| component.name == full_name).unwrap();
    suite.check(component, &EXAMPLE.replace("NAME", name), Some("forward_to = []\nlevel = 100"))
}

/// One after the other: what is logged belongs to whoever is tried.
#[test]
fn each_fault_is_found_and_no_other() {
    assert_eq!(check("nothing"), [""; 0]);
    for (name, part) in [
        ("queues", "`queues` forgets some"),
        ("secret", "the secret password is readable in the API"),
        ("logged", "the secret password is readable in the log"),
        ("arguments", "arguments that can't work"),
        ("unreported", "don't fail the reload"),
        ("hidden", "live debugging does not show"),
        ("task", "tasks are left after the end"),
        ("metric", "after its removal metrics are left"),
    ] {
        let found = check(name);
        assert!(found.iter().all(|found| found.contains(part)) && !found.is_empty(), "{name}: {found:#?}");
    }
}
