//! The listening sockets.

use std::io;
use std::path::Path;

use component::ClassifiedError;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use net::server::{Acceptor, AdmittedStream, Traffic, bind_udp, listen};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::net::{TcpListener, UdpSocket};

use super::Arguments;
use super::unixgram::OwnedUnixSocket;

/// The default size of the kernel's receive buffer.
const DEFAULT_RECV_BUFFER: usize = 1 << 20;
/// The maximum size of a datagram.
const MAX_DATAGRAM_BYTES: usize = 64 << 10;
/// The maximum length of a line over TCP.
const MAX_LINE: u64 = 64 << 10;
/// The maximum number of concurrent TCP connections.
const MAX_CONNECTIONS: usize = 16_384;
/// The most that a connection buffers: one line and the 8 KiB of its reader.
const CONNECTION_BYTES: usize = MAX_LINE as usize + (8 << 10);

/// An input from a socket.
pub enum SocketInput<'a> {
    /// A datagram with lines, and the name of the counter for its transport.
    Datagram(&'a [u8], &'static str),
    Line(&'a [u8]),
    /// An event that only increments the named counter.
    Event(&'static str),
}

pub type InputHandler<'a> = dyn Fn(SocketInput<'_>) + Sync + 'a;

pub struct Sockets {
    udp: Option<UdpSocket>,
    tcp: Option<TcpListener>,
    unix: Option<OwnedUnixSocket>,
}

impl Sockets {
    pub fn open(arguments: &Arguments) -> Result<Self, ClassifiedError> {
        let Arguments { listen_udp, listen_tcp, listen_unixgram, read_buffer, .. } = arguments;
        let buffer = if *read_buffer == 0 { DEFAULT_RECV_BUFFER } else { *read_buffer };
        let listen_error = |argument: &str, address: &str, error: io::Error| {
            net::classified(error).context(format_args!("{argument}: failed to listen on {address}"))
        };
        let is_enabled = |address: &String| !address.is_empty();
        let udp = Some(listen_udp).filter(|address| is_enabled(address)).map(|address| {
            bind_udp(address, buffer)
                .and_then(UdpSocket::from_std)
                .map_err(|e| listen_error("listen_udp", address, e))
        });
        let tcp = Some(listen_tcp).filter(|address| is_enabled(address)).map(|address| {
            listen(address)
                .and_then(TcpListener::from_std)
                .map_err(|e| listen_error("listen_tcp", address, e))
        });
        let mode = u32::from_str_radix(&arguments.unix_socket_mode, 8).unwrap_or(0o755);
        let unix = Some(listen_unixgram).filter(|address| is_enabled(address)).map(|path| {
            OwnedUnixSocket::open(Path::new(path), mode)
                .map_err(|error| listen_error("listen_unixgram", path, error))
        });
        Ok(Self { udp: udp.transpose()?, tcp: tcp.transpose()?, unix: unix.transpose()? })
    }

    /// Receives from all sockets. Never returns.
    pub async fn run(mut self, handler: &InputHandler<'_>) {
        let tcp = self.tcp.take();
        tokio::join!(self.udp(handler), Self::tcp(tcp, handler), self.unix(handler));
    }

    async fn udp(&self, handler: &InputHandler<'_>) {
        let Some(socket) = &self.udp else { return std::future::pending().await };
        let mut buffer = vec![0; MAX_DATAGRAM_BYTES];
        loop {
            // An error affects only one datagram, and the socket remains usable.
            if let Ok(length) = socket.recv(&mut buffer).await {
                handler(SocketInput::Datagram(&buffer[..length], "udp_packets_total"));
            }
        }
    }

    async fn unix(&self, handler: &InputHandler<'_>) {
        let Some(socket) = &self.unix else { return std::future::pending().await };
        let mut buffer = vec![0; MAX_DATAGRAM_BYTES];
        loop {
            if let Ok(length) = socket.recv(&mut buffer).await {
                handler(SocketInput::Datagram(&buffer[..length], "unixgram_packets_total"));
            }
        }
    }

    async fn tcp(socket: Option<TcpListener>, handler: &InputHandler<'_>) {
        let Some(socket) = socket else { return std::future::pending().await };
        let mut acceptor = Acceptor::new(socket, Traffic::Stream);
        let mut connections = FuturesUnordered::new();
        let max_connections = (memory::budget().share(2) / CONNECTION_BYTES).clamp(1, MAX_CONNECTIONS);
        loop {
            tokio::select! {
                (connection, _) = acceptor.accept(max_connections) => {
                    handler(SocketInput::Event("tcp_connections_total"));
                    connections.push(read_lines(connection, handler));
                }
                Some(()) = connections.next() => {}
            }
        }
    }
}

async fn read_lines(connection: AdmittedStream, handler: &InputHandler<'_>) {
    let mut reader = BufReader::new(connection);
    let mut line = Vec::new();
    loop {
        line.clear();
        match (&mut reader).take(MAX_LINE).read_until(b'\n', &mut line).await {
            Ok(0) => return,
            Ok(_) if line.len() as u64 == MAX_LINE => {
                return handler(SocketInput::Event("tcp_too_long_lines_total"));
            }
            Ok(_) => handler(SocketInput::Line(line.strip_suffix(b"\n").unwrap_or(&line))),
            Err(_) => return handler(SocketInput::Event("tcp_connection_errors_total")),
        }

        // A buffered line costs no budget, so a busy sender would otherwise keep the thread and delay
        // scrapes.
        tokio::task::consume_budget().await;
    }
}
