//! Applies changes of the rules, on this node or on its peers.

use std::sync::Arc;

use model::Batch;

use super::{Aggregator, RuleState};
use crate::Settings;
use crate::directory::counterparts;
use crate::partition::Emit;
use crate::rules::{Rules, Scope};

/// The time within which all nodes learn of a change of one node's rules.
pub(super) const PROPAGATION_TIME: i64 = 2000;
/// The rules of a peer that has not responded for this long are ignored. It may have removed the component.
const PEER_TIMEOUT: i64 = 10_000;

impl Aggregator {
    /// Replaces the rules and settings. A rule keeps its state if at most its selector has changed. Returns
    /// staleness markers for the outputs that end.
    pub fn configure(&mut self, rules: Rules, settings: Settings, now: i64) -> Vec<Batch> {
        self.settings = settings;
        self.install(Arc::new(rules), now);
        std::mem::take(&mut self.markers)
    }

    /// Restricts the rules to the series that all peers aggregate.
    pub(super) fn follow_peers(&mut self, now: i64) {
        self.peers.retain(|_, peer| now - peer.responded_at < PEER_TIMEOUT);

        if self.scope_of(&self.rules) != self.rules.scope {
            self.install(self.rules.clone(), now);
        }
    }

    fn scope_of(&self, rules: &Rules) -> Scope {
        let directories = self.peers.values().filter_map(|peer| peer.directory.as_ref());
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

        let mut old_states: Vec<Option<RuleState>> = self.states.drain(..).map(Some).collect();
        for (rule, position) in self.rules.rules.iter().zip(counterparts(&self.rules.ids(), &previous.ids()))
        {
            let mut state = match position.and_then(|position| old_states[position].take()) {
                Some(old) => RuleState { rule: rule.clone(), ..old },
                None => self.new_state(rule, now),
            };

            if previous
                .scope
                .peers
                .iter()
                .any(|peer| !peer.ids.contains(&rule.id) || !previous.directory.ids.contains(&rule.id))
            {
                state.agreed_since = now + PROPAGATION_TIME;
            }
            self.states.push(state);
        }
        for mut removed in old_states.into_iter().flatten() {
            self.markers.extend(removed.end(&self.keys, self.settings));
        }
        if self.rules.has_effect_of(&previous) {
            return;
        }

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

        // A replaced rule may have counted the same samples into the same output.
        self.record_change(now);
    }
}
