//! Runs a queue and its spool in virtual time. The harness takes the place of the shards and the receiver.

use std::collections::BTreeSet;
use std::fmt::{Debug, Write as _};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};
use tracing::field::Field;
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::DefaultGuard;
use tracing::{Dispatch, Event, Metadata, Subscriber};

use super::faults::FaultyDisk;
use crate::budget::Quota;
use crate::config::{BufferConfig, Config, QueueConfig, WhenFull};
use crate::counters::Counters;
use crate::endpoint::Endpoint;
use crate::queue::Limits;
use crate::spool::Log;
use crate::spooler::Spool;
use crate::testing::{OVERHEAD, Rows};

/// The rows of each payload.
pub const ROWS: u64 = 10;
/// The payloads that stay in memory. Later ones are only on disk.
pub const FRONT_PAYLOADS: u64 = 4;

/// The log lines of the current thread.
pub struct CapturedLogs {
    lines: Lines,
    _default: DefaultGuard,
    /// With a single dispatcher, `tracing` lets other test threads disable a call site for this one.
    _second: Dispatch,
}

#[derive(Clone, Default)]
struct Lines(Arc<Mutex<Vec<String>>>);

impl CapturedLogs {
    pub fn capture() -> Self {
        let (lines, second) = (Lines::default(), Dispatch::new(Lines::default()));
        Self { _default: tracing::subscriber::set_default(lines.clone()), lines, _second: second }
    }

    pub fn containing(&self, text: &str) -> Vec<String> {
        self.lines.0.lock().iter().filter(|line| line.contains(text)).cloned().collect()
    }
}

impl Subscriber for Lines {
    fn event(&self, event: &Event<'_>) {
        let mut line = String::new();
        event.record(&mut |field: &Field, value: &dyn Debug| write!(line, "{field}={value:?} ").unwrap());
        self.0.lock().push(line);
    }

    fn enabled(&self, _: &Metadata<'_>) -> bool {
        true
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

/// One run of an endpoint, from its start to a shutdown or crash.
pub struct Process {
    pub endpoint: Arc<Endpoint<Rows>>,
    finish: oneshot::Sender<()>,
    spool: JoinHandle<Option<Log<Rows>>>,
}

/// The rows that a process did not deliver.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct UndeliveredRows {
    /// Counted as corrupt or deleted.
    pub damaged: u64,
    /// Counted as dropped from a full queue.
    pub evicted: u64,
    /// Only in memory at the end. A shutdown reports these as lost.
    pub unwritten: u64,
    pub on_disk: u64,
}

impl Process {
    /// Opens the log. The spool recovers it when the caller next yields.
    pub fn start(disk: &FaultyDisk, quota: &Arc<Quota>) -> Self {
        let log = Log::open_shared(&disk.queue(), quota).unwrap();
        let config = Config {
            name: "test".into(),
            url: "http://localhost".into(),
            queue: QueueConfig { max_samples_per_send: 100, ..QueueConfig::default() },
            buffer: BufferConfig::default(),
            when_full: WhenFull::Reject,
        };
        let front = FRONT_PAYLOADS as usize * (OVERHEAD + 8 * ROWS as usize);
        let limits = Limits {
            front,
            front_while_failing: front,
            total: 1 << 20,
            deadline: Duration::from_secs(5),
            spill_after: Duration::from_millis(500),
            disk: true,
            order: config.queue.order,
        };
        let endpoint = Arc::new(Endpoint::new(config, limits, Counters::unregistered(), Some(&log)));
        let (finish, finished) = oneshot::channel();
        let spool = tokio::spawn(
            Spool::new(log, endpoint.clone(), crate::read_gate::ReadGate::new(memory::budget()))
                .run(finished, Arc::new(|_, _| None)),
        );
        Self { endpoint, finish, spool }
    }

    /// Enqueues one payload for each of `times`.
    pub fn enqueue(&self, times: impl IntoIterator<Item = i64>) {
        for time in times {
            assert!(self.endpoint.enqueue(Rows { source: 1, time, rows: ROWS as usize }));
        }
    }

    /// Delivers the next payload, if one is in memory.
    pub fn deliver(&self) -> Option<i64> {
        let (payload, _) = self.endpoint.with_queue(|queue| queue.peek(0, 0))?;
        self.endpoint.update_queue(|queue| queue.complete(0, 1, 0, Instant::now()));
        Some(payload.time)
    }

    /// Delivers until the queue is empty.
    pub async fn drain(&self) -> BTreeSet<i64> {
        let mut delivered = BTreeSet::new();
        for _ in 0..1000 {
            delivered.extend(std::iter::from_fn(|| self.deliver()));
            if self.endpoint.with_queue(|queue| queue.is_empty()) {
                return delivered;
            }
            sleep(Duration::from_millis(100)).await;
        }
        panic!("the queue did not drain");
    }

    /// Ends the spool as a shutdown does. If all file operations fail, the effect is that of a crash.
    pub async fn stop(self) -> UndeliveredRows {
        self.finish.send(()).unwrap();
        let log = self.spool.await.unwrap();
        let (rows, unwritten) = self.endpoint.with_queue(|queue| {
            (queue.usage().rows, queue.unwritten().iter().map(|rows| rows.rows).sum::<usize>())
        });
        UndeliveredRows {
            damaged: self.endpoint.counters.corrupt.get(),
            evicted: self.endpoint.counters.disk_full.get(),
            unwritten: unwritten as u64,
            on_disk: log.as_ref().map_or(0, Log::unread_samples) + (rows - unwritten) as u64,
        }
    }
}
