//! Writes to stderr through a bounded queue, so that a reader that stalls cannot block the process.
//!
//! A regular file has no reader to wait for and is written directly, which keeps the log complete after a
//! crash. A process without a stderr, such as a Windows service, uses [`redirect`].

use std::backtrace::{Backtrace, BacktraceStatus};
use std::collections::VecDeque;
use std::io::{self, Write};
use std::panic::PanicHookInfo;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use prometheus::{IntCounter, Registry};

use super::file::LogFile;

/// Capacity of the queue. Lines that do not fit are dropped.
const CAPACITY_BYTES: usize = 8 << 20;
/// How long a flush waits for stderr.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);
/// The size at which the file of [`redirect`] is rotated.
const MAX_FILE_BYTES: u64 = 16 << 20;

/// Set if a file replaces stderr.
static FILE: OnceLock<Mutex<LogFile>> = OnceLock::new();
/// Unset if stderr is written directly.
static QUEUE: OnceLock<Arc<Queue>> = OnceLock::new();

/// Appends all further output to a file instead of stderr. At 16 MiB, the file is renamed with the suffix
/// `.1`, which replaces the previous backup. Call this before the log is installed.
///
/// # Errors
/// The file cannot be opened, or the output is already redirected.
pub fn redirect(path: &Path) -> io::Result<()> {
    let file = LogFile::open(path, MAX_FILE_BYTES)?;
    FILE.set(Mutex::new(file)).map_err(|_| io::Error::other("the log is already redirected"))
}

#[cfg(unix)]
fn is_regular_file() -> bool {
    use rustix::fs::{FileType, fstat};

    fstat(io::stderr()).is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode).is_file())
}

/// File metadata does not distinguish a pipe from a regular file on Windows, so stderr is always queued.
#[cfg(windows)]
fn is_regular_file() -> bool {
    false
}

/// Starts the writer thread. If stderr is a regular file or the thread cannot start, writes stay direct.
pub(super) fn start() {
    let is_file = FILE.get().is_some() || is_regular_file();
    if !is_file && let Ok(queue) = Queue::start(io::stderr(), CAPACITY_BYTES) {
        let _ = QUEUE.set(queue); // the log is installed once
    }
}

/// Writes `line`, which includes its line break.
pub fn write(line: String) {
    // A failure cannot be reported anywhere.
    match (QUEUE.get(), FILE.get()) {
        (Some(queue), _) => queue.push(line),
        (None, Some(file)) => drop(file.lock().append(&line)),
        (None, None) => drop(io::stderr().write_all(line.as_bytes())),
    }
}

/// Waits until all queued lines are written, for at most [`FLUSH_TIMEOUT`].
pub fn flush() {
    if let Some(queue) = QUEUE.get() {
        queue.flush(FLUSH_TIMEOUT);
    }
}

/// Reports a panic through the queue or the file, because the default hook can block on stderr. Returns
/// `false` if stderr is written directly.
pub(super) fn report_panic(panic: &PanicHookInfo<'_>) -> bool {
    if QUEUE.get().is_none() && FILE.get().is_none() {
        return false;
    }
    let thread = std::thread::current();
    write(format!("thread '{}' {panic}\n", thread.name().unwrap_or("<unnamed>")));
    let backtrace = Backtrace::capture();
    if backtrace.status() == BacktraceStatus::Captured {
        write(format!("stack backtrace:\n{backtrace}"));
    }
    // The panic may end the process.
    flush();
    true
}

/// Registers the counter of dropped lines.
pub(super) fn register(registry: &Registry) -> Result<(), prometheus::Error> {
    let counter = QUEUE.get().map_or_else(dropped_counter, |queue| Ok(queue.dropped.clone()))?;
    registry.register(Box::new(counter))
}

fn dropped_counter() -> Result<IntCounter, prometheus::Error> {
    IntCounter::new(
        "collector_logging_stderr_dropped_lines_total",
        "Lines of the collector's own log that were dropped because stderr was blocked or closed.",
    )
}

struct Queue {
    capacity: usize,
    state: Mutex<State>,
    has_lines: Condvar,
    is_drained: Condvar,
    dropped: IntCounter,
}

#[derive(Default)]
struct State {
    lines: VecDeque<String>,
    /// The size of `lines` and of the line that is being written.
    bytes: usize,
    /// Lines dropped since the last warning.
    unreported: u64,
}

impl Queue {
    fn start(output: impl Write + Send + 'static, capacity: usize) -> io::Result<Arc<Self>> {
        let queue = Arc::new(Self {
            capacity,
            state: Mutex::default(),
            has_lines: Condvar::new(),
            is_drained: Condvar::new(),
            dropped: dropped_counter().map_err(io::Error::other)?,
        });
        let writer = queue.clone();
        std::thread::Builder::new().name("log".to_owned()).spawn(move || writer.run(output))?;
        Ok(queue)
    }

    fn push(&self, line: String) {
        let mut state = self.state.lock();
        // An empty queue accepts a line of any size.
        if state.bytes > 0 && state.bytes + line.len() > self.capacity {
            state.unreported += 1;
            self.dropped.inc();
            return;
        }
        state.bytes += line.len();
        state.lines.push_back(line);
        self.has_lines.notify_one();
    }

    /// Returns whether the queue was drained within `timeout`.
    fn flush(&self, timeout: Duration) -> bool {
        let deadline = Instant::now() + timeout;
        let mut state = self.state.lock();
        self.is_drained.wait_while_until(&mut state, |state| state.bytes > 0, deadline);
        state.bytes == 0
    }

    fn run(&self, mut output: impl Write) {
        loop {
            let line = self.pop();
            // One write per line, so that processes that share a pipe do not mix their lines.
            if output.write_all(line.as_bytes()).is_err() {
                self.dropped.inc();
            }
            let mut state = self.state.lock();
            if state.lines.is_empty() && state.unreported > 0 {
                let lines = std::mem::take(&mut state.unreported);
                // The warning goes through this queue.
                drop(state);
                tracing::warn!(lines, "log lines were dropped because stderr was blocked");
                state = self.state.lock();
            }
            state.bytes -= line.len();
            if state.bytes == 0 {
                self.is_drained.notify_all();
            }
        }
    }

    fn pop(&self) -> String {
        let mut state = self.state.lock();
        loop {
            if let Some(line) = state.lines.pop_front() {
                return line;
            }
            self.has_lines.wait(&mut state);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{SyncSender, sync_channel};

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(60);

    /// Blocks each write until the test receives it.
    struct Pipe(SyncSender<Vec<u8>>);

    impl Write for Pipe {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.send(bytes.to_vec()).map(|()| bytes.len()).map_err(io::Error::other)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn blocked_output_drops_lines_and_recovers() {
        let (pipe, written) = sync_channel(0);
        let queue = Queue::start(Pipe(pipe), 6).unwrap();
        (0..5).for_each(|number| queue.push(format!("{number}\n")));
        assert_eq!(queue.dropped.get(), 2);
        assert!(!queue.flush(Duration::from_millis(1)));
        assert_eq!(written.iter().take(3).collect::<Vec<_>>().concat(), b"0\n1\n2\n");
        assert!(queue.flush(TIMEOUT));
        queue.push("longer than the capacity\n".to_owned());
        assert_eq!(written.recv().unwrap(), b"longer than the capacity\n");
    }

    #[test]
    fn flush_waits_for_the_last_line() {
        let (pipe, written) = sync_channel(100);
        let queue = Queue::start(Pipe(pipe), 1000).unwrap();
        (0..100).for_each(|number| queue.push(format!("{number}\n")));
        assert!(queue.flush(TIMEOUT));
        assert_eq!(written.try_iter().count(), 100);
    }

    #[test]
    fn lines_for_a_closed_output_are_counted() {
        let queue = Queue::start(Pipe(sync_channel(0).0), 1000).unwrap();
        queue.push("a\n".to_owned());
        assert!(queue.flush(TIMEOUT));
        assert_eq!(queue.dropped.get(), 1);
    }
}
