//! Follows one log, and reconnects after failures without losing or duplicating lines.

use std::sync::Arc;
use std::time::Duration;

use component::ClassifiedError;
use model::Labels;
use model::flow::{Capacity, Downstream as _};
use pacing::{Backoff, Jitter};
use parking_lot::Mutex;
use tail::Ledger;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use super::cursor::{Cursor, DuplicateFilter, MarkedLine};
use super::ownership::ForwardPermit;
use super::watchdog::Watchdog;
use super::{Batch, FollowerContext, RemoteLog};

/// The interval between capacity checks under backpressure.
const BACKPRESSURE_RETRY: Duration = Duration::from_millis(50);
/// How long to wait for repeated lines, which normally arrive immediately.
const DUPLICATE_WAIT: Duration = Duration::from_secs(5);
/// How long a stream must stay open to clear an earlier error without delivering a line.
const RECOVERY_WAIT: Duration = Duration::from_secs(2);
/// Attempts to read the last lines of a log that is no longer wanted.
const DRAIN_ATTEMPTS: u32 = 4;
/// The initial and maximum retry backoff.
const MIN_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(30);

/// Follows one log.
pub(super) struct Follower<L> {
    pub log: L,
    /// The labels of the log's streams.
    pub streams: Vec<Labels>,
    pub shared: Arc<FollowerContext>,
    pub ledger: Arc<Ledger<Cursor>>,
    pub error: Arc<Mutex<ClassifiedError>>,
    /// Whether the log is no longer wanted.
    pub is_removed: watch::Receiver<bool>,
    /// See [`RemoteLog::revision`].
    pub revision: watch::Receiver<String>,
    /// In a cluster, the permission to forward lines.
    pub permit: Option<ForwardPermit>,
    /// The previous follower's task.
    pub previous_task: Option<JoinHandle<()>>,
    /// The lines inside which a response ended, at most one for each stream. They are forwarded as they are
    /// only if the server cannot deliver them again.
    pub unfinished: Vec<MarkedLine>,
}

/// Why reading stopped.
enum ReadEnd {
    /// The log has ended, at least for now.
    Finished,
    /// The connection broke, or lines were lost downstream.
    Retry(ClassifiedError),
    /// The log is no longer wanted.
    Removed,
}

impl<L: RemoteLog> Follower<L> {
    /// Runs until the log is gone or no longer wanted, then clears its error.
    pub async fn run(mut self) {
        if let Some(previous_task) = self.previous_task.take() {
            let _ = previous_task.await; // it was aborted
        }
        let mut cursor = self.ledger.end();
        self.follow(&mut cursor).await;

        if !self.unfinished.is_empty() && self.log.is_finished().await && self.wait_for_permit().await {
            let lines = std::mem::take(&mut self.unfinished);
            self.forward(lines, Batch::default(), &mut cursor);
        }
        self.clear_error();
    }

    fn clear_error(&self) {
        *self.error.lock() = ClassifiedError::default();
    }

    async fn follow(&mut self, cursor: &mut Cursor) {
        let mut backoff = Backoff::new(MIN_BACKOFF, MAX_BACKOFF, Jitter::Equal);
        let mut attempts_left = DRAIN_ATTEMPTS;
        let mut watchdog = Watchdog::default();
        let mut is_last_read = false;
        loop {
            self.log.set_revision(&self.revision.borrow_and_update());
            let end = match self.log.open(cursor).await {
                Ok(Some(mut open)) => {
                    let opened = Instant::now();
                    let end = self.read(&mut open, cursor, &mut watchdog).await;
                    self.log.close(open);
                    if opened.elapsed() > MAX_BACKOFF {
                        backoff.reset();
                    }
                    end
                }
                Ok(None) => return,
                Err(error) => ReadEnd::Retry(error),
            };
            match end {
                ReadEnd::Removed => return,
                ReadEnd::Finished if is_last_read => return,
                ReadEnd::Finished => {
                    self.clear_error();
                    let has_more = tokio::select! {
                        has_more = self.log.wait_for_more() => Some(has_more),
                        Ok(()) = self.revision.changed() => Some(true),
                        () = wait_for_removal(&mut self.is_removed) => None,
                        acknowledged = wait_for_loss(&self.ledger) => {
                            self.rewind(cursor, acknowledged);
                            Some(true)
                        }
                    };
                    // A container may have run once more before it stopped being a target.
                    is_last_read = has_more.is_none() && self.log.is_finished().await;
                    if !has_more.unwrap_or(is_last_read) {
                        return;
                    }
                }
                ReadEnd::Retry(error) => {
                    *self.error.lock() = error;
                    if *self.is_removed.borrow() {
                        attempts_left -= 1;
                        if attempts_left == 0 {
                            return;
                        }
                    }
                    tokio::select! {
                        () = sleep(backoff.next_delay()) => {}
                        Ok(()) = self.revision.changed() => backoff.reset(),
                        Ok(()) = self.is_removed.changed() => backoff.reset(),
                    }
                }
            }
            if let Some(acknowledged) = self.ledger.take_lost() {
                self.rewind(cursor, acknowledged);
            }
        }
    }

    /// Returns to the position before lines that were lost downstream.
    fn rewind(&mut self, cursor: &mut Cursor, acknowledged: Cursor) {
        *cursor = acknowledged;
        self.log.rewind();
    }

    async fn wait_for_capacity(&self) {
        while self.shared.outputs().capacity(()) != Capacity::Available
            || !memory::budget().admits_input()
            || self.ledger.is_paused()
        {
            sleep(BACKPRESSURE_RETRY).await;
        }
    }

    async fn read(&mut self, open: &mut L::Open, cursor: &mut Cursor, watchdog: &mut Watchdog) -> ReadEnd {
        watchdog.on_open(cursor);
        let mut duplicates = DuplicateFilter::new(cursor);
        let mut was_removed = false;
        let mut unfinished_since = None;
        let mut is_inside_line = false;
        loop {
            self.wait_for_capacity().await;
            let has_error =
                L::OPEN_REACHES_SERVER && !watchdog.is_failing() && !self.error.lock().message.is_empty();
            let read_timeout = match (duplicates.is_buffering(), has_error) {
                (true, _) => DUPLICATE_WAIT,
                (false, true) => RECOVERY_WAIT,
                (false, false) => watchdog.timeout(),
            };
            let read = tokio::select! {
                read = timeout(read_timeout, L::read(open)) => Some(read),
                () = wait_for_removal(&mut self.is_removed), if !was_removed => None,
            };
            let Some(read) = read else {
                was_removed = true;
                // Read the last lines of a terminated container even if it is no longer a target.
                if self.log.is_finished().await { continue } else { return ReadEnd::Removed }
            };
            let is_finished = matches!(read, Ok(Ok(None)));
            let (lines, batch) = match read {
                Err(_) if !duplicates.is_buffering() && !has_error => {
                    let Err(error) = watchdog.check(&mut self.log, L::newest_received_time(open)).await
                    else {
                        continue;
                    };
                    if watchdog.has_found_clock_step() {
                        cursor.search_from_start();
                    }
                    let labels = self.streams.first().map(Labels::to_string);
                    tracing::info!(labels, "reopening stalled log stream");
                    return ReadEnd::Retry(error);
                }
                Err(_) if !duplicates.is_buffering() => {
                    self.clear_error(); // the stream is healthy but idle
                    continue;
                }
                // The response was cut, so the buffered lines may be repeats. They are requested again.
                Ok(Ok(None)) if is_inside_line => return ReadEnd::Finished,
                Err(_) | Ok(Ok(None)) => {
                    (duplicates.finish(), Batch { unfinished_since, ..Batch::default() })
                }
                Ok(Ok(Some(mut batch))) => {
                    watchdog.on_lines(batch.lines.len());
                    unfinished_since = batch.unfinished_since;
                    is_inside_line = !batch.unfinished.is_empty();
                    self.forget_redelivered(&batch);
                    (duplicates.push(batch.take_marked_lines()), batch)
                }
                Ok(Err(error)) => return ReadEnd::Retry(error),
            };
            if !lines.is_empty() && !self.wait_for_permit().await {
                return ReadEnd::Removed;
            }
            self.clear_error();
            self.forward(lines, batch, cursor);
            if is_finished {
                return ReadEnd::Finished;
            }
            if let Some(acknowledged) = self.ledger.take_lost() {
                self.rewind(cursor, acknowledged);
                return ReadEnd::Retry("lines were lost downstream".into());
            }
        }
    }

    /// Waits until this node may forward lines. If it has lost the lease, another node resumes from the last
    /// durable position and this task is aborted.
    async fn wait_for_permit(&mut self) -> bool {
        while self.permit.as_ref().is_some_and(|permit| !permit.is_granted()) {
            if *self.is_removed.borrow() {
                // No other node will read a log that has ended and is no longer discovered.
                self.permit = None;
                return self.log.is_finished().await;
            }
            sleep(BACKPRESSURE_RETRY).await;
        }
        true
    }

    /// Drops the unfinished lines that the server has delivered again.
    fn forget_redelivered(&mut self, batch: &Batch) {
        let received = || batch.lines.iter().chain(batch.unfinished.iter().map(|(line, _)| line));
        self.unfinished
            .retain(|(held, _)| !received().any(|line| (line.stream, line.time) == (held.stream, held.time)));
    }

    /// Forwards `lines` with the streams and the position of `batch`, and keeps its unfinished lines.
    fn forward(&mut self, mut lines: Vec<MarkedLine>, mut batch: Batch, cursor: &mut Cursor) {
        // The server may have continued without an unfinished line, for example with a newer run.
        let is_passed = |(held, _): &mut MarkedLine| {
            let mut later = lines.iter().chain(&batch.unfinished);
            later.any(|(line, _)| line.stream == held.stream && line.time > held.time)
        };
        let passed: Vec<MarkedLine> = self.unfinished.extract_if(.., is_passed).collect();
        lines.splice(..0, passed);
        self.unfinished.append(&mut batch.unfinished);
        if lines.is_empty() && batch.token.is_none() {
            return;
        }

        // A part of a list may have no position of its own.
        if batch.streams.is_empty() || batch.token.is_some() {
            let advance = if L::IS_IN_CLOCK_ORDER { Cursor::advance_with_clock } else { Cursor::advance };
            lines.iter().for_each(|(_, mark)| advance(cursor, *mark));
            cursor.set_unfinished(batch.unfinished_since);
            cursor.token = batch.token.take().unwrap_or_default();
        }
        batch.lines = lines.into_iter().map(|(line, _)| line).collect();
        let receipt = self.ledger.receipt(cursor.clone());
        batch.send(&self.shared.outputs(), &self.streams, &receipt);
        self.shared.lines.inc_by(batch.lines.len() as u64);
        receipt.acknowledge();
    }
}

/// Waits until forwarded lines are lost downstream, and returns the position before them.
async fn wait_for_loss(ledger: &Ledger<Cursor>) -> Cursor {
    while !ledger.is_acknowledged() {
        sleep(MIN_BACKOFF).await;
        if let Some(acknowledged) = ledger.take_lost() {
            return acknowledged;
        }
    }
    std::future::pending().await
}

/// Waits until the log is no longer wanted.
async fn wait_for_removal(is_removed: &mut watch::Receiver<bool>) {
    // A dropped sender also means that the log is no longer wanted.
    let _ = is_removed.wait_for(|removed| *removed).await;
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use arc_swap::ArcSwap;
    use component::{Fanout, Services, Setup};
    use model::Receipt;
    use model::flow::{Consume, Visitor};
    use model::logs::{Lines, Logs};
    use prometheus::IntCounter;
    use tokio::sync::mpsc;

    use super::super::Line;
    use super::*;
    use crate::LogsReceiver;

    /// An endless log with the lines 0, 1, 2 and so on, one per second.
    #[derive(Clone)]
    struct CountingLog;

    impl RemoteLog for CountingLog {
        type Open = i64;

        async fn open(&mut self, from: &Cursor) -> Result<Option<i64>, ClassifiedError> {
            Ok(Some(from.since()))
        }

        async fn read(next: &mut i64) -> Result<Option<Batch>, ClassifiedError> {
            sleep(Duration::from_secs(1)).await;
            *next += 1;
            Ok(Some(vec![line(*next - 1)].into()))
        }
    }

    fn line(number: i64) -> Line {
        Line { time: number * 1_000_000_000, text: number.to_string(), stream: 0 }
    }

    /// The cursor after the lines up to and including `last_line`.
    fn cursor_after(last_line: i64) -> Cursor {
        let mut cursor = Cursor::default();
        (0..=last_line).for_each(|number| cursor.advance(&line(number)));
        cursor
    }

    /// Passes each line and its receipt to the test.
    struct Queue(mpsc::UnboundedSender<(String, Receipt)>, Arc<Mutex<Capacity>>);

    impl Consume<Logs> for Queue {
        fn consume(&self, lines: Lines<'_>) {
            for entry in lines.entries {
                self.0.send((entry.line.to_owned(), lines.receipt.clone())).unwrap();
            }
        }

        fn walk(&self, (): (), visitor: &mut dyn Visitor) {
            visitor.gate(&*self.1.lock());
        }
    }

    struct Fixture {
        lines: mpsc::UnboundedReceiver<(String, Receipt)>,
        capacity: Arc<Mutex<Capacity>>,
        ledger: Arc<Ledger<Cursor>>,
        _is_removed: watch::Sender<bool>,
    }

    impl Fixture {
        fn start() -> Self {
            let (sender, lines) = mpsc::unbounded_channel();
            let (receiver, capacity) = (LogsReceiver::new("to"), Arc::new(Mutex::new(Capacity::Available)));
            receiver.fill(Queue(sender, capacity.clone()));
            let setup = Setup::detached("x", Path::new("/nowhere"), Services::default());
            let next = ArcSwap::from_pointee(Fanout::new(vec![receiver], &setup).unwrap());
            let (ledger, (remove, is_removed)) =
                (Arc::new(Ledger::new(Cursor::default())), watch::channel(false));
            let follower = Follower {
                log: CountingLog,
                streams: vec![Labels::empty()],
                shared: Arc::new(FollowerContext {
                    outputs: next,
                    lines: IntCounter::new("a", "a").unwrap(),
                }),
                ledger: ledger.clone(),
                error: Arc::default(),
                is_removed,
                permit: None,
                revision: watch::channel(String::new()).1,
                previous_task: None,
                unfinished: Vec::new(),
            };
            tokio::spawn(follower.run());
            Self { lines, capacity, ledger, _is_removed: remove }
        }

        async fn expect(&mut self, line: &str) -> Receipt {
            let (text, receipt) = self.lines.recv().await.unwrap();
            assert_eq!(text, line);
            receipt
        }

        /// How many lines arrive in a minute of virtual time.
        async fn lines_in_a_minute(&mut self) -> usize {
            sleep(Duration::from_secs(60)).await;
            std::iter::from_fn(|| self.lines.try_recv().ok())
                .map(|(_, receipt)| receipt.acknowledge())
                .count()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn position_covers_only_acked_lines_and_lost_ones_are_reread() {
        let mut fixture = Fixture::start();
        fixture.expect("0").await.acknowledge();
        fixture.expect("1").await.acknowledge();
        let pending = fixture.expect("2").await;
        fixture.expect("3").await.acknowledge();
        assert_eq!(fixture.ledger.acknowledged(), cursor_after(1));
        drop(pending);
        fixture.expect("4").await.acknowledge();
        fixture.expect("2").await.acknowledge();
        assert_eq!(fixture.ledger.acknowledged(), cursor_after(2));
    }

    #[tokio::test(start_paused = true)]
    async fn reading_stops_under_backpressure_or_stage_pause() {
        let mut fixture = Fixture::start();
        let first = fixture.expect("0").await;
        // The read that is in progress completes.
        *fixture.capacity.lock() = Capacity::Full;
        assert_eq!(fixture.lines_in_a_minute().await, 1);
        let pauses: Vec<_> = first.pause_sources().collect();
        *fixture.capacity.lock() = Capacity::Available;
        assert_eq!(fixture.lines_in_a_minute().await, 0);
        drop(pauses);
        fixture.expect("2").await.acknowledge();
    }
}
