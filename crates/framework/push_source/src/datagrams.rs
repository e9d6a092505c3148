//! Receives UDP datagrams, whose senders get no acknowledgement.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use component::BuildError;
use net::server::canonical;
use tokio::net::UdpSocket;
use tokio::task::JoinHandle;

/// The size of the kernel's receive buffer, as in Alloy (`loki/source/syslog/internal/syslogtarget`).
const RECEIVE_BUFFER_BYTES: usize = 1 << 20;
/// The maximum size of a datagram.
const MAX_DATAGRAM_BYTES: usize = 64 << 10;
/// The maximum number of datagrams per batch.
const MAX_BATCH_DATAGRAMS: usize = 500;

/// A socket that is read in batches.
pub struct DatagramSocket {
    socket: UdpSocket,
    buffer: Vec<u8>,
}

impl DatagramSocket {
    /// Listens on `HOST:PORT`, or on all addresses if the host is empty.
    ///
    /// # Errors
    /// Fails if the address cannot be bound.
    pub fn listen(address: &str) -> io::Result<Self> {
        let socket = net::server::bind_udp(address, RECEIVE_BUFFER_BYTES)?;
        Ok(Self { socket: UdpSocket::from_std(socket)?, buffer: vec![0; MAX_DATAGRAM_BYTES] })
    }

    /// Returns the bound address.
    ///
    /// # Errors
    /// Fails if the operating system cannot report it.
    pub fn address(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    /// Waits for the next batch of datagrams.
    pub async fn next(&mut self) -> Vec<(IpAddr, Vec<u8>)> {
        let mut received = Vec::new();
        while received.is_empty() {
            if self.socket.readable().await.is_err() {
                return received;
            }
            while received.len() < MAX_BATCH_DATAGRAMS
                && let Ok((length, from)) = self.socket.try_recv_from(&mut self.buffer)
            {
                received.push((canonical(from).ip(), self.buffer[..length].to_vec()));
            }
        }
        received
    }
}

/// A datagram handler. It receives the configured listen address, the sender and the payload.
pub(crate) type DatagramHandler = dyn Fn(&str, IpAddr, &[u8]) + Send + Sync;

/// The sockets of a component, by their configured addresses.
pub(crate) struct Sockets {
    handler: Arc<DatagramHandler>,
    open: Vec<(String, SocketAddr, JoinHandle<()>)>,
}

impl Sockets {
    pub fn new(handler: Arc<DatagramHandler>) -> Self {
        Self { handler, open: Vec::new() }
    }

    /// Listens on exactly these addresses. If one cannot be bound, the sockets that are already open stay
    /// open.
    pub async fn set_addresses(&mut self, addresses: &[String]) -> Result<(), BuildError> {
        for (_, _, removed) in self.open.extract_if(.., |(address, _, _)| !addresses.contains(address)) {
            removed.abort();
            drop(removed.await); // wait until the port is released
        }
        for address in addresses {
            if !self.open.iter().any(|(open_address, _, _)| open_address == address) {
                self.listen(address)?;
            }
        }
        Ok(())
    }

    pub fn listen(&mut self, address: &str) -> Result<(), BuildError> {
        let listen_error =
            |error: io::Error| net::classified(error).context(format_args!("cannot listen on {address}"));
        let mut datagrams = DatagramSocket::listen(address).map_err(listen_error)?;
        let local = datagrams.address().map_err(listen_error)?;
        let (handler, listen_address) = (self.handler.clone(), address.to_owned());
        let reader = component::spawn(async move {
            loop {
                for (from, datagram) in datagrams.next().await {
                    handler(&listen_address, from, &datagram);
                }
            }
        });
        self.open.push((address.to_owned(), local, reader));
        Ok(())
    }

    pub fn addresses(&self) -> impl Iterator<Item = SocketAddr> {
        self.open.iter().map(|(_, local, _)| *local)
    }
}

impl Drop for Sockets {
    fn drop(&mut self) {
        self.open.iter().for_each(|(_, _, reader)| reader.abort());
    }
}
