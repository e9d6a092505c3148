//! Lists of targets that ScrapeConfigs name by their URLs.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use component::Target;
use model::Labels;
use net::{HttpClientConfig, HttpUrl};
use parking_lot::Mutex;
use target_lists::HttpList;
use tokio::sync::Notify;
use tokio::task::JoinSet;

/// Where a list is.
#[derive(Clone, Debug, PartialEq)]
pub struct Listed {
    pub url: HttpUrl,
    /// How often to ask for it.
    pub interval: Duration,
    pub client: HttpClientConfig,
}

/// Those that are followed, by the names of their jobs.
#[derive(Default)]
pub(super) struct Lists {
    followed: BTreeMap<String, Followed>,
    changed: Arc<Notify>,
}

struct Followed {
    listed: Listed,
    known: Arc<Mutex<Known>>,
    /// Ends with it.
    _task: JoinSet<()>,
}

#[derive(Clone, Default)]
struct Known {
    /// None as long as there was no answer.
    targets: Option<Arc<Vec<Labels>>>,
    /// Why the last question had none.
    error: Option<String>,
}

impl Lists {
    /// Follows these and no others. Where nothing else has changed than how to ask, the targets stay.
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

    /// The targets of a job; none as long as there was no answer.
    pub fn of(&self, name: &str) -> Option<Arc<Vec<Labels>>> {
        self.followed.get(name)?.known.lock().targets.clone()
    }

    /// Why the last question for a job's targets had no answer.
    pub fn error(&self, name: &str) -> Option<String> {
        self.followed.get(name)?.known.lock().error.clone()
    }

    /// Whether the first request for a list is still running.
    pub fn are_loading(&self) -> bool {
        self.followed.values().any(|list| matches!(*list.known.lock(), Known { targets: None, error: None }))
    }

    /// Waits until a list is another one. Cancel-safe.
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

/// Asks for ever. The last answer counts until there is another one.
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
