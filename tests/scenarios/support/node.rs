//! Helpers that start individual cluster nodes with their own flags, and check that incompatible nodes reject
//! each other.

use std::path::Path;
use std::time::Duration;

use loadtest::local_cluster::metric_sum;
use process_kit::process::Process;
use tokio::process::Command;

use super::{collector, free_port, get, wait_until};

/// A clustered scrape of targets that refuse connections.
pub const CONFIG: &str = "prometheus.scrape \"dead\" {\n\ttargets = [{\"__address__\" = \"127.0.0.1:1\"}, {\"__address__\" = \"127.0.0.1:2\"}, \
                      {\"__address__\" = \"127.0.0.1:3\"}, \
                      {\"__address__\" = \"127.0.0.1:3\", \"shard\" = \"2\"}]\n\tforward_to = []\n\tscrape_interval = \"1s\"\n\tscrape_timeout = \"1s\"\n\tclustering {\n\t\t\
                      enabled = true\n\t}\n}\n";

/// A URL that two targets of [`CONFIG`] share.
pub const SHARED_URL: &str = "http://127.0.0.1:3/metrics";

/// Starts a node with additional flags.
pub fn start_node(dir: &Path, name: &str, peer: Option<&str>, flags: &[String]) -> (Process, String) {
    start_node_with_env(dir, name, peer, flags, &[])
}

/// Starts a node with additional flags and environment variables.
pub fn start_node_with_env(
    dir: &Path,
    name: &str,
    peer: Option<&str>,
    flags: &[String],
    environment: &[(&str, String)],
) -> (Process, String) {
    std::fs::write(dir.join("config.alloy"), CONFIG).unwrap();
    start_node_in_dir(dir, name, peer, flags, environment)
}

/// Starts a node with the `config.alloy` in `dir`.
pub fn start_node_in_dir(
    dir: &Path,
    name: &str,
    peer: Option<&str>,
    flags: &[String],
    environment: &[(&str, String)],
) -> (Process, String) {
    let config = dir.join("config.alloy");
    let address = format!("127.0.0.1:{}", free_port());
    let mut command = Command::new(collector());
    match peer {
        Some(peer) => command.arg("join").arg(format!("--peers={peer}")),
        None => command.args(["run", "--cluster.enabled"]),
    };
    command.envs(environment.iter().map(|(name, value)| (name, value)));
    command
        .args(flags)
        .arg(format!("--cluster.node-name={name}"))
        .arg(format!("--server.http.listen-addr={address}"));
    command.arg(format!("--storage.path={}", dir.join(name).display())).arg(config);
    (Process::spawn(name, command, &dir.join(format!("{name}.log"))).unwrap(), address)
}

/// Adds up the series of a name that have a label: `name|label="value"`.
pub async fn counter(address: &str, series: &str) -> f64 {
    let (_, text) = get(&format!("http://{address}/metrics")).await;
    let (name, label) = series.split_once('|').unwrap();
    let lines: Vec<&str> =
        text.lines().filter(|line| line.starts_with(name) && line.contains(label)).collect();
    metric_sum(&lines.join("\n"), name).unwrap_or_default()
}

/// Starts a node and another that must not join it. Both must report the reason, and the first must keep
/// running.
pub async fn assert_join_rejected(first_flags: Vec<String>, second_flags: Vec<String>, step: &str) {
    let dir = tempfile::tempdir().unwrap();
    let (first, address) = start_node(dir.path(), "first", None, &first_flags);
    first.wait_until_ready(&format!("http://{address}/-/ready"), Duration::from_secs(20)).await.unwrap();
    let (second, other) = start_node(dir.path(), "second", Some(&address), &second_flags);
    wait_until("the second node reports why it is not ready", Duration::from_secs(20), || async {
        let (status, text) = ready(&other).await;
        status == 503 && text.contains(&format!("step {step}"))
    })
    .await;
    assert!(counter(&other, &format!("collector_cluster_join_failures_total|step=\"{step}\"")).await >= 1.0);
    assert!(
        counter(&address, &format!("collector_cluster_rejected_peers_total|reason=\"{step}\"")).await >= 1.0
    );
    let log = std::fs::read_to_string(second.log()).unwrap();
    assert!(log.contains(&format!("failed at step {step}")), "{log}");
    assert_eq!(ready(&address).await.0, 200, "the first node keeps running");
}

/// Returns the response of `/-/ready`, or status 0 if the node is not listening yet.
pub async fn ready(address: &str) -> (u16, String) {
    if tokio::net::TcpStream::connect(address).await.is_err() {
        return (0, String::new());
    }
    get(&format!("http://{address}/-/ready")).await
}
