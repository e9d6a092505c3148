//! Makes an owner wait while its peers may still have state or older input for it.
//!
//! That is the case after a change of the ring, and after a pause that has made the peers acknowledge input
//! on their own. The component then skips its ticks, and ordered input is sorted by time.

use std::time::Duration;

use component::{StateCharge, StateLimit};
use otlp::{Kind, Part, Telemetry};
use tokio::time::Instant;

use super::forwarder::is_pulled;
use crate::exporter::resource_groups::split_by_resource;

/// The longest wait for the peers. A stopping node sends its state for as long.
pub(super) const MAX_WAIT: Duration = Duration::from_secs(10);
/// The interval at which the driver shows that the process is running.
pub(super) const BEAT_INTERVAL: Duration = Duration::from_millis(250);
/// A longer time between two beats, or a longer delay in the network, is a pause. It is below the time after
/// which peers acknowledge input.
pub(super) const MIN_PAUSE: Duration = Duration::from_millis(750);
/// The input is released at once, and a queue that reports capacity has 25 MiB of memory left.
const MAX_BYTES: usize = 16 << 20;

pub(super) struct Hold {
    /// When the current wait ends at the latest.
    deadline: Option<Instant>,
    /// `None` if the ring has no other node.
    last_beat: Option<Instant>,
    /// The first of the ticks that were skipped since the last one that ran.
    deferring_since: Option<Instant>,
    /// Requests with one resource each, and the time of their newest point.
    input: Vec<(u64, Part)>,
    bytes: usize,
    max_bytes: usize,
    charge: StateCharge,
}

impl Hold {
    pub fn new(limit: &StateLimit) -> Self {
        Self {
            deadline: None,
            last_beat: None,
            deferring_since: None,
            input: Vec::new(),
            bytes: 0,
            max_bytes: limit.max_bytes().min(MAX_BYTES),
            charge: limit.charge(0),
        }
    }

    /// Returns whether the owner waits. After a pause, it does so even before the driver has run again.
    pub fn is_waiting(&self) -> bool {
        self.deadline.is_some() || self.has_paused()
    }

    pub fn deadline(&self) -> Option<Instant> {
        self.deadline
    }

    /// Starts a wait, or renews the current one.
    pub fn start(&mut self) {
        self.deadline = Some(Instant::now() + MAX_WAIT);
    }

    /// Ends the wait. The caller must process [`Hold::take_due`] before any newer input.
    pub fn end(&mut self) {
        self.deadline = None;
    }

    /// Records that the driver runs. Starts a wait and returns `true` if the process has paused.
    pub fn beat(&mut self, has_peers: bool) -> bool {
        let has_paused = self.has_paused();
        if has_paused {
            self.start();
        }

        self.last_beat = has_peers.then(Instant::now);
        has_paused
    }

    fn has_paused(&self) -> bool {
        self.last_beat.is_some_and(|at| at.elapsed() > MIN_PAUSE)
    }

    /// Returns whether to skip a tick. One wait after another does not stop the ticks for good.
    pub fn defers_tick(&mut self) -> bool {
        let since = self.deferring_since.unwrap_or_else(Instant::now);
        self.deferring_since = (self.is_waiting() && since.elapsed() < MAX_WAIT).then_some(since);
        self.deferring_since.is_some()
    }

    /// Keeps the pushed metrics, and returns the others. A sender keeps waiting, because its next export could
    /// otherwise overtake one that moves to another owner.
    pub fn keep_pushed(&mut self, metrics: Telemetry) -> Telemetry {
        let mut pulled = Telemetry::empty(Kind::Metrics);

        for part in metrics.into_parts() {
            if is_pulled(&part) {
                pulled.push(part);
                continue;
            }

            for resource in split_by_resource(Telemetry::from_part(Kind::Metrics, part)) {
                let time = newest_time(&resource);
                self.bytes += resource.len() + size_of::<(u64, Part)>();
                self.input.extend(resource.into_parts().into_iter().map(|part| (time, part)));
            }
        }

        self.charge.resize(self.bytes);
        pulled
    }

    /// Removes all input if the wait is over, or else the older half if there is too much.
    pub fn take_due(&mut self) -> Vec<Part> {
        match self.deadline {
            None => self.take_all(),
            Some(_) if self.bytes > self.max_bytes => self.take_oldest(self.input.len().div_ceil(2)),
            Some(_) => Vec::new(),
        }
    }

    /// Removes all input, oldest first.
    pub fn take_all(&mut self) -> Vec<Part> {
        self.take_oldest(self.input.len())
    }

    fn take_oldest(&mut self, count: usize) -> Vec<Part> {
        self.input.sort_by_key(|(time, _)| *time);
        let newer = self.input.split_off(count);
        let oldest = std::mem::replace(&mut self.input, newer);

        self.bytes = self.input.iter().map(|entry| entry.1.bytes.len() + size_of_val(entry)).sum();
        self.charge.resize(self.bytes);
        oldest.into_iter().map(|(_, part)| part).collect()
    }
}

fn newest_time(metrics: &Telemetry) -> u64 {
    let metrics = metrics.scopes().flat_map(|scope| scope.metrics());
    let times = metrics.filter_map(|metric| metric.points()?.iter().map(|point| point.time()).max());
    times.max().unwrap_or(0)
}
