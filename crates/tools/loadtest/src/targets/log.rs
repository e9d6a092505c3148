//! The scrape log of a target: counters, and the time and client of the latest scrapes.

use std::collections::{HashMap, VecDeque};

use parking_lot::Mutex;
use serde::Serialize;

/// The maximum number of distinct client names. Further clients share the last ID.
const MAX_CLIENTS: usize = 1024;

/// A scrape that a target served.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Scrape {
    /// The value of `probe_seq` in the response, starting at 1.
    pub seq: u64,
    /// When the request arrived, in Unix milliseconds.
    pub at_ms: i64,
    /// The client: its `X-Probe-Node` header, else its User-Agent, else empty.
    pub client: String,
}

/// The newest scrapes of one target and how many there were.
#[derive(Debug, Default)]
pub(crate) struct ScrapeLog {
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    seq: u64,
    failed: u64,
    newest: VecDeque<(u64, i64, u16)>,
}

impl ScrapeLog {
    /// Records a served scrape, retains at most `max_entries` entries and returns the sequence number.
    pub(crate) fn record_served(&self, at_ms: i64, client: u16, max_entries: usize) -> u64 {
        let mut inner = self.inner.lock();
        inner.seq += 1;
        let seq = inner.seq;
        while inner.newest.len() >= max_entries.max(1) {
            inner.newest.pop_front();
        }
        if max_entries > 0 {
            inner.newest.push_back((seq, at_ms, client));
        }
        seq
    }

    /// Records an injected failure and returns the number of failures.
    pub(crate) fn record_failure(&self) -> u64 {
        let mut inner = self.inner.lock();
        inner.failed += 1;
        inner.failed
    }

    /// Returns the numbers of served and failed scrapes.
    pub(crate) fn counts(&self) -> (u64, u64) {
        let inner = self.inner.lock();
        (inner.seq, inner.failed)
    }

    /// The newest scrapes, oldest first.
    pub(crate) fn newest(&self, clients: &ClientNames) -> Vec<Scrape> {
        let newest = self.inner.lock().newest.clone();
        newest
            .into_iter()
            .map(|(seq, at_ms, client)| Scrape { seq, at_ms, client: clients.name(client) })
            .collect()
    }
}

/// Interned client names.
#[derive(Debug, Default)]
pub(crate) struct ClientNames {
    inner: Mutex<(HashMap<String, u16>, Vec<String>)>,
}

impl ClientNames {
    /// Returns the ID of a name.
    pub(crate) fn intern(&self, name: &str) -> u16 {
        let (numbers, names) = &mut *self.inner.lock();
        if let Some(intern) = numbers.get(name) {
            return *intern;
        }
        if names.len() >= MAX_CLIENTS {
            return (MAX_CLIENTS - 1) as u16;
        }
        let intern = names.len() as u16;
        numbers.insert(name.to_owned(), intern);
        names.push(name.to_owned());
        intern
    }

    fn name(&self, intern: u16) -> String {
        self.inner.lock().1.get(usize::from(intern)).cloned().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_all_scrapes_and_keeps_the_newest() {
        let log = ScrapeLog::default();
        let clients = ClientNames::default();
        let (a, b) = (clients.intern("a"), clients.intern("b"));
        for (at, client) in [(10, a), (20, b), (30, a)] {
            log.record_served(at, client, 2);
        }
        log.record_failure();
        assert_eq!(log.counts(), (3, 1));
        let scrape = |seq, at_ms, client: &str| Scrape { seq, at_ms, client: client.to_owned() };
        assert_eq!(log.newest(&clients), [scrape(2, 20, "b"), scrape(3, 30, "a")]);
    }

    #[test]
    fn counts_scrapes_without_retention() {
        let log = ScrapeLog::default();
        let clients = ClientNames::default();
        assert_eq!((log.record_served(1, 0, 0), log.record_served(2, 0, 0)), (1, 2));
        assert!(log.newest(&clients).is_empty());
    }

    #[test]
    fn clients_beyond_the_limit_share_the_last_id() {
        let clients = ClientNames::default();
        let numbers: Vec<u16> = (0..MAX_CLIENTS + 10).map(|i| clients.intern(&i.to_string())).collect();
        assert_eq!(numbers[MAX_CLIENTS + 9], (MAX_CLIENTS - 1) as u16);
        assert_eq!(clients.intern("5"), 5);
    }
}
