//! HTTP service discovery for ScrapeConfigs.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use component::Target;
use model::Labels;
use net::{HttpClientConfig, HttpUrl};
use parking_lot::Mutex;
use target_groups::HttpList;
use tokio::sync::Notify;
use tokio::task::JoinSet;

/// The settings of an HTTP target list.
#[derive(Clone, Debug, PartialEq)]
pub struct Listed {
    pub url: HttpUrl,
    /// The polling interval.
    pub interval: Duration,
    pub client: HttpClientConfig,
}

/// The polled lists, by job name.
#[derive(Default)]
pub(super) struct Lists {
    followed: BTreeMap<String, Followed>,
    changed: Arc<Notify>,
}

struct Followed {
    listed: Listed,
    known: Arc<Mutex<Known>>,
    /// Aborts the polling task on drop.
    _task: JoinSet<()>,
}

#[derive(Clone, Default)]
struct Known {
    /// `None` until the first successful response.
    targets: Option<Arc<Vec<Labels>>>,
    /// The error of the last request.
    error: Option<String>,
}

impl Lists {
    /// Polls exactly these lists. A job whose settings have changed keeps its targets until the next
    /// response.
    pub fn follow<'a>(&mut self, wanted: impl Iterator<Item = (&'a String, &'a Listed)>) {
        let mut before = std::mem::take(&mut self.followed);
        for (name, listed) in wanted {
            let followed = match before.remove(name) {
                Some(same) if same.listed == *listed => same,
                other => {
                    let known = other.map(|other| other.known.lock().clone()).unwrap_or_default();
                    Followed::new(listed, known, self.changed.clone())
                }
            };
            self.followed.insert(name.clone(), followed);
        }
    }

    /// Returns a job's targets, or `None` before the first successful response.
    pub fn of(&self, name: &str) -> Option<Arc<Vec<Labels>>> {
        self.followed.get(name)?.known.lock().targets.clone()
    }

    /// Returns the error of the last request for a job's targets.
    pub fn error(&self, name: &str) -> Option<String> {
        self.followed.get(name)?.known.lock().error.clone()
    }

    /// Whether the first request for a list is still running.
    pub fn are_loading(&self) -> bool {
        self.followed.values().any(|list| matches!(*list.known.lock(), Known { targets: None, error: None }))
    }

    /// Waits until a list changes. Cancel-safe.
    pub async fn changed(&self) {
        self.changed.notified().await;
    }
}

impl Followed {
    fn new(listed: &Listed, known: Known, changed: Arc<Notify>) -> Self {
        let known = Arc::new(Mutex::new(known));
        let mut task = JoinSet::new();
        task.spawn(ask(listed.clone(), known.clone(), changed));
        Self { listed: listed.clone(), known, _task: task }
    }
}

/// Polls a list forever. A failed request keeps the previous targets.
async fn ask(listed: Listed, known: Arc<Mutex<Known>>, changed: Arc<Notify>) {
    let Listed { url, interval, client } = listed;
    let list = HttpList::new(url, interval, &client);
    loop {
        let answer = match &list {
            Ok(list) => list.fetch().await,
            Err(error) => Err(error.clone()),
        };
        let before = known.lock().clone();
        let (targets, error) = match answer {
            Ok(targets) => (Some(targets.into_iter().map(|Target(labels)| labels).collect()), None),
            Err(error) => (None, Some(error)),
        };
        let is_same = error == before.error
            && targets.as_ref().is_none_or(|found| Some(found) == before.targets.as_deref());
        if !is_same {
            *known.lock() = Known { targets: targets.map(Arc::new).or(before.targets), error };
            changed.notify_one();
        }
        tokio::time::sleep(interval).await;
    }
}
