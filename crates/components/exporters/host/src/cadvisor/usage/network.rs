//! The interface and socket statistics of a cgroup's network namespace.

use std::fs;

use component::exporter::Kind;

use super::CgroupReader;
use crate::cadvisor::writer::CgroupWriter;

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

impl CgroupReader<'_> {
    /// Reads a file below `/proc/PID/net`, for the root cgroup or a container with its own network namespace.
    fn read_net_file(&self, file: &str) -> Option<String> {
        let pid = match self.container {
            _ if self.cgroup.is_root() => 1,
            Some(container) if container.has_network && container.pid != 0 => container.pid,
            _ => return None,
        };
        fs::read_to_string(self.machine.paths.proc.join(pid.to_string()).join("net").join(file)).ok()
    }

    pub(super) fn write_network(&self, writer: &mut CgroupWriter<'_>) {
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

    pub(super) fn write_tcp(&self, writer: &mut CgroupWriter<'_>) {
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

    pub(super) fn write_udp(&self, writer: &mut CgroupWriter<'_>) {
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
}
