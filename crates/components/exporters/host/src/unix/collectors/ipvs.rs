//! The `ipvs` collector, which reads `/proc/net/ip_vs` and `/proc/net/ip_vs_stats`.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr};

use component::exporter::Page;

use super::super::host::{Host, invalid_data, number};

const LABELS: [&str; 6] =
    ["local_address", "local_port", "remote_address", "remote_port", "proto", "local_mark"];
const TOTALS: [(&str, &str); 5] = [
    ("node_ipvs_connections_total", "Total number of connections."),
    ("node_ipvs_incoming_packets_total", "Total number of incoming packets."),
    ("node_ipvs_outgoing_packets_total", "Total number of outgoing packets."),
    ("node_ipvs_incoming_bytes_total", "Total incoming bytes."),
    ("node_ipvs_outgoing_bytes_total", "Total outgoing bytes."),
];
const BACKEND_METRICS: [(&str, &str); 3] = [
    ("node_ipvs_backend_weight", "Weight of a backend."),
    ("node_ipvs_backend_connections_active", "Number of active connections to the backend."),
    ("node_ipvs_backend_connections_inactive", "Number of inactive connections to the backend."),
];

pub struct Ipvs {
    /// The indexes in [`LABELS`] of the labels to keep. Backends with equal values are summed.
    label_indexes: Vec<usize>,
}

impl Ipvs {
    pub fn new(labels: &[String]) -> Result<Self, String> {
        if let Some(unknown) = labels.iter().find(|label| !LABELS.contains(&label.as_str())) {
            return Err(format!(
                "ipvs > backend_labels: unknown label {unknown:?}; expected one of {}",
                LABELS.join(", ")
            ));
        }
        let is_selected =
            |index: &usize| labels.is_empty() || labels.iter().any(|label| label == LABELS[*index]);
        Ok(Self { label_indexes: (0..LABELS.len()).filter(is_selected).collect() })
    }

    pub fn collect(&self, host: &mut Host, out: &mut Page) -> io::Result<()> {
        let sums = host.proc("net/ip_vs_stats")?;
        for ((name, help), sum) in
            TOTALS.into_iter().zip(sums.lines().nth(2).unwrap_or_default().split_whitespace())
        {
            out.counter(name, help).add_unlabeled(number(&format!("0x{sum}"))?);
        }
        let backends = self
            .parse_backends(&host.proc("net/ip_vs")?)
            .ok_or_else(|| invalid_data("malformed line in /proc/net/ip_vs"))?;
        for (index, (name, help)) in BACKEND_METRICS.into_iter().enumerate() {
            let family = out.gauge(name, help);
            for (label_values, values) in &backends {
                let labels: Vec<_> = self
                    .label_indexes
                    .iter()
                    .zip(label_values)
                    .map(|(index, text)| (LABELS[*index], &**text))
                    .collect();
                family.add(&labels, values[index]);
            }
        }
        Ok(())
    }

    /// Parses `/proc/net/ip_vs`: three header lines, then each service followed by its backends.
    fn parse_backends(&self, text: &str) -> Option<BTreeMap<Vec<String>, [f64; 3]>> {
        let mut backends = BTreeMap::<_, [f64; 3]>::new();
        let mut labels: [String; 6] = Default::default();
        for line in text.lines().skip(3) {
            match line.split_whitespace().collect::<Vec<_>>()[..] {
                ["->", backend, _, weight, active, inactive, ..] => {
                    (labels[2], labels[3]) = parse_address(backend)?;
                    let sums = backends
                        .entry(self.label_indexes.iter().map(|index| labels[*index].clone()).collect())
                        .or_default();
                    for (sum, value) in sums.iter_mut().zip([weight, active, inactive]) {
                        *sum += number(value).ok()?;
                    }
                }
                ["FWM", mark, ..] => labels = ["", "0", "", "", "FWM", mark].map(str::to_owned),
                [protocol, service, ..] => {
                    let (host, port) = parse_address(service)?;
                    labels = [&*host, &port, "", "", protocol, ""].map(str::to_owned);
                }
                _ => {}
            }
        }
        Some(backends)
    }
}

/// Parses a hexadecimal address and port, such as `C0A80016:0CEA` or `[2620:0000:…:0001]:0050`.
fn parse_address(text: &str) -> Option<(String, String)> {
    let (host, port) = text.rsplit_once(':')?;
    let host = match host.strip_prefix('[') {
        Some(ipv6) => ipv6.trim_end_matches(']').parse::<Ipv6Addr>().ok()?.to_string(),
        None => Ipv4Addr::from(u32::from_str_radix(host, 16).ok()?).to_string(),
    };
    Some((host, u16::from_str_radix(port, 16).ok()?.to_string()))
}
