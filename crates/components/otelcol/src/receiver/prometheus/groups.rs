//! Groups the series of a chunk by everything that determines their resource, scope and metric. A scrape then
//! looks those up once per group instead of once per series.

use std::sync::Arc;

use hashbrown::HashMap;
use model::labels::METRIC_NAME;
use model::{Chunk, SeriesRef};

use super::SCOPE_LABELS;

/// The labels whose values all series of a group share.
const LABELS: [&str; 6] = [METRIC_NAME, "job", "instance", SCOPE_LABELS[0], SCOPE_LABELS[1], SCOPE_LABELS[2]];

/// The symbols of the values of [`LABELS`].
type Symbols = [Option<u16>; LABELS.len()];

/// The groups of one chunk. The series of a group also have the same metadata.
pub(super) struct ChunkGroups {
    groups: Box<[Symbols]>,
    /// The index in `groups` of each row.
    rows: Box<[u16]>,
}

/// The labels of a group. Absent ones are empty.
#[derive(Clone, Copy)]
pub(super) struct GroupLabels<'a> {
    pub name: &'a str,
    /// Job and instance.
    pub target: [&'a str; 2],
    /// The values of [`SCOPE_LABELS`].
    pub scope: [&'a str; 3],
}

impl ChunkGroups {
    pub fn new(chunk: &Chunk) -> Self {
        let mut groups = Vec::new();
        let mut indexes = HashMap::new();

        let rows = chunk.iter().map(|series| {
            let symbols = symbols(series);
            *indexes.entry((symbols, series.metadata().map(Arc::as_ptr))).or_insert_with(|| {
                groups.push(symbols);
                (groups.len() - 1) as u16 // a chunk has at most 512 rows
            })
        });
        Self { rows: rows.collect(), groups: groups.as_slice().into() }
    }

    /// Returns the number of groups.
    pub fn count(&self) -> usize {
        self.groups.len()
    }

    /// Iterates over the group of each row.
    pub fn rows(&self) -> impl Iterator<Item = usize> {
        self.rows.iter().map(|group| usize::from(*group))
    }

    /// Returns the labels of a group. `chunk` must be the one that was grouped.
    pub fn labels<'a>(&self, group: usize, chunk: &'a Chunk) -> GroupLabels<'a> {
        let [name, job, instance, scope @ ..] =
            self.groups[group].map(|symbol| symbol.map_or("", |symbol| chunk.symbol(symbol)));

        GroupLabels { name, target: [job, instance], scope }
    }

    pub fn heap_bytes(&self) -> usize {
        size_of_val(&*self.groups) + size_of_val(&*self.rows)
    }
}

fn symbols(series: SeriesRef<'_>) -> Symbols {
    let mut symbols = Symbols::default();

    for (name, value) in series.symbols() {
        let name = series.chunk().symbol(name);
        if let Some(index) = LABELS.iter().position(|label| *label == name) {
            symbols[index] = Some(value);
        }
    }
    symbols
}
