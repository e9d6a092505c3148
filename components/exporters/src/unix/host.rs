//! The files in which a machine tells about itself.

use std::fs::{self, File};
use std::io;
use std::mem::MaybeUninit;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use hashbrown::HashMap;
use rustix::fs::{RawDir, SeekFrom};

/// How many files stay open below `/proc`, and how many below `/sys`. Reading one anew costs a third of
/// opening it again; more than these are opened each time, so that a machine with a thousand network devices
/// does not use up the process's limit.
const MAX_OPEN: usize = 256;
/// How many folders stay open.
const MAX_FOLDERS: usize = 32;
/// The kernel's pages have at least so many bytes.
const PAGE: usize = 4096;
/// More than the lines of [`Pieces::Lines`] have.
const MAX_LINE: usize = 512;
/// Far more than any of these files has.
const MAX_BYTES: usize = 16 << 20;

/// Folders below `/sys` of which only devices are wanted, and the kernel announces those.
const ANNOUNCED: [&str; 5] =
    ["devices/system/cpu", "devices/system/clocksource", "class/nvme", "class/power_supply", "class/thermal"];

/// `/proc`, `/sys` and others, wherever they are mounted.
pub struct Host {
    pub proc: PathBuf,
    pub sys: PathBuf,
    pub root: PathBuf,
    pub udev: PathBuf,
    /// Until when whoever scrapes waits.
    pub deadline: Instant,
    /// How often the kernel had announced a device or a module, come or gone, when the scrape began:
    /// `kobject_uevent_env` in `lib/kobject_uevent.c` counts that. None if `/sys` is not a kernel's.
    pub announced: Option<u64>,
    open_proc: HashMap<String, File>,
    open_sys: HashMap<String, File>,
    /// What files below `/sys` have said that say the same as long as their device is there.
    fixed: HashMap<String, Option<f64>>,
    folders: HashMap<String, Folder>,
    /// What files have said in this scrape that several collectors need.
    shared: Vec<(&'static str, Arc<str>)>,
    buffer: Vec<u8>,
}

/// A folder below `/sys` that was listed.
#[derive(Default)]
struct Folder {
    open: Option<File>,
    /// Names and the files that they stood for, in the kernel's order.
    entries: Vec<(String, u64)>,
    sorted: Arc<[String]>,
    /// [`Host::announced`] when it was listed.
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

    /// Begins a scrape.
    pub fn begin(&mut self, deadline: Instant) {
        self.deadline = deadline;
        self.shared.clear();
        self.announced = self.sys_number("kernel/uevent_seqnum").ok().map(|count| count as u64);
    }

    /// What a file below `/proc` says now.
    pub fn proc(&mut self, path: &str) -> io::Result<String> {
        read(&self.proc, path, &mut self.open_proc, &mut self.buffer, Pieces::Any).map(text)
    }

    /// The same of a file that the kernel writes in one go, as it does all that are no lists.
    pub fn proc_whole(&mut self, path: &str) -> io::Result<String> {
        read(&self.proc, path, &mut self.open_proc, &mut self.buffer, Pieces::One).map(text)
    }

    /// What a table below `/proc` says now whose lines are short: the kernel gives as many as fit into a
    /// page, so that a piece which leaves room for more is the last. Asking for another one would make it
    /// search from the start.
    pub fn proc_table(&mut self, path: &str) -> io::Result<String> {
        read(&self.proc, path, &mut self.open_proc, &mut self.buffer, Pieces::Lines).map(text)
    }

    /// What a file below `/proc` says that does not stay open, as it may be gone for good the next time.
    pub fn proc_once(&mut self, path: &str) -> io::Result<String> {
        let length = whole(&File::open(self.proc.join(path))?, &mut self.buffer, Pieces::Any)?;
        Ok(text(&self.buffer[..length]))
    }

    /// As [`Self::proc_whole`], once in a scrape: for what the kernel adds up from all CPUs.
    pub fn shared(&mut self, path: &'static str) -> io::Result<Arc<str>> {
        if let Some((_, text)) = self.shared.iter().find(|(known, _)| *known == path) {
            return Ok(text.clone());
        }
        let text: Arc<str> = self.proc_whole(path)?.into();
        self.shared.push((path, text.clone()));
        Ok(text)
    }

    /// What a file below `/sys` says now, without the end of its line.
    pub fn sys(&mut self, path: &str) -> io::Result<String> {
        let bytes = read(&self.sys, path, &mut self.open_sys, &mut self.buffer, Pieces::One)?;
        Ok(text(bytes.trim_ascii_end()))
    }

    /// The number in a file below `/sys`.
    pub fn sys_number(&mut self, path: &str) -> io::Result<f64> {
        let bytes = read(&self.sys, path, &mut self.open_sys, &mut self.buffer, Pieces::One)?;
        digits(bytes).map_or_else(|| number(&text(bytes)), Ok)
    }

    /// The number in a file that never changes, of a device that [`Self::sys_names`] has found.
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

    /// What is in a folder below `/sys`, by name. What is kept of a device is forgotten when it has gone, or
    /// another one has taken its name.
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
        // Below `/sys`, a folder that was removed looks like an empty one.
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

/// Reads a folder from its start.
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

/// In what a file comes.
#[derive(Clone, Copy)]
enum Pieces {
    /// All at once, as everything below `/sys`.
    One,
    /// Lines, as many as fit into a page.
    Lines,
    /// Only the end of the file tells.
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
        // The device may be another one by now.
        open.remove(path);
    }
    let file = File::open(folder.join(path))?;
    let length = whole(&file, buffer, pieces);
    if says_something(&length) && open.len() < MAX_OPEN {
        open.insert(path.to_owned(), file);
    }
    Ok(&buffer[..length?])
}

/// A device that has no speed answers that the question is invalid, each time.
fn says_something<T>(read: &io::Result<T>) -> bool {
    read.as_ref().err().is_none_or(|error| error.kind() == io::ErrorKind::InvalidInput)
}

/// The kernel writes such a file anew for whoever reads it from the start. Gives its length.
fn whole(file: &File, buffer: &mut Vec<u8>, pieces: Pieces) -> io::Result<usize> {
    let mut length = 0;
    loop {
        if length == buffer.len() {
            if length >= MAX_BYTES {
                return Err(wrong("the file is too large"));
            }
            buffer.resize(length * 2, 0);
        }
        // The kernel clears as much memory as it is asked for below `/proc/sys`.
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

/// What is in a folder, by name.
pub fn names(folder: &Path) -> io::Result<Vec<String>> {
    let entries = fs::read_dir(folder)?.flatten();
    let mut names: Vec<_> = entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
    names.sort();
    Ok(names)
}

/// A number as the kernel writes it: decimal, or hexadecimal after `0x`.
pub fn number(text: &str) -> io::Result<f64> {
    if let Some(number) = digits(text.as_bytes()) {
        return Ok(number);
    }
    let text = text.trim();
    let read = match text.strip_prefix("0x") {
        Some(hex) => u64::from_str_radix(hex, 16).ok().map(|number| number as f64),
        None => text.parse().ok(),
    };
    read.ok_or_else(|| wrong(&format!("{text:?} is no number")))
}

/// What most numbers are, and a parser of floats takes long for.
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

/// The kernel says something that is not understood.
pub fn wrong(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_read_from_its_start_each_time() {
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
    fn nothing_is_kept_of_devices_that_have_gone() {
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
    fn numbers_are_read_in_all_spellings() {
        for (text, meant) in
            [(" 12\n", 12.0), ("0x1003", 4099.0), ("-1.5", -1.5), ("100000000000000000000", 1e20)]
        {
            assert_eq!(number(text).unwrap(), meant);
        }
        assert!(number("N/A").is_err() && number("").is_err());
    }
}
