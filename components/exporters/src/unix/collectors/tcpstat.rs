//! TCP sockets by state. The kernel is asked over netlink, as `/proc/net/tcp` takes seconds on a busy server:
//! <https://man7.org/linux/man-pages/man7/sock_diag.7.html>

use std::io;

use component::exporter::Page;
use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink};

use super::super::host::{Host, wrong};

/// By their numbers in `include/net/tcp_states.h`, from 1 on.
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
/// Bytes of `nlmsghdr`, and of that with `inet_diag_req_v2`.
const HEADER: usize = 16;
const QUESTION: usize = HEADER + 56;
/// Places of `idiag_state`, `idiag_rqueue` and `idiag_wqueue` in an answer.
const STATE: usize = HEADER + 1;
const QUEUES: [usize; 2] = [HEADER + 56, HEADER + 60];
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const REQUEST_OF_ALL: u16 = 0x301;
const IPPROTO_TCP: u8 = 6;
/// The kernel makes no larger packets of a dump.
const MAX_PACKET: usize = 32 << 10;

#[derive(Default)]
struct Sockets {
    states: [f64; STATES.len()],
    queued: [f64; 2],
}

pub fn tcpstat(_: &mut Host, out: &mut Page) -> io::Result<()> {
    let mut sockets = Sockets::default();
    sockets.count(AddressFamily::INET)?;
    let _ = sockets.count(AddressFamily::INET6); // a kernel may have none
    let family = out.gauge("node_tcp_connection_states", "TCP sockets in each state, and bytes that wait.");
    for (state, count) in STATES.into_iter().zip(sockets.states).filter(|(_, count)| *count > 0.0) {
        family.add(&[("state", state)], count);
    }
    for (queue, bytes) in ["rx_queued_bytes", "tx_queued_bytes"].into_iter().zip(sockets.queued) {
        family.add(&[("state", queue)], bytes);
    }
    Ok(())
}

impl Sockets {
    fn count(&mut self, family: AddressFamily) -> io::Result<()> {
        let protocol = Some(netlink::SOCK_DIAG);
        let kernel = rustix::net::socket_with(
            AddressFamily::NETLINK,
            SocketType::RAW,
            SocketFlags::CLOEXEC,
            protocol,
        )?;
        let mut question = [0; QUESTION];
        question[..4].copy_from_slice(&(QUESTION as u32).to_ne_bytes());
        question[4..6].copy_from_slice(&SOCK_DIAG_BY_FAMILY.to_ne_bytes());
        question[6..8].copy_from_slice(&REQUEST_OF_ALL.to_ne_bytes());
        question[HEADER..HEADER + 2].copy_from_slice(&[family.as_raw() as u8, IPPROTO_TCP]);
        question[HEADER + 4..HEADER + 8].copy_from_slice(&0xfff_u32.to_ne_bytes()); // in any state
        rustix::net::send(&kernel, &question, SendFlags::empty())?;
        let mut packet = vec![0; MAX_PACKET];
        loop {
            let (length, _) = rustix::net::recv(&kernel, &mut packet[..], RecvFlags::empty())?;
            match self.add(&packet[..length]).ok_or_else(|| wrong("the kernel's answer is cut off"))? {
                None => {}
                Some(0) => return Ok(()),
                Some(error) => return Err(io::Error::from_raw_os_error(error.saturating_abs())),
            }
        }
    }

    /// Counts the sockets in a packet. The last one ends with the number of an error, or 0.
    fn add(&mut self, mut packet: &[u8]) -> Option<Option<i32>> {
        while !packet.is_empty() {
            let word = |at: usize| Some(u32::from_ne_bytes(*packet.get(at..)?.first_chunk()?));
            if packet.get(4..6)? != SOCK_DIAG_BY_FAMILY.to_ne_bytes() {
                return Some(Some(word(HEADER)?.cast_signed()));
            }
            if let Some(count) = self.states.get_mut(usize::from(*packet.get(STATE)?).wrapping_sub(1)) {
                *count += 1.0;
            }
            for (bytes, at) in self.queued.iter_mut().zip(QUEUES) {
                *bytes += f64::from(word(at)?);
            }
            packet = packet.get((word(0)? as usize).max(HEADER).next_multiple_of(4)..).unwrap_or_default();
        }
        Some(None)
    }
}
