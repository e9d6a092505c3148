//! Cached access to the host's procfs and sysfs files.

use std::fs::{self, File};
use std::io;
use std::mem::MaybeUninit;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use hashbrown::HashMap;
use rustix::fs::{RawDir, SeekFrom};

/// The maximum number of files kept open, for `/proc` and for `/sys` each. Re-reading an open file costs a
/// third of reopening it. Further files are opened on every read, so that a machine with a thousand network
/// devices does not exhaust the file descriptor limit.
const MAX_OPEN: usize = 256;
/// The maximum number of directories kept open.
const MAX_DIRS: usize = 32;
/// The minimum page size of the kernel.
const PAGE_SIZE: usize = 4096;
/// An upper bound on the line length of [`ReadMode::Lines`] files.
const MAX_LINE: usize = 512;
/// The maximum file size, far above that of any real file.
const MAX_BYTES: usize = 16 << 20;

/// Directories in `/sys` from which only devices are needed. The kernel emits a uevent when those change.
const UEVENT_DIRS: [&str; 5] =
    ["devices/system/cpu", "devices/system/clocksource", "class/nvme", "class/power_supply", "class/thermal"];

/// The host's `/proc`, `/sys`, root and udev directories, with caches of open files.
pub struct Host {
    pub proc: PathBuf,
    pub sys: PathBuf,
    pub root: PathBuf,
    pub udev: PathBuf,
    /// The deadline of the current scrape.
    pub deadline: Instant,
    /// The uevent sequence number at the start of the scrape. It increases when a device or module is added
    /// or removed (`kobject_uevent_env` in `lib/kobject_uevent.c`). `None` if `/sys` is not a real sysfs.
    pub uevent_seqnum: Option<u64>,
    open_proc: HashMap<String, File>,
    open_sys: HashMap<String, File>,
    /// Cached values of sysfs files that are constant for the lifetime of their device.
    constants: HashMap<String, Option<f64>>,
    dirs: HashMap<String, DirListing>,
    /// The contents of files that several collectors need, cached for one scrape.
    proc_cached: Vec<(&'static str, Arc<str>)>,
    buffer: Vec<u8>,
}

/// A cached listing of a sysfs directory.
#[derive(Default)]
struct DirListing {
    open: Option<File>,
    /// The names and inode numbers, in the kernel's order.
    entries: Vec<(String, u64)>,
    sorted: Arc<[String]>,
    /// The value of [`Host::uevent_seqnum`] at the time of the listing.
    uevent_seqnum: Option<u64>,
}

impl Host {
    pub fn new(proc: &str, sys: &str, root: &str, udev: &str) -> Self {
        let [proc, sys, root, udev] = [proc, sys, root, udev].map(PathBuf::from);
        let (uevent_seqnum, open_proc, open_sys, constants, dirs, proc_cached) = Default::default();
        let (deadline, buffer) = (Instant::now(), vec![0; 4 * PAGE_SIZE]);
        Self {
            proc,
            sys,
            root,
            udev,
            deadline,
            uevent_seqnum,
            open_proc,
            open_sys,
            constants,
            dirs,
            proc_cached,
            buffer,
        }
    }

    /// Starts a scrape.
    pub fn begin_scrape(&mut self, deadline: Instant) {
        self.deadline = deadline;
        self.proc_cached.clear();
        self.uevent_seqnum = self.sys_number("kernel/uevent_seqnum").ok().map(|count| count as u64);
    }

    /// Reads a procfs file.
    pub fn proc(&mut self, path: &str) -> io::Result<String> {
        read(&self.proc, path, &mut self.open_proc, &mut self.buffer, ReadMode::UntilEof).map(text)
    }

    /// Reads a procfs file that the kernel generates in one piece, which is any file that is not a list.
    pub fn proc_whole(&mut self, path: &str) -> io::Result<String> {
        read(&self.proc, path, &mut self.open_proc, &mut self.buffer, ReadMode::Single).map(text)
    }

    /// Reads a procfs table with short lines. The kernel returns as many lines as fit in a page, so a read
    /// with space left is the last. A further read would make the kernel scan the table from the start.
    pub fn proc_table(&mut self, path: &str) -> io::Result<String> {
        read(&self.proc, path, &mut self.open_proc, &mut self.buffer, ReadMode::Lines).map(text)
    }

    /// Reads a procfs file without keeping it open, for files that may disappear permanently.
    pub fn proc_once(&mut self, path: &str) -> io::Result<String> {
        let length = read_to_end(&File::open(self.proc.join(path))?, &mut self.buffer, ReadMode::UntilEof)?;
        Ok(text(&self.buffer[..length]))
    }

    /// Like [`Self::proc_whole`], but reads once per scrape. Used for files that the kernel sums over all
    /// CPUs.
    pub fn proc_cached(&mut self, path: &'static str) -> io::Result<Arc<str>> {
        if let Some((_, text)) = self.proc_cached.iter().find(|(cached, _)| *cached == path) {
            return Ok(text.clone());
        }
        let text: Arc<str> = self.proc_whole(path)?.into();
        self.proc_cached.push((path, text.clone()));
        Ok(text)
    }

    /// Reads a sysfs file, without trailing whitespace.
    pub fn sys(&mut self, path: &str) -> io::Result<String> {
        let bytes = read(&self.sys, path, &mut self.open_sys, &mut self.buffer, ReadMode::Single)?;
        Ok(text(bytes.trim_ascii_end()))
    }

    /// Reads a number from a sysfs file.
    pub fn sys_number(&mut self, path: &str) -> io::Result<f64> {
        let bytes = read(&self.sys, path, &mut self.open_sys, &mut self.buffer, ReadMode::Single)?;
        parse_unsigned(bytes).map_or_else(|| number(&text(bytes)), Ok)
    }

    /// Reads and caches a constant number of a device that [`Self::sys_names`] has listed.
    pub fn sys_constant(&mut self, path: &str) -> Option<f64> {
        if let Some(cached) = self.constants.get(path) {
            return *cached;
        }
        let result = self.sys_number(path);
        self.open_sys.remove(path);
        if is_definitive(&result) {
            self.constants.insert(path.to_owned(), result.as_ref().ok().copied());
        }
        result.ok()
    }

    /// Lists a sysfs directory, sorted by name. Drops the cached data of devices that were removed or
    /// replaced by another with the same name.
    pub fn sys_names(&mut self, path: &str) -> io::Result<Arc<[String]>> {
        if let Some(DirListing { open: Some(open), entries, sorted, uevent_seqnum }) = self.dirs.get_mut(path)
        {
            if uevent_seqnum.is_some() && *uevent_seqnum == self.uevent_seqnum && UEVENT_DIRS.contains(&path)
            {
                return Ok(sorted.clone());
            }
            *uevent_seqnum = self.uevent_seqnum;
            let mut cached = entries.iter();
            let mut is_same = true;
            let listed = list_dir(open, &mut |name, inode| {
                is_same &=
                    cached.next().is_some_and(|cached| cached.0.as_bytes() == name && cached.1 == inode);
            });
            if listed.is_ok() && is_same && cached.next().is_none() {
                return Ok(sorted.clone());
            }
        }
        let previous = self.dirs.remove(path).unwrap_or_default();
        let mut entries = Vec::new();
        let open = File::open(self.sys.join(path)).and_then(|open| {
            list_dir(&open, &mut |name, inode| entries.push((text(name), inode))).map(|()| open)
        });
        if previous.entries != entries {
            let present: HashMap<&str, u64> = entries.iter().map(|(name, inode)| (&**name, *inode)).collect();
            for (removed, _) in
                previous.entries.iter().filter(|(name, inode)| present.get(&**name) != Some(inode))
            {
                self.evict(&format!("{path}/{removed}"));
            }
        }
        // Empty directories are not kept open, because a removed sysfs directory looks empty.
        let open = open?;
        let keep_open = !entries.is_empty() && self.dirs.len() < MAX_DIRS;
        let open = keep_open.then_some(open);
        let mut sorted: Vec<String> = entries.iter().map(|(name, _)| name.clone()).collect();
        sorted.sort();
        let sorted: Arc<[String]> = sorted.into();
        self.dirs.insert(
            path.to_owned(),
            DirListing { open, entries, sorted: sorted.clone(), uevent_seqnum: self.uevent_seqnum },
        );
        Ok(sorted)
    }

    fn evict(&mut self, removed: &str) {
        let is_retained = |path: &str| {
            !path.strip_prefix(removed).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        };
        self.open_sys.retain(|path, _| is_retained(path));
        self.constants.retain(|path, _| is_retained(path));
        self.dirs.retain(|path, _| is_retained(path));
    }
}

/// Lists an open directory from its start.
fn list_dir(dir: &File, visit: &mut dyn FnMut(&[u8], u64)) -> io::Result<()> {
    rustix::fs::seek(dir, SeekFrom::Start(0))?;
    let mut buffer = [MaybeUninit::uninit(); PAGE_SIZE];
    let mut entries = RawDir::new(dir, &mut buffer);
    while let Some(entry) = entries.next() {
        let entry = entry?;
        let name = entry.file_name().to_bytes();
        if name != b"." && name != b".." {
            visit(name, entry.ino());
        }
    }
    Ok(())
}

/// How the kernel returns a file's contents, which determines when reading can stop.
#[derive(Clone, Copy)]
enum ReadMode {
    /// In one read, like every sysfs file.
    Single,
    /// As many whole lines per read as fit in a page.
    Lines,
    /// In any number of reads, until end of file.
    UntilEof,
}

fn read<'a>(
    dir: &Path,
    path: &str,
    open: &mut HashMap<String, File>,
    buffer: &'a mut Vec<u8>,
    mode: ReadMode,
) -> io::Result<&'a [u8]> {
    if let Some(file) = open.get(path) {
        let length = read_to_end(file, buffer, mode);
        if is_definitive(&length) {
            return Ok(&buffer[..length?]);
        }
        // The device may have been replaced, so reopen the file.
        open.remove(path);
    }
    let file = File::open(dir.join(path))?;
    let length = read_to_end(&file, buffer, mode);
    if is_definitive(&length) && open.len() < MAX_OPEN {
        open.insert(path.to_owned(), file);
    }
    Ok(&buffer[..length?])
}

/// Returns whether a read succeeded or failed with `EINVAL`. That error is a valid, repeatable result, for
/// example for the speed of a device that has none.
fn is_definitive<T>(result: &io::Result<T>) -> bool {
    result.as_ref().err().is_none_or(|error| error.kind() == io::ErrorKind::InvalidInput)
}

/// Reads a file from offset 0, which makes the kernel regenerate it. Returns its length.
fn read_to_end(file: &File, buffer: &mut Vec<u8>, mode: ReadMode) -> io::Result<usize> {
    let mut length = 0;
    loop {
        if length == buffer.len() {
            if length >= MAX_BYTES {
                return Err(invalid_data("the file is too large"));
            }
            buffer.resize(length * 2, 0);
        }
        // Start with one page, because for `/proc/sys` the kernel zeroes a buffer of the requested size.
        let end = if length == 0 { PAGE_SIZE } else { buffer.len() };
        let bytes_read = file.read_at(&mut buffer[length..end], length as u64)?;
        length += bytes_read;
        let is_last = match mode {
            ReadMode::Single => length < end,
            ReadMode::Lines => bytes_read + MAX_LINE < PAGE_SIZE && length + MAX_LINE < end,
            ReadMode::UntilEof => false,
        };
        if bytes_read == 0 || is_last {
            return Ok(length);
        }
    }
}

fn text(bytes: &[u8]) -> String {
    std::str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes).into_owned(), str::to_owned)
}

/// Lists a directory, sorted by name.
pub fn names(dir: &Path) -> io::Result<Vec<String>> {
    let entries = fs::read_dir(dir)?.flatten();
    let mut names: Vec<_> = entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
    names.sort();
    Ok(names)
}

/// Parses a decimal number, or a hexadecimal one with the prefix `0x`.
pub fn number(text: &str) -> io::Result<f64> {
    if let Some(number) = parse_unsigned(text.as_bytes()) {
        return Ok(number);
    }
    let text = text.trim();
    let parsed = match text.strip_prefix("0x") {
        Some(hex) => u64::from_str_radix(hex, 16).ok().map(|number| number as f64),
        None => text.parse().ok(),
    };
    parsed.ok_or_else(|| invalid_data(&format!("{text:?} is not a number")))
}

/// A fast path for unsigned integers, which are the common case and slow to parse as floats.
fn parse_unsigned(text: &[u8]) -> Option<f64> {
    let text = text.trim_ascii();
    let mut number: u64 = 0;
    for digit in text {
        if !digit.is_ascii_digit() {
            return None;
        }
        number = number.checked_mul(10)?.checked_add(u64::from(digit - b'0'))?;
    }
    (!text.is_empty()).then_some(number as f64)
}

/// Builds an error for kernel data that cannot be parsed.
pub fn invalid_data(message: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, message.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_is_reread_from_the_start() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a");
        let mut host = Host::new(dir.path().to_str().unwrap(), "", "", "");
        fs::write(&path, "one\n".repeat(9_000)).unwrap();
        for read in [Host::proc, Host::proc_whole, Host::proc_table, Host::proc_once] {
            assert_eq!(read(&mut host, "a").unwrap().lines().count(), 9_000);
        }
        fs::write(&path, "two\n").unwrap();
        assert_eq!(host.proc("a").unwrap(), "two\n");
        assert!(host.proc("none").is_err());
    }

    #[test]
    fn removed_devices_are_evicted_from_caches() {
        let dir = tempfile::tempdir().unwrap();
        let mut host = Host::new("", dir.path().to_str().unwrap(), "", "");
        for round in 0..3 {
            let device = format!("net/veth{round}");
            fs::create_dir_all(dir.path().join(&device)).unwrap();
            for file in ["mtu", "ifindex"] {
                fs::write(dir.path().join(&device).join(file), round.to_string()).unwrap();
            }
            assert_eq!(*host.sys_names("net").unwrap(), [format!("veth{round}")]);
            assert_eq!(host.sys_number(&format!("{device}/mtu")).unwrap(), f64::from(round));
            assert_eq!(host.sys_constant(&format!("{device}/ifindex")), Some(f64::from(round)));
            assert_eq!((host.open_sys.len(), host.constants.len()), (1, 1));
            fs::remove_dir_all(dir.path().join("net")).unwrap();
        }
    }

    #[test]
    fn all_number_formats_are_parsed() {
        for (text, expected) in
            [(" 12\n", 12.0), ("0x1003", 4099.0), ("-1.5", -1.5), ("100000000000000000000", 1e20)]
        {
            assert_eq!(number(text).unwrap(), expected);
        }
        assert!(number("N/A").is_err() && number("").is_err());
    }
}
