//! The relabeling playground in a real browser, and its test cases in `collector test`.

use harness::browser::Browser;
use harness::{Collector, TIMEOUT, wait_until};
use serde_json::Value;

/// A relabeling component in each position that needs another form of test. `// ID` marks its rules.
const CONFIG: &str = r#"
prometheus.exporter.self "own" { }
discovery.relabel "discovered" {
	targets = prometheus.exporter.self.own.targets
	// discovery.relabel.discovered
}
discovery.relabel "chained" {
	targets = discovery.relabel.discovered.output
}
discovery.relabel "literal" {
	targets = [{ __address__ = "a:1", "dotted.name" = "a \"quoted\" `value`\n" }, { __address__ = "b:1" }]
	// discovery.relabel.literal
}
discovery.relabel "secret" {
	targets = [{ __address__ = "a:1", __param_token = "hunter2" }]
}

prometheus.scrape "own" {
	targets         = discovery.relabel.chained.output
	forward_to      = [prometheus.relabel.first.receiver]
	scrape_interval = "2s"
	scrape_timeout  = "2s"
}
prometheus.relabel "first" {
	forward_to = [prometheus.relabel.last.receiver]
	rule {
		source_labels = ["__name__"]
		regex         = "up|scrape_duration_seconds"
		action        = "keep"
	}
}
prometheus.relabel "last" {
	forward_to = [prometheus.remote_write.out.receiver]
	// prometheus.relabel.last
}
prometheus.remote_write "out" {
	endpoint { url = "http://127.0.0.1:1/write" }
}

loki.relabel "logs" {
	forward_to = [loki.echo.out.receiver]
	// loki.relabel.logs
}
loki.echo "out" { }
declare "module" {
	loki.relabel "inner" { forward_to = [] }
}
module "a" { }
"#;
const ADD_LABEL: &str = "rule {\nsource_labels = [\"__address__\", \"job\"]\ntarget_label = \"copy\"\n}";
const DROP_ALL: &str = "rule {\nsource_labels = [\"job\"]\naction = \"drop\"\n}";
const STREAM: &str = "job=web\n\"k8s.pod\"=\"a \\\"quoted\\\" `value`\"";

async fn evaluate(collector: &Collector, id: &str, parameters: &[(&str, &str)]) -> Value {
    let query = url::form_urlencoded::Serializer::new(String::new()).extend_pairs(parameters).finish();
    let (_, body) = collector.get(&format!("/api/v1/relabel/{id}?{query}")).await;

    serde_json::from_str::<Value>(&body).unwrap_or_default()["data"].clone()
}

/// Starts a collector with [`CONFIG`], and waits for its first scrape.
async fn start_collector() -> Collector {
    let collector = Collector::with(CONFIG).experimental().spawn();

    wait_until("the series that pass the first filter are counted", TIMEOUT, || async {
        evaluate(&collector, "prometheus.relabel.last", &[]).await["counts"]["kept"] == 2
    })
    .await;
    collector
}

#[tokio::test(flavor = "multi_thread")]
async fn generated_cases_pass_collector_test() {
    let dir = tempfile::tempdir().unwrap();
    let collector = start_collector().await;
    let config_file = dir.path().join("tested.alloy");

    for (id, labels, needs_own_config) in [
        ("discovery.relabel.discovered", "", false),
        ("discovery.relabel.literal", "", false),
        ("discovery.relabel.chained", "", true),
        ("discovery.relabel.secret", "", true),
        ("prometheus.relabel.last", "", false),
        ("prometheus.relabel.first", "", true),
        ("loki.relabel.logs", STREAM, false),
        ("module.a/loki.relabel.inner", STREAM, true),
    ] {
        for rules in [ADD_LABEL, DROP_ALL] {
            let report = evaluate(&collector, id, &[("rules", rules), ("labels", labels)]).await;
            let own_config = report["test"]["config"].as_str();
            assert_eq!(own_config.is_some(), needs_own_config, "{id}: {report}");

            let pasted = CONFIG.replace(&format!("// {id}"), report["rules"].as_str().unwrap());
            let case = report["test"]["case"].as_str().unwrap_or_else(|| panic!("{id}: {report}"));
            std::fs::write(&config_file, own_config.unwrap_or(&pasted)).unwrap();
            std::fs::write(config_file.with_extension("test"), case).unwrap();

            let output = Collector::command().arg("test").arg(&config_file).output().await.unwrap();
            let stdout = String::from_utf8_lossy(&output.stdout);
            assert!(stdout.contains("1 passed, 0 failed"), "{id}:\n{case}\n{output:?}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn results_follow_the_text_as_it_is_typed() {
    let Some(mut browser) = Browser::start().await else { return };
    let collector = start_collector().await;
    let contains =
        |id: &str, text: &str| format!("document.getElementById('{id}').innerText.includes('{text}')");

    browser.open(&collector.url("/relabel/discovery.relabel.literal")).await;
    browser.evaluate("document.querySelector('[name=rules]').focus()").await;

    browser.type_text("rule {\nsource_labels = [\"__address__\"]\nregex = \"a:1|<img src=x>").await;
    browser.wait_until("the incomplete text has an error", &contains("findings", "Line ")).await;

    browser.type_text("\"\naction = \"drop\"\n}").await;
    browser.wait_until("the targets are counted", &contains("answer", "The rules keep 1 of 2 targets")).await;
    for (id, text) in [("result", "dropped by rule 1"), ("paste", "<img src=x>"), ("case", "literal.output")]
    {
        browser.wait_until(text, &contains(id, text)).await;
    }

    assert_eq!(browser.evaluate("document.querySelectorAll('img').length").await, 0);
    assert_eq!(browser.page_errors, [""; 0]);
}
