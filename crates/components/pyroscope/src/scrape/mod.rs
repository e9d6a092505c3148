//! `pyroscope.scrape`: pulls profiles from all targets or, in a cluster, from those that this node owns.

mod arguments;
mod delta;
mod kinds;
mod ownership;
mod scrape_loop;
mod spec;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use bytes::{Buf as _, BufMut as _};
use cluster::ownership::MAX_STATE_BYTES;
use cluster::slots::SlotNumber;
use cluster::{ClaimEvent, StartEvent, StopEvent};
use component::{
    BuildError, ClassifiedError, Component, Context, ErrorKind, Event, FailureLog, Fanout, NoExports,
    RunError, Setup, Stop,
};
use futures_util::future::join_all;
use model::flow::Downstream as _;
use net::{Client, ClientOptions, InternalAddress};
use parking_lot::Mutex;
use syntax::Block;
use tokio::time::{Instant, timeout};

pub use arguments::Arguments;
use delta::DeltaState;
use ownership::TargetOwnership;
use scrape_loop::{ScrapeContext, ScrapeLoop, Status};
use self_metrics::{AccountEntry, LossCause, items};
use spec::{ScrapeSpec, specs_for_target};

/// The interval at which the component's health is updated from the targets' state.
const HEALTH_INTERVAL: Duration = Duration::from_secs(1);
/// How long a removed component waits to hand over its targets: 5 s for nodes that still have the component
/// to claim them, plus the handover timeout.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(8);
/// The interval at which a removed component checks whether the handover is complete.
const HANDOVER_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The maximum number of profiles in the debug information.
const MAX_DEBUG_PROFILES: usize = 1000;

/// The `pyroscope.scrape` component.
pub struct Scrape {
    arguments: Arguments,
    shared: Arc<ScrapeContext>,
    ownership: TargetOwnership,
    /// The profiles of all targets, by target key.
    specs_by_target: HashMap<u64, Vec<Arc<ScrapeSpec>>>,
    /// The scrape loops on this node, by target key.
    running: HashMap<u64, Vec<ScrapeLoop>>,
    /// The errors of invalid targets.
    invalid: Vec<String>,
    /// The reason why the latest arguments were rejected.
    update_error: Option<ClassifiedError>,
    failure_log: FailureLog,
}

impl Component for Scrape {
    const NAME: &'static str = "pyroscope.scrape";
    type Arguments = Arguments;
    type Exports = NoExports;

    fn build(arguments: Arguments, setup: &Setup) -> Result<(Self, NoExports), BuildError> {
        let next = Fanout::new(arguments.forward_to.clone(), setup).map_err(BuildError::new)?;
        let client = ArcSwap::from_pointee(client(&arguments, setup)?);
        let dropped = setup.metrics().loss_counter(
            "collector_scrape_dropped_profiles_total",
            "Scraped profiles that were dropped because every queue was full.",
            AccountEntry::lost(items::PROFILES, LossCause::QueueFull),
        );
        let dropped = dropped.map_err(BuildError::new)?;
        let mut scrape = Self {
            shared: Arc::new(ScrapeContext { client, next: ArcSwap::from_pointee(next), dropped }),
            arguments,
            ownership: TargetOwnership::new(setup),
            specs_by_target: HashMap::new(),
            running: HashMap::new(),
            invalid: Vec::new(),
            update_error: None,
            failure_log: FailureLog::default(),
        };
        scrape.claim();
        Ok((scrape, NoExports {}))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        let mut health_ticks = tokio::time::interval(HEALTH_INTERVAL);
        let mut is_member = true;
        let stop = loop {
            tokio::select! {
                biased;
                event = context.next() => match event {
                    Event::Update(arguments) => self.update(arguments, context.setup()),
                    Event::Debug(reply) => reply.send(&self.info()),
                    Event::Stop(stop) => break stop,
                },
                event = self.ownership.next_event(), if is_member => match event {
                    Some(ClaimEvent::Start(start)) => self.on_claim_start(start),
                    Some(ClaimEvent::Stop(stop)) => self.on_claim_stop(stop),
                    None => {
                        is_member = false;
                        self.running.clear();
                    }
                },
                _ = health_ticks.tick() => self.report_health(context.setup()),
            }
        };
        if stop == Stop::Removed {
            self.hand_over_targets().await;
        }
        self.running.clear();
        self.shared.next.load().flush_all(());
        Ok(())
    }
}

fn client(arguments: &Arguments, setup: &Setup) -> Result<Client, BuildError> {
    let internal = setup.services().get::<InternalAddress>().map(|address| (*address).clone());
    let options = ClientOptions { internal, ..ClientOptions::default() };

    Ok(Client::new(&arguments.http_client, options).map_err(net::classified)?)
}

impl Scrape {
    fn update(&mut self, arguments: Arguments, setup: &Setup) {
        let next = Fanout::new(arguments.forward_to.clone(), setup).map_err(BuildError::new);
        let is_same_client = arguments.http_client == self.arguments.http_client;
        let client = if is_same_client { Ok(None) } else { client(&arguments, setup).map(Some) };
        self.update_error = match (next, client) {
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
                setup.health().reject_update(error);
                Some(setup.health().get().error())
            }
        };
        self.claim();
    }

    /// Hands over the targets and their cumulative state. Configurations change node by node, so other nodes
    /// may still have the component.
    async fn hand_over_targets(&mut self) {
        self.arguments.targets.clear();
        self.claim();
        let deadline = Instant::now() + HANDOVER_TIMEOUT;
        while Instant::now() < deadline && self.ownership.holds_any().await {
            match timeout(HANDOVER_POLL_INTERVAL, self.ownership.next_event()).await {
                Ok(Some(ClaimEvent::Stop(stop))) => self.on_claim_stop(stop),
                Ok(Some(ClaimEvent::Start(_))) | Err(_) => {}
                Ok(None) => return,
            }
        }
    }

    /// Computes the profiles to scrape and claims their targets in the cluster. Unchanged scrape loops keep
    /// running.
    fn claim(&mut self) {
        self.specs_by_target.clear();
        self.invalid.clear();
        let is_changed = self.ownership.configure(self.arguments.clustering.as_ref());

        let mut seen = HashSet::new();
        for target in &self.arguments.targets {
            match specs_for_target(&target.0, &self.arguments) {
                Ok(mut scrape_specs) => {
                    scrape_specs.retain(|scrape_spec| seen.insert(scrape_spec.id));
                    let Some(first) = scrape_specs.first() else { continue };

                    let key = self.ownership.key(first.key, &scrape_specs);
                    self.specs_by_target
                        .entry(key)
                        .or_default()
                        .extend(scrape_specs.into_iter().map(Arc::new));
                }
                Err(error) => self.invalid.push(error),
            }
        }
        let firsts = self.specs_by_target.iter().filter_map(|(key, specs)| Some((*key, &**specs.first()?)));
        self.ownership.set_targets(firsts);

        let mut previous = std::mem::take(&mut self.running);
        let targets: Vec<u64> = self.specs_by_target.keys().copied().collect();
        for key in targets {
            self.start(key, None, previous.remove(&key).unwrap_or_default(), HashMap::new());
        }
        // These loops belong to removed targets. Keep them until the cluster sends a stop event, which may
        // request a handover; none follows a change of the clustering mode.
        if is_changed {
            previous.into_values().flatten().for_each(|running| drop(running.finish()));
        } else {
            self.running.extend(previous);
        }
    }

    /// Starts the scrape loops of a target, if this node owns it. `inherited` is the cumulative state from
    /// the previous owner.
    fn start(
        &mut self,
        key: u64,
        first_slot: Option<SlotNumber>,
        mut previous: Vec<ScrapeLoop>,
        mut inherited: HashMap<u64, DeltaState>,
    ) {
        let Some(scrape_specs) = self.specs_by_target.get(&key) else { return };
        let mut running = Vec::with_capacity(scrape_specs.len());
        for scrape_spec in scrape_specs {
            let Some(schedule) = self.ownership.schedule(key, scrape_spec) else { break };
            let previous_loop = previous
                .iter()
                .position(|previous_loop| previous_loop.spec.id == scrape_spec.id)
                .map(|at| previous.swap_remove(at));
            let delta_state = match (previous_loop, inherited.remove(&scrape_spec.id)) {
                (Some(previous_loop), None) if first_slot.is_none() && previous_loop.spec == *scrape_spec => {
                    running.push(previous_loop);
                    continue;
                }
                (previous_loop, Some(delta_state)) => {
                    if let Some(previous_loop) = previous_loop {
                        drop(previous_loop.finish());
                    }
                    Arc::new(Mutex::new(delta_state))
                }
                (Some(previous_loop), None) => {
                    let delta_state = previous_loop.delta_state();
                    drop(previous_loop.finish()); // A running scrape completes.
                    delta_state
                }
                (None, None) => Arc::default(),
            };
            running.push(ScrapeLoop::start(
                scrape_spec.clone(),
                self.shared.clone(),
                schedule,
                first_slot,
                delta_state,
            ));
        }
        previous.into_iter().for_each(|previous_loop| drop(previous_loop.finish()));
        if !running.is_empty() {
            self.running.insert(key, running);
        }
    }

    /// Handles gaining ownership of a target.
    fn on_claim_start(&mut self, start: StartEvent) {
        self.ownership.add_lease(start.key, start.lease);
        let previous = self.running.remove(&start.key).unwrap_or_default();
        let inherited = start.state.map(|state| decode_handover_state(&state)).unwrap_or_default();
        self.start(start.key, Some(start.first_slot), previous, inherited);
    }

    /// Handles losing ownership of a target.
    fn on_claim_stop(&mut self, stop: StopEvent) {
        self.ownership.remove_lease(stop.key);
        let running = self.running.remove(&stop.key).unwrap_or_default();
        let Some(handover) = stop.handover else {
            return running.into_iter().for_each(|running| drop(running.finish()));
        };
        handover.extend(running.iter().map(|running| running.spec.timeout).max().unwrap_or_default());
        attribution::spawn(async move {
            let states = join_all(running.into_iter().map(ScrapeLoop::finish_for_handover)).await;
            handover.with_state(encode_handover_state(states.into_iter().flatten()).into());
        });
    }

    /// Updates the component's health. It is unhealthy if no profile can be scraped. Partial failures are
    /// included in the health message, and logged when they change.
    fn report_health(&mut self, setup: &Setup) {
        let loops = self.running.values().flatten();
        let attempted: Vec<(String, ClassifiedError)> = loops
            .map(|running| (running.spec.redacted_url.clone(), running.status.lock().clone()))
            .filter(|(_, status)| status.started_at > 0)
            .map(|(url, status)| (url, status.error))
            .collect();
        let down: Vec<_> = attempted.iter().filter(|(_, error)| !error.message.is_empty()).collect();

        let first = down.iter().min();
        let kind = first.map_or(ErrorKind::Other, |(_, error)| error.kind);
        let first = first
            .map(|(url, error)| format!("{url}: {}", error.message.trim_start_matches(&format!("{url}: "))));
        let scrape_error = first.map(|first| {
            format!("{} of {} profiles cannot be scraped, for example {first}", down.len(), attempted.len())
        });
        let invalid = self.invalid.first().map(|first| {
            format!("{} of {} targets are invalid: {first}", self.invalid.len(), self.arguments.targets.len())
        });
        let problems: Vec<String> = invalid.into_iter().chain(scrape_error).collect();
        let problems = problems.join("; ");
        self.failure_log.update(setup.id(), &problems);
        let is_down = !attempted.is_empty() && down.len() == attempted.len();
        let has_no_valid_target = !self.invalid.is_empty() && self.specs_by_target.is_empty();
        match &self.update_error {
            Some(update_error) => setup.health().unhealthy(update_error.clone()),
            None if is_down || has_no_valid_target => setup.health().unhealthy(kind.error(problems)),
            None if !problems.is_empty() => {
                setup.health().degraded(kind.error(format!("scraping, but {problems}")))
            }
            None => setup.health().healthy("scraping"),
        }
    }

    fn info(&self) -> DebugInfo {
        let mut target: Vec<TargetInfo> =
            self.running.values().flatten().take(MAX_DEBUG_PROFILES).map(TargetInfo::from).collect();
        target.sort_by(|a, b| a.url.cmp(&b.url));
        DebugInfo { target }
    }
}

/// Serialises a target's cumulative state for its next owner: an ID, a length and the serialised
/// [`DeltaState`] for each profile that fits within the size limit.
fn encode_handover_state(states: impl Iterator<Item = (u64, Vec<u8>)>) -> Vec<u8> {
    let mut state = Vec::new();
    for (id, bytes) in states.filter(|(_, bytes)| !bytes.is_empty()) {
        if state.len() + 12 + bytes.len() <= MAX_STATE_BYTES {
            state.put_u64_le(id);
            state.put_u32_le(bytes.len() as u32);
            state.put_slice(&bytes);
        }
    }
    state
}

fn decode_handover_state(mut state: &[u8]) -> HashMap<u64, DeltaState> {
    let mut states = HashMap::new();
    while state.len() >= 12 {
        let (id, len) = (state.get_u64_le(), state.get_u32_le() as usize);
        let Some((bytes, rest)) = state.split_at_checked(len) else { break };
        states.insert(id, DeltaState::from_bytes(bytes));
        state = rest;
    }
    states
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

impl From<&ScrapeLoop> for TargetInfo {
    fn from(running: &ScrapeLoop) -> Self {
        let Status { error, started_at, duration } = running.status.lock().clone();
        let health = match (started_at, error.message.is_empty()) {
            (0, _) => "unknown",
            (_, true) => "up",
            (_, false) => "down",
        };
        let labels = running.spec.labels.iter().map(|(name, value)| (name.to_owned(), value.to_owned()));
        Self {
            url: running.spec.redacted_url.clone(),
            health: health.to_owned(),
            labels: labels.collect(),
            last_error: error.message,
            last_scrape: jiff::Timestamp::from_millisecond(started_at)
                .map(|at| at.to_string())
                .unwrap_or_default(),
            last_scrape_duration: duration,
        }
    }
}

/// Fuzzing entry point for pprof profiles and the handover state of their deltas.
#[doc(hidden)]
pub fn fuzz(data: &[u8]) {
    drop(decode_handover_state(data));
    let body = bytes::Bytes::copy_from_slice(data);
    let mut state = DeltaState::default();
    // The first profile is only the baseline.
    for _ in 0..2 {
        drop(state.compute_delta(&body, kinds::STANDARD[0].cumulative_types));
        state = DeltaState::from_bytes(&state.to_bytes());
    }
}

#[cfg(test)]
mod tests;
