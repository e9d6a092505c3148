//! Tests starting, querying and stopping a local cluster, with the test binary as a mock collector.

use std::path::Path;
use std::time::Duration;

use super::mock::{BEHAVIOR, binary};
use loadtest::local_cluster::{ClusterError, ClusterOptions, Launch, LocalCluster, Node, Startup, State};
use process_kit::process::ProcessError;

fn options(dir: &Path, nodes: usize) -> ClusterOptions {
    ClusterOptions { nodes, ..ClusterOptions::new(binary(dir), "logging {}\n".to_owned()) }
}

fn log(cluster: &LocalCluster, node: usize) -> String {
    std::fs::read_to_string(cluster.node(node).unwrap().dir().join("log")).unwrap()
}

#[tokio::test]
async fn nodes_start_with_cluster_flags_and_respond() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = LocalCluster::start(options(dir.path(), 2)).await.unwrap();
    let (first, second) = (cluster.node(0).unwrap(), cluster.node(1).unwrap());
    assert_eq!((first.state(), second.state()), (State::Running, State::Running));
    let (first_log, second_log) = (log(&cluster, 0), log(&cluster, 1));
    assert!(
        first_log
            .contains("run\n--cluster.enabled=true\n--cluster.name=loadtest\n--cluster.node-name=node-1\n"),
        "{first_log}"
    );
    assert!(second_log.contains(&format!("join\n--peers\n{}\n", first.address())), "{second_log}");
    for flag in ["--cluster.advertise-address", "--server.http.listen-addr"] {
        assert!(second_log.contains(&format!("{flag}={}\n", second.address())), "{second_log}");
    }
    assert!(second_log.contains(&format!("--storage.path={}\n", second.dir().join("data").display())));
    assert_eq!(std::fs::read_to_string(second.dir().join("config.alloy")).unwrap(), "logging {}\n");
    assert!(second.is_ready().await);
    assert_eq!(second.peers().await.unwrap()[0].name, "node-2");
    assert_eq!(second.targets().await.unwrap()[0].labels["instance"], "/api/v1/targets?state=active");
    assert_eq!(
        second.cluster_targets().await.unwrap()[0].labels["instance"],
        "/api/v1/targets?state=active&scope=cluster"
    );
    assert_eq!(second.metrics().await.unwrap(), "prometheus_remote_storage_samples_total 0\n");
}

#[tokio::test]
async fn nodes_that_start_together_list_each_other() {
    let dir = tempfile::tempdir().unwrap();
    let options = ClusterOptions { startup: Startup::Together, ..options(dir.path(), 2) };
    let cluster = LocalCluster::start(options).await.unwrap();

    for (node, peer) in [(0, 1), (1, 0)] {
        let log = log(&cluster, node);
        assert!(
            log.contains(&format!("join\n--peers\n{}\n", cluster.node(peer).unwrap().address())),
            "{log}"
        );
    }
}

#[tokio::test]
async fn new_node_joins_live_nodes_with_the_chosen_command() {
    let dir = tempfile::tempdir().unwrap();
    let cluster =
        LocalCluster::start(ClusterOptions { launch: Launch::Run, ..options(dir.path(), 2) }).await.unwrap();
    let first = cluster.node(0).unwrap();
    first.kill();
    first.process().unwrap().exited().await;
    assert_eq!(first.state(), State::Killed);
    let third = cluster.join().await.unwrap();
    assert_eq!(third.name(), "node-3");
    let log = log(&cluster, 2);
    let only_second = format!(
        "run\n--cluster.enabled=true\n--cluster.join-addresses={}\n",
        cluster.node(1).unwrap().address()
    );
    assert!(log.contains(&only_second), "{log}");
}

#[tokio::test]
async fn restart_keeps_name_and_address() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = LocalCluster::start(options(dir.path(), 2)).await.unwrap();
    let node = cluster.node(1).unwrap();
    let (address, pid) = (node.address(), node.process().unwrap().pid());
    let stopped = cluster.stop(1).await.unwrap();
    assert_eq!(node.state(), State::Stopped(stopped.duration));
    assert!(!node.is_alive());
    assert!(
        matches!(cluster.stop(1).await, Err(ClusterError::Process(ProcessError::Exited { .. }))),
        "stopping an exited node must fail"
    );
    cluster.restart(1).await.unwrap();
    assert_eq!((node.state(), node.address()), (State::Running, address));
    assert_ne!(node.process().unwrap().pid(), pid);
    let results = cluster.stop_all().await;
    assert_eq!(
        results.iter().map(|(n, s)| (n.as_str(), s.is_ok())).collect::<Vec<_>>(),
        [("node-1", true), ("node-2", true)]
    );
}

#[tokio::test]
async fn single_node_has_only_its_own_cluster_flags_and_keeps_an_edited_configuration() {
    let dir = tempfile::tempdir().unwrap();
    let arguments = vec!["--cluster.node-name=alone".to_owned()];
    let options = ClusterOptions { launch: Launch::Plain, arguments, ..options(dir.path(), 1) };
    let timeout = options.ready_timeout;
    let node = Node::single("alone", dir.path().join("alone"), options).unwrap();
    node.write_config("edited {}\n").unwrap();

    node.launch(&[]).unwrap().wait_until_ready(&node.url("/-/ready"), timeout).await.unwrap();

    let log = node.log_tail();
    assert!(log.contains("run\n--server.http.listen-addr="), "{log}");
    assert_eq!(log.matches("--cluster.").count(), 1, "{log}");
    assert_eq!(std::fs::read_to_string(node.config_file()).unwrap(), "edited {}\n");
}

#[tokio::test]
async fn paused_node_responds_after_resume() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = LocalCluster::start(options(dir.path(), 1)).await.unwrap();
    let node = cluster.node(0).unwrap();
    node.pause();
    assert_eq!(node.state(), State::Paused);
    let request = tokio::spawn({
        let node = node.clone();
        async move { node.is_ready().await }
    });
    node.resume();
    request.await.unwrap();
    assert_eq!(node.state(), State::Running);
    assert!(node.is_ready().await);
    cluster.stop(0).await.unwrap();
}

#[tokio::test]
async fn start_failure_includes_the_log() {
    let dir = tempfile::tempdir().unwrap();
    let broken = vec![(BEHAVIOR.to_owned(), "broken".to_owned())];
    let error = LocalCluster::start(ClusterOptions { environment: broken, ..options(dir.path(), 2) })
        .await
        .unwrap_err()
        .to_string();
    assert!(
        error.starts_with("node-1: exited before it was ready")
            && error.contains("this configuration is broken"),
        "{error}"
    );
}

#[tokio::test]
async fn port_conflict_retries_on_a_new_port() {
    let dir = tempfile::tempdir().unwrap();
    let port_conflict = vec![(BEHAVIOR.to_owned(), "port taken once".to_owned())];
    let cluster =
        LocalCluster::start(ClusterOptions { environment: port_conflict, ..options(dir.path(), 1) })
            .await
            .unwrap();
    let node = cluster.node(0).unwrap();
    assert_ne!(std::fs::read_to_string(node.dir().join("tried")).unwrap(), node.address());
    assert!(node.is_ready().await);
}

#[tokio::test]
async fn drop_removes_processes_and_files() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = LocalCluster::start(options(dir.path(), 1)).await.unwrap();
    let (pid, files) = (cluster.node(0).unwrap().process().unwrap().pid(), cluster.dir().to_owned());
    drop(cluster);
    // A reaped process has no directory in /proc.
    while Path::new(&format!("/proc/{pid}")).exists() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    assert!(!files.exists());
}
