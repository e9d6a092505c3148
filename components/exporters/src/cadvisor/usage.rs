//! Reads the resource usage of one cgroup.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use component::exporter::Kind;

use super::MetricGroups;
use super::cgroup::{Cgroup, Fields};
use super::disk_usage::DiskUsageCache;
use super::machine::{COLUMNS, Machine};
use super::runtimes::ContainerInfo;
use super::writer::CgroupWriter;

/// Clock ticks per second in the kernel's files (`USER_HZ`).
const TICKS_PER_SECOND: f64 = 100.0;
/// Limits above this value mean "unlimited", which cgroup v1 encodes as the maximum page count.
const MAX_LIMIT: f64 = (1_u64 << 62) as f64;
/// The TCP states in the order of their numbers, starting at 1. The kernel writes the numbers in hexadecimal.
const TCP_STATES: [&str; 11] = [
    "established",
    "synsent",
    "synrecv",
    "finwait1",
    "finwait2",
    "timewait",
    "close",
    "closewait",
    "lastack",
    "listen",
    "closing",
];

pub struct CgroupReader<'a> {
    pub cgroup: Cgroup<'a>,
    pub metric_groups: &'a MetricGroups,
    pub machine: &'a Machine,
    pub container: Option<&'a ContainerInfo>,
    pub disk_usage: &'a Arc<DiskUsageCache>,
}

/// A function that writes one group of metrics.
type WriteFn<'a> = fn(&CgroupReader<'a>, &mut CgroupWriter<'_>);

impl CgroupReader<'_> {
    pub fn write_metrics(&self, writer: &mut CgroupWriter<'_>) {
        self.write_times(writer);
        let writers: [(&str, WriteFn<'_>); 9] = [
            ("cpu", Self::write_cpu),
            ("memory", Self::write_memory),
            ("oom_event", Self::write_oom_kills),
            ("pressure", Self::write_pressure),
            ("disk", Self::write_disk_usage),
            ("diskIO", Self::write_disk_io),
            ("network", Self::write_network),
            ("process", Self::processes),
            ("tcp", Self::write_tcp),
        ];
        for (kind, write_group) in writers {
            if self.metric_groups.has(kind) {
                write_group(self, writer);
            }
        }
        if self.metric_groups.has("udp") {
            self.write_udp(writer);
        }
        self.limits(writer);
    }

    fn is_unified(&self) -> bool {
        self.cgroup.tree.is_unified
    }

    fn write_times(&self, writer: &mut CgroupWriter<'_>) {
        let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs() as f64;
        writer.gauge("container_last_seen", "Unix time at which the container was last seen.", now);
        let created = self.container.and_then(|container| container.created);
        let start =
            created.unwrap_or_else(|| self.oldest_mtime().min(now).max(self.machine.boot_time)).floor();
        writer.gauge("container_start_time_seconds", "Unix time at which the container was created.", start);
        let is_healthy = self.container.is_some_and(|container| container.is_healthy);
        let help = "Whether the container has a passing health check.";
        writer.gauge("container_health_state", help, f64::from(u8::from(is_healthy)));
    }

    /// Estimates the creation time from the oldest modification time. Child cgroups update the directory's
    /// time, so a file in it is checked too.
    fn oldest_mtime(&self) -> f64 {
        let file = if self.is_unified() { "cgroup.events" } else { "cgroup.clone_children" };
        let paths = self.cgroup.dirs().into_iter().flat_map(|dir| [dir.join(file), dir]);
        let modified_time =
            |path: PathBuf| fs::metadata(path).ok()?.modified().ok()?.duration_since(UNIX_EPOCH).ok();
        paths.filter_map(modified_time).map(|time| time.as_secs_f64()).fold(f64::INFINITY, f64::min)
    }

    fn limits(&self, writer: &mut CgroupWriter<'_>) {
        if self.cgroup.exists_in("cpu") {
            self.shares(writer);
        }
        let has_limit = !self.is_unified() || self.cgroup.read_text("", "memory.max").is_some();
        if self.metric_groups.has("memory")
            && self.cgroup.exists_in("memory")
            && (has_limit || self.cgroup.is_root())
        {
            self.write_memory_limits(writer);
        }
    }

    /// Writes the CPU shares, quota and period.
    fn shares(&self, writer: &mut CgroupWriter<'_>) {
        let number = |controller, file| self.cgroup.read_number(controller, file).unwrap_or_default();
        let (shares, (quota, period)) = if self.is_unified() {
            let weight = number("", "cpu.weight");
            // Convert the v2 weight (1 to 10,000) to v1 shares (2 to 262,144).
            let shares =
                if weight > 0.0 { 2.0 + ((weight - 1.0) * 262_142.0 / 9_999.0).floor() } else { 0.0 };
            (shares, self.quota())
        } else {
            (number("cpu", "cpu.shares"), self.quota())
        };
        writer.gauge("container_spec_cpu_period", "CPU period of the container in microseconds.", period);
        writer.gauge("container_spec_cpu_shares", "CPU shares of the container.", shares);
        if quota > 0.0 {
            writer.gauge(
                "container_spec_cpu_quota",
                "CPU quota of the container in microseconds per period.",
                quota,
            );
        }
    }

    /// Writes the memory limits.
    fn write_memory_limits(&self, writer: &mut CgroupWriter<'_>) {
        let number = |controller, file| self.cgroup.read_number(controller, file).unwrap_or_default();
        let [limit, swap, reserved] = match (self.cgroup.is_root(), self.is_unified()) {
            (true, _) => {
                [self.machine.meminfo_bytes("MemTotal"), self.machine.meminfo_bytes("SwapTotal"), 0.0]
            }
            (_, true) => ["memory.max", "memory.swap.max", "memory.min"].map(|file| number("", file)),
            (_, false) => {
                ["memory.limit_in_bytes", "memory.memsw.limit_in_bytes", "memory.soft_limit_in_bytes"]
                    .map(|file| number("memory", file))
            }
        };
        let limits = [
            ("container_spec_memory_limit_bytes", "Memory limit in bytes, or 0 if unlimited.", limit),
            ("container_spec_memory_swap_limit_bytes", "Swap limit in bytes, or 0 if unlimited.", swap),
            ("container_spec_memory_reservation_limit_bytes", "Memory reservation in bytes.", reserved),
        ];
        for (name, help, value) in limits {
            writer.gauge(name, help, if value > MAX_LIMIT { 0.0 } else { value });
        }
    }

    /// Returns the CPU quota and its period in microseconds. The quota is 0 if there is no limit.
    fn quota(&self) -> (f64, f64) {
        let finite = |number: f64| if number.is_finite() && number > 0.0 { number } else { 0.0 };
        if self.is_unified() {
            let text = self.cgroup.read_text("", "cpu.max").unwrap_or_default();
            let mut words = text.split_whitespace().map(|word| word.parse::<f64>().unwrap_or_default());
            return (words.next().unwrap_or_default(), words.next().unwrap_or_default());
        }
        let number = |file| finite(self.cgroup.read_number("cpu", file).unwrap_or_default());
        (number("cpu.cfs_quota_us"), number("cpu.cfs_period_us"))
    }

    fn write_cpu(&self, writer: &mut CgroupWriter<'_>) {
        let stat = self.cgroup.read_fields("cpu", "cpu.stat").unwrap_or_default();
        let (user, system, total, throttled) = if self.is_unified() {
            let read_value = |name| stat.value(name) / 1e6;
            (
                read_value("user_usec"),
                read_value("system_usec"),
                read_value("usage_usec"),
                read_value("throttled_usec"),
            )
        } else {
            let modes = self.cgroup.read_fields("cpuacct", "cpuacct.stat").unwrap_or_default();
            let total = self.cgroup.read_number("cpuacct", "cpuacct.usage").unwrap_or_default() / 1e9;
            (
                modes.value("user") / TICKS_PER_SECOND,
                modes.value("system") / TICKS_PER_SECOND,
                total,
                stat.value("throttled_time") / 1e9,
            )
        };
        writer.counter("container_cpu_user_seconds_total", "Total user CPU time in seconds.", user);
        writer.counter("container_cpu_system_seconds_total", "Total system CPU time in seconds.", system);
        let per_cpu = if self.metric_groups.has("percpu") {
            self.cgroup.read_text("cpuacct", "cpuacct.usage_percpu")
        } else {
            None
        };
        let per_cpu: Vec<f64> = per_cpu
            .iter()
            .flat_map(|text| text.split_whitespace())
            .filter_map(|word| word.parse().ok())
            .collect();
        let mut usage = |processor: &str, seconds: f64| {
            let (name, help) = ("container_cpu_usage_seconds_total", "Total CPU time in seconds.");
            if seconds > 0.0 {
                writer.add(name, help, Kind::Counter, &[("cpu", processor)], seconds);
            }
        };
        if per_cpu.is_empty() {
            usage("total", total);
        }
        for (index, nanos) in per_cpu.iter().enumerate() {
            usage(&format!("cpu{index:02}"), nanos / 1e9);
        }
        if self.quota().0 > 0.0 {
            let (periods, throttled_periods) = (stat.value("nr_periods"), stat.value("nr_throttled"));
            writer.counter(
                "container_cpu_cfs_periods_total",
                "Total number of elapsed enforcement periods.",
                periods,
            );
            writer.counter(
                "container_cpu_cfs_throttled_periods_total",
                "Total number of throttled periods.",
                throttled_periods,
            );
            writer.counter(
                "container_cpu_cfs_throttled_seconds_total",
                "Total time throttled, in seconds.",
                throttled,
            );
        }
    }

    fn write_memory(&self, writer: &mut CgroupWriter<'_>) {
        let Some(stat) = self.cgroup.read_fields("memory", "memory.stat") else { return };
        let number = |file| self.cgroup.read_number("memory", file);
        let used = MemoryUsage::read(self, &stat);
        let working_set = (used.usage - used.inactive).max(0.0);
        let gauges = [
            (
                "container_memory_usage_bytes",
                "Memory usage in bytes, including reclaimable memory.",
                used.usage,
            ),
            ("container_memory_working_set_bytes", "Working set size in bytes.", working_set),
            ("container_memory_rss", "Anonymous memory (RSS) in bytes.", used.rss),
            ("container_memory_cache", "Page cache memory in bytes.", used.cache),
            ("container_memory_mapped_file", "Size of memory-mapped files in bytes.", used.mapped),
            ("container_memory_swap", "Swap usage in bytes.", used.swap),
            ("container_memory_kernel_usage", "Kernel memory usage in bytes.", used.kernel),
            ("container_memory_total_active_file_bytes", "Active file-backed memory in bytes.", used.active),
            (
                "container_memory_total_inactive_file_bytes",
                "Inactive file-backed memory in bytes.",
                used.inactive,
            ),
        ];
        gauges.into_iter().for_each(|(name, help, value)| writer.gauge(name, help, value));
        let peak = number(if self.is_unified() { "memory.peak" } else { "memory.max_usage_in_bytes" });
        if let Some(peak) = peak {
            writer.gauge("container_memory_max_usage_bytes", "Peak memory usage in bytes.", peak);
        }
        let events = || self.cgroup.read_fields("memory", "memory.events").map(|events| events.value("max"));
        if let Some(failed) = number("memory.failcnt").or_else(events) {
            writer.counter(
                "container_memory_failcnt",
                "Number of times memory usage reached the limit.",
                failed,
            );
        }
        for kind in ["pgfault", "pgmajfault"] {
            for scope in ["container", "hierarchy"] {
                let (name, help) = ("container_memory_failures_total", "Total number of page faults.");
                let labels = [("failure_type", kind), ("scope", scope)];
                writer.add(name, help, Kind::Counter, &labels, stat.value(kind));
            }
        }
    }

    /// Writes the OOM kill count, which cgroup v1 reports in `memory.oom_control`.
    fn write_oom_kills(&self, writer: &mut CgroupWriter<'_>) {
        let file = if self.is_unified() { "memory.events" } else { "memory.oom_control" };
        if let Some(events) = self.cgroup.read_fields("memory", file) {
            let help = "Total number of processes killed by the OOM killer.";
            writer.counter("container_oom_events_total", help, events.value("oom_kill"));
        }
    }

    /// Writes pressure stall information. Lines look like `some avg10=0.00 avg60=0.00 avg300=0.00 total=0`,
    /// with the total in microseconds (<https://docs.kernel.org/accounting/psi.html>).
    fn write_pressure(&self, writer: &mut CgroupWriter<'_>) {
        const NAMES: [(&str, [&str; 2]); 3] = [
            (
                "cpu",
                [
                    "container_pressure_cpu_waiting_seconds_total",
                    "container_pressure_cpu_stalled_seconds_total",
                ],
            ),
            (
                "memory",
                [
                    "container_pressure_memory_waiting_seconds_total",
                    "container_pressure_memory_stalled_seconds_total",
                ],
            ),
            (
                "io",
                [
                    "container_pressure_io_waiting_seconds_total",
                    "container_pressure_io_stalled_seconds_total",
                ],
            ),
        ];
        for (resource, [waiting, stalled]) in NAMES {
            let text = if self.cgroup.is_root() {
                fs::read_to_string(self.machine.paths.proc.join("pressure").join(resource)).ok()
            } else {
                self.cgroup.read_text("", &format!("{resource}.pressure"))
            };
            for line in text.iter().flat_map(|text| text.lines()) {
                let total = line.split_once("total=").and_then(|(_, total)| total.parse::<f64>().ok());
                let seconds = total.unwrap_or_default() / 1e6;
                if line.starts_with("some") {
                    writer.counter(
                        waiting,
                        "Total time in seconds that some tasks were stalled on the resource.",
                        seconds,
                    );
                } else {
                    writer.counter(
                        stalled,
                        "Total time in seconds that all tasks were stalled on the resource.",
                        seconds,
                    );
                }
            }
        }
    }

    /// Writes disk usage: all file systems for the root cgroup, or the written data for a container.
    fn write_disk_usage(&self, writer: &mut CgroupWriter<'_>) {
        let mut add = |name, help, device: &str, value: f64| {
            writer.add(name, help, Kind::Gauge, &[("device", device)], value);
        };
        let (usage, usage_help) = ("container_fs_usage_bytes", "Bytes used on the file system.");
        let (limit, limit_help) = ("container_fs_limit_bytes", "Capacity of the file system in bytes.");
        let (files, files_help) = (
            "container_fs_inodes_total",
            "Inode capacity of the file system, or inodes used by a container.",
        );
        if self.cgroup.is_root() {
            for filesystem in self.machine.filesystems() {
                let (state, device) = (filesystem.stats, &filesystem.device);
                let size = |blocks| blocks as f64 * state.f_bsize as f64;
                add(usage, usage_help, device, size(state.f_blocks.saturating_sub(state.f_bfree)));
                add(limit, limit_help, device, size(state.f_blocks));
                add(files, files_help, device, state.f_files as f64);
                add("container_fs_inodes_free", "Number of free inodes.", device, state.f_ffree as f64);
            }
            return;
        }
        let dirs = self.container.map(|container| &*container.data_dirs).unwrap_or_default();
        let host_path = |dir: &PathBuf| self.machine.paths.root.join(dir.strip_prefix("/").unwrap_or(dir));
        let Some(writable_layer) = dirs.first().map(host_path) else { return };
        let sizes: Vec<_> = dirs.iter().map(|dir| self.disk_usage.size(&host_path(dir))).collect();
        let (Ok(number), Ok(state), Some(Some(size))) =
            (device_number(&writable_layer), rustix::fs::statfs(&writable_layer), sizes.first())
        else {
            return;
        };
        let device = self.machine.device_name(&number).unwrap_or_default();
        let bytes = sizes.iter().flatten().map(|size| size.bytes as f64).sum();
        add(usage, usage_help, &device, bytes);
        add(limit, limit_help, &device, state.f_blocks as f64 * state.f_bsize as f64);
        add(files, files_help, &device, size.files as f64);
    }

    fn write_disk_io(&self, writer: &mut CgroupWriter<'_>) {
        if self.cgroup.is_root() {
            for filesystem in self.machine.filesystems() {
                let columns = filesystem.disk_stats.iter().flatten().zip(COLUMNS);
                for (value, (name, help, kind, unit)) in columns {
                    writer.add(name, help, kind, &[("device", &filesystem.device)], value * unit);
                }
            }
        }
        for counter in self.read_io_counters() {
            let device = self.machine.device_name(&counter.disk).unwrap_or_default();
            let (major, minor) = counter.disk.split_once(':').unwrap_or_default();
            let labels = [("device", &*device)];
            match (counter.is_bytes, &*counter.operation) {
                (true, "Read") => {
                    let (name, help) = ("container_fs_reads_bytes_total", "Total bytes read.");
                    writer.add(name, help, Kind::Counter, &labels, counter.value);
                }
                (true, "Write") => {
                    let (name, help) = ("container_fs_writes_bytes_total", "Total bytes written.");
                    writer.add(name, help, Kind::Counter, &labels, counter.value);
                }
                // For the root cgroup, these series were already written from the disk statistics.
                (false, "Read") if !self.cgroup.is_root() => {
                    writer.add(COLUMNS[0].0, COLUMNS[0].1, Kind::Counter, &labels, counter.value);
                }
                (false, "Write") if !self.cgroup.is_root() => {
                    writer.add(COLUMNS[4].0, COLUMNS[4].1, Kind::Counter, &labels, counter.value);
                }
                _ => {}
            }
            if counter.is_bytes {
                let labels = [
                    ("device", &*device),
                    ("major", major),
                    ("minor", minor),
                    ("operation", &counter.operation),
                ];
                let (name, help) = (
                    "container_blkio_device_usage_total",
                    "Total bytes transferred to and from the block device.",
                );
                writer.add(name, help, Kind::Counter, &labels, counter.value);
            }
        }
    }

    /// Reads the cgroup's block I/O counters.
    fn read_io_counters(&self) -> Vec<IoCounter> {
        if self.is_unified() {
            // Lines look like `8:0 rbytes=90430464 wbytes=299008000 rios=8950 wios=1252 dbytes=50331648
            // dios=3021`.
            const NAMES: [(&str, bool, &str); 6] = [
                ("rbytes", true, "Read"),
                ("wbytes", true, "Write"),
                ("dbytes", true, "Discard"),
                ("rios", false, "Read"),
                ("wios", false, "Write"),
                ("dios", false, "Discard"),
            ];
            let text = self.cgroup.read_text("", "io.stat").unwrap_or_default();
            let disks = text.lines().filter_map(|line| line.split_once(' '));
            let parse_disk = |(write_disk_usage, numbers): (&str, &str)| {
                let numbers = numbers.split(' ').filter_map(|pair| pair.split_once('='));
                let counters = numbers.filter_map(|(name, value)| {
                    let (_, is_bytes, operation) = NAMES.iter().find(|(key, ..)| *key == name)?;
                    Some(IoCounter::new(write_disk_usage, *is_bytes, operation, value))
                });
                counters.collect::<Vec<_>>()
            };
            return disks.flat_map(parse_disk).collect();
        }
        // Lines look like `8:0 Read 4096`. Each I/O scheduler has its own files.
        let read_value = |is_bytes: bool| {
            let stat_name = if is_bytes { "io_service_bytes" } else { "io_serviced" };
            let files =
                ["bfq.", "throttle."].map(|scheduler| format!("blkio.{scheduler}{stat_name}_recursive"));
            let lines = |file: &String| {
                let text = self.cgroup.read_text("blkio", file).unwrap_or_default();
                let line = |line: &str| {
                    let [write_disk_usage, operation, value] = line.split(' ').collect::<Vec<_>>()[..] else {
                        return None;
                    };
                    Some(IoCounter::new(write_disk_usage, is_bytes, operation, value))
                };
                text.lines().filter_map(line).collect::<Vec<_>>()
            };
            files.iter().map(lines).find(|lines| !lines.is_empty()).unwrap_or_default()
        };
        [read_value(true), read_value(false)].concat()
    }

    /// Reads a file below `/proc/PID/net`, for the root cgroup or a container with its own network namespace.
    fn read_net_file(&self, file: &str) -> Option<String> {
        let pid = match self.container {
            _ if self.cgroup.is_root() => 1,
            Some(container) if container.has_network && container.pid != 0 => container.pid,
            _ => return None,
        };
        fs::read_to_string(self.machine.paths.proc.join(pid.to_string()).join("net").join(file)).ok()
    }

    fn write_network(&self, writer: &mut CgroupWriter<'_>) {
        /// The column index, metric name and help text.
        const COLUMNS: [(usize, &str, &str); 8] = [
            (0, "container_network_receive_bytes_total", "Total bytes received."),
            (1, "container_network_receive_packets_total", "Total packets received."),
            (2, "container_network_receive_errors_total", "Total receive errors."),
            (3, "container_network_receive_packets_dropped_total", "Total packets dropped while receiving."),
            (8, "container_network_transmit_bytes_total", "Total bytes transmitted."),
            (9, "container_network_transmit_packets_total", "Total packets transmitted."),
            (10, "container_network_transmit_errors_total", "Total transmit errors."),
            (
                11,
                "container_network_transmit_packets_dropped_total",
                "Total packets dropped while transmitting.",
            ),
        ];
        /// Prefixes of loopback and virtual interfaces, which are skipped.
        const IGNORED_PREFIXES: [&str; 4] = ["lo", "veth", "docker", "nerdctl"];
        let text = self.read_net_file("dev").unwrap_or_default();
        for (device, numbers) in text.lines().skip(2).filter_map(|line| line.split_once(':')) {
            let device = device.trim();
            if IGNORED_PREFIXES.iter().any(|prefix| device.to_lowercase().starts_with(prefix)) {
                continue;
            }
            let numbers: Vec<f64> = numbers.split_whitespace().filter_map(|word| word.parse().ok()).collect();
            for (index, name, help) in COLUMNS {
                let value = numbers.get(index).copied().unwrap_or_default();
                writer.add(name, help, Kind::Counter, &[("interface", device)], value);
            }
        }
    }

    fn write_tcp(&self, writer: &mut CgroupWriter<'_>) {
        let files =
            [("tcp", "container_network_tcp_usage_total"), ("tcp6", "container_network_tcp6_usage_total")];
        for (file, name) in files {
            let Some(text) = self.read_net_file(file) else { continue };
            let mut counts = [0.0; TCP_STATES.len()];
            for line in text.lines().skip(1) {
                let state =
                    line.split_whitespace().nth(3).and_then(|state| usize::from_str_radix(state, 16).ok());
                if let Some(count) = state.and_then(|state| counts.get_mut(state.wrapping_sub(1))) {
                    *count += 1.0;
                }
            }
            for (state, count) in TCP_STATES.iter().zip(counts) {
                writer.add(name, "Connections by state.", Kind::Gauge, &[("tcp_state", state)], count);
            }
        }
    }

    fn write_udp(&self, writer: &mut CgroupWriter<'_>) {
        let files =
            [("udp", "container_network_udp_usage_total"), ("udp6", "container_network_udp6_usage_total")];
        for (file, name) in files {
            let Some(text) = self.read_net_file(file) else { continue };
            let [mut open, mut dropped, mut received, mut sent] = [0.0; 4];
            for words in text.lines().skip(1).map(|line| line.split_whitespace().collect::<Vec<_>>()) {
                open += 1.0;
                let hex = |text: &str| u32::from_str_radix(text, 16).map_or(0.0, f64::from);
                // The transmit and receive queue sizes, in hexadecimal: `00000000:00000000`.
                let queues = words.get(4).and_then(|queues| queues.split_once(':')).unwrap_or_default();
                (sent, received) = (sent + hex(queues.0), received + hex(queues.1));
                dropped += words.get(12).and_then(|word| word.parse::<f64>().ok()).unwrap_or_default();
            }
            let states = [("listen", open), ("dropped", dropped), ("rxqueued", received), ("txqueued", sent)];
            for (state, value) in states {
                writer.add(
                    name,
                    "UDP socket, queue and drop statistics.",
                    Kind::Gauge,
                    &[("udp_state", state)],
                    value,
                );
            }
        }
    }

    fn processes(&self, writer: &mut CgroupWriter<'_>) {
        let (mut files, mut sockets) = (0.0, 0.0);
        let processes = self.cgroup.processes();
        for process in &processes {
            let open = fs::read_dir(self.machine.paths.proc.join(process).join("fd"));
            for entry in open.into_iter().flatten().flatten() {
                files += 1.0;
                let target = fs::read_link(entry.path()).unwrap_or_default();
                sockets += f64::from(u8::from(target.to_string_lossy().starts_with("socket")));
            }
        }
        writer.gauge("container_processes", "Number of processes.", processes.len() as f64);
        writer.gauge("container_file_descriptors", "Number of open file descriptors.", files);
        writer.gauge("container_sockets", "Number of open sockets.", sockets);
        let number = |file| {
            self.cgroup.read_number("pids", file).filter(|number| number.is_finite()).unwrap_or_default()
        };
        writer.gauge("container_threads", "Number of threads.", number("pids.current"));
        writer.gauge(
            "container_threads_max",
            "Maximum number of threads, or 0 if unlimited.",
            number("pids.max"),
        );
        let pid = self.container.map(|container| container.pid).filter(|pid| *pid != 0);
        let pid = if self.cgroup.is_root() { pid.or(Some(1)) } else { pid };
        let limits = pid
            .and_then(|pid| fs::read_to_string(self.machine.paths.proc.join(format!("{pid}/limits"))).ok());
        let limit =
            limits.iter().flat_map(|text| text.lines()).find_map(|line| line.strip_prefix("Max open files"));
        if let Some(soft) = limit.and_then(|line| line.split_whitespace().next()) {
            let labels = [("ulimit", "max_open_files")];
            let help = "Soft ulimits of the container's root process, or -1 if unlimited.";
            writer.add("container_ulimits_soft", help, Kind::Gauge, &labels, soft.parse().unwrap_or(-1.0));
        }
    }
}

/// One block I/O counter of a disk.
#[derive(Clone, Debug)]
struct IoCounter {
    /// The device number, such as `8:0`.
    disk: String,
    /// Whether the value counts bytes rather than operations.
    is_bytes: bool,
    operation: String,
    value: f64,
}

impl IoCounter {
    fn new(disk: &str, is_bytes: bool, operation: &str, value: &str) -> Self {
        let value = value.parse().unwrap_or_default();
        Self { disk: disk.to_owned(), is_bytes, operation: operation.to_owned(), value }
    }
}

/// Returns the number of the device that holds a directory, such as `8:1`.
fn device_number(dir: &std::path::Path) -> std::io::Result<String> {
    use std::os::unix::fs::MetadataExt as _;
    let device = fs::metadata(dir)?.dev();
    Ok(format!("{}:{}", rustix::fs::major(device), rustix::fs::minor(device)))
}

/// Memory usage, normalised across cgroup v1 and v2.
struct MemoryUsage {
    usage: f64,
    rss: f64,
    cache: f64,
    mapped: f64,
    swap: f64,
    kernel: f64,
    active: f64,
    inactive: f64,
}

impl MemoryUsage {
    fn read(reader: &CgroupReader<'_>, stat: &Fields) -> Self {
        let number = |file| reader.cgroup.read_number("memory", file);
        if !reader.is_unified() {
            let read_value = |name| stat.value(name);
            return Self {
                usage: number("memory.usage_in_bytes").unwrap_or_default(),
                rss: read_value("total_rss"),
                cache: read_value("total_cache"),
                mapped: read_value("total_mapped_file"),
                swap: read_value("total_swap"),
                kernel: number("memory.kmem.usage_in_bytes").unwrap_or_default(),
                active: read_value("total_active_file"),
                inactive: read_value("total_inactive_file"),
            };
        }
        // The root cgroup has no such files, so fall back to `/proc/meminfo`.
        let host_usage = |total_field, free_field| {
            reader.machine.meminfo_bytes(total_field) - reader.machine.meminfo_bytes(free_field)
        };
        Self {
            usage: number("memory.current").unwrap_or_else(|| host_usage("MemTotal", "MemFree")),
            rss: stat.value("anon"),
            cache: stat.value("file"),
            mapped: stat.value("file_mapped"),
            swap: number("memory.swap.current").unwrap_or_else(|| host_usage("SwapTotal", "SwapFree")),
            kernel: stat.value("kernel"),
            active: stat.value("active_file"),
            inactive: stat.value("inactive_file"),
        }
    }
}
