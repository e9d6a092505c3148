//! The metrics of Go's process collector that only Linux provides: open files, limits and network traffic.

use std::fs;

use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{Counter, Gauge};

/// Reads a value, if the system provides it.
type Reader = fn() -> Option<u64>;

const GAUGES: [(&str, &str, Reader); 3] = [
    ("process_open_fds", "Number of open file descriptors.", || {
        Some(fs::read_dir("/proc/self/fd").ok()?.count() as u64)
    }),
    ("process_max_fds", "Maximum number of open file descriptors.", platform::process::open_files_limit),
    ("process_virtual_memory_max_bytes", "Maximum amount of virtual memory available in bytes.", || {
        address_space_limit(&fs::read_to_string("/proc/self/limits").ok()?)
    }),
];

/// As in Go, these count the traffic of the whole network namespace.
const COUNTERS: [(&str, &str, Reader); 2] = [
    ("process_network_receive_bytes_total", "Number of bytes received in the network namespace.", || {
        ip_statistic(&fs::read_to_string("/proc/self/net/netstat").ok()?, "InOctets")
    }),
    ("process_network_transmit_bytes_total", "Number of bytes sent in the network namespace.", || {
        ip_statistic(&fs::read_to_string("/proc/self/net/netstat").ok()?, "OutOctets")
    }),
];

/// Collects the metrics. One that cannot be read is omitted, because a limit of 0 would trigger alerts.
pub(super) struct ProcessLimits {
    descs: Vec<Desc>,
}

impl ProcessLimits {
    pub(super) fn new() -> Result<Self, prometheus::Error> {
        let descs = GAUGES.iter().chain(&COUNTERS).map(|(name, help, _)| {
            Desc::new((*name).to_owned(), (*help).to_owned(), Vec::new(), Default::default())
        });

        Ok(Self { descs: descs.collect::<Result<_, _>>()? })
    }
}

impl Collector for ProcessLimits {
    fn desc(&self) -> Vec<&Desc> {
        self.descs.iter().collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let gauges = GAUGES.into_iter().filter_map(|(name, help, read)| {
            let gauge = Gauge::new(name, help).ok()?;
            gauge.set(read()? as f64);
            Some(gauge.collect())
        });
        let counters = COUNTERS.into_iter().filter_map(|(name, help, read)| {
            let counter = Counter::new(name, help).ok()?;
            counter.inc_by(read()? as f64);
            Some(counter.collect())
        });

        gauges.chain(counters).flatten().collect()
    }
}

/// Returns the soft limit in proc_pid_limits(5). As in Go, no limit is the largest number.
fn address_space_limit(limits: &str) -> Option<u64> {
    let values = limits.lines().find_map(|line| line.strip_prefix("Max address space"))?;

    match values.split_whitespace().next()? {
        "unlimited" => Some(u64::MAX),
        bytes => bytes.parse().ok(),
    }
}

/// Returns a value from `/proc/net/netstat`, where a line of values follows a line of names.
fn ip_statistic(netstat: &str, name: &str) -> Option<u64> {
    let mut lines = netstat.lines().filter_map(|line| line.strip_prefix("IpExt:"));
    let index = lines.next()?.split_whitespace().position(|column| column == name)?;

    lines.next()?.split_whitespace().nth(index)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_found_by_name() {
        let netstat = "TcpExt: InOctets\nTcpExt: 1\nIpExt: InNoRoutes InOctets OutOctets\nIpExt: 0 20 30\n";
        let values = ["InOctets", "OutOctets", "Other"].map(|name| ip_statistic(netstat, name));
        assert_eq!(values, [Some(20), Some(30), None]);

        let limit =
            |soft| address_space_limit(&format!("Max open files 8 9 files\nMax address space {soft} 7"));
        assert_eq!([limit("5"), limit("unlimited"), limit("x")], [Some(5), Some(u64::MAX), None]);
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn open_files_are_counted_and_stay_below_their_limit() {
        let files: Vec<_> = (0..50).map(|_| fs::File::open("/dev/null").unwrap()).collect();

        let families = ProcessLimits::new().unwrap().collect();

        let value = |name: &str| {
            let family = families.iter().find(|family| family.name() == name).unwrap();
            family.get_metric()[0].get_gauge().get_value()
        };
        assert!((files.len() as f64..value("process_max_fds")).contains(&value("process_open_fds")));
    }
}
