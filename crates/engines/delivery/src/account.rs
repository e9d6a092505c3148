//! Counts how the rows of an endpoint leave its queues. Dead letters count once they leave theirs.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use self_metrics::{Fate, LossCause};

use crate::protocol::{BuiltRequest, Protocol};

/// The totals of an endpoint and its partitions since it started.
#[derive(Debug, Default)]
pub struct RowTotals([AtomicU64; RowTotals::FATES.len()]);

impl RowTotals {
    /// The fates that it counts.
    pub const FATES: [Fate; 11] = [
        Fate::Delivered,
        Fate::Filtered,
        Fate::Lost(LossCause::Rejected),
        Fate::Lost(LossCause::OutOfOrder),
        Fate::Lost(LossCause::Unconfirmed),
        Fate::Lost(LossCause::RetryLimit),
        Fate::Lost(LossCause::QueueFull),
        Fate::Lost(LossCause::DiskFull),
        Fate::Lost(LossCause::Corrupt),
        Fate::Lost(LossCause::Stopped),
        Fate::Lost(LossCause::Unsupported),
    ];

    /// Returns the number of rows with this fate.
    #[must_use]
    pub fn get(&self, fate: Fate) -> u64 {
        self.counter(fate).map_or(0, |counter| counter.load(Relaxed))
    }

    pub(crate) fn add(&self, fate: Fate, rows: u64) {
        self.counter(fate).inspect(|counter| _ = counter.fetch_add(rows, Relaxed));
    }

    fn counter(&self, fate: Fate) -> Option<&AtomicU64> {
        self.0.get(Self::FATES.iter().position(|known| *known == fate)?)
    }

    /// Counts all rows of a request. Those that it contains are delivered, except for the `lost` ones.
    pub(crate) fn record<R: Protocol>(
        &self,
        protocol: &R,
        built: &BuiltRequest<R::Request>,
        lost: &[(LossCause, usize)],
    ) {
        let omitted = protocol.omitted_rows(&built.request);
        let mut remaining = built.kept_rows.saturating_sub(omitted.expired);
        self.add(Fate::Filtered, (built.rows - remaining) as u64);

        for &(cause, rows) in [(LossCause::Unsupported, omitted.unsupported)].iter().chain(lost) {
            let rows = rows.min(remaining);
            self.add(Fate::Lost(cause), rows as u64);
            remaining -= rows;
        }
        self.add(if built.is_empty { Fate::Filtered } else { Fate::Delivered }, remaining as u64);
    }
}
