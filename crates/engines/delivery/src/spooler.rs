//! The spool task, which maintains the on-disk part of a queue.
//!
//! It writes the batches that are not acknowledged in time or do not fit into memory, reads them back when
//! memory is available, and saves acknowledgements. File operations run on tokio's blocking threads, off the
//! data path. At shutdown it returns the log, so that the remainder can go to other nodes.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use attribution::spawn_blocking;
use tokio::sync::oneshot;
use tokio::task::JoinError;
use tokio::time::{Instant, sleep, sleep_until};

use crate::endpoint::{Endpoint, log};
use crate::payload::Payload;
use crate::queue::{Parked, PendingWrite, Wake};
use crate::spool::{DamageCause, Log, Losses};

/// The maximum size of a write, unless a single batch is larger. It bounds the memory used for encoding.
const WRITE_BYTES: usize = 4 << 20;
/// The minimum interval for saving acknowledgements and syncing writes. It bounds the duplicates after a
/// crash and the loss after a power failure.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);
/// The delay before a failed disk operation is retried.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// How often a log that has segments checks that they still exist. Each write checks the newest one too.
pub(crate) const VERIFY_INTERVAL: Duration = Duration::from_secs(5);
/// How often the final write is retried, and the delay before each retry. A shutdown frees descriptors, and
/// another log may be about to free space.
const FINAL_RETRIES: u32 = 4;
const FINAL_RETRY_DELAY: Duration = Duration::from_millis(100);

/// The state of the spool task.
pub(crate) struct Spool<P: Payload> {
    /// `None` while a blocking thread has the log, or after that thread panicked.
    log: Option<Log<P>>,
    endpoint: Arc<Endpoint<P>>,
    saved_at: Instant,
    /// A write failed and is not retried before this time.
    retry_at: Option<Instant>,
    /// A read failed and is not retried before this. Writes continue.
    read_retry_at: Option<Instant>,
    verified_at: Instant,
    /// The first record of the log at the start of the previous round.
    first_record: u64,
}

/// A round of file operations.
struct RoundWork<P: Payload> {
    write: Vec<PendingWrite<P>>,
    acknowledged: Vec<u64>,
    /// Bytes to read.
    read: usize,
    parked: Vec<Parked>,
    save: bool,
    /// False while a failed write waits for its retry.
    may_write: bool,
    /// Whether to check that all segments still exist.
    verify: bool,
}

/// The result of a round.
struct RoundResult<P: Payload> {
    /// The batches that were written, with their records.
    written: Vec<(PendingWrite<P>, u64)>,
    write_error: Option<io::Error>,
    read: Vec<(u64, P)>,
    reread: Vec<(Parked, Option<P>)>,
    read_error: Option<io::Error>,
    /// Whether the write was postponed because segments were deleted or truncated.
    postponed: bool,
    losses: Losses,
    behind: bool,
}

impl<P: Payload> Spool<P> {
    pub fn new(log: Log<P>, endpoint: Arc<Endpoint<P>>) -> Self {
        endpoint.set_account(log.account());
        let now = Instant::now();
        Self {
            log: Some(log),
            endpoint,
            saved_at: now,
            retry_at: None,
            read_retry_at: None,
            verified_at: now,
            first_record: 0,
        }
    }

    /// Runs until `finish` fires, then writes everything that is in memory. Returns the log if it is still
    /// usable.
    pub async fn run(mut self, mut finish: oneshot::Receiver<()>) -> Option<Log<P>> {
        let mut finishing = false;
        while !self.recover().await {
            if finishing || self.log.is_none() {
                self.endpoint.update_queue(|queue| queue.disable_disk(Instant::now()));
                return None;
            }
            tokio::select! {
                biased;
                _ = &mut finish => finishing = true,
                () = sleep(RETRY_DELAY) => {}
            }
        }
        while !finishing && let Some(account) = self.log.as_ref().map(|log| log.account().clone()) {
            if self.run_round(false).await {
                continue;
            }
            self.report_backlog();
            let until = self.next_deadline();
            tokio::select! {
                biased;
                _ = &mut finish => break,
                () = self.endpoint.spool.notified() => {}
                () = account.eviction_requested() => {}
                () = sleep_until(until.unwrap_or_else(Instant::now)), if until.is_some() => {}
            }
        }
        for retries in (0..=FINAL_RETRIES).rev() {
            while self.log.is_some() && self.run_round(true).await {}
            if self.retry_at.is_none() || retries == 0 {
                break;
            }
            sleep(FINAL_RETRY_DELAY).await;
        }
        self.mark_missing_records_unwritten(); // so that the shutdown does not count them as on disk
        self.log
    }

    /// Marks the batches in memory whose records are no longer on disk as unwritten.
    fn mark_missing_records_unwritten(&self) {
        if let Some(log) = &self.log {
            self.endpoint.with_queue(|queue| queue.mark_unwritten(|record| !log.is_pending(record)));
        }
    }

    /// Recovers the log; false if that failed. Until it succeeds, new batches wait in memory, because they
    /// must not overtake those on disk.
    async fn recover(&mut self) -> bool {
        let needs_index = self.endpoint.with_queue(|queue| queue.is_coordinated());
        let recover = move |log: &mut Log<P>| {
            let mut losses = Losses::default();
            log.recover(&mut losses).map(|()| (losses, needs_index.then(|| log.index())))
        };
        match self.with_log_blocking(recover).await {
            Some(Ok((losses, index))) => {
                if let Some(index) = index {
                    self.endpoint.with_queue(|queue| queue.load_index(index));
                    self.endpoint.hold_begun.notify_one();
                }
                self.report_damage(&losses);
                let Some(log) = &self.log else { return false };
                let (behind, samples) = (log.is_behind(), log.unread_samples());
                if behind {
                    log!(
                        info,
                        self.endpoint,
                        at_most = samples,
                        unit = P::ROW_NAME,
                        "replaying the backlog from disk"
                    );
                }
                self.update_metrics();
                self.endpoint.update_queue(|queue| queue.finish_write(behind, Instant::now()));
                true
            }
            Some(Err(error)) => {
                self.endpoint.report_disk_error(&error);
                self.retry_at = Some(Instant::now()); // the first round then clears the failure
                false
            }
            None => false,
        }
    }

    fn report_damage(&self, losses: &Losses) {
        self.endpoint.counters.corrupt_records.inc_by(losses.corrupt_records);
        self.endpoint.counters.corrupt.inc_by(losses.corrupt_samples);
        losses.damage.iter().for_each(|damage| self.endpoint.report_damage(damage));
    }

    /// Performs one round of pending work. Returns false if nothing was written or read. With `is_final`, all
    /// data is due for writing and nothing is read.
    async fn run_round(&mut self, is_final: bool) -> bool {
        let now = Instant::now();
        let may_write = is_final || self.retry_at.is_none_or(|at| at <= now);
        let retries_read = self.read_retry_at.take_if(|at| *at <= now).is_some();
        let may_have_recovered = retries_read || self.retry_at.is_some() && may_write;
        let verify = is_final || may_have_recovered || self.next_verify().is_some_and(|at| at <= now);
        if verify {
            self.verified_at = now;
        }
        let save = is_final || may_have_recovered || now >= self.saved_at + SAVE_INTERVAL;
        if may_have_recovered && let Some(log) = &mut self.log {
            log.mark_dirty(); // tests the disk even if nothing is left to write
        }
        // A write that exceeds the disk limit would be dropped immediately.
        let limit = self.log.as_ref().map_or(u64::MAX, |log| log.account().limit());
        let max_write_bytes = (limit / 2).min(WRITE_BYTES as u64) as usize;

        let may_read = !is_final && self.read_retry_at.is_none();
        let mut parked = self.newly_lost_parked();
        if may_read && parked.is_empty() {
            let position = self.log.as_ref().map_or(0, Log::reread_position);
            parked = self.endpoint.with_queue(|queue| queue.select_parked(position));
        }

        let work = self.endpoint.with_queue(|queue| RoundWork {
            write: if may_write { queue.begin_write(now, is_final, max_write_bytes) } else { Vec::new() },
            acknowledged: queue.take_acknowledged(),
            read: if may_read && parked.is_empty() { queue.read_capacity() } else { 0 },
            parked,
            save,
            may_write,
            verify,
        });
        let unsaved = save && self.log.as_ref().is_some_and(Log::is_unsaved);
        let evict = self.log.as_ref().is_some_and(|log| log.account().must_evict());
        let has_data = !work.write.is_empty()
            || !work.acknowledged.is_empty()
            || work.read > 0
            || !work.parked.is_empty();
        if !(has_data || unsaved || evict || verify) {
            return false;
        }

        let Some(result) = self.with_log_blocking(move |log| work.run(log)).await else { return false };
        if save {
            self.saved_at = Instant::now();
        }
        self.apply(result, unsaved)
    }

    /// Returns the parked payloads whose segments were dropped since the last call, so that their loss is
    /// reported now and not at the end of their hold.
    fn newly_lost_parked(&mut self) -> Vec<Parked> {
        let first_record = self.log.as_ref().map_or(0, Log::first_record);
        if std::mem::replace(&mut self.first_record, first_record) == first_record {
            return Vec::new();
        }
        self.endpoint.with_queue(|queue| queue.parked_before(first_record))
    }

    /// Runs file operations on a blocking thread.
    async fn with_log_blocking<T: Send + 'static>(
        &mut self,
        work: impl FnOnce(&mut Log<P>) -> T + Send + 'static,
    ) -> Option<T> {
        match with_log_blocking(&mut self.log, work).await? {
            Ok(result) => Some(result),
            Err(error) => {
                self.endpoint.report_disk_error(&io::Error::other(error));
                self.endpoint.update_queue(|queue| queue.disable_disk(Instant::now()));
                None
            }
        }
    }

    /// Applies the result of a round to the queue. Returns whether anything was written or read.
    fn apply(&mut self, result: RoundResult<P>, was_unsaved: bool) -> bool {
        let RoundResult { written, read, reread, losses, behind, .. } = result;
        let now = Instant::now();

        let counters = &self.endpoint.counters;
        counters.replayed.inc_by(read.iter().map(|(_, payload)| payload.rows() as u64).sum());
        counters.spilled.inc_by(written.iter().map(|(write, _)| write.payload.rows() as u64).sum());
        counters.disk_full.inc_by(losses.dropped);
        self.report_damage(&losses);

        let has_written = !written.is_empty();
        let has_read = !read.is_empty() || !reread.is_empty();
        self.endpoint.update_queue(|queue| {
            queue.unpark(reread, now);
            queue.mark_written(written);
            let replayed = queue.push_replayed(read, now);
            let finished = queue.finish_write(behind, now);
            Wake { all_lanes: replayed.all_lanes || finished.all_lanes, ..finished }
        });

        // Batches in memory are older than unread records, so they can only be written again if there are
        // none.
        let must_rewrite = !behind && losses.damage.iter().any(|damage| damage.cause == DamageCause::Deleted);
        if must_rewrite {
            self.mark_missing_records_unwritten();
        }

        self.update_metrics();
        if let Some(log) = self.log.as_ref().filter(|_| losses.dropped > 0) {
            self.endpoint.report_overflow(losses.dropped, Some(log.quota().limit()));
        }
        if let Some(error) = result.read_error {
            self.read_retry_at = Some(now + RETRY_DELAY);
            self.endpoint.report_disk_error(&error);
        }
        if let Some(error) = result.write_error {
            self.retry_at = Some(now + RETRY_DELAY);
            self.endpoint.report_disk_error(&error);
        } else if has_written || was_unsaved {
            self.retry_at = None;
            self.record_write_success();
        }

        has_written || has_read || result.postponed || must_rewrite
    }

    /// Handles a successful write. The disk counts as recovered only after all due writes are done, because
    /// small writes sometimes succeed on a full disk.
    fn record_write_success(&self) {
        if self.read_retry_at.is_none() && self.endpoint.with_queue(|queue| queue.is_written(Instant::now()))
        {
            self.endpoint.report_disk_recovery();
            if self.log.as_ref().is_some_and(|log| !log.is_full()) {
                self.endpoint.report_capacity_restored();
            }
        }
    }

    fn update_metrics(&self) {
        if let Some(log) = &self.log {
            self.endpoint.counters.disk_bytes.set(log.bytes() as i64);
            self.endpoint.counters.disk_rows.set(log.unread_samples() as i64);
            self.endpoint.counters.disk_max_bytes.set(i64::try_from(log.quota().limit()).unwrap_or(i64::MAX));
        }
        self.report_backlog();
    }

    /// Updates the figures from which the disk budget decides on backpressure.
    fn report_backlog(&self) {
        if let Some(log) = &self.log {
            let buffered = self.endpoint.with_queue(|queue| queue.usage().bytes);
            log.account().set_backlog(buffered as u64, log.is_behind());
        }
    }

    /// Returns when the next round is due without a wake-up.
    fn next_deadline(&self) -> Option<Instant> {
        let write = self.endpoint.with_queue(|queue| queue.next_write(Instant::now()));
        let write = write.map(|at| self.retry_at.map_or(at, |retry| at.max(retry)));
        let unsaved = self.log.as_ref().is_some_and(Log::is_unsaved);
        let save = unsaved.then(|| self.saved_at + SAVE_INTERVAL);
        [write, save, self.retry_at, self.read_retry_at, self.next_verify()].into_iter().flatten().min()
    }

    fn next_verify(&self) -> Option<Instant> {
        self.log.as_ref().is_some_and(Log::has_segments).then(|| self.verified_at + VERIFY_INTERVAL)
    }
}

/// Runs file operations on a blocking thread, or returns `None` if there is no log. If the thread panics, the
/// log is lost.
pub async fn with_log_blocking<P: Payload, T: Send + 'static>(
    slot: &mut Option<Log<P>>,
    work: impl FnOnce(&mut Log<P>) -> T + Send + 'static,
) -> Option<Result<T, JoinError>> {
    let mut log = slot.take()?;
    let joined = spawn_blocking(move || (work(&mut log), log)).await;

    Some(joined.map(|(result, log)| {
        *slot = Some(log);
        result
    }))
}

impl<P: Payload> RoundWork<P> {
    fn run(mut self, log: &mut Log<P>) -> RoundResult<P> {
        let mut losses = Losses::default();
        log.acknowledge(&self.acknowledged);
        let verify = self.verify || !self.write.is_empty() && !log.newest_is_intact();
        let verified = if verify { log.verify(&mut losses) } else { Ok(false) };
        let postponed = matches!(verified, Ok(true));
        if postponed {
            self.write.clear(); // older batches in memory may have to be written again first
        }
        let evicted = log.evict(&mut losses);
        let payloads: Vec<(&P, bool)> =
            self.write.iter().map(|pending| (&pending.payload, pending.front.is_some())).collect();
        let appended = verified.and_then(|_| {
            if payloads.is_empty() { Ok((0, 0)) } else { log.append_prefix(&payloads, &mut losses) }
        });
        if payloads.is_empty() && self.may_write {
            log.cancel_reservation();
        }
        let records = appended.as_ref().map_or(0..0, |&(first, count)| first..first + count as u64);
        let written = self.write.into_iter().zip(records).collect();

        let read = log.read(self.read, &mut losses);
        let reread = log.reread(&self.parked, &mut losses);
        let read_error = log.take_read_error();

        let saved = if self.save { log.save().and_then(|()| log.sync()) } else { Ok(()) };
        let write_error = appended.and(saved).and(evicted).err();
        let behind = log.is_behind();
        RoundResult { written, write_error, read, reread, read_error, postponed, losses, behind }
    }
}
