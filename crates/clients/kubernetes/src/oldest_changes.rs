//! Orders the objects of a paginated list by resource version.
//!
//! The server lists objects by name, so no resource version describes the progress within a list. In the
//! order of their versions, each object is a position from which a restart can resume.

/// The maximum number of objects that are held, which is about 20 MB of events. A longer list is requested
/// again for the rest.
const MAX_OBJECTS: usize = 20_000;

/// The objects with the lowest resource versions among the pages of one list.
pub(crate) struct OldestChanges<O> {
    /// The objects with their versions, in ascending order.
    objects: Vec<(u64, O)>,
    is_truncated: bool,
}

impl<O> Default for OldestChanges<O> {
    fn default() -> Self {
        Self { objects: Vec::new(), is_truncated: false }
    }
}

impl<O> OldestChanges<O> {
    /// Adds the objects of a page, each with its version.
    pub fn add_page(&mut self, page: impl Iterator<Item = (u64, O)>) {
        self.objects.extend(page);
        self.objects.sort_by_key(|(version, _)| *version);

        // The next list skips everything up to the last version, so objects that share it must all stay.
        if let Some((last_version, _)) = self.objects.get(MAX_OBJECTS - 1) {
            let kept = self.objects.partition_point(|(version, _)| version <= last_version);
            self.is_truncated |= kept < self.objects.len();
            self.objects.truncate(kept);
        }
    }

    /// Removes and returns the oldest objects.
    pub fn take_oldest(&mut self, count: usize) -> Vec<O> {
        self.objects.drain(..count.min(self.objects.len())).map(|(_, object)| object).collect()
    }

    /// Returns the version of the oldest remaining object.
    pub fn next_version(&self) -> Option<u64> {
        self.objects.first().map(|(version, _)| *version)
    }

    /// Returns whether newer objects were left for another list.
    pub fn is_truncated(&self) -> bool {
        self.is_truncated
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_list_yields_its_oldest_objects_in_order() {
        let versions: Vec<u64> = (0..MAX_OBJECTS as u64 + 700).rev().collect();
        let mut changes = OldestChanges::default();
        for page in versions.chunks(5000) {
            changes.add_page(page.iter().map(|version| (*version, *version)));
        }

        assert!(changes.is_truncated());
        assert!(changes.take_oldest(usize::MAX).into_iter().eq(0..MAX_OBJECTS as u64));
    }
}
