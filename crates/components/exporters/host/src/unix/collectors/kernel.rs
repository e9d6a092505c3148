//! Collectors for general kernel statistics.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use component::exporter::Page;

use super::super::host::{Host, invalid_data, names, number};

pub fn loadavg(host: &mut Host, out: &mut Page) -> io::Result<()> {
    let text = host.proc_whole("loadavg")?;
    for (minutes, load) in ["1", "5", "15"].iter().zip(text.split(' ')) {
        out.gauge(format_args!("node_load{minutes}"), format_args!("{minutes}m load average."))
            .add_unlabeled(number(load)?);
    }
    Ok(())
}

/// Collects the number of open files and its limit.
pub fn filefd(host: &mut Host, out: &mut Page) -> io::Result<()> {
    let text = host.proc_whole("sys/fs/file-nr")?;
    let [open, _, max] = text.split_ascii_whitespace().collect::<Vec<_>>()[..] else {
        return Err(invalid_data("expected three numbers in file-nr"));
    };
    out.gauge("node_filefd_allocated", "Number of allocated file descriptors.").add_unlabeled(number(open)?);
    out.gauge("node_filefd_maximum", "Maximum number of open files.").add_unlabeled(number(max)?);
    Ok(())
}

pub fn entropy(host: &mut Host, out: &mut Page) -> io::Result<()> {
    let mut read = |file: &str| number(&host.proc_whole(&["sys/kernel/random/", file].concat())?);
    out.gauge("node_entropy_available_bits", "Bits of available entropy.")
        .add_unlabeled(read("entropy_avail")?);
    out.gauge("node_entropy_pool_size_bits", "Size of the entropy pool in bits.")
        .add_unlabeled(read("poolsize")?);
    Ok(())
}

/// Collects the lines of `/proc/stat` other than CPU times.
pub fn stat(host: &mut Host, out: &mut Page) -> io::Result<()> {
    let text = host.proc_cached("stat")?;
    let lines: Vec<(&str, &str)> = text.lines().filter_map(|line| line.split_once(' ')).collect();
    let first_value = |key| {
        let (_, values) = lines.iter().rfind(|(name, _)| *name == key).copied().unwrap_or_default();
        number(values.split(' ').next().unwrap_or_default())
    };
    for (key, name, help) in [
        ("intr", "node_intr_total", "Total number of interrupts handled."),
        ("ctxt", "node_context_switches_total", "Total number of context switches."),
        ("processes", "node_forks_total", "Total number of forks."),
    ] {
        out.counter(name, help).add_unlabeled(first_value(key)?);
    }
    for (key, name, help) in [
        ("btime", "node_boot_time_seconds", "Boot time in seconds since the Unix epoch."),
        ("procs_running", "node_procs_running", "Number of runnable processes."),
        ("procs_blocked", "node_procs_blocked", "Number of processes blocked on I/O."),
    ] {
        out.gauge(name, help).add_unlabeled(first_value(key)?);
    }
    Ok(())
}

/// Collects the scheduler's running and waiting times per CPU.
pub fn schedstat(host: &mut Host, out: &mut Page) -> io::Result<()> {
    let text = host.proc("schedstat")?;
    let cpus = text.lines().filter_map(|line| line.strip_prefix("cpu")?.split_once(' '));
    let cpus: Vec<(&str, Vec<&str>)> = cpus.map(|(cpu, rest)| (cpu, rest.split(' ').collect())).collect();
    // These are the last three of nine fields (https://docs.kernel.org/scheduler/sched-stats.html).
    for (index, divisor, name, help) in [
        (
            6,
            1e9,
            "node_schedstat_running_seconds_total",
            "Total time the CPU spent running processes, in seconds.",
        ),
        (
            7,
            1e9,
            "node_schedstat_waiting_seconds_total",
            "Total time processes spent waiting for the CPU, in seconds.",
        ),
        (8, 1.0, "node_schedstat_timeslices_total", "Total number of time slices run by the CPU."),
    ] {
        let family = out.counter(name, help);
        for (cpu, fields) in &cpus {
            family.add(&[("cpu", cpu)], number(fields.get(index).copied().unwrap_or_default())? / divisor);
        }
    }
    Ok(())
}

/// Counts processes and threads by state.
pub fn processes(host: &mut Host, out: &mut Page) -> io::Result<()> {
    let (mut pids, mut threads) = (0.0, 0.0);
    let (mut states, mut thread_states) = (BTreeMap::<char, f64>::new(), BTreeMap::<char, f64>::new());
    for pid in numeric_entries(&host.proc)? {
        let dir = host.proc.join(&pid);
        // The process may have exited since the directory was listed.
        let Some((state, count)) = read_task_state(&dir.join("stat")) else { continue };
        pids += 1.0;
        threads += count;
        *states.entry(state).or_default() += 1.0;
        *thread_states.entry(state).or_default() += 1.0;
        if count > 1.0
            && let Ok(tasks) = numeric_entries(&dir.join("task"))
        {
            for task in tasks.iter().filter(|task| **task != pid) {
                if let Some((state, _)) = read_task_state(&dir.join("task").join(task).join("stat")) {
                    *thread_states.entry(state).or_default() += 1.0;
                }
            }
        }
    }
    for (name, help, value) in [
        ("node_processes_threads", "Number of threads.", threads),
        (
            "node_processes_max_threads",
            "Maximum number of threads.",
            number(&host.proc_whole("sys/kernel/threads-max")?)?,
        ),
        ("node_processes_pids", "Number of processes.", pids),
        (
            "node_processes_max_processes",
            "Maximum number of processes.",
            number(&host.proc_whole("sys/kernel/pid_max")?)?,
        ),
    ] {
        out.gauge(name, help).add_unlabeled(value);
    }
    for (name, label, help, states) in [
        ("node_processes_state", "state", "Number of processes in each state.", states),
        ("node_processes_threads_state", "thread_state", "Number of threads in each state.", thread_states),
    ] {
        let family = out.gauge(name, help);
        states.iter().for_each(|(state, count)| family.add(&[(label, &state.to_string())], *count));
    }
    Ok(())
}

/// Lists the directory entries whose name starts with a digit.
fn numeric_entries(dir: &Path) -> io::Result<Vec<String>> {
    let mut names = names(dir)?;
    names.retain(|name| name.starts_with(|first: char| first.is_ascii_digit()));
    Ok(names)
}

/// Returns the state and thread count from a `stat` file. The name before them is in parentheses and may
/// contain any character.
fn read_task_state(stat: &Path) -> Option<(char, f64)> {
    // The file has about 300 bytes, which one read returns.
    let mut text = [0; 1024];
    let length = File::open(stat).ok()?.read(&mut text).ok()?;
    let text = &text[..length];
    let fields_start = text.iter().rposition(|byte| *byte == b')')? + 2;
    let fields = std::str::from_utf8(text.get(fields_start..)?).ok()?;
    let mut fields = fields.split(' ');
    Some((fields.next()?.chars().next()?, fields.nth(16)?.parse().ok()?))
}

pub fn selinux(host: &mut Host, out: &mut Page) -> io::Result<()> {
    let enforce = host.sys("fs/selinux/enforce").and_then(|text| number(&text)).ok();
    out.gauge("node_selinux_enabled", "Whether SELinux is enabled.")
        .add_unlabeled(f64::from(u8::from(enforce.is_some())));
    if let Some(enforce) = enforce {
        let config = std::fs::read_to_string(host.root.join("etc/selinux/config")).unwrap_or_default();
        let mode = config.lines().find_map(|line| line.trim().strip_prefix("SELINUX="));
        let mode = match mode.map(str::trim) {
            Some("enforcing") => 1.0,
            Some("permissive") => 0.0,
            _ => -1.0,
        };
        out.gauge(
            "node_selinux_config_mode",
            "Configured SELinux mode: 1 enforcing, 0 permissive, -1 disabled.",
        )
        .add_unlabeled(mode);
        out.gauge("node_selinux_current_mode", "Current SELinux mode: 1 enforcing, 0 permissive.")
            .add_unlabeled(enforce);
    }
    Ok(())
}
