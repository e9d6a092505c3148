//! Retries the dead letters that only a comparison has set aside. A partial outage of the receiver looks the
//! same as data that always fails, and its data must arrive without an operator.
//!
//! A round reads those letters once, and sends each stream's letters until one fails. It copies the remaining
//! ones to a new file, as a replay does.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

use pacing::{Backoff, Jitter};
use tokio::time::{Instant, sleep};

use super::window::Window;
use super::{attempt, build, is_specific_to, read_window};
use crate::dead_letters::{FileNumber, Letter, StoredLetter};
use crate::endpoint::{Endpoint, log};
use crate::partition_key::PartitionKey;
use crate::protocol::{BuiltRequest, Protocol, StreamId};
use crate::response::{Outcome, RejectedRows, Response};
use crate::shards::ShardContext;
use crate::shards::request_budget::Expense;

/// The time between rounds. It grows while they deliver nothing, because the data may always fail.
const ROUND_BACKOFF: Backoff = Backoff::new(Duration::from_secs(15), Duration::from_secs(300), Jitter::Equal);
/// The delay after an accepted request, and after each window that is copied.
const SHORT_DELAY: Duration = Duration::from_millis(100);
/// The delay after any other request. It leaves three quarters of the request budget to new data.
const FAILURE_DELAY: Duration = Duration::from_secs(2);

/// A stream of one tenant.
type TenantStream = (PartitionKey, Option<StreamId>);

/// When the next round starts.
pub(super) struct Schedule {
    backoff: Backoff,
    pub next_round: Instant,
}

impl Schedule {
    pub fn new() -> Self {
        let mut backoff = ROUND_BACKOFF;

        Self { next_round: Instant::now() + backoff.next_delay(), backoff }
    }

    /// Runs a round if there are letters to retry, and schedules the next one.
    pub async fn run_round<R: Protocol>(&mut self, context: &ShardContext<R>) {
        if !context.main.dead_letter_store.state.has_automatic_retries() {
            *self = Self::new();
            return;
        }

        let mut round = Round::new(context);
        if let Err(error) = round.run().await {
            context.main.warn("failed to retry dead letters", &error.to_string());
        }

        if round.delivered > 0 {
            log!(info, context.main, delivered = round.delivered, "delivered dead letters automatically");
            self.backoff.reset();
        }

        let requested = round.outage.and_then(|outage| outage.retry_after);
        self.next_round = Instant::now() + self.backoff.next_delay().max(requested.unwrap_or_default());
    }
}

/// One pass over the letters.
struct Round<'a, R: Protocol> {
    context: &'a ShardContext<R>,
    state: R::Shard,
    /// Each entry has cost a [`FAILURE_DELAY`], which bounds their number.
    failed_streams: BTreeSet<TenantStream>,
    /// A failure that is not about the data, after which the round sends nothing more.
    outage: Option<Response>,
    delivered: usize,
}

impl<'a, R: Protocol> Round<'a, R> {
    fn new(context: &'a ShardContext<R>) -> Self {
        Self {
            context,
            state: R::Shard::default(),
            failed_streams: BTreeSet::new(),
            outage: None,
            delivered: 0,
        }
    }

    async fn run(&mut self) -> io::Result<()> {
        for file in self.context.main.dead_letter_store.seal_automatic().await? {
            self.retry_file(file).await?;
        }
        Ok(())
    }

    /// Returns whether an operator waits for a replay, which takes over.
    fn must_yield(&self) -> bool {
        self.context.main.dead_letter_store.state.is_replaying()
    }

    async fn retry_file(&mut self, file: FileNumber) -> io::Result<()> {
        let store = &self.context.main.dead_letter_store;
        let Some(mut reader) = store.open(file).await? else { return Ok(()) };

        while !self.must_yield() {
            let letters;
            (letters, reader) = read_window(reader).await?;
            if letters.is_empty() {
                return store.finish(file).await;
            }

            let remaining = self.retry_letters(&letters).await;
            if !store.commit(file, letters, remaining).await? {
                break;
            }
            sleep(SHORT_DELAY).await;
        }
        Ok(())
    }

    /// Sends letters by stream, so that one that still fails holds up no other. Returns those that remain.
    async fn retry_letters(&mut self, letters: &[StoredLetter<R::Payload>]) -> Vec<Letter<R::Payload>> {
        let protocol = &*self.context.protocol;
        let mut remaining = Vec::new();

        let mut by_stream: BTreeMap<TenantStream, Vec<_>> = BTreeMap::new();
        for stored in letters.iter().cloned() {
            let Letter { note, payload } = &stored.letter;
            if !note.is_retried_automatically() {
                remaining.push(stored.letter);
                continue;
            }

            // A comparison sets aside one stream at a time.
            let stream = protocol.streams(payload).first().map(|(stream, _)| *stream);
            by_stream.entry((PartitionKey::for_payload(payload), stream)).or_default().push(stored);
        }

        for (stream, mut letters) in by_stream {
            // New letters may have been written before the copies of the previous round.
            letters.sort_by_key(|stored| stored.letter.note.time);

            let mut window = Window::new(letters);
            self.retry_stream(stream, &mut window).await;
            remaining.extend(window.into_remaining(protocol));
        }
        remaining
    }

    async fn retry_stream(&mut self, stream: TenantStream, window: &mut Window<R::Payload>) {
        while window.current().is_some()
            && self.outage.is_none()
            && !self.failed_streams.contains(&stream)
            && !self.must_yield()
        {
            let built = build(self.context, window, &mut self.state);
            if built.is_empty {
                self.context.count_rows(&built, &[]);
                window.advance(built.rows);
                continue;
            }

            let is_covered =
                self.context.policy.budget.lock().try_spend(Expense::SingleRequest, Instant::now());
            let delay = if is_covered {
                let response = attempt(self.context, &built, 0).await;
                self.handle(stream, window, &built, response)
            } else {
                FAILURE_DELAY
            };
            sleep(delay).await;
        }
    }

    /// Acts on the response to a request with the next rows of `window`. Returns the delay that follows.
    fn handle(
        &mut self,
        stream: TenantStream,
        window: &mut Window<R::Payload>,
        built: &BuiltRequest<R::Request>,
        response: Response,
    ) -> Duration {
        let ShardContext { protocol, policy, size_limit, .. } = self.context;
        let now = Instant::now();

        match response.outcome {
            Outcome::Accepted | Outcome::Partial(RejectedRows::Exactly(0)) => {
                policy.budget.lock().record_accepted(now);
                self.context.count_rows(built, &[]);
                window.advance(built.rows);
                self.delivered += built.kept_rows;
                return SHORT_DELAY;
            }
            Outcome::Interrupted(rows) => {
                self.context.count_first_rows(rows);
                window.advance(rows);
                self.delivered += rows;
            }
            Outcome::Renegotiated => {}
            Outcome::TooLarge if size_limit.adopt_stated_rows(&response, built.rows, now) => {}
            Outcome::TooLarge if built.rows > 1 => window.halve(built.rows),
            Outcome::Failed if window.current().is_some_and(|first| is_specific_to(first, &response)) => {
                self.failed_streams.insert(stream);
            }
            Outcome::Failed => self.outage = Some(response),
            // The receiver has now given a reason, usually that newer samples have overtaken these. They
            // were counted as failed, and stay for a replay.
            _ => window.reject(built.rows, &**protocol, &response),
        }
        FAILURE_DELAY
    }
}
