//! A series whose labels change from scrape to scrape, so that series appear and end during a handover.

use loadtest::targets::CHANGING_SEQ;

/// The label that changes.
pub(crate) const GENERATION_LABEL: &str = "generation";

/// Returns the value of [`GENERATION_LABEL`] in a scrape.
pub(crate) fn generation(target: usize, seq: u64) -> u64 {
    match target % 4 {
        0 => seq,
        1 => seq / 2,
        // These series return after they have ended.
        2 => seq % 2,
        // Nodes reuse more of their work if a target never changes.
        _ => 0,
    }
}

/// Returns the series of a scrape in the text format.
#[must_use]
pub fn changing_line(target: usize, seq: u64) -> String {
    format!("{CHANGING_SEQ}{{{GENERATION_LABEL}=\"{}\"}} {seq}\n", generation(target, seq))
}
