//! Builds the deduplicated targets of a job from discovered label sets, in key order.
//!
//! Only new label sets are converted to targets. Deduplication and ordering compare their cached hashes.

use std::sync::Arc;

use hashbrown::{HashMap, HashSet};
use model::{Labels, LabelsList, ListCache};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::config::Config;
use crate::engine::{DropReason, DroppedTarget, SyncResult};
use crate::journal::LabelCollision;
use crate::key::{KeyHint, key_hint};
use crate::slots::Slots;
use crate::target::{Target, TargetError};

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

/// A valid label set as a target, before aliases and deduplication.
#[derive(Clone)]
struct Candidate {
    target: Arc<Target>,
    hint: KeyHint,
    label_hash: u64,
    /// The hash of the labels and the URL.
    request_hash: u64,
    /// The number of the build that created it.
    build: u64,
}

impl Candidate {
    fn new(
        labels: &Labels,
        config: &Config,
        previous: &[Arc<Target>],
        build: u64,
    ) -> Result<Self, TargetError> {
        let target = Target::new(labels, config)?;
        let (hint, label_hash) = (key_hint(&target, config), target.id);
        let request_hash = xxh3_64_with_seed(target.request_url().as_bytes(), label_hash);
        let index = previous.binary_search_by_key(&(target.key, target.id), |old| (old.key, old.id));
        let target = reuse_existing(target, index.ok().map(|index| &previous[index]));
        Ok(Self { target, hint, label_hash, request_hash, build })
    }
}

/// A candidate with its identity in the set.
struct Member<'a> {
    key: u64,
    id: u64,
    domain: Option<&'a Arc<str>>,
    candidate: &'a Candidate,
}

impl Member<'_> {
    /// Returns the target. `existing` is the previous target with the same key and ID.
    fn to_target(&self, existing: Option<&Arc<Target>>, build: u64) -> Arc<Target> {
        let cached = &self.candidate.target;
        let has_own_identity = (self.key, self.id) == (cached.key, cached.id) && self.domain.is_none();
        // A candidate that was outside the previous set may still have the status of an earlier one.
        let has_current_status = match existing {
            Some(existing) => Arc::ptr_eq(&existing.status, &cached.status),
            None => self.candidate.build == build,
        };
        if has_own_identity && has_current_status {
            return cached.clone();
        }
        let mut target = Target::clone(cached);
        (target.key, target.id, target.domain) = (self.key, self.id, self.domain.cloned());
        target.status = Arc::default();
        reuse_existing(target, existing)
    }
}

/// Builds the successive target sets of a job. It caches one result per label set of the latest list.
#[derive(Default)]
pub(super) struct SetBuilder {
    candidates: ListCache<Result<Candidate, TargetError>>,
    builds: u64,
}

impl SetBuilder {
    /// Discards the cached targets. Call this when the configuration changes.
    pub(super) fn clear(&mut self) {
        self.candidates.clear();
    }

    /// Builds the targets. Existing targets keep their scrape status.
    pub(super) fn build(
        &mut self,
        discovered: &LabelsList,
        config: &Config,
        previous: &[Arc<Target>],
        slots: &dyn Slots,
    ) -> TargetSet {
        self.builds += 1;
        let build = self.builds;
        let mut sync_result = SyncResult::default();
        self.candidates.update(discovered, |labels| {
            sync_result.converted += 1;
            Some(Candidate::new(labels, config, previous, build))
        });
        let mut dropped = Vec::new();
        let mut record_dropped = |labels: &Labels, reason| {
            if dropped.len() < MAX_DROPPED {
                dropped.push(DroppedTarget { discovered: labels.clone(), reason });
            }
        };
        let mut candidates: Vec<&Candidate> = Vec::with_capacity(discovered.len());
        for (index, (labels, result)) in discovered.iter().zip(self.candidates.iter()).enumerate() {
            match result {
                Ok(candidate) => candidates.push(candidate),
                Err(error) => {
                    record_dropped(labels, DropReason::Invalid(error.clone()));
                    sync_result.failures.push((index, error.clone()));
                }
            }
        }
        let aliases = slots.aliases(&|| candidates.iter().map(|candidate| candidate.hint).collect());
        let mut members: Vec<Member<'_>> = Vec::with_capacity(candidates.len());
        for candidate in candidates {
            let alias = aliases.get(&candidate.hint.key);
            members.push(Member {
                key: alias.map_or(candidate.hint.key, |alias| alias.key),
                id: candidate.label_hash,
                domain: alias.and_then(|alias| alias.domain.as_ref()),
                candidate,
            });
        }
        // Among duplicates, keep the target with the smallest key, so that all nodes choose the same one
        // regardless of discovery order.
        members.sort_by(|a, b| {
            let by_url = || a.candidate.target.request_url().cmp(b.candidate.target.request_url());
            (a.key, a.id).cmp(&(b.key, b.id)).then_with(by_url)
        });
        let mut id_allocator = IdAllocator::with_capacity(members.len());
        members.retain_mut(|member| match id_allocator.allocate(member.id, member.candidate.request_hash) {
            Some(id) => {
                member.id = id;
                true
            }
            None => {
                record_dropped(&member.candidate.target.discovered, DropReason::Duplicate);
                sync_result.duplicates += 1;
                false
            }
        });
        let collision = id_allocator.collision(&members);
        members.sort_by_key(|member| (member.key, member.id));
        let targets = merge(&members, previous, build);
        sync_result.targets = targets.len();
        sync_result.keys = targets.iter().map(|target| (target.key, target.interval_ms())).collect();
        sync_result.keys.dedup_by_key(|(key, _)| *key);
        TargetSet { targets, dropped, collision, sync_result }
    }
}

/// Returns the target of each member. Both lists are sorted by key, then by ID.
fn merge(members: &[Member<'_>], previous: &[Arc<Target>], build: u64) -> Arc<[Arc<Target>]> {
    let mut previous = previous.iter().peekable();
    let targets = members.iter().map(|member| {
        let identity = (member.key, member.id);
        while previous.next_if(|old| (old.key, old.id) < identity).is_some() {}
        member.to_target(previous.next_if(|old| (old.key, old.id) == identity), build)
    });
    targets.collect()
}

/// Returns the existing target if it is unchanged. A changed target inherits the scrape status.
fn reuse_existing(mut target: Target, existing: Option<&Arc<Target>>) -> Arc<Target> {
    if let Some(existing) = existing {
        if existing.is_same(&target) {
            return existing.clone();
        }
        target.status = existing.status.clone();
    }
    Arc::new(target)
}

/// Returns the targets that only `new` contains, and the IDs of those that only `old` contains. A changed
/// target appears in both results.
pub(super) fn difference<'a>(
    old: &[Arc<Target>],
    new: &'a [Arc<Target>],
) -> (Vec<&'a Arc<Target>>, Vec<u64>) {
    let (mut added, mut removed) = (Vec::new(), Vec::new());
    let mut old = old.iter().peekable();
    for target in new {
        let is_replaced =
            |old: &&Arc<Target>| !Arc::ptr_eq(old, target) && (old.key, old.id) <= (target.key, target.id);
        while let Some(replaced) = old.next_if(is_replaced) {
            removed.push(replaced.id);
        }
        if old.next_if(|old| Arc::ptr_eq(old, target)).is_none() {
            added.push(target);
        }
    }
    removed.extend(old.map(|target| target.id));
    (added, removed)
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
    fn allocate(&mut self, labels: u64, request_hash: u64) -> Option<u64> {
        if !self.seen.insert(request_hash) {
            return None;
        }
        let number = self.label_counts.entry(labels).or_default();
        *number += 1;
        self.collision_count += usize::from(*number > 1);
        Some(if *number == 1 { labels } else { xxh3_64_with_seed(&number.to_le_bytes(), labels) })
    }

    /// Describes the targets with identical labels, using the first two in label order as examples.
    fn collision(&self, members: &[Member<'_>]) -> Option<LabelCollision> {
        if self.collision_count == 0 {
            return None;
        }
        // The first target of each group has the label hash as its ID.
        let colliding =
            members.iter().filter(|member| self.label_counts.get(&member.id).is_some_and(|count| *count > 1));
        let labels = colliding.map(|member| &member.candidate.target.labels).min()?;
        let targets = members.iter().map(|member| &member.candidate.target);
        let mut urls = targets.filter(|target| target.labels == *labels).map(|target| target.url.clone());
        Some(LabelCollision {
            targets: self.collision_count,
            labels: crate::redact_labels(labels),
            urls: [urls.next()?, urls.next()?],
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::{KeyLabels, StandaloneSlots};

    fn build(discovered: &[Labels], config: &Config, previous: &[Arc<Target>]) -> TargetSet {
        let list: LabelsList = discovered.iter().cloned().collect();
        SetBuilder::default().build(&list, config, previous, &StandaloneSlots)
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
    fn only_changed_label_sets_are_converted_and_rescheduled() {
        let address = |number: usize| labels(&[("__address__", &format!("host-{number}"))]);
        let mut items: Vec<Labels> = (0..2000).map(address).collect();
        let list: LabelsList = items.iter().cloned().collect();
        let mut builder = SetBuilder::default();
        let before = builder.build(&list, &config(), &[], &StandaloneSlots).targets;
        items[7] = address(5000);
        items[900] = labels(&[("__address__", "host-900"), ("__meta_ready", "true")]);
        items.remove(1500);
        let after = builder.build(&list.updated(&items), &config(), &before, &StandaloneSlots);
        let (added, removed) = difference(&before, &after.targets);
        assert_eq!((after.sync_result.converted, added.len(), removed.len()), (2, 2, 3));
    }

    /// Covers invalid targets, duplicates, shared keys and equal labels with different URLs.
    fn variant(number: usize) -> Labels {
        labels(&[
            ("__address__", ["a", "b", "c", ""][number % 4]),
            ("__metrics_path__", ["/x", "/y"][number / 4 % 2]),
            ("shard", ["1", "2"][number / 8 % 2]),
            ("__meta_version", ["1", "2"][number / 16 % 2]),
        ])
    }

    fn describe(set: &TargetSet) -> String {
        let SyncResult { keys, failures, duplicates, .. } = &set.sync_result;
        format!("{:?} {:?} {:?} {keys:?} {failures:?} {duplicates}", set.targets, set.dropped, set.collision)
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn incremental_set_equals_full_build(
            lists in prop::collection::vec(prop::collection::vec(0..32_usize, 0..24), 1..8),
        ) {
            let (mut builder, mut list) = (SetBuilder::default(), LabelsList::default());
            let mut previous: Arc<[Arc<Target>]> = Arc::default();
            for numbers in lists {
                let items: Vec<Labels> = numbers.into_iter().map(variant).collect();
                list = list.updated(&items);
                let set = builder.build(&list, &config(), &previous, &StandaloneSlots);
                prop_assert_eq!(describe(&set), describe(&build(&items, &config(), &previous)));

                let (added, removed) = difference(&previous, &set.targets);
                let mut ids: HashSet<u64> = previous.iter().map(|target| target.id).collect();
                ids.retain(|id| !removed.contains(id));
                ids.extend(added.iter().map(|target| target.id));
                prop_assert_eq!(ids, set.targets.iter().map(|target| target.id).collect::<HashSet<u64>>());
                for target in set.targets.iter() {
                    target.status.lock().samples += 1;
                }
                previous = set.targets;
            }
        }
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
