//! Fake components that tests control, and a runtime for them.
//!
//! Each fake records its events in the [`Director`] and receives commands from it, so tests wait for
//! events instead of sleeping.

mod director;
mod fakes;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use component::{Registration, Services};
use parking_lot::Mutex;
use runtime::{Controller, LoadError, LoadReport, LoggingConfig, Options, Source};
use tokio::runtime::Handle;

pub use director::{Director, FakeCommand};

/// The components that test configurations may use.
pub static FAMILIES: &[&[Registration]] = &[fakes::COMPONENTS];

/// A timeout that is long enough for any machine. A test that reaches it has failed.
pub const TEST_TIMEOUT: Duration = Duration::from_secs(20);

/// A controller with fake components, and their director.
pub struct Harness {
    pub controller: Controller,
    pub director: Director,
    pub logging: Arc<Mutex<Vec<LoggingConfig>>>,
    pub storage: tempfile::TempDir,
}

impl Harness {
    pub fn new() -> Self {
        Self::with(|_| {})
    }

    pub fn with(configure: impl FnOnce(&mut Options)) -> Self {
        let director = Director::default();
        let storage = tempfile::tempdir().unwrap();
        let logging = Arc::new(Mutex::new(Vec::new()));
        let mut options = options(&director, storage.path(), logging.clone());
        configure(&mut options);
        Self { controller: Controller::start(options).unwrap(), director, logging, storage }
    }

    /// Creates a harness and loads `config`.
    pub async fn running(config: &str) -> Self {
        let harness = Self::new();
        harness.load(config).await.unwrap_or_else(|error| panic!("{}", error.render_plain()));
        harness
    }

    pub async fn load(&self, config: &str) -> Result<LoadReport, LoadError> {
        self.controller.load(Source::text("test.alloy", config)).await
    }

    /// Clears the recorded events and loads `config`.
    pub async fn reload(&self, config: &str) -> Result<LoadReport, LoadError> {
        self.director.clear_events();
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

    /// Waits until the component has this health state. For changes that record no event.
    pub async fn wait_for_health(&self, id: &str, state: &str) -> String {
        let poll = async {
            loop {
                match self.health(id) {
                    (actual_state, message) if actual_state == state => return message,
                    _ => tokio::time::sleep(Duration::from_millis(1)).await,
                }
            }
        };
        tokio::time::timeout(TEST_TIMEOUT, poll).await.unwrap_or_else(|_| {
            panic!("timed out waiting for the health of {id} to change; it is {:?}", self.health(id))
        })
    }
}

fn options(director: &Director, storage: &Path, logging: Arc<Mutex<Vec<LoggingConfig>>>) -> Options {
    let log_director = director.clone();
    Options {
        families: FAMILIES,
        stability: syntax::Stability::GenerallyAvailable,
        version: "1.2.3".to_owned(),
        storage: storage.to_owned(),
        services: Services::default().with(director.clone()),
        data: Handle::current(),
        cluster_name: "blue".to_owned(),
        removal_deadline: TEST_TIMEOUT,
        on_logging: Arc::new(move |config| {
            log_director.record(format!("log {:?}", config.level));
            logging.lock().push(config);
        }),
    }
}
