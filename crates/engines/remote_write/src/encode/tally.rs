//! Counts of samples, histograms and exemplars, used by requests, queues and metrics.

use std::fmt;
use std::ops::{AddAssign, SubAssign};

use model::Batch;

/// A count per kind of data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// Float samples.
    pub samples: usize,
    /// Native histograms.
    pub histograms: usize,
    /// Exemplars.
    pub exemplars: usize,
}

impl Tally {
    /// Counts the contents of a batch.
    #[must_use]
    pub fn from_batch(batch: &Batch) -> Self {
        let (histograms, exemplars) = batch
            .details
            .as_ref()
            .map_or((0, 0), |details| (details.histograms.len(), details.exemplars.len()));
        let samples = if batch.is_exemplars_only() { 0 } else { batch.len().saturating_sub(histograms) };
        Self { samples, histograms, exemplars }
    }

    /// Returns the sum over all kinds.
    #[must_use]
    pub fn total(self) -> usize {
        self.samples + self.histograms + self.exemplars
    }

    /// Subtracts `other`, saturating at zero.
    #[must_use]
    pub fn saturating_sub(self, other: Self) -> Self {
        Self {
            samples: self.samples.saturating_sub(other.samples),
            histograms: self.histograms.saturating_sub(other.histograms),
            exemplars: self.exemplars.saturating_sub(other.exemplars),
        }
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { samples, histograms, exemplars } = self;
        write!(f, "{samples} samples, {histograms} histograms, {exemplars} exemplars")
    }
}

impl AddAssign for Tally {
    fn add_assign(&mut self, other: Self) {
        self.samples += other.samples;
        self.histograms += other.histograms;
        self.exemplars += other.exemplars;
    }
}

impl SubAssign for Tally {
    fn sub_assign(&mut self, other: Self) {
        *self = self.saturating_sub(other);
    }
}
