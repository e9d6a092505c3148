//! Binds addresses with the semantics of Go's `net.Listen("tcp", address)`, which Alloy users expect.

use std::io;
use std::net::{
    IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6, TcpListener, ToSocketAddrs as _, UdpSocket,
};

use socket2::{Domain, SockRef, Socket, Type};

/// The size of the kernel's accept queue, large enough for a thousand clients that connect at once.
const BACKLOG: i32 = 4096;

/// Creates a non-blocking listener on `HOST:PORT`.
///
/// An empty host, `0.0.0.0` and `[::]` all bind every IPv6 and IPv4 address (Go's `favoriteAddrFamily`), or
/// only IPv4 if the system has no IPv6. For a host name, IPv4 addresses are preferred, as in Go.
///
/// # Errors
/// Fails if the address is invalid, cannot be resolved, is in use or is not local.
pub fn listen(address: &str) -> io::Result<TcpListener> {
    let listener: TcpListener =
        bind_address(address, Type::STREAM, |addresses| TcpListener::bind(addresses))?;
    listener.set_nonblocking(true)?;
    // Raise the backlog above the standard library's default.
    SockRef::from(&listener).listen(BACKLOG)?;
    Ok(listener)
}

/// Binds a UDP socket with the same address rules and requests a receive buffer of `buffer` bytes, which the
/// kernel may cap.
///
/// # Errors
/// Fails if the address is invalid, cannot be resolved, is in use or is not local.
pub fn bind_udp(address: &str, buffer: usize) -> io::Result<UdpSocket> {
    let socket: UdpSocket = bind_address(address, Type::DGRAM, |addresses| UdpSocket::bind(addresses))?;
    socket.set_nonblocking(true)?;
    SockRef::from(&socket).set_recv_buffer_size(buffer)?;
    Ok(socket)
}

fn bind_address<S: From<Socket>>(
    address: &str,
    kind: Type,
    bind: impl Fn(&[SocketAddr]) -> io::Result<S>,
) -> io::Result<S> {
    let invalid = || io::Error::new(io::ErrorKind::InvalidInput, "expected HOST:PORT");
    let (host, port) = address.rsplit_once(':').ok_or_else(invalid)?;
    let port = port.parse().map_err(|_| invalid())?;
    let host = host.trim_start_matches('[').trim_end_matches(']');
    if !host.is_empty() && !host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified()) {
        let mut addresses: Vec<SocketAddr> = (host, port).to_socket_addrs()?.collect();
        addresses.sort_by_key(SocketAddr::is_ipv6);
        return bind(&addresses);
    }
    match bind_dual_stack(port, kind) {
        // IPv6 is unavailable or has no addresses.
        Err(error) if !matches!(error.kind(), io::ErrorKind::AddrInUse | io::ErrorKind::PermissionDenied) => {
            bind(&[(Ipv4Addr::UNSPECIFIED, port).into()])
        }
        result => result.map(S::from),
    }
}

/// Converts the IPv4-mapped address that a dual-stack listener reports for an IPv4 client to plain IPv4.
#[must_use]
pub fn canonical(peer_address: SocketAddr) -> SocketAddr {
    match peer_address.ip().to_canonical() {
        IpAddr::V4(ip) => (ip, peer_address.port()).into(),
        IpAddr::V6(_) => peer_address,
    }
}

/// Binds a dual-stack socket, regardless of `net.ipv6.bindv6only`.
fn bind_dual_stack(port: u16, kind: Type) -> io::Result<Socket> {
    let socket = Socket::new(Domain::IPV6, kind, None)?;
    socket.set_only_v6(false)?;
    // Like the standard library, set SO_REUSEADDR so that a restart need not wait for old TCP connections.
    // For UDP and on Windows, the option is not needed and would let two sockets share a port.
    socket.set_reuse_address(cfg!(unix) && kind == Type::STREAM)?;
    socket.bind(&SocketAddrV6::new(Ipv6Addr::UNSPECIFIED, port, 0, 0).into())?;
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use std::net::TcpStream;

    use super::*;

    /// Returns which loopback addresses reach a listener, and checks the reported client address.
    fn reachable_families(address: &str) -> (bool, bool) {
        let listener = listen(address).unwrap();
        listener.set_nonblocking(false).unwrap();
        let port = listener.local_addr().unwrap().port();
        let is_reachable_via = |ip: IpAddr| {
            let Ok(client) = TcpStream::connect((ip, port)) else { return false };
            let (_, peer_address) = listener.accept().unwrap();
            assert_eq!(canonical(peer_address), client.local_addr().unwrap(), "{address}");
            true
        };
        (is_reachable_via(Ipv4Addr::LOCALHOST.into()), is_reachable_via(Ipv6Addr::LOCALHOST.into()))
    }

    #[test]
    fn unspecified_address_binds_both_families() {
        let has_ipv6 = TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).is_ok();
        for address in [":0", "0.0.0.0:0", "[::]:0", ":::0"] {
            assert_eq!(reachable_families(address), (true, has_ipv6), "{address}");
        }
    }

    /// Another process may listen on the same port in the other family, so this test does not connect.
    #[test]
    fn specific_address_binds_only_itself() {
        let bound_ip = |address| listen(address).unwrap().local_addr().unwrap().ip();

        for address in ["127.0.0.1:0", "localhost:0"] {
            assert_eq!(bound_ip(address), Ipv4Addr::LOCALHOST, "{address}");
        }

        if TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).is_ok() {
            assert_eq!(bound_ip("[::1]:0"), Ipv6Addr::LOCALHOST);
            assert_eq!(bound_ip("::1:0"), Ipv6Addr::LOCALHOST);
        }
    }

    #[test]
    fn port_in_use_by_either_family_is_rejected() {
        let occupied = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = occupied.local_addr().unwrap().port();
        assert_eq!(listen(&format!(":{port}")).unwrap_err().kind(), io::ErrorKind::AddrInUse);
    }

    #[test]
    fn rejects_invalid_address() {
        for address in ["", "1234", "localhost", "localhost:http2", "127.0.0.1:65536"] {
            assert_eq!(listen(address).unwrap_err().kind(), io::ErrorKind::InvalidInput, "{address}");
        }
    }

    #[test]
    fn canonical_converts_only_ipv4_mapped_addresses() {
        for (peer_address, expected) in [
            ("[::ffff:10.0.0.1]:7", "10.0.0.1:7"),
            ("10.0.0.1:7", "10.0.0.1:7"),
            ("[fe80::1%3]:7", "[fe80::1%3]:7"),
        ] {
            assert_eq!(canonical(peer_address.parse().unwrap()), expected.parse().unwrap());
        }
    }
}
