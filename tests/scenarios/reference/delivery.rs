//! The reference installation delivers each item once and under its own pod, to both kinds of destination.

use harness::reference::{start, verify};

#[tokio::test(flavor = "multi_thread")]
async fn every_item_arrives_once_under_its_own_pod() {
    let (installation, stores) = start().await;

    let manifest = installation.emit(3).await.unwrap();

    verify(&installation, &stores, &manifest).await;
}
