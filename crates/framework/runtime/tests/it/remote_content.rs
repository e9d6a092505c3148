//! Tests that absent or invalid content from a server does not stop what runs.

use std::fs;
use std::path::Path;
use std::time::Duration;

use syntax::ToValue as _;

use crate::support::{FakeCommand, Harness, TEST_TIMEOUT};

const CONFIG: &str = "import.fake \"team\" { }\nteam.all \"x\" { }\n";
/// A module that imports the file beside it.
const OUTER: &str = r#"
import.file "lib" { filename = file.path_join(module_path, "lib.alloy") }
declare "all" {
    lib.web "x" { }
}"#;
const INNER_NODE: &str = "team.all.x/lib.web.x/fake.node.n";

fn library(name: &str, arguments: &str) -> String {
    format!("declare {name:?} {{\nfake.node \"n\" {{ {arguments} }}\n}}\n")
}

fn export(harness: &Harness, id: &str, text: &str) {
    harness.director.send_command(id, FakeCommand::Export(text.to_value()));
}

/// Publishes [`OUTER`] in a new directory, as `import.git` does for each commit.
fn commit(harness: &Harness, directory: &Path, arguments: &str) {
    fs::create_dir(directory).unwrap();
    fs::write(directory.join("lib.alloy"), library("web", arguments)).unwrap();

    let source = vec![OUTER.to_owned(), directory.display().to_string()];
    harness.director.send_command("import.fake.team", FakeCommand::Export(source.to_value()));
}

async fn wait_until(description: &str, condition: impl Fn() -> bool) {
    let poll = async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::time::timeout(TEST_TIMEOUT, poll)
        .await
        .unwrap_or_else(|_| panic!("timed out waiting until {description}"));
}

async fn wait_for_error(harness: &Harness, id: &str, text: &str) {
    wait_until(&format!("{id} reports {text}"), || harness.health(id).1.contains(text)).await;
}

#[tokio::test]
async fn typo_in_nested_file_rejects_the_whole_version() {
    let checkouts = tempfile::tempdir().unwrap();
    let checkout = |name: &str| checkouts.path().join(name);
    let harness = Harness::running(CONFIG).await;
    let cache = harness.storage.path().join("import.fake.team/definitions.json");
    let is_cached = |name: &str| fs::read_to_string(&cache).is_ok_and(|text| text.contains(name));

    commit(&harness, &checkout("commit-1"), "value = 1");
    wait_until("the first version is cached", || is_cached("commit-1")).await;
    commit(&harness, &checkout("commit-2"), "valeu = 2");
    wait_for_error(&harness, "import.fake.team", "valeu").await;
    assert_eq!(harness.controller.unhealthy(), ["import.fake.team"]);
    assert_eq!(harness.director.events_of(&["stop"]), [""; 0]);
    harness.controller.shutdown(TEST_TIMEOUT).await;

    let restarted = Harness::with(|options| options.storage = harness.storage.path().to_owned());
    restarted.load(CONFIG).await.unwrap();
    restarted.director.wait_for(&format!("run {INNER_NODE}")).await;

    commit(&restarted, &checkout("commit-3"), "value = 3");
    restarted.director.wait_for(&format!("update {INNER_NODE} 3 0")).await;
    wait_until("the correction is cached", || is_cached("commit-3")).await;
}

#[tokio::test]
async fn correction_of_a_file_that_never_ran_is_noticed() {
    let harness = Harness::new();
    let file = |name: &str| harness.storage.path().join(name);
    let config =
        |name: &str| format!("import.file \"lib\" {{ filename = {:?} }}\nlib.web \"x\" {{ }}", file(name));
    fs::create_dir(file("other")).unwrap();
    fs::write(file("old.alloy"), library("web", "value = 1")).unwrap();
    fs::write(file("other/new.alloy"), library("web", "valeu = 2")).unwrap();

    harness.load(&config("old.alloy")).await.unwrap();
    assert!(!harness.load(&config("other/new.alloy")).await.unwrap_err().is_applied());

    // An import that is already broken rejects no edit.
    fs::write(file("old.alloy"), "nonsense").unwrap();
    harness.wait_for_health("import.file.lib", "unhealthy").await;
    assert!(harness.load(&config("other/new.alloy")).await.unwrap_err().is_applied());

    fs::write(file("other/new.alloy"), library("web", "value = 2")).unwrap();
    harness.director.wait_for("update lib.web.x/fake.node.n 2 0").await;
}

#[tokio::test]
async fn nested_import_keeps_running_while_both_levels_are_broken() {
    const INNER: &str = "import.fake.team/import.fake.lib";
    let outer =
        |name: &str| format!("import.fake \"lib\" {{ }}\ndeclare \"all\" {{\nlib.{name} \"x\" {{ }}\n}}");
    let harness = Harness::running(CONFIG).await;

    export(&harness, "import.fake.team", &outer("web"));
    wait_until("the nested import runs", || harness.controller.is_running(INNER) == Some(true)).await;
    export(&harness, INNER, &library("web", "value = 1"));
    harness.director.wait_for(&format!("run {INNER_NODE}")).await;

    export(&harness, INNER, &library("renamed", "valeu = 2"));
    harness.wait_for_health(INNER, "unhealthy").await;
    for (text, error) in [("declare {{", "lib.alloy:1:"), (&outer("renamed"), "\"renamed\"")] {
        export(&harness, "import.fake.team", text);
        wait_for_error(&harness, "import.fake.team", error).await;
        assert_eq!(harness.controller.is_running(INNER_NODE), Some(true));
    }

    export(&harness, INNER, &library("renamed", "value = 2"));
    harness.director.wait_for("run team.all.x/lib.renamed.x/fake.node.n").await;
}

#[tokio::test]
async fn invalid_first_string_does_not_block_other_imports() {
    let string = r#"
        fake.node "text" { late = true }
        import.string "lib" { content = fake.node.text.out }
        lib.web "x" { }"#;
    let harness = Harness::running(&(CONFIG.to_owned() + string)).await;

    export(&harness, "fake.node.text", &library("web", "valeu = 1"));
    wait_for_error(&harness, "import.string.lib", "valeu").await;
    export(&harness, "import.fake.team", &library("all", "value = 1"));
    harness.director.wait_for("run team.all.x/fake.node.n").await;

    export(&harness, "fake.node.text", &library("web", "value = 1"));
    harness.director.wait_for("run lib.web.x/fake.node.n").await;
}

#[tokio::test]
async fn waiting_import_reports_the_error_of_its_source() {
    let config = r#"
        fake.node "text" { late = true }
        import.string "lib" { content = fake.node.text.out }
        lib.web "x" { }"#;
    let harness = Harness::running(config).await;

    harness.director.send_command("fake.node.text", FakeCommand::Unhealthy("503 Service Unavailable"));
    harness.wait_for_health("fake.node.text", "unhealthy").await;

    let (id, health) = harness.controller.readiness_blocker().unwrap();
    assert_eq!(id, "import.string.lib");
    assert_eq!(health.message, "waiting for fake.node.text: 503 Service Unavailable");
}

#[tokio::test]
async fn remote_component_that_cannot_be_built_is_missing_if_clustering_needs_it() {
    const NEEDED: &str = "team.all.x/fake.node.needed";
    const LOCAL: &str = "team.all.x/fake.node.local";
    // A `foreach` counts as clustered.
    let module = |arguments: &str| {
        format!(
            r#"declare "all" {{
                fake.node "needed" {{ {arguments} }}
                fake.node "local" {{ build_error = "no such file" }}
                foreach "jobs" {{
                    collection = [fake.node.needed.out]
                    var        = "item"
                    template {{ }}
                }}
            }}"#
        )
    };
    let harness = Harness::with(|options| options.stability = syntax::Stability::Experimental);
    harness.load(CONFIG).await.unwrap();
    let is_missing = |id: &str| harness.controller.missing_blocks().iter().any(|block| block.id == id);

    export(&harness, "import.fake.team", &module("build_error = \"no certificate\""));
    wait_until("the component is missing", || is_missing(NEEDED)).await;
    wait_until("the other one has failed", || harness.health(LOCAL).1.contains("no such file")).await;
    assert_eq!(harness.controller.is_running(NEEDED), Some(false));
    assert!(!is_missing(LOCAL));

    export(&harness, "import.fake.team", &module(""));
    harness.director.wait_for(&format!("run {NEEDED}")).await;
    assert!(!is_missing(NEEDED));
}
