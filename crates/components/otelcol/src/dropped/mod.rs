//! Records the entries that a rewrite drops, for live debugging and the overview.

use std::fmt::Display;

use component::DropRecorder;
use otlp::{Entry, ExportBuilder, Otlp, Part, Telemetry};

/// Counts and publishes an entry of [`otlp::Level::Item`] if `outcome` has a reason for dropping it. Returns
/// whether the entry is kept.
pub(crate) fn keep_or_record(
    recorder: &DropRecorder<Otlp>,
    entry: &Entry<'_>,
    outcome: Result<(), &str>,
) -> bool {
    if let Err(reason) = outcome {
        recorder.count(entry.kind, 1);
        publish_entry(recorder, entry, reason);
    }
    outcome.is_ok()
}

/// Publishes a dropped entry of [`otlp::Level::Item`] without counting it.
pub(crate) fn publish_entry(recorder: &DropRecorder<Otlp>, entry: &Entry<'_>, reason: impl Display) {
    if !recorder.is_observed() {
        return;
    }

    let mut builder = ExportBuilder::new(entry.kind);
    builder.add(entry);

    let part = Part { bytes: builder.finish(), items: 1, ..Part::default() };
    recorder.publish(&Telemetry::from_part(entry.kind, part), reason);
}

/// Returns a copy for reconstructing dropped items. It has no receipts, so it does not affect delivery.
pub(crate) fn copy_without_receipts(telemetry: &Telemetry) -> Telemetry {
    let mut copy = Telemetry::empty(telemetry.kind());
    telemetry.parts().iter().for_each(|part| copy.push(part.content()));
    copy
}

#[cfg(test)]
mod tests;
