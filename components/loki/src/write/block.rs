//! Lines as pieces of push requests. Each is written and packed once: memory, disk and wire hold the same
//! bytes, for all endpoints. A request is some blocks end to end.

use std::sync::Arc;

use bytes::Bytes;
use delivery::Payload;
use model::Receipt;
use model::flow::{Owned, Signal};
use parking_lot::Mutex;

use super::codec::BlockCodec;

/// Counted for every block beside its bytes: the entries in queues and the headers of its allocations.
const OVERHEAD: usize = 256;

/// Some lines of one tenant: whole `streams` fields of Loki's push message, in a snappy fragment.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Content {
    /// Whose order has to be kept.
    pub way: u64,
    /// Who the lines belong to; empty if the endpoint decides.
    pub tenant: Box<str>,
    /// How many lines it has.
    pub entries: u32,
    /// How many streams.
    pub streams: u32,
    /// The time of the newest line, milliseconds since the epoch.
    pub newest: i64,
    /// When its first line was taken, likewise. The disk does not keep that: it is `newest` then.
    pub taken: i64,
    /// Bytes before packing.
    pub plain: u32,
    /// The fragment, without the length that stands before a whole text.
    pub packed: Bytes,
}

/// A block on its way to the endpoints. Each of them has a clone with its own part of the receipts.
#[derive(Clone)]
pub struct Sealed {
    pub(crate) content: Arc<Content>,
    pub(crate) receipts: Vec<Receipt>,
    /// See [`Payload::is_kept_by_sources`].
    pub(crate) is_kept: bool,
}

/// What endpoints take.
pub enum Blocks {}

impl Signal for Blocks {
    const RECEIVER: &'static str = "Blocks";
    const ITEMS: &'static str = "log entries";
    const FANOUT: [&'static str; 3] = [""; 3]; // they don't pass through any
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
    /// Clones share them: they are settled once.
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
