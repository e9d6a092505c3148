//! Builds the deduplicated targets of a job from discovered label sets, in key order.

use std::sync::Arc;

use hashbrown::{HashMap, HashSet};
use model::Labels;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::config::Config;
use crate::engine::{DropReason, DroppedTarget, SyncResult};
use crate::journal::LabelCollision;
use crate::key::apply_aliases;
use crate::slots::Slots;
use crate::target::Target;

/// The maximum number of dropped label sets to keep for display. All are counted.
const MAX_DROPPED: usize = 1000;

pub(super) struct TargetSet {
    /// Sorted by key, then by ID.
    pub(super) targets: Arc<[Arc<Target>]>,
    pub(super) dropped: Vec<DroppedTarget>,
    /// Targets with the same labels.
    pub(super) collision: Option<LabelCollision>,
    pub(super) sync_result: SyncResult,
}

/// Builds the targets. Existing targets keep their scrape status.
pub(super) fn build(
    discovered: &[Labels],
    config: &Config,
    previous: &[Arc<Target>],
    slots: &dyn Slots,
) -> TargetSet {
    let mut targets = Vec::with_capacity(discovered.len());
    let mut sync_result = SyncResult::default();
    let mut dropped = Vec::new();
    let mut record_dropped = |labels: &Labels, reason| {
        if dropped.len() < MAX_DROPPED {
            dropped.push(DroppedTarget { discovered: labels.clone(), reason });
        }
    };
    for (index, labels) in discovered.iter().enumerate() {
        match Target::new(labels, config) {
            Ok(target) => targets.push(target),
            Err(error) => {
                record_dropped(labels, DropReason::Invalid(error.clone()));
                sync_result.failures.push((index, error));
            }
        }
    }
    apply_aliases(&mut targets, config, slots);
    // Among duplicates, keep the target with the smallest key, so that all nodes choose the same one
    // regardless of discovery order.
    targets.sort_by(|a, b| (a.key, a.id, a.request_url()).cmp(&(b.key, b.id, b.request_url())));
    let mut id_allocator = IdAllocator::with_capacity(targets.len());
    targets.retain_mut(|target| match id_allocator.allocate(target.id, target.request_url()) {
        Some(id) => {
            target.id = id;
            true
        }
        None => {
            record_dropped(&target.discovered, DropReason::Duplicate);
            sync_result.duplicates += 1;
            false
        }
    });
    let collision = id_allocator.collision(&targets);
    targets.sort_by_key(|target| (target.key, target.id));
    sync_result.targets = targets.len();
    sync_result.keys = targets.iter().map(|target| (target.key, target.interval_ms())).collect();
    sync_result.keys.dedup_by_key(|(key, _)| *key);
    TargetSet {
        targets: targets.into_iter().map(|target| reuse_existing(target, previous)).collect(),
        dropped,
        collision,
        sync_result,
    }
}

/// Returns the existing target if it is unchanged. A changed target inherits the scrape status.
fn reuse_existing(mut target: Target, previous: &[Arc<Target>]) -> Arc<Target> {
    let sort_key = (target.key, target.id);
    if let Ok(index) = previous.binary_search_by_key(&sort_key, |existing| (existing.key, existing.id)) {
        if previous[index].is_same(&target) {
            return previous[index].clone();
        }
        target.status = previous[index].status.clone();
    }
    Arc::new(target)
}

/// The targets of one key.
pub(super) fn targets_of_key(targets: &[Arc<Target>], key: u64) -> &[Arc<Target>] {
    let from = targets.partition_point(|target| target.key < key);
    let count = targets[from..].iter().take_while(|target| target.key == key).count();
    &targets[from..from + count]
}

/// Assigns distinct IDs to targets whose series have the same labels.
struct IdAllocator {
    /// The hashes of labels and URL.
    seen: HashSet<u64>,
    /// The number of targets per label hash.
    label_counts: HashMap<u64, u64>,
    /// The number of targets that repeat the labels of an earlier target.
    collision_count: usize,
}

impl IdAllocator {
    fn with_capacity(targets: usize) -> Self {
        Self {
            seen: HashSet::with_capacity(targets),
            label_counts: HashMap::with_capacity(targets),
            collision_count: 0,
        }
    }

    /// Returns the ID for a target with this label hash, or `None` if its labels and URL are a duplicate.
    fn allocate(&mut self, labels: u64, url: &str) -> Option<u64> {
        if !self.seen.insert(xxh3_64_with_seed(url.as_bytes(), labels)) {
            return None;
        }
        let number = self.label_counts.entry(labels).or_default();
        *number += 1;
        self.collision_count += usize::from(*number > 1);
        Some(if *number == 1 { labels } else { xxh3_64_with_seed(&number.to_le_bytes(), labels) })
    }

    /// Describes the targets with identical labels, using the first two in label order as examples.
    fn collision(&self, targets: &[Target]) -> Option<LabelCollision> {
        if self.collision_count == 0 {
            return None;
        }
        // The first target of each group has the label hash as its ID.
        let has_collision =
            |target: &&Target| self.label_counts.get(&target.id).is_some_and(|count| *count > 1);
        let labels = &targets.iter().filter(has_collision).min_by(|a, b| a.labels.cmp(&b.labels))?.labels;
        let mut urls =
            targets.iter().filter(|target| target.labels == *labels).map(|target| target.url.clone());
        Some(LabelCollision {
            targets: self.collision_count,
            labels: crate::redact_labels(labels),
            urls: [urls.next()?, urls.next()?],
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{KeyLabels, StandaloneSlots};

    fn build(discovered: &[Labels], config: &Config, previous: &[Arc<Target>]) -> TargetSet {
        super::build(discovered, config, previous, &StandaloneSlots)
    }

    fn config() -> Config {
        Config { job_name: "j".to_owned(), ..Config::default() }
    }

    fn labels(pairs: &[(&str, &str)]) -> Labels {
        pairs.iter().copied().collect()
    }

    #[test]
    fn duplicate_and_invalid_targets_are_dropped_with_reason() {
        let discovered = [
            labels(&[("__address__", "a"), ("__meta_x", "1")]),
            labels(&[("__address__", "a"), ("__meta_x", "2")]),
            labels(&[
                ("__address__", "a"),
                ("__scrape_interval__", "1m"),
                ("__tmp", "another key, the same series"),
            ]),
            labels(&[("__address__", "b")]),
            labels(&[("no", "address")]),
        ];
        let set = build(&discovered, &config(), &[]);
        assert_eq!((set.targets.len(), set.sync_result.targets, set.sync_result.keys.len()), (2, 2, 2));
        assert!(set.targets[0].key < set.targets[1].key);
        assert_eq!(
            (set.sync_result.duplicates, set.sync_result.failures.len(), set.sync_result.failures[0].0),
            (2, 1, 4)
        );
        let reasons: Vec<String> = set.dropped.iter().map(|dropped| dropped.reason.to_string()).collect();
        assert_eq!(
            reasons,
            ["no address (label __address__)", "duplicate of another target", "duplicate of another target"]
        );
        let reversed: Vec<Labels> = discovered.iter().rev().cloned().collect();
        assert_eq!(
            build(&reversed, &config(), &[]).sync_result.keys,
            set.sync_result.keys,
            "keys do not depend on discovery order"
        );
    }

    #[test]
    fn same_url_with_different_labels_shares_one_key() {
        let discovered = ["1", "2", "3"].map(|shard| labels(&[("__address__", "a"), ("shard", shard)]));
        let set = build(&discovered, &config(), &[]);
        assert_eq!((set.targets.len(), set.sync_result.targets, set.sync_result.duplicates), (3, 3, 0));
        assert!(set.collision.is_none());
        let [(key, interval)] = set.sync_result.keys[..] else { panic!("{:?}", set.sync_result.keys) };
        assert_eq!((targets_of_key(&set.targets, key).len(), interval), (3, 60_000));
        let spread = Config {
            key_labels: KeyLabels { included: vec!["shard".to_owned()], ..KeyLabels::default() },
            ..config()
        };
        assert_eq!(build(&discovered, &spread, &[]).sync_result.keys.len(), 3);
    }

    #[test]
    fn same_labels_with_different_urls_get_distinct_ids() {
        let discovered =
            ["/a", "/b", "/c"].map(|path| labels(&[("__address__", "a"), ("__metrics_path__", path)]));
        let set = build(&discovered, &config(), &[]);
        let ids: HashSet<u64> = set.targets.iter().map(|target| target.id).collect();
        assert_eq!((ids.len(), set.sync_result.keys.len()), (3, 3));
        assert!(ids.contains(&set.targets[0].labels.stable_hash()), "the first ID is the label hash");
        let collision = set.collision.unwrap().to_string();
        assert!(
            collision.contains("have the same labels {instance=\"a\", job=\"j\"}")
                && collision.contains("as do 1 more targets"),
            "{collision}"
        );
        let one_key = Config {
            key_labels: KeyLabels { excluded: vec!["__metrics_path__".to_owned()], ..KeyLabels::default() },
            ..config()
        };
        let set = build(&discovered, &one_key, &[]);
        assert_eq!((set.targets.len(), set.sync_result.keys.len()), (3, 1));
    }

    #[test]
    fn targets_are_found_by_key() {
        let set = build(&["a", "b", "c"].map(|address| labels(&[("__address__", address)])), &config(), &[])
            .targets;
        for target in set.iter() {
            assert!(matches!(targets_of_key(&set, target.key), [found] if Arc::ptr_eq(found, target)));
        }
        assert!(targets_of_key(&set, set[1].key + 1).is_empty());
        assert!(
            targets_of_key(&set, 0).is_empty()
                && targets_of_key(&set, u64::MAX).is_empty()
                && targets_of_key(&[], 1).is_empty()
        );
    }

    #[test]
    fn status_survives_rebuild() {
        let previous = build(&[labels(&[("__address__", "a")])], &config(), &[]).targets;
        previous[0].status.lock().samples = 7;
        let after = build(
            &[labels(&[("__address__", "a"), ("__meta_new", "x")]), labels(&[("__address__", "b")])],
            &config(),
            &previous,
        )
        .targets;
        let samples: usize = after.iter().map(|target| target.status().samples).sum();
        assert_eq!(samples, 7);
        let again = build(&[labels(&[("__address__", "b")])], &config(), &after).targets;
        assert!(after.iter().any(|target| Arc::ptr_eq(target, &again[0])), "an unchanged target is reused");
    }
}
