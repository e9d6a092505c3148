//! Redistributes the disk queue of a removed backend to the remaining backends.
//!
//! Records stay on disk until the other queues have acknowledged them like new data, so a crash during
//! redistribution loses nothing.

use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use delivery::{Log, Losses, Payload as _};
use model::Receipt;
use model::flow::Consume as _;
use otlp::Kind;

use super::Target;
use super::route::Router;
use super::waiting::Waiting;
use crate::auth::headers::{FromOrigin, origin_of};

/// The number of bytes read from disk at a time, and therefore the most that a crash can duplicate.
const WINDOW: usize = 16 << 20;
/// How long to wait for the other queues to free capacity, and again to acknowledge the data. Both may
/// require writing to disk.
const PATIENCE: Duration = Duration::from_secs(5);

/// Redistributes the log of `target` and returns the number of items moved. Blocks the thread.
pub(super) fn give_back(log: &mut Log<Waiting>, router: &Router, target: &Target) -> u64 {
    let mut returned = 0;
    log.rewind();
    // Data that the other queues do not accept stays on disk, for the next start or the backend's return.
    while finds_room(router, target.kind) {
        let read = log.read_left(WINDOW, &mut Losses::default(), |_| true);
        let (records, pieces): (Vec<u64>, Vec<Waiting>) = read.into_iter().unzip();
        if pieces.is_empty() || !hand_over(router, target.kind, &target.auth.from_origin, &pieces) {
            break;
        }
        returned += pieces.iter().map(Waiting::rows).sum::<usize>() as u64;
        log.acknowledge(&records);
        save(log);
    }
    save(log);
    returned
}

fn save(log: &mut Log<Waiting>) {
    if let Err(error) = log.save() {
        tracing::warn!(%error, "failed to save redistribution progress; a restart with this directory will send the data again");
    }
}

/// Waits for all other queues to have capacity. Returns `false` on timeout.
fn finds_room(router: &Router, kind: Kind) -> bool {
    let begun = Instant::now();
    while !router.has_room_everywhere(kind) {
        if begun.elapsed() > PATIENCE {
            return false;
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    true
}

/// Routes `pieces` to the other backends and returns whether all of them were acknowledged.
fn hand_over(router: &Router, kind: Kind, from: &[FromOrigin], pieces: &[Waiting]) -> bool {
    let (tell, told) = mpsc::channel();
    let receipt = Receipt::reporting(move |is_safe, rejection| {
        // A 503 rejection means that a queue was full and did not accept the data.
        let is_taken = rejection.is_none_or(|rejection| rejection.status != 503);
        let _is_awaited = tell.send(is_safe && is_taken).is_ok();
    });
    for waiting in pieces {
        let origin = origin_of(from, &waiting.content.headers);
        router.consume(waiting.telemetry(kind).with(Some(Arc::new(origin)), &receipt));
    }
    receipt.settle();
    router.queues(kind, &mut |queue| queue.flush());
    told.recv_timeout(PATIENCE).unwrap_or(false)
}

#[cfg(test)]
mod tests {
    use model::flow::{Consume, QueueControl, Signal as _};
    use otlp::{Otlp, Telemetry};
    use parking_lot::Mutex;

    use super::super::route::{RoutingKey, endpoint_name};
    use super::super::waiting::Acknowledge;
    use super::*;
    use crate::auth::headers::Headers;
    use crate::auth::{Authenticate as _, of_origin};

    /// A mock queue that acknowledges or loses telemetry, and records the headers that it would be sent with.
    struct Other {
        is_safe: bool,
        from: Vec<FromOrigin>,
        headers: Mutex<otlp::Named>,
    }

    impl Consume<Otlp> for Other {
        fn consume(&self, telemetry: Telemetry) {
            *self.headers.lock() = of_origin(&self.from, telemetry.parts()[0].origin.as_deref());
            if self.is_safe { Otlp::settle(telemetry) } else { Otlp::lose(telemetry) }
        }

        fn queues(&self, _: Kind, _: &mut dyn FnMut(&dyn QueueControl)) {}
    }

    #[test]
    fn reroute_keeps_headers_and_requires_acknowledgment() {
        let source = "header { key = \"a\"\nfrom_context = \"tenant\" }\nheader { key = \"b\"\nfrom_attribute = \"user\" }";
        let from =
            Headers::client(&syntax::decode_str(source, &syntax::Scope::new()).unwrap()).unwrap().from_origin;
        let bytes = otlp::from_json(
            Kind::Traces,
            br#"{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":"s"}]}]}]}"#,
        );
        let telemetry = Telemetry::received(Kind::Traces, bytes.unwrap().into()).unwrap();
        let pieces = [Waiting::new(telemetry, 0, "a: 1\nb: 2\n".into(), Acknowledge::Queued)];
        for is_safe in [true, false] {
            let other = Arc::new(Other { is_safe, from: from.clone(), headers: Mutex::default() });
            let (router, name) = (Router::default(), endpoint_name(Kind::Traces, "other"));
            let way: Arc<dyn Consume<Otlp>> = other.clone();
            router.set(RoutingKey::TraceId, &["other".to_owned()], &[(&*name, way)]);
            assert_eq!(hand_over(&router, Kind::Traces, &from, &pieces), is_safe);
            assert_eq!(*other.headers.lock(), [("a".into(), "1".into()), ("b".into(), "2".into())]);
        }
    }
}
