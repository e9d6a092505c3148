//! Blocks: fragments of push requests. Each is encoded and compressed once, and the same bytes are used in
//! memory, on disk and on the wire for all endpoints. A request is a concatenation of blocks.

use std::sync::Arc;

use bytes::Bytes;
use delivery::Payload;
use model::Receipt;
use model::flow::{Owned, Signal};
use parking_lot::Mutex;

use super::codec::BlockCodec;

/// The memory charged per block for queue entries and allocation headers.
const OVERHEAD: usize = 256;

/// Lines of one tenant: complete `streams` fields of Loki's push message, as a Snappy fragment.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Content {
    /// The shard. Blocks of one shard must stay in order.
    pub way: u64,
    /// The tenant, or empty for the endpoint's default.
    pub tenant: Box<str>,
    /// The number of lines.
    pub entries: u32,
    /// The number of streams.
    pub streams: u32,
    /// The time of the newest line, milliseconds since the epoch.
    pub newest: i64,
    /// When the first line was received, in the same unit. Not persisted: a block read from disk uses
    /// `newest`.
    pub taken: i64,
    /// The uncompressed size.
    pub plain: u32,
    /// The compressed bytes, without Snappy's length prefix.
    pub packed: Bytes,
}

/// A finished block. Each endpoint gets a clone with its own share of the receipts.
#[derive(Clone)]
pub struct Sealed {
    pub(crate) content: Arc<Content>,
    pub(crate) receipts: Vec<Receipt>,
    /// See [`Payload::is_kept_by_sources`].
    pub(crate) is_kept: bool,
}

/// The signal that endpoints consume.
pub enum Blocks {}

impl Signal for Blocks {
    const RECEIVER: &'static str = "Blocks";
    const ITEMS: &'static str = "log entries";
    const FANOUT: [&'static str; 3] = [""; 3]; // blocks never pass through a fanout
    type Data<'a> = Sealed;
    type Kind = ();

    fn kind(_: &Sealed) {}

    fn count(block: &Sealed) -> usize {
        block.content.entries as usize
    }

    fn settle(block: Sealed) {
        block.receipts.into_iter().for_each(Receipt::settle);
    }
}

impl Owned for Blocks {
    const KINDS: &'static [()] = &[()];
    type Kept = Sealed;
}

/// A block that waits in an endpoint's queue.
#[derive(Clone)]
pub struct Block {
    pub(crate) content: Arc<Content>,
    /// Shared between clones, so that they are acknowledged once.
    receipts: Arc<Mutex<Vec<Receipt>>>,
    is_kept: bool,
}

impl From<Sealed> for Block {
    fn from(Sealed { content, receipts, is_kept }: Sealed) -> Self {
        Self { content, receipts: Arc::new(Mutex::new(receipts)), is_kept }
    }
}

impl From<Content> for Block {
    fn from(content: Content) -> Self {
        Self { content: Arc::new(content), receipts: Arc::default(), is_kept: false }
    }
}

impl Payload for Block {
    const ROWS: &'static str = "log entries";
    const SETTLES: bool = true;
    const ROW: usize = 200;
    type Tally = usize;
    type Codec = BlockCodec;

    fn source(&self) -> u64 {
        self.content.way
    }

    fn partition(&self) -> &str {
        &self.content.tenant
    }

    fn tenant(&self) -> Option<&str> {
        Some(self.partition()).filter(|tenant| !tenant.is_empty())
    }

    fn rows(&self) -> usize {
        self.content.entries as usize
    }

    fn weight(&self) -> usize {
        self.content.plain as usize
    }

    fn time(&self) -> i64 {
        self.content.newest
    }

    fn bytes(&self) -> usize {
        OVERHEAD + self.content.packed.len()
    }

    fn tally(&self) -> usize {
        self.rows()
    }

    fn is_kept_by_sources(&self) -> bool {
        self.is_kept
    }

    fn settle(&self) {
        std::mem::take(&mut *self.receipts.lock()).into_iter().for_each(Receipt::settle);
    }
}
