//! Peers that need a protocol that this release lacks. They get an error, and the log names the upgrade step
//! once.

use std::{io, sync::Arc, time::Duration};

use cluster::{CallRejection, PeerCall, RejectionKind, memory::Network};
use parking_lot::Mutex;
use tracing::{Level, subscriber::DefaultGuard};

use crate::harness::{MemoryNode, clock, key, memory_addr, participants};
use crate::memory::cluster;
use crate::raw_client::{Hello, Intent, RawClient, fake_node, hello};

const UPGRADE_STEP: &str = "nodes older than 2.0.0 must be upgraded to 2.0.0 first, or the whole cluster \
                            stopped and started on the same storage";

/// The warnings of this thread.
#[derive(Clone, Default)]
struct Warnings(Arc<Mutex<Vec<u8>>>);

impl Warnings {
    fn capture() -> (Self, DefaultGuard) {
        let warnings = Self::default();
        let writer = warnings.clone();
        let subscriber =
            tracing_subscriber::fmt().with_max_level(Level::WARN).with_writer(move || writer.clone());
        (warnings, tracing::subscriber::set_default(subscriber.finish()))
    }

    fn with_upgrade_step(&self) -> Vec<String> {
        let log = String::from_utf8(self.0.lock().clone()).unwrap();
        log.lines().filter(|line| line.contains(UPGRADE_STEP)).map(str::to_owned).collect()
    }
}

impl io::Write for Warnings {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

macro_rules! call {
    ($kind:literal) => {{
        struct Call;

        impl PeerCall for Call {
            const KIND: &str = $kind;
            type Request = ();
            type Response = ();
        }
        Call
    }};
}

/// Sends `call` repeatedly to a node that rejects it as `expected`. Returns its warnings.
async fn warnings_after(
    call: impl PeerCall<Request = (), Response = ()>,
    expected: RejectionKind,
) -> Vec<String> {
    let (warnings, _guard) = Warnings::capture();
    let nodes = cluster(&Network::new(), &clock(), 2).await;
    nodes[1]
        .cluster
        .calls()
        .serve(&call!("otelcol.forward newer"), |()| async { Err(CallRejection::unsupported()) });

    for _ in 0..5 {
        tokio::time::sleep(Duration::from_secs(10)).await;
        let error = nodes[0].cluster.calls().ask(&call, "b", &()).await.unwrap_err();
        assert_eq!(error.rejection_kind(), Some(expected), "{error}");
    }
    warnings.with_upgrade_step()
}

#[tokio::test(start_paused = true)]
async fn deleted_and_unknown_requests_log_the_upgrade_step_once() {
    use RejectionKind::{NoHandler, Unsupported};

    for (kind, warnings) in [
        ("scrape.acknowledged", warnings_after(call!("scrape.acknowledged a"), NoHandler).await),
        ("remote_write.backlog", warnings_after(call!("remote_write.backlog a"), NoHandler).await),
        ("queue.transfer", warnings_after(call!("queue.transfer a 00ff"), NoHandler).await),
        ("targets.all", warnings_after(call!("targets.all"), NoHandler).await),
        ("otelcol.forward", warnings_after(call!("otelcol.forward newer"), Unsupported).await),
    ] {
        assert!(matches!(&warnings[..], [line] if line.contains(kind)), "{kind}: {warnings:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn requests_for_absent_components_log_no_warning() {
    use RejectionKind::NoHandler;

    let warnings = [
        warnings_after(call!("queue.stream absent 00ff"), NoHandler).await,
        warnings_after(call!("limit.ledger absent"), NoHandler).await,
        warnings_after(call!("scrape.series"), NoHandler).await,
        warnings_after(call!("node figures"), NoHandler).await,
    ];
    assert!(warnings.iter().all(Vec::is_empty), "{warnings:?}");
}

#[tokio::test(start_paused = true)]
async fn peer_that_offers_a_simplex_or_unencrypted_stream_is_rejected_with_the_upgrade_step() {
    const SECRET: &str = "the key of this cluster, long enough";

    let current = hello("test", fake_node("old"), Intent::Link, true);
    for hello in [Hello { dialled: String::new(), ..current.clone() }, Hello { encryption: false, ..current }]
    {
        let (warnings, _guard) = Warnings::capture();
        let node = MemoryNode::start_with(&Network::new(), &clock(), "a", memory_addr(1), &[], |config| {
            config.key = key(SECRET)
        });

        for _ in 0..5 {
            let reject = RawClient::dial(&node).await.handshake(&hello, Some(SECRET)).await.unwrap_err();
            assert_eq!(reject.reason, 1, "{reject:?}");
        }

        let logged = warnings.with_upgrade_step();
        assert!(matches!(&logged[..], [line] if line.contains("node=\"old\"")), "{logged:?}");
        assert!(!participants(&node.cluster).contains(&"old".to_owned()));
    }
}
