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
use delivery::{BuiltRequest, ClassifiedError, Endpoint, Outcome, Payload as _, Protocol, Response};
use net::{BoxedStream, Dialer};
use otlp::{Kind, LogRecord};
use prometheus::IntCounter;
use sink::EndpointError;
use stream_sender::{BrokenBatch, Receipt, Remainder, Stall, StreamSender, TcpMonitor, Transport};
use tokio::net::UdpSocket;
use tokio::time::{Instant, timeout};

use super::{Arguments, Format, Network, format};
use crate::exporter::QueuedTelemetry;
use crate::exporter::metrics::Metrics;
use crate::exporter::queue::MAX_REQUEST_BYTES;

/// The maximum payload of a UDP datagram over IPv4.
const MAX_DATAGRAM_BYTES: usize = 65_507;
/// While the endpoint stops, a request reports its progress to the queue after this time. It leaves most of
/// [`delivery::FINAL_RESPONSE_TIMEOUT`] for the last batch, and makes rebuilding the rest of a request rare.
pub(super) const STOP_CHECKPOINT_INTERVAL: Duration = Duration::from_millis(500);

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
    pub(super) streams: StreamSender,
    pub(super) endpoint: Arc<Endpoint<QueuedTelemetry>>,
    pub(super) metrics: Metrics,
    pub(super) counters: SyslogCounters,
    /// The queue capacity in bytes.
    pub(super) capacity: u64,
}

/// A request that was not sent completely.
struct SendFailure {
    error: ClassifiedError,
    /// The number of messages at its start that must not be sent again.
    arrived: usize,
}

impl From<ClassifiedError> for SendFailure {
    fn from(error: ClassifiedError) -> Self {
        Self { error, arrived: 0 }
    }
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
        let result = match self.arguments.network {
            Network::Udp => self.send_datagrams(messages).await,
            Network::Tcp | Network::Unix => self.send_stream(messages).await,
        };

        let Err(SendFailure { error, arrived }) = result else {
            self.metrics.sent.inc_by(messages.len() as u64);
            return Response::new(Outcome::Accepted, 200, String::new());
        };

        self.metrics.sent.inc_by(arrived as u64);
        let outcome = if arrived == 0 { Outcome::Failed } else { Outcome::Interrupted(arrived) };
        Response { outcome, ..Response::transport_error(error) }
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

    /// Returns the error of a server that does not read. No request fails for that, because its batch waits.
    pub fn stall(&self) -> Option<EndpointError> {
        let (cause, probe) = match self.streams.stall()? {
            Stall::Blocked => ("has stopped reading", ProbeEffect::Fails),
            Stall::Unconfirmed => {
                ("does not seem to read: it has not closed the connection of a batch", ProbeEffect::Passes)
            }
        };

        let address = self.arguments.address();
        let message = format!("{address} {cause}; check whether the server is frozen or overloaded");
        Some(EndpointError { error: message.into(), probe })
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

    /// Sends a request in as many connections as it needs.
    async fn send_stream(&self, messages: &[String]) -> Result<(), SendFailure> {
        if messages.is_empty() {
            return Ok(self.probe_stream().await?);
        }

        let started = Instant::now();
        let mut arrived = 0;

        while arrived < messages.len() {
            // A stop cancels a slow request, and the next start would repeat its finished batches. The queue
            // removes those if the request ends early, and sends the rest at once if there is still time.
            if arrived > 0 && started.elapsed() >= STOP_CHECKPOINT_INTERVAL && !self.endpoint.is_open() {
                return Err(SendFailure { error: "the exporter is stopping".into(), arrived });
            }

            match self.send_batch(&messages[arrived..]).await {
                Ok(count) => arrived += count,
                Err(error) => return Err(SendFailure { error, arrived }),
            }
        }
        Ok(())
    }

    /// Sends the first messages over one connection, and returns their number.
    async fn send_batch(&self, messages: &[String]) -> Result<usize, ClassifiedError> {
        let (stream, transport) = self.connect().await?;
        let count = count_complete(messages, self.streams.max_batch_bytes(&transport)).max(1);
        let batch = &messages[..count];
        let remainder = if count < messages.len() { Remainder::Waiting } else { Remainder::None };

        let mut result = self.streams.send(stream, transport, batch.concat().as_bytes(), remainder).await;

        let is_reset_at_end = result.as_ref().is_err_and(|broken| broken.is_reset_at_end);
        if is_reset_at_end && self.probe_stream().await.is_ok() && self.streams.resets_connections() {
            result = Ok(Receipt::Unconfirmed);
        }

        match result {
            Ok(Receipt::Confirmed) => Ok(count),
            Ok(Receipt::Unconfirmed) => {
                self.counters.unconfirmed.inc_by(count as u64);
                Ok(count)
            }
            Err(BrokenBatch { error, sent_bytes, .. }) => {
                self.counters.repeated.inc_by(count_complete(batch, sent_bytes) as u64);
                Err(self.describe(error))
            }
        }
    }

    /// Opens a connection and ends it without a message.
    async fn probe_stream(&self) -> Result<(), ClassifiedError> {
        let (stream, transport) = self.connect().await?;
        self.streams.probe(stream, transport).await.map_err(|error| self.describe(error))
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

    async fn send_datagrams(&self, messages: &[String]) -> Result<(), SendFailure> {
        let mut sent = 0;
        let sending = timeout(self.arguments.effective_timeout(), self.write_datagrams(messages, &mut sent));
        let result = sending.await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));

        // A rejection of an earlier datagram shows that the server is down, but not since when.
        let is_rejected = result.as_ref().is_err_and(|error| error.kind() != io::ErrorKind::TimedOut);
        let arrived = if is_rejected { 0 } else { sent };

        let truncated = messages[..arrived].iter().filter(|message| message.len() > MAX_DATAGRAM_BYTES);
        self.counters.truncated.inc_by(truncated.count() as u64);
        self.counters.repeated.inc_by((sent - arrived) as u64);

        result.map_err(|error| SendFailure { error: self.describe(error), arrived })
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
