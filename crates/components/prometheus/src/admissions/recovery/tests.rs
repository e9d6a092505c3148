//! Tests of when the recovery sleeps and wakes up, under paused time.

use std::future::poll_fn;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use cluster::memory::Network;
use component::Services;
use tokio::time::sleep;

use super::*;
use crate::admissions::Origin;
use crate::admissions::tests::{addr, start_node, three_nodes, virtual_clock};

/// A limit without series, which counts what the recovery does.
#[derive(Default)]
struct Counts {
    polls: AtomicUsize,
    backup_checks: AtomicUsize,
    offer_checks: AtomicUsize,
    restored_records: AtomicUsize,
}

impl Admissions for Counts {
    fn need_protection(&self) -> bool {
        self.backup_checks.fetch_add(1, Relaxed);
        false
    }

    fn records(&self, _destination: Destination) -> Vec<Record> {
        Vec::new()
    }

    fn restore(&self, _record: &Record) -> Option<()> {
        self.restored_records.fetch_add(1, Relaxed);
        Some(())
    }

    fn waiting_sources(&self) -> Vec<SourceId> {
        self.offer_checks.fetch_add(1, Relaxed);
        Vec::new()
    }

    fn waiting_records(&self, _sources: &HashSet<SourceId>) -> Vec<Record> {
        Vec::new()
    }

    fn active_sources(&self) -> HashSet<SourceId> {
        HashSet::new()
    }

    fn release(&self, _sources: &HashSet<SourceId>) {}
}

fn open_backups(cluster: &Cluster) -> Arc<Copies<Backup>> {
    let setup = Setup::detached("prometheus.limit.x", Path::new("/nowhere"), Services::default());
    Copies::open(cluster, &setup, Backup { limit: "x".to_owned() })
}

fn start_member(cluster: &Cluster) -> (Recovery, Arc<Counts>) {
    let counts = Arc::new(Counts::default());
    let member = Member {
        cluster: cluster.clone(),
        name: "x".to_owned(),
        admissions: counts.clone(),
        backups: open_backups(cluster),
    };

    let task_counts = counts.clone();
    let mut run = Box::pin(async move { member.run().await });
    let task = attribution::spawn(poll_fn(move |context| {
        task_counts.polls.fetch_add(1, Relaxed);
        run.as_mut().poll(context)
    }));
    (Recovery(task), counts)
}

#[tokio::test(start_paused = true)]
async fn recovery_is_not_polled_until_a_peer_joins() {
    let (network, clock) = (Network::new(), virtual_clock());
    let first = start_node(&network, &clock, 1);
    let (_recovery, counts) = start_member(&first);

    sleep(Duration::from_secs(60)).await;
    assert_eq!(counts.polls.load(Relaxed), 1);

    let _second = start_node(&network, &clock, 2);
    tokio::time::timeout(Duration::from_secs(60), first.wait_for_peer()).await.unwrap();
    sleep(Duration::from_millis(1)).await;
    assert_eq!((counts.backup_checks.load(Relaxed), counts.offer_checks.load(Relaxed)), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn backup_that_arrives_after_an_idle_period_is_restored_within_one_check() {
    let network = Network::new();
    let [first, second, _third] = three_nodes(&network).await;
    let (_recovery, counts) = start_member(&second);
    sleep(Duration::from_secs(60)).await;

    let backup = record::pieces(&[Record { origin: Origin::Pushed, state: Bytes::from_static(b"series") }]);
    let mut sender = CopySender::new(&open_backups(&first), Audience::Successor);
    sender.replace(&backup).await;
    sleep(Duration::from_secs(1)).await;
    assert_eq!(counts.restored_records.load(Relaxed), 0);

    for peer in [2, 3] {
        network.cut(addr(1), addr(peer));
    }
    while second.peers().iter().any(|peer| peer.name == "node-1") {
        sleep(Duration::from_millis(10)).await;
    }

    sleep(LOSS_CHECK_INTERVAL + Duration::from_millis(1)).await;
    assert_eq!(counts.restored_records.load(Relaxed), 1);
}
