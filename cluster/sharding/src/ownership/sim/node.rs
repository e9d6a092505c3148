//! A simulated node: the driver around a machine, with scrape loops that only write to a log.

use std::collections::BTreeMap;

use super::super::mutant::Mutant;
use super::gossip::{MemberState, MembershipView, Stage};
use super::majority::QuorumView;
use crate::ownership::{KeySpec, Name, Now, Ownership, Settings, View};
use crate::placement::domain_of_rank;
use crate::slots::{SlotClock, SlotNumber};

/// Cluster name of all runs.
pub(super) const CLUSTER: &str = "sim";

/// A node's name.
pub(super) fn name_of(node: usize) -> Name {
    Name::from(format!("node-{node}"))
}

/// The node of a name.
pub(super) fn node_of(name: &str) -> usize {
    name.strip_prefix("node-").unwrap().parse().unwrap()
}

/// The domain that replicates the keys of the first domain.
pub(super) const REPLICA_DOMAIN: usize = 2;

/// A domain's name.
pub(super) fn domain_of(domain: usize) -> Name {
    match domain {
        REPLICA_DOMAIN => Name::from(domain_of_rank(&domain_of(0), 1)),
        _ => Name::from(format!("prometheus.scrape.d{domain}")),
    }
}

/// A running node.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) index: usize,
    pub(super) incarnation: u64,
    pub(super) machine: Ownership,
    pub(super) membership: MembershipView,
    pub(super) stage: Stage,
    pub(super) synced: bool,
    /// The number of the latest resynchronisation. Earlier ones are ignored.
    pub(super) sync_round: u64,
    /// (domain, key) → interval.
    pub(super) keys: BTreeMap<(usize, u64), u64>,
    pub(super) discovered: bool,
    pub(super) loops: BTreeMap<(Name, u64), Loop>,
    pub(super) stalled: bool,
    /// A bit mask of the nodes that lag in this node's view.
    pub(super) lagging: u32,
    pub(super) leave_started_at: Option<u64>,
    /// When to start again after having left.
    pub(super) restart_after: Option<u64>,
    /// The node's quorum state under the `majority` policy.
    pub(super) quorum_view: Option<QuorumView>,
    skew: i64,
}

/// A scrape loop.
#[derive(Debug, Clone, Copy)]
pub(super) struct Loop {
    pub(super) clock: SlotClock,
    pub(super) next: SlotNumber,
    pub(super) last_started: Option<SlotNumber>,
    /// Invalidates the timers of earlier loops.
    pub(super) generation: u64,
    pub(super) stopping: bool,
}

impl Node {
    /// A node that has just started.
    pub(super) fn new(
        index: usize,
        incarnation: u64,
        skew: i64,
        now_ms: u64,
        mutant: Option<Mutant>,
    ) -> Self {
        let now = Now { mono_ms: now_ms, wall_ms: now_ms.saturating_add_signed(skew) };
        let mut settings = Settings::new(CLUSTER, name_of(index), incarnation);
        settings.audit_ms = 10_000;
        settings.ring_tokens = 16;
        let mut membership = MembershipView::default();
        membership.learn(index, MemberState { incarnation, stage: Stage::Viewer });
        Self {
            index,
            incarnation,
            machine: Ownership::new(settings, now).with_mutant(mutant),
            membership,
            stage: Stage::Viewer,
            synced: false,
            sync_round: 0,
            keys: BTreeMap::new(),
            discovered: false,
            loops: BTreeMap::new(),
            stalled: false,
            lagging: 0,
            leave_started_at: None,
            restart_after: None,
            quorum_view: None,
            skew,
        }
    }

    /// Both clocks.
    pub(super) fn now(&self, now_ms: u64) -> Now {
        Now { mono_ms: now_ms, wall_ms: now_ms.saturating_add_signed(self.skew) }
    }

    /// Converts a reading of this node's clock to true time.
    pub(super) fn true_time(&self, wall_ms: u64) -> u64 {
        wall_ms.saturating_add_signed(-self.skew)
    }

    /// Returns the time until which scrapes may start.
    pub(super) fn scrape_until_ms(&self, now_ms: u64) -> u64 {
        let lease_ms = self
            .quorum_view
            .as_ref()
            .map_or(u64::MAX, |quorum_view| quorum_view.quorum.lease_ms(now_ms).unwrap_or(0));
        self.machine.scrape_until_ms().min(lease_ms)
    }

    /// The view for the machine.
    pub(super) fn view(&self) -> View {
        let nodes = self.membership.nodes();
        let names = nodes.iter().map(|node| node.name.clone());
        let lagging = names.filter(|name| (self.lagging >> node_of(name)) & 1 == 1).collect();

        View { nodes, lagging, synced: self.synced, ready: true, ..View::default() }
    }

    /// The discovered keys of a domain.
    pub(super) fn specs(&self, domain: usize) -> Vec<KeySpec> {
        let domain_keys = self.keys.iter().filter(|((key_domain, _), _)| *key_domain == domain);
        domain_keys.map(|((_, key), interval_ms)| KeySpec { key: *key, interval_ms: *interval_ms }).collect()
    }
}
