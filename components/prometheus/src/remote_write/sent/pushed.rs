//! Records the distinct pushed series on demand. Nothing else keeps their labels, and comparing them costs
//! time for each sample.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use model::stale::is_stale;
use model::{Batch, Chunk, Layout, LayoutBuilder};

/// How long a recording lasts.
const DURATION: Duration = Duration::from_secs(600);
/// A recording stops growing at the memory limit divided by this.
const MEMORY_DIVISOR: usize = 8;
/// The typical memory of a recorded series.
const SERIES_BYTES: usize = 128;

#[derive(Default)]
pub(super) struct PushedSeries {
    has_any: bool,
    recording: Option<Recording>,
}

struct Recording {
    started_at: Instant,
    hashes: HashSet<u64>,
    chunks: Vec<Arc<Chunk>>,
    latest: LayoutBuilder,
}

impl PushedSeries {
    pub(super) fn record(&mut self, batch: &Batch) {
        self.has_any = true;
        let Some(recording) = &mut self.recording else { return };

        let budget = memory::budget();
        if recording.hashes.len() * SERIES_BYTES >= budget.share(MEMORY_DIVISOR)
            || !budget.admits_large_state()
        {
            return;
        }

        for (series, _, value) in batch.iter() {
            if !is_stale(value) && recording.hashes.insert(series.stable_hash()) {
                recording.latest.push_existing(series);
            }
        }
    }

    /// Starts a recording unless one is running. Returns its series and, if anything is pushed, its age.
    pub(super) fn observe(&mut self) -> (Layout, Option<Duration>) {
        let recording = self.recording.get_or_insert_with(|| Recording {
            started_at: Instant::now(),
            hashes: HashSet::new(),
            chunks: Vec::new(),
            latest: LayoutBuilder::default(),
        });

        recording.chunks.extend_from_slice(recording.latest.finish().chunks());
        (Layout::new(recording.chunks.clone()), self.has_any.then(|| recording.started_at.elapsed()))
    }

    pub(super) fn sweep(&mut self) {
        self.recording.take_if(|recording| recording.started_at.elapsed() > DURATION);
    }
}
