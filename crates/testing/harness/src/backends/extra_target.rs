//! A target with what the fleet's gauges lack: a counter, a histogram and a series that backends reject.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use http::{HeaderValue, header};
use loadtest::clock::now_ms;
use testkit::server::{Server, build_response};

/// The metrics that every backend must store.
pub const VALID_METRICS: [&str; 2] = ["extra_orders_total", "extra_duration_seconds"];
/// Backends differ in what they reject. This series therefore has a name that starts with an underscore, a
/// long label, and with remote write also samples out of order.
pub const INVALID_METRIC: &str = "_extra_invalid";

/// More than CloudWatch's limit, which is the highest.
const LONG_LABEL_BYTES: usize = 41_000;

/// The server of the target.
pub struct ExtraTarget(Server);

impl ExtraTarget {
    /// Starts the target.
    pub async fn start() -> Self {
        let scrapes = AtomicU64::new(0);

        let server = Server::start(move |_| {
            let count = scrapes.fetch_add(1, Relaxed) + 1;

            let mut response = build_response(200, page(count));
            let content_type = HeaderValue::from_static("text/plain; version=0.0.4");
            response.headers_mut().insert(header::CONTENT_TYPE, content_type);
            response
        });
        Self(server.await)
    }

    /// Returns the components that scrape the target and forward to `export`.
    pub fn configuration(&self, export: &str) -> String {
        let address = self.0.address();
        let (receiver, next) = if export.starts_with("otelcol.") {
            let output = format!("output {{ metrics = [{export}] }}");
            ("otelcol.receiver.prometheus", output)
        } else {
            // The scrape itself drops a sample that is out of order, so two series must collide after it.
            let rule = "rule {\naction = \"labeldrop\"\nregex = \"copy\"\n}";
            ("prometheus.relabel", format!("forward_to = [{export}]\n{rule}"))
        };

        // Every collector gets this text, but only those that scrape the fleet have the variable.
        format!(
            r#"
            discovery.relabel "extra" {{
                targets = [{{"__address__" = "{address}", "__tmp_interval" = sys.env("REFERENCE_INTERVAL")}}]
                rule {{
                    source_labels = ["__tmp_interval"]
                    regex         = ".+"
                    action        = "keep"
                }}
            }}
            prometheus.scrape "extra" {{
                targets         = discovery.relabel.extra.output
                scrape_interval = "5s"
                scrape_timeout  = "5s"
                honor_metadata  = true
                forward_to      = [{receiver}.extra.receiver]
                clustering {{ enabled = true }}
            }}
            {receiver} "extra" {{
                {next}
            }}
            "#
        )
    }
}

fn page(count: u64) -> String {
    let [counter, histogram] = VALID_METRICS;
    let text = "x".repeat(LONG_LABEL_BYTES);
    let newer_ms = now_ms();
    let older_ms = newer_ms - 1;

    format!(
        "# TYPE {counter} counter\n\
         {counter} {count}\n\
         {INVALID_METRIC}{{copy=\"newer\",text=\"{text}\"}} 1 {newer_ms}\n\
         {INVALID_METRIC}{{copy=\"older\",text=\"{text}\"}} 1 {older_ms}\n\
         # TYPE {histogram} histogram\n\
         {histogram}_bucket{{le=\"1\"}} {count}\n\
         {histogram}_bucket{{le=\"+Inf\"}} {count}\n\
         {histogram}_sum {count}\n\
         {histogram}_count {count}\n"
    )
}
