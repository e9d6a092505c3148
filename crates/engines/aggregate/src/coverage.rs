//! Describes which series a node removes from the stream, so that the next owner of a target can tell which
//! ones were forwarded.

use std::sync::OnceLock;

use model::SeriesRef;

use crate::codec::{Reader, Writer};
use crate::selector::Selector;

/// A series is covered if it matches a selector of each list.
pub(crate) struct Coverage {
    pub(crate) encoded: Vec<u8>,
    lists: OnceLock<Vec<Vec<Selector>>>,
}

impl Coverage {
    pub(crate) fn new(lists: &[Vec<String>]) -> Self {
        let mut out = Writer::default();
        for list in lists {
            out.count(list.len());
            list.iter().for_each(|selector| out.bytes(selector.as_bytes()));
        }
        Self::from_encoded(out.0)
    }

    pub(crate) fn from_encoded(encoded: Vec<u8>) -> Self {
        Self { encoded, lists: OnceLock::new() }
    }

    pub(crate) fn covers(&self, series: SeriesRef<'_>) -> bool {
        let lists = self.lists.get_or_init(|| {
            let mut input = Reader(&self.encoded);
            let read_list = || (0..input.count()?).map(|_| Selector::parse(input.text()?).ok()).collect();
            std::iter::from_fn(read_list).collect()
        });

        lists.iter().all(|list| list.iter().any(|selector| selector.matches(|name| series.get(name))))
    }
}
