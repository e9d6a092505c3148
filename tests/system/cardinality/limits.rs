//! Admitted series keep their places against a metric that exceeds the limit.

use std::sync::Arc;

use harness::{Collector, Prometheus, TIMEOUT, wait_until};
use loadtest::clock::now_ms;
use parking_lot::Mutex;
use testkit::server::{Server, build_response};

/// Serves 10 orders, later behind 50 sessions, and checks that an absence, a restart and a crash lose none.
async fn assert_orders_continue(scrape_limits: &str, max_series: usize) {
    let page = Arc::new(Mutex::new(String::new()));
    let served = page.clone();
    let target = Server::start(move |_| {
        let mut response = build_response(200, served.lock().clone());
        response.headers_mut().insert("content-type", http::HeaderValue::from_static("text/plain"));
        response
    })
    .await;

    let dir = tempfile::tempdir().unwrap();
    let prometheus = Prometheus::start(dir.path()).await;
    let config = format!(
        r#"prometheus.scrape "app" {{
            targets         = [{{__address__ = "{}"}}]
            scrape_interval = "1s"
            scrape_timeout  = "1s"
            forward_to      = [prometheus.limit.jobs.receiver]
            {scrape_limits}
        }}
        prometheus.limit "jobs" {{
            label      = "job"
            max_series = {max_series}
            forward_to = [prometheus.remote_write.out.receiver]
        }}
        prometheus.remote_write "out" {{
            endpoint {{
                url = "{}"
                queue_config {{ batch_send_deadline = "100ms" }}
            }}
        }}"#,
        target.address(),
        prometheus.write_url()
    );

    let serve = async |step: usize, sessions: usize, orders: usize| {
        let lines = |name, count| (0..count).map(move |id| format!("{name}{{id=\"{id}\"}} {step}\n"));
        *page.lock() =
            lines("step", 1).chain(lines("sessions", sessions)).chain(lines("orders", orders)).collect();

        let query = format!("count({{__name__=~\"step|orders\"}} == {step})");
        wait_until(&query, TIMEOUT, async || {
            prometheus.evaluate(&query, now_ms()).await == Some(1.0 + orders as f64)
        })
        .await;
    };

    let collector = Collector::with(&config).experimental().spawn();
    for (step, (sessions, orders)) in [(0, 10), (50, 10), (50, 0), (50, 10)].into_iter().enumerate() {
        serve(step, sessions, orders).await;
    }

    collector.stop().await;
    collector.launch();
    serve(4, 50, 10).await;

    // Without the storage directory, as after the loss of a node, no state shows what was admitted.
    collector.kill().await;
    let _replacement = Collector::with(&config).experimental().spawn();
    serve(5, 50, 10).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn series_limit_keeps_its_series() {
    assert_orders_continue("series_limit = 15", 1000).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn hourly_limit_keeps_its_series() {
    assert_orders_continue("new_series_per_hour_limit = 4", 1000).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn budget_keeps_its_series() {
    assert_orders_continue("", 15).await;
}
