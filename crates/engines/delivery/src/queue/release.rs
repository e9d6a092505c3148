//! When a queue holds a source, and when it releases the source's payloads to their lane.
//!
//! A hold begins when the node acquires a source, adopts data of it, or finds data of it on disk at startup.
//! Held payloads are released in time order, up to the oldest data that is still on another node or outside
//! the front of this queue. The hold ends when neither can contain anything older.
//!
//! No node acquires a pushed source, so each of its payloads begins or extends a hold.

use std::time::Duration;

use hashbrown::{HashMap, HashSet};
use tokio::time::Instant;

use super::holds::{Hold, Pause};
use super::{Disk, DiskBacklog, DiskIndex, EnqueueError, Epoch, Intake, Parked, Queue, Release};
use crate::config::SendOrder;
use crate::partition_key::TenantHash;
use crate::payload::Payload;

/// Bounds the acquired sources that never produce data for this queue, as when relabeling drops it all.
const MAX_ACQUIRED: usize = 50_000;

/// The lower bound for data whose time is unknown. Such data may be older than any other, so the bound takes
/// part in comparisons like a real time, and newer payloads stay held.
pub(crate) const EARLIEST_TIME: i64 = i64::MIN;

/// The part that a queue plays in the ordering between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Coordination {
    /// None: only explicit pauses hold data.
    Local,
    /// The queue reports its oldest data. A partition does, because its data has already been released.
    Reports,
    /// The queue also holds data until [`Queue::apply_peer_limits`] releases it.
    Holds,
}

/// A lower bound for the time of one tenant's undelivered data of a source.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TenantBound {
    /// See [`Payload::source`].
    pub source: u64,
    /// The tenant.
    pub tenant: TenantHash,
    /// In milliseconds since the epoch.
    pub time: i64,
}

/// The payloads of a [pushed](Payload::is_pushed) source that a round decides on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeldPushes {
    /// See [`Payload::source`].
    pub source: u64,
    /// The time of the oldest payload that waits for the limit of the source, unless none is in the front.
    pub oldest: Option<i64>,
    /// The time of the last payload that had arrived. Older data of later ones may be missing from the
    /// round's reports.
    pub newest: i64,
}

/// Lowers the entry of `source` to `time`, or adds it.
pub(crate) fn keep_oldest(oldest: &mut HashMap<u64, i64>, source: u64, time: i64) {
    oldest.entry(source).and_modify(|oldest| *oldest = time.min(*oldest)).or_insert(time);
}

impl<P: Payload> Queue<P> {
    /// Sets the coordination. The queue must still be empty.
    pub fn set_coordination(&mut self, coordination: Coordination) {
        self.coordination = coordination;
        if self.backlog.has_records() {
            self.backlog = DiskBacklog::Unindexed;
        }
    }

    /// Returns whether the queue needs an index of the records that an earlier process has left.
    pub fn is_coordinated(&self) -> bool {
        self.coordination != Coordination::Local
    }

    /// Accepts the index of the records that an earlier process has left, and holds their sources.
    pub fn load_index(&mut self, index: DiskIndex) {
        if self.coordination == Coordination::Holds {
            for source in index.sources().filter(|source| Self::is_shared(*source)) {
                self.hold(source, index.time_bounds(source).max());
            }
        }
        self.index = index;
        self.backlog = self.backlog.min(DiskBacklog::Unread);
    }

    /// Returns whether other nodes may have older data of `source`.
    fn is_shared(source: u64) -> bool {
        P::can_move(source) || P::is_pushed(source)
    }

    /// Begins or restarts a hold for data up to the time `newest`.
    fn hold(&mut self, source: u64, newest: Option<i64>) -> &mut Hold<P> {
        let limit = if self.coordination == Coordination::Holds { Release::Nothing } else { Release::All };
        self.holds.are_routine = false;

        let hold = self.holds.begin(source, limit);
        hold.newest = hold.newest.max(newest);
        hold
    }

    /// Notes a payload that this node has produced. A hold waits only for data that is older than the first
    /// one, because other nodes may keep producing the same source.
    pub(super) fn record_produced(&mut self, payload: &P) {
        if self.coordination == Coordination::Holds && P::is_pushed(payload.source()) {
            return self.hold_push(payload);
        }

        if let Some(hold) = self.holds.sources.get_mut(&payload.source()).filter(|hold| hold.awaits_data) {
            hold.newest = hold.newest.max(Some(payload.time()));
            hold.awaits_data = false;
        }
    }

    /// Holds a pushed payload until a later round. The round in progress stays valid for earlier payloads.
    fn hold_push(&mut self, payload: &P) {
        let hold = match self.holds.sources.get_mut(&payload.source()) {
            Some(hold) => hold,
            None => self.holds.begin(payload.source(), Release::Nothing),
        };

        hold.limit = hold.limit.min(hold.newest.map_or(Release::Nothing, Release::UpTo));
        hold.newest = hold.newest.max(Some(payload.time()));
    }

    /// Holds the data that `source` produces from now on, at least until [`Queue::resume`].
    pub fn pause(&mut self, source: u64) {
        // Each of its payloads is held anyway, and the next one may go to another node.
        if P::is_pushed(source) {
            return;
        }

        if self.acquired.len() >= MAX_ACQUIRED {
            self.acquired.clear();
        }
        self.acquired.insert(source);

        if self.intake != Intake::Open || self.limits.order == SendOrder::LiveFirst {
            return;
        }

        let newest = self.times_outside_lane(source).max();
        let hold = self.hold(source, newest);
        let earlier_data = newest.map_or(Release::Nothing, Release::UpTo);
        let exempt = hold.pause.map_or(earlier_data, |pause| pause.exempt);
        hold.pause = Some(Pause { age: Duration::ZERO, exempt });
        hold.awaits_data = true;
    }

    /// Ends the explicit pause of `source`. In a cluster, its data still waits for
    /// [`Queue::apply_peer_limits`].
    pub fn resume(&mut self, source: u64) {
        let Some(hold) = self.holds.sources.get_mut(&source) else { return };
        hold.pause = None;
        self.release_source(source, self.times_in_back(source).min());
    }

    /// Accepts the backlog of a node that leaves: all payloads or none.
    ///
    /// # Errors
    /// As [`Queue::enqueue`].
    pub fn adopt(&mut self, payloads: Vec<P>, now: Instant) -> Result<(), EnqueueError> {
        self.check_capacity(payloads.iter().map(P::bytes).sum())?;

        for payload in payloads {
            if self.coordination == Coordination::Holds && Self::is_shared(payload.source()) {
                self.hold(payload.source(), Some(payload.time()));
            }

            let item = self.new_item(payload, now);
            if self.has_older_outside_front() || !self.fits(&item, self.backlog_limit()) {
                self.push_to_back(item);
            } else {
                self.push_to_front(item);
            }
        }

        // The departing node waits for the write. A source's older payloads must be written first.
        for item in self.lanes.items_mut().chain(self.holds.items_mut()).chain(&mut self.back) {
            item.spill_at = item.spill_at.min(now);
        }
        self.wake_spool();

        self.release_ready();
        Ok(())
    }

    /// Returns the current epoch, and up to `max` held sources that wait for other nodes.
    pub fn awaiting_peers(&self, max: usize) -> (Epoch, Vec<u64>) {
        let waiting = self.holds.sources.iter().filter(|(_, hold)| hold.awaits_peers());
        (self.holds.epoch, waiting.map(|(source, _)| *source).take(max).collect())
    }

    /// Returns the state of the pushed sources among `sources`.
    pub fn held_pushes(&self, sources: &[u64]) -> Vec<HeldPushes> {
        let held = sources.iter().filter(|source| P::is_pushed(**source)).filter_map(|&source| {
            let hold = self.holds.sources.get(&source)?;
            Some(HeldPushes { source, oldest: hold.oldest_of_other_tenants(), newest: hold.newest? })
        });
        held.collect()
    }

    /// Replaces the limits that single tenants of `sources` have with the sorted `bounds` from the reports
    /// since `epoch`. Call [`Queue::apply_peer_limits`] afterwards.
    pub fn set_tenant_limits(
        &mut self,
        epoch: Epoch,
        sources: impl IntoIterator<Item = u64>,
        bounds: &[TenantBound],
    ) {
        for source in sources {
            if let Some(hold) = self.holds.sources.get_mut(&source).filter(|hold| hold.epoch <= epoch) {
                let first = bounds.partition_point(|bound| bound.source < source);
                let of_source = bounds[first..].iter().take_while(|bound| bound.source == source);

                let awaited = of_source.filter(|bound| !hold.is_cleared_by(Release::UpTo(bound.time)));
                hold.tenant_limits = awaited.map(|bound| (bound.tenant, bound.time)).collect();
            }
        }
    }

    /// Applies, for each source, what the reports of other nodes since `epoch` allow.
    pub fn apply_peer_limits(&mut self, epoch: Epoch, limits: impl IntoIterator<Item = (u64, Release)>) {
        for (source, limit) in limits {
            if let Some(hold) = self.holds.sources.get_mut(&source).filter(|hold| hold.epoch <= epoch) {
                hold.limit = if hold.is_cleared_by(limit) { Release::All } else { limit };
            }
        }
        self.release_ready();
    }

    /// Lowers each entry of `oldest` to the time of that source's oldest undelivered data, except for that of
    /// [`Queue::waiting_tenants`].
    pub fn find_oldest(&self, sources: &HashSet<u64>, oldest: &mut HashMap<u64, i64>) {
        let in_memory = self.lanes.items().chain(&self.back).map(|item| &item.payload);
        let in_memory = in_memory.map(|payload| (payload.source(), payload.time()));
        let elsewhere = sources.iter().filter_map(|&source| {
            let held = self.holds.sources.get(&source).and_then(Hold::oldest_of_other_tenants);
            Some((source, self.unread_times(source).chain(held).min()?))
        });

        let found = in_memory.filter(|(source, _)| sources.contains(source)).chain(elsewhere);
        found.for_each(|(source, time)| keep_oldest(oldest, source, time));
    }

    /// Returns the held data of `sources` that waits for a failing tenant on another node.
    pub fn waiting_tenants(&self, sources: &HashSet<u64>) -> Vec<TenantBound> {
        let holds = sources.iter().filter_map(|&source| Some((source, self.holds.sources.get(&source)?)));
        let bounds = holds.flat_map(|(source, hold)| {
            hold.oldest_of_limited_tenants().map(move |(tenant, time)| TenantBound { source, tenant, time })
        });
        bounds.collect()
    }

    /// Returns every source with undelivered data, or `None` until the log has been indexed.
    pub fn sources(&self) -> Option<HashSet<u64>> {
        let in_memory = self.lanes.items().chain(&self.back).map(|item| item.payload.source());
        let held =
            self.holds.sources.keys().copied().filter(|source| self.held_times(*source).next().is_some());
        (self.backlog != DiskBacklog::Unindexed)
            .then(|| in_memory.chain(held).chain(self.index.sources()).collect())
    }

    /// Returns whether held payloads take so much memory that the log is no longer read.
    pub fn is_full_of_holds(&self) -> bool {
        // A payload that cannot be written cannot be parked.
        let will_park = self.can_park() && self.disk == Disk::Working;
        let in_memory = if will_park { 0 } else { self.holds.total.footprint };
        self.holds.total.payloads * size_of::<Parked>() + in_memory > self.limits.total / 2
    }

    /// Returns whether the unread part of the log may have older data than the held payloads of a source.
    pub fn waits_for_own_log(&self) -> bool {
        self.holds.sources.iter().any(|(source, hold)| {
            let oldest_held = hold.time_bounds().min();
            self.unread_times(*source).any(|unread| Some(unread) < oldest_held)
        })
    }

    /// Ages the explicit pauses, unless requests fail. Returns how many sources have stopped waiting
    /// for older data since the last call, for lack of time or of memory.
    pub fn age_pauses(&mut self, elapsed: Duration) -> usize {
        let expired = if self.is_failing() { 0 } else { self.holds.age_pauses(elapsed) };
        self.release_ready();
        expired + std::mem::take(&mut self.overtaken)
    }

    /// Returns times of the payloads of `source` that have not reached their lane. Here and in the following
    /// methods, only the minimum and the maximum have a meaning.
    fn times_outside_lane(&self, source: u64) -> impl Iterator<Item = i64> {
        self.held_times(source).chain(self.unread_times(source)).chain(self.times_in_back(source))
    }

    fn held_times(&self, source: u64) -> impl Iterator<Item = i64> {
        self.holds.sources.get(&source).into_iter().flat_map(Hold::time_bounds)
    }

    /// Any time is possible until the log is indexed.
    fn unread_times(&self, source: u64) -> impl Iterator<Item = i64> {
        let unknown = (self.backlog == DiskBacklog::Unindexed).then_some(EARLIEST_TIME);
        self.index.time_bounds(source).chain(unknown)
    }

    fn times_in_back(&self, source: u64) -> impl Iterator<Item = i64> {
        self.back.iter().filter(move |item| item.payload.source() == source).map(|item| item.payload.time())
    }

    /// Releases the payloads that nothing older precedes.
    pub(super) fn release_ready(&mut self) {
        if self.holds.sources.is_empty() {
            return;
        }

        let mut oldest_in_back = HashMap::new();
        for item in &self.back {
            keep_oldest(&mut oldest_in_back, item.payload.source(), item.payload.time());
        }
        let sources: Vec<u64> = self.holds.sources.keys().copied().collect();
        for source in &sources {
            self.release_source(*source, oldest_in_back.get(source).copied());
        }

        // The older records cannot be read until memory is freed, and nothing else is going to free it.
        let is_stuck = self.is_full_of_holds() && !self.holds.has_sendable_parked();
        if is_stuck && self.holds.sources.values().all(|hold| hold.allowed() == Release::All) {
            for source in sources {
                self.overtaken += usize::from(self.move_to_lane(source, Release::All));
            }
        }

        self.park_excess();
    }

    /// Releases what may be sent of `source`, and ends its hold if nothing is left to wait for.
    fn release_source(&mut self, source: u64, oldest_in_back: Option<i64>) {
        let Some(hold) = self.holds.sources.get(&source) else { return };
        let outside_front = self.unread_times(source).chain(oldest_in_back).map(Release::UpTo);
        let release = outside_front.fold(hold.allowed(), Release::min);
        let has_ended = release == Release::All && !hold.awaits_peers() && !hold.has_parked();

        self.move_to_lane(source, release);
        if has_ended {
            self.holds.sources.remove(&source);
            // A starting node holds all its targets at once.
            self.holds.sources.shrink_to(4 * self.holds.sources.len());
        }
    }

    /// Moves the held items of `source` that `release` allows to their lane. Returns whether there were any.
    fn move_to_lane(&mut self, source: u64, release: Release) -> bool {
        let items = self.holds.take(source, release);
        let has_items = !items.is_empty();
        for mut item in items {
            self.schedule.assign_order(&mut item);
            self.lanes.push(item);
        }

        self.wake.all_lanes |= has_items;
        // Memory may have become free for unread records, or parked payloads may have been released.
        if has_items || self.holds.has_parked() {
            self.wake_spool();
        }
        has_items
    }
}
