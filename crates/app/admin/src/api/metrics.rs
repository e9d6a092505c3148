//! `/metrics`: the metrics of the process, the runtime, all components and the cluster.

use std::time::SystemTime;

use axum::body::Bytes;
use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use node_state::blocking::run_on_data_runtime;
use prometheus::proto::MetricFamily;
use prometheus::{Encoder as _, GaugeVec, Opts, PullingGauge, Registry, TextEncoder};

use crate::Api;
use crate::api::process_limits::ProcessLimits;

/// The metrics that do not depend on the configuration.
pub struct Metrics {
    registry: Registry,
}

impl Metrics {
    /// Registers the program's metrics.
    ///
    /// # Errors
    /// Never in practice: the names are fixed and unique.
    pub fn new(version: &str, commit: &str, date: &str) -> Result<Self, prometheus::Error> {
        let registry = Registry::new();
        // Alloy's labels, and the date of the commit.
        let labels = &["branch", "goversion", "revision", "version", "goos", "goarch", "tags", "date"];
        let build = GaugeVec::new(
            Opts::new(
                "alloy_build_info",
                "A metric with a constant '1' value labeled by version and platform.",
            ),
            labels,
        )?;
        build
            .with_label_values(&["", "", commit, version, std::env::consts::OS, goarch(), "collector", date])
            .set(1.0);
        registry.register(Box::new(build))?;
        registry.register(Box::new(process::Process::new()?))?;
        registry.register(Box::new(ProcessLimits::new()?))?;

        let heap = PullingGauge::new(
            "collector_heap_bytes",
            "Estimated heap memory in use, including what removed components have allocated.",
            Box::new(|| profiler::live_heap_bytes() as f64),
        )?;
        registry.register(Box::new(heap))?;
        Ok(Self { registry })
    }

    /// Returns the registry for other parts of the program, such as the cluster.
    pub fn registry(&self) -> &Registry {
        &self.registry
    }
}

fn goarch() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

/// All metrics in the Prometheus text format.
pub async fn exposition(State(api): State<Api>) -> Response {
    let data = api.data_runtime.clone();
    let text = run_on_data_runtime(&data, async move { encode_metrics(&api.controller, &api.metrics) })
        .await
        .unwrap_or_default();
    ([(CONTENT_TYPE, prometheus::TEXT_FORMAT)], text).into_response()
}

/// Encodes all metrics, sorted by name, for `/metrics` and `prometheus.exporter.self`.
pub fn encode_metrics(controller: &runtime::Controller, process_metrics: &Metrics) -> Bytes {
    let mut families = controller.gather();
    families.extend(process_metrics.registry.gather());
    families.sort_by(|a, b| a.name().cmp(b.name()));
    encode(&families).into()
}

fn encode(families: &[MetricFamily]) -> Vec<u8> {
    let mut text = Vec::new();
    for family in families.iter().filter(|family| !family.get_metric().is_empty()) {
        if let Err(error) = TextEncoder::new().encode(std::slice::from_ref(family), &mut text) {
            tracing::warn!(family = family.name(), %error, "failed to encode a metric family");
        }
    }
    text
}

/// CPU, memory and start time of the process, under Alloy's and under the usual names, and the machine's
/// network traffic.
mod process {
    use std::collections::BTreeMap;

    use super::{MetricFamily, SystemTime};
    use parking_lot::Mutex;
    use prometheus::core::{Collector, Desc};
    use prometheus::{Counter, Gauge};

    pub struct Process {
        cpu: [Counter; 2],
        resident: [Gauge; 2],
        virtual_: [Gauge; 2],
        start: [Gauge; 2],
        /// Received, sent.
        network: [Counter; 2],
        interfaces: Mutex<InterfaceCounters>,
        descs: Vec<Desc>,
    }

    impl Process {
        pub fn new() -> Result<Self, prometheus::Error> {
            let gauges = |name: &str, help: &str| -> Result<[Gauge; 2], prometheus::Error> {
                Ok([
                    Gauge::new(format!("process_{name}"), help)?,
                    Gauge::new(format!("alloy_resources_process_{name}"), help)?,
                ])
            };
            let cpu = |prefix| {
                Counter::new(
                    format!("{prefix}_cpu_seconds_total"),
                    "Total user and system CPU time spent in seconds.",
                )
            };
            let network = |direction, help| {
                Counter::new(format!("alloy_resources_machine_{direction}_bytes_total"), help)
            };
            let mut process = Self {
                cpu: [cpu("process")?, cpu("alloy_resources_process")?],
                resident: gauges("resident_memory_bytes", "Resident memory size in bytes.")?,
                virtual_: gauges("virtual_memory_bytes", "Virtual memory size in bytes.")?,
                start: gauges(
                    "start_time_seconds",
                    "Start time of the process since unix epoch in seconds.",
                )?,
                network: [
                    network("rx", "Total bytes, host-wide, received across all network interfaces.")?,
                    network("tx", "Total bytes, host-wide, sent across all network interfaces.")?,
                ],
                interfaces: Mutex::default(),
                descs: Vec::new(),
            };
            let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
            process.start.iter().for_each(|gauge| gauge.set(now.as_secs_f64()));
            process.descs =
                process.collectors().flat_map(|metric| metric.desc().into_iter().cloned()).collect();
            Ok(process)
        }

        fn collectors(&self) -> impl Iterator<Item = &dyn Collector> {
            let gauges = [&self.resident, &self.virtual_, &self.start]
                .into_iter()
                .flatten()
                .map(|gauge| gauge as &dyn Collector);
            self.cpu.iter().chain(&self.network).map(|counter| counter as &dyn Collector).chain(gauges)
        }

        fn refresh(&self) -> Option<()> {
            let seconds = platform::process::cpu_time().unwrap_or_default().as_secs_f64();
            for counter in &self.cpu {
                counter.inc_by((seconds - counter.get()).max(0.0));
            }
            if let Ok(interfaces) = std::fs::read_to_string("/proc/self/net/dev") {
                let growth = self.interfaces.lock().update(parse_traffic(&interfaces));
                self.network.iter().zip(growth).for_each(|(counter, bytes)| counter.inc_by(bytes as f64));
            }
            let resident = platform::process::resident_bytes()?;
            self.resident.iter().for_each(|gauge| gauge.set(resident as f64));
            let statm = std::fs::read_to_string("/proc/self/statm").ok()?;
            let pages: f64 = statm.split(' ').next()?.parse().ok()?;
            self.virtual_.iter().for_each(|gauge| gauge.set(pages * platform::process::page_size() as f64));
            Some(())
        }
    }

    /// The bytes received and sent by each interface at the last reading.
    #[derive(Default)]
    struct InterfaceCounters(BTreeMap<String, [u64; 2]>);

    impl InterfaceCounters {
        /// Returns the total growth since the last reading. It is computed per interface, because interfaces
        /// come and go with pods, and a falling sum would look like a counter reset.
        fn update(&mut self, now: BTreeMap<String, [u64; 2]>) -> [u64; 2] {
            let total_growth = now.iter().fold([0, 0], |[received, sent], (name, new)| {
                let old = self.0.get(name).copied().unwrap_or_default();
                // A lower count means that the interface was recreated.
                let growth = |index: usize| new[index].checked_sub(old[index]).unwrap_or(new[index]);
                [received + growth(0), sent + growth(1)]
            });
            self.0 = now;
            total_growth
        }
    }

    /// Bytes received and sent by each interface, loopback included as in Alloy: the first and the ninth
    /// number of a line of `/proc/net/dev` (proc_pid_net(5)).
    fn parse_traffic(interfaces: &str) -> BTreeMap<String, [u64; 2]> {
        let lines = interfaces.lines().filter_map(|line| line.split_once(':'));
        let traffic = lines.filter_map(|(name, numbers)| {
            let mut numbers = numbers.split_whitespace().map(str::parse);
            Some((name.trim().to_owned(), [numbers.next()?.ok()?, numbers.nth(7)?.ok()?]))
        });
        traffic.collect()
    }

    impl Collector for Process {
        fn desc(&self) -> Vec<&Desc> {
            self.descs.iter().collect()
        }

        fn collect(&self) -> Vec<MetricFamily> {
            let _ = self.refresh(); // a metric that cannot be read keeps its last value
            self.collectors().flat_map(Collector::collect).collect()
        }
    }

    #[cfg(test)]
    mod tests {
        use super::*;

        #[test]
        fn traffic_is_counted_per_interface_and_never_decreases() {
            let header = "Inter-|   Receive                                                |  Transmit\n \
                          face |bytes    packets errs drop fifo frame compressed multicast|bytes    packets errs drop fifo colls carrier compressed\n";
            let read = |lines: &str| parse_traffic(&format!("{header}{lines}"));
            let mut interfaces = InterfaceCounters::default();
            assert_eq!(
                interfaces.update(read("    lo:     100 1 0 0 0 0 0 0 100 1 0 0 0 0 0 0\n  eth0:2000 5 0 0 0 0 0 0 300 4 0 0 0 0 0 0\n")),
                [2100, 400]
            );
            assert_eq!(
                interfaces.update(read("lo: 110 1 0 0 0 0 0 0 110 1 0 0 0 0 0 0\n")),
                [10, 10],
                "an interface was removed"
            );
            assert_eq!(
                interfaces.update(read(
                    "lo: 7 1 0 0 0 0 0 0 110 1 0 0 0 0 0 0\neth0: 1 0 0 0 0 0 0 0 2 0 0 0 0 0 0 0"
                )),
                [8, 2],
                "interfaces were recreated"
            );
            assert_eq!(interfaces.update(read("")), [0, 0]);
        }
    }
}
