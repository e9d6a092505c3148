//! The reference installation delivers each item once and under its own pod, to both kinds of destination.

use std::sync::Arc;

use rig::reference::{Backend, Destination, Installation, InstallationOptions, Ledger, Manifest, Source};

use crate::support::{TIMEOUT, collector};

/// A destination's backend, with what it has stored.
struct Store {
    name: &'static str,
    ledger: Arc<Ledger>,
    backend: Backend,
}

impl Store {
    async fn start(name: &'static str) -> Self {
        let ledger = Arc::new(Ledger::default());
        Self { name, backend: Backend::start(ledger.clone()).await.unwrap(), ledger }
    }
}

async fn start() -> (Installation, [Store; 2]) {
    let stores = [Store::start("Prometheus and Loki").await, Store::start("OTLP").await];
    let destinations = vec![
        Destination::prometheus_and_loki(&stores[0].backend.url()),
        Destination::otlp(&stores[1].backend.url()),
    ];

    let installation = Installation::start(InstallationOptions::new(collector(), destinations)).await;
    (installation.unwrap(), stores)
}

async fn verify(installation: &Installation, stores: &[Store], manifest: &Manifest) {
    for store in stores {
        store.ledger.wait_for(manifest, TIMEOUT).await;
    }

    // A shutdown delivers the duplicates that are still queued.
    installation.stop().await.unwrap();

    for store in stores {
        let report = store.ledger.report(manifest);
        println!("{}:\n{report}", store.name);

        assert!(report.passed(), "{}:\n{report}", store.name);
        assert!(report.counts.keys().eq(&Source::ALL), "a source was not checked");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_item_arrives_once_under_its_own_pod() {
    let (installation, stores) = start().await;

    let manifest = installation.emit(3).await.unwrap();

    verify(&installation, &stores, &manifest).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rollout_of_every_collector_loses_and_repeats_nothing() {
    let (installation, stores) = start().await;
    installation.emit(2).await.unwrap();

    installation.roll_out().await.unwrap();
    let manifest = installation.emit(2).await.unwrap();

    verify(&installation, &stores, &manifest).await;
}
