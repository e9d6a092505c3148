//! Forwards the output of processors and connectors that buffer telemetry, without overflowing a queue.

use component::Fanout;
use otlp::{Otlp, Telemetry};

/// Telemetry up to this size is not split: a queue that reports capacity has 25 MiB of memory left.
const MAX_UNSPLIT_BYTES: usize = 4 << 20;
/// The chunk size is smaller than the limit above, because a downstream conversion, for example to Prometheus
/// samples, can multiply the size.
const CHUNK_BYTES: usize = 1 << 20;
/// An exporter that is being reloaded can accept 50,000 more items while it reports capacity.
const CHUNK_ITEMS: usize = 25_000;

/// Forwards telemetry of any size in chunks, each as soon as the queues downstream have capacity.
pub(crate) fn forward(telemetry: Telemetry, next: &Fanout<Otlp>) {
    let forward_chunk = |chunk: Telemetry| {
        let bytes = chunk.len();
        next.consume_paced(chunk, bytes);
    };
    if telemetry.len() <= MAX_UNSPLIT_BYTES && telemetry.items() <= CHUNK_ITEMS {
        forward_chunk(telemetry);
    } else {
        telemetry.split(CHUNK_ITEMS, CHUNK_BYTES).into_iter().for_each(forward_chunk);
    }
}
