//! The syslog protocol for the delivery queue.
//!
//! Syslog has no acknowledgments, so a batch counts as delivered once it is written.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use delivery::{BuiltRequest, ClassifiedError, Endpoint, Outcome, Protocol, Response};
use net::{BoxedStream, Dialer};
use otlp::{Kind, LogRecord};
use prometheus::IntCounter;
use sink::{EndpointError, Monitor};
use tokio::net::UdpSocket;
use tokio::time::{Instant, timeout};

use super::connection::{Connection, SendError, configure_socket};
use super::request::{MAX_BATCH_BYTES, Request};
use super::{Arguments, Format, Network, format};
use crate::exporter::QueuedTelemetry;
use crate::exporter::metrics::Metrics;
use crate::exporter::queue::MAX_REQUEST_BYTES;

/// The maximum payload of a UDP datagram over IPv4.
const MAX_DATAGRAM_BYTES: usize = 65_507;

/// The counters that only this exporter has.
pub(super) struct SyslogCounters {
    /// Messages that did not fit in a datagram.
    pub truncated: IntCounter,
    /// Messages that are sent again, although the server may have read them.
    pub repeated: IntCounter,
}

/// The state that all shards of the endpoint share.
pub(super) struct Sender {
    pub(super) arguments: Arguments,
    pub(super) dialer: Dialer,
    pub(super) connection: Connection,
    pub(super) endpoint: Arc<Endpoint<QueuedTelemetry>>,
    pub(super) metrics: Metrics,
    pub(super) counters: SyslogCounters,
    /// The queue capacity in bytes.
    pub(super) capacity: u64,
}

/// The result of an attempt.
struct Attempt {
    /// The number of messages at the start of the request that must not be sent again.
    arrived: usize,
    error: Option<ClassifiedError>,
}

impl Protocol for Sender {
    type Payload = QueuedTelemetry;
    type Request = Request;
    type Shard = ();

    fn build(
        &self,
        payloads: &mut dyn Iterator<Item = (QueuedTelemetry, usize)>,
        max_bytes: usize,
        (): &mut (),
    ) -> BuiltRequest<Request> {
        let limit = match self.arguments.network {
            Network::Udp => max_bytes,
            Network::Tcp | Network::Unix => max_bytes.min(MAX_BATCH_BYTES),
        };
        let limit = limit.min(MAX_REQUEST_BYTES);

        let request = Request::build(payloads, limit, &|record| self.format(record));
        let rows = request.messages.len();
        BuiltRequest { rows, kept_rows: rows, is_empty: rows == 0, bytes: request.bytes, request }
    }

    fn visit_origins(&self, payload: &QueuedTelemetry, visit: &mut dyn FnMut(&str, usize)) {
        payload.visit_services(Kind::Logs, visit);
    }

    fn slice(&self, payload: &QueuedTelemetry, rows: Range<usize>) -> QueuedTelemetry {
        payload.slice(Kind::Logs, rows)
    }

    fn remainder(
        &self,
        payload: &QueuedTelemetry,
        is_resolved: &dyn Fn(usize) -> bool,
    ) -> Option<QueuedTelemetry> {
        payload.without_rows(Kind::Logs, is_resolved)
    }

    async fn send(&self, request: &Request, _: u32) -> Response {
        let _in_flight = self.metrics.start_request();
        let Attempt { arrived, error } = match self.arguments.network {
            Network::Udp => self.send_datagrams(request).await,
            Network::Tcp | Network::Unix => self.send_stream(request).await,
        };
        self.metrics.sent.inc_by(arrived as u64);

        match error {
            None => Response::new(Outcome::Accepted, 200, String::new()),
            Some(error) => {
                let mut response = Response::transport_error(error);
                if arrived > 0 {
                    response.outcome = Outcome::Interrupted(arrived);
                }
                response
            }
        }
    }

    /// Syslog has no responses, so the queue has no rejection to verify.
    async fn send_empty(&self, _: &QueuedTelemetry) -> Response {
        Response::new(Outcome::Accepted, 200, String::new())
    }

    /// The OpenTelemetry Collector has no metric for retries.
    fn count_retry(&self, _: &Self::Request) {}

    fn count_drop(&self, request: &Request, _: &Response) {
        self.metrics.failed.inc_by(request.messages.len() as u64);
    }

    fn tick(&self) {
        self.metrics.update_queue_gauges(&self.endpoint.status(), self.capacity);
    }
}

impl Monitor for Sender {
    /// Returns the error of a server that does not read. No request fails for that, because its batch waits.
    fn stall(&self) -> Option<EndpointError> {
        if self.connection.blocked_for() < self.arguments.effective_timeout() {
            return None;
        }

        let address = self.arguments.address();
        let message =
            format!("{address} has stopped reading; check whether the server is frozen or overloaded");
        Some(EndpointError::failing(message.into()))
    }
}

impl Sender {
    /// Connects without sending a message.
    pub async fn probe(self: Arc<Self>) -> Response {
        self.send(&Request::default(), 0).await
    }

    fn format(&self, record: &LogRecord<'_>) -> String {
        let message = match self.arguments.protocol {
            Format::Rfc5424 => format::rfc5424(record),
            Format::Rfc3164 => format::rfc3164(record),
        };
        self.arguments.framing().frame(message)
    }

    fn describe(&self, error: io::Error) -> ClassifiedError {
        ClassifiedError::from(error).context(format_args!("failed to send to {}", self.arguments.address()))
    }

    async fn send_stream(&self, request: &Request) -> Attempt {
        let messages = &request.messages;
        let result = if messages.is_empty() {
            self.connection.probe(self.connect()).await
        } else {
            self.connection.send(messages.concat().as_bytes(), self.connect()).await
        };

        let error = match result {
            Ok(()) => return Attempt { arrived: messages.len(), error: None },
            Err(SendError::Connect(error)) => error,
            Err(SendError::Broken { error, written_bytes }) => {
                self.counters.repeated.inc_by(count_complete(messages, written_bytes) as u64);
                self.describe(error)
            }
        };
        Attempt { arrived: 0, error: Some(error) }
    }

    async fn connect(&self) -> Result<BoxedStream, ClassifiedError> {
        let arguments = &self.arguments;
        if arguments.network == Network::Unix {
            return Ok(Dialer::connect_unix(Path::new(&arguments.endpoint)).await?);
        }

        let deadline = Instant::now() + arguments.effective_timeout();
        let socket = self.dialer.connect_tcp(arguments.host(), arguments.port, deadline).await?;
        configure_socket(&socket);
        if !arguments.uses_tls() {
            return Ok(Box::new(socket));
        }

        match self.dialer.start_tls(Box::new(socket), arguments.host(), &[], deadline).await {
            Ok((stream, _)) => Ok(stream),
            Err(error) => {
                let ClassifiedError { kind, message } = error.into();
                Err(kind.error(format!("{message} (for a server without TLS, set insecure = true in tls)")))
            }
        }
    }

    async fn send_datagrams(&self, request: &Request) -> Attempt {
        let messages = &request.messages;

        let mut sent = 0;
        let sending = timeout(self.arguments.effective_timeout(), self.write_datagrams(messages, &mut sent));
        let result = sending.await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));

        // A rejection of an earlier datagram shows that the server is down, but not since when.
        let is_rejected = result.as_ref().is_err_and(|error| error.kind() != io::ErrorKind::TimedOut);
        let arrived = if is_rejected { 0 } else { sent };

        let truncated = messages[..arrived].iter().filter(|message| message.len() > MAX_DATAGRAM_BYTES);
        self.counters.truncated.inc_by(truncated.count() as u64);
        self.counters.repeated.inc_by((sent - arrived) as u64);

        Attempt { arrived, error: result.err().map(|error| self.describe(error)) }
    }

    /// Sends each message as a datagram, and counts them in `sent`.
    async fn write_datagrams(&self, messages: &[String], sent: &mut usize) -> io::Result<()> {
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
            *sent += 1;
        }
        socket.take_error()?.map_or(Ok(()), Err)
    }
}

/// Returns the number of messages that end within the first `bytes` of a batch.
fn count_complete(messages: &[String], bytes: usize) -> usize {
    let ends = messages.iter().scan(0, |end, message| {
        *end += message.len();
        Some(*end)
    });
    ends.take_while(|end| *end <= bytes).count()
}
