//! `prometheus.exporter.apache`: metrics from the status page of the Apache HTTP Server.
//!
//! Metric names and labels match `apache_exporter` 0.11, which Alloy 1.18 embeds
//! (<https://github.com/Lusitaniae/apache_exporter>).

use std::collections::BTreeMap;

use component::exporter::{Exporter, Families, Kind, Scrape};
use component::{BuildError, ClassifiedError, Setup};
use http::{Request, header};
use net::{Client, ClientOptions, FetchError, HttpClientConfig, HttpUrl, TlsConfig};
use parking_lot::Mutex;
use syntax::Block;

/// Exposes the metrics of an Apache HTTP Server as a scrape target. The server needs `mod_status` with
/// `ExtendedStatus On`.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// URL of the status page. It must include `?auto`, which selects the machine-readable format.
    #[syntax(default = "http://localhost/server-status?auto")]
    pub scrape_uri: String,
    /// Value of the `Host` header, to select a virtual host other than the one in `scrape_uri`.
    pub host_override: String,
    /// Disables validation of the server certificate.
    pub insecure: bool,
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        self.url().map(drop)
    }

    fn url(&self) -> Result<HttpUrl, String> {
        self.scrape_uri.parse().map_err(|error| format!("scrape_uri {error}"))
    }
}

/// The `prometheus.exporter.apache` component.
pub struct Apache {
    arguments: Arguments,
    url: HttpUrl,
    client: Client,
    failures: Mutex<f64>,
}

impl Exporter for Apache {
    const NAME: &'static str = "prometheus.exporter.apache";
    type Arguments = Arguments;

    fn new(arguments: &Arguments, _: &Setup) -> Result<Self, BuildError> {
        let tls_config = TlsConfig { insecure_skip_verify: arguments.insecure, ..TlsConfig::default() };
        let config = HttpClientConfig { tls_config, ..HttpClientConfig::default() };
        let client = Client::new(&config, ClientOptions::default()).map_err(net::classified)?;
        let url = arguments.url().map_err(BuildError::new)?;
        Ok(Self { arguments: arguments.clone(), url, client, failures: Mutex::default() })
    }

    fn instance(&self, _: &Setup) -> String {
        crate::url_authority(&self.url)
    }

    async fn collect(&self, scrape: &Scrape, out: &mut Families) -> Result<(), ClassifiedError> {
        let mut request = Request::get(self.url.to_uri().map_err(|error| error.to_string())?);
        if !self.arguments.host_override.is_empty() {
            request = request.header(header::HOST, self.arguments.host_override.as_bytes());
        }
        let request = request.body(Default::default()).map_err(|error| error.to_string())?;
        let response = self.client.fetch(request, crate::time_remaining(scrape)).await;
        // A server that responds with an error status still counts as up.
        let is_up = !matches!(response, Err(FetchError::Failed(_)));
        out.gauge("apache_up", "Whether the Apache server responded.")
            .add_unlabeled(f64::from(u8::from(is_up)));
        match response {
            Ok(response) => {
                let page = String::from_utf8_lossy(&response.body);
                if page.trim_start().starts_with('<') {
                    out.report_error(format!("{} returned HTML; add ?auto to scrape_uri", self.url));
                }
                write_metrics(&page, out);
            }
            Err(error) => {
                out.report_error(net::classified(error).context("failed to read the Apache status page"));
                let mut failures = self.failures.lock();
                *failures += 1.0;
                out.counter("apache_exporter_scrape_failures_total", "Total number of failed scrapes.")
                    .add_unlabeled(*failures);
            }
        }
        component::exporter::build_info("apache_http", out);
        Ok(())
    }
}

type StatusField = (&'static str, &'static str, Kind, Option<(&'static str, &'static str)>);

/// Fields of the status page, each with its metric name, type and optional label.
const STATUS_FIELDS: &[StatusField] = &[
    ("ParentServerConfigGeneration", "generation", Kind::Gauge, Some(("type", "config"))),
    ("ParentServerMPMGeneration", "generation", Kind::Gauge, Some(("type", "mpm"))),
    ("Load1", "load", Kind::Gauge, Some(("interval", "1min"))),
    ("Load5", "load", Kind::Gauge, Some(("interval", "5min"))),
    ("Load15", "load", Kind::Gauge, Some(("interval", "15min"))),
    ("Total Accesses", "accesses_total", Kind::Counter, None),
    ("Total kBytes", "sent_kilobytes_total", Kind::Counter, None),
    ("Total Duration", "duration_ms_total", Kind::Counter, None),
    ("Uptime", "uptime_seconds_total", Kind::Counter, None),
    ("BusyWorkers", "workers", Kind::Gauge, Some(("state", "busy"))),
    ("IdleWorkers", "workers", Kind::Gauge, Some(("state", "idle"))),
    ("Processes", "processes", Kind::Gauge, Some(("state", "all"))),
    ("Stopping", "processes", Kind::Gauge, Some(("state", "stopping"))),
    ("ConnsTotal", "connections", Kind::Gauge, Some(("state", "total"))),
    ("ConnsAsyncWriting", "connections", Kind::Gauge, Some(("state", "writing"))),
    ("ConnsAsyncKeepAlive", "connections", Kind::Gauge, Some(("state", "keepalive"))),
    ("ConnsAsyncClosing", "connections", Kind::Gauge, Some(("state", "closing"))),
];

/// The scoreboard characters and their states (<https://httpd.apache.org/docs/2.4/mod/mod_status.html>).
const WORKER_STATES: [(char, &str); 11] = [
    ('_', "idle"),
    ('S', "startup"),
    ('R', "read"),
    ('W', "reply"),
    ('K', "keepalive"),
    ('D', "dns"),
    ('C', "closing"),
    ('L', "logging"),
    ('G', "graceful_stop"),
    ('I', "idle_cleanup"),
    ('.', "open_slot"),
];

fn write_metrics(page: &str, out: &mut Families) {
    let fields: BTreeMap<&str, &str> = page
        .lines()
        .filter_map(|line| line.split_once(':'))
        .map(|(name, value)| (name.trim(), value.trim()))
        .collect();
    let number = |name: &str| fields.get(name)?.parse::<f64>().ok();
    let mut add = |name: &str, kind, labels: &[(&'static str, &str)], value: f64| {
        let help = format!("{} of the server.", name.replace('_', " "));
        out.get_or_create(format!("apache_{name}"), help, kind).add(labels, value);
    };
    for (field, name, kind, label) in STATUS_FIELDS {
        if let Some(value) = number(field) {
            add(name, *kind, &label.map(|label| vec![label]).unwrap_or_default(), value);
        }
    }
    // This metric is exposed even without `ExtendedStatus`.
    add("cpuload", Kind::Gauge, &[], number("CPULoad").unwrap_or_default());
    let cpu_fields =
        [("user", ["CPUUser", "CPUChildrenUser"]), ("system", ["CPUSystem", "CPUChildrenSystem"])];
    if cpu_fields.iter().any(|(_, parts)| parts.iter().any(|part| number(part).is_some())) {
        for (kind, [own, children]) in cpu_fields {
            let seconds = number(own).unwrap_or_default() + number(children).unwrap_or_default();
            add("cpu_time_ms_total", Kind::Counter, &[("type", kind)], 1000.0 * seconds);
        }
    }
    let text = |name| fields.get(name).copied().unwrap_or("UNKNOWN");
    add("info", Kind::Gauge, &[("version", text("ServerVersion")), ("mpm", text("ServerMPM"))], 1.0);
    if let Some(version) = fields.get("ServerVersion").and_then(|text| version(text)) {
        add("version", Kind::Gauge, &[], version);
    }
    if let Some(scoreboard) = fields.get("Scoreboard") {
        let mut counts = BTreeMap::<char, f64>::new();
        for letter in scoreboard.chars() {
            *counts.entry(letter).or_default() += 1.0;
        }
        for (letter, state) in WORKER_STATES {
            add("scoreboard", Kind::Gauge, &[("state", state)], counts.remove(&letter).unwrap_or_default());
        }
        // An unknown state is named after its character.
        for (letter, count) in counts {
            add("scoreboard", Kind::Gauge, &[("state", letter.to_string().as_str())], count);
        }
    }
    write_balancer_metrics(page, &mut add);
}

/// Encodes a version as a number: `Apache/2.4.72 (Debian)` becomes 2.04072.
fn version(text: &str) -> Option<f64> {
    let numbers = text.split_once('/')?.1.split(' ').next()?;
    let mut numbers = numbers.split('.').map(str::parse::<u32>);
    let mut next = || numbers.next()?.ok();
    format!("{}.{:02}{:03}", next()?, next()?, next()?).parse().ok()
}

/// Longer balancer and worker names are truncated, because every sample repeats them.
const MAX_NAME_BYTES: usize = 1024;

/// Parses the proxy balancer lines: `ProxyBalancer[0]Name: balancer://a`, then for each worker
/// `ProxyBalancer[0]Worker[0]Name: https://b:1`, `…Status: Init Ok` and so on.
fn write_balancer_metrics(page: &str, add: &mut impl FnMut(&str, Kind, &[(&'static str, &str)], f64)) {
    let (mut balancer, mut worker) = ("UNKNOWN", "UNKNOWN");
    for line in page.lines().filter_map(|line| line.strip_prefix("ProxyBalancer[")) {
        let Some((name, value)) = line.split_once(':') else { continue };
        let (value, is_worker) = (value.trim(), name.contains("]Worker["));
        let labels = [("balancer", balancer), ("worker", worker)];
        let number = value.trim_end_matches(['k', 'K']).parse().ok();
        let truncated = &value[..value.floor_char_boundary(MAX_NAME_BYTES)];
        match (name.rsplit(']').next(), number) {
            (Some("Name"), _) if is_worker => worker = truncated,
            (Some("Name"), _) => balancer = truncated,
            (Some("Status"), _) => {
                add("proxy_balancer_status", Kind::Gauge, &[labels[0], labels[1], ("status", value)], 1.0);
            }
            (Some("Elected"), Some(number)) => {
                add("proxy_balancer_accesses_total", Kind::Counter, &labels, number);
            }
            (Some("Busy"), Some(number)) => add("proxy_balancer_busy", Kind::Gauge, &labels, number),
            (Some("Sent"), Some(number)) => {
                add("proxy_balancer_request_kbytes_total", Kind::Counter, &labels, number);
            }
            (Some("Rcvd"), Some(number)) => {
                add("proxy_balancer_response_kbytes_total", Kind::Counter, &labels, number);
            }
            _ => {}
        }
    }
}

/// Converts a status page, for fuzzing.
#[doc(hidden)]
pub fn fuzz(page: &str) {
    write_metrics(page, &mut Families::default());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_page_is_converted_to_metrics() {
        let page = "ServerVersion: Apache/2.4.72 (Debian)\nServerMPM: event\nTotal Accesses: 3\nCPUUser: .5\n\
            CPUChildrenUser: .25\nScoreboard: __W.\nProxyBalancer[0]Name: balancer://a\n\
            ProxyBalancer[0]Worker[0]Name: https://b:1\nProxyBalancer[0]Worker[0]Status: Init Ok\n\
            ProxyBalancer[0]Worker[0]Sent: 12K\n";
        let mut out = Families::default();
        write_metrics(page, &mut out);
        let text = component::exporter::text(&out.0);
        for line in [
            "apache_version 2.04072",
            "apache_accesses_total 3",
            "apache_cpu_time_ms_total{type=\"user\"} 750",
            "apache_scoreboard{state=\"idle\"} 2",
            "apache_scoreboard{state=\"dns\"} 0",
            "apache_proxy_balancer_status{balancer=\"balancer://a\",worker=\"https://b:1\",status=\"Init Ok\"} 1",
            "apache_proxy_balancer_request_kbytes_total{balancer=\"balancer://a\",worker=\"https://b:1\"} 12",
        ] {
            assert!(text.lines().any(|actual| actual == line), "{line} is not in\n{text}");
        }
    }

    #[test]
    fn long_balancer_name_is_truncated() {
        let page = format!("ProxyBalancer[0]Name: {}\nProxyBalancer[0]Worker[0]Busy: 1", "é".repeat(10_000));
        let mut lengths = Vec::new();
        write_balancer_metrics(&page, &mut |_: &str, _: Kind, labels: &[(&'static str, &str)], _: f64| {
            lengths.push(labels[0].1.len());
        });
        assert_eq!(lengths, [MAX_NAME_BYTES]);
    }
}
