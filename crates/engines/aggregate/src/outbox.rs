//! The frames of one rule for one partition. They are kept until their window is written, so that they can
//! be sent again if the partition's owner crashes.

use std::sync::Arc;

use crate::codec::Writer;
use crate::open_window::Payload;
use crate::rule::Rule;
use crate::siblings::Divisible;

/// The flag before each frame of a delivery.
const FRAME_FOLLOWS: bool = true;
/// The flag after the last frame of a delivery.
pub(crate) const END_OF_FRAMES: bool = false;

pub(crate) struct Frame {
    pub(crate) sequence: u64,
    payload: Payload,
}

#[derive(Default)]
pub(crate) struct Outbox {
    /// In the order of their sequence numbers.
    frames: Vec<Frame>,
    /// The highest sequence number that the owner has merged, according to its last response.
    merged: u64,
    /// Whether the owner does not have the rule, so that sending frames is pointless.
    pub(crate) is_blocked: bool,
}

impl Outbox {
    pub(crate) fn push(&mut self, sequence: u64, payload: Payload) {
        self.frames.push(Frame { sequence, payload });
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.frames.is_empty()
    }

    pub(crate) fn bytes(&self) -> usize {
        self.frames.iter().map(|frame| frame.payload.size()).sum()
    }

    /// Whether there are frames that the owner can merge and has not merged.
    pub(crate) fn has_unmerged(&self) -> bool {
        !self.is_blocked && self.frames.last().is_some_and(|frame| frame.sequence > self.merged)
    }

    /// Returns the frames that the owner can merge and has not merged.
    pub(crate) fn unmerged(&self) -> impl Iterator<Item = &Frame> {
        self.frames.iter().filter(|frame| !self.is_blocked && frame.sequence > self.merged)
    }

    /// Encodes the partition, the owner's presumed mark and one of the frames.
    pub(crate) fn encode(&self, frame: &Frame, out: &mut Writer) {
        out.count(frame.payload.partition);
        out.varint(self.merged);

        out.flag(FRAME_FOLLOWS);
        out.varint(frame.sequence);
        out.time(frame.payload.window);
        out.bytes(&frame.payload.bytes);
        out.bytes(&frame.payload.annotations);
        out.bytes(&frame.payload.members);
        out.flag(END_OF_FRAMES);
    }

    /// Applies the owner's progress. A lower mark than before means that the owner has lost its state.
    pub(crate) fn acknowledge(&mut self, merged: u64, written: i64) {
        (self.merged, self.is_blocked) = (merged, false);
        self.frames.retain(|frame| frame.sequence > merged || frame.payload.window > written);
    }

    /// Removes the frames of windows before `cutoff`, and returns the number of their unmerged samples.
    pub(crate) fn expire(&mut self, cutoff: i64) -> u64 {
        let merged = self.merged;
        let expired = self.frames.extract_if(.., |frame| frame.payload.window < cutoff);
        expired.filter(|frame| frame.sequence > merged).map(|frame| frame.payload.samples).sum()
    }
}

/// The owner finds the rule of each group, so any sibling can send a frame.
impl Divisible for Outbox {
    fn absorb(&mut self, sibling: Self) {
        self.merged = self.merged.min(sibling.merged);
        self.frames.extend(sibling.frames);
        self.frames.sort_by_key(|frame| frame.sequence);
    }

    fn split_off(&mut self, _: &Arc<Rule>) -> Self {
        Self { frames: Vec::new(), ..*self }
    }
}
