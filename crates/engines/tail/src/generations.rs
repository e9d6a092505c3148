//! Finds the rotated files of a log: files in the same directory, compressed or not, whose names add a number
//! or a date to the log's name.

use std::collections::{BTreeSet, HashSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use platform::fs::{Stat, entry_ino, stat};

use crate::content::{FileContent, Format};
use crate::follow::unix_nanos;
use crate::identity::{ContentMatch, compare};
use crate::mark::Mark;

/// The extensions of compressed files.
const COMPRESSED_EXTENSIONS: [&str; 5] = [".gz", ".bz2", ".zst", ".xz", ".z"];
/// The minimum number of digits of a date in a file name.
const MIN_DATE_DIGITS: usize = 6;

/// The identity of a file. It is valid on this machine until the file system is remounted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FileId {
    pub device: u64,
    pub inode: u64,
}

impl FileId {
    pub fn from_metadata(metadata: &Stat) -> Self {
        Self { device: metadata.dev(), inode: metadata.ino() }
    }
}

/// Returns the creation time in nanoseconds since the epoch, if it is reliable across rotations. It is not on
/// Windows, where a file inherits the creation time of a file that had the same name a few seconds earlier
/// ("file system tunneling").
pub(crate) fn creation_time(metadata: &Stat) -> Option<i64> {
    if cfg!(windows) { None } else { metadata.created().ok().map(unix_nanos) }
}

/// Resolves symbolic links, because rotated files are next to the real file and not next to the link.
pub(crate) fn resolve_links(path: &Path) -> PathBuf {
    fs::canonicalize(path).unwrap_or_else(|_| path.to_owned())
}

/// A file that appears to be a rotated part of a log.
pub(crate) struct Generation {
    pub path: PathBuf,
    pub id: FileId,
    /// Nanoseconds since the epoch.
    pub modified: i64,
    /// `None` if the file system does not record it.
    pub created: Option<i64>,
    /// Its name is the log's name with a counter or a date appended, which separate logs rarely have.
    pub has_rotated_name: bool,
    pub format: Option<Format>,
    /// Its first bytes, decompressed.
    pub head: Vec<u8>,
    /// Its name without the compression extension, and with `#` for each number.
    pub scheme: String,
    /// Derived from the number in its name; higher for newer files.
    rank: i128,
}

impl Generation {
    /// Returns whether this is the file with this mark, or a copy of it. An empty file never matches.
    pub fn matches(&self, mark: &Mark) -> bool {
        self.compare(mark) == ContentMatch::Same
    }

    /// Compares the content with a position. A file that cannot be read matches no position.
    pub fn compare(&self, mark: &Mark) -> ContentMatch {
        if mark.head.length == 0 || !mark.head.matches(&self.head) {
            return ContentMatch::Different;
        }
        let content = FileContent::open(&self.path, self.format);
        content
            .and_then(|mut content| compare(mark, &self.head, &mut content))
            .unwrap_or(ContentMatch::Different)
    }

    /// Returns the creation time, unless the file is a copy that has kept the time of its original.
    fn first_write(&self) -> Option<i64> {
        self.created.filter(|created| *created <= self.modified)
    }

    /// Whether the file is known to have existed before `time`.
    pub fn is_created_before(&self, time: i64) -> bool {
        self.created.is_some_and(|created| created < time)
    }
}

/// The maximum number of attempts of a [`search`].
const MAX_ATTEMPTS: usize = 5;

/// The names of the rotated files of a log, and the files that they referred to when they were listed.
pub(crate) struct Snapshot {
    log: PathBuf,
    entries: Vec<(PathBuf, Stat)>,
}

impl Snapshot {
    /// Whether no rotated file has been created, renamed or removed since the listing.
    pub fn is_current(&self) -> bool {
        // The creation time distinguishes files with a reused inode.
        fn key((path, metadata): &(PathBuf, Stat)) -> (&Path, FileId, Option<SystemTime>) {
            (path, FileId::from_metadata(metadata), metadata.created().ok())
        }
        entries(&self.log, &is_generation_name).iter().map(key).eq(self.entries.iter().map(key))
    }
}

/// The readable rotated files of a log, from the oldest to the newest. They are accessed by name, so any
/// conclusion about them is valid only if the snapshot is still current afterwards.
pub(crate) fn list(path: &Path) -> (Vec<Generation>, Snapshot) {
    let log = resolve_links(path);
    let entries = entries(&log, &is_generation_name);
    let mut files: Vec<Generation> =
        entries.iter().filter_map(|(path, metadata)| open(path, metadata, &log)).collect();
    let sources: HashSet<PathBuf> = files.iter().map(|file| file.path.clone()).collect();
    // A compressed file is incomplete, or a duplicate, as long as its source exists.
    let has_uncompressed_source = |file: &Generation| {
        file.path.to_str().is_some_and(|path| {
            strip_compression(path) != path && sources.contains(Path::new(strip_compression(path)))
        })
    };
    files.retain(|file| !has_uncompressed_source(file));
    sort(&mut files);
    (files, Snapshot { log, entries })
}

/// Calls `find` with the rotated files of a log, and again if a rotation has interfered.
pub(crate) fn search<T>(path: &Path, mut find: impl FnMut(Vec<Generation>) -> T) -> T {
    for _ in 1..MAX_ATTEMPTS {
        let (files, snapshot) = list(path);
        let result = find(files);
        if snapshot.is_current() {
            return result;
        }
    }
    find(list(path).0)
}

/// Sorts by the time of the last write, with two exceptions:
///
/// - A writer may keep a file open after its rotation. The creation of the next file counts in that case.
/// - An archive may have the time of such a write, or of its compression. It therefore precedes each file
///   with a newer name that is uncompressed, or was compressed later.
fn sort(files: &mut [Generation]) {
    let plain = Vec::from_iter(files.iter().filter(|file| file.format.is_none()));
    let starts =
        BTreeSet::from_iter(plain.iter().filter_map(|file| Some((file.scheme.clone(), file.first_write()?))));
    let rotated_at = |file: &Generation| {
        let later =
            |time: i64| (file.scheme.clone(), time.saturating_add(1))..=(file.scheme.clone(), i64::MAX);
        let next = file.first_write().and_then(|time| starts.range(later(time)).next());
        next.map_or(file.modified, |(_, time)| file.modified.min(*time))
    };
    let last_write = |file: &Generation| if file.format.is_none() { rotated_at(file) } else { file.modified };
    let compressed_at = |file: &Generation| if file.format.is_none() { Some(i64::MAX) } else { file.created };
    let facts = |file: &Generation| (file.scheme.clone(), file.rank, compressed_at(file), last_write(file));
    let all = Vec::from_iter(files.iter().map(facts));

    files.sort_by_cached_key(|file| {
        if file.format.is_none() {
            return (last_write(file), file.rank);
        }
        let newer = all.iter().filter(|(scheme, rank, compressed_at, _)| {
            *rank > file.rank && *compressed_at > file.created && *scheme == file.scheme
        });
        (newer.fold(file.modified, |earliest, (.., time)| earliest.min(*time)), file.rank)
    });
}

/// Finds the file with this mark under any name, because a symbolic link may switch from one log to the next.
pub(crate) fn find_by_mark(path: &Path, mark: &Mark) -> Option<Generation> {
    let log = resolve_links(path);
    let entries = entries(&log, &|name, other| name != other);
    let candidates = entries.iter().filter(|(_, metadata)| metadata.ino() == mark.inode);
    candidates.filter_map(|(path, metadata)| open(path, metadata, &log)).find(|file| file.matches(mark))
}

/// The limits of [`find_nearby`], which keep it at a few milliseconds.
const MAX_NEARBY_DIRECTORIES: usize = 100;
const MAX_NEARBY_ENTRIES: usize = 10_000;

/// Finds the file with this mark in a directory inside the log's own, as after a rotation with logrotate's
/// `olddir`. If the log's directory has been replaced, the directories next to it are searched too.
pub(crate) fn find_nearby(path: &Path, mark: &Mark) -> Option<Generation> {
    let log = resolve_links(path);
    let list = |directory: &Path| fs::read_dir(directory).into_iter().flatten().flatten();

    let is_newer = |file: &Stat| creation_time(file).is_some_and(|created| created > mark.modified);
    let is_replaced = stat(log.parent()?).is_ok_and(|directory| is_newer(&directory));
    // Another log can reuse the inode of a deleted file, and begin with the same lines.
    let is_candidate = |file: &Stat| file.is_file() && !is_newer(file);

    let neighbors =
        log.ancestors().skip(1).take(1 + usize::from(is_replaced)).flat_map(list).take(MAX_NEARBY_ENTRIES);
    let directories = neighbors.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    let entries = directories.take(MAX_NEARBY_DIRECTORIES).flat_map(|directory| list(&directory.path()));

    entries
        .take(MAX_NEARBY_ENTRIES)
        .filter(|entry| entry_ino(entry) == Some(mark.inode))
        .filter_map(|entry| open(&entry.path(), &stat(entry.path()).ok().filter(is_candidate)?, &log))
        .find(|file| file.matches(mark))
}

/// Whether the file of a position is in the directory of `path` under another name.
pub(crate) fn is_renamed(path: &Path, mark: &Mark) -> bool {
    // The directory entries rule most cases out without opening each file.
    let entries = resolve_links(path).parent().and_then(|directory| fs::read_dir(directory).ok());
    entries.into_iter().flatten().flatten().any(|entry| entry_ino(&entry) == Some(mark.inode))
        && find_by_mark(path, mark).is_some()
}

/// Whether a name ends with the extension of a compressed file.
pub(crate) fn has_compressed_name(name: &str) -> bool {
    strip_compression(name) != name
}

/// Ranks files with the same time, higher for newer files. Counters increase with age, whereas dates
/// decrease.
fn name_rank(path: &Path) -> i128 {
    let name = path.file_name().and_then(|name| name.to_str()).map(strip_compression).unwrap_or_default();
    let digits: String = name.chars().filter(char::is_ascii_digit).collect();
    let number: i128 = digits.parse().unwrap_or_default();
    if digits.len() < MIN_DATE_DIGITS { -number } else { number }
}

/// The regular files next to `log` whose names `is_wanted` accepts, sorted by name.
fn entries(log: &Path, is_wanted: &dyn Fn(&str, &str) -> bool) -> Vec<(PathBuf, Stat)> {
    #[cfg(test)]
    crate::races::before_fs_access();
    let (Some(directory), Some(name)) = (log.parent(), log.file_name().and_then(|name| name.to_str())) else {
        return Vec::new();
    };
    let entries = fs::read_dir(directory).into_iter().flatten();
    let names = entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    let mut names: Vec<String> = names.filter(|other| is_wanted(name, other)).collect();
    names.sort_unstable();
    let entry = |name: String| {
        let path = directory.join(name);
        let metadata = stat(&path).ok().filter(|metadata| metadata.is_file())?;
        Some((path, metadata))
    };
    names.into_iter().filter_map(entry).collect()
}

/// Returns `None` if the file cannot be read, or is an archive whose start has not been written yet.
fn open(path: &Path, metadata: &Stat, log: &Path) -> Option<Generation> {
    let (name, log) = (path.file_name()?.to_str()?, log.file_name()?.to_str()?);
    let head = |format| FileContent::open(path, format).and_then(|mut content| content.head()).ok();
    let start = head(None)?;
    let format = Format::detect(&start);
    if format.is_none() && strip_compression(name) != name {
        return None;
    }
    Some(Generation {
        path: path.to_owned(),
        id: FileId::from_metadata(metadata),
        modified: unix_nanos(metadata.modified().ok()?),
        created: creation_time(metadata),
        has_rotated_name: is_rotated_name(log, name),
        format,
        head: if format.is_some() { head(format)? } else { start },
        scheme: scheme(strip_compression(name)),
        rank: name_rank(Path::new(name.strip_prefix(log).unwrap_or(name))),
    })
}

fn strip_compression(name: &str) -> &str {
    COMPRESSED_EXTENSIONS.iter().find_map(|extension| name.strip_suffix(extension)).unwrap_or(name)
}

fn scheme(name: &str) -> String {
    let mut scheme = String::new();
    for char in name.chars() {
        match char {
            '0'..='9' if scheme.ends_with('#') => {}
            '0'..='9' => scheme.push('#'),
            char => scheme.push(char),
        }
    }
    scheme
}

/// Returns the logs of which this path could be a rotated file.
#[must_use]
pub fn possible_origins(path: &Path) -> Vec<String> {
    let Some(name) = path.file_name().and_then(|name| name.to_str()) else { return Vec::new() };
    let without_number = |text: &str| {
        let rest = text.trim_end_matches(|char: char| char.is_ascii_digit() || ".-_:T".contains(char));
        (rest.len() < text.len()).then(|| rest.to_owned())
    };
    let suffix_origin = without_number(strip_compression(name));
    let infix_origin = strip_compression(name)
        .rsplit_once('.')
        .and_then(|(stem, extension)| Some(format!("{}.{extension}", without_number(stem)?)));
    let names =
        suffix_origin.into_iter().chain(infix_origin).filter(|origin| is_generation_name(origin, name));
    names.filter_map(|origin| path.with_file_name(origin).into_os_string().into_string().ok()).collect()
}

/// Returns the paths that the content of a file may have had: before its rotation or its compression.
pub(crate) fn log_names(path: &str) -> Vec<String> {
    let mut names = possible_origins(Path::new(path));
    names.push(strip_compression(path).to_owned());
    names
}

/// Whether `other` is the name of `name` with a number or a date in it: `app.log.1`, `app.log-20260131.gz`,
/// `app-2026-01-31.log`.
pub(crate) fn is_generation_name(name: &str, other: &str) -> bool {
    let other = strip_compression(other);
    let is_number = |text: &str| {
        text.starts_with(['.', '-', '_'])
            && text.bytes().any(|byte| byte.is_ascii_digit())
            && text.bytes().all(|byte| byte.is_ascii_digit() || b".-_:T".contains(&byte))
    };
    let (stem, extension) = split_extension(name);
    let infix = other.strip_prefix(stem).and_then(|rest| rest.strip_suffix(extension));
    other.strip_prefix(name).is_some_and(is_number) || infix.is_some_and(is_number)
}

/// Splits a file name before its last dot. The names of its rotated files start with the first part.
pub(crate) fn split_extension(name: &str) -> (&str, &str) {
    name.rfind('.').filter(|at| *at > 0).map_or((name, ""), |at| name.split_at(at))
}

/// Whether `other` is `name` followed by a counter (`.1`) or a date (`-20260131`, `.2026-01-31`).
fn is_rotated_name(name: &str, other: &str) -> bool {
    let Some(suffix) = strip_compression(other).strip_prefix(name) else { return false };
    let numbers: Vec<&str> = suffix.split(|char: char| !char.is_ascii_digit()).skip(1).collect();
    match numbers[..] {
        [date, ..] if date.len() >= MIN_DATE_DIGITS => true,
        [counter] => suffix.starts_with('.') && (1..=3).contains(&counter.len()),
        [year, month, ..] => year.len() == 4 && year.starts_with("20") && month.len() == 2,
        [] => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_order_files_with_equal_times() {
        let sorted = |names: [&'static str; 2]| {
            let mut names = names;
            names.sort_by_key(|name| name_rank(Path::new(name)));
            names
        };
        assert_eq!(sorted(["app.log.9", "app.log.10"]), ["app.log.10", "app.log.9"]);
        let days = ["app.log.20261222-140500", "app.log.20261222-140501"];
        assert_eq!(sorted([days[1], days[0]]), days);
    }

    #[test]
    fn only_counters_and_dates_are_rotated_names() {
        for other in ["log.1", "log.12.xz", "log-20260131", "log.2026-01-31T10:00.zst", "log.1769817600"] {
            assert!(is_rotated_name("log", other), "{other}");
        }
        for other in ["log", "log_2", "log.8443", "log_8443", "log_8443.1", "log_8443-20260131.gz"] {
            assert!(!is_rotated_name("log", other), "{other}");
        }
    }

    #[test]
    fn generation_names_have_a_number_or_a_date() {
        for other in [
            "app.log.1",
            "app.log.12.gz",
            "app.log-20260131",
            "app-2026-01-31.log",
            "app.log.2026-01-31T10:00.zst",
            "app.1.log",
        ] {
            assert!(is_generation_name("app.log", other), "{other}");
        }
        for other in
            ["app.log", "app.log.gz", "app.log.old.1", "app.log~", "app2.log", "other.log.1", "app-error.log"]
        {
            assert!(!is_generation_name("app.log", other), "{other}");
        }
        assert!(is_generation_name("messages", "messages-20260131"));
        assert_eq!(possible_origins(Path::new("/a/app.log.1")), ["/a/app.log"]);
        assert_eq!(possible_origins(Path::new("/a/app-2026-01-31.log")), ["/a/app.log"]);
        assert!(possible_origins(Path::new("/a/app.log")).is_empty());
    }
}
