//! Collectors for server hardware: Fibre Channel, InfiniBand and tape drives.

use std::io;

use component::exporter::Page;

use super::super::filter::Filter;
use super::super::host::{Host, number};
use super::attributes::{Attribute, add, is_numbered, write_attributes};

/// Files in `/sys/class/fc_host/<host>/statistics`.
const FIBRE_CHANNEL: [Attribute; 14] = [
    ("dumped_frames", "dumped_frames_total", 1.0),
    ("error_frames", "error_frames_total", 1.0),
    ("fcp_packet_aborts", "fcp_packet_aborts_total", 1.0),
    ("invalid_crc_count", "invalid_crc_total", 1.0),
    ("invalid_tx_word_count", "invalid_tx_words_total", 1.0),
    ("link_failure_count", "link_failure_total", 1.0),
    ("loss_of_signal_count", "loss_of_signal_total", 1.0),
    ("loss_of_sync_count", "loss_of_sync_total", 1.0),
    ("nos_count", "nos_total", 1.0),
    ("rx_frames", "rx_frames_total", 1.0),
    ("rx_words", "rx_words_total", 1.0),
    ("seconds_since_last_reset", "seconds_since_last_reset_total", 1.0),
    ("tx_frames", "tx_frames_total", 1.0),
    ("tx_words", "tx_words_total", 1.0),
];
const FIBRE_CHANNEL_LABELS: [&str; 10] = [
    "dev_loss_tmo",
    "fabric_name",
    "port_id",
    "port_name",
    "port_state",
    "port_type",
    "speed",
    "supported_classes",
    "supported_speeds",
    "symbolic_name",
];

pub fn fibrechannel(host: &mut Host, out: &mut Page) -> io::Result<()> {
    for name in host.sys_names("class/fc_host")?.iter() {
        let dir = format!("class/fc_host/{name}");
        let texts = FIBRE_CHANNEL_LABELS.map(|file| host.sys(&format!("{dir}/{file}")).unwrap_or_default());
        let mut labels = vec![("fc_host", &**name)];
        labels.extend(
            FIBRE_CHANNEL_LABELS.into_iter().zip(texts.iter().map(|text| text.trim_start_matches("0x"))),
        );
        add(
            "node_fibrechannel_info",
            "Fibre Channel adapter information. The value is always 1.",
            &labels,
            1.0,
            out,
        );
        write_attributes(
            "node_fibrechannel",
            (&format!("{dir}/statistics"), &FIBRE_CHANNEL),
            &labels[..1],
            host,
            out,
        );
    }
    Ok(())
}

/// Counter files below `/sys/class/infiniband/<device>/ports/<port>`. Data is counted in four-byte words
/// (<https://www.kernel.org/doc/Documentation/ABI/stable/sysfs-class-infiniband>).
const INFINIBAND: [Attribute; 22] = [
    ("excessive_buffer_overrun_errors", "excessive_buffer_overrun_errors_total", 1.0),
    ("link_downed", "link_downed_total", 1.0),
    ("link_error_recovery", "link_error_recovery_total", 1.0),
    ("local_link_integrity_errors", "local_link_integrity_errors_total", 1.0),
    ("multicast_rcv_packets", "multicast_packets_received_total", 1.0),
    ("multicast_xmit_packets", "multicast_packets_transmitted_total", 1.0),
    ("port_rcv_constraint_errors", "port_constraint_errors_received_total", 1.0),
    ("port_rcv_data", "port_data_received_bytes_total", 4.0),
    ("port_rcv_discards", "port_discards_received_total", 1.0),
    ("port_rcv_errors", "port_errors_received_total", 1.0),
    ("port_rcv_packets", "port_packets_received_total", 1.0),
    ("port_rcv_remote_physical_errors", "port_receive_remote_physical_errors_total", 1.0),
    ("port_rcv_switch_relay_errors", "port_receive_switch_relay_errors_total", 1.0),
    ("port_xmit_constraint_errors", "port_constraint_errors_transmitted_total", 1.0),
    ("port_xmit_data", "port_data_transmitted_bytes_total", 4.0),
    ("port_xmit_discards", "port_discards_transmitted_total", 1.0),
    ("port_xmit_packets", "port_packets_transmitted_total", 1.0),
    ("port_xmit_wait", "port_transmit_wait_total", 1.0),
    ("symbol_error", "symbol_error_total", 1.0),
    ("unicast_rcv_packets", "unicast_packets_received_total", 1.0),
    ("unicast_xmit_packets", "unicast_packets_transmitted_total", 1.0),
    ("VL15_dropped", "vl15_dropped_total", 1.0),
];
/// The 64-bit counters of kernels before 4.5.
const INFINIBAND_LEGACY: [Attribute; 8] = [
    ("port_multicast_rcv_packets", "multicast_packets_received_total", 1.0),
    ("port_multicast_xmit_packets", "multicast_packets_transmitted_total", 1.0),
    ("port_rcv_data_64", "data_received_bytes_total", 4.0),
    ("port_rcv_packets_64", "packets_received_total", 1.0),
    ("port_unicast_rcv_packets", "unicast_packets_received_total", 1.0),
    ("port_unicast_xmit_packets", "unicast_packets_transmitted_total", 1.0),
    ("port_xmit_data_64", "data_transmitted_bytes_total", 4.0),
    ("port_xmit_packets_64", "packets_transmitted_total", 1.0),
];

pub fn infiniband(host: &mut Host, out: &mut Page) -> io::Result<()> {
    for device in host.sys_names("class/infiniband")?.iter() {
        let dir = format!("class/infiniband/{device}");
        let [board, firmware, kind] = ["board_id", "fw_ver", "hca_type"]
            .map(|file| host.sys(&format!("{dir}/{file}")).unwrap_or_default());
        let labels = [
            ("device", &**device),
            ("board_id", &board),
            ("firmware_version", &firmware),
            ("hca_type", &kind),
        ];
        add(
            "node_infiniband_info",
            "InfiniBand adapter information. The value is always 1.",
            &labels,
            1.0,
            out,
        );
        for port in host.sys_names(&format!("{dir}/ports"))?.iter() {
            let dir = format!("{dir}/ports/{port}");
            let labels = [("device", &**device), ("port", port)];
            // Values look like `4: ACTIVE` and `40 Gb/sec (4X QDR)`. An unplugged port may have no rate.
            for (file, name, scale, help) in [
                ("state", "state_id", 1.0, "State of the port: 1 is down, 4 is active."),
                ("phys_state", "physical_state_id", 1.0, "Physical link state of the port: 5 is up."),
                ("rate", "rate_bytes_per_second", 1e9 / 8.0, "Speed of the port in bytes per second."),
            ] {
                let text = host.sys(&format!("{dir}/{file}")).unwrap_or_default();
                if let Ok(value) = number(text.split([':', ' ']).next().unwrap_or_default()) {
                    add(format!("node_infiniband_{name}"), help, &labels, value * scale, out);
                }
            }
            write_attributes(
                "node_infiniband",
                (&format!("{dir}/counters"), &INFINIBAND),
                &labels,
                host,
                out,
            );
            let legacy_dir = format!("{dir}/counters_ext");
            write_attributes("node_infiniband_legacy", (&legacy_dir, &INFINIBAND_LEGACY), &labels, host, out);
        }
    }
    Ok(())
}

/// Files in `/sys/class/scsi_tape/<device>/stats` (<https://docs.kernel.org/scsi/st.html>).
const TAPES: [Attribute; 10] = [
    ("in_flight", "io_now", 1.0),
    ("io_ns", "io_time_seconds_total", 1e-9),
    ("other_cnt", "io_others_total", 1.0),
    ("read_byte_cnt", "read_bytes_total", 1.0),
    ("read_cnt", "reads_completed_total", 1.0),
    ("read_ns", "read_time_seconds_total", 1e-9),
    ("resid_cnt", "residual_total", 1.0),
    ("write_byte_cnt", "written_bytes_total", 1.0),
    ("write_cnt", "writes_completed_total", 1.0),
    ("write_ns", "write_time_seconds_total", 1e-9),
];

pub fn tapestats(devices: &mut Filter, host: &mut Host, out: &mut Page) -> io::Result<()> {
    // Skip names such as `nst0` and `st0a`, which are other modes of the same drive.
    for name in host.sys_names("class/scsi_tape")?.iter() {
        if is_numbered(name, "st") && devices.matches(name) {
            let dir = format!("class/scsi_tape/{name}/stats");
            write_attributes("node_tape", (&dir, &TAPES), &[("device", name)], host, out);
        }
    }
    Ok(())
}
