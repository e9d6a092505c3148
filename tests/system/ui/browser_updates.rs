//! Pages that stay open through failures, recoveries, reloads and node changes show what a fresh load shows.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use harness::browser::{Browser, Window};
use harness::{Collector, TIMEOUT, wait_until};
use serde_json::{Value, json};
use testkit::server::{Server, build_response};
use tokio::time::Instant;

/// Four targets, of which the first two share their URL.
const CONFIG: &str = r#"
discovery.relabel "shop" {
	targets = [
		{ __address__ = sys.env("TARGET"), __metrics_path__ = "/a", instance = "first" },
		{ __address__ = sys.env("TARGET"), __metrics_path__ = "/a", instance = "twin" },
		{ __address__ = sys.env("TARGET"), __metrics_path__ = "/b", instance = "second" },
		{ __address__ = sys.env("TARGET"), __metrics_path__ = "/c", instance = "third" },
	]
	// rules
}
prometheus.scrape "shop" {
	targets         = discovery.relabel.shop.output
	forward_to      = [tidy.shop.receiver]
	scrape_interval = "1s"
	scrape_timeout  = "1s"
}
declare "tidy" {
	argument "to" { }
	prometheus.relabel "noise" { forward_to = argument.to.value }
	export "receiver" { value = prometheus.relabel.noise.receiver }
}
tidy "shop" { to = [prometheus.remote_write.metrics.receiver] }
prometheus.remote_write "metrics" {
	endpoint {
		url = sys.env("BACKEND") + "/write"
		queue_config { batch_send_deadline = "1s" }
	}
}
local.file_match "logs" {
	path_targets = [{ __path__ = sys.env("LOGS") }]
	sync_period  = "1s"
}
loki.source.file "logs" {
	targets    = local.file_match.logs.targets
	forward_to = [loki.echo.out.receiver]
}
loki.echo "out" { }
"#;
const DROP_THIRD: &str = "rule {\nsource_labels = [\"instance\"]\nregex = \"third\"\naction = \"drop\"\n}";
const OWN_SCRAPE: &str = r#"
prometheus.exporter.self "own" { }
prometheus.scrape "own" {
	targets         = prometheus.exporter.self.own.targets
	forward_to      = []
	scrape_interval = "1s"
	scrape_timeout  = "1s"
}
"#;

/// Compares the title, text, links and fields of the page with a fresh render, and returns the first
/// difference. Numbers in cells and sentences change every second, and so does the order of some rows.
const DIFFERENCE: &str = r#"(async () => {
    const response = await fetch(location.href, { headers: { Accept: 'text/html' } });
    const fresh = new DOMParser().parseFromString(await response.text(), 'text/html');
    const describe = page => {
        const body = page.body.cloneNode(true);
        body.querySelectorAll('[data-own], #zone, #resources, #debug, time, noscript').forEach(element => element.remove());
        const lines = [...body.querySelectorAll('*:not(svg *), .node, .edge')].map(element => {
            const text = [...element.childNodes].filter(node => node.nodeType === Node.TEXT_NODE).map(node => node.data).join('');
            const isExact = element.closest('h1, #health, #take, footer, .code, option');
            const attributes = ['href', 'class', 'value'].map(name => element.getAttribute(name)).join(' ');
            return `${element.tagName} ${attributes} ${isExact ? text : text.replace(/[\d.,]+( ?(ms|s|min|k)\b)?/g, '#')}`;
        });
        return [page.title, ...lines.sort()];
    };
    const [open, loaded] = [document, fresh].map(describe);
    const at = [...open, ''].findIndex((line, index) => line !== (loaded[index] ?? ''));
    return at < 0 ? null : `open: ${open[at]}\nfresh: ${loaded[at]}`;
})()"#;

/// A node with mock targets and a mock backend, whose statuses the test sets.
struct Installation {
    dir: tempfile::TempDir,
    /// Of the targets `/b` and `/c`, and of the backend.
    statuses: Arc<[AtomicU16; 3]>,
    server: Server,
    node: Collector,
}

impl Installation {
    async fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();

        let statuses = Arc::new([200, 200, 200].map(AtomicU16::new));
        let shared = statuses.clone();
        let server = Server::start(move |request| {
            let index = ["/b", "/c", "/write"].iter().position(|path| *path == request.uri().path());
            let status = index.map_or(200, |index| shared[index].load(Ordering::Relaxed));
            // A backend that also rejects an empty request indicates a wrong setting, and gets its data again.
            let status = if status == 400 && request.body().len() <= 1 { 200 } else { status };
            let mut response = build_response(status, "orders_total 1\n");
            response.headers_mut().insert("content-type", "text/plain; version=0.0.4".parse().unwrap());
            response
        })
        .await;

        let node = start_node(CONFIG, dir.path(), &server, "node-1", None);
        let installation = Self { dir, statuses, server, node };
        installation.wait_for("/targets?health=up", "1 to 4 of 4").await;
        installation
    }

    fn set_statuses(&self, statuses: [u16; 3]) {
        self.statuses
            .iter()
            .zip(statuses)
            .for_each(|(current, status)| current.store(status, Ordering::Relaxed));
    }

    async fn wait_for(&self, path: &str, text: &str) {
        wait_until(text, TIMEOUT, async || self.node.get(path).await.1.contains(text)).await;
    }

    async fn open(&self, browser: &mut Browser, path: &str) {
        browser.open(&self.node.url(path)).await;
    }
}

fn start_node(config: &str, dir: &Path, server: &Server, name: &str, peer: Option<&Collector>) -> Collector {
    let environment = [
        ("TARGET", server.address().to_string()),
        ("BACKEND", server.url("")),
        ("LOGS", format!("{}/{name}-*.txt", dir.display())),
    ];
    Collector::with(config).envs(environment).node(name, peer).spawn()
}

fn shows(selector: &str, text: &str) -> String {
    format!("document.querySelector('{selector}').innerText.includes({})", json!(text))
}

async fn assert_equal_to_fresh_load(browser: &mut Browser, event: &str) {
    let deadline = Instant::now() + TIMEOUT;

    while let Value::String(difference) = browser.evaluate(DIFFERENCE).await {
        let url = browser.evaluate("location.href").await;
        assert!(Instant::now() < deadline, "{url} differs from a fresh load after {event}:\n{difference}");
        tokio::time::sleep(Duration::from_millis(700)).await;
    }
}

/// Also checks that each page is still the document that was opened.
async fn assert_all_current(browser: &mut Browser, windows: &[Window], event: &str) {
    for window in windows {
        browser.switch_to(window);
        assert_equal_to_fresh_load(browser, event).await;
        assert_eq!(browser.evaluate("window.wasOpened && !document.hidden").await, true, "{event}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn open_pages_equal_a_fresh_load() {
    let Some(mut browser) = Browser::start().await else { return };
    let site = Installation::start().await;
    site.open(&mut browser, "/targets?q=second").await;
    let target = browser.evaluate("document.querySelector('#targets a').pathname").await;

    let mut windows = Vec::new();
    for path in [
        "/",
        "/history",
        "/targets",
        "/targets?health=dropped",
        target.as_str().unwrap(),
        "/logs",
        "/cardinality?metric=orders_total",
        "/graph",
        "/config",
        "/reference/prometheus.scrape",
        "/explain?target=third",
        "/debug",
        "/debug/prometheus.scrape.own",
        "/relabel/discovery.relabel.shop",
        "/clustering?add=1",
        "/component/discovery.relabel.shop",
        "/component/prometheus.remote_write.metrics",
    ] {
        windows.push(browser.open_window().await);
        site.open(&mut browser, path).await;
        browser.evaluate("window.wasOpened = true").await;
    }

    site.set_statuses([500, 503, 400]);
    std::fs::write(site.dir.path().join("node-1-new.txt"), "line\n").unwrap();
    for (path, text) in [("/", "third is down"), ("/", "queue replay --server"), ("/logs", "node-1-new.txt")]
    {
        site.wait_for(path, text).await;
    }
    assert_all_current(&mut browser, &windows, "failures").await;

    // A link in a card that is about to disappear has the focus.
    browser.switch_to(&windows[0]);
    assert_eq!(browser.evaluate(&shows("#dead-letters", &site.server.url("/write"))).await, true);
    browser.evaluate("document.querySelector('#problems a').focus()").await;
    site.set_statuses([200; 3]);
    wait_until("the dead letters are replayed", TIMEOUT, async || {
        Collector::run(&["queue", "replay", "--server", &site.node.url("")]).await;
        site.node.get("/").await.1.contains("No rejected items")
    })
    .await;
    browser.wait_until("the cards are gone", "document.querySelector('#problems') === null").await;
    assert_all_current(&mut browser, &windows, "the recovery").await;

    let edited = CONFIG.replace("// rules", DROP_THIRD) + OWN_SCRAPE;
    site.node.reload(&edited).await;
    site.wait_for("/targets?health=dropped", "1 discovered target").await;
    assert_all_current(&mut browser, &windows, "a reload").await;

    std::fs::write(site.dir.path().join("node-2-own.txt"), "line\n").unwrap();
    let second = start_node(&edited, site.dir.path(), &site.server, "node-2", Some(&site.node));
    site.wait_for("/clustering", "Node node-2 started").await;
    site.wait_for("/logs", "node-2-own.txt").await;
    assert_all_current(&mut browser, &windows, "a join").await;

    second.kill().await;
    site.wait_for("/logs", "node-2 was lost").await;
    site.wait_for("/clustering", "Node node-2 was lost").await;
    site.node.reload(CONFIG).await;
    assert_all_current(&mut browser, &windows, "a crash and a removal").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn updates_keep_the_focus_and_drafts() {
    let Some(mut browser) = Browser::start().await else { return };
    let site = Installation::start().await;

    site.open(&mut browser, "/targets").await;
    browser.choose("health", "dropped").await;
    browser.wait_until("the filter applies", "document.title.startsWith('Dropped targets')").await;
    assert_equal_to_fresh_load(&mut browser, "a change of the filter").await;

    browser.set_viewport(1200, "light").await;
    site.open(&mut browser, "/cardinality?metric=orders_total").await;
    browser.choose("sort", "churn").await;
    browser.type_into("selector", "not submitted").await;
    browser.evaluate("scrollTo(0, 100)").await;
    site.node.reload(&CONFIG.replace("// rules", DROP_THIRD)).await;
    browser.wait_until("the page is updated", &shows("h1", "3 of ")).await;
    let state = "[document.activeElement.value, document.querySelector('[name=sort]').value, scrollY]";
    assert_eq!(browser.evaluate(state).await, json!(["not submitted", "churn", 100]));

    site.open(&mut browser, "/relabel/discovery.relabel.shop").await;
    browser.type_into("rules", &(DROP_THIRD.replace("third", "first|twin") + "\n")).await;
    let has_draft =
        shows("h1", "keep 1 of 4") + " && document.querySelector('[name=rules]').value.includes('twin')";
    browser.wait_until("the draft is evaluated", &has_draft).await;

    site.open(&mut browser, "/targets").await;
    browser.evaluate("history.back()").await;
    browser.wait_until("the draft returns with the page", &has_draft).await;
    browser.evaluate("window.isLeft = true; location.reload()").await;
    browser.wait_until("the draft outlasts a fresh load", &format!("!window.isLeft && {has_draft}")).await;

    browser.click_link("Reset").await;
    browser.wait_until("the draft is discarded", &shows("h1", "keep 3 of 4")).await;
    assert_eq!(browser.page_errors, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn links_lead_to_their_own_subjects() {
    let Some(mut browser) = Browser::start().await else { return };
    let site = Installation::start().await;
    site.set_statuses([500, 503, 200]);
    site.wait_for("/targets", "2 of 4").await;

    for (name, other) in [("second", "third"), ("third", "second")] {
        site.open(&mut browser, "/").await;
        let card = format!(
            "[...document.querySelectorAll('#problems li')].find(card => card.innerText.includes('{name} is'))"
        );
        browser.evaluate(&format!("{card}.querySelector('a[href^=\"/targets\"]').click()")).await;
        browser
            .wait_until(name, &format!("{} && !{}", shows("#targets", name), shows("#targets", other)))
            .await;
    }

    for name in ["first", "twin"] {
        site.open(&mut browser, &format!("/targets?q={name}")).await;
        browser.evaluate("document.querySelector('#targets a').click()").await;
        browser.wait_until(name, &format!("{} && {}", shows("#answer", name), shows("#labels", name))).await;
    }

    site.open(&mut browser, "/graph?focus=tidy.shop/prometheus.relabel.noise").await;
    let path = "document.querySelector('.node.on[data-id=\"prometheus.remote_write.metrics\"]') !== null \
        && document.querySelector('.rate.on[data-id=\"tidy.shop\"]').textContent.endsWith('/s') \
        && document.querySelector('.node.on[data-id=\"loki.echo.out\"]') === null";
    browser.wait_until("the path leaves the module", path).await;
    site.wait_for("/reference/http", "auth").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn live_debugging_follows_its_component() {
    let Some(mut browser) = Browser::start().await else { return };
    let site = Installation::start().await;
    let with_scrape = format!("{CONFIG}{OWN_SCRAPE}");
    site.node.reload(&with_scrape).await;
    site.open(&mut browser, "/debug/prometheus.scrape.own").await;
    let has_rows = "document.querySelector('#stream details') !== null";
    browser.wait_until("rows arrive", has_rows).await;

    browser.evaluate("document.querySelector('#pause').click()").await;
    browser.type_into("q", "process_").await;
    browser.wait_until("the filter is in the URL", &shows("#take", "q=process_")).await;
    assert_eq!(browser.evaluate(has_rows).await, true, "the paused rows stay");
    browser.evaluate("document.querySelector('#pause').click()").await;
    let all_match =
        "[...document.querySelectorAll('#stream summary')].every(row => row.innerText.includes('process_'))";
    browser.wait_until("the filter applies", &format!("{has_rows} && {all_match}")).await;

    site.node.reload(CONFIG).await;
    browser.wait_until("the removal is shown", &shows("#answer", "may have been removed")).await;
    site.node.reload(&with_scrape).await;
    browser.wait_until("rows arrive again", has_rows).await;

    site.node.reload(&format!("{with_scrape}livedebugging {{ enabled = false }}")).await;
    browser.wait_until("the setting is shown", &shows("#switch", "livedebugging")).await;
    site.open(&mut browser, "/debug/prometheus.scrape.own").await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(browser.evaluate(&shows("main", "has not responded")).await, false);
}

#[tokio::test(flavor = "multi_thread")]
async fn reload_button_shows_the_outcome_and_keeps_the_query() {
    let Some(mut browser) = Browser::start().await else { return };
    let site = Installation::start().await;
    site.open(&mut browser, "/targets?q=first").await;
    let click = "document.querySelector('#reload button').click()";

    for (addition, title, excerpt) in [
        ("", "reloaded its configuration, and runs", ""),
        ("tracing { send_traceparent = true }", "with 1 warning", "| tracing { send_traceparent"),
        ("loki.ehco \"typo\" { }", "keeps the previous one", "| loki.ehco"),
    ] {
        std::fs::write(site.node.config_file(), format!("{CONFIG}{addition}\n")).unwrap();
        browser.evaluate(click).await;
        browser
            .wait_until(title, &format!("{} && {}", shows("#reloaded", title), shows("#reloaded", excerpt)))
            .await;
        assert_eq!(browser.evaluate("location.search").await, "?q=first");
    }

    browser.call("Emulation.setScriptExecutionDisabled", json!({ "value": true })).await;
    site.open(&mut browser, "/targets?q=first").await;
    browser.evaluate(click).await;
    browser.wait_until("the response is a page", &shows("main > .outcome", "| loki.ehco")).await;
    browser.click_link("Back").await;
    browser.wait_until("the query is kept", "location.search === '?q=first'").await;
}
