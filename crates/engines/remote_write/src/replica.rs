//! Identifies the replica that a batch belongs to.
//!
//! The HA trackers of Mimir and Cortex accept or drop a whole request based on its first series, so a request
//! must not mix replicas. The replica is derived from the labels, which also works for batches that were read
//! from disk or adopted from another node.

use std::hash::{DefaultHasher, Hash, Hasher};

use model::{Layout, SeriesRef};

/// The default replica label of the HA tracker.
const REPLICA_LABEL: &str = "__replica__";
/// The default label of the set of replicas among which the HA tracker elects one.
const CLUSTER_LABEL: &str = "cluster";

/// Returns a key that differs between replicas, or 0 for series without a replica label.
///
/// The name of the label is configurable in `prometheus.scrape`, so any label with one of its values (`r0`,
/// `r1`, ...) counts if the first and the last series share it. An unrelated label with such a value only
/// causes separate requests.
pub(crate) fn group(layout: &Layout) -> u64 {
    let Some(first) = layout.iter().find(has_labels) else { return 0 };

    let mut hasher = None;
    for (name, value) in first.iter() {
        let has_replica_value = matches!(value.as_bytes(), [b'r', b'0'..=b'9']);
        if name == REPLICA_LABEL || has_replica_value && last_value(layout, name) == Some(value) {
            (name, value).hash(hasher.get_or_insert_with(DefaultHasher::new));
        }
    }

    hasher.map_or(0, |mut hasher| {
        first.get(CLUSTER_LABEL).hash(&mut hasher);
        hasher.finish()
    })
}

/// Returns the value of a label in the last series.
fn last_value<'a>(layout: &'a Layout, name: &str) -> Option<&'a str> {
    let chunks = layout.chunks().iter().rev();
    let mut from_last = chunks.flat_map(|chunk| (0..chunk.len()).rev().map(|row| chunk.series(row)));

    from_last.find(has_labels)?.get(name)
}

/// Returns false for a series that the write relabeling of another node has dropped.
fn has_labels(series: &SeriesRef<'_>) -> bool {
    series.iter().next().is_some()
}

#[cfg(test)]
mod tests {
    use model::LayoutBuilder;

    use super::*;

    fn group_of(series: &[&[(&str, &str)]]) -> u64 {
        let mut builder = LayoutBuilder::default();
        series.iter().for_each(|labels| builder.push(labels.iter().copied()).unwrap());
        group(&builder.finish())
    }

    #[test]
    fn only_replica_and_cluster_labels_separate_batches() {
        let mut groups = vec![
            group_of(&[&[("job", "a")]]),
            group_of(&[&[("__replica__", "prometheus-0")]]),
            group_of(&[&[("__replica__", "prometheus-1")]]),
            group_of(&[&[("__replica__", "prometheus-1"), ("cluster", "b")]]),
            group_of(&[&[("copy", "r0")]]),
            group_of(&[&[("copy", "r1")]]),
        ];
        assert_eq!(group_of(&[&[("copy", "r1"), ("job", "b")]]), groups[5]);
        assert_eq!(group_of(&[&[("cluster", "b")]]), 0);
        assert_eq!(group_of(&[&[("device", "r0")], &[("device", "r1")]]), 0);
        groups.sort_unstable();
        groups.dedup();
        assert_eq!(groups.len(), 6);
    }
}
