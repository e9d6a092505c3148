//! Chooses the path under which a file is read, if it was renamed or several targets refer to it.
//!
//! A file has one reader for each set of labels. The reader moves to the follower of the preferred path, so
//! no line is read twice.

use std::collections::HashMap;
use std::ffi::OsStr;
use std::path::Path;

use hashbrown::HashTable;

use crate::follow::Follower;
use crate::generations::is_generation_name;
use crate::position_index::PositionIndex;
use crate::reader::FileReader;
use crate::slots::Slot;

/// Returns whether the file name of `path` is that of `log` with a number or a date.
pub(crate) fn has_rotated_file_name(log: &str, path: &str) -> bool {
    let [log, path] = [log, path].map(|path| Path::new(path).file_name().and_then(OsStr::to_str));
    log.zip(path).is_some_and(|(log, path)| is_generation_name(log, path))
}

/// Returns whether `path` names a rotated file of `log`. Its lines keep the name of the log.
pub(crate) fn is_rotation(log: &str, path: &str) -> bool {
    Path::new(log).parent() == Path::new(path).parent() && has_rotated_file_name(log, path)
}

/// Moves each reader whose file has a preferred path to the follower of that path. `removed` are the
/// followers of paths that are no longer targets.
pub(crate) fn move_readers<'a>(
    followers: &'a mut HashTable<Box<Follower>>,
    removed: impl Iterator<Item = &'a mut Box<Follower>>,
    index: &mut PositionIndex,
) {
    // A follower can both wait and read, as when two files swap their names.
    let mut all: Vec<&mut Box<Follower>> = followers.iter_mut().chain(removed).collect();
    let mut waiting: HashMap<Slot, Vec<usize>> = HashMap::new();
    for (at, follower) in all.iter().enumerate().filter(|(_, follower)| follower.is_targeted) {
        if let Some(slot) = follower.awaited_position() {
            waiting.entry(slot).or_default().push(at);
        }
    }

    for holder in 0..all.len() {
        // A retired file that is a target of its own is read through that path.
        let mut released = Vec::new();
        all[holder].close_retired(index, |reader| {
            waiting.remove(&reader.claim.slot).map(|aliases| released.extend(aliases)).is_some()
        });
        released.into_iter().for_each(|alias| all[alias].recheck_skipped(index));

        for number in (0..all[holder].readers.len()).rev() {
            let reader = &all[holder].readers[number];
            let Some(aliases) = waiting.remove(&reader.claim.slot) else { continue };
            let candidates = aliases.iter().filter(|alias| is_preferred(all[**alias], all[holder], reader));

            if let Some(&alias) = candidates.min_by_key(|alias| all[**alias].rank()) {
                if let Some(reader) = all[holder].readers.remove(number) {
                    all[alias].take_over(reader, index);
                }
            } else if reader.rotated_at.is_none() {
                // Polled in one round, the preferred path is the first to find the file after a rotation.
                let next_poll = all[holder].next_poll;
                aliases.into_iter().for_each(|alias| all[alias].next_poll = next_poll);
            }
        }
    }
}

/// Returns whether `alias` should read the file that `holder` reads with `reader`.
fn is_preferred(alias: &Follower, holder: &Follower, reader: &FileReader) -> bool {
    if holder.is_targeted && reader.rotated_at.is_none() {
        alias.rank() < holder.rank()
    } else {
        alias.path != reader.claim.path && !is_rotation(&reader.claim.path, &alias.path)
    }
}
