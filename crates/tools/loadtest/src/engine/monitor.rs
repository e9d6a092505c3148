//! Polls the nodes during a scenario, for the live table and for the per-node costs in the report. Gaps and
//! duplicates that the verifier finds between polls are attributed to the target's current owner.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use process_kit::http::FetchError;
use tokio::task::JoinSet;

use crate::clock::{millis, now_ms};
use crate::local_cluster::{ActiveTarget, LocalCluster, Node, State, metric_sum};
use crate::report::NodeCost;
use crate::stats::ProcessStats;
use crate::verifier::{LiveCounters, Verifier};

/// The counter of sent samples, which has the same name in Alloy and the collector.
const SENT_SAMPLES_METRIC: &str = "prometheus_remote_storage_samples_total";
/// The counter of the samples that a component has passed on, likewise.
const FORWARDED_SAMPLES_METRIC: &str = "prometheus_forwarded_samples_total";
/// The poll timeout. A node that does not respond in time keeps its last values.
const POLL_TIMEOUT: Duration = Duration::from_millis(900);

/// The longest expected time between polls, including the poll timeout and some slack.
const MAX_POLL_GAP: Duration = Duration::from_millis(2_200);

/// One row.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct NodeRow {
    pub(crate) name: String,
    pub(crate) state: String,
    pub(crate) targets: Option<usize>,
    pub(crate) samples_per_second: Option<f64>,
    pub(crate) gaps: u64,
    pub(crate) duplicates: u64,
    pub(crate) rss_bytes: Option<u64>,
}

/// A snapshot of the cluster for display.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ClusterView {
    pub(crate) load: String,
    pub(crate) elapsed: Duration,
    pub(crate) total_duration: Duration,
    pub(crate) rows: Vec<NodeRow>,
    pub(crate) gaps: u64,
    pub(crate) duplicates: u64,
    /// The number of targets whose latest sample arrived more than 2.5 intervals ago.
    pub(crate) late: usize,
    pub(crate) samples_per_second: f64,
}

/// The state accumulated from earlier polls.
#[derive(Debug, Default)]
pub(crate) struct ClusterMonitor {
    nodes: BTreeMap<String, NodeHistory>,
    live: HashMap<String, LiveCounters>,
    /// The last known owner of each target.
    owners: HashMap<String, String>,
    moves: u64,
    samples: Option<(Instant, u64)>,
    stalls: CpuStalls,
}

/// Tracks CPU starvation on the machine, which can cause a guarantee to be violated.
#[derive(Debug, Default)]
struct CpuStalls {
    last_poll: Option<Instant>,
    /// The cumulative CPU wait time of each process, by PID.
    waited: HashMap<u32, f64>,
    longest: Duration,
}

#[derive(Debug, Default)]
struct NodeHistory {
    result: PollResult,
    rate: Option<f64>,
    sent: Option<(Instant, f64)>,
    gaps: u64,
    duplicates: u64,
    usage: ResourceUsage,
}

/// The work and cost of a node since the scenario started, across all of its processes.
#[derive(Debug, Default)]
struct ResourceUsage {
    pid: u32,
    cpu_seconds: ProcessCounter,
    sent: ProcessCounter,
    scraped: ProcessCounter,
    rss_bytes: u64,
    peak_rss_bytes: u64,
    /// The first and last time at which the node was seen running.
    observed: Option<(Instant, Instant)>,
}

/// The increase of a counter that starts from zero in each process of a node.
#[derive(Debug, Default)]
struct ProcessCounter {
    increase: f64,
    last: f64,
}

impl ProcessCounter {
    fn update(&mut self, value: Option<f64>) {
        let Some(value) = value else { return };
        self.increase += (value - self.last).max(0.0);
        self.last = value;
    }
}

/// The result of polling a node. A field is `None` if its request failed.
#[derive(Clone, Debug, Default)]
pub(crate) struct PollResult {
    targets: Option<Vec<String>>,
    sent: Option<f64>,
    scraped: Option<f64>,
    state: Option<String>,
    process: Option<(u32, ProcessStats)>,
}

impl PollResult {
    /// Fills in missing fields from the previous poll of the same process.
    fn fill_missing_from(&mut self, last: &mut Self) {
        let pid = |result: &Self| result.process.map(|(pid, _)| pid);
        if pid(self) == pid(last) {
            self.targets = self.targets.take().or_else(|| last.targets.take());
            self.state = self.state.take().or_else(|| last.state.take());
        }
    }
}

impl ClusterMonitor {
    /// Records the results of one poll.
    pub(crate) fn record_poll(&mut self, results: Vec<(String, PollResult)>) {
        self.update_owners(&results);
        self.stalls.record(results.iter().filter_map(|(_, result)| result.process));
        for (name, mut result) in results {
            let history = self.nodes.entry(name).or_default();
            result.fill_missing_from(&mut history.result);
            if let Some(sent) = result.sent {
                let now = Instant::now();
                history.rate = history
                    .sent
                    .map(|(at, before)| (sent - before).max(0.0) / (now - at).as_secs_f64().max(0.001));
                history.sent = Some((now, sent));
            }
            if let Some((pid, stats)) = result.process {
                history.usage.add(pid, stats, result.sent, result.scraped);
            }
            history.result = result;
        }
    }

    /// Updates target ownership. A target that two nodes briefly list stays with its previous owner.
    fn update_owners(&mut self, results: &[(String, PollResult)]) {
        let mut listed: HashMap<&str, Vec<&str>> = HashMap::new();
        for (name, result) in results {
            for target in result.targets.iter().flatten() {
                listed.entry(target).or_default().push(name);
            }
        }
        for (target, names) in listed {
            match self.owners.get(target) {
                Some(owner) if names.contains(&owner.as_str()) => {}
                before => {
                    self.moves += u64::from(before.is_some());
                    self.owners.insert(target.to_owned(), names[0].to_owned());
                }
            }
        }
    }

    /// Resets the baselines when the scenario starts, so that startup costs are excluded.
    pub(crate) fn begin(&mut self) {
        for history in self.nodes.values_mut() {
            history.usage.begin();
        }
        self.moves = 0;
        self.stalls.longest = Duration::ZERO;
    }

    /// Returns the longest time that a node or the load test waited for a CPU between two polls.
    pub(crate) fn longest_stall(&self) -> Duration {
        self.stalls.longest
    }

    /// Returns the number of observed ownership changes.
    pub(crate) fn moves(&self) -> u64 {
        self.moves
    }

    /// Returns the last known targets of a node.
    pub(crate) fn targets_owned_by(&self, name: &str) -> Vec<String> {
        self.owners.iter().filter(|(_, owner)| *owner == name).map(|(target, _)| target.clone()).collect()
    }

    /// Returns the work and cost of each node.
    pub(crate) fn costs(&self, cluster: &LocalCluster) -> Vec<NodeCost> {
        let cost = |node: &Arc<Node>| {
            let history = self.nodes.get(node.name())?;
            let targets = history.result.targets.as_ref().filter(|_| node.is_alive()).map(Vec::len);
            Some(history.usage.cost(node.name(), &state(node.state(), None), targets))
        };
        cluster.nodes().iter().filter_map(cost).collect()
    }

    /// Builds the snapshot for display.
    pub(crate) fn view(
        &mut self,
        cluster: &LocalCluster,
        verifier: &Verifier,
        interval: Duration,
    ) -> ClusterView {
        let live = verifier.live();
        let late = late(&live, interval);
        let (gaps, duplicates) = self.attribute_to_owners(live);
        let samples_per_second = self.rate(verifier.totals().samples);
        let rows = cluster.nodes().iter().map(|n| self.row(n)).collect();
        ClusterView { rows, gaps, duplicates, late, samples_per_second, ..ClusterView::default() }
    }

    /// Attributes new gaps and duplicates to the owners of their targets. Returns the totals over all
    /// targets.
    fn attribute_to_owners(&mut self, live: HashMap<String, LiveCounters>) -> (u64, u64) {
        for (target, now) in &live {
            let before = self.live.get(target).copied().unwrap_or_default();
            let Some(history) = self.owners.get(target).and_then(|owner| self.nodes.get_mut(owner)) else {
                continue;
            };
            history.gaps += now.gaps - before.gaps;
            history.duplicates += now.duplicates.saturating_sub(before.duplicates);
        }
        self.live = live;
        let sum = |counter: fn(&LiveCounters) -> u64| self.live.values().map(counter).sum();
        (sum(|l| l.gaps), sum(|l| l.duplicates))
    }

    fn rate(&mut self, samples: u64) -> f64 {
        let now = Instant::now();
        let before = self.samples.replace((now, samples));
        before.map_or(0.0, |(at, before)| {
            samples.saturating_sub(before) as f64 / (now - at).as_secs_f64().max(0.001)
        })
    }

    fn row(&self, node: &Node) -> NodeRow {
        let history = self.nodes.get(node.name());
        let alive = node.is_alive();
        let result = history.map(|s| &s.result).filter(|_| alive);
        NodeRow {
            name: node.name().to_owned(),
            state: state(node.state(), result.and_then(|a| a.state.clone())),
            targets: result.and_then(|a| a.targets.as_ref()).map(Vec::len),
            samples_per_second: history.filter(|_| alive).and_then(|s| s.rate),
            gaps: history.map_or(0, |s| s.gaps),
            duplicates: history.map_or(0, |s| s.duplicates),
            rss_bytes: result.and_then(|a| a.process).map(|(_, stats)| stats.rss_bytes),
        }
    }
}

impl CpuStalls {
    /// Records the CPU wait times of the nodes and of this process.
    fn record(&mut self, nodes: impl Iterator<Item = (u32, ProcessStats)>) {
        let own_process = std::process::id();
        let own_process = ProcessStats::read(own_process).ok().map(|stats| (own_process, stats));
        let now: HashMap<u32, f64> =
            nodes.chain(own_process).map(|(pid, stats)| (pid, stats.cpu_wait_seconds)).collect();
        let wait_since_last_poll = |(pid, waited): (&u32, &f64)| Some(waited - self.waited.get(pid)?);
        let waited = now.iter().filter_map(wait_since_last_poll).fold(0.0, f64::max);
        // A suspended machine accumulates no CPU wait time, but it delays the next poll.
        let late = self
            .last_poll
            .map_or(Duration::ZERO, |last_poll| last_poll.elapsed().saturating_sub(MAX_POLL_GAP));
        self.longest = self.longest.max(late).max(Duration::from_secs_f64(waited));
        (self.waited, self.last_poll) = (now, Some(Instant::now()));
    }
}

impl ResourceUsage {
    fn counters(&mut self) -> [&mut ProcessCounter; 3] {
        [&mut self.cpu_seconds, &mut self.sent, &mut self.scraped]
    }

    fn begin(&mut self) {
        self.counters().into_iter().for_each(|counter| counter.increase = 0.0);
        self.observed = self.observed.map(|(_, last)| (last, last));
    }

    fn add(&mut self, pid: u32, stats: ProcessStats, sent: Option<f64>, scraped: Option<f64>) {
        if pid != self.pid {
            self.pid = pid;
            self.counters().into_iter().for_each(|counter| counter.last = 0.0);
        }

        self.cpu_seconds.update(Some(stats.cpu_seconds));
        self.sent.update(sent);
        self.scraped.update(scraped);

        self.rss_bytes = stats.rss_bytes;
        self.peak_rss_bytes = self.peak_rss_bytes.max(stats.peak_rss_bytes);
        let now = Instant::now();
        self.observed = Some((self.observed.map_or(now, |(first, _)| first), now));
    }

    fn cost(&self, name: &str, state: &str, targets: Option<usize>) -> NodeCost {
        let cpu_seconds = self.cpu_seconds.increase;
        let samples = self.sent.increase;
        let seconds = self.observed.map_or(0.0, |(first, last)| (last - first).as_secs_f64());
        let ratio = |value: f64, divisor: f64| if divisor > 0.0 { Some(value / divisor) } else { None };
        NodeCost {
            name: name.to_owned(),
            state: state.to_owned(),
            targets,
            seconds,
            samples: samples as u64,
            samples_per_second: ratio(samples, seconds),
            cpu_seconds,
            cpu_us_per_sample: ratio(cpu_seconds * 1e6, samples),
            scraped_samples: self.scraped.increase as u64,
            cpu_us_per_scraped_sample: ratio(cpu_seconds * 1e6, self.scraped.increase),
            rss_bytes: self.rss_bytes,
            peak_rss_bytes: self.peak_rss_bytes,
        }
    }
}

/// Polls all running nodes concurrently.
pub(crate) async fn poll_all(cluster: &LocalCluster) -> Vec<(String, PollResult)> {
    let mut polls = JoinSet::new();
    for node in cluster.nodes().into_iter().filter(|n| n.is_alive()) {
        polls.spawn(async move {
            let stats = node.process().and_then(|p| Some((p.pid(), ProcessStats::read(p.pid()).ok()?)));
            let name = node.name().to_owned();
            (name, PollResult { process: stats, ..poll_node(node).await })
        });
    }
    polls.join_all().await
}

async fn poll_node(node: Arc<Node>) -> PollResult {
    let (targets, metrics, peers) =
        tokio::join!(with_timeout(node.targets()), with_timeout(node.metrics()), with_timeout(node.peers()));
    PollResult {
        targets: targets.map(|all| all.iter().filter_map(ActiveTarget::instance).collect()),
        scraped: metrics.as_deref().and_then(scraped_samples),
        sent: metrics.and_then(|text| metric_sum(&text, SENT_SAMPLES_METRIC)),
        state: peers.and_then(|all| all.into_iter().find(|p| p.is_self)).map(|p| p.state),
        process: None,
    }
}

/// Returns the samples that the scrape components have passed on. Later components count them again.
fn scraped_samples(metrics: &str) -> Option<f64> {
    let of_scrapes = metrics.lines().filter(|line| line.contains("component_id=\"prometheus.scrape."));
    of_scrapes.filter_map(|line| metric_sum(line, FORWARDED_SAMPLES_METRIC)).reduce(|sum, count| sum + count)
}

/// Applies the timeout to one request, so that a slow endpoint does not affect the others.
async fn with_timeout<T>(request: impl Future<Output = Result<T, FetchError>>) -> Option<T> {
    tokio::time::timeout(POLL_TIMEOUT, request).await.ok()?.ok()
}

/// Returns the process state or, for a running process, its cluster state.
fn state(process_state: State, in_cluster: Option<String>) -> String {
    match process_state {
        State::Starting => "starting".to_owned(),
        State::Running => in_cluster.unwrap_or_else(|| "running".to_owned()),
        State::Paused => "paused".to_owned(),
        State::Stopping => "leaving".to_owned(),
        State::Stopped(took) => format!("left in {:.1} s", took.as_secs_f64()),
        State::Killed => "killed".to_owned(),
        State::Failed => "failed".to_owned(),
    }
}

fn late(live: &HashMap<String, LiveCounters>, interval: Duration) -> usize {
    let oldest = now_ms() - millis(interval) * 5 / 2;
    live.values().filter(|l| l.last_arrival_ms < oldest).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn result(targets: &[&str]) -> PollResult {
        PollResult {
            targets: Some(targets.iter().map(|t| (*t).to_owned()).collect()),
            sent: Some(0.0),
            ..PollResult::default()
        }
    }

    fn live(all: &[(&str, u64, u64)]) -> HashMap<String, LiveCounters> {
        let one = |(target, gaps, duplicates): &(&str, u64, u64)| {
            (
                (*target).to_owned(),
                LiveCounters { gaps: *gaps, duplicates: *duplicates, ..LiveCounters::default() },
            )
        };
        all.iter().map(one).collect()
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn missing_poll_fields_keep_their_last_values() {
        let mut monitor = ClusterMonitor::default();
        monitor.record_poll(vec![("node-1".to_owned(), result(&["a", "b"]))]);
        monitor.record_poll(vec![("node-1".to_owned(), PollResult::default())]);
        assert_eq!(monitor.nodes["node-1"].result.targets.as_ref().map(Vec::len), Some(2));
        let stats = ProcessStats::read(std::process::id()).unwrap();
        let next = PollResult { process: Some((1, stats)), ..PollResult::default() };
        monitor.record_poll(vec![("node-1".to_owned(), next)]);
        assert_eq!(monitor.nodes["node-1"].result.targets, None, "a new process has no targets yet");
    }

    #[test]
    fn gaps_and_duplicates_are_attributed_to_the_current_owner() {
        let mut monitor = ClusterMonitor::default();
        monitor.record_poll(vec![
            ("node-1".to_owned(), result(&["a", "b"])),
            ("node-2".to_owned(), result(&[])),
        ]);
        assert_eq!(monitor.attribute_to_owners(live(&[("a", 1, 0), ("b", 0, 0)])), (1, 0));
        monitor
            .record_poll(vec![("node-1".to_owned(), result(&["b"])), ("node-2".to_owned(), result(&["a"]))]);
        assert_eq!(monitor.attribute_to_owners(live(&[("a", 3, 1), ("b", 0, 0), ("unowned", 1, 0)])), (4, 1));
        let violations = |name: &str| (monitor.nodes[name].gaps, monitor.nodes[name].duplicates);
        assert_eq!((violations("node-1"), violations("node-2")), ((1, 0), (2, 1)));
    }

    #[test]
    fn process_state_takes_precedence_over_cluster_state() {
        assert_eq!(state(State::Running, Some("participant".to_owned())), "participant");
        assert_eq!(state(State::Running, None), "running");
        assert_eq!(state(State::Stopped(Duration::from_millis(1250)), None), "left in 1.2 s");
        assert_eq!(state(State::Killed, Some("participant".to_owned())), "killed");
    }

    #[test]
    fn move_is_counted_once_despite_brief_overlap() {
        let mut monitor = ClusterMonitor::default();
        let mut record = |one: &[&str], two: &[&str]| {
            monitor.record_poll(vec![("node-1".to_owned(), result(one)), ("node-2".to_owned(), result(two))]);
            monitor.moves()
        };
        assert_eq!(
            [
                record(&["a", "b"], &[]),
                record(&["a", "b"], &["b"]),
                record(&["a"], &["b"]),
                record(&["a"], &[])
            ],
            [0, 0, 1, 1]
        );
        assert_eq!(monitor.targets_owned_by("node-2"), ["b"], "an unresponsive node keeps its targets");
    }

    #[test]
    fn cost_covers_all_processes_since_the_start() {
        let stats = |cpu_seconds| ProcessStats {
            anonymous_bytes: 0,
            cpu_seconds,
            rss_bytes: 10,
            peak_rss_bytes: 20,
            cpu_wait_seconds: 0.0,
        };
        let mut usage = ResourceUsage::default();
        usage.add(7, stats(1.0), Some(1000.0), Some(10000.0));
        usage.begin();
        usage.add(7, stats(1.5), Some(3000.0), Some(30000.0));
        usage.add(8, stats(0.25), Some(500.0), Some(5000.0));
        let cost = usage.cost("node-1", "running", Some(3));
        assert_eq!((cost.cpu_seconds, cost.samples, cost.cpu_us_per_sample), (0.75, 2500, Some(300.0)));
        assert_eq!((cost.scraped_samples, cost.cpu_us_per_scraped_sample), (25_000, Some(30.0)));
        assert_eq!(ResourceUsage::default().cost("node-2", "failed", None).cpu_us_per_sample, None);
    }

    #[test]
    fn only_scrape_components_count_as_scraped() {
        let line = |id| format!("{FORWARDED_SAMPLES_METRIC}{{component_id=\"prometheus.{id}\"}} 5\n");
        assert_eq!(scraped_samples(&["scrape.a", "scrape.b", "relabel.a"].map(line).concat()), Some(10.0));
    }

    #[test]
    fn targets_without_recent_samples_are_late() {
        let mut all = live(&[("a", 0, 0), ("b", 0, 0)]);
        all.insert("c".to_owned(), LiveCounters { last_arrival_ms: now_ms(), ..LiveCounters::default() });
        assert_eq!(late(&all, Duration::from_secs(60)), 2);
    }

    #[test]
    fn tracks_the_longest_cpu_wait_between_polls() {
        let waited = |cpu_wait_seconds| ProcessStats {
            anonymous_bytes: 0,
            cpu_seconds: 0.0,
            rss_bytes: 0,
            peak_rss_bytes: 0,
            cpu_wait_seconds,
        };
        let mut stalls = CpuStalls::default();
        // Two PIDs that no real process has.
        let (one, other) = (u32::MAX, u32::MAX - 1);
        for (first, second) in [(5.0, 100.0), (55.0, 100.0), (55.0, 120.0), (3.0, 120.0)] {
            stalls.record([(one, waited(first)), (other, waited(second))].into_iter());
        }
        assert_eq!(stalls.longest, Duration::from_secs(50), "wait time before the first poll is excluded");
    }
}
