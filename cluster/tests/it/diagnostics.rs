//! What nodes report about their peers: differing target sets, clock skew and missing streams.

use std::time::Duration;

use cluster::{Clock, memory::Network, ownership::KeySpec};

use crate::harness::{MemoryNode, clock, memory_addr as addr, wait_until};
use crate::memory::{NAMES, all_see, cluster};

#[tokio::test(start_paused = true)]
async fn churn_is_a_mismatch_only_if_a_node_keeps_lacking_keys() {
    let network = Network::new();
    let clock = clock();
    let nodes = cluster(&network, &clock, 3).await;
    nodes.iter().for_each(|node| node.cluster.set_config_hash("abc"));
    let claims: Vec<_> = nodes.iter().map(|node| node.cluster.claims("scrape")).collect();
    let is_reported =
        || nodes.iter().any(|node| node.metric("collector_cluster_target_set_mismatch") != Some(0.0));

    // The nodes take turns at reading a list that changes each second, so no two have the same keys.
    let mut second = 0_u64;
    let mut step = async |missing_on_last: u64| {
        let node = (second % 3) as usize;
        let stable = if node == 2 { missing_on_last..30 } else { 0..30 };
        let keys = stable.chain(100 + second..110 + second).map(|n| n.wrapping_mul(0x9e37_79b9_7f4a_7c15));

        claims[node].set_keys(keys.map(|key| KeySpec { key, interval_ms: 60_000 }).collect());
        second += 1;
        tokio::time::sleep(Duration::from_secs(1)).await;
    };

    for _ in 0..200 {
        step(0).await;
        assert!(!is_reported());
    }
    for (missing_on_last, expected) in [(30, true), (0, false)] {
        for _ in 0..180 {
            step(missing_on_last).await;
        }
        assert_eq!(is_reported(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn target_set_mismatch_is_reported_after_two_minutes() {
    const MISMATCH: &str = "collector_cluster_target_set_mismatch";
    let network = Network::new();
    let clock = clock();
    let nodes = cluster(&network, &clock, 3).await;
    nodes.iter().for_each(|node| node.cluster.set_config_hash("abc"));
    let mut claims: Vec<_> = nodes.iter().map(|node| node.cluster.claims("scrape")).collect();
    let set = |claims: &cluster::Claims, keys: std::ops::Range<u64>| {
        claims.set_keys(keys.map(|key| KeySpec { key, interval_ms: 1_000 }).collect());
    };
    let mismatches = || nodes.iter().map(|node| node.metric(MISMATCH).unwrap()).collect::<Vec<_>>();
    // Each node receives each list at a different time, as with real discovery lag.
    for round in 0..10_u64 {
        for claims in &claims {
            set(claims, 0..40 + round);
            tokio::time::sleep(Duration::from_secs(15)).await;
        }
        assert_eq!(mismatches(), [0.0; 3]);
    }
    set(&claims[2], 0..38);
    tokio::time::sleep(Duration::from_secs(115)).await;
    assert_eq!(mismatches(), [0.0; 3], "a discovery may lag");
    tokio::time::sleep(Duration::from_secs(15)).await;
    assert_eq!(mismatches(), [1.0, 1.0, 2.0]);
    let peer = |node: usize, name: &str| {
        nodes[node].cluster.peers().iter().find(|peer| peer.name == name).unwrap().clone()
    };
    let observed: Vec<_> =
        NAMES[..3].iter().map(|name| (peer(0, name).keys, peer(0, name).keys_differ)).collect();
    assert_eq!(observed, [(Some(49), false), (Some(49), false), (Some(38), true)]);
    assert!(peer(2, "a").keys_differ && !peer(2, "c").keys_differ, "c must see the other nodes as differing");
    nodes[2].cluster.set_config_hash("def");
    wait_until(Duration::from_secs(3), "a different configuration clears the mismatch", || {
        mismatches() == [0.0; 3]
    })
    .await;
    nodes[2].cluster.set_config_hash("abc");
    tokio::time::sleep(Duration::from_secs(125)).await;
    assert_eq!(mismatches(), [1.0, 1.0, 2.0]);
    set(&claims[2], 0..49);
    wait_until(Duration::from_secs(12), "the target sets match", || mismatches() == [0.0; 3]).await;
    assert!(!peer(0, "c").keys_differ);
    assert!(
        tokio::time::timeout(Duration::from_secs(5), claims[0].next_event()).await.is_ok(),
        "the nodes must have kept sharing the keys"
    );
}

#[tokio::test(start_paused = true)]
async fn clock_skew_is_reported_on_both_nodes() {
    let network = Network::new();
    let ahead = Clock::virtual_from(Duration::from_millis(1_700_000_003_000));
    let peers = [addr(1), addr(2), addr(3)];
    let nodes = [
        MemoryNode::start(&network, &clock(), "a", addr(1), &peers),
        MemoryNode::start(&network, &ahead, "b", addr(2), &peers),
        MemoryNode::start(&network, &clock(), "c", addr(3), &peers),
    ];
    wait_until(Duration::from_secs(8), "all are participants", || all_see(&nodes, &NAMES[..3])).await;
    let skew = |node: &MemoryNode, peer: &str| {
        node.metric(&format!("collector_cluster_clock_skew_seconds{{cluster_name=\"test\",peer=\"{peer}\"}}"))
    };
    wait_until(Duration::from_secs(8), "all skews are known", || {
        [(0, "b"), (0, "c"), (1, "a"), (1, "c"), (2, "a"), (2, "b")]
            .iter()
            .all(|(node, peer)| skew(&nodes[*node], peer).is_some())
    })
    .await;
    let is_near =
        |actual: Option<f64>, expected: f64| actual.is_some_and(|actual| (actual - expected).abs() < 0.05);
    assert!(
        is_near(skew(&nodes[0], "b"), 3.0) && is_near(skew(&nodes[1], "a"), -3.0),
        "{:?}",
        skew(&nodes[0], "b")
    );
    assert!(is_near(skew(&nodes[0], "c"), 0.0));
    let skews: Vec<_> =
        nodes[0].cluster.peers().iter().map(|peer| (peer.name.clone(), peer.clock_ahead_ms)).collect();
    assert!(
        matches!(&skews[..], [(_, None), (b, Some(2_950..3_050)), (_, Some(-50..50))] if b == "b"),
        "{skews:?}"
    );

    nodes[1].crash();
    wait_until(Duration::from_secs(20), "the lost node's series is removed", || {
        skew(&nodes[0], "b").is_none()
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn missing_stream_raises_health_score() {
    let network = Network::new();
    let clock = clock();
    let nodes = cluster(&network, &clock, 3).await;
    let score = || nodes[0].metric("cluster_node_gossip_health_score").unwrap();
    wait_until(Duration::from_secs(4), "all streams are open", || score() == 0.0).await;
    network.cut(addr(1), addr(2));
    network.reset(addr(1), addr(2));
    wait_until(Duration::from_secs(5), "the missing stream counts", || score() == 1.0).await;
    network.heal(addr(1), addr(2));
    wait_until(Duration::from_secs(10), "the stream is open again", || score() == 0.0).await;
}
