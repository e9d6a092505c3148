//! The electorate and its reconfiguration. Each electorate decides the next one with a state-based form of
//! Paxos.
//!
//! A voter publishes the highest ballot that it has promised and the value that it has accepted. Any node
//! that sees a majority accept the same ballot knows the next electorate. A lost message only causes a delay,
//! because states are resent until they are acknowledged.

use std::collections::{BTreeMap, BTreeSet};

use super::state::{Ballot, Lineage, Name, Nodes, State};
use super::timing::HOLD_MS;

/// How long membership must be stable before a change is proposed, in ms. Nodes that join or leave together
/// cause a single change.
const STABILIZATION_MS: u64 = 1_500;

/// The delay between two ballots, in ms.
const RETRY_MS: u64 = 2_000;

/// The cluster as a node sees it, for the next electorate.
#[derive(Debug, Clone, Default)]
pub struct Census {
    /// Live participants that are not leaving, including this node.
    pub present: Nodes,
    /// Nodes that are leaving or have left gracefully.
    pub leaving: BTreeSet<Name>,
    /// Voters that have been absent for long enough to be removed.
    pub forgotten: BTreeSet<Name>,
}

/// One node's state of the electorate, including its own votes.
#[derive(Debug)]
pub(super) struct Electorate {
    me: Name,
    generation: u64,
    state: Option<State>,
    hold_until_ms: u64,
    /// Grows with each change of `state`.
    version: u64,
    peer_states: BTreeMap<Name, State>,
    proposal: Option<Proposal>,
    /// The desired electorate, and since when it has been unchanged.
    desired: Option<(Nodes, u64)>,
    /// Since when a ballot of any proposer has been undecided.
    open_since: Option<u64>,
    /// Whether the peers' states must be re-evaluated, because one arrived or the hold period ended.
    needs_reevaluation: bool,
}

/// This node's own ballot.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Proposal {
    ballot: Ballot,
    since_ms: u64,
}

impl Electorate {
    pub(super) fn new(me: Name, generation: u64) -> Self {
        Self {
            me,
            generation,
            state: None,
            hold_until_ms: 0,
            version: 0,
            peer_states: BTreeMap::new(),
            proposal: None,
            desired: None,
            open_since: None,
            needs_reevaluation: false,
        }
    }

    pub(super) fn state(&self) -> Option<&State> {
        self.state.as_ref()
    }

    pub(super) fn version(&self) -> u64 {
        self.version
    }

    pub(super) fn is_me(&self, name: &str) -> bool {
        *self.me == *name
    }

    /// Discards a node's last state, because a newer version has not arrived yet or the node has restarted.
    pub(super) fn forget(&mut self, name: &str) {
        self.peer_states.remove(name);
    }

    /// Returns whether a node's vote counts: it has the same lineage and has not lost its voting state.
    pub(super) fn vote_counts(&self, name: &str) -> bool {
        let Some(own_state) = &self.state else { return false };
        match self.is_me(name) {
            true => !own_state.amnesic,
            false => self
                .peer_states
                .get(name)
                .is_some_and(|peer_state| peer_state.lineage == own_state.lineage && !peer_state.amnesic),
        }
    }

    /// Returns the sets whose majorities this node's lease needs: the electorate, and every accepted
    /// successor, which may already be in force elsewhere.
    pub(super) fn sets_in_force(&self) -> Vec<&Nodes> {
        let Some(own_state) = &self.state else { return Vec::new() };
        let mut sets = vec![&own_state.nodes];
        let accepted = self.current_epoch_states().filter_map(|(_, state)| state.accepted.as_ref());
        for (_, nodes) in accepted {
            if !sets.contains(&nodes) {
                sets.push(nodes);
            }
        }
        sets
    }

    /// Returns the sets whose majorities an agreed loss needs. For a while this includes the previous
    /// electorate, which other nodes may still use.
    pub(super) fn sets_for_losses(&self, now_ms: u64) -> Vec<&Nodes> {
        let mut sets = self.sets_in_force();
        let previous = self.state.as_ref().map(|own_state| &own_state.previous);
        sets.extend(previous.filter(|previous| !previous.is_empty() && now_ms < self.hold_until_ms));
        sets
    }

    /// Returns the states of the current epoch, including this node's.
    fn current_epoch_states(&self) -> impl Iterator<Item = (&Name, &State)> {
        let own_state = self.state.iter().map(|state| (&self.me, state));
        let peer_states = self.peer_states.iter().filter(|(_, state)| {
            self.state.as_ref().is_some_and(|own| own.lineage == state.lineage && own.epoch == state.epoch)
        });

        own_state.chain(peer_states)
    }

    /// Returns the states of the voters whose votes count.
    fn voters(&self) -> impl Iterator<Item = &State> {
        self.current_epoch_states()
            .filter(|(name, state)| self.is_in_electorate(name) && !state.amnesic)
            .map(|(_, state)| state)
    }

    fn is_in_electorate(&self, name: &Name) -> bool {
        self.state.as_ref().is_some_and(|own_state| own_state.nodes.contains_key(name))
    }

    /// Returns whether an earlier process with this node's name was admitted to the electorate.
    pub(super) fn has_earlier_incarnation(&self) -> bool {
        let admitted_generation = self.state.as_ref().and_then(|own_state| own_state.nodes.get(&self.me));
        admitted_generation.is_some_and(|generation| *generation != self.generation)
    }

    /// Returns whether this node is not a voter and a majority of the voters know that.
    pub(super) fn is_released(&self) -> bool {
        let Some(own_state) = &self.state else { return true };
        let informed_voters = self.voters().count();
        !own_state.nodes.contains_key(&self.me) && informed_voters > own_state.nodes.len() / 2
    }

    fn has_majority(&self, predicate: impl Fn(&State) -> bool) -> bool {
        let nodes = self.state.as_ref().map_or(0, |own_state| own_state.nodes.len());
        nodes > 0 && self.voters().filter(|state| predicate(state)).count() > nodes / 2
    }

    pub(super) fn bootstrap(&mut self, wall_ms: u64, nodes: Nodes) {
        let lineage = Lineage { founded_ms: wall_ms, founder: self.me.clone() };
        let state = State {
            lineage,
            epoch: 1,
            nodes,
            previous: Nodes::new(),
            amnesic: false,
            promised: None,
            accepted: None,
        };
        self.state = Some(state);
        self.version += 1;
    }

    /// Handles a peer's state.
    pub(super) fn receive(&mut self, now_ms: u64, from: &Name, peer_state: State) {
        self.merge_peer_state(now_ms, &peer_state);
        self.peer_states.insert(from.clone(), peer_state);
        self.needs_reevaluation = true;
    }

    fn merge_peer_state(&mut self, now_ms: u64, peer_state: &State) {
        let known = self.state.as_ref().map(|own_state| (own_state.lineage.clone(), own_state.epoch));
        let newer = known.as_ref().is_none_or(|(lineage, epoch)| {
            peer_state.lineage < *lineage || (peer_state.lineage == *lineage && peer_state.epoch > *epoch)
        });
        if newer {
            self.adopt(now_ms, peer_state);
        }

        let is_same_epoch = self.state.as_ref().is_some_and(|own_state| {
            (&own_state.lineage, own_state.epoch) == (&peer_state.lineage, peer_state.epoch)
        });
        if is_same_epoch {
            self.merge_ballot(peer_state);
        }
    }

    /// Switches to a later electorate.
    fn adopt(&mut self, now_ms: u64, peer_state: &State) {
        let old = self.state.take().filter(|old| old.lineage == peer_state.lineage);
        let was_voter = old.as_ref().is_some_and(|old| !old.amnesic && old.nodes.contains_key(&self.me));

        // If an earlier process with this name was admitted, its promises are lost.
        let admitted_generation = peer_state.nodes.get(&self.me);
        let amnesic = !was_voter && admitted_generation.is_some_and(|admitted| *admitted != self.generation);

        let previous = match old {
            Some(old) if old.epoch.saturating_add(1) == peer_state.epoch => old.nodes,
            _ => peer_state.previous.clone(),
        };

        self.hold_until_ms = now_ms.saturating_add(HOLD_MS);
        self.state = Some(State { previous, amnesic, promised: None, accepted: None, ..peer_state.clone() });
        self.proposal = None;
        self.desired = None;
        self.open_since = None;
        self.version += 1;
    }

    /// Adopts a peer's promise and accepted value in the same epoch. Nothing is accepted until the previous
    /// change has completed.
    fn merge_ballot(&mut self, peer_state: &State) {
        let Some(own_state) = &mut self.state else { return };
        let before = (own_state.promised.clone(), own_state.accepted.clone());

        own_state.promised = own_state.promised.take().max(peer_state.promised.clone());
        if let Some((ballot, nodes)) = &peer_state.accepted
            && own_state.previous.is_empty()
            && own_state.promised.as_ref().is_none_or(|promised| ballot >= promised)
            && own_state.accepted.as_ref().is_none_or(|(accepted, _)| ballot > accepted)
        {
            own_state.promised = Some(ballot.clone());
            own_state.accepted = Some((ballot.clone(), nodes.clone()));
        }

        if before != (own_state.promised.clone(), own_state.accepted.clone()) {
            self.version += 1;
        }
    }

    /// Performs the due work. `reachable` are the nodes with which contact works in both directions.
    pub(super) fn maintain(&mut self, now_ms: u64, census: &Census, reachable: &BTreeSet<Name>) {
        self.end_hold(now_ms);
        if std::mem::take(&mut self.needs_reevaluation) {
            for peer_state in self.peer_states.values().cloned().collect::<Vec<_>>() {
                self.merge_peer_state(now_ms, &peer_state);
            }
        }
        self.restore_vote(reachable);
        self.commit_decided(now_ms);
        self.propose(now_ms, census, reachable);
        self.commit_decided(now_ms);
    }

    fn end_hold(&mut self, now_ms: u64) {
        let Some(own_state) = &mut self.state else { return };
        if !own_state.previous.is_empty() && now_ms >= self.hold_until_ms {
            own_state.previous.clear();
            self.version += 1;
            self.needs_reevaluation = true;
        }
    }

    /// Restores the vote of a voter that lost its state. This requires enough other voters that one of them
    /// knows every ballot of its previous incarnation, or all voters, so that no other side exists.
    fn restore_vote(&mut self, reachable: &BTreeSet<Name>) {
        let Some(own_state) = self.state.as_ref().filter(|own_state| own_state.amnesic) else { return };

        let required_voters = own_state.nodes.len() - own_state.nodes.len() / 2;
        let informed_voters = self.voters().count();
        let all_present = own_state.nodes.keys().all(|name| {
            self.is_me(name) || (reachable.contains(name) && self.peer_states.contains_key(name))
        });
        if informed_voters < required_voters && !all_present {
            return;
        }

        if let Some(own_state) = &mut self.state {
            own_state.amnesic = false;
            self.version += 1;
        }
    }

    /// Switches to the next electorate once a majority has accepted it in the same ballot.
    fn commit_decided(&mut self, now_ms: u64) {
        let accepted: Vec<(Ballot, Nodes)> =
            self.voters().filter_map(|state| state.accepted.clone()).collect();
        let decided = accepted.into_iter().find(|(ballot, _)| {
            self.has_majority(|state| {
                state.accepted.as_ref().is_some_and(|(accepted_ballot, _)| accepted_ballot == ballot)
            })
        });
        let Some((_, nodes)) = decided else { return };
        let Some(own_state) = self.state.clone() else { return };

        let next = State {
            epoch: own_state.epoch.saturating_add(1),
            nodes,
            previous: own_state.nodes.clone(),
            ..own_state
        };
        self.adopt(now_ms, &next);
    }

    fn propose(&mut self, now_ms: u64, census: &Census, reachable: &BTreeSet<Name>) {
        self.update_desired(now_ms, census, reachable);
        let has_open_ballot = self.current_epoch_states().any(|(_, state)| state.accepted.is_some());
        if has_open_ballot {
            self.open_since.get_or_insert(now_ms);
        } else {
            self.open_since = None;
        }
        self.begin_ballot(now_ms, census, reachable);
        self.conclude_ballot(reachable);
    }

    /// Computes the desired electorate: without leaving nodes, and with new nodes that are in contact.
    fn update_desired(&mut self, now_ms: u64, census: &Census, reachable: &BTreeSet<Name>) {
        let Some(own_state) = &self.state else { return };

        let mut desired: Nodes = own_state
            .nodes
            .iter()
            .filter(|(name, _)| is_staying(census, name))
            .map(|(name, admitted)| (name.clone(), *admitted))
            .collect();
        for (name, generation) in &census.present {
            if is_staying(census, name)
                && self.vote_counts(name)
                && (self.is_me(name) || reachable.contains(name))
            {
                desired.entry(name.clone()).or_insert(*generation);
            }
        }

        if self.desired.as_ref().is_none_or(|(known, _)| *known != desired) {
            self.desired = Some((desired, now_ms));
        }
    }

    /// Returns the desired electorate if it differs from the current one, is stable and has a reachable
    /// majority.
    fn pending_change(&self, now_ms: u64, reachable: &BTreeSet<Name>) -> Option<&Nodes> {
        let (desired, since) = self.desired.as_ref()?;
        let is_change = self.state.as_ref().is_some_and(|own_state| own_state.nodes != *desired);
        let reached = desired.keys().filter(|name| self.is_me(name) || reachable.contains(*name)).count();
        let has_reachable_majority = reached > desired.len() / 2;
        let is_stable = now_ms.saturating_sub(*since) >= STABILIZATION_MS;
        (is_change && has_reachable_majority && is_stable).then_some(desired)
    }

    fn begin_ballot(&mut self, now_ms: u64, census: &Census, reachable: &BTreeSet<Name>) {
        let Some(own_state) =
            self.state.as_ref().filter(|own_state| own_state.previous.is_empty() && !own_state.amnesic)
        else {
            return;
        };

        // A leaving node proposes only if every voter in contact is leaving.
        let mut reached = own_state
            .nodes
            .keys()
            .filter(|name| self.is_me(name) || (reachable.contains(*name) && self.vote_counts(name)));
        let proposer =
            reached.clone().find(|name| !census.leaving.contains(*name)).or_else(|| reached.next());

        let due = self.pending_change(now_ms, reachable).is_some()
            || self.open_since.is_some_and(|since| now_ms.saturating_sub(since) >= RETRY_MS);
        let is_backing_off = self
            .proposal
            .as_ref()
            .is_some_and(|proposal| now_ms.saturating_sub(proposal.since_ms) < RETRY_MS);
        if proposer != Some(&self.me) || !due || is_backing_off {
            return;
        }

        let ballot = Ballot {
            round: own_state.promised.as_ref().map_or(1, |promised| promised.round.saturating_add(1)),
            proposer: self.me.clone(),
        };
        self.proposal = Some(Proposal { ballot: ballot.clone(), since_ms: now_ms });
        if let Some(own_state) = &mut self.state {
            own_state.promised = Some(ballot);
            self.version += 1;
        }
    }

    /// Once a majority has promised, proposes the value accepted in the highest earlier ballot, or else the
    /// desired electorate.
    fn conclude_ballot(&mut self, reachable: &BTreeSet<Name>) {
        let Some(Proposal { ballot, since_ms }) = self.proposal.clone() else { return };

        let already_accepted = self
            .state
            .as_ref()
            .and_then(|own_state| own_state.accepted.as_ref())
            .is_some_and(|(accepted, _)| *accepted == ballot);
        let is_promised = self.state.as_ref().is_some_and(|own_state| has_promised(own_state, &ballot));
        if already_accepted || !is_promised || !self.has_majority(|state| has_promised(state, &ballot)) {
            return;
        }

        let earlier = self
            .voters()
            .filter(|state| has_promised(state, &ballot))
            .filter_map(|state| state.accepted.clone())
            .max();
        let value = earlier
            .map(|(_, nodes)| nodes)
            .or_else(|| self.pending_change(since_ms.saturating_add(STABILIZATION_MS), reachable).cloned())
            .filter(|nodes| !nodes.is_empty());

        if let Some(nodes) = value
            && let Some(own_state) = &mut self.state
        {
            own_state.accepted = Some((ballot, nodes));
            self.version += 1;
        }
    }

    /// Switches to the desired electorate without a vote. This is an injected fault.
    pub(super) fn force_change(&mut self, now_ms: u64, census: &Census, reachable: &BTreeSet<Name>) {
        self.update_desired(now_ms, census, reachable);
        let pending_change = self.pending_change(now_ms, reachable).cloned();
        if let Some(nodes) = pending_change
            && let Some(own_state) = self.state.clone()
        {
            let next = State { epoch: own_state.epoch + 1, nodes, previous: Nodes::new(), ..own_state };
            self.adopt(now_ms, &next);
        }
    }
}

/// Returns whether a node is neither leaving nor forgotten.
fn is_staying(census: &Census, name: &Name) -> bool {
    !census.leaving.contains(name) && !census.forgotten.contains(name)
}

fn has_promised(state: &State, ballot: &Ballot) -> bool {
    state.promised.as_ref() == Some(ballot)
}
