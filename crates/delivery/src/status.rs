//! How an endpoint is doing: what its component shows as health and debug information, and how often it is
//! logged.

use std::time::{Duration, SystemTime};

use tokio::time::Instant;

/// Something that went wrong and when.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// Since when, or when last, if it is a thing of a moment.
    pub at: SystemTime,
    /// What happened, without secrets.
    pub message: Box<str>,
}

impl Failure {
    pub(crate) fn now(message: impl Into<Box<str>>) -> Self {
        Self { at: SystemTime::now(), message: message.into() }
    }
}

/// How an endpoint is doing.
#[derive(Clone, Debug, Default)]
pub struct Status {
    /// When the receiver last took a request.
    pub delivered_at: Option<SystemTime>,
    /// Requests fail and are sent again; since when, and the last reason.
    pub retrying: Option<Failure>,
    /// The last request that the receiver will never take. None if it has taken others since, unless it
    /// refuses some again and again.
    pub rejected: Option<Failure>,
    /// The disk can't be written; since when, and the last reason.
    pub disk: Option<Failure>,
    /// Samples are dropped as there is no room for them; since when, how many and why.
    pub dropping: Option<Failure>,
    /// A task of the endpoint has panicked. The endpoint does not work until it is started again.
    pub crashed: Option<Failure>,
    /// Shards that send in parallel.
    pub shards: usize,
    /// Samples in memory that are not acknowledged.
    pub pending_samples: usize,
    /// Bytes of memory that they take.
    pub queue_bytes: usize,
    /// Samples on disk that are not in memory.
    pub disk_samples: u64,
    /// Bytes on disk.
    pub disk_bytes: u64,
}

/// Losses that are not further apart belong together. Twice the longest scrape interval that is usual, and
/// time to send.
pub(crate) const RECURS_WITHIN: Duration = Duration::from_secs(150);
/// Refusals that come so soon after a success may have been under way before it.
const UNDER_WAY: Duration = Duration::from_secs(5);

/// For how long a refusal is true. One ends with the next request that the receiver takes. If others follow
/// nevertheless, as with one bad series among good ones, samples are being lost all the time, and it is over
/// when none has followed for a while.
#[derive(Debug, Default)]
pub(crate) struct Refusals {
    last: Option<(Instant, Failure)>,
    /// Whether the receiver has taken a request since the last one.
    taken: bool,
    /// When it first did since the first one.
    taken_at: Option<Instant>,
    recurs: bool,
}

impl Refusals {
    /// Notes a refusal.
    pub fn refused(&mut self, failure: Failure, now: Instant) {
        if self.last.as_ref().is_none_or(|(at, _)| now >= *at + RECURS_WITHIN) {
            *self = Self::default();
        }
        self.recurs |= self.taken_at.is_some_and(|at| now >= at + UNDER_WAY);
        (self.last, self.taken) = (Some((now, failure)), false);
    }

    /// Notes that the receiver has taken a request.
    pub fn taken(&mut self, now: Instant) {
        if self.last.is_some() {
            self.taken = true;
            self.taken_at.get_or_insert(now);
        }
    }

    /// The refusal that is true now.
    pub fn current(&self, now: Instant) -> Option<Failure> {
        let (at, failure) = self.last.as_ref()?;
        (now < *at + RECURS_WITHIN && (self.recurs || !self.taken)).then(|| failure.clone())
    }
}

/// Lets a message through now and then, and counts the rest.
#[derive(Debug, Default)]
pub struct Occasionally {
    last: Option<Instant>,
    suppressed: u64,
    /// Whether something was let through since it was last over.
    is_told: bool,
}

impl Occasionally {
    /// Whether to log now: how many were suppressed since the last time, or none if this one is.
    pub fn check(&mut self, now: Instant, every: Duration) -> Option<u64> {
        if self.last.is_some_and(|last| now < last + every) {
            self.suppressed += 1;
            return None;
        }
        (self.last, self.is_told) = (Some(now), true);
        Some(std::mem::take(&mut self.suppressed))
    }

    /// Notes that what is logged is over. True if that is to be told: its beginning was. What comes and goes
    /// is told no more often than what lasts.
    pub fn is_over(&mut self) -> bool {
        std::mem::take(&mut self.is_told)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_ends_with_the_first_success() {
        let mut refusals = Refusals::default();
        let now = Instant::now();
        let second = Duration::from_secs(1);
        assert_eq!(refusals.current(now), None);
        (0..60).for_each(|at| refusals.refused(Failure::now("no"), now + second * at));
        assert!(refusals.current(now + second * 60).is_some());
        refusals.taken(now + second * 61);
        assert_eq!(refusals.current(now + second * 61), None);
        refusals.refused(Failure::now("was under way"), now + second * 62);
        refusals.taken(now + second * 63);
        assert_eq!(refusals.current(now + second * 63), None);
    }

    #[test]
    fn refusals_that_come_again_and_again_are_true_until_they_stop() {
        let mut refusals = Refusals::default();
        let now = Instant::now();
        let minute = Duration::from_secs(60);
        for scrape in 0..5 {
            refusals.refused(Failure::now("one bad series"), now + minute * scrape);
            refusals.taken(now + minute * scrape);
        }
        assert!(refusals.current(now + minute * 6).is_some());
        assert_eq!(refusals.current(now + minute * 7), None);
        refusals.refused(Failure::now("another matter"), now + minute * 20);
        refusals.taken(now + minute * 20);
        assert_eq!(refusals.current(now + minute * 20), None);
    }

    #[test]
    fn messages_pass_once_an_interval_and_say_how_many_did_not() {
        let mut occasionally = Occasionally::default();
        let now = Instant::now();
        let every = Duration::from_secs(10);
        assert_eq!(occasionally.check(now, every), Some(0));
        assert_eq!(occasionally.check(now, every), None);
        assert_eq!(occasionally.check(now + every / 2, every), None);
        assert_eq!(occasionally.check(now + every, every), Some(2));
        assert!(occasionally.is_over());
        assert!(!occasionally.is_over());
        assert_eq!(occasionally.check(now + every, every), None, "it comes and goes");
        assert!(!occasionally.is_over(), "nobody heard of it");
        assert_eq!(occasionally.check(now + every * 2, every), Some(1));
    }
}
