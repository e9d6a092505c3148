//! At most one side of a split cluster has the majority under the policy `both`, and a cluster that has lost
//! nodes regains it. The nodes run on the in-memory network under paused time.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use cluster::{
    Clock, DiscoveryError, LostNodePolicy, Majority, MajorityWatch, PeerDiscovery, memory::Network,
};
use parking_lot::Mutex;
use tempfile::TempDir;
use tokio::time::sleep;

use crate::harness::{MemoryNode, clock, memory_addr};

const FORGET_AFTER: Duration = Duration::from_secs(900);
const POLLS_PER_SECOND: u32 = 10;
/// Within this time, the minority of a split has noticed it.
const DETECTION_SECS: u32 = 6;

/// How a firewall treats the packets that cross it.
#[derive(Clone, Copy, Debug)]
enum Firewall {
    Drop,
    Reject,
}

const FIREWALLS: [Firewall; 2] = [Firewall::Drop, Firewall::Reject];

/// The nodes that peer discovery lists.
#[derive(Debug, Default)]
struct Listing(Mutex<String>);

#[async_trait]
impl PeerDiscovery for Listing {
    fn name(&self) -> &str {
        "listing"
    }

    async fn peers(&self) -> Result<Vec<(IpAddr, Option<u16>)>, DiscoveryError> {
        Ok(self.0.lock().chars().map(addr).map(|addr| (addr.ip(), Some(addr.port()))).collect())
    }
}

/// Each node is named by one letter, so a string is a group of nodes.
struct Nodes {
    network: Network,
    clock: Clock,
    listing: Arc<Listing>,
    running: BTreeMap<char, MemoryNode>,
    /// The watch of each node's latest process.
    watches: Mutex<BTreeMap<char, MajorityWatch>>,
    storage: TempDir,
}

fn addr(name: char) -> SocketAddr {
    memory_addr(name as u8)
}

impl Nodes {
    async fn start(names: &str) -> Self {
        let mut nodes = Self {
            network: Network::new(),
            clock: clock(),
            listing: Arc::default(),
            running: BTreeMap::new(),
            watches: Mutex::default(),
            storage: tempfile::tempdir().unwrap(),
        };
        nodes.list(names);
        nodes.add(names);

        nodes.wait(20).await;
        assert_eq!(nodes.writers(), names);
        nodes
    }

    fn list(&self, names: &str) {
        *self.listing.0.lock() = names.to_owned();
    }

    /// Starts nodes that use peer discovery and have no stored state.
    fn add(&mut self, names: &str) {
        for name in names.chars() {
            let node = MemoryNode::start_with(
                &self.network,
                &self.clock,
                &name.to_string(),
                addr(name),
                &[],
                |config| {
                    config.discovery = Some(self.listing.clone());
                    config.forget_after = FORGET_AFTER;
                },
            );
            self.insert(name, node, &format!("{name}-{}", self.clock.now().wall_ms));
        }
    }

    /// Adds a node that forgets lost ones, and keeps its voters in the file with this name.
    fn insert(&mut self, name: char, node: MemoryNode, file: &str) {
        self.running.insert(name, node);

        let watch = self.watch(name, LostNodePolicy::Forget, file);
        self.watches.lock().insert(name, watch);
    }

    fn watch(&self, name: char, policy: LostNodePolicy, file: &str) -> MajorityWatch {
        self.running[&name].cluster.watch_majority(policy, self.storage.path().join(file))
    }

    fn set_policy(&self, policy: LostNodePolicy) {
        self.watches.lock().values_mut().for_each(|watch| watch.set_policy(policy));
    }

    fn has_majority(&self, name: char) -> bool {
        let majority = self.watches.lock().get_mut(&name).unwrap().poll();
        matches!(majority, Majority::Held | Majority::Rejoining)
    }

    fn crash(&mut self, names: &str) {
        names.chars().for_each(|name| self.running.remove(&name).unwrap().crash());
    }

    /// Removes nodes together with their machines, so that their addresses do not respond.
    fn vanish(&mut self, names: &str) {
        names.chars().for_each(|name| self.network.stall(addr(name)));
        names.chars().for_each(|name| self.running.remove(&name).unwrap().cluster.shutdown());
    }

    async fn leave(&mut self, name: char) {
        let node = self.running.remove(&name).unwrap();
        node.cluster.leave(Duration::from_secs(10)).await;
        node.crash();
    }

    fn split(&self, one: &str, other: &str, firewall: Firewall) {
        for (from, to) in links(one, other) {
            match firewall {
                Firewall::Drop => self.network.cut(from, to),
                Firewall::Reject => self.network.refuse(from, to),
            }
        }
    }

    fn heal(&self, one: &str, other: &str) {
        links(one, other).into_iter().for_each(|(from, to)| self.network.heal(from, to));
    }

    /// Returns the participants that have the majority.
    fn writers(&self) -> String {
        let is_participant = |node: &MemoryNode| {
            node.cluster.peers().iter().any(|peer| peer.is_self && peer.state == cluster::State::Participant)
        };
        let writers =
            self.running.iter().filter(|(name, node)| is_participant(node) && self.has_majority(**name));

        writers.map(|(name, _)| name).collect()
    }

    async fn wait(&self, seconds: u32) {
        sleep(Duration::from_secs(seconds.into())).await;
    }

    /// Checks that exactly these nodes have the majority during a period.
    async fn assert_writers(&self, expected: &str, seconds: u32) {
        for poll in 0..seconds * POLLS_PER_SECOND {
            sleep(Duration::from_secs(1) / POLLS_PER_SECOND).await;
            assert_eq!(self.writers(), expected, "after {} s", poll / POLLS_PER_SECOND);
        }
    }

    /// Checks that these nodes have the majority after some time, and keep it.
    async fn assert_recovery(&self, expected: &str, seconds: u32) {
        self.wait(seconds).await;
        self.assert_writers(expected, 20).await;
    }
}

fn links(one: &str, other: &str) -> Vec<(SocketAddr, SocketAddr)> {
    one.chars().flat_map(|from| other.chars().map(move |to| (addr(from), addr(to)))).collect()
}

#[tokio::test(start_paused = true)]
async fn one_side_of_a_split_continues() {
    for firewall in FIREWALLS {
        for (all, winner, loser) in [("ab", "a", "b"), ("abc", "bc", "a"), ("abcd", "ad", "bc")] {
            let nodes = Nodes::start(all).await;

            nodes.split(winner, loser, firewall);
            nodes.wait(DETECTION_SECS).await;
            nodes.assert_writers(winner, 60).await;

            nodes.heal(winner, loser);
            nodes.assert_recovery(all, 15).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn restarts_do_not_give_the_minority_a_majority() {
    for firewall in FIREWALLS {
        let mut nodes = Nodes::start("abcde").await;
        nodes.split("abc", "de", firewall);
        nodes.wait(15).await;

        for restarted in ["e", "d", "de"] {
            nodes.crash(restarted);
            nodes.add(restarted);
            nodes.assert_writers("abc", 80).await;
        }

        nodes.heal("abc", "de");
        nodes.assert_recovery("abcde", 70).await;
    }
}

#[tokio::test(start_paused = true)]
async fn node_without_join_addresses_waits_for_its_recalled_voters() {
    let mut nodes = Nodes::start("ab").await;
    nodes.watch('a', LostNodePolicy::Wait, "kept").close().await;
    nodes.leave('a').await;
    nodes.split("a", "b", Firewall::Drop);

    let restarted = MemoryNode::start_idle(&nodes.network, &nodes.clock, "a", addr('a'), &[], |_| {});
    // Loading the configuration takes a while.
    nodes.wait(10).await;
    nodes.insert('a', restarted, "kept");
    nodes.running[&'a'].cluster.participate();

    nodes.wait(1).await;
    nodes.assert_writers("b", 60).await;
    assert_eq!(nodes.watches.lock()[&'a'].voters(), ["b"], "another restart must find them too");

    nodes.heal("a", "b");
    nodes.assert_recovery("ab", 70).await;
}

#[tokio::test(start_paused = true)]
async fn joins_do_not_give_the_minority_a_majority() {
    for delay_secs in [1, 4, 15] {
        let mut nodes = Nodes::start("abc").await;
        nodes.split("ab", "cdefg", Firewall::Drop);
        nodes.wait(delay_secs).await;

        nodes.list("abcdefg");
        nodes.add("defg");
        nodes.wait(DETECTION_SECS.saturating_sub(delay_secs)).await;
        nodes.assert_writers("ab", 90).await;

        nodes.heal("ab", "cdefg");
        nodes.assert_recovery("abcdefg", 80).await;
    }
}

#[tokio::test(start_paused = true)]
async fn nodes_that_were_cut_off_one_by_one_do_not_form_a_majority() {
    let nodes = Nodes::start("abcde").await;
    for (isolated, others) in [("c", "abde"), ("d", "abe"), ("e", "ab")] {
        nodes.split(isolated, others, Firewall::Drop);
        nodes.wait(20).await;
    }

    nodes.heal("cd", "de");
    nodes.assert_writers("ab", 60).await;
}

#[tokio::test(start_paused = true)]
async fn nodes_that_reject_only_each_other_do_not_both_continue() {
    let nodes = Nodes::start("abcde").await;
    nodes.split("ab", "e", Firewall::Reject);
    nodes.wait(DETECTION_SECS).await;

    for _ in 0..60 {
        let writers = nodes.writers();
        let has_lost_a_writer = |name: char| {
            let lost = nodes.running[&name].cluster.lost_nodes();
            lost.iter().any(|lost| writers.contains(&lost.name))
        };
        assert!(!writers.chars().filter(|name| "abe".contains(*name)).any(has_lost_a_writer), "{writers}");
        nodes.wait(1).await;
    }

    nodes.heal("ab", "e");
    nodes.assert_recovery("abcde", 15).await;
}

#[tokio::test(start_paused = true)]
async fn cluster_survives_successive_losses() {
    let mut nodes = Nodes::start("abcde").await;

    for (lost, remaining) in [("a", "bcde"), ("b", "cde"), ("e", "cd"), ("d", "c")] {
        nodes.vanish(lost);
        nodes.assert_writers(remaining, 10).await;
    }
}

#[tokio::test(start_paused = true)]
async fn restart_of_either_of_two_nodes_restores_the_majority() {
    let mut nodes = Nodes::start("ab").await;

    for name in ["a", "b"] {
        nodes.crash(name);
        nodes.wait(30).await;
        nodes.add(name);
        nodes.assert_recovery("ab", 3).await;
    }
}

#[tokio::test(start_paused = true)]
async fn lost_majority_stops_counting_after_forget_after() {
    let mut nodes = Nodes::start("ab").await;

    nodes.vanish("a");
    nodes.wait(DETECTION_SECS).await;
    nodes.assert_writers("", 880).await;
    nodes.assert_recovery("b", 20).await;
}

#[tokio::test(start_paused = true)]
async fn lost_zone_stops_counting_when_discovery_lists_its_replacements() {
    let mut nodes = Nodes::start("abcde").await;
    nodes.vanish("abc");
    nodes.wait(DETECTION_SECS).await;
    nodes.assert_writers("", 70).await;

    nodes.list("def");
    nodes.add("f");
    nodes.assert_recovery("def", 70).await;
}

#[tokio::test(start_paused = true)]
async fn forced_scale_in_recovers_with_the_next_lookup() {
    let mut nodes = Nodes::start("abcde").await;

    nodes.vanish("bcde");
    nodes.list("a");
    nodes.assert_recovery("a", 70).await;
}

#[tokio::test(start_paused = true)]
async fn nodes_that_are_killed_while_they_leave_do_not_count() {
    let mut nodes = Nodes::start("abcde").await;
    nodes.leave('a').await;
    for name in "bcd".chars() {
        nodes.running[&name].cluster.drain(Duration::from_secs(10)).await;
    }

    nodes.wait(1).await;
    nodes.vanish("bcd");
    nodes.assert_writers("e", 30).await;
}

#[tokio::test(start_paused = true)]
async fn lost_majority_counts_until_the_policy_forgets_it() {
    let mut nodes = Nodes::start("abc").await;
    nodes.set_policy(LostNodePolicy::Wait);

    nodes.vanish("ab");
    nodes.list("c");
    sleep(FORGET_AFTER).await;
    nodes.assert_writers("", 20).await;

    nodes.set_policy(LostNodePolicy::Forget);
    nodes.assert_recovery("c", 1).await;

    nodes.set_policy(LostNodePolicy::Wait);
    nodes.assert_writers("c", 20).await;
}

#[tokio::test(start_paused = true)]
async fn watch_keeps_waiting_for_nodes_that_another_one_forgets() {
    let mut nodes = Nodes::start("abc").await;
    let mut waiting = nodes.watch('c', LostNodePolicy::Wait, "waiting");

    nodes.crash("ab");
    nodes.list("c");
    nodes.assert_recovery("c", 70).await;
    assert_eq!(waiting.poll(), Majority::Missing);

    nodes.list("bc");
    nodes.add("b");
    nodes.wait(5).await;
    assert_eq!(waiting.poll(), Majority::Rejoining);

    nodes.wait(6).await;
    assert_eq!(waiting.poll(), Majority::Held);
}
