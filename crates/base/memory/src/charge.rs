//! Totals of the memory that the budget treats differently from the rest of the measured usage.

use std::sync::atomic::Ordering::Relaxed;

use crate::Budget;

/// What a [`Charge`] stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChargeKind {
    /// Memory that counts towards a container's limit but not towards the process: sockets, and files on a
    /// memory-backed volume.
    Kernel,
    /// The data in the kernel's socket buffers. See [`Budget::excess_socket_buffers`].
    SocketBuffers,
    /// Memory that follows [`Budget::cache_policy`].
    Cache,
    /// The series that running scrapes have found, and that no claim covers yet.
    NewSeries,
    /// What running scrapes will allocate when their responses arrive.
    AwaitedResponses,
    /// The targets of scrape jobs, without their series.
    Targets,
    /// The part of [`Self::Targets`] that the usage will include only after their first scrape.
    UnscrapedTargets,
    /// What the targets that scrape jobs omit would add to [`Self::Targets`].
    OmittedTargets,
    /// The same for the targets of the objects that discovery omits.
    UndiscoveredTargets,
    /// The state that components accumulate from their input.
    State,
}

impl ChargeKind {
    pub(crate) const COUNT: usize = Self::State as usize + 1;
}

/// An amount of memory, which counts towards the total of its kind until the charge is dropped.
#[derive(Debug)]
pub struct Charge {
    budget: &'static Budget,
    kind: ChargeKind,
    bytes: usize,
}

impl Budget {
    /// Charges `bytes`, regardless of the limit.
    pub fn charge(&'static self, kind: ChargeKind, bytes: usize) -> Charge {
        let mut charge = Charge { budget: self, kind, bytes: 0 };
        charge.resize(bytes);
        charge
    }

    /// Returns the total of all charges of a kind.
    pub fn charged(&self, kind: ChargeKind) -> usize {
        self.charges[kind as usize].load(Relaxed)
    }
}

impl Charge {
    /// Returns the amount.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Changes the amount.
    pub fn resize(&mut self, bytes: usize) {
        if bytes != self.bytes {
            self.budget.charges[self.kind as usize].fetch_add(bytes.wrapping_sub(self.bytes), Relaxed);
            self.bytes = bytes;
        }
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.resize(0);
    }
}
