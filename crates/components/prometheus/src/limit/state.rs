//! The encoding of a source's admitted series in handovers and records: `1 │ label │ (value │ hashes)*`.
//!
//! Each field after the version starts with its length in bytes (u32), and `hashes` is a list of u64. Numbers
//! are big-endian. An entry with an empty value and a [`TargetTag`] in place of the hashes identifies the
//! target of the entries after it.

use super::target_tag::TargetTag;
use crate::admissions::{put_field, split_field};

const VERSION: u8 = 1;

/// The series of one target that have one value of the label.
pub(super) struct SeriesList<'a> {
    pub(super) target: TargetTag,
    pub(super) value: &'a str,
    pub(super) hashes: Vec<u64>,
}

/// Encodes the series of a limit by `label`.
pub(super) fn encode(label: &str, lists: &[SeriesList<'_>]) -> Vec<u8> {
    let mut state = vec![VERSION];
    put_field(&mut state, label.as_bytes());

    let mut target = TargetTag::default();
    for list in lists {
        if std::mem::replace(&mut target, list.target) != list.target {
            put_field(&mut state, &[]);
            put_field(&mut state, target.as_bytes());
        }

        let hashes: Vec<u8> = list.hashes.iter().flat_map(|hash| hash.to_be_bytes()).collect();
        put_field(&mut state, list.value.as_bytes());
        put_field(&mut state, &hashes);
    }
    state
}

/// Returns `None` if the state is malformed or belongs to another label.
pub(super) fn decode<'a>(label: &str, state: &'a [u8]) -> Option<Vec<SeriesList<'a>>> {
    let (own_label, mut rest) = split_field(state.strip_prefix(&[VERSION])?)?;
    if own_label != label.as_bytes() {
        return None;
    }

    let mut lists = Vec::new();
    let mut target = TargetTag::default();
    while !rest.is_empty() {
        let (value, after_value) = split_field(rest)?;
        let (content, after_content) = split_field(after_value)?;
        rest = after_content;

        if let Some(tag) = TargetTag::from_bytes(content) {
            target = tag;
            continue;
        }

        let hashes = content.as_chunks::<8>().0.iter().map(|hash| u64::from_be_bytes(*hash)).collect();
        lists.push(SeriesList { target, value: std::str::from_utf8(value).ok()?, hashes });
    }
    Some(lists)
}
