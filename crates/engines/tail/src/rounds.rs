//! Runs consecutive rounds on one thread.
//!
//! Passing each round to a thread pool wakes several threads, and leaves buffers and allocator pages with
//! each thread of the pool. On a quiet node, that costs more than the rounds.

use std::convert::Infallible;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

/// The number of threads that may wait for their next round. A configuration can have hundreds of components.
const MAX_WAITING_THREADS: usize = 8;

static WAITING_THREADS: AtomicUsize = AtomicUsize::new(0);

/// A series of rounds.
pub struct Rounds(mpsc::Receiver<Infallible>);

/// Ends a series of rounds when it is dropped. A running round is completed.
pub struct RoundsGuard {
    _sender: mpsc::Sender<Infallible>,
}

impl Rounds {
    /// Creates a series with its guard.
    #[must_use]
    pub fn new() -> (Self, RoundsGuard) {
        let (sender, receiver) = mpsc::channel();

        (Self(receiver), RoundsGuard { _sender: sender })
    }

    /// Calls `round`, which returns the delay until the next one, at least once. It blocks until the guard is
    /// dropped or too many threads are waiting, and returns when the next round is due.
    pub fn run(self, mut round: impl FnMut() -> Duration) -> Instant {
        loop {
            let delay = round();
            let ended_at = Instant::now();

            let may_wait = WAITING_THREADS.fetch_add(1, Ordering::Relaxed) < MAX_WAITING_THREADS;
            let is_due = may_wait && self.0.recv_timeout(delay) == Err(RecvTimeoutError::Timeout);
            WAITING_THREADS.fetch_sub(1, Ordering::Relaxed);

            if !is_due {
                return ended_at + delay;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    #[test]
    fn rounds_end_with_their_guard_and_few_threads_wait() {
        let (rounds, guard) = Rounds::new();
        let (mut guard, mut count) = (Some(guard), 0);
        let next = rounds.run(|| {
            count += 1;
            guard.take_if(|_| count == 3).map_or(Duration::ZERO, |_| HOUR)
        });
        assert!(count == 3 && next > Instant::now() + HOUR / 2);

        let start = |_| {
            let (rounds, guard) = Rounds::new();
            (std::thread::spawn(|| rounds.run(|| HOUR)), guard)
        };
        let threads: Vec<_> = (0..MAX_WAITING_THREADS + 2).map(start).collect();
        while threads.iter().filter(|(thread, _)| thread.is_finished()).count() < 2 {
            std::thread::yield_now();
        }
        for (thread, guard) in threads {
            drop(guard);
            thread.join().unwrap();
        }
    }
}
