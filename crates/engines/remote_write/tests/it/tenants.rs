//! Tenant routing: every request has one tenant, and a failing tenant delays no other.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use http::HeaderName;
use model::flow::QueueControl as _;
use model::{Details, Exemplar, Labels, LabelsBuilder, LayoutBuilder, Metadata, MetricType};
use remote_write::{Activity, Config, Delivery, MetadataConfig, TenantConfig};
use tokio::time::sleep;

use crate::receiver::{MockReceiver, MockResponse, NOW, Target, config, decode, metric, start, with_disk};

const SECOND: Duration = Duration::from_secs(1);
const HEADER: &str = TenantConfig::DEFAULT_HEADER;

fn tenant_config() -> TenantConfig {
    let header = HeaderName::from_static(HEADER);
    TenantConfig { label: "team".into(), default: "shared".into(), header, drop_label: false, max_tenants: 2 }
}

fn route(config: &mut Config) {
    config.tenant = Some(tenant_config());
}

/// A target with one series per team, in the family `of_<team>`. The team `none` has no label.
fn target(source: u64, teams: &[&str]) -> Target {
    let mut builder = LayoutBuilder::default();
    for team in teams {
        let (name, instance) = (format!("of_{team}"), source.to_string());
        let mut labels = vec![("__name__", name.as_str()), ("instance", instance.as_str())];
        if *team != "none" {
            labels.push(("team", *team));
        }
        let family = name.as_str().into();
        let metadata = Metadata { family, kind: MetricType::Gauge, help: "Help.".into(), unit: "".into() };
        builder.push_with_metadata(labels.into_iter(), Some(&metadata.shared())).unwrap();
    }
    Target { source, layout: Arc::new(builder.finish()) }
}

/// Returns the accepted series as `<tenant>: <labels>`.
fn accepted(receiver: &MockReceiver) -> Vec<String> {
    let mut all = BTreeSet::new();
    for request in receiver.received().iter().filter(|request| request.status == 200) {
        for (series, ..) in decode(&request.body) {
            all.insert(format!("{}: {series}", request.header(HEADER)));
        }
    }
    all.into_iter().collect()
}

fn throttling(tenant: &'static str) -> MockReceiver {
    let receiver = MockReceiver::default();
    receiver.set_default_response(MockResponse::ThrottleTenant(tenant));
    receiver
}

/// Enqueues five scrapes of the teams `a` and `b`, and waits until `receiver` has accepted those of one team.
async fn scrape_while_throttled(delivery: &Delivery, receiver: &MockReceiver) {
    let target = target(1, &["a", "b"]);
    for scrape in 0..5 {
        delivery.consumer().consume(target.batch(scrape));
        delivery.flush();
        receiver.wait_for_samples(scrape as usize + 1).await;
    }
}

async fn assert_backlog_of_a_arrives(receiver: &MockReceiver) {
    receiver.wait_for_samples(5).await;
    assert_eq!(accepted(receiver), ["a: __name__=of_a,instance=1,team=a"]);
    assert!(receiver.by_series().into_values().eq([Vec::from_iter(NOW..NOW + 5)]));
}

#[tokio::test(start_paused = true)]
async fn interleaved_tenants_get_one_request_each() {
    let receiver = MockReceiver::default();
    let (delivery, _) = start(config(route), &receiver);
    for scrape in 0..3 {
        for source in 0..4 {
            delivery.consumer().consume(target(source, &["a", "none", "b"]).batch(scrape));
        }
    }
    receiver.wait_for_samples(36).await;
    let requests = receiver.received();
    assert_eq!(
        requests.iter().map(|request| request.header(HEADER)).collect::<Vec<_>>(),
        ["a", "shared", "b"]
    );
    assert!(receiver.by_series().values().all(|timestamps| *timestamps == [NOW, NOW + 1, NOW + 2]));
}

#[tokio::test(start_paused = true)]
async fn label_is_read_after_relabeling_and_dropped_unless_the_series_fell_back() {
    let receiver = MockReceiver::default();
    let config = config(|config| {
        config.tenant = Some(TenantConfig { drop_label: true, ..tenant_config() });
        config.relabel = Some(Arc::new(|labels: &mut LabelsBuilder| {
            if labels.get("team") == Some("old") {
                labels.set("team", "new");
            }
            labels.remove("instance").get("team") != Some("dropped")
        }));
    });
    let (delivery, registry) = start(config, &receiver);
    delivery.consumer().consume(target(1, &["dropped", "a", "old", "excess", "shared"]).batch(0));
    receiver.wait_for_samples(4).await;
    let expected = [
        "a: __name__=of_a",
        "new: __name__=of_old",
        "shared: __name__=of_excess,team=excess",
        "shared: __name__=of_shared",
    ];
    assert_eq!(accepted(&receiver), expected);
    assert_eq!(metric(&registry, "collector_remote_write_tenant_fallback_samples_total", ""), 1.0);
    assert_eq!(metric(&registry, "prometheus_remote_storage_samples_dropped_total", ""), 1.0);
    sleep(SECOND).await; // the sender counts a request after the response
    for (label, expected) in [("tenant=a", 1.0), ("tenant=shared", 2.0), ("outcome=accepted", 4.0)] {
        assert_eq!(metric(&registry, "collector_remote_write_tenant_samples_total", label), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn metadata_and_exemplars_go_to_the_tenant_of_their_series() {
    let receiver = throttling("a");
    let config = config(|config| {
        route(config);
        config.metadata = Some(MetadataConfig::default());
    });
    let (delivery, _) = start(config, &receiver);
    let target = target(1, &["a", "b", "none"]);
    let exemplar = Exemplar { labels: Labels::empty(), value: 0.5, timestamp: None };
    let details = Details { exemplars: vec![(1, exemplar)].into(), ..Details::default() };
    delivery.consumer().consume(target.batch(0).with_details(details));
    sleep(200 * SECOND).await;
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for request in receiver.received().iter().filter(|request| request.status == 200) {
        let tenant = request.header(HEADER);
        for metadata in request.message().metadata {
            *counts.entry(format!("{tenant}: {}", metadata.metric_family_name)).or_default() += 1;
        }
        *counts.entry(format!("{tenant}: exemplars")).or_default() += request.tally().exemplars;
    }
    let counts: Vec<(&str, usize)> = counts.iter().map(|(key, count)| (key.as_str(), *count)).collect();
    assert_eq!(
        counts,
        [("b: exemplars", 1), ("b: of_b", 3), ("shared: exemplars", 0), ("shared: of_none", 3)]
    );
}

#[tokio::test(start_paused = true)]
async fn backlog_keeps_its_tenant_after_the_configuration_changes() {
    let (directory, throttled) = (tempfile::tempdir().unwrap(), throttling("a"));
    let (delivery, _) = start(with_disk(directory.path(), route), &throttled);
    scrape_while_throttled(&delivery, &throttled).await;
    assert_eq!(delivery.shutdown(SECOND).await.lost, 0);
    let receiver = MockReceiver::default();
    let _restarted = start(with_disk(directory.path(), |_| {}), &receiver);
    assert_backlog_of_a_arrives(&receiver).await;
}

#[tokio::test(start_paused = true)]
async fn backlog_without_a_tenant_goes_to_the_default_tenant() {
    let (directory, throttled) = (tempfile::tempdir().unwrap(), throttling(""));
    let (delivery, _) = start(with_disk(directory.path(), |_| {}), &throttled);
    delivery.consumer().consume(target(1, &["a"]).batch(0));
    delivery.shutdown(SECOND).await;
    let receiver = MockReceiver::default();
    let _restarted = start(with_disk(directory.path(), route), &receiver);
    receiver.wait_for_samples(1).await;
    assert_eq!(accepted(&receiver), ["shared: __name__=of_a,instance=1,team=a"]);
}

#[tokio::test(start_paused = true)]
async fn throttled_tenant_is_reported_separately() {
    let receiver = throttling("a");
    let (delivery, _) = start(config(route), &receiver);
    scrape_while_throttled(&delivery, &receiver).await;
    sleep(SECOND).await;
    let report = delivery.queue().report(&[1]);
    assert_eq!((report.activity, report.oldest.len(), report.tenants.len()), (Activity::Delivering, 0, 1));

    let report = report.without_tenants();
    assert_eq!((report.activity, report.oldest), (Activity::Stuck, vec![(1, NOW)]));
    assert_eq!(delivery.queue().report(&[2]).activity, Activity::Delivering);
}

#[tokio::test(start_paused = true)]
async fn held_samples_that_fail_at_shutdown_are_held_again_after_the_restart() {
    let directory = tempfile::tempdir().unwrap();
    let (stopping, _) = start(with_disk(directory.path(), route), &throttling("a"));
    stopping.queue().pause(1);
    stopping.consumer().consume(target(1, &["a"]).batch(0));
    stopping.shutdown(5 * SECOND).await;

    let receiver = MockReceiver::default();
    let in_cluster = Config { is_clustered: true, ..with_disk(directory.path(), route) };
    let (restarted, _) = start(in_cluster, &receiver);
    sleep(5 * SECOND).await;

    assert_eq!(accepted(&receiver), [""; 0]);
    assert_eq!(restarted.queue().begin_round().sources, [1]);
}

#[tokio::test(start_paused = true)]
async fn leaving_node_transfers_the_backlog_of_a_throttled_tenant() {
    let (directory, throttled) = (tempfile::tempdir().unwrap(), throttling("a"));
    let (leaving, _) = start(with_disk(directory.path(), route), &throttled);
    scrape_while_throttled(&leaving, &throttled).await;
    let receiver = MockReceiver::default();
    let (staying, _) = start(config(route), &receiver);
    assert_eq!(crate::backlog::transfer_backlog(leaving, &staying).await, 5);
    assert_backlog_of_a_arrives(&receiver).await;
}
