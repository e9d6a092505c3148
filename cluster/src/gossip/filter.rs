//! Bounds the state of gossip.
//!
//! This version of chitchat stores every process in a digest with all its values, and does not check lengths
//! in its arithmetic. The filter drops messages that exceed the process capacity. If the stored values exceed
//! their limit, the loop is restarted without them and the sender is muted for a while.

use std::{
    collections::{BTreeMap, HashMap},
    net::SocketAddr,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use chitchat::{Chitchat, ChitchatId, NodeState};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::{membership::Identity, transport::gossip_message::GossipMessage};

/// The size of a digest entry without its name (length, generation, address, heartbeat, versions).
const DIGEST_BYTES_PER_NODE: usize = 2 + 8 + 19 + 24;

/// The maximum size of the digest in a 65,507-byte message. chitchat subtracts it unchecked, so it must leave
/// space, which is used for deltas.
const MAX_DIGEST_BYTES: usize = 48 * 1024;

/// Bytes that processes of these names take in the digest.
pub(crate) fn digest_bytes<'a>(names: impl Iterator<Item = &'a str>) -> usize {
    names.map(|name| name.len() + DIGEST_BYTES_PER_NODE).sum()
}

/// Returns whether the digest has capacity for another entry.
pub(crate) fn has_capacity(digest_bytes: usize) -> bool {
    digest_bytes + DIGEST_BYTES_PER_NODE <= MAX_DIGEST_BYTES
}

/// The maximum total size of all processes' keys and values. A multiple of what the largest cluster needs.
const MAX_VALUE_BYTES: usize = 4 * 1024 * 1024;

/// Values are recounted after messages may have added this many bytes, because counting visits all of them.
const RECOUNT_THRESHOLD: usize = MAX_VALUE_BYTES / 4;

/// How long a peer that exceeded the limit is ignored.
const MUTE_DURATION: Duration = Duration::from_secs(600);

/// The maximum number of peers whose violations are remembered. Larger than a cluster.
const MAX_VIOLATORS: usize = 1024;

/// The time of each peer's last violation.
type Violations = Arc<Mutex<HashMap<SocketAddr, Instant>>>;

/// Filters the messages of one gossip loop.
#[derive(Clone, Default)]
pub(crate) struct Filter {
    monitored: Arc<MonitoredLoop>,
    muted: Violations,
    logged: Violations,
}

#[derive(Default)]
struct MonitoredLoop {
    chitchat: OnceLock<Arc<tokio::sync::Mutex<Chitchat>>>,
    overrun: AtomicBool,
    uncounted: Mutex<UncountedBytes>,
}

/// An upper bound of the value bytes received since the last count, by sender.
#[derive(Default)]
struct UncountedBytes {
    total: usize,
    by_sender: HashMap<SocketAddr, usize>,
}

impl UncountedBytes {
    fn add(&mut self, from: SocketAddr, bytes: usize) {
        self.total += bytes;
        if bytes > 0 {
            *self.by_sender.entry(from).or_default() += bytes;
        }
    }

    /// Returns the sender with the most bytes.
    fn top_sender(&self) -> Option<SocketAddr> {
        self.by_sender.iter().max_by_key(|(_, bytes)| **bytes).map(|(sender, _)| *sender)
    }
}

/// What to do with a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FilterDecision {
    Accept,
    Drop,
    /// Accept no more messages, because the loop must be restarted.
    Stop,
}

impl Filter {
    /// Returns a filter for a new loop that keeps the recorded violations.
    pub(crate) fn renewed(&self) -> Self {
        Self { monitored: Arc::default(), ..self.clone() }
    }

    /// Sets the chitchat instance to monitor.
    pub(crate) fn watch(&self, chitchat: Arc<tokio::sync::Mutex<Chitchat>>) {
        // Each filter watches one loop.
        drop(self.monitored.chitchat.set(chitchat));
    }

    /// Returns whether the loop must be restarted.
    pub(crate) fn is_overrun(&self) -> bool {
        self.monitored.overrun.load(Ordering::Relaxed)
    }

    /// Checks a message before it is processed, and the state that earlier messages produced.
    pub(crate) async fn check(&self, message: &GossipMessage) -> FilterDecision {
        let from = message.from;
        if has_recent_violation(&self.muted, from) {
            return FilterDecision::Drop;
        }

        let Some(chitchat) = self.monitored.chitchat.get() else { return FilterDecision::Accept };
        let chitchat = chitchat.lock().await;
        let states = chitchat.node_states();

        let mut uncounted = self.monitored.uncounted.lock();
        if uncounted.total >= RECOUNT_THRESHOLD {
            let drained = std::mem::take(&mut *uncounted);
            if value_bytes(states) > MAX_VALUE_BYTES {
                self.overrun(drained.top_sender());
                return FilterDecision::Stop;
            }
        }

        if fits(states, &message.processes) {
            uncounted.add(from, message.max_value_bytes);
            return FilterDecision::Accept;
        }

        if record_violation(&self.logged, from) {
            tracing::warn!(address = %from, "dropping gossip that exceeds the node limit");
        }
        FilterDecision::Drop
    }

    fn overrun(&self, sender: Option<SocketAddr>) {
        self.monitored.overrun.store(true, Ordering::Relaxed);
        if let Some(sender) = sender {
            record_violation(&self.muted, sender);
            tracing::warn!(
                address = %sender,
                mute_seconds = MUTE_DURATION.as_secs(),
                "gossip state is too large; muting the sender"
            );
        }
    }
}

/// Returns whether the digest has capacity for the unknown processes in a message.
fn fits(states: &BTreeMap<ChitchatId, NodeState>, processes: &[Identity]) -> bool {
    let unknown = processes.iter().filter(|process| !states.contains_key(&chitchat_id(process)));
    let known = states.keys().map(|id| &*id.node_id);
    has_capacity(digest_bytes(known.chain(unknown.map(|process| &*process.name))))
}

fn chitchat_id(process: &Identity) -> ChitchatId {
    ChitchatId::new(process.name.clone(), process.generation, process.addr)
}

fn value_bytes(states: &BTreeMap<ChitchatId, NodeState>) -> usize {
    let value_bytes = states.values().flat_map(NodeState::key_values_including_deleted);
    value_bytes.map(|(key, value)| key.len() + value.value.len()).sum()
}

fn has_recent_violation(violations: &Violations, from: SocketAddr) -> bool {
    violations.lock().get(&from).is_some_and(|at| at.elapsed() < MUTE_DURATION)
}

/// Records a violation. Returns whether it is the peer's first recent one.
fn record_violation(violations: &Violations, from: SocketAddr) -> bool {
    let mut violations = violations.lock();
    violations.retain(|_, at| at.elapsed() < MUTE_DURATION);
    if violations.len() >= MAX_VIOLATORS {
        return false;
    }
    violations.insert(from, Instant::now()).is_none()
}
