//! Logs once that data is being delivered, with the number of targets and the destinations.

use std::collections::BTreeSet;
use std::time::Duration;

use runtime::Controller;
use scrape::TargetRegistry;

/// The initial polling interval, and the number of polls before it slows down. A destination that has been
/// unavailable for minutes may stay so for days.
const FAST_POLL_INTERVAL: Duration = Duration::from_secs(1);
const FAST_POLL_COUNT: u32 = 300;
const SLOW_POLL_INTERVAL: Duration = Duration::from_secs(15);

/// Waits for the first delivery and logs it.
pub async fn log_first_delivery(controller: Controller, targets: TargetRegistry) {
    for attempt in 0u32.. {
        let mut endpoints = controller.endpoints();
        endpoints.retain(|(_, report)| report.delivered > 0);
        let has_samples = endpoints.iter().any(|(_, report)| report.items == self_metrics::items::SAMPLES);
        let receivers: BTreeSet<String> =
            endpoints.iter().filter_map(|(_, report)| host_and_port(&report.url)).collect();
        if !receivers.is_empty() {
            let targets = if has_samples { targets.counts().0 } else { 0 };
            return tracing::info!("{}", describe(targets, &receivers));
        }
        let interval = if attempt < FAST_POLL_COUNT { FAST_POLL_INTERVAL } else { SLOW_POLL_INTERVAL };
        tokio::time::sleep(interval).await;
    }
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

    #[test]
    fn lists_destinations_without_secrets() {
        let urls = [
            "http://127.0.0.1:9090/api/v1/write",
            "https://user:hunter2@mimir.example/push",
            "http://user:hunter2@bad host/",
        ];
        let receivers = urls.into_iter().filter_map(host_and_port).collect();

        assert_eq!(
            describe(1, &receivers),
            "scraping 1 target, sending to 127.0.0.1:9090, mimir.example:443"
        );
        assert_eq!(describe(0, &["a:1".to_owned()].into()), "sending to a:1");
    }
}
