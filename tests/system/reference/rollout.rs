//! The reference installation delivers each item once through a rollout.

use harness::reference::{start, verify};

#[tokio::test(flavor = "multi_thread")]
async fn rollout_of_every_collector_loses_and_repeats_nothing() {
    let (installation, stores) = start().await;
    installation.emit(2).await.unwrap();

    installation.roll_out().await.unwrap();
    let manifest = installation.emit(2).await.unwrap();

    verify(&installation, &stores, &manifest).await;
}
