//! Detects peers that have the same configuration but have discovered different keys. The cause is a failing
//! or lagging discovery on either node, or keys that depend on node-specific values. This does not affect
//! ownership.
//!
//! Digests detect any difference, but only while a set rests: under churn, each node batches the changes at
//! its own moments, so no two digests are equal. Then the evidence is a single key that a peer keeps lacking.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use tokio::time::Instant;

use crate::{
    membership::{Record, State},
    node::context::Context,
    ownership::{KeysDigest, Name, Ownership},
};

/// How long discovered keys may differ before a warning. Most discoveries poll once a minute by default, so
/// nodes may see a new target up to a minute apart. Twice that tolerates one slow response.
const DIFFERS_AFTER: Duration = Duration::from_secs(120);

/// The minimum interval between publications of this node's digest. Far below [`DIFFERS_AFTER`], and costs
/// less than 5 KB/s per node in a cluster of 150 with constantly changing targets.
const PUBLISH_INTERVAL: Duration = Duration::from_secs(10);

/// The number of digests kept per node. At one per [`PUBLISH_INTERVAL`], this covers more than
/// [`DIFFERS_AFTER`].
const MAX_DIGESTS: usize = 16;

/// A set with this many new digests within [`DIFFERS_AFTER`] may never rest long enough to match.
const MIN_CHURN_CHANGES: usize = 4;

/// The interval between searches for the keys that peers lack. A search visits every key.
const SEARCH_INTERVAL: Duration = Duration::from_secs(30);

/// The number of missing keys that are tracked per peer. It is far above those of one batch of changes.
const MAX_MISSING_KEYS: usize = 1024;

/// A change to log.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum MismatchChange {
    /// A node's keys have differed for too long.
    Differs { name: Name, ours: u64, theirs: u64 },
    /// A node's keys match again.
    Agrees { name: Name },
}

/// How this node's keys and the other nodes' compare.
#[derive(Debug, Default)]
pub(super) struct TargetSets {
    own: DigestHistory,
    /// When a changed digest was last published.
    published: Option<Instant>,
    searched: Option<Instant>,
    peers: BTreeMap<Name, PeerComparison>,
}

#[derive(Debug)]
struct PeerComparison {
    generation: u64,
    history: DigestHistory,
    /// When both nodes last had the same keys, not necessarily simultaneously, since one may lag.
    last_matched: Instant,
    /// The keys that this node holds and the peer lacks, each with the number of searches that found it.
    missing_keys: BTreeMap<u64, u32>,
    differs: bool,
}

/// The latest digests of a node, each with the last time at which it was in force. The newest comes last.
#[derive(Debug, Default)]
struct DigestHistory(VecDeque<(KeysDigest, Instant)>);

impl DigestHistory {
    fn record(&mut self, digest: KeysDigest, now: Instant) {
        match self.0.back_mut() {
            Some((last, at)) if *last == digest => *at = now,
            _ => self.0.push_back((digest, now)),
        }
        if self.0.len() > MAX_DIGESTS {
            self.0.pop_front();
        }
    }

    /// Returns how often the digest has changed within [`DIFFERS_AFTER`].
    fn recent_changes(&self, now: Instant) -> usize {
        self.0.iter().rev().skip(1).filter(|(_, at)| now - *at < DIFFERS_AFTER).count()
    }

    /// When a digest was in force last.
    fn last(&self, digest: KeysDigest) -> Option<Instant> {
        self.0.iter().rev().find(|(known, _)| *known == digest).map(|(_, at)| *at)
    }
}

impl TargetSets {
    /// Publishes the digest of this node's discovered keys, and how many of them are not targets.
    pub(super) fn publish(
        &mut self,
        cx: &mut Context,
        machine: &Ownership,
        internal_keys: impl FnOnce() -> u64,
    ) {
        let keys = (Some(machine.keys_digest()), machine.uncompared_keys());
        let is_changed = (cx.me().targets, cx.me().uncompared_keys) != keys;

        if is_changed && self.published.is_none_or(|at| cx.now - at >= PUBLISH_INTERVAL) {
            self.published = Some(cx.now);
            let internal_keys = internal_keys();
            cx.change_record(|record| {
                (record.targets, record.uncompared_keys) = keys;
                record.internal_keys = internal_keys;
            });
        }
    }

    /// Logs the peers whose keys have differed for too long or match again.
    pub(super) fn compare(&mut self, cx: &Context, machine: &Ownership) {
        let is_unmatched = self.peers.values().any(|peer| cx.now - peer.last_matched >= PUBLISH_INTERVAL);
        if is_unmatched && self.searched.is_none_or(|at| cx.now - at >= SEARCH_INTERVAL) {
            self.searched = Some(cx.now);
            self.track_missing_keys(machine);
        }

        let findings = self.find_changes(cx.me(), cx.members.alive(), cx.now);
        cx.metrics.target_set_mismatch.set(self.count() as i64);

        for change in findings {
            match change {
                MismatchChange::Differs { name, ours, theirs } => tracing::warn!(
                    peer = %name,
                    ours,
                    theirs,
                    duration_seconds = DIFFERS_AFTER.as_secs(),
                    "a peer with the same configuration has discovered different targets: discovery may be \
                                         failing or lagging on one node, or target keys may depend on the node; a target that \
                                         only one node discovers is scraped by that node"
                ),
                MismatchChange::Agrees { name } => {
                    tracing::info!(peer = %name, "the peer's discovered targets match this node's again")
                }
            }
        }
    }

    fn track_missing_keys(&mut self, machine: &Ownership) {
        let mut by_peer: BTreeMap<&Name, Vec<u64>> = BTreeMap::new();
        for (name, key) in machine.keys_missing_on_peers() {
            by_peer.entry(name).or_default().push(key);
        }

        for (name, peer) in &mut self.peers {
            peer.set_missing_keys(by_peer.remove(name).unwrap_or_default());
        }
    }

    /// Whether a node's keys have differed for too long.
    pub(super) fn differs(&self, name: &str) -> bool {
        self.peers.get(name).is_some_and(|peer| peer.differs)
    }

    /// Returns the number of peers whose keys have differed for too long.
    fn count(&self) -> usize {
        self.peers.values().filter(|peer| peer.differs).count()
    }

    /// Compares the peers' digests with this node's. Only participants with the same configuration are
    /// compared.
    fn find_changes<'a>(
        &mut self,
        me: &Record,
        others: impl Iterator<Item = &'a Record>,
        now: Instant,
    ) -> Vec<MismatchChange> {
        let Some(ours) = comparable_targets(me, me) else {
            self.peers.clear();
            return Vec::new();
        };
        self.own.record(ours, now);

        let mut findings = Vec::new();
        let mut previous_peers = std::mem::take(&mut self.peers);
        for record in others {
            let Some(theirs) = comparable_targets(me, record) else { continue };

            let name = record.identity.name.clone();
            let generation = record.identity.generation;

            // A restarted peer runs its discovery again, so its previous process's mismatch does not count.
            let known = previous_peers.remove(&name).filter(|known| known.generation == generation);
            let mut peer = known.unwrap_or_else(|| PeerComparison {
                generation,
                history: DigestHistory::default(),
                last_matched: now,
                missing_keys: BTreeMap::new(),
                differs: false,
            });

            peer.compare(&self.own, (ours, theirs), now);
            let differs = peer.is_mismatch(&self.own, now);
            match (std::mem::replace(&mut peer.differs, differs), differs) {
                (false, true) => findings.push(MismatchChange::Differs {
                    name: name.clone(),
                    ours: me.target_keys().unwrap_or_default(),
                    theirs: record.target_keys().unwrap_or_default(),
                }),
                (true, false) => findings.push(MismatchChange::Agrees { name: name.clone() }),
                _ => {}
            }

            self.peers.insert(name, peer);
        }

        findings
    }
}

impl PeerComparison {
    fn set_missing_keys(&mut self, mut keys: Vec<u64>) {
        let searches = |key: &u64| self.missing_keys.get(key).map_or(1, |count| count.saturating_add(1));

        // The oldest keys are the evidence, so new ones must not displace them.
        keys.sort_by_cached_key(|key| std::cmp::Reverse(searches(key)));
        self.missing_keys = keys.iter().take(MAX_MISSING_KEYS).map(|key| (*key, searches(key))).collect();
    }

    fn is_mismatch(&self, own: &DigestHistory, now: Instant) -> bool {
        if now - self.last_matched < DIFFERS_AFTER {
            return false;
        }

        // An occasional change does not end a mismatch that has been reported.
        let changes = own.recent_changes(now).min(self.history.recent_changes(now));
        let is_resting = changes == 0 || self.differs && changes < MIN_CHURN_CHANGES;

        is_resting || self.missing_keys.values().any(|searches| SEARCH_INTERVAL * *searches > DIFFERS_AFTER)
    }

    fn compare(&mut self, own: &DigestHistory, (ours, theirs): (KeysDigest, KeysDigest), now: Instant) {
        self.history.record(theirs, now);
        for last_matched in [own.last(theirs), self.history.last(ours)].into_iter().flatten() {
            self.last_matched = self.last_matched.max(last_matched);
        }
    }
}

/// Returns a node's digest if it can be compared: both nodes participate and have the same configuration.
fn comparable_targets(me: &Record, record: &Record) -> Option<KeysDigest> {
    let same_config = !me.config_hash.is_empty() && record.config_hash == me.config_hash;
    let both_participate = me.state == State::Participant && record.state == State::Participant;
    if same_config && both_participate { record.targets } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn record(name: &str, keys: u64) -> Record {
        Record {
            config_hash: "abc".into(),
            targets: Some(KeysDigest { count: keys, sum: keys }),
            ..Record::named(name)
        }
    }

    /// Compares once per second and returns the findings with their times. `ours` and `theirs` give the keys
    /// for each second.
    fn findings(
        seconds: u64,
        ours: impl Fn(u64) -> u64,
        theirs: impl Fn(u64) -> Record,
    ) -> Vec<(u64, MismatchChange)> {
        let mut sets = TargetSets::default();
        let start = Instant::now();
        let changes_at = |second| {
            let found = sets.find_changes(
                &record("me", ours(second)),
                [&theirs(second)].into_iter(),
                start + SECOND * second as u32,
            );
            found.into_iter().map(move |change| (second, change)).collect::<Vec<_>>()
        };
        (0..seconds).flat_map(changes_at).collect()
    }

    #[test]
    fn mismatch_is_reported_once_after_two_minutes_and_on_recovery() {
        let theirs = |second| record("b", if (10..500).contains(&second) { 3 } else { 4 });
        let differs = MismatchChange::Differs { name: "b".into(), ours: 4, theirs: 3 };
        assert_eq!(
            findings(600, |_| 4, theirs),
            [(9 + 120, differs), (500, MismatchChange::Agrees { name: "b".into() })]
        );
    }

    #[test]
    fn lagging_or_leading_peer_is_not_a_mismatch() {
        let now = |second: u64| second / 10;
        assert_eq!(findings(600, now, |second| record("b", now(second.saturating_sub(45)))), []);
        assert_eq!(findings(600, now, |second| record("b", now(second + 45))), []);
        let stuck = findings(600, now, |second| record("b", now(second.min(100))));
        assert_eq!(stuck, [(109 + 120, MismatchChange::Differs { name: "b".into(), ours: 22, theirs: 10 })]);
    }

    #[test]
    fn peers_with_other_config_state_or_version_are_skipped() {
        let other = |change: fn(&mut Record)| {
            findings(
                300,
                |_| 4,
                move |_| {
                    let mut other = record("b", 3);
                    change(&mut other);
                    other
                },
            )
        };
        assert_eq!(other(|_| {}).len(), 1);
        assert_eq!(other(|record| record.config_hash = "def".into()), []);
        assert_eq!(other(|record| record.state = State::Viewer), []);
        assert_eq!(other(|record| record.targets = None), []);
    }

    #[test]
    fn peer_restart_resets_mismatch_timer() {
        let restarted = |second: u64| {
            let mut restarted = record("b", 3);
            restarted.identity.generation += second / 100;
            restarted
        };
        assert_eq!(findings(600, |_| 4, restarted), []);
    }

    #[test]
    fn digest_history_is_bounded() {
        let mut sets = TargetSets::default();
        let now = Instant::now();
        for keys in 0..1_000 {
            sets.find_changes(&record("me", keys), [&record("b", keys + 7)].into_iter(), now);
        }
        assert!(sets.own.0.len() <= MAX_DIGESTS && sets.peers["b"].history.0.len() <= MAX_DIGESTS);
        sets.find_changes(&record("me", 1), std::iter::empty(), now);
        assert!(sets.peers.is_empty());
    }
}
