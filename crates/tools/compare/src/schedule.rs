//! Runs a session through its phases, and reports its progress.

use std::time::Duration;

use anyhow::{Result, bail};
use syntax::format_duration;
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep_until};

use crate::capture::Phase;
use crate::diff::Report;
use crate::session::Session;
use crate::signals::{Request, Signals};

/// The time between progress lines.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// The lengths of the phases of a comparison.
#[derive(Clone, Copy, Debug)]
pub struct Schedule {
    /// The initial period, whose log lines, spans and pushed samples need no counterpart.
    pub warm_up: Duration,
    /// The period whose data must have a counterpart.
    pub observation: Duration,
    /// The final wait for counterparts.
    pub settle: Duration,
}

impl Schedule {
    /// Starts a session, observes it and returns its report. `print` receives notes and progress lines.
    ///
    /// Ctrl-C ends the current phase. SIGTERM and SIGHUP kill the agents at once.
    ///
    /// # Errors
    /// Fails if the session fails, or if a signal stops it.
    pub async fn run(
        self,
        start: impl Future<Output = Result<Session>>,
        max_examples: usize,
        print: impl Fn(&str),
    ) -> Result<Report> {
        let mut signals = Signals::listen()?;
        let session = tokio::select! {
            session = start => session?,
            _ = signals.next() => bail!("interrupted before the agents were ready"),
        };
        for note in session.notes() {
            print(note);
        }

        let phases = [
            (Phase::WarmUp, "Warming up", self.warm_up),
            (Phase::Observation, "Observing", self.observation),
            (Phase::Settle, "Waiting for late data", self.settle),
        ];
        for (phase, activity, duration) in phases {
            if phase == Phase::Observation && self.warm_up.is_zero() {
                // Agents send data while they start, and without a warm-up it needs a counterpart too.
                session.require_earlier_data();
            }
            session.enter(phase);

            if duration.is_zero() {
                continue;
            }
            print(&format!("{activity} for {}", format_duration(duration)));
            tokio::select! {
                error = session.failure() => return Err(error),
                () = wait(&session, duration, &print) => {}
                request = signals.next() => if request == Request::Exit {
                    bail!("stopped by a signal, without a report");
                },
            }
        }

        session.finish(max_examples).await
    }
}

/// Waits for `duration`, and prints the progress meanwhile.
async fn wait(session: &Session, duration: Duration, print: &impl Fn(&str)) {
    let start = Instant::now();
    let mut ticks = interval_at(start + PROGRESS_INTERVAL, PROGRESS_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);

    loop {
        tokio::select! {
            biased;
            () = sleep_until(start + duration) => return,
            _ = ticks.tick() => {}
        }

        let elapsed = format_duration(Duration::from_secs(start.elapsed().as_secs()));
        print(&format!("  {elapsed} of {}: {}", format_duration(duration), session.progress()));
    }
}
