//! Attributes librdkafka's memory to a component.
//!
//! The memory budget measures the process, so it includes that memory. The accounts of components follow the
//! Rust allocator, which the library does not use.

use attribution::CostOwner;

/// An amount of memory that counts towards the current component until it is dropped.
pub(crate) struct MemoryCharge {
    account: CostOwner,
    bytes: usize,
}

impl MemoryCharge {
    pub(crate) fn new(bytes: usize) -> Self {
        let mut charge = Self { account: CostOwner::current(), bytes: 0 };
        charge.resize(bytes);
        charge
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn resize(&mut self, bytes: usize) {
        self.account.record_allocation(bytes.saturating_sub(self.bytes) as u64);
        self.account.record_free(self.bytes.saturating_sub(bytes) as u64);
        self.bytes = bytes;
    }
}

impl Drop for MemoryCharge {
    fn drop(&mut self) {
        self.resize(0);
    }
}
