//! Applies changes of the rules, on this node or on its peers.

use std::sync::Arc;

use model::Batch;

use super::{Aggregator, RuleState};
use crate::Settings;
use crate::directory::Directory;
use crate::ending::Ending;
use crate::partition::Emit;
use crate::rule::Rule;
use crate::rules::{Rules, Scope};
use crate::siblings::{self, Divisible};
use crate::stats::RuleReport;

/// The time within which all nodes learn of a change of one node's rules.
pub(super) const PROPAGATION_TIME: i64 = 2000;
/// The rules of a peer that has not responded for this long are ignored, unless it has removed all of them.
const PEER_TIMEOUT: i64 = 10_000;
/// For this long after its start, a node may take targets that other rules have aggregated until then.
const SUCCESSION_TIME: i64 = 60_000;

impl Aggregator {
    /// Replaces the rules and settings. An output keeps its state if at most selectors have changed. Returns
    /// staleness markers for the outputs that end.
    pub fn configure(&mut self, rules: Rules, settings: Settings, now: i64) -> Vec<Batch> {
        self.settings = settings;
        self.install(Arc::new(rules), now);
        self.poll_peers_now();
        std::mem::take(&mut self.markers)
    }

    /// Removes all rules, and returns staleness markers for their outputs. Peers that learn of it stop too,
    /// because their results would lack the targets of this node.
    pub fn remove_rules(&mut self, now: i64) -> Vec<Batch> {
        self.configure(Rules::none(), self.settings, now)
    }

    /// Restricts the rules to the series that all peers aggregate.
    pub(super) fn follow_peers(&mut self, now: i64) {
        self.peers.retain(|_, peer| now - peer.responded_at < PEER_TIMEOUT || peer.has_no_rules());

        if self.scope_of(&self.rules) != self.rules.scope {
            self.install(self.rules.clone(), now);
        }
    }

    /// Records the rules of a previous process or of a new peer. If this node has been restarted with
    /// narrower rules, their results still include series that it would forward.
    pub(super) fn meet_rules(&mut self, other: &Directory) {
        if self.now - self.started_at < SUCCESSION_TIME {
            let known_at = self.now + PROPAGATION_TIME;
            let endings = Ending::after_restart(other, &self.rules, known_at, self.settings.delay);
            self.rules.endings().extend(endings);
        }
    }

    /// Records the hash of the rules that the sender of a request has.
    pub(super) fn record_announcement(&mut self, hash: u64, now: i64) {
        if self.has_directory(hash) {
            self.announced_rules.remove(&hash);
        } else {
            self.announced_rules.entry(hash).or_insert(now);
        }
    }

    /// Whether a peer has just changed to rules that are not known yet. It may already forward series that
    /// the next window would include too.
    pub(super) fn awaits_peer_rules(&self, now: i64) -> bool {
        let mut recent =
            self.announced_rules.iter().filter(|(_, since)| (now - **since).abs() < PROPAGATION_TIME);
        recent.any(|(hash, _)| !self.has_directory(*hash))
    }

    /// Whether the rules with this hash are those of this node, or restrict them.
    fn has_directory(&self, hash: u64) -> bool {
        self.rules.scope.peers.iter().chain([&self.rules.directory]).any(|directory| directory.hash() == hash)
    }

    fn scope_of(&self, rules: &Rules) -> Scope {
        let directories = self.peers.values().map(|peer| &peer.directory);
        let differing =
            directories.filter(|peer| self.settings.is_clustered && peer.ids != rules.directory.ids);

        Scope {
            has_exclusive_pushes: self.settings.has_exclusive_pushes,
            peers: differing.cloned().collect(),
        }
    }

    fn install(&mut self, rules: Arc<Rules>, now: i64) {
        let scope = self.scope_of(&rules);
        let previous = std::mem::replace(&mut self.rules, rules.in_scope(scope));
        self.inherit_states(&previous, now);

        if self.rules.coverage.encoded != previous.coverage.encoded {
            self.replacement.change_coverage(now);
        }

        let unfinished = previous.endings().clone();
        *self.rules.endings() = unfinished;
        if self.rules.has_effect_of(&previous) {
            return;
        }

        let known_at = if self.peers.is_empty() { now } else { now + PROPAGATION_TIME };
        let endings = Ending::between(&previous, &self.rules, known_at, self.settings.delay);
        self.rules.endings().extend(endings);

        for RuleState { rule, first, partitions, .. } in &mut self.states {
            first.reselect(rule);
            for (index, partition) in partitions {
                self.markers.extend(partition.reselect(&Emit {
                    rule,
                    source: self.keys[*index],
                    settings: self.settings,
                }));
            }
        }
    }

    /// Passes the states of the `previous` rules to the current ones, and ends the outputs that are gone.
    fn inherit_states(&mut self, previous: &Rules, now: i64) {
        let ids = self.rules.ids();
        let previous_ids = previous.ids();
        if ids != previous_ids {
            // Unlike open windows, frames can move between rules.
            self.seal(i64::MAX);
        }

        let mut old_states: Vec<Option<RuleState>> = self.states.drain(..).map(Some).collect();
        let inherited = siblings::inherit(&self.rules.rules, &previous_ids, &mut old_states);

        for (rule, old) in self.rules.rules.iter().zip(inherited) {
            let mut state = match old {
                Some(old) => RuleState { rule: rule.clone(), ..old },
                None => self.new_state(rule, now),
            };

            let is_changed = !siblings::are_unchanged(rule.id.output, &ids, &previous_ids);
            let is_new_to_peers =
                previous.scope.peers.iter().any(|peer| is_changed || !peer.ids.contains(&rule.id));
            if is_new_to_peers {
                state.agreed_since = now + PROPAGATION_TIME;
            } else if is_changed {
                state.agreed_since = state.agreed_since.max(now);
            }
            self.states.push(state);
        }

        for mut removed in old_states.into_iter().flatten() {
            self.markers.extend(removed.end(&self.keys, self.settings));
        }
    }
}

impl Divisible for RuleState {
    fn absorb(&mut self, sibling: Self) {
        self.first.absorb(sibling.first);
        self.agreed_since = self.agreed_since.max(sibling.agreed_since);

        for (outbox, other) in self.outboxes.iter_mut().zip(sibling.outboxes) {
            outbox.absorb(other);
        }
        // All rules with a second stage hold the same partitions.
        for (partition, other) in self.partitions.values_mut().zip(sibling.partitions.into_values()) {
            partition.absorb(other);
        }
    }

    fn split_off(&mut self, rule: &Arc<Rule>) -> Self {
        let partitions =
            self.partitions.iter_mut().map(|(index, partition)| (*index, partition.split_off(rule)));

        Self {
            rule: rule.clone(),
            first: self.first.split_off(rule),
            outboxes: self.outboxes.iter_mut().map(|outbox| outbox.split_off(rule)).collect(),
            partitions: partitions.collect(),
            agreed_since: self.agreed_since,
            report: RuleReport::default(),
        }
    }
}
