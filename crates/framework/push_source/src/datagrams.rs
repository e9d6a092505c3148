//! Receives UDP datagrams, whose senders get no acknowledgement.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use component::BuildError;
use net::server::canonical;
use tokio::net::UdpSocket;
use tokio::task::JoinHandle;

/// The size of the kernel's receive buffer, as in Alloy (`loki/source/syslog/internal/syslogtarget`).
const BUFFER: usize = 1 << 20;
/// The maximum size of a datagram.
const LARGEST: usize = 64 << 10;
/// The maximum number of datagrams per batch.
const BATCH: usize = 500;

/// A socket that is read in batches.
pub struct Datagrams {
    socket: UdpSocket,
    buffer: Vec<u8>,
}

impl Datagrams {
    /// Listens on `HOST:PORT`, or on all addresses if the host is empty.
    ///
    /// # Errors
    /// Fails if the address cannot be bound.
    pub fn listen(address: &str) -> io::Result<Self> {
        let socket = net::server::datagrams(address, BUFFER)?;
        Ok(Self { socket: UdpSocket::from_std(socket)?, buffer: vec![0; LARGEST] })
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
        let mut come = Vec::new();
        while come.is_empty() {
            if self.socket.readable().await.is_err() {
                return come;
            }
            while come.len() < BATCH
                && let Ok((length, from)) = self.socket.try_recv_from(&mut self.buffer)
            {
                come.push((canonical(from).ip(), self.buffer[..length].to_vec()));
            }
        }
        come
    }
}

/// A datagram handler. It receives the configured listen address, the sender and the payload.
pub(crate) type Take = dyn Fn(&str, IpAddr, &[u8]) + Send + Sync;

/// The sockets of a component, by their configured addresses.
pub(crate) struct Sockets {
    take: Arc<Take>,
    open: Vec<(String, SocketAddr, JoinHandle<()>)>,
}

impl Sockets {
    pub fn new(take: Arc<Take>) -> Self {
        Self { take, open: Vec::new() }
    }

    /// Listens on exactly these addresses. If one cannot be bound, the sockets that are already open stay
    /// open.
    pub async fn change(&mut self, addresses: &[String]) -> Result<(), BuildError> {
        for (_, _, gone) in self.open.extract_if(.., |(address, _, _)| !addresses.contains(address)) {
            gone.abort();
            drop(gone.await); // wait until the port is released
        }
        for address in addresses {
            if !self.open.iter().any(|(known, _, _)| known == address) {
                self.listen(address)?;
            }
        }
        Ok(())
    }

    pub fn listen(&mut self, address: &str) -> Result<(), BuildError> {
        let failed = |error: io::Error| BuildError::new(format!("cannot listen on {address}: {error}"));
        let mut datagrams = Datagrams::listen(address).map_err(failed)?;
        let local = datagrams.address().map_err(failed)?;
        let (take, to) = (self.take.clone(), address.to_owned());
        let reading = component::spawn(async move {
            loop {
                datagrams.next().await.iter().for_each(|(from, datagram)| take(&to, *from, datagram));
            }
        });
        self.open.push((address.to_owned(), local, reading));
        Ok(())
    }

    pub fn addresses(&self) -> impl Iterator<Item = SocketAddr> {
        self.open.iter().map(|(_, local, _)| *local)
    }
}

impl Drop for Sockets {
    fn drop(&mut self) {
        self.open.iter().for_each(|(_, _, reading)| reading.abort());
    }
}
