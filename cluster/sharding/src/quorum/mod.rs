//! A sans-IO state machine that decides which nodes may work during a partition under the `majority` policy.
//!
//! It consumes time and the reports of other nodes, and determines whether this node may work and which
//! losses are agreed. `contact` tracks when each peer last heard from this node, `voters` manages the
//! electorate, and `state` defines the exchanged types. docs/development/design/cluster.md has the safety
//! argument. `membership` decides which peers this node itself considers lost.

mod contact;
mod mutant;
mod policy;
mod state;
mod timing;
mod voters;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use contact::Contact;
pub(crate) use mutant::Mutant;
pub use policy::PartitionPolicy;
pub use state::{Ballot, Lineage, Name, Nodes, QuorumReport, State};
pub use timing::SILENCE_MS;
use timing::{AGREED_LOSS_TTL_MS, LEASE_MS, MAX_MESSAGE_AGE_MS, REPORT_INTERVAL_MS};
pub use voters::Census;
use voters::Electorate;

/// The number of report numbers whose send times are kept. This covers several minutes, including responses.
const MAX_SEND_TIMES: usize = 1024;

/// A recipient of reports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    /// The node's name.
    pub name: Name,
    /// The generation that identifies the node's process.
    pub generation: u64,
}

/// One node's quorum state.
#[derive(Debug)]
pub struct Quorum {
    generation: u64,
    started_ms: u64,
    electorate: Electorate,
    contacts: BTreeMap<Name, Contact>,
    /// Losses that a majority has agreed on.
    agreed: BTreeSet<(Name, u64)>,
    /// The send times of this node's report numbers, oldest first.
    send_times: VecDeque<(u64, u64)>,
    number: u64,
    next_report_ms: u64,
    reported_lost: Vec<(Name, u64)>,
    mutant: Option<Mutant>,
}

impl Quorum {
    /// Creates the state of a node that knows no electorate.
    pub fn new(me: Name, generation: u64, now_ms: u64) -> Self {
        Self {
            generation,
            started_ms: now_ms,
            electorate: Electorate::new(me, generation),
            contacts: BTreeMap::new(),
            agreed: BTreeSet::new(),
            send_times: VecDeque::new(),
            number: 0,
            next_report_ms: 0,
            reported_lost: Vec::new(),
            mutant: None,
        }
    }

    /// The electorate, if one is known.
    pub fn state(&self) -> Option<&State> {
        self.electorate.state()
    }

    /// Returns whether this node may leave: it is not a voter, and a majority of the voters know that.
    pub fn may_leave(&self) -> bool {
        self.electorate.is_released()
    }

    /// Returns whether this process has run for less than [`SILENCE_MS`], so that it cannot have observed a
    /// peer's silence itself.
    pub fn is_new(&self, now_ms: u64) -> bool {
        now_ms.saturating_sub(self.started_ms) < SILENCE_MS
    }

    /// Returns the reports that are due, with their recipients: all peers if the interval has elapsed or the
    /// losses have changed, otherwise those waiting for an update. `peers` are all known processes that have
    /// not left, and `lost` are those whose loss this node votes for.
    pub fn report(&mut self, now_ms: u64, peers: &[Peer], lost: &[(Name, u64)]) -> Vec<(Name, QuorumReport)> {
        let lost: Vec<_> = lost.iter().cloned().chain(self.unknown_losses(now_ms, peers)).collect();
        let changed = self.reported_lost != lost;
        let all_due = changed || now_ms >= self.next_report_ms;
        if all_due {
            self.next_report_ms = now_ms.saturating_add(REPORT_INTERVAL_MS);
            self.reported_lost = lost;
            self.sync_contacts(peers);
        }

        let due: Vec<Name> = self
            .contacts
            .iter()
            .filter(|(_, contact)| contact.is_due(all_due, self.electorate.version(), now_ms))
            .map(|(name, _)| name.clone())
            .collect();
        if due.is_empty() {
            return Vec::new();
        }

        self.advance_number(now_ms);
        due.into_iter().filter_map(|name| self.report_for(name, now_ms)).collect()
    }

    /// Returns the response for a peer that this node has just heard from for the first time.
    pub fn first_response(&mut self, now_ms: u64, name: &Name) -> Option<QuorumReport> {
        if !self.contacts.get(name)?.needs_response(now_ms) {
            return None;
        }
        self.advance_number(now_ms);
        self.report_for(name.clone(), now_ms).map(|(_, report)| report)
    }

    fn advance_number(&mut self, now_ms: u64) {
        self.number += 1;
        self.send_times.push_back((self.number, now_ms));
        if self.send_times.len() > MAX_SEND_TIMES {
            self.send_times.pop_front();
        }
    }

    fn sync_contacts(&mut self, peers: &[Peer]) {
        let known: BTreeSet<&Name> = peers.iter().map(|peer| &peer.name).collect();
        let departed: Vec<Name> =
            self.contacts.keys().filter(|name| !known.contains(name)).cloned().collect();
        for name in departed {
            self.contacts.remove(&name);
            self.electorate.forget(&name);
        }
        for peer in peers {
            self.contact(&peer.name, peer.generation);
        }
    }

    /// Returns the processes that peers report as lost and that this node does not know, because it joined
    /// later or saw them leave. This node has not heard from them either. A voter that has just restarted
    /// reports none, because it does not know what its previous incarnation heard.
    fn unknown_losses(&self, now_ms: u64, peers: &[Peer]) -> BTreeSet<(Name, u64)> {
        if self.electorate.has_earlier_incarnation() && self.is_new(now_ms) {
            return BTreeSet::new();
        }

        self.contacts
            .values()
            .flat_map(Contact::lost)
            .filter(|(name, generation)| {
                let is_known = peers.iter().any(|peer| peer.name == *name && peer.generation == *generation);
                !is_known && !self.electorate.is_me(name)
            })
            .cloned()
            .collect()
    }

    fn report_for(&mut self, name: Name, now_ms: u64) -> Option<(Name, QuorumReport)> {
        let version = self.electorate.version();
        let contact = self.contacts.get_mut(&name)?;
        let carries_state = contact.record_sent(version, now_ms);

        let report = QuorumReport {
            to: contact.generation,
            number: self.number,
            heard: contact.acknowledged,
            version,
            state: if carries_state { self.electorate.state().cloned() } else { None },
            known: contact.version,
            lost: self.reported_lost.clone(),
        };
        Some((name, report))
    }

    /// Returns the contact for this incarnation of a node, or `None` if a later one is known.
    fn contact(&mut self, name: &Name, generation: u64) -> Option<&mut Contact> {
        let contact = self.contacts.entry(name.clone()).or_insert_with(|| Contact::new(generation));
        if contact.generation < generation {
            *contact = Contact::new(generation);
            self.electorate.forget(name);
        }
        (contact.generation == generation).then_some(contact)
    }

    /// Handles a peer's report. The report is not acknowledged while this node considers the sender lost.
    pub fn receive(&mut self, now_ms: u64, from: &Peer, report: QuorumReport, considered_lost: bool) {
        if report.to != self.generation {
            return;
        }

        let echoed_ms = self.sent_ms(report.heard);
        let Some(contact) = self.contact(&from.name, from.generation) else { return };
        if report.number <= contact.number {
            return;
        }

        contact.record_received(&report, echoed_ms, considered_lost);
        match report.state {
            Some(state) => {
                contact.version = report.version;
                self.electorate.receive(now_ms, &from.name, state);
            }
            None if contact.version == report.version => {}
            None => {
                contact.version = 0;
                self.electorate.forget(&from.name);
            }
        }
    }

    /// Returns the last number received from `name`. Messages to that peer carry it as proof of their age.
    pub fn last_received(&self, name: &str) -> u64 {
        self.contacts.get(name).map_or(0, |contact| contact.acknowledged)
    }

    /// Returns whether a message that echoes this report number is recent enough to accept.
    pub fn is_fresh(&self, now_ms: u64, number: u64) -> bool {
        self.sent_ms(number).is_some_and(|at| now_ms.saturating_sub(at) <= MAX_MESSAGE_AGE_MS)
    }

    fn sent_ms(&self, number: u64) -> Option<u64> {
        let first = self.send_times.front()?.0;
        let index = usize::try_from(number.checked_sub(first)?).ok()?;
        self.send_times.get(index).map(|(_, at)| *at)
    }

    /// Returns the time until which this node may start slots, or `None` if a majority has not heard from it.
    pub fn lease_ms(&self, now_ms: u64) -> Option<u64> {
        if self.mutant == Some(Mutant::NoLease) {
            return Some(u64::MAX);
        }

        let sets = self.electorate.sets_in_force();
        let bounds =
            sets.iter().map(|set| self.heard_by_majority(set, now_ms).map(|at| at.saturating_add(LEASE_MS)));

        // `None` is the minimum, so every set needs a majority.
        bounds.min().flatten()
    }

    /// Returns whether the lease is valid at `now_ms`.
    fn has_lease(&self, now_ms: u64) -> bool {
        self.lease_ms(now_ms).is_some_and(|until_ms| until_ms > now_ms)
    }

    /// Returns whether this node may continue to work or, if it is not working, may resume.
    pub fn may_work(&self, now_ms: u64, is_working: bool) -> bool {
        if is_working { self.has_lease(now_ms) } else { self.may_resume(now_ms) }
    }

    /// Returns whether a node that is not working may resume. It needs half a lease, so that echoes delayed
    /// by a partition do not start work that must stop again immediately.
    pub fn may_resume(&self, now_ms: u64) -> bool {
        self.lease_ms(now_ms).is_some_and(|until_ms| until_ms > now_ms.saturating_add(LEASE_MS / 2))
    }

    /// Returns the latest time at which a majority of a set had heard from this node.
    fn heard_by_majority(&self, set: &Nodes, now_ms: u64) -> Option<u64> {
        let mut times: Vec<u64> = set.keys().filter_map(|name| self.heard_by(name, now_ms)).collect();
        times.sort_unstable_by(|one, other| other.cmp(one));
        times.get(self.size(set) / 2).copied()
    }

    fn size(&self, set: &Nodes) -> usize {
        if self.mutant == Some(Mutant::CrashShrinks) {
            return set
                .keys()
                .filter(|name| !self.reported_lost.iter().any(|(lost, _)| lost == *name))
                .count();
        }
        set.len()
    }

    fn heard_by(&self, name: &Name, now_ms: u64) -> Option<u64> {
        if !self.electorate.vote_counts(name) {
            None
        } else if self.electorate.is_me(name) {
            Some(now_ms)
        } else {
            self.contacts.get(name)?.echoed_ms
        }
    }

    /// Returns the subset of `lost` that a majority also considers lost.
    pub fn agreed(&mut self, now_ms: u64, lost: &[(Name, u64)]) -> BTreeSet<(Name, u64)> {
        if self.mutant == Some(Mutant::UnilateralLoss) {
            return lost.iter().cloned().collect();
        }
        let may_work = self.has_lease(now_ms);
        let agreed = lost.iter().filter(|process| {
            let bound = if self.agreed.contains(*process) { AGREED_LOSS_TTL_MS } else { MAX_MESSAGE_AGE_MS };
            may_work && self.is_agreed(now_ms, process, bound)
        });
        let agreed = agreed.cloned().collect();
        self.agreed = agreed;
        self.agreed.clone()
    }

    fn is_agreed(&self, now_ms: u64, process: &(Name, u64), bound_ms: u64) -> bool {
        let sets = self.electorate.sets_for_losses(now_ms);

        !sets.is_empty()
            && sets.iter().all(|set| {
                let voters = set.keys().filter(|name| self.electorate.vote_counts(name));
                let votes = voters.filter(|name| self.agrees(name, now_ms, process, bound_ms)).count();
                votes > self.size(set) / 2
            })
    }

    /// Returns whether `voter` votes for the loss of `process`, which this node considers lost.
    fn agrees(&self, voter: &Name, now_ms: u64, process: &(Name, u64), bound_ms: u64) -> bool {
        if self.electorate.is_me(voter) {
            // A new process must not count a vote that it withholds from its peers.
            return !self.is_new(now_ms) || self.reported_lost.contains(process);
        }

        self.contacts.get(voter).is_some_and(|contact| contact.considers_lost(process, now_ms, bound_ms))
    }

    /// Founds an electorate from the given nodes. Only the designated founder may call this.
    pub fn bootstrap(&mut self, wall_ms: u64, nodes: Nodes) {
        self.electorate.bootstrap(wall_ms, nodes);
    }

    /// Maintains the electorate: commits accepted changes and proposes new ones.
    pub fn maintain_electorate(&mut self, now_ms: u64, census: &Census) {
        let others_present: BTreeSet<Name> = self
            .contacts
            .iter()
            .filter(|(_, contact)| contact.echoed_ms.is_some_and(|at| now_ms - at <= LEASE_MS))
            .map(|(name, _)| name.clone())
            .collect();

        if self.mutant == Some(Mutant::UnilateralChange) {
            return self.electorate.force_change(now_ms, census, &others_present);
        }
        self.electorate.maintain(now_ms, census, &others_present);
    }
}

#[cfg(test)]
impl Quorum {
    /// Sets an injected fault.
    pub(crate) fn with_mutant(mut self, mutant: Option<Mutant>) -> Self {
        self.mutant = mutant;
        self
    }
}

#[cfg(test)]
mod tests;
