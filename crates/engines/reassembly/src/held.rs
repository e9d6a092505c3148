//! Incomplete records that wait for their next part.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use model::Receipt;

use crate::release::ReleaseScope;
use crate::reservation::RecordReservation;

/// The parts of a record that have arrived so far. Dropping it reports them as lost.
#[derive(Debug)]
pub struct HeldRecord<H> {
    /// Everything except the text, such as the timestamp and the labels.
    pub head: H,
    text: String,
    parts: usize,
    /// They keep the position of the source before the record.
    receipts: Vec<Receipt>,
    waiting_since: Instant,
    reservation: RecordReservation,
}

impl<H> HeldRecord<H> {
    /// Creates a record without parts, and starts its timeout.
    pub fn new(head: H) -> Self {
        Self {
            head,
            text: String::new(),
            parts: 0,
            receipts: Vec::new(),
            waiting_since: Instant::now(),
            reservation: RecordReservation::default(),
        }
    }

    /// Returns the joined text.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns the number of parts in the text.
    pub fn parts(&self) -> usize {
        self.parts
    }

    /// Appends a part. `separator` precedes it unless the text is still empty.
    pub fn append(&mut self, separator: &str, part: &str, receipts: impl IntoIterator<Item = Receipt>) {
        if !self.text.is_empty() {
            self.text.push_str(separator);
        }
        self.text.push_str(part);

        self.parts += 1;
        self.receipts.extend(receipts.into_iter().map(Receipt::unless_awaited).filter(Receipt::is_tracked));
    }

    /// Removes all parts, and returns their text and their receipts. Those of senders that wait are missing,
    /// so the caller adds the receipt of the request that has completed the record.
    #[must_use]
    pub fn take(&mut self) -> (String, Vec<Receipt>) {
        self.parts = 0;
        self.reservation = RecordReservation::default();
        (std::mem::take(&mut self.text), std::mem::take(&mut self.receipts))
    }

    /// Returns the memory of the parts in bytes.
    pub fn memory_size(&self) -> usize {
        self.text.capacity() + self.receipts.capacity() * size_of::<Receipt>()
    }

    /// Reserves the memory of the parts and of a head of `head_bytes`, within the limit that the process
    /// shares. If this returns `false`, the caller must release the record.
    #[must_use]
    pub fn reserve(&mut self, head_bytes: usize) -> bool {
        self.reservation.resize(head_bytes + self.memory_size())
    }

    /// Restarts the timeout, for records whose timeout counts from their last part.
    pub fn restart_timeout(&mut self) {
        self.waiting_since = Instant::now();
    }

    /// Returns how long the record has waited, without the time that its source was under backpressure.
    pub fn waited(&self) -> Duration {
        self.waiting_since.elapsed()
    }

    /// Returns whether `scope` releases the record. Call it for every tick, because it also suspends the
    /// timeout under backpressure.
    pub fn is_due(&mut self, scope: ReleaseScope, timeout: Duration) -> bool {
        scope.includes(&mut self.waiting_since, timeout, &self.receipts)
    }
}

/// The incomplete record of each source. `K` identifies a source.
#[derive(Debug)]
pub struct HeldRecords<K, H>(BTreeMap<K, HeldRecord<H>>);

impl<K, H> Default for HeldRecords<K, H> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Ord, H> HeldRecords<K, H> {
    /// Returns the number of records.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns whether no record is held.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether any record has a part.
    #[must_use]
    pub fn has_parts(&self) -> bool {
        self.0.values().any(|record| record.parts > 0)
    }

    /// Returns the record of a source.
    pub fn get<Q: Ord + ?Sized>(&self, source: &Q) -> Option<&HeldRecord<H>>
    where
        K: Borrow<Q>,
    {
        self.0.get(source)
    }

    /// Returns the record of a source for editing.
    pub fn get_mut(&mut self, source: &K) -> Option<&mut HeldRecord<H>> {
        self.0.get_mut(source)
    }

    /// Removes the record of a source.
    pub fn remove(&mut self, source: &K) -> Option<HeldRecord<H>> {
        self.0.remove(source)
    }

    /// Holds a record for a source that has none.
    pub fn insert(&mut self, source: K, record: HeldRecord<H>) {
        self.0.insert(source, record);
    }

    /// Removes the records that `scope` releases.
    #[must_use]
    pub fn release(&mut self, scope: ReleaseScope, timeout: Duration) -> Vec<HeldRecord<H>> {
        let released = self.0.extract_if(.., |_, record| record.is_due(scope, timeout));
        released.map(|(_, record)| record).collect()
    }
}
