//! Rows become a batch again. Label sets that stages have made are kept, so that the same changes cost once.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::hash::BuildHasher as _;

use component::Fanout;
use hashbrown::{DefaultHashBuilder, HashMap, HashTable};
use model::flow::Consume as _;
use model::logs::{Entry, Lines, Logs, Pairs};
use model::{Labels, Receipt};
use parking_lot::Mutex;

use super::row::{Origin, Row, RowLabels};

/// Label sets that are kept. A label that is new in every line would fill any cache.
const MAX_KNOWN: usize = 10_000;
/// Label sets that were seen once are remembered by their hash, in so many places.
const SEEN: usize = 4096;
/// Label sets of a batch that rows are compared with before they are looked up.
const RECENT: usize = 4;

/// Label sets by what they were made of.
#[derive(Default)]
pub(super) struct Streams {
    cache: Mutex<Cache>,
    hasher: DefaultHashBuilder,
}

#[derive(Default)]
struct Cache {
    known: HashTable<Known>,
    /// A set is kept when it is seen again: those of quiet files would take the room of others.
    seen: Vec<u32>,
}

struct Known {
    hash: u64,
    base: Labels,
    changes: Box<[(Box<str>, Box<str>)]>,
    labels: Labels,
}

impl Streams {
    /// Hands the rows on as a batch. `receipt` is that of the batch that they came with.
    pub fn hand_on(&self, rows: &mut [Row<'_>], receipt: &Receipt, next: &Fanout<Logs>) {
        if rows.is_empty() {
            return;
        }
        let receipt = combined(rows, receipt);
        let mut streams: Vec<Labels> = Vec::new();
        let mut places: HashMap<Labels, u32> = HashMap::new();
        let mut numbers: Vec<u32> = Vec::with_capacity(rows.len());
        // Lines come in few streams, mostly: rows with the newest label sets.
        let mut recent: VecDeque<usize> = VecDeque::with_capacity(RECENT);
        for (at, row) in rows.iter().enumerate() {
            if let Some(same) = recent.iter().find(|same| rows[**same].labels.is(&row.labels)) {
                numbers.push(numbers[*same]);
                continue;
            }
            recent.truncate(RECENT - 1);
            recent.push_front(at);
            let labels = self.labels(&row.labels);
            let number = *places.entry_ref(&*labels).or_insert_with(|| {
                streams.push(labels.clone().into_owned());
                streams.len() as u32 - 1
            });
            numbers.push(number);
        }
        let metadata: Vec<Vec<(&str, &str)>> = rows
            .iter()
            .filter(|row| !row.metadata.is_empty())
            .map(|row| row.metadata.iter().map(|(name, value)| (&**name, &**value)).collect())
            .collect();
        let metadata: Vec<Pairs<'_>> = metadata.iter().map(Vec::as_slice).collect();
        let mut with_metadata = 0;
        let mut entries = Vec::with_capacity(rows.len());
        for (row, stream) in rows.iter().zip(numbers) {
            let has_metadata = !row.metadata.is_empty();
            with_metadata += u32::from(has_metadata);
            let metadata = if has_metadata { with_metadata } else { 0 };
            entries.push(Entry { time: row.time, line: &row.line, stream, metadata });
        }
        next.consume(Lines { entries: &entries, streams: &streams, metadata: &metadata, receipt: &receipt });
        receipt.settle();
    }

    fn labels<'a>(&self, row: &'a RowLabels<'_>) -> Cow<'a, Labels> {
        if row.changes.is_empty() {
            return Cow::Borrowed(&row.base);
        }
        let hash = self.hasher.hash_one((&*row.base, &row.changes));
        let Cache { known, seen } = &mut *self.cache.lock();
        let is_same = |known: &Known| {
            let changes = known.changes.iter().map(|(name, value)| (&**name, &**value));
            known.base == *row.base && changes.eq(row.changes.iter().map(|(name, value)| (&**name, &**value)))
        };
        if let Some(known) = known.find(hash, is_same) {
            return Cow::Owned(known.labels.clone());
        }
        let labels = row.build();
        seen.resize(SEEN, 0);
        let high = (hash >> 32) as u32;
        if std::mem::replace(&mut seen[hash as usize % SEEN], high) != high {
            return Cow::Owned(labels);
        }
        if known.len() >= MAX_KNOWN {
            known.clear();
        }
        let changes = row.changes.iter().map(|(name, value)| (&**name, &**value));
        let entry = Known {
            hash,
            base: row.base.clone().into_owned(),
            changes: changes.map(|(name, value)| (name.into(), value.into())).collect(),
            labels: labels.clone(),
        };
        known.insert_unique(hash, entry, |known| known.hash);
        Cow::Owned(labels)
    }
}

/// One receipt for all rows: that of the batch, and those of earlier batches of which lines were kept.
fn combined(rows: &mut [Row<'_>], receipt: &Receipt) -> Receipt {
    let mut receipts = Vec::new();
    for row in rows {
        if let Origin::Held(held) = &mut row.origin {
            receipts.append(&mut held.take());
        }
    }
    receipts.push(receipt.clone());
    Receipt::of_all(receipts)
}
