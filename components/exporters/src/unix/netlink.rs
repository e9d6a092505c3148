//! Netlink dump requests (<https://man7.org/linux/man-pages/man7/netlink.7.html>).

use std::io;
use std::os::fd::OwnedFd;

use rustix::net::{AddressFamily, Protocol, RecvFlags, SendFlags, SocketFlags, SocketType};

use super::host::wrong;

/// The size of `nlmsghdr`.
const HEADER: usize = 16;
const REQUEST_OF_ALL: u16 = 0x301;
/// `NLMSG_ERROR` and `NLMSG_DONE`. Both carry an error number, or 0.
const ENDS: [u16; 2] = [2, 3];
/// The maximum size of a packet in a dump.
const MAX_PACKET: usize = 32 << 10;

/// A netlink socket. After an error it may hold the rest of a response, so it must be replaced.
pub struct Netlink {
    socket: OwnedFd,
    packet: Vec<u8>,
}

impl Netlink {
    /// Opens a socket. `None` selects `NETLINK_ROUTE`.
    pub fn open(protocol: Option<Protocol>) -> io::Result<Self> {
        let socket = rustix::net::socket_with(
            AddressFamily::NETLINK,
            SocketType::RAW,
            SocketFlags::CLOEXEC,
            protocol,
        )?;
        Ok(Self { socket, packet: vec![0; MAX_PACKET] })
    }

    /// Requests a dump. `each` receives the payload of each message, and returns `None` if it is too short.
    pub fn dump(
        &mut self,
        kind: u16,
        question: &[u8],
        each: &mut dyn FnMut(&[u8]) -> Option<()>,
    ) -> io::Result<()> {
        let length = HEADER + question.len();
        self.packet[..4].copy_from_slice(&(length as u32).to_ne_bytes());
        self.packet[4..6].copy_from_slice(&kind.to_ne_bytes());
        self.packet[6..8].copy_from_slice(&REQUEST_OF_ALL.to_ne_bytes());
        self.packet[8..HEADER].fill(0);
        self.packet[HEADER..length].copy_from_slice(question);
        rustix::net::send(&self.socket, &self.packet[..length], SendFlags::empty())?;
        loop {
            let (length, _) = rustix::net::recv(&self.socket, &mut self.packet[..], RecvFlags::empty())?;
            match read(&self.packet[..length], each)
                .ok_or_else(|| wrong("the netlink response is truncated"))?
            {
                None => {}
                Some(0) => return Ok(()),
                Some(error) => return Err(io::Error::from_raw_os_error(error.saturating_abs())),
            }
        }
    }
}

/// Processes one packet. Returns the error number (0 for success) if the packet ends the dump, and `None` if
/// it is truncated.
fn read(mut packet: &[u8], each: &mut dyn FnMut(&[u8]) -> Option<()>) -> Option<Option<i32>> {
    while !packet.is_empty() {
        let length = word(packet, 0)? as usize;
        let answer = packet.get(HEADER..length)?;
        if ENDS.contains(&half_word(packet, 4)?) {
            return Some(Some(word(answer, 0)?.cast_signed()));
        }
        each(answer)?;
        packet = packet.get(length.next_multiple_of(4)..).unwrap_or_default();
    }
    Some(None)
}

/// Iterates over the types and values of `rtattr` attributes.
pub fn attributes(mut bytes: &[u8]) -> impl Iterator<Item = (u16, &[u8])> {
    std::iter::from_fn(move || {
        let length = usize::from(half_word(bytes, 0)?);
        let attribute = (half_word(bytes, 2)?, bytes.get(4..length)?);
        bytes = bytes.get(length.next_multiple_of(4)..).unwrap_or_default();
        Some(attribute)
    })
}

pub fn word(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_ne_bytes(*bytes.get(at..)?.first_chunk()?))
}

fn half_word(bytes: &[u8], at: usize) -> Option<u16> {
    Some(u16::from_ne_bytes(*bytes.get(at..)?.first_chunk()?))
}
