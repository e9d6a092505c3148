//! The `icmp` prober.
//!
//! It needs no privileges if `net.ipv4.ping_group_range` includes the process's group. Otherwise it needs
//! `CAP_NET_RAW`.

use std::io::{self, IoSliceMut};
use std::net::{IpAddr, SocketAddr};
use std::os::fd::AsRawFd as _;
use std::time::Instant;

use component::exporter::Families;
use nix::sys::socket::{ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, setsockopt, sockopt};
use rustix::net::sockopt::{Ipv4PathMtuDiscovery, set_ip_mtu_discover, set_ipv6_unicast_hops};
use rustix::net::{AddressFamily, SocketFlags, SocketType, ipproto, socket_with};
use tokio::io::Interest;
use tokio::net::UdpSocket;

use super::config::Icmp;
use super::{Probe, gauge, resolver};

/// The echo reply types of ICMP and ICMPv6 (RFC 792 and RFC 4443).
const ECHO_REPLY_TYPES: [u8; 2] = [0, 129];
/// The header size: type, code, checksum, identifier and sequence number.
const HEADER_LEN: usize = 8;
/// The payload, which `payload_size` truncates or pads with zeros.
const PAYLOAD: &[u8] = b"Prometheus Blackbox Exporter";

pub async fn run(probe: &Probe<'_>, module: &Icmp, out: &mut Families) -> Result<(), String> {
    let mut phase_seconds = [0.0; 3];
    let result = probe.with_deadline(run_probe(probe, module, &mut phase_seconds, out)).await;
    for (phase, seconds) in ["resolve", "setup", "rtt"].iter().zip(phase_seconds) {
        gauge(out, "probe_icmp_duration_seconds", &[("phase", phase)], seconds);
    }
    if let Some(hop_limit) = result.clone()? {
        gauge(out, "probe_icmp_reply_hop_limit", &[], f64::from(hop_limit));
    }
    Ok(())
}

/// Sends an echo request and waits for the reply. Returns the reply's hop limit if the socket exposes it.
async fn run_probe(
    probe: &Probe<'_>,
    module: &Icmp,
    phase_seconds: &mut [f64; 3],
    out: &mut Families,
) -> Result<Option<i32>, String> {
    let (address, seconds) =
        resolver::resolve(probe.target, &module.preferred_ip_protocol, module.ip_protocol_fallback, out)
            .await?;
    phase_seconds[0] = seconds;
    let start = Instant::now();
    let (socket, is_raw) = socket(address).map_err(|error| {
        format!("{error}: ICMP probes require CAP_NET_RAW or a group in net.ipv4.ping_group_range")
    })?;
    let to_message = |error: io::Error| error.to_string();
    configure(&socket, address, module).map_err(to_message)?;
    socket.connect(SocketAddr::new(address, 0)).await.map_err(to_message)?;
    let mut payload = PAYLOAD.to_vec();
    if module.payload_size > 0 {
        payload.resize(module.payload_size, 0);
    }
    let (id, sequence): (u16, u16) = (rand::random(), rand::random());
    let request = request(address.is_ipv4(), id, sequence, &payload);
    phase_seconds[1] = start.elapsed().as_secs_f64();
    let start = Instant::now();
    socket.send(&request).await.map_err(to_message)?;
    let mut buffer = vec![0; 64 << 10];
    loop {
        let received = socket.async_io(Interest::READABLE, || receive(&socket, &mut buffer)).await;
        let (length, hop_limit) = received.map_err(to_message)?;
        let packet = strip_ip_header(&buffer[..length], is_raw && address.is_ipv4());
        // On unprivileged sockets, the kernel replaces the identifier, so it is not compared.
        let is_matching_reply = packet.len() >= HEADER_LEN
            && ECHO_REPLY_TYPES.contains(&packet[0])
            && packet[6..HEADER_LEN] == sequence.to_be_bytes()
            && packet[HEADER_LEN..] == payload[..]
            && (!is_raw || packet[4..6] == id.to_be_bytes());
        if is_matching_reply {
            phase_seconds[2] = start.elapsed().as_secs_f64();
            return Ok(hop_limit);
        }
    }
}

/// Applies the module's source address, hop limit and fragmentation setting.
fn configure(socket: &UdpSocket, address: IpAddr, module: &Icmp) -> io::Result<()> {
    if let Some(source) = module.source_ip_address {
        rustix::net::bind(socket, &SocketAddr::new(source, 0))?;
    }
    match (address, module.ttl) {
        (_, 0) => {}
        (IpAddr::V4(_), ttl) => socket.set_ttl(ttl.into())?,
        (IpAddr::V6(_), ttl) => set_ipv6_unicast_hops(socket, Some(ttl))?,
    }
    // Some sandboxes lack these options. The probe then omits the reply's hop limit.
    let _ = match address {
        IpAddr::V4(_) => setsockopt(socket, sockopt::Ipv4RecvTtl, &true),
        IpAddr::V6(_) => setsockopt(socket, sockopt::Ipv6RecvHopLimit, &true),
    };
    if module.dont_fragment && address.is_ipv4() {
        // This mode sets the flag and ignores the cached path MTU, so that each probe tests the path.
        set_ip_mtu_discover(socket, Ipv4PathMtuDiscovery::PROBE)?;
    }
    Ok(())
}

/// Receives a packet, and returns its length and hop limit.
fn receive(socket: &UdpSocket, buffer: &mut [u8]) -> io::Result<(usize, Option<i32>)> {
    let mut control = nix::cmsg_space!(i32);
    let mut buffers = [IoSliceMut::new(buffer)];
    let message = recvmsg::<SockaddrStorage>(
        socket.as_raw_fd(),
        &mut buffers,
        Some(control.as_mut_slice()),
        MsgFlags::empty(),
    )?;
    let hop_limit = message.cmsgs().into_iter().flatten().find_map(|control| match control {
        ControlMessageOwned::Ipv4Ttl(limit) | ControlMessageOwned::Ipv6HopLimit(limit) => Some(limit),
        _ => None,
    });
    Ok((message.bytes, hop_limit))
}

/// Opens an ICMP socket, and returns whether it is a raw socket.
fn socket(address: IpAddr) -> io::Result<(UdpSocket, bool)> {
    let (family, protocol) = match address {
        IpAddr::V4(_) => (AddressFamily::INET, ipproto::ICMP),
        IpAddr::V6(_) => (AddressFamily::INET6, ipproto::ICMPV6),
    };
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let (socket, is_raw) = match socket_with(family, SocketType::DGRAM, flags, Some(protocol)) {
        Ok(socket) => (socket, false),
        Err(_) => (socket_with(family, SocketType::RAW, flags, Some(protocol))?, true),
    };
    UdpSocket::from_std(socket.into()).map(|socket| (socket, is_raw))
}

fn request(is_v4: bool, id: u16, sequence: u16, payload: &[u8]) -> Vec<u8> {
    let mut packet = vec![if is_v4 { 8 } else { 128 }, 0, 0, 0];
    packet.extend(id.to_be_bytes());
    packet.extend(sequence.to_be_bytes());
    packet.extend(payload);
    if is_v4 {
        // For IPv6, the kernel computes the checksum.
        let checksum = checksum(&packet);
        packet[2..4].copy_from_slice(&checksum.to_be_bytes());
    }
    packet
}

/// Computes the Internet checksum (RFC 1071).
fn checksum(packet: &[u8]) -> u16 {
    let word = |pair: &[u8]| u32::from(pair[0]) << 8 | pair.get(1).map_or(0, |byte| u32::from(*byte));
    let mut sum: u32 = packet.chunks(2).map(word).sum();
    while sum > 0xffff {
        sum = (sum & 0xffff) + (sum >> 16);
    }
    !(sum as u16)
}

/// Strips the IPv4 header that raw sockets include.
fn strip_ip_header(packet: &[u8], has_header: bool) -> &[u8] {
    if !has_header {
        return packet;
    }
    let length = packet.first().map_or(0, |first| usize::from(first & 0x0f) * 4);
    packet.get(length..).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checksum_of_complete_packet_is_zero() {
        assert_eq!(checksum(&request(true, 0x1234, 1, b"odd")), 0);
    }
}
