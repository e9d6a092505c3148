//! The fallback for systems without perf events.

use std::io;
use std::time::Duration;

/// A sampling event, which cannot exist on this system.
pub enum Event {}

impl Event {
    /// Always fails.
    pub fn open(_thread: u32, _period: Duration) -> io::Result<Self> {
        Err(io::Error::new(io::ErrorKind::Unsupported, "sampling requires Linux on x86-64 or arm64"))
    }

    /// Cannot be called.
    pub fn is_detached(&self) -> bool {
        match *self {}
    }

    /// Cannot be called.
    pub fn read(&mut self, _records: &mut Vec<u8>) {
        match *self {}
    }
}
