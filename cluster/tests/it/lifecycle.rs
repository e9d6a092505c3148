//! The steps of a join, a leave and a rotation of the key, under paused time.

use std::time::Duration;

use bytes::Bytes;
use cluster::{JoinEvent, Key, Step, memory::Network};

use crate::harness::{
    MemoryNode, MockComponent, clock, each_held_once, key, memory_addr, participants, wait_for_failure,
    wait_until,
};
use crate::memory::{all_see, cluster};

/// The timeout for every wait.
const TIMEOUT: Duration = Duration::from_secs(40);

#[tokio::test(start_paused = true)]
async fn join_events_report_each_step() {
    let (network, clock) = (Network::new(), clock());
    let seed = MemoryNode::start(&network, &clock, "a", memory_addr(1), &[]);
    seed.cluster.set_config_hash("same");
    let known = || seed.cluster.peers().iter().any(|peer| peer.config_hash == "same");
    wait_until(TIMEOUT, "a has published its configuration hash", known).await;

    let node = MemoryNode::start(&network, &clock, "b", memory_addr(2), &[seed.addr]);
    node.cluster.set_config_hash("same");
    let mut events = node.cluster.join_events();

    for expected in [
        JoinEvent::Resolved { address: seed.addr.to_string(), addrs: vec![seed.addr] },
        JoinEvent::Reached { addr: seed.addr, name: "a".into() },
        JoinEvent::Ring { nodes: 2, same_config: 2, new_cluster: false },
        JoinEvent::Admitting,
    ] {
        assert_eq!(events.recv().await.unwrap(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn other_nodes_hold_all_keys_and_their_state_when_leave_returns() {
    let nodes = cluster(&Network::new(), &clock(), 3).await;
    let keys: Vec<u64> = (0..60).collect();
    let components: Vec<_> =
        nodes.iter().map(|node| MockComponent::claim(&node.cluster, "scrape", &keys, 10_000)).collect();
    let all: Vec<_> = components.iter().collect();
    // The nodes that claimed first may briefly hold all keys.
    wait_until(TIMEOUT, "each key has one owner and a holds its share", || {
        each_held_once(&all, &keys) && !components[0].keys().is_empty()
    })
    .await;
    let moving = components[0].keys();

    let report = nodes[0].cluster.leave(Duration::from_secs(30)).await;
    assert!(report.drained && report.keys_left == 0, "{report:?}");
    assert!(each_held_once(&all[1..], &keys));

    wait_until(TIMEOUT, "a is gone", || all_see(&nodes[1..], &["b", "c"])).await;
    for key in moving {
        let actual =
            components[1..].iter().find_map(|component| component.state.lock().states.get(&key).cloned());
        assert_eq!(actual, Some(Bytes::from(format!("state of {key}"))), "the handover state must arrive");
    }
}

#[tokio::test(start_paused = true)]
async fn key_is_rotated_without_restart() {
    let (network, clock) = (Network::new(), clock());
    let (old, new) = ("the old key of the cluster", "the new key of the cluster");
    let start = |name: &str, last: u8, peers: &[_], text: &str| {
        MemoryNode::start_with(&network, &clock, name, memory_addr(last), peers, |config| {
            config.key = key(text)
        })
    };
    let seed = start("a", 1, &[], old);
    let second = start("b", 2, &[seed.addr], old);
    wait_until(TIMEOUT, "b has joined", || participants(&seed.cluster) == ["a", "b"]).await;
    let renew = |text: String| {
        for node in [&seed, &second] {
            node.cluster.renew_key(Key::new(text.as_bytes()).unwrap());
        }
    };
    renew(format!("{old}\n{new}"));
    wait_until(TIMEOUT, "all nodes report both keys", || {
        seed.cluster.peers().iter().all(|peer| peer.key_ids.is_some_and(|ids| ids.secondary.is_some()))
    })
    .await;
    let with_old = start("c", 3, &[seed.addr], old);
    wait_until(TIMEOUT, "a node with the old key joins", || {
        participants(&with_old.cluster) == ["a", "b", "c"]
    })
    .await;
    renew(format!("{new}\n{old}"));
    let with_both = start("d", 4, &[seed.addr], &format!("{new}\n{old}"));
    wait_until(TIMEOUT, "a node with the new key joins", || {
        participants(&with_both.cluster).contains(&"d".to_owned())
    })
    .await;
    with_old.cluster.leave(Duration::from_secs(5)).await;
    renew(new.to_owned());
    with_both.cluster.renew_key(Key::new(new.as_bytes()).unwrap());
    let late = start("e", 5, &[second.addr], old);
    let (_, cause, _) = wait_for_failure(&late.cluster, Step::Key).await;
    assert!(cause.contains("differs"), "{cause}");
    let with_new_key = start("f", 6, &[second.addr], new);
    wait_until(TIMEOUT, "f has joined", || participants(&with_new_key.cluster).contains(&"f".to_owned()))
        .await;
    let lost = seed.metric("collector_cluster_members_lost_total").unwrap();
    assert_eq!(lost, 0.0, "open streams must survive the rotation");
}
