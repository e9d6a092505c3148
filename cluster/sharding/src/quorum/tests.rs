//! Tests on clusters with instant message delivery and links that can be cut individually.

use std::collections::{BTreeMap, BTreeSet};

use super::timing::{HOLD_MS, LEASE_MS};
use super::{Census, Name, Nodes, Peer, Quorum, QuorumReport, SILENCE_MS};

/// The tick interval in milliseconds.
const STEP_MS: u64 = 100;

struct Node {
    quorum: Quorum,
    generation: u64,
    heard_ms: BTreeMap<Name, u64>,
    leaving: bool,
    agreed: BTreeSet<(Name, u64)>,
}

struct Cluster {
    now_ms: u64,
    nodes: BTreeMap<Name, Node>,
    /// One-way links that drop all messages.
    cut: BTreeSet<(Name, Name)>,
    /// Crashed voters that have been given up.
    forgotten: BTreeSet<Name>,
}

fn name(text: &str) -> Name {
    Name::from(text)
}

impl Cluster {
    /// Nodes that have founded an electorate together.
    fn with_nodes(names: &[&str]) -> Self {
        let mut cluster =
            Self { now_ms: 10_000, nodes: BTreeMap::new(), cut: BTreeSet::new(), forgotten: BTreeSet::new() };
        names.iter().for_each(|name| cluster.start(name));
        let nodes: Nodes = cluster.nodes.iter().map(|(name, node)| (name.clone(), node.generation)).collect();
        let wall_ms = cluster.now_ms;
        cluster.node(names[0]).quorum.bootstrap(wall_ms, nodes);
        cluster.advance(2_000);
        cluster
    }

    fn start(&mut self, node_name: &str) {
        let generation = self.now_ms + 1;
        let quorum = Quorum::new(name(node_name), generation, self.now_ms);
        self.nodes.insert(
            name(node_name),
            Node { quorum, generation, heard_ms: BTreeMap::new(), leaving: false, agreed: BTreeSet::new() },
        );
    }

    fn node(&mut self, node_name: &str) -> &mut Node {
        self.nodes.get_mut(node_name).unwrap()
    }

    fn crash(&mut self, node_name: &str) {
        self.nodes.remove(node_name);
    }

    fn cut(&mut self, sides: &[&[&str]]) {
        for (index, side) in sides.iter().enumerate() {
            for other in
                sides.iter().enumerate().filter(|(other, _)| *other != index).flat_map(|(_, other)| *other)
            {
                self.cut.extend(side.iter().map(|one| (name(one), name(other))));
            }
        }
    }

    fn advance(&mut self, ms: u64) {
        let end = self.now_ms + ms;
        while self.now_ms < end {
            self.now_ms += STEP_MS;
            let names: Vec<Name> = self.nodes.keys().cloned().collect();
            names.iter().for_each(|name| self.tick(name));
        }
    }

    fn tick(&mut self, node_name: &Name) {
        let now_ms = self.now_ms;
        let lost = self.lost(node_name);
        let peers: Vec<Peer> = self.peers(node_name);
        let census = self.census(node_name, &lost);
        let node = self.nodes.get_mut(node_name).unwrap();
        node.quorum.maintain_electorate(now_ms, &census);
        node.agreed = node.quorum.agreed(now_ms, &lost);
        let sends = node.quorum.report(now_ms, &peers, &lost);
        let from = Peer { name: node_name.clone(), generation: node.generation };
        for (to, report) in sends {
            if !self.cut.contains(&(node_name.clone(), to.clone())) {
                self.deliver(&from, &to, report);
            }
        }
    }

    fn deliver(&mut self, from: &Peer, to: &Name, report: QuorumReport) {
        let now_ms = self.now_ms;
        let Some(node) = self.nodes.get_mut(to) else { return };
        node.heard_ms.insert(from.name.clone(), now_ms);
        node.quorum.receive(now_ms, from, report, false);
    }

    fn peers(&self, node_name: &Name) -> Vec<Peer> {
        let known = |name: &Name| {
            self.nodes[node_name].heard_ms.contains_key(name)
                || !self.cut.contains(&(name.clone(), node_name.clone()))
        };
        let others = self.nodes.iter().filter(|(name, _)| *name != node_name && known(name));
        others.map(|(name, node)| Peer { name: name.clone(), generation: node.generation }).collect()
    }

    /// Returns the peers that a node has not heard from for `SILENCE_MS`, including crashed ones.
    fn lost(&self, node_name: &Name) -> Vec<(Name, u64)> {
        let node = &self.nodes[node_name];
        let silent = node.heard_ms.iter().filter(|(_, at)| self.now_ms - **at >= SILENCE_MS);
        silent
            .map(|(name, _)| (name.clone(), self.nodes.get(name).map_or(0, |node| node.generation)))
            .collect()
    }

    fn census(&self, node_name: &Name, lost: &[(Name, u64)]) -> Census {
        let is_lost = |name: &Name| lost.iter().any(|(lost, _)| lost == name);
        let has_contact =
            |name: &Name| name == node_name || self.nodes[node_name].heard_ms.contains_key(name);
        let live =
            self.nodes.iter().filter(|(name, node)| !is_lost(name) && has_contact(name) && !node.leaving);
        Census {
            present: live.map(|(name, node)| (name.clone(), node.generation)).collect(),
            leaving: self
                .nodes
                .iter()
                .filter(|(_, node)| node.leaving)
                .map(|(name, _)| name.clone())
                .collect(),
            forgotten: self.forgotten.clone(),
        }
    }

    /// Returns the nodes that may work.
    fn working(&self) -> Vec<&str> {
        self.nodes
            .iter()
            .filter(|(_, node)| node.quorum.has_lease(self.now_ms))
            .map(|(name, _)| &**name)
            .collect()
    }

    /// The electorate as a node knows it.
    fn voters(&self, node_name: &str) -> Vec<&str> {
        self.nodes[node_name]
            .quorum
            .state()
            .map(|state| state.nodes.keys().map(|name| &**name).collect())
            .unwrap_or_default()
    }

    fn has_agreed_loss(&self, node_name: &str, lost: &str) -> bool {
        self.nodes[node_name].agreed.iter().any(|(name, _)| **name == *lost)
    }
}

#[test]
fn founders_and_single_node_have_quorum() {
    assert_eq!(Cluster::with_nodes(&["a"]).working(), ["a"]);
    let cluster = Cluster::with_nodes(&["a", "b", "c"]);
    assert_eq!(cluster.working(), ["a", "b", "c"]);
    assert_eq!(cluster.voters("c"), ["a", "b", "c"]);
}

#[test]
fn minority_stops_before_majority_agrees_on_loss() {
    let mut cluster = Cluster::with_nodes(&["a", "b", "c", "d", "e"]);
    cluster.cut(&[&["a", "b"], &["c", "d", "e"]]);
    let mut stopped = None;
    while !cluster.has_agreed_loss("c", "a") {
        cluster.advance(STEP_MS);
        if cluster.working() == ["c", "d", "e"] {
            stopped = stopped.or(Some(cluster.now_ms));
        } else {
            assert!(stopped.is_none());
        }
    }
    assert!(cluster.now_ms - stopped.unwrap() >= 1_000, "expected a safety margin");
    cluster.advance(1_000);
    assert!(
        cluster.has_agreed_loss("c", "b") && !cluster.has_agreed_loss("a", "c"),
        "the minority must not agree on any loss"
    );
    cluster.cut.clear();
    cluster.advance(1_500);
    assert_eq!(cluster.working(), ["a", "b", "c", "d", "e"]);
    assert!(!cluster.has_agreed_loss("c", "a"));
}

#[test]
fn even_split_stops_both_sides() {
    let mut cluster = Cluster::with_nodes(&["a", "b", "c", "d"]);
    cluster.cut(&[&["a", "b"], &["c", "d"]]);
    cluster.advance(LEASE_MS + 1_000);
    assert!(cluster.working().is_empty());
}

#[test]
fn node_with_only_inbound_links_stops() {
    let mut cluster = Cluster::with_nodes(&["a", "b", "c"]);
    cluster.cut.extend([(name("a"), name("b")), (name("a"), name("c"))]);
    cluster.advance(LEASE_MS + 1_000);
    assert_eq!(cluster.working(), ["b", "c"]);
}

#[test]
fn single_link_failure_causes_no_loss() {
    let mut cluster = Cluster::with_nodes(&["a", "b", "c"]);
    cluster.cut(&[&["a"], &["b"]]);
    cluster.advance(30_000);
    assert_eq!(cluster.working(), ["a", "b", "c"]);
    assert!(!cluster.has_agreed_loss("b", "a"), "c can still reach a");
}

#[test]
fn crashed_voters_count_until_forgotten() {
    let mut cluster = Cluster::with_nodes(&["a", "b", "c", "d", "e"]);
    cluster.crash("e");
    cluster.advance(60_000);
    cluster.crash("d");
    cluster.advance(60_000);
    assert_eq!(cluster.voters("a"), ["a", "b", "c", "d", "e"]);
    assert_eq!(cluster.working(), ["a", "b", "c"]);
    cluster.forgotten.insert(name("e"));
    cluster.advance(10_000);
    assert_eq!(cluster.voters("a"), ["a", "b", "c", "d"]);
    cluster.crash("c");
    cluster.advance(60_000);
    assert!(cluster.working().is_empty(), "two of four is not a majority");
}

#[test]
fn graceful_leaves_shrink_electorate_to_one() {
    let mut cluster = Cluster::with_nodes(&["a", "b", "c", "d"]);
    for leaver in ["a", "c"] {
        cluster.node(leaver).leaving = true;
    }
    cluster.advance(4_000);
    assert_eq!(cluster.voters("b"), ["b", "d"], "expected a single change");
    cluster.crash("a");
    cluster.crash("c");
    cluster.advance(30_000);
    assert_eq!(cluster.working(), ["b", "d"]);
    cluster.node("d").leaving = true;
    cluster.advance(5_000);
    cluster.crash("d");
    cluster.advance(30_000);
    assert_eq!(cluster.working(), ["b"]);
}

#[test]
fn new_nodes_work_immediately_and_become_voters() {
    let mut cluster = Cluster::with_nodes(&["a", "b", "c"]);
    for newcomer in ["d", "e", "f", "g", "h", "i"] {
        cluster.start(newcomer);
    }
    cluster.advance(1_000);
    assert_eq!(cluster.working().len(), 9);
    for _ in 0..20 {
        cluster.advance(500);
        assert_eq!(cluster.working().len(), 9, "an electorate change must not stop any node");
    }
    assert_eq!(cluster.voters("i").len(), 9);
}

#[test]
fn new_nodes_do_not_give_minority_a_quorum() {
    let mut cluster = Cluster::with_nodes(&["a", "b", "c"]);
    cluster.cut(&[&["a", "d", "e", "f"], &["b", "c"]]);
    for newcomer in ["d", "e", "f"] {
        cluster.start(newcomer);
    }
    cluster.advance(60_000);
    assert_eq!(cluster.working(), ["b", "c"]);
    cluster.cut.clear();
    cluster.advance(10_000);
    assert_eq!(cluster.voters("a").len(), 6);
}

#[test]
fn new_nodes_do_not_revive_lost_node() {
    let mut cluster = Cluster::with_nodes(&["a", "b", "c"]);
    cluster.cut(&[&["c"], &["a", "b", "d", "e", "f"]]);
    cluster.advance(8_000);
    assert!(cluster.has_agreed_loss("a", "c"));
    for newcomer in ["d", "e", "f"] {
        cluster.start(newcomer);
    }
    for _ in 0..150 {
        cluster.advance(STEP_MS);
        assert!(cluster.has_agreed_loss("a", "c"));
    }
    assert_eq!(cluster.voters("a").len(), 6);
}

#[test]
fn voter_that_missed_a_change_adopts_new_electorate() {
    let mut cluster = Cluster::with_nodes(&["a", "b", "c"]);
    cluster.cut(&[&["a"], &["b", "c", "d", "e", "f"]]);
    for newcomer in ["d", "e", "f"] {
        cluster.start(newcomer);
    }
    cluster.advance(20_000);
    assert_eq!(
        cluster.voters("b"),
        ["b", "c", "d", "e", "f"]
            .into_iter()
            .chain(["a"])
            .collect::<BTreeSet<_>>()
            .into_iter()
            .collect::<Vec<_>>()
    );
    // Now `a` meets a node of the old majority: two of three in its own view, two of six in the other's.
    cluster.cut.clear();
    cluster.cut(&[&["a", "b"], &["c", "d", "e", "f"]]);
    cluster.advance(10_000);
    assert_eq!(cluster.working(), ["c", "d", "e", "f"]);
}

#[test]
fn restarted_voter_counts_after_contacting_enough_voters() {
    let mut cluster = Cluster::with_nodes(&["a", "b", "c", "d", "e"]);
    cluster.crash("c");
    cluster.cut(&[&["a", "b"], &["c", "d", "e"]]);
    cluster.start("c");
    cluster.advance(20_000);
    assert!(
        cluster.working().is_empty(),
        "c may have promised a ballot to a and b, so c, d and e are not a majority"
    );
    cluster.cut.clear();
    cluster.advance(2_000);
    assert_eq!(cluster.working().len(), 5);
    cluster.cut(&[&["a", "b"], &["c", "d", "e"]]);
    cluster.advance(LEASE_MS + 1_000);
    assert_eq!(cluster.working(), ["c", "d", "e"]);
}

#[test]
fn new_process_counts_its_own_vote_only_if_it_reports_the_loss() {
    let mut cluster = Cluster::with_nodes(&["a", "b", "c"]);
    let lost = [(name("c"), cluster.node("c").generation)];
    let now_ms = cluster.now_ms;

    // Node a votes for the loss, so the vote of b decides.
    let peers = cluster.peers(&name("a"));
    let from = Peer { name: name("a"), generation: cluster.node("a").generation };
    for (to, report) in cluster.node("a").quorum.report(now_ms, &peers, &lost) {
        cluster.deliver(&from, &to, report);
    }

    let peers = cluster.peers(&name("b"));
    let b = &mut cluster.node("b").quorum;
    assert!(b.is_new(now_ms) && b.agreed(now_ms, &lost).is_empty());

    b.report(now_ms, &peers, &lost);
    assert_eq!(b.agreed(now_ms, &lost), BTreeSet::from(lost));
}

#[test]
fn two_nodes_recover_from_one_crash() {
    let mut cluster = Cluster::with_nodes(&["a", "b"]);
    cluster.crash("b");
    cluster.advance(LEASE_MS + 1_000);
    assert!(cluster.working().is_empty());
    cluster.start("b");
    cluster.advance(2_000);
    assert_eq!(cluster.working(), ["a", "b"]);
}

#[test]
fn restarted_majority_counts_once_all_voters_are_present() {
    let mut cluster = Cluster::with_nodes(&["a", "b", "c"]);
    for crashed in ["b", "c"] {
        cluster.crash(crashed);
    }
    cluster.start("b");
    cluster.advance(10_000);
    assert!(cluster.working().is_empty());
    cluster.start("c");
    cluster.advance(2_000);
    assert_eq!(cluster.working(), ["a", "b", "c"]);
}

#[test]
fn older_lineage_wins() {
    let mut cluster = Cluster::with_nodes(&["a", "b", "c"]);
    cluster.cut(&[&["a", "b", "c"], &["x", "y"]]);
    for outsider in ["x", "y"] {
        cluster.start(outsider);
    }
    let nodes = cluster
        .nodes
        .iter()
        .filter(|(name, _)| ["x", "y"].contains(&&***name))
        .map(|(name, node)| (name.clone(), node.generation));
    let nodes = nodes.collect();
    let wall_ms = cluster.now_ms;
    cluster.node("x").quorum.bootstrap(wall_ms, nodes);
    cluster.advance(3_000);
    assert_eq!(cluster.working().len(), 5, "two clusters");
    cluster.cut.clear();
    cluster.advance(5_000);
    assert_eq!(cluster.voters("x"), ["a", "b", "c", "x", "y"]);
}

#[test]
fn ballot_of_crashed_proposer_is_completed() {
    let mut cluster = Cluster::with_nodes(&["a", "b", "c", "d", "e"]);
    cluster.start("f");
    // Run until others have accepted the proposal of `a`, then crash `a` before it is decided.
    while cluster.nodes["b"].quorum.state().unwrap().accepted.is_none() && cluster.voters("b").len() == 5 {
        cluster.advance(STEP_MS);
    }
    cluster.crash("a");
    cluster.advance(HOLD_MS);
    assert_eq!(cluster.voters("e"), ["a", "b", "c", "d", "e", "f"]);
    assert_eq!(cluster.working(), ["b", "c", "d", "e", "f"]);
}

#[test]
fn old_messages_are_not_fresh() {
    let mut cluster = Cluster::with_nodes(&["a", "b"]);
    let number = cluster.nodes["b"].quorum.last_received("a");
    assert!(cluster.nodes["a"].quorum.is_fresh(cluster.now_ms, number));
    cluster.advance(2_100);
    assert!(!cluster.nodes["a"].quorum.is_fresh(cluster.now_ms, number));
    assert!(!cluster.nodes["a"].quorum.is_fresh(cluster.now_ms, 0), "report number 0 is never fresh");
}
