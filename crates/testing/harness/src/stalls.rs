//! Measures how long this process and its descendants wait for a CPU.

use std::collections::{HashMap, HashSet};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use loadtest::stats::thread_waits;

/// The period within which waits are added up.
pub const PERIOD: Duration = Duration::from_millis(500);

/// The total time that each thread has waited, by thread ID.
type ThreadWaits = HashMap<u32, Duration>;

/// Samples the scheduler's statistics until it is finished or dropped.
pub struct StallMonitor {
    stop: mpsc::Sender<()>,
    sampler: JoinHandle<Duration>,
}

impl StallMonitor {
    /// Starts sampling.
    pub fn start() -> Self {
        let (stop, stopped) = mpsc::channel();

        // A task would not run while the test blocks its runtime.
        let sampler = std::thread::spawn(move || sample(&stopped));
        Self { stop, sampler }
    }

    /// Returns the longest time that one thread waited within one [`PERIOD`].
    pub fn finish(self) -> Duration {
        drop(self.stop);
        self.sampler.join().unwrap()
    }
}

fn sample(stopped: &mpsc::Receiver<()>) -> Duration {
    let mut longest = Duration::ZERO;
    let mut before = waits_of_process_tree();

    loop {
        let started = Instant::now();
        let is_stopped = stopped.recv_timeout(PERIOD) != Err(RecvTimeoutError::Timeout);

        // A late timer also reveals a suspended machine, which the scheduler's statistics do not show.
        let oversleep = started.elapsed().saturating_sub(PERIOD);
        let after = waits_of_process_tree();
        longest = longest.max(oversleep).max(longest_wait(&before, &after));

        if is_stopped {
            return longest;
        }
        before = after;
    }
}

/// Threads wait concurrently, so their sum would overstate the delay and excuse real faults.
pub fn longest_wait(before: &ThreadWaits, after: &ThreadWaits) -> Duration {
    let waits = after
        .iter()
        .map(|(thread, total)| total.saturating_sub(before.get(thread).copied().unwrap_or_default()));
    waits.max().unwrap_or_default()
}

fn waits_of_process_tree() -> ThreadWaits {
    let mut processes = HashSet::new();
    add_descendants(std::process::id(), &mut processes);

    processes.into_iter().flat_map(thread_waits).collect()
}

fn add_descendants(pid: u32, processes: &mut HashSet<u32>) {
    if !processes.insert(pid) {
        return;
    }

    for thread in std::fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten() {
        let children = std::fs::read_to_string(thread.path().join("children")).unwrap_or_default();
        for child in children.split_ascii_whitespace().filter_map(|child| child.parse().ok()) {
            add_descendants(child, processes);
        }
    }
}
