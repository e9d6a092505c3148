//! The only retry in the test suite. A process that gets no CPU misses its deadlines, so a test may be
//! repeated if that is all that went wrong and its own processes were stalled.
//!
//! A panic is never caught, so every assertion fails the test at once. [`expect_on_time`] does not panic: the
//! test goes on, and its remaining assertions still check that attempt.

use std::cell::RefCell;
use std::fmt::Display;
use std::time::Duration;

use crate::stalls::{PERIOD, StallMonitor};

/// The wait for a CPU within one [`PERIOD`] that can cost a scrape at an interval of one second or less.
pub const STALL_THRESHOLD: Duration = Duration::from_millis(300);
/// The maximum number of runs of one test.
pub const ATTEMPTS: u32 = 3;

tokio::task_local! {
    /// The deadlines that the current attempt has missed.
    static MISSED: RefCell<Vec<String>>;
}

/// Checks a condition that a stall alone can violate, such as a scrape in every slot. Duplicates, the order
/// of samples and the loss of data are checked with `assert!` instead.
pub fn expect_on_time(is_on_time: bool, description: impl Display) {
    if !is_on_time {
        MISSED.with(|missed| missed.borrow_mut().push(description.to_string()));
    }
}

/// Runs a test that calls [`expect_on_time`]. If it misses a deadline during a stall, it is reported as flaky
/// and repeated.
pub async fn with_deadlines(test: impl AsyncFn()) {
    for number in 1.. {
        let attempt = Attempt::run(&test).await;
        let Some(first_miss) = attempt.missed.first() else { return };

        let stall = format!("a thread waited {:.0?} of {PERIOD:?} for a CPU", attempt.longest_stall);
        let details = attempt.missed.join("\n");
        assert!(
            has_own_process() && attempt.may_be_repeated(number),
            "missed a deadline ({stall}): {details}"
        );

        println!("attempt {number}: {details}");
        let headline = first_miss.lines().next().unwrap_or_default();
        testkit::outcome::flaky(format!("attempt {number} missed a deadline while {stall}: {headline}"));
    }
}

/// A run of a test in which all assertions held.
pub struct Attempt {
    /// The descriptions of the deadlines that it missed.
    pub missed: Vec<String>,
    /// The longest wait for a CPU within one [`PERIOD`].
    pub longest_stall: Duration,
}

impl Attempt {
    /// Runs a test once.
    pub async fn run(test: &impl AsyncFn()) -> Self {
        let monitor = StallMonitor::start();

        let run = async {
            test().await;
            MISSED.with(RefCell::take)
        };
        let missed = MISSED.scope(RefCell::default(), run).await;

        Self { missed, longest_stall: monitor.finish() }
    }

    /// Returns whether another attempt may follow this one, whose number counts from 1.
    pub fn may_be_repeated(&self, number: u32) -> bool {
        number < ATTEMPTS && self.longest_stall >= STALL_THRESHOLD
    }
}

/// Under `cargo test`, the tests share a process, so a stall cannot be attributed to one of them.
fn has_own_process() -> bool {
    std::env::var("NEXTEST_EXECUTION_MODE").is_ok_and(|mode| mode == "process-per-test")
}
