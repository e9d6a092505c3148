//! The index page of `/debug/pprof`: CPU time by thread name, memory usage and the available profiles.

use std::fmt::Write as _;
use std::fs;

/// The end of the page.
const PROFILES: &str = "
Profiles, for go tool pprof and pyroscope.scrape:
  /debug/pprof/profile?seconds=30  CPU time
  /debug/pprof/heap                memory in use
  /debug/pprof/allocs              all allocations
";

/// Lines of `/proc/self/status` that are shown (proc(5)).
const MEMORY_FIELDS: [&str; 6] = ["VmHWM", "VmRSS", "RssAnon", "RssFile", "VmSwap", "Threads"];

/// CPU time and memory as text.
pub async fn index() -> String {
    let pid = std::process::id();
    let mut page = format!("collector, process {pid}\n\nCPU time by thread name, in seconds:\n");
    // Writing to a string never fails.
    for (name, (threads, seconds)) in threads() {
        let _ = writeln!(page, "  {name:<16} {seconds:>10.2}  ({threads})");
    }
    page.push_str("\nMemory:\n");
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    for line in status.lines().filter(|line| MEMORY_FIELDS.iter().any(|name| line.starts_with(name))) {
        let _ = writeln!(page, "  {}", line.replace('\t', " "));
    }
    page + PROFILES
}

/// Returns the count and CPU time of threads by name, highest time first.
fn threads() -> Vec<(String, (usize, f64))> {
    let mut names = std::collections::BTreeMap::<String, (usize, f64)>::new();
    for thread in fs::read_dir("/proc/self/task").into_iter().flatten().flatten() {
        // The thread may have exited.
        let Some((name, ticks)) =
            fs::read_to_string(thread.path().join("stat")).ok().and_then(|stat| parse_cpu_ticks(&stat))
        else {
            continue;
        };
        let (count, seconds) = names.entry(name).or_default();
        *count += 1;
        *seconds += ticks as f64 / ticks_per_second();
    }
    let mut threads: Vec<_> = names.into_iter().collect();
    threads.sort_by(|(_, (_, left)), (_, (_, right))| right.total_cmp(left));
    threads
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

/// Name and clock ticks of a `/proc/PID/stat`: the fields `comm`, `utime` and `stime` (proc(5)). A name may
/// hold spaces and brackets.
fn parse_cpu_ticks(stat: &str) -> Option<(String, u64)> {
    let (head, fields) = stat.rsplit_once(") ")?;
    let name = head.split_once('(')?.1;
    // `fields` starts at field 3, and `utime` is field 14.
    let mut times = fields.split(' ').skip(14 - 3);
    let (user, system): (u64, u64) = (times.next()?.parse().ok()?, times.next()?.parse().ok()?);
    Some((name.to_owned(), user + system))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_cpu_time_with_any_thread_name() {
        let stat = "1234 (a) b (c) S 1 1234 1234 0 -1 4194560 100 0 0 0 250 50 0 0 20 0 4 0 100 1000 10 18446744073709551615";
        assert_eq!(parse_cpu_ticks(stat), Some(("a) b (c".to_owned(), 300)));
        assert_eq!(parse_cpu_ticks("nonsense"), None);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn lists_threads_of_this_process() {
        assert!(threads().iter().map(|(_, (count, _))| count).sum::<usize>() >= 1);
    }
}
