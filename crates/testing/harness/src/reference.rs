//! The reference installation with both kinds of destination.

use std::sync::Arc;

use rig::reference::{ArrivalLog, Backend, Destination, Installation, InstallationOptions, Manifest, Source};

use crate::{TIMEOUT, collector_binary};

/// A destination's backend, with what it has stored.
pub struct Store {
    name: &'static str,
    ledger: Arc<ArrivalLog>,
    backend: Backend,
}

impl Store {
    async fn start(name: &'static str) -> Self {
        let ledger = Arc::new(ArrivalLog::default());
        Self { name, backend: Backend::start(ledger.clone()).await.unwrap(), ledger }
    }
}

/// Starts the installation and its two backends.
pub async fn start() -> (Installation, [Store; 2]) {
    let stores = [Store::start("Prometheus and Loki").await, Store::start("OTLP").await];
    let destinations = vec![
        Destination::prometheus_and_loki(&stores[0].backend.url()),
        Destination::otlp(&stores[1].backend.url()),
    ];

    let installation = Installation::start(InstallationOptions::new(collector_binary(), destinations)).await;
    (installation.unwrap(), stores)
}

/// Stops the installation, and asserts that each backend has every item of the manifest once.
pub async fn verify(installation: &Installation, stores: &[Store], manifest: &Manifest) {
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
