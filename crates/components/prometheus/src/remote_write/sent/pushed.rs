//! Records the distinct pushed series on demand. Nothing else keeps their labels, and comparing them costs
//! time for each sample.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use model::stale::is_stale;
use model::{Batch, Chunk, Layout, LayoutBuilder};

/// How long a recording lasts.
const DURATION: Duration = Duration::from_secs(600);
/// A recording stops growing at the memory limit divided by this.
const MEMORY_DIVISOR: usize = 8;
/// The typical memory of a recorded series.
const SERIES_BYTES: usize = 152;

#[derive(Default)]
pub(super) struct PushedSeries {
    has_any: bool,
    recording: Option<Recording>,
}

struct Recording {
    started_at: Instant,
    /// The index of each series, by its hash.
    rows: HashMap<u64, usize>,
    /// When each series was last pushed.
    pushed_at: Vec<Instant>,
    chunks: Vec<Arc<Chunk>>,
    latest: LayoutBuilder,
}

impl PushedSeries {
    pub(super) fn record(&mut self, batch: &Batch) {
        self.has_any = true;
        let Some(recording) = &mut self.recording else { return };

        let budget = memory::budget();
        let can_grow =
            recording.rows.len() * SERIES_BYTES < budget.share(MEMORY_DIVISOR) && budget.admits_large_state();
        let now = Instant::now();

        for (series, _, _) in batch.iter().filter(|(_, _, value)| !is_stale(*value)) {
            let hash = series.stable_hash();
            if let Some(&row) = recording.rows.get(&hash) {
                recording.pushed_at[row] = now;
            } else if can_grow {
                recording.rows.insert(hash, recording.pushed_at.len());
                recording.pushed_at.push(now);
                recording.latest.push_existing(series);
            }
        }
    }

    /// Starts a recording unless one is running. Returns its series that were pushed within `max_age` and, if
    /// anything is pushed, its age.
    pub(super) fn observe(&mut self, max_age: Duration) -> (Layout, Option<Duration>) {
        let recording = self.recording.get_or_insert_with(|| Recording {
            started_at: Instant::now(),
            rows: HashMap::new(),
            pushed_at: Vec::new(),
            chunks: Vec::new(),
            latest: LayoutBuilder::default(),
        });
        recording.chunks.extend_from_slice(recording.latest.finish().chunks());

        let now = Instant::now();
        let recent =
            Layout::new(recording.chunks.clone()).filter(|row| now - recording.pushed_at[row] <= max_age);
        (recent, self.has_any.then(|| now - recording.started_at))
    }

    pub(super) fn sweep(&mut self) {
        self.recording.take_if(|recording| recording.started_at.elapsed() > DURATION);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(names: &[&str]) -> Batch {
        let mut layout = LayoutBuilder::default();
        for name in names {
            layout.push([("__name__", *name)].into_iter()).unwrap();
        }
        Batch::new(0, Arc::new(layout.finish()), 0, vec![1.0; names.len()])
    }

    #[test]
    fn series_that_is_no_longer_pushed_is_left_out() {
        let minute = Duration::from_secs(60);
        let mut pushed = PushedSeries::default();
        pushed.observe(minute);

        pushed.record(&batch(&["ended", "steady"]));
        for time in &mut pushed.recording.as_mut().unwrap().pushed_at {
            *time = time.checked_sub(2 * minute).unwrap();
        }
        pushed.record(&batch(&["steady"]));

        let recent = pushed.observe(minute).0;
        assert_eq!(Vec::from_iter(recent.iter().map(|series| series.metric_name())), ["steady"]);
        assert_eq!(pushed.observe(Duration::MAX).0.len(), 2);
    }
}
