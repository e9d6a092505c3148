//! A runtime with a virtual clock of its own, which runs only when the simulation advances it.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, UNIX_EPOCH};

use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinHandle;
use tokio::time::{Instant, advance, sleep_until};
use tracing::{Dispatch, dispatcher};
use wall_clock::VirtualOrigin;

use crate::virtual_time::Log;

/// The machines advance in turn by this much. It is also their clock skew and their round-trip time.
pub const STEP: Duration = Duration::from_millis(25);

pub struct Machine {
    runtime: Runtime,
    origin: VirtualOrigin,
    subscriber: Dispatch,
}

impl Machine {
    /// Starts a machine whose clock shows `now`, which is the time since the Unix epoch.
    pub fn start(now: Duration, log: &Log) -> Self {
        let subscriber = log.subscriber();
        let shared_origin = Arc::new(OnceLock::<VirtualOrigin>::new());
        let prepare_thread = {
            let (origin, subscriber) = (shared_origin.clone(), subscriber.clone());
            move || {
                origin.wait().install();
                std::mem::forget(dispatcher::set_default(&subscriber));
            }
        };

        // Unix sockets work in virtual time, because a write is readable as soon as it returns.
        let runtime = Builder::new_current_thread()
            .enable_all()
            .start_paused(true)
            .max_blocking_threads(1)
            .on_thread_start(prepare_thread)
            .build()
            .unwrap();

        let instant = runtime.block_on(async { Instant::now() });
        let origin = *shared_origin.get_or_init(|| VirtualOrigin { instant, time: UNIX_EPOCH + now });
        Self { runtime, origin, subscriber }
    }

    /// Runs a future that does not wait for another machine.
    pub fn block_on<T>(&self, future: impl Future<Output = T>) -> T {
        self.origin.install();
        dispatcher::with_default(&self.subscriber, || self.runtime.block_on(future))
    }

    pub fn spawn<T: Send + 'static>(&self, task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
        self.runtime.spawn(task)
    }

    /// Runs the step that ends at `end`. After skipped steps, all timers are overdue at once, as after SIGCONT.
    pub fn step(&self, end: Duration) {
        let end = self.origin.instant + (UNIX_EPOCH + end).duration_since(self.origin.time).unwrap();

        self.block_on(async {
            let skipped = end.duration_since(Instant::now()).saturating_sub(STEP);
            if !skipped.is_zero() {
                advance(skipped).await;
            }
            sleep_until(end).await;
        });
    }
}
