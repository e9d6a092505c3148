//! Stores the admitted series of a limit: at a stop, and periodically in case of a crash.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

use super::record::{self, Record};
use super::{Admissions, Destination, restore_all, time_between_copies};
use crate::state_file::StateFile;

/// The minimum time between two checkpoints, each of which syncs the disk.
const MIN_INTERVAL: Duration = Duration::from_secs(5);
/// The time until the next checkpoint after a failed one, which limits the warnings.
const RETRY_INTERVAL: Duration = Duration::from_secs(60);

/// What the file contains.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Content {
    /// There is no file.
    Nothing,
    /// The records with this digest.
    Records(u64),
    Unknown,
}

impl Content {
    /// The order of the records does not affect the result.
    fn of(records: &[Record]) -> Self {
        let digests = records.iter().map(|record| {
            let key = record.origin.source().map_or(0, |source| source.key);
            xxh3_64(&record.state) ^ key
        });

        digests.reduce(u64::wrapping_add).map_or(Self::Nothing, Self::Records)
    }
}

/// The file with the admitted series of one limit.
pub(crate) struct Checkpoints {
    file: StateFile,
    admissions: Arc<dyn Admissions>,
    content: Content,
    /// The running checkpoint. Its result is the new content, and the time until the next one.
    running: Option<JoinHandle<(Content, Duration)>>,
    next_due: Instant,
}

impl Checkpoints {
    /// Restores the admissions of the previous process. The file stays, in case this process crashes too.
    pub(crate) fn restore(file: StateFile, admissions: Arc<dyn Admissions>) -> Self {
        file.read(|state| restore_all(&*admissions, &Bytes::copy_from_slice(state)));

        let content = if file.modified().is_some() { Content::Unknown } else { Content::Nothing };
        Self { file, admissions, content, running: None, next_due: Instant::now() }
    }

    /// Starts a checkpoint in the background if one is due.
    pub(crate) fn tick(&mut self) {
        if let Some(finished) = self.running.take_if(|running| running.is_finished()) {
            self.finish(finished.now_or_never().and_then(Result::ok));
        }

        if self.running.is_some() || Instant::now() < self.next_due {
            return;
        }

        // Without that need, the file is deleted: after a crash, it would restore series that have ended.
        let admissions = self.admissions.need_protection().then(|| self.admissions.clone());
        if admissions.is_some() || self.content != Content::Nothing {
            self.running = Some(attribution::spawn(store(self.file.clone(), admissions, self.content)));
        }
    }

    /// Stores the final admissions for the next process.
    pub(crate) async fn close(&mut self) {
        self.wait().await;
        store(self.file.clone(), Some(self.admissions.clone()), Content::Unknown).await;
    }

    /// Deletes the file, because no process continues the limit.
    pub(crate) async fn discard(&mut self) {
        self.wait().await;
        self.file.discard().await;
    }

    /// Takes a checkpoint at once, and waits for it.
    #[cfg(test)]
    pub(crate) async fn flush(&mut self) {
        self.wait().await;
        self.next_due = Instant::now();

        self.tick();
        self.wait().await;
    }

    #[cfg(test)]
    pub(crate) fn admissions(&self) -> &dyn Admissions {
        &*self.admissions
    }

    async fn wait(&mut self) {
        if let Some(running) = self.running.take() {
            self.finish(running.await.ok());
        }
    }

    fn finish(&mut self, result: Option<(Content, Duration)>) {
        let (content, interval) = result.unwrap_or((Content::Unknown, RETRY_INTERVAL));

        self.content = content;
        self.next_due = Instant::now() + interval;
    }
}

/// Writes the records unless the file has them. Without `admissions`, it deletes the file.
async fn store(
    file: StateFile,
    admissions: Option<Arc<dyn Admissions>>,
    stored: Content,
) -> (Content, Duration) {
    // Hashing the series of large targets would delay scrapes.
    let encoded = attribution::spawn_blocking(move || {
        let records = admissions.map(|admissions| admissions.records(Destination::Disk)).unwrap_or_default();

        (Content::of(&records), record::encode(&records))
    });
    let Ok((content, state)) = encoded.await else { return (stored, RETRY_INTERVAL) };

    let interval = time_between_copies(state.len(), MIN_INTERVAL);
    if content == stored || file.save(state).await {
        (content, interval)
    } else {
        (Content::Unknown, RETRY_INTERVAL)
    }
}
