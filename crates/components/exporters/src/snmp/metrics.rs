//! Converts SNMP values to the metrics that a module defines.

use std::collections::{BTreeMap, HashMap};
use std::time::Instant;

use async_snmp::Value;
use component::exporter::{Families, Family, Kind, Metric as Shown, Points};

use super::Values;
use super::config::{EnumNames, Metric, Module};
use super::session::RequestStats;
use super::text::{self, IndexPart};

type Labels = BTreeMap<String, String>;

/// The metrics of a device. Several modules may define the same metric.
#[derive(Default)]
pub struct DeviceMetrics(BTreeMap<String, MetricFamily>);

struct MetricFamily {
    kind: Kind,
    help: String,
    values: BTreeMap<Labels, f64>,
}

impl DeviceMetrics {
    pub fn add(
        &mut self,
        name: &str,
        module: &Module,
        values: &Values,
        stats: &RequestStats,
        start: Instant,
    ) {
        let module_labels = Labels::from([("module".to_owned(), name.to_owned())]);
        let walk_seconds = start.elapsed().as_secs_f64();
        let metrics: HashMap<&[u32], &Metric> =
            module.metrics.iter().map(|metric| (&*metric.oid.0, metric)).collect();
        for (oid, value) in values {
            let matched = (1..=oid.len())
                .find_map(|length| metrics.get(&oid[..length]).map(|metric| (length, *metric)));
            if let Some((length, metric)) = matched {
                Reading { metric, value, index: &oid[length..], values }.write_metrics(self);
            }
        }
        let gauges = [
            ("snmp_scrape_walk_duration_seconds", "Duration of the SNMP walk in seconds.", walk_seconds),
            ("snmp_scrape_packets_sent", "Number of packets sent, including retries.", stats.sent),
            ("snmp_scrape_packets_retried", "Number of retried packets.", stats.retried),
            ("snmp_scrape_pdus_returned", "Number of PDUs returned.", values.len() as f64),
            (
                "snmp_scrape_duration_seconds",
                "Total duration of the SNMP scrape in seconds.",
                start.elapsed().as_secs_f64(),
            ),
        ];
        for (name, help, value) in gauges {
            self.insert(name, Kind::Gauge, help, module_labels.clone(), value);
        }
    }

    fn insert(&mut self, name: &str, kind: Kind, help: &str, labels: Labels, value: f64) {
        let family = self.0.entry(name.to_owned()).or_insert_with(|| MetricFamily {
            kind,
            help: help.to_owned(),
            values: BTreeMap::new(),
        });
        family.values.entry(labels).or_insert(value);
    }

    pub fn write(self, stats: &RequestStats, out: &mut Families) {
        /// The number of histogram buckets. Their bounds start at 0.1 ms and double.
        const BUCKETS: i32 = 15;
        out.gauge("snmp_request_in_flight", "Always 0, because the scrape has finished.").add_unlabeled(0.0);
        out.counter("snmp_unexpected_pdu_type_total", "Always 0: values of unknown types are skipped.")
            .add_unlabeled(0.0);
        out.counter("snmp_packets_total", "Total number of packets sent, including retries.")
            .add_unlabeled(stats.sent);
        out.counter("snmp_packet_retries_total", "Total number of retried packets.")
            .add_unlabeled(stats.retried);
        let bounds = (0..BUCKETS).map(|power| 0.0001 * 2_f64.powi(power));
        let parts =
            bounds.map(|bound| (bound, stats.durations.iter().filter(|time| **time <= bound).count() as f64));
        let points = Points::Distribution {
            parts: parts.collect(),
            sum: stats.durations.iter().sum(),
            count: stats.durations.len() as f64,
        };
        out.family("snmp_packet_duration_seconds", "Latency of SNMP requests in seconds.", Kind::Histogram)
            .metrics
            .push(Shown { labels: Vec::new(), timestamp: None, points });
        for (name, family) in self.0 {
            let metrics = family.values.into_iter().map(|(labels, value)| Shown {
                labels: labels.into_iter().map(|(name, value)| (name.into(), value)).collect(),
                timestamp: None,
                points: Points::Single(value),
            });
            out.0.push(Family {
                name: name.into(),
                help: Some(family.help.into()),
                kind: Some(family.kind),
                metrics: metrics.collect(),
            });
        }
    }
}

/// A value and the metric definition that matches its OID.
struct Reading<'a> {
    metric: &'a Metric,
    value: &'a Value,
    /// The value's table index: the part of its OID after the metric's OID.
    index: &'a [u32],
    values: &'a Values,
}

impl Reading<'_> {
    fn write_metrics(&self, device_metrics: &mut DeviceMetrics) {
        let Metric { name, oid, kind, help, .. } = self.metric;
        let oid = oid.0.iter().map(u32::to_string).collect::<Vec<_>>().join(".");
        let help = if help.is_empty() { format!("Value of OID {oid}.") } else { help.clone() };
        let mut labels = self.labels();
        let number = text::number(self.value);
        let value = match &**kind {
            "counter" | "gauge" | "Float" | "Double" => Some(number),
            "DateAndTime" => self.value.as_bytes().and_then(parse_date_and_time),
            "ParseDateAndTime" => self.parsed_time(),
            "NTPTimeStamp" => self.value.as_bytes().and_then(parse_ntp_timestamp),
            "EnumAsInfo" => {
                labels.insert(name.clone(), enum_name(&self.metric.enum_values, number as i64));
                return device_metrics.insert(&format!("{name}_info"), Kind::Gauge, &help, labels, 1.0);
            }
            "EnumAsStateSet" => return self.write_state_set(number as i64, &help, &labels, device_metrics),
            "Bits" => return self.write_bits(&help, &labels, device_metrics),
            kind => {
                let text = text::value(self.value, self.resolve_type(kind, &self.metric.oid.0, self.index));
                if !self.metric.regex_extracts.is_empty() {
                    return self.write_regex_extracts(&text, &help, &labels, device_metrics);
                }
                labels.entry(name.clone()).or_insert(text);
                Some(1.0)
            }
        };
        let Some(value) = value else { return };
        let scale = if self.metric.scale == 0.0 { 1.0 } else { self.metric.scale };
        let metric_kind = if kind == "counter" { Kind::Counter } else { Kind::Gauge };
        labels.retain(|_, value| !value.is_empty());
        device_metrics.insert(name, metric_kind, &help, labels, value * scale + self.metric.offset);
    }

    /// Returns the labels from the index and from lookups.
    fn labels(&self) -> Labels {
        let (mut labels, mut index_parts) = (Labels::new(), BTreeMap::<&str, Vec<u32>>::new());
        let mut rest = self.index;
        for index in &self.metric.indexes {
            let part = IndexPart {
                kind: &index.kind,
                size: index.fixed_size,
                is_implied: index.implied,
                names: &index.enum_values,
            };
            let (text, consumed) = part.read(rest);
            labels.insert(index.labelname.clone(), text);
            let mut sub_ids = rest[..consumed.min(rest.len())].to_vec();
            sub_ids.resize(consumed, 0);
            index_parts.insert(&index.labelname, sub_ids);
            rest = rest.get(consumed..).unwrap_or_default();
        }
        for lookup in &self.metric.lookups {
            if lookup.labels.is_empty() {
                labels.remove(&lookup.labelname);
                continue;
            }
            let index: Vec<u32> = lookup
                .labels
                .iter()
                .flat_map(|label| index_parts.get(&**label).cloned().unwrap_or_default())
                .collect();
            let matched = self.values.get(&[&*lookup.oid.0, &index].concat());
            let text = matched
                .map(|value| text::value(value, self.resolve_type(&lookup.kind, &lookup.oid.0, &index)));
            labels.insert(lookup.labelname.clone(), text.unwrap_or_default());
            if let Some(number) = matched.map(text::number) {
                index_parts.insert(&lookup.labelname, vec![number as u32]);
            }
        }
        labels
    }

    /// Resolves a type such as `InetAddress`, whose concrete type is given by the preceding column.
    fn resolve_type<'k>(&self, kind: &'k str, column: &[u32], index: &[u32]) -> &'k str {
        let Some(types) = text::concrete_types(kind) else { return kind };
        let mut previous_column = column.to_vec();
        if let Some(last) = previous_column.last_mut() {
            *last = last.saturating_sub(1);
        }
        let number = self.values.get(&[&*previous_column, index].concat()).map(text::number);
        let matched = types.iter().find(|(discriminator, _)| Some(f64::from(*discriminator)) == number);
        matched.map_or("OctetString", |(_, kind)| kind)
    }

    fn write_state_set(&self, state: i64, help: &str, labels: &Labels, device_metrics: &mut DeviceMetrics) {
        let name = &self.metric.name;
        let mut put = |state: String, value| {
            let mut labels = labels.clone();
            labels.insert(name.clone(), state);
            device_metrics.insert(name, Kind::Gauge, help, labels, value);
        };
        put(enum_name(&self.metric.enum_values, state), 1.0);
        for (number, name) in &self.metric.enum_values {
            if *number != state {
                put(name.clone(), 0.0);
            }
        }
    }

    fn write_bits(&self, help: &str, labels: &Labels, device_metrics: &mut DeviceMetrics) {
        let Some(bytes) = self.value.as_bytes() else { return };
        for (bit, name) in &self.metric.enum_values {
            let byte =
                usize::try_from(bit / 8).ok().and_then(|index| bytes.get(index)).copied().unwrap_or_default();
            let mut labels = labels.clone();
            labels.insert(self.metric.name.clone(), name.clone());
            let is_set = byte & (128 >> (bit % 8)) != 0;
            device_metrics.insert(&self.metric.name, Kind::Gauge, help, labels, f64::from(u8::from(is_set)));
        }
    }

    fn write_regex_extracts(
        &self,
        text: &str,
        help: &str,
        labels: &Labels,
        device_metrics: &mut DeviceMetrics,
    ) {
        for (suffix, write_regex_extracts) in &self.metric.regex_extracts {
            let number = write_regex_extracts.iter().find_map(|extract| {
                let mut number = String::new();
                extract.regex.0.captures(text)?.expand(&extract.value, &mut number);
                number.parse().ok()
            });
            if let Some(number) = number {
                device_metrics.insert(
                    &format!("{}{suffix}", self.metric.name),
                    Kind::Gauge,
                    help,
                    labels.clone(),
                    number,
                );
            }
        }
    }

    fn parsed_time(&self) -> Option<f64> {
        let text = text::value(self.value, "DisplayString");
        let time = jiff::fmt::strtime::parse(&self.metric.datetime_pattern, text).ok()?;
        let timestamp = time.to_timestamp().or_else(|_| {
            time.to_datetime()
                .and_then(|time| time.to_zoned_datetime(jiff::tz::TimeZone::UTC))
                .map(|time| time.timestamp())
        });
        Some(timestamp.ok()?.as_second() as f64)
    }
}

fn enum_name(names: &EnumNames, number: i64) -> String {
    names.get(&number).cloned().unwrap_or_else(|| number.to_string())
}

/// Converts a `DateAndTime` (RFC 2579) to a Unix timestamp. The fields are year, month, day, hour, minute,
/// second, tenths, and an optional UTC offset.
fn parse_date_and_time(bytes: &[u8]) -> Option<f64> {
    let [high, low, month, day, hour, minute, second, _, zone @ ..] = bytes else { return None };
    let year = i16::from_be_bytes([*high, *low]);
    let signed = |byte: &u8| *byte as i8;
    let time = jiff::civil::DateTime::new(
        year,
        signed(month),
        signed(day),
        signed(hour),
        signed(minute),
        signed(second).min(59),
        0,
    )
    .ok()?;
    let seconds = time.to_zoned_datetime(jiff::tz::TimeZone::UTC).ok()?.timestamp().as_second();
    let utc_offset = match zone {
        [] => 0,
        [sign, hours, minutes] => {
            let utc_offset = i64::from(*hours) * 3600 + i64::from(*minutes) * 60;
            if *sign == b'-' { -utc_offset } else { utc_offset }
        }
        _ => return None,
    };
    Some((seconds - utc_offset) as f64)
}

/// Converts an NTP timestamp (RFC 5905), which counts seconds since 1900, to whole Unix seconds.
fn parse_ntp_timestamp(bytes: &[u8]) -> Option<f64> {
    const NTP_TO_UNIX_SECONDS: f64 = 2_208_988_800.0;
    let seconds = u32::from_be_bytes(bytes.get(..4)?.try_into().ok()?);
    Some(f64::from(seconds) - NTP_TO_UNIX_SECONDS)
}
