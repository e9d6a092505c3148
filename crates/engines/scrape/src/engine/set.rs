//! Builds the deduplicated targets of a job from discovered label sets, in key order.
//!
//! Only new label sets are converted to targets. Duplicates and IDs depend only on targets with the same
//! series labels, so a build resolves those groups that a change affects, and keeps the other targets.

use std::sync::Arc;

use hashbrown::{HashMap, HashSet};
use model::{Labels, LabelsList, ListCache};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::config::Config;
use crate::engine::ids::SortKey;
use crate::engine::target_list::TargetList;
use crate::engine::{DropReason, DroppedTarget, SyncResult};
use crate::journal::LabelCollision;
use crate::key::{KeyAlias, KeyHint, key_hint};
use crate::slots::Slots;
use crate::target::{Target, TargetError};

/// The maximum number of dropped label sets to keep for display. All are counted.
const MAX_DROPPED: usize = 1000;

#[derive(Default)]
pub(super) struct TargetSet {
    pub(super) targets: TargetList,
    pub(super) dropped: Vec<DroppedTarget>,
    /// Targets with the same labels.
    pub(super) collision: Option<LabelCollision>,
    pub(super) sync_result: SyncResult,
}

impl TargetSet {
    fn record_dropped(&mut self, labels: &Labels, reason: DropReason) {
        if self.dropped.len() < MAX_DROPPED {
            self.dropped.push(DroppedTarget { discovered: labels.clone(), reason });
        }
    }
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
    fn new(labels: &Labels, config: &Config, previous: &TargetList, build: u64) -> Result<Self, TargetError> {
        let target = Target::new(labels, config)?;
        let (hint, label_hash) = (key_hint(&target, config), target.id);
        let request_hash = xxh3_64_with_seed(target.request_url().as_bytes(), label_hash);
        let existing = previous.get(SortKey::of(&target));
        Ok(Self { target: reuse_existing(target, existing), hint, label_hash, request_hash, build })
    }

    /// Returns the place that the target has without an alias, if it is the first with its labels.
    fn natural_place(&self) -> SortKey {
        SortKey { key: self.hint.key, id: self.label_hash }
    }
}

/// A candidate with its identity in the set.
struct Member<'a> {
    key: u64,
    id: u64,
    domain: Option<&'a Arc<str>>,
    candidate: &'a Candidate,
}

impl<'a> Member<'a> {
    fn new(candidate: &'a Candidate, alias: Option<&'a KeyAlias>) -> Self {
        Self {
            key: alias.map_or(candidate.hint.key, |alias| alias.key),
            id: candidate.label_hash,
            domain: alias.and_then(|alias| alias.domain.as_ref()),
            candidate,
        }
    }

    fn place(&self) -> SortKey {
        SortKey { key: self.key, id: self.id }
    }

    fn has_natural_identity(&self) -> bool {
        self.place() == self.candidate.natural_place() && self.domain.is_none()
    }

    /// Returns the target. `existing` is the previous target with the same key and ID.
    fn to_target(&self, existing: Option<&Arc<Target>>, build: u64) -> Arc<Target> {
        let cached = &self.candidate.target;
        // A candidate that was outside the previous set may still have the status of an earlier one.
        let has_current_status = match existing {
            Some(existing) => Arc::ptr_eq(&existing.status, &cached.status),
            None => self.candidate.build == build,
        };
        if self.has_natural_identity() && has_current_status {
            return cached.clone();
        }
        let mut target = Target::clone(cached);
        (target.key, target.id, target.domain) = (self.key, self.id, self.domain.cloned());
        target.status = Arc::default();
        reuse_existing(target, existing)
    }
}

/// The groups of candidates that a build resolves again.
#[derive(Default)]
struct AffectedGroups {
    label_hashes: HashSet<u64>,
    /// The places that their targets may have in the previous list.
    places: HashSet<SortKey>,
}

impl AffectedGroups {
    fn add(&mut self, candidate: &Candidate, place: SortKey) {
        self.label_hashes.insert(candidate.label_hash);
        self.places.insert(place);
    }
}

/// Builds the successive target sets of a job. It caches one result per label set of the latest list.
#[derive(Default)]
pub(super) struct SetBuilder {
    candidates: ListCache<Result<Candidate, TargetError>>,
    /// The groups with an alias or several candidates. They depend on the cluster and on the order of
    /// discovery, so every build resolves them.
    irregular: AffectedGroups,
    builds: u64,
}

impl SetBuilder {
    /// Discards the cached targets. Call this when the configuration changes.
    pub(super) fn clear(&mut self) {
        self.candidates.clear();
    }

    /// Builds the successor of `previous`, the result of the last call. Existing targets keep their scrape
    /// status.
    pub(super) fn build(
        &mut self,
        discovered: &LabelsList,
        config: &Config,
        previous: &TargetList,
        slots: &dyn Slots,
    ) -> TargetSet {
        self.builds += 1;
        let build = self.builds;
        let mut set = TargetSet::default();
        let discarded = self.candidates.update(discovered, |labels| {
            set.sync_result.converted += 1;
            Some(Candidate::new(labels, config, previous, build))
        });

        let mut candidates: Vec<&Candidate> = Vec::with_capacity(discovered.len());
        for (index, (labels, result)) in discovered.iter().zip(self.candidates.iter()).enumerate() {
            match result {
                Ok(candidate) => candidates.push(candidate),
                Err(error) => {
                    set.record_dropped(labels, DropReason::Invalid(error.clone()));
                    set.sync_result.failures.push((index, error.clone()));
                }
            }
        }
        let aliases = slots.aliases(&|| candidates.iter().map(|candidate| candidate.hint).collect());

        // Without a cached candidate, as after a reload, no previous target remains.
        if candidates.iter().any(|candidate| candidate.build != build) {
            set.targets = previous.clone();
        }

        let mut affected = std::mem::take(&mut self.irregular);
        let is_affected =
            |candidate: &&Candidate| candidate.build == build || aliases.contains_key(&candidate.hint.key);
        for candidate in candidates.iter().copied().filter(is_affected).chain(discarded.iter().flatten()) {
            affected.add(candidate, candidate.natural_place());
        }
        candidates.retain(|candidate| affected.label_hashes.contains(&candidate.label_hash));
        affected.places.extend(candidates.iter().map(|candidate| candidate.natural_place()));

        let members =
            candidates.iter().map(|candidate| Member::new(candidate, aliases.get(&candidate.hint.key)));
        let members = deduplicate(members.collect(), &mut set, &mut self.irregular);
        let targets = members.iter().map(|member| member.to_target(previous.get(member.place()), build));

        set.targets = set.targets.updated(&affected.places, targets.collect());
        set.sync_result.targets = set.targets.len();
        set.sync_result.keys = set.targets.keys();
        set
    }
}

/// Drops duplicates, and gives distinct IDs to the other members. Both are reported in `set`.
fn deduplicate<'a>(
    mut members: Vec<Member<'a>>,
    set: &mut TargetSet,
    irregular: &mut AffectedGroups,
) -> Vec<Member<'a>> {
    // Among duplicates, keep the target with the smallest key, so that all nodes choose the same one
    // regardless of discovery order.
    members.sort_by(|a, b| {
        let by_url = || a.candidate.target.request_url().cmp(b.candidate.target.request_url());
        a.place().cmp(&b.place()).then_with(by_url)
    });

    let mut id_allocator = IdAllocator::with_capacity(members.len());
    members.retain_mut(|member| {
        let Some(id) = id_allocator.allocate(member.id, member.candidate.request_hash) else {
            set.record_dropped(&member.candidate.target.discovered, DropReason::Duplicate);
            set.sync_result.duplicates += 1;
            irregular.add(member.candidate, member.place());
            return false;
        };

        member.id = id;
        if !member.has_natural_identity() {
            irregular.add(member.candidate, member.place());
        }
        true
    });

    set.collision = id_allocator.collision(&members);
    members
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
    use crate::engine::target_list::TargetChanges;
    use crate::{KeyLabels, StandaloneSlots};

    fn build(discovered: &[Labels], config: &Config, previous: &TargetList) -> TargetSet {
        let list: LabelsList = discovered.iter().cloned().collect();
        SetBuilder::default().build(&list, config, previous, &StandaloneSlots)
    }

    fn nth(targets: &TargetList, position: usize) -> &Arc<Target> {
        targets.iter().nth(position).unwrap()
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
        let set = build(&discovered, &config(), &TargetList::default());
        assert_eq!((set.targets.len(), set.sync_result.targets, set.sync_result.keys.len()), (2, 2, 2));
        assert!(nth(&set.targets, 0).key < nth(&set.targets, 1).key);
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
            build(&reversed, &config(), &TargetList::default()).sync_result.keys,
            set.sync_result.keys,
            "keys do not depend on discovery order"
        );
    }

    #[test]
    fn same_url_with_different_labels_shares_one_key() {
        let discovered = ["1", "2", "3"].map(|shard| labels(&[("__address__", "a"), ("shard", shard)]));
        let set = build(&discovered, &config(), &TargetList::default());
        assert_eq!((set.targets.len(), set.sync_result.targets, set.sync_result.duplicates), (3, 3, 0));
        assert!(set.collision.is_none());
        let [(key, interval)] = set.sync_result.keys[..] else { panic!("{:?}", set.sync_result.keys) };
        assert_eq!((set.targets.of_key(key).len(), interval), (3, 60_000));
        let spread = Config {
            key_labels: KeyLabels { included: vec!["shard".to_owned()], ..KeyLabels::default() },
            ..config()
        };
        assert_eq!(build(&discovered, &spread, &TargetList::default()).sync_result.keys.len(), 3);
    }

    #[test]
    fn same_labels_with_different_urls_get_distinct_ids() {
        let discovered =
            ["/a", "/b", "/c"].map(|path| labels(&[("__address__", "a"), ("__metrics_path__", path)]));
        let set = build(&discovered, &config(), &TargetList::default());
        let ids: HashSet<u64> = set.targets.iter().map(|target| target.id).collect();
        assert_eq!((ids.len(), set.sync_result.keys.len()), (3, 3));
        assert!(ids.contains(&nth(&set.targets, 0).labels.stable_hash()), "the first ID is the label hash");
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
        let set = build(&discovered, &one_key, &TargetList::default());
        assert_eq!((set.targets.len(), set.sync_result.keys.len()), (3, 1));
    }

    #[test]
    fn targets_are_found_by_key() {
        let set = build(
            &["a", "b", "c"].map(|address| labels(&[("__address__", address)])),
            &config(),
            &TargetList::default(),
        )
        .targets;
        for target in set.iter() {
            assert!(matches!(set.of_key(target.key), [found] if Arc::ptr_eq(found, target)));
        }
        assert!(set.of_key(nth(&set, 1).key + 1).is_empty());
        assert!(
            set.of_key(0).is_empty()
                && set.of_key(u64::MAX).is_empty()
                && TargetList::default().of_key(1).is_empty()
        );
    }

    #[test]
    fn only_changed_label_sets_are_converted_and_rescheduled() {
        let address = |number: usize| labels(&[("__address__", &format!("host-{number}"))]);
        let mut items: Vec<Labels> = (0..2000).map(address).collect();
        let list: LabelsList = items.iter().cloned().collect();
        let mut builder = SetBuilder::default();
        let before = builder.build(&list, &config(), &TargetList::default(), &StandaloneSlots).targets;
        items[7] = address(5000);
        items[900] = labels(&[("__address__", "host-900"), ("__meta_ready", "true")]);
        items.remove(1500);
        let after = builder.build(&list.updated(&items), &config(), &before, &StandaloneSlots);
        let TargetChanges { added, removed } = after.targets.changes_since(&before);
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

    /// Gives an alias to the keys that leave this remainder when divided by 5.
    struct AliasingSlots {
        remainder: u64,
    }

    impl Slots for AliasingSlots {
        fn phase_ms(&self, _: u64, _: u64) -> u64 {
            0
        }

        fn begin(&self, _: u64, _: u64) -> bool {
            true
        }

        fn aliases(&self, hints: &dyn Fn() -> Vec<KeyHint>) -> std::collections::HashMap<u64, KeyAlias> {
            let alias = |key: u64| match self.remainder % 2 {
                0 => KeyAlias { key: !key, domain: None },
                _ => KeyAlias { key, domain: Some("other".into()) },
            };
            let keys = hints().into_iter().map(|hint| hint.key);
            keys.filter(|key| key % 5 == self.remainder).map(|key| (key, alias(key))).collect()
        }
    }

    fn describe(set: &TargetSet) -> String {
        let SyncResult { keys, failures, duplicates, .. } = &set.sync_result;
        format!("{:?} {:?} {:?} {keys:?} {failures:?} {duplicates}", set.targets, set.dropped, set.collision)
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(128))]

        #[test]
        fn incremental_set_equals_full_build(
            steps in prop::collection::vec((prop::collection::vec(0..32_usize, 0..24), 0..12_u64), 1..8),
        ) {
            let (mut builder, mut list) = (SetBuilder::default(), LabelsList::default());
            let mut previous = TargetList::default();
            for (numbers, remainder) in steps {
                let items: Vec<Labels> = numbers.into_iter().map(variant).collect();
                list = list.updated(&items);
                let slots = AliasingSlots { remainder };
                let set = builder.build(&list, &config(), &previous, &slots);
                let expected = SetBuilder::default().build(&list, &config(), &previous, &slots);
                prop_assert_eq!(describe(&set), describe(&expected));

                let TargetChanges { added, removed } = set.targets.changes_since(&previous);
                let mut ids: HashSet<u64> = previous.iter().map(|target| target.id).collect();
                ids.retain(|id| removed.iter().all(|target| target.id != *id));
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
        let previous = build(&[labels(&[("__address__", "a")])], &config(), &TargetList::default()).targets;
        nth(&previous, 0).status.lock().samples = 7;
        let after = build(
            &[labels(&[("__address__", "a"), ("__meta_new", "x")]), labels(&[("__address__", "b")])],
            &config(),
            &previous,
        )
        .targets;
        let samples: usize = after.iter().map(|target| target.status().samples).sum();
        assert_eq!(samples, 7);
        let again = build(&[labels(&[("__address__", "b")])], &config(), &after).targets;
        assert!(
            after.iter().any(|target| Arc::ptr_eq(target, nth(&again, 0))),
            "an unchanged target is reused"
        );
    }
}
