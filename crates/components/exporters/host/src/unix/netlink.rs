//! Netlink dump requests (<https://man7.org/linux/man-pages/man7/netlink.7.html>).

use std::io;
use std::os::fd::OwnedFd;

use rustix::net::{AddressFamily, Protocol, RecvFlags, SendFlags, SocketFlags, SocketType};

use super::host::invalid_data;

/// The size of `nlmsghdr`.
const HEADER_LEN: usize = 16;
const DUMP_REQUEST_FLAGS: u16 = 0x301;
/// `NLMSG_ERROR` and `NLMSG_DONE`. Both carry an error number, or 0.
const TERMINAL_TYPES: [u16; 2] = [2, 3];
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

    /// Requests a dump. `on_message` receives the payload of each message, and returns `None` if it is too
    /// short.
    pub fn dump(
        &mut self,
        kind: u16,
        request: &[u8],
        on_message: &mut dyn FnMut(&[u8]) -> Option<()>,
    ) -> io::Result<()> {
        let length = HEADER_LEN + request.len();
        self.packet[..4].copy_from_slice(&(length as u32).to_ne_bytes());
        self.packet[4..6].copy_from_slice(&kind.to_ne_bytes());
        self.packet[6..8].copy_from_slice(&DUMP_REQUEST_FLAGS.to_ne_bytes());
        self.packet[8..HEADER_LEN].fill(0);
        self.packet[HEADER_LEN..length].copy_from_slice(request);
        rustix::net::send(&self.socket, &self.packet[..length], SendFlags::empty())?;
        loop {
            let (length, _) = rustix::net::recv(&self.socket, &mut self.packet[..], RecvFlags::empty())?;
            match process_packet(&self.packet[..length], on_message)
                .ok_or_else(|| invalid_data("the netlink response is truncated"))?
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
fn process_packet(mut packet: &[u8], on_message: &mut dyn FnMut(&[u8]) -> Option<()>) -> Option<Option<i32>> {
    while !packet.is_empty() {
        let length = read_u32(packet, 0)? as usize;
        let payload = packet.get(HEADER_LEN..length)?;
        if TERMINAL_TYPES.contains(&read_u16(packet, 4)?) {
            return Some(Some(read_u32(payload, 0)?.cast_signed()));
        }
        on_message(payload)?;
        packet = packet.get(length.next_multiple_of(4)..).unwrap_or_default();
    }
    Some(None)
}

/// Iterates over the types and values of `rtattr` attributes.
pub fn attributes(mut bytes: &[u8]) -> impl Iterator<Item = (u16, &[u8])> {
    std::iter::from_fn(move || {
        let length = usize::from(read_u16(bytes, 0)?);
        let attribute = (read_u16(bytes, 2)?, bytes.get(4..length)?);
        bytes = bytes.get(length.next_multiple_of(4)..).unwrap_or_default();
        Some(attribute)
    })
}

pub fn read_u32(bytes: &[u8], offset: usize) -> Option<u32> {
    Some(u32::from_ne_bytes(*bytes.get(offset..)?.first_chunk()?))
}

fn read_u16(bytes: &[u8], offset: usize) -> Option<u16> {
    Some(u16::from_ne_bytes(*bytes.get(offset..)?.first_chunk()?))
}

/// Fuzzing entry point for netlink packets and their attributes.
pub fn fuzz(data: &[u8]) {
    let _ = process_packet(data, &mut |payload| attributes(payload).last().map(|_| ()));
}
