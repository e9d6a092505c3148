//! Retries timing-sensitive tests on busy machines. A process that waits a third of a second for a CPU misses
//! one-second deadlines. A failed test is retried only if the kernel reports such a wait.

use std::collections::{HashMap, HashSet};
use std::panic::{AssertUnwindSafe, resume_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use loadtest::stats::ProcessStats;

/// The CPU wait within one [`LOOK`] that can violate a guarantee at an interval of one second or less.
const ENOUGH: Duration = Duration::from_millis(300);
const LOOK: Duration = Duration::from_millis(500);
const ATTEMPTS: u32 = 3;

/// Runs a test body and retries it if it fails while one of its processes was starved of CPU. Other failures
/// are reported immediately.
pub async fn calmly(body: impl AsyncFn()) {
    for attempt in 1.. {
        let watch = Watch::start();
        let Err(panic) = AssertUnwindSafe(body()).catch_unwind().await else { return };
        let waited = watch.longest();
        if attempt == ATTEMPTS || waited < ENOUGH {
            resume_unwind(panic);
        }
        println!("a process of this test waited {waited:?} for a CPU within {LOOK:?}; retrying the test");
    }
}

/// Monitors this process and its descendants until it is dropped.
struct Watch {
    longest_ms: Arc<AtomicU64>,
    ended: Arc<AtomicBool>,
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.ended.store(true, Ordering::Relaxed);
    }
}

impl Watch {
    fn start() -> Self {
        let watch = Self { longest_ms: Arc::default(), ended: Arc::default() };
        let (longest, ended) = (watch.longest_ms.clone(), watch.ended.clone());
        // Use a dedicated thread, which is subject to the same scheduling delays as the others.
        std::thread::spawn(move || {
            let mut waited = waiting_times();
            let mut looked = Instant::now();
            while !ended.load(Ordering::Relaxed) {
                std::thread::sleep(LOOK);
                let now = waiting_times();
                let late = looked.elapsed().saturating_sub(LOOK);
                let since_then =
                    |(pid, time): (&u32, &Duration)| Some(time.saturating_sub(*waited.get(pid)?));
                let most = now.iter().filter_map(since_then).max().unwrap_or_default().max(late);
                longest.fetch_max(most.as_millis() as u64, Ordering::Relaxed);
                (waited, looked) = (now, Instant::now());
            }
        });
        watch
    }

    fn longest(&self) -> Duration {
        Duration::from_millis(self.longest_ms.load(Ordering::Relaxed))
    }
}

/// How long this process and its descendants have waited for a processor.
fn waiting_times() -> HashMap<u32, Duration> {
    let mut family = HashSet::new();
    add_descendants(std::process::id(), &mut family);
    let waited = |pid| Some((pid, Duration::from_secs_f64(ProcessStats::read(pid).ok()?.cpu_wait_seconds)));
    family.into_iter().filter_map(waited).collect()
}

fn add_descendants(pid: u32, family: &mut HashSet<u32>) {
    if !family.insert(pid) {
        return;
    }
    for thread in std::fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten() {
        let children = std::fs::read_to_string(thread.path().join("children")).unwrap_or_default();
        children
            .split_ascii_whitespace()
            .filter_map(|child| child.parse().ok())
            .for_each(|child| add_descendants(child, family));
    }
}
