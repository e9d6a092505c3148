//! Clusters on the in-memory network under paused time: real membership, handshakes, gossip and ownership,
//! with faults.

use std::time::Duration;

use crate::harness::{
    MemoryNode, MockComponent, TestCall, clock, each_held_once, memory_addr as addr, names, participants,
    wait_until,
};
use cluster::slots::SlotNumber;
use cluster::{Clock, JoinEvent, State, Step, memory::Network};

pub const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];

pub async fn cluster(network: &Network, clock: &Clock, size: u8) -> Vec<MemoryNode> {
    let peers: Vec<_> = (1..=size).map(addr).collect();
    let nodes: Vec<_> = (1..=size)
        .map(|last| MemoryNode::start(network, clock, NAMES[usize::from(last) - 1], addr(last), &peers))
        .collect();
    wait_until(Duration::from_secs(8), "all are participants", || {
        all_see(&nodes, &NAMES[..usize::from(size)])
    })
    .await;
    nodes
}

pub fn all_see(nodes: &[MemoryNode], expected: &[&str]) -> bool {
    nodes.iter().all(|node| participants(&node.cluster) == expected)
}

#[tokio::test(start_paused = true)]
async fn nodes_started_together_form_one_cluster() {
    let network = Network::new();
    let clock = clock();
    let nodes = cluster(&network, &clock, 5).await;
    for node in &nodes {
        assert_eq!(node.metric("cluster_node_peers{cluster_name=\"test\",state=\"participant\"}"), Some(5.0));
        assert_eq!(node.metric("cluster_ready_for_traffic"), Some(1.0));
    }
}

#[tokio::test(start_paused = true)]
async fn node_with_silent_peer_starts_alone_after_a_minute() {
    let network = Network::new();
    let clock = clock();
    network.stall(addr(2));
    let node = MemoryNode::start(&network, &clock, "a", addr(1), &[addr(1), addr(2)]);
    let elapsed = wait_until(Duration::from_secs(65), "the node starts a cluster", || {
        participants(&node.cluster) == ["a"]
    })
    .await;
    assert!(elapsed >= Duration::from_secs(60), "the silent address may hide a cluster: {elapsed:?}");
    assert_eq!(node.metric("cluster_ready_for_traffic"), Some(1.0));
}

#[tokio::test(start_paused = true)]
async fn separately_started_clusters_merge_when_reachable() {
    for rejoin in [60, 0] {
        let network = Network::new();
        let clock = clock();
        network.cut(addr(1), addr(2));
        let both = [addr(1), addr(2)];
        let start = |name, last| {
            MemoryNode::start_with(&network, &clock, name, addr(last), &both, |config| {
                config.rejoin_interval = Duration::from_secs(rejoin)
            })
        };
        let nodes = [start("a", 1), start("b", 2)];
        let keys: Vec<u64> = (0..20).collect();
        let components =
            nodes.each_ref().map(|node| MockComponent::claim(&node.cluster, "scrape", &keys, 1_000));
        wait_until(Duration::from_secs(70), "each node works alone", || {
            components.iter().all(|component| component.keys() == keys)
        })
        .await;
        tokio::time::sleep(Duration::from_secs(300)).await;
        network.heal(addr(1), addr(2));
        wait_until(Duration::from_secs(20), "the nodes form one cluster", || {
            all_see(&nodes, &["a", "b"]) && each_held_once(&components.each_ref(), &keys)
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn node_with_wrong_key_never_starts_alone() {
    let network = Network::new();
    let clock = clock();
    let start = |name, last, key: &str| {
        let key = crate::harness::key(key);
        MemoryNode::start_with(&network, &clock, name, addr(last), &[addr(1), addr(2)], |config| {
            config.key = key
        })
    };
    let first = start("a", 1, "0123456789abcdef");
    wait_until(Duration::from_secs(10), "a works", || participants(&first.cluster) == ["a"]).await;
    let second = start("b", 2, "fedcba9876543210");
    tokio::time::sleep(Duration::from_secs(600)).await;
    assert_eq!(names(&second.cluster, |peer| peer.state == State::Viewer), ["b"]);
    assert!(
        second.cluster.problem().is_some_and(|problem| problem.message.contains("step key")),
        "the cause must still be reported"
    );
}

#[tokio::test(start_paused = true)]
async fn duplicate_name_starts_alone_after_first_process_leaves() {
    let network = Network::new();
    let clock = clock();
    let both = [addr(1), addr(2)];
    let first = MemoryNode::start(&network, &clock, "same", addr(1), &both);
    wait_until(Duration::from_secs(10), "the first process works", || {
        participants(&first.cluster) == ["same"]
    })
    .await;
    let second = MemoryNode::start(&network, &clock, "same", addr(2), &both);
    tokio::time::sleep(Duration::from_secs(300)).await;
    assert_eq!(
        names(&second.cluster, |peer| peer.state == State::Viewer),
        ["same"],
        "the second process must be a viewer while the first is alive"
    );
    first.cluster.leave(Duration::from_secs(5)).await;
    first.crash();
    wait_until(Duration::from_secs(9), "the second process works", || {
        participants(&second.cluster) == ["same"]
    })
    .await;
    wait_until(Duration::from_secs(2), "the name conflict is cleared", || {
        second.metric("collector_cluster_name_conflict") == Some(0.0)
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn crashed_node_is_listed_as_lost_until_it_returns() {
    let network = Network::new();
    let clock = clock();
    let nodes = cluster(&network, &clock, 3).await;
    let lost = |node: &MemoryNode| {
        node.cluster.lost_nodes().into_iter().map(|node| (node.name, node.addr)).collect::<Vec<_>>()
    };
    nodes[1].crash();
    wait_until(Duration::from_secs(3), "b is lost", || lost(&nodes[0]) == [("b".to_owned(), addr(2))]).await;
    tokio::time::sleep(Duration::from_secs(3_000)).await;
    assert!(nodes[0].cluster.lost_nodes()[0].ago >= Duration::from_secs(3_000));
    nodes[2].cluster.leave(Duration::from_secs(5)).await;
    let _restarted = MemoryNode::start(&network, &clock, "b", addr(2), &[addr(1)]);
    wait_until(Duration::from_secs(3), "no node is lost", || lost(&nodes[0]).is_empty()).await;
    nodes[0].cluster.leave(Duration::from_secs(5)).await;
}

#[tokio::test(start_paused = true)]
async fn returning_node_is_listed_as_lost_until_it_is_a_peer() {
    let network = Network::new();
    let nodes = cluster(&network, &clock(), 5).await;
    let isolated = &nodes[0].cluster;

    (2..=5).for_each(|other| network.cut(addr(1), addr(other)));
    wait_until(Duration::from_secs(30), "the others are lost", || isolated.peers().len() == 1).await;

    (2..=5).for_each(|other| network.heal(addr(1), addr(other)));
    wait_until(Duration::from_secs(30), "the others have returned", || {
        let lost = isolated.lost_nodes();
        assert_eq!(lost.len() + isolated.peers().len(), nodes.len(), "lost: {lost:?}");

        lost.is_empty()
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn node_with_stopped_peers_starts_cluster_after_grace() {
    let network = Network::new();
    let clock = clock();
    let peers = [addr(1), addr(2), addr(3)];
    let first = MemoryNode::start(&network, &clock, "a", addr(1), &peers);
    let elapsed = wait_until(Duration::from_secs(10), "the node starts a cluster", || {
        participants(&first.cluster) == ["a"]
    })
    .await;
    assert!(elapsed >= Duration::from_secs(5), "the node must give peers time to appear: {elapsed:?}");
    let second = MemoryNode::start(&network, &clock, "b", addr(2), &peers);
    let elapsed = wait_until(Duration::from_secs(2), "the second node joins", || {
        participants(&second.cluster) == ["a", "b"]
    })
    .await;
    assert!(elapsed < Duration::from_secs(1), "a running cluster must be joined immediately: {elapsed:?}");
}

#[tokio::test(start_paused = true)]
async fn node_does_not_dial_before_configuration_is_loaded() {
    let network = Network::new();
    let clock = clock();
    let seed = MemoryNode::start(&network, &clock, "a", addr(1), &[]);
    let node = MemoryNode::start_idle(&network, &clock, "b", addr(2), &[addr(1)], |_| {});
    tokio::time::sleep(Duration::from_secs(120)).await;
    assert_eq!(names(&seed.cluster, |_| true), ["a"]);
    node.cluster.participate();
    wait_until(Duration::from_secs(2), "the node joins", || participants(&seed.cluster) == ["a", "b"]).await;
}

#[tokio::test(start_paused = true)]
async fn peer_that_connected_before_configuration_is_accounted_for() {
    let network = Network::new();
    let clock = clock();
    let late = MemoryNode::start_idle(&network, &clock, "b", addr(2), &[addr(1), addr(2)], |_| {});
    let early = MemoryNode::start(&network, &clock, "a", addr(1), &[addr(1), addr(2)]);
    wait_until(Duration::from_secs(5), "the nodes see each other", || {
        [&early, &late].iter().all(|node| node.cluster.peers().len() == 2)
    })
    .await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    late.cluster.participate();
    wait_until(Duration::from_secs(10), "both form a cluster", || participants(&early.cluster) == ["a", "b"])
        .await;
}

#[tokio::test(start_paused = true)]
async fn node_found_by_cluster_emits_reached_before_ring() {
    let network = Network::new();
    let clock = clock();
    let short_rejoin = |config: &mut cluster::Config| config.rejoin_interval = Duration::from_secs(10);
    let finder = MemoryNode::start_with(&network, &clock, "a", addr(1), &[addr(2)], short_rejoin);
    wait_until(Duration::from_secs(10), "the node starts a cluster", || {
        participants(&finder.cluster) == ["a"]
    })
    .await;
    network.stall(addr(9));
    let found = MemoryNode::start(&network, &clock, "b", addr(2), &[addr(9)]);
    let mut events = found.cluster.join_events();
    let mut received = Vec::new();
    while received.last() != Some(&JoinEvent::Admitting) {
        received.push(events.recv().await.unwrap());
    }
    let reached = JoinEvent::Reached { addr: addr(1), name: "a".into() };
    let ring = JoinEvent::Ring { nodes: 2, same_config: 2, new_cluster: false };
    let position = |event: &JoinEvent| {
        received
            .iter()
            .position(|candidate| candidate == event)
            .unwrap_or_else(|| panic!("{event:?} is not in {received:?}"))
    };
    assert!(position(&reached) < position(&ring), "{received:?}");
    assert_eq!(received.iter().filter(|event| **event == reached).count(), 1, "{received:?}");
}

#[tokio::test(start_paused = true)]
async fn crash_is_detected_by_all_within_a_second() {
    let network = Network::new();
    let clock = clock();
    let mut nodes = cluster(&network, &clock, 5).await;
    let dead = nodes.remove(2);
    dead.crash();
    let elapsed = wait_until(Duration::from_secs(2), "all nodes have lost c", || {
        all_see(&nodes, &["a", "b", "d", "e"])
    })
    .await;
    assert!(elapsed < Duration::from_secs(1), "{elapsed:?}");
    assert_eq!(nodes[0].metric("collector_cluster_members_lost_total"), Some(1.0));
}

#[tokio::test(start_paused = true)]
async fn two_node_cluster_needs_no_witness() {
    let network = Network::new();
    let clock = clock();
    let nodes = cluster(&network, &clock, 2).await;
    nodes[1].crash();
    wait_until(Duration::from_secs(1), "a has lost b", || participants(&nodes[0].cluster) == ["a"]).await;
}

#[tokio::test(start_paused = true)]
async fn five_second_stall_is_not_a_loss() {
    let network = Network::new();
    let clock = clock();
    let nodes = cluster(&network, &clock, 3).await;
    network.stall(addr(2));
    let end = tokio::time::Instant::now() + Duration::from_millis(4_900);
    while tokio::time::Instant::now() < end {
        assert_eq!(participants(&nodes[0].cluster), ["a", "b", "c"]);
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    network.resume(addr(2));
    for _ in 0..200 {
        assert!(all_see(&[&nodes[0], &nodes[2]].map(|node| participants(&node.cluster)), &["a", "b", "c"]));
        tokio::time::sleep(Duration::from_millis(50)).await;
    }

    fn all_see(seen: &[Vec<String>], expected: &[&str]) -> bool {
        seen.iter().all(|names| names == expected)
    }
}

#[tokio::test(start_paused = true)]
async fn silent_node_is_lost_within_ten_seconds_and_returns() {
    let network = Network::new();
    let clock = clock();
    let nodes = cluster(&network, &clock, 3).await;
    network.stall(addr(2));
    wait_until(Duration::from_secs(10), "b is lost", || {
        participants(&nodes[0].cluster) == ["a", "c"] && participants(&nodes[2].cluster) == ["a", "c"]
    })
    .await;
    network.resume(addr(2));
    wait_until(Duration::from_secs(10), "b is back", || all_see(&nodes, &["a", "b", "c"])).await;
}

#[tokio::test(start_paused = true)]
async fn joining_nodes_do_not_pass_a_vanished_node_on_to_each_other() {
    let network = Network::new();
    let clock = clock();
    let mut nodes = cluster(&network, &clock, 3).await;
    network.stall(addr(2));

    // Each node joins before the previous one has detected the loss itself.
    for last in 4..9 {
        tokio::time::sleep(Duration::from_secs(4)).await;
        nodes.push(MemoryNode::start(
            &network,
            &clock,
            &format!("new-{last}"),
            addr(last),
            &[addr(last - 1)],
        ));
    }
    tokio::time::sleep(Duration::from_secs(1)).await;

    let members = participants(&nodes[7].cluster);
    assert_eq!(members, ["a", "c", "new-4", "new-5", "new-6", "new-7", "new-8"]);
}

#[tokio::test(start_paused = true)]
async fn broken_stream_is_reopened_without_a_loss() {
    let network = Network::new();
    let clock = clock();
    let nodes = cluster(&network, &clock, 3).await;
    for _ in 0..20 {
        network.reset(addr(1), addr(2));
        tokio::time::sleep(Duration::from_millis(100)).await;
        assert!(all_see(&nodes, &["a", "b", "c"]));
    }
    let response =
        || async { nodes[0].cluster.calls().ask(&TestCall("none"), "b", &bytes::Bytes::new()).await };
    let error = response().await.unwrap_err();
    assert!(error.to_string().contains("no handler for requests of kind"), "the stream must work: {error}");
}

#[tokio::test(start_paused = true)]
async fn gossip_bridges_a_failed_link() {
    let network = Network::new();
    let clock = clock();
    let nodes = cluster(&network, &clock, 3).await;
    network.cut(addr(1), addr(2));
    for _ in 0..60 {
        tokio::time::sleep(Duration::from_millis(500)).await;
        assert!(all_see(&nodes, &["a", "b", "c"]), "c must relay the heartbeats of a and b");
    }
}

#[tokio::test(start_paused = true)]
async fn partitioned_sides_keep_working_and_merge() {
    let network = Network::new();
    let clock = clock();
    let nodes = cluster(&network, &clock, 4).await;
    let keys: Vec<u64> = (0..40).collect();
    let components: Vec<_> =
        nodes.iter().map(|node| MockComponent::claim(&node.cluster, "scrape", &keys, 1_000)).collect();
    let all: Vec<_> = components.iter().collect();
    wait_until(Duration::from_secs(10), "each key has one owner", || each_held_once(&all, &keys)).await;
    let sides = [(1, 3), (1, 4), (2, 3), (2, 4)];
    for (one, other) in sides {
        network.cut(addr(one), addr(other));
    }
    wait_until(Duration::from_secs(12), "the sides lose each other", || {
        all_see(&nodes[..2], &["a", "b"]) && all_see(&nodes[2..], &["c", "d"])
    })
    .await;
    for (one, other) in sides {
        network.heal(addr(one), addr(other));
    }
    wait_until(Duration::from_secs(10), "the sides merge and each key has one owner again", || {
        all_see(&nodes, &NAMES[..4]) && each_held_once(&all, &keys)
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn graceful_leave_is_seen_immediately_and_is_not_a_loss() {
    let network = Network::new();
    let clock = clock();
    let mut nodes = cluster(&network, &clock, 4).await;
    let leaver = nodes.remove(0);
    let report = leaver.cluster.leave(Duration::from_secs(30)).await;
    assert!(report.drained);
    wait_until(Duration::from_millis(200), "all nodes have seen the leave", || {
        all_see(&nodes, &["b", "c", "d"])
    })
    .await;
    leaver.crash();
    tokio::time::sleep(Duration::from_secs(20)).await;
    assert!(all_see(&nodes, &["b", "c", "d"]), "gossip must not revive the node");
    assert_eq!(nodes[0].metric("collector_cluster_members_lost_total"), Some(0.0));
}

#[tokio::test(start_paused = true)]
async fn same_name_at_new_address_replaces_old_process() {
    let network = Network::new();
    let clock = clock();
    let nodes = cluster(&network, &clock, 3).await;
    nodes[2].crash();
    let restarted = MemoryNode::start(&network, &clock, "c", addr(9), &[addr(1), addr(2)]);
    wait_until(Duration::from_secs(3), "the new c has joined", || {
        [&nodes[0], &nodes[1], &restarted].iter().all(|node| {
            participants(&node.cluster) == ["a", "b", "c"]
                && node.cluster.peers().iter().any(|peer| peer.name == "c" && peer.addr == addr(9))
        })
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn name_is_reclaimed_after_clock_goes_back() {
    let network = Network::new();
    let cluster_clock = clock();
    let nodes = cluster(&network, &cluster_clock, 2).await;
    nodes[1].crash();
    let yesterday = Clock::virtual_from(Duration::from_secs(1_600_000_000));
    let restarted = MemoryNode::start(&network, &yesterday, "b", addr(2), &[addr(1)]);
    wait_until(Duration::from_secs(5), "b has rejoined", || {
        participants(&nodes[0].cluster) == ["a", "b"] && participants(&restarted.cluster) == ["a", "b"]
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn duplicate_name_stays_viewer_until_first_process_is_gone() {
    let network = Network::new();
    let clock = clock();
    let nodes = cluster(&network, &clock, 2).await;
    let duplicate = MemoryNode::start(&network, &clock, "b", addr(7), &[addr(1)]);
    let mut events = duplicate.cluster.join_events();
    let cause = loop {
        if let JoinEvent::Failed { step: Step::Conflict, cause, remedy, .. } = events.recv().await.unwrap() {
            assert!(remedy.contains("--cluster.node-name"), "{remedy}");
            break cause;
        }
    };
    assert!(cause.contains("\"b\"") && cause.contains("10.0.0.2"), "{cause}");
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert_eq!(names(&duplicate.cluster, |peer| peer.state == State::Viewer), ["b"]);
    assert_eq!(duplicate.metric("collector_cluster_name_conflict"), Some(1.0));
    assert!(all_see(&nodes, &["a", "b"]));
    assert!(
        nodes[0]
            .metric(
                "cluster_node_gossip_received_events_total{cluster_name=\"test\",event=\"node_conflict\"}"
            )
            .unwrap()
            > 0.0
    );
    nodes[1].crash();
    wait_until(Duration::from_secs(6), "the second process takes the name", || {
        participants(&duplicate.cluster) == ["a", "b"] && participants(&nodes[0].cluster) == ["a", "b"]
    })
    .await;
    assert_eq!(duplicate.metric("collector_cluster_name_conflict"), Some(0.0));
}

#[tokio::test(start_paused = true)]
async fn duplicate_name_cannot_join_via_address_of_lost_node() {
    let network = Network::new();
    let clock = clock();
    let nodes = cluster(&network, &clock, 3).await;
    nodes[2].crash();
    tokio::time::sleep(Duration::from_secs(20)).await;
    let duplicate = MemoryNode::start(&network, &clock, "b", addr(3), &[addr(1), addr(2)]);
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!(names(&duplicate.cluster, |peer| peer.state == State::Viewer), ["b"]);
    assert_eq!(nodes[1].metric("collector_cluster_name_conflict"), Some(0.0));
    assert!(all_see(&nodes[..2], &["a", "b"]));
}

#[tokio::test(start_paused = true)]
async fn minimum_size_delays_only_a_new_cluster() {
    let network = Network::new();
    let clock = clock();
    let peers = [addr(1), addr(2)];
    let start = |name, last: u8| {
        MemoryNode::start_with(&network, &clock, name, addr(last), &peers, |config| config.wait_for_size = 2)
    };
    let first = start("a", 1);
    let component = MockComponent::claim(&first.cluster, "scrape", &[1, 2, 3], 1_000);
    wait_until(Duration::from_secs(10), "a participates", || participants(&first.cluster) == ["a"]).await;
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!(first.metric("cluster_ready_for_traffic"), Some(0.0));
    assert_eq!(component.keys(), [0; 0]);
    let second = start("b", 2);
    let other = MockComponent::claim(&second.cluster, "scrape", &[1, 2, 3], 1_000);
    wait_until(Duration::from_secs(10), "both work", || each_held_once(&[&component, &other], &[1, 2, 3]))
        .await;
    second.crash();
    wait_until(Duration::from_secs(10), "a holds all keys", || component.keys() == [1, 2, 3]).await;
    assert_eq!(first.metric("cluster_ready_for_traffic"), Some(1.0));
}

#[tokio::test(start_paused = true)]
async fn undersized_cluster_starts_after_wait_timeout() {
    let network = Network::new();
    let clock = clock();
    let node = MemoryNode::start_with(&network, &clock, "a", addr(1), &[], |config| {
        config.wait_for_size = 3;
        config.wait_timeout = Duration::from_secs(20);
    });
    let component = MockComponent::claim(&node.cluster, "scrape", &[1], 1_000);
    tokio::time::sleep(Duration::from_secs(19)).await;
    assert_eq!(component.keys(), [0; 0]);
    wait_until(Duration::from_secs(3), "the node holds the key", || component.keys() == [1]).await;
}

#[tokio::test(start_paused = true)]
async fn viewer_owns_nothing_until_it_participates() {
    let network = Network::new();
    let clock = clock();
    let config = crate::harness::config("a", addr(1), &[]);
    let registry = prometheus::Registry::new();
    let handle = tokio::runtime::Handle::current();
    let node = cluster::Cluster::start_in_memory(config, &network, clock, &registry, &handle).unwrap();
    let component = MockComponent::claim(&node, "scrape", &[1], 1_000);
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert_eq!(component.keys(), [0; 0]);
    node.participate();
    wait_until(Duration::from_secs(3), "the node holds the key", || component.keys() == [1]).await;
}

#[tokio::test(start_paused = true)]
async fn stalled_cluster_fences_resyncs_and_resumes() {
    let network = Network::new();
    let clock = clock();
    let nodes = cluster(&network, &clock, 3).await;
    let keys: Vec<u64> = (0..30).collect();
    let components: Vec<_> =
        nodes.iter().map(|node| MockComponent::claim(&node.cluster, "scrape", &keys, 1_000)).collect();
    let all: Vec<_> = components.iter().collect();
    wait_until(Duration::from_secs(10), "each key has one owner", || each_held_once(&all, &keys)).await;
    let before: Vec<_> = components.iter().flat_map(leases).collect();
    // All processes stall for 4 s. When they resume, none knows what the others did in the meantime.
    tokio::time::advance(Duration::from_secs(4)).await;
    assert!(
        before.iter().all(|lease| !lease.begin(SlotNumber(u64::MAX - 1))),
        "no slot may begin before the node has synchronized"
    );
    wait_until(Duration::from_secs(10), "each key has one owner again", || each_held_once(&all, &keys)).await;
    assert!(before.iter().all(|lease| !lease.is_held()), "the old leases must be closed");
    assert_eq!(nodes[0].metric("collector_cluster_fences_total"), Some(1.0));
    let fenced = components[0]
        .state
        .lock()
        .stops
        .iter()
        .filter(|(_, reason)| *reason == cluster::StopCause::Fenced)
        .count();
    assert!(fenced > 0, "the component must receive stop events");

    fn leases(component: &MockComponent) -> Vec<cluster::Lease> {
        component.state.lock().leases.values().map(|(lease, _)| lease.clone()).collect()
    }
}

#[tokio::test(start_paused = true)]
async fn single_node_leaves_immediately_with_its_keys() {
    let network = Network::new();
    let clock = clock();
    let nodes = cluster(&network, &clock, 1).await;
    let component = MockComponent::claim(&nodes[0].cluster, "scrape", &[1, 2], 1_000);
    wait_until(Duration::from_secs(5), "the node holds all keys", || component.keys() == [1, 2]).await;
    let start = tokio::time::Instant::now();
    let report = nodes[0].cluster.leave(Duration::from_secs(60)).await;
    assert!(start.elapsed() < Duration::from_secs(1), "a single node must not wait: {:?}", start.elapsed());
    assert_eq!((report.drained, report.keys_left), (true, 2));
    wait_until(Duration::from_secs(1), "all leases are closed", || component.keys().is_empty()).await;
    wait_until(Duration::from_secs(1), "the component's event stream ends", || component.state.lock().ended)
        .await;
}

#[tokio::test(start_paused = true)]
async fn newer_process_keeps_name_when_clusters_merge() {
    let network = Network::new();
    let clock = clock();
    let older = MemoryNode::start(&network, &clock, "b", addr(2), &[]);
    let component = MockComponent::claim(&older.cluster, "scrape", &[1, 2, 3], 1_000);
    wait_until(Duration::from_secs(5), "the older b scrapes", || component.keys() == [1, 2, 3]).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    let newer = MemoryNode::start(&network, &clock, "b", addr(4), &[]);
    wait_until(Duration::from_secs(5), "the newer b starts another cluster", || {
        participants(&newer.cluster) == ["b"]
    })
    .await;

    // A node that meets the newer process first rejects the older one once they are in contact.
    network.cut(addr(2), addr(5));
    let bridge = MemoryNode::start(&network, &clock, "y", addr(5), &[addr(4)]);
    wait_until(Duration::from_secs(5), "y joins the newer b", || participants(&bridge.cluster) == ["b", "y"])
        .await;
    network.heal(addr(2), addr(5));
    let third = MemoryNode::start(&network, &clock, "z", addr(6), &[addr(2), addr(5)]);
    wait_until(Duration::from_secs(20), "the older b releases its keys", || component.keys().is_empty())
        .await;
    for node in [&newer, &bridge, &third] {
        wait_until(Duration::from_secs(20), "the newer b has the name", || {
            participants(&node.cluster) == ["b", "y", "z"]
                && node.cluster.peers().iter().any(|peer| peer.name == "b" && peer.addr == addr(4))
        })
        .await;
    }
    wait_until(Duration::from_secs(1), "the older b reports the conflict", || {
        older.metric("collector_cluster_name_conflict") == Some(1.0)
            && names(&older.cluster, |peer| peer.is_self && peer.state == State::Viewer) == ["b"]
    })
    .await;
}
