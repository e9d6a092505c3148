//! `collector ready --config`: waits until the nodes behind a name run a configuration.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use admin::ConfigurationStatus;
use anyhow::{Context as _, Result, anyhow, bail};
use futures_util::StreamExt as _;
use http::{Method, StatusCode};
use runtime::Source;
use serde::Deserialize;
use url::Url;

use crate::cli::cluster::client::base_url;
use crate::cli::cluster::table::printable;
use crate::cli::cluster_key::ClusterKey;
use crate::cli::{print_stderr, server};

const POLL_INTERVAL: Duration = Duration::from_secs(2);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_CONCURRENT_REQUESTS: usize = 64;
/// How long a node may reject the configuration. It retries after 10 s, when a file that the same rollout
/// delivers may have arrived.
const REJECTION_TIMEOUT: Duration = Duration::from_secs(15);
/// How long an address may give no response. It may belong to a node that is starting or has stopped.
const UNREACHABLE_TIMEOUT: Duration = Duration::from_secs(30);
/// The number of nodes that an error or the warnings name.
const MAX_LISTED_NODES: usize = 5;

/// What an address has reported.
#[derive(Debug)]
enum NodeState {
    Running,
    OtherRevision,
    /// It has not read the files yet. Contains its name.
    Outdated(String),
    /// Contains its name and the error.
    Rejecting(String),
    Unreachable(String),
    /// It has responded, but not with its status.
    Unknown(String),
}

#[derive(Deserialize)]
struct StatusResponse {
    data: ConfigurationStatus,
}

/// The configuration that the nodes must run.
pub(super) struct Rollout<'a> {
    server: Url,
    key: &'a ClusterKey,
    revision: &'a str,
    hash: String,
    /// The configuration's directory. A node's modules outside it may differ from those on this host.
    directory: PathBuf,
}

impl<'a> Rollout<'a> {
    pub fn new(config: &Path, server: &str, key: &'a ClusterKey, revision: &'a str) -> Result<Self> {
        // The nodes hash the names of a directory's files as they are given.
        let source = Source::read(config)?;
        let server = Url::parse(&base_url(server)).context("--server must be HOST:PORT or a URL")?;
        Ok(Self {
            server,
            key,
            revision,
            hash: source.hash().to_owned(),
            directory: source.directory().into(),
        })
    }

    /// Polls every address until its state is final.
    pub async fn wait(&self, timeout: Duration) -> Result<()> {
        let start = Instant::now();
        // The state of each address, and since when it has been of this kind.
        let mut nodes: BTreeMap<String, (NodeState, Instant)> = BTreeMap::new();

        loop {
            self.poll(&mut nodes).await;

            let mut pending = Vec::new();
            for (address, (state, since)) in &nodes {
                match state {
                    NodeState::Rejecting(error) if since.elapsed() >= REJECTION_TIMEOUT => bail!("{error}"),
                    NodeState::Rejecting(error) => pending.insert(0, error.clone()),
                    NodeState::Outdated(node) => pending.push(format!("{node} has other files")),
                    NodeState::Unreachable(_) if since.elapsed() < UNREACHABLE_TIMEOUT => {
                        pending.push(format!("{address} is unreachable"));
                    }
                    _ => {}
                }
            }

            if pending.is_empty() {
                report(&nodes);
                return Ok(());
            }
            if start.elapsed() >= timeout {
                let count = pending.len();
                pending.truncate(MAX_LISTED_NODES);
                bail!(
                    "--timeout has passed, and {count} of {} nodes are not ready: {}",
                    nodes.len(),
                    pending.join("; ")
                );
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn poll(&self, nodes: &mut BTreeMap<String, (NodeState, Instant)>) {
        let addresses = self.addresses().await;
        let is_done = |address: &String| matches!(nodes.get(address), Some((NodeState::Running, _)));
        let due = Vec::from_iter(addresses.iter().filter(|address| !is_done(address)).cloned());

        let requests = due.into_iter().map(async |address| (self.state(&address).await, address));
        let mut states = futures_util::stream::iter(requests).buffer_unordered(MAX_CONCURRENT_REQUESTS);
        while let Some((state, address)) = states.next().await {
            let previous = nodes.remove(&address);
            let continued =
                previous.filter(|(old, _)| std::mem::discriminant(old) == std::mem::discriminant(&state));
            nodes.insert(address, (state, continued.map_or_else(Instant::now, |(_, since)| since)));
        }
        nodes.retain(|address, _| addresses.contains(address));
    }

    /// Returns the hosts of the nodes. If the name has no address, a request to it reports the reason.
    async fn addresses(&self) -> BTreeSet<String> {
        let host = self.server.host_str().unwrap_or_default();
        let resolved = net::lookup_host(host, 0).await.into_iter().flatten();
        let addresses = resolved.map(|address| match address.ip() {
            std::net::IpAddr::V4(ip) => ip.to_string(),
            std::net::IpAddr::V6(ip) => format!("[{ip}]"),
        });

        // A single node keeps its name, which its certificate has.
        let addresses = BTreeSet::from_iter(addresses);
        if addresses.len() > 1 && host != "localhost" { addresses } else { [host.to_owned()].into() }
    }

    async fn state(&self, host: &str) -> NodeState {
        let response = async {
            let mut server = self.server.clone();
            server.set_host(Some(host))?;
            server::send(server.as_str(), self.key, Method::GET, "/api/v1/config/status", REQUEST_TIMEOUT)
                .await
        };

        let status = match response.await {
            Err(error) => return NodeState::Unreachable(format!("{error:#}")),
            Ok(response) if response.status == StatusCode::SERVICE_UNAVAILABLE => {
                return NodeState::Unreachable(response.unexpected().to_string());
            }
            Ok(response) if response.status != StatusCode::OK => Err(response.unexpected()),
            Ok(response) => {
                serde_json::from_str(&response.text).map_err(|_| anyhow!("it is not a collector"))
            }
        };
        match status {
            Ok(StatusResponse { data }) => self.compare(&data),
            Err(error) => NodeState::Unknown(error.to_string()),
        }
    }

    fn compare(&self, status: &ConfigurationStatus) -> NodeState {
        let is_other_module = |(path, hash): (&PathBuf, &String)| {
            let is_below = path.starts_with(&self.directory)
                && !path.components().any(|part| part == std::path::Component::ParentDir);
            is_below && Source::read_imported(path).is_ok_and(|module| module.hash() != hash)
        };
        let node = printable(&status.node);

        if !self.revision.is_empty() && status.revision != self.revision {
            return NodeState::OtherRevision;
        }
        if status.source_hash.as_ref() != Some(&self.hash) || status.imports.iter().any(is_other_module) {
            return NodeState::Outdated(node.to_string());
        }
        status.error.as_ref().map_or(NodeState::Running, |error| {
            NodeState::Rejecting(format!("{node} rejects the configuration: {}", printable(error)))
        })
    }
}

fn report(nodes: &BTreeMap<String, (NodeState, Instant)>) {
    let (mut running, mut other, mut unchecked) = (0, 0, 0);
    for (address, (state, _)) in nodes {
        match state {
            NodeState::Running => running += 1,
            NodeState::Unreachable(reason) | NodeState::Unknown(reason) => {
                unchecked += 1;
                if unchecked <= MAX_LISTED_NODES {
                    print_stderr(format_args!("Warning: {address} was not checked: {reason}"));
                }
            }
            _ => other += 1,
        }
    }
    println!(
        "Nodes that run the configuration: {running}. Of another revision: {other}. Not checked: {unchecked}."
    );
}
