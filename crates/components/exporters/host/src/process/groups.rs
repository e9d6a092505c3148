//! Tracks processes across scrapes and accumulates the usage of their groups. A group's counters keep their
//! values when its processes exit.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use component::exporter::{Families, Kind};

use super::Arguments;
use super::matcher::Matcher;
use super::procfs::{self, Counters, ProcessId, ProcessInfo, Stat};

pub struct ProcessTracker {
    arguments: Arguments,
    matchers: Vec<Matcher>,
    proc: PathBuf,
    /// The Unix time of the first scan. Processes that started later are counted from their start.
    first_scan_time: f64,
    /// The tracked processes. `None` marks a process that belongs to no group.
    tracked: HashMap<ProcessId, Option<Process>>,
    groups: BTreeMap<String, Group>,
    read_errors: f64,
    partial_errors: f64,
}

struct Process {
    group: String,
    counts: Counters,
    threads: HashMap<ProcessId, Counters>,
}

/// The accumulated counters and current gauges of a group.
#[derive(Default)]
struct Group {
    counts: Counters,
    threads: BTreeMap<String, (f64, Counters)>,
    gauges: GroupGauges,
}

#[derive(Default)]
struct GroupGauges {
    processes: f64,
    threads: f64,
    /// Resident, virtual, swapped, proportional resident and proportional swapped memory.
    memory: [f64; 5],
    files: f64,
    worst_fd_ratio: f64,
    oldest_start_time: Option<f64>,
    /// The numbers of tasks that are running, sleeping, waiting, zombies or in another state.
    states: [f64; 5],
    wait_channels: BTreeMap<String, f64>,
}

/// A process as found in one scan.
struct ScannedProcess {
    stat: Stat,
    dir: PathBuf,
    parent: u32,
}

impl ProcessTracker {
    pub fn new(arguments: Arguments, matchers: Vec<Matcher>, proc: PathBuf) -> Self {
        let first_scan_time = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64();
        let (tracked, groups) = (HashMap::new(), BTreeMap::new());
        Self {
            arguments,
            matchers,
            proc,
            first_scan_time,
            tracked,
            groups,
            read_errors: 0.0,
            partial_errors: 0.0,
        }
    }

    /// Scans all processes and updates the groups.
    pub fn scan(&mut self) -> io::Result<()> {
        let boot_time = std::fs::read_to_string(self.proc.join("stat"))?;
        let boot_time =
            boot_time.lines().find_map(|line| line.strip_prefix("btime ")?.parse().ok()).unwrap_or(0.0);
        let scanned = processes(&self.proc)?;
        let alive: HashSet<ProcessId> = scanned.values().map(|scanned| scanned.stat.id).collect();
        self.tracked.retain(|id, _| alive.contains(id));
        let new_processes = self.assign(&scanned, boot_time);
        for group in self.groups.values_mut() {
            group.gauges = GroupGauges::default();
            group.threads.values_mut().for_each(|(count, _)| *count = 0.0);
        }
        for scanned in scanned.values() {
            // A process that exits during the scan is not an error.
            if let Err(error) =
                self.add_process(scanned, new_processes.get(&scanned.stat.id).copied(), boot_time)
                && error.kind() != io::ErrorKind::NotFound
                && error.raw_os_error() != Some(rustix::io::Errno::SRCH.raw_os_error())
            {
                self.read_errors += 1.0;
            }
        }
        for group in self.groups.values_mut() {
            group.threads.retain(|_, (count, _)| *count > 0.0);
        }
        if self.arguments.remove_empty_groups {
            self.groups.retain(|_, group| group.gauges.processes > 0.0);
        }
        Ok(())
    }

    /// Assigns new processes to groups, and returns the start time of each new process.
    fn assign(&mut self, scanned: &BTreeMap<u32, ScannedProcess>, boot_time: f64) -> HashMap<ProcessId, f64> {
        let mut new_processes = HashMap::new();
        let mut groups: HashMap<u32, Option<String>> = HashMap::new();
        for (pid, entry) in scanned {
            if let Some(tracked) = self.tracked.get(&entry.stat.id) {
                groups.insert(*pid, tracked.as_ref().map(|process| process.group.clone()));
            } else if let Ok(info) = ProcessInfo::read(&entry.dir, &entry.stat, boot_time) {
                new_processes.insert(entry.stat.id, info.start_seconds);
                if let Some(group) = self.matchers.iter().find_map(|matcher| matcher.group_name(&info)) {
                    groups.insert(*pid, Some(group));
                }
            }
        }
        for id in new_processes.keys() {
            let mut pid = id.pid;
            // Walk up to the first ancestor that has a group or is known to have none.
            let mut steps = 0;
            while self.arguments.track_children && !groups.contains_key(&pid) && steps < 10_000 {
                let Some(parent) = scanned.get(&pid).map(|scanned| scanned.parent) else { break };
                (pid, steps) = (parent, steps + 1);
            }
            let group = groups.get(&pid).cloned().flatten();
            if group.is_some() || !self.arguments.recheck_on_scrape {
                let process = group.map(|group| Process {
                    group,
                    counts: Counters::default(),
                    threads: HashMap::new(),
                });
                self.tracked.insert(*id, process);
            }
        }
        new_processes
    }

    /// Adds a process's usage to its group. `started` is set if the process is new.
    fn add_process(
        &mut self,
        scanned: &ScannedProcess,
        started: Option<f64>,
        boot_time: f64,
    ) -> io::Result<()> {
        let ScannedProcess { stat, dir, .. } = scanned;
        let Some(Some(process)) = self.tracked.get_mut(&stat.id) else { return Ok(()) };
        let (mut counts, swapped, mut is_partial) = procfs::counts(dir, stat)?;
        let (files, limit) = procfs::read_open_files(dir)?;
        let group = self.groups.entry(process.group.clone()).or_default();
        let gauges = &mut group.gauges;
        let threads = threads(&dir.join("task"));
        if threads.len() > 1 {
            (counts.voluntary_switches, counts.involuntary_switches) = (0.0, 0.0);
            for (thread, thread_counts) in &threads {
                counts.voluntary_switches += thread_counts.voluntary_switches;
                counts.involuntary_switches += thread_counts.involuntary_switches;
                gauges.states[state(thread.state)] += 1.0;
                let previous = process.threads.get(&thread.id).copied().unwrap_or(*thread_counts);
                let (count, sum) = group.threads.entry(thread.comm.clone()).or_default();
                *count += 1.0;
                *sum += thread_counts.increase_since(previous);
                if let Some(wchan) = procfs::wait_channel(&dir.join("task").join(thread.id.pid.to_string())) {
                    *gauges.wait_channels.entry(wchan).or_default() += 1.0;
                }
            }
        }
        process.threads = threads.iter().map(|(thread, counts)| (thread.id, *counts)).collect();
        gauges.states[state(stat.state)] += 1.0;
        if let Some(wchan) = procfs::wait_channel(dir) {
            *gauges.wait_channels.entry(wchan).or_default() += 1.0;
        }
        let previous = match started {
            Some(started) if started <= self.first_scan_time => counts,
            _ => process.counts,
        };
        group.counts += counts.increase_since(previous);
        process.counts = counts;
        gauges.processes += 1.0;
        gauges.threads += stat.threads;
        let mut memory = [stat.resident_bytes, stat.virtual_bytes, swapped, 0.0, 0.0];
        if self.arguments.gather_smaps {
            match procfs::read_proportional_memory(dir) {
                Ok(proportional) => memory[3..].copy_from_slice(&proportional),
                Err(_) => is_partial = true,
            }
        }
        gauges.memory.iter_mut().zip(memory).for_each(|(sum, bytes)| *sum += bytes);
        is_partial |= files.is_none();
        gauges.files += files.unwrap_or_default();
        gauges.worst_fd_ratio = gauges.worst_fd_ratio.max(files.unwrap_or_default() / limit);
        let started = boot_time + stat.id.start as f64 / 100.0;
        gauges.oldest_start_time = Some(
            gauges.oldest_start_time.map_or(started, |oldest_start_time| oldest_start_time.min(started)),
        );
        self.partial_errors += f64::from(u8::from(is_partial));
        Ok(())
    }

    pub fn write_metrics(&self, out: &mut Families) {
        for (name, group) in &self.groups {
            group.write_metrics(name, &self.arguments, out);
        }
        out.counter("namedprocess_scrape_errors", "Number of scans in which no process could be read.")
            .add_unlabeled(0.0);
        out.counter("namedprocess_scrape_procread_errors", "Number of processes that could not be read.")
            .add_unlabeled(self.read_errors);
        let help =
            "Number of processes that were only partially read, for example due to missing permissions.";
        out.counter("namedprocess_scrape_partial_errors", help).add_unlabeled(self.partial_errors);
    }
}

impl Group {
    fn write_metrics(&self, name: &str, arguments: &Arguments, out: &mut Families) {
        let gauges = &self.gauges;
        let mut gauge = |metric: &str, label: Option<(&'static str, &str)>, value: f64| {
            add(out, metric, Kind::Gauge, name, label.as_slice(), value);
        };
        gauge("num_procs", None, gauges.processes);
        gauge("num_threads", None, gauges.threads);
        gauge("open_filedesc", None, gauges.files);
        gauge("worst_fd_ratio", None, gauges.worst_fd_ratio);
        // An empty group reports Go's zero time, as the reference exporter does.
        gauge(
            "oldest_start_time_seconds",
            None,
            gauges.oldest_start_time.map_or(-62_135_596_800.0, f64::floor),
        );
        let kinds = ["resident", "virtual", "swapped", "proportionalResident", "proportionalSwapped"];
        let kind_count = if arguments.gather_smaps { 5 } else { 3 };
        for (kind, bytes) in kinds.iter().zip(gauges.memory).take(kind_count) {
            gauge("memory_bytes", Some(("memtype", kind)), bytes);
        }
        for (state, count) in ["Running", "Sleeping", "Waiting", "Zombie", "Other"].iter().zip(gauges.states)
        {
            gauge("states", Some(("state", state)), count);
        }
        for (wchan, count) in &gauges.wait_channels {
            gauge("threads_wchan", Some(("wchan", wchan)), *count);
        }
        self.counts.write_metrics("", name, &[], out);
        if arguments.track_threads {
            for (thread, (count, counts)) in &self.threads {
                let label = ("threadname", &**thread);
                add(out, "thread_count", Kind::Gauge, name, &[label], *count);
                counts.write_metrics("thread_", name, &[label], out);
            }
        }
    }
}

impl Counters {
    fn write_metrics(&self, prefix: &str, group: &str, labels: &[(&'static str, &str)], out: &mut Families) {
        let mut count = |metric: &str, label: Option<(&'static str, &str)>, value: f64| {
            let labels: Vec<(&'static str, &str)> = labels.iter().copied().chain(label).collect();
            add(out, &format!("{prefix}{metric}"), Kind::Counter, group, &labels, value);
        };
        count("cpu_seconds_total", Some(("mode", "user")), self.user);
        count("cpu_seconds_total", Some(("mode", "system")), self.system);
        if prefix.is_empty() {
            count("read_bytes_total", None, self.read);
            count("write_bytes_total", None, self.written);
        } else {
            count("io_bytes_total", Some(("iomode", "read")), self.read);
            count("io_bytes_total", Some(("iomode", "write")), self.written);
        }
        count("major_page_faults_total", None, self.major_faults);
        count("minor_page_faults_total", None, self.minor_faults);
        count("context_switches_total", Some(("ctxswitchtype", "voluntary")), self.voluntary_switches);
        count("context_switches_total", Some(("ctxswitchtype", "nonvoluntary")), self.involuntary_switches);
    }
}

fn add(
    out: &mut Families,
    metric: &str,
    kind: Kind,
    group: &str,
    labels: &[(&'static str, &str)],
    value: f64,
) {
    let labels: Vec<(&'static str, &str)> =
        std::iter::once(("groupname", group)).chain(labels.iter().copied()).collect();
    let help = format!("{} of the group's processes.", metric.replace('_', " "));
    out.get_or_create(format!("namedprocess_namegroup_{metric}"), help, kind).add(&labels, value);
}

/// Returns the index of a state letter in `GroupGauges::states`.
fn state(letter: char) -> usize {
    "RSDZ".find(letter).unwrap_or(4)
}

fn processes(proc: &Path) -> io::Result<BTreeMap<u32, ScannedProcess>> {
    let dirs = std::fs::read_dir(proc)?.flatten();
    let process = |entry: std::fs::DirEntry| {
        let pid = entry.file_name().to_str()?.parse().ok()?;
        let dir = entry.path();
        let stat = Stat::read(&dir).ok()?;
        Some((pid, ScannedProcess { parent: stat.parent, stat, dir }))
    };
    Ok(dirs.filter_map(process).collect())
}

/// Reads the threads of a process, skipping those that exit in the meantime.
fn threads(dir: &Path) -> Vec<(Stat, Counters)> {
    let dirs = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let thread = |entry: std::fs::DirEntry| {
        let dir = entry.path();
        let stat = Stat::read(&dir).ok()?;
        let (counts, ..) = procfs::counts(&dir, &stat).ok()?;
        Some((stat, counts))
    };
    dirs.filter_map(thread).collect()
}
