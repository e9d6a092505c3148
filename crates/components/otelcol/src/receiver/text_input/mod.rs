//! The TCP and UDP input that `otelcol.receiver.syslog` and `otelcol.receiver.tcplog` share.

mod framing;
mod host_names;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use component::BuildError;
use futures_util::FutureExt as _;
use futures_util::future::join_all;
use model::Receipt;
use net::dns::ReverseCache;
use net::server::canonical;
use operators::{Encoding, Entry, InputEnd, Multiline, Records, Splitter, SyslogParser, Trim, Value};
use syntax::ByteSize;
use tokio::net::UdpSocket;
use tokio::time::timeout;

use super::invalid_input::InvalidReason;
use super::socket::{Connection, Listeners, Pipeline, ReadBuffer};
use crate::server::ServerTls;
use framing::Framer;
pub use framing::{Boundary, Framing};
pub use host_names::host_name_cache;

/// The default of `max_log_size`.
pub const DEFAULT_MAX_LOG_SIZE: ByteSize = ByteSize(1 << 20);
/// The minimum of `max_log_size`, and the maximum size of a datagram.
pub const DATAGRAM_SIZE: ByteSize = ByteSize(64 << 10);
/// The size of the kernel's receive buffer for datagrams.
const RECEIVE_BUFFER_BYTES: usize = 1 << 20;
/// The maximum number of datagrams that are processed together.
const MAX_BATCH_DATAGRAMS: usize = 100;
/// The size at which records are forwarded.
const BATCH_BYTES: usize = 256 << 10;

/// The `net.*` attributes of a sender.
type Attributes = Vec<(&'static str, String)>;

impl Framing {
    /// Converts the arguments of a listener.
    pub fn new(
        encoding: &str,
        multiline: Option<&Multiline>,
        one_log_per_packet: bool,
        trim: Trim,
        max_log_size: ByteSize,
    ) -> Result<Self, String> {
        let encoding = Encoding::for_name(encoding)?;
        if encoding == Encoding::Binary && multiline.is_some() {
            return Err("multiline cannot be combined with encoding = \"nop\"".to_owned());
        }
        if max_log_size.0 < DATAGRAM_SIZE.0 {
            return Err("max_log_size must be at least 64KiB".to_owned());
        }
        let is_unsplit = one_log_per_packet || encoding == Encoding::Binary;
        let boundary = if is_unsplit { Boundary::End } else { Boundary::Pattern(Splitter::new(multiline)?) };
        Ok(Self {
            boundary,
            encoding,
            trim,
            max_bytes: usize::try_from(max_log_size.0).unwrap_or(usize::MAX),
        })
    }
}

/// Parses each record as syslog.
#[derive(Clone)]
pub struct Parsing {
    /// The parser.
    pub parser: SyslogParser,
    /// Whether a record that fails to parse is dropped instead of forwarded unparsed.
    pub drops_on_error: bool,
    /// Whether failures are logged only at debug level.
    pub is_quiet: bool,
}

/// Converts the input of one listener to log records.
pub struct TextInput {
    /// The destination of the records.
    pub pipeline: Arc<Pipeline>,
    /// How input is split into records.
    pub framing: Framing,
    /// Present if records get the `net.*` attributes.
    pub host_names: Option<Arc<ReverseCache>>,
    /// Present if the records are syslog messages.
    pub parsing: Option<Parsing>,
}

impl TextInput {
    /// Starts a TCP listener.
    pub fn listen_tcp(
        self,
        address: &str,
        tls: Option<&ServerTls>,
        listeners: &mut Listeners,
    ) -> Result<(), BuildError> {
        let input = Arc::new(self);
        listeners.tcp(address, tls, move |connection| input.clone().read(connection).boxed()).map(drop)
    }

    /// Starts a UDP listener.
    pub fn listen_udp(self, address: &str, listeners: &mut Listeners) -> Result<(), BuildError> {
        let bind_error = |error: std::io::Error| Listeners::bind_error(address, &error);
        let socket = net::server::bind_udp(address, RECEIVE_BUFFER_BYTES).and_then(UdpSocket::from_std);
        let socket = socket.map_err(bind_error)?;
        let local = socket.local_addr().map_err(bind_error)?;
        listeners.spawn(format!("{local} (UDP)"), self.receive(socket, local));
        Ok(())
    }

    async fn read(self: Arc<Self>, mut connection: Connection) {
        let attributes = match connection.addresses {
            Some([peer, local]) => self.attributes("IP.TCP", peer, local).await,
            None => Attributes::new(),
        };
        let mut buffer = ReadBuffer::new(&self.pipeline);
        let mut framer = Framer::new(&self.framing);

        loop {
            let input = next_input(&mut connection, &mut buffer, &framer).await;
            connection.wait_for_capacity(&self.pipeline).await;

            let mut records = Records::default();
            let mut emit = |text: &str| self.add(text, &attributes, &mut records);
            let input_end = if input == Input::Data { InputEnd::Pending } else { InputEnd::Reached };
            let consumed = framer.push(&buffer.bytes, input_end, &mut emit);
            if !buffer.consume(consumed, framer.buffered_bytes(), &self.pipeline) {
                let error = "split a record because incomplete records have reached their memory limit";
                self.pipeline.report_invalid(InvalidReason::Memory, 1, error);
                let consumed = framer.push(&buffer.bytes, InputEnd::Reached, &mut emit);
                buffer.consume(consumed, 0, &self.pipeline);
            }

            let error = "split or truncated a record that exceeds max_log_size";
            self.pipeline.report_invalid(InvalidReason::TooLarge, framer.take_oversized(), error);
            self.forward(records);

            if input == Input::Closed {
                return;
            }
        }
    }

    async fn receive(self, socket: UdpSocket, local: SocketAddr) {
        let mut buffer = vec![0; DATAGRAM_SIZE.0 as usize];
        while socket.readable().await.is_ok() {
            let mut datagrams = Vec::new();
            while datagrams.len() < MAX_BATCH_DATAGRAMS
                && let Ok((length, peer)) = socket.try_recv_from(&mut buffer)
            {
                datagrams.push((canonical(peer), buffer[..length].to_vec()));
            }
            // `readable` does not yield while datagrams keep arriving.
            tokio::task::yield_now().await;
            if !self.pipeline.has_capacity() {
                self.pipeline.count_rejected(datagrams.len());
                continue;
            }
            let peers: BTreeSet<SocketAddr> = datagrams.iter().map(|(peer, _)| *peer).collect();
            let mut lookups = Vec::new();
            for peer in &peers {
                lookups.push(self.attributes("IP.UDP", *peer, local));
            }
            let attributes = join_all(lookups).await;
            let attributes: BTreeMap<SocketAddr, Attributes> = peers.into_iter().zip(attributes).collect();
            let mut records = Records::default();
            for (peer, datagram) in &datagrams {
                let mut emit = |text: &str| self.add(text, &attributes[peer], &mut records);
                // Senders end datagrams with a newline or with NUL bytes. They are removed after decoding,
                // because such bytes are also part of UTF-16 characters.
                let text = self.framing.encoding.decode(datagram);
                Framer::new(&self.framing)
                    .push_text(text.trim_end_matches(|char: char| char < ' '), &mut emit);
            }
            self.forward(records);
        }
    }

    async fn attributes(&self, transport: &'static str, peer: SocketAddr, local: SocketAddr) -> Attributes {
        let Some(host_names) = &self.host_names else { return Attributes::new() };
        let peer_name = host_names.name(peer.ip()).await;
        let local_name = host_names.name(local.ip()).await;

        vec![
            ("net.transport", transport.to_owned()),
            ("net.peer.ip", peer.ip().to_string()),
            ("net.peer.port", peer.port().to_string()),
            ("net.peer.name", peer_name),
            ("net.host.ip", local.ip().to_string()),
            ("net.host.port", local.port().to_string()),
            ("net.host.name", local_name),
        ]
    }

    /// Adds a record, and forwards the records if they fill a batch.
    fn add(&self, text: &str, attributes: &[(&'static str, String)], records: &mut Records) {
        let mut entry = Entry::new(Value::from(text), otlp::now());
        for (key, value) in attributes {
            entry.set_attribute(*key, Value::from(value.as_str()));
        }
        if let Some(parsing) = &self.parsing
            && let Err(error) = parsing.parser.apply(&mut entry)
        {
            if parsing.is_quiet {
                self.pipeline.report_invalid_quietly(InvalidReason::Malformed, 1, &error);
            } else {
                self.pipeline.report_invalid(InvalidReason::Malformed, 1, &error);
            }
            if parsing.drops_on_error {
                return;
            }
        }
        records.push(&entry);
        if records.size() >= BATCH_BYTES {
            self.forward(std::mem::take(records));
        }
    }

    /// Forwards records. The protocols have no acknowledgments, so lost records cannot be resent.
    fn forward(&self, records: Records) {
        if let Some(telemetry) = records.finish(Receipt::default()) {
            self.pipeline.forward_telemetry(telemetry);
        }
    }
}

/// The result of waiting for a connection.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Input {
    Data,
    /// The sender has not continued the held record in time.
    Idle,
    /// The sender has closed the connection, or the receiver stops.
    Closed,
}

async fn next_input(connection: &mut Connection, buffer: &mut ReadBuffer, framer: &Framer<'_>) -> Input {
    let is_open = match framer.idle_timeout() {
        Some(idle_timeout) => timeout(idle_timeout, buffer.fill(connection)).await,
        None => Ok(buffer.fill(connection).await),
    };

    match is_open {
        Ok(true) => Input::Data,
        Ok(false) => Input::Closed,
        Err(_) => Input::Idle,
    }
}

/// Splits fuzzing input with every kind of boundary.
pub fn fuzz_framing(data: &[u8]) -> Vec<String> {
    let mut records = Vec::new();
    for name in ["utf-8", "utf-16le"] {
        let (Ok(encoding), Ok(splitter)) = (Encoding::for_name(name), Splitter::new(None)) else { continue };
        for boundary in [Boundary::Pattern(splitter), Boundary::Nul, Boundary::OctetCount, Boundary::End] {
            let framing = Framing { boundary, encoding, trim: Trim::default(), max_bytes: 256 };
            records.extend(framing::split_in_reads(&framing, data, 7));
        }
    }
    records
}
