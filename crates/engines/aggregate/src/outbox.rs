//! The frames of one rule for one partition. They are kept until their window is written, so that they can
//! be sent again if the partition's owner crashes.
//!
//! An owner without state discards the frames that its predecessor may have written. Those with increases are
//! *withheld*, and are repeated if the predecessor returns and reports that it has not.

use std::sync::Arc;

use crate::codec::Writer;
use crate::open_window::Payload;
use crate::rule::Rule;
use crate::siblings::Divisible;

/// The flag before each frame of a delivery.
pub(crate) const FRAME_FOLLOWS: bool = true;
/// The flag after the last frame of a delivery.
pub(crate) const END_OF_FRAMES: bool = false;

pub(crate) struct Frame {
    pub(crate) sequence: u64,
    payload: Payload,
    /// The window in which its increases count. It follows that of the payload if the frame is late.
    counts_in: i64,
}

/// A frame that an owner has discarded.
struct WithheldFrame {
    /// The hash of the name of the node that may have written it.
    predecessor: u64,
    /// The first window that the owner accepts.
    accepted_window: i64,
    /// See [`Frame::counts_in`].
    counts_in: i64,
    payload: Payload,
}

/// The last two states of a partition, of which the later one has started from nothing. Nodes are the hashes
/// of their names.
#[derive(Clone, Copy, Default)]
struct Succession {
    owner: Option<u64>,
    /// The owner discards the windows up to this one. Unknown for a rule whose frames are not withheld.
    floor: Option<i64>,
    /// The last owner of the previous state.
    predecessor: Option<u64>,
}

#[derive(Default)]
pub(crate) struct Outbox {
    /// In the order of their sequence numbers.
    frames: Vec<Frame>,
    /// The highest sequence number that the owner has merged, according to its last response.
    merged: u64,
    /// Whether the owner does not have the rule, so that sending frames is pointless.
    pub(crate) is_blocked: bool,
    succession: Succession,
    withheld: Vec<WithheldFrame>,
}

impl Outbox {
    pub(crate) fn push(&mut self, sequence: u64, payload: Payload) {
        self.frames.push(Frame { sequence, counts_in: payload.window, payload });
    }

    /// Keeps the frames that miss their window until the owner has written the earliest `open` one, to which
    /// it adds them.
    pub(crate) fn postpone_late_frames(&mut self, open: i64) {
        let Some(floor) = self.succession.floor else { return };

        let unmerged = self.frames.iter_mut().filter(|frame| frame.sequence > self.merged);
        for frame in unmerged.filter(|frame| frame.payload.window > floor) {
            frame.counts_in = frame.counts_in.max(open);
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.frames.is_empty()
    }

    pub(crate) fn bytes(&self) -> usize {
        let withheld = self.withheld.iter().map(|frame| &frame.payload);
        self.frames.iter().map(|frame| &frame.payload).chain(withheld).map(Payload::size).sum()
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

    /// Records the owner. The floor moves with the state of a partition, so another one shows a new state.
    pub(crate) fn follow_owner(&mut self, owner: u64, floor: Option<i64>) {
        let known = self.succession;
        let predecessor = if floor == known.floor { known.predecessor } else { known.owner };

        self.succession = Succession { owner: Some(owner), floor, predecessor };
    }

    /// Applies the owner's progress. A lower mark than before means that the owner has lost its state.
    pub(crate) fn acknowledge(&mut self, merged: u64, written: i64, interval: i64) {
        (self.merged, self.is_blocked) = (merged, false);

        let is_done = |frame: &mut Frame| frame.sequence <= merged && frame.counts_in <= written;
        for Frame { payload, counts_in, .. } in self.frames.extract_if(.., is_done) {
            if let Succession { floor: Some(floor), predecessor: Some(predecessor), .. } = self.succession
                && payload.window <= floor
            {
                let accepted_window = floor.saturating_add(interval);
                self.withheld.push(WithheldFrame { predecessor, accepted_window, counts_in, payload });
            }
        }
    }

    /// Sends the withheld frames again that a predecessor has not `written`. `sequence` is the last used one.
    pub(crate) fn repeat_unwritten(&mut self, predecessor: u64, written: i64, sequence: &mut u64) {
        for frame in self.withheld.extract_if(.., |frame| frame.predecessor == predecessor) {
            if frame.counts_in > written {
                *sequence += 1;
                let payload = Payload { window: frame.accepted_window, ..frame.payload };
                self.frames.push(Frame { sequence: *sequence, counts_in: payload.window, payload });
            }
        }
    }

    /// Removes the frames that the owner has merged, because it has written all of them early.
    pub(crate) fn remove_merged(&mut self) {
        self.frames.retain(|frame| frame.sequence > self.merged);
    }

    /// See [`Payload::unlist_members`].
    pub(crate) fn unlist_members(&mut self) {
        self.frames.iter_mut().for_each(|frame| frame.payload.unlist_members());
    }

    /// Removes the frames of windows before `cutoff`, and returns the number of their unmerged samples.
    pub(crate) fn expire(&mut self, cutoff: i64) -> u64 {
        self.withheld.retain(|frame| frame.payload.window >= cutoff);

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
        self.withheld.extend(sibling.withheld);
    }

    fn split_off(&mut self, _: &Arc<Rule>) -> Self {
        Self { frames: Vec::new(), withheld: Vec::new(), ..*self }
    }
}
