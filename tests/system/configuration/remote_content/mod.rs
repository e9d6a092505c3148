//! A bad or absent remote configuration, module or secret does not stop what runs.
//!
//! Each [`Row`] meets each [`Fault`] on a running node, on one that restarts with its storage, and on a new
//! one. The scrapes are not clustered, so each node shows which version it runs.

mod source;

use std::collections::HashSet;

use harness::{Collector, TIMEOUT, wait_until};
use source::{Content, Fault, Row, Source, job};
use testkit::server::{Server, build_response};

/// The log messages that report a fault of a source.
const ERROR_MESSAGES: [&str; 4] = [
    "msg=\"polling failed\"",
    "msg=\"failed to fetch the remote configuration\"",
    "msg=\"failed to fully apply changed imports",
    "msg=\"evaluation failed\"",
];

/// A source, the target of the job that it provides, and the directory of the nodes.
struct Testbed {
    source: Source,
    target: Server,
    config: String,
    dir: tempfile::TempDir,
}

impl Testbed {
    async fn new(row: Row) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let target = Server::start(|_| build_response(200, "up 1\n")).await;
        let source = Source::start(row, dir.path(), target.address()).await;

        Self { config: source.config(), source, target, dir }
    }

    /// Starts a node with the storage of earlier ones of the same name. `tag` is the first segment of the
    /// paths that it scrapes.
    fn start(&self, name: &str, tag: &str, peer: Option<&Collector>) -> Collector {
        Collector::with(&self.config)
            .dir(self.dir.path().join(name))
            .env("NODE", tag)
            .node(name, peer)
            .spawn()
    }

    /// Waits until the node is ready and has sent a new request for this version.
    async fn wait_until_running(&self, node: &Collector, version: u32) {
        let path = format!("/{}/{version}", node.variable("NODE"));
        drop(self.target.take());

        wait_until(&format!("{path} is scraped"), TIMEOUT, async || {
            self.target.take().iter().any(|request| request.uri().path() == path)
        })
        .await;
        node.wait_until_ready().await;
    }
}

/// Returns the logged errors about the source, without their times.
fn errors(node: &Collector) -> Vec<String> {
    let error =
        |line: &str| ERROR_MESSAGES.iter().find_map(|message| Some(line[line.find(message)?..].to_owned()));

    node.log().lines().filter_map(error).collect()
}

/// Waits until the node gives `cause` as its reason for not being ready.
async fn wait_until_waiting(node: &Collector, cause: &str) {
    wait_until(&format!("{} reports {cause}", node.variable("NODE")), TIMEOUT, async || {
        let (status, body) = node.ready().await;
        assert_ne!(status, 200, "{} is ready without its configuration", node.variable("NODE"));
        assert!(!body.contains(source::PASSWORD), "{body}");

        // The log line follows a comparison with the peers.
        let has_decided = node.log().contains("until its configuration is complete");
        has_decided && body.contains("waits for its configuration") && body.contains(cause)
    })
    .await;
}

async fn check(row: Row, fault: Fault) {
    let testbed = Testbed::new(row).await;
    let running = testbed.start("running", "running", None);
    testbed.wait_until_running(&running, 1).await;
    let stopped = testbed.start("restarted", "stopped", Some(&running));
    testbed.wait_until_running(&stopped, 1).await;

    testbed.source.set(Content::Faulty(fault));
    for node in [&running, &stopped] {
        wait_until(&format!("{} logs {fault:?}", node.variable("NODE")), TIMEOUT, async || {
            !errors(node).is_empty()
        })
        .await;
        testbed.wait_until_running(node, 1).await;
    }

    stopped.stop().await;
    let restarted = testbed.start("restarted", "restarted", Some(&running));
    let new = testbed.start("new", "new", Some(&running));
    let mut nodes = vec![&running];
    for (node, has_cache) in [(&restarted, row.is_cached()), (&new, false)] {
        if row == Row::File {
            // A local file is part of the local configuration, whose errors prevent a start.
            assert!(!node.exited().await.success());
            continue;
        }

        if has_cache {
            testbed.wait_until_running(node, 1).await;
        } else {
            wait_until_waiting(node, row.cause(fault)).await;
        }
        nodes.push(node);
    }
    testbed.wait_until_running(&running, 1).await;

    testbed.source.set(Content::Version(2));
    for node in nodes {
        testbed.wait_until_running(node, 2).await;
    }
    for errors in [&running, &new].map(errors) {
        assert_eq!(
            HashSet::<&String>::from_iter(&errors).len(),
            errors.len(),
            "repeated errors: {errors:#?}"
        );
    }
}

macro_rules! matrix {
    ($($name:ident: $row:ident,)*) => {$(
        #[tokio::test(flavor = "multi_thread")]
        async fn $name() {
            tokio::join!(check(Row::$row, Fault::Unreachable), check(Row::$row, Fault::Invalid));
        }
    )*};
}

matrix! {
    faults_of_remotecfg_stop_nothing: RemoteConfig,
    faults_of_import_http_stop_nothing: Http,
    faults_of_import_git_stop_nothing: Git,
    faults_of_import_file_stop_nothing: File,
    faults_of_import_string_stop_nothing: String,
    faults_of_file_in_git_module_stop_nothing: FileInGit,
    faults_of_http_in_http_module_stop_nothing: HttpInHttp,
    faults_of_http_in_remotecfg_stop_nothing: HttpInRemoteConfig,
    faults_of_remote_http_stop_nothing: HttpSecret,
    faults_of_remote_s3_stop_nothing: S3,
    faults_of_remote_vault_stop_nothing: Vault,
    faults_of_kubernetes_secret_stop_nothing: KubernetesSecret,
    faults_of_kubernetes_configmap_stop_nothing: ConfigMap,
}

#[tokio::test(flavor = "multi_thread")]
async fn local_pipelines_start_once_no_peer_runs_the_remote_configuration() {
    const LOCAL_VERSION: u32 = 0;
    let mut testbed = Testbed::new(Row::RemoteConfig).await;
    testbed.config += &job(testbed.target.address(), &LOCAL_VERSION.to_string());
    let old = testbed.start("old", "old", None);
    testbed.wait_until_running(&old, 1).await;

    // A working server may have no configuration for a node.
    testbed.source.set(Content::Empty);
    let unassigned = testbed.start("unassigned", "unassigned", Some(&old));
    testbed.wait_until_running(&unassigned, LOCAL_VERSION).await;
    unassigned.stop().await;

    testbed.source.set(Content::Faulty(Fault::Unreachable));
    let first = testbed.start("first", "first", Some(&old));
    wait_until_waiting(&first, Row::RemoteConfig.cause(Fault::Unreachable)).await;

    // Waiting protects nothing after the last node with the configuration has gone.
    old.stop().await;
    testbed.wait_until_running(&first, LOCAL_VERSION).await;

    let second = testbed.start("second", "second", Some(&first));
    let alone = testbed.start("alone", "alone", None);
    for node in [&second, &alone] {
        testbed.wait_until_running(node, LOCAL_VERSION).await;
    }
}
