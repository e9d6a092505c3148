//! `loki.source.gelf`: takes messages in Graylog's format, as Docker's log driver `gelf` and others send
//! them.

use std::collections::HashMap;
use std::io::Read;
use std::time::{Duration, Instant};

use component::{BuildError, Component, Context, Event, Fanout, NoExports, RelabelRules, RunError, Setup};
use endpoints::Datagrams;
use flate2::read::{MultiGzDecoder, ZlibDecoder};
use model::flow::{Downstream as _, Room};
use model::logs::Logs;
use model::{LabelsBuilder, Receipt};
use prometheus::IntCounter;
use serde::Deserialize;
use syntax::Block;

use super::remote::{Batch, Line};
use crate::LogsReceiver;
use crate::labels::ruled;

/// A message may come in so many chunks, all of them within this time
/// (<https://go2docs.graylog.org/current/getting_in_log_data/gelf.html>).
const CHUNKS: usize = 128;
const WITHIN: Duration = Duration::from_secs(5);
/// Messages that may be there in part.
const PARTIAL: usize = 1000;
/// Bytes of a message when it is unpacked.
const LARGEST: u64 = 16 << 20;
const MAGIC: [u8; 2] = [0x1e, 0x0f];
/// As Alloy calls levels (`SeverityLevels` in `loki/source/gelf/internal/target`).
const LEVELS: [&str; 8] =
    ["emergency", "alert", "critical", "error", "warning", "notice", "informational", "debug"];

/// Takes messages in Graylog's format by UDP.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// Host and port to listen on.
    #[syntax(default = "0.0.0.0:12201".to_owned())]
    pub listen_address: String,
    /// Whether lines keep the time that they were sent with; else they get that of their arrival.
    pub use_incoming_timestamp: bool,
    /// Relabelling rules, such as the export `rules` of `loki.relabel`. They see `__gelf_message_host`,
    /// `_level`, `_version` and `_facility`. Without rules, lines have no labels.
    pub relabel_rules: Option<RelabelRules>,
    /// Where the lines go.
    #[syntax(required)]
    pub forward_to: Vec<LogsReceiver>,
}

/// The component.
pub struct Gelf {
    arguments: Arguments,
    outputs: Fanout<Logs>,
    socket: Datagrams,
    partial: Partial,
    entries: IntCounter,
    errors: IntCounter,
    dropped: IntCounter,
}

/// What labels and time are made of.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Message {
    version: Option<String>,
    host: Option<String>,
    facility: Option<String>,
    level: Option<f64>,
    timestamp: Option<f64>,
}

impl Component for Gelf {
    const NAME: &'static str = "loki.source.gelf";
    type Arguments = Arguments;
    type Exports = NoExports;

    fn build(arguments: Arguments, setup: &Setup) -> Result<(Self, NoExports), BuildError> {
        let counter = |name, help| setup.metrics().counter(name, help).map_err(BuildError::new);
        let gelf = Self {
            outputs: Fanout::new(arguments.forward_to.clone(), setup).map_err(BuildError::new)?,
            socket: listen(&arguments.listen_address).map_err(BuildError::new)?,
            arguments,
            partial: Partial::default(),
            entries: counter(
                "loki_source_gelf_target_entries_total",
                "Total number of successful entries sent to the gelf target",
            )?,
            errors: counter(
                "loki_source_gelf_target_parsing_errors_total",
                "Total number of parsing errors while receiving gelf messages",
            )?,
            dropped: counter(
                "collector_source_gelf_dropped_datagrams_total",
                "Datagrams that were dropped as there was no room further down.",
            )?,
        };
        Ok((gelf, NoExports {}))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        context.setup().health().healthy(format!("listening on {}", self.arguments.listen_address));
        loop {
            tokio::select! {
                biased;
                event = context.next() => match event {
                    Event::Update(arguments) => match self.update(arguments, context.setup()) {
                        Ok(()) => context.setup().health().healthy(format!("listening on {}", self.arguments.listen_address)),
                        Err(error) => context.setup().health().refused(error),
                    },
                    Event::Debug(reply) => reply.send(&NoExports {}),
                    Event::Stop(_) => break,
                },
                come = self.socket.next() => self.take(come.into_iter().map(|(_, datagram)| datagram)),
            }
        }
        self.outputs.each((), |queue| queue.flush());
        Ok(())
    }
}

fn listen(address: &str) -> Result<Datagrams, String> {
    Datagrams::listen(address).map_err(|error| {
        format!(
            "can't listen on {address}: {error}; set listen_address to an address of this machine that is free"
        )
    })
}

impl Gelf {
    fn update(&mut self, arguments: Arguments, setup: &Setup) -> Result<(), String> {
        let outputs = Fanout::new(arguments.forward_to.clone(), setup);
        let outputs = outputs.map_err(|error| error.to_string())?;
        if arguments.listen_address != self.arguments.listen_address {
            self.socket = listen(&arguments.listen_address)?;
        }
        (self.outputs, self.arguments) = (outputs, arguments);
        Ok(())
    }

    fn take(&mut self, datagrams: impl Iterator<Item = Vec<u8>>) {
        if self.outputs.room(()) != Room::Free {
            self.dropped.inc_by(datagrams.count() as u64);
            return;
        }
        let mut batch = Batch::default();
        for message in datagrams {
            let Some(message) = self.partial.add(message) else { continue };
            if let Err(error) = self.add(&message, &mut batch) {
                self.errors.inc();
                tracing::debug!(error, "a message of Graylog's format can't be read");
            }
        }
        batch.send(&self.outputs, &[], &Receipt::default());
        self.entries.inc_by(batch.lines.len() as u64);
    }

    fn add(&self, message: &[u8], batch: &mut Batch) -> Result<(), String> {
        let text = unpacked(message).map_err(|error| error.to_string())?;
        let text = String::from_utf8_lossy(&text);
        let text = text.trim_matches(['\0', ' ', '\r', '\n']);
        let message: Message = serde_json::from_str(text).map_err(|error| error.to_string())?;
        let mut labels = LabelsBuilder::default();
        let level = message.level.and_then(|level| LEVELS.get(level as usize)).copied();
        for (name, value) in [
            ("__gelf_message_level", level),
            ("__gelf_message_host", message.host.as_deref()),
            ("__gelf_message_version", message.version.as_deref()),
            ("__gelf_message_facility", message.facility.as_deref()),
        ] {
            labels.set(name, value.unwrap_or_default());
        }
        let Some(labels) = ruled(labels, self.arguments.relabel_rules.as_ref()) else { return Ok(()) };
        let stream = batch.stream(labels.build());
        let sent = message.timestamp.filter(|time| self.arguments.use_incoming_timestamp && *time > 0.0);
        let now = crate::now() + batch.lines.len() as i64;
        let time = sent.map_or(now, |seconds| (seconds * 1e9) as i64);
        batch.lines.push(Line { time, text: text.to_owned(), stream });
        Ok(())
    }
}

/// Senders pack messages by gzip, by zlib or not at all.
fn unpacked(message: &[u8]) -> std::io::Result<Vec<u8>> {
    let packed: &mut dyn Read = match message {
        [0x1f, 0x8b, ..] => &mut MultiGzDecoder::new(message),
        [0x78, ..] => &mut ZlibDecoder::new(message),
        _ => return Ok(message.to_vec()),
    };
    let mut text = Vec::new();
    packed.take(LARGEST).read_to_end(&mut text)?;
    Ok(text)
}

/// Messages that have come in part.
#[derive(Default)]
struct Partial(HashMap<[u8; 8], (Instant, Chunks)>);

/// The chunks of a message in their order, as far as they have come.
type Chunks = Vec<Option<Vec<u8>>>;

impl Partial {
    /// Takes a datagram; a message, if it is complete with it.
    fn add(&mut self, datagram: Vec<u8>) -> Option<Vec<u8>> {
        let Some(chunk) = datagram.strip_prefix(&MAGIC) else { return Some(datagram) };
        let (id, rest) = chunk.split_first_chunk::<8>()?;
        let (&[number, count], text) = rest.split_first_chunk::<2>()?;
        let (number, count) = (usize::from(number), usize::from(count));
        if count > CHUNKS || number >= count {
            return None;
        }
        if self.0.len() >= PARTIAL {
            self.0.retain(|_, (since, _)| since.elapsed() < WITHIN);
        }
        if self.0.len() >= PARTIAL && !self.0.contains_key(id) {
            return None;
        }
        let (since, chunks) = self.0.entry(*id).or_insert_with(|| (Instant::now(), vec![None; count]));
        if since.elapsed() >= WITHIN || chunks.len() != count {
            (*since, *chunks) = (Instant::now(), vec![None; count]);
        }
        chunks[number] = Some(text.to_vec());
        if chunks.iter().any(Option::is_none) {
            return None;
        }
        let (_, chunks) = self.0.remove(id)?;
        Some(chunks.into_iter().flatten().flatten().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chunk(id: u8, number: u8, count: u8, text: &[u8]) -> Vec<u8> {
        [&MAGIC[..], &[id; 8], &[number, count], text].concat()
    }

    #[test]
    fn chunks_become_messages_in_whatever_order_they_come() {
        let mut partial = Partial::default();
        assert_eq!(partial.add(b"{}".to_vec()), Some(b"{}".to_vec()));
        assert_eq!(partial.add(chunk(1, 1, 2, b"b")), None);
        assert_eq!(partial.add(chunk(2, 0, 1, b"c")), Some(b"c".to_vec()));
        assert_eq!(partial.add(chunk(1, 0, 2, b"a")), Some(b"ab".to_vec()));
        for wrong in [&MAGIC[..], &chunk(3, 2, 2, b"x"), &chunk(3, 0, 200, b"x"), &chunk(3, 0, 0, b"")] {
            assert_eq!(partial.add(wrong.to_vec()), None);
        }
        (0..=255).for_each(|id| assert_eq!(partial.add(chunk(id, 0, 2, b"x")), None));
        assert!(partial.0.len() <= PARTIAL);
    }
}
