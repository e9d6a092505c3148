//! Reads the resource usage of one cgroup.

mod disk;
mod network;

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use component::exporter::Kind;

use super::MetricGroups;
use super::cgroup::{Cgroup, Fields};
use super::disk_usage::DiskUsageCache;
use super::machine::Machine;
use super::runtimes::ContainerInfo;
use super::writer::CgroupWriter;

/// Clock ticks per second in the kernel's files (`USER_HZ`).
const TICKS_PER_SECOND: f64 = 100.0;
/// Limits above this value mean "unlimited", which cgroup v1 encodes as the maximum page count.
const MAX_LIMIT: f64 = (1_u64 << 62) as f64;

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
