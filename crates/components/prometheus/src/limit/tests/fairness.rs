//! Rollouts of a healthy workload whose neighbor has filled the budget, on one node and across two.

use std::collections::HashMap;

use super::*;

const BUDGET: u64 = 100;
const IDLE_TIMEOUT: u64 = 600_000;

/// The limiters of a cluster, whose rounds the test runs.
struct Nodes {
    limiters: Vec<Limiter>,
    now: u64,
    /// The running pods, with their nodes and pages.
    pods: HashMap<&'static str, (usize, Batch)>,
    /// The number of series of each pod that passed in its last scrape.
    passed: HashMap<&'static str, usize>,
    harness: Harness,
}

/// Returns a scrape of a pod. All pods have the same job and metric.
fn pod_page(pod: &str, name: &str, count: usize) -> Batch {
    let mut builder = LayoutBuilder::default();
    for id in (0..count).map(|id| id.to_string()) {
        let labels = [("__name__", name), ("id", &id), ("job", "pods"), ("ns", "x"), ("pod", pod)];
        builder.push(labels.into_iter()).unwrap();
    }

    let key = xxhash_rust::xxh3::xxh3_64(pod.as_bytes());
    let slot = Slot { is_assigned: true, interval: 10_000, ..Slot::default() };
    Batch { slot: Some(slot), ..Batch::new(key, Arc::new(builder.finish()), 1000, vec![1.0; count]) }
}

impl Nodes {
    /// Starts `web` with 60 series on the first node, and lets `api` on the last one explode after `age`.
    fn with_full_budget(count: usize, age: u64) -> Self {
        let harness = Harness::new(&format!("max_series = {BUDGET}"));
        let arguments = decode(&format!("max_series = {BUDGET}"), &harness.to).unwrap();
        let reach = if count == 1 { Reach::Node } else { Reach::Cluster };
        let limiters = Vec::from_iter((0..count).map(|_| Limiter::new("ns", reach, &harness.setup).unwrap()));
        limiters.iter().for_each(|limiter| limiter.accounts.configure(&arguments));

        let mut nodes = Self { limiters, now: 0, pods: HashMap::new(), passed: HashMap::new(), harness };
        nodes.start("web-5d8f7c9b6-x2x9q", 0, 60);
        nodes.start("api-0", count - 1, 10);
        nodes.run(age);
        nodes.start("api-0", count - 1, 500);
        nodes.run(10_000);
        assert_eq!((nodes.passed["web-5d8f7c9b6-x2x9q"], nodes.passed["api-0"]), (60, 40));
        nodes
    }

    fn start(&mut self, pod: &'static str, node: usize, series: usize) {
        self.pods.insert(pod, (node % self.limiters.len(), pod_page(pod, "requests", series)));
    }

    fn stop(&mut self, pod: &str) {
        let (node, page) = self.pods.remove(pod).unwrap();
        for layout in [page.layout.clone(), pod_page(pod, "up", 1).layout] {
            let markers = Batch { slot: page.slot, ..Batch::markers(page.source, layout, 2000) };
            self.limiters[node].admit(&markers, true, self.now);
        }
        self.passed.remove(pod);
    }

    /// Scrapes all pods and runs a round, once per second.
    fn run(&mut self, duration: u64) {
        for _ in 0..duration / 1000 {
            self.now += 1000;
            for (pod, (node, page)) in &self.pods {
                let rejection = self.limiters[*node].admit(page, true, self.now);
                self.passed.insert(pod, page.len() - rejection.map_or(0, |rejection| rejection.rows.len()));
            }

            self.limiters.iter().for_each(|limiter| drop(limiter.refresh(IDLE_TIMEOUT, self.now)));
            if self.limiters.len() > 1 {
                self.run_round();
            }
        }
    }

    fn run_round(&self) {
        let accounts = || self.limiters.iter().map(|limiter| &limiter.accounts);
        let reports = serde_json::to_string(&Vec::from_iter(accounts().map(|node| node.report(self.now))));
        let reports: Vec<ledger::Report> = serde_json::from_str(&reports.unwrap()).unwrap();

        for (node, grant) in accounts().zip(self.limiters[0].accounts.allocate(&reports)) {
            node.apply(self.now, &grant, self.now);
        }
    }

    fn total(&self) -> u64 {
        self.passed.values().sum::<usize>() as u64
    }
}

#[tokio::test]
async fn recreated_pod_gets_the_capacity_of_its_predecessor_in_its_first_scrape() {
    for count in [1, 2] {
        let mut nodes = Nodes::with_full_budget(count, 10_000);
        nodes.stop("web-5d8f7c9b6-x2x9q");
        nodes.run(20_000);
        assert_eq!(nodes.passed["api-0"], 40);

        nodes.start("web-7b9c4d-wq2lp", 1, 60);
        nodes.run(1000);
        assert_eq!((nodes.passed["web-7b9c4d-wq2lp"], nodes.total()), (60, BUDGET), "{count} nodes");
    }
}

#[tokio::test]
async fn overlapping_pods_keep_all_series_through_successive_rollouts() {
    for (count, age) in [(1, 70_000), (2, 70_000), (2, 3 * IDLE_TIMEOUT)] {
        let mut nodes = Nodes::with_full_budget(count, age);

        let pods = ["web-5d8f7c9b6-x2x9q", "web-7b9c4d-wq2lp", "web-6f6f6f-bbbbb"];
        for (node, pair) in (1..).zip(pods.windows(2)) {
            nodes.start(pair[1], node, 60);
            nodes.run(1000);
            assert_eq!((nodes.passed[pair[0]], nodes.passed[pair[1]]), (60, 60), "{count} nodes");

            nodes.run(30_000);
            nodes.stop(pair[0]);
            nodes.run(3 * IDLE_TIMEOUT);
            assert_eq!((nodes.passed[pair[1]], nodes.total()), (60, BUDGET), "{count} nodes");
        }
    }
}

#[tokio::test]
async fn additional_replica_loses_its_loan_for_good() {
    for count in [1, 2] {
        let mut nodes = Nodes::with_full_budget(count, 70_000);
        nodes.start("web-5d8f7c9b6-wq2lp", 1, 60);
        nodes.run(2 * IDLE_TIMEOUT + 5000);

        for _ in 0..4 {
            assert_eq!((nodes.passed["web-5d8f7c9b6-x2x9q"], nodes.total()), (60, BUDGET), "{count} nodes");
            nodes.run(IDLE_TIMEOUT);
        }
    }
}

#[tokio::test]
async fn flooding_workload_neither_borrows_nor_reserves_what_it_took() {
    for count in [1, 2] {
        let mut nodes = Nodes::with_full_budget(count, 70_000);
        nodes.start("api-1", 0, 500);
        nodes.run(10_000);
        assert_eq!(nodes.total(), BUDGET);

        ["api-0", "api-1"].into_iter().for_each(|pod| nodes.stop(pod));
        nodes.start("new-0", 0, 30);
        nodes.run(10_000);
        assert_eq!(nodes.passed["new-0"], 30, "{count} nodes");
    }
}

#[tokio::test]
async fn reservation_of_a_deleted_workload_ends_after_the_idle_timeout() {
    for count in [1, 2] {
        let mut nodes = Nodes::with_full_budget(count, 10_000);
        nodes.stop("web-5d8f7c9b6-x2x9q");
        nodes.run(IDLE_TIMEOUT + 10_000);
        assert_eq!(nodes.passed["api-0"], 100, "{count} nodes");
    }
}

#[tokio::test]
async fn node_that_has_just_joined_admits_the_new_pod() {
    for overlaps in [false, true] {
        let mut nodes = Nodes::with_full_budget(2, 70_000);
        if !overlaps {
            nodes.stop("web-5d8f7c9b6-x2x9q");
        }
        nodes.run(5000);

        let joined = Limiter::new("ns", Reach::Cluster, &nodes.harness.setup).unwrap();
        joined.accounts.configure(&decode(&format!("max_series = {BUDGET}"), &nodes.harness.to).unwrap());
        nodes.limiters.push(joined);
        nodes.run(3000);

        nodes.start("web-7b9c4d-wq2lp", 2, 60);
        nodes.run(1000);
        assert_eq!(nodes.passed["web-7b9c4d-wq2lp"], 60);
    }
}

#[tokio::test]
async fn moved_series_keep_their_workload() {
    let mut nodes = Nodes::with_full_budget(2, 10_000);
    let (node, page) = nodes.pods.get_mut("web-5d8f7c9b6-x2x9q").unwrap();
    let id = SourceId { key: page.source, replica: 0 };
    nodes.limiters[1].import(id, nodes.limiters[0].export(id, usize::MAX).as_deref());
    *node = 1;
    nodes.run(10_000);

    nodes.stop("web-5d8f7c9b6-x2x9q");
    nodes.run(10_000);
    nodes.start("web-7b9c4d-wq2lp", 0, 60);
    nodes.run(1000);
    assert_eq!((nodes.passed["web-7b9c4d-wq2lp"], nodes.total()), (60, BUDGET));
}

#[test]
fn messages_of_a_node_without_workloads_are_accepted() {
    let report = r#"{"nodes":1,"usage":{"x":{"used":9,"allowance":1,"excess":0}}}"#;
    let grants = ledger::allocate(&[serde_json::from_str(report).unwrap()], |_| 10);
    assert!(grants[0].changes.is_empty());

    serde_json::from_str::<ledger::Grant>(r#"{"nodes":1,"changes":{},"unused":[]}"#).unwrap();
}
