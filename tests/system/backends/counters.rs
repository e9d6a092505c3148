//! Rolls out a cluster whose recipe keeps state for each scraped counter.

use std::sync::Arc;

use harness::backends::DELIVERY_TIMEOUT;
use harness::backends::extra_target::{ExtraTarget, INVALID_METRIC, VALID_METRICS};
use harness::backends::identity::Identity;
use harness::backends::page::Recipe;
use harness::{collector_binary, wait_until};
use loadtest::local_cluster::{ClusterOptions, LocalCluster};
use otlp::{Kind, Telemetry};
use parking_lot::Mutex;
use rig::backends::{BackendMock, PROFILES, Store};

/// The period that a stored point covers, in nanoseconds.
#[derive(Clone, Copy, Debug)]
struct Period {
    start: u64,
    end: u64,
}

/// The periods of each of [`VALID_METRICS`], in the order of their arrival.
type Periods = [Vec<Period>; 2];

fn store(periods: Arc<Mutex<Periods>>) -> Store {
    Box::new(move |_, request| {
        let Ok(telemetry) = Telemetry::validate(Kind::Metrics, request.to_vec().into()) else {
            return Ok(());
        };

        for metric in telemetry.scopes().flat_map(|scope| scope.metrics()) {
            let Some(index) = VALID_METRICS.iter().position(|name| *name == metric.name()) else { continue };
            for point in metric.points().unwrap().iter() {
                periods.lock()[index].push(Period { start: point.start_time(), end: point.time() });
            }
        }
        Ok(())
    })
}

/// Restarts each of two nodes, so that the target moves at least once, and returns what the backend stored.
async fn roll_out(name: &str, identity: Identity) -> Periods {
    let profile = PROFILES.into_iter().find(|profile| profile.name == name).unwrap();
    let periods = Arc::new(Mutex::new(Periods::default()));
    let backend = BackendMock::start(profile, store(periods.clone())).await.unwrap();

    let recipe = Recipe::read(name);
    let target = ExtraTarget::start().await;
    let destination = recipe.destination(&backend.url_prefix());
    let configuration = target.configuration(destination.metrics.as_ref().unwrap()) + &destination.text;

    let pod = identity.start(&recipe).await;
    let scrapes = ("REFERENCE_INTERVAL".to_owned(), "5s".to_owned());
    let options = ClusterOptions {
        nodes: 2,
        arguments: pod.arguments.clone(),
        environment: pod.environment.iter().cloned().chain([scrapes]).collect(),
        ..ClusterOptions::new(collector_binary(), configuration)
    };
    let cluster = LocalCluster::start(options).await.unwrap();

    // One point can still be on its way from the previous owner.
    let two_more_points = || async {
        let wanted = periods.lock()[0].len() + 2;
        let has_arrived = || async { periods.lock()[0].len() >= wanted };
        wait_until("two more points are stored", DELIVERY_TIMEOUT, has_arrived).await;
    };
    two_more_points().await;
    for node in 0..2 {
        cluster.stop(node).await.unwrap();
        two_more_points().await;
        cluster.restart(node).await.unwrap();
        two_more_points().await;
    }

    let violations = backend.violations();
    assert!(violations.invalid_items.keys().all(|metric| metric == INVALID_METRIC), "{violations:?}");
    periods.lock().clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn deltas_for_datadog_cover_a_rollout_once() {
    for periods in roll_out("Datadog", Identity::Secret).await {
        assert!(periods.len() > 2);
        assert!(periods.windows(2).all(|pair| pair[1].start == pair[0].end), "{periods:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn totals_for_google_continue_through_a_rollout() {
    for periods in roll_out("Google Cloud", Identity::Gke).await {
        assert!(periods.len() > 2);
        assert!(periods.iter().all(|period| period.start == periods[0].start), "{periods:?}");
    }
}
