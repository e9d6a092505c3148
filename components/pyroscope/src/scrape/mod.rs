//! `pyroscope.scrape`: pulls profiles from all targets or, in a cluster, from those that this node owns.

mod arguments;
mod counts;
mod kinds;
mod pprof;
mod pull;
mod running;
mod share;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use bytes::{Buf as _, BufMut as _};
use cluster::ownership::{KeySpec, MAX_STATE_BYTES};
use cluster::{ClaimEvent, StartEvent, StopEvent};
use component::{BuildError, Component, Context, Event, Fanout, NoExports, RunError, Setup, Stop, Told};
use futures_util::future::join_all;
use model::flow::Downstream as _;
use net::{Client, ClientOptions, InternalAddress};
use parking_lot::Mutex;
use syntax::Block;
use tokio::time::{Instant, timeout};

pub use arguments::Arguments;
use counts::Counts;
use pull::{Pull, pulls};
use running::{Running, Shared, Status};
use share::Share;

/// The interval at which the component's health is updated from the targets' state.
const HEALTH_INTERVAL: Duration = Duration::from_secs(1);
/// How long a removed component waits to hand over its targets: 5 s for nodes that still have the component
/// to claim them, plus the handover timeout.
const FAREWELL: Duration = Duration::from_secs(8);
/// The interval at which a removed component checks whether the handover is complete.
const LOOK: Duration = Duration::from_millis(100);
/// The maximum number of profiles in the debug information.
const SHOWN: usize = 1000;

/// The `pyroscope.scrape` component.
pub struct Scrape {
    arguments: Arguments,
    shared: Arc<Shared>,
    share: Share,
    /// The profiles of all targets, by target key.
    wanted: HashMap<u64, Vec<Arc<Pull>>>,
    /// The scrape loops on this node, by target key.
    running: HashMap<u64, Vec<Running>>,
    /// The errors of invalid targets.
    invalid: Vec<String>,
    /// The reason why the latest arguments were rejected.
    refused: Option<String>,
    told: Told,
}

impl Component for Scrape {
    const NAME: &'static str = "pyroscope.scrape";
    type Arguments = Arguments;
    type Exports = NoExports;

    fn build(arguments: Arguments, setup: &Setup) -> Result<(Self, NoExports), BuildError> {
        let next = Fanout::new(arguments.forward_to.clone(), setup).map_err(BuildError::new)?;
        let client = ArcSwap::from_pointee(client(&arguments, setup)?);
        let dropped = setup.metrics().counter(
            "collector_scrape_dropped_profiles_total",
            "Scraped profiles that were dropped because every queue was full.",
        );
        let dropped = dropped.map_err(BuildError::new)?;
        let mut scrape = Self {
            shared: Arc::new(Shared { client, next: ArcSwap::from_pointee(next), dropped }),
            arguments,
            share: Share::new(setup),
            wanted: HashMap::new(),
            running: HashMap::new(),
            invalid: Vec::new(),
            refused: None,
            told: Told::default(),
        };
        scrape.claim();
        Ok((scrape, NoExports {}))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        let mut looks = tokio::time::interval(HEALTH_INTERVAL);
        let mut is_member = true;
        let stop = loop {
            tokio::select! {
                biased;
                event = context.next() => match event {
                    Event::Update(arguments) => self.update(arguments, context.setup()),
                    Event::Debug(reply) => reply.send(&self.info()),
                    Event::Stop(stop) => break stop,
                },
                event = self.share.next_event(), if is_member => match event {
                    Some(ClaimEvent::Start(start)) => self.take(start),
                    Some(ClaimEvent::Stop(stop)) => self.give(stop),
                    None => {
                        is_member = false;
                        self.running.clear();
                    }
                },
                _ = looks.tick() => self.report(context.setup()),
            }
        };
        if stop == Stop::Removed && self.share.is_shared() {
            self.take_leave().await;
        }
        self.running.clear();
        self.shared.next.load().each((), |queue| queue.flush());
        Ok(())
    }
}

fn client(arguments: &Arguments, setup: &Setup) -> Result<Client, BuildError> {
    let internal = setup.services().get::<InternalAddress>().map(|own| (*own).clone());
    Client::new(&arguments.http_client, ClientOptions { internal, ..ClientOptions::default() })
        .map_err(BuildError::new)
}

fn spec(pull: &Pull) -> KeySpec {
    KeySpec { key: pull.key, interval_ms: pull.interval.as_millis() as u64 }
}

impl Scrape {
    fn update(&mut self, arguments: Arguments, setup: &Setup) {
        let next = Fanout::new(arguments.forward_to.clone(), setup).map_err(BuildError::new);
        let is_same = arguments.http_client == self.arguments.http_client;
        let client = (!is_same).then(|| client(&arguments, setup)).transpose();
        self.refused = match (next, client) {
            (Ok(next), Ok(client)) => {
                self.shared.next.store(Arc::new(next));
                if let Some(client) = client {
                    self.shared.client.store(Arc::new(client));
                }
                self.arguments = arguments;
                None
            }
            (Err(error), _) | (_, Err(error)) => {
                self.arguments.targets = arguments.targets; // Targets are still updated.
                setup.health().refused(error);
                Some(setup.health().get().message)
            }
        };
        self.claim();
    }

    /// Hands over the targets and their cumulative state. Configurations change node by node, so other nodes
    /// may still have the component.
    async fn take_leave(&mut self) {
        self.arguments.targets.clear();
        self.claim();
        let until = Instant::now() + FAREWELL;
        while Instant::now() < until && self.share.holds_any().await {
            match timeout(LOOK, self.share.next_event()).await {
                Ok(Some(ClaimEvent::Stop(stop))) => self.give(stop),
                Ok(Some(ClaimEvent::Start(_))) | Err(_) => {}
                Ok(None) => return,
            }
        }
    }

    /// Computes the profiles to scrape and claims their targets in the cluster. Unchanged scrape loops keep
    /// running.
    fn claim(&mut self) {
        self.wanted.clear();
        self.invalid.clear();
        let mut known = HashSet::new();
        for target in &self.arguments.targets {
            match pulls(&target.0, &self.arguments) {
                Ok(pulls) => {
                    for pull in pulls.into_iter().filter(|pull| known.insert(pull.id)) {
                        self.wanted.entry(pull.key).or_default().push(Arc::new(pull));
                    }
                }
                Err(error) => self.invalid.push(error),
            }
        }
        let keys = self.wanted.values().filter_map(|pulls| pulls.first()).map(|pull| spec(pull)).collect();
        let is_shared = self.arguments.clustering.as_ref().is_some_and(|clustering| clustering.enabled);
        let is_changed = self.share.set(is_shared, keys);
        let mut before = std::mem::take(&mut self.running);
        let targets: Vec<u64> = self.wanted.keys().copied().collect();
        for key in targets {
            self.start(key, None, before.remove(&key).unwrap_or_default(), HashMap::new());
        }
        // These loops belong to removed targets. Keep them until the cluster sends a stop event, which may
        // request a handover; none follows a change of the clustering mode.
        if is_changed {
            before.into_values().flatten().for_each(|running| drop(running.finish()));
        } else {
            self.running.extend(before);
        }
    }

    /// Starts the scrape loops of a target, if this node owns it. `counted` is the cumulative state from the
    /// previous owner.
    fn start(
        &mut self,
        key: u64,
        first_slot: Option<u64>,
        mut before: Vec<Running>,
        mut counted: HashMap<u64, Counts>,
    ) {
        let Some(pulls) = self.wanted.get(&key) else { return };
        let mut running = Vec::with_capacity(pulls.len());
        for pull in pulls {
            let Some(schedule) = self.share.schedule(spec(pull)) else { break };
            let last =
                before.iter().position(|last| last.pull.id == pull.id).map(|at| before.swap_remove(at));
            let counts = match (last, counted.remove(&pull.id)) {
                (Some(last), None) if first_slot.is_none() && last.pull == *pull => {
                    running.push(last);
                    continue;
                }
                (last, Some(counts)) => {
                    last.map(Running::finish);
                    Arc::new(Mutex::new(counts))
                }
                (Some(last), None) => {
                    let counts = last.counts();
                    drop(last.finish()); // A running scrape completes.
                    counts
                }
                (None, None) => Arc::default(),
            };
            running.push(Running::start(pull.clone(), self.shared.clone(), schedule, first_slot, counts));
        }
        before.into_iter().for_each(|last| drop(last.finish()));
        if !running.is_empty() {
            self.running.insert(key, running);
        }
    }

    /// Handles gaining ownership of a target.
    fn take(&mut self, start: StartEvent) {
        self.share.take(start.key, start.lease);
        let before = self.running.remove(&start.key).unwrap_or_default();
        let counted = start.state.map(|state| from_state(&state)).unwrap_or_default();
        self.start(start.key, Some(start.first_slot), before, counted);
    }

    /// Handles losing ownership of a target.
    fn give(&mut self, stop: StopEvent) {
        self.share.give(stop.key);
        let running = self.running.remove(&stop.key).unwrap_or_default();
        let Some(handover) = stop.handover else {
            return running.into_iter().for_each(|running| drop(running.finish()));
        };
        handover.extend(running.iter().map(|running| running.pull.timeout).max().unwrap_or_default());
        tokio::spawn(async move {
            let left = join_all(running.into_iter().map(Running::finish_for_handover)).await;
            handover.with_state(to_state(left.into_iter().flatten()).into());
        });
    }

    /// Updates the component's health. It is unhealthy if no profile can be scraped. Partial failures are
    /// included in the health message, and logged when they change.
    fn report(&mut self, setup: &Setup) {
        let all = self.running.values().flatten();
        let tried: Vec<(String, String)> = all
            .map(|running| (running.pull.shown_url.clone(), running.status.lock().clone()))
            .filter(|(_, status)| status.began > 0)
            .map(|(url, status)| (url, status.error))
            .collect();
        let down: Vec<&(String, String)> = tried.iter().filter(|(_, error)| !error.is_empty()).collect();
        let first = down
            .iter()
            .min()
            .map(|(url, error)| format!("{url}: {}", error.trim_start_matches(&format!("{url}: "))));
        let pulled = first.map(|first| {
            format!("{} of {} profiles cannot be scraped, for example {first}", down.len(), tried.len())
        });
        let invalid = self.invalid.first().map(|first| {
            format!("{} of {} targets are invalid: {first}", self.invalid.len(), self.arguments.targets.len())
        });
        let wrong: Vec<String> = invalid.into_iter().chain(pulled).collect();
        let wrong = wrong.join("; ");
        self.told.tell(setup.id(), &wrong);
        let is_down = !tried.is_empty() && down.len() == tried.len();
        let has_none = !self.invalid.is_empty() && self.wanted.is_empty();
        match &self.refused {
            Some(refused) => setup.health().unhealthy(refused.clone()),
            None if is_down || has_none => setup.health().unhealthy(wrong),
            None if !wrong.is_empty() => setup.health().flawed(format!("scraping, but {wrong}")),
            None => setup.health().healthy("scraping"),
        }
    }

    fn info(&self) -> DebugInfo {
        let mut target: Vec<TargetInfo> =
            self.running.values().flatten().take(SHOWN).map(TargetInfo::from).collect();
        target.sort_by(|a, b| a.url.cmp(&b.url));
        DebugInfo { target }
    }
}

/// Serialises a target's cumulative state for its next owner: an ID, a length and the serialised [`Counts`]
/// for each profile that fits within the size limit.
fn to_state(counts: impl Iterator<Item = (u64, Vec<u8>)>) -> Vec<u8> {
    let mut state = Vec::new();
    for (id, bytes) in counts.filter(|(_, bytes)| !bytes.is_empty()) {
        if state.len() + 12 + bytes.len() <= MAX_STATE_BYTES {
            state.put_u64_le(id);
            state.put_u32_le(bytes.len() as u32);
            state.put_slice(&bytes);
        }
    }
    state
}

fn from_state(mut state: &[u8]) -> HashMap<u64, Counts> {
    let mut counts = HashMap::new();
    while state.len() >= 12 {
        let (id, len) = (state.get_u64_le(), state.get_u32_le() as usize);
        let Some((bytes, rest)) = state.split_at_checked(len) else { break };
        counts.insert(id, Counts::from_bytes(bytes));
        state = rest;
    }
    counts
}

/// Debug information for the UI.
#[derive(Block, Clone, Debug, PartialEq)]
struct DebugInfo {
    #[syntax(block)]
    target: Vec<TargetInfo>,
}

#[derive(Block, Clone, Debug, PartialEq)]
struct TargetInfo {
    url: String,
    health: String,
    labels: BTreeMap<String, String>,
    last_error: String,
    last_scrape: String,
    last_scrape_duration: Duration,
}

impl From<&Running> for TargetInfo {
    fn from(running: &Running) -> Self {
        let Status { error, began, took } = running.status.lock().clone();
        let health = match (began, error.is_empty()) {
            (0, _) => "unknown",
            (_, true) => "up",
            (_, false) => "down",
        };
        let labels = running.pull.labels.iter().map(|(name, value)| (name.to_owned(), value.to_owned()));
        Self {
            url: running.pull.shown_url.clone(),
            health: health.to_owned(),
            labels: labels.collect(),
            last_error: error,
            last_scrape: jiff::Timestamp::from_millisecond(began)
                .map(|at| at.to_string())
                .unwrap_or_default(),
            last_scrape_duration: took,
        }
    }
}

#[cfg(test)]
mod tests;
