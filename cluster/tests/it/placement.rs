//! Tests of weighted keys on the in-memory network: the table balances them and outlives its author, and
//! changes lose or duplicate nothing. The planner has its own tests.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use crate::harness::{
    MemoryNode, MockComponent, clock, each_held_once, memory_addr, participants, wait_until,
};
use cluster::{Basis, ClaimKey, Clock, domain_of_rank, memory::Network};

const DOMAIN: &str = "prometheus.scrape.pods";
const KEYS: u64 = 200;

/// The time within which a table must be written and applied: membership stabilises, reports arrive and keys
/// move.
const BALANCE_TIMEOUT: Duration = Duration::from_secs(90);

/// Every tenth key is as heavy as all light ones of a node together.
fn weight(key: u64) -> u64 {
    if key.is_multiple_of(10) { 5_000 } else { 100 }
}

fn keys() -> Vec<u64> {
    (0..KEYS).collect()
}

struct TestNode {
    node: MemoryNode,
    component: MockComponent,
}

fn start_node(network: &Network, clock: &Clock, index: u8, peers: &[std::net::SocketAddr]) -> TestNode {
    let node = MemoryNode::start(network, clock, &format!("node-{index}"), memory_addr(index + 1), peers);
    with_discovered_keys(node, weight)
}

/// Returns a node that has discovered the keys and weighs those that it holds.
fn with_discovered_keys(node: MemoryNode, weight: fn(u64) -> u64) -> TestNode {
    let claims = node.cluster.claims(DOMAIN);
    let component = MockComponent::default();
    let weighed = component.clone();
    claims.set_weigher(move || weighed.keys().into_iter().map(|key| (ClaimKey(key), weight(key))).collect());
    let component = MockComponent::run_as(component, claims, &keys(), 10_000);
    TestNode { node, component }
}

async fn cluster(network: &Network, clock: &Clock, size: u8) -> Vec<TestNode> {
    let peers: Vec<_> = (1..=size).map(memory_addr).collect();
    let nodes: Vec<_> = (0..size).map(|index| start_node(network, clock, index, &peers)).collect();
    wait_until(Duration::from_secs(20), "all nodes see each other", || {
        nodes.iter().all(|test_node| participants(&test_node.node.cluster).len() == usize::from(size))
    })
    .await;
    nodes
}

fn owners(nodes: &[TestNode]) -> BTreeMap<u64, String> {
    let owned_keys = |test_node: &TestNode| {
        let name = test_node.node.cluster.peers().iter().find(|peer| peer.is_self).unwrap().name.clone();
        test_node.component.keys().into_iter().map(move |key| (key, name.clone())).collect::<Vec<_>>()
    };
    nodes.iter().flat_map(owned_keys).collect()
}

/// The largest load over the mean.
fn ratio(nodes: &[TestNode]) -> f64 {
    let load = |test_node: &TestNode| test_node.component.keys().into_iter().map(weight).sum::<u64>();
    let loads: Vec<_> = nodes.iter().map(load).collect();
    *loads.iter().max().unwrap() as f64 * loads.len() as f64 / loads.iter().sum::<u64>() as f64
}

fn each_key_has_one_owner(nodes: &[TestNode]) -> bool {
    each_held_once(&nodes.iter().map(|test_node| &test_node.component).collect::<Vec<_>>(), &keys())
}

fn epochs(nodes: &[TestNode]) -> BTreeSet<u64> {
    nodes
        .iter()
        .map(|test_node| test_node.node.metric("collector_cluster_placement_epoch").unwrap() as u64)
        .collect()
}

#[tokio::test(start_paused = true)]
async fn first_node_writes_balancing_table_that_all_use() {
    let network = Network::new();
    let clock = clock();
    let nodes = cluster(&network, &clock, 4).await;
    wait_until(BALANCE_TIMEOUT, "the load is even", || {
        each_key_has_one_owner(&nodes) && ratio(&nodes) <= 1.15
    })
    .await;
    wait_until(BALANCE_TIMEOUT, "all nodes have the same table", || {
        epochs(&nodes).len() == 1 && !epochs(&nodes).contains(&0)
    })
    .await;
    let reports_ratio = |test_node: &TestNode| {
        (1.0..=1.25).contains(&test_node.node.metric("collector_cluster_load_ratio").unwrap())
    };
    wait_until(BALANCE_TIMEOUT, "each node reports the load ratio", || nodes.iter().all(reports_ratio)).await;
    let bases: BTreeSet<_> =
        nodes[3].node.cluster.owners().await.into_iter().map(|owner| format!("{:?}", owner.basis)).collect();
    assert_eq!(bases, ["Ring".to_owned(), "Table".to_owned()].into());
    assert!(nodes[0].node.metric("collector_cluster_placement_moves_total").unwrap() > 0.0);
    assert!(
        nodes[1].node.metric("collector_cluster_placement_moves_total").unwrap() == 0.0,
        "only the author counts moves"
    );
}

#[tokio::test(start_paused = true)]
async fn next_node_becomes_author_after_crash() {
    let network = Network::new();
    let clock = clock();
    let mut nodes = cluster(&network, &clock, 5).await;
    wait_until(BALANCE_TIMEOUT, "the load is even", || {
        each_key_has_one_owner(&nodes) && ratio(&nodes) <= 1.15
    })
    .await;
    let before = epochs(&nodes);
    nodes.remove(0).node.crash();
    wait_until(Duration::from_secs(20), "the remaining nodes hold all keys", || {
        each_key_has_one_owner(&nodes)
    })
    .await;
    wait_until(BALANCE_TIMEOUT, "the load is even again", || {
        each_key_has_one_owner(&nodes) && ratio(&nodes) <= 1.15
    })
    .await;
    wait_until(BALANCE_TIMEOUT, "all nodes use a newer table", || {
        epochs(&nodes).len() == 1 && epochs(&nodes) > before
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn forecast_predicts_keys_of_new_node() {
    let network = Network::new();
    let clock = clock();
    let mut nodes = cluster(&network, &clock, 4).await;
    wait_until(BALANCE_TIMEOUT, "the load is even", || {
        each_key_has_one_owner(&nodes) && ratio(&nodes) <= 1.15
    })
    .await;
    let forecast = nodes[2].node.cluster.forecast(&["node-4".to_owned()], &[]).await.unwrap();
    let before = owners(&nodes);
    let peers: Vec<_> = nodes.iter().map(|test_node| test_node.node.addr).collect();
    nodes.push(start_node(&network, &clock, 4, &peers));
    let expected: BTreeMap<_, _> =
        forecast.moves.iter().map(|step| (step.key, step.to.to_string())).collect();
    let moved = |nodes: &[TestNode]| -> BTreeMap<u64, String> {
        owners(nodes).into_iter().filter(|(key, owner)| before[key] != *owner).collect()
    };
    wait_until(BALANCE_TIMEOUT, "the moves match the forecast", || {
        each_key_has_one_owner(&nodes) && moved(&nodes) == expected
    })
    .await;
    tokio::time::sleep(Duration::from_secs(120)).await;
    assert_eq!(moved(&nodes), expected, "no further keys may move");
    assert_eq!(forecast.after.len(), 5);
    assert!(ratio(&nodes) <= 1.15);
}

/// One key outweighs all others together a hundred times.
fn dominant_key_weight(key: u64) -> u64 {
    if key == 0 { 2_000_000 } else { 100 }
}

/// Returns whether the dominant key's node holds little else, and the other nodes share the rest.
fn is_balanced_around_dominant_key(nodes: &[TestNode]) -> bool {
    let share = (KEYS as usize - 1) / (nodes.len() - 1);
    let is_fair = |test_node: &TestNode| match test_node.component.keys() {
        keys if keys.contains(&0) => keys.len() <= 1 + share / 5,
        keys => keys.len().abs_diff(share) <= share / 5,
    };
    each_key_has_one_owner(nodes) && nodes.iter().all(is_fair)
}

#[tokio::test(start_paused = true)]
async fn new_node_gets_share_despite_giant_within_a_minute() {
    let network = Network::new();
    let clock = clock();
    let peers: Vec<_> = (1..=4).map(memory_addr).collect();
    let start = |index: u8| {
        MemoryNode::start(&network, &clock, &format!("node-{index}"), memory_addr(index + 1), &peers)
    };
    let mut nodes: Vec<_> =
        (0..4).map(|index| with_discovered_keys(start(index), dominant_key_weight)).collect();
    wait_until(BALANCE_TIMEOUT, "the other nodes share the light keys", || {
        is_balanced_around_dominant_key(&nodes)
    })
    .await;
    // Wait until the last table has been applied.
    tokio::time::sleep(Duration::from_secs(120)).await;
    let forecast = nodes[1].node.cluster.forecast(&["node-4".to_owned()], &[]).await.unwrap();

    // The new participant has discovered nothing yet, so it gets no keys and the others stay balanced.
    let newcomer = start(4);
    tokio::time::sleep(Duration::from_secs(120)).await;
    assert!(is_balanced_around_dominant_key(&nodes));
    nodes.push(with_discovered_keys(newcomer, dominant_key_weight));
    wait_until(Duration::from_secs(60), "the newcomer has its share", || {
        is_balanced_around_dominant_key(&nodes)
    })
    .await;
    let predicted: BTreeMap<_, _> =
        forecast.after.iter().map(|(node, (keys, _))| (node.to_string(), *keys)).collect();
    let mut actual = BTreeMap::new();
    owners(&nodes).into_values().for_each(|node| *actual.entry(node).or_default() += 1);
    // Some of the ring's keys moved twice, because the new node had not discovered them at first.
    let is_close = |(node, keys): (&String, &usize)| {
        predicted.get(node).is_some_and(|expected| expected.abs_diff(*keys) <= 2)
    };
    assert!(actual.len() == 5 && actual.iter().all(is_close), "{predicted:?} {actual:?}");
}

#[tokio::test(start_paused = true)]
async fn impossible_forecast_is_rejected() {
    let network = Network::new();
    let clock = clock();
    let nodes = cluster(&network, &clock, 2).await;
    let cluster = &nodes[0].node.cluster;
    for (add, remove, expected_error) in [
        (vec!["node-1"], vec![], "cannot add node-1: it is already in the cluster"),
        (vec![], vec!["node-7"], "the participants are node-0, node-1"),
    ] {
        let owned = |names: Vec<&str>| names.into_iter().map(str::to_owned).collect::<Vec<_>>();
        let error = cluster.forecast(&owned(add), &owned(remove)).await.unwrap_err().to_string();
        assert!(error.contains(expected_error), "{error}");
    }
    let both = ["node-0".to_owned(), "node-1".to_owned()];
    assert!(cluster.forecast(&[], &both).await.unwrap_err().to_string().contains("cannot remove all nodes"));
}

#[tokio::test(start_paused = true)]
async fn candidates_start_with_owner_and_include_basis() {
    let network = Network::new();
    let clock = clock();
    let nodes = cluster(&network, &clock, 4).await;
    wait_until(BALANCE_TIMEOUT, "the load is even", || {
        each_key_has_one_owner(&nodes) && ratio(&nodes) <= 1.15
    })
    .await;
    let owners = owners(&nodes);
    for key in 0..KEYS {
        let candidates = nodes[1].node.cluster.candidates(DOMAIN, key).await;
        assert_eq!(*candidates[0].name, *owners[&key], "key {key}: {candidates:?}");
        assert!(matches!(candidates[0].basis, Basis::Ring | Basis::Table) && candidates[0].discovered);
        assert!(
            candidates.len() == 4
                && candidates[1..].iter().all(|candidate| candidate.basis == Basis::Fallback)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn replicas_are_complete_and_in_different_zones() {
    let network = Network::new();
    let clock = clock();
    let peers: Vec<_> = (1..=4).map(memory_addr).collect();
    let nodes: Vec<_> = (0..4_u8)
        .map(|index| {
            let zone = ["north", "south"][usize::from(index % 2)];
            let zoned = |config: &mut cluster::Config| config.zone = zone.to_owned();
            MemoryNode::start_with(
                &network,
                &clock,
                &format!("node-{index}"),
                memory_addr(index + 1),
                &peers,
                zoned,
            )
        })
        .collect();
    let claim = |rank: u32| -> Vec<MockComponent> {
        nodes
            .iter()
            .map(|node| MockComponent::claim(&node.cluster, &domain_of_rank(DOMAIN, rank), &keys(), 10_000))
            .collect()
    };
    let replicas = [claim(0), claim(1)];
    let is_complete =
        |replicas: &[MockComponent]| each_held_once(&replicas.iter().collect::<Vec<_>>(), &keys());
    wait_until(BALANCE_TIMEOUT, "each replica of each key has one owner", || {
        is_complete(&replicas[0]) && is_complete(&replicas[1])
    })
    .await;
    for key in keys() {
        let [first, second] =
            [0, 1].map(|rank| replicas[rank].iter().position(|node| node.keys().contains(&key)).unwrap());
        assert_ne!(
            first % 2,
            second % 2,
            "key {key} is on nodes {first} and {second}, which are in the same zone"
        );
    }
    assert_eq!(nodes[0].cluster.peers()[3].zone, "south");
    nodes[2].crash();
    let survivors_hold_all = |replicas: &[MockComponent]| {
        is_complete(&[replicas[0].clone(), replicas[1].clone(), replicas[3].clone()])
    };
    wait_until(BALANCE_TIMEOUT, "the other nodes hold the crashed node's replicas", || {
        survivors_hold_all(&replicas[0]) && survivors_hold_all(&replicas[1])
    })
    .await;
}
