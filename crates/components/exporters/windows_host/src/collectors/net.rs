//! The `net` collector: traffic, status and addresses of each network adapter.

use std::io;
use std::net::IpAddr;

use super::counters::Conversion::{Bits, Unchanged};
use super::counters::{CounterTable, Instances, Mapping, instance};
use super::{Collector, NameFilter};
use crate::host::{Adapter, CounterObject, Traffic};
use crate::report::StateSet;
use crate::{Host, Metric, Report};

const BYTES_RECEIVED: &str = "Bytes Received/sec";
const BYTES_SENT: &str = "Bytes Sent/sec";
const BYTES_TOTAL: &str = "Bytes Total/sec";
const PACKETS_RECEIVED: &str = "Packets Received/sec";
const PACKETS_SENT: &str = "Packets Sent/sec";
const PACKETS_TOTAL: &str = "Packets/sec";
const RECEIVED_DISCARDED: &str = "Packets Received Discarded";
const RECEIVED_ERRORS: &str = "Packets Received Errors";
const OUTBOUND_DISCARDED: &str = "Packets Outbound Discarded";
const OUTBOUND_ERRORS: &str = "Packets Outbound Errors";

const INFO: Metric = Metric::gauge("windows_net_nic_info", "Describes the adapter. Always 1.");
const ADDRESS: Metric = Metric::gauge("windows_net_nic_address_info", "An address of the adapter. Always 1.");
const STATUS: Metric =
    Metric::gauge("windows_net_nic_operation_status", "Whether the adapter has this operational status.");

const MAPPINGS: &[Mapping] = &[
    Mapping::new(
        BYTES_RECEIVED,
        Unchanged,
        Metric::counter("windows_net_bytes_received_total", "Bytes received."),
    ),
    Mapping::new(BYTES_SENT, Unchanged, Metric::counter("windows_net_bytes_sent_total", "Bytes sent.")),
    Mapping::new(
        BYTES_TOTAL,
        Unchanged,
        Metric::counter("windows_net_bytes_total", "Bytes received and sent."),
    ),
    Mapping::new(
        PACKETS_RECEIVED,
        Unchanged,
        Metric::counter("windows_net_packets_received_total", "Packets received."),
    ),
    Mapping::new(PACKETS_SENT, Unchanged, Metric::counter("windows_net_packets_sent_total", "Packets sent.")),
    Mapping::new(
        PACKETS_TOTAL,
        Unchanged,
        Metric::counter("windows_net_packets_total", "Packets received and sent."),
    ),
    Mapping::new(
        RECEIVED_DISCARDED,
        Unchanged,
        Metric::counter("windows_net_packets_received_discarded_total", "Valid inbound packets dropped."),
    ),
    Mapping::new(
        RECEIVED_ERRORS,
        Unchanged,
        Metric::counter("windows_net_packets_received_errors_total", "Inbound packets with errors."),
    ),
    Mapping::new(
        OUTBOUND_DISCARDED,
        Unchanged,
        Metric::counter("windows_net_packets_outbound_discarded_total", "Valid outbound packets dropped."),
    ),
    Mapping::new(
        OUTBOUND_ERRORS,
        Unchanged,
        Metric::counter("windows_net_packets_outbound_errors_total", "Outbound packets with errors."),
    ),
    Mapping::new(
        "Packets Received Unknown",
        Unchanged,
        Metric::counter(
            "windows_net_packets_received_unknown_total",
            "Inbound packets of unknown protocols.",
        ),
    ),
    Mapping::new(
        "Output Queue Length",
        Unchanged,
        Metric::gauge("windows_net_output_queue_length_packets", "Packets waiting to be sent."),
    ),
    Mapping::new(
        "Current Bandwidth",
        Bits,
        Metric::gauge("windows_net_current_bandwidth_bytes", "Link speed in bytes per second."),
    ),
];

const TABLE: CounterTable =
    CounterTable { object: CounterObject::NetworkInterface, mappings: MAPPINGS, fallback };

const STATUS_UP: i32 = 1;
/// The values of `ifOperStatus` in RFC 2863.
const STATUSES: StateSet<i32> = StateSet {
    label: "status",
    values: &[
        (STATUS_UP, "up"),
        (2, "down"),
        (3, "testing"),
        (4, "unknown"),
        (5, "dormant"),
        (6, "not present"),
        (7, "lower layer down"),
    ],
};

/// The `net` collector.
pub struct Net {
    /// Selects adapters by their `nic` label.
    pub filter: NameFilter,
    /// Whether to collect traffic.
    pub has_metrics: bool,
    /// Whether to collect the `windows_net_nic_*` metrics.
    pub has_nic_info: bool,
}

impl Collector for Net {
    fn collect(&mut self, host: &mut dyn Host, report: &mut Report) {
        if self.has_metrics {
            let nics = TABLE.read(host, report);
            for (nic, counters) in nics.iter().filter(|(nic, _)| (self.filter)(nic)) {
                TABLE.write(counters, Some(("nic", nic)), report);
            }
        }

        if self.has_nic_info {
            for adapter in report.check("the network adapters", host.adapters()).unwrap_or_default() {
                let nic = nic_name(&adapter);
                if (self.filter)(&nic) {
                    write_info(&nic, &adapter, report);
                }
            }
        }
    }
}

/// Replaces reserved characters as in the names of counter instances, so that all series share a `nic` label.
fn nic_name(adapter: &Adapter) -> String {
    adapter.description.replace('(', "[").replace(')', "]").replace('#', "_")
}

fn write_info(nic: &str, adapter: &Adapter, report: &mut Report) {
    let mac = adapter.mac.map(|byte| format!("{byte:02X}")).join(":");
    report.add(INFO, &[("nic", nic), ("friendly_name", &adapter.friendly_name), ("mac", &mac)], 1.0);
    report.add_states(STATUS, ("nic", nic), &STATUSES, adapter.status);

    if adapter.status != STATUS_UP {
        return;
    }
    for address in adapter.addresses.iter().filter(|address| is_global_unicast(address)) {
        let family = if address.is_ipv4() { "ipv4" } else { "ipv6" };
        report.add(ADDRESS, &[("nic", nic), ("address", &address.to_string()), ("family", family)], 1.0);
    }
}

/// Like Go's `IP.IsGlobalUnicast`, which includes private addresses.
fn is_global_unicast(address: &IpAddr) -> bool {
    let is_link_scoped = match address {
        IpAddr::V4(address) => address.is_link_local() || address.is_broadcast(),
        IpAddr::V6(address) => address.is_unicast_link_local(),
    };
    !(is_link_scoped || address.is_unspecified() || address.is_loopback() || address.is_multicast())
}

fn fallback(host: &dyn Host, report: &mut Report) -> io::Result<Instances> {
    let mut nics = Instances::new();
    for adapter in host.adapters()?.iter().filter(|adapter| !adapter.is_loopback) {
        let nic = nic_name(adapter);
        let Some(Traffic { received, sent }) =
            report.check(&format!("the traffic of {nic:?}"), host.traffic(adapter.id))
        else {
            continue;
        };

        let values = [
            (BYTES_RECEIVED, received.bytes),
            (BYTES_SENT, sent.bytes),
            (BYTES_TOTAL, received.bytes + sent.bytes),
            (PACKETS_RECEIVED, received.packets),
            (PACKETS_SENT, sent.packets),
            (PACKETS_TOTAL, received.packets + sent.packets),
            (RECEIVED_DISCARDED, received.discarded),
            (RECEIVED_ERRORS, received.errors),
            (OUTBOUND_DISCARDED, sent.discarded),
            (OUTBOUND_ERRORS, sent.errors),
        ];
        nics.insert(nic, instance(values.map(|(name, value)| (name, value as i64))));
    }
    Ok(nics)
}
