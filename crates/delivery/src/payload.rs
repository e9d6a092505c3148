//! What waits in a queue, and how it is written to disk: the two traits that a signal gives.

use std::ops::{AddAssign, SubAssign};

use model::Rejection;

/// Waits in a queue: a batch of samples, a block of lines. A clone shares the content.
pub trait Payload: Clone + Send + Sync + 'static {
    /// What its rows are called in messages: `samples`.
    const ROWS: &'static str;
    /// Whether [`Payload::settle`] does anything.
    const SETTLES: bool = false;
    /// What a row counts towards a full request on average, in the unit of [`Payload::weight`].
    const ROW: usize = 1;
    /// What metrics count.
    type Tally: Copy + Default + AddAssign + SubAssign + Send + Sync;

    /// How it is written to disk.
    type Codec: Codec<Payload = Self>;

    /// Whose it is: payloads of one source keep their order, those of others may overtake them.
    fn source(&self) -> u64;

    /// Whether the source can move between the nodes of a cluster. Only the payloads of such sources are
    /// sorted by [`Payload::time`] when they come from several nodes.
    fn can_move(source: u64) -> bool {
        let _ = source;
        true
    }

    /// Payloads with different keys never share a request, and the failures of one key do not delay the
    /// others. The key may contain secrets. It is empty for data without a tenant of its own.
    fn partition(&self) -> &str {
        ""
    }

    /// Payloads of different groups never share a request. Unlike partitions, groups share their lane and its
    /// backoff. The group must follow from the content, because it is not stored on disk.
    fn group(&self) -> u64 {
        0
    }

    /// The tenant that the payload names, for messages. It never contains secrets.
    fn tenant(&self) -> Option<&str> {
        None
    }

    /// How much the receiver depends on the order of the source's rows.
    fn order(&self) -> Order {
        Order::Preferred
    }

    /// How many samples or lines it has.
    fn rows(&self) -> usize;

    /// What it counts towards a full request. Other than its rows only where payloads are sent whole.
    fn weight(&self) -> usize {
        self.rows()
    }

    /// Its time, milliseconds since the epoch.
    fn time(&self) -> i64;

    /// What it counts against limits of memory.
    fn bytes(&self) -> usize;

    /// What it holds.
    fn tally(&self) -> Self::Tally;

    /// Whether its sources keep all of it until it is settled, and go on meanwhile: then it need not hurry to
    /// the disk.
    fn is_kept_by_sources(&self) -> bool {
        false
    }

    /// It is safe: delivered, on disk, or dropped for good and counted. One that goes without this is lost.
    fn settle(&self) {}

    /// Whether its senders wait for the receiver's response, so that a copy on disk does not settle it.
    fn awaits_response(&self) -> bool {
        false
    }

    /// Some of its rows were dropped. Senders that are still waiting receive the cause.
    fn reject(&self, rejection: &Rejection) {
        let _ = rejection;
    }
}

/// What a receiver requires of the order of a source's rows. Rows are sent in order in any case; this only
/// limits the probes that follow repeated failures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// The receiver accepts rows in any order.
    Preferred,
    /// The receiver may reject a row that arrives after a later one.
    ByRow,
    /// The same between payloads, but the rows of one payload are independent, like the series of a scrape.
    ByPayload,
}

/// The records of one file, which is read without any other.
pub trait Codec: Default + Send + 'static {
    /// What is written.
    type Payload: Payload;

    /// Reads the file that this one writes. It may share what is still in memory.
    fn reader(&self) -> Self {
        Self::default()
    }

    /// Appends a record of the payload, and before it others that it needs and the file does not have.
    fn write(&mut self, record: u64, payload: &Self::Payload, out: &mut Records);

    /// Reads the content of a record: what it says of its payload, or none if it only serves later ones.
    ///
    /// # Errors
    /// It is malformed although its checksum is right.
    fn read(&mut self, content: &[u8]) -> Result<Option<Head>, Malformed>;

    /// Makes the payload of a record that [`Codec::read`] has seen.
    ///
    /// # Errors
    /// It is malformed, or something that it needs was damaged.
    fn unpack(&self, content: &[u8]) -> Result<Self::Payload, Malformed>;
}

/// What a record says of its payload without unpacking it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Head {
    /// The record's number, unique in a queue.
    pub record: u64,
    /// As [`Payload::source`].
    pub source: u64,
    /// As [`Payload::time`].
    pub time: i64,
    /// As [`Payload::rows`].
    pub rows: u32,
}

/// A record can't be read although its checksum is right: it was written by something else, or wrongly.
#[derive(Debug, thiserror::Error)]
#[error("the content of a record is malformed")]
pub struct Malformed;

/// Records that are about to be written.
#[derive(Default)]
pub struct Records(pub(crate) Vec<u8>);

impl Records {
    /// Appends a record whose content is what `put` appends.
    pub fn put(&mut self, put: impl FnOnce(&mut Vec<u8>)) {
        crate::spool::put_record(&mut self.0, put);
    }
}
