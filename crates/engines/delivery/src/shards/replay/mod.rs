//! Sends the dead letters of an endpoint again, oldest first and one request at a time.
//!
//! They bypass the lanes, so new data never waits for them, and a letter leaves the disk only when the
//! receiver has accepted it.

mod automatic;
mod window;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use attribution::spawn_blocking;
use pacing::{Backoff, Jitter};
use tokio::time::{Instant, sleep, timeout_at};

use super::ShardContext;
use super::request_budget::Expense;
use crate::dead_letters::{FileNumber, Letter, LetterReader, ReplayReport, StoredLetter};
use crate::endpoint::{Endpoint, log};
use crate::payload::Payload;
use crate::protocol::{BuiltRequest, Protocol};
use crate::response::{Outcome, RejectedRows, Response};
use crate::size_limit::MIN_LIMIT;
use automatic::Schedule;
use window::Window;

/// The letters that are in memory at a time. A stop of the endpoint repeats at most those.
const WINDOW_BYTES: usize = 1 << 20;
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(5), Jitter::Equal);
/// A replay stops once a request has failed for this long, because the operator waits for its result.
const RETRY_TIMEOUT: Duration = Duration::from_secs(20);

/// Maintains the dead-letter queue, replays it on request, and runs its automatic retries. It runs until it
/// is aborted.
pub(super) async fn run<R: Protocol>(context: Arc<ShardContext<R>>) {
    let store = &context.main.dead_letter_store;
    let replays = async {
        let mut retries = Schedule::new();
        loop {
            match timeout_at(retries.next_round, store.state.replay_requested.notified()).await {
                Ok(()) => Replay { context: &context, state: R::Shard::default() }.run().await,
                Err(_) => retries.run_round(&context).await,
            }
        }
    };

    tokio::select! {
        biased;
        () = store.maintain() => {}
        () = replays => {}
    }
}

/// Why a replay stopped early.
#[derive(Debug, thiserror::Error)]
enum ReplayError {
    #[error("cannot use the dead-letter queue: {0}")]
    Disk(#[from] io::Error),
    #[error("sending failed: {}", .0.error())]
    Receiver(Response),
}

struct Replay<'a, R: Protocol> {
    context: &'a ShardContext<R>,
    state: R::Shard,
}

impl<R: Protocol> Replay<'_, R> {
    async fn run(mut self) {
        let error = self.replay_files().await.err().map(|error| error.to_string());

        self.update_report(|report| {
            let delivered = report.delivered;
            let rejected = report.rejected.items();
            if delivered + rejected + report.filtered > 0 || error.is_some() {
                let error = error.as_deref();
                log!(info, self.context.main, delivered, rejected, error, "replayed dead letters");
            }

            report.running = false;
            report.error = error;
        });
    }

    fn update_report(&self, change: impl FnOnce(&mut ReplayReport)) {
        self.context.main.dead_letter_store.state.update_replay(change);
    }

    async fn replay_files(&mut self) -> Result<(), ReplayError> {
        for file in self.context.main.dead_letter_store.seal().await? {
            self.replay_file(file).await?;
        }
        Ok(())
    }

    async fn replay_file(&mut self, file: FileNumber) -> Result<(), ReplayError> {
        let store = &self.context.main.dead_letter_store;
        let Some(mut reader) = store.open(file).await? else { return Ok(()) };

        loop {
            let letters;
            (letters, reader) = read_window(reader).await?;

            let mut window = Window::new(letters);
            if window.current().is_none() {
                return Ok(store.finish(file).await?);
            }

            let sent = self.send_window(&mut window).await;
            let (replayed, rejected) = window.into_completed();
            self.update_report(|report| rejected.iter().for_each(|letter| report.rejected.add(&letter.note)));

            let file_exists = store.commit(file, replayed, rejected).await?;
            if sent.is_err() || !file_exists {
                return sent;
            }
        }
    }

    async fn send_window(&mut self, window: &mut Window<R::Payload>) -> Result<(), ReplayError> {
        while let Some(first) = window.current() {
            let built = build(self.context, window, &mut self.state);

            if built.is_empty {
                self.context.count_rows(&built, &[]);
                self.update_report(|report| report.filtered += built.rows as u64);
                window.advance(built.rows);
            } else {
                let response = send(self.context, &built, first).await?;
                self.handle(window, &built, &response);
            }
        }
        Ok(())
    }

    /// Acts on the response to a request with the next rows of `window`.
    fn handle(&self, window: &mut Window<R::Payload>, built: &BuiltRequest<R::Request>, response: &Response) {
        let ShardContext { protocol, policy, size_limit, .. } = self.context;
        let now = Instant::now();

        match response.outcome {
            Outcome::Accepted | Outcome::Partial(RejectedRows::Exactly(0)) => {
                policy.budget.lock().record_accepted(now);
                self.context.count_rows(built, &[]);
                window.advance(built.rows);
                self.update_report(|report| {
                    report.delivered += built.kept_rows as u64;
                    report.filtered += (built.rows - built.kept_rows) as u64;
                });
            }
            Outcome::Interrupted(rows) => {
                self.context.count_first_rows(rows);
                window.advance(rows);
                self.update_report(|report| report.delivered += rows as u64);
            }
            Outcome::Renegotiated => {}
            Outcome::TooLarge if size_limit.adopt_stated_rows(response, built.rows, now) => {}
            Outcome::TooLarge if built.rows > 1 && built.bytes >= MIN_LIMIT => window.halve(built.rows),
            // This expense leaves half of the budget, which new data needs to separate its senders.
            Outcome::Rejected | Outcome::Failed | Outcome::TooLarge
                if built.rows > 1 && policy.budget.lock().try_spend(Expense::HalvingWithin, now) =>
            {
                window.halve(built.rows);
            }
            // Unlike new data, the rows are kept after a partial write or an error about their time. The
            // receiver may only lack the setting that accepts old data.
            _ => window.reject(built.rows, &**protocol, response),
        }
    }
}

/// Reads the next letters of a file, and returns them with the reader.
async fn read_window<P: Payload>(
    mut reader: LetterReader<P>,
) -> io::Result<(Vec<StoredLetter<P>>, LetterReader<P>)> {
    spawn_blocking(move || reader.read(WINDOW_BYTES).map(|letters| (letters, reader))).await?
}

/// Builds a request with the next rows of `window`.
fn build<R: Protocol>(
    context: &ShardContext<R>,
    window: &Window<R::Payload>,
    state: &mut R::Shard,
) -> BuiltRequest<R::Request> {
    let ShardContext { protocol, size_limit, .. } = context;
    let now = Instant::now();

    let mut payloads = window.next_payloads(&**protocol, size_limit.max_rows(now));
    protocol.build(&mut payloads, size_limit.limit(now), state)
}

/// Sends a request that starts with the letter `first`, and retries it while the receiver is unavailable.
async fn send<R: Protocol>(
    context: &ShardContext<R>,
    built: &BuiltRequest<R::Request>,
    first: &Letter<R::Payload>,
) -> Result<Response, ReplayError> {
    let mut backoff = BACKOFF;
    let mut failing_since = None;

    loop {
        let response = attempt(context, built, backoff.retries()).await;
        if response.outcome != Outcome::Failed || is_specific_to(first, &response) {
            return Ok(response);
        }
        if failing_since.get_or_insert_with(Instant::now).elapsed() >= RETRY_TIMEOUT {
            return Err(ReplayError::Receiver(response));
        }
        sleep(backoff.requested_or_next_delay(response.retry_after)).await;
    }
}

/// Sends a request once, after this many `retries`.
async fn attempt<R: Protocol>(
    context: &ShardContext<R>,
    built: &BuiltRequest<R::Request>,
    retries: u32,
) -> Response {
    context.main.wait_for_rate_limit(built.kept_rows, built.bytes).await;

    let response = context.protocol.send(&built.request, retries).await;
    if !matches!(response.outcome, Outcome::Accepted | Outcome::Partial(RejectedRows::Exactly(_))) {
        // The rows were counted as failed when they were set aside.
        context.protocol.count_retry(&built.request);
    }
    response
}

/// Returns whether a failure is probably about this letter, which then must not block those behind it: it
/// fails as it did before, or its tenant or forwarded token is denied.
fn is_specific_to(letter: &Letter<impl Payload>, response: &Response) -> bool {
    response.may_be_caused_by_data() && response.status == letter.note.status
        || response.is_denied() && !letter.payload.partition().is_empty()
}
