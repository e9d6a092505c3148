//! An isolated runtime that contains only the configuration under test.

use std::sync::Arc;
use std::time::{Duration, Instant};

use component::{HealthState, Registration, Services};
use parking_lot::Mutex;
use prometheus::proto::MetricFamily;
use prometheus::{Encoder as _, TextEncoder};
use runtime::{Controller, Families, Options, Source};
use self_metrics::ItemTotals;
use syntax::{Stability, Value};
use tempfile::TempDir;
use testkit::MockQueue;
use tokio::runtime::Runtime;

use crate::{SHUTDOWN_TIMEOUT, Suite, sink};

/// The maximum number of lines in a finding.
const MAX_LISTED_METRICS: usize = 5;

/// A controller with a data runtime of its own, so that its tasks can be counted.
pub(crate) struct Harness {
    runtime: Runtime,
    controller: Controller,
    /// The queue behind `contract.sink`.
    pub collected: MockQueue,
    /// The items that `contract.sink` has received.
    pub items: sink::CollectedItems,
    _storage: Arc<TempDir>,
    timeout: Duration,
    /// The latest metrics, and when gathering them began.
    snapshot: Mutex<Option<(Instant, Vec<MetricFamily>)>>,
}

/// Validates a configuration and returns its diagnostics.
pub(crate) fn validate(suite: &Suite, text: &str) -> Vec<String> {
    let findings =
        runtime::validate(&Source::text("example", text), suite.families, Stability::Experimental, "0");
    findings.diagnostics.iter().map(ToString::to_string).collect()
}

impl Harness {
    pub fn start(suite: &Suite) -> Self {
        let storage = tempfile::tempdir()
            .unwrap_or_else(|error| panic!("failed to create a temporary directory: {error}"));
        Self::start_with(suite, Arc::new(storage), (suite.services)())
    }

    /// Starts with the data that an earlier harness has left in `storage`, and with other services.
    pub fn start_with(suite: &Suite, storage: Arc<TempDir>, services: Services) -> Self {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
        let runtime = runtime.unwrap_or_else(|error| panic!("failed to create the runtime: {error}"));
        let collected = MockQueue::default();
        let items = sink::CollectedItems::new(&collected);
        let options = Options {
            families: with_sink(suite.families),
            stability: Stability::Experimental,
            version: "0".to_owned(),
            storage: storage.path().to_owned(),
            services: services.with(items.clone()),
            data: runtime.handle().clone(),
            cluster_name: String::new(),
            removal_deadline: SHUTDOWN_TIMEOUT,
            on_logging: Arc::new(|_| {}),
        };
        let controller = Controller::start(options)
            .unwrap_or_else(|error| panic!("failed to start the controller: {error}"));
        Self {
            runtime,
            controller,
            collected,
            items,
            _storage: storage,
            timeout: suite.timeout,
            snapshot: Mutex::default(),
        }
    }

    /// Loads a configuration.
    ///
    /// # Errors
    /// Returns the rendered load error.
    pub fn load(&self, text: &str) -> Result<(), String> {
        let loaded = self.runtime.block_on(self.controller.load(Source::text("example", text)));
        loaded.map(drop).map_err(|error| error.render_plain())
    }

    pub fn health(&self, id: &str) -> Option<component::Health> {
        self.controller.components().into_iter().find(|info| info.local_id == id).map(|info| info.health)
    }

    /// Returns the reason if a component is not running. Being unhealthy does not count, because the
    /// addresses in examples are unreachable.
    pub fn not_running_reason(&self, id: &str) -> Option<String> {
        match self.health(id) {
            None => Some("the component does not exist".to_owned()),
            Some(health) if health.state == HealthState::Exited => Some(health.message),
            Some(health) if health.message.starts_with("component failed") => Some(health.message),
            Some(_) => None,
        }
    }

    /// Whether a component has stopped or does not exist.
    pub fn is_stopped(&self, id: &str) -> bool {
        self.not_running_reason(id).is_some()
    }

    /// Waits until a component is unhealthy and returns its message.
    pub fn wait_for_unhealthy(&self, id: &str) -> Option<String> {
        poll_until(self.timeout, || self.health(id).filter(|health| health.state == HealthState::Unhealthy))
            .map(|health| health.message)
    }

    /// Waits until a component without data is unhealthy.
    ///
    /// # Errors
    /// Fails if it stays healthy, or if `/-/healthy` would fail.
    pub fn wait_for_idle_outage(&self, id: &str) -> Result<(), String> {
        let message = self.wait_for_unhealthy(id).ok_or("the outage is not reported")?;

        if self.controller.unhealthy().is_empty() {
            Ok(())
        } else {
            Err(format!("/-/healthy fails although no data is waiting: {message}"))
        }
    }

    /// The arguments in use, as the API shows them.
    pub fn arguments(&self, id: &str) -> Option<String> {
        let detail = self.runtime.block_on(self.controller.component(id))?;
        Some(format!("{:?}", detail.arguments))
    }

    /// Whether a component receives data without supporting live debugging. This happens if its receiver was
    /// filled neither by a base trait nor with `fill_terminal`.
    pub fn lacks_live_debugging(&self, id: &str) -> bool {
        let mut has_receiver = false;
        if let Some(exports) = self.exports(id) {
            crate::for_each_value(&exports, &mut |value| has_receiver |= value.is_sink());
        }
        let supported_tap = || self.controller.tap(id).filter(component::Tap::is_supported);
        // Some components fill their receiver only after they have started.
        has_receiver && poll_until(self.timeout, supported_tap).is_none()
    }

    pub fn exports(&self, id: &str) -> Option<Value> {
        self.controller.exports(id)
    }

    /// Returns the account of a running component. It stays readable after the component has stopped.
    pub fn account(&self, id: &str) -> Option<ItemTotals> {
        self.controller.account(id)
    }

    /// Returns the runtime of the components.
    pub fn handle(&self) -> &tokio::runtime::Handle {
        self.runtime.handle()
    }

    /// Returns the sum over all series of a component's counter or gauge. Many threads may poll this, so a
    /// snapshot is shared by the calls that were waiting while it was taken.
    pub fn metric(&self, id: &str, name: &str) -> u64 {
        let called_at = Instant::now();
        let mut snapshot = self.snapshot.lock();
        if snapshot.as_ref().is_none_or(|(gathered_at, _)| *gathered_at < called_at) {
            *snapshot = Some((Instant::now(), self.controller.gather()));
        }
        let families =
            snapshot.iter().flat_map(|(_, families)| families).filter(|family| family.name() == name);
        let series = families.flat_map(MetricFamily::get_metric);
        let component_series =
            series.filter(|series| series.get_label().iter().any(|label| label.value() == id));
        component_series
            .map(|series| series.get_counter().get_value() + series.get_gauge().get_value())
            .sum::<f64>() as u64
    }

    /// Returns everything that the HTTP API and `/metrics` expose.
    pub fn exposed_text(&self) -> String {
        let ids = self.controller.components().into_iter().map(|info| info.local_id);
        let bodies = ids.filter_map(|id| self.runtime.block_on(self.controller.component_json(&id)));
        bodies.map(|body| body.to_string() + "\n").collect::<String>() + &self.metrics()
    }

    fn metrics(&self) -> String {
        let mut text = Vec::new();
        let encoded = TextEncoder::new().encode(&self.controller.gather(), &mut text);
        encoded
            .map(|()| String::from_utf8_lossy(&text).into_owned())
            .unwrap_or_else(|error| error.to_string())
    }

    /// Describes the metrics that remain after all components were removed, if there are any.
    pub fn leaked_metrics(&self) -> Option<String> {
        let leftover = || {
            let metrics = self.metrics();
            let component_lines = metrics.lines().filter(|line| line.contains("component_id=\""));
            // Components must not use the global registry, which is never exposed or cleaned up.
            let global = prometheus::gather();
            let leaked: Vec<&str> = global
                .iter()
                .map(|family| family.name())
                .chain(component_lines)
                .take(MAX_LISTED_METRICS)
                .collect();
            if leaked.is_empty() { Ok(()) } else { Err(format!("metrics remain registered: {leaked:?}")) }
        };
        if poll_until(self.timeout, || leftover().ok()).is_some() {
            return None;
        }
        Some(leftover().err().unwrap_or_default())
    }

    /// Shuts down the runtime and describes the components or tasks that did not stop.
    pub fn shut_down(self) -> Option<String> {
        let unfinished = self.runtime.block_on(self.controller.shutdown(SHUTDOWN_TIMEOUT));
        if !unfinished.is_empty() {
            return Some(format!("components did not stop within {SHUTDOWN_TIMEOUT:?}: {unfinished:?}"));
        }
        drop(self.controller);
        let tasks = || self.runtime.metrics().num_alive_tasks();
        let ended = poll_until(self.timeout, || (tasks() == 0).then_some(()));
        let leftover = ended.is_none().then(|| format!("{} tasks are still running after shutdown", tasks()));
        self.runtime.shutdown_background();
        leftover
    }
}

/// Polls `probe` until it returns a value or the timeout expires.
pub(crate) fn poll_until<T>(timeout: Duration, mut probe: impl FnMut() -> Option<T>) -> Option<T> {
    let started = Instant::now();
    loop {
        let result = probe();
        if result.is_some() || started.elapsed() > timeout {
            return result;
        }
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// Adds `contract.sink` to the families. The list must be static, so each check leaks a few words of memory.
fn with_sink(families: Families) -> Families {
    let extended: Vec<&'static [Registration]> = families.iter().copied().chain([sink::COMPONENTS]).collect();
    Box::leak(extended.into_boxed_slice())
}
