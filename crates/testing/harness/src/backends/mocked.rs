//! Sends the fleet's data to the mock of a backend, through an outage and an exhausted rate limit.

use std::collections::BTreeSet;
use std::sync::Arc;

use loadtest::local_cluster::metric_sum;
use loadtest::receiver::{FaultDuration, InjectedFailure};
use parking_lot::Mutex;
use rig::backends::{BackendMock, Intake, PROFILES, Profile, Quota, RejectionCause, Store};
use rig::reference::{ArrivalLog, Installation, Manifest, Source};

use super::extra_target::{ExtraTarget, INVALID_METRIC, VALID_METRICS};
use super::page::Recipe;
use super::{DELIVERY_TIMEOUT, RECIPES, installation_options};
use crate::{metrics, wait_until};

const UNAVAILABLE: InjectedFailure = InjectedFailure { status: 503, retry_after: None };
const OUTAGE_ROUNDS: u32 = 3;
/// The metric that the pods of the fleet expose.
const SCRAPED_METRIC: &str = "reference_scraped_round";
const FAILED_POINTS: &str = "otelcol_exporter_send_failed_metric_points_total";

/// What happens to the collectors while the backend is down.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Outage {
    /// They keep running.
    Plain,
    /// Each one restarts, so that the backlog comes from a disk or a peer.
    WithRollout,
}

/// What the backend has stored.
#[derive(Default)]
struct Storage {
    ledger: ArrivalLog,
    /// The metrics of the extra target, which the ledger ignores.
    extra_metrics: Mutex<BTreeSet<&'static str>>,
}

impl Storage {
    fn store(self: Arc<Self>) -> Store {
        Box::new(move |protocol, request| {
            let text = String::from_utf8_lossy(request);
            self.extra_metrics.lock().extend(VALID_METRICS.into_iter().filter(|name| text.contains(name)));

            self.ledger.accept(protocol, request).map(drop)
        })
    }
}

struct Run {
    profile: Profile,
    backend: BackendMock,
    storage: Arc<Storage>,
    installation: Installation,
}

/// Runs the recipe with this heading, and asserts that its backend stores everything.
pub async fn check(name: &str, outage: Outage) {
    let (_, identity) = RECIPES.into_iter().find(|(heading, _)| *heading == name).unwrap();
    let profile = PROFILES.into_iter().find(|profile| profile.name == name).unwrap();
    let storage = Arc::new(Storage::default());
    let backend = BackendMock::start(profile, Arc::clone(&storage).store()).await.unwrap();

    let recipe = Recipe::read(name);
    let extra_target = ExtraTarget::start().await;
    let mut destination = recipe.destination(&backend.url_prefix());
    destination.text += &extra_target.configuration(destination.metrics.as_ref().unwrap());

    let mut options = installation_options(destination);
    let pod = match identity {
        Some(identity) => Some(identity.start(&recipe).await),
        None => None,
    };
    if let Some(pod) = &pod {
        options.environment.clone_from(&pod.environment);
        options.arguments.clone_from(&pod.arguments);
    }

    let run = Run { profile, backend, storage, installation: Installation::start(options).await.unwrap() };
    run.deliver_next_round().await;

    run.build_backlog(outage).await;
    if outage == Outage::WithRollout {
        return run.verify_overtaken_points().await;
    }

    let manifest = run.deliver_next_round().await;
    run.verify(&manifest).await;
}

impl Run {
    /// Waits until everything has arrived that the fleet has emitted up to its next round.
    async fn deliver_next_round(&self) -> Manifest {
        let manifest = self.installation.emit(1).await.unwrap();
        self.storage.ledger.wait_for(&manifest, DELIVERY_TIMEOUT).await;

        let report = self.storage.ledger.report(&manifest);
        assert!(report.is_complete(), "{report}\n{}", self.diagnosis());
        manifest
    }

    async fn build_backlog(&self, outage: Outage) {
        self.backend.faults().fail(UNAVAILABLE, FaultDuration::UntilHealed);
        self.installation.emit(OUTAGE_ROUNDS).await.unwrap();
        if outage == Outage::WithRollout {
            self.installation.roll_out().await.unwrap();
        }

        // After an outage, all senders of an account catch up at once.
        self.backend.set_quota(Quota::Exhausted);
        self.backend.faults().end_failure();

        if self.profile.intakes.iter().any(Intake::has_rate_limit) {
            let is_throttled =
                || async { self.backend.violations().rejected_requests.contains_key(&RejectionCause::Rate) };
            wait_until("a request is throttled", DELIVERY_TIMEOUT, is_throttled).await;
            self.installation.emit(1).await.unwrap();
        }
        self.backend.set_quota(Quota::Available);
    }

    /// The new owner of a target can overtake the backlog of the previous one, which the backend then rejects
    /// (docs/development/design/opentelemetry.md). That loss must be counted, nothing else may be missing,
    /// and no request may be too large.
    async fn verify_overtaken_points(&self) {
        let manifest = self.installation.emit(1).await.unwrap();
        let overtaken = || self.backend.violations().invalid_items.get(SCRAPED_METRIC).copied().unwrap_or(0);

        let is_accounted_for = || async {
            let report = self.storage.ledger.report(&manifest);
            let mut sources = report.counts.iter();

            sources.all(|(source, counts)| {
                counts.missing <= if *source == Source::Scrape { overtaken() } else { 0 }
            })
        };
        wait_until("every item is stored or out of order", DELIVERY_TIMEOUT, is_accounted_for).await;

        let violations = self.backend.violations();
        println!("{}\n{violations:?}", self.storage.ledger.report(&manifest));
        assert!(!violations.rejected_requests.contains_key(&RejectionCause::Size), "{}", self.diagnosis());

        assert!(self.total("collector_queue_adopted_total").await > 0.0, "no backlog was transferred");

        let is_counted = || async { self.total(FAILED_POINTS).await >= overtaken() as f64 };
        wait_until("the rejected points are counted", DELIVERY_TIMEOUT, is_counted).await;
    }

    /// Adds up a metric of all collectors.
    async fn total(&self, name: &str) -> f64 {
        let mut total = 0.0;
        for collector in self.installation.collectors() {
            total += metric_sum(&metrics(&collector).await, name).unwrap_or_default();
        }
        total
    }

    async fn verify(&self, manifest: &Manifest) {
        let dead_letters = self.total("collector_dead_letter_items").await;
        assert_eq!(dead_letters, 0.0, "dead letters\n{}", self.diagnosis());
        self.installation.stop().await.unwrap();

        let report = self.storage.ledger.report(manifest);
        let violations = self.backend.violations();
        println!("{report}\n{violations:?}");

        assert!(report.passed(), "{}", self.diagnosis());
        assert_eq!(*self.storage.extra_metrics.lock(), BTreeSet::from(VALID_METRICS));

        // A starting node sends an empty request for every signal, even if the exporter gets only one.
        let is_harmless =
            |cause: &RejectionCause| matches!(cause, RejectionCause::Rate | RejectionCause::Url);
        assert!(violations.rejected_requests.keys().all(is_harmless), "{}", self.diagnosis());

        let drops_invalid_series = self.profile.intakes.iter().any(Intake::stores_valid_part);
        let expected_invalid = Vec::from_iter(drops_invalid_series.then_some(INVALID_METRIC));
        assert_eq!(Vec::from_iter(violations.invalid_items.keys().map(String::as_str)), expected_invalid);
        assert_eq!(violations.resent_invalid_items, 0, "{}", self.diagnosis());
    }

    fn diagnosis(&self) -> String {
        let logs: Vec<String> = self.installation.collectors().iter().map(|node| node.log_tail()).collect();

        format!("{:?}\n{}", self.backend.violations(), logs.join("\n\n"))
    }
}
