//! The lookup of unread lines in rotated files, after a rotation or a restart.
//!
//! A lookup opens files by name while the next rotation may rename, compress or remove them. It therefore
//! changes no position, and opens every file that it returns. The caller uses the result if the names still
//! referred to the same files at the end, and otherwise repeats the lookup.

use std::path::Path;

use crate::content::{FileContent, Fingerprint};
use crate::generations::{self, FileId, Generation};
use crate::identity::{ContentMatch, RotatedFiles, is_prefix};
use crate::mark::Mark;
use crate::position_index::PositionIndex;

/// An open rotated file.
pub(crate) struct OpenedFile {
    pub id: FileId,
    pub head: Fingerprint,
    pub has_rotated_name: bool,
    pub content: FileContent,
}

impl OpenedFile {
    fn new(file: &Generation) -> Option<Self> {
        let content = FileContent::open(&file.path, file.format).ok()?;
        Some(Self {
            id: file.id,
            head: Fingerprint::from_bytes(&file.head),
            has_rotated_name: file.has_rotated_name,
            content,
        })
    }
}

/// The result of a lookup.
pub(crate) struct Recovery {
    /// The file of each unfinished position, if it still exists.
    pub located: Vec<Option<(OpenedFile, ContentMatch)>>,
    /// The files that have no position yet, from the oldest to the newest.
    pub missed: Vec<OpenedFile>,
    /// No file was created, renamed or removed during the lookup.
    pub is_consistent: bool,
}

/// Looks up the files of the `unfinished` positions, and the files that were rotated after them.
/// `current_inode` is the inode of the file at `path`.
pub(crate) fn recover(
    index: &mut PositionIndex,
    labels: &str,
    path: &str,
    current_inode: u64,
    unfinished: &[&Mark],
) -> Recovery {
    let log = Path::new(path);
    let marks = index.marks(labels, path);
    let may_be_copied = marks.iter().any(|mark| mark.inode == current_inode);
    let (files, snapshot) = generations::list(log);
    let rotated = RotatedFiles::new(files, current_inode, marks);
    let mut missed = rotated.missed(index, labels, path);
    let mut located = Vec::new();
    for mark in unfinished {
        let mut renamed = None;
        let matched = rotated.locate(mark, index, labels, path).or_else(|| {
            if mark.inode != current_inode {
                renamed =
                    generations::find_by_mark(log, mark).or_else(|| generations::find_nearby(log, mark));
            }
            renamed.as_ref().map(|file| (file, ContentMatch::Same))
        });
        if let Some((file, _)) = matched {
            rotated.claim(file.id);
            missed.retain(|other| other.id != file.id);
        }
        located.push(matched.and_then(|(file, match_kind)| Some((OpenedFile::new(file)?, match_kind))));
    }
    let mut missed: Vec<OpenedFile> = missed.into_iter().filter_map(OpenedFile::new).collect();
    // Between the copy and the truncation of `copytruncate`, the lines are read from the original.
    missed.pop_if(|newest| {
        may_be_copied
            && FileContent::open(log, None)
                .and_then(|mut original| is_prefix(&mut newest.content, &mut original))
                .unwrap_or(false)
    });
    let is_consistent = snapshot.is_current()
        && platform::fs::stat(log).is_ok_and(|metadata| metadata.ino() == current_inode);
    Recovery { located, missed, is_consistent }
}
