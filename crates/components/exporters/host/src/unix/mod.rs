//! `prometheus.exporter.unix`: machine metrics that are compatible with node_exporter.

mod absence;
mod arguments;
mod collectors;
mod dbus;
mod filter;
mod fuzzing;
mod host;
mod key_value;
mod netlink;

pub use host::{names, number};

#[doc(hidden)]
pub use self::{dbus::fuzz as fuzz_dbus, fuzzing::fuzz_procfs, netlink::fuzz as fuzz_netlink};

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use absence::AbsenceCache;
use arguments::Arguments;
use collectors::{COLLECTORS, CollectFn, UNIMPLEMENTED};
use component::exporter::{Exporter, Families, Page, Scrape};
use component::{BuildError, ClassifiedError, Setup};
use host::Host;
use parking_lot::Mutex;

/// The `prometheus.exporter.unix` component.
pub struct Unix {
    id: Box<str>,
    machine: Arc<Mutex<Machine>>,
    names: Vec<&'static str>,
    unavailable_collectors: Vec<String>,
}

struct Machine {
    host: Host,
    collectors: Vec<Collector>,
    /// The size of the previous scrape's output, used to preallocate the next.
    last_output_len: usize,
    /// The number of completed scrapes, if `include_exporter_metrics` is set.
    scrapes: Option<u64>,
}

struct Collector {
    name: &'static str,
    collect: CollectFn,
    is_default: bool,
    absence: AbsenceCache,
    was_ok: bool,
    /// The last logged error, so that each failure is logged once.
    last_error: String,
}

impl Exporter for Unix {
    const NAME: &'static str = "prometheus.exporter.unix";
    type Arguments = Arguments;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let Arguments { procfs_path, sysfs_path, rootfs_path, udev_data_path, .. } = arguments;
        let host = Host::new(procfs_path, sysfs_path, rootfs_path, udev_data_path);
        let mut collectors = Vec::new();
        for (name, is_default, new) in COLLECTORS {
            if is_enabled(arguments, name, *is_default) {
                let collect = new(arguments).map_err(BuildError::new)?;
                let (absence, last_error) = (AbsenceCache::for_collector(name, &host), String::new());
                collectors.push(Collector {
                    name,
                    collect,
                    is_default: *is_default,
                    absence,
                    was_ok: false,
                    last_error,
                });
            }
        }
        let names = collectors.iter().map(|collector| collector.name).collect();
        let requested = arguments.enable_collectors.iter().chain(&arguments.set_collectors);
        // Disabling an unimplemented collector is harmless, but an unknown name is reported as a likely typo.
        let disabled = arguments.disable_collectors.iter().filter(|name| !UNIMPLEMENTED.contains(&&***name));
        let is_unknown = |name: &&String| !COLLECTORS.iter().any(|(key, ..)| key == name);
        let unavailable_collectors = requested.chain(disabled).filter(is_unknown).cloned().collect();
        let scrapes = arguments.include_exporter_metrics.then_some(0);
        Ok(Self {
            id: setup.id().into(),
            machine: Arc::new(Mutex::new(Machine { host, collectors, last_output_len: 0, scrapes })),
            names,
            unavailable_collectors,
        })
    }

    fn instance(&self, _: &Setup) -> String {
        component::exporter::hostname()
    }

    fn degradation(&self) -> Option<String> {
        let (unavailable_collectors, unknown): (Vec<_>, Vec<_>) = self
            .unavailable_collectors
            .iter()
            .map(|name| &**name)
            .partition(|name| UNIMPLEMENTED.contains(name));
        let unavailable_collectors = (!unavailable_collectors.is_empty()).then(|| {
            let remedy = "run node_exporter with only these collectors and scrape it";
            format!("not supported yet: {} ({remedy})", unavailable_collectors.join(", "))
        });
        let unknown = (!unknown.is_empty()).then(|| format!("unknown collectors: {}", unknown.join(", ")));
        let problems: Vec<String> = unavailable_collectors.into_iter().chain(unknown).collect();
        (!problems.is_empty())
            .then(|| format!("{}; the other collectors are unaffected", problems.join("; ")))
    }

    async fn collect(&self, scrape: &Scrape, out: &mut Families) -> Result<(), ClassifiedError> {
        let deadline = scrape.deadline;
        let machine = self.machine.clone();
        // The lock serialises concurrent scrapes.
        let span = tracing::error_span!("component", component_id = &*self.id);
        let task = attribution::spawn_blocking(move || {
            let _entered = span.enter();
            machine.try_lock_until(deadline).map(|mut machine| machine.collect(deadline))
        });
        let families = match tokio::time::timeout_at(deadline.into(), task).await {
            Ok(Ok(Some(families))) => families,
            Ok(Err(error)) => return Err(error.to_string().into()),
            Ok(Ok(None)) | Err(_) => {
                let family = out.gauge(SUCCESS.0, SUCCESS.1);
                self.names.iter().for_each(|name| family.add(&[("collector", name)], 0.0));
                return Ok(());
            }
        };
        *out = families;
        Ok(())
    }
}

const SUCCESS: (&str, &str) = ("node_scrape_collector_success", "Whether the collector succeeded.");

/// Returns a warning for each requested collector that is not implemented, and for each unknown name.
fn collector_warnings(arguments: &Arguments) -> Vec<(&'static str, String)> {
    let mut warnings = Vec::new();
    for (argument, names, is_requested) in [
        ("enable_collectors", &arguments.enable_collectors, true),
        ("set_collectors", &arguments.set_collectors, true),
        ("disable_collectors", &arguments.disable_collectors, false),
    ] {
        for name in names.iter().filter(|name| !COLLECTORS.iter().any(|(key, ..)| key == name)) {
            if !UNIMPLEMENTED.contains(&name.as_str()) {
                warnings.push((argument, format!("unknown collector {name:?}; correct or remove the name")));
            } else if is_requested {
                let remedy = "run node_exporter with this collector and scrape it";
                warnings.push((argument, format!("collector {name:?} is not supported; {remedy}")));
            }
        }
    }
    warnings
}

/// Returns whether a collector runs. As in Alloy, `enable_collectors` overrides `disable_collectors`.
fn is_enabled(arguments: &Arguments, name: &str, is_default: bool) -> bool {
    let has = |names: &[String]| names.iter().any(|candidate| candidate == name);
    let set = &arguments.set_collectors;
    let is_selected = if set.is_empty() { is_default } else { has(set) };
    has(&arguments.enable_collectors) || is_selected && !has(&arguments.disable_collectors)
}

/// Writes the metrics of `include_exporter_metrics`. Scrapes run one at a time, and a failed collector does
/// not fail the scrape.
fn handler_metrics(scrapes: u64, page: &mut Page) {
    page.gauge("promhttp_metric_handler_requests_in_flight", "Number of scrapes in progress.")
        .add_unlabeled(1.0);
    let family =
        page.counter("promhttp_metric_handler_requests_total", "Number of scrapes by HTTP status code.");
    for (code, count) in [("200", scrapes), ("500", 0), ("503", 0)] {
        family.add(&[("code", code)], count as f64);
    }
}

impl Machine {
    fn collect(&mut self, deadline: Instant) -> Families {
        let mut out = Families::default();
        component::exporter::build_info("node_exporter", &mut out);
        let mut page = Page::with_capacity(self.last_output_len + self.last_output_len / 16);
        let mut results = Vec::with_capacity(self.collectors.len());
        self.host.begin_scrape(deadline);
        for collector in &mut self.collectors {
            if collector.absence.is_still_absent(&self.host) {
                results.push((collector.name, Duration::ZERO, collector.was_ok));
                continue;
            }
            let (start, checkpoint) = (Instant::now(), page.mark());
            let result = (collector.collect)(&mut self.host, &mut page);
            collector.was_ok = result.is_ok();
            results.push((collector.name, start.elapsed(), collector.was_ok));
            match result {
                Ok(()) => collector.last_error.clear(),
                Err(error) => {
                    page.roll_back_to(checkpoint);
                    collector.report_failure(&error, &mut out);
                }
            }
        }
        let family = page.gauge(
            "node_scrape_collector_duration_seconds",
            "Duration of the collector's scrape in seconds.",
        );
        results
            .iter()
            .for_each(|(name, elapsed, _)| family.add(&[("collector", name)], elapsed.as_secs_f64()));
        let family = page.gauge(SUCCESS.0, SUCCESS.1);
        results
            .iter()
            .for_each(|(name, _, is_ok)| family.add(&[("collector", name)], f64::from(u8::from(*is_ok))));
        if let Some(scrapes) = &mut self.scrapes {
            handler_metrics(*scrapes, &mut page);
            *scrapes += 1;
        }
        let family = page.counter(
            "promhttp_metric_handler_errors_total",
            "Always 0: errors are reported by node_scrape_collector_success.",
        );
        for cause in ["encoding", "gathering"] {
            family.add(&[("cause", cause)], 0.0);
        }
        let text = page.finish();
        self.last_output_len = text.len();
        out.set_text(text);
        out
    }
}

impl Collector {
    fn report_failure(&mut self, error: &io::Error, out: &mut Families) {
        if !self.is_default {
            // The collector was enabled explicitly, so report the failure.
            out.report_error(net::classify(error).error(format!("collector {} failed: {error}", self.name)));
        } else if error.kind() == io::ErrorKind::NotFound {
            // Most machines lack the files of some default collectors.
            tracing::debug!(collector = self.name, %error, "collector has no data");
        } else if self.last_error != error.to_string() {
            tracing::warn!(collector = self.name, %error, "collector failed");
            self.last_error = error.to_string();
        }
    }
}

#[cfg(test)]
mod tests;
