//! Keeps a perf event open for each thread of the selected processes, and collects their samples.

use std::collections::{HashMap, HashSet};
use std::fs;
use std::io;
use std::time::{Duration, Instant};

use component::ClassifiedError;
use memory::Reservation;
use model::Labels;
use model::profiles::Profile;
use perf_events::{Event, RING_BYTES};
use rustix::io::Errno;
use rustix::process::{Resource, getrlimit};

use super::Arguments;
use super::recorder::{Caches, Recorder};
use super::targets::{numeric_entries, select};

/// The interval at which new processes and threads are detected.
const SCAN_INTERVAL: Duration = Duration::from_secs(1);
/// When events are scarce, a thread without samples for this long releases its event.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Ring buffers take at most this fraction of the memory limit.
const MEMORY_DIVISOR: usize = 8;
/// Events take at most this fraction of the file descriptor limit.
const DESCRIPTOR_DIVISOR: u64 = 4;

/// The fields of `/proc/PID/stat` that the profiler uses.
struct Stat {
    name: String,
    cpu_ticks: u64,
    start_time: u64,
}

impl Stat {
    fn read(path: &str) -> Option<Self> {
        let bytes = fs::read(path).ok()?;
        let text = String::from_utf8_lossy(&bytes);
        let (name, rest) = text.split_once('(')?.1.rsplit_once(')')?;
        // proc_pid_stat(5) numbers the fields from 1, and the name is field 2.
        let field = |number: usize| rest.split_ascii_whitespace().nth(number - 3)?.parse::<u64>().ok();
        Some(Self { name: name.to_owned(), cpu_ticks: field(14)? + field(15)?, start_time: field(22)? })
    }
}

struct Thread {
    event: Event,
    name: String,
    sampled_at: Instant,
    _reservation: Reservation,
}

struct Process {
    labels: Labels,
    /// Distinguishes the process from a later one with the same ID.
    start_time: u64,
    threads: HashMap<u32, Thread>,
    /// The CPU time of each thread without an event, at the last scan.
    unsampled: HashMap<u32, u64>,
    recorder: Recorder,
}

/// The number of open events and its limit.
struct EventCount {
    open: usize,
    limit: usize,
}

impl Process {
    /// Opens events for new threads and closes those of exited threads. Above half of the limit, only threads
    /// that use CPU time have events.
    fn scan_threads(
        &mut self,
        pid: u32,
        period: Duration,
        count: &mut EventCount,
    ) -> Result<(), ClassifiedError> {
        let ids: HashSet<u32> = numeric_entries(&format!("/proc/{pid}/task")).into_iter().collect();
        let (before, is_scarce) = (self.threads.len(), count.open > count.limit / 2);
        self.threads.retain(|id, thread| {
            let idle = thread.sampled_at.elapsed();
            if idle < SCAN_INTERVAL
                && let Some(stat) = Stat::read(&format!("/proc/{pid}/task/{id}/stat"))
            {
                thread.name = stat.name;
            }
            // A thread that calls `execve` takes over the ID of the main thread, whose event is detached.
            ids.contains(id) && !thread.event.is_detached() && (!is_scarce || idle < IDLE_TIMEOUT)
        });
        count.open -= before - self.threads.len();
        let previous_ticks = std::mem::take(&mut self.unsampled);
        let mut result = Ok(());
        for id in ids {
            if self.threads.contains_key(&id) {
                continue;
            }
            let Some(stat) = Stat::read(&format!("/proc/{pid}/task/{id}/stat")) else { continue };
            self.unsampled.insert(id, stat.cpu_ticks);
            let is_active = previous_ticks.get(&id).is_some_and(|ticks| *ticks != stat.cpu_ticks);
            if count.open >= count.limit / 2 && !is_active {
                continue;
            }
            if count.open >= count.limit {
                result = Err(format!(
                    "only {} threads can be sampled; select fewer targets, or raise --memory.limit and the \
                     limit of open files",
                    count.limit
                )
                .into());
                continue;
            }
            let reservation = memory::budget().reserve(RING_BYTES).map_err(|error| error.to_string())?;
            match Event::open(id, period) {
                Ok(event) => {
                    let thread = Thread {
                        event,
                        name: stat.name,
                        sampled_at: Instant::now(),
                        _reservation: reservation,
                    };
                    self.threads.insert(id, thread);
                    count.open += 1;
                }
                Err(error) if has_exited(&error) => {}
                Err(error) => return Err(describe(pid, &error)),
            }
        }
        result
    }
}

fn has_exited(error: &io::Error) -> bool {
    Errno::from_io_error(error) == Some(Errno::SRCH)
}

fn describe(pid: u32, error: &io::Error) -> ClassifiedError {
    let remedy = match error.kind() {
        io::ErrorKind::PermissionDenied => {
            "run the collector as root in a privileged container, or grant it CAP_PERFMON, CAP_SYS_PTRACE, \
             CAP_DAC_READ_SEARCH and CAP_IPC_LOCK"
        }
        _ => "check that the kernel supports perf events and that no seccomp filter blocks perf_event_open",
    };
    let message = format!("cannot sample process {pid}: {error}; {remedy}");
    net::classify(error).error(message)
}

/// Profiles the selected processes. All methods that take `&mut self` block.
#[derive(Default)]
pub(super) struct Profiler {
    processes: HashMap<u32, Process>,
    /// The labels and unsent samples of processes that are no longer profiled.
    removed: Vec<(Labels, Recorder)>,
    caches: Caches,
    records: Vec<u8>,
    period: Duration,
    scanned_at: Option<Instant>,
    /// The start of the collection interval, in milliseconds since the epoch.
    started_at: i64,
    problem: Option<ClassifiedError>,
}

impl Profiler {
    /// Returns the reason why a selected thread is not sampled, if there is one.
    pub fn problem(&self) -> Option<&ClassifiedError> {
        self.problem.as_ref()
    }

    pub fn sampled_processes(&self) -> usize {
        self.processes.values().filter(|process| !process.threads.is_empty()).count()
    }

    /// Records the new samples and applies the arguments. Returns the number of lost samples.
    pub fn poll(&mut self, arguments: &Arguments) -> u64 {
        if self.period != arguments.period() {
            self.period = arguments.period();
            self.processes.values_mut().for_each(|process| process.threads.clear());
            self.scanned_at = None;
        }
        if self.started_at == 0 {
            self.started_at = crate::now();
        }
        let mut total_lost = 0;
        for (pid, process) in &mut self.processes {
            for (id, thread) in &mut process.threads {
                thread.event.read(&mut self.records);
                let (samples, lost) = perf_events::parse(&self.records);
                total_lost += lost;
                for sample in samples {
                    thread.sampled_at = Instant::now();
                    process.recorder.refresh(*pid, *id, sample.registers.map(|registers| registers.ip));
                    let recorded =
                        process.recorder.record(&sample, *pid, &thread.name, arguments, &mut self.caches);
                    total_lost += u64::from(recorded.is_none());
                }
            }
        }
        if self.scanned_at.is_none_or(|time| time.elapsed() >= SCAN_INTERVAL) {
            self.scan(arguments);
            self.scanned_at = Some(Instant::now());
        }
        total_lost
    }

    fn scan(&mut self, arguments: &Arguments) {
        let mut previous = std::mem::take(&mut self.processes);
        for (pid, labels) in select(arguments) {
            let Some(Stat { start_time, .. }) = Stat::read(&format!("/proc/{pid}/stat")) else { continue };
            let is_same = previous.get(&pid).is_some_and(|process| process.start_time == start_time);
            let existing = if is_same { previous.remove(&pid) } else { None };
            let process = match existing {
                Some(process) => Process { labels, ..process },
                None => Process {
                    labels,
                    start_time,
                    threads: HashMap::new(),
                    unsampled: HashMap::new(),
                    recorder: Recorder::default(),
                },
            };
            self.processes.insert(pid, process);
        }
        let removed = previous.into_values().filter(|process| process.recorder.has_samples());
        self.removed.extend(removed.map(|process| (process.labels, process.recorder)));

        let descriptors = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX) / DESCRIPTOR_DIVISOR;
        let mut count = EventCount {
            open: self.processes.values().map(|process| process.threads.len()).sum(),
            limit: (memory::budget().share(MEMORY_DIVISOR) / RING_BYTES).min(descriptors as usize),
        };
        // The lowest process ID is reported, so that the message is stable.
        let problems = self.processes.iter_mut().filter_map(|(pid, process)| {
            let result = match fs::File::open(format!("/proc/{pid}/maps")) {
                Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Err(describe(*pid, &error)),
                _ => process.scan_threads(*pid, self.period, &mut count),
            };
            result.err().map(|problem| (*pid, problem))
        });
        self.problem = problems.min().map(|(_, problem)| problem);
    }

    /// Ends the collection interval. Returns one profile per sampled process, with its number of samples.
    pub fn collect(&mut self) -> Vec<(Profile, u64)> {
        let time = crate::now();
        let start = std::mem::replace(&mut self.started_at, time);
        let duration = Duration::from_millis(u64::try_from(time - start).unwrap_or(0));
        let mut profiles = Vec::new();
        let mut finish = |labels: &Labels, recorder: &mut Recorder| {
            if let Some((body, samples)) = recorder.finish(start, duration) {
                profiles
                    .push((Profile { time, labels: labels.clone(), body, ..Profile::default() }, samples));
            }
        };
        for process in self.processes.values_mut() {
            finish(&process.labels, &mut process.recorder);
        }
        for (labels, mut recorder) in self.removed.drain(..) {
            finish(&labels, &mut recorder);
        }
        self.caches.binaries.evict_unused();
        profiles
    }
}
