//! Limits the number and the memory of groups.

use std::cell::Cell;

use crate::stats::Problem;

/// Returns the memory that a group with these labels needs in both stages while a window closes. Most of it
/// is allocated long after the group, so the measured usage cannot limit groups.
pub(crate) fn group_bytes(labels: &[u8]) -> usize {
    640 + 5 * labels.len()
}

/// Decides whether new groups are created.
#[derive(Clone, Copy)]
pub(crate) struct GroupLimiter<'a> {
    max_groups: usize,
    /// The memory that is left for all rules.
    free_bytes: &'a Cell<usize>,
    last_family: Option<u64>,
}

impl<'a> GroupLimiter<'a> {
    pub(crate) fn new(max_groups: usize, free_bytes: &'a Cell<usize>) -> Self {
        Self { max_groups, free_bytes, last_family: None }
    }

    /// Checks whether a group can be added to `groups` existing ones. The consecutive groups of a classic
    /// histogram are admitted together, even if that exceeds the limit.
    pub(crate) fn admit(&mut self, family: u64, labels: &[u8], groups: usize) -> Result<(), Problem> {
        let is_continued = self.last_family == Some(family);
        if groups >= self.max_groups && !is_continued {
            return Err(Problem::GroupLimit);
        }
        if !self.take_memory(group_bytes(labels)) && !is_continued {
            return Err(Problem::Memory);
        }

        self.last_family = Some(family);
        Ok(())
    }

    /// Returns whether any memory was left.
    pub(crate) fn take_memory(&self, bytes: usize) -> bool {
        self.free_bytes.replace(self.free_bytes.get().saturating_sub(bytes)) > 0
    }
}
