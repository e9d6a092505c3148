//! Polls the nodes during a scenario, for the live table and for the per-node costs in the report. Gaps and
//! duplicates that the judge finds between polls are attributed to the target's current owner.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use crate::clock::{millis, now_ms};
use crate::http::FetchError;
use crate::judge::{Judge, Live};
use crate::local_cluster::{LocalCluster, Node, State, metric_sum};
use crate::report::NodeCost;
use crate::stats::ProcessStats;

/// The counter of sent samples, which has the same name in Alloy and the collector.
const SENT: &str = "prometheus_remote_storage_samples_total";
/// The poll timeout. A node that does not respond in time keeps its last values.
const LOOK: Duration = Duration::from_millis(900);

/// The longest expected time between polls, including the poll timeout and some slack.
const LONGEST_BETWEEN_LOOKS: Duration = Duration::from_millis(2_200);

/// One row.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Row {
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
pub(crate) struct View {
    pub(crate) load: String,
    pub(crate) elapsed: Duration,
    pub(crate) whole: Duration,
    pub(crate) rows: Vec<Row>,
    pub(crate) gaps: u64,
    pub(crate) duplicates: u64,
    /// The number of targets whose latest sample arrived more than 2.5 intervals ago.
    pub(crate) late: usize,
    pub(crate) samples_per_second: f64,
}

/// The state accumulated from earlier polls.
#[derive(Debug, Default)]
pub(crate) struct Watch {
    nodes: BTreeMap<String, Seen>,
    live: HashMap<String, Live>,
    /// The last known owner of each target.
    owners: HashMap<String, String>,
    moves: u64,
    samples: Option<(Instant, u64)>,
    standstills: Standstills,
}

/// Tracks CPU starvation on the machine, which can cause a guarantee to be violated.
#[derive(Debug, Default)]
struct Standstills {
    looked: Option<Instant>,
    /// The cumulative CPU wait time of each process, by PID.
    waited: HashMap<u32, f64>,
    longest: Duration,
}

#[derive(Debug, Default)]
struct Seen {
    answer: Answer,
    rate: Option<f64>,
    sent: Option<(Instant, f64)>,
    gaps: u64,
    duplicates: u64,
    spent: Spent,
}

/// The work and cost of a node since the scenario started, across all of its processes.
#[derive(Debug, Default)]
struct Spent {
    pid: u32,
    /// CPU seconds and samples of earlier processes.
    before: (f64, f64),
    /// CPU seconds and samples of the current process when the scenario started.
    base: (f64, f64),
    /// The latest CPU seconds and samples of the current process.
    last: (f64, f64),
    rss_bytes: u64,
    peak_rss_bytes: u64,
    /// The first and last time at which the node was seen running.
    seen: Option<(Instant, Instant)>,
}

/// The result of polling a node. A field is `None` if its request failed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Answer {
    targets: Option<Vec<String>>,
    sent: Option<f64>,
    state: Option<String>,
    process: Option<(u32, ProcessStats)>,
}

impl Answer {
    /// Fills in missing fields from the previous poll of the same process.
    fn complete(&mut self, last: &mut Self) {
        let pid = |answer: &Self| answer.process.map(|(pid, _)| pid);
        if pid(self) == pid(last) {
            self.targets = self.targets.take().or_else(|| last.targets.take());
            self.state = self.state.take().or_else(|| last.state.take());
        }
    }
}

impl Watch {
    /// Records the results of one poll.
    pub(crate) fn hear(&mut self, answers: Vec<(String, Answer)>) {
        self.holds(&answers);
        self.standstills.look(answers.iter().filter_map(|(_, answer)| answer.process));
        for (name, mut answer) in answers {
            let seen = self.nodes.entry(name).or_default();
            answer.complete(&mut seen.answer);
            if let Some(sent) = answer.sent {
                let now = Instant::now();
                seen.rate = seen
                    .sent
                    .map(|(at, before)| (sent - before).max(0.0) / (now - at).as_secs_f64().max(0.001));
                seen.sent = Some((now, sent));
            }
            if let Some((pid, stats)) = answer.process {
                seen.spent.add(pid, stats, answer.sent);
            }
            seen.answer = answer;
        }
    }

    /// Updates target ownership. A target that two nodes briefly list stays with its previous owner.
    fn holds(&mut self, answers: &[(String, Answer)]) {
        let mut listed: HashMap<&str, Vec<&str>> = HashMap::new();
        for (name, answer) in answers {
            for target in answer.targets.iter().flatten() {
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
        for seen in self.nodes.values_mut() {
            seen.spent.base = seen.spent.last;
            seen.spent.seen = seen.spent.seen.map(|(_, last)| (last, last));
        }
        self.moves = 0;
        self.standstills.longest = Duration::ZERO;
    }

    /// Returns the longest time that a node or the load test waited for a CPU between two polls.
    pub(crate) fn stood_still(&self) -> Duration {
        self.standstills.longest
    }

    /// Returns the number of observed ownership changes.
    pub(crate) fn moves(&self) -> u64 {
        self.moves
    }

    /// Returns the last known targets of a node.
    pub(crate) fn held_by(&self, name: &str) -> Vec<String> {
        self.owners.iter().filter(|(_, owner)| *owner == name).map(|(target, _)| target.clone()).collect()
    }

    /// Returns the work and cost of each node.
    pub(crate) fn costs(&self, cluster: &LocalCluster) -> Vec<NodeCost> {
        let cost = |node: &Arc<Node>| {
            let seen = self.nodes.get(node.name())?;
            let targets = seen.answer.targets.as_ref().filter(|_| node.is_alive()).map(Vec::len);
            Some(seen.spent.cost(node.name(), &state(node.state(), None), targets))
        };
        cluster.nodes().iter().filter_map(cost).collect()
    }

    /// Builds the snapshot for display.
    pub(crate) fn view(&mut self, cluster: &LocalCluster, judge: &Judge, interval: Duration) -> View {
        let live = judge.live();
        let late = late(&live, interval);
        let (gaps, duplicates) = self.put_down(live);
        let samples_per_second = self.rate(judge.totals().samples);
        let rows = cluster.nodes().iter().map(|n| self.row(n)).collect();
        View { rows, gaps, duplicates, late, samples_per_second, ..View::default() }
    }

    /// Attributes new gaps and duplicates to the owners of their targets. Returns the totals over all
    /// targets.
    fn put_down(&mut self, live: HashMap<String, Live>) -> (u64, u64) {
        for (target, now) in &live {
            let before = self.live.get(target).copied().unwrap_or_default();
            let Some(seen) = self.owners.get(target).and_then(|owner| self.nodes.get_mut(owner)) else {
                continue;
            };
            seen.gaps += now.gaps - before.gaps;
            seen.duplicates += now.duplicates - before.duplicates;
        }
        self.live = live;
        let sum = |of: fn(&Live) -> u64| self.live.values().map(of).sum();
        (sum(|l| l.gaps), sum(|l| l.duplicates))
    }

    fn rate(&mut self, samples: u64) -> f64 {
        let now = Instant::now();
        let before = self.samples.replace((now, samples));
        before.map_or(0.0, |(at, before)| {
            samples.saturating_sub(before) as f64 / (now - at).as_secs_f64().max(0.001)
        })
    }

    fn row(&self, node: &Node) -> Row {
        let seen = self.nodes.get(node.name());
        let alive = node.is_alive();
        let answer = seen.map(|s| &s.answer).filter(|_| alive);
        Row {
            name: node.name().to_owned(),
            state: state(node.state(), answer.and_then(|a| a.state.clone())),
            targets: answer.and_then(|a| a.targets.as_ref()).map(Vec::len),
            samples_per_second: seen.filter(|_| alive).and_then(|s| s.rate),
            gaps: seen.map_or(0, |s| s.gaps),
            duplicates: seen.map_or(0, |s| s.duplicates),
            rss_bytes: answer.and_then(|a| a.process).map(|(_, stats)| stats.rss_bytes),
        }
    }
}

impl Standstills {
    /// Records the CPU wait times of the nodes and of this process.
    fn look(&mut self, nodes: impl Iterator<Item = (u32, ProcessStats)>) {
        let own = std::process::id();
        let own = ProcessStats::read(own).ok().map(|stats| (own, stats));
        let now: HashMap<u32, f64> =
            nodes.chain(own).map(|(pid, stats)| (pid, stats.cpu_wait_seconds)).collect();
        let since_then = |(pid, waited): (&u32, &f64)| Some(waited - self.waited.get(pid)?);
        let waited = now.iter().filter_map(since_then).fold(0.0, f64::max);
        // A suspended machine accumulates no CPU wait time, but it delays the next poll.
        let late = self
            .looked
            .map_or(Duration::ZERO, |looked| looked.elapsed().saturating_sub(LONGEST_BETWEEN_LOOKS));
        self.longest = self.longest.max(late).max(Duration::from_secs_f64(waited));
        (self.waited, self.looked) = (now, Some(Instant::now()));
    }
}

impl Spent {
    fn add(&mut self, pid: u32, stats: ProcessStats, sent: Option<f64>) {
        if pid != self.pid {
            let (cpu, samples) = self.own();
            self.before = (self.before.0 + cpu, self.before.1 + samples);
            (self.pid, self.base, self.last) = (pid, (0.0, 0.0), (0.0, 0.0));
        }
        self.last = (stats.cpu_seconds, sent.unwrap_or(self.last.1));
        self.rss_bytes = stats.rss_bytes;
        self.peak_rss_bytes = self.peak_rss_bytes.max(stats.peak_rss_bytes);
        let now = Instant::now();
        self.seen = Some((self.seen.map_or(now, |(first, _)| first), now));
    }

    /// Returns the CPU seconds and samples of the current process since the scenario started.
    fn own(&self) -> (f64, f64) {
        (self.last.0 - self.base.0, (self.last.1 - self.base.1).max(0.0))
    }

    fn cost(&self, name: &str, state: &str, targets: Option<usize>) -> NodeCost {
        let (cpu, samples) = self.own();
        let (cpu_seconds, samples) = (self.before.0 + cpu, self.before.1 + samples);
        let seconds = self.seen.map_or(0.0, |(first, last)| (last - first).as_secs_f64());
        let per = |value: f64, of: f64| if of > 0.0 { Some(value / of) } else { None };
        NodeCost {
            name: name.to_owned(),
            state: state.to_owned(),
            targets,
            seconds,
            samples: samples as u64,
            samples_per_second: per(samples, seconds),
            cpu_seconds,
            cpu_us_per_sample: per(cpu_seconds * 1e6, samples),
            rss_bytes: self.rss_bytes,
            peak_rss_bytes: self.peak_rss_bytes,
        }
    }
}

/// Polls all running nodes concurrently.
pub(crate) async fn ask_all(cluster: &LocalCluster) -> Vec<(String, Answer)> {
    let mut asked = JoinSet::new();
    for node in cluster.nodes().into_iter().filter(|n| n.is_alive()) {
        asked.spawn(async move {
            let stats = node.process().and_then(|p| Some((p.pid(), ProcessStats::read(p.pid()).ok()?)));
            let name = node.name().to_owned();
            (name, Answer { process: stats, ..ask(node).await })
        });
    }
    asked.join_all().await
}

async fn ask(node: Arc<Node>) -> Answer {
    let (targets, metrics, peers) =
        tokio::join!(in_time(node.targets()), in_time(node.metrics()), in_time(node.peers()));
    let instance = |t: crate::local_cluster::ActiveTarget| t.labels.get("instance").cloned();
    Answer {
        targets: targets.map(|all| all.into_iter().filter_map(instance).collect()),
        sent: metrics.and_then(|text| metric_sum(&text, SENT)),
        state: peers.and_then(|all| all.into_iter().find(|p| p.is_self)).map(|p| p.state),
        process: None,
    }
}

/// Applies the timeout to one request, so that a slow endpoint does not affect the others.
async fn in_time<T>(page: impl Future<Output = Result<T, FetchError>>) -> Option<T> {
    tokio::time::timeout(LOOK, page).await.ok()?.ok()
}

/// Returns the process state or, for a running process, its cluster state.
fn state(of: State, in_cluster: Option<String>) -> String {
    match of {
        State::Starting => "starting".to_owned(),
        State::Running => in_cluster.unwrap_or_else(|| "running".to_owned()),
        State::Paused => "paused".to_owned(),
        State::Stopping => "leaving".to_owned(),
        State::Stopped(took) => format!("left in {:.1} s", took.as_secs_f64()),
        State::Killed => "killed".to_owned(),
        State::Failed => "failed".to_owned(),
    }
}

fn late(live: &HashMap<String, Live>, interval: Duration) -> usize {
    let oldest = now_ms() - millis(interval) * 5 / 2;
    live.values().filter(|l| l.last_arrival_ms < oldest).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(targets: &[&str]) -> Answer {
        Answer {
            targets: Some(targets.iter().map(|t| (*t).to_owned()).collect()),
            sent: Some(0.0),
            ..Answer::default()
        }
    }

    fn live(all: &[(&str, u64, u64)]) -> HashMap<String, Live> {
        let one = |(target, gaps, duplicates): &(&str, u64, u64)| {
            ((*target).to_owned(), Live { gaps: *gaps, duplicates: *duplicates, ..Live::default() })
        };
        all.iter().map(one).collect()
    }

    #[test]
    fn missing_poll_fields_keep_their_last_values() {
        let mut watch = Watch::default();
        watch.hear(vec![("node-1".to_owned(), answer(&["a", "b"]))]);
        watch.hear(vec![("node-1".to_owned(), Answer::default())]);
        assert_eq!(watch.nodes["node-1"].answer.targets.as_ref().map(Vec::len), Some(2));
        let stats = ProcessStats::read(std::process::id()).unwrap();
        let next = Answer { process: Some((1, stats)), ..Answer::default() };
        watch.hear(vec![("node-1".to_owned(), next)]);
        assert_eq!(watch.nodes["node-1"].answer.targets, None, "a new process has no targets yet");
    }

    #[test]
    fn gaps_and_duplicates_are_attributed_to_the_current_owner() {
        let mut watch = Watch::default();
        watch.hear(vec![("node-1".to_owned(), answer(&["a", "b"])), ("node-2".to_owned(), answer(&[]))]);
        assert_eq!(watch.put_down(live(&[("a", 1, 0), ("b", 0, 0)])), (1, 0));
        watch.hear(vec![("node-1".to_owned(), answer(&["b"])), ("node-2".to_owned(), answer(&["a"]))]);
        assert_eq!(watch.put_down(live(&[("a", 3, 1), ("b", 0, 0), ("unowned", 1, 0)])), (4, 1));
        let flaws = |name: &str| (watch.nodes[name].gaps, watch.nodes[name].duplicates);
        assert_eq!((flaws("node-1"), flaws("node-2")), ((1, 0), (2, 1)));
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
        let mut watch = Watch::default();
        let mut look = |one: &[&str], two: &[&str]| {
            watch.hear(vec![("node-1".to_owned(), answer(one)), ("node-2".to_owned(), answer(two))]);
            watch.moves()
        };
        assert_eq!(
            [look(&["a", "b"], &[]), look(&["a", "b"], &["b"]), look(&["a"], &["b"]), look(&["a"], &[])],
            [0, 0, 1, 1]
        );
        assert_eq!(watch.held_by("node-2"), ["b"], "an unresponsive node keeps its targets");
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
        let mut spent = Spent::default();
        spent.add(7, stats(1.0), Some(1000.0));
        spent.base = spent.last;
        spent.add(7, stats(1.5), Some(3000.0));
        spent.add(8, stats(0.25), Some(500.0));
        let cost = spent.cost("node-1", "running", Some(3));
        assert_eq!((cost.cpu_seconds, cost.samples, cost.cpu_us_per_sample), (0.75, 2500, Some(300.0)));
        assert_eq!(Spent::default().cost("node-2", "failed", None).cpu_us_per_sample, None);
    }

    #[test]
    fn targets_without_recent_samples_are_late() {
        let mut all = live(&[("a", 0, 0), ("b", 0, 0)]);
        all.insert("c".to_owned(), Live { last_arrival_ms: now_ms(), ..Live::default() });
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
        let mut standstills = Standstills::default();
        // Two PIDs that no real process has.
        let (one, other) = (u32::MAX, u32::MAX - 1);
        for (first, second) in [(5.0, 100.0), (55.0, 100.0), (55.0, 120.0), (3.0, 120.0)] {
            standstills.look([(one, waited(first)), (other, waited(second))].into_iter());
        }
        assert_eq!(
            standstills.longest,
            Duration::from_secs(50),
            "wait time before the first poll is excluded"
        );
    }
}
