//! Tracks the metric families of an endpoint's series. Families of scraped targets are kept while their
//! chunks exist, and families of pushed series until they have been sent.

use std::sync::{Arc, Weak};

use hashbrown::{HashMap, HashSet};
use model::{Chunk, Layout, Metadata};
use parking_lot::Mutex;

/// The maximum number of families to send, far above the needs of a cluster with similar targets. Further
/// families are counted as dropped.
const MAX_FAMILIES: usize = 100_000;
/// The maximum total size of their strings. See [`MAX_FAMILIES`].
const MAX_BYTES: usize = 32 << 20;
/// The minimum number of chunks before the table is swept.
const MIN_SWEEP_ENTRIES: usize = 1024;

/// The known families of an endpoint.
#[derive(Default)]
pub(crate) struct FamilyTracker {
    table: Mutex<Table>,
}

#[derive(Default)]
struct Table {
    chunks: HashMap<u64, Weak<Chunk>>,
    sweep_at: usize,
    /// The families seen since the last collection, even if their chunks were dropped.
    recent: FamilySet,
}

/// A set of distinct families, bounded by the limits.
#[derive(Default)]
struct FamilySet {
    families: HashSet<Arc<Metadata>>,
    bytes: usize,
    dropped: usize,
}

impl FamilyTracker {
    /// Records the families of a layout. A known chunk costs one lookup.
    pub fn record(&self, layout: &Layout) {
        let mut table = self.table.lock();
        for chunk in layout.chunks().iter().filter(|chunk| !chunk.families().is_empty()) {
            table.record(chunk);
        }
    }

    /// Returns all known families, and the number dropped because of the limits.
    pub fn collect(&self) -> (Vec<Arc<Metadata>>, usize) {
        let mut table = self.table.lock();
        table.sweep();
        let mut all = std::mem::take(&mut table.recent);
        for chunk in table.chunks.values().filter_map(Weak::upgrade) {
            all.extend(&chunk);
        }
        let mut families: Vec<Arc<Metadata>> = all.families.into_iter().collect();
        families.sort_unstable_by(|a, b| a.family.cmp(&b.family).then_with(|| a.help.cmp(&b.help)));
        (families, all.dropped)
    }
}

impl Table {
    fn record(&mut self, chunk: &Arc<Chunk>) {
        if self.chunks.contains_key(&chunk.id()) {
            return;
        }
        if self.chunks.len() >= self.sweep_at.max(MIN_SWEEP_ENTRIES) {
            self.sweep();
            self.sweep_at = 2 * self.chunks.len();
        }
        self.chunks.insert(chunk.id(), Arc::downgrade(chunk));
        self.recent.extend(chunk);
    }

    fn sweep(&mut self) {
        self.chunks.retain(|_, chunk| chunk.strong_count() > 0);
    }
}

impl FamilySet {
    fn extend(&mut self, chunk: &Chunk) {
        for family in chunk.families() {
            if self.families.contains(family) {
                continue;
            }
            let bytes = family.family.len() + family.help.len() + family.unit.len();
            if self.families.len() < MAX_FAMILIES && self.bytes + bytes <= MAX_BYTES {
                self.bytes += bytes;
                self.families.insert(family.clone());
            } else {
                self.dropped += 1;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use model::{LayoutBuilder, MetricType};

    use super::*;

    fn layout(families: &[(&str, &str)]) -> Layout {
        let mut builder = LayoutBuilder::default();
        for (family, help) in families {
            let metadata = Metadata {
                family: (*family).into(),
                kind: MetricType::Gauge,
                help: (*help).into(),
                unit: "".into(),
            };
            builder
                .push_with_metadata([("__name__", *family)].into_iter(), Some(&metadata.shared()))
                .unwrap();
        }
        builder.finish()
    }

    fn names(families: &FamilyTracker) -> Vec<String> {
        families.collect().0.iter().map(|family| format!("{}: {}", family.family, family.help)).collect()
    }

    #[test]
    fn scraped_families_are_kept_while_their_series_exist() {
        let families = FamilyTracker::default();
        let first = layout(&[("up", "Whether."), ("cpu", "Seconds.")]);
        let second = layout(&[("up", "Whether."), ("cpu", "Seconds of another version.")]);
        for _ in 0..3 {
            families.record(&first);
            families.record(&second);
        }
        for _ in 0..2 {
            assert_eq!(
                names(&families),
                ["cpu: Seconds of another version.", "cpu: Seconds.", "up: Whether."]
            );
        }
        drop(second);
        assert_eq!(names(&families), ["cpu: Seconds.", "up: Whether."]);
    }

    #[test]
    fn pushed_families_are_collected_once() {
        let families = FamilyTracker::default();
        families.record(&layout(&[("pushed", "Once.")]));
        assert_eq!(names(&families), ["pushed: Once."]);
        assert!(names(&families).is_empty());
    }

    #[test]
    fn families_beyond_limit_are_counted_as_dropped() {
        let help = "x".repeat(MAX_BYTES / 3);
        let families = FamilyTracker::default();
        let layout = layout(&[("a", &help), ("b", &help), ("c", &help), ("d", "short")]);
        families.record(&layout);
        let (collected, dropped) = families.collect();
        assert_eq!(
            (collected.iter().map(|family| &*family.family).collect::<Vec<_>>(), dropped),
            (vec!["a", "b", "d"], 2)
        );
    }

    #[test]
    fn dropped_chunks_do_not_accumulate() {
        let families = FamilyTracker::default();
        (0..5 * MIN_SWEEP_ENTRIES).for_each(|_| families.record(&layout(&[("pushed", "Once.")])));
        assert!(families.table.lock().chunks.len() <= MIN_SWEEP_ENTRIES + 1);
    }
}
