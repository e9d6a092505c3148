//! Clusters whose nodes share mock logs, on an in-memory network and in virtual time.

use std::collections::BTreeMap;
use std::time::Duration;

use cluster::memory::Network;
use cluster::{Clock, Cluster, Config};
use component::{FootprintCell, InstanceControl, RunError, Services, Stop};
use model::flow::{Capacity, Consume, Visitor};
use parking_lot::Mutex;
use syntax::{Scope, ToValue as _};
use tempfile::TempDir;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::*;

const LOGS: usize = 12;
const SECOND: i64 = 1_000_000_000;
/// The Unix time at which a test starts. The logs have one line for each second since a minute earlier.
const START: i64 = 1_700_000_000;
const FIRST_LINE: i64 = START - 60;
/// The lines of one log that a copied position may lack.
const COPY_LAG: usize = 4;

const ENABLED: &str = "clustering { enabled = true }";
const DISABLED: &str = "clustering { enabled = false }";
const DEFAULT: &str = "";

#[derive(Block, Clone, Debug, PartialEq)]
struct Arguments {
    #[syntax(required)]
    forward_to: Vec<LogsReceiver>,
    /// The value of a label of all logs.
    label: String,
    /// The number of logs at the end that this node does not discover.
    hidden: usize,
    #[syntax(block)]
    clustering: Option<Clustering>,
}

struct MockSource(Clock);

impl Remote for MockSource {
    const NAME: &'static str = "loki.source.mock";
    const LINES_METRIC: &'static str = "lines_total";
    type Arguments = Arguments;
    type RemoteLog = MockLog;

    fn clustering(arguments: &Arguments) -> Option<&Clustering> {
        arguments.clustering.as_ref()
    }

    fn outputs(arguments: &Arguments) -> Vec<LogsReceiver> {
        arguments.forward_to.clone()
    }

    fn new(_: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        Ok(Self(setup.services().get::<Cluster>().unwrap().clock().clone()))
    }

    fn logs(
        &mut self,
        arguments: &Arguments,
        _: &mut Vec<ClassifiedError>,
    ) -> Result<Vec<LogTarget<MockLog>>, ClassifiedError> {
        let target = |number: usize| LogTarget {
            key: number.to_string(),
            streams: vec![Labels::from_iter([("label", &*arguments.label)])],
            log: MockLog { number, clock: self.0.clone(), next_second: 0 },
        };
        Ok((0..LOGS - arguments.hidden).map(target).collect())
    }

    fn can_reuse_followers(_: &Arguments, _: &Arguments) -> bool {
        true
    }
}

#[derive(Clone)]
struct MockLog {
    number: usize,
    clock: Clock,
    next_second: i64,
}

fn current_second(clock: &Clock) -> i64 {
    (clock.now().wall_ms / 1000).cast_signed()
}

impl RemoteLog for MockLog {
    type Open = Self;

    async fn open(&mut self, from: &Cursor) -> Result<Option<Self>, ClassifiedError> {
        Ok(Some(Self { next_second: from.since().max(FIRST_LINE), ..self.clone() }))
    }

    async fn read(log: &mut Self) -> Result<Option<Batch>, ClassifiedError> {
        while log.next_second > current_second(&log.clock) {
            sleep(Duration::from_millis(500)).await;
        }

        let line = Line { time: log.next_second * SECOND, text: log.number.to_string(), stream: 0 };
        log.next_second += 1;
        Ok(Some(vec![line].into()))
    }
}

/// How often each line has arrived, by log and second.
type Received = Arc<Mutex<BTreeMap<(String, i64), usize>>>;

/// The pipeline of one node.
#[derive(Clone, Default)]
struct Pipeline {
    received: Received,
    is_blocked: Arc<Mutex<bool>>,
    /// If set, the receipt of each log's last line is held until a flush, as by `stage.multiline`.
    held: Option<Arc<Mutex<HashMap<String, Receipt>>>>,
    /// How long an acknowledged line stays in the node's queue.
    batch_wait: Duration,
    has_crashed: Arc<Mutex<bool>>,
}

impl Pipeline {
    fn send(&self, line: (String, i64)) {
        let pipeline = self.clone();
        let deliver = move || *pipeline.received.lock().entry(line).or_default() += 1;
        if self.batch_wait.is_zero() {
            return deliver();
        }

        let (batch_wait, has_crashed) = (self.batch_wait, self.has_crashed.clone());
        tokio::spawn(async move {
            sleep(batch_wait).await;
            if !*has_crashed.lock() {
                deliver();
            }
        });
    }
}

impl Consume<Logs> for Pipeline {
    fn consume(&self, lines: Lines<'_>) {
        for entry in lines.entries {
            self.send((entry.line.to_owned(), entry.time / SECOND));

            let Some(held) = &self.held else { continue };
            let previous = held.lock().insert(entry.line.to_owned(), lines.receipt.clone());
            previous.into_iter().for_each(Receipt::acknowledge);
        }
    }

    fn walk(&self, (): (), visitor: &mut dyn Visitor) {
        if let Some(held) = &self.held {
            let flush = || held.lock().drain().for_each(|(_, receipt)| receipt.acknowledge());
            visitor.buffer(&flush);
        }

        let capacity = if *self.is_blocked.lock() { Capacity::Full } else { Capacity::Available };
        visitor.gate(&capacity);
    }
}

struct Node {
    cluster: Cluster,
    pipeline: Pipeline,
    receiver: LogsReceiver,
    control: InstanceControl,
    task: JoinHandle<Result<(), RunError>>,
}

impl Node {
    fn update(&self, settings: &str) {
        let arguments: Arc<dyn component::ErasedArguments> = Arc::new(arguments(&self.receiver, settings));
        assert!(self.control.update(arguments));
    }

    async fn stop(self) {
        self.cluster.drain(Duration::from_secs(8)).await;
        self.control.stop(Stop::Exit);
        self.task.await.unwrap().unwrap();
        self.cluster.announce_leave().await;
    }

    fn crash(self) {
        *self.pipeline.has_crashed.lock() = true;
        self.task.abort();
        self.cluster.shutdown();
    }
}

fn arguments(receiver: &LogsReceiver, settings: &str) -> Arguments {
    let scope = Scope::new().with("to", vec![receiver.to_value()].to_value());
    syntax::decode_str(&format!("forward_to = to\n{settings}"), &scope).unwrap()
}

struct Fixture {
    /// The arguments of the nodes that start next.
    settings: &'static str,
    /// The destination of those nodes.
    address: &'static str,
    network: Network,
    clock: Clock,
    volumes: TempDir,
    received: Received,
    holds_last_lines: bool,
    batch_wait: Duration,
}

impl Fixture {
    fn new(settings: &'static str) -> Self {
        Self {
            settings,
            address: "loki:3100",
            network: Network::new(),
            clock: Clock::virtual_from(Duration::from_secs(START.cast_unsigned())),
            volumes: tempfile::tempdir().unwrap(),
            received: Received::default(),
            holds_last_lines: false,
            batch_wait: Duration::ZERO,
        }
    }

    fn start(&self, number: u8) -> Node {
        let name = format!("node-{number}");
        let config = Config::new(name.clone(), format!("10.0.0.{number}:1").parse().unwrap());
        let config = config.joining(["10.0.0.1:1", "10.0.0.2:1", "10.0.0.3:1"]).unwrap();
        let (clock, metrics) = (self.clock.clone(), prometheus::Registry::new());
        let cluster = Cluster::start_in_memory(config, &self.network, clock, &metrics, &Handle::current());
        let cluster = cluster.unwrap();

        let held = self.holds_last_lines.then(Arc::default);
        let (received, batch_wait) = (self.received.clone(), self.batch_wait);
        let pipeline = Pipeline { received, held, batch_wait, ..Pipeline::default() };
        let receiver = LogsReceiver::new("to");
        receiver.fill(pipeline.clone());

        let (cell, mut footprint) = (FootprintCell::default(), Footprint::default());
        footprint.add_address(self.address);
        assert!(cell.replace(footprint));

        let arguments = arguments(&receiver, self.settings);
        let setup = Setup::detached("source", &self.volumes.path().join(name), Services::default());
        let services = Services::default().with(cluster.clone()).with(cell);
        let instance = setup.subcomponent::<RemoteSource<MockSource>>("x", arguments, services).unwrap();

        cluster.participate();
        Node { cluster, pipeline, receiver, control: instance.control, task: tokio::spawn(instance.run) }
    }

    /// Starts three nodes, and lets them divide the logs.
    async fn start_cluster(&self) -> [Node; 3] {
        let nodes = [1, 2, 3].map(|number| self.start(number));
        run_for(30).await;
        nodes
    }

    /// Checks that no line is missing, and returns the most repeats of any log.
    fn most_repeats(&self) -> usize {
        let received = self.received.lock();
        let seconds = FIRST_LINE..current_second(&self.clock) - 1;

        let repeats = |log: usize| {
            let count = |second| received.get(&(log.to_string(), second)).copied().unwrap_or(0);
            let missing: Vec<i64> = seconds.clone().filter(|second| count(*second) == 0).collect();
            assert!(missing.is_empty(), "log {log} lacks {missing:?}");

            seconds.clone().map(|second| count(second) - 1).sum::<usize>()
        };
        (0..LOGS).map(repeats).max().unwrap()
    }
}

async fn run_for(seconds: u64) {
    sleep(Duration::from_secs(seconds)).await;
}

async fn stop_together(nodes: impl IntoIterator<Item = Node>) {
    futures_util::future::join_all(nodes.into_iter().map(Node::stop)).await;
}

#[tokio::test(start_paused = true)]
async fn restarted_cluster_resumes_whichever_nodes_start_first() {
    for settings in [ENABLED, DEFAULT] {
        // Node 4 has an empty volume.
        for (order, delay) in [([1, 2, 3].as_slice(), 0), (&[3, 1, 2], 10), (&[2], 0), (&[1, 4], 0)] {
            let fixture = Fixture::new(settings);
            stop_together(fixture.start_cluster().await).await;
            run_for(60).await;

            let mut nodes = Vec::new();
            for number in order {
                nodes.push(fixture.start(*number));
                run_for(delay).await;
            }
            run_for(20).await;

            let repeats = fixture.most_repeats();
            assert!(repeats <= COPY_LAG, "{repeats} repeats with the nodes {order:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn restart_keeps_the_unread_lines_of_a_lagging_node() {
    for settings in [ENABLED, DEFAULT] {
        let fixture = Fixture::new(settings);
        let nodes = fixture.start_cluster().await;
        *nodes[1].pipeline.is_blocked.lock() = true;
        run_for(60).await;
        nodes.into_iter().for_each(Node::crash);

        let _first = fixture.start(1);
        run_for(20).await;
        assert!(fixture.most_repeats() <= COPY_LAG);
    }
}

#[tokio::test(start_paused = true)]
async fn crash_keeps_the_unread_lines_of_a_lagging_node() {
    for settings in [ENABLED, DEFAULT] {
        let fixture = Fixture::new(settings);
        let [_first, lagging, _third] = fixture.start_cluster().await;
        *lagging.pipeline.is_blocked.lock() = true;
        run_for(60).await;
        lagging.crash();

        run_for(40).await;
        assert!(fixture.most_repeats() <= COPY_LAG);
    }
}

#[tokio::test(start_paused = true)]
async fn crash_keeps_the_lines_in_the_queue_of_a_node_that_never_returns() {
    // The crashes cover one interval of the polls.
    for delay_ms in (0..2000).step_by(250) {
        let fixture = Fixture { batch_wait: Duration::from_secs(1), ..Fixture::new(DEFAULT) };
        // The polls then fall between the reading and the sending of a line.
        sleep(Duration::from_millis(700)).await;
        let [_first, second, _third] = fixture.start_cluster().await;
        sleep(Duration::from_millis(delay_ms)).await;
        second.crash();

        run_for(40).await;
        assert!(fixture.most_repeats() <= COPY_LAG, "{delay_ms} ms");
    }
}

#[tokio::test(start_paused = true)]
async fn node_with_old_positions_skips_ahead_when_a_peer_joins() {
    for settings in [ENABLED, DEFAULT] {
        let fixture = Fixture::new(settings);
        let [first, second, third] = fixture.start_cluster().await;
        third.stop().await;
        run_for(60).await;
        stop_together([first, second]).await;

        let outdated = fixture.start(3);
        *outdated.pipeline.is_blocked.lock() = true;
        run_for(10).await;
        let _current = fixture.start(1);
        run_for(10).await;
        *outdated.pipeline.is_blocked.lock() = false;

        run_for(10).await;
        assert!(fixture.most_repeats() <= COPY_LAG);
    }
}

#[tokio::test(start_paused = true)]
async fn rollout_repeats_no_line_that_a_stage_holds() {
    for settings in [ENABLED, DEFAULT] {
        let fixture = Fixture { holds_last_lines: true, ..Fixture::new(settings) };
        let mut replacements = Vec::new();

        for (node, number) in fixture.start_cluster().await.into_iter().zip(1..) {
            node.stop().await;
            replacements.push(fixture.start(number));
            run_for(20).await;
        }
        assert_eq!(fixture.most_repeats(), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn nodes_with_other_labels_or_destinations_miss_no_line() {
    for (settings, address) in
        [("label = \"b\"", "loki:3100"), (DEFAULT, "other:3100"), (DISABLED, "loki:3100")]
    {
        let mut fixture = Fixture::new(DEFAULT);
        let _group = [1, 2].map(|number| fixture.start(number));
        run_for(30).await;

        // The other node starts without positions, and then falls behind the group.
        let of_group = std::mem::take(&mut fixture.received);
        (fixture.settings, fixture.address) = (settings, address);
        let other = fixture.start(3);
        for is_blocked in [true, false] {
            *other.pipeline.is_blocked.lock() = is_blocked;
            run_for(30).await;
        }

        assert_eq!(fixture.most_repeats(), 0, "{settings} {address}");
        fixture.received = of_group;
        assert_eq!(fixture.most_repeats(), 0, "{settings} {address}");
    }
}

#[tokio::test(start_paused = true)]
async fn each_node_reads_all_logs_for_a_destination_on_its_host() {
    let fixture = Fixture { address: "localhost:3100", ..Fixture::new(DEFAULT) };
    let _nodes = fixture.start_cluster().await;

    assert_eq!(fixture.received.lock()[&("0".to_owned(), START + 20)], 3);
}

#[tokio::test(start_paused = true)]
async fn log_that_only_a_new_node_knows_is_read_from_its_start() {
    for (partial, complete) in
        [("hidden = 6", DEFAULT), ("hidden = 6\nclustering { enabled = true }", ENABLED)]
    {
        let mut fixture = Fixture::new(partial);
        let [_first, _second, third] = fixture.start_cluster().await;
        third.crash();
        run_for(15).await;

        fixture.settings = complete;
        let _new = fixture.start(4);
        run_for(30).await;
        assert!(fixture.most_repeats() <= COPY_LAG);
    }
}

#[tokio::test(start_paused = true)]
async fn log_whose_first_owner_read_nothing_is_read_from_its_start() {
    for (undiscovered, settings) in
        [("hidden = 12", DEFAULT), ("hidden = 12\nclustering { enabled = true }", ENABLED)]
    {
        let fixture = Fixture::new(undiscovered);
        let nodes = fixture.start_cluster().await;
        *nodes[1].pipeline.is_blocked.lock() = true;
        nodes.iter().for_each(|node| node.update(settings));

        // The node fails before its peers have copied a position.
        sleep(Duration::from_millis(200)).await;
        let [_first, second, _third] = nodes;
        second.crash();

        run_for(40).await;
        assert_eq!(fixture.most_repeats(), 0, "{settings}");
    }
}

#[tokio::test(start_paused = true)]
async fn position_that_arrives_before_the_discovery_of_its_log_is_used() {
    let mut fixture = Fixture::new(DEFAULT);
    let first = fixture.start(1);
    run_for(30).await;

    fixture.settings = "hidden = 12";
    let second = fixture.start(2);
    run_for(30).await;
    first.crash();
    run_for(30).await;

    second.update(DEFAULT);
    run_for(10).await;
    assert!(fixture.most_repeats() <= COPY_LAG);
}

#[tokio::test(start_paused = true)]
async fn stored_positions_survive_a_rollout_to_the_default() {
    // A node with `enabled = false` stores what release 1.3.0 does without the block.
    for settings in [DISABLED, ENABLED] {
        let mut fixture = Fixture::new(settings);
        let old_nodes = fixture.start_cluster().await;
        let count = |fixture: &Fixture, second| fixture.received.lock()[&("0".to_owned(), second)];
        let before = count(&fixture, FIRST_LINE);

        fixture.settings = DEFAULT;
        let mut replacements = Vec::new();
        for (node, number) in old_nodes.into_iter().zip(1..) {
            node.stop().await;
            replacements.push(fixture.start(number));
            run_for(20).await;
        }

        fixture.most_repeats();
        assert_eq!(count(&fixture, FIRST_LINE), before, "{settings}");
        assert_eq!(count(&fixture, current_second(&fixture.clock) - 2), 1, "{settings}");
    }
}

#[tokio::test(start_paused = true)]
async fn reload_that_changes_the_sharing_continues_each_log() {
    let fixture = Fixture::new(DEFAULT);
    let nodes = fixture.start_cluster().await;

    for (settings, readers) in
        [("label = \"b\"", 1), (ENABLED, 1), (DISABLED, 3), (DEFAULT, 1), (DISABLED, 3)]
    {
        nodes.iter().for_each(|node| node.update(settings));
        run_for(30).await;

        fixture.most_repeats();
        let (received, recent) = (fixture.received.lock(), current_second(&fixture.clock) - 2);
        for log in (0..LOGS).map(|log| log.to_string()) {
            assert_eq!(received[&(log.clone(), FIRST_LINE)], 1, "{settings}");
            assert_eq!(received[&(log, recent)], readers, "{settings}");
        }
    }
}
