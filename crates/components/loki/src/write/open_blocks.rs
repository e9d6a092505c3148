//! Open blocks, into which lines are encoded as they arrive. The component owns them, so replacing an
//! endpoint loses nothing.

use std::borrow::Cow;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use bytes::Bytes;
use delivery::is_valid_tenant;
use hashbrown::{HashMap, HashSet};
use model::flow::Consume as _;
use model::logs::{Entry, Lines, Pairs, TENANT};
use model::{Labels, Receipt};
use parking_lot::Mutex;
use prost::encoding::{encode_varint, encoded_len_varint};
use sink::Outputs;
use sink::TenantRouting;

use super::block::{BlockContent, Blocks, SealedBlock};
use super::fragment::{Fragment, MAX_BUFFER, MIN_COMPRESSED_BYTES};

/// The number of shards, which allows as many concurrent requests. A stream's labels determine its shard, and
/// the lines of a shard stay in order.
pub(super) const SHARDS: usize = 8;
/// A block is compressed at this size, because Snappy finds no matches that are further apart.
const MAX_BLOCK_BYTES: usize = 64 << 10;
/// A block ends after the line that fills it. Blocks of the size of a request would all have to be cut.
const MIN_BLOCKS_PER_REQUEST: usize = 4;
/// The interval at which blocks are sealed. Until then, a crash loses their lines.
pub(super) const MAX_OPEN_TIME: Duration = Duration::from_millis(500);
/// Blocks with an explicit tenant stay open longer: a request holds one tenant, and there may be many.
const TENANT_MIN_OPEN_TIME: Duration = Duration::from_millis(750);
/// The size of a stream's length field: a padded varint that is filled in later.
const LENGTH_BYTES: usize = 5;

const NANOS: i64 = 1_000_000_000;
const TAG_1: u8 = 1 << 3 | 2;
const TAG_2: u8 = 2 << 3 | 2;
const TAG_3: u8 = 3 << 3 | 2;
const TAG_1_NUMBER: u8 = 1 << 3;
const TAG_2_NUMBER: u8 = 2 << 3;

/// How the labels and the tenant of a stream are determined.
#[derive(Default)]
pub(super) struct StreamSettings {
    /// Labels to add to streams that lack them.
    pub external_labels: Labels,
    pub tenant: Option<TenantRouting>,
}

/// The open blocks of a component.
pub(super) struct OpenBlocks {
    shards: [Mutex<Shard>; SHARDS],
    settings: ArcSwap<StreamSettings>,
    /// The maximum number of streams in a block.
    max_streams: AtomicUsize,
    /// The maximum size of a block, which its last line may exceed.
    max_bytes: AtomicUsize,
    outputs: Arc<Outputs<Blocks>>,
}

/// A shard, with one open block per tenant.
#[derive(Default)]
struct Shard {
    open: HashMap<String, OpenBlock>,
    /// The buffer of the last sealed block, for reuse.
    spare: Vec<u8>,
}

/// An open block: `streams` fields of Loki's `PushRequest` (`pkg/push/push.proto`), of which the last has no
/// length yet.
struct OpenBlock {
    bytes: Vec<u8>,
    /// The labels of the last stream.
    labels: String,
    /// The offset of the last stream's length field.
    length_offset: usize,
    entries: u32,
    /// Hashes of all label sets.
    streams: HashSet<u64>,
    newest: i64,
    opened_at: Instant,
    receipts: Vec<Receipt>,
    /// Whether the sources of all lines retain them.
    is_replayable: bool,
}

/// A stream of a batch.
struct Stream {
    labels: String,
    hash: u64,
    tenant: Box<str>,
    shard: usize,
}

impl Stream {
    fn new(labels: &Labels, StreamSettings { external_labels, tenant: routing }: &StreamSettings) -> Self {
        // For duplicate names, the last value wins.
        let merged: Labels;
        let labels = if external_labels.is_empty() {
            labels
        } else {
            merged = external_labels.iter().chain(labels.iter()).collect();
            &merged
        };
        let tenant = match routing {
            Some(routing) => labels.get(&routing.label).filter(|tenant| is_valid_tenant(tenant)),
            None => labels.get(TENANT),
        };
        let dropped = routing.as_ref().filter(|routing| routing.drop_label && tenant.is_some());
        let is_sent = |name: &str| dropped.is_none_or(|routing| routing.label != name);

        let text = crate::labels::text(labels.iter().filter(|(name, _)| is_sent(name)));
        let mut hasher = DefaultHasher::new();
        text.hash(&mut hasher);
        let hash = hasher.finish();
        Self { labels: text, hash, tenant: tenant.unwrap_or_default().into(), shard: hash as usize % SHARDS }
    }
}

impl OpenBlocks {
    pub fn new(outputs: Arc<Outputs<Blocks>>) -> Self {
        Self {
            shards: Default::default(),
            settings: ArcSwap::default(),
            max_streams: AtomicUsize::new(usize::MAX),
            max_bytes: AtomicUsize::new(MAX_BLOCK_BYTES),
            outputs,
        }
    }

    /// Applies new arguments. `batch_size` is the smallest of all endpoints.
    pub fn reconfigure(&self, settings: StreamSettings, max_streams: usize, batch_size: usize) {
        self.settings.store(Arc::new(settings));
        self.max_streams.store(max_streams, Ordering::Relaxed);
        self.max_bytes.store((batch_size / MIN_BLOCKS_PER_REQUEST).min(MAX_BLOCK_BYTES), Ordering::Relaxed);
    }

    /// Returns the consumers of sealed blocks.
    pub fn outputs(&self) -> &Outputs<Blocks> {
        &self.outputs
    }

    /// Seals and forwards the blocks that have been open for long enough.
    pub fn flush_due(&self) {
        self.flush_where(|tenant, open| {
            tenant.is_empty() || open.opened_at.elapsed() >= TENANT_MIN_OPEN_TIME
        });
    }

    /// Seals and forwards all blocks.
    pub fn flush_all(&self) {
        self.flush_where(|_, _| true);
    }

    /// Forwards the blocks in the order of their tenants, because requests are built from adjacent blocks.
    fn flush_where(&self, is_due: impl Fn(&str, &OpenBlock) -> bool) {
        let mut due: Vec<(String, usize)> = Vec::new();
        for (shard_index, shard) in self.shards.iter().enumerate() {
            let shard = shard.lock();
            let tenants = shard.open.iter().filter(|(tenant, open)| is_due(tenant, open));
            due.extend(tenants.map(|(tenant, _)| (tenant.clone(), shard_index)));
        }
        due.sort_unstable();
        for (tenant, shard_index) in &due {
            self.seal(&mut self.shards[*shard_index].lock(), *shard_index, tenant);
        }
    }

    /// Seals and forwards a block. The shard's lock is held, so that its blocks stay in order.
    fn seal(&self, shard: &mut Shard, shard_index: usize, tenant: &str) {
        if let Some((tenant, open)) = shard.open.remove_entry(tenant) {
            self.outputs.consume(shard.seal_block(shard_index, tenant, open));
        }
    }

    /// Appends the lines of a stream.
    fn append(&self, stream: &Stream, entries: &[&Entry<'_>], lines: &Lines<'_>) {
        let max_streams = self.max_streams.load(Ordering::Relaxed);
        let max_bytes = self.max_bytes.load(Ordering::Relaxed);
        let mut shard = self.shards[stream.shard].lock();
        if shard.block(&stream.tenant).streams_with(stream) > max_streams {
            self.seal(&mut shard, stream.shard, &stream.tenant);
        }
        let mut rest = entries;
        while !rest.is_empty() {
            let open = shard.block(&stream.tenant);
            let appended = open.append(stream, rest, lines, max_bytes);
            rest = &rest[appended..];
            if open.bytes.len() >= max_bytes {
                self.seal(&mut shard, stream.shard, &stream.tenant);
            }
        }
    }

    /// Appends a batch of lines.
    pub fn append_batch(&self, lines: Lines<'_>) {
        let settings = self.settings.load();
        let streams: Vec<Stream> =
            lines.streams.iter().map(|labels| Stream::new(labels, &settings)).collect();
        let mut entries: Vec<&Entry<'_>> = lines.entries.iter().collect();
        if !entries.is_sorted_by_key(|entry| entry.stream) {
            entries.sort_by_key(|entry| entry.stream); // stable, so each stream stays in order
        }
        for group in entries.chunk_by(|a, b| a.stream == b.stream) {
            if let Some(stream) = streams.get(group[0].stream as usize) {
                self.append(stream, group, &lines);
            }
        }

        // A sender waits for the write, and the queue joins the blocks into requests.
        if lines.receipt.is_awaited() {
            for stream in &streams {
                self.seal(&mut self.shards[stream.shard].lock(), stream.shard, &stream.tenant);
            }
        }
    }
}

impl Shard {
    /// The open block of a tenant.
    fn block(&mut self, tenant: &str) -> &mut OpenBlock {
        let Self { open, spare } = self;
        open.entry_ref(tenant).or_insert_with(|| OpenBlock::new(std::mem::take(spare)))
    }

    fn seal_block(&mut self, shard_index: usize, tenant: String, mut open: OpenBlock) -> SealedBlock {
        open.close_stream();
        // An awaited block is written to disk at once, which would compress it a second time.
        let fragment =
            if open.bytes.len() >= MIN_COMPRESSED_BYTES || open.receipts.iter().any(Receipt::is_awaited) {
                Fragment::compress(&open.bytes)
            } else {
                Fragment::Plain(Bytes::copy_from_slice(&open.bytes))
            };
        let content = BlockContent {
            shard: shard_index as u64,
            tenant: tenant.into(),
            entries: open.entries,
            streams: open.streams.len() as u32,
            newest: open.newest / 1_000_000,
            received_at: stages::now() / 1_000_000 - open.opened_at.elapsed().as_millis() as i64,
            uncompressed_len: open.bytes.len() as u32,
            fragment,
        };
        open.bytes.clear();
        if open.bytes.capacity() <= MAX_BUFFER {
            self.spare = open.bytes;
        }
        SealedBlock { content: Arc::new(content), receipts: open.receipts, is_replayable: open.is_replayable }
    }
}

impl OpenBlock {
    fn new(bytes: Vec<u8>) -> Self {
        Self {
            bytes,
            labels: String::new(),
            length_offset: 0,
            entries: 0,
            streams: HashSet::new(),
            newest: i64::MIN,
            opened_at: Instant::now(),
            receipts: Vec::new(),
            is_replayable: true,
        }
    }

    /// Returns the number of streams that the block would have with `stream` added.
    fn streams_with(&self, stream: &Stream) -> usize {
        self.streams.len() + usize::from(!self.streams.contains(&stream.hash))
    }

    /// Appends lines until the block is full, and returns how many it appended.
    fn append(
        &mut self,
        stream: &Stream,
        entries: &[&Entry<'_>],
        lines: &Lines<'_>,
        max_bytes: usize,
    ) -> usize {
        if self.streams.is_empty() || self.labels != stream.labels {
            self.open_stream(&stream.labels);
            self.streams.insert(stream.hash);
        }
        let mut appended = 0;
        for entry in entries {
            put_entry(&mut self.bytes, entry, lines.metadata_of(entry));
            self.newest = self.newest.max(entry.time);
            appended += 1;
            if self.bytes.len() >= max_bytes {
                break;
            }
        }
        self.entries += appended as u32;
        self.is_replayable &= lines.receipt.is_replayable();
        if lines.receipt.is_tracked() {
            self.receipts.push(lines.receipt.clone());
        }
        appended
    }

    fn open_stream(&mut self, labels: &str) {
        self.close_stream();
        self.bytes.push(TAG_1);
        self.length_offset = self.bytes.len();
        self.bytes.extend_from_slice(&[0; LENGTH_BYTES]);
        put_text(&mut self.bytes, TAG_1, labels);
        self.labels.clear();
        self.labels.push_str(labels);
    }

    /// Writes the length of the last stream.
    fn close_stream(&mut self) {
        if self.streams.is_empty() {
            return;
        }
        let from = self.length_offset + LENGTH_BYTES;
        let len = self.bytes.len() - from;
        for (at, byte) in self.bytes[self.length_offset..from].iter_mut().enumerate() {
            let continuation = if at + 1 < LENGTH_BYTES { 0x80 } else { 0 };
            *byte = (len >> (7 * at)) as u8 & 0x7f | continuation;
        }
    }
}

/// An `EntryAdapter`: timestamp, line, structured metadata.
fn put_entry(out: &mut Vec<u8>, entry: &Entry<'_>, metadata: Pairs<'_>) {
    let (seconds, nanos) = (entry.time.div_euclid(NANOS) as u64, entry.time.rem_euclid(NANOS) as u64);
    let time_len = 2 + encoded_len_varint(seconds) + encoded_len_varint(nanos);
    let pair_len = |(name, value): &(&str, &str)| text_len(&metadata_name(name)) + text_len(value);
    let mut length = 2 + time_len + text_len(entry.line);
    for field in metadata {
        length += 1 + encoded_len_varint(pair_len(field) as u64) + pair_len(field);
    }
    let mut head = EntryPrefix { bytes: [0; 55], length: 0 };
    head.put(TAG_2, length as u64);
    head.put(TAG_1, time_len as u64);
    head.put(TAG_1_NUMBER, seconds);
    head.put(TAG_2_NUMBER, nanos);
    head.put(TAG_2, entry.line.len() as u64);
    out.extend_from_slice(&head.bytes[..head.length]);
    out.extend_from_slice(entry.line.as_bytes());
    for field in metadata {
        out.push(TAG_3);
        encode_varint(pair_len(field) as u64, out);
        put_text(out, TAG_1, &metadata_name(field.0));
        put_text(out, TAG_2, field.1);
    }
}

/// Loki fails a whole request with 500 if a structured metadata name has no ASCII letter or digit
/// (`LabelNamer.Build` in Prometheus' `otlptranslator`). Such a name gets the prefix that Loki itself gives
/// to names that start with a digit.
fn metadata_name(name: &str) -> Cow<'_, str> {
    if name.bytes().any(|byte| byte.is_ascii_alphanumeric()) {
        name.into()
    } else {
        format!("key_{name}").into()
    }
}

/// The encoded prefix of a line: five tags, each with a varint of at most 10 bytes. Pushing them to the block
/// byte by byte would cost more than compression.
struct EntryPrefix {
    bytes: [u8; 55],
    length: usize,
}

impl EntryPrefix {
    fn put(&mut self, tag: u8, mut number: u64) {
        let mut at = self.length + 1;
        self.bytes[self.length] = tag;
        while number >= 0x80 {
            self.bytes[at] = number as u8 | 0x80;
            number >>= 7;
            at += 1;
        }
        self.bytes[at] = number as u8;
        self.length = at + 1;
    }
}

fn put_text(out: &mut Vec<u8>, tag: u8, text: &str) {
    out.push(tag);
    encode_varint(text.len() as u64, out);
    out.extend_from_slice(text.as_bytes());
}

/// Returns the encoded size of a string field, including tag and length.
fn text_len(text: &str) -> usize {
    1 + encoded_len_varint(text.len() as u64) + text.len()
}
