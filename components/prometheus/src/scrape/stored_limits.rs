//! Stores the series that a replica's limits have admitted: at a stop, and periodically in case of a crash.

use std::sync::Arc;
use std::time::Duration;

use component::Setup;
use futures_util::FutureExt as _;
use scrape::{Engine, StopReason};
use tokio::task::JoinHandle;
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

use crate::state_file::StateFile;

/// How often the targets are checked while none of them exceeds a limit.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// How often the admitted series are stored while a target exceeds a limit.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(60);

/// The file with the admitted series of one engine.
pub(super) struct LimitsFile {
    file: StateFile,
    /// The running checkpoint. Its result is the time until the next one.
    checkpoint: Option<JoinHandle<Duration>>,
    next_checkpoint: Instant,
}

impl LimitsFile {
    /// Passes the state of the previous process to the engine, which must not have targets yet.
    pub(super) fn restore(setup: &Setup, domain: &str, engine: &Engine) -> Self {
        let name = format!("series_limits-{:016x}.state", xxh3_64(domain.as_bytes()));
        let file = StateFile::new(setup.data_path(), &name);

        file.restore(|state| {
            engine.import_limits(state);
            Some(())
        });

        Self { file, checkpoint: None, next_checkpoint: Instant::now() }
    }

    /// Starts a checkpoint in the background if one is due.
    pub(super) fn tick(&mut self, engine: &Arc<Engine>) {
        if let Some(finished) = self.checkpoint.take_if(|checkpoint| checkpoint.is_finished()) {
            let interval = finished.now_or_never().and_then(Result::ok).unwrap_or(CHECK_INTERVAL);
            self.next_checkpoint = Instant::now() + interval;
        }

        if self.checkpoint.is_none() && Instant::now() >= self.next_checkpoint {
            self.checkpoint = Some(attribution::spawn(checkpoint(self.file.clone(), engine.clone())));
        }
    }

    /// Stores the final state of a stopped engine, or deletes the checkpoint if no process continues it.
    pub(super) async fn close(&mut self, engine: &Engine, reason: StopReason) {
        if let Some(checkpoint) = self.checkpoint.take() {
            // The task logs its own failure.
            let _ = checkpoint.await;
        }

        if reason == StopReason::Continued {
            self.file.save(engine.export_limits()).await;
        } else {
            self.file.discard().await;
        }
    }
}

/// Stores the series of the targets that exceed a limit, and returns the time until the next checkpoint.
pub(super) async fn checkpoint(file: StateFile, engine: Arc<Engine>) -> Duration {
    // Hashing the series of large targets would delay scrapes.
    let state = attribution::spawn_blocking(move || engine.checkpoint_limits()).await.unwrap_or_default();
    if state.is_empty() {
        // After a crash, an outdated checkpoint would count all later series against the hourly limit.
        file.discard().await;
        return CHECK_INTERVAL;
    }

    file.save(state).await;
    CHECKPOINT_INTERVAL
}
