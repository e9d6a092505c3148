//! The scrapes that are older than one that the endpoint has delivered for their source. This module does no
//! I/O.
//!
//! They come from a node that returned after the others had stopped waiting for it. A backend without an
//! out-of-order window rejects them, but accepts the rest of that backlog, which belongs to deleted targets.
//! A search among both kinds keeps succeeding, so its time limit would never end it.

use hashbrown::HashMap;
use tokio::time::Instant;

use crate::payload::{OrderRequirement, Payload};
use crate::status::INCIDENT_WINDOW;

/// The newest delivered scrape of a source.
struct Delivered {
    at: Instant,
    scrape_time: i64,
}

/// Recognizes the overtaken scrapes of an endpoint while its backend returns errors about time.
#[derive(Default)]
pub(super) struct OvertakenScrapes {
    /// By source and [`Payload::group`]. Each entry needs a delivery within [`INCIDENT_WINDOW`].
    newest: HashMap<(u64, u64), Delivered>,
    /// The last error about time, if it is within [`INCIDENT_WINDOW`].
    rejected_at: Option<Instant>,
}

impl OvertakenScrapes {
    /// Records the payloads of a delivered request, which all have this `group`.
    pub fn record_delivery<'a, P: Payload>(
        &mut self,
        group: u64,
        payloads: impl Iterator<Item = &'a P>,
        now: Instant,
    ) {
        for scrape in payloads.filter(|payload| is_scrape(*payload)) {
            let scrape_time = scrape.time();
            let newest =
                self.newest.entry((scrape.source(), group)).or_insert(Delivered { at: now, scrape_time });

            *newest = Delivered { at: now, scrape_time: newest.scrape_time.max(scrape_time) };
        }
    }

    /// Records an error about time. Returns whether it is the first of an incident.
    pub fn record_rejection(&mut self, now: Instant) -> bool {
        self.rejected_at.replace(now).is_none()
    }

    /// Returns whether the payload is an overtaken scrape that the backend probably rejects.
    pub fn contains(&self, payload: &impl Payload) -> bool {
        let newest = || self.newest.get(&(payload.source(), payload.group()));

        self.rejected_at.is_some()
            && is_scrape(payload)
            && newest().is_some_and(|newest| payload.time() < newest.scrape_time)
    }

    /// Forgets the sources without a recent delivery, and an error that is no longer recent.
    pub fn expire(&mut self, now: Instant) {
        self.newest.retain(|_, newest| now < newest.at + INCIDENT_WINDOW);
        self.rejected_at.take_if(|at| now >= *at + INCIDENT_WINDOW);
    }
}

fn is_scrape<P: Payload>(payload: &P) -> bool {
    P::can_move(payload.source()) && payload.order() == OrderRequirement::ByPayload
}
