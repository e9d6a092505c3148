//! The part of a request that precedes its records. See docs/development/formats.md.

use byte_reader::ByteReader as _;
use component::SharingGroup;

use super::Clustering;
use super::message::{MessageError, write_prefixed};

/// The first byte of a request.
const VERSION: u8 = 2;

const IS_EXPLICIT: u8 = 1;
const HAS_GROUP: u8 = 2;
const IS_PROBE: u8 = 4;
const IS_LATE: u8 = 8;
const IS_LEAVING: u8 = 16;

/// Determines with which nodes a component shares a ring.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Terms {
    /// Whether the `clustering` block enables forwarding.
    pub is_explicit: bool,
    pub group: Option<SharingGroup>,
}

impl Terms {
    /// Returns `None` if the node works alone.
    pub fn new(block: Option<&Clustering>, group: Option<SharingGroup>) -> Option<Self> {
        let is_enabled = block.map_or(group.is_some(), |block| block.enabled);
        is_enabled.then_some(Self { is_explicit: block.is_some(), group })
    }

    /// Returns whether two nodes share a ring. They continue to do so while a rollout removes the block.
    pub fn admits(self, other: Self) -> bool {
        (self.is_explicit && other.is_explicit) || (self.group.is_some() && self.group == other.group)
    }
}

/// Identifies a message, so that the receiver processes it once although it is sent again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct MessageId {
    /// The time at which the sender's component started.
    pub run: u64,
    /// Increases with each new message of a run.
    pub number: u64,
}

impl MessageId {
    /// Returns whether the sender has sent this message before `last`, or as `last`.
    pub fn is_covered_by(self, last: Self) -> bool {
        self.run == last.run && self.number <= last.number
    }
}

/// What the sender of a request reports about itself and its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header<'a> {
    pub sender: &'a str,
    pub terms: Terms,
    pub id: MessageId,
    /// The hash of the sender's ring.
    pub ring: u64,
    /// When the oldest record was queued, or else the request was sent, in milliseconds of the sender's run.
    pub queued_ms: u64,
    /// Whether the receiver is outside the sender's ring.
    pub is_probe: bool,
    /// Whether newer input may have overtaken some of the records.
    pub is_late: bool,
    /// Whether the sender is outside its own ring.
    pub is_leaving: bool,
}

impl<'a> Header<'a> {
    /// Returns whether a request starts with a version that this release cannot read.
    pub fn has_other_version(request: &[u8]) -> bool {
        request.first().is_some_and(|version| *version != VERSION)
    }

    pub fn encode(&self) -> Vec<u8> {
        let Self { sender, terms, id, ring, queued_ms, is_probe, is_late, is_leaving } = *self;

        let flags = [
            (IS_EXPLICIT, terms.is_explicit),
            (HAS_GROUP, terms.group.is_some()),
            (IS_PROBE, is_probe),
            (IS_LATE, is_late),
            (IS_LEAVING, is_leaving),
        ];
        let mut out = vec![VERSION, flags.into_iter().map(|(flag, is_set)| flag * u8::from(is_set)).sum()];

        let numbers = [terms.group.map_or(0, |group| group.0), id.run, id.number, ring, queued_ms];
        out.extend(numbers.into_iter().flat_map(u64::to_le_bytes));
        write_prefixed(sender.as_bytes(), &mut out);
        out
    }

    /// Removes the header from the front of a request.
    pub fn read(body: &mut &'a [u8]) -> Result<Self, MessageError> {
        let [VERSION, flags] = body.take_array()? else {
            return Err(MessageError::Malformed("unknown version"));
        };
        let has = |flag: u8| flags & flag != 0;
        let group = SharingGroup(body.take_u64_le()?);

        Ok(Self {
            terms: Terms { is_explicit: has(IS_EXPLICIT), group: has(HAS_GROUP).then_some(group) },
            id: MessageId { run: body.take_u64_le()?, number: body.take_u64_le()? },
            ring: body.take_u64_le()?,
            queued_ms: body.take_u64_le()?,
            sender: body.take_str()?,
            is_probe: has(IS_PROBE),
            is_late: has(IS_LATE),
            is_leaving: has(IS_LEAVING),
        })
    }
}
