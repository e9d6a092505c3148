//! The spool task, which maintains the on-disk part of a queue.
//!
//! It writes the batches that are not acknowledged in time or do not fit into memory, reads them back when
//! memory is available, and saves acknowledgements. File operations run on tokio's blocking threads, off the
//! data path. At shutdown it returns the log, so that the remainder can go to other nodes.

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use attribution::spawn_blocking;
use parking_lot::Mutex;
use self_metrics::{Fate, LossCause};
use tokio::sync::oneshot;
use tokio::task::JoinError;
use tokio::time::timeout;
use tokio::time::{Instant, sleep, sleep_until};
use tracing::dispatcher;

use crate::config::SyncPolicy;
use crate::endpoint::{Endpoint, log};
use crate::linger::{Linger, block_until};
use crate::payload::Payload;
use crate::queue::{Parked, PendingWrite, Phase};
use crate::read_gate::ReadGate;
use crate::spool::{DamageCause, Log, Losses};

/// The maximum size of a write, unless a single batch is larger. It bounds the memory used for encoding.
const WRITE_BYTES: usize = 4 << 20;
/// The minimum interval for saving acknowledgements and syncing writes. It bounds the duplicates after a
/// crash and the loss after a power failure.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);
/// If the work of a round takes longer, the data that senders wait for is sent without waiting for more.
const SLOW_DISK: Duration = Duration::from_millis(250);
/// The delay before a failed disk operation is retried.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// How often a log that has segments checks that they still exist. Each write checks that too.
pub(crate) const VERIFY_INTERVAL: Duration = Duration::from_secs(5);
/// How often the final write is retried, and the delay before each retry. A shutdown frees descriptors, and
/// another log may be about to free space.
const FINAL_RETRIES: u32 = 4;
const FINAL_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Calls [`Protocol::remainder`](crate::Protocol::remainder).
pub(crate) type RemainderFn<P> = Arc<dyn Fn(&P, &dyn Fn(usize) -> bool) -> Option<P> + Send + Sync>;

/// The start of the round that the blocking thread works on, unless it waits for work.
struct CurrentRound(Mutex<Option<Instant>>);

impl CurrentRound {
    /// The first round includes the wait for a thread.
    fn new() -> Self {
        Self(Mutex::new(Some(Instant::now())))
    }

    fn begin(&self) {
        *self.0.lock() = Some(Instant::now());
    }

    /// Returns how long the round has taken.
    fn end(&self) -> Duration {
        self.0.lock().take().map_or(Duration::ZERO, |started| started.elapsed())
    }

    /// Returns when to check again, or `None` if the round has taken [`SLOW_DISK`].
    fn time_until_slow(&self) -> Option<Duration> {
        let elapsed = self.0.lock().map_or(Duration::ZERO, |started| started.elapsed());
        (elapsed < SLOW_DISK).then(|| SLOW_DISK - elapsed)
    }
}

/// The state of the spool task. It moves to a blocking thread whenever it has work.
pub(crate) struct Spool<P: Payload> {
    log: Log<P>,
    endpoint: Arc<Endpoint<P>>,
    read_gate: ReadGate,
    /// Until the log is recovered, new batches wait in memory, because they must not overtake those on disk.
    is_recovered: bool,
    saved_at: Instant,
    /// A write or the recovery failed, and is not retried before this time.
    retry_at: Option<Instant>,
    /// A read failed and is not retried before this. Writes continue.
    read_retry_at: Option<Instant>,
    verified_at: Instant,
    /// The first record of the log at the start of the previous round.
    first_record: u64,
    linger: Linger,
}

impl<P: Payload> Spool<P> {
    pub fn new(log: Log<P>, endpoint: Arc<Endpoint<P>>, mut read_gate: ReadGate) -> Self {
        // The payloads of an earlier process may be as large as their files.
        read_gate.record_payload(log.bytes() as usize);

        Self {
            log,
            endpoint,
            read_gate,
            is_recovered: false,
            saved_at: Instant::now(),
            retry_at: None,
            read_retry_at: None,
            verified_at: Instant::now(),
            first_record: 0,
            linger: Linger::default(),
        }
    }

    /// Runs until `finish` fires, then writes everything that is in memory. Returns the log if it is still
    /// usable.
    pub async fn run(self, finish: oneshot::Receiver<()>, remainder: RemainderFn<P>) -> Option<Log<P>> {
        let endpoint = self.endpoint.clone();
        let stopped = async {
            let spool = self.serve(finish).await?;
            spawn_blocking(move || spool.into_log(&remainder)).await
        };
        match stopped.await {
            Ok(Some(log)) => return Some(log),
            Ok(None) => {}
            Err(panic) => endpoint.report_disk_error(&io::Error::other(panic)),
        }

        endpoint.update_queue(|queue| queue.disable_disk(Instant::now()));
        None
    }

    async fn serve(mut self, mut finish: oneshot::Receiver<()>) -> Result<Self, JoinError> {
        loop {
            self = self.work(Phase::Running).await?;
            let until = self.next_deadline();
            tokio::select! {
                biased;
                _ = &mut finish => break,
                () = self.woken() => {}
                () = sleep_until(until.unwrap_or_else(Instant::now)), if until.is_some() => {}
            }
        }

        for retries in (0..=FINAL_RETRIES).rev() {
            self = self.work(Phase::Final).await?;
            if self.retry_at.is_none() || retries == 0 {
                break;
            }
            sleep(FINAL_RETRY_DELAY).await;
        }

        self.mark_missing_records_unwritten(); // so that the shutdown does not count them as on disk
        Ok(self)
    }

    /// Saves the remainders of the payloads that were delivered in part, and returns the log if it is usable.
    fn into_log(self, remainder: &RemainderFn<P>) -> Option<Log<P>> {
        let mut log = self.is_recovered.then_some(self.log)?;

        let stored = self.endpoint.with_queue(|queue| queue.stored_payloads());
        let remainders = stored.into_iter().filter_map(|(record, payload, resolved)| {
            Some((record, remainder(&payload, &|row| resolved.contains(row as u64))?))
        });

        log.save_remainders(remainders).unwrap_or_else(|error| self.endpoint.report_disk_error(&error));
        Some(log)
    }

    /// Does all work that is due, on a blocking thread that logs where the task does.
    async fn work(self, phase: Phase) -> Result<Self, JoinError> {
        let subscriber = dispatcher::get_default(Clone::clone);
        let endpoint = self.endpoint.clone();
        let round = Arc::new(CurrentRound::new());
        let mut work = spawn_blocking({
            let round = round.clone();
            move || dispatcher::with_default(&subscriber, || self.work_blocking(phase, &round))
        });

        while let Some(remaining) = round.time_until_slow() {
            if let Ok(spool) = timeout(remaining, &mut work).await {
                return spool;
            }
        }
        endpoint.update_queue(|queue| queue.set_disk_slow(true));
        let spool = work.await;
        endpoint.with_queue(|queue| queue.set_disk_slow(false));
        spool
    }

    fn work_blocking(mut self, phase: Phase, round: &CurrentRound) -> Self {
        if !self.is_recovered && self.may_write(phase) {
            self.recover().unwrap_or_else(|error| self.record_write_error(&error));
        }

        while self.is_recovered {
            let has_more = self.run_round(phase);

            // The task clears the mark of a slow disk, and notices a stop.
            let must_return = round.end() >= SLOW_DISK || !self.endpoint.is_open();
            if phase == Phase::Running && must_return {
                if has_more {
                    self.endpoint.spool.notify_one();
                }
                break;
            }

            if !has_more {
                let Some(until) = self.linger.deadline().filter(|_| phase == Phase::Running) else { break };
                block_until(self.woken(), self.next_deadline().map_or(until, |due| due.min(until)));
            }
            round.begin();
        }

        self.linger.end();
        self
    }

    /// Completes when the queue or the disk budget may have new work.
    fn woken(&self) -> impl Future<Output = ()> + Send + use<'_, P> {
        let (queue, budget) = (&self.endpoint.spool, &self.log.account.eviction_requested);
        async move {
            tokio::select! {
                biased;
                () = queue.notified() => {}
                () = budget.notified() => {}
            }
        }
    }

    fn recover(&mut self) -> io::Result<()> {
        let mut losses = Losses::default();
        self.log.recover(&mut losses)?;
        self.is_recovered = true;
        self.report_losses(&losses);

        if self.endpoint.with_queue(|queue| queue.is_coordinated()) {
            let index = self.log.index();
            self.endpoint.with_queue(|queue| queue.load_index(index));
            self.endpoint.hold_begun.notify_one();
        }
        if self.log.is_behind() {
            let at_most = self.log.unread_samples();
            log!(info, self.endpoint, at_most, unit = P::ROW_NAME, "replaying the backlog from disk");
        }

        self.update_usage();
        self.endpoint.update_queue(|queue| queue.finish_write(self.log.backlog(), Instant::now()));
        Ok(())
    }

    fn may_write(&self, phase: Phase) -> bool {
        phase == Phase::Final || self.retry_at.is_none_or(|at| at <= Instant::now())
    }

    /// Performs one round of the work that is due. Returns whether another round may have more to do.
    fn run_round(&mut self, phase: Phase) -> bool {
        let now = Instant::now();
        let may_write = self.may_write(phase);
        let is_read_retry = self.read_retry_at.take_if(|at| *at <= now).is_some();
        let is_retry = is_read_retry || may_write && self.retry_at.is_some();
        if is_retry {
            self.log.mark_dirty(); // tests the disk even if nothing is left to write
        }

        let is_forced = is_retry || phase == Phase::Final;
        let must_verify = is_forced || self.next_verify().is_some_and(|at| at <= now);
        let may_save = is_forced || self.saved_at + SAVE_INTERVAL <= now;

        let may_replay = phase == Phase::Running;
        self.log.acknowledge(&self.endpoint.with_queue(|queue| std::mem::take(&mut queue.acknowledged)));

        // A write that exceeds the disk limit would be dropped immediately.
        let max_bytes = (self.log.account.limit() / 2).min(WRITE_BYTES as u64) as usize;
        let writes = self.endpoint.with_queue(|queue| {
            if may_write { queue.begin_write(now, phase, max_bytes) } else { Vec::new() }
        });
        if may_write && writes.is_empty() {
            self.log.update_account(); // a failed write may have left a reservation for its retry
        }

        writes.iter().for_each(|write| self.read_gate.record_payload(write.payload.bytes()));
        let (parked, read_bytes) = self.select_reads(may_replay);
        let has_data = !writes.is_empty() || !parked.is_empty() || read_bytes > 0;
        let must_sync = may_save && self.must_sync(phase);
        let must_save = must_sync || may_save && self.log.is_unsaved();
        if !(has_data || must_verify || must_save || self.log.account.must_evict()) {
            self.update_usage();
            return false;
        }

        let mut losses = Losses::default();
        let written = self.write(&writes, must_verify, &mut losses);
        let records = written.as_ref().map_or(0..0, Clone::clone);
        let has_written = !records.is_empty();
        // Without an error, a write is postponed only if segments were deleted or truncated.
        let is_postponed = written.is_ok() && !has_written && !writes.is_empty();

        if has_written && writes.iter().any(|write| write.payload.awaits_write()) {
            self.linger.record_push(now);
        }

        let read = self.log.read(read_bytes, &mut losses);
        let reread = self.log.reread(&parked, &mut losses);
        let has_read = !read.is_empty() || !reread.is_empty();

        self.report_losses(&losses);
        self.update_queue(writes.into_iter().zip(records).collect(), read, reread);

        // Batches in memory are older than unread records, so they can only be written again if there are
        // none.
        let is_deleted = losses.damage.iter().any(|damage| damage.cause == DamageCause::Deleted);
        let must_rewrite = is_deleted && !self.log.is_behind();
        if must_rewrite {
            self.mark_missing_records_unwritten();
        }

        let mut saved = if may_save { self.log.save() } else { Ok(()) };
        // The writes of this round may be the first that need it.
        if must_sync || has_written && may_save && self.must_sync(phase) {
            saved = saved.and(self.log.sync());
        }
        self.saved_at = if may_save { Instant::now() } else { self.saved_at };
        self.update_usage();
        self.record_result(written.and(saved).map(|()| has_written || must_save));

        // A thread that lingers runs another round anyway, when the next write is due.
        let can_wait = phase == Phase::Running
            && self.linger.deadline().is_some()
            && !self.log.is_behind()
            && self.endpoint.with_queue(|queue| queue.acknowledged.is_empty());
        has_written && !can_wait || has_read || is_postponed || must_rewrite
    }

    /// Returns whether the log has writes that must survive a power loss.
    fn must_sync(&self, phase: Phase) -> bool {
        let policy = self.endpoint.config.buffer.disk.as_ref().map(|disk| disk.fsync);

        self.log.is_unsynced()
            && match policy.unwrap_or_default() {
                SyncPolicy::Never => false,
                SyncPolicy::Backlog => self.endpoint.with_queue(|queue| match phase {
                    Phase::Running => queue.is_behind(Instant::now()),
                    Phase::Final => queue.usage().rows > 0 || self.log.is_behind(),
                }),
                SyncPolicy::Always => true,
            }
    }

    /// Returns the parked payloads to read, and otherwise how many bytes of unread records.
    fn select_reads(&mut self, may_replay: bool) -> (Vec<Parked>, usize) {
        let may_read = may_replay && self.read_retry_at.is_none() && self.read_gate.try_pass();
        let first_record = self.log.first_record();
        let has_lost_segments = std::mem::replace(&mut self.first_record, first_record) != first_record;

        self.endpoint.with_queue(|queue| {
            // Reading them reports their loss now, and not at the end of their hold.
            let mut parked = if has_lost_segments { queue.parked_before(first_record) } else { Vec::new() };
            if may_read && parked.is_empty() {
                parked = queue.select_parked(self.log.reread_position());
            }

            let bytes = if may_read && parked.is_empty() { queue.read_capacity() } else { 0 };
            (parked, bytes)
        })
    }

    /// Frees the space that other logs need, and writes a prefix of `writes`. Returns its records.
    fn write(
        &mut self,
        writes: &[PendingWrite<P>],
        must_verify: bool,
        losses: &mut Losses,
    ) -> io::Result<Range<u64>> {
        let mut is_damaged = false;
        if must_verify || !writes.is_empty() {
            self.verified_at = Instant::now();
            is_damaged = self.log.verify(losses)?;
        }
        self.log.evict(losses)?;

        // After damage, older batches in memory may have to be written again first.
        if is_damaged || writes.is_empty() {
            return Ok(0..0);
        }
        let batches: Vec<_> = writes.iter().map(|write| (&write.payload, write.front.is_some())).collect();
        self.log.append_prefix(&batches, losses)
    }

    /// Passes the batches of a round to the queue, with their records.
    fn update_queue(
        &self,
        written: Vec<(PendingWrite<P>, u64)>,
        read: Vec<(u64, P)>,
        reread: Vec<(Parked, Option<P>)>,
    ) {
        let counters = &self.endpoint.counters;
        counters.spilled.inc_by(written.iter().map(|(write, _)| write.payload.rows() as u64).sum());
        counters.replayed.inc_by(read.iter().map(|(_, payload)| payload.rows() as u64).sum());

        let now = Instant::now();
        self.endpoint.update_queue(|queue| {
            queue.unpark(reread, now);
            queue.mark_written(written);
            queue.push_replayed(read, now);
            queue.finish_write(self.log.backlog(), now);

            // This is set under the lock, so that the rows never count both here and on disk.
            counters.disk_rows.set(self.log.unread_samples() as i64);
        });
    }

    /// Updates the health of the disk after a round, which has either failed or may have written something.
    fn record_result(&mut self, has_written: io::Result<bool>) {
        if let Some(error) = self.log.read_error.take() {
            self.read_retry_at = Some(Instant::now() + RETRY_DELAY);
            self.endpoint.report_disk_error(&error);
        }
        match has_written {
            Ok(true) => self.retry_at = None,
            Ok(false) => return,
            Err(error) => return self.record_write_error(&error),
        }

        // Small writes sometimes succeed on a full disk, so it has recovered only once all due ones are done.
        if self.read_retry_at.is_none() && self.endpoint.with_queue(|queue| queue.is_written(Instant::now()))
        {
            self.endpoint.report_disk_recovery();
            if !self.log.is_full() {
                self.endpoint.report_capacity_restored();
            }
        }
    }

    fn record_write_error(&mut self, error: &io::Error) {
        self.retry_at = Some(Instant::now() + RETRY_DELAY);
        self.endpoint.report_disk_error(error);
    }

    fn report_losses(&self, losses: &Losses) {
        let counters = &self.endpoint.counters;
        counters.corrupt_records.inc_by(losses.corrupt_records);
        counters.corrupt.inc_by(losses.corrupt_samples);
        counters.disk_full.inc_by(losses.dropped);
        counters.totals.add(Fate::Lost(LossCause::Corrupt), losses.corrupt_samples);
        counters.totals.add(Fate::Lost(LossCause::DiskFull), losses.dropped);

        losses.damage.iter().for_each(|damage| self.endpoint.report_damage(damage));
        if losses.dropped > 0 {
            self.endpoint.report_overflow(losses.dropped, Some(self.log.account.quota.limit()));
        }
    }

    /// Marks the batches in memory whose records are no longer on disk as unwritten.
    fn mark_missing_records_unwritten(&self) {
        self.endpoint.with_queue(|queue| queue.mark_unwritten(|record| !self.log.is_pending(record)));
    }

    /// Updates the gauges, and the figures from which the disk budget decides on backpressure.
    fn update_usage(&self) {
        let counters = &self.endpoint.counters;
        counters.disk_bytes.set(self.log.bytes() as i64);
        counters.disk_rows.set(self.log.unread_samples() as i64);
        counters.disk_max_bytes.set(i64::try_from(self.log.account.quota.limit()).unwrap_or(i64::MAX));

        let buffered = self.endpoint.with_queue(|queue| queue.usage().bytes);
        self.log.account.set_backlog(buffered as u64, self.log.is_behind());
    }

    /// Returns when the next round is due without a wake-up.
    fn next_deadline(&self) -> Option<Instant> {
        if !self.is_recovered {
            return self.retry_at;
        }

        let write = self.endpoint.with_queue(|queue| queue.next_write(Instant::now()));
        let write = write.map(|at| self.retry_at.map_or(at, |retry| at.max(retry)));
        let save = self.log.is_unsaved().then(|| self.saved_at + SAVE_INTERVAL);
        [write, save, self.retry_at, self.read_retry_at, self.next_verify()].into_iter().flatten().min()
    }

    fn next_verify(&self) -> Option<Instant> {
        self.log.has_segments().then(|| self.verified_at + VERIFY_INTERVAL)
    }
}
