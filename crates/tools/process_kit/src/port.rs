//! Loopback ports that are chosen here and bound by another process.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use tokio::net::TcpSocket;

/// A loopback TCP port for a child process. Keep the reservation for as long as the process may bind it,
/// including after a restart. Connections are refused while no process listens.
///
/// Linux never assigns a port that a socket is bound to. If that socket does not listen, a server that sets
/// `SO_REUSEADDR`, as Rust and Go do, can still bind the port. Other systems reject the second socket, so
/// there the port is only known to have been free.
#[derive(Debug)]
pub struct PortReservation {
    _socket: Option<TcpSocket>,
    address: SocketAddr,
}

impl PortReservation {
    /// Reserves an ephemeral port.
    ///
    /// # Errors
    ///
    /// Fails if no port or file descriptor is available.
    pub fn reserve() -> io::Result<Self> {
        let socket = TcpSocket::new_v4()?;
        socket.set_reuseaddr(cfg!(target_os = "linux"))?;
        socket.bind((Ipv4Addr::LOCALHOST, 0).into())?;

        let address = socket.local_addr()?;
        Ok(Self { _socket: cfg!(target_os = "linux").then_some(socket), address })
    }

    /// Returns the port with the loopback address.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the port number.
    #[must_use]
    pub fn number(&self) -> u16 {
        self.address.port()
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::io::ErrorKind;
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn port_stays_reserved_before_and_after_a_server_uses_it() {
        let port = PortReservation::reserve().unwrap();

        for _start in 0..2 {
            let other = TcpSocket::new_v4().unwrap().bind(port.address());
            assert_eq!(other.unwrap_err().kind(), ErrorKind::AddrInUse);
            assert_eq!(TcpStream::connect(port.address()).unwrap_err().kind(), ErrorKind::ConnectionRefused);

            let _server = TcpListener::bind(port.address()).unwrap();
            TcpStream::connect(port.address()).unwrap();
        }
    }
}
