//! Derives the cluster's setup and a schedule of overlapping events from a seed.

mod impairment;

use std::fmt;
use std::time::Duration;

use loadtest::targets::mix;
use serde::Serialize;

pub use impairment::Impairment;

/// Steps start within this time. Their effects can last longer.
const LENGTH_MS: u64 = 20_000;
/// Permanent removals leave this many members, so that one can restart while two hold both replicas.
const MIN_MEMBERS: usize = 3;
const MAX_MEMBERS: usize = 5;
/// The series of an ordinary target.
const SERIES: usize = 3;

/// Everything that a seed determines.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Schedule {
    /// The seed.
    pub seed: u64,
    /// The condition under which the events happen.
    pub impairment: Impairment,
    /// The number of nodes before the first step.
    pub nodes: usize,
    /// The series of each target.
    pub series: usize,
    /// The replication factor.
    pub replicas: usize,
    /// The scrape interval.
    pub interval_ms: u64,
    /// The response time of a slow target. It is below the scrape timeout, which equals the interval.
    pub latency_ms: u64,
    /// The steps, in time order.
    pub steps: Vec<Step>,
}

/// An event and its time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Step {
    /// The earliest start, counted from the first delivery of all targets.
    pub at_ms: u64,
    /// What happens.
    #[serde(flatten)]
    pub event: Event,
}

/// A change to the cluster or its surroundings. Nodes are numbered from 1, as in their names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "event", rename_all = "snake_case")]
#[expect(missing_docs, reason = "`Display` describes each event")]
pub enum Event {
    Join { node: usize },
    Leave { node: usize },
    Kill { node: usize },
    KillAndRestart { node: usize, down_ms: u64, keep_storage: bool },
    Restart { node: usize, keep_storage: bool },
    RollingRestart { keep_storage: bool },
    RollingReload { change: Change, apart_ms: u64 },
    Outage { refuse_connections: bool, for_ms: u64 },
    SlowTargets { for_ms: u64 },
    SlowDiscovery { delay_ms: u64, for_ms: u64 },
    Partition { node: usize, for_ms: u64 },
    Stalls { node: usize, count: u32 },
    StaleDiscovery { node: usize, for_ms: u64 },
    ExpiredToken { node: usize, for_ms: u64 },
    ChangeUrl { keep_storage: bool },
    SlowLink { for_ms: u64 },
    ReplaceTargets { count: usize },
}

impl Event {
    fn changes_members(self) -> bool {
        matches!(
            self,
            Self::Join { .. }
                | Self::Leave { .. }
                | Self::Kill { .. }
                | Self::KillAndRestart { .. }
                | Self::Restart { .. }
                | Self::RollingRestart { .. }
        )
    }
}

/// What a reload or a rollout changes. No change alters the labels of a series.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Change {
    /// The scrape's `sample_limit`.
    SampleLimit,
    /// The scrape's `params`.
    Params,
    /// The label of the scrape component.
    ComponentLabel,
    /// The writer's `queue_config`.
    QueueConfig,
    /// The writer's URL, which still leads to the same receiver.
    Url,
}

/// A counter-based generator, so that a seed's schedule does not depend on a library version.
struct SeededRng {
    seed: u64,
    counter: u64,
}

impl SeededRng {
    fn below(&mut self, bound: u64) -> u64 {
        self.counter += 1;
        mix(mix(self.seed, 0), self.counter) % bound
    }

    /// A multiple of 100 ms in the inclusive range.
    fn millis(&mut self, min: u64, max: u64) -> u64 {
        min + self.below((max - min) / 100 + 1) * 100
    }

    fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.below(items.len() as u64) as usize]
    }

    fn one_in(&mut self, count: u64) -> bool {
        self.below(count) == 0
    }
}

impl Schedule {
    /// The schedule of a seed. It is the same on every machine. `impairment` replaces that of the seed.
    #[must_use]
    pub fn new(seed: u64, impairment: Option<Impairment>) -> Self {
        let impairment = impairment.unwrap_or_else(|| Impairment::of_seed(seed));
        let mut random = SeededRng { seed, counter: 0 };
        let nodes = random.pick(&[3, 4]) + usize::from(impairment.occupies_a_node());
        let replicas = random.pick(&[1, 1, 2]);
        let (interval_ms, latency_ms) = random.pick(&[(1_000, 400), (2_000, 1_200), (4_000, 3_000)]);

        let mut steps = conditions(&mut random);
        steps.extend(node_events(&mut random, nodes));

        let mut schedule =
            Self { seed, impairment, nodes, series: SERIES, replicas, interval_ms, latency_ms, steps };
        impairment.apply(&mut schedule, &mut random);
        schedule.steps.sort_by_key(|step| step.at_ms);
        schedule
    }

    /// Returns a schedule of the given steps, without replication.
    #[must_use]
    pub fn of_steps(nodes: usize, interval: Duration, mut steps: Vec<Step>) -> Self {
        let interval_ms = interval.as_millis() as u64;
        steps.sort_by_key(|step| step.at_ms);

        Self {
            seed: 0,
            impairment: Impairment::None,
            nodes,
            series: SERIES,
            replicas: 1,
            interval_ms,
            latency_ms: interval_ms / 10,
            steps,
        }
    }

    /// Returns the number of targets that replace others during the run.
    #[must_use]
    pub fn added_targets(&self) -> usize {
        let added = |step: &Step| if let Event::ReplaceTargets { count } = step.event { count } else { 0 };
        self.steps.iter().map(added).sum()
    }

    fn removes(&self, node: usize) -> bool {
        self.steps.iter().any(|step| [Event::Leave { node }, Event::Kill { node }].contains(&step.event))
    }

    /// The initial nodes and those that join later.
    pub fn total_nodes(&self) -> usize {
        self.nodes + self.steps.iter().filter(|step| matches!(step.event, Event::Join { .. })).count()
    }
}

/// Long-lasting events, drawn independently so that they overlap each other and the node events.
fn conditions(random: &mut SeededRng) -> Vec<Step> {
    let mut steps = Vec::new();
    let mut at_ms = random.millis(500, 8_000);
    for _ in 0..random.pick(&[0, 1, 1, 1, 2]) {
        let for_ms = random.millis(3_000, 12_000).min(LENGTH_MS + 3_000 - at_ms);
        steps.push(Step { at_ms, event: Event::Outage { refuse_connections: random.one_in(2), for_ms } });
        at_ms += for_ms + random.millis(300, 3_000);
        if at_ms >= LENGTH_MS {
            break;
        }
    }
    if random.one_in(2) {
        let event = Event::SlowTargets { for_ms: random.millis(6_000, 14_000) };
        steps.push(Step { at_ms: random.millis(0, 8_000), event });
    }
    if random.one_in(2) {
        let (delay_ms, for_ms) = (random.millis(2_000, 5_000), random.millis(6_000, 12_000));
        steps.push(Step { at_ms: random.millis(0, 8_000), event: Event::SlowDiscovery { delay_ms, for_ms } });
    }
    if random.one_in(2) {
        let changes = [Change::SampleLimit, Change::Params, Change::ComponentLabel, Change::QueueConfig];
        let (change, apart_ms) = (random.pick(&changes), random.millis(300, 2_500));
        steps
            .push(Step { at_ms: random.millis(0, 12_000), event: Event::RollingReload { change, apart_ms } });
    }
    steps
}

fn node_events(random: &mut SeededRng, nodes: usize) -> Vec<Step> {
    let mut members: Vec<usize> = (1..=nodes).collect();
    let (mut newest, mut has_rolling_restart) = (nodes, false);
    let mut steps = Vec::new();
    let mut at_ms = random.millis(1_000, 4_000);
    while at_ms < LENGTH_MS {
        let (node, keep_storage) = (random.pick(&members), !random.one_in(3));
        let event = match random.below(12) {
            0..=2 if members.len() < MAX_MEMBERS => {
                newest += 1;
                members.push(newest);
                Event::Join { node: newest }
            }
            3..=5 if members.len() > MIN_MEMBERS => {
                members.retain(|member| *member != node);
                if random.one_in(4) { Event::Kill { node } } else { Event::Leave { node } }
            }
            6..=8 => Event::KillAndRestart { node, down_ms: random.millis(0, 5_000), keep_storage },
            9..=10 => Event::Restart { node, keep_storage },
            11 if !has_rolling_restart && at_ms < LENGTH_MS / 2 => {
                has_rolling_restart = true;
                Event::RollingRestart { keep_storage }
            }
            _ => continue,
        };
        steps.push(Step { at_ms, event });
        // A third of the events start while the previous one is still in progress.
        at_ms += if random.one_in(3) { random.millis(100, 800) } else { random.millis(2_500, 7_000) };
    }
    steps
}

/// Formats milliseconds as seconds with one decimal.
fn seconds(ms: u64) -> String {
    format!("{:.1}s", ms as f64 / 1e3)
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let storage = |keep| if keep { "with storage" } else { "without storage" };
        match *self {
            Self::Join { node } => write!(f, "node-{node} joins"),
            Self::Leave { node } => write!(f, "node-{node} leaves"),
            Self::Kill { node } => write!(f, "kill node-{node} permanently"),
            Self::KillAndRestart { node, down_ms, keep_storage } => {
                write!(f, "kill node-{node}, restart it after {} {}", seconds(down_ms), storage(keep_storage))
            }
            Self::Restart { node, keep_storage } => {
                write!(f, "restart node-{node} {}", storage(keep_storage))
            }
            Self::RollingRestart { keep_storage } => write!(f, "rolling restart {}", storage(keep_storage)),
            Self::RollingReload { change, apart_ms } => {
                let change = match change {
                    Change::SampleLimit => "sample_limit",
                    Change::Params => "params",
                    Change::ComponentLabel => "the scrape component's label",
                    Change::QueueConfig => "queue_config",
                    Change::Url => "the URL",
                };
                write!(f, "rolling reload that changes {change}, {} apart", seconds(apart_ms))
            }
            Self::Outage { refuse_connections: reject_connections, for_ms } => {
                let behavior = if reject_connections { "refuses connections" } else { "responds with 503" };
                write!(f, "receiver {behavior} for {}", seconds(for_ms))
            }
            Self::Partition { node, for_ms } => write!(f, "node-{node} is cut off for {}", seconds(for_ms)),
            Self::Stalls { node, count } => write!(f, "node-{node} stalls {count} times"),
            Self::StaleDiscovery { node, for_ms } => {
                write!(f, "discovery fails on node-{node} for {}", seconds(for_ms))
            }
            Self::ExpiredToken { node, for_ms } => {
                write!(f, "receiver denies node-{node} for {}", seconds(for_ms))
            }
            Self::ChangeUrl { keep_storage } => write!(f, "rollout of a new URL {}", storage(keep_storage)),
            Self::ReplaceTargets { count } => write!(f, "the {count} oldest targets are replaced"),
            Self::SlowLink { for_ms } => write!(f, "links are slow for {}", seconds(for_ms)),
            Self::SlowTargets { for_ms } => write!(f, "targets are slow for {}", seconds(for_ms)),
            Self::SlowDiscovery { delay_ms, for_ms } => {
                write!(f, "discovery takes {} for {}", seconds(delay_ms), seconds(for_ms))
            }
        }
    }
}

impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "seed {}: {} nodes, replication factor {}, interval {}, slow targets take {}",
            self.seed,
            self.nodes,
            self.replicas,
            seconds(self.interval_ms),
            seconds(self.latency_ms)
        )?;
        self.steps.iter().try_for_each(|step| write!(f, "\n  {:>6}  {}", seconds(step.at_ms), step.event))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn the_seed_determines_the_schedule() {
        assert_eq!(Schedule::new(7, None), Schedule::new(7, None));
        let distinct: HashSet<_> =
            (0..100).map(|seed| format!("{:?}", Schedule::new(seed, None).steps)).collect();
        assert_eq!(distinct.len(), 100);
    }

    #[test]
    fn steps_name_only_members_and_keep_enough_of_them() {
        for schedule in (0..2_000).chain([u64::MAX]).map(|seed| Schedule::new(seed, Some(Impairment::None))) {
            let mut members: HashSet<_> = (1..=schedule.nodes).collect();
            for step in &schedule.steps {
                let valid = match step.event {
                    Event::Join { node } => members.insert(node) && node <= schedule.total_nodes(),
                    Event::Leave { node } | Event::Kill { node } => members.remove(&node),
                    Event::KillAndRestart { node, .. } | Event::Restart { node, .. } => {
                        members.contains(&node)
                    }
                    _ => true,
                };
                assert!(valid && step.at_ms < LENGTH_MS, "{schedule}");
                assert!((MIN_MEMBERS..=MAX_MEMBERS).contains(&members.len()), "{schedule}");
            }
        }
    }

    #[test]
    fn a_hundred_seeds_combine_every_event_with_an_outage() {
        let mut kinds = HashSet::new();
        for schedule in (1..=100).map(|seed| Schedule::new(seed, None)) {
            for outage in &schedule.steps {
                let Event::Outage { for_ms, .. } = outage.event else { continue };
                let during = |step: &&Step| (outage.at_ms..outage.at_ms + for_ms).contains(&step.at_ms);
                kinds.extend(schedule.steps.iter().filter(during).map(|s| std::mem::discriminant(&s.event)));
            }
        }
        assert_eq!(kinds.len(), 16);
    }
}
