//! The targets whose scrapes keep being rejected. This module does no I/O.
//!
//! In a backlog, every request has scrapes of such a target, and no budget could separate each of them from
//! the valid ones. These targets therefore share requests only with each other.

use hashbrown::HashMap;
use tokio::time::Instant;

use crate::payload::Payload;
use crate::status::INCIDENT_WINDOW;

/// The last rejected scrape of a target.
struct RejectedScrape {
    at: Instant,
    scrape_time: i64,
    /// Whether another scrape was rejected before. After a crash, any target may have one duplicate.
    is_repeated: bool,
}

/// The targets of an endpoint by [`Payload::target`]. Each entry needs a rejected request within [`INCIDENT_WINDOW`].
#[derive(Default)]
pub(super) struct RejectedTargets(HashMap<u64, RejectedScrape>);

impl RejectedTargets {
    /// Records the rejection of a request that begins with `scrape`, and has no other target.
    pub fn record(&mut self, scrape: &impl Payload, now: Instant) {
        let scrape_time = scrape.time();
        let previous = self.0.get(&scrape.target());
        let is_repeated = previous.is_some_and(|last| last.is_repeated || last.scrape_time != scrape_time);

        self.0.insert(scrape.target(), RejectedScrape { at: now, scrape_time, is_repeated });
    }

    /// Returns whether several scrapes of the payload's target were rejected.
    pub fn contains(&self, payload: &impl Payload) -> bool {
        !self.0.is_empty() && self.0.get(&payload.target()).is_some_and(|last| last.is_repeated)
    }

    /// Forgets the targets without a recent rejection.
    pub fn expire(&mut self, now: Instant) {
        self.0.retain(|_, last| now < last.at + INCIDENT_WINDOW);
    }
}
