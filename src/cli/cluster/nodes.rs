//! `collector cluster nodes`: the members of the cluster and their load.

use std::collections::BTreeMap;

use anyhow::Result;
use clap::Args;
use serde::{Deserialize, Serialize};

use super::client::ClientArgs;
use super::table::table;
use super::watch::Watch;
use super::{reason, rotation};

/// List the nodes and how many targets each scrapes
#[derive(Args)]
pub(super) struct Nodes {
    #[command(flatten)]
    watch: Watch,
    #[command(flatten)]
    asked: ClientArgs,
}

impl Nodes {
    pub(super) async fn run(&self) -> Result<String> {
        self.watch.run(async || self.query_once().await).await
    }

    async fn query_once(&self) -> Result<String> {
        let peers: Vec<Peer> = self.asked.get("/api/v0/web/peers").await?;
        let is_standalone = matches!(&peers[..], [peer] if !peer.clustered);
        let lost: Vec<LostNode> = peers.iter().flat_map(|peer| &peer.lost_nodes).cloned().collect();

        let shares: Shares = self.asked.get_data("/api/v1/cluster/nodes").await?;

        let mut nodes = nodes(peers, &shares);
        if !is_standalone {
            reason::annotate(&mut nodes, &shares);
        }
        self.asked.format_output(&nodes[..], |nodes| {
            let note = if is_standalone {
                "\nClustering is disabled: this node scrapes all of its targets.\n"
            } else {
                ""
            };
            nodes_table(nodes, &lost) + &rotation::progress(nodes) + note
        })
    }
}

/// The used fields of `/api/v1/cluster/nodes`.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Shares {
    pub(super) nodes: BTreeMap<String, Share>,
    /// The number of targets that no node scrapes.
    pub(super) unowned: u64,
}

/// The targets that one node scrapes.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Share {
    pub(super) targets: u64,
    pub(super) samples: u64,
    /// Their cost in samples per minute.
    pub(super) load: u64,
    pub(super) largest_loads: Vec<u64>,
}

/// The displayed fields of `/api/v0/web/peers`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Peer {
    name: String,
    addr: String,
    state: NodeState,
    #[serde(default)]
    target_keys: Option<u64>,
    #[serde(default)]
    targets_differ: bool,
    #[serde(default)]
    version: String,
    #[serde(default)]
    zone: String,
    #[serde(default)]
    load: u64,
    #[serde(default)]
    clock_skew_seconds: Option<f64>,
    clustered: bool,
    #[serde(default)]
    config_hash: String,
    #[serde(default)]
    config_differs: bool,
    #[serde(default)]
    key_ids: Vec<String>,
    #[serde(default)]
    lost_nodes: Vec<LostNode>,
}

/// The state of a row's node.
#[derive(Debug, Default, Deserialize, PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum NodeState {
    Viewer,
    Participant,
    Terminating,
    /// The row counts targets whose owner is not a member, or that have no owner.
    #[default]
    #[serde(rename = "")]
    NotMember,
    /// A state from another release.
    #[serde(untagged)]
    Other(String),
}

impl NodeState {
    fn as_str(&self) -> &str {
        match self {
            Self::Viewer => "viewer",
            Self::Participant => "participant",
            Self::Terminating => "terminating",
            Self::NotMember => "",
            Self::Other(name) => name,
        }
    }
}

/// A node that disappeared without leaving the cluster.
#[derive(Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
struct LostNode {
    name: String,
    addr: String,
    lost_seconds_ago: u64,
}

/// A row of the output.
#[derive(Debug, Default, PartialEq, Serialize)]
pub(super) struct NodeRow {
    pub(super) name: String,
    pub(super) address: String,
    pub(super) state: NodeState,
    /// The number of targets that it scrapes.
    pub(super) targets: u64,
    /// The number of samples in their last scrapes.
    pub(super) samples: u64,
    /// The number of target keys that it has discovered, including those that other nodes own.
    pub(super) known: Option<u64>,
    /// Whether those keys have differed from the queried node's for longer than the usual discovery lag.
    pub(super) differs: bool,
    pub(super) version: String,
    pub(super) zone: String,
    /// The cost of its targets in samples per second, as of a few seconds ago.
    pub(super) load: f64,
    /// How far its clock is ahead of the queried node's, in seconds. `None` for the queried node.
    pub(super) clock_skew_seconds: Option<f64>,
    /// The first digits of its configuration's hash.
    pub(super) config: String,
    /// Whether most nodes have another configuration.
    pub(super) config_differs: bool,
    /// The IDs of its cluster keys, with the active one first.
    pub(super) keys: Vec<String>,
    /// An explanation of an unusual share.
    pub(super) reason: Option<String>,
}

fn nodes(peers: Vec<Peer>, shares: &Shares) -> Vec<NodeRow> {
    let owned = shares.nodes.iter().map(|(name, share)| (name.as_str(), (share.targets, share.samples)));
    let mut shares: BTreeMap<&str, (u64, u64)> = owned.chain([("", (shares.unowned, 0))]).collect();
    shares.retain(|_, (targets, _)| *targets > 0);

    let mut nodes: Vec<NodeRow> = peers
        .into_iter()
        .map(|peer| {
            let (targets, samples) = shares.remove(&*peer.name).unwrap_or_default();
            NodeRow {
                name: peer.name,
                address: peer.addr,
                state: peer.state,
                targets,
                samples,
                known: peer.target_keys,
                differs: peer.targets_differ,
                version: peer.version,
                zone: peer.zone,
                load: peer.load as f64 / 60.0,
                clock_skew_seconds: peer.clock_skew_seconds,
                config: peer.config_hash,
                config_differs: peer.config_differs,
                keys: peer.key_ids,
                reason: None,
            }
        })
        .collect();
    nodes.sort_by(|left, right| left.name.cmp(&right.name));
    // Targets without an owner, or whose owner joined between the requests.
    let unowned = shares.into_iter().map(|(name, (targets, samples))| {
        let name = if name.is_empty() { "(unowned)" } else { name };
        NodeRow { name: name.to_owned(), targets, samples, ..NodeRow::default() }
    });
    nodes.extend(unowned);
    nodes
}

fn nodes_table(nodes: &[NodeRow], lost: &[LostNode]) -> String {
    let headings = [
        "NODE",
        "ADDRESS",
        "STATE",
        "TARGETS",
        "SAMPLES",
        "LOAD/S",
        "DISCOVERED",
        "CONFIG",
        "ZONE",
        "CLOCK SKEW",
        "VERSION",
        "REASON",
    ];
    table(headings, nodes.iter().map(row).chain(lost.iter().map(lost_row)).collect())
}

fn row(node: &NodeRow) -> [String; 12] {
    let mark_if_differs =
        |text: &str, differs: bool| text.to_owned() + if differs { " (differs)" } else { "" };
    let discovered = node.known.map(|discovered| discovered.to_string()).unwrap_or_default();
    [
        node.name.clone(),
        node.address.clone(),
        node.state.as_str().to_owned(),
        node.targets.to_string(),
        node.samples.to_string(),
        // Rows that are not nodes have no load.
        if node.state == NodeState::NotMember { String::new() } else { format!("{:.1}", node.load) },
        mark_if_differs(&discovered, node.differs),
        mark_if_differs(&node.config, node.config_differs),
        node.zone.clone(),
        node.clock_skew_seconds.map(|skew| format!("{skew:+.3} s")).unwrap_or_default(),
        node.version.clone(),
        node.reason.clone().unwrap_or_default(),
    ]
}

fn lost_row(lost: &LostNode) -> [String; 12] {
    let ago = match lost.lost_seconds_ago {
        seconds @ ..120 => format!("{seconds} s"),
        seconds => format!("{} min", seconds / 60),
    };
    let mut row = [const { String::new() }; 12];
    (row[0], row[1], row[2]) = (lost.name.clone(), lost.addr.clone(), format!("lost {ago} ago"));
    row
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn peer(name: &str, target_keys: u64) -> Peer {
        let state = NodeState::Participant;
        let clock_skew_seconds = (target_keys < 3).then_some(-0.25);
        Peer {
            name: name.to_owned(),
            addr: format!("{name}:1"),
            state,
            target_keys: Some(target_keys),
            targets_differ: target_keys < 3,
            version: "1.0".to_owned(),
            zone: "east".to_owned(),
            load: 90,
            clock_skew_seconds,
            clustered: true,
            config_hash: if target_keys < 3 { "0ff1ce".to_owned() } else { "abcdef".to_owned() },
            config_differs: target_keys < 3,
            key_ids: Vec::new(),
            lost_nodes: Vec::new(),
        }
    }

    #[test]
    fn states_keep_their_names_in_json_and_in_the_table() {
        for name in ["viewer", "participant", "terminating", "", "added later"] {
            let state: NodeState = serde_json::from_value(json!(name)).unwrap();

            assert_eq!(matches!(state, NodeState::Other(_)), name == "added later");
            assert_eq!(state.as_str(), name);
            assert_eq!(json!(state), json!(name));
        }
    }

    #[test]
    fn table_lists_node_shares_and_unowned_targets() {
        let shares = json!({ "nodes": { "n1": { "targets": 2, "samples": 11 } }, "unowned": 1 });
        let shares: Shares = serde_json::from_value(shares).unwrap();
        let expected = "\
NODE       ADDRESS  STATE          TARGETS  SAMPLES  LOAD/S  DISCOVERED   CONFIG            ZONE  CLOCK SKEW  VERSION  REASON
n1         n1:1     participant    2        11       1.5     3            abcdef            east              1.0
n2         n2:1     participant    0        0        1.5     2 (differs)  0ff1ce (differs)  east  -0.250 s    1.0
(unowned)                          1        0
n3         n3:1     lost 40 s ago
";
        let lost = LostNode { name: "n3".to_owned(), addr: "n3:1".to_owned(), lost_seconds_ago: 40 };
        assert_eq!(nodes_table(&nodes(vec![peer("n2", 2), peer("n1", 3)], &shares), &[lost]), expected);
    }
}
