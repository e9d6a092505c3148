//! Logs once that data is being delivered, with the number of targets and the destinations.

use std::collections::BTreeSet;
use std::time::Duration;

use prometheus::proto::MetricFamily;
use runtime::Controller;
use scrape::TargetRegistry;

/// The metrics that become positive after an endpoint's first successful delivery, each with the label that
/// identifies the destination.
const DELIVERY_METRICS: [(&str, &str); 5] = [
    ("prometheus_remote_storage_queue_highest_sent_timestamp_seconds", "url"),
    ("loki_write_sent_entries_total", "host"),
    ("otelcol_exporter_sent_spans_total", "url"),
    ("otelcol_exporter_sent_metric_points_total", "url"),
    ("otelcol_exporter_sent_log_records_total", "url"),
];
/// The initial polling interval, and the number of polls before it slows down. A destination that has been
/// unavailable for minutes may stay so for days.
const FAST_POLL_INTERVAL: Duration = Duration::from_secs(1);
const FAST_POLL_COUNT: u32 = 300;
const SLOW_POLL_INTERVAL: Duration = Duration::from_secs(15);

/// Waits for the first delivery and logs it.
pub async fn log_first_delivery(controller: Controller, targets: TargetRegistry) {
    for attempt in 0u32.. {
        let (receivers, has_samples) = receivers(&controller.gather_receivers());
        if !receivers.is_empty() {
            let targets = if has_samples { targets.counts().0 } else { 0 };
            return tracing::info!("{}", describe(targets, &receivers));
        }
        let interval = if attempt < FAST_POLL_COUNT { FAST_POLL_INTERVAL } else { SLOW_POLL_INTERVAL };
        tokio::time::sleep(interval).await;
    }
}

/// Returns the host and port of each destination with a successful delivery, and whether any received
/// samples.
fn receivers(families: &[MetricFamily]) -> (BTreeSet<String>, bool) {
    let (mut receivers, mut has_samples) = (BTreeSet::new(), false);
    for (name, label) in DELIVERY_METRICS {
        let metrics =
            families.iter().filter(|family| family.name() == name).flat_map(MetricFamily::get_metric);
        let delivered =
            metrics.filter(|metric| metric.get_gauge().get_value() + metric.get_counter().get_value() > 0.0);
        let labels =
            delivered.filter_map(|metric| metric.get_label().iter().find(|pair| pair.name() == label));
        let before = receivers.len();
        receivers.extend(labels.filter_map(|label| host_and_port(label.value())));
        has_samples |= name == DELIVERY_METRICS[0].0 && receivers.len() > before;
    }
    (receivers, has_samples)
}

/// Extracts the host and port from a URL or a bare host. Returns `None` for other text, which may contain a
/// password.
fn host_and_port(text: &str) -> Option<String> {
    let url = url::Url::parse(text).ok().filter(url::Url::has_host);
    let Some(url) = url else { return (!text.contains(['/', '@'])).then(|| text.to_owned()) };
    let port = url.port_or_known_default()?;
    Some(format!("{}:{port}", url.host_str()?))
}

fn describe(targets: usize, receivers: &BTreeSet<String>) -> String {
    let receivers = receivers.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
    match targets {
        0 => format!("sending to {receivers}"),
        1 => format!("scraping 1 target, sending to {receivers}"),
        count => format!("scraping {count} targets, sending to {receivers}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use prometheus::core::Collector as _;
    use prometheus::{GaugeVec, Opts};

    #[test]
    fn lists_destinations_after_first_delivery_without_secrets() {
        let gauge = GaugeVec::new(Opts::new(DELIVERY_METRICS[0].0, "…"), &["remote_name", "url"]).unwrap();
        gauge.with_label_values(&["a", "http://127.0.0.1:9090/api/v1/write"]).set(1.7e9);
        gauge.with_label_values(&["b", "https://user:hunter2@mimir.example/push"]).set(1.7e9);
        gauge.with_label_values(&["c", "http://silent:9090/"]).set(0.0);
        gauge.with_label_values(&["d", "http://user:hunter2@bad host/"]).set(1.7e9);
        let (receivers, has_samples) = receivers(&gauge.collect());
        assert!(has_samples);
        let lines = prometheus::IntCounterVec::new(Opts::new(DELIVERY_METRICS[1].0, "…"), &["host"]).unwrap();
        lines.with_label_values(&["loki:3100"]).inc();
        lines.with_label_values(&["silent:3100"]).inc_by(0);
        assert_eq!(super::receivers(&lines.collect()), (["loki:3100".to_owned()].into(), false));
        assert_eq!(
            describe(1, &receivers),
            "scraping 1 target, sending to 127.0.0.1:9090, mimir.example:443"
        );
        assert_eq!(describe(0, &["a:1".to_owned()].into()), "sending to a:1");
    }
}
