//! Merges each received frame once, into the partitions of the rules that have its groups.
//!
//! The sender may divide an output between [siblings](crate::siblings) differently than this node. Any of
//! them therefore accepts a frame, and all record it in their marks.

use std::cell::Cell;

use super::Aggregator;
use crate::admission::GroupLimiter;
use crate::codec::{Reader, Writer};
use crate::member::SharedLists;
use crate::outbox::{END_OF_FRAMES, FRAME_FOLLOWS};
use crate::partition::{Entry, Merge, Partition, ReceivedFrame};
use crate::rule::Rule;

/// The frames of one rule and partition in a request.
pub(super) struct Delivery<'a> {
    pub(super) rule: u64,
    pub(super) partition: usize,
    pub(super) presumed_mark: u64,
    pub(super) frames: Vec<ReceivedFrame<'a>>,
}

impl<'a> Delivery<'a> {
    /// Encodes a delivery for a reserved rule hash, whose only frame has `entries` and nothing else.
    pub(super) fn encode_attachment(rule: u64, entries: &[u8], out: &mut Writer) {
        out.fixed(rule);
        out.count(0); // the partition
        out.varint(0); // the mark

        out.flag(FRAME_FOLLOWS);
        out.varint(0); // the sequence number
        out.time(0);
        [entries, &[], &[]].into_iter().for_each(|field| out.bytes(field));
        out.flag(END_OF_FRAMES);
    }

    pub(super) fn decode(input: &mut Reader<'a>, lists: &mut SharedLists) -> Option<Self> {
        let mut delivery = Self {
            rule: input.fixed()?,
            partition: input.partition()?,
            presumed_mark: input.varint()?,
            frames: Vec::new(),
        };
        while input.flag()? {
            delivery.frames.push(ReceivedFrame {
                sequence: input.varint()?,
                window: input.time()?,
                entries: input.bytes()?,
                annotations: input.bytes()?,
                members: lists.share(input.bytes()?),
            });
        }
        Some(delivery)
    }
}

impl Aggregator {
    /// Returns `None` if a frame is malformed.
    pub(super) fn merge_delivery(
        &mut self,
        sender: u64,
        delivery: &Delivery<'_>,
        free_bytes: &Cell<usize>,
        now: i64,
    ) -> Option<()> {
        let index = delivery.partition;
        let siblings = self.siblings_of(delivery.rule);

        // If earlier frames were lost with a previous owner, the response makes the sender repeat them.
        let marks =
            siblings.iter().filter_map(|position| Some(self.partition(*position, index)?.mark(sender)));
        let Some(mut mark) = marks.max().filter(|mark| *mark >= delivery.presumed_mark) else {
            return Some(());
        };

        for frame in &delivery.frames {
            if frame.sequence > mark {
                let assigned = self.assign(frame.decode_entries()?, &siblings, index);
                for (position, entries) in siblings.iter().zip(assigned) {
                    self.merge_entries(*position, index, frame, entries, free_bytes, now);
                }
                mark = frame.sequence;
            }

            for position in &siblings {
                self.states[*position].partitions.get_mut(&index)?.set_mark(sender, mark, now);
            }
        }
        Some(())
    }

    fn partition(&self, position: usize, index: usize) -> Option<&Partition> {
        self.states[position].partitions.get(&index)
    }

    /// Returns the position of the rule with this hash, followed by those of its siblings.
    fn siblings_of(&self, hash: u64) -> Vec<usize> {
        let rules = &self.rules.rules;
        let Some(addressed) = rules.iter().position(|rule| rule.id.hash == hash) else { return Vec::new() };

        let others = (0..rules.len())
            .filter(|other| *other != addressed && rules[*other].shares_windows(&rules[addressed]));
        [addressed].into_iter().chain(others).collect()
    }

    /// Returns the entries of each sibling. A group stays with the rule that has it, so it has one writer.
    fn assign<'a>(&self, entries: Vec<Entry<'a>>, siblings: &[usize], index: usize) -> Vec<Vec<Entry<'a>>> {
        if siblings.len() == 1 {
            return vec![entries];
        }

        let mut assigned: Vec<Vec<Entry<'a>>> = siblings.iter().map(|_| Vec::new()).collect();
        for entry in entries {
            let holder = siblings.iter().position(|position| {
                self.partition(*position, index)
                    .is_some_and(|partition| partition.output.contains(entry.hash))
            });
            let sibling = holder.or_else(|| {
                siblings.iter().position(|position| self.states[*position].rule.may_produce(entry.labels))
            });

            assigned[sibling.unwrap_or(0)].push(entry);
        }
        assigned
    }

    fn merge_entries(
        &mut self,
        position: usize,
        index: usize,
        frame: &ReceivedFrame<'_>,
        entries: Vec<Entry<'_>>,
        free_bytes: &Cell<usize>,
        now: i64,
    ) {
        // A frame without entries lists rejected groups, which any sibling may have.
        if entries.is_empty() && !frame.entries.is_empty() {
            return;
        }

        let reunion = self.reunion();
        let scrape_interval = self.scrape_interval();

        let (before, rest) = self.states.split_at_mut(position);
        let Some((state, after)) = rest.split_first_mut() else { return };

        let groups = state.partition_groups();
        let Some(partition) = state.partitions.get_mut(&index) else { return };

        let rule: &Rule = &state.rule;
        let is_taken = |group: u64| {
            before.iter().chain(after.iter()).any(|other| {
                other.rule.shares_output(rule)
                    && other.partitions.get(&index).is_some_and(|other| other.output.contains(group))
            })
        };
        let mut context = Merge {
            rule,
            now,
            admission: GroupLimiter::new(self.settings.max_groups, free_bytes),
            agreed_since: state.agreed_since,
            scrape_interval,
            reunion,
            groups,
            is_taken: &is_taken,
            report: &mut state.report,
        };
        partition.merge(frame, entries, &mut context);
    }
}
