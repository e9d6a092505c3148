//! The UI in a real browser.

use std::time::Duration;

use harness::browser::Browser;
use harness::{Collector, TIMEOUT, wait_until};
use serde_json::json;

/// One target that is up and one that is down, a relabel rule, and labels that are awkward to display.
const CONFIG: &str = r#"
prometheus.exporter.self "own" { }
prometheus.scrape "own" {
	targets         = prometheus.exporter.self.own.targets
	forward_to      = [prometheus.relabel.some.receiver]
	scrape_interval = "500ms"
	scrape_timeout  = "500ms"
}
prometheus.relabel "some" {
	forward_to = [prometheus.remote_write.nowhere.receiver]
	rule {
		source_labels = ["__name__"]
		regex         = "process_.*"
		action        = "drop"
	}
}
prometheus.remote_write "nowhere" {
	endpoint { url = "http://127.0.0.1:1/a/rather/long/path/that/does/not/end/soon/and/has/no/blank/in/it/at/all" }
}
declare "tidy" {
	argument "to" { }
	prometheus.relabel "first" { forward_to = [prometheus.relabel.second.receiver] }
	prometheus.relabel "second" { forward_to = argument.to.value }
}
tidy "up" { to = [prometheus.remote_write.nowhere.receiver] }
discovery.relabel "none" {
	targets = [{ __address__ = "127.0.0.1:3", environment = "a test that nobody wants to see" }]
	rule {
		source_labels = ["environment"]
		regex         = "a test.*"
		action        = "drop"
	}
}
prometheus.scrape "dead" {
	targets = [{
		__address__ = "127.0.0.1:1",
		long        = "WWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWWW",
		hostile     = "<img src=x onerror=alert(1)>",
		arabic      = "قياس عن بعد",
		instance    = "שרת \u202e one",
	}]
	forward_to      = []
	scrape_interval = "500ms"
	scrape_timeout  = "500ms"
}
"#;

/// A collector with [`CONFIG`], once its targets are up and down.
async fn start_collector() -> Collector {
    let collector = Collector::with(CONFIG).node("n1", None).spawn();
    wait_until("one target is up and one down", Duration::from_secs(30), || async {
        let (_, targets) = collector.get("/targets").await;
        targets.starts_with("1 of 2 targets is down") && targets.contains("exporter")
    })
    .await;
    collector
}

#[tokio::test(flavor = "multi_thread")]
async fn every_page_fits_every_viewport_without_errors() {
    let Some(mut browser) = Browser::start().await else { return };
    let collector = start_collector().await;
    let url = collector.url("");
    let (_, targets) = collector.get("/api/v1/targets?scope=node").await;
    let key = targets.split("\"key\":\"").nth(1).unwrap().split('"').next().unwrap();
    let pool = if targets.find("scrape.dead").unwrap_or(0) < targets.find("scrape.own").unwrap_or(0) {
        "dead"
    } else {
        "own"
    };
    let target = format!("/target/prometheus.scrape.{pool}/{key}");
    let pages = [
        "/",
        "/?health=trouble&q=nothing+is+like+this",
        "/component/prometheus.scrape.dead",
        "/component/prometheus.remote_write.nowhere",
        "/component/prometheus.remote_write.nowhere/log",
        "/targets",
        "/targets?health=down",
        "/targets?health=dropped",
        &target,
        &format!("{target}?show=metrics"),
        "/explain",
        "/explain?target=prometheus.scrape.dead",
        "/explain?target=job!=prometheus.scrape.dead",
        "/explain?target=prometheus.scrape.daed",
        "/history",
        "/cardinality",
        "/cardinality?label=job&sort=churn",
        "/cardinality?metric=up",
        "/clustering",
        "/graph",
        "/graph?open=none",
        "/graph?module=tidy.up",
        "/component/tidy.up",
        "/graph?focus=prometheus.relabel.some&only=1",
        "/debug",
        "/debug/prometheus.relabel.some",
        "/relabel",
        "/relabel/discovery.relabel.none",
        "/relabel/prometheus.relabel.some",
        "/config",
        "/reference",
        "/reference?q=timeout",
        "/reference/prometheus.scrape",
        "/reference/prometheus.remote_write?block=endpoint/queue_config",
    ];
    for page in pages {
        browser.assert_fits(&url, page).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn page_updates_live_and_reports_lost_connection() {
    let Some(mut browser) = Browser::start().await else { return };
    let collector = start_collector().await;
    let url = collector.url("");
    browser.open(&format!("{url}/debug/prometheus.relabel.some?show=dropped")).await;
    browser
        .wait_until(
            "a dropped series is listed",
            "document.querySelector('.stream summary')?.innerText.includes('process_')",
        )
        .await;
    browser.open(&format!("{url}/targets")).await;
    let config = CONFIG.replace("targets = [{", "targets = [{ __address__ = \"127.0.0.1:2\" }, {");
    collector.reload(&config).await;
    browser
        .wait_until(
            "another target is down",
            "document.querySelector('h1').innerText === '2 of 3 targets are down'",
        )
        .await;
    // To the page, a suspended server looks like a connection that died while the browser slept.
    let connection_lost_script = "document.querySelector('#offline .note') !== null";
    collector.pause();
    browser.wait_until("the page reports the lost connection", connection_lost_script).await;
    collector.resume();
    browser.wait_until("the page reconnects", &format!("!({connection_lost_script})")).await;
    collector.process().stop(Duration::from_secs(20)).await.unwrap();
    browser.wait_until("the page reports the stopped server", connection_lost_script).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn long_problem_list_is_truncated_with_a_count() {
    let unreachable_scrape = |number| {
        format!(
            "prometheus.scrape \"s{number}\" {{\n\
             targets = [{{ __address__ = \"127.0.0.1:1\", instance = \"host-{number}\" }}]\n\
             forward_to = []\nscrape_interval = \"3s\"\nscrape_timeout = \"3s\"\n}}\n"
        )
    };
    let collector =
        Collector::with(&(0..120).map(unreachable_scrape).collect::<String>()).experimental().spawn();
    let page = async || collector.get("/").await.1;
    wait_until("each target is a problem", TIMEOUT, async || {
        page().await.lines().next().is_some_and(|headline| headline.ends_with("; 120 problems"))
    })
    .await;
    let page = page().await;
    assert!(page.contains("And 100 more problems") && page.contains("1 to 100 of 120"), "{page}");
}

#[tokio::test(flavor = "multi_thread")]
async fn large_graph_opens_on_the_failing_component() {
    let Some(mut browser) = Browser::start().await else { return };
    let step = |number: usize| {
        let next = number + 1;
        format!("prometheus.relabel \"r{number}\" {{ forward_to = [prometheus.relabel.r{next}.receiver] }}\n")
    };
    let end = r#"
        prometheus.relabel "r50" { forward_to = [prometheus.remote_write.out.receiver] }
        prometheus.remote_write "out" {
            endpoint { url = "http://127.0.0.1:1/write" }
        }
        prometheus.exporter.self "own" { }
        prometheus.scrape "own" {
            targets         = prometheus.exporter.self.own.targets
            forward_to      = [prometheus.relabel.r0.receiver]
            scrape_interval = "1s"
            scrape_timeout  = "1s"
        }"#;
    let collector = Collector::with(&((0..50).map(step).collect::<String>() + end)).experimental().spawn();
    wait_until("the receiver is named", TIMEOUT, async || {
        collector.get("/").await.1.contains("Delivery to 127.0.0.1:1 is failing")
    })
    .await;

    browser.open(&collector.url("/graph")).await;

    let is_in_view = "document.querySelector('.node.unhealthy')?.getBoundingClientRect().right < innerWidth";
    browser.wait_until("the writer is in view", is_in_view).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ui_works_with_keyboard_only_and_without_scripts() {
    let Some(mut browser) = Browser::start().await else { return };
    let collector = start_collector().await;
    let url = collector.url("");
    browser.set_viewport(1440, "light").await;
    browser.open(&url).await;
    browser.press("Tab").await;
    browser.press("Enter").await;
    browser
        .wait_until("the skip link moves focus to the main content", "document.activeElement.id === 'main'")
        .await;

    browser.open(&format!("{url}/graph")).await;
    browser.evaluate("document.querySelector('[data-id=\"prometheus.scrape.own\"]').focus()").await;
    for (key, id) in [
        ("ArrowRight", "prometheus.relabel.some"),
        ("ArrowLeft", "prometheus.scrape.own"),
        ("ArrowRight", "prometheus.relabel.some"),
    ] {
        browser.press(key).await;
        browser.wait_until(key, &format!("document.activeElement.dataset.id === '{id}'")).await;
    }
    browser.press("Enter").await;
    browser
        .wait_until(
            "the component's page is open",
            "location.pathname === '/component/prometheus.relabel.some'",
        )
        .await;

    browser.open(&format!("{url}/targets")).await;
    browser.evaluate("document.querySelector('[name=sort]').focus()").await;
    browser.press("ArrowRight").await;
    browser.wait_until("targets are sorted by duration", "location.search === '?sort=duration'").await;

    browser.call("Emulation.setScriptExecutionDisabled", json!({ "value": true })).await;
    browser.open(&format!("{url}/targets")).await;
    browser.evaluate("document.querySelector('[name=q]').focus()").await;
    browser.type_text("nothing is like this").await;
    browser.press("Enter").await;
    browser
        .wait_until("the filter works", "document.querySelector('h1').innerText === 'No targets match'")
        .await;
}
