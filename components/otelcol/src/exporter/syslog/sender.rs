//! The syslog protocol for the delivery queue.
//!
//! Syslog has no acknowledgments, and a write to a connection that the server has closed appears to succeed.
//! Each request therefore opens its own connection.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use delivery::{BuiltRequest, Endpoint, Outcome, Payload as _, Protocol, Response};
use net::{BoxedStream, Dialer};
use otlp::{Kind, LogRecord};
use prometheus::IntCounter;
use tokio::net::UdpSocket;
use tokio::time::{Instant, timeout_at};

use super::stream::StreamWriter;
use super::{Arguments, Format, Network, format};
use crate::exporter::QueuedTelemetry;
use crate::exporter::metrics::Metrics;
use crate::exporter::queue::MAX_REQUEST_BYTES;

/// The maximum payload of a UDP datagram over IPv4.
const MAX_DATAGRAM_BYTES: usize = 65_507;
/// The timeout that stands in for a disabled one.
const NO_TIMEOUT: Duration = Duration::from_secs(24 * 3600);

/// The state that all shards of the endpoint share.
pub(super) struct Sender {
    pub arguments: Arguments,
    pub dialer: Dialer,
    pub streams: StreamWriter,
    pub endpoint: Arc<Endpoint<QueuedTelemetry>>,
    pub metrics: Metrics,
    /// Counts the messages that did not fit in a datagram.
    pub truncated: IntCounter,
    /// The queue capacity in bytes.
    pub capacity: u64,
}

impl Protocol for Sender {
    type Payload = QueuedTelemetry;
    type Request = Vec<String>;
    type Shard = ();

    fn build(
        &self,
        payloads: &mut dyn Iterator<Item = (QueuedTelemetry, usize)>,
        max_bytes: usize,
        (): &mut (),
    ) -> BuiltRequest<Vec<String>> {
        let limit = max_bytes.min(MAX_REQUEST_BYTES);
        let mut messages = Vec::new();
        let mut rows = 0;
        let mut bytes = 0;

        'payloads: for (payload, first_row) in payloads {
            let telemetry = payload.telemetry(Kind::Logs);
            for (index, record) in telemetry.log_records().skip(first_row).enumerate() {
                let message = self.format(&record);
                if bytes + message.len() > limit && !messages.is_empty() {
                    rows += index;
                    break 'payloads;
                }
                bytes += message.len();
                messages.push(message);
            }
            rows += payload.rows() - first_row;
        }

        BuiltRequest {
            rows,
            kept_rows: messages.len(),
            is_empty: messages.is_empty(),
            request: messages,
            bytes,
        }
    }

    fn slice(&self, payload: &QueuedTelemetry, rows: Range<usize>) -> QueuedTelemetry {
        payload.slice(Kind::Logs, rows)
    }

    async fn send(&self, messages: &Self::Request, _: u32) -> Response {
        let _in_flight = self.metrics.start_request();
        match self.transmit(messages).await {
            Ok(()) => {
                self.metrics.sent.inc_by(messages.len() as u64);
                Response::new(Outcome::Accepted, 200, String::new())
            }
            Err(error) => Response::transport_error(error),
        }
    }

    /// Syslog has no responses, so the queue has no rejection to verify.
    async fn send_empty(&self, _: &QueuedTelemetry) -> Response {
        Response::new(Outcome::Accepted, 200, String::new())
    }

    /// The OpenTelemetry Collector has no metric for retries.
    fn count_retry(&self, _: &Self::Request) {}

    fn count_drop(&self, messages: &Self::Request, _: &Response) {
        self.metrics.failed.inc_by(messages.len() as u64);
    }

    fn tick(&self) {
        self.metrics.update_queue_gauges(&self.endpoint.status(), self.capacity);
    }
}

impl Sender {
    /// Connects without sending a message.
    pub async fn probe(self: Arc<Self>) -> Response {
        self.send(&Vec::new(), 0).await
    }

    fn format(&self, record: &LogRecord<'_>) -> String {
        let message = match self.arguments.protocol {
            Format::Rfc5424 => format::rfc5424(record),
            Format::Rfc3164 => format::rfc3164(record),
        };
        self.arguments.framing().frame(message)
    }

    async fn transmit(&self, messages: &[String]) -> Result<(), String> {
        let arguments = &self.arguments;
        let limit = if arguments.timeout.is_zero() { NO_TIMEOUT } else { arguments.timeout.min(NO_TIMEOUT) };
        let deadline = Instant::now() + limit;
        let failed = |error: io::Error| format!("failed to send to {}: {error}", arguments.address());
        let timed_out = || io::Error::from(io::ErrorKind::TimedOut);
        if arguments.network == Network::Udp {
            let sent = timeout_at(deadline, self.send_datagrams(messages)).await;
            return sent.unwrap_or_else(|_| Err(timed_out())).map_err(failed);
        }

        self.streams.check_capacity().map_err(failed)?;

        let stream = self.connect(deadline).await?;
        self.streams.write(stream, messages, limit).await.map_err(failed)
    }

    async fn connect(&self, deadline: Instant) -> Result<BoxedStream, String> {
        let arguments = &self.arguments;
        if arguments.network == Network::Unix {
            let stream = Dialer::connect_unix(Path::new(&arguments.endpoint)).await;
            return stream.map_err(|error| error.to_string());
        }
        let stream = self.dialer.connect(arguments.host(), arguments.port, deadline).await;
        let stream = stream.map_err(|error| error.to_string())?;
        if !arguments.uses_tls() {
            return Ok(stream);
        }
        match self.dialer.start_tls(stream, arguments.host(), &[], deadline).await {
            Ok((stream, _)) => Ok(stream),
            Err(error) => Err(format!("{error} (for a server without TLS, set insecure = true in tls)")),
        }
    }

    async fn send_datagrams(&self, messages: &[String]) -> io::Result<()> {
        // Prefer IPv4, as Go does, because UDP cannot detect which address a server listens on.
        let addresses = net::lookup_host(self.arguments.host(), self.arguments.port).await?;
        let address = addresses.min_by_key(SocketAddr::is_ipv6);
        let address = address.ok_or_else(|| io::Error::other("the host has no address"))?;
        let local = match address {
            SocketAddr::V4(_) => SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)),
            SocketAddr::V6(_) => SocketAddr::from((Ipv6Addr::UNSPECIFIED, 0)),
        };
        let socket = UdpSocket::bind(local).await?;
        socket.connect(address).await?;
        for message in messages {
            socket.send(&message.as_bytes()[..message.floor_char_boundary(MAX_DATAGRAM_BYTES)]).await?;
        }
        if let Some(error) = socket.take_error()? {
            return Err(error);
        }

        // Counted last, because a failed batch is sent again.
        let truncated = messages.iter().filter(|message| message.len() > MAX_DATAGRAM_BYTES).count();
        self.truncated.inc_by(truncated as u64);
        Ok(())
    }
}
