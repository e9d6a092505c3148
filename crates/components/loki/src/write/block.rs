//! Blocks: fragments of push requests. Each is encoded and compressed once, and the same bytes are used in
//! memory, on disk and on the wire for all endpoints. A request is a concatenation of blocks. Only small
//! blocks are compressed later; see [`Fragment`].

use std::sync::Arc;

use delivery::Payload;
use model::Receipt;
use model::SharedReceipts;
use model::flow::{Items, Owned, Signal};

use super::codec::BlockCodec;
use super::fragment::Fragment;

/// The memory charged per block for queue entries and allocation headers.
const OVERHEAD: usize = 256;

/// Lines of one tenant.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct BlockContent {
    /// The shard. Blocks of one shard must stay in order.
    pub shard: u64,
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
    pub received_at: i64,
    /// The uncompressed size.
    pub uncompressed_len: u32,
    /// The encoded lines.
    pub fragment: Fragment,
}

/// A finished block. Each endpoint gets a clone with its own share of the receipts.
#[derive(Clone)]
pub struct SealedBlock {
    pub(crate) content: Arc<BlockContent>,
    pub(crate) receipts: Vec<Receipt>,
    /// See [`Payload::is_retained_by_sources`].
    pub(crate) is_replayable: bool,
}

/// The signal that endpoints consume.
pub enum Blocks {}

impl Signal for Blocks {
    const RECEIVER: &'static str = "Blocks";
    const ITEMS: Items = Items::LogEntries;
    const FANOUT_METRICS: [&'static str; 3] = [""; 3]; // blocks never pass through a fanout
    type Data<'a> = SealedBlock;
    type Kind = ();

    fn kind(_: &SealedBlock) {}

    fn count(block: &SealedBlock) -> usize {
        block.content.entries as usize
    }

    fn receipts<'a, 'b: 'a>(block: &'a SealedBlock) -> impl Iterator<Item = &'a Receipt> {
        block.receipts.iter()
    }

    fn take_receipt(block: &mut SealedBlock) -> Receipt {
        Receipt::combine(std::mem::take(&mut block.receipts))
    }
}

impl Owned for Blocks {
    const KINDS: &'static [()] = &[()];
    type OwnedData = SealedBlock;
}

/// A block that waits in an endpoint's queue.
#[derive(Clone)]
pub struct Block {
    pub(crate) content: Arc<BlockContent>,
    receipts: SharedReceipts,
    is_replayable: bool,
}

impl From<SealedBlock> for Block {
    fn from(SealedBlock { content, receipts, is_replayable }: SealedBlock) -> Self {
        Self { content, receipts: SharedReceipts::new(receipts), is_replayable }
    }
}

impl From<BlockContent> for Block {
    fn from(content: BlockContent) -> Self {
        Self { content: Arc::new(content), receipts: SharedReceipts::NONE, is_replayable: false }
    }
}

impl Payload for Block {
    const ROW_NAME: &'static str = "log entries";
    const ROW_WEIGHT: usize = 200;
    type Counts = usize;
    type Codec = BlockCodec;

    fn source(&self) -> u64 {
        self.content.shard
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
        self.content.uncompressed_len as usize
    }

    fn time(&self) -> i64 {
        self.content.newest
    }

    fn bytes(&self) -> usize {
        OVERHEAD + self.content.fragment.size()
    }

    fn counts(&self) -> usize {
        self.rows()
    }

    fn is_retained_by_sources(&self) -> bool {
        self.is_replayable
    }

    fn receipts(&self) -> &SharedReceipts {
        &self.receipts
    }
}
