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

use crate::{membership::Identity, transport::gossip_round::Round};

/// The size of a digest entry without its name (length, generation, address, heartbeat, versions).
const DIGEST_BYTES_PER_NODE: usize = 2 + 8 + 19 + 24;

/// The maximum size of the digest in a 65,507-byte message. chitchat subtracts it unchecked, so it must leave
/// space, which is used for deltas.
const MAX_DIGEST_BYTES: usize = 48 * 1024;

/// Bytes that processes of these names take in the digest.
pub(crate) fn digest_bytes<'a>(names: impl Iterator<Item = &'a str>) -> usize {
    names.map(|name| name.len() + DIGEST_BYTES_PER_NODE).sum()
}

/// Returns whether the digest has capacity for another name.
pub(crate) fn has_room(digest_bytes: usize, name: &str) -> bool {
    digest_bytes + name.len() + DIGEST_BYTES_PER_NODE <= MAX_DIGEST_BYTES
}

/// The maximum total size of all processes' keys and values. A multiple of what the largest cluster needs.
const MAX_VALUES: usize = 4 * 1024 * 1024;

/// Values are recounted after messages may have added this many bytes, because counting visits all of them.
const UNCOUNTED: usize = MAX_VALUES / 4;

/// How long a peer that exceeded the limit is ignored.
const MUTED: Duration = Duration::from_secs(600);

/// The maximum number of peers whose violations are remembered. Larger than a cluster.
const MAX_REMEMBERED: usize = 1024;

/// The time of each peer's last violation.
type Offences = Arc<Mutex<HashMap<SocketAddr, Instant>>>;

/// Filters the messages of one gossip loop.
#[derive(Clone, Default)]
pub(crate) struct Filter {
    watched: Arc<Watched>,
    muted: Offences,
    told: Offences,
}

#[derive(Default)]
struct Watched {
    chitchat: OnceLock<Arc<tokio::sync::Mutex<Chitchat>>>,
    overrun: AtomicBool,
    uncounted: Mutex<Uncounted>,
}

/// An upper bound of the value bytes received since the last count, by sender.
#[derive(Default)]
struct Uncounted {
    total: usize,
    by_sender: HashMap<SocketAddr, usize>,
}

impl Uncounted {
    fn add(&mut self, from: SocketAddr, bytes: usize) {
        self.total += bytes;
        if bytes > 0 {
            *self.by_sender.entry(from).or_default() += bytes;
        }
    }

    /// Returns the sender with the most bytes.
    fn first(&self) -> Option<SocketAddr> {
        self.by_sender.iter().max_by_key(|(_, bytes)| **bytes).map(|(sender, _)| *sender)
    }
}

/// What to do with a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    Take,
    Drop,
    /// Accept no more messages, because the loop must be restarted.
    Stop,
}

impl Filter {
    /// Returns a filter for a new loop that keeps the recorded violations.
    pub(crate) fn renewed(&self) -> Self {
        Self { watched: Arc::default(), ..self.clone() }
    }

    /// Sets the chitchat instance to monitor.
    pub(crate) fn watch(&self, chitchat: Arc<tokio::sync::Mutex<Chitchat>>) {
        // Each filter watches one loop.
        drop(self.watched.chitchat.set(chitchat));
    }

    /// Returns whether the loop must be restarted.
    pub(crate) fn is_overrun(&self) -> bool {
        self.watched.overrun.load(Ordering::Relaxed)
    }

    /// Checks a message before it is processed, and the state that earlier messages produced.
    pub(crate) async fn judge(&self, round: &Round) -> Verdict {
        let from = round.from;
        if recent(&self.muted, from) {
            return Verdict::Drop;
        }
        let Some(chitchat) = self.watched.chitchat.get() else { return Verdict::Take };
        let chitchat = chitchat.lock().await;
        let states = chitchat.node_states();
        let mut uncounted = self.watched.uncounted.lock();
        if uncounted.total >= UNCOUNTED {
            let before = std::mem::take(&mut *uncounted);
            if values(states) > MAX_VALUES {
                self.overrun(before.first());
                return Verdict::Stop;
            }
        }
        if fits(states, &round.processes) {
            uncounted.add(from, round.most_values);
            return Verdict::Take;
        }
        if note(&self.told, from) {
            tracing::warn!(address = %from, "dropping gossip that exceeds the node limit");
        }
        Verdict::Drop
    }

    fn overrun(&self, culprit: Option<SocketAddr>) {
        self.watched.overrun.store(true, Ordering::Relaxed);
        if let Some(culprit) = culprit {
            note(&self.muted, culprit);
            tracing::warn!(address = %culprit, mute_seconds = MUTED.as_secs(), "gossip state is too large; muting the sender");
        }
    }
}

/// Returns whether the digest has capacity for the unknown processes in a message.
fn fits(states: &BTreeMap<ChitchatId, NodeState>, named: &[Identity]) -> bool {
    let id = |process: &Identity| ChitchatId::new(process.name.clone(), process.generation, process.addr);
    let unknown = named.iter().filter(|process| !states.contains_key(&id(process)));
    let known = states.keys().map(|id| &*id.node_id);
    has_room(digest_bytes(known.chain(unknown.map(|process| &*process.name))), "")
}

fn values(states: &BTreeMap<ChitchatId, NodeState>) -> usize {
    let values = states.values().flat_map(NodeState::key_values_including_deleted);
    values.map(|(key, value)| key.len() + value.value.len()).sum()
}

fn recent(offences: &Offences, from: SocketAddr) -> bool {
    offences.lock().get(&from).is_some_and(|at| at.elapsed() < MUTED)
}

/// Records a violation. Returns whether it is the peer's first recent one.
fn note(offences: &Offences, from: SocketAddr) -> bool {
    let mut offences = offences.lock();
    offences.retain(|_, at| at.elapsed() < MUTED);
    if offences.len() >= MAX_REMEMBERED {
        return false;
    }
    offences.insert(from, Instant::now()).is_none()
}
