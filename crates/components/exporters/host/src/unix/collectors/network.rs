//! Collectors for network devices and protocols.

use std::collections::BTreeMap;
use std::io;

use component::exporter::{Kind, Page};

use super::super::filter::Filter;
use super::super::host::{Host, invalid_data, number};
use super::super::key_value::KeyValueParser;

/// The columns of `/proc/net/dev`.
const COLUMNS: [&str; 16] = [
    "receive_bytes",
    "receive_packets",
    "receive_errs",
    "receive_drop",
    "receive_fifo",
    "receive_frame",
    "receive_compressed",
    "receive_multicast",
    "transmit_bytes",
    "transmit_packets",
    "transmit_errs",
    "transmit_drop",
    "transmit_fifo",
    "transmit_colls",
    "transmit_carrier",
    "transmit_compressed",
];

pub fn netdev(devices: &mut Filter, host: &mut Host, out: &mut Page) -> io::Result<()> {
    let text = host.proc_table("net/dev")?;
    let lines = text.lines().skip(2).filter_map(|line| line.trim().rsplit_once(':'));
    let lines: Vec<(&str, Vec<&str>)> = lines
        .filter(|(device, _)| devices.matches(device))
        .map(|(device, numbers)| (device, numbers.split_ascii_whitespace().collect()))
        .collect();
    for (index, column) in COLUMNS.iter().enumerate() {
        let help = format_args!("Network device statistic {column}.");
        let family = out.counter(format_args!("node_network_{column}_total"), help);
        for (device, numbers) in &lines {
            family.add(&[("device", device)], number(numbers.get(index).copied().unwrap_or_default())?);
        }
    }
    Ok(())
}

/// The `netstat` collector. It exposes the protocol counters, such as `Tcp_InSegs`, that pass the filter; the
/// kernel has hundreds.
pub struct Netstat {
    fields: Filter,
    /// A cache of each header line, with the positions and metric names of its selected counters.
    lines: Vec<(String, Vec<(usize, String)>)>,
    ipv6_fields: KeyValueParser,
}

impl Netstat {
    pub fn new(fields: Filter) -> Self {
        Self { fields, lines: Vec::new(), ipv6_fields: KeyValueParser::default() }
    }

    pub fn collect(&mut self, host: &mut Host, out: &mut Page) -> io::Result<()> {
        const HELP: &str = "Network protocol statistic.";
        let text = host.proc_whole("net/netstat")? + &host.proc_whole("net/snmp")?;
        let (mut lines, mut line_index) = (text.lines(), 0);
        while let (Some(names), Some(values)) = (lines.next(), lines.next()) {
            if self.lines.get(line_index).is_none_or(|(cached, _)| cached != names) {
                self.lines.truncate(line_index);
                let selected = self
                    .select_counters(names)
                    .ok_or_else(|| invalid_data("a netstat header line has no protocol name"))?;
                self.lines.push((names.to_owned(), selected));
            }
            let (mut values, mut consumed) = (values.split_ascii_whitespace().skip(1), 0);
            for (index, name) in &self.lines[line_index].1 {
                let Some(value) = values.nth(index - consumed) else { break };
                consumed = index + 1;
                out.family(name, HELP, Kind::Untyped).add_unlabeled(number(value)?);
            }
            line_index += 1;
        }
        // This file is missing without IPv6. `Ip6InReceives` is renamed to `Ip6_InReceives`.
        let text = host.proc_whole("net/snmp6").unwrap_or_default();
        let mut metric = |name: &str, _: &str| {
            let key = name.replacen('6', "6_", 1);
            self.fields.matches(&key).then(|| format!("node_netstat_{key}"))
        };
        for (name, value) in self.ipv6_fields.read(&text, &mut metric) {
            out.family(name, HELP, Kind::Untyped).add_unlabeled(number(value)?);
        }
        Ok(())
    }

    /// Selects the counters from a header line such as `Tcp: InSegs OutSegs`.
    fn select_counters(&mut self, names: &str) -> Option<Vec<(usize, String)>> {
        let (protocol, names) = names.split_once(": ")?;
        let keys = names.split(' ').map(|name| format!("{protocol}_{name}")).enumerate();
        let selected = keys.filter(|(_, key)| self.fields.matches(key));
        Some(selected.map(|(index, key)| (index, format!("node_netstat_{key}"))).collect())
    }
}

pub fn sockstat(host: &mut Host, out: &mut Page) -> io::Result<()> {
    const HELP: &str = "Field of /proc/net/sockstat.";
    let page_size = rustix::param::page_size() as f64;
    for file in ["net/sockstat", "net/sockstat6"] {
        for line in host.proc_cached(file).unwrap_or_default().lines() {
            let Some((protocol, pairs)) = line.split_once(':') else { continue };
            let mut words = pairs.split_ascii_whitespace();
            while let (Some(word), Some(value)) = (words.next(), words.next()) {
                let value = number(value)?;
                out.gauge(format_args!("node_sockstat_{protocol}_{word}"), HELP).add_unlabeled(value);
                if word == "mem" {
                    out.gauge(format_args!("node_sockstat_{protocol}_mem_bytes"), HELP)
                        .add_unlabeled(value * page_size);
                }
            }
        }
    }
    Ok(())
}

/// Collects packet processing per CPU from `/proc/net/softnet_stat`, which has unnamed hexadecimal columns.
pub fn softnet(host: &mut Host, out: &mut Page) -> io::Result<()> {
    let text = host.proc_table("net/softnet_stat")?;
    let mut cpus = Vec::new();
    for (line, words) in text.lines().enumerate() {
        let words = words.split_ascii_whitespace().map(|word| u32::from_str_radix(word, 16));
        let words: Vec<u32> =
            words.collect::<Result<_, _>>().map_err(|error| invalid_data(&error.to_string()))?;
        // Newer kernels include the CPU number; otherwise the line number is used.
        cpus.push((words.get(12).map_or(line.to_string(), ToString::to_string), words));
    }
    for (index, name, kind, help) in [
        (0, "processed_total", Kind::Counter, "Total number of packets processed by the CPU."),
        (1, "dropped_total", Kind::Counter, "Total number of packets dropped by the CPU."),
        (
            2,
            "times_squeezed_total",
            Kind::Counter,
            "Number of times packet processing ran out of budget or time.",
        ),
        (8, "cpu_collision_total", Kind::Counter, "Number of collisions while acquiring a device lock."),
        (
            9,
            "received_rps_total",
            Kind::Counter,
            "Number of times the CPU was woken up to process packets via RPS.",
        ),
        (10, "flow_limit_count_total", Kind::Counter, "Number of times the flow limit was reached."),
        (11, "backlog_len", Kind::Gauge, "Length of the CPU's packet backlog."),
    ] {
        let family = out.family(format_args!("node_softnet_{name}"), help, kind);
        for (cpu, words) in &cpus {
            family.add(&[("cpu", cpu)], f64::from(words.get(index).copied().unwrap_or_default()));
        }
    }
    Ok(())
}

pub fn arp(devices: &mut Filter, host: &mut Host, out: &mut Page) -> io::Result<()> {
    let text = host.proc_table("net/arp")?;
    let mut entries = BTreeMap::<&str, f64>::new();
    for device in text.lines().skip(1).filter_map(|line| line.split_ascii_whitespace().last()) {
        if devices.matches(device) {
            *entries.entry(device).or_default() += 1.0;
        }
    }
    let family = out.gauge("node_arp_entries", "Number of ARP entries per network device.");
    entries.iter().for_each(|(device, count)| family.add(&[("device", device)], *count));
    Ok(())
}

/// Collects connection tracking statistics.
pub fn conntrack(host: &mut Host, out: &mut Page) -> io::Result<()> {
    let mut read = |file: &str| number(&host.proc_whole(&["sys/net/netfilter/", file].concat())?);
    let (entries, limit) = (read("nf_conntrack_count")?, read("nf_conntrack_max")?);
    out.gauge("node_nf_conntrack_entries", "Number of tracked connections.").add_unlabeled(entries);
    out.gauge("node_nf_conntrack_entries_limit", "Maximum number of tracked connections.")
        .add_unlabeled(limit);
    // Many kernels are built without this file.
    let Ok(text) = host.proc_table("net/stat/nf_conntrack") else { return Ok(()) };
    let mut lines = text.lines().map(|line| line.split_ascii_whitespace().collect::<Vec<_>>());
    let names = lines.next().unwrap_or_default();
    let cpus: Vec<Vec<&str>> = lines.collect();
    for (name, help) in [
        ("found", "Number of successful entry lookups."),
        ("invalid", "Number of packets that could not be tracked."),
        ("ignore", "Number of packets that were already tracked."),
        ("insert", "Number of entries inserted."),
        ("insert_failed", "Number of entries that could not be inserted."),
        ("drop", "Number of packets dropped because no entry could be created."),
        ("early_drop", "Number of entries dropped to free space for new ones."),
        ("search_restart", "Number of lookups that had to be restarted."),
    ] {
        let index = names.iter().position(|column| *column == name);
        let counts = cpus.iter().filter_map(|cpu| u64::from_str_radix(cpu.get(index?)?, 16).ok());
        let value = counts.fold(0, u64::saturating_add) as f64;
        out.gauge(format_args!("node_nf_conntrack_stat_{name}"), help).add_unlabeled(value);
    }
    Ok(())
}

/// Collects the bytes queued in UDP sockets.
pub fn udp_queues(host: &mut Host, out: &mut Page) -> io::Result<()> {
    let mut result = Err(io::ErrorKind::NotFound.into());
    let mut queues = Vec::new();
    for (file, ip, sockstat_file, empty_marker) in [
        ("net/udp", "v4", "net/sockstat", "\nUDP: inuse 0 "),
        ("net/udp6", "v6", "net/sockstat6", "\nUDP6: inuse 0\n"),
    ] {
        // Skip the file if there are no sockets, because the kernel would still scan its whole socket table.
        let is_empty = host.uevent_seqnum.is_some()
            && host.proc_cached(sockstat_file).is_ok_and(|text| text.contains(empty_marker));
        let Ok(text) = (if is_empty { Ok(String::new()) } else { host.proc_table(file) }) else { continue };
        let pairs =
            text.lines().skip(1).filter_map(|line| line.split_ascii_whitespace().nth(4)?.split_once(':'));
        let hex = |text| u64::from_str_radix(text, 16).unwrap_or_default();
        let (sent, received) = pairs.fold((0_u64, 0_u64), |(sent, received), (tx, rx)| {
            (sent.saturating_add(hex(tx)), received.saturating_add(hex(rx)))
        });
        queues.extend([("tx", ip, sent), ("rx", ip, received)]);
        result = Ok(());
    }
    let family = out.gauge("node_udp_queues", "Bytes queued in UDP sockets.");
    for (queue, ip, bytes) in queues {
        family.add(&[("queue", queue), ("ip", ip)], bytes as f64);
    }
    result
}

/// Collects the state of bonded network interfaces.
pub fn bonding(host: &mut Host, out: &mut Page) -> io::Result<()> {
    const DEVICES: &str = "class/net";
    let masters = host.sys(&format!("{DEVICES}/bonding_masters"))?;
    let mut counts = Vec::new();
    for master in masters.split_ascii_whitespace() {
        let slaves = host.sys(&format!("{DEVICES}/{master}/bonding/slaves"))?;
        let (mut total, mut active) = (0.0, 0.0);
        for slave in slaves.split_ascii_whitespace() {
            let mut state =
                |link| host.sys(&format!("{DEVICES}/{master}/{link}_{slave}/bonding_slave/mii_status"));
            // Older kernels name the link `slave_*` instead of `lower_*`.
            let state = state("lower").or_else(|_| state("slave"))?;
            total += 1.0;
            active += f64::from(u8::from(state == "up"));
        }
        counts.push((master, total, active));
    }
    let family = out.gauge("node_bonding_slaves", "Number of devices in the bond.");
    counts.iter().for_each(|(master, total, _)| family.add(&[("master", master)], *total));
    let family = out.gauge("node_bonding_active", "Number of active devices in the bond.");
    counts.iter().for_each(|(master, _, active)| family.add(&[("master", master)], *active));
    Ok(())
}
