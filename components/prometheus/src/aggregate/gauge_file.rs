//! Schedules the rewrites of a component's [`GaugeJournal`], from which the next process ends its results
//! after a crash, even if the configuration no longer has the component.

use std::sync::Arc;
use std::time::Duration;

use aggregate::GaugeRecord;
use tokio::time::Instant;

use super::background_file::BackgroundFile;
use super::gauge_journal::GaugeJournal;

/// The time that each series adds between two rewrites, which limits them to a few MB per second.
const TIME_PER_SERIES: Duration = Duration::from_micros(20);

/// The rewrites of a running component.
pub(super) struct GaugeFile {
    journal: Arc<GaugeJournal>,
    file: BackgroundFile,
    /// The record of the last rewrite. `None` if that has left no file.
    stored: Option<GaugeRecord>,
    /// Whether the file must be written even if the record is the same.
    is_outdated: bool,
    next_write: Instant,
}

impl GaugeFile {
    /// `stored` is the record of the previous process.
    pub(super) fn new(journal: Arc<GaugeJournal>, stored: Option<GaugeRecord>) -> Self {
        Self {
            file: BackgroundFile::new(journal.path().to_owned()),
            journal,
            is_outdated: stored.is_some(),
            stored,
            next_write: Instant::now(),
        }
    }

    /// Makes the next update write the file, because the destinations may have changed.
    pub(super) fn invalidate(&mut self) {
        self.is_outdated = self.stored.is_some();
        self.next_write = Instant::now();
    }

    /// Whether [`GaugeFile::update`] may be called.
    pub(super) fn is_due(&self) -> bool {
        Instant::now() >= self.next_write && !self.file.is_busy()
    }

    /// Returns the record of the last rewrite.
    pub(super) fn stored(&self) -> Option<&GaugeRecord> {
        self.stored.as_ref()
    }

    /// Starts to write the result of `current_record` if it differs from the file, and returns whether it
    /// does. `None` removes the file.
    pub(super) fn update(&mut self, current_record: impl FnOnce() -> Option<GaugeRecord>) -> bool {
        let has_grown = self.journal.begin_rewrite();
        let record = current_record();

        if !std::mem::take(&mut self.is_outdated) && !has_grown && record == self.stored {
            self.journal.cancel_rewrite();
            return false;
        }

        let series = record.as_ref().map_or(0, GaugeRecord::result_count);
        self.next_write = Instant::now() + TIME_PER_SERIES.mul_f64(series as f64);
        self.stored.clone_from(&record);

        let journal = self.journal.clone();
        self.file.start(move |_| journal.rewrite(record.as_ref()));
        true
    }

    /// Writes the final record, and waits for that.
    pub(super) async fn close(mut self, record: Option<GaugeRecord>) {
        self.flush(|| record).await;
    }

    /// Like [`GaugeFile::update`] at any time, and waits for the disk.
    pub(super) async fn flush(&mut self, current_record: impl FnOnce() -> Option<GaugeRecord>) {
        self.file.wait().await;
        self.update(current_record);
        self.file.wait().await;
    }
}
