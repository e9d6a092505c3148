//! The payloads that wait outside the lanes because older data of their source may exist elsewhere: on
//! another node, or later in this node's log. `ordering` explains the rule, and `release` applies it.

use std::collections::VecDeque;
use std::time::Duration;

use hashbrown::HashMap;

use super::{Item, ItemId, Release};
use crate::partition_key::{TenantHash, tenant_hash};
use crate::payload::Payload;

/// The longest explicit pause, not counting the time in which requests fail. It prevents a deadlock between
/// two nodes that pause for each other.
pub(super) const MAX_PAUSE: Duration = Duration::from_secs(60);

/// Counts the holds that have begun or restarted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Epoch(u64);

/// The held payloads of one source, and the conditions for their release.
pub(super) struct Hold<P: Payload> {
    /// Most sources have one tenant.
    tenants: Vec<HeldTenant<P>>,
    /// What the undelivered data of other nodes allows.
    pub limit: Release,
    /// The lower limits of tenants whose data other nodes have set apart, because its requests fail.
    pub tenant_limits: Vec<(TenantHash, i64)>,
    /// Peer reports that were requested before this epoch do not apply to the hold.
    pub epoch: Epoch,
    /// The newest timestamp that has entered the queue since the hold began.
    pub newest: Option<i64>,
    /// Whether this node has acquired the source and has yet to produce data for it.
    pub awaits_data: bool,
    pub pause: Option<Pause>,
}

/// The held payloads of one source and tenant.
struct HeldTenant<P: Payload> {
    tenant: TenantHash,
    /// Sorted by time.
    items: VecDeque<Item<P>>,
    /// Sorted by time.
    parked: VecDeque<Parked>,
    /// What the latest release allowed.
    released: Release,
}

/// A held payload that is only in the log. Values compare by their position in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Parked {
    pub record: u64,
    source: u64,
    time: i64,
    pub rows: u32,
    pub footprint: u32,
}

/// An explicit pause, which lasts until its caller resumes the source.
#[derive(Clone, Copy)]
pub(super) struct Pause {
    pub age: Duration,
    /// The data that predates the pause, which does not apply to it.
    pub exempt: Release,
}

impl<P: Payload> HeldTenant<P> {
    fn time_bounds(&self) -> impl Iterator<Item = i64> {
        let in_memory = self.items.front().into_iter().chain(self.items.back());
        let parked = self.parked.front().into_iter().chain(self.parked.back());
        in_memory.map(|item| item.payload.time()).chain(parked.map(|parked| parked.time))
    }

    fn take(&mut self, release: Release) -> impl Iterator<Item = Item<P>> {
        self.released = release;

        let release = self.parked.front().map_or(release, |oldest| release.min(Release::UpTo(oldest.time)));
        let count = self.items.partition_point(|item| release.allows(item.payload.time()));
        self.items.drain(..count)
    }

    /// Returns whether the payload was among those of this tenant.
    fn remove_parked(&mut self, parked: Parked) -> bool {
        let first = self.parked.partition_point(|other| other.time < parked.time);
        let mut simultaneous = self.parked.range(first..).take_while(|other| other.time == parked.time);

        let offset = simultaneous.position(|other| *other == parked);
        offset.and_then(|offset| self.parked.remove(first + offset)).is_some()
    }
}

fn tenant_limit(limits: &[(TenantHash, i64)], tenant: TenantHash) -> Release {
    let of_tenant = limits.iter().filter(|(other, _)| *other == tenant);
    of_tenant.map(|(_, time)| Release::UpTo(*time)).min().unwrap_or(Release::All)
}

impl<P: Payload> Hold<P> {
    /// Returns timestamps of held payloads, among them the oldest and the newest.
    pub fn time_bounds(&self) -> impl Iterator<Item = i64> {
        self.tenants.iter().flat_map(HeldTenant::time_bounds)
    }

    /// Returns the time of the oldest held payload among the tenants without a limit of their own.
    pub fn oldest_of_other_tenants(&self) -> Option<i64> {
        let others = self.tenants.iter().filter(|held| !self.is_limited(held));
        others.flat_map(HeldTenant::time_bounds).min()
    }

    /// Returns the time of the oldest held payload of each tenant that has a limit of its own.
    pub fn oldest_of_limited_tenants(&self) -> impl Iterator<Item = (TenantHash, i64)> {
        let limited = self.tenants.iter().filter(|held| self.is_limited(held));
        limited.filter_map(|held| Some((held.tenant, held.time_bounds().min()?)))
    }

    fn is_limited(&self, held: &HeldTenant<P>) -> bool {
        tenant_limit(&self.tenant_limits, held.tenant) < Release::All
    }

    fn tenant_mut(&mut self, tenant: TenantHash) -> &mut HeldTenant<P> {
        let index = self.tenants.iter().position(|held| held.tenant == tenant).unwrap_or_else(|| {
            let released = Release::Nothing;
            self.tenants.reserve_exact(1);
            self.tenants.push(HeldTenant {
                tenant,
                items: VecDeque::new(),
                parked: VecDeque::new(),
                released,
            });
            self.tenants.len() - 1
        });
        &mut self.tenants[index]
    }

    pub fn has_parked(&self) -> bool {
        self.tenants.iter().any(|held| !held.parked.is_empty())
    }

    /// Returns whether any tenant waits for other nodes.
    pub fn awaits_peers(&self) -> bool {
        self.limit < Release::All || !self.tenant_limits.is_empty()
    }

    /// Returns whether data with this `limit` on other nodes is newer than all that the hold waits for. Those
    /// nodes then wait for this one.
    pub fn is_cleared_by(&self, limit: Release) -> bool {
        !self.awaits_data && self.newest.is_none_or(|newest| limit.allows(newest))
    }

    /// Returns what other nodes allow this one to send.
    pub fn allowed(&self) -> Release {
        self.pause.map_or(self.limit, |pause| self.limit.min(pause.exempt))
    }
}

/// The sums over all holds.
#[derive(Default)]
pub(super) struct HeldTotals {
    /// In memory or parked.
    pub payloads: usize,
    pub rows: usize,
    /// The sum over the items in memory.
    pub footprint: usize,
    pub parked_payloads: usize,
    pub parked_rows: usize,
}

/// The holds of a queue.
pub(super) struct Holds<P: Payload> {
    pub sources: HashMap<u64, Hold<P>>,
    pub epoch: Epoch,
    pub total: HeldTotals,
    /// Whether the latest round of these holds found that they will last. Held data causes no request that
    /// would show an outage.
    pub awaits_backlog: bool,
    /// Whether the holds only have pushed data that waits for its round, as they do all the time.
    pub are_routine: bool,
}

impl<P: Payload> Holds<P> {
    pub fn new() -> Self {
        Self {
            sources: HashMap::new(),
            epoch: Epoch::default(),
            total: HeldTotals::default(),
            awaits_backlog: false,
            are_routine: true,
        }
    }

    /// Begins or restarts the hold of `source`.
    pub fn begin(&mut self, source: u64, limit: Release) -> &mut Hold<P> {
        self.epoch.0 += 1;
        self.awaits_backlog &= !self.sources.is_empty();

        let hold = self.sources.entry(source).or_insert_with(|| Hold {
            tenants: Vec::new(),
            limit,
            tenant_limits: Vec::new(),
            epoch: self.epoch,
            newest: None,
            awaits_data: false,
            pause: None,
        });

        hold.limit = limit;
        hold.epoch = self.epoch;
        hold
    }

    /// Ends all pauses and all waits for other nodes.
    pub fn stop_waiting(&mut self) {
        self.epoch.0 += 1;
        for hold in self.sources.values_mut() {
            hold.limit = Release::All;
            hold.tenant_limits.clear();
            hold.epoch = self.epoch;
            hold.pause = None;
        }
    }

    /// Ends the pauses that exceed [`MAX_PAUSE`], and returns their number.
    pub fn age_pauses(&mut self, elapsed: Duration) -> usize {
        let mut expired = 0;
        for hold in self.sources.values_mut() {
            let Some(pause) = &mut hold.pause else { continue };
            pause.age += elapsed;
            expired += usize::from(hold.pause.take_if(|pause| pause.age > MAX_PAUSE).is_some());
        }
        expired
    }

    /// Keeps an item if its source is held, and returns it otherwise.
    pub fn try_hold(&mut self, item: Item<P>) -> Option<Item<P>> {
        let Some(hold) = self.sources.get_mut(&item.payload.source()) else { return Some(item) };
        self.total.rows += item.payload.rows();
        self.total.footprint += item.footprint;
        self.total.payloads += 1;

        let items = &mut hold.tenant_mut(tenant_hash(&item.payload)).items;
        let index = items.partition_point(|other| other.payload.time() <= item.payload.time());
        items.insert(index, item);
        None
    }

    /// Removes the items of `source` that `release` allows, and that no parked payload precedes.
    pub fn take(&mut self, source: u64, release: Release) -> Vec<Item<P>> {
        let Some(hold) = self.sources.get_mut(&source) else { return Vec::new() };

        let mut items = Vec::new();
        for held in &mut hold.tenants {
            let release = release.min(tenant_limit(&hold.tenant_limits, held.tenant));
            items.extend(held.take(release));
        }

        self.total.payloads -= items.len();
        for item in &items {
            self.total.rows -= item.payload.rows();
            self.total.footprint -= item.footprint;
        }
        items
    }

    /// Parks all items that have records, and returns them.
    pub fn park(&mut self) -> Vec<Item<P>> {
        let mut parked_items = Vec::new();
        for held in self.sources.values_mut().flat_map(|hold| &mut hold.tenants) {
            for item in std::mem::take(&mut held.items) {
                let Some(record) = item.record else {
                    held.items.push_back(item);
                    continue;
                };

                // A record is smaller than 4 GiB.
                let rows = item.payload.rows() as u32;
                let time = item.payload.time();
                let source = item.payload.source();
                let index = held.parked.partition_point(|other| other.time <= time);
                held.parked
                    .insert(index, Parked { record, source, time, rows, footprint: item.footprint as u32 });

                self.total.footprint -= item.footprint;
                self.total.parked_payloads += 1;
                self.total.parked_rows += item.payload.rows();
                parked_items.push(item);
            }
        }
        parked_items
    }

    pub fn remove_parked(&mut self, parked: Parked) {
        let Some(hold) = self.sources.get_mut(&parked.source) else { return };
        if !hold.tenants.iter_mut().any(|held| held.remove_parked(parked)) {
            return;
        }

        self.total.rows -= parked.rows as usize;
        self.total.payloads -= 1;
        self.total.parked_payloads -= 1;
        self.total.parked_rows -= parked.rows as usize;
    }

    pub fn parked(&self) -> impl Iterator<Item = Parked> {
        self.tenants().flat_map(|held| &held.parked).copied()
    }

    /// Returns, for each source and tenant, the parked payloads that wait only to be read, oldest first.
    pub fn sendable_parked(&self) -> impl Iterator<Item = impl Iterator<Item = Parked>> {
        self.tenants()
            .map(|held| held.parked.iter().copied().take_while(|parked| held.released.allows(parked.time)))
    }

    fn tenants(&self) -> impl Iterator<Item = &HeldTenant<P>> {
        self.sources.values().flat_map(|hold| &hold.tenants)
    }

    pub fn has_parked(&self) -> bool {
        self.total.parked_payloads > 0
    }

    pub fn has_sendable_parked(&self) -> bool {
        self.has_parked() && self.sendable_parked().flatten().next().is_some()
    }

    /// Returns all items.
    pub fn items(&self) -> impl Iterator<Item = &Item<P>> {
        self.tenants().flat_map(|held| &held.items)
    }

    /// Returns all items, so that their records can be changed.
    pub fn items_mut(&mut self) -> impl Iterator<Item = &mut Item<P>> {
        self.sources.values_mut().flat_map(|hold| &mut hold.tenants).flat_map(|held| &mut held.items)
    }

    /// Returns the items without a record.
    pub fn unwritten(&self) -> impl Iterator<Item = &Item<P>> {
        self.items().filter(|item| item.record.is_none())
    }

    /// Sets the record of an item. Returns false if the item is not held.
    pub fn set_record(&mut self, source: u64, id: ItemId, record: u64) -> bool {
        let tenants = self.sources.get_mut(&source).into_iter().flat_map(|hold| &mut hold.tenants);
        let mut items = tenants.flat_map(|held| &mut held.items);
        let Some(item) = items.rfind(|item| item.id == id) else { return false };
        item.record = Some(record);
        true
    }
}
