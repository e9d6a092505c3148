//! Tracks processes across scrapes and accumulates the usage of their groups. A group's counters keep their
//! values when its processes exit.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use component::exporter::{Families, Kind};

use super::Arguments;
use super::matcher::Matcher;
use super::read::{self, Counts, Id, Origin, Stat};

pub struct Tracker {
    arguments: Arguments,
    matchers: Vec<Matcher>,
    proc: PathBuf,
    /// The Unix time of the first scan. Processes that started later are counted from their start.
    began: f64,
    /// The tracked processes. `None` marks a process that belongs to no group.
    known: HashMap<Id, Option<Process>>,
    groups: BTreeMap<String, Group>,
    read_errors: f64,
    partial_errors: f64,
}

struct Process {
    group: String,
    counts: Counts,
    threads: HashMap<Id, Counts>,
}

/// The accumulated counters and current gauges of a group.
#[derive(Default)]
struct Group {
    counts: Counts,
    threads: BTreeMap<String, (f64, Counts)>,
    now: Now,
}

#[derive(Default)]
struct Now {
    processes: f64,
    threads: f64,
    /// Resident, virtual, swapped, proportional resident and proportional swapped memory.
    memory: [f64; 5],
    files: f64,
    worst_ratio: f64,
    oldest: Option<f64>,
    /// The numbers of tasks that are running, sleeping, waiting, zombies or in another state.
    states: [f64; 5],
    waits: BTreeMap<String, f64>,
}

/// A process as found in one scan.
struct Seen {
    stat: Stat,
    folder: PathBuf,
    parent: u32,
}

impl Tracker {
    pub fn new(arguments: Arguments, matchers: Vec<Matcher>, proc: PathBuf) -> Self {
        let began = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64();
        let (known, groups) = (HashMap::new(), BTreeMap::new());
        Self { arguments, matchers, proc, began, known, groups, read_errors: 0.0, partial_errors: 0.0 }
    }

    /// Scans all processes and updates the groups.
    pub fn look(&mut self) -> io::Result<()> {
        let boot = std::fs::read_to_string(self.proc.join("stat"))?;
        let boot = boot.lines().find_map(|line| line.strip_prefix("btime ")?.parse().ok()).unwrap_or(0.0);
        let seen = processes(&self.proc)?;
        let here: HashSet<Id> = seen.values().map(|seen| seen.stat.id).collect();
        self.known.retain(|id, _| here.contains(id));
        let new = self.assign(&seen, boot);
        for group in self.groups.values_mut() {
            group.now = Now::default();
            group.threads.values_mut().for_each(|(count, _)| *count = 0.0);
        }
        for seen in seen.values() {
            // A process that exits during the scan is not an error.
            if let Err(error) = self.add(seen, new.get(&seen.stat.id).copied(), boot)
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
            self.groups.retain(|_, group| group.now.processes > 0.0);
        }
        Ok(())
    }

    /// Assigns new processes to groups, and returns the start time of each new process.
    fn assign(&mut self, seen: &BTreeMap<u32, Seen>, boot: f64) -> HashMap<Id, f64> {
        let mut new = HashMap::new();
        let mut groups: HashMap<u32, Option<String>> = HashMap::new();
        for (pid, one) in seen {
            if let Some(known) = self.known.get(&one.stat.id) {
                groups.insert(*pid, known.as_ref().map(|process| process.group.clone()));
            } else if let Ok(origin) = Origin::read(&one.folder, &one.stat, boot) {
                new.insert(one.stat.id, origin.started);
                if let Some(group) = self.matchers.iter().find_map(|matcher| matcher.group(&origin)) {
                    groups.insert(*pid, Some(group));
                }
            }
        }
        for id in new.keys() {
            let mut pid = id.pid;
            // Walk up to the first ancestor that has a group or is known to have none.
            let mut steps = 0;
            while self.arguments.track_children && !groups.contains_key(&pid) && steps < 10_000 {
                let Some(parent) = seen.get(&pid).map(|seen| seen.parent) else { break };
                (pid, steps) = (parent, steps + 1);
            }
            let group = groups.get(&pid).cloned().flatten();
            if group.is_some() || !self.arguments.recheck_on_scrape {
                let process =
                    group.map(|group| Process { group, counts: Counts::default(), threads: HashMap::new() });
                self.known.insert(*id, process);
            }
        }
        new
    }

    /// Adds a process's usage to its group. `started` is set if the process is new.
    fn add(&mut self, seen: &Seen, started: Option<f64>, boot: f64) -> io::Result<()> {
        let Seen { stat, folder, .. } = seen;
        let Some(Some(process)) = self.known.get_mut(&stat.id) else { return Ok(()) };
        let (mut counts, swapped, mut is_partial) = read::counts(folder, stat)?;
        let (files, limit) = read::files(folder)?;
        let group = self.groups.entry(process.group.clone()).or_default();
        let now = &mut group.now;
        let threads = threads(&folder.join("task"));
        if threads.len() > 1 {
            (counts.voluntary, counts.forced) = (0.0, 0.0);
            for (thread, of_thread) in &threads {
                counts.voluntary += of_thread.voluntary;
                counts.forced += of_thread.forced;
                now.states[state(thread.state)] += 1.0;
                let before = process.threads.get(&thread.id).copied().unwrap_or(*of_thread);
                let (count, sum) = group.threads.entry(thread.comm.clone()).or_default();
                *count += 1.0;
                *sum += of_thread.since(before);
                if let Some(place) = read::waits_in(&folder.join("task").join(thread.id.pid.to_string())) {
                    *now.waits.entry(place).or_default() += 1.0;
                }
            }
        }
        process.threads = threads.iter().map(|(thread, counts)| (thread.id, *counts)).collect();
        now.states[state(stat.state)] += 1.0;
        if let Some(place) = read::waits_in(folder) {
            *now.waits.entry(place).or_default() += 1.0;
        }
        let before = match started {
            Some(started) if started <= self.began => counts,
            _ => process.counts,
        };
        group.counts += counts.since(before);
        process.counts = counts;
        now.processes += 1.0;
        now.threads += stat.threads;
        let mut memory = [stat.resident_bytes, stat.virtual_bytes, swapped, 0.0, 0.0];
        if self.arguments.gather_smaps {
            match read::proportional(folder) {
                Ok(shared) => memory[3..].copy_from_slice(&shared),
                Err(_) => is_partial = true,
            }
        }
        now.memory.iter_mut().zip(memory).for_each(|(sum, bytes)| *sum += bytes);
        is_partial |= files.is_none();
        now.files += files.unwrap_or_default();
        now.worst_ratio = now.worst_ratio.max(files.unwrap_or_default() / limit);
        let started = boot + stat.id.start as f64 / 100.0;
        now.oldest = Some(now.oldest.map_or(started, |oldest| oldest.min(started)));
        self.partial_errors += f64::from(u8::from(is_partial));
        Ok(())
    }

    pub fn show(&self, out: &mut Families) {
        for (name, group) in &self.groups {
            group.show(name, &self.arguments, out);
        }
        out.counter("namedprocess_scrape_errors", "Number of scans in which no process could be read.")
            .one(0.0);
        out.counter("namedprocess_scrape_procread_errors", "Number of processes that could not be read.")
            .one(self.read_errors);
        let help =
            "Number of processes that were only partially read, for example due to missing permissions.";
        out.counter("namedprocess_scrape_partial_errors", help).one(self.partial_errors);
    }
}

impl Group {
    fn show(&self, name: &str, arguments: &Arguments, out: &mut Families) {
        let now = &self.now;
        let mut gauge = |metric: &str, label: Option<(&'static str, &str)>, value: f64| {
            add(out, metric, Kind::Gauge, name, label.as_slice(), value);
        };
        gauge("num_procs", None, now.processes);
        gauge("num_threads", None, now.threads);
        gauge("open_filedesc", None, now.files);
        gauge("worst_fd_ratio", None, now.worst_ratio);
        // An empty group reports Go's zero time, as the reference exporter does.
        gauge("oldest_start_time_seconds", None, now.oldest.map_or(-62_135_596_800.0, f64::floor));
        let kinds = ["resident", "virtual", "swapped", "proportionalResident", "proportionalSwapped"];
        let shown = if arguments.gather_smaps { 5 } else { 3 };
        for (kind, bytes) in kinds.iter().zip(now.memory).take(shown) {
            gauge("memory_bytes", Some(("memtype", kind)), bytes);
        }
        for (state, count) in ["Running", "Sleeping", "Waiting", "Zombie", "Other"].iter().zip(now.states) {
            gauge("states", Some(("state", state)), count);
        }
        for (place, count) in &now.waits {
            gauge("threads_wchan", Some(("wchan", place)), *count);
        }
        self.counts.show("", name, &[], out);
        if arguments.track_threads {
            for (thread, (count, counts)) in &self.threads {
                let label = ("threadname", &**thread);
                add(out, "thread_count", Kind::Gauge, name, &[label], *count);
                counts.show("thread_", name, &[label], out);
            }
        }
    }
}

impl Counts {
    fn show(&self, prefix: &str, group: &str, labels: &[(&'static str, &str)], out: &mut Families) {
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
        count("context_switches_total", Some(("ctxswitchtype", "voluntary")), self.voluntary);
        count("context_switches_total", Some(("ctxswitchtype", "nonvoluntary")), self.forced);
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
    out.more(format!("namedprocess_namegroup_{metric}"), help, kind).add(&labels, value);
}

/// Returns the index of a state letter in `Now::states`.
fn state(letter: char) -> usize {
    "RSDZ".find(letter).unwrap_or(4)
}

fn processes(proc: &Path) -> io::Result<BTreeMap<u32, Seen>> {
    let folders = std::fs::read_dir(proc)?.flatten();
    let process = |entry: std::fs::DirEntry| {
        let pid = entry.file_name().to_str()?.parse().ok()?;
        let folder = entry.path();
        let stat = Stat::read(&folder).ok()?;
        Some((pid, Seen { parent: stat.parent, stat, folder }))
    };
    Ok(folders.filter_map(process).collect())
}

/// Reads the threads of a process, skipping those that exit in the meantime.
fn threads(folder: &Path) -> Vec<(Stat, Counts)> {
    let folders = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let thread = |entry: std::fs::DirEntry| {
        let folder = entry.path();
        let stat = Stat::read(&folder).ok()?;
        let (counts, ..) = read::counts(&folder, &stat).ok()?;
        Some((stat, counts))
    };
    folders.filter_map(thread).collect()
}
