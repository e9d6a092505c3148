//! Reads the procfs files of a process (<https://man7.org/linux/man-pages/man5/proc_pid.5.html>).

use std::fs;
use std::io;
use std::ops::AddAssign;
use std::path::Path;

use crate::unix::number;

/// Clock ticks per second in the kernel's files (`USER_HZ`).
const TICKS_PER_SECOND: f64 = 100.0;

/// Identifies a process even if its PID is reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ProcessId {
    pub pid: u32,
    /// The start time in clock ticks since boot.
    pub start: u64,
}

/// The properties of a process that are read once, for matching.
#[derive(Debug)]
pub struct ProcessInfo {
    pub pid: u32,
    pub comm: String,
    pub cmdline: Vec<String>,
    pub cgroups: Vec<String>,
    pub uid: String,
    /// The start time as a Unix timestamp.
    pub start_seconds: f64,
}

impl ProcessInfo {
    pub fn read(dir: &Path, stat: &Stat, boot_time: f64) -> io::Result<Self> {
        let text = fs::read(dir.join("cmdline"))?;
        let text = String::from_utf8_lossy(&text);
        let cmdline = text.trim_end_matches('\0').split('\0').map(str::to_owned);
        let status = read_status(dir)?;
        let cgroups = fs::read_to_string(dir.join("cgroup")).unwrap_or_default();
        let ids = field(&status, "Uid:").unwrap_or_default();
        Ok(Self {
            pid: stat.id.pid,
            comm: stat.comm.clone(),
            cmdline: if text.is_empty() { Vec::new() } else { cmdline.collect() },
            cgroups: cgroups
                .lines()
                .filter_map(|line| Some(line.splitn(3, ':').nth(2)?.to_owned()))
                .collect(),
            uid: ids.split_whitespace().nth(1).unwrap_or_default().to_owned(), // The effective UID.
            start_seconds: boot_time + stat.id.start as f64 / TICKS_PER_SECOND,
        })
    }

    /// Formats the start time as Go does: `2020-09-13 12:26:45.4 +0000 UTC`.
    pub fn start_time(&self) -> String {
        let milliseconds = (self.start_seconds * 1000.0).round() as i64;
        let time = jiff::Timestamp::from_millisecond(milliseconds).unwrap_or_default();
        go_compat::time::Time::new(time, &jiff::tz::TimeZone::UTC).to_string()
    }
}

/// The monotonic counters of a process or thread.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Counters {
    pub user: f64,
    pub system: f64,
    pub read: f64,
    pub written: f64,
    pub major_faults: f64,
    pub minor_faults: f64,
    pub voluntary_switches: f64,
    pub involuntary_switches: f64,
}

impl Counters {
    fn zip_with(self, other: Self, combine: impl Fn(f64, f64) -> f64) -> Self {
        Self {
            user: combine(self.user, other.user),
            system: combine(self.system, other.system),
            read: combine(self.read, other.read),
            written: combine(self.written, other.written),
            major_faults: combine(self.major_faults, other.major_faults),
            minor_faults: combine(self.minor_faults, other.minor_faults),
            voluntary_switches: combine(self.voluntary_switches, other.voluntary_switches),
            involuntary_switches: combine(self.involuntary_switches, other.involuntary_switches),
        }
    }

    /// Returns the increase since `before`.
    pub fn increase_since(self, before: Self) -> Self {
        self.zip_with(before, |now, before| (now - before).max(0.0))
    }
}

impl AddAssign for Counters {
    fn add_assign(&mut self, increment: Self) {
        *self = self.zip_with(increment, |total, other| total + other);
    }
}

/// The contents of the `stat` file of a process or thread.
pub struct Stat {
    pub id: ProcessId,
    pub comm: String,
    pub state: char,
    pub parent: u32,
    pub threads: f64,
    pub virtual_bytes: f64,
    pub resident_bytes: f64,
    counts: Counters,
}

impl Stat {
    pub fn read(dir: &Path) -> io::Result<Self> {
        let text = fs::read(dir.join("stat"))?;
        let text = String::from_utf8_lossy(&text);
        let invalid = || io::Error::new(io::ErrorKind::InvalidData, "malformed stat file");
        // The name may contain parentheses and spaces.
        let (start, end) = text.find('(').zip(text.rfind(')')).ok_or_else(invalid)?;
        let fields: Vec<&str> = text.get(end + 2..).unwrap_or_default().split_ascii_whitespace().collect();
        // Fields are numbered as in the man page, where the state is field 3.
        let field =
            |position: usize| fields.get(position - 3).ok_or_else(invalid).and_then(|text| number(text));
        Ok(Self {
            id: ProcessId { pid: number(&text[..start])? as u32, start: field(22)? as u64 },
            comm: text[start + 1..end].to_owned(),
            state: fields.first().and_then(|state| state.chars().next()).ok_or_else(invalid)?,
            parent: field(4)? as u32,
            threads: field(20)?,
            virtual_bytes: field(23)?,
            resident_bytes: field(24)? * rustix::param::page_size() as f64,
            counts: Counters {
                user: field(14)? / TICKS_PER_SECOND,
                system: field(15)? / TICKS_PER_SECOND,
                major_faults: field(12)?,
                minor_faults: field(10)?,
                ..Counters::default()
            },
        })
    }
}

/// Returns the counters, the swapped memory in bytes, and whether the I/O counters were unreadable.
pub fn counts(dir: &Path, stat: &Stat) -> io::Result<(Counters, f64, bool)> {
    let status = read_status(dir)?;
    let io = fs::read_to_string(dir.join("io"));
    let status_field = |name| field(&status, name).and_then(first_number).unwrap_or_default();
    let io_field =
        |name| io.as_ref().ok().and_then(|text| first_number(field(text, name)?)).unwrap_or_default();
    let counts = Counters {
        read: io_field("read_bytes:"),
        written: io_field("write_bytes:"),
        voluntary_switches: status_field("voluntary_ctxt_switches:"),
        involuntary_switches: status_field("nonvoluntary_ctxt_switches:"),
        ..stat.counts
    };
    Ok((counts, status_field("VmSwap:") * 1024.0, io.is_err()))
}

/// Returns the proportional set size and proportional swap, in bytes.
pub fn read_proportional_memory(dir: &Path) -> io::Result<[f64; 2]> {
    let text = fs::read_to_string(dir.join("smaps_rollup"))?;
    Ok(["Pss:", "SwapPss:"]
        .map(|name| field(&text, name).and_then(first_number).unwrap_or_default() * 1024.0))
}

/// Returns the number of open files, if readable, and its soft limit.
pub fn read_open_files(dir: &Path) -> io::Result<(Option<f64>, f64)> {
    let open = fs::read_dir(dir.join("fd")).map(|entries| entries.count() as f64).ok();
    let limits = fs::read_to_string(dir.join("limits"))?;
    let limit = field(&limits, "Max open files").and_then(first_number).unwrap_or(f64::INFINITY);
    Ok((open, limit))
}

/// Returns the kernel function in which the task is waiting.
pub fn wait_channel(dir: &Path) -> Option<String> {
    fs::read_to_string(dir.join("wchan")).ok().filter(|name| !matches!(&**name, "" | "0"))
}

/// Reads the `status` file. It contains the process name, which need not be UTF-8: the kernel truncates it to
/// 15 bytes, even within a character.
fn read_status(dir: &Path) -> io::Result<String> {
    Ok(String::from_utf8_lossy(&fs::read(dir.join("status"))?).into_owned())
}

fn field<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    text.lines().find_map(|line| line.strip_prefix(name))
}

fn first_number(text: &str) -> Option<f64> {
    text.split_ascii_whitespace().next()?.parse().ok()
}

/// Fuzzing entry point for the procfs directory of a process.
pub fn fuzz(dir: &Path) {
    if let Ok(stat) = Stat::read(dir) {
        drop(ProcessInfo::read(dir, &stat, 0.0).map(|info| info.start_time()));
        drop(counts(dir, &stat));
    }
    drop(read_proportional_memory(dir));
    drop(read_open_files(dir));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn process_name_need_not_be_utf8() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("stat"), format!("1 (a) S{}", " 1".repeat(21))).unwrap();
        fs::write(dir.path().join("status"), b"Name:\ta\xc3\nUid:\t1\t2\t3\t4\n").unwrap();
        fs::write(dir.path().join("cmdline"), "").unwrap();
        let stat = Stat::read(dir.path()).unwrap();
        assert_eq!(ProcessInfo::read(dir.path(), &stat, 0.0).unwrap().uid, "2");
        assert!(counts(dir.path(), &stat).is_ok());
    }
}
