//! The storage directories that released versions wrote are fully recovered.
//!
//! Each is an [`archive`] in `tests/released`. Since 1.0.0, a `.received` file next to the archive
//! lists every item that the receiver must get, in the notation of `ReceivedData::listing`. This file has the
//! tests of the releases up to 1.0.0, and each later release has a module.

pub mod archive;
mod dead_letters;
mod expected;
mod received;
mod release_dccd0074;
mod restored;
mod version_1_1;
mod version_1_2;
mod version_1_3;
mod version_2_0;

use std::collections::BTreeSet;

use expected::assert_listed_items_arrive;
use restored::RestoredCollector;

/// The archive holds a queue of each signal, the caches of a module and of a remote configuration, and a
/// position in `app.log`. That file has 110 lines, of which the first 100 are in the queue already.
#[tokio::test(flavor = "multi_thread")]
async fn storage_written_by_2fdb45e4_is_fully_recovered() {
    const SAMPLES: usize = 280;
    const TEXTS: [(&str, usize); 6] = [
        ("file line ", 110),
        ("pushed line ", 30),
        ("span ", 30),
        ("point ", 30),
        ("record ", 30),
        ("profile", 3),
    ];
    let mut expected: Vec<String> = TEXTS
        .into_iter()
        .flat_map(|(word, count)| (0..count).map(move |number| format!("{word}{number}")))
        .collect();
    expected.sort();

    let mut collector = RestoredCollector::start("2fdb45e4-stored", &[]).await;
    collector.receive_until(|data| data.samples.len() >= SAMPLES && data.texts.len() >= expected.len()).await;
    collector.wait_for_response("components/lib.kept.x", "from-the-module").await;
    collector.wait_for_response("remotecfg/components", "from_the_server").await;
    let received = collector.stop().await;

    let mut texts: Vec<&str> = received.texts.iter().map(|text| text.content.as_str()).collect();
    texts.sort_unstable();
    assert_eq!(texts, expected);

    let distinct: BTreeSet<String> = received.samples.iter().map(ToString::to_string).collect();
    assert_eq!((received.samples.len(), distinct.len()), (SAMPLES, SAMPLES));
    for sample in received.samples.iter().filter(|sample| sample.labels["__name__"] == "kept_total") {
        assert_eq!(sample.labels["n"], sample.value.to_string(), "{sample}");
    }
}

/// The archive holds samples and log lines in the partitions of their tenants, an OTLP queue, and the
/// position of `otelcol.receiver.filelog` after 40 of 50 lines. Its `aggregate.state` has a total and
/// unwritten windows, whose samples continue that total.
#[tokio::test(flavor = "multi_thread")]
async fn tenants_and_aggregates_stored_by_a0983012_are_fully_recovered() {
    let collector = RestoredCollector::start("a0983012-tenants", &[]).await;

    assert_listed_items_arrive(collector).await;
}

/// The archive holds the positions in a plain file, a gzip file, a journal and a container's log, each with
/// unread data after it, and the position in a Cloudflare zone. It also holds the caches of `import.http`,
/// `import.git` and `remotecfg`, whose content the mock does not serve.
#[tokio::test(flavor = "multi_thread")]
async fn positions_and_caches_stored_by_a0983012_are_fully_recovered() {
    const CLOUDFLARE_POSITION: i64 = 1_797_635_859_878_953_719;

    let collector = RestoredCollector::start("a0983012-sources", &[]).await;

    // Cloudflare keeps logs for seven days. The stored position is older, so it appears in no request, but
    // in the warning about the skipped range.
    collector.wait_for_log(&format!("position={CLOUDFLARE_POSITION}")).await;

    collector.wait_for_response("components/lib.kept.x", "from-the-module").await;
    collector.wait_for_response("remotecfg/components", "from_the_server").await;
    collector.wait_for_response("components/repo.kept.x", "from-the-repository").await;
    // The mock serves no Git objects, so the import is healthy only if it accepts the stored checkout.
    collector.wait_for_response("components/import.git.repo", r#""state":"healthy""#).await;

    assert_listed_items_arrive(collector).await;
}

/// The archive holds isolation queues of samples and log lines, a queue of profiles, the backend queues of
/// `otelcol.exporter.loadbalancing`, and the queue of a cluster node whose `peers` never return.
#[tokio::test(flavor = "multi_thread")]
async fn queues_stored_by_a0983012_are_fully_recovered() {
    let flags = ["--cluster.enabled", "--cluster.node-name=a", "--cluster.backlog-wait=2s"];
    let collector = RestoredCollector::start("a0983012-queues", &flags).await;

    assert_listed_items_arrive(collector).await;
}
