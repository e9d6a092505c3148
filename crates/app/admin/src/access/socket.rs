//! Identifies the client's end of a connection, including its user if it is on this host.

use std::net::SocketAddr;

use net::server::canonical;
use tokio::net::TcpStream;

/// The client's end of a connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClientSocket {
    pub address: SocketAddr,
    /// Whether the client has the IP address that it has connected to.
    pub(super) is_own_address: bool,
    /// Whether the socket is known to belong to root or to the collector's own user.
    pub(super) is_owner: bool,
}

impl ClientSocket {
    /// Identifies the client of an accepted connection from `address`.
    pub(crate) fn identify(stream: &TcpStream, address: SocketAddr) -> Self {
        let server = stream.local_addr().ok().map(canonical);
        let is_own_address = server.is_some_and(|server| server.ip() == address.ip());
        let is_on_this_host = is_own_address || address.ip().is_loopback();

        let is_owner = is_on_this_host && server.is_some_and(|server| belongs_to_owner(address, server));
        Self { address, is_own_address, is_owner }
    }
}

#[cfg(not(target_os = "linux"))]
const fn belongs_to_owner(_client: SocketAddr, _server: SocketAddr) -> bool {
    false
}

#[cfg(target_os = "linux")]
fn belongs_to_owner(client: SocketAddr, server: SocketAddr) -> bool {
    linux::user_of(client, server)
        .inspect_err(|error| tracing::debug!(%client, %error, "failed to identify the user of a connection"))
        .is_ok_and(|user| user == 0 || user == rustix::process::geteuid().as_raw())
}

/// Looks up one socket with <https://man7.org/linux/man-pages/man7/sock_diag.7.html>. Reading `/proc/net/tcp`
/// would take seconds on a busy server.
#[cfg(target_os = "linux")]
mod linux {
    use std::io;
    use std::net::{IpAddr, SocketAddr};

    use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink};

    const SOCK_DIAG_BY_FAMILY: u16 = 20;
    const NLM_F_REQUEST: u16 = 1;
    const IPPROTO_TCP: u8 = 6;
    const TCP_LISTEN: u8 = 10;
    /// The size of `nlmsghdr` with `inet_diag_req_v2`.
    const REQUEST_BYTES: u32 = 72;
    /// The size of `nlmsghdr` with `inet_diag_msg`, and the positions of their fields.
    const RESPONSE_BYTES: usize = 88;
    const TYPE: usize = 4;
    const STATE: usize = 17;
    const UID: usize = 80;
    const INODE: usize = 84;

    /// Returns the ID of the user who created the open socket that connects `client` to `server`.
    pub(super) fn user_of(client: SocketAddr, server: SocketAddr) -> io::Result<u32> {
        let socket = rustix::net::socket_with(
            AddressFamily::NETLINK,
            SocketType::RAW,
            SocketFlags::CLOEXEC,
            Some(netlink::SOCK_DIAG),
        )?;

        // The kernel responds during the first call.
        let mut response = [0; RESPONSE_BYTES];
        rustix::net::send(&socket, &request(client, server), SendFlags::empty())?;
        rustix::net::recv(&socket, &mut response, RecvFlags::DONTWAIT)?;

        // A closed socket has no inode and reports root. Without a match, the kernel returns a listener on
        // the client's port.
        let field = |at: usize| u32::from_ne_bytes(std::array::from_fn(|index| response[at + index]));
        let is_found = response[TYPE..].starts_with(&SOCK_DIAG_BY_FAMILY.to_ne_bytes())
            && response[STATE] != TCP_LISTEN
            && field(INODE) != 0;
        if is_found { Ok(field(UID)) } else { Err(io::ErrorKind::NotFound.into()) }
    }

    fn request(client: SocketAddr, server: SocketAddr) -> Vec<u8> {
        let family = if client.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
        let padded = |address: SocketAddr| match address.ip() {
            IpAddr::V4(ip) => (u128::from(ip.to_bits()) << 96).to_be_bytes(),
            IpAddr::V6(ip) => ip.octets(),
        };
        let (sequence_and_sender, all_states, any_interface, no_cookie) =
            ([0; 8], [0xff; 4], [0; 4], [0xff; 8]);

        [
            &REQUEST_BYTES.to_ne_bytes()[..],
            &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
            &NLM_F_REQUEST.to_ne_bytes(),
            &sequence_and_sender,
            &[family.as_raw() as u8, IPPROTO_TCP, 0, 0],
            &all_states,
            &client.port().to_be_bytes(),
            &server.port().to_be_bytes(),
            &padded(client),
            &padded(server),
            &any_interface,
            &no_cookie,
        ]
        .concat()
    }

    #[cfg(test)]
    mod tests {
        use std::net::{TcpListener, TcpStream};

        use super::*;

        #[test]
        fn only_an_open_connection_has_a_user() {
            let listeners = ["127.0.0.1:0", "[::1]:0"].map(TcpListener::bind);
            assert!(listeners[0].is_ok());

            // Containers often lack IPv6.
            for listener in listeners.into_iter().flatten() {
                let server = listener.local_addr().unwrap();
                let stream = TcpStream::connect(server).unwrap();
                let (_accepted, client) = listener.accept().unwrap();

                assert_eq!(user_of(client, server).unwrap(), rustix::process::geteuid().as_raw());
                assert!(user_of(server, server).is_err(), "a listener is not a client");

                drop(stream);
                assert!(user_of(client, server).is_err(), "a closed socket must not count as root's");
            }
        }
    }
}
