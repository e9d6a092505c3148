//! Reads the records of a queue. Each format belongs to a component family, which a partial build may lack.

use std::io;
use std::path::Path;

use delivery::{Inspection, Payload};

use super::discover::Writer;
use super::tenants::{Tenants, add_payload};

/// The functions that read the queues of one kind of writer.
pub struct RecordFormat {
    /// Reads every record of a queue without modifying it.
    pub inspect: fn(&Path) -> (Inspection, Tenants),
    /// Counts the unacknowledged items of a queue.
    pub rows_on_disk: fn(&Path) -> io::Result<u64>,
}

impl RecordFormat {
    /// Returns the format of a writer's queues, or `None` if this build lacks the writer.
    pub fn of(writer: Writer) -> Option<Self> {
        match writer {
            Writer::RemoteWrite => Some(Self::of_payload::<remote_write::QueuedBatch>()),

            #[cfg(feature = "loki")]
            Writer::Loki => Some(Self::of_payload::<loki_components::write::Block>()),
            #[cfg(not(feature = "loki"))]
            Writer::Loki => None,

            #[cfg(feature = "pyroscope")]
            Writer::Pyroscope => Some(Self::of_payload::<pyroscope_components::write::QueuedProfile>()),
            #[cfg(not(feature = "pyroscope"))]
            Writer::Pyroscope => None,

            #[cfg(feature = "otelcol")]
            Writer::OtlpHttp | Writer::OtlpGrpc => {
                Some(Self::of_payload::<otelcol_components::exporter::QueuedTelemetry>())
            }
            #[cfg(not(feature = "otelcol"))]
            Writer::OtlpHttp | Writer::OtlpGrpc => None,
        }
    }

    fn of_payload<P: Payload>() -> Self {
        Self { inspect: inspect::<P>, rows_on_disk: delivery::rows_on_disk::<P> }
    }
}

fn inspect<P: Payload>(queue: &Path) -> (Inspection, Tenants) {
    let mut tenants = Tenants::new();
    let inspection =
        delivery::inspect::<P>(queue, &mut |payload, bytes| add_payload(&mut tenants, payload, bytes));

    (inspection, tenants)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn build_reads_the_queues_of_exactly_its_own_writers() {
        for (writer, is_built) in [
            (Writer::RemoteWrite, true),
            (Writer::Loki, cfg!(feature = "loki")),
            (Writer::Pyroscope, cfg!(feature = "pyroscope")),
            (Writer::OtlpHttp, cfg!(feature = "otelcol")),
            (Writer::OtlpGrpc, cfg!(feature = "otelcol")),
        ] {
            assert_eq!(RecordFormat::of(writer).is_some(), is_built, "{writer:?}");
        }
    }
}
