//! Remembers the items that brokers have stored although their request failed.
//!
//! The queue retries, splits and moves whole requests, whereas Kafka acknowledges each message. Items are
//! identified by their content, which survives all of that. Equal items are interchangeable, so it is enough
//! to count them.

use std::collections::hash_map::{Entry as Slot, HashMap};

use otlp::Entry;
use xxhash_rust::xxh3::xxh3_64;

/// More than ten requests of 4 MiB with items of 100 bytes. The table then takes 17 MiB. Further items are
/// sent again.
const MAX_ITEMS: usize = 500_000;

/// A hash of a span, data point or log record, with everything that it is sent with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Fingerprint(u64);

impl Fingerprint {
    pub(super) fn of(entry: &Entry<'_>, metadata: &str) -> Self {
        let mut content = metadata.as_bytes().to_vec();
        // Field numbers start at 1, so a zero byte separates the messages.
        content.push(0);
        entry.resource.write(&mut content);
        content.push(0);
        entry.scope.write(&mut content);
        content.push(0);
        entry.metric.write(&mut content);
        content.push(0);
        entry.data.write(&mut content);
        content.push(0);
        entry.write_item(&mut content);
        Self(xxh3_64(&content))
    }
}

/// A multiset of items that must not be sent again.
#[derive(Default)]
pub(super) struct DeliveredItems(HashMap<Fingerprint, u32>);

impl DeliveredItems {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn insert(&mut self, item: Fingerprint) {
        if self.0.len() < MAX_ITEMS {
            *self.0.entry(item).or_default() += 1;
        }
    }

    /// Removes one occurrence of an item, and returns whether there was one.
    pub(super) fn remove(&mut self, item: Fingerprint) -> bool {
        let Slot::Occupied(mut count) = self.0.entry(item) else { return false };
        *count.get_mut() -= 1;
        if *count.get() == 0 {
            count.remove();
        }

        if self.0.is_empty() {
            self.0.shrink_to_fit();
        }
        true
    }
}
