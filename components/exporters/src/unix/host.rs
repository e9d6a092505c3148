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
const MAX_FOLDERS: usize = 32;
/// The minimum page size of the kernel.
const PAGE: usize = 4096;
/// An upper bound on the line length of [`Pieces::Lines`] files.
const MAX_LINE: usize = 512;
/// The maximum file size, far above that of any real file.
const MAX_BYTES: usize = 16 << 20;

/// Directories in `/sys` from which only devices are needed. The kernel emits a uevent when those change.
const ANNOUNCED: [&str; 5] =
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
    pub announced: Option<u64>,
    open_proc: HashMap<String, File>,
    open_sys: HashMap<String, File>,
    /// Cached values of sysfs files that are constant for the lifetime of their device.
    fixed: HashMap<String, Option<f64>>,
    folders: HashMap<String, Folder>,
    /// The contents of files that several collectors need, cached for one scrape.
    shared: Vec<(&'static str, Arc<str>)>,
    buffer: Vec<u8>,
}

/// A cached listing of a sysfs directory.
#[derive(Default)]
struct Folder {
    open: Option<File>,
    /// The names and inode numbers, in the kernel's order.
    entries: Vec<(String, u64)>,
    sorted: Arc<[String]>,
    /// The value of [`Host::announced`] at the time of the listing.
    announced: Option<u64>,
}

impl Host {
    pub fn new(proc: &str, sys: &str, root: &str, udev: &str) -> Self {
        let [proc, sys, root, udev] = [proc, sys, root, udev].map(PathBuf::from);
        let (announced, open_proc, open_sys, fixed, folders, shared) = Default::default();
        let (deadline, buffer) = (Instant::now(), vec![0; 4 * PAGE]);
        Self {
            proc,
            sys,
            root,
            udev,
            deadline,
            announced,
            open_proc,
            open_sys,
            fixed,
            folders,
            shared,
            buffer,
        }
    }

    /// Starts a scrape.
    pub fn begin(&mut self, deadline: Instant) {
        self.deadline = deadline;
        self.shared.clear();
        self.announced = self.sys_number("kernel/uevent_seqnum").ok().map(|count| count as u64);
    }

    /// Reads a procfs file.
    pub fn proc(&mut self, path: &str) -> io::Result<String> {
        read(&self.proc, path, &mut self.open_proc, &mut self.buffer, Pieces::Any).map(text)
    }

    /// Reads a procfs file that the kernel generates in one piece, which is any file that is not a list.
    pub fn proc_whole(&mut self, path: &str) -> io::Result<String> {
        read(&self.proc, path, &mut self.open_proc, &mut self.buffer, Pieces::One).map(text)
    }

    /// Reads a procfs table with short lines. The kernel returns as many lines as fit in a page, so a read
    /// with space left is the last. A further read would make the kernel scan the table from the start.
    pub fn proc_table(&mut self, path: &str) -> io::Result<String> {
        read(&self.proc, path, &mut self.open_proc, &mut self.buffer, Pieces::Lines).map(text)
    }

    /// Reads a procfs file without keeping it open, for files that may disappear permanently.
    pub fn proc_once(&mut self, path: &str) -> io::Result<String> {
        let length = whole(&File::open(self.proc.join(path))?, &mut self.buffer, Pieces::Any)?;
        Ok(text(&self.buffer[..length]))
    }

    /// Like [`Self::proc_whole`], but reads once per scrape. Used for files that the kernel sums over all
    /// CPUs.
    pub fn shared(&mut self, path: &'static str) -> io::Result<Arc<str>> {
        if let Some((_, text)) = self.shared.iter().find(|(known, _)| *known == path) {
            return Ok(text.clone());
        }
        let text: Arc<str> = self.proc_whole(path)?.into();
        self.shared.push((path, text.clone()));
        Ok(text)
    }

    /// Reads a sysfs file, without trailing whitespace.
    pub fn sys(&mut self, path: &str) -> io::Result<String> {
        let bytes = read(&self.sys, path, &mut self.open_sys, &mut self.buffer, Pieces::One)?;
        Ok(text(bytes.trim_ascii_end()))
    }

    /// Reads a number from a sysfs file.
    pub fn sys_number(&mut self, path: &str) -> io::Result<f64> {
        let bytes = read(&self.sys, path, &mut self.open_sys, &mut self.buffer, Pieces::One)?;
        digits(bytes).map_or_else(|| number(&text(bytes)), Ok)
    }

    /// Reads and caches a constant number of a device that [`Self::sys_names`] has listed.
    pub fn sys_fixed(&mut self, path: &str) -> Option<f64> {
        if let Some(known) = self.fixed.get(path) {
            return *known;
        }
        let read = self.sys_number(path);
        self.open_sys.remove(path);
        if says_something(&read) {
            self.fixed.insert(path.to_owned(), read.as_ref().ok().copied());
        }
        read.ok()
    }

    /// Lists a sysfs directory, sorted by name. Drops the cached data of devices that were removed or
    /// replaced by another with the same name.
    pub fn sys_names(&mut self, path: &str) -> io::Result<Arc<[String]>> {
        if let Some(Folder { open: Some(open), entries, sorted, announced }) = self.folders.get_mut(path) {
            if announced.is_some() && *announced == self.announced && ANNOUNCED.contains(&path) {
                return Ok(sorted.clone());
            }
            *announced = self.announced;
            let mut known = entries.iter();
            let mut is_same = true;
            let listed = list(open, &mut |name, inode| {
                is_same &= known.next().is_some_and(|known| known.0.as_bytes() == name && known.1 == inode);
            });
            if listed.is_ok() && is_same && known.next().is_none() {
                return Ok(sorted.clone());
            }
        }
        let before = self.folders.remove(path).unwrap_or_default();
        let mut entries = Vec::new();
        let open = File::open(self.sys.join(path)).and_then(|open| {
            list(&open, &mut |name, inode| entries.push((text(name), inode))).map(|()| open)
        });
        if before.entries != entries {
            let here: HashMap<&str, u64> = entries.iter().map(|(name, inode)| (&**name, *inode)).collect();
            for (gone, _) in before.entries.iter().filter(|(name, inode)| here.get(&**name) != Some(inode)) {
                self.forget(&format!("{path}/{gone}"));
            }
        }
        // Empty directories are not kept open, because a removed sysfs directory looks empty.
        let open = Some(open?).filter(|_| !entries.is_empty() && self.folders.len() < MAX_FOLDERS);
        let mut sorted: Vec<String> = entries.iter().map(|(name, _)| name.clone()).collect();
        sorted.sort();
        let sorted: Arc<[String]> = sorted.into();
        self.folders.insert(
            path.to_owned(),
            Folder { open, entries, sorted: sorted.clone(), announced: self.announced },
        );
        Ok(sorted)
    }

    fn forget(&mut self, gone: &str) {
        let stays = |path: &str| {
            !path.strip_prefix(gone).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        };
        self.open_sys.retain(|path, _| stays(path));
        self.fixed.retain(|path, _| stays(path));
        self.folders.retain(|path, _| stays(path));
    }
}

/// Lists an open directory from its start.
fn list(folder: &File, each: &mut dyn FnMut(&[u8], u64)) -> io::Result<()> {
    rustix::fs::seek(folder, SeekFrom::Start(0))?;
    let mut buffer = [MaybeUninit::uninit(); PAGE];
    let mut entries = RawDir::new(folder, &mut buffer);
    while let Some(entry) = entries.next() {
        let entry = entry?;
        let name = entry.file_name().to_bytes();
        if name != b"." && name != b".." {
            each(name, entry.ino());
        }
    }
    Ok(())
}

/// How the kernel returns a file's contents, which determines when reading can stop.
#[derive(Clone, Copy)]
enum Pieces {
    /// In one read, like every sysfs file.
    One,
    /// As many whole lines per read as fit in a page.
    Lines,
    /// In any number of reads, until end of file.
    Any,
}

fn read<'a>(
    folder: &Path,
    path: &str,
    open: &mut HashMap<String, File>,
    buffer: &'a mut Vec<u8>,
    pieces: Pieces,
) -> io::Result<&'a [u8]> {
    if let Some(file) = open.get(path) {
        let length = whole(file, buffer, pieces);
        if says_something(&length) {
            return Ok(&buffer[..length?]);
        }
        // The device may have been replaced, so reopen the file.
        open.remove(path);
    }
    let file = File::open(folder.join(path))?;
    let length = whole(&file, buffer, pieces);
    if says_something(&length) && open.len() < MAX_OPEN {
        open.insert(path.to_owned(), file);
    }
    Ok(&buffer[..length?])
}

/// Returns whether a read succeeded or failed with `EINVAL`. That error is a valid, repeatable result, for
/// example for the speed of a device that has none.
fn says_something<T>(read: &io::Result<T>) -> bool {
    read.as_ref().err().is_none_or(|error| error.kind() == io::ErrorKind::InvalidInput)
}

/// Reads a file from offset 0, which makes the kernel regenerate it. Returns its length.
fn whole(file: &File, buffer: &mut Vec<u8>, pieces: Pieces) -> io::Result<usize> {
    let mut length = 0;
    loop {
        if length == buffer.len() {
            if length >= MAX_BYTES {
                return Err(wrong("the file is too large"));
            }
            buffer.resize(length * 2, 0);
        }
        // Start with one page, because for `/proc/sys` the kernel zeroes a buffer of the requested size.
        let end = if length == 0 { PAGE } else { buffer.len() };
        let more = file.read_at(&mut buffer[length..end], length as u64)?;
        length += more;
        let is_last = match pieces {
            Pieces::One => length < end,
            Pieces::Lines => more + MAX_LINE < PAGE && length + MAX_LINE < end,
            Pieces::Any => false,
        };
        if more == 0 || is_last {
            return Ok(length);
        }
    }
}

fn text(bytes: &[u8]) -> String {
    std::str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes).into_owned(), str::to_owned)
}

/// Lists a directory, sorted by name.
pub fn names(folder: &Path) -> io::Result<Vec<String>> {
    let entries = fs::read_dir(folder)?.flatten();
    let mut names: Vec<_> = entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
    names.sort();
    Ok(names)
}

/// Parses a decimal number, or a hexadecimal one with the prefix `0x`.
pub fn number(text: &str) -> io::Result<f64> {
    if let Some(number) = digits(text.as_bytes()) {
        return Ok(number);
    }
    let text = text.trim();
    let read = match text.strip_prefix("0x") {
        Some(hex) => u64::from_str_radix(hex, 16).ok().map(|number| number as f64),
        None => text.parse().ok(),
    };
    read.ok_or_else(|| wrong(&format!("{text:?} is not a number")))
}

/// A fast path for unsigned integers, which are the common case and slow to parse as floats.
fn digits(text: &[u8]) -> Option<f64> {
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
pub fn wrong(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_is_reread_from_the_start() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a");
        let mut host = Host::new(folder.path().to_str().unwrap(), "", "", "");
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
        let folder = tempfile::tempdir().unwrap();
        let mut host = Host::new("", folder.path().to_str().unwrap(), "", "");
        for round in 0..3 {
            let device = format!("net/veth{round}");
            fs::create_dir_all(folder.path().join(&device)).unwrap();
            for file in ["mtu", "ifindex"] {
                fs::write(folder.path().join(&device).join(file), round.to_string()).unwrap();
            }
            assert_eq!(*host.sys_names("net").unwrap(), [format!("veth{round}")]);
            assert_eq!(host.sys_number(&format!("{device}/mtu")).unwrap(), f64::from(round));
            assert_eq!(host.sys_fixed(&format!("{device}/ifindex")), Some(f64::from(round)));
            assert_eq!((host.open_sys.len(), host.fixed.len()), (1, 1));
            fs::remove_dir_all(folder.path().join("net")).unwrap();
        }
    }

    #[test]
    fn all_number_formats_are_parsed() {
        for (text, meant) in
            [(" 12\n", 12.0), ("0x1003", 4099.0), ("-1.5", -1.5), ("100000000000000000000", 1e20)]
        {
            assert_eq!(number(text).unwrap(), meant);
        }
        assert!(number("N/A").is_err() && number("").is_err());
    }
}
