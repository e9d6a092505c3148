//! Tests that the blocks in custom components, imports and `foreach` run like all others.

use std::fs;
use std::time::Duration;

use serde_json::{Value as Json, json};
use syntax::{Stability, ToValue as _};

use crate::support::{FakeCommand, Harness};

const DOUBLE_MODULE: &str = r#"
declare "double" {
	argument "in" { }

	argument "more" {
		optional = true
		default  = 1
	}

	fake.node "first" {
		value = argument.in.value + argument.more.value
	}

	fake.node "other" { }

	export "out" {
		value = fake.node.first.out
	}
}
"#;

fn experimental_harness() -> Harness {
    Harness::with(|options| options.stability = Stability::Experimental)
}

#[tokio::test]
async fn values_pass_through_custom_components() {
    let config = DOUBLE_MODULE.to_owned()
        + r#"
        fake.node "in" { value = 1 }
        double "a" { in = fake.node.in.out }
        double "b" {
            in   = double.a.out
            more = 10
        }
        fake.node "out" { value = double.b.out }"#;
    let harness = Harness::running(&config).await;
    harness.director.wait_for("run fake.node.out").await;
    harness.director.wait_for("run double.b/fake.node.other").await;
    harness.director.clear_events();
    harness.director.send_command("fake.node.in", FakeCommand::Export(5.to_value()));
    harness.director.wait_for("update fake.node.out 16 0").await;
    let updates = ["update double.a/fake.node.first 6 0", "update double.b/fake.node.first 16 0"];
    assert_eq!(harness.director.events()[..2], updates, "no other component is updated");
}

#[tokio::test]
async fn changed_argument_or_template_affects_only_its_users() {
    let config_with = |template: &str, more: i64| {
        format!(
            "{}\ndouble \"a\" {{\n in = 1\n more = {more}\n}}",
            DOUBLE_MODULE.replace("\"other\" { }", template)
        )
    };
    let harness = Harness::running(&config_with("\"other\" { }", 1)).await;
    harness.reload(&config_with("\"other\" { }", 2)).await.unwrap();
    harness.director.wait_for("update double.a/fake.node.first 3 0").await;
    assert_eq!(
        harness.director.events_of(&["build", "update", "stop"]).len(),
        1,
        "{:?}",
        harness.director.events()
    );
    harness.reload(&config_with("\"another\" { }", 2)).await.unwrap();
    harness.director.wait_for("end double.a/fake.node.other").await;
    assert_eq!(harness.director.events_of(&["build", "update"]), ["build double.a/fake.node.another"]);
}

#[tokio::test]
async fn shutdown_goes_from_sources_to_sinks_through_modules() {
    let harness = Harness::running(
        r#"
        declare "sender" {
            argument "to" { }
            fake.node "inner" { forward_to = argument.to.value }
        }
        fake.node "sink" { }
        sender "a" { to = [fake.node.sink.receiver] }"#,
    )
    .await;
    harness.director.hold("sender.a/fake.node.inner");
    let controller = harness.controller.clone();
    let shutdown = tokio::spawn(async move { controller.shutdown(crate::support::TEST_TIMEOUT).await });
    harness.director.wait_for("stop sender.a/fake.node.inner Exit").await;
    assert!(!harness.director.events().contains(&"stop fake.node.sink Exit".to_owned()));
    harness.director.release("sender.a/fake.node.inner");
    assert!(shutdown.await.unwrap().is_empty());
    assert_eq!(harness.director.events_of(&["end"]), ["end sender.a/fake.node.inner", "end fake.node.sink"]);
}

#[tokio::test]
async fn receivers_are_traced_through_arguments_and_exports() {
    let harness = Harness::running(
        r#"
        declare "stage" {
            argument "to" { }
            fake.node "inner" { forward_to = argument.to.value }
            export "receiver" { value = fake.node.inner.receiver }
        }
        fake.node "source" { forward_to = [stage.a.receiver] }
        stage "a" { to = [fake.node.sink.receiver] }
        fake.node "sink" { }"#,
    )
    .await;
    let components = harness.controller.components();
    let receivers_of = |id: &str| components.iter().find(|info| info.id == id).unwrap().receivers.clone();
    assert_eq!(receivers_of("fake.node.source"), ["stage.a/fake.node.inner"]);
    assert_eq!(receivers_of("stage.a/fake.node.inner"), ["fake.node.sink"]);
}

/// Modules must appear in the same form as in Alloy's API.
#[tokio::test]
async fn api_lists_modules_like_alloy() {
    let harness = experimental_harness();
    let config = r#"
        declare "outer" {
            argument "to" { }
            declare "self" {
                argument "to" { }
                fake.node "s" { forward_to = argument.to.value }
                export "out" { value = fake.node.s.out }
            }
            self "inner" { to = argument.to.value }
            fake.node "reader" { value = self.inner.out }
        }
        fake.node "sink" { }
        outer "o" { to = [fake.node.sink.receiver] }
        foreach "f" {
            collection = ["x-y"]
            var = "one"
            template { fake.node "item" { value = [one, fake.node.sink.out] } }
        }"#;
    harness.load(config).await.unwrap();
    let rendered = |info: runtime::ComponentInfo| {
        let json = info.to_json();
        let fields = ["moduleID", "localID", "createdModuleIDs", "referencesTo", "dataFlowEdgesTo"];
        json!(fields.map(|field| json[field].clone()))
    };
    let actual: Vec<Json> = harness.controller.components().into_iter().map(rendered).collect();
    let expected = [
        json!(["", "fake.node.sink", null, [], ["foreach.f"]]),
        json!(["", "outer.o", ["outer.o"], ["fake.node.sink"], ["fake.node.sink"]]),
        json!(["outer.o", "self.inner", ["outer.o/self.inner"], [], ["fake.node.reader"]]),
        json!(["outer.o/self.inner", "fake.node.s", null, [], []]),
        json!(["outer.o", "fake.node.reader", null, ["self.inner"], []]),
        json!(["", "foreach.f", ["foreach.f/foreach_x_y_1"], ["fake.node.sink"], []]),
        json!(["foreach.f/foreach_x_y_1", "fake.node.item", null, ["fake.node.sink"], []]),
    ];
    for expected in &expected {
        assert!(actual.contains(expected), "{expected} is missing from {actual:#?}");
    }
    assert_eq!(actual.len(), expected.len());
    let detail = harness.controller.component_json("outer.o/self.inner").await.unwrap();
    assert_eq!(detail["exports"][0]["name"], "out");
    assert_eq!(detail["arguments"][0]["name"], "to");
}

#[tokio::test]
async fn custom_component_health_includes_its_contents() {
    let harness = Harness::running(&(DOUBLE_MODULE.to_owned() + "double \"a\" { in = 1 }")).await;
    harness.director.wait_for("run double.a/fake.node.other").await;
    harness.wait_for_health("double.a", "healthy").await;
    harness.director.send_command("double.a/fake.node.other", FakeCommand::Unhealthy("overloaded"));
    let message = harness.wait_for_health("double.a", "unhealthy").await;
    assert_eq!(message, "double.a/fake.node.other: overloaded");
}

#[tokio::test]
async fn imported_file_is_watched_and_bad_content_is_ignored() {
    let harness = Harness::new();
    let path = harness.storage.path().join("lib.alloy");
    fs::write(&path, DOUBLE_MODULE).unwrap();
    let config = format!(
        "import.file \"lib\" {{ filename = {:?} }}\nlib.double \"a\" {{ in = 1 }}",
        path.display().to_string()
    );
    harness.load(&config).await.unwrap();
    harness.director.wait_for("run lib.double.a/fake.node.other").await;
    harness.director.clear_events();

    fs::write(&path, DOUBLE_MODULE.replace("fake.node \"other\"", "fake.nodes \"other\"")).unwrap();
    let message = harness.wait_for_health("import.file.lib", "unhealthy").await;
    assert!(message.contains("lib.alloy:14:2: cannot find the definition"), "{message}");
    let error = harness.load(&config).await.unwrap_err();
    assert!(
        error.is_applied() && error.render_plain().contains("14 |     fake.nodes"),
        "{}",
        error.render_plain()
    );
    assert!(harness.director.events().is_empty(), "{:?}", harness.director.events());

    assert_eq!(harness.controller.unhealthy(), ["import.file.lib"]);

    // Restoring the content that is still running also clears the error.
    fs::write(&path, DOUBLE_MODULE).unwrap();
    harness.wait_for_health("import.file.lib", "healthy").await;
    // The reload's error is cleared shortly afterwards.
    let mut loads = harness.controller.loads();
    let error_cleared = loads.wait_for(|loads| loads.error.is_none());
    tokio::time::timeout(Duration::from_secs(10), error_cleared).await.unwrap().unwrap();
    assert!(harness.director.events().is_empty(), "{:?}", harness.director.events());

    // The same applies if a reload saw the invalid content first.
    fs::write(&path, "nonsense").unwrap();
    harness.load(&config).await.unwrap_err();
    fs::write(&path, DOUBLE_MODULE).unwrap();
    harness.wait_for_health("import.file.lib", "healthy").await;

    fs::write(&path, DOUBLE_MODULE.replace("default  = 1", "default  = 2")).unwrap();
    harness.director.wait_for("update lib.double.a/fake.node.first 3 0").await;
    assert_eq!(harness.director.events().len(), 1);
}

#[tokio::test]
async fn import_errors_name_the_cause_and_fail_the_start() {
    let harness = Harness::new();
    let load = async |config: &str| harness.load(config).await.unwrap_err().render_plain();
    let missing = load("import.file \"lib\" { filename = \"/nowhere/lib.alloy\" }").await;
    assert!(missing.contains("/nowhere/lib.alloy: No such file"), "{missing}");
    let text = "import.string \"lib\" { content = `declare \"one\" { }` }\n";
    let misspelled = load(&(text.to_owned() + "lib.on \"x\" { }")).await;
    assert!(misspelled.contains("\"lib\" has no custom component \"on\""), "{misspelled}");
    let component = load("import.string \"lib\" { content = `fake.node \"a\" { }` }").await;
    assert!(component.contains("is not allowed in imported content"), "{component}");
}

#[tokio::test]
async fn definitions_may_come_from_a_component_and_change_with_it() {
    let config = r#"
        fake.node "text" { late = true }
        import.string "lib" { content = fake.node.text.out }
        lib.double "a" { in = 1 }
        fake.node "reader" { value = lib.double.a.out }"#;
    let harness = Harness::running(config).await;
    assert_eq!(harness.health("lib.double.a"), ("unknown", "waiting for import.string.lib".to_owned()));
    harness.director.send_command("fake.node.text", FakeCommand::Export(DOUBLE_MODULE.to_value()));
    harness.director.wait_for("run fake.node.reader").await;
    harness.director.clear_events();
    harness.director.send_command("fake.node.text", FakeCommand::Export("nonsense".to_value()));
    harness.wait_for_health("import.string.lib", "unhealthy").await;
    harness.director.send_command(
        "fake.node.text",
        FakeCommand::Export(DOUBLE_MODULE.replace("default  = 1", "default  = 4").to_value()),
    );
    harness.director.wait_for("update fake.node.reader 5 0").await;
    assert_eq!(harness.director.events_of(&["build", "stop"]), [""; 0]);
}

#[tokio::test]
async fn foreach_items_follow_the_collection() {
    let harness = experimental_harness();
    let config = r#"
        fake.node "names" { value = ["a", "b"] }
        foreach "f" {
            collection = fake.node.names.out
            var = "name"
            template { fake.node "item" { value = name } }
        }"#;
    harness.load(config).await.unwrap();
    harness.director.wait_for("run foreach.f/foreach_b_1/fake.node.item").await;
    harness.director.clear_events();
    harness.director.send_command(
        "fake.node.names",
        FakeCommand::Export(vec!["b".to_owned(), "c".to_owned()].to_value()),
    );
    harness.director.wait_for("run foreach.f/foreach_c_1/fake.node.item").await;
    harness.director.wait_for("end foreach.f/foreach_a_1/fake.node.item").await;
    assert!(!harness.director.events().iter().any(|line| line.contains("foreach_b_1")));
}

#[tokio::test]
async fn metrics_are_labeled_with_the_module_path() {
    let harness = Harness::running(&(DOUBLE_MODULE.to_owned() + "double \"a\" { in = 1 }")).await;
    let mut text = Vec::new();
    prometheus::Encoder::encode(&prometheus::TextEncoder::new(), &harness.controller.gather(), &mut text)
        .unwrap();
    let text = String::from_utf8(text).unwrap();
    let value = |name: &str, labels: [(&str, &str); 2]| {
        let is_match = |line: &&str| {
            let has_label = |(label, value)| line.contains(&format!("{label}={value:?}"));
            line.starts_with(name) && labels.into_iter().all(has_label) && !line.contains("unhealthy")
        };
        let lines = text
            .lines()
            .filter(is_match)
            .filter(|line| !line.contains("health_type") || line.contains("\"healthy"));
        lines.map(|line| line.rsplit_once(' ').unwrap().1.to_owned()).collect::<Vec<_>>()
    };
    let inner = [("component_id", "fake.node.first"), ("component_path", "/double.a")];
    assert_eq!(value("fake_built", inner), ["1"]);
    let running =
        |id| value("alloy_component_controller_running", [("controller_path", "/"), ("controller_id", id)]);
    assert_eq!((running(""), running("double.a")), (vec!["1".to_owned()], vec!["2".to_owned()]));
}

const ONE_MODULE: &str = "declare `one` { fake.node `n` { } }";

/// Builds a command that exports library source, replacing backticks with quotes that need no escaping.
fn export_library(text: &str) -> FakeCommand {
    FakeCommand::Export(text.replace('`', "'").to_value())
}

#[tokio::test]
async fn an_import_and_its_users_can_change_at_once() {
    let harness = Harness::running("import.fake \"lib\" { version = 1 }\nlib.one \"a\" { }").await;
    harness.director.send_command("import.fake.lib", export_library(ONE_MODULE));
    harness.director.wait_for("run lib.one.a/fake.node.n").await;
    let next = "import.fake \"lib\" { version = 2 }\nlib.one \"a\" { }\nlib.two \"b\" { }";
    harness.load(next).await.unwrap();
    harness.director.wait_for("fetch 2").await;
    assert_eq!(harness.health("lib.two.b").1, "waiting for import.fake.lib");
    harness.director.send_command(
        "import.fake.lib",
        export_library(&(ONE_MODULE.to_owned() + "\n" + &ONE_MODULE.replace("one", "two"))),
    );
    harness.director.wait_for("run lib.two.b/fake.node.n").await;
    // A missing definition becomes an error once the import has delivered its content.
    let error = harness.load(&next.replace("lib.two", "lib.three")).await.unwrap_err();
    assert!(error.to_string().contains("no custom component \"three\""), "{error}");
}

#[tokio::test]
async fn bad_remote_content_blocks_neither_reload_nor_restart() {
    let config = "import.fake \"lib\" { }\nlib.one \"a\" { }\n";
    let harness = Harness::running(config).await;
    harness.director.send_command("import.fake.lib", export_library("declare `one` { missing `n` { } }"));
    harness.wait_for_health("import.fake.lib", "unhealthy").await;
    let report = harness.load(&(config.to_owned() + "fake.node \"local\" { }")).await.unwrap();
    assert!(report.warnings.to_string().contains("lib.alloy:1:"), "{}", report.warnings);
    harness.director.wait_for("run fake.node.local").await;

    // Content that fails to build runs partially and does not prevent a later start.
    harness.director.send_command("import.fake.lib", export_library(ONE_MODULE));
    harness.director.wait_for("run lib.one.a/fake.node.n").await;
    let cache_file = harness.storage.path().join("import.fake.lib/definitions.json");
    wait_until(|| cache_file.exists()).await;
    let broken = ONE_MODULE.replace("{ }", "{ build_error = `out of order` }");
    assert_ne!(broken, ONE_MODULE);
    harness.director.send_command("import.fake.lib", export_library(&broken));
    wait_until(|| fs::read_to_string(&cache_file).unwrap().contains("out of order")).await;
    let storage = harness.storage.path().to_owned();
    harness.controller.shutdown(crate::support::TEST_TIMEOUT).await;
    let restarted = Harness::with(|options| options.storage = storage);
    let report = restarted.load(&(config.to_owned() + "fake.node \"local\" { }")).await.unwrap();
    let warnings = report.warnings.diagnostics.to_string();
    assert!(warnings.contains("out of order"), "{warnings}");
    restarted.director.wait_for("run fake.node.local").await;
}

async fn wait_until(condition: impl Fn() -> bool) {
    while !condition() {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

#[tokio::test]
async fn invalid_item_does_not_affect_others() {
    let harness = experimental_harness();
    let config = r#"
        fake.node "numbers" { value = [1, "many", 3] }
        foreach "f" {
            collection = fake.node.numbers.out
            var = "number"
            template { fake.node "item" { count = number } }
        }"#;
    harness.load(config).await.unwrap();
    harness.director.wait_for("run foreach.f/foreach_3_1/fake.node.item").await;
    let message = harness.wait_for_health("foreach.f", "unhealthy").await;
    assert!(message.contains("foreach_many_1") && message.contains("should be number"), "{message}");
    let report = harness.load(&(config.to_owned() + "\nfake.node \"other\" { }")).await.unwrap();
    assert!(report.warnings.to_string().contains("should be number"));
    harness.director.wait_for("run fake.node.other").await;
}

#[tokio::test(start_paused = true)]
async fn state_of_removed_foreach_items_expires_and_their_queues_stay() {
    const HOUR: Duration = Duration::from_secs(3600);
    let harness = experimental_harness();
    let load = async |items: &[&str]| {
        let template = "template {\nfake.node \"n\" { }\n}";
        let config = format!("foreach \"f\" {{\ncollection = {items:?}\nvar = \"x\"\n{template}\n}}");
        harness.load(&config).await.unwrap();
    };
    let item = |name: &str| harness.storage.path().join(format!("foreach.f/foreach_{name}_1"));
    let positions = |name: &str| item(name).join("fake.node.n/positions.v1");
    let segment = item("queued").join("fake.node.n/queue/a/0-0.v1");

    let names = ["live", "returning", "removed", "queued"];
    load(&names).await;
    for file in names.map(positions).iter().chain([&segment]) {
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, "content").unwrap();
    }

    load(&["live"]).await;
    tokio::time::sleep(23 * HOUR + HOUR / 2).await;
    assert_eq!(names.map(|name| positions(name).exists()), [true; 4]);

    // No sweep sees this item while it is back.
    load(&["live", "returning"]).await;
    load(&["live"]).await;
    tokio::time::sleep(3 * HOUR).await;

    assert_eq!(names.map(|name| positions(name).exists()), [true, true, false, false]);
    assert!(segment.exists() && !item("removed").exists());
}

#[cfg(unix)]
#[tokio::test(start_paused = true)]
async fn absence_of_foreach_items_counts_across_restarts() {
    const HOUR: Duration = Duration::from_secs(3600);
    let harness = experimental_harness();
    let item = |name: &str| harness.storage.path().join(format!("foreach.f/foreach_{name}_1"));
    let positions = |name: &str| item(name).join("positions.v1");

    let items = [("live", 48), ("expired", 48), ("recent", 12)];
    for (name, unused_hours) in items {
        fs::create_dir_all(item(name)).unwrap();
        fs::write(positions(name), "content").unwrap();

        let last_use = std::time::SystemTime::now() - unused_hours * HOUR;
        for path in [positions(name), item(name)] {
            fs::File::open(path).unwrap().set_modified(last_use).unwrap();
        }
    }
    let kept = || items.map(|(name, _)| positions(name).exists());

    let config =
        "foreach \"f\" {\ncollection = [\"live\"]\nvar = \"x\"\ntemplate {\nfake.node \"n\" { }\n}\n}";
    harness.load(config).await.unwrap();
    tokio::time::sleep(HOUR + HOUR / 2).await;
    assert_eq!(kept(), [true; 3]);
    assert!(item("live").metadata().unwrap().modified().unwrap().elapsed().unwrap_or_default() < HOUR);

    tokio::time::sleep(HOUR).await;
    assert_eq!(kept(), [true, false, true]);

    tokio::time::sleep(13 * HOUR).await;
    assert_eq!(kept(), [true, false, false]);
}
