//! Builds the deduplicated targets of a job from discovered label sets, in key order.
//!
//! Only new label sets are converted to targets. Duplicates and IDs depend only on targets with the same
//! series labels, so a build resolves those groups that a change affects, and keeps the other targets.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hashbrown::HashSet;
use key_map::KeyMap;
use model::{Labels, LabelsList};

use crate::engine::candidates::{Candidate, CandidateIndex, GroupId};
use crate::engine::conversion::{ConversionChanges, Conversions, Converted};
use crate::engine::group::{Group, effective_key};
use crate::engine::ids::{ClaimKey, SortKey};
use crate::engine::list_order::OrderChange;
use crate::engine::stub::{TargetReuse, TargetStub};
use crate::engine::target_list::TargetList;
use crate::engine::{DropReason, DroppedTarget, SyncResult};
use crate::identity::{KeyAlias, KeyHint, redact_labels};
use crate::settings::{Config, Ownership};
use crate::target::continuation::EndedTarget;
use crate::target::journal::{DroppedTargets, LabelCollision};
use crate::target::slots::Slots;
use crate::target::{Target, TargetError};

/// The maximum number of dropped label sets to list. All are counted.
const MAX_DROPPED: usize = 1000;
/// The maximum number of targets that an ended one is compared with. A job without an `instance` rule can
/// have thousands with the same labels.
const MAX_CONTINUING: usize = 16;

pub(super) struct TargetSet {
    pub(super) targets: TargetList,
    pub(super) invalid: Option<DroppedTargets>,
    /// Targets with the same labels.
    pub(super) collision: Option<LabelCollision>,
    pub(super) sync_result: SyncResult,
}

/// The groups that a build resolves again.
#[derive(Default)]
struct AffectedGroups {
    ids: HashSet<GroupId>,
    /// The places of their previous members.
    places: HashSet<SortKey>,
}

/// The label sets that do not simply become a target each.
#[derive(Default)]
struct Irregularities {
    invalid_count: usize,
    invalid_by_reason: BTreeMap<String, usize>,
    duplicate_count: usize,
    with_duplicates: BTreeSet<GroupId>,
    /// The number of targets that repeat the labels of another one.
    collision_count: usize,
    /// The first two URLs of each group with several members.
    collisions: BTreeMap<Labels, [Box<str>; 2]>,
}

impl Irregularities {
    fn add_invalid(&mut self, error: &TargetError) {
        self.invalid_count += 1;
        *self.invalid_by_reason.entry(error.to_string()).or_default() += 1;
    }

    fn remove_invalid(&mut self, error: &TargetError) {
        self.invalid_count -= 1;
        if let Some((reason, count @ 2..)) = self.invalid_by_reason.remove_entry(&error.to_string()) {
            self.invalid_by_reason.insert(reason, count - 1);
        }
    }

    fn add_group(&mut self, id: GroupId, group: &Group) {
        self.duplicate_count += group.duplicates.len();
        self.with_duplicates.extend(group.duplicates.first().map(|_| id));

        if let [first, second, ..] = &group.members[..] {
            self.collision_count += group.members.len() - 1;
            let [first, second] = [first, second].map(|member| member.candidate.target());
            self.collisions.insert(first.labels.clone(), [first.url.clone(), second.url.clone()]);
        }
    }

    fn remove_group(&mut self, id: GroupId, group: &Group) {
        self.duplicate_count -= group.duplicates.len();
        self.with_duplicates.remove(&id);

        if let [first, _, ..] = &group.members[..] {
            self.collision_count -= group.members.len() - 1;
            self.collisions.remove(&first.candidate.target().labels);
        }
    }

    fn collision(&self) -> Option<LabelCollision> {
        let (labels, urls) = self.collisions.first_key_value()?;
        Some(LabelCollision {
            targets: self.collision_count,
            labels: redact_labels(labels),
            urls: urls.clone(),
        })
    }
}

/// Builds the successive target sets of one configuration of a job.
#[derive(Default)]
pub(super) struct SetBuilder {
    conversions: Conversions,
    candidates: CandidateIndex,
    hints: KeyMap<KeyHint>,
    aliases: KeyMap<KeyAlias>,
    irregularities: Irregularities,
    targets: TargetList,
    /// Applies to the next build only.
    reuse: TargetReuse,
    #[cfg(test)]
    resolved_groups: usize,
}

impl SetBuilder {
    /// Returns a builder whose first set shares no target with the previous set.
    pub(super) fn copying_targets() -> Self {
        Self { reuse: TargetReuse::Never, ..Self::default() }
    }

    /// Builds the next set. The targets that are also in `previous` keep their scrape status.
    pub(super) fn build(
        &mut self,
        discovered: &LabelsList,
        config: &Config,
        previous: &TargetList,
        slots: &dyn Slots,
    ) -> TargetSet {
        let ConversionChanges { added, discarded } = self.conversions.update(discovered, config);

        let mut affected = AffectedGroups::default();
        let changed = added.iter().chain(&discarded).flatten();
        self.retract(changed.clone().map(|candidate| candidate.group()).collect(), &mut affected);
        if self.conversions.update_order() == OrderChange::Reordered {
            self.retract(self.irregularities.with_duplicates.iter().copied().collect(), &mut affected);
        }

        self.update_index(&added, &discarded);
        self.update_hints(changed.map(|candidate| candidate.claim_key()).collect());
        self.set_aliases(slots.aliases(&self.hints), &mut affected);

        let targets = self.resolve_all(affected.ids, previous);
        // Another job can pass state to these targets before the scheduler has seen them.
        let unassigned = targets.iter().filter(|stub| config.ownership == Ownership::All || stub.is_local());
        unassigned.for_each(|stub| drop(stub.pin(None)));
        self.targets.update(&affected.places, targets);

        let Irregularities { invalid_count, invalid_by_reason, duplicate_count, .. } = &self.irregularities;
        TargetSet {
            targets: self.targets.clone(),
            invalid: DroppedTargets::new(*invalid_count, invalid_by_reason.keys(), discovered.len()),
            collision: self.irregularities.collision(),
            sync_result: SyncResult {
                keys: self.targets.keys().claimed().clone(),
                targets: self.targets.len(),
                invalid: *invalid_count,
                duplicates: duplicate_count + self.conversions.repetition_count(discovered),
                converted: added.len(),
            },
        }
    }

    /// Returns targets that have the labels of one that has ended, starting with those of its key.
    pub(super) fn continuing_targets(&self, ended: &EndedTarget<'_>) -> Vec<Arc<Target>> {
        let group = GroupId::of(ended.labels);
        let candidates = self.candidates.of_group(group).take(MAX_CONTINUING);
        let keys = candidates.map(|candidate| effective_key(candidate, &self.aliases));
        let ended_key = ClaimKey(ended.key);
        let other_keys: BTreeSet<ClaimKey> = keys.filter(|key| *key != ended_key).collect();

        let targets = [ended_key].into_iter().chain(other_keys).flat_map(|key| self.targets.of_key(key));
        targets.filter(|stub| stub.group() == group).take(MAX_CONTINUING).map(|stub| stub.target()).collect()
    }

    /// Lists the first dropped label sets. `discovered` is the list of the last build.
    pub(super) fn dropped(&self, discovered: &LabelsList) -> Arc<[DroppedTarget]> {
        let invalid = self.conversions.invalid().map(|invalid| DroppedTarget {
            discovered: invalid.source.clone(),
            reason: DropReason::Invalid(invalid.error.clone()),
        });

        let groups = self.irregularities.with_duplicates.iter().map(|id| self.resolve(*id));
        let duplicates = groups
            .flat_map(|group| group.duplicates)
            .map(|duplicate| duplicate.discovered().clone())
            .chain(self.conversions.repetitions(discovered).cloned())
            .map(|discovered| DroppedTarget { discovered, reason: DropReason::Duplicate });

        invalid.take(self.irregularities.invalid_count).chain(duplicates).take(MAX_DROPPED).collect()
    }

    /// Takes back the previous results of groups. Call this before their candidates or aliases change.
    fn retract(&mut self, ids: Vec<GroupId>, affected: &mut AffectedGroups) {
        for id in ids.into_iter().filter(|id| affected.ids.insert(*id)) {
            let group = self.resolve(id);
            self.irregularities.remove_group(id, &group);
            affected.places.extend(group.members.iter().map(|member| member.place));
        }
    }

    fn update_index(&mut self, added: &[Converted], discarded: &[Converted]) {
        for converted in discarded {
            match converted {
                Ok(candidate) => self.candidates.remove(candidate),
                Err(invalid) => self.irregularities.remove_invalid(&invalid.error),
            }
        }

        for converted in added {
            match converted {
                Ok(candidate) => self.candidates.insert(candidate),
                Err(invalid) => self.irregularities.add_invalid(&invalid.error),
            }
        }
    }

    fn update_hints(&mut self, keys: BTreeSet<ClaimKey>) {
        for key in keys {
            // The smallest hint represents several targets with one key, regardless of their order.
            let claimed = self.candidates.of_key(key).filter(|candidate| !candidate.is_local());
            self.hints.set(key.0, claimed.map(|candidate| candidate.hint()).min());
        }
    }

    fn set_aliases(&mut self, aliases: KeyMap<KeyAlias>, affected: &mut AffectedGroups) {
        let changes = aliases.changes_since(&self.aliases);
        let targets = changes.iter().flat_map(|change| self.candidates.of_key(ClaimKey(change.key)));
        let ids = targets.map(|target| target.group()).collect();

        self.retract(ids, affected);
        self.aliases = aliases;
    }

    /// Resolves groups that were retracted, and returns their members.
    fn resolve_all(&mut self, ids: HashSet<GroupId>, previous: &TargetList) -> Vec<Arc<TargetStub>> {
        #[cfg(test)]
        {
            self.resolved_groups = ids.len();
        }

        let reuse = std::mem::take(&mut self.reuse);
        let mut stubs = Vec::with_capacity(ids.len());
        for id in ids {
            let group = self.resolve(id);
            self.irregularities.add_group(id, &group);

            for member in group.members {
                let existing = previous.get(member.place);
                stubs.push(member.into_stub(existing, reuse));
            }
        }
        stubs
    }

    fn resolve(&self, id: GroupId) -> Group {
        let mut candidates: Vec<Candidate> = self.candidates.of_group(id).cloned().collect();
        candidates.sort_by_key(|candidate| candidate.rank.get());

        Group::new(candidates, &self.aliases)
    }
}

#[cfg(test)]
mod tests {
    use model::LazyLabels;
    use model::labels::LabelSource;
    use proptest::prelude::*;

    use super::*;
    use crate::engine::target_list::TargetChanges;
    use crate::{KeyLabels, StandaloneSlots};

    fn build(discovered: &[Labels], config: &Config, previous: &TargetList) -> TargetSet {
        let list: LabelsList = discovered.iter().cloned().collect();
        SetBuilder::default().build(&list, config, previous, &StandaloneSlots)
    }

    fn nth(targets: &TargetList, position: usize) -> Arc<Target> {
        targets.iter().nth(position).unwrap().target()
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
        let list: LabelsList = discovered.iter().cloned().collect();
        let mut builder = SetBuilder::default();
        let set = builder.build(&list, &config(), &TargetList::default(), &StandaloneSlots);
        assert_eq!((set.targets.len(), set.sync_result.targets, set.sync_result.keys.len()), (2, 2, 2));
        assert!(nth(&set.targets, 0).key < nth(&set.targets, 1).key);
        assert_eq!((set.sync_result.duplicates, set.sync_result.invalid), (2, 1));
        let dropped = builder.dropped(&list);
        assert_eq!(dropped[0].discovered.labels(), discovered[4]);
        let reasons: Vec<String> = dropped.iter().map(|dropped| dropped.reason.to_string()).collect();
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
        let [(key, interval)] = set.sync_result.keys.to_vec()[..] else {
            panic!("{:?}", set.sync_result.keys)
        };
        assert_eq!((set.targets.of_key(ClaimKey(key)).len(), interval), (3, 60_000));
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
        let ids: HashSet<_> = set.targets.iter().map(|target| target.id().0).collect();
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
            assert!(matches!(set.of_key(target.claim_key()), [found] if Arc::ptr_eq(found, target)));
        }
        assert!(set.of_key(ClaimKey(nth(&set, 1).key + 1)).is_empty());
        assert!(
            set.of_key(ClaimKey(0)).is_empty()
                && set.of_key(ClaimKey(u64::MAX)).is_empty()
                && TargetList::default().of_key(ClaimKey(1)).is_empty()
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

    #[test]
    fn first_duplicate_in_the_list_is_the_target() {
        let from = |service: &str| labels(&[("__address__", "a"), ("__meta_service", service)]);
        let mut builder = SetBuilder::default();
        let mut targets = TargetList::default();

        for (services, expected) in [(["b", "a"], "b"), (["c", "b"], "c"), (["b", "c"], "b")] {
            let list = services.into_iter().map(from).collect();
            targets = builder.build(&list, &config(), &targets, &StandaloneSlots).targets;
            assert_eq!(nth(&targets, 0).discovered.labels(), from(expected));
        }
    }

    fn port_of(pod: usize, port: usize) -> Labels {
        labels(&[("__address__", &format!("pod-{pod}")), ("__meta_port", &port.to_string())])
    }

    #[test]
    fn change_does_not_resolve_the_duplicates_of_other_targets() {
        let mut items: Vec<Labels> = (0..2000).map(|number| port_of(number / 2, number % 2)).collect();
        let mut list: LabelsList = items.iter().cloned().collect();
        let mut builder = SetBuilder::default();
        let mut targets = builder.build(&list, &config(), &TargetList::default(), &StandaloneSlots).targets;

        // So many insertions at one position use up the gap between its ranks.
        for port in 2..150 {
            items.insert(700, port_of(900, port));
            list = list.updated(&items);
            targets = builder.build(&list, &config(), &targets, &StandaloneSlots).targets;

            assert_eq!(builder.resolved_groups, 1);
            assert!(targets.iter().any(|target| target.discovered().labels() == items[700]), "port {port}");
        }
    }

    fn derived(label_sets: impl Iterator<Item = Labels>) -> LabelsList {
        let source: Arc<dyn LabelSource> = Arc::new(Vec::from_iter(label_sets));
        LazyLabels::all_of(&source).collect()
    }

    #[test]
    fn further_ports_of_a_pod_are_not_converted() {
        let list = derived((0..3).map(|port| port_of(1, port)));

        let set = SetBuilder::default().build(&list, &config(), &TargetList::default(), &StandaloneSlots);

        assert_eq!((set.sync_result.converted, set.sync_result.duplicates), (1, 2));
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
        fn phase_ms(&self, _: ClaimKey, _: u64) -> u64 {
            0
        }

        fn begin(&self, _: ClaimKey, _: crate::SlotNumber) -> bool {
            true
        }

        fn aliases(&self, hints: &KeyMap<KeyHint>) -> KeyMap<KeyAlias> {
            let alias = |key: u64| match self.remainder % 2 {
                0 => KeyAlias { key: !key, domain: None },
                _ => KeyAlias { key, domain: Some("other".into()) },
            };
            let keys = hints.iter().map(|(key, _)| *key);
            keys.filter(|key| key % 5 == self.remainder).map(|key| (key, alias(key))).collect()
        }
    }

    fn describe(set: &TargetSet) -> String {
        let SyncResult { keys, invalid, duplicates, .. } = &set.sync_result;
        format!("{:?} {:?} {:?} {keys:?} {invalid} {duplicates}", set.targets, set.invalid, set.collision)
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(128))]

        #[test]
        fn first_duplicate_applies_after_whole_chunks_have_moved(
            steps in prop::collection::vec((0..300_usize, 0..300_usize, any::<bool>()), 1..6),
        ) {
            let mut items: Vec<Labels> = (0..300).map(|number| port_of(number % 100, number)).collect();
            let mut list = LabelsList::default();
            let mut builder = SetBuilder::default();
            let mut targets = TargetList::default();

            for (from, number, is_rotation) in steps {
                if is_rotation {
                    items[from..].rotate_left(number % (300 - from));
                } else {
                    items[from] = port_of(number % 100, 1000 + number);
                }
                list = list.updated(&items);
                targets = builder.build(&list, &config(), &targets, &StandaloneSlots).targets;

                let mut addresses = HashSet::new();
                let expected: HashSet<&Labels> =
                    items.iter().filter(|item| addresses.insert(item.get("__address__"))).collect();
                let actual: HashSet<&Labels> = targets.iter().filter_map(|target| target.discovered().stored()).collect();
                prop_assert_eq!(actual, expected);
            }
        }

        #[test]
        fn derived_label_sets_give_the_same_set_as_stored_ones(
            pods in prop::collection::vec(prop::collection::vec(prop::sample::select(vec![0, 16, 4, 1, 3]), 1..4), 4),
            steps in prop::collection::vec(prop::collection::vec(0..4_usize, 0..6), 1..6),
        ) {
            let pods: Vec<LabelsList> = pods.into_iter().map(|ports| derived(ports.into_iter().map(variant))).collect();
            let dropped = |builder: &SetBuilder, list: &LabelsList| {
                let mut dropped: Vec<String> = builder.dropped(list).iter().map(|one| format!("{one:?}")).collect();
                dropped.sort();
                dropped
            };

            let mut builder = SetBuilder::default();
            let mut previous = TargetList::default();
            for step in steps {
                let list = LabelsList::join(step.iter().map(|index| &pods[*index]));
                let set = builder.build(&list, &config(), &previous, &StandaloneSlots);

                let stored: LabelsList = list.iter().collect();
                let mut full = SetBuilder::default();
                let expected = full.build(&stored, &config(), &TargetList::default(), &StandaloneSlots);

                prop_assert_eq!(describe(&set), describe(&expected));
                prop_assert_eq!(dropped(&builder, &list), dropped(&full, &stored));
                previous = set.targets;
            }
        }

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
                let mut full = SetBuilder::default();
                let expected = full.build(&list, &config(), &previous, &slots);
                prop_assert_eq!(&builder.hints, &full.hints);
                prop_assert_eq!(format!("{:?}", builder.dropped(&list)), format!("{:?}", full.dropped(&list)));
                prop_assert_eq!(describe(&set), describe(&expected));

                let TargetChanges { added, removed } = set.targets.changes_since(&previous);
                let mut ids: HashSet<_> = previous.iter().map(|target| target.id()).collect();
                ids.retain(|id| removed.iter().all(|target| target.id() != *id));
                ids.extend(added.iter().map(|target| target.id()));
                prop_assert_eq!(ids, set.targets.iter().map(|target| target.id()).collect::<HashSet<_>>());
                for target in set.targets.iter() {
                    target.target().status.lock().samples += 1;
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
        let samples: usize = after.iter().map(|target| target.target().status().samples).sum();
        assert_eq!(samples, 7);
        let again = build(&[labels(&[("__address__", "b")])], &config(), &after).targets;
        assert!(
            after.iter().any(|target| Arc::ptr_eq(&target.target(), &nth(&again, 0))),
            "an unchanged target is reused"
        );
    }
}
