//! The `cpu` collector.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use component::exporter::Page;
use regex::Regex;

use super::super::arguments::Cpu;
use super::super::filter::pattern;
use super::super::host::{Host, number};

/// Clock ticks per second in the kernel's files (`USER_HZ`), independent of its timer frequency.
const TICKS_PER_SECOND: f64 = 100.0;
const MODES: [&str; 8] = ["user", "nice", "system", "idle", "iowait", "irq", "softirq", "steal"];
const IDLE: usize = 3;
/// If a CPU's idle time drops by this many seconds, it is assumed to have been hotplugged and reset.
const HOTPLUG_JUMP_SECONDS: f64 = 3.0;

pub struct CpuCollector {
    expose_guest: bool,
    info: Option<CpuInfoFilters>,
    /// The highest values seen per CPU, because the kernel's counters occasionally decrease slightly.
    max_times: BTreeMap<u32, [f64; 10]>,
}

/// The filters for the metrics from `/proc/cpuinfo`.
struct CpuInfoFilters {
    flags: Option<Regex>,
    bugs: Option<Regex>,
}

impl CpuCollector {
    pub fn new(arguments: &Cpu) -> Result<Self, String> {
        let flags = pattern("cpu > flags_include", &arguments.flags_include)?;
        let bugs = pattern("cpu > bugs_include", &arguments.bugs_include)?;
        let expose_info = arguments.info || flags.is_some() || bugs.is_some();
        let info = expose_info.then_some(CpuInfoFilters { flags, bugs });
        Ok(Self { expose_guest: arguments.guest, info, max_times: BTreeMap::new() })
    }

    pub fn collect(&mut self, host: &mut Host, out: &mut Page) -> io::Result<()> {
        if let Some(info) = &self.info {
            info.collect(&host.proc("cpuinfo")?, out);
        }
        self.read(&host.proc_cached("stat")?)?;
        let family = out.counter("node_cpu_seconds_total", "Seconds that each CPU spent in each mode.");
        for (cpu, times) in &self.max_times {
            let cpu = cpu.to_string();
            for (mode, seconds) in MODES.iter().zip(times) {
                family.add(&[("cpu", &cpu), ("mode", mode)], *seconds);
            }
        }
        if self.expose_guest {
            let help = "Seconds that each CPU spent running guests. Also included in user and nice time.";
            let family = out.counter("node_cpu_guest_seconds_total", help);
            for (cpu, times) in &self.max_times {
                for (mode, seconds) in ["user", "nice"].iter().zip(&times[MODES.len()..]) {
                    family.add(&[("cpu", &cpu.to_string()), ("mode", mode)], *seconds);
                }
            }
        }
        isolated(host, out);
        write_throttles(self.max_times.keys(), host, out);
        Ok(())
    }

    fn read(&mut self, stat: &str) -> io::Result<()> {
        let mut present = BTreeSet::new();
        for line in stat.lines().take_while(|line| line.starts_with("cpu")) {
            let mut fields = line["cpu".len()..].split_ascii_whitespace();
            if line.starts_with("cpu ") {
                continue; // The total of all CPUs.
            }
            let cpu = number(fields.next().unwrap_or_default())? as u32;
            let mut current = [0.0; 10];
            for (seconds, field) in current.iter_mut().zip(fields) {
                *seconds = number(field)? / TICKS_PER_SECOND;
            }
            let max_times = self.max_times.entry(cpu).or_default();
            if max_times[IDLE] - current[IDLE] >= HOTPLUG_JUMP_SECONDS {
                *max_times = [0.0; 10];
            }
            max_times
                .iter_mut()
                .zip(current)
                .for_each(|(max_times, current)| *max_times = max_times.max(current));
            present.insert(cpu);
        }
        self.max_times.retain(|cpu, _| present.contains(cpu));
        Ok(())
    }
}

impl CpuInfoFilters {
    fn collect(&self, text: &str, out: &mut Page) {
        let cpus: Vec<BTreeMap<&str, &str>> =
            text.split("\n\n").map(fields).filter(|cpu| cpu.contains_key("processor")).collect();
        let field =
            |cpu: &BTreeMap<&str, &str>, key: &str| cpu.get(key).copied().unwrap_or_default().to_owned();
        let family = out.gauge("node_cpu_info", "CPU information from /proc/cpuinfo. The value is always 1.");
        for cpu in &cpus {
            let label = |key| field(cpu, key);
            family.add(
                &[
                    ("package", &label("physical id")),
                    ("core", &label("core id")),
                    ("cpu", &label("processor")),
                    ("vendor", &label("vendor_id")),
                    ("family", &label("cpu family")),
                    ("model", &label("model")),
                    ("model_name", &label("model name")),
                    ("microcode", &label("microcode")),
                    ("stepping", &label("stepping")),
                    ("cachesize", &label("cache size")),
                ],
                1.0,
            );
        }
        let family = out.gauge("node_cpu_frequency_hertz", "Frequency of the CPU in hertz.");
        for cpu in &cpus {
            if let Ok(megahertz) = number(&field(cpu, "cpu MHz")) {
                let labels = [("package", "physical id"), ("core", "core id"), ("cpu", "processor")];
                let labels = labels.map(|(label, key)| (label, field(cpu, key)));
                family.add(&labels.each_ref().map(|(label, text)| (*label, &**text)), megahertz * 1e6);
            }
        }
        let Some(first) = cpus.first() else { return };
        let flags = if first.contains_key("flags") { "flags" } else { "Features" }; // ARM uses "Features".
        for (filter, key, label, name, help) in [
            (
                &self.flags,
                flags,
                "flag",
                "node_cpu_flag_info",
                "Feature flags of the first CPU. The value is always 1.",
            ),
            (
                &self.bugs,
                "bugs",
                "bug",
                "node_cpu_bug_info",
                "Known bugs of the first CPU. The value is always 1.",
            ),
        ] {
            let Some(filter) = filter else { continue };
            let family = out.gauge(name, help);
            for word in field(first, key).split_ascii_whitespace().filter(|word| filter.is_match(word)) {
                family.add(&[(label, word)], 1.0);
            }
        }
    }
}

fn fields(cpu: &str) -> BTreeMap<&str, &str> {
    cpu.lines()
        .filter_map(|line| line.split_once(':'))
        .map(|(key, value)| (key.trim(), value.trim()))
        .collect()
}

/// Writes the CPUs that are isolated from the scheduler, from a list such as `1,3-5`.
fn isolated(host: &mut Host, out: &mut Page) {
    let list = host.sys("devices/system/cpu/isolated").unwrap_or_default();
    let ranges = list.split(',').filter_map(|part| {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        Some(first.parse::<u32>().ok()?..=last.parse().ok()?)
    });
    let isolated: Vec<u32> = ranges.flatten().collect();
    if !isolated.is_empty() {
        let family = out.gauge("node_cpu_isolated", "Whether the CPU is isolated from the scheduler.");
        isolated.iter().for_each(|cpu| family.add(&[("cpu", &cpu.to_string())], 1.0));
    }
}

/// Writes the thermal throttle counts of the cores and packages that have them.
fn write_throttles<'a>(cpus: impl Iterator<Item = &'a u32>, host: &mut Host, out: &mut Page) {
    const CPUS: &str = "devices/system/cpu";
    let (mut cores, mut packages) = (BTreeMap::new(), BTreeMap::new());
    // Virtual machines have no such counters.
    let sys = host.sys.clone();
    for cpu in cpus.take_while(|cpu| sys.join(format!("{CPUS}/cpu{cpu}/thermal_throttle")).exists()) {
        let mut read = |file: &str| host.sys(&format!("{CPUS}/cpu{cpu}/{file}"));
        let (Ok(package), Ok(core)) = (read("topology/physical_package_id"), read("topology/core_id")) else {
            continue;
        };
        if let Some(count) =
            read("thermal_throttle/core_throttle_count").ok().and_then(|text| number(&text).ok())
        {
            cores.entry((package.clone(), core)).or_insert(count);
        }
        if let Some(count) =
            read("thermal_throttle/package_throttle_count").ok().and_then(|text| number(&text).ok())
        {
            packages.entry(package).or_insert(count);
        }
    }
    if !cores.is_empty() {
        let family =
            out.counter("node_cpu_core_throttles_total", "Number of times the core was thermally throttled.");
        for ((package, core), count) in &cores {
            family.add(&[("package", package), ("core", core)], *count);
        }
    }
    if !packages.is_empty() {
        let family = out.counter(
            "node_cpu_package_throttles_total",
            "Number of times the package was thermally throttled.",
        );
        packages.iter().for_each(|(package, count)| family.add(&[("package", package)], *count));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_times_are_monotonic_except_after_hotplug() {
        let mut times = CpuCollector::new(&Cpu::default()).unwrap();
        let mut read = |stat: &str| {
            times.read(stat).unwrap();
            times.max_times.get(&0).map(|times| (times[0], times[IDLE]))
        };
        assert_eq!(read("cpu  9 9 9 9\ncpu0 100 0 0 900\nintr 1"), Some((1.0, 9.0)));
        assert_eq!(read("cpu0 90 0 0 1000"), Some((1.0, 10.0)));
        assert_eq!(read("cpu0 10 0 0 20"), Some((0.1, 0.2)));
        assert_eq!(read("cpu1 10 0 0 20"), None);
    }
}
