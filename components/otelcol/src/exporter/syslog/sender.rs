//! The syslog protocol for the delivery queue.
//!
//! Syslog has no acknowledgments, so the transport is the only evidence of what has arrived. Messages whose
//! fate is in doubt are counted: as unconfirmed if they are not sent again, and otherwise as repeated.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use component::ProbeEffect;
use delivery::{BuiltRequest, ClassifiedError, Endpoint, Outcome, Protocol, Response};
use net::{BoxedStream, Dialer};
use otlp::{Kind, LogRecord};
use prometheus::IntCounter;
use sink::EndpointError;
use stream_sender::{Batch, BatchState, Connections, Receipt, Stall, TcpMonitor, Transport};
use tokio::net::UdpSocket;
use tokio::time::{Instant, sleep, timeout};

use super::request::{Request, Row};
use super::sent_rows::{Delivery, SentRows};
use super::{Arguments, Format, Network, format};
use crate::exporter::QueuedTelemetry;
use crate::exporter::metrics::Metrics;
use crate::exporter::queue::MAX_REQUEST_BYTES;

/// The maximum payload of a UDP datagram over IPv4.
const MAX_DATAGRAM_BYTES: usize = 65_507;
/// How often a shard whose messages are all in doubt checks for their result, and for new messages.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The counters that only this exporter has.
pub(super) struct SyslogCounters {
    /// Messages that did not fit in a datagram.
    pub truncated: IntCounter,
    /// Messages that are sent again, although the server may have read them.
    pub repeated: IntCounter,
    /// Messages that are not sent again, although the server may not have read them.
    pub unconfirmed: IntCounter,
}

/// The state that all shards of the endpoint share.
pub(in crate::exporter) struct Sender {
    pub(super) arguments: Arguments,
    pub(super) dialer: Dialer,
    pub(super) connections: Connections,
    pub(super) sent_rows: SentRows,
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
        // A stop cancels a request as a whole, so it has at most one batch.
        let limit = match self.arguments.network {
            Network::Udp => max_bytes,
            Network::Tcp | Network::Unix => max_bytes.min(self.connections.max_batch_bytes()),
        };
        let limit = limit.min(MAX_REQUEST_BYTES);

        let request = Request::build(payloads, limit, &self.sent_rows, &|record| self.format(record));
        let rows = request.rows.len();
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
        // A row that the server has confirmed stays unresolved until a request starts with it.
        let confirmed = Some(BatchState::Arrived(Receipt::Confirmed));

        payload.without_rows(Kind::Logs, &|row| {
            is_resolved(row) || self.sent_rows.state(payload.row_id(row)) == confirmed
        })
    }

    async fn send(&self, request: &Request, _: u32) -> Response {
        let _in_flight = self.metrics.start_request();
        let Attempt { arrived, error } = match self.arguments.network {
            Network::Udp => self.send_datagrams(request).await,
            Network::Tcp | Network::Unix => self.send_stream(request).await,
        };
        self.metrics.sent.inc_by(arrived as u64);

        let outcome = match (arrived, &error) {
            (_, None) if arrived == request.rows.len() => Outcome::Accepted,
            (0, Some(_)) => Outcome::Failed,
            // The messages in doubt stay queued. The next request has them and the ones that follow.
            (0, None) => Outcome::Renegotiated,
            _ => Outcome::Interrupted(arrived),
        };
        match error {
            Some(error) => Response { outcome, ..Response::transport_error(error) },
            None => Response::new(outcome, 200, String::new()),
        }
    }

    /// Syslog has no responses, so the queue has no rejection to verify.
    async fn send_empty(&self, _: &QueuedTelemetry) -> Response {
        Response::new(Outcome::Accepted, 200, String::new())
    }

    /// The OpenTelemetry Collector has no metric for retries.
    fn count_retry(&self, _: &Self::Request) {}

    fn count_drop(&self, request: &Request, _: &Response) {
        self.metrics.failed.inc_by(request.rows.len() as u64);
        self.sent_rows.remove(&request.rows);
    }

    fn tick(&self) {
        self.metrics.update_queue_gauges(&self.endpoint.status(), self.capacity);
    }
}

impl Sender {
    /// Connects without sending a message.
    pub async fn probe(self: Arc<Self>) -> Response {
        self.send(&Request::default(), 0).await
    }

    /// Returns the error of a server that does not read. No request fails for that, because its batch waits.
    pub fn stall(&self) -> Option<EndpointError> {
        let (cause, probe) = match self.connections.sender().stall()? {
            Stall::Blocked => ("has stopped reading", ProbeEffect::Fails),
            Stall::Unconfirmed => {
                ("does not seem to read: it has not closed the connection of a batch", ProbeEffect::Passes)
            }
        };

        let address = self.arguments.address();
        let message = format!("{address} {cause}; check whether the server is frozen or overloaded");
        Some(EndpointError::failing(message.into(), probe))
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

    /// Sends the messages of a request that are not on a connection yet, and collects the results of all.
    async fn send_stream(&self, request: &Request) -> Attempt {
        let result =
            if request.rows.is_empty() { self.probe_stream().await } else { self.advance(request).await };

        // Only an accepted request ends a failure of the queue, so arrived rows wait for one of their own.
        if result.is_ok() && self.sent_rows.count_arrived(&request.rows) < request.rows.len() {
            return Attempt { arrived: 0, error: None };
        }

        let arrived = self.sent_rows.take_arrived(&request.rows);
        self.counters.unconfirmed.inc_by(arrived.unconfirmed as u64);
        Attempt { arrived: arrived.rows, error: result.err() }
    }

    /// Reports the failure of an earlier batch, or sends the next one, or waits briefly for a result.
    async fn advance(&self, request: &Request) -> Result<(), ClassifiedError> {
        let broken = self.sent_rows.take_broken(&request.rows);
        self.counters.repeated.inc_by(broken.rows as u64);
        if let Some(error) = broken.error {
            return Err(self.describe(error));
        }

        // A retry can contain a row that the queue has sent in another request meanwhile.
        let is_unsent = |row: &&Row| row.message.is_some() && self.sent_rows.state(row.id).is_none();
        let unsent: Vec<&Row> = request.rows.iter().filter(is_unsent).collect();
        if unsent.is_empty() {
            if self.sent_rows.state(request.rows[0].id) == Some(BatchState::InDoubt) {
                sleep(POLL_INTERVAL).await;
            }
            return Ok(());
        }

        let messages: Vec<&str> = unsent.iter().filter_map(|row| row.message.as_deref()).collect();
        let batch = Batch { bytes: messages.concat().into_bytes(), remainder: request.remainder };
        let delivery = self.send_batch(batch, &messages).await?;

        self.sent_rows.insert(&unsent, delivery);
        Ok(())
    }

    /// Sends the batch of `messages`, and waits until it has arrived or is in doubt.
    async fn send_batch(&self, batch: Batch, messages: &[&str]) -> Result<Delivery, ClassifiedError> {
        let sent = match self.connections.append(batch).await {
            Ok(sent) => sent,
            Err(batch) => {
                let (stream, transport) = self.connect().await?;
                self.connections.send(stream, transport, batch).await
            }
        };
        let Some(broken) = sent.take_failure() else { return Ok(Delivery::Tracked(sent)) };

        let is_normal_end = broken.is_reset_at_end
            && self.probe_stream().await.is_ok()
            && self.connections.sender().resets_connections();
        if is_normal_end {
            return Ok(Delivery::Ended(Receipt::Unconfirmed));
        }

        self.counters.repeated.inc_by(count_complete(messages, broken.sent_bytes) as u64);
        Err(self.describe(broken.error))
    }

    /// Opens a connection and ends it without a message.
    async fn probe_stream(&self) -> Result<(), ClassifiedError> {
        let (stream, transport) = self.connect().await?;
        self.connections.sender().probe(stream, transport).await.map_err(|error| self.describe(error))
    }

    async fn connect(&self) -> Result<(BoxedStream, Transport), ClassifiedError> {
        let arguments = &self.arguments;
        if arguments.network == Network::Unix {
            return Ok((Dialer::connect_unix(Path::new(&arguments.endpoint)).await?, Transport::Unix));
        }

        let deadline = Instant::now() + arguments.effective_timeout();
        let socket = self.dialer.connect_tcp(arguments.host(), arguments.port, deadline).await?;
        let transport = Transport::Tcp(TcpMonitor::attach(&socket).map_err(|error| self.describe(error))?);
        if !arguments.uses_tls() {
            return Ok((Box::new(socket), transport));
        }

        match self.dialer.start_tls(Box::new(socket), arguments.host(), &[], deadline).await {
            Ok((stream, _)) => Ok((stream, transport)),
            Err(error) => {
                let ClassifiedError { kind, message } = error.into();
                Err(kind.error(format!("{message} (for a server without TLS, set insecure = true in tls)")))
            }
        }
    }

    async fn send_datagrams(&self, request: &Request) -> Attempt {
        let messages: Vec<&str> = request.rows.iter().filter_map(|row| row.message.as_deref()).collect();

        let mut sent = 0;
        let sending = timeout(self.arguments.effective_timeout(), self.write_datagrams(&messages, &mut sent));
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
    async fn write_datagrams(&self, messages: &[&str], sent: &mut usize) -> io::Result<()> {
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
fn count_complete(messages: &[&str], bytes: usize) -> usize {
    let ends = messages.iter().scan(0, |end, message| {
        *end += message.len();
        Some(*end)
    });
    ends.take_while(|end| *end <= bytes).count()
}
