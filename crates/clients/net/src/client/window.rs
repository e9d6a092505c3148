//! The flow control windows of HTTP/2 responses.
//!
//! The server sends up to a stream's window of data that nothing has read. That data stays in memory, and
//! also counts against the window of the connection, which all of its streams share.

/// The largest window that the protocol allows. The streams of a connection cannot use it up, so an unread
/// response never blocks another one. h2 also derives from it how many small frames may be unread before it
/// closes the connection.
pub(crate) const CONNECTION_WINDOW: u32 = (1 << 31) - 1;

/// How the responses of a client are read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadPace {
    /// A response is read as fast as it arrives.
    Prompt,
    /// Many responses stay open, and backpressure can pause all of them.
    Pausing,
}

impl ReadPace {
    /// Returns the window of a stream in bytes, under a memory limit in bytes.
    pub(crate) fn stream_window(self, memory_limit: usize) -> u32 {
        let window = match self {
            // At most hyper's default. Under a small limit, it equals the receive buffer of HTTP/1.1.
            Self::Prompt => (memory_limit >> 10).clamp(256 << 10, 2 << 20),
            // The data of 1000 paused streams is 6% of the limit. The minimum allows over 3 MB/s per stream
            // at a round trip of 5 ms.
            Self::Pausing => (memory_limit >> 14).clamp(32 << 10, 256 << 10),
        };

        window as u32
    }
}

/// Returns how many streams fit into the window of one connection.
pub(crate) const fn max_streams(stream_window: u32) -> usize {
    (CONNECTION_WINDOW / stream_window) as usize
}
