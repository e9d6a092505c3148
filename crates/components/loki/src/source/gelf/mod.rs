//! `loki.source.gelf`: receives messages in Graylog Extended Log Format, as sent by Docker's `gelf` logging
//! driver.

mod message;

use std::collections::HashMap;
use std::io::Read;
use std::time::{Duration, Instant};

use component::{
    BuildError, ClassifiedError, Component, Context, Event, Fanout, NoExports, RelabelRules, RunError, Setup,
};
use flate2::read::{MultiGzDecoder, ZlibDecoder};
use model::flow::{Capacity, Downstream as _};
use model::logs::Logs;
use model::{LabelsBuilder, Receipt};
use prometheus::IntCounter;
use push_source::DatagramSocket;
use self_metrics::{AccountEntry, LossCause, items};
use stages::Warning;
use syntax::Block;

use self::message::Message;
use super::remote::{Batch, Line};
use crate::LogsReceiver;

/// The maximum number of chunks in a message, and the time in which all must arrive
/// (<https://go2docs.graylog.org/current/getting_in_log_data/gelf.html>).
const MAX_CHUNKS: usize = 128;
const CHUNK_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum number of incomplete messages.
const MAX_PARTIAL_MESSAGES: usize = 1000;
/// How often incomplete messages expire and health is updated.
const TICK: Duration = Duration::from_secs(1);
/// Bytes at which a batch is forwarded: each datagram can expand a thousandfold.
const BATCH_BYTES: usize = 1 << 20;
/// The maximum size of a decompressed message.
const MAX_MESSAGE_BYTES: u64 = 16 << 20;
const MAGIC: [u8; 2] = [0x1e, 0x0f];
/// Alloy's level names (`SeverityLevels` in `loki/source/gelf/internal/target`).
const LEVELS: [&str; 8] =
    ["emergency", "alert", "critical", "error", "warning", "notice", "informational", "debug"];

/// Receives Graylog Extended Log Format (GELF) messages over UDP.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// Host and port to listen on.
    #[syntax(default = "0.0.0.0:12201".to_owned())]
    pub listen_address: String,
    /// Whether to keep the sender's timestamp. Otherwise each line gets its time of arrival.
    pub use_incoming_timestamp: bool,
    /// Relabeling rules, such as the `rules` export of `loki.relabel`. They can use `__gelf_message_host`,
    /// `_level`, `_version` and `_facility`. Without rules, lines have no labels.
    pub relabel_rules: Option<RelabelRules>,
    /// Receivers to forward log lines to.
    #[syntax(required)]
    pub forward_to: Vec<LogsReceiver>,
}

/// The component's state.
pub struct Gelf {
    arguments: Arguments,
    outputs: Fanout<Logs>,
    socket: DatagramSocket,
    assembler: ChunkAssembler,
    entries: IntCounter,
    errors: Warning,
    dropped: Warning,
    /// The last arguments were rejected, and health shows why.
    is_rejected: bool,
}

impl Component for Gelf {
    const NAME: &'static str = "loki.source.gelf";
    type Arguments = Arguments;
    type Exports = NoExports;

    fn build(arguments: Arguments, setup: &Setup) -> Result<(Self, NoExports), BuildError> {
        let counter = |name, help| setup.metrics().counter(name, help).map_err(BuildError::new);
        let warning = |name, help, cause, message| {
            let counter =
                setup.metrics().loss_counter(name, help, AccountEntry::lost(items::MESSAGES, cause));
            counter.map_err(BuildError::new).map(|counter| Warning::new(counter, setup.id(), message))
        };
        let gelf = Self {
            outputs: Fanout::new(arguments.forward_to.clone(), setup).map_err(BuildError::new)?,
            socket: listen(&arguments.listen_address)?,
            arguments,
            is_rejected: false,
            assembler: ChunkAssembler::new(warning(
                "collector_source_gelf_dropped_chunks_total",
                "Chunks that were invalid, did not fit the buffer, or whose message stayed incomplete.",
                LossCause::Invalid,
                "dropped GELF chunks that were invalid or whose message could not be completed",
            )?),
            entries: counter(
                "loki_source_gelf_target_entries_total",
                "Total number of successful entries sent to the gelf target",
            )?,
            errors: warning(
                "loki_source_gelf_target_parsing_errors_total",
                "Total number of parsing errors while receiving gelf messages",
                LossCause::Invalid,
                "dropped a GELF message that is malformed or larger than 16 MiB; the debug log has the error",
            )?,
            dropped: warning(
                "collector_source_gelf_dropped_datagrams_total",
                "Datagrams dropped because of downstream backpressure.",
                LossCause::QueueFull,
                "dropped GELF datagrams because the pipeline is full",
            )?,
        };
        Ok((gelf, NoExports {}))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        let mut ticks = tokio::time::interval(TICK);
        loop {
            tokio::select! {
                biased;
                event = context.next() => match event {
                    Event::Update(arguments) => {
                        let result = self.update(arguments, context.setup());
                        self.is_rejected = result.is_err();
                        if let Err(error) = result {
                            context.health().reject_update(error);
                        }
                        self.report_health(context.setup());
                    }
                    Event::Debug(reply) => reply.send(&NoExports {}),
                    Event::Stop(_) => break,
                },
                _ = ticks.tick() => {
                    self.assembler.expire(Instant::now());
                    self.report_health(context.setup());
                }
                received = self.socket.next() => self.process(received.into_iter().map(|(_, datagram)| datagram)),
            }
        }
        self.outputs.flush_all(());
        Ok(())
    }
}

fn listen(address: &str) -> Result<DatagramSocket, ClassifiedError> {
    DatagramSocket::listen(address).map_err(|error| {
        let message = format!(
            "failed to listen on {address}: {error}; set listen_address to a free address of this machine"
        );
        net::classify(&error).error(message)
    })
}

impl Gelf {
    fn update(&mut self, arguments: Arguments, setup: &Setup) -> Result<(), ClassifiedError> {
        let outputs = Fanout::new(arguments.forward_to.clone(), setup);
        let outputs = outputs.map_err(|error| error.to_string())?;
        if arguments.listen_address != self.arguments.listen_address {
            self.socket = listen(&arguments.listen_address)?;
        }
        (self.outputs, self.arguments) = (outputs, arguments);
        Ok(())
    }

    fn report_health(&self, setup: &Setup) {
        if self.is_rejected {
            return;
        }
        if self.outputs.capacity(()) == Capacity::Available {
            // The bound address has the actual port if the configured one is 0.
            let bound = self.socket.address().map(|address| address.to_string());
            let address = bound.as_ref().unwrap_or(&self.arguments.listen_address);
            setup.health().healthy(format!("listening on {address}"));
        } else {
            setup.health().unhealthy("a downstream component is full: datagrams are dropped");
        }
    }

    fn process(&mut self, datagrams: impl Iterator<Item = Vec<u8>>) {
        if self.outputs.capacity(()) != Capacity::Available {
            self.dropped.add(datagrams.count() as u64);
            return;
        }
        let (mut batch, mut bytes) = (Batch::default(), 0);
        for message in datagrams {
            let Some(message) = self.assembler.add(message) else { continue };
            match self.add(&message, &mut batch) {
                Ok(added) => bytes += added,
                Err(error) => {
                    self.errors.add(1);
                    tracing::debug!(error, "failed to parse a GELF message");
                }
            }
            if bytes >= BATCH_BYTES {
                self.forward(&std::mem::take(&mut batch));
                bytes = 0;
            }
        }
        self.forward(&batch);
    }

    fn forward(&self, batch: &Batch) {
        batch.send(&self.outputs, &[], &Receipt::default());
        self.entries.inc_by(batch.lines.len() as u64);
    }

    /// Adds the line of a message, unless the rules drop it, and returns its size.
    fn add(&self, message: &[u8], batch: &mut Batch) -> Result<usize, String> {
        let text = decompress(message).map_err(|error| error.to_string())?;
        let mut working = push_source::WorkingMemory::new(text.len());
        let text = working.repair_json(&text).map_err(|error| error.to_string())?;
        let text = String::from_utf8_lossy(&text);
        let text = text.trim_matches(['\0', ' ', '\r', '\n']);
        let message = Message::parse(text).map_err(|error| error.to_string())?;
        let mut labels = LabelsBuilder::default();
        let level = message.level.and_then(|level| LEVELS.get(usize::try_from(level).ok()?)).copied();
        for (name, value) in [
            ("__gelf_message_level", level),
            ("__gelf_message_host", message.host.as_deref()),
            ("__gelf_message_version", message.version.as_deref()),
            ("__gelf_message_facility", message.facility.as_deref()),
        ] {
            labels.set(name, value.unwrap_or_default());
        }
        // A message may have none of these fields, so an empty set of labels does not drop it.
        if self.arguments.relabel_rules.as_ref().is_some_and(|rules| !rules.apply(&mut labels)) {
            return Ok(0);
        }
        labels.retain(|name, _| !name.starts_with("__"));
        let stream = batch.stream_index(labels.build());
        let sender_time =
            message.timestamp.filter(|time| self.arguments.use_incoming_timestamp && *time != 0.0);
        let now = crate::now() + batch.lines.len() as i64;
        let time = sender_time.map_or(now, |seconds| (seconds * 1e9) as i64);
        let size = message.line.len();
        batch.lines.push(Line { time, text: message.line, stream });
        Ok(size)
    }
}

/// Decompresses a message, which may be gzip, zlib or uncompressed.
fn decompress(message: &[u8]) -> std::io::Result<Vec<u8>> {
    let decoder: &mut dyn Read = match message {
        [0x1f, 0x8b, ..] => &mut MultiGzDecoder::new(message),
        [0x78, ..] => &mut ZlibDecoder::new(message),
        _ => return Ok(message.to_vec()),
    };
    let mut text = Vec::new();
    if decoder.take(MAX_MESSAGE_BYTES + 1).read_to_end(&mut text)? as u64 > MAX_MESSAGE_BYTES {
        return Err(std::io::Error::other("the decompressed message is larger than 16 MiB"));
    }
    Ok(text)
}

/// Reassembles chunked messages.
struct ChunkAssembler {
    messages: HashMap<[u8; 8], PartialMessage>,
    /// The size of all buffered chunks.
    bytes: usize,
    dropped: Warning,
}

/// The chunks of a message received so far, in order.
struct PartialMessage {
    started_at: Instant,
    chunks: Vec<Option<Vec<u8>>>,
}

impl ChunkAssembler {
    fn new(dropped: Warning) -> Self {
        Self { messages: HashMap::new(), bytes: 0, dropped }
    }

    /// Adds a datagram, and returns the message if it is now complete.
    fn add(&mut self, datagram: Vec<u8>) -> Option<Vec<u8>> {
        let Some(chunk) = datagram.strip_prefix(&MAGIC) else { return Some(datagram) };
        let Some(id) = self.insert(chunk) else {
            self.dropped.add(1);
            return None;
        };
        if self.messages.get(&id)?.chunks.iter().any(Option::is_none) {
            return None;
        }
        Some(self.remove(id).concat())
    }

    /// Buffers a chunk and returns the ID of its message; `None` if it is invalid or does not fit.
    fn insert(&mut self, chunk: &[u8]) -> Option<[u8; 8]> {
        let (&id, rest) = chunk.split_first_chunk::<8>()?;
        let (&[number, count], text) = rest.split_first_chunk::<2>()?;
        let (number, count) = (usize::from(number), usize::from(count));
        if count > MAX_CHUNKS || number >= count {
            return None;
        }
        if self.messages.get(&id).is_some_and(|existing| existing.chunks.len() != count) {
            self.discard(id);
        }
        let is_full = self.messages.len() >= MAX_PARTIAL_MESSAGES && !self.messages.contains_key(&id);
        if is_full || self.bytes + text.len() > max_partial_bytes() {
            return None;
        }
        let new_message = || PartialMessage { started_at: Instant::now(), chunks: vec![None; count] };
        let duplicate =
            self.messages.entry(id).or_insert_with(new_message).chunks[number].replace(text.to_vec());
        self.bytes = self.bytes + text.len() - duplicate.map_or(0, |duplicate| duplicate.len());
        Some(id)
    }

    fn remove(&mut self, id: [u8; 8]) -> Vec<Vec<u8>> {
        let message = self.messages.remove(&id);
        let chunks: Vec<Vec<u8>> = message.into_iter().flat_map(|message| message.chunks).flatten().collect();
        self.bytes -= chunks.iter().map(Vec::len).sum::<usize>();
        chunks
    }

    fn discard(&mut self, id: [u8; 8]) {
        let chunks = self.remove(id);
        self.dropped.add(chunks.len() as u64);
    }

    /// Drops the messages that were not completed in time.
    fn expire(&mut self, now: Instant) {
        let expired = self.messages.iter().filter(|(_, message)| message.started_at + CHUNK_TIMEOUT <= now);
        let expired: Vec<[u8; 8]> = expired.map(|(id, _)| *id).collect();
        expired.into_iter().for_each(|id| self.discard(id));
    }
}

/// Returns the maximum total size of the chunks of incomplete messages.
fn max_partial_bytes() -> usize {
    memory::budget().share(16).min(64 << 20)
}

/// Fuzzing entry point for GELF chunks and messages. The byte 0xff separates datagrams.
#[doc(hidden)]
pub fn fuzz(data: &[u8]) {
    let Ok(counter) = IntCounter::new("dropped", "Dropped chunks.") else { return };
    let mut assembler = ChunkAssembler::new(Warning::new(counter, "fuzz", "dropped GELF chunks"));
    for datagram in data.split(|byte| *byte == 0xff) {
        let Some(Ok(text)) = assembler.add(datagram.to_vec()).map(|message| decompress(&message)) else {
            continue;
        };
        if let Ok(message) = Message::parse(&String::from_utf8_lossy(&model::repair_json(&text))) {
            assert!(serde_json::from_str::<serde::de::IgnoredAny>(&message.line).is_ok(), "{}", message.line);
        }
    }
    assembler.expire(Instant::now() + CHUNK_TIMEOUT);
    assert_eq!(assembler.bytes, 0);
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::path::Path;

    use component::{HealthState, Services};
    use model::flow::{Consume, Visitor};
    use model::logs::Lines;
    use syntax::{Scope, ToValue as _};
    use testkit::CollectedLines;

    use super::*;

    fn partial() -> (ChunkAssembler, IntCounter) {
        let dropped = IntCounter::new("a", "a").unwrap();
        (ChunkAssembler::new(Warning::new(dropped.clone(), "x", "dropped")), dropped)
    }

    fn gelf(consumer: impl Consume<Logs> + 'static) -> (Gelf, Setup) {
        let receiver = LogsReceiver::new("to");
        receiver.fill(consumer);
        let scope = Scope::new().with("to", receiver.to_value());
        let arguments = syntax::decode_str("forward_to = [to]\nlisten_address = \"127.0.0.1:0\"", &scope);
        let setup = Setup::detached("loki.source.gelf.x", Path::new("/nowhere"), Services::default());
        (Gelf::build(arguments.unwrap(), &setup).unwrap().0, setup)
    }

    /// A compressed message with a text of `bytes` bytes.
    fn compressed(bytes: usize) -> Vec<u8> {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        write!(encoder, r#"{{"host":"h","short_message":"{}"}}"#, "x".repeat(bytes)).unwrap();
        encoder.finish().unwrap()
    }

    fn chunk(id: u8, number: u8, count: u8, text: &[u8]) -> Vec<u8> {
        [&MAGIC[..], &[id; 8], &[number, count], text].concat()
    }

    #[test]
    fn chunks_are_reassembled_in_any_order() {
        let (mut partial, dropped) = partial();
        assert_eq!(partial.add(b"{}".to_vec()), Some(b"{}".to_vec()));
        assert_eq!(partial.add(chunk(1, 1, 2, b"b")), None);
        assert_eq!(partial.add(chunk(2, 0, 1, b"c")), Some(b"c".to_vec()));
        assert_eq!(partial.add(chunk(1, 0, 2, b"a")), Some(b"ab".to_vec()));
        for invalid in [&MAGIC[..], &chunk(3, 2, 2, b"x"), &chunk(3, 0, 200, b"x"), &chunk(3, 0, 0, b"")] {
            assert_eq!(partial.add(invalid.to_vec()), None);
        }
        (0..=255).for_each(|id| assert_eq!(partial.add(chunk(id, 0, 2, b"x")), None));
        assert_eq!((partial.messages.len(), dropped.get()), (256, 4));
        partial.expire(Instant::now() + CHUNK_TIMEOUT);
        assert_eq!((partial.messages.len(), partial.bytes, dropped.get()), (0, 0, 260));
    }

    #[test]
    fn incomplete_messages_are_bounded_in_bytes() {
        let ((mut partial, dropped), text) = (partial(), vec![0; 1 << 20]);
        let count = max_partial_bytes() >> 20;
        (0..count as u8 + 6).for_each(|id| assert_eq!(partial.add(chunk(id, 0, 2, &text)), None));
        assert_eq!((partial.bytes, dropped.get()), (count << 20, 6));
    }

    #[tokio::test]
    async fn a_message_without_optional_fields_is_forwarded() {
        let lines = CollectedLines::default();
        gelf(lines.clone()).0.process([br#"{"short_message":"a"}"#.to_vec()].into_iter());
        assert_eq!(lines.len(), 1);
    }

    #[tokio::test]
    async fn backpressure_drops_datagrams_and_reports_unhealthy() {
        let lines = CollectedLines::default();
        let (mut gelf, setup) = gelf(lines.clone());
        lines.queue().set_capacity(Capacity::Full);
        gelf.process([compressed(1)].into_iter());
        gelf.report_health(&setup);
        assert!(setup.metrics().text().contains("collector_source_gelf_dropped_datagrams_total 1\n"));
        assert_eq!(setup.health().get().state, HealthState::Unhealthy);
    }

    #[tokio::test]
    async fn compressed_datagrams_do_not_accumulate_in_one_batch() {
        struct Sizes(std::sync::mpsc::Sender<usize>);

        impl Consume<Logs> for Sizes {
            fn consume(&self, lines: Lines<'_>) {
                self.0.send(lines.entries.len()).unwrap();
            }

            fn walk(&self, (): (), _: &mut dyn Visitor) {}
        }

        let (sender, sizes) = std::sync::mpsc::channel();
        gelf(Sizes(sender)).0.process(std::iter::repeat_n(compressed(BATCH_BYTES), 3));
        assert_eq!(sizes.try_iter().collect::<Vec<_>>(), [1, 1, 1]);
    }
}
