//! The `tcpstat` collector, which counts TCP sockets by state.
//!
//! It uses netlink (<https://man7.org/linux/man-pages/man7/sock_diag.7.html>), because reading
//! `/proc/net/tcp` takes seconds on a busy server.

use std::io;

use component::exporter::Page;
use rustix::net::{AddressFamily, netlink};

use super::super::host::Host;
use super::super::netlink::{Netlink, read_u32};

/// The states in the order of `include/net/tcp_states.h`, starting at 1.
const STATES: [&str; 11] = [
    "established",
    "syn_sent",
    "syn_recv",
    "fin_wait1",
    "fin_wait2",
    "time_wait",
    "close",
    "close_wait",
    "last_ack",
    "listen",
    "closing",
];
/// The size of `inet_diag_req_v2`.
const REQUEST_LEN: usize = 56;
/// The offsets of `idiag_state`, `idiag_rqueue` and `idiag_wqueue` in a response.
const STATE_OFFSET: usize = 1;
const QUEUE_OFFSETS: [usize; 2] = [56, 60];
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const IPPROTO_TCP: u8 = 6;

#[derive(Default)]
struct SocketStats {
    states: [f64; STATES.len()],
    queued: [f64; 2],
}

pub fn tcpstat(_: &mut Host, out: &mut Page) -> io::Result<()> {
    let mut sockets = SocketStats::default();
    sockets.count(AddressFamily::INET)?;
    let _ = sockets.count(AddressFamily::INET6); // The kernel may lack IPv6.
    sockets.write(out);
    Ok(())
}

impl SocketStats {
    fn count(&mut self, family: AddressFamily) -> io::Result<()> {
        let mut request = [0; REQUEST_LEN];
        request[..2].copy_from_slice(&[family.as_raw() as u8, IPPROTO_TCP]);
        request[4..8].copy_from_slice(&0xfff_u32.to_ne_bytes()); // Match all states.
        let mut socket_diag = Netlink::open(Some(netlink::SOCK_DIAG))?;
        socket_diag.dump(SOCK_DIAG_BY_FAMILY, &request, &mut |socket| self.add(socket))
    }

    fn add(&mut self, socket: &[u8]) -> Option<()> {
        if let Some(count) = self.states.get_mut(usize::from(*socket.get(STATE_OFFSET)?).wrapping_sub(1)) {
            *count += 1.0;
        }
        for (bytes, offset) in self.queued.iter_mut().zip(QUEUE_OFFSETS) {
            *bytes += f64::from(read_u32(socket, offset)?);
        }
        Some(())
    }

    fn write(&self, out: &mut Page) {
        let family =
            out.gauge("node_tcp_connection_states", "Number of TCP sockets in each state, and queued bytes.");
        for (state, count) in STATES.into_iter().zip(self.states).filter(|(_, count)| *count > 0.0) {
            family.add(&[("state", state)], count);
        }
        for (queue, bytes) in ["rx_queued_bytes", "tx_queued_bytes"].into_iter().zip(self.queued) {
            family.add(&[("state", queue)], bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::unix::tests::values::assert_all_samples;

    /// Encodes an `inet_diag_msg` of sock_diag(7): the family, state, timer and retransmissions, the socket's
    /// ID, and the expiry, both queues, the user and the inode.
    fn socket(state: u8) -> Vec<u8> {
        let numbers = [100_u32, 20, 3, 400, 500].map(u32::to_ne_bytes);
        [&[2, state, 0, 0][..], &[0xff; 48], numbers.as_flattened()].concat()
    }

    #[test]
    fn sockets_are_counted_by_state_and_their_queues_are_summed() {
        // Each state has as many sockets as its number in `include/net/tcp_states.h`, 66 in total.
        let mut sockets = SocketStats::default();
        for state in 1..=11 {
            (0..state).for_each(|_| sockets.add(&socket(state)).unwrap());
        }

        let mut out = Page::default();
        sockets.write(&mut out);

        let expected = [
            ("established", 1),
            ("syn_sent", 2),
            ("syn_recv", 3),
            ("fin_wait1", 4),
            ("fin_wait2", 5),
            ("time_wait", 6),
            ("close", 7),
            ("close_wait", 8),
            ("last_ack", 9),
            ("listen", 10),
            ("closing", 11),
            ("rx_queued_bytes", 66 * 20),
            ("tx_queued_bytes", 66 * 3),
        ];
        let expected =
            expected.map(|(state, value)| format!("node_tcp_connection_states{{state=\"{state}\"}} {value}"));
        assert_all_samples(&out.finish(), &expected.join("\n"));
    }
}
