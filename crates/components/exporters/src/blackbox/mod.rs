//! `prometheus.exporter.blackbox`: probes endpoints over HTTP, TCP, ICMP, DNS and gRPC.
//!
//! Modules, metrics and labels match `blackbox_exporter` 0.24, which Alloy 1.18 embeds
//! (<https://github.com/prometheus/blackbox_exporter>).

mod arguments;
mod certificate;
mod config;
mod dns;
mod dns_fields;
mod grpc;
mod help;
mod http;
#[cfg_attr(not(target_os = "linux"), path = "icmp_stub.rs")]
mod icmp;
mod resolver;
mod tcp;

use std::borrow::Cow;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::time::{Duration, Instant};

pub use arguments::Arguments;

use component::exporter::{Exporter, Families, Kind, Scrape, Selection};
use component::{BuildError, ClassifiedError, Setup, Target};
use config::{Config, Prober};
use parking_lot::Mutex;

/// The maximum number of tracked failing targets. Their names come from request parameters.
const MAX_TRACKED_FAILURES: usize = 10_000;
/// The module for targets that specify none.
const DEFAULT_MODULE: &str = "http_2xx";

/// The `prometheus.exporter.blackbox` component.
pub struct Blackbox {
    arguments: Arguments,
    config: Config,
    /// The probes that the configuration lists.
    listed: HashSet<ProbeParameters>,
    /// The last error by module and target, so that each failure is logged once.
    last_errors: Mutex<HashMap<(String, String), String>>,
}

/// The URL parameters that determine where a probe goes, and with which credentials.
#[derive(PartialEq, Eq, Hash)]
struct ProbeParameters {
    target: String,
    module: String,
    hostname: String,
}

impl ProbeParameters {
    fn read<'a>(parameter: impl Fn(&str) -> Option<&'a str>) -> Self {
        Self {
            target: parameter("target").unwrap_or_default().to_owned(),
            module: parameter("module").filter(|name| !name.is_empty()).unwrap_or(DEFAULT_MODULE).to_owned(),
            hostname: parameter("hostname").unwrap_or_default().to_owned(),
        }
    }
}

impl Exporter for Blackbox {
    const NAME: &'static str = "prometheus.exporter.blackbox";
    type Arguments = Arguments;

    fn new(arguments: &Arguments, _: &Setup) -> Result<Self, BuildError> {
        let config = arguments.load_modules()?;
        let targets = arguments.scrape_targets(&Target::default());
        let listed = targets
            .iter()
            .map(|target| ProbeParameters::read(|name| target.0.get(&format!("__param_{name}"))))
            .collect();
        Ok(Self { arguments: arguments.clone(), config, listed, last_errors: Mutex::default() })
    }

    fn selection(&self, scrape: &Scrape) -> Selection {
        let is_listed = self.listed.contains(&ProbeParameters::read(|name| scrape.parameter(name)));
        Selection::new(is_listed || self.arguments.allow_any_target, !self.listed.is_empty())
    }

    fn targets(&self, base: Target) -> Vec<Target> {
        self.arguments.scrape_targets(&base)
    }

    fn degradation(&self) -> Option<String> {
        let modules = self.listed.iter().map(|probe| probe.module.as_str());
        let unknown: BTreeSet<&str> =
            modules.filter(|name| !self.config.modules.contains_key(*name)).collect();
        let unknown: Vec<&str> = unknown.into_iter().collect();
        (!unknown.is_empty()).then(|| {
            format!("targets reference modules that are not defined in config: {}", unknown.join(", "))
        })
    }

    async fn collect(&self, scrape: &Scrape, out: &mut Families) -> Result<(), ClassifiedError> {
        let parameter = |name| scrape.parameter(name);
        let name = parameter("module").unwrap_or(DEFAULT_MODULE);
        let module = self.config.modules.get(name).ok_or_else(|| format!("unknown module {name:?}"))?;
        if module.prober == Prober::Http
            && let (Some(hostname), Some(host)) = (parameter("hostname"), module.http.host_header())
            && hostname != host
        {
            return Err(
                format!("parameter `hostname` conflicts with the Host header of module {name}").into()
            );
        }
        let target = parameter("target").ok_or("missing parameter `target`")?;
        let start = Instant::now();
        let mut deadline = probe_deadline(scrape, self.arguments.probe_timeout_offset).unwrap_or(start);
        if !module.timeout.is_zero() {
            deadline = deadline.min(start + module.timeout);
        }
        let probe = Probe { target, hostname: parameter("hostname"), deadline: deadline.into() };
        let result = match module.prober {
            Prober::Http => http::run(&probe, &module.http, out).await,
            Prober::Tcp => tcp::run(&probe, &module.tcp, out).await,
            Prober::Icmp => icmp::run(&probe, &module.icmp, out).await,
            Prober::Dns => dns::run(&probe, &module.dns, out).await,
            Prober::Grpc => grpc::run(&probe, &module.grpc, out).await,
        };
        let success = f64::from(u8::from(result.is_ok()));
        out.gauge("probe_success", "Whether the probe succeeded.").add_unlabeled(success);
        out.gauge("probe_duration_seconds", "Duration of the probe in seconds.")
            .add_unlabeled(start.elapsed().as_secs_f64());
        self.log_result(name, target, result.err());
        Ok(())
    }
}

impl Blackbox {
    fn log_result(&self, module: &str, target: &str, error: Option<String>) {
        let key = (module.to_owned(), target.to_owned());
        let mut last_errors = self.last_errors.lock();
        if last_errors.len() >= MAX_TRACKED_FAILURES {
            last_errors.clear(); // Ongoing failures are logged once more.
        }
        let previous = match &error {
            Some(cause) => last_errors.insert(key, cause.clone()),
            None => last_errors.remove(&key),
        };
        match (error, previous) {
            (Some(cause), previous) if previous.as_ref() != Some(&cause) => {
                tracing::warn!(module, target, %cause, "probe failed");
            }
            (None, Some(_)) => tracing::info!(module, target, "probe recovered"),
            _ => {}
        }
    }
}

/// Returns the time `offset` before the scraper stops waiting.
fn probe_deadline(scrape: &Scrape, offset: Duration) -> Option<Instant> {
    // The scrape deadline already reserves up to half a second for the response.
    let extended = scrape.deadline + scrape.response_margin.saturating_sub(offset);
    extended.checked_sub(offset.saturating_sub(Duration::from_millis(500)))
}

/// The parameters of one probe.
struct Probe<'a> {
    target: &'a str,
    /// The hostname to present to the target, if it differs from the address.
    hostname: Option<&'a str>,
    deadline: tokio::time::Instant,
}

impl Probe<'_> {
    /// Runs `work` until the probe's deadline.
    async fn with_deadline<T>(&self, work: impl Future<Output = Result<T, String>>) -> Result<T, String> {
        let result = tokio::time::timeout_at(self.deadline, work).await;
        result.unwrap_or_else(|_| Err("probe timed out".to_owned()))
    }
}

/// Decodes text for pattern matching. As in Go, each invalid byte is one replacement character.
fn decode_text(bytes: &[u8]) -> Cow<'_, str> {
    if let Ok(text) = std::str::from_utf8(bytes) {
        return Cow::Borrowed(text);
    }
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().map(|_| char::REPLACEMENT_CHARACTER));
    }
    Cow::Owned(text)
}

/// Adds a gauge sample, creating its family if needed.
fn gauge(out: &mut Families, name: &'static str, labels: &[(&'static str, &str)], value: f64) {
    out.get_or_create(name, help::text(name), Kind::Gauge).add(labels, value);
}

#[cfg(test)]
mod tests;
