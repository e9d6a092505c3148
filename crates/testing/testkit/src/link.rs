//! The slow network link between a component and a mock.

use std::time::Duration;

use tokio::sync::Mutex;

/// The round-trip time of the link.
pub const LATENCY: Duration = Duration::from_millis(300);
const BYTES_PER_SECOND: f64 = 1e6;

/// A link with 300 ms of latency and 1 MB/s, which all connections of a mock share.
#[derive(Debug, Default)]
pub struct SlowLink {
    /// Held while data is transmitted.
    turn: Mutex<()>,
}

impl SlowLink {
    /// Waits as long as a request and its response take, if they have `bytes` together.
    pub async fn round_trip(&self, bytes: usize) {
        tokio::time::sleep(LATENCY).await;
        self.transmit(bytes).await;
    }

    /// Like [`SlowLink::round_trip`], for a mock that has a thread for each connection.
    pub fn blocking_round_trip(&self, bytes: usize) {
        std::thread::sleep(LATENCY);

        let _turn = self.turn.blocking_lock();
        std::thread::sleep(transmission_time(bytes));
    }

    /// Waits until the link has had the bandwidth for a part of a stream. Adds no latency.
    pub async fn transmit(&self, bytes: usize) {
        let _turn = self.turn.lock().await;
        tokio::time::sleep(transmission_time(bytes)).await;
    }
}

fn transmission_time(bytes: usize) -> Duration {
    Duration::from_secs_f64(bytes as f64 / BYTES_PER_SECOND)
}
