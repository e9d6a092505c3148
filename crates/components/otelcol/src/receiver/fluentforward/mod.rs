//! `otelcol.receiver.fluentforward`: receives logs through the Forward protocol of Fluentd and Fluent Bit.

mod event;
mod msgpack;

use std::sync::Arc;
use std::time::Duration;

use component::{BuildError, Setup};
use futures_util::FutureExt as _;
use model::Receipt;
use net::BoxedStream;
use otlp::Telemetry;
use prometheus::IntCounter;
use push_source::WorkingMemory;
use syntax::{Block, Stability};
use tokio::io::AsyncWriteExt as _;
use tokio::net::UdpSocket;
use tokio::time::timeout;

use super::invalid_input::InvalidReason;
use super::socket::{Connection, Listeners, Pipeline, ReadBuffer, Records, SocketReceiver, check_address};
use crate::output::DebugMetrics;
use crate::{Consumer, Output};
use event::{Event, Invalid, MAX_EVENT_BYTES};
use msgpack::Scanner;
use push_source::{AckPolicy, RequestKey, Retries};

/// How long a chunk may take to be stored or delivered, and its acknowledgment to be written.
const ACK_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a client may pause within an event.
const READ_TIMEOUT: Duration = Duration::from_secs(60);
/// Events without a chunk ID are forwarded together, up to about this size.
const BATCH_BYTES: usize = 256 << 10;
/// The kernel's receive buffer for UDP heartbeats.
const HEARTBEAT_BUFFER_BYTES: usize = 64 << 10;
/// A MessagePack nil, which Fluentd sends as a heartbeat over TCP.
const HEARTBEAT: &[u8] = &[0xc0];

/// Receives logs from Fluentd, Fluent Bit and Docker's `fluentd` logging driver through the Forward protocol.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Address to listen on: `HOST:PORT`, or `unix://PATH` for a Unix socket.
    #[syntax(required)]
    pub endpoint: String,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
    /// The components that receive the log records.
    #[syntax(block, required)]
    pub output: LogsOutput,
}

/// The components that receive the log records.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct LogsOutput {
    /// The `input` exports of the components that receive logs.
    pub logs: Vec<Consumer>,
}

impl Arguments {
    fn socket_path(&self) -> Option<&str> {
        if self.endpoint.starts_with('/') {
            Some(&self.endpoint)
        } else {
            self.endpoint.strip_prefix("unix://")
        }
    }

    fn validate(&self) -> Result<(), String> {
        if self.socket_path().is_some() { Ok(()) } else { check_address("endpoint", &self.endpoint) }
    }
}

/// The `otelcol.receiver.fluentforward` component.
pub struct FluentForward {
    pipeline: Arc<Pipeline>,
    retries: Retries,
    opened: IntCounter,
    closed: IntCounter,
    events: IntCounter,
    failures: IntCounter,
    records: IntCounter,
}

impl SocketReceiver for FluentForward {
    const NAME: &'static str = "otelcol.receiver.fluentforward";
    const STABILITY: Stability = Stability::Experimental;
    // The OpenTelemetry Collector uses this value although the protocol is not HTTP.
    const TRANSPORT: &'static str = "http";
    type Arguments = Arguments;

    fn take_output(arguments: &mut Arguments) -> Output {
        Output { logs: std::mem::take(&mut arguments.output.logs), ..Output::default() }
    }

    fn listen(
        arguments: &Arguments,
        pipeline: &Arc<Pipeline>,
        setup: &Setup,
        listeners: &mut Listeners,
    ) -> Result<(), BuildError> {
        let counter = |name: &str, help: &str| {
            setup.metrics().counter(&format!("otelcol_fluent_{name}_total"), help).map_err(BuildError::new)
        };
        let receiver = Arc::new(Self {
            pipeline: pipeline.clone(),
            retries: Retries::default(),
            opened: counter("opened_connections", "Number of accepted connections.")?,
            closed: counter("closed_connections", "Number of closed connections.")?,
            events: counter("events_parsed", "Number of Forward protocol events that were parsed.")?,
            failures: counter("parse_failures", "Number of Forward protocol events that failed to parse.")?,
            records: counter("records_generated", "Number of log records generated from events.")?,
        });
        let serve = move |connection: Connection| receiver.clone().serve(connection).boxed();
        if let Some(path) = arguments.socket_path() {
            return listeners.unix(path, serve);
        }
        let address = listeners.tcp(&arguments.endpoint, None, serve)?;
        let socket = net::server::bind_udp(&arguments.endpoint, HEARTBEAT_BUFFER_BYTES);
        let socket = socket.and_then(UdpSocket::from_std);
        let socket = socket.map_err(|error| Listeners::bind_error(&arguments.endpoint, &error))?;
        listeners.spawn(format!("{address} (UDP heartbeats)"), echo_heartbeats(socket));
        Ok(())
    }
}

async fn echo_heartbeats(socket: UdpSocket) {
    let mut byte = [0];
    loop {
        if let Ok((1, peer)) = socket.recv_from(&mut byte).await {
            let _ = socket.send_to(&byte, peer).await; // The client repeats its heartbeat.
        }
    }
}

impl FluentForward {
    async fn serve(self: Arc<Self>, mut connection: Connection) {
        self.opened.inc();
        if let Err(invalid) = self.read(&mut connection).await {
            self.failures.inc();
            self.pipeline.report_invalid(invalid.reason, 1, &invalid.message);
        }
        self.closed.inc();
    }

    /// Reads events until the connection closes or a chunk cannot be acknowledged.
    async fn read(&self, connection: &mut Connection) -> Result<(), Invalid> {
        let mut buffer = ReadBuffer::new(&self.pipeline);
        let mut scanner = Scanner::default();

        loop {
            let is_open = if buffer.bytes.is_empty() {
                buffer.fill(connection).await
            } else {
                timeout(READ_TIMEOUT, buffer.fill(connection)).await.unwrap_or(false)
            };
            connection.wait_for_capacity(&self.pipeline).await;

            let Some(consumed) = self.process(&buffer.bytes, &mut scanner, connection).await? else {
                return Ok(()); // The client sends the chunk again on a new connection.
            };

            if !buffer.consume(consumed, 0, &self.pipeline) {
                let message = "incomplete events have reached their memory limit; send smaller chunks";
                return Err(Invalid::new(InvalidReason::Memory, message));
            }
            if buffer.bytes.len() > MAX_EVENT_BYTES {
                let message = "an event exceeds 64 MiB; send smaller chunks";
                return Err(Invalid::new(InvalidReason::TooLarge, message));
            }

            match (is_open, buffer.bytes.is_empty()) {
                (true, _) => {}
                (false, true) => return Ok(()),
                (false, false) => return Err("the connection ended within an event".into()),
            }
        }
    }

    /// Forwards the complete events in `input`, and returns their length. Returns `None` if a chunk cannot be
    /// acknowledged.
    async fn process(
        &self,
        input: &[u8],
        scanner: &mut Scanner,
        connection: &mut Connection,
    ) -> Result<Option<usize>, Invalid> {
        let mut consumed = 0;
        let mut batch = Records::default();

        while let Some(length) = scanner.scan(&input[consumed..]) {
            let bytes = &input[consumed..consumed + length];
            consumed += length;
            if bytes == HEARTBEAT {
                continue;
            }

            let mut memory = WorkingMemory::new(length);
            let event = match event::decode(bytes, &mut memory) {
                Ok(event) => event,
                Err(error) => {
                    self.pipeline.forward(batch, Receipt::default());
                    return Err(error);
                }
            };
            self.count(&event);

            if event.chunk.is_empty() && batch.bytes.len() + event.records.bytes.len() < BATCH_BYTES {
                batch.bytes.extend_from_slice(&event.records.bytes);
                batch.count += event.records.count;
                continue;
            }

            self.pipeline.forward(std::mem::take(&mut batch), Receipt::default());
            connection.wait_for_capacity(&self.pipeline).await;
            if event.chunk.is_empty() {
                self.pipeline.forward(event.records, Receipt::default());
            } else if !self.deliver(RequestKey::new((), bytes), event.records).await
                || !acknowledge(&mut connection.stream, &event.chunk).await
            {
                return Ok(None);
            }
        }

        self.pipeline.forward(batch, Receipt::default());
        Ok(Some(consumed))
    }

    fn count(&self, event: &Event<'_>) {
        self.events.inc();
        self.records.inc_by(event.records.count as u64);
        self.failures.inc_by(u64::from(!event.skipped.is_empty()));

        for skipped in &event.skipped {
            self.pipeline.report_invalid(skipped.cause.reason, skipped.count, &skipped.cause.message);
        }
    }

    /// Forwards a chunk, and returns whether it may be acknowledged.
    async fn deliver(&self, key: RequestKey, records: Records) -> bool {
        let policy = AckPolicy { has_full_queue: self.pipeline.has_full_queue(), reports_rejections: true };

        let mut is_forwarded = true;
        let request = self
            .retries
            .forward(key, policy, |receipt| is_forwarded = self.pipeline.forward(records, receipt.clone()));
        request.wait(ACK_TIMEOUT).await.is_ok() && is_forwarded
    }
}

/// Writes `{"ack": chunk}`, and returns whether that succeeded.
async fn acknowledge(stream: &mut BoxedStream, chunk: &str) -> bool {
    let mut response = b"\x81\xa3ack".to_vec();
    let is_encoded = rmp::encode::write_str(&mut response, chunk).is_ok();
    is_encoded && matches!(timeout(ACK_TIMEOUT, stream.write_all(&response)).await, Ok(Ok(())))
}

/// Fuzzing entry point. Returns the telemetry of the events in a stream.
#[doc(hidden)]
pub fn fuzz(mut data: &[u8]) -> Vec<Telemetry> {
    let mut converted = Vec::new();
    while let Some(bytes) = msgpack::value(&mut data) {
        if let Ok(event) = event::decode(bytes, &mut WorkingMemory::new(0)) {
            converted.push(event.records.into_telemetry(Receipt::default()));
        }
    }
    converted
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt as _;

    use super::*;
    use crate::receiver::socket::testing::{invalid_count, start, wait_for};

    const EVENT: &[u8] = b"\x94\xa1t\x01\x81\xa7message\xa1b\x81\xa5chunk\xa2id";

    #[test]
    fn scanner_resumes_at_any_byte() {
        let mut scanner = Scanner::default();
        assert!((0..EVENT.len()).all(|length| scanner.scan(&EVENT[..length]).is_none()));
        assert_eq!(scanner.scan(EVENT), Some(EVENT.len()));
        assert_eq!(scanner.scan(HEARTBEAT), Some(1));
    }

    #[tokio::test]
    async fn chunks_are_acknowledged_and_malformed_input_closes_the_connection() {
        let (component, collected) = start::<FluentForward>("endpoint = \"127.0.0.1:0\"");
        let addresses = component.addresses();
        let mut stream = tokio::net::TcpStream::connect(addresses.split(',').next().unwrap()).await.unwrap();
        let input: [&[u8]; 4] = [b"\x93\xa1t\x01\x81\xa3log\xa1a", HEARTBEAT, EVENT, b"\x01"];
        stream.write_all(&input.concat()).await.unwrap();
        let mut response = Vec::new();
        stream.read_to_end(&mut response).await.unwrap();
        assert_eq!(response, b"\x81\xa3ack\xa2id");
        let expected = [r#"1000000000 a {"fluent.tag":"t"}"#, r#"1000000000 b {"fluent.tag":"t"}"#];
        assert_eq!(wait_for(&collected, 2).await, expected);
    }

    #[tokio::test]
    async fn bad_entries_and_events_cost_only_themselves() {
        let (component, collected) = start::<FluentForward>("endpoint = \"127.0.0.1:0\"");
        let addresses = component.addresses();
        let mut stream = tokio::net::TcpStream::connect(addresses.split(',').next().unwrap()).await.unwrap();
        let input: [&[u8]; 8] = [
            b"\x93\xa1t\xc4\x03bad\x81\xaacompressed\xa4gzip",
            b"\x93\xa1t\x95",
            b"\x92\x01\x81\xa3log\xa1a",
            b"\x92\xc3\x81\xa3log\xa4time",
            b"\x92\x01\x82\xa3log\xa3key\xa1k\x81\x01\x02",
            b"\xa5entry",
            b"\x92\x01\x81\xa3log\xa1b",
            b"\x81\xa5chunk\xa2id",
        ];

        stream.write_all(&input.concat()).await.unwrap();
        stream.shutdown().await.unwrap();

        let mut response = Vec::new();
        stream.read_to_end(&mut response).await.unwrap();
        assert_eq!(response, b"\x81\xa3ack\xa2id");
        let expected = [r#"1000000000 a {"fluent.tag":"t"}"#, r#"1000000000 b {"fluent.tag":"t"}"#];
        assert_eq!(wait_for(&collected, 2).await, expected);
        assert_eq!(invalid_count(&component, InvalidReason::Malformed), 4);
    }
}
