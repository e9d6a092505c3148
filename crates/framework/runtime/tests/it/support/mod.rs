//! Fake components that tests control, and a runtime for them.
//!
//! Each fake records its events in the script of the [`Stage`] and receives cues from it, so tests wait for
//! events instead of sleeping.

mod fakes;
mod stage;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use component::{Registration, Services};
use parking_lot::Mutex;
use runtime::{Controller, LoadError, LoadReport, LoggingConfig, Options, Source};
use tokio::runtime::Handle;

pub use stage::{Cue, Stage};

/// The components that test configurations may use.
pub static FAMILIES: &[&[Registration]] = &[fakes::COMPONENTS];

/// A timeout that is long enough for any machine. A test that reaches it has failed.
pub const LONG: Duration = Duration::from_secs(20);

/// A controller with fakes, and its stage.
pub struct World {
    pub controller: Controller,
    pub stage: Stage,
    pub logging: Arc<Mutex<Vec<LoggingConfig>>>,
    pub storage: tempfile::TempDir,
}

impl World {
    pub fn new() -> Self {
        Self::with(|_| {})
    }

    pub fn with(change: impl FnOnce(&mut Options)) -> Self {
        let stage = Stage::default();
        let storage = tempfile::tempdir().unwrap();
        let logging = Arc::new(Mutex::new(Vec::new()));
        let mut options = options(&stage, storage.path(), logging.clone());
        change(&mut options);
        Self { controller: Controller::start(options).unwrap(), stage, logging, storage }
    }

    /// A world in which `config` is loaded.
    pub async fn running(config: &str) -> Self {
        let world = Self::new();
        world.load(config).await.unwrap_or_else(|error| panic!("{}", error.render(false)));
        world
    }

    pub async fn load(&self, config: &str) -> Result<LoadReport, LoadError> {
        self.controller.load(Source::text("test.alloy", config)).await
    }

    /// Clears the script and loads `config`.
    pub async fn reload(&self, config: &str) -> Result<LoadReport, LoadError> {
        self.stage.forget();
        self.load(config).await
    }

    /// State and message of a component's health.
    pub fn health(&self, id: &str) -> (&'static str, String) {
        let info = self.controller.components().into_iter().find(|info| info.id == id).unwrap();
        (info.health.state.as_str(), info.health.message)
    }

    /// The value of the first series of a gauge or counter.
    pub fn metric(&self, name: &str) -> f64 {
        let family = self.controller.gather().into_iter().find(|family| family.name() == name).unwrap();
        let series = &family.get_metric()[0];
        series.get_gauge().get_value() + series.get_counter().get_value()
    }

    /// Waits until the component has this health state. For changes that leave no entry in the script.
    pub async fn health_becomes(&self, id: &str, state: &str) -> String {
        let look = async {
            loop {
                match self.health(id) {
                    (found, message) if found == state => return message,
                    _ => tokio::time::sleep(Duration::from_millis(1)).await,
                }
            }
        };
        tokio::time::timeout(LONG, look).await.unwrap_or_else(|_| panic!("{id} is {:?}", self.health(id)))
    }
}

fn options(stage: &Stage, storage: &Path, logging: Arc<Mutex<Vec<LoggingConfig>>>) -> Options {
    let script = stage.clone();
    Options {
        families: FAMILIES,
        stability: syntax::Stability::GenerallyAvailable,
        version: "1.2.3".to_owned(),
        storage: storage.to_owned(),
        services: Services::default().with(stage.clone()),
        data: Handle::current(),
        cluster_name: "blue".to_owned(),
        removal_deadline: LONG,
        on_logging: Arc::new(move |config| {
            script.write(format!("log {:?}", config.level));
            logging.lock().push(config);
        }),
    }
}
