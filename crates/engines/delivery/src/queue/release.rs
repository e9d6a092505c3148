//! When a queue holds a source, and when it releases the source's payloads to their lane.
//!
//! A hold begins when the node acquires a source, adopts data of it, or finds data of it on disk at startup.
//! Held payloads are released in time order, up to the oldest data that is still on another node or outside
//! the front of this queue. The hold ends when neither can contain anything older.

use std::time::Duration;

use hashbrown::{HashMap, HashSet};
use tokio::time::Instant;

use super::holds::Pause;
use super::{
    Disk, DiskBacklog, DiskIndex, EnqueueError, Epoch, Intake, Item, Queue, Release, SpoolState, Wake,
};
use crate::config::SendOrder;
use crate::payload::Payload;

/// Bounds the acquired sources that never produce data for this queue, as when relabeling drops it all.
const MAX_ACQUIRED: usize = 50_000;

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

/// The oldest and the newest timestamp of some data.
type TimeRange = (i64, i64);

fn union(a: Option<TimeRange>, b: Option<TimeRange>) -> Option<TimeRange> {
    match (a, b) {
        (Some((a_oldest, a_newest)), Some((b_oldest, b_newest))) => {
            Some((a_oldest.min(b_oldest), a_newest.max(b_newest)))
        }
        _ => a.or(b),
    }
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
            for source in index.sources().filter(|source| P::can_move(*source)) {
                self.hold(source, index.range(source).map(|(_, newest)| newest));
            }
        }
        self.index = index;
        if self.backlog == DiskBacklog::Unindexed {
            self.backlog = DiskBacklog::Unread;
        }
    }

    /// Begins or restarts a hold for data up to the time `newest`.
    fn hold(&mut self, source: u64, newest: Option<i64>) {
        let limit = if self.coordination == Coordination::Holds { Release::Nothing } else { Release::All };
        let hold = self.holds.begin(source, limit);
        hold.newest = hold.newest.max(newest);
    }

    /// Notes a payload that this node has produced.
    pub(super) fn record_produced(&mut self, payload: &P) {
        if let Some(hold) = self.holds.get_mut(payload.source()) {
            hold.newest = hold.newest.max(Some(payload.time()));
            hold.awaits_data = false;
        }
    }

    /// Holds the data that `source` produces from now on, at least until [`Queue::resume`]. A repeated call
    /// makes [`Queue::is_acknowledged`] cover the data produced so far.
    pub fn pause(&mut self, source: u64) {
        if self.acquired.len() >= MAX_ACQUIRED {
            self.acquired.clear();
        }
        self.acquired.insert(source);

        if self.intake != Intake::Open || self.limits.order == SendOrder::LiveFirst {
            return;
        }

        let held = self.holds.get(source).and_then(|hold| hold.range());
        let newest = union(held, self.time_range_outside_front(source)).map(|(_, newest)| newest);
        self.hold(source, newest);

        if let Some(hold) = self.holds.get_mut(source) {
            let awaited = newest.map_or(Release::Nothing, Release::UpTo);
            let exempt = hold.pause.map_or(awaited, |pause| pause.exempt);
            hold.pause = Some(Pause { age: Duration::ZERO, exempt, awaited });
            hold.awaits_data = true;
        }
    }

    /// Ends the explicit pause of `source`. In a cluster, its data still waits for
    /// [`Queue::apply_peer_limits`].
    pub fn resume(&mut self, source: u64) -> Wake {
        let Some(hold) = self.holds.get_mut(source) else { return Wake::default() };
        hold.pause = None;
        let released =
            self.release_source(source, self.time_range_outside_front(source).map(|(oldest, _)| oldest));
        self.wake_after(released)
    }

    /// Accepts the backlog of a node that leaves: all payloads or none.
    ///
    /// # Errors
    /// As [`Queue::enqueue`].
    pub fn adopt(&mut self, payloads: Vec<P>, now: Instant) -> Result<Wake, EnqueueError> {
        self.check_capacity(payloads.iter().map(P::bytes).sum())?;

        for payload in payloads {
            if self.coordination == Coordination::Holds && P::can_move(payload.source()) {
                self.hold(payload.source(), Some(payload.time()));
            }

            let bytes = payload.bytes();
            let item = self.new_item(payload, bytes, now);
            if self.has_older_outside_front() || !self.fits(&item, self.backlog_limit()) {
                self.push_to_back(item);
            } else {
                self.push_new_to_front(item);
            }
        }

        self.release_ready();
        Ok(self.wake_after(true))
    }

    /// Returns the current epoch, and up to `max` held sources that wait for other nodes.
    pub fn awaiting_peers(&self, max: usize) -> (Epoch, Vec<u64>) {
        let waiting = self.holds.iter().filter(|(_, hold)| hold.limit < Release::All);
        (self.holds.epoch(), waiting.map(|(source, _)| source).take(max).collect())
    }

    /// Applies, for each source, what the reports of other nodes since `epoch` allow.
    pub fn apply_peer_limits(
        &mut self,
        epoch: Epoch,
        limits: impl IntoIterator<Item = (u64, Release)>,
    ) -> Wake {
        for (source, limit) in limits {
            let Some(hold) = self.holds.get_mut(source).filter(|hold| hold.epoch <= epoch) else { continue };
            // What remains on other nodes is then newer than anything here, and they wait for this node.
            let is_cleared = !hold.awaits_data && hold.newest.is_none_or(|newest| limit.allows(newest));
            hold.limit = if is_cleared { Release::All } else { limit };
        }
        let released = self.release_ready();
        self.wake_after(released)
    }

    /// Lowers each entry of `oldest` to the time of that source's oldest undelivered data.
    pub fn find_oldest(&self, sources: &HashSet<u64>, oldest: &mut HashMap<u64, i64>) {
        let mut lower = |source, time: i64| {
            oldest.entry(source).and_modify(|oldest| *oldest = time.min(*oldest)).or_insert(time);
        };
        let in_memory = self.lanes.items().chain(&self.back);
        for payload in
            in_memory.map(|item| &item.payload).filter(|candidate| sources.contains(&candidate.source()))
        {
            lower(payload.source(), payload.time());
        }
        for &source in sources {
            let held = self.holds.get(source).and_then(|hold| hold.range());
            if let Some((time, _)) = union(held, self.disk_time_range(source)) {
                lower(source, time);
            }
        }
    }

    /// Returns every source with undelivered data, or `None` until the log has been indexed.
    pub fn sources(&self) -> Option<HashSet<u64>> {
        let in_memory = self.lanes.items().chain(&self.back);
        let held = self.holds.iter().filter_map(|(source, hold)| hold.range().and(Some(source)));
        let all = in_memory.map(|item| item.payload.source()).chain(held).chain(self.index.sources());
        (self.backlog != DiskBacklog::Unindexed).then(|| all.collect())
    }

    /// Returns whether held payloads take so much memory that the log is no longer read.
    pub fn is_full_of_holds(&self) -> bool {
        // A payload that cannot be written cannot be parked.
        let will_park = self.can_park() && self.disk == Disk::Working;
        let bytes = if will_park { self.holds.bytes_if_parked() } else { self.holds.total_bytes() };
        bytes > self.limits.total / 2
    }

    /// Returns whether the unread part of the log may have older data than the held payloads of a source.
    pub fn waits_for_own_log(&self) -> bool {
        self.holds.iter().any(|(source, hold)| match (hold.range(), self.disk_time_range(source)) {
            (Some((oldest_held, _)), Some((oldest_unread, _))) => oldest_unread < oldest_held,
            _ => false,
        })
    }

    /// Returns how many sources were released ahead of their unread data since the last call.
    pub fn take_overtaken(&mut self) -> usize {
        std::mem::take(&mut self.overtaken)
    }

    /// Ages the explicit pauses, unless requests fail. Returns how many timed out.
    pub fn age_pauses(&mut self, elapsed: Duration) -> (usize, Wake) {
        if self.is_failing() {
            return (0, Wake::default());
        }

        let expired = self.holds.age_pauses(elapsed);
        let released = self.release_ready();
        (expired, self.wake_after(released))
    }

    /// Returns whether all data of `source` is delivered, except what it has produced during a pause.
    pub fn is_acknowledged(&self, source: u64) -> bool {
        let hold = self.holds.get(source);
        let awaited = hold.and_then(|hold| hold.pause).map_or(Release::All, |pause| pause.awaited);
        let waiting = union(hold.and_then(|hold| hold.range()), self.time_range_outside_front(source));
        let in_lane =
            self.lanes[self.lanes.index_of(source)].items.iter().any(|item| item.payload.source() == source);
        // A local queue indexes held sources only.
        let is_unknown = !self.is_coordinated() && self.backlog.has_records();
        !in_lane && !is_unknown && waiting.is_none_or(|(oldest, _)| !awaited.allows(oldest))
    }

    /// Notes that a payload now exists only on disk.
    pub(super) fn index_unread(&mut self, payload: &P, record: u64) {
        if self.is_coordinated() || self.holds.get(payload.source()).is_some() {
            self.index.push(payload.source(), record, payload.time());
        }
    }

    /// Returns the times of the unread records of `source`. Any time is possible until the log is indexed.
    fn disk_time_range(&self, source: u64) -> Option<TimeRange> {
        match self.backlog {
            DiskBacklog::Drained | DiskBacklog::Unread => self.index.range(source),
            DiskBacklog::Unindexed => Some((i64::MIN, i64::MIN)),
        }
    }

    /// Returns the times of the payloads of `source` that are on disk or in the back.
    fn time_range_outside_front(&self, source: u64) -> Option<TimeRange> {
        let in_back = self.back.iter().filter(|item| item.payload.source() == source);
        in_back
            .map(|item| Some((item.payload.time(), item.payload.time())))
            .fold(self.disk_time_range(source), union)
    }

    /// Releases the payloads that nothing older precedes. Returns whether there were any.
    pub(super) fn release_ready(&mut self) -> bool {
        if self.holds.is_empty() {
            return false;
        }
        let mut in_back: HashMap<u64, i64> = HashMap::new();
        for Item { payload, .. } in &self.back {
            let oldest = in_back.entry(payload.source()).or_insert(i64::MAX);
            *oldest = payload.time().min(*oldest);
        }
        let sources: Vec<u64> = self.holds.iter().map(|(source, _)| source).collect();
        let mut released = false;
        for &source in &sources {
            let oldest_on_disk = self.disk_time_range(source).map(|(oldest, _)| oldest);
            let oldest_in_back = in_back.get(&source).copied();
            let oldest_outside_front = oldest_on_disk.into_iter().chain(oldest_in_back).min();
            released |= self.release_source(source, oldest_outside_front);
        }

        // The older records cannot be read until memory is freed, and nothing else is going to free it.
        let is_stuck = self.is_full_of_holds() && !self.holds.has_sendable_parked();
        if is_stuck && self.holds.iter().all(|(_, hold)| hold.allowed() == Release::All) {
            for source in sources {
                let items = self.holds.take(source, Release::All);
                self.overtaken += usize::from(!items.is_empty());
                released |= self.push_released(items);
            }
        }

        self.park_excess();
        released
    }

    /// Releases what may be sent of `source`, whose oldest payload outside the front has the time `outside`.
    fn release_source(&mut self, source: u64, outside: Option<i64>) -> bool {
        let Some(allowed) = self.holds.get(source).map(|hold| hold.allowed()) else { return false };
        let items = match outside {
            None if allowed == Release::All => self.holds.end(source),
            _ => {
                self.holds.take(source, outside.map_or(allowed, |oldest| allowed.min(Release::UpTo(oldest))))
            }
        };
        self.push_released(items)
    }

    fn push_released(&mut self, items: Vec<Item<P>>) -> bool {
        let has_items = !items.is_empty();
        for mut item in items {
            let old_order = item.order;
            self.schedule.assign_order(&mut item);
            if self.spool == SpoolState::Writing {
                self.holds.renumber(old_order, item.order);
            }
            self.lanes.push(item);
        }
        has_items
    }

    fn wake_after(&mut self, released: bool) -> Wake {
        let spool = (released || self.holds.has_parked()) && self.has_disk() && self.wake_spool().spool;
        Wake { all_lanes: released, spool, ..Wake::default() }
    }
}
