//! After a spike, a node must do the same work as before it. Survivors are spread evenly over the spike,
//! which leaves the heap as fragmented as possible.

use std::collections::HashSet;
use std::ops::Range;
use std::time::Duration;

use harness::overload::traffic::{page, post, text_response, text_target};
use harness::{TIMEOUT, free_port, wait_until};
use serde_json::{Value, json};
use testkit::kubernetes::ApiServer;
use testkit::server::Server;
use tokio::time::{Instant, sleep};

use super::inputs::{FILE_PIPELINE, TENANTS_PER_PUSH, push_for_tenants, repeat, tenant_pipeline};
use super::rig::Rig;
use super::scrapes::{CONFIG, JOB, discover, discover_numbered};

/// How long after the end of a spike of pods the node must be as capable as before.
const POD_RECOVERY: Duration = Duration::from_secs(30);
/// The same time for other spikes.
const RECOVERY: Duration = Duration::from_secs(300);

/// Waits until each of `count` targets has been scraped twice, and none yields.
async fn assert_scraped(rig: &Rig, target: &Server, count: usize) {
    wait_until("all targets are admitted", TIMEOUT, async || {
        sleep(Duration::from_secs(1)).await;
        rig.metric("prometheus_scrape_targets_gauge|scrape.load").await == count as f64
    })
    .await;

    for _ in 0..2 {
        let deadline = Instant::now() + TIMEOUT;
        let mut scraped = HashSet::new();
        drop(target.take());

        while scraped.len() < count {
            assert!(Instant::now() < deadline, "only {} of {count} targets are scraped", scraped.len());
            sleep(Duration::from_millis(500)).await;
            scraped.extend(target.take().iter().map(|request| request.uri().path().to_owned()));
        }
    }

    let used_mib = rig.metric("collector_memory_used_bytes").await as usize >> 20;
    println!("{count} targets are scraped with {used_mib} MiB");
    assert_eq!(rig.metric("collector_memory_yielding_targets").await, 0.0);
}

/// Waits until a counter has reached `expected`.
async fn wait_for_count(rig: &Rig, series: &str, expected: usize, timeout: Duration) {
    wait_until(&format!("{series} reaches {expected}"), timeout, async || {
        sleep(Duration::from_millis(500)).await;
        rig.metric(series).await >= expected as f64
    })
    .await;
}

fn pod(name: &str) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": "shop", "labels": {"app": "shop"}},
        "spec": {"containers": [{"name": "app", "image": "shop:1"}]},
        "status": {"phase": "Running", "podIP": "127.0.0.1"},
    })
}

fn pod_pipeline(api: &ApiServer, target: &Server) -> String {
    format!(
        r#"discovery.kubernetes "load" {{
            role       = "pod"
            api_server = "{}"
        }}
        discovery.relabel "load" {{
            targets = discovery.kubernetes.load.targets
            rule {{
                target_label = "__address__"
                replacement  = "{}"
            }}
            rule {{
                source_labels = ["__meta_kubernetes_pod_name"]
                target_label  = "pod"
            }}
            rule {{
                source_labels = ["pod"]
                target_label  = "__metrics_path__"
                replacement   = "/$1"
            }}
        }}
        prometheus.scrape "load" {{
            targets         = discovery.relabel.load.output
            scrape_interval = "10s"
            forward_to      = [prometheus.remote_write.load.receiver]
        }}"#,
        api.url(),
        target.address()
    )
}

/// The work is a deployment whose series need blocks of other sizes than the deleted pods have left.
pub async fn spike_of_pods(limit_mib: usize) {
    const SPIKE_FACTOR: usize = 12;

    let (small_page, large_page) = (page(1, 20, 0), page(100, 2000, 0));
    let target = Server::start(move |request| {
        let is_large = request.uri().path().starts_with("/large");
        text_response(if is_large { large_page.clone() } else { small_page.clone() })
    })
    .await;
    let api = ApiServer::start().await;
    let rig = Rig::start(limit_mib, &pod_pipeline(&api, &target)).await;

    let (small, large) = (20 * limit_mib, limit_mib);
    let add =
        |kind: &str, numbers: Range<usize>| numbers.for_each(|n| api.apply(pod(&format!("{kind}-{n}"))));
    let delete = |kind: &str, number: usize| api.delete("pods", "shop", &format!("{kind}-{number}"));

    rig.run(async {
        add("small", 0..small);
        add("large", 0..large);
        assert_scraped(&rig, &target, small + large).await;

        (0..large).for_each(|number| delete("large", number));
        for step in 1..SPIKE_FACTOR {
            add("small", step * small..(step + 1) * small);
            sleep(Duration::from_secs(1)).await;
        }
        rig.endure(JOB, "would suffice").await;

        for number in (0..SPIKE_FACTOR * small).filter(|number| !number.is_multiple_of(SPIKE_FACTOR)) {
            delete("small", number);
        }
        sleep(POD_RECOVERY).await;

        add("large", 0..large);
        assert_scraped(&rig, &target, small + large).await;
    })
    .await;
}

pub async fn spike_of_series(limit_mib: usize) {
    const SPIKE_FACTOR: usize = 3;

    let rig = Rig::start(limit_mib, CONFIG).await;
    let target = text_target(page(100, 2000, 0)).await;
    let count = 7 * limit_mib / 4;

    rig.run(async {
        discover(rig.dir.path(), target.address(), count);
        assert_scraped(&rig, &target, count).await;

        discover(rig.dir.path(), target.address(), SPIKE_FACTOR * count);
        rig.endure(JOB, "would suffice").await;

        discover_numbered(rig.dir.path(), target.address(), (0..SPIKE_FACTOR * count).step_by(SPIKE_FACTOR));
        wait_until("no target yields", RECOVERY, async || {
            rig.metric("collector_memory_yielding_targets").await == 0.0
        })
        .await;
        assert_scraped(&rig, &target, count).await;
    })
    .await;
}

pub async fn spike_of_files(limit_mib: usize) {
    const SENT: &str = "loki_write_sent_entries_total|tenant=\"work\"";

    let pipeline = FILE_PIPELINE.replace("loki.write.load", "loki.process.load")
        + r#"
        loki.process "load" {
            stage.regex { expression = "(?P<tenant>.+)" }
            stage.tenant { source = "tenant" }
            forward_to = [loki.write.load.receiver]
        }"#;
    let rig = Rig::start(limit_mib, &pipeline).await;
    let logs = rig.dir.path().join("logs");
    std::fs::create_dir(&logs).unwrap();

    // The old work, the survivors and the new work each stay open, in three quarters of the descriptors.
    platform::process::raise_open_files_limit().unwrap();
    let descriptors = platform::process::open_files_limit().map_or(usize::MAX, |limit| limit as usize);
    let count = (24 * limit_mib).min(descriptors / 5);
    let spike = 384 * limit_mib;

    let path = |kind: &str, number: usize| logs.join(format!("{kind}-{number:040}.log"));
    let write = |kind: &str, numbers: Range<usize>| {
        numbers.for_each(|number| std::fs::write(path(kind, number), format!("{kind}\n")).unwrap());
    };

    rig.run(async {
        write("work", 0..count);
        wait_for_count(&rig, SENT, count, TIMEOUT).await;

        write("spike", 0..spike);
        rig.endure("loki.source.file.load", "memory").await;

        for number in (0..spike).filter(|number| !number.is_multiple_of(spike / count)) {
            std::fs::remove_file(path("spike", number)).unwrap();
        }
        write("work", count..2 * count);
        wait_for_count(&rig, SENT, 2 * count, RECOVERY).await;
        rig.recover().await;
    })
    .await;
}

/// The work includes the tenants' own metrics, which only the eviction of idle tenants allows.
pub async fn spike_of_tenants(limit_mib: usize) {
    /// Tenants are idle after five minutes, which the next search for them notices.
    const EVICTION_TIME: Duration = Duration::from_secs(320);

    let port = free_port();
    let rig = Rig::start(limit_mib, &tenant_pipeline(port)).await;
    let work = async |name: &str, timeout| {
        wait_until(&format!("the lines of {name} are counted as sent"), timeout, async || {
            push_for_tenants(port, name).await;
            sleep(Duration::from_secs(3)).await;

            let (series, label) = ("loki_write_sent_entries_total{", format!("tenant=\"{name}-"));
            let text = rig.get("/metrics").await;
            let tenants = text.lines().filter(|line| line.starts_with(series) && line.contains(&label));
            tenants.count() == TENANTS_PER_PUSH
        })
        .await;
    };
    let spike = async |round: usize| {
        push_for_tenants(port, &round.to_string()).await;
    };

    rig.run(async {
        work("before", TIMEOUT).await;
        repeat(spike, rig.endure("loki.write.load", "memory")).await;
        work("after", EVICTION_TIME).await;
    })
    .await;
}

fn span_pipeline(port: u16) -> String {
    format!(
        r#"otelcol.receiver.otlp "load" {{
            http {{ endpoint = "127.0.0.1:{port}" }}
            output {{
                traces = [otelcol.processor.tail_sampling.load.input, otelcol.connector.spanmetrics.load.input]
            }}
        }}
        otelcol.processor.tail_sampling "load" {{
            decision_wait = "5s"
            num_traces    = 50000000
            policy {{
                name = "all"
                type = "always_sample"
            }}
            output {{ traces = [otelcol.exporter.otlphttp.load.input] }}
        }}
        otelcol.connector.spanmetrics "load" {{
            metrics_flush_interval = "10s"
            histogram {{
                explicit {{ }}
            }}
            output {{ metrics = [otelcol.exporter.otlphttp.load.input] }}
        }}
        otelcol.exporter.otlphttp "load" {{
            client {{ endpoint = sys.env("DISCARD_URL") }}
        }}"#
    )
}

/// Sends spans that each have their own trace and name. Returns whether they were accepted.
async fn send_spans(port: u16, round: usize, count: usize) -> bool {
    let span = |number: usize| {
        let id = format!("{round:016x}{:016x}", number + 1);
        json!({"traceId": id, "spanId": id[16..], "name": id})
    };
    let service = json!({"key": "service.name", "value": {"stringValue": "shop"}});
    let spans = Vec::from_iter((0..count).map(span));
    let request =
        json!({"resourceSpans": [{"resource": {"attributes": [service]}, "scopeSpans": [{"spans": spans}]}]});

    post(port, "/v1/traces", "application/json", request.to_string()).await == Some(200)
}

pub async fn spike_of_spans(limit_mib: usize) {
    const REJECTED: &str = "collector_state_rejected_total";
    const SENT: &str = "otelcol_exporter_sent_spans_total";

    let port = free_port();
    let rig = Rig::start(limit_mib, &span_pipeline(port)).await;
    let count = 16 * limit_mib;
    let is_work_done = async |round: usize| {
        let (rejected, sent) = (rig.metric(REJECTED).await, rig.metric(SENT).await);
        if !send_spans(port, round, count).await || rig.metric(REJECTED).await > rejected {
            return false;
        }

        wait_for_count(&rig, SENT, sent as usize + count, TIMEOUT).await;
        rig.metric(REJECTED).await == rejected
    };
    let spike = async |round: usize| {
        send_spans(port, round + 1, count).await;
    };

    rig.run(async {
        assert!(is_work_done(0).await);
        repeat(spike, rig.endure("otelcol.connector.spanmetrics.load", "memory")).await;

        let deadline = Instant::now() + RECOVERY;
        for round in 1 << 20.. {
            sleep(Duration::from_secs(10)).await;
            if is_work_done(round).await {
                break;
            }
            assert!(Instant::now() < deadline, "new spans are still rejected");
        }
        rig.recover().await;
    })
    .await;
}
