//! Follows one log, and reconnects after failures without losing or duplicating lines.

use std::sync::Arc;
use std::time::Duration;

use model::Labels;
use model::flow::{Downstream as _, Room};
use parking_lot::Mutex;
use tail::Ledger;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use super::cursor::{Cursor, Skipping};
use super::share::Consent;
use super::watchdog::Watchdog;
use super::{Batch, Log, Shared};

/// The interval between capacity checks under backpressure.
const FULL: Duration = Duration::from_millis(50);
/// How long to wait for repeated lines, which normally arrive immediately.
const QUIET: Duration = Duration::from_secs(2);
/// Attempts to read the last lines of a log that is no longer wanted.
const FAREWELL: u32 = 4;
/// The initial and maximum retry backoff.
const PAUSES: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(30));

/// Follows one log.
pub(super) struct Follower<L> {
    pub log: L,
    /// The labels of the log's streams.
    pub streams: Vec<Labels>,
    pub shared: Arc<Shared>,
    pub ledger: Arc<Ledger<Cursor>>,
    pub error: Arc<Mutex<String>>,
    /// Whether the log is no longer wanted. Every update, even to the same value, ends a retry backoff.
    pub is_left: watch::Receiver<bool>,
    /// In a cluster, the permission to forward lines.
    pub consent: Option<Consent>,
    /// The previous follower's task.
    pub last: Option<JoinHandle<()>>,
}

/// Why reading stopped.
enum End {
    /// The log has ended, at least for now.
    Over,
    /// The connection broke, or lines were lost downstream.
    Again(String),
    /// The log is no longer wanted.
    Left,
}

impl<L: Log> Follower<L> {
    /// Runs until the log is gone or no longer wanted, then clears its error.
    pub async fn run(mut self) {
        self.follow().await;
        self.error.lock().clear();
    }

    async fn follow(&mut self) {
        if let Some(last) = self.last.take() {
            let _ = last.await; // it was aborted
        }
        let mut cursor = self.ledger.end();
        let (mut pause, mut farewell) = (PAUSES.0, FAREWELL);
        let mut watchdog = Watchdog::default();
        loop {
            let end = match self.log.open(&cursor).await {
                Ok(Some(open)) => {
                    let opened = Instant::now();
                    let end = self.read(open, &mut cursor, &mut watchdog).await;
                    if opened.elapsed() > PAUSES.1 {
                        pause = PAUSES.0;
                    }
                    end
                }
                Ok(None) => return,
                Err(error) => End::Again(error),
            };
            match end {
                End::Left => return,
                End::Over => {
                    self.error.lock().clear();
                    let goes_on = tokio::select! {
                        goes_on = self.log.goes_on() => goes_on,
                        () = left(&mut self.is_left) => false,
                    };
                    if !goes_on {
                        return;
                    }
                }
                End::Again(error) => {
                    *self.error.lock() = error;
                    if *self.is_left.borrow() {
                        farewell -= 1;
                        if farewell == 0 {
                            return;
                        }
                    }
                    pause = tokio::select! {
                        () = sleep(pause) => (pause * 2).min(PAUSES.1),
                        Ok(()) = self.is_left.changed() => PAUSES.0,
                    };
                }
            }
            cursor = self.ledger.take_lost().unwrap_or(cursor);
        }
    }

    async fn read(&mut self, mut open: L::Open, cursor: &mut Cursor, watchdog: &mut Watchdog) -> End {
        watchdog.opened(cursor);
        let mut skipping = Skipping::new(cursor);
        let mut has_left = false;
        loop {
            while self.shared.next().room(()) != Room::Free || self.ledger.is_paused() {
                sleep(FULL).await;
            }
            let has_error = !watchdog.is_failing() && !self.error.lock().is_empty();
            let patience = if skipping.is_open() || has_error { QUIET } else { watchdog.timeout() };
            let read = tokio::select! {
                read = timeout(patience, L::read(&mut open)) => Some(read),
                () = left(&mut self.is_left), if !has_left => None,
            };
            let Some(read) = read else {
                has_left = true;
                // Read the last lines of a terminated container even if it is no longer a target.
                if self.log.is_over().await { continue } else { return End::Left }
            };
            let (batch, is_over) = match read {
                Err(_) if !skipping.is_open() && !has_error => {
                    let Err(error) = watchdog.check(&mut self.log, L::received(&open)).await else {
                        continue;
                    };
                    let labels = self.streams.first().map(Labels::to_string);
                    tracing::info!(labels, "reopening stalled log stream");
                    return End::Again(error);
                }
                Err(_) if !skipping.is_open() => {
                    self.error.lock().clear(); // the stream is healthy but idle
                    continue;
                }
                Err(_) => (skipping.give_up().into(), false),
                Ok(Ok(Some(batch))) => {
                    watchdog.received(batch.lines.len());
                    (Batch { lines: skipping.take(batch.lines), ..batch }, false)
                }
                Ok(Ok(None)) => (skipping.give_up().into(), true),
                Ok(Err(error)) => return End::Again(error),
            };
            if !batch.lines.is_empty() && !self.may_hand_on().await {
                return End::Left;
            }
            self.error.lock().clear();
            self.hand_on(&batch, cursor);
            if is_over {
                return End::Over;
            }
            if let Some(safe) = self.ledger.take_lost() {
                *cursor = safe;
                return End::Again("lines were lost downstream".to_owned());
            }
        }
    }

    /// Waits until this node may forward lines. If it has lost the lease, another node resumes from the last
    /// durable position and this task is aborted.
    async fn may_hand_on(&mut self) -> bool {
        while self.consent.as_ref().is_some_and(|consent| !consent.is_given()) {
            if *self.is_left.borrow() {
                // No other node will read a log that has ended and is no longer discovered.
                self.consent = None;
                return self.log.is_over().await;
            }
            sleep(FULL).await;
        }
        true
    }

    fn hand_on(&self, batch: &Batch, cursor: &mut Cursor) {
        if batch.lines.is_empty() && batch.mark.is_none() {
            return;
        }
        // The position in a paginated list is known only after the last page.
        if batch.streams.is_empty() || batch.mark.is_some() {
            batch.lines.iter().for_each(|line| cursor.add(line));
            cursor.mark = batch.mark.clone().unwrap_or_default();
        }
        let receipt = self.ledger.receipt(cursor.clone());
        batch.send(&self.shared.next(), &self.streams, &receipt);
        self.shared.lines.inc_by(batch.lines.len() as u64);
        receipt.settle();
    }
}

/// Waits until the log is no longer wanted.
async fn left(is_left: &mut watch::Receiver<bool>) {
    // A dropped sender also means that the log is no longer wanted.
    let _ = is_left.wait_for(|left| *left).await;
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use arc_swap::ArcSwap;
    use component::{Fanout, Services, Setup};
    use model::Receipt;
    use model::flow::{Consume, NoQueue, QueueControl};
    use model::logs::{Lines, Logs};
    use prometheus::IntCounter;
    use tokio::sync::mpsc;

    use super::super::Line;
    use super::*;
    use crate::LogsReceiver;

    /// An endless log with the lines 0, 1, 2 and so on, one per second.
    #[derive(Clone)]
    struct Numbers;

    impl Log for Numbers {
        type Open = i64;

        async fn open(&mut self, from: &Cursor) -> Result<Option<i64>, String> {
            Ok(Some(from.since()))
        }

        async fn read(next: &mut i64) -> Result<Option<Batch>, String> {
            sleep(Duration::from_secs(1)).await;
            *next += 1;
            Ok(Some(vec![line(*next - 1)].into()))
        }
    }

    fn line(number: i64) -> Line {
        Line { time: number * 1_000_000_000, text: number.to_string(), stream: 0 }
    }

    /// The cursor after the lines up to and including `last`.
    fn after(last: i64) -> Cursor {
        let mut cursor = Cursor::default();
        (0..=last).for_each(|number| cursor.add(&line(number)));
        cursor
    }

    /// Passes each line and its receipt to the test.
    struct Queue(mpsc::UnboundedSender<(String, Receipt)>, Arc<Mutex<Room>>);

    impl Consume<Logs> for Queue {
        fn consume(&self, lines: Lines<'_>) {
            for entry in lines.entries {
                self.0.send((entry.line.to_owned(), lines.receipt.clone())).unwrap();
            }
        }

        fn queues(&self, (): (), visit: &mut dyn FnMut(&dyn QueueControl)) {
            visit(&NoQueue(*self.1.lock()));
        }
    }

    struct Fixture {
        lines: mpsc::UnboundedReceiver<(String, Receipt)>,
        room: Arc<Mutex<Room>>,
        ledger: Arc<Ledger<Cursor>>,
        _is_left: watch::Sender<bool>,
    }

    impl Fixture {
        fn start() -> Self {
            let (sender, lines) = mpsc::unbounded_channel();
            let (to, room) = (LogsReceiver::new("to"), Arc::new(Mutex::new(Room::Free)));
            to.fill(Queue(sender, room.clone()));
            let setup = Setup::detached("x", Path::new("/nowhere"), Services::default());
            let next = ArcSwap::from_pointee(Fanout::new(vec![to], &setup).unwrap());
            let (ledger, (leave, is_left)) =
                (Arc::new(Ledger::new(Cursor::default())), watch::channel(false));
            let follower = Follower {
                log: Numbers,
                streams: vec![Labels::empty()],
                shared: Arc::new(Shared { next, lines: IntCounter::new("a", "a").unwrap() }),
                ledger: ledger.clone(),
                error: Arc::default(),
                is_left,
                consent: None,
                last: None,
            };
            tokio::spawn(follower.run());
            Self { lines, room, ledger, _is_left: leave }
        }

        async fn expect(&mut self, line: &str) -> Receipt {
            let (text, receipt) = self.lines.recv().await.unwrap();
            assert_eq!(text, line);
            receipt
        }

        /// How many lines arrive in a minute of virtual time.
        async fn lines_in_a_minute(&mut self) -> usize {
            sleep(Duration::from_secs(60)).await;
            std::iter::from_fn(|| self.lines.try_recv().ok()).map(|(_, receipt)| receipt.settle()).count()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn position_covers_only_acked_lines_and_lost_ones_are_reread() {
        let mut fixture = Fixture::start();
        fixture.expect("0").await.settle();
        fixture.expect("1").await.settle();
        let pending = fixture.expect("2").await;
        fixture.expect("3").await.settle();
        assert_eq!(fixture.ledger.safe(), after(1));
        drop(pending);
        fixture.expect("4").await.settle();
        fixture.expect("2").await.settle();
        assert_eq!(fixture.ledger.safe(), after(2));
    }

    #[tokio::test(start_paused = true)]
    async fn reading_stops_under_backpressure_or_stage_pause() {
        let mut fixture = Fixture::start();
        let first = fixture.expect("0").await;
        // The read that is in progress completes.
        *fixture.room.lock() = Room::Full;
        assert_eq!(fixture.lines_in_a_minute().await, 1);
        let pauses: Vec<_> = first.pause_sources().collect();
        *fixture.room.lock() = Room::Free;
        assert_eq!(fixture.lines_in_a_minute().await, 0);
        drop(pauses);
        fixture.expect("2").await.settle();
    }
}
