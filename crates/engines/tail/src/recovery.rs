//! The lookup of unread lines in rotated files, after a rotation or a restart.
//!
//! A lookup opens files by name while the next rotation may rename, compress or remove them. It therefore
//! changes no position, and opens every file that it returns. The caller uses the result if the names still
//! referred to the same files at the end, and otherwise repeats the lookup.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use crate::content::{Content, Head};
use crate::generations::{self, Generation, Id};
use crate::identity::{Match, Rotated, is_prefix};
use crate::known::Known;
use crate::mark::Mark;

/// An open rotated file.
pub(crate) struct Opened {
    pub id: Id,
    pub head: Head,
    pub has_rotated_name: bool,
    pub content: Content,
}

impl Opened {
    fn new(file: &Generation) -> Option<Self> {
        let content = Content::open(&file.path, file.format).ok()?;
        Some(Self {
            id: file.id,
            head: Head::of(&file.head),
            has_rotated_name: file.has_rotated_name,
            content,
        })
    }
}

/// The result of a lookup.
pub(crate) struct Recovered {
    /// The file of each unfinished position, if it still exists.
    pub located: Vec<Option<(Opened, Match)>>,
    /// The files that have no position yet, from the oldest to the newest.
    pub missed: Vec<Opened>,
    /// No file was created, renamed or removed during the lookup.
    pub is_consistent: bool,
}

/// Looks up the files of the `unfinished` positions, and the files that were rotated after them. `current`
/// is the inode of the file at `path`.
pub(crate) fn recover(
    known: &mut Known,
    labels: &str,
    path: &str,
    current: u64,
    unfinished: &[&Mark],
) -> Recovered {
    let log = Path::new(path);
    let marks = known.marks(labels, path);
    let may_be_copied = marks.iter().any(|mark| mark.inode == current);
    let (files, snapshot) = generations::of(log);
    let rotated = Rotated::new(files, current, marks);
    let mut missed = rotated.missed(known, labels, path);
    let mut located = Vec::new();
    for mark in unfinished {
        let mut elsewhere = None;
        let found = rotated.locate(mark, known, labels, path).or_else(|| {
            elsewhere = (mark.inode != current).then(|| generations::with(log, mark)).flatten();
            elsewhere.as_ref().map(|file| (file, Match::Same))
        });
        if let Some((file, _)) = found {
            rotated.claim(file.id);
            missed.retain(|other| other.id != file.id);
        }
        located.push(found.and_then(|(file, how)| Some((Opened::new(file)?, how))));
    }
    let mut missed: Vec<Opened> = missed.into_iter().filter_map(Opened::new).collect();
    // Between the copy and the truncation of `copytruncate`, the lines are read from the original.
    missed.pop_if(|newest| {
        may_be_copied
            && Content::open(log, None)
                .and_then(|mut original| is_prefix(&mut newest.content, &mut original))
                .unwrap_or(false)
    });
    let is_consistent = snapshot.is_current() && fs::metadata(log).is_ok_and(|found| found.ino() == current);
    Recovered { located, missed, is_consistent }
}
