//! The runtime of a simulation, whose clock advances only while all tasks wait, and the log of its nodes.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, UNIX_EPOCH};
use std::{fmt, io};

use parking_lot::Mutex;
use tokio::runtime::Builder;
use tokio::time::Instant;
use tracing::{Dispatch, Level, dispatcher};
use tracing_subscriber::fmt::format::Writer;
use wall_clock::VirtualOrigin;

/// Midnight on 1 January 2100. Code that reads the system's clock by mistake is off by decades.
pub const EPOCH: Duration = Duration::from_secs(4_102_444_800);

/// Runs a simulation whose wall clock starts at `time_of_day`.
pub fn run<T>(time_of_day: Duration, simulation: impl AsyncFnOnce(&Log) -> T) -> T {
    let log = Log::default();
    let subscriber = log.subscriber();
    let _subscription = dispatcher::set_default(&subscriber);

    let origin = Arc::new(OnceLock::<VirtualOrigin>::new());
    let prepare_thread = {
        let origin = origin.clone();
        move || {
            origin.wait().install();
            std::mem::forget(dispatcher::set_default(&subscriber));
        }
    };

    // The clock stands still during blocking work. With one thread, that work also keeps its order. Without
    // an I/O driver, any use of a socket panics.
    let runtime = Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .max_blocking_threads(1)
        .on_thread_start(prepare_thread)
        .build()
        .unwrap();

    runtime.block_on(async {
        let time = UNIX_EPOCH + EPOCH + time_of_day;
        origin.get_or_init(|| VirtualOrigin { instant: Instant::now(), time }).install();

        Box::pin(simulation(&log)).await
    })
}

/// Returns the virtual time in Unix milliseconds.
pub fn now_ms() -> i64 {
    loadtest::clock::millis(wall_clock::since(UNIX_EPOCH))
}

/// What all nodes have logged. Each line starts with the time of day, as in the driver's trace.
#[derive(Clone, Default)]
pub struct Log(Arc<Mutex<Vec<u8>>>);

impl Log {
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.0.lock()).into_owned()
    }

    pub fn subscriber(&self) -> Dispatch {
        let level = std::env::var("SIMULATION_LOG").map_or(Level::INFO, |level| {
            level.parse().expect("SIMULATION_LOG must be a level such as debug")
        });
        let timer: fn(&mut Writer<'_>) -> fmt::Result = write_time_of_day;
        let log = self.clone();

        let builder = tracing_subscriber::fmt().with_max_level(level).with_target(false).with_timer(timer);
        Dispatch::new(builder.with_writer(move || log.clone()).finish())
    }
}

impl io::Write for Log {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn write_time_of_day(out: &mut Writer<'_>) -> fmt::Result {
    let ms = now_ms();
    let seconds = ms / 1_000;

    write!(out, "{:02}:{:02}:{:02}.{:03}", seconds / 3_600 % 24, seconds / 60 % 60, seconds % 60, ms % 1_000)
}
