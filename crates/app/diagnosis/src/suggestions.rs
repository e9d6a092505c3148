//! Finds the names that resemble an unknown one, in one pass and constant memory.

use std::cmp::Reverse;
use std::collections::BTreeSet;

const MAX_SUGGESTIONS: usize = 5;

/// The best candidates so far.
pub(super) struct Suggestions<'a> {
    wanted: &'a str,
    /// By the number of matching bytes, and then the shortest first.
    best: BTreeSet<(Reverse<usize>, usize, String)>,
}

impl<'a> Suggestions<'a> {
    pub const fn new(wanted: &'a str) -> Self {
        Self { wanted, best: BTreeSet::new() }
    }

    /// Compares both ends of the names. That finds a typo and the successor of a pod, and is far cheaper than
    /// an edit distance.
    pub fn offer(&mut self, name: &str) {
        let wanted = self.wanted;
        let prefix = wanted.bytes().zip(name.bytes()).take_while(|(left, right)| left == right).count();
        let suffix =
            wanted.bytes().rev().zip(name.bytes().rev()).take_while(|(left, right)| left == right).count();
        let score = if name.contains(wanted) { wanted.len() } else { (prefix + suffix).min(wanted.len()) };

        let is_same_workload = wanted.as_bytes()[..prefix].contains(&b'-');
        if wanted.is_empty() || (2 * score < wanted.len() && !is_same_workload) {
            return;
        }

        self.best.insert((Reverse(score), name.len(), name.to_owned()));
        if self.best.len() > MAX_SUGGESTIONS {
            self.best.pop_last();
        }
    }

    pub fn into_names(self) -> Vec<String> {
        self.best.into_iter().map(|(.., name)| name).collect()
    }
}
