//! Network partitions between real processes, each in its own network namespace. The namespaces are
//! unprivileged; if the kernel forbids that, the test fails with an explanation.

use std::ffi::OsStr;
use std::fmt::Write as _;
use std::ops::RangeInclusive;
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant, UNIX_EPOCH};

use harness::{
    Collector, collector_binary, debian_program, has_network_namespaces, prometheus_program, sleep_secs,
    wait_until,
};
use process_kit::process::{Process, Signal};
use serde_json::Value;
use tokio::process::{Child, Command};

const NODES: usize = 6;
const TARGETS: u64 = 24;
/// The address of the Prometheus in the namespace of the last node.
const PROMETHEUS: &str = "10.77.0.6:9090";

/// A bridge and one namespace per node, inside an outer namespace. They are removed when the owning process
/// exits.
struct TestNetwork {
    process: Child,
}

impl TestNetwork {
    async fn new() -> Self {
        let mut command = Command::new("unshare");
        command
            .args(["--map-root-user", "--net", "--mount", "sleep", "600"])
            .kill_on_drop(true)
            .stdin(Stdio::null());
        let network = Self { process: command.spawn().expect("failed to run unshare (util-linux)") };
        let mut script = "mount -t tmpfs tmpfs /run && mkdir /run/netns && ip link add hub type bridge && ip link set hub up".to_owned();
        for node in 1..=NODES {
            write!(
                script,
                " && ip netns add n{node} && ip link add v{node} type veth peer name eth0 netns n{node} && ip link set v{node} master hub up \
                 && ip -n n{node} addr add 10.77.0.{node}/24 dev eth0 && ip -n n{node} link set eth0 up && ip -n n{node} link set lo up"
            )
            .unwrap();
        }
        // Right after its start the process may not have its namespaces yet.
        wait_until("the namespaces exist", Duration::from_secs(10), || async {
            std::fs::read_link("/proc/self/ns/net").ok()
                != std::fs::read_link(format!("/proc/{}/ns/net", network.pid())).ok()
        })
        .await;
        tokio::time::sleep(Duration::from_millis(300)).await;
        let output = network.enter().args(["sh", "-c", &script]).output().await.unwrap();
        assert!(
            output.status.success(),
            "failed to create network namespaces: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        network
    }

    fn pid(&self) -> u32 {
        self.process.id().unwrap()
    }

    /// Returns a command prefix that runs a program in the outer namespace.
    fn enter(&self) -> Command {
        let mut command = Command::new("nsenter");
        command
            .args([
                "--target",
                &self.pid().to_string(),
                "--user",
                "--mount",
                "--net",
                "--preserve-credentials",
            ])
            .kill_on_drop(true);
        command
    }

    /// Returns a command prefix that runs a program in a node's namespace.
    fn in_node(&self, node: usize) -> Command {
        let mut command = self.enter();
        command.args(["ip", "netns", "exec", &format!("n{node}")]);
        command
    }

    async fn set_link(&self, node: usize, state: &str) {
        assert!(
            self.enter()
                .args(["ip", "link", "set", &format!("v{node}"), state])
                .status()
                .await
                .unwrap()
                .success()
        );
    }

    /// Runs nftables commands in a node's namespace.
    async fn nft(&self, node: usize, commands: &str) {
        let status = self.in_node(node).args(["/usr/sbin/nft", commands]).status().await.unwrap();
        assert!(status.success());
    }

    fn start(&self, node: usize, policy: &str, config: &str) -> Collector {
        let prefix = self.in_node(node).into_std();
        let runner = std::iter::once(prefix.get_program()).chain(prefix.get_args()).map(OsStr::display);
        let peers = (1..=NODES).map(|peer| format!("10.77.0.{peer}:12345"));

        Collector::with(config)
            .runner(runner)
            .join(&format!("node-{node}"), peers)
            .experimental()
            .flag("--cluster.insecure")
            .flag(format!("--cluster.partition-policy={policy}"))
            .flag(format!("--cluster.wait-for-size={NODES}"))
            .flag(format!("--server.http.listen-addr=10.77.0.{node}:12345"))
            .spawn()
    }

    /// Returns the number of targets that a node reports.
    async fn targets(&self, node: usize) -> Option<u64> {
        let mut command = self.in_node(node);
        command
            .arg(collector_binary())
            .args(["cluster", "nodes", "--output", "json", "--server"])
            .arg(format!("10.77.0.{node}:12345"));
        let entry: Vec<Value> = serde_json::from_slice(&command.output().await.unwrap().stdout).ok()?;
        let name = format!("node-{node}");
        entry.iter().find(|entry| entry["name"] == name.as_str())?["targets"].as_u64()
    }

    fn start_prometheus(&self, dir: &Path) -> Process {
        std::fs::write(dir.join("prometheus.yml"), "").unwrap();

        let mut command = self.in_node(NODES);
        command.arg(prometheus_program()).arg("--web.enable-remote-write-receiver");
        command.arg(format!("--web.listen-address={PROMETHEUS}"));
        command.arg(format!("--config.file={}", dir.join("prometheus.yml").display()));
        command.arg(format!("--storage.tsdb.path={}", dir.join("tsdb").display()));
        Process::spawn("prometheus", command, &dir.join("prometheus.log")).unwrap()
    }

    /// Returns the number of series that a query returns.
    async fn count_series(&self, query: &str) -> Option<u64> {
        let mut command = self.in_node(NODES);
        command.args(["curl", "--silent", "--noproxy", "*", "--data-urlencode", &format!("query={query}")]);
        command.arg(format!("http://{PROMETHEUS}/api/v1/query"));

        let response: Value = serde_json::from_slice(&command.output().await.unwrap().stdout).ok()?;
        Some(response["data"]["result"].as_array()?.len() as u64)
    }

    async fn targets_of(&self, nodes: RangeInclusive<usize>) -> Option<u64> {
        let mut sum = 0;
        for node in nodes {
            sum += self.targets(node).await?;
        }
        Some(sum)
    }
}

/// Starts a cluster and waits until it has converged.
async fn start_cluster(policy: &str) -> (TestNetwork, Vec<Collector>) {
    let targets: Vec<_> =
        (1..=TARGETS).map(|port| format!("{{\"__address__\" = \"127.0.0.1:{port}\"}}")).collect();
    let config = format!(
        "prometheus.scrape \"dead\" {{\n\ttargets = [{}]\n\tforward_to = []\n\tscrape_interval = \"1s\"\n\tscrape_timeout = \"1s\"\n\t\
         clustering {{\n\t\tenabled = true\n\t}}\n}}\n",
        targets.join(", ")
    );
    start_with_config(policy, &config).await
}

/// Like [`start_cluster`], for a configuration with [`TARGETS`] targets.
async fn start_with_config(policy: &str, config: &str) -> (TestNetwork, Vec<Collector>) {
    let network = TestNetwork::new().await;
    let nodes: Vec<Collector> = (1..=NODES).map(|node| network.start(node, policy, config)).collect();
    wait_until("all nodes share the targets", Duration::from_secs(30), || async {
        network.targets_of(1..=NODES).await == Some(TARGETS)
            && network.targets(1).await.is_some_and(|share| share > 0)
    })
    .await;
    (network, nodes)
}

#[tokio::test(flavor = "multi_thread")]
async fn both_sides_scrape_everything_and_converge_after_partition() {
    if !has_network_namespaces().await {
        return;
    }

    let (network, _nodes) = start_cluster("both").await;
    let share = network.targets(1).await.unwrap();
    network.set_link(1, "down").await;
    wait_until("each side has all targets", Duration::from_secs(20), || async {
        network.targets(1).await == Some(TARGETS) && network.targets_of(2..=NODES).await == Some(TARGETS)
    })
    .await;
    network.set_link(1, "up").await;
    wait_until("all nodes share the targets again", Duration::from_secs(10), || async {
        network.targets(1).await == Some(share) && network.targets_of(1..=NODES).await == Some(TARGETS)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn isolated_node_stops_before_majority_takes_over_and_rejoins() {
    if !has_network_namespaces().await {
        return;
    }

    let (network, nodes) = start_cluster("majority").await;
    let isolated_node = 1;
    let share = network.targets(isolated_node).await.unwrap();

    network.set_link(isolated_node, "down").await;
    let started = Instant::now();
    loop {
        let majority_targets = network.targets_of(2..=NODES).await;
        let isolated_targets = network.targets(isolated_node).await;
        if majority_targets == Some(TARGETS) {
            assert_eq!(isolated_targets, Some(0), "the isolated node must stop first");
            break;
        }
        assert!(
            started.elapsed() < Duration::from_secs(20),
            "the majority did not take over: {majority_targets:?}, {isolated_targets:?}"
        );
    }
    let log = nodes[isolated_node - 1].log();
    assert!(log.contains("quorum lost"), "{log}");

    network.set_link(isolated_node, "up").await;
    wait_until("all nodes share the targets again", Duration::from_secs(20), || async {
        network.targets(isolated_node).await == Some(share)
            && network.targets_of(1..=NODES).await == Some(TARGETS)
    })
    .await;
}

/// Returns a configuration whose targets are all on the machine of node 1.
///
/// A majority without the site writes `up = 0`, so every scrape of the site has samples that are out of
/// order. Prometheus stores the rest of such a request only with remote write 2.0
/// (docs/development/design/delivery.md).
fn site_config() -> String {
    let target = |number| {
        format!(r#"{{"__address__" = "10.77.0.1:9100", "__param_n" = "{number}", "instance" = "{number}"}}"#)
    };
    let targets = Vec::from_iter((1..=TARGETS).map(target)).join(", ");

    format!(
        r#"
prometheus.scrape "site" {{
    targets         = [{targets}]
    forward_to      = [prometheus.remote_write.default.receiver]
    scrape_interval = "2s"
    scrape_timeout  = "2s"
    clustering {{ enabled = true }}
}}

prometheus.remote_write "default" {{
    endpoint {{
        url              = "http://{PROMETHEUS}/api/v1/write"
        protobuf_message = "io.prometheus.write.v2.Request"
    }}
}}
"#
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn samples_of_a_site_that_was_cut_off_arrive_before_those_of_its_next_owners() {
    assert_backlog_of_site_is_stored(1, async |network, _| network.set_link(1, "up").await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn scrape_that_ends_after_the_merge_does_not_overtake_the_backlog_of_a_site() {
    const BLOCK_RECEIVER: &str = "add table ip late; \
        add chain ip late input { type filter hook input priority 0; }; \
        add rule ip late input iifname eth0 tcp dport 9090 drop";

    assert_backlog_of_site_is_stored(NODES, async |network, exporter| {
        network.nft(NODES, BLOCK_RECEIVER).await;
        exporter.signal(Signal::Pause);
        network.set_link(NODES, "up").await;

        wait_until("the node at the receiver drops its duplicates", Duration::from_secs(30), || async {
            network.targets(NODES).await.is_some_and(|count| count < TARGETS / 2)
        })
        .await;
        exporter.signal(Signal::Resume);

        // Samples that are not held are sent within the batch deadline of 5 s.
        sleep_secs(6).await;
        network.nft(NODES, "delete table ip late").await;
    })
    .await;
}

/// Cuts off the machine of the targets or that of the receiver. `heal` gets the process of the targets, and
/// ends the partition.
async fn assert_backlog_of_site_is_stored(isolated: usize, heal: impl AsyncFnOnce(&TestNetwork, &Process)) {
    if !has_network_namespaces().await {
        return;
    }

    let dir = tempfile::tempdir().unwrap();
    let (network, _nodes) = start_with_config("both", &site_config()).await;
    let _prometheus = network.start_prometheus(dir.path());

    let mut command = network.in_node(1);
    command.arg(debian_program("prometheus-node-exporter"));
    command.args(["--collector.disable-defaults", "--collector.loadavg", "--web.disable-exporter-metrics"]);
    let exporter = Process::spawn("exporter", command, &dir.path().join("exporter.log")).unwrap();

    wait_until("all targets are stored", Duration::from_secs(60), || async {
        network.count_series("node_load1").await == Some(TARGETS)
    })
    .await;

    network.set_link(isolated, "down").await;
    wait_until("each side has all targets", Duration::from_secs(30), || async {
        network.targets(isolated).await == Some(TARGETS)
            && network.targets_of(1..=NODES).await == Some(2 * TARGETS)
    })
    .await;
    sleep_secs(12).await;

    // The backlog is sent oldest first, so its end is the part that newer samples overtake.
    let healed_at = UNIX_EPOCH.elapsed().unwrap().as_secs();
    heal(&network, &exporter).await;

    // Eight seconds have four scrapes. A late timestamp can cross the edge of one range, but not of both.
    let is_complete = |end: u64| format!("count_over_time(node_load1[8s] @ {end}) == 4");
    let query = [healed_at - 2, healed_at - 1].map(is_complete).join(" or ");
    wait_until("the last samples of the partition are stored", Duration::from_secs(90), || async {
        network.count_series(&query).await == Some(TARGETS)
    })
    .await;
}
