//! The log of a run and its invariant: each key is scraped once per slot, except where a fault permits
//! otherwise.

use std::collections::BTreeMap;
use std::fmt::Arguments;

use super::cluster::{Cluster, START_MS};
use super::gossip::{CONVERGE_MS, DETECT_MS, PROPAGATION_MS};
use super::node::{CLUSTER, REPLICA_DOMAIN, domain_of};
use super::script::{Class, KeyPlan};
use crate::ClaimKey;
use crate::ownership::{Name, Owner, Phase};
use crate::slots::{SlotClock, SlotNumber};

/// The maximum clock skew between two nodes.
const SKEW_MS: u64 = 1_000;
/// Every key must have been scraped once by this time plus its interval.
const COLD_START_MS: u64 = 12_000;
/// How long two nodes may hold a key after a heal has propagated: a query, a status and one lost frame.
const HEAL_OVERLAP_MS: u64 = 4_000;

/// A scrape: which node, and when.
type Scrape = (usize, u64);

/// What happened in a run.
#[derive(Debug)]
pub(super) struct Log {
    /// By domain and key, by nominal instant.
    scrapes: BTreeMap<(Name, u64), BTreeMap<u64, Vec<Scrape>>>,
    /// Time ranges in which scrapes may be missing.
    faults: Vec<(u64, u64)>,
    key_faults: Vec<(u64, u64, u64)>,
    /// When a key's series were ended.
    ends: BTreeMap<(Name, u64), Vec<u64>>,
    /// When the cluster was partitioned, and the sides as a bit mask.
    pub(super) cut: Option<(u64, u32)>,
    pub(super) healed_at: Option<u64>,
    violations: Vec<String>,
    pub(super) verbose: bool,
}

/// The totals of a run.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(super) struct Summary {
    pub(super) scrapes: usize,
    pub(super) moves: u64,
    pub(super) claims: u64,
    pub(super) missed: usize,
    pub(super) duplicated: usize,
    pub(super) fences: u64,
    pub(super) duplicates_stopped: u64,
    pub(super) returned: u64,
    pub(super) resent: u64,
}

impl Log {
    pub(super) fn new(verbose: bool) -> Self {
        Self {
            scrapes: BTreeMap::new(),
            faults: Vec::new(),
            key_faults: Vec::new(),
            ends: BTreeMap::new(),
            cut: None,
            healed_at: None,
            violations: Vec::new(),
            verbose,
        }
    }

    /// Prints a log line in verbose mode.
    pub(super) fn trace(&self, now: u64, line: Arguments<'_>) {
        if self.verbose {
            println!("{:>7} {line}", since_start(now));
        }
    }

    pub(super) fn violation(&mut self, description: String) {
        self.violations.push(description);
    }

    /// Permits missing scrapes between `from` and `to`.
    pub(super) fn fault(&mut self, from: u64, to: u64) {
        self.faults.push((from, to));
    }

    /// Like `fault`, for one key.
    pub(super) fn key_fault(&mut self, key: u64, from: u64, to: u64) {
        self.key_faults.push((key, from, to));
    }

    pub(super) fn ended(&mut self, domain: &Name, key: u64, now: u64) {
        self.ends.entry((domain.clone(), key)).or_default().push(now);
    }

    pub(super) fn scraped(&mut self, domain: &Name, key: u64, instant: u64, node: usize, now: u64) {
        self.trace(now, format_args!("node-{node} scrapes {key:x} for {}", since_start(instant)));
        self.scrapes.entry((domain.clone(), key)).or_default().entry(instant).or_default().push((node, now));
    }

    /// Renders all scrapes with their nodes and times.
    pub(super) fn digest(&self) -> String {
        format!("{:?}", self.scrapes)
    }

    fn may_miss(&self, key: u64, instant: u64) -> bool {
        let within = |from: u64, to: u64| instant + SKEW_MS >= from && instant <= to + SKEW_MS;
        self.faults.iter().any(|(from, to)| within(*from, *to))
            || self.key_faults.iter().any(|(faulty_key, from, to)| *faulty_key == key && within(*from, *to))
    }

    /// Returns how many scrapes of a key may be missing: the slots that begin within each fault.
    fn max_missed(&self, plan: &KeyPlan) -> u64 {
        let own =
            self.key_faults.iter().filter(|(key, ..)| *key == plan.key).map(|(_, from, to)| (*from, *to));
        own.chain(self.faults.iter().copied()).map(|(from, to)| (to - from).div_ceil(plan.interval_ms)).sum()
    }
}

/// Milliseconds since the start of the run, negative for slots that began before.
fn since_start(instant: u64) -> i64 {
    instant.cast_signed() - START_MS.cast_signed()
}

impl Cluster {
    /// Verifies a finished run.
    pub(super) fn verify(&mut self) -> Result<Summary, String> {
        self.check_leavers();
        let mut summary = Summary::default();
        if self.has_lost_majority() {
            self.log.fault(START_MS, self.now);
        }
        for plan in self.script.keys.clone() {
            self.verify_key(&plan, &mut summary);
        }
        if !self.has_lost_majority() {
            self.verify_final_state();
        }
        for counters in self.nodes.values().map(|node| node.machine.counters()) {
            summary.moves += counters.moves_in;
            summary.claims += counters.claims;
            summary.fences += counters.fences;
            summary.duplicates_stopped += counters.duplicates_stopped;
            summary.returned += counters.grants_declined;
            summary.resent += counters.grants_resent;
        }
        match self.log.violations.as_slice() {
            [] => Ok(summary),
            [first, ..] => Err(format!("{first} ({} violations)", self.log.violations.len())),
        }
    }

    fn verify_key(&mut self, plan: &KeyPlan, summary: &mut Summary) {
        let clock = SlotClock::new(CLUSTER, ClaimKey(plan.key), plan.interval_ms);
        let scrapes = self.log.scrapes.get(&(domain_of(plan.domain), plan.key)).cloned().unwrap_or_default();
        let name = format!("key {:x} (every {} ms)", plan.key, plan.interval_ms);
        let Some(first) = scrapes.keys().next().copied() else {
            if self.has_lost_majority() {
                return;
            }
            return self.log.violation(format!("{name} never scraped"));
        };
        for (instant, scrapers) in &scrapes {
            summary.scrapes += scrapers.len();
            summary.duplicated += scrapers.len() - 1;
            if clock.instant(clock.slot_at(*instant)) != *instant {
                self.log.violation(format!(
                    "{name} scraped for {}, which is not a slot start",
                    since_start(*instant)
                ));
            }
            if scrapers.len() > 1 && !self.may_duplicate(*instant, scrapers) {
                self.log
                    .violation(format!("{name} scraped twice for {}: {scrapers:?}", since_start(*instant)));
            }
        }
        self.verify_partition_sides(plan, &scrapes);
        self.verify_series_ends(plan, &scrapes);
        // Keys that are discovered late are expected from their first scrape on.
        let first_expected = if self.script.class == Class::Sets {
            first
        } else {
            clock.instant(clock.next_after(START_MS + COLD_START_MS))
        };
        let end = self.now - SKEW_MS;
        let slots = (clock.slot_at(first.min(first_expected)).0..)
            .map(|slot| clock.instant(SlotNumber(slot)))
            .take_while(|instant| *instant < end);
        let missed: Vec<u64> = slots.filter(|instant| !scrapes.contains_key(instant)).collect();
        summary.missed += missed.len();
        for instant in missed
            .iter()
            .filter(|instant| !self.log.may_miss(plan.key, **instant))
            .copied()
            .collect::<Vec<_>>()
        {
            self.log.violation(format!("{name} not scraped for {}", since_start(instant)));
        }
        let max_missed = self.log.max_missed(plan);
        if missed.len() as u64 > max_missed {
            self.log.violation(format!(
                "{name} missed {} scrapes, but the faults allow only {max_missed}",
                missed.len()
            ));
        }
    }

    /// Two scrapes in a slot are tolerated on opposite sides of a partition, and until the heal has
    /// propagated.
    fn may_duplicate(&self, instant: u64, scrapers: &[Scrape]) -> bool {
        // Under `majority`, partitions are not logged, so a second scrape is always a violation.
        let (Some((from, sides)), [(a, _), (b, at)]) = (self.log.cut, scrapers) else { return false };
        let healed = self.log.healed_at.unwrap_or(self.now);
        let on_opposite_sides = (sides >> a) & 1 != (sides >> b) & 1 && *at <= healed;
        let healing = *at > healed && *at <= healed + PROPAGATION_MS + HEAL_OVERLAP_MS;
        instant + SKEW_MS >= from && (on_opposite_sides || healing)
    }

    /// Verifies that the series of a key never end while some node still discovers it.
    fn verify_series_ends(&mut self, plan: &KeyPlan, scrapes: &BTreeMap<u64, Vec<Scrape>>) {
        let ends = self.log.ends.get(&(domain_of(plan.domain), plan.key)).cloned().unwrap_or_default();
        for end in ends.into_iter().filter(|end| scrapes.keys().any(|instant| instant > end)) {
            self.log.violation(format!(
                "the series of key {:x} ended at {}, but the key was scraped afterwards",
                plan.key,
                since_start(end)
            ));
        }
    }

    /// Verifies that each side of a partition scrapes every key once it has detected the partition.
    fn verify_partition_sides(&mut self, plan: &KeyPlan, scrapes: &BTreeMap<u64, Vec<Scrape>>) {
        let (Some((from, sides)), Some(healed)) = (self.log.cut, self.log.healed_at) else { return };
        let clock = SlotClock::new(CLUSTER, ClaimKey(plan.key), plan.interval_ms);
        let mut slot = clock.next_after(from + DETECT_MS.end() + CONVERGE_MS + SKEW_MS);
        while clock.instant(slot) + SKEW_MS < healed {
            let scrapers = scrapes.get(&clock.instant(slot)).map_or(&[][..], Vec::as_slice);
            for side in [0, 1] {
                let instant = clock.instant(slot);
                if !self.log.may_miss(plan.key, instant)
                    && !scrapers.iter().any(|(node, _)| (sides >> node) & 1 == side)
                {
                    self.log.violation(format!(
                        "key {:x} not scraped on side {side} for {}",
                        plan.key,
                        since_start(instant)
                    ));
                }
            }
            slot = slot.next();
        }
    }

    /// Verifies the final state: no handover is in progress, and each discovered key is held only by its
    /// proposed owner.
    fn verify_final_state(&mut self) {
        let mut owners: BTreeMap<(Name, u64), Vec<(Owner, usize)>> = BTreeMap::new();
        for node in self.nodes.values() {
            for owner in node.machine.owners() {
                owners.entry((owner.domain.clone(), owner.key)).or_default().push((owner, node.index));
            }
        }
        self.verify_replicas(&owners);
        for ((_, key), entries) in owners {
            let held: Vec<usize> = entries
                .iter()
                .filter(|(owner, _)| owner.phase == Phase::Held)
                .map(|(_, node)| *node)
                .collect();
            let moving =
                entries.iter().filter(|(owner, _)| !matches!(owner.phase, Phase::Held | Phase::Idle)).count();
            let proposals: Vec<_> =
                entries.iter().map(|(owner, node)| (*node, owner.proposed.clone())).collect();
            if held.len() != 1 || moving > 0 {
                self.log.violation(format!(
                    "final state: key {key:x} is held by {held:?}, {moving} handovers in progress, \
                     proposed {proposals:?}"
                ));
            } else if proposals
                .iter()
                .any(|(_, proposed)| proposed.as_deref() != Some(&*super::node::name_of(held[0])))
            {
                self.log.violation(format!(
                    "final state: key {key:x} is held by {held:?}, but the proposed owners are \
                     {proposals:?}"
                ));
            }
        }
    }
}

impl Cluster {
    /// Verifies that the two replicas of a key are on different nodes.
    fn verify_replicas(&mut self, owners: &BTreeMap<(Name, u64), Vec<(Owner, usize)>>) {
        for plan in self.script.keys.iter().filter(|plan| plan.domain == REPLICA_DOMAIN) {
            let entries_of = |domain| owners.get(&(domain_of(domain), plan.key)).into_iter().flatten();
            let held = |domain| {
                entries_of(domain)
                    .filter(|(owner, _)| owner.phase == Phase::Held)
                    .map(|(_, node)| *node)
                    .collect::<Vec<_>>()
            };
            let [first, second] = [0, REPLICA_DOMAIN].map(held);
            if first == second {
                self.log.violation(format!("both replicas of key {:x} are held by {first:?}", plan.key));
            }
        }
    }
}

impl Summary {
    pub(super) fn add(&mut self, other: &Self) {
        self.scrapes += other.scrapes;
        self.moves += other.moves;
        self.claims += other.claims;
        self.missed += other.missed;
        self.duplicated += other.duplicated;
        self.fences += other.fences;
        self.duplicates_stopped += other.duplicates_stopped;
        self.returned += other.returned;
        self.resent += other.resent;
    }
}
