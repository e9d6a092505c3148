//! The groups that a node has rejected in a window, because of `max_groups` or its memory.
//!
//! Other nodes, or later scrapes, may add to the same group. Its owner must then omit the window, so the
//! sender lists the hashes in a frame without entries.

use std::sync::Arc;

use hashbrown::{HashMap, HashSet};
use model::SeriesRef;

use crate::codec::{Reader, Writer};
use crate::group_table::{family_hash, group_hash, partition_of};
use crate::input::Input;
use crate::member::SharedLists;
use crate::open_window::{FRAME_BYTES, Payload};
use crate::stats::Problem;

/// The identity of a group that has no entry in the table. The order is by partition.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct RejectedGroup {
    partition: usize,
    hash: u64,
}

impl RejectedGroup {
    /// Returns the group of a series that a limit has rejected, if the rule omits partial windows.
    pub(crate) fn of(input: &Input<'_>, series: SeriesRef<'_>, problem: Problem) -> Option<Self> {
        if !input.rule.omits_partial_windows() || !problem.is_limit() {
            return None;
        }

        Some(Self { partition: partition_of(family_hash(input, series)), hash: group_hash(input, series) })
    }
}

/// The rejected groups of one open window. There is at most one for each series of the node.
#[derive(Default)]
pub(crate) struct Rejections {
    /// The lists of plans, by their address. Each is kept here, so its address is not reused.
    of_plans: HashMap<usize, Arc<[RejectedGroup]>>,
    of_pushes: HashSet<RejectedGroup>,
}

impl Rejections {
    pub(crate) fn add_plan(&mut self, groups: &Arc<[RejectedGroup]>) {
        if !groups.is_empty() {
            self.of_plans.entry(groups.as_ptr().addr()).or_insert_with(|| groups.clone());
        }
    }

    pub(crate) fn add_pushed(&mut self, group: RejectedGroup) {
        self.of_pushes.insert(group);
    }

    /// Returns the frames that list the groups. `window` is the end of the window.
    pub(crate) fn encode(&self, window: i64, lists: &mut SharedLists) -> Vec<Payload> {
        let of_plans = self.of_plans.values().flat_map(|groups| groups.iter());
        let mut groups: Vec<RejectedGroup> = of_plans.chain(&self.of_pushes).copied().collect();
        groups.sort_unstable();
        groups.dedup();

        let by_partition = groups.chunk_by(|first, second| first.partition == second.partition);
        let by_frame = by_partition.flat_map(|groups| groups.chunks(FRAME_BYTES / size_of::<u64>()));

        let mut payloads = Vec::new();
        for groups in by_frame {
            let mut hashes = Writer::default();
            groups.iter().for_each(|group| hashes.fixed(group.hash));

            payloads.push(Payload {
                partition: groups[0].partition,
                window,
                samples: 0,
                bytes: Vec::new(),
                members: lists.share(&hashes.0),
                annotations: Vec::new(),
            });
        }
        payloads
    }
}

/// Iterates over the hashes of the groups in the members of a frame without entries.
pub(crate) fn decode(members: &[u8]) -> impl Iterator<Item = u64> {
    let mut input = Reader(members);
    std::iter::from_fn(move || input.fixed())
}
