//! HTTP service discovery for ScrapeConfigs.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use component::Target;
use model::LabelsList;
use net::{HttpClientConfig, HttpUrl};
use parking_lot::Mutex;
use target_groups::HttpList;
use tokio::sync::Notify;
use tokio::task::JoinSet;

/// The settings of an HTTP target list.
#[derive(Clone, Debug, PartialEq)]
pub struct HttpSdConfig {
    pub url: HttpUrl,
    /// The polling interval.
    pub interval: Duration,
    pub client: HttpClientConfig,
}

/// The polled lists, by job name.
#[derive(Default)]
pub(super) struct HttpSdPollers {
    pollers: BTreeMap<String, Poller>,
    changed: Arc<Notify>,
}

struct Poller {
    config: HttpSdConfig,
    state: Arc<Mutex<PollState>>,
    /// Aborts the polling task on drop.
    _task: JoinSet<()>,
}

#[derive(Clone, Default)]
struct PollState {
    /// `None` until the first successful response.
    targets: Option<LabelsList>,
    /// The error of the last request.
    error: Option<String>,
}

impl HttpSdPollers {
    /// Polls exactly these lists. A job whose settings have changed keeps its targets until the next
    /// response.
    pub fn sync<'a>(&mut self, configs: impl Iterator<Item = (&'a String, &'a HttpSdConfig)>) {
        let mut previous = std::mem::take(&mut self.pollers);
        for (name, config) in configs {
            let poller = match previous.remove(name) {
                Some(unchanged) if unchanged.config == *config => unchanged,
                other => {
                    let state = other.map(|other| other.state.lock().clone()).unwrap_or_default();
                    Poller::new(config, state, self.changed.clone())
                }
            };
            self.pollers.insert(name.clone(), poller);
        }
    }

    /// Returns a job's targets, or `None` before the first successful response.
    pub fn targets(&self, name: &str) -> Option<LabelsList> {
        self.pollers.get(name)?.state.lock().targets.clone()
    }

    /// Returns the error of the last request for a job's targets.
    pub fn error(&self, name: &str) -> Option<String> {
        self.pollers.get(name)?.state.lock().error.clone()
    }

    /// Whether the first request for a list is still running.
    pub fn is_loading(&self) -> bool {
        self.pollers
            .values()
            .any(|poller| matches!(*poller.state.lock(), PollState { targets: None, error: None }))
    }

    /// Waits until a list changes. Cancel-safe.
    pub async fn changed(&self) {
        self.changed.notified().await;
    }
}

impl Poller {
    fn new(config: &HttpSdConfig, state: PollState, changed: Arc<Notify>) -> Self {
        let state = Arc::new(Mutex::new(state));
        let mut task = JoinSet::new();
        task.spawn(attribution::inherit(poll_loop(config.clone(), state.clone(), changed)));
        Self { config: config.clone(), state, _task: task }
    }
}

/// Polls a list forever. A failed request keeps the previous targets.
async fn poll_loop(config: HttpSdConfig, state: Arc<Mutex<PollState>>, changed: Arc<Notify>) {
    let HttpSdConfig { url, interval, client } = config;
    let list = HttpList::new(url, interval, &client);
    loop {
        let result = match &list {
            Ok(list) => list.fetch().await,
            Err(error) => Err(error.clone()),
        };
        let previous = state.lock().clone();
        let (targets, error) = match result {
            Ok(targets) => (Some(targets.into_iter().map(|Target(labels)| labels).collect()), None),
            Err(error) => (None, Some(error)),
        };
        let is_unchanged = error == previous.error
            && targets.as_ref().is_none_or(|discovered| Some(discovered) == previous.targets.as_ref());
        if !is_unchanged {
            *state.lock() = PollState { targets: targets.or(previous.targets), error };
            changed.notify_one();
        }
        tokio::time::sleep(interval).await;
    }
}
