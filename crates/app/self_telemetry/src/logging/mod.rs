//! The collector's own log on stderr. The `logging` block sets the level and format, and the level can be
//! overridden at run time. Lines logged before the block is read are buffered, so that they use its format.

mod file;
mod forwarder;
mod line;
mod recent;
pub mod stderr;

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use runtime::{LogFormat, LogLevel, LoggingConfig};
use tokio::time::Instant;
use tracing::span::{Attributes, Id};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt as _};
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{Registry, reload};

use crate::spans::{self, Spans};
use forwarder::LogForwarder;
use line::Record;
pub use recent::LogEntry;
use recent::RecentLogs;

/// The workspace crates, to which the log level applies. Other crates log only warnings and errors, because
/// their routine messages do not help an operator.
const WORKSPACE_CRATES: &[&str] = &[
    "adjtimex",
    "admin",
    "aggregate",
    "alloy_positions",
    "attribution",
    "byte_reader",
    "chunk_cache",
    "cluster",
    "collector",
    "compare",
    "component",
    "config_lint",
    "convert",
    "database_components",
    "delivery",
    "diagnosis",
    "discovery_components",
    "docker",
    "drop_report",
    "error_kind",
    "exporter_components",
    "exposition",
    "fs_watch",
    "go_compat",
    "host_exporters",
    "import_components",
    "kafka",
    "key_map",
    "kubernetes",
    "kubernetes_sync",
    "language_server",
    "lifecycle",
    "loadtest",
    "local_components",
    "loki_components",
    "memory",
    "metric_inventory",
    "mimir_components",
    "model",
    "net",
    "node_state",
    "operators",
    "otelcol_components",
    "otlp",
    "ottl",
    "pacing",
    "perf_events",
    "plan",
    "platform",
    "process_kit",
    "profiler",
    "prometheus_components",
    "proto",
    "push_source",
    "pyroscope_components",
    "reassembly",
    "remote_components",
    "remote_write",
    "runtime",
    "sandbox",
    "scrape",
    "self_telemetry",
    "sharding",
    "sink",
    "stages",
    "syntax",
    "syslog",
    "tail",
    "target_groups",
    "transfer",
    "usage",
    "windows_host",
];

/// A crate that warns about every invalid peer message, which would let a peer flood the log. `cluster`
/// reports those messages instead.
const NOISY_CRATE: &str = "chitchat";
/// A crate whose warnings contain raw responses of credential services. `net` reports the same failures
/// without them.
const CREDENTIALS_CRATE: &str = "aws_config";
/// A crate that logs errors while a client closes. `kafka` reports failures with the component's ID.
const KAFKA_CRATE: &str = "rdkafka";

/// How long lines are buffered for the `logging` block, so that a hanging startup still produces output.
const BUFFER_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum number of buffered lines.
const MAX_BUFFERED: usize = 10_000;
/// The number of recent lines kept for support bundles.
const MAX_LATEST_LINES: usize = 2_000;

/// A handle for configuring the log.
#[derive(Clone)]
pub struct Logging {
    filter: reload::Handle<Targets, Registry>,
    output: Arc<LogOutput>,
    level: Arc<Mutex<Levels>>,
}

/// The configured log level and its override.
struct Levels {
    /// The level of the `logging` block.
    configured: Level,
    /// The run-time override, with its expiry if it has one.
    level_override: Option<(Level, Option<Instant>)>,
}

/// A snapshot of the log level.
pub struct LevelStatus {
    /// The effective level.
    pub level: &'static str,
    /// The level of the `logging` block.
    pub configured: &'static str,
    /// The remaining duration of the override, if it expires.
    pub remaining: Option<Duration>,
}

impl Logging {
    /// Installs the global subscriber. Lines are buffered until [`Logging::apply`] or [`Logging::release`],
    /// or until the process panics. `spans` receives the traces.
    pub fn install(spans: Spans) -> Self {
        stderr::start();
        // Buffered lines are filtered when they are written.
        let (filter, handle) = reload::Layer::new(targets(Level::DEBUG));
        let logging = Self::new(handle);
        // This fails only if a subscriber is already installed.
        let log = tracing_subscriber::registry().with(filter).with(OutputLayer(logging.output.clone()));
        let _ = log.with(spans).try_init();
        let buffered = logging.output.clone();
        let default_hook = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            buffered.release(Level::INFO);
            if !stderr::report_panic(panic) {
                default_hook(panic);
            }
        }));
        logging
    }

    /// Creates a handle that is not installed.
    pub fn uninstalled() -> Self {
        Self::new(reload::Layer::new(targets(Level::DEBUG)).1)
    }

    fn new(filter: reload::Handle<Targets, Registry>) -> Self {
        Self {
            filter,
            output: Arc::default(),
            level: Arc::new(Mutex::new(Levels { configured: Level::INFO, level_override: None })),
        }
    }

    /// Applies a `logging` block. A run-time override stays until it expires.
    pub fn apply(&self, config: &LoggingConfig) {
        self.output.json.store(config.format == LogFormat::Json, Ordering::Relaxed);
        self.output.forwarder.set(&config.write_to);
        self.level.lock().configured = match config.level {
            LogLevel::Error => Level::ERROR,
            LogLevel::Warn => Level::WARN,
            LogLevel::Info => Level::INFO,
            LogLevel::Debug => Level::DEBUG,
        };
        self.release();
    }

    /// Writes the buffered lines, even without a `logging` block.
    pub fn release(&self) {
        self.refresh();
        self.output.release(self.level.lock().effective());
    }

    /// Writes the buffered lines after the buffering timeout.
    pub async fn release_after_timeout(self) {
        tokio::time::sleep(BUFFER_TIMEOUT).await;
        if self.output.is_buffering.load(Ordering::Acquire) {
            self.release();
        }
    }

    /// Overrides the level for a duration, or until the next restart. Requires a tokio runtime.
    pub fn set_level(&self, level: Level, duration: Option<Duration>) {
        let end = duration.map(|duration| Instant::now() + duration);
        self.level.lock().level_override = Some((level, end));
        self.refresh();
        if let Some(end) = end {
            let this = self.clone();
            tokio::spawn(async move {
                tokio::time::sleep_until(end).await;
                // Skip this if another override has replaced this one.
                let expired =
                    this.level.lock().level_override.take_if(|(_, expiry)| *expiry == Some(end)).is_some();
                if expired {
                    this.refresh();
                    tracing::info!("log level reset to the configured level");
                }
            });
        }
    }

    /// Removes the run-time override.
    pub fn reset_level(&self) {
        self.level.lock().level_override = None;
        self.refresh();
    }

    /// Registers the counters of dropped lines.
    ///
    /// # Errors
    /// A counter is already registered.
    pub fn register(&self, registry: &prometheus::Registry) -> Result<(), prometheus::Error> {
        stderr::register(registry)?;
        self.output.forwarder.register(registry)
    }

    /// Forwards lines to the `write_to` receivers. Never returns.
    pub async fn forward(self) {
        self.output.forwarder.run().await;
    }

    /// Forwards the queued lines now.
    pub fn flush_forwarded(&self) {
        self.output.forwarder.flush();
    }

    /// The last lines, the newest last.
    pub fn latest(&self) -> Vec<String> {
        self.output.latest.lock().iter().cloned().collect()
    }

    /// Returns a component's recent lines, newest first.
    pub fn component_entries(&self, id: &str) -> Vec<LogEntry> {
        self.output.recent.for_component(id)
    }

    /// Returns the current level.
    pub fn level(&self) -> LevelStatus {
        let levels = self.level.lock();
        let remaining = levels
            .level_override
            .and_then(|(_, end)| end)
            .map(|end| end.saturating_duration_since(Instant::now()));
        LevelStatus {
            level: line::level_name(levels.effective()),
            configured: line::level_name(levels.configured),
            remaining,
        }
    }

    fn refresh(&self) {
        let level = self.level.lock().effective();
        if let Err(error) = self.filter.reload(targets(level)) {
            tracing::warn!(%error, "failed to change the log level");
        }
    }
}

impl Levels {
    fn effective(&self) -> Level {
        self.level_override.map_or(self.configured, |(level, _)| level)
    }
}

fn targets(level: Level) -> Targets {
    let dependency_level = LevelFilter::from_level(level.min(Level::WARN));
    Targets::new()
        .with_default(dependency_level)
        .with_targets(WORKSPACE_CRATES.iter().map(|&name| (name, level)))
        .with_target(NOISY_CRATE, LevelFilter::ERROR)
        .with_target(CREDENTIALS_CRATE, LevelFilter::OFF)
        .with_target(KAFKA_CRATE, LevelFilter::OFF)
        .with_target(spans::TARGET, LevelFilter::INFO)
}

/// The destinations of log lines.
struct LogOutput {
    json: AtomicBool,
    /// Whether lines are being buffered.
    is_buffering: AtomicBool,
    buffered: Mutex<Vec<Record>>,
    recent: RecentLogs,
    forwarder: LogForwarder,
    /// The last lines.
    latest: Mutex<VecDeque<String>>,
}

impl Default for LogOutput {
    fn default() -> Self {
        Self {
            json: AtomicBool::new(false),
            is_buffering: AtomicBool::new(true),
            buffered: Mutex::default(),
            recent: RecentLogs::default(),
            forwarder: LogForwarder::default(),
            latest: Mutex::default(),
        }
    }
}

impl LogOutput {
    fn accept(&self, record: Record) {
        self.recent.add(&record);
        if self.is_buffering.load(Ordering::Acquire) {
            let mut buffered = self.buffered.lock();
            // The buffer may have been released while this thread waited for the lock.
            if self.is_buffering.load(Ordering::Acquire) && buffered.len() < MAX_BUFFERED {
                buffered.push(record);
                return;
            }
        }
        self.write(&record);
    }

    /// Writes the buffered lines that `level` enables. New lines wait until it is done, which preserves their
    /// order.
    fn release(&self, level: Level) {
        // A thread that panics while it holds the lock must not deadlock.
        let Some(mut buffered) = self.buffered.try_lock_for(Duration::from_secs(1)) else { return };
        let targets = targets(level);
        for record in buffered
            .drain(..)
            .filter(|record| targets.would_enable(record.metadata.target(), record.metadata.level()))
        {
            self.write(&record);
        }
        self.is_buffering.store(false, Ordering::Release);
    }

    /// Keeps a line in the recent history, unless it contains user data.
    fn record_latest(&self, record: &Record, line: &str) {
        if recent::logs_user_data(record.metadata.target()) {
            return;
        }
        let mut latest = self.latest.lock();
        if latest.len() == MAX_LATEST_LINES {
            latest.pop_front();
        }
        latest.push_back(line.chars().take(recent::MAX_LINE_CHARS).collect());
    }

    fn write(&self, record: &Record) {
        let mut line = record.line(self.json.load(Ordering::Relaxed));
        self.forwarder.add(record, &line);
        self.record_latest(record, &line);
        line.push('\n');
        stderr::write(line);
    }
}

/// A layer that passes each event to the output.
struct OutputLayer(Arc<LogOutput>);

/// The component that a span is about.
struct SpanComponent(String);

impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for OutputLayer {
    fn on_new_span(&self, attributes: &Attributes<'_>, id: &Id, context: Context<'_, S>) {
        if let (Some(component), Some(span)) = (line::component(attributes), context.span(id)) {
            span.extensions_mut().insert(SpanComponent(component));
        }
    }

    fn on_event(&self, event: &Event<'_>, context: Context<'_, S>) {
        let mut record = Record::from_event(event);
        if record.component().is_none() {
            let span_components = context.event_scope(event).into_iter().flatten();
            let span_components =
                span_components.filter_map(|span| Some(span.extensions().get::<SpanComponent>()?.0.clone()));
            record.add_component(span_components.into_iter().next());
        }
        self.0.accept(record);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    /// The name of each package of the workspace, as its events have it.
    fn crates() -> Vec<String> {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
        let manifest = std::fs::read_to_string(root.join("Cargo.toml")).unwrap();
        let local = manifest.lines().filter_map(|line| line.split_once(" = { path = "));
        local.map(|(name, _)| name.replace('-', "_")).chain(["collector".to_owned()]).collect()
    }

    #[test]
    fn component_logs_are_kept_under_its_id() {
        let output = Arc::new(LogOutput::default());
        let log = tracing_subscriber::registry().with(OutputLayer(output.clone()));
        tracing::subscriber::with_default(log, || {
            tracing::error_span!("component", component_id = "a").in_scope(|| tracing::warn!(n = 1, "full"));
            tracing::info!(component_id = "a", "works again");
            tracing::debug!(component_id = "a", "a detail");
            tracing::info!("of none");
        });
        let entries = output.recent.for_component("a");
        let entries: Vec<(&str, &str)> =
            entries.iter().map(|entries| (entries.level, &*entries.text)).collect();
        assert_eq!(entries, [("info", "works again"), ("warn", "full n=1")]);
        assert!(output.buffered.lock()[0].line(false).ends_with("level=warn msg=full n=1 component_id=a"));
    }

    #[test]
    fn only_workspace_crates_log_below_warn() {
        // Build-time crates, test crates and tools do not log.
        for name in crates().iter().filter(|name| {
            ![
                "syntax_derive",
                "allocator",
                "memcmp",
                "build_info",
                "self_metrics",
                "testkit",
                "compat",
                "conformance",
                "aggregate_verifier",
                "rig",
                "e2e",
                "harness",
                "simulation",
                "wall_clock",
                "workspace_hack",
                "xtask",
            ]
            .contains(&name.as_str())
        }) {
            assert!(
                WORKSPACE_CRATES.contains(&name.as_str()),
                "{name} is missing from the list of workspace crates"
            );
        }
        let debug = targets(Level::DEBUG);
        assert!(debug.would_enable("cluster::node", &Level::DEBUG));
        for dependency in [
            "h2::codec::framed_read",
            "hyper_util::client",
            "chitchat::server",
            "rustls::conn",
            "a_crate_of_next_year",
        ] {
            assert!(!debug.would_enable(dependency, &Level::INFO), "{dependency}");
        }
        assert!(
            debug.would_enable("rustls::conn", &Level::WARN)
                && !debug.would_enable("chitchat::server", &Level::WARN)
        );
        assert!(!targets(Level::ERROR).would_enable("rustls::conn", &Level::WARN));
        assert!(!debug.would_enable("rdkafka::consumer", &Level::ERROR));
    }
}
