//! The resource usage of a process, read from `/proc/<pid>` (proc(5)). Linux only.

use std::io;
use std::path::Path;
use std::time::Duration;

/// CPU time and memory of one process.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ProcessStats {
    /// User and system time of all its threads since its start, in seconds; resolution 10 ms.
    pub cpu_seconds: f64,
    /// Resident memory now, in bytes.
    pub rss_bytes: u64,
    /// The resident memory that is not file-backed, which the kernel cannot reclaim.
    pub anonymous_bytes: u64,
    /// The peak resident memory in bytes.
    pub peak_rss_bytes: u64,
    /// The total time that the current threads have waited for a CPU, in seconds, or 0 if the kernel does not
    /// report it.
    pub cpu_wait_seconds: f64,
}

impl ProcessStats {
    /// Reads the statistics of a running process.
    ///
    /// # Errors
    ///
    /// Fails if the process does not exist or the files have an unexpected format.
    pub fn read(pid: u32) -> io::Result<Self> {
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
        let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
        let missing =
            |field| io::Error::new(io::ErrorKind::InvalidData, format!("/proc/{pid}: missing {field}"));
        let ticks = cpu_ticks(&stat).ok_or_else(|| missing("CPU times"))?;
        Ok(Self {
            cpu_seconds: ticks as f64 / ticks_per_second(),
            rss_bytes: kilobytes(&status, "VmRSS:").ok_or_else(|| missing("VmRSS"))?,
            anonymous_bytes: kilobytes(&status, "RssAnon:").ok_or_else(|| missing("RssAnon"))?,
            peak_rss_bytes: kilobytes(&status, "VmHWM:").ok_or_else(|| missing("VmHWM"))?,
            cpu_wait_seconds: thread_waits(pid).map(|(_, waited)| waited).sum::<Duration>().as_secs_f64(),
        })
    }
}

/// Returns the total size of the files in a directory, recursively.
#[must_use]
pub fn dir_size(dir: &Path) -> u64 {
    let size = |entry: std::fs::DirEntry| {
        let metadata = entry.metadata().ok()?;
        Some(if metadata.is_dir() { dir_size(&entry.path()) } else { metadata.len() })
    };
    std::fs::read_dir(dir).into_iter().flatten().flatten().filter_map(size).sum()
}

/// The ID of each thread and how long it has waited for a CPU: the second field of its `schedstat`
/// (Documentation/scheduler/sched-stats.rst).
pub fn thread_waits(pid: u32) -> impl Iterator<Item = (u32, Duration)> {
    thread_times(pid, 1)
}

/// The ID of each thread and how long it has run.
pub(crate) fn thread_run_times(pid: u32) -> impl Iterator<Item = (u32, Duration)> {
    thread_times(pid, 0)
}

fn thread_times(pid: u32, field: usize) -> impl Iterator<Item = (u32, Duration)> {
    let threads = std::fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    let time = move |thread: std::fs::DirEntry| {
        let text = std::fs::read_to_string(thread.path().join("schedstat")).ok()?;
        let nanoseconds = text.split_ascii_whitespace().nth(field)?.parse().ok()?;
        Some((thread.file_name().to_str()?.parse().ok()?, Duration::from_nanos(nanoseconds)))
    };
    threads.filter_map(time)
}

/// Returns the unit of the CPU times in `/proc`.
#[cfg(unix)]
fn ticks_per_second() -> f64 {
    rustix::param::clock_ticks_per_second() as f64
}

/// Windows has no `/proc`, so there are no ticks to convert.
#[cfg(windows)]
fn ticks_per_second() -> f64 {
    1.0
}

/// Fields 14 and 15 (utime, stime); the second field is the name in parentheses, which may hold spaces and
/// parentheses itself.
fn cpu_ticks(stat: &str) -> Option<u64> {
    let mut fields = stat.rsplit_once(')')?.1.split_ascii_whitespace().skip(11);
    let (user, system): (u64, u64) = (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
    Some(user + system)
}

fn kilobytes(status: &str, field: &str) -> Option<u64> {
    let line = status.lines().find_map(|l| l.strip_prefix(field))?;
    line.trim().strip_suffix("kB")?.trim().parse::<u64>().ok().map(|kb| kb * 1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[cfg(target_os = "linux")]
    #[test]
    fn reads_cpu_time_and_memory_of_this_process() {
        let before = ProcessStats::read(std::process::id()).unwrap();
        let mut work = vec![1_u64; 4 << 20];
        while ProcessStats::read(std::process::id()).unwrap().cpu_seconds < before.cpu_seconds + 0.02 {
            work.iter_mut().for_each(|w| *w = w.wrapping_mul(3));
        }
        let after = ProcessStats::read(std::process::id()).unwrap();
        assert!(
            after.rss_bytes > (16 << 20) && after.peak_rss_bytes >= after.rss_bytes,
            "{after:?} with {}",
            work[0]
        );
    }

    #[test]
    fn parentheses_in_the_name_do_not_shift_fields() {
        assert_eq!(cpu_ticks("12 (a) (b c) R 1 2 3 4 5 6 7 8 9 10 40 2 0 0"), Some(42));
        assert_eq!(cpu_ticks("12 (a"), None);
        assert_eq!(kilobytes("VmHWM:\t  20 kB\nVmRSS:\t  10 kB\n", "VmRSS:"), Some(10_240));
    }

    #[test]
    fn missing_process_is_an_error() {
        assert!(ProcessStats::read(u32::MAX).is_err());
    }
}
