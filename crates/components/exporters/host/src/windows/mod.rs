//! `prometheus.exporter.windows`: runs the collectors of the `windows_host` crate for each scrape.

mod arguments;
mod selection;
#[cfg(test)]
mod tests;
mod unsupported_blocks;

use std::sync::Arc;
use std::time::{Duration, Instant};

use arguments::Arguments;
use component::exporter::{Exporter, Families, Kind, Scrape};
use component::{BuildError, ClassifiedError, Setup};
use futures_util::future::join_all;
use tokio::sync::Mutex;
use windows_host::{Collector, Host, MetricKind, Report};

const OTHER_PLATFORM: &str = "this exporter works only on Windows, and scrapes of its target fail here; \
    use prometheus.exporter.unix on Linux";

/// The `prometheus.exporter.windows` component.
pub struct Windows {
    /// The enabled collectors, or `None` on other platforms.
    collectors: Option<Vec<EnabledCollector>>,
    /// The settings that cannot be honored.
    problems: Vec<String>,
}

struct EnabledCollector {
    name: String,
    /// `None` if the collector cannot run.
    reader: Option<Arc<Mutex<Reader>>>,
}

/// A collector with a host of its own, so that a blocked system call delays no other collector.
struct Reader {
    collector: Box<dyn Collector>,
    host: Box<dyn Host>,
}

#[derive(Clone, Copy, PartialEq)]
enum Status {
    Succeeded,
    Failed,
    TimedOut,
}

/// The result of one collector in one scrape.
struct Collection<'a> {
    name: &'a str,
    status: Status,
    duration: Duration,
    report: Report,
}

impl Windows {
    /// Creates the exporter. `open_host` returns `None` on other platforms.
    fn with_host(arguments: &Arguments, open_host: impl Fn() -> Option<Box<dyn Host>>) -> Self {
        if open_host().is_none() {
            return Self { collectors: None, problems: vec![OTHER_PLATFORM.to_owned()] };
        }

        let collectors = selection::enabled(arguments).map(|name| {
            let parts = selection::build(name, arguments).zip(open_host());
            let reader = parts.map(|(collector, host)| Arc::new(Mutex::new(Reader { collector, host })));
            EnabledCollector { name: name.to_owned(), reader }
        });
        Self { collectors: Some(collectors.collect()), problems: selection::problems(arguments) }
    }
}

impl Exporter for Windows {
    const NAME: &'static str = "prometheus.exporter.windows";
    type Arguments = Arguments;

    fn new(arguments: &Arguments, _: &Setup) -> Result<Self, BuildError> {
        Ok(Self::with_host(arguments, windows_host::local))
    }

    fn instance(&self, _: &Setup) -> String {
        component::exporter::hostname()
    }

    fn degradation(&self) -> Option<String> {
        (!self.problems.is_empty()).then(|| self.problems.join("; "))
    }

    async fn collect(&self, scrape: &Scrape, families: &mut Families) -> Result<(), ClassifiedError> {
        let collectors = self.collectors.as_ref().ok_or(OTHER_PLATFORM)?;

        let start = Instant::now();
        let collections = join_all(collectors.iter().map(|collector| collector.run(scrape.deadline))).await;

        for collection in &collections {
            write_report(collection, families);
        }
        write_statuses(&collections, families);
        families
            .gauge("windows_exporter_scrape_duration_seconds", "Duration of the whole scrape in seconds.")
            .add_unlabeled(start.elapsed().as_secs_f64());
        component::exporter::build_info("windows_exporter", families);
        Ok(())
    }
}

impl EnabledCollector {
    async fn run(&self, deadline: Instant) -> Collection<'_> {
        let start = Instant::now();

        let (status, report) = match &self.reader {
            None => (Status::Failed, Report::default()),
            Some(reader) => match tokio::time::timeout_at(deadline.into(), read(reader.clone())).await {
                Ok(report) if report.errors.is_empty() => (Status::Succeeded, report),
                Ok(report) => (Status::Failed, report),
                Err(_) => (Status::TimedOut, failure("no result before the deadline; raise scrape_timeout")),
            },
        };
        Collection { name: &self.name, status, duration: start.elapsed(), report }
    }
}

async fn read(reader: Arc<Mutex<Reader>>) -> Report {
    // Locking before spawning limits a collector that hangs to one thread, however often it is scraped.
    let mut reader = reader.lock_owned().await;

    let task = attribution::spawn_blocking(move || {
        let Reader { collector, host } = &mut *reader;
        let mut report = Report::default();
        collector.collect(&mut **host, &mut report);
        report
    });
    task.await.unwrap_or_else(|error| failure(&error.to_string()))
}

fn failure(message: &str) -> Report {
    Report { errors: vec![message.to_owned()], ..Report::default() }
}

fn write_report(collection: &Collection<'_>, families: &mut Families) {
    for (metric, series) in &collection.report.metrics {
        let kind = match metric.kind {
            MetricKind::Counter => Kind::Counter,
            MetricKind::Gauge => Kind::Gauge,
        };
        let family = families.family(metric.name, metric.help, kind);

        for (labels, value) in series {
            let labels: Vec<_> = labels.iter().map(|(name, value)| (*name, value.as_str())).collect();
            family.add(&labels, *value);
        }
    }

    for error in &collection.report.errors {
        families.report_error(format!("collector {} failed: {error}", collection.name));
    }
}

fn write_statuses(collections: &[Collection<'_>], families: &mut Families) {
    for collection in collections {
        let gauges = [
            (
                "windows_exporter_collector_duration_seconds",
                "Duration of the collector in seconds.",
                collection.duration.as_secs_f64(),
            ),
            (
                "windows_exporter_collector_success",
                "Whether the collector succeeded.",
                f64::from(collection.status == Status::Succeeded),
            ),
            (
                "windows_exporter_collector_timeout",
                "Whether the collector timed out.",
                f64::from(collection.status == Status::TimedOut),
            ),
        ];
        for (name, help, value) in gauges {
            families.get_or_create(name, help, Kind::Gauge).add(&[("collector", collection.name)], value);
        }
    }
}
