//! The exporter's own metrics: received lines and parse errors.

use std::collections::BTreeMap;

use component::exporter::{Families, Kind};

use super::mapping::Mappings;

/// Counters without labels. All are exposed from the start, except the relay counters.
const PLAIN: [(&str, &str); 15] = [
    ("event_queue_flushed_total", "Always 0: there is no queue."),
    ("events_unmapped_total", "Events without a mapping."),
    ("lines_total", "Lines."),
    ("samples_total", "Samples."),
    ("tag_errors_total", "Tags that could not be read."),
    ("tags_total", "Samples with tags."),
    ("tcp_connection_errors_total", "Connections that broke."),
    ("tcp_connections_total", "Connections."),
    ("tcp_too_long_lines_total", "Lines that were too long."),
    ("udp_packet_drops_total", "Always 0: there is no queue; what the kernel drops, it counts."),
    ("udp_packets_total", "Datagrams."),
    ("unixgram_packets_total", "Datagrams at the Unix socket."),
    ("relay_packets_total", "Datagrams that were sent on."),
    ("relay_long_lines_total", "Lines that were too long to be sent on."),
    ("relay_lines_relayed_total", "Lines that were sent on."),
];

/// Metrics with one label: the metric name, label name and help text.
const LABELLED: [(&str, &str, &str); 6] = [
    ("events_total", "type", "Events by type."),
    ("events_actions_total", "action", "Events with a mapping, by what that does."),
    ("events_conflict_total", "type", "Events whose metric has another type already."),
    ("events_error_total", "reason", "Events that could not be counted."),
    ("metrics_total", "type", "Metrics by type."),
    ("sample_errors_total", "reason", "Samples that could not be read."),
];

#[derive(Debug, Default)]
pub struct Counts {
    plain: BTreeMap<&'static str, f64>,
    labelled: BTreeMap<(&'static str, &'static str), f64>,
}

impl Counts {
    pub fn add(&mut self, name: &'static str) {
        *self.plain.entry(name).or_default() += 1.0;
    }

    pub fn add_with(&mut self, name: &'static str, label: &'static str) {
        self.add_times(name, label, 1);
    }

    pub fn add_times(&mut self, name: &'static str, label: &'static str, times: u32) {
        *self.labelled.entry((name, label)).or_default() += f64::from(times);
    }

    pub fn show(&self, mappings: &Mappings, out: &mut Families) {
        for (name, help) in PLAIN {
            let value = self.plain.get(name).copied().unwrap_or_default();
            if value == 0.0 && name.starts_with("relay_") {
                continue;
            }
            out.counter(format!("statsd_exporter_{name}"), help).one(value);
        }
        for (name, label, help) in LABELLED {
            let found = self.labelled.iter().filter(|((of, _), _)| *of == name);
            let mut found = found.peekable();
            if found.peek().is_some() {
                let kind = if name == "metrics_total" { Kind::Gauge } else { Kind::Counter };
                let family = out.family(format!("statsd_exporter_{name}"), help, kind);
                found.for_each(|((_, value), count)| family.add(&[(label, value)], *count));
            }
        }
        out.gauge("statsd_exporter_loaded_mappings", "Mappings.").one(mappings.len() as f64);
        let (asked, found, known) = mappings.cache();
        out.counter("statsd_metric_mapper_cache_gets_total", "Names whose mapping was looked up.").one(asked);
        out.counter("statsd_metric_mapper_cache_hits_total", "Names whose mapping was known.").one(found);
        out.gauge("statsd_metric_mapper_cache_length", "Names whose mapping is known.").one(known);
    }
}
