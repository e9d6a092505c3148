//! Relays lines to another StatsD server.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::net::UdpSocket;
use tokio::sync::Notify;

use super::counts::Counts;

/// The longest interval between flushes while lines are collected into datagrams.
const PAUSE: Duration = Duration::from_secs(1);
/// The maximum number of queued datagrams. Further lines are dropped, which StatsD clients tolerate.
const MAX_WAITING: usize = 1000;

pub struct Relay {
    address: String,
    /// The maximum size of a datagram.
    length: usize,
    waiting: Mutex<Vec<Vec<u8>>>,
    full: Notify,
}

impl Relay {
    pub fn new(address: &str, length: usize) -> Self {
        Self { address: address.to_owned(), length, waiting: Mutex::default(), full: Notify::new() }
    }

    pub fn pass(&self, line: &[u8], counts: &mut Counts) {
        if line.len() + 1 > self.length {
            return counts.add("relay_long_lines_total");
        }
        let mut waiting = self.waiting.lock();
        let fits = |last: &&mut Vec<u8>| last.len() + line.len() < self.length;
        let is_full = waiting.len() >= MAX_WAITING;
        match waiting.last_mut().filter(fits) {
            Some(last) => last.extend_from_slice(line),
            None if is_full => return,
            None => {
                waiting.push(line.to_vec());
                counts.add("relay_packets_total");
                self.full.notify_one();
            }
        }
        if let Some(last) = waiting.last_mut() {
            last.push(b'\n');
        }
        counts.add("relay_lines_relayed_total");
    }

    /// Sends the queued datagrams indefinitely. Returns an error message only if no socket can be opened.
    pub async fn run(&self) -> String {
        let failed = |error: std::io::Error| format!("relay_addr {}: {error}", self.address);
        let socket = match UdpSocket::bind("[::]:0").await {
            Ok(socket) => Ok(socket),
            Err(_) => UdpSocket::bind("0.0.0.0:0").await, // IPv6 is unavailable.
        };
        let socket = match socket {
            Ok(socket) => socket,
            Err(error) => return failed(error),
        };
        loop {
            let _ = tokio::time::timeout(PAUSE, self.full.notified()).await;
            tokio::time::sleep(PAUSE / 10).await;
            let waiting = std::mem::take(&mut *self.waiting.lock());
            for datagram in waiting {
                // The address is resolved for every datagram because it may change.
                if let Err(error) = socket.send_to(&datagram, &self.address).await {
                    tracing::debug!(address = self.address, %error, "failed to relay StatsD lines");
                }
            }
        }
    }
}
