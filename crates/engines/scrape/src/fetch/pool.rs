//! Buffers that scrapes reuse, so that memory use scales with concurrent reads and not with the number of
//! targets.

use std::sync::LazyLock;

use net::{Decoder, OneShotInflater};
use parking_lot::Mutex;

use crate::series::Scratch;

/// The size of an output buffer. Most bodies fit in one step, which matters because each further step copies
/// 32 KiB of history.
pub(super) const OUTPUT_BUFFER_SIZE: usize = 256 * 1024;
/// The number of idle buffer sets that the process keeps.
const MAX_IDLE_BUFFERS: usize = 8;
/// The number of large bodies that can be inflated in one step at a time. Further ones are streamed.
const LARGE_OUTPUTS: usize = 2;

/// The buffers for reading one body. A scrape takes them when the response head arrives.
#[derive(Default)]
pub(crate) struct WorkBuffers {
    pub(crate) scratch: Scratch,
    pub(crate) inflaters: Inflaters,
}

/// The decompression state, allocated on first use.
#[derive(Default)]
pub(crate) struct Inflaters {
    pub(crate) one_shot: Option<OneShotInflater>,
    pub(crate) gunzip: Option<Box<Decoder>>,
}

/// A pool of idle buffers. It never blocks: if slow targets hold all of them, it allocates more.
pub(crate) struct BufferPool {
    #[allow(clippy::vec_box)]
    // Boxed, so that running scrapes hold only a pointer.
    idle: Mutex<Vec<Box<WorkBuffers>>>,
    /// Decompression output buffers. A scrape holds one only while it decompresses, not while it waits for
    /// data.
    outputs: Mutex<Vec<Box<[u8]>>>,
    /// Buffers for whole bodies. Each has the size of the largest body that it has held.
    large_outputs: [tokio::sync::Mutex<Vec<u8>>; LARGE_OUTPUTS],
    max_idle: usize,
}

impl BufferPool {
    /// Creates a pool that keeps at most `max_idle` idle buffer sets, each of up to about 1 MiB.
    pub(crate) fn new(max_idle: usize) -> Self {
        Self {
            idle: Mutex::default(),
            outputs: Mutex::default(),
            large_outputs: Default::default(),
            max_idle,
        }
    }

    /// Returns the pool of the process. All jobs share it, so its size does not depend on their number.
    pub(crate) fn shared() -> &'static Self {
        static SHARED: LazyLock<BufferPool> = LazyLock::new(|| BufferPool::new(MAX_IDLE_BUFFERS));
        &SHARED
    }

    /// Returns a buffer of at least `len` bytes, unless all are in use.
    pub(crate) fn lock_large_output(&self, len: usize) -> Option<tokio::sync::MutexGuard<'_, Vec<u8>>> {
        let mut output = self.large_outputs.iter().find_map(|output| output.try_lock().ok())?;
        if output.len() < len {
            *output = vec![0; len.next_multiple_of(OUTPUT_BUFFER_SIZE)];
        }
        Some(output)
    }

    pub(crate) fn take(&self) -> Box<WorkBuffers> {
        self.idle.lock().pop().unwrap_or_default()
    }

    pub(crate) fn take_output(&self) -> Box<[u8]> {
        self.outputs.lock().pop().unwrap_or_else(|| vec![0; OUTPUT_BUFFER_SIZE].into_boxed_slice())
    }

    pub(crate) fn release_output(&self, output: Box<[u8]>) {
        let mut outputs = self.outputs.lock();
        if outputs.len() < self.max_idle {
            outputs.push(output);
        }
    }

    pub(crate) fn release(&self, mut buffers: Box<WorkBuffers>) {
        buffers.scratch.shrink();

        let mut idle = self.idle.lock();
        if idle.len() < self.max_idle {
            idle.push(buffers);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pool_keeps_at_most_max_idle() {
        let pool = BufferPool::new(2);
        let taken = [pool.take(), pool.take(), pool.take()];
        taken.into_iter().for_each(|buffers| pool.release(buffers));
        assert_eq!(pool.idle.lock().len(), 2);
        pool.take();
        assert_eq!(pool.idle.lock().len(), 1);
        let outputs = [pool.take_output(), pool.take_output(), pool.take_output()];
        outputs.into_iter().for_each(|output| pool.release_output(output));
        assert_eq!(pool.outputs.lock().len(), 2);
    }
}
