//! Redistributes the disk queue of a removed backend to the remaining backends. The queue is this node's, or
//! that of a node that leaves the cluster.
//!
//! Records stay on disk until the other queues have acknowledged them like new data, so a crash during
//! redistribution loses nothing.

use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use delivery::{EnqueueError, Log, Payload as _, Undelivered};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use model::Receipt;
use model::flow::{Consume as _, Downstream as _};
use otlp::Kind;

use super::Target;
use super::payload::QueuedTelemetry;
use super::route::Router;
use crate::auth::headers::{OriginHeader, origin_from_lines};

/// The number of bytes read from disk at a time, and therefore the most that a crash can duplicate.
const READ_WINDOW_BYTES: usize = 16 << 20;
/// How long to wait for the other queues to free capacity, and again to acknowledge the data. Both may
/// require writing to disk.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The load balancer as one of its backends uses it.
pub(super) struct BackendBalancer {
    pub router: Arc<Router>,
    pub target: Target,
}

impl sink::Balancer<QueuedTelemetry> for BackendBalancer {
    fn name(&self) -> &str {
        self.target.kind.name()
    }

    fn is_backend_removed(&self) -> bool {
        !self.router.contains(&self.target.address)
    }

    fn redistribute(
        &self,
        undelivered: Undelivered<QueuedTelemetry>,
    ) -> BoxFuture<'_, Undelivered<QueuedTelemetry>> {
        redistribute(undelivered, self.router.clone(), self.target.clone()).boxed()
    }
}

/// Routes the queue that a leaving node has for a backend which this node lacks.
impl sink::BacklogRouter<QueuedTelemetry> for BackendBalancer {
    fn has_capacity(&self) -> bool {
        self.router.all_have_capacity(self.target.kind)
    }

    fn route(&self, payloads: Vec<QueuedTelemetry>, _: &Receipt) -> Result<(), EnqueueError> {
        // Queues hold a replayable receipt until the data is delivered or on disk, whatever their settings.
        let (result_tx, result_rx) = mpsc::channel();
        let receipt = Receipt::replayable(move |is_acknowledged| {
            let _is_awaited = result_tx.send(is_acknowledged).is_ok();
        });
        route_and_flush(&self.router, self.target.kind, &self.target.auth.from_origin, &payloads, receipt);

        // After the timeout the data is still queued, so the leaving node must not send it again.
        if result_rx.recv_timeout(TIMEOUT).unwrap_or(true) { Ok(()) } else { Err(EnqueueError::Full) }
    }
}

/// Redistributes the logs of the removed `target`, and returns what remains.
async fn redistribute(
    mut undelivered: Undelivered<QueuedTelemetry>,
    router: Arc<Router>,
    target: Target,
) -> Undelivered<QueuedTelemetry> {
    for mut log in std::mem::take(&mut undelivered.logs) {
        let (router, target) = (router.clone(), target.clone());
        let requeue = move || (redistribute_log(&mut log, &router, &target), log);

        if let Ok((moved, log)) = attribution::spawn_blocking(requeue).await {
            undelivered.drained.on_disk = undelivered.drained.on_disk.saturating_sub(moved);
            undelivered.logs.push(log);
        }
    }
    undelivered
}

/// Redistributes the log of `target` and returns the number of items moved. Blocks the thread.
fn redistribute_log(log: &mut Log<QueuedTelemetry>, router: &Router, target: &Target) -> u64 {
    let mut moved = 0;
    log.rewind();
    // Data that the other queues do not accept stays on disk, for the next start or the backend's return.
    while wait_for_capacity(router, target.kind) {
        let read = log.read_remaining(READ_WINDOW_BYTES);
        let (records, payloads): (Vec<u64>, Vec<QueuedTelemetry>) = read.into_iter().unzip();
        if payloads.is_empty() || !reroute(router, target.kind, &target.auth.from_origin, &payloads) {
            break;
        }
        moved += payloads.iter().map(QueuedTelemetry::rows).sum::<usize>() as u64;
        log.acknowledge(&records);
        save(log);
    }
    save(log);
    moved
}

fn save(log: &mut Log<QueuedTelemetry>) {
    if let Err(error) = log.save() {
        tracing::warn!(%error, "failed to save redistribution progress; a restart with this directory will send the data again");
    }
}

/// Waits for all other queues to have capacity. Returns `false` on timeout.
fn wait_for_capacity(router: &Router, kind: Kind) -> bool {
    let started = Instant::now();
    while !router.all_have_capacity(kind) {
        if started.elapsed() > TIMEOUT {
            return false;
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    true
}

/// Routes `payloads` to the other backends and returns whether all of them were acknowledged.
fn reroute(
    router: &Router,
    kind: Kind,
    origin_headers: &[OriginHeader],
    payloads: &[QueuedTelemetry],
) -> bool {
    let (result_tx, result_rx) = mpsc::channel();
    let receipt = Receipt::awaited(move |is_acknowledged, rejection| {
        let is_accepted = rejection.is_none_or(|rejection| !rejection.is_overflow);
        let _is_awaited = result_tx.send(is_acknowledged && is_accepted).is_ok();
    });
    route_and_flush(router, kind, origin_headers, payloads, receipt);
    result_rx.recv_timeout(TIMEOUT).unwrap_or(false)
}

fn route_and_flush(
    router: &Router,
    kind: Kind,
    origin_headers: &[OriginHeader],
    payloads: &[QueuedTelemetry],
    receipt: Receipt,
) {
    for payload in payloads {
        let origin = origin_from_lines(origin_headers, &payload.content.headers);
        router.consume(payload.telemetry(kind).with_origin_and_receipt(Some(Arc::new(origin)), &receipt));
    }
    receipt.acknowledge();
    router.flush_all(kind);
}

#[cfg(test)]
mod tests {
    use model::flow::{Consume, Signal as _, Visitor};
    use otlp::{Otlp, Telemetry};
    use parking_lot::Mutex;

    use super::super::payload::AckMode;
    use super::super::route::{RoutingKey, endpoint_name};
    use super::*;
    use crate::auth::headers::Headers;
    use crate::auth::{Authenticate as _, headers_for_origin};

    /// A mock queue that acknowledges or loses telemetry, and records the headers that it would be sent with.
    struct MockQueue {
        is_acknowledged: bool,
        origin_headers: Vec<OriginHeader>,
        headers: Mutex<otlp::NameValuePairs>,
    }

    impl Consume<Otlp> for MockQueue {
        fn consume(&self, telemetry: Telemetry) {
            *self.headers.lock() =
                headers_for_origin(&self.origin_headers, telemetry.parts()[0].origin.as_deref());
            if self.is_acknowledged { Otlp::acknowledge(telemetry) } else { Otlp::discard_as_lost(telemetry) }
        }

        fn walk(&self, _: Kind, _: &mut dyn Visitor) {}
    }

    #[test]
    fn reroute_keeps_headers_and_requires_acknowledgment() {
        let source = "header { key = \"a\"\nfrom_context = \"tenant\" }\nheader { key = \"b\"\nfrom_attribute = \"user\" }";
        let origin_headers =
            Headers::client(&syntax::decode_str(source, &syntax::Scope::new()).unwrap()).unwrap().from_origin;
        let bytes = otlp::from_json(
            Kind::Traces,
            br#"{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s"}]}]}]}"#,
        );
        let telemetry = Telemetry::validate(Kind::Traces, bytes.unwrap().into()).unwrap();
        let payloads = [QueuedTelemetry::new(telemetry, 0, 0, "a: 1\nb: 2\n".into(), AckMode::Stored)];
        for is_acknowledged in [true, false] {
            let queue = Arc::new(MockQueue {
                is_acknowledged,
                origin_headers: origin_headers.clone(),
                headers: Mutex::default(),
            });
            let (router, name) = (Router::default(), endpoint_name(Kind::Traces, "other"));
            let input: Arc<dyn Consume<Otlp>> = queue.clone();
            router.set(RoutingKey::TraceId.into(), &["other".to_owned()], &[(&*name, input)]);
            assert_eq!(reroute(&router, Kind::Traces, &origin_headers, &payloads), is_acknowledged);
            assert_eq!(*queue.headers.lock(), [("a".into(), "1".into()), ("b".into(), "2".into())]);
        }
    }
}
