//! A cache of the lines in histogram sections. It maps a line's text to its part of a histogram, and checks
//! the expected position first.

use std::collections::HashMap;
use std::num::NonZeroU32;

use xxhash_rust::xxh3::xxh3_64;

use crate::render::SeriesText;

/// The role of a line in its histogram.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Part {
    /// A bucket with its upper bound.
    Bucket(f64),
    Sum,
    Count,
    /// A line in a histogram section that does not contribute to the histogram.
    Other,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Line {
    /// The hash of the line's text and section.
    key: u64,
    /// The length of the text, or 0 if it spans several lines.
    len: u32,
    /// The histogram that the line belongs to.
    pub(super) group: Option<GroupId>,
    pub(super) part: Part,
}

/// Identifies a histogram in the cache. It stores the index plus one, so that an `Option` adds no bytes to a
/// [`Line`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct GroupId(NonZeroU32);

impl GroupId {
    fn new(index: usize) -> Self {
        Self(NonZeroU32::MIN.saturating_add(index as u32))
    }

    fn index(self) -> usize {
        self.0.get() as usize - 1
    }
}

/// The identity and series text of one histogram.
#[derive(Debug)]
struct Group {
    hash: u64,
    text: Box<[u8]>,
}

/// The lines of a target's histogram sections, in the order of the last scrape.
#[derive(Debug, Default)]
pub(super) struct LineCache {
    lines: Vec<Line>,
    groups: Vec<Group>,
    group_index: HashMap<u64, GroupId>,
    /// A lookup table by key, built when a line is not at its expected position.
    index: Option<HashMap<u64, u32>>,
    /// The line that is expected next.
    next: usize,
    /// The number of leading lines of this scrape that were in the cached order.
    in_order: usize,
    /// The indexes of the lines that followed them.
    order: Vec<u32>,
    /// The number of lines and groups from completed scrapes.
    committed: (usize, usize),
    text: SeriesText,
}

impl LineCache {
    pub(super) fn begin(&mut self) {
        if (self.lines.len(), self.groups.len()) != self.committed {
            self.lines.truncate(self.committed.0);
            self.groups.truncate(self.committed.1);
            self.index = None;
            self.index_groups();
        }
        (self.next, self.in_order) = (0, 0);
        self.order.clear();
    }

    pub(super) fn get(&self, position: usize) -> Line {
        self.lines[position]
    }

    /// The text of a histogram's series.
    pub(super) fn text(&self, group: GroupId) -> &[u8] {
        &self.groups[group.index()].text
    }

    pub(super) fn expected_len(&self) -> usize {
        self.lines.get(self.next).map_or(0, |line| line.len as usize)
    }

    #[inline]
    pub(super) fn expected(&self, text: &[u8], section: u64) -> Option<usize> {
        (self.lines.get(self.next)?.key == key(text, section)).then_some(self.next)
    }

    pub(super) fn find(&mut self, text: &[u8], section: u64) -> Option<usize> {
        let key = key(text, section);
        if self.lines.get(self.next).is_some_and(|line| line.key == key) {
            return Some(self.next);
        }
        let lines = &self.lines;
        let index = self.index.get_or_insert_with(|| lines.iter().map(|line| line.key).zip(0..).collect());
        index.get(&key).map(|position| *position as usize)
    }

    /// Adds a new line. `render` writes the series text of its histogram if the histogram is also new.
    pub(super) fn push(
        &mut self,
        text: &[u8],
        section: u64,
        part: Part,
        group: Option<u64>,
        render: impl FnOnce(&mut SeriesText),
    ) -> usize {
        let position = self.lines.len();
        let key = key(text, section);
        let group = group.map(|hash| self.group(hash, render));
        let len = if text.contains(&b'\n') { 0 } else { text.len() as u32 };
        self.lines.push(Line { key, len, group, part });
        if let Some(index) = &mut self.index {
            index.insert(key, position as u32);
        }
        position
    }

    fn group(&mut self, hash: u64, render: impl FnOnce(&mut SeriesText)) -> GroupId {
        let (groups, text) = (&mut self.groups, &mut self.text);
        *self.group_index.entry(hash).or_insert_with(|| {
            render(text);
            groups.push(Group { hash, text: text.bytes().into() });
            GroupId::new(groups.len() - 1)
        })
    }

    /// Records that a line occurred, and advances the expected position.
    #[inline]
    pub(super) fn advance(&mut self, position: usize) -> Line {
        if position == self.in_order && self.order.is_empty() {
            self.in_order += 1;
        } else {
            self.order.push(position as u32);
        }
        self.next = position + 1;
        self.lines[position]
    }

    /// Retains only the lines of this scrape, in their order.
    pub(super) fn finish(&mut self) {
        if self.in_order < self.lines.len() || !self.order.is_empty() {
            self.rebuild();
        } else {
            self.index = None;
        }
        self.committed = (self.lines.len(), self.groups.len());
    }

    fn rebuild(&mut self) {
        let mut seen = vec![false; self.lines.len()];
        let mut new_group: Vec<Option<GroupId>> = vec![None; self.groups.len()];
        let mut groups = Vec::with_capacity(self.groups.len());
        let mut lines = Vec::with_capacity(self.in_order + self.order.len());
        for position in (0..self.in_order).chain(self.order.drain(..).map(|position| position as usize)) {
            if std::mem::replace(&mut seen[position], true) {
                continue;
            }
            let mut line = self.lines[position];
            if let Some(old) = line.group {
                let Group { hash, text } = &mut self.groups[old.index()];
                let new = new_group[old.index()].get_or_insert_with(|| {
                    groups.push(Group { hash: *hash, text: std::mem::take(text) });
                    GroupId::new(groups.len() - 1)
                });
                line.group = Some(*new);
            }
            lines.push(line);
        }
        groups.shrink_to_fit();
        lines.shrink_to_fit();
        (self.lines, self.groups, self.index) = (lines, groups, None);
        self.order.shrink_to(0);
        self.index_groups();
    }

    fn index_groups(&mut self) {
        self.group_index = self.groups.iter().map(|group| group.hash).zip((0..).map(GroupId::new)).collect();
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.lines.len()
    }

    /// Returns whether all lines were at their expected positions.
    #[cfg(test)]
    pub(super) fn is_unindexed(&self) -> bool {
        self.index.is_none()
    }

    pub(super) fn heap_bytes(&self) -> usize {
        let index = self.index.as_ref().map_or(0, HashMap::capacity) + self.group_index.capacity();
        let texts: usize = self.groups.iter().map(|group| group.text.len()).sum();
        self.lines.capacity() * size_of::<Line>()
            + self.groups.capacity() * size_of::<Group>()
            + self.order.capacity() * size_of::<u32>()
            + index * size_of::<(u64, u32)>()
            + texts
    }
}

/// Hashes a line together with its section. The rotation prevents a text that equals the section name from
/// cancelling out its hash.
fn key(text: &[u8], section: u64) -> u64 {
    xxh3_64(text) ^ section.rotate_left(32)
}
