//! Finds the journal files that have unread entries, and those that cannot be read.

use std::collections::HashMap;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use super::format::{Header, JournalFile};
use super::position::{JournalPosition, key};

const PERMISSION_HINT: &str = "is not readable; add the collector's user to the systemd-journal group";

/// The result of a scan.
#[derive(Default)]
pub(super) struct Scan {
    /// The files with unread entries.
    pub unread: Vec<(PathBuf, JournalFile)>,
    /// Each file or directory that cannot be read, with the cause.
    pub problems: Vec<String>,
}

/// Scans directories repeatedly.
#[derive(Default)]
pub(super) struct Scanner {
    /// The headers of files that no longer change, so that they are not opened in every scan.
    archives: HashMap<PathBuf, Header>,
}

impl Scanner {
    /// Gives each new file a position, and opens the files that have entries beyond theirs.
    ///
    /// # Errors
    /// No file can be read.
    pub fn scan(
        &mut self,
        directories: &[PathBuf],
        position: &mut JournalPosition,
        now: u64,
    ) -> Result<Scan, String> {
        let (mut scan, mut paths) = (Scan::default(), Vec::new());
        directories.iter().for_each(|directory| {
            list_journal_files(directory, DirectoryLevel::Top, &mut paths, &mut scan.problems)
        });
        paths.sort();
        let mut archives = std::mem::take(&mut self.archives);
        // The number of entries by file. Of several copies of a file, the longest one is read.
        let mut present: HashMap<u64, u64> = HashMap::new();
        for path in paths {
            let is_finished =
                |header: &Header| position.get(header).is_some_and(|read| read >= header.entries);
            if let Some(header) = archives.remove(&path).filter(is_finished) {
                present.entry(key(&header)).or_insert(header.entries);
                self.archives.insert(path, header);
                continue;
            }
            let mut file = match JournalFile::open(&path) {
                Ok(file) => file,
                Err(error) => {
                    scan.problems.extend(describe_problem(&path, &error));
                    continue;
                }
            };
            // journald does not write to a file again after it has set it aside as unclean.
            file.header.is_archived |= is_unclean(&path);
            let header = file.header;
            if header.is_archived
                && path.file_name().is_some_and(|name| name.as_encoded_bytes().contains(&b'@'))
            {
                self.archives.insert(path.clone(), header);
            }
            match present.get(&key(&header)) {
                Some(entries) if *entries >= header.entries => continue,
                Some(_) => scan.unread.retain(|(_, other)| key(&other.header) != key(&header)),
                None => {}
            }
            present.insert(key(&header), header.entries);
            let read = position.get(&header).unwrap_or_else(|| position.first_entry(&mut file, now));
            position.set(&header, read);
            if read < header.entries {
                scan.unread.push((path, file));
            }
        }
        if present.is_empty() {
            let directories: Vec<String> =
                directories.iter().map(|path| path.display().to_string()).collect();
            return Err(scan.problems.into_iter().next().unwrap_or_else(|| {
                format!(
                    "no journal found in {}; in a container, the directories must be mounted",
                    directories.join(" and ")
                )
            }));
        }
        position.finish_scan(now, |key| present.contains_key(&key));
        Ok(scan)
    }
}

/// The position of a journal directory.
#[derive(Clone, Copy, PartialEq, Eq)]
enum DirectoryLevel {
    Top,
    /// A subdirectory that is named after a machine's ID.
    Machine,
}

/// Adds the journal files in a directory, and at the top level those in the directories of machines.
fn list_journal_files(
    directory: &Path,
    level: DirectoryLevel,
    paths: &mut Vec<PathBuf>,
    problems: &mut Vec<String>,
) {
    let entries = match fs::read_dir(directory) {
        Ok(entries) => entries,
        Err(error) => return problems.extend(describe_problem(directory, &error)),
    };
    for entry in entries.flatten() {
        let (path, name) = (entry.path(), entry.file_name());
        let is_machine = level == DirectoryLevel::Top
            && name.len() == 32
            && name.as_encoded_bytes().iter().all(u8::is_ascii_hexdigit);
        let is_journal =
            is_unclean(&path) || path.extension().is_some_and(|extension| extension == "journal");

        // Symbolic links are followed. `systemd-nspawn --link-journal` creates one for each container.
        let kind = match entry.file_type() {
            Ok(kind) if kind.is_symlink() && (is_machine || is_journal) => {
                fs::metadata(&path).map(|target| target.file_type())
            }
            kind => kind,
        };
        match kind {
            Ok(kind) if kind.is_dir() && is_machine => {
                list_journal_files(&path, DirectoryLevel::Machine, paths, problems);
            }
            Ok(kind) if kind.is_file() && is_journal => paths.push(path),
            Ok(_) => {}
            Err(error) => problems.extend(describe_problem(&path, &error)),
        }
    }
}

/// Whether journald has set the file aside because it was not closed properly.
fn is_unclean(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "journal~")
}

/// Describes an error for the component's health, unless it is expected.
pub(super) fn describe_problem(path: &Path, error: &io::Error) -> Option<String> {
    let is_corrupt = matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::InvalidInput);
    let cause = match error.kind() {
        // journald has just removed the file, or has not written it yet.
        ErrorKind::NotFound | ErrorKind::UnexpectedEof => return None,
        ErrorKind::PermissionDenied => PERMISSION_HINT.to_owned(),
        ErrorKind::Unsupported => "has a newer format; upgrade the collector".to_owned(),
        _ if is_corrupt && is_unclean(path) => return None,
        _ if is_corrupt => format!("is corrupt ({error}): move it out of its directory"),
        _ => format!("cannot be read: {error}"),
    };
    Some(format!("{} {cause}", path.display()))
}
