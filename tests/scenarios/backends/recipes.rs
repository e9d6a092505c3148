//! Runs one recipe of `docs/guides/backends.md`. `tests/system` runs the others.

use harness::backends::mocked::{Outage, check};

#[tokio::test(flavor = "multi_thread")]
async fn google_cloud_stores_everything() {
    check("Google Cloud", Outage::Plain).await;
}
