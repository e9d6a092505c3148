//! An isolated runtime that contains only the configuration under test.

use std::sync::Arc;
use std::time::{Duration, Instant};

use component::{HealthState, Registration};
use parking_lot::Mutex;
use prometheus::proto::MetricFamily;
use prometheus::{Encoder as _, TextEncoder};
use runtime::{Controller, Families, Options, Source};
use syntax::{Stability, Value};
use tempfile::TempDir;
use testkit::Collected;
use tokio::runtime::Runtime;

use crate::{END, Suite, sink};

/// The maximum number of lines in a finding.
const SHOWN: usize = 5;

/// A controller with a data runtime of its own, so that its tasks can be counted.
pub(crate) struct World {
    runtime: Runtime,
    controller: Controller,
    /// The queue behind `contract.sink`.
    pub collected: Collected,
    _storage: TempDir,
    patience: Duration,
    /// The latest metrics, and when gathering them began.
    snapshot: Mutex<Option<(Instant, Vec<MetricFamily>)>>,
}

/// Validates a configuration and returns its diagnostics.
pub(crate) fn validate(suite: &Suite, text: &str) -> Vec<String> {
    let found =
        runtime::validate(&Source::text("example", text), suite.families, Stability::Experimental, "0");
    found.diagnostics.iter().map(ToString::to_string).collect()
}

impl World {
    pub fn start(suite: &Suite) -> Self {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
        let runtime = runtime.unwrap_or_else(|error| panic!("failed to create the runtime: {error}"));
        let storage = tempfile::tempdir()
            .unwrap_or_else(|error| panic!("failed to create a temporary directory: {error}"));
        let collected = Collected::default();
        let options = Options {
            families: with_sink(suite.families),
            stability: Stability::Experimental,
            version: "0".to_owned(),
            storage: storage.path().to_owned(),
            services: (suite.services)().with(collected.clone()),
            data: runtime.handle().clone(),
            cluster_name: String::new(),
            removal_deadline: END,
            on_logging: Arc::new(|_| {}),
        };
        let controller = Controller::start(options)
            .unwrap_or_else(|error| panic!("failed to start the controller: {error}"));
        Self {
            runtime,
            controller,
            collected,
            _storage: storage,
            patience: suite.patience,
            snapshot: Mutex::default(),
        }
    }

    /// Loads a configuration.
    ///
    /// # Errors
    /// Returns the rendered load error.
    pub fn load(&self, text: &str) -> Result<(), String> {
        let loaded = self.runtime.block_on(self.controller.load(Source::text("example", text)));
        loaded.map(drop).map_err(|error| error.render(false))
    }

    fn health(&self, id: &str) -> Option<component::Health> {
        self.controller.components().into_iter().find(|info| info.local_id == id).map(|info| info.health)
    }

    /// Returns the reason if a component is not running. Being unhealthy does not count, because the
    /// addresses in examples are unreachable.
    pub fn trouble(&self, id: &str) -> Option<String> {
        match self.health(id) {
            None => Some("the component does not exist".to_owned()),
            Some(health) if health.state == HealthState::Exited => Some(health.message),
            Some(health) if health.message.starts_with("component failed") => Some(health.message),
            Some(_) => None,
        }
    }

    /// Whether a component has stopped or does not exist.
    pub fn is_gone(&self, id: &str) -> bool {
        self.trouble(id).is_some()
    }

    /// Waits until a component is unhealthy and returns its message.
    pub fn becomes_unhealthy(&self, id: &str) -> Option<String> {
        soon(self.patience, || self.health(id).filter(|health| health.state == HealthState::Unhealthy))
            .map(|health| health.message)
    }

    /// The arguments in use, as the API shows them.
    pub fn arguments(&self, id: &str) -> Option<String> {
        let detail = self.runtime.block_on(self.controller.component(id))?;
        Some(format!("{:?}", detail.arguments))
    }

    /// Whether a component receives data without supporting live debugging. This happens if its receiver was
    /// filled neither by a base trait nor with `fill_last`.
    pub fn is_hidden(&self, id: &str) -> bool {
        let mut takes = false;
        if let Some(exports) = self.exports(id) {
            crate::each_value(&exports, &mut |value| takes |= value.is_sink());
        }
        let is_there = || self.controller.tap(id).filter(component::Tap::is_there);
        // Some components fill their receiver only after they have started.
        takes && soon(self.patience, is_there).is_none()
    }

    pub fn exports(&self, id: &str) -> Option<Value> {
        self.controller.exports(id)
    }

    /// Returns the runtime of the components.
    pub fn handle(&self) -> &tokio::runtime::Handle {
        self.runtime.handle()
    }

    /// Returns the sum over all series of a component's counter or gauge. Many threads may poll this, so a
    /// snapshot is shared by the calls that were waiting while it was taken.
    pub fn metric(&self, id: &str, name: &str) -> u64 {
        let called = Instant::now();
        let mut snapshot = self.snapshot.lock();
        if snapshot.as_ref().is_none_or(|(taken, _)| *taken < called) {
            *snapshot = Some((Instant::now(), self.controller.gather()));
        }
        let families =
            snapshot.iter().flat_map(|(_, families)| families).filter(|family| family.name() == name);
        let series = families.flat_map(MetricFamily::get_metric);
        let own = series.filter(|series| series.get_label().iter().any(|label| label.value() == id));
        own.map(|series| series.get_counter().get_value() + series.get_gauge().get_value()).sum::<f64>()
            as u64
    }

    /// Returns everything that the HTTP API and `/metrics` expose.
    pub fn shown(&self) -> String {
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
    pub fn left_behind(&self) -> Option<String> {
        let left = || {
            let metrics = self.metrics();
            let of_components = metrics.lines().filter(|line| line.contains("component_id=\""));
            // Components must not use the global registry, which is never exposed or cleaned up.
            let global = prometheus::gather();
            let some: Vec<&str> =
                global.iter().map(|family| family.name()).chain(of_components).take(SHOWN).collect();
            some.is_empty().then_some(()).ok_or_else(|| format!("metrics remain registered: {some:?}"))
        };
        soon(self.patience, || left().ok()).is_none().then(|| left().err().unwrap_or_default())
    }

    /// Shuts down the runtime and describes the components or tasks that did not stop.
    pub fn end(self) -> Option<String> {
        let unfinished = self.runtime.block_on(self.controller.shutdown(END));
        if !unfinished.is_empty() {
            return Some(format!("components did not stop within {END:?}: {unfinished:?}"));
        }
        drop(self.controller);
        let tasks = || self.runtime.metrics().num_alive_tasks();
        let ended = soon(self.patience, || (tasks() == 0).then_some(()));
        let left = ended.is_none().then(|| format!("{} tasks are still running after shutdown", tasks()));
        self.runtime.shutdown_background();
        left
    }
}

/// Polls `look` until it returns a value or the timeout expires.
fn soon<T>(patience: Duration, mut look: impl FnMut() -> Option<T>) -> Option<T> {
    let begun = Instant::now();
    loop {
        let found = look();
        if found.is_some() || begun.elapsed() > patience {
            return found;
        }
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// Adds `contract.sink` to the families. The list must be static, so each check leaks a few words of memory.
fn with_sink(families: Families) -> Families {
    let all: Vec<&'static [Registration]> = families.iter().copied().chain([sink::COMPONENTS]).collect();
    Box::leak(all.into_boxed_slice())
}
