//! Relays lines to another StatsD server.

use std::time::Duration;

use component::ClassifiedError;
use parking_lot::Mutex;
use tokio::net::UdpSocket;
use tokio::sync::Notify;

use super::stats::ExporterStats;

/// The longest interval between flushes while lines are collected into datagrams.
const FLUSH_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum number of queued datagrams. Further lines are dropped, which StatsD clients tolerate.
const MAX_QUEUED: usize = 1000;

pub struct Relay {
    address: String,
    /// The maximum size of a datagram.
    max_datagram_bytes: usize,
    queued: Mutex<Vec<Vec<u8>>>,
    datagram_started: Notify,
}

impl Relay {
    pub fn new(address: &str, max_datagram_bytes: usize) -> Self {
        Self {
            address: address.to_owned(),
            max_datagram_bytes,
            queued: Mutex::default(),
            datagram_started: Notify::new(),
        }
    }

    pub fn enqueue(&self, line: &[u8], stats: &mut ExporterStats) {
        if line.len() + 1 > self.max_datagram_bytes {
            return stats.increment("relay_long_lines_total");
        }
        let mut queued = self.queued.lock();
        let fits = |last: &&mut Vec<u8>| last.len() + line.len() < self.max_datagram_bytes;
        let is_full = queued.len() >= MAX_QUEUED;
        match queued.last_mut().filter(fits) {
            Some(last) => last.extend_from_slice(line),
            None if is_full => return,
            None => {
                queued.push(line.to_vec());
                stats.increment("relay_packets_total");
                self.datagram_started.notify_one();
            }
        }
        if let Some(last) = queued.last_mut() {
            last.push(b'\n');
        }
        stats.increment("relay_lines_relayed_total");
    }

    /// Sends the queued datagrams indefinitely. Returns an error message only if no socket can be opened.
    pub async fn run(&self) -> ClassifiedError {
        let bind_error = |error: std::io::Error| {
            net::classified(error).context(format_args!("relay_addr {}", self.address))
        };
        let socket = match UdpSocket::bind("[::]:0").await {
            Ok(socket) => Ok(socket),
            Err(_) => UdpSocket::bind("0.0.0.0:0").await, // IPv6 is unavailable.
        };
        let socket = match socket {
            Ok(socket) => socket,
            Err(error) => return bind_error(error),
        };
        loop {
            let _ = tokio::time::timeout(FLUSH_INTERVAL, self.datagram_started.notified()).await;
            tokio::time::sleep(FLUSH_INTERVAL / 10).await;
            let queued = std::mem::take(&mut *self.queued.lock());
            for datagram in queued {
                // The address is resolved for every datagram because it may change.
                if let Err(error) = socket.send_to(&datagram, &self.address).await {
                    tracing::debug!(address = self.address, %error, "failed to relay StatsD lines");
                }
            }
        }
    }
}
