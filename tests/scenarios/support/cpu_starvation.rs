//! Retries timing-sensitive tests on busy machines. A process that waits a third of a second for a CPU misses
//! one-second deadlines. A failed test is retried only if the kernel reports such a wait.

use std::collections::{HashMap, HashSet};
use std::panic::{AssertUnwindSafe, resume_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use loadtest::stats::ProcessStats;

/// The CPU wait within one [`SAMPLE_INTERVAL`] that can violate a guarantee at an interval of one second or
/// less.
const STARVATION_THRESHOLD: Duration = Duration::from_millis(300);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);
const ATTEMPTS: u32 = 3;

/// Runs a test body and retries it if it fails while one of its processes was starved of CPU. Other failures
/// are reported immediately.
pub async fn retry_if_starved(body: impl AsyncFn()) {
    for attempt in 1.. {
        let monitor = CpuWaitMonitor::start();
        let Err(panic) = AssertUnwindSafe(body()).catch_unwind().await else { return };
        let waited = monitor.longest();
        if attempt == ATTEMPTS || waited < STARVATION_THRESHOLD {
            resume_unwind(panic);
        }
        println!(
            "a process of this test waited {waited:?} for a CPU within {SAMPLE_INTERVAL:?}; retrying the test"
        );
    }
}

/// Monitors this process and its descendants until it is dropped.
struct CpuWaitMonitor {
    longest_ms: Arc<AtomicU64>,
    stopped: Arc<AtomicBool>,
}

impl Drop for CpuWaitMonitor {
    fn drop(&mut self) {
        self.stopped.store(true, Ordering::Relaxed);
    }
}

impl CpuWaitMonitor {
    fn start() -> Self {
        let monitor = Self { longest_ms: Arc::default(), stopped: Arc::default() };
        let (longest, stopped) = (monitor.longest_ms.clone(), monitor.stopped.clone());
        // Use a dedicated thread, which is subject to the same scheduling delays as the others.
        std::thread::spawn(move || {
            let mut waited = cpu_wait_times();
            let mut sampled_at = Instant::now();
            while !stopped.load(Ordering::Relaxed) {
                std::thread::sleep(SAMPLE_INTERVAL);
                let now = cpu_wait_times();
                let oversleep = sampled_at.elapsed().saturating_sub(SAMPLE_INTERVAL);
                let wait_delta =
                    |(pid, time): (&u32, &Duration)| Some(time.saturating_sub(*waited.get(pid)?));
                let max_wait = now.iter().filter_map(wait_delta).max().unwrap_or_default().max(oversleep);
                longest.fetch_max(max_wait.as_millis() as u64, Ordering::Relaxed);
                (waited, sampled_at) = (now, Instant::now());
            }
        });
        monitor
    }

    fn longest(&self) -> Duration {
        Duration::from_millis(self.longest_ms.load(Ordering::Relaxed))
    }
}

/// How long this process and its descendants have waited for a processor.
fn cpu_wait_times() -> HashMap<u32, Duration> {
    let mut pids = HashSet::new();
    add_descendants(std::process::id(), &mut pids);
    let waited = |pid| Some((pid, Duration::from_secs_f64(ProcessStats::read(pid).ok()?.cpu_wait_seconds)));
    pids.into_iter().filter_map(waited).collect()
}

fn add_descendants(pid: u32, pids: &mut HashSet<u32>) {
    if !pids.insert(pid) {
        return;
    }
    for thread in std::fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten() {
        let children = std::fs::read_to_string(thread.path().join("children")).unwrap_or_default();
        children
            .split_ascii_whitespace()
            .filter_map(|child| child.parse().ok())
            .for_each(|child| add_descendants(child, pids));
    }
}
