//! Fan-out: idle shards send the parts of a large scrape concurrently.
//!
//! A lane sends one request at a time, which would limit a target to one request per round trip. The rows of
//! one scrape are different series, so their order does not matter. If a lane would take too long, the scrape
//! at its head is therefore divided into parts of one request. Nothing else leaves the lane until no part is
//! in flight, which keeps each series in order.
//!
//! A shard that has a part sees only those rows in place of its own lane, and applies the usual policy.

use std::ops::Range;
use std::time::Duration;

use tokio::time::Instant;

use super::lanes::Lane;
use super::{Position, Queue, Slice, Step};
use crate::payload::{OrderRequirement, Payload};

/// A fan-out uses at most as many shards as would send its whole lane in this time.
const TARGET_TIME: Duration = Duration::from_secs(1);
/// A scrape must exceed this many requests, because its last part does not fill one.
const MIN_REQUESTS: usize = 2;
/// The concurrency at the start. Each completed part adds one, so a struggling receiver gets no burst.
const INITIAL_WINDOW: usize = 4;

/// Which shards send the rows of a lane.
#[derive(Debug)]
pub(super) enum LaneMode {
    /// Only its own shard, until the first rows are resolved. They may be the cause of a failure.
    Unproven,
    /// Its own shard, which may start a fan-out.
    Serial,
    /// The shards that have a part.
    FanOut(FanOut),
}

/// The progress of a fan-out.
#[derive(Debug)]
pub(super) struct FanOut {
    /// The rows that no shard has had yet.
    unassigned: Range<Position>,
    in_flight: usize,
    /// The current limit of `in_flight`.
    window: usize,
    max_window: usize,
    has_failed: bool,
}

/// The rows of a fan-out that one shard sends.
#[derive(Debug)]
pub(super) struct Part {
    pub lane: usize,
    pub rows: Range<Position>,
    /// Whether its shard is working on a request.
    pub is_sending: bool,
}

/// Whether more concurrent requests would raise the throughput.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Headroom {
    Available,
    /// They would only wait for the send rate limit.
    Exhausted,
}

impl<P: Payload> Lane<P> {
    /// Returns the end and the unsent rows of the first scrape: the first payload, and those directly behind
    /// it with the same source and timestamp. Samples with one timestamp have no order.
    fn first_scrape(&self) -> Option<(Position, usize)> {
        let first = self.items.front()?;
        let is_simultaneous = |payload: &P| {
            payload.order() == OrderRequirement::ByPayload
                && payload.source() == first.payload.source()
                && payload.time() == first.payload.time()
                && payload.has_distinct_series()
        };

        let count = self.items.iter().take_while(|item| is_simultaneous(&item.payload)).count().max(1);
        let end = Position { order: self.items[count - 1].order + 1, row: 0 };
        Some((end, self.items.range(..count).map(|item| item.unsent_weight()).sum()))
    }

    /// Returns the end of a part with at most `max_rows` of the unresolved `rows`.
    fn part_end(&self, rows: &Range<Position>, max_rows: usize) -> Position {
        let mut from = rows.start;
        let mut capacity = max_rows;

        while let Some(slice) = self.first_slice(from..rows.end) {
            if slice.rows.len() > capacity {
                let limit = slice.rows.start + capacity;
                let boundary = slice.payload.boundary_before(limit).max(slice.rows.start);
                let would_be_empty = boundary == slice.rows.start && capacity == max_rows;
                return slice.position(if would_be_empty { limit } else { boundary });
            }

            capacity -= slice.rows.len();
            from = slice.end();
        }
        rows.end
    }

    /// Returns the fan-out, if it has a part for another shard.
    fn open_fan_out(&self) -> Option<&FanOut> {
        let LaneMode::FanOut(fan_out) = &self.mode else { return None };
        (fan_out.in_flight < fan_out.window && !fan_out.unassigned.is_empty()).then_some(fan_out)
    }

    /// Assigns the next part of the fan-out.
    fn next_part(&mut self, max_rows: usize) -> Option<Range<Position>> {
        let end = self.part_end(&self.open_fan_out()?.unassigned, max_rows);
        let LaneMode::FanOut(fan_out) = &mut self.mode else { return None };

        fan_out.in_flight += 1;
        Some(std::mem::replace(&mut fan_out.unassigned.start, end)..end)
    }
}

impl<P: Payload> Queue<P> {
    /// Returns the fan-out that the lane of `shard` needs, if any.
    fn plan_fan_out(&self, shard: usize) -> Option<FanOut> {
        let lane = self.lanes.get(shard).filter(|lane| matches!(lane.mode, LaneMode::Serial))?;
        let request_rows = self.lanes.ready_rows().max(1);

        let requests = lane.rows as f64 / request_rows as f64;
        let max_window = (requests * self.lanes.request_time?.div_duration_f64(TARGET_TIME)).ceil() as usize;
        if max_window < 2 {
            return None;
        }

        let (end, rows) = lane.first_scrape()?;
        (rows > request_rows.saturating_mul(MIN_REQUESTS)).then_some(FanOut {
            unassigned: Position::START..end,
            in_flight: 0,
            window: INITIAL_WINDOW.min(max_window),
            max_window,
            has_failed: false,
        })
    }

    /// Returns the first rows of the lane of `shard`, if it needs a fan-out. The caller must check
    /// [`Payload::has_distinct_series`], which can take too long to run under the lock.
    pub fn fan_out_candidate(&self, shard: usize) -> Option<Slice<P>> {
        let fan_out = self.plan_fan_out(shard)?;
        self.lanes[shard].first_slice(fan_out.unassigned)
    }

    /// Starts the fan-out of a candidate. The shard must not be working on a request. Resharding since
    /// [`Queue::fan_out_candidate`] cancels it, because new lanes are unproven.
    pub fn start_fan_out(&mut self, shard: usize) {
        if let Some(fan_out) = self.plan_fan_out(shard) {
            self.lanes.lane_mut(shard).mode = LaneMode::FanOut(fan_out);
            self.wake.all_lanes = true;
        }
    }

    /// Gives `shard` a part of any fan-out, unless it has other rows to send.
    pub fn assign_part(&mut self, shard: usize, now: Instant) {
        if !self.may_start_requests() || self.step(shard, now) == Step::Send {
            return;
        }

        // The fan-out with the fewest shards goes first, so that none starves at `max_shards`.
        let lanes = self.lanes.iter().enumerate();
        let open = lanes.filter_map(|(index, lane)| Some((lane.open_fan_out()?.in_flight, index)));
        let Some((_, lane)) = open.min() else { return };

        let max_rows = self.lanes.ready_rows().max(1);
        if let Some(rows) = self.lanes.lane_mut(lane).next_part(max_rows) {
            self.lanes.parts.insert(shard, Part { lane, rows, is_sending: false });
            self.wake.all_lanes |= self.lanes.iter().any(|lane| lane.open_fan_out().is_some());
        }
    }

    /// Ends the part of `shard` if it has no unresolved rows, and the fan-out with its last part.
    pub fn finish_part(&mut self, shard: usize, headroom: Headroom, now: Instant) {
        let Some(part) = self.lanes.parts.get(&shard) else { return };
        let index = part.lane;
        if self.lanes[index].first_slice(part.rows.clone()).is_some() {
            return;
        }

        self.lanes.parts.remove(&shard);
        let lane = self.lanes.lane_mut(index);
        let LaneMode::FanOut(fan_out) = &mut lane.mode else { return };

        fan_out.in_flight -= 1;
        if headroom == Headroom::Available {
            fan_out.window = fan_out.max_window.min(fan_out.window + 1);
        }

        let has_ended = fan_out.in_flight == 0 && fan_out.unassigned.is_empty();
        if has_ended {
            lane.mode = if fan_out.has_failed { LaneMode::Unproven } else { LaneMode::Serial };
            lane.sort_if_needed();
        }

        // A shard that returns to its own lane leaves the next part to another one.
        self.wake.all_lanes |= has_ended || self.step(shard, now) == Step::Send;
        self.wake.all_lanes |= self.lanes.try_reshard();
    }

    /// Leaves the rows of a failing part to the shard of their lane, and stops the fan-out. Only that shard
    /// then retries during an outage, and it can send other data to distinguish an outage from invalid rows. Returns
    /// whether `shard` had a part.
    pub fn return_part(&mut self, shard: usize) -> bool {
        let Some(part) = self.lanes.parts.get_mut(&shard) else { return false };
        part.rows.end = part.rows.start;

        let lane = part.lane;
        if let LaneMode::FanOut(fan_out) = &mut self.lanes.lane_mut(lane).mode {
            fan_out.unassigned.start = fan_out.unassigned.end;
            fan_out.has_failed = true;
        }
        true
    }
}
