//! Reports the problems of monitors as Kubernetes Events.
//!
//! All nodes derive the same name for the Event of one problem in one period, so the API server stores the
//! first and rejects the others. That needs no leader, and covers problems that only one node has.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use kubernetes::object::{Event, Object as _};
use kubernetes::{Access, Api, RequestError, Watches, permission_hint};
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

use super::MonitorKind;
use super::problems::{ProblemKey, Problems, Reason};

/// A lasting problem gets one Event per period. By default, the API server keeps an Event for an hour.
const PERIOD: Duration = Duration::from_secs(30 * 60);
/// How long a monitor must have had no targets. It is often created before its pods have started.
const NO_TARGETS_DELAY: Duration = Duration::from_secs(60);
/// The delay before an Event that could not be created is sent again.
const RETRY_DELAY: Duration = Duration::from_secs(5 * 60);
/// The minimum interval between two batches of requests.
const BATCH_INTERVAL: Duration = Duration::from_secs(5);
/// The maximum size of a batch, which limits a component to one request per second.
const BATCH_SIZE: usize = 5;
/// The maximum length of a message in bytes, which is that of `events.k8s.io/v1`.
const MAX_MESSAGE_BYTES: usize = 1024;
/// The maximum length of the monitor's name within that of an Event, which can have 253 bytes.
const MAX_NAME_BYTES: usize = 200;

/// What has been sent about a problem.
struct Progress {
    /// The earliest time of the next request.
    due: Instant,
    /// The name of the last Event that exists.
    created: String,
}

/// A request, with the name of its Event.
type Outcome = (ProblemKey, String, Result<(), RequestError>);

/// Creates the Events of a component.
#[derive(Default)]
pub(super) struct Events {
    progress: BTreeMap<ProblemKey, Progress>,
    requests: JoinSet<Outcome>,
    sent_at: Option<Instant>,
    /// The namespace of the last request. The next batch begins after it, so that namespaces take turns.
    last_namespace: String,
    failure: Option<String>,
}

impl Events {
    /// Returns why the last request failed, if it did.
    pub fn failure(&self) -> Option<&str> {
        self.failure.as_deref()
    }

    /// Starts the requests that are due. `monitor_of` looks up the object of a problem.
    pub fn send<'a, K: MonitorKind>(
        &mut self,
        problems: &Problems,
        monitor_of: impl Fn(&ProblemKey) -> Option<&'a K>,
        access: &Access,
    ) {
        let now = Instant::now();
        self.track(problems, now);
        if !self.requests.is_empty() || self.sent_at.is_some_and(|time| now - time < BATCH_INTERVAL) {
            return;
        }

        let period = wall_clock::since(UNIX_EPOCH).as_secs() / PERIOD.as_secs();
        let mut due: BTreeMap<&str, usize> = BTreeMap::new();
        let mut waiting = Vec::new();
        for (key, progress) in self.progress.iter().filter(|(_, progress)| progress.due <= now) {
            let Some((monitor, message)) = monitor_of(key).zip(problems.get(key)) else { continue };
            let name = event_name(monitor, key.reason, period);
            if name != progress.created {
                let turn = due.entry(&key.namespace).or_default();
                *turn += 1;
                waiting.push(((*turn, key.namespace <= self.last_namespace), key, name, monitor, message));
            }
        }
        waiting.sort_by_key(|(order, ..)| *order);

        for (_, key, name, monitor, message) in waiting.into_iter().take(BATCH_SIZE) {
            let event = event(&name, monitor, key.reason, message);
            let api = Watches::shared().api(access);
            self.requests.spawn(attribution::inherit(create(api, key.clone(), name, event)));
            self.last_namespace.clone_from(&key.namespace);
            self.sent_at = Some(now);
        }
    }

    /// Adds new problems, removes solved ones, and records the results of the requests.
    fn track(&mut self, problems: &Problems, now: Instant) {
        self.progress.retain(|key, _| problems.contains_key(key));
        for key in problems.keys() {
            let delay = if key.reason == Reason::NoTargets { NO_TARGETS_DELAY } else { Duration::ZERO };
            self.progress.entry(key.clone()).or_insert(Progress { due: now + delay, created: String::new() });
        }

        while let Some(joined) = self.requests.try_join_next() {
            let Ok((key, name, result)) = joined else { continue };
            let Some(progress) = self.progress.get_mut(&key) else { continue };
            match result {
                Ok(()) => (progress.created, self.failure) = (name, None),
                Err(error) => {
                    progress.due = now + RETRY_DELAY;
                    self.failure = Some(describe_failure(&key.namespace, &error));
                }
            }
        }
        self.failure.take_if(|_| problems.is_empty());
    }
}

async fn create(api: Arc<Api>, key: ProblemKey, name: String, event: Value) -> Outcome {
    let result = match api.create(Event::RESOURCE, &key.namespace, &event).await {
        Err(RequestError { status: Some(409), .. }) => Ok(()),
        other => other,
    };

    if let Err(error) = &result {
        tracing::warn!(namespace = key.namespace, name, %error, "failed to create an Event for a monitor");
    }
    (key, name, result)
}

fn describe_failure(namespace: &str, error: &RequestError) -> String {
    match error.status {
        Some(403) => format!(
            "cannot create Events: {error}; {}",
            permission_hint(Event::RESOURCE, namespace, &["create"])
        ),
        _ => format!("cannot create Events: {error}"),
    }
}

/// Returns a name that is the same on all nodes. It changes with the spec, so that each edit gets its result.
fn event_name(monitor: &impl MonitorKind, reason: Reason, period: u64) -> String {
    let meta = monitor.meta();
    let identity = format!("{} {} {period} {}", meta.uid(), reason.name(), monitor.spec());

    let name = prefix(meta.name(), MAX_NAME_BYTES).trim_end_matches(['-', '.']);
    format!("{name}.{:016x}", xxh3_64(identity.as_bytes()))
}

fn prefix(text: &str, max_bytes: usize) -> &str {
    &text[..text.floor_char_boundary(max_bytes)]
}

fn event<K: MonitorKind>(name: &str, monitor: &K, reason: Reason, message: &str) -> Value {
    let meta = monitor.meta();
    let now = jiff::Timestamp::try_from(wall_clock::now()).unwrap_or_default();
    let now = format!("{now:.0}");

    json!({
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"name": name, "namespace": meta.namespace()},
        "involvedObject": {
            "apiVersion": format!("{}/{}", K::RESOURCE.group, K::RESOURCE.version),
            "kind": K::KIND,
            "namespace": meta.namespace(),
            "name": meta.name(),
            "uid": meta.uid(),
        },
        "type": "Warning",
        "reason": reason.name(),
        "message": prefix(message, MAX_MESSAGE_BYTES),
        "source": {"component": "collector"},
        "firstTimestamp": now,
        "lastTimestamp": now,
        "count": 1,
    })
}
