//! Compares the results of `explain` with what the receiver has stored, in the reference installation with
//! random faults. See `docs/development/system-tests.md#the-reference-installation`.

mod questions;
mod score;

use std::sync::Arc;
use std::time::Duration;

use diagnosis::report::{Diagnosis, Outcome, Step};
use futures_util::future::join_all;
use harness::{TIMEOUT, collector_binary, get, wait_until};
use loadtest::local_cluster::Node;
use questions::Question;
use rig::reference::{
    ArrivalLog, Backend, Destination, FaultPlan, FleetOptions, Installation, InstallationOptions, Role,
    Source,
};
use score::Score;
use serde_json::Value;
use tokio::time::Instant;

const DEFAULT_SEED: u64 = 1;
/// The Kubernetes nodes, and the size of the metrics collector's cluster.
const NODES: usize = 3;

fn fleet() -> FleetOptions {
    let seed = std::env::var("EXPLAIN_SEED")
        .map_or(DEFAULT_SEED, |seed| seed.parse().expect("EXPLAIN_SEED must be a number"));

    // Every source emits several times while a collector observes it live.
    let interval = Duration::from_secs(3);
    FleetOptions {
        seed,
        nodes: NODES,
        pods: 100,
        series: 5,
        exported_items: 2,
        lines_per_second: 1.0,
        interval,
    }
}

/// Lists the sources that have arrived despite a fault, or that are missing without one.
fn deviations(plan: &FaultPlan, ledger: &ArrivalLog) -> Vec<String> {
    let mut deviations = Vec::new();
    for pod in plan.pods() {
        for source in Source::ALL {
            let fault = pod.faults.get(&source);
            if ledger.has_stored(&pod.origin(), source) == fault.is_some() {
                deviations.push(format!("{} {source} with the fault {fault:?}", pod.name));
            }
        }
    }
    deviations
}

/// Returns the first line of the response. There is no second attempt, because a user relies on the first.
async fn ask(node: &Node, question: &Question<'_>) -> Step {
    let (status, body) = get(&node.url(&question.path())).await;
    if status == 503 {
        return Step { evidence: Outcome::Unconfirmed.into(), text: body, ..Step::default() };
    }
    assert_eq!(status, 200, "{question}: {body}");

    let mut response: Value = serde_json::from_str(&body).unwrap();
    serde_json::from_value::<Diagnosis>(response["data"].take()).unwrap().result
}

#[tokio::test(flavor = "multi_thread")]
async fn results_agree_with_what_the_receiver_has_stored() {
    let fleet = fleet();
    let plan = FaultPlan::random(&fleet);
    let questions = questions::random(fleet.seed, plan.pods());

    let ledger = Arc::new(ArrivalLog::default());
    let backend = Backend::start(ledger.clone()).await.unwrap();
    let defaults =
        InstallationOptions::new(collector_binary(), vec![Destination::prometheus_and_loki(&backend.url())]);
    let options = InstallationOptions { fleet, faults: plan.clone(), metrics_nodes: NODES, ..defaults };
    let installation = Installation::start(options).await.unwrap();

    installation.emit(2).await.unwrap();
    wait_until("exactly the sources without a fault have arrived", TIMEOUT, async || {
        deviations(&plan, &ledger).is_empty()
    })
    .await;

    // Each process gets one request at a time, which stays within its limit of live debugging viewers.
    let started = Instant::now();
    let mut sessions = Vec::new();
    for role in Role::ALL {
        for (number, node) in installation.collectors_of(role).into_iter().enumerate() {
            let own = questions.iter().filter(move |question| question.collector == (role, number));
            sessions.push(async move {
                let mut results = Vec::new();
                for question in own {
                    results.push((question, ask(&node, question).await));
                }
                results
            });
        }
    }
    let results = Vec::from_iter(join_all(sessions).await.into_iter().flatten());
    assert_eq!(results.len(), questions.len());

    let mut score = Score::default();
    for (question, result) in &results {
        score.add(question, result, &ledger);
    }
    println!("Seed {}, {:.0?}\n{score}", fleet.seed, started.elapsed());

    assert_eq!(deviations(&plan, &ledger), Vec::<String>::new(), "a fault has had no effect");
    score.assert_goals();
}
