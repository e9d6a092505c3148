//! Parses StatsD lines, with tags in the DogStatsD, InfluxDB, Librato and SignalFx dialects.

use std::collections::BTreeMap;

use super::stats::ExporterStats;

/// The maximum weight of one sample. A sample rate that implies more is almost certainly an error.
const MAX_WEIGHT: f64 = 10_000.0;
/// The maximum size of a line's name and tags, multiplied by the number of samples that share them.
const MAX_REPEATED_BYTES: usize = 4 << 20;

/// The tag dialects that are enabled.
#[derive(Clone, Copy, Debug)]
pub struct Dialects {
    pub dogstatsd: bool,
    pub influxdb: bool,
    pub librato: bool,
    pub signalfx: bool,
}

/// The metric type of a sample.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum EventKind {
    Counter,
    Gauge { is_relative: bool },
    Observer,
}

/// One sample.
#[derive(Clone, Debug, PartialEq)]
pub struct Event {
    pub name: String,
    pub kind: EventKind,
    pub value: f64,
    /// The number of observations that the sample represents, according to its sample rate.
    pub weight: u32,
    pub labels: BTreeMap<String, String>,
}

/// Parses a line of the form `NAME:VALUE|TYPE|@RATE|#TAGS`. It may have several colon-separated values.
/// Calls `record` for each event.
pub fn parse(
    line: &[u8],
    dialects: Dialects,
    stats: &mut ExporterStats,
    mut record: impl FnMut(Event, &mut ExporterStats),
) {
    let parts = std::str::from_utf8(line).ok().and_then(|line| line.split_once(':'));
    let Some((name, rest)) = parts.filter(|(name, _)| !name.is_empty()) else {
        stats.increment_labeled("sample_errors_total", "malformed_line");
        return;
    };
    let name_bytes = name.len();
    let mut labels = BTreeMap::new();
    let name = dialects.extract_tags(name, &mut labels, stats);
    if rest.contains("|#") && !labels.is_empty() {
        stats.increment_labeled("sample_errors_total", "mixed_tagging_styles");
        return;
    }
    let samples = match samples(rest, name_bytes) {
        Ok(samples) => samples,
        Err(error) => {
            stats.increment_labeled("sample_errors_total", error);
            return;
        }
    };
    for sample in samples {
        stats.increment("samples_total");
        // A sample's tags also apply to the later samples on the line.
        match event(&sample, &name, dialects, &mut labels, stats) {
            Ok(event) => record(event, stats),
            Err(error) => stats.increment_labeled("sample_errors_total", error),
        }
    }
}

/// Splits the text after the name into samples: `1:2:3|ms|@0.1` is three values of one type, and `1|c:2|g` is
/// two samples.
fn samples(rest: &str, name_bytes: usize) -> Result<Vec<String>, &'static str> {
    let check_size = |samples: &str, shared_bytes: usize| {
        let repeated_bytes = samples.split(':').count().saturating_mul(shared_bytes);
        if repeated_bytes > MAX_REPEATED_BYTES { Err("too_many_samples") } else { Ok(()) }
    };
    let (values, suffix) = rest.split_once('|').ok_or("not_enough_parts_after_colon")?;
    if values.contains(':') {
        let kind = suffix.split('|').next().unwrap_or_default();
        if !["ms", "h", "d"].contains(&kind) {
            return Err("invalid_extended_aggregate_type");
        }
        check_size(values, name_bytes + suffix.len())?;
        return Ok(values.split(':').map(|value| format!("{value}|{suffix}")).collect());
    }
    if rest.contains("|#") {
        Ok(vec![rest.to_owned()])
    } else {
        check_size(rest, name_bytes)?;
        Ok(rest.split(':').map(str::to_owned).collect())
    }
}

fn event(
    sample: &str,
    name: &str,
    dialects: Dialects,
    labels: &mut BTreeMap<String, String>,
    stats: &mut ExporterStats,
) -> Result<Event, &'static str> {
    let parts: Vec<&str> = sample.split('|').collect();
    if parts.len() > 4 {
        return Err("malformed_component");
    }
    let [number, kind, extras @ ..] = &*parts else {
        return Err("malformed_component");
    };
    let mut value: f64 = go_compat::float::parse(number).ok_or("malformed_value")?;
    if extras.iter().any(|part| part.is_empty()) {
        return Err("malformed_component");
    }
    let mut weight = 1.0;
    for part in extras {
        if let Some(rate) = part.strip_prefix('@') {
            let rate = go_compat::float::parse(rate).filter(|rate| *rate >= 0.0);
            if rate.is_none() {
                stats.increment_labeled("sample_errors_total", "invalid_sample_factor");
            }
            match (rate.filter(|rate| *rate > 0.0).unwrap_or(1.0), *kind) {
                (rate, "c") => value /= rate,
                (rate, "ms" | "h" | "d") => weight = (1.0 / rate).clamp(1.0, MAX_WEIGHT),
                _ => {}
            }
        } else if let Some(tags) = part.strip_prefix('#') {
            if dialects.dogstatsd {
                let tags = tags.split_terminator(',').map(|tag| tag.strip_prefix('#').unwrap_or(tag));
                tags.for_each(|tag| add_tag(tag, ':', labels, stats));
            }
        } else {
            stats.increment_labeled("sample_errors_total", "invalid_sample_factor");
        }
    }
    if !labels.is_empty() {
        stats.increment("tags_total");
    }
    let event_kind = match *kind {
        "c" => EventKind::Counter,
        "g" => EventKind::Gauge { is_relative: number.starts_with(['+', '-']) },
        "ms" | "h" | "d" => EventKind::Observer,
        _ => return Err("illegal_event"),
    };
    if *kind == "ms" {
        value /= 1000.0; // Prometheus uses seconds.
    }
    Ok(Event {
        name: name.to_owned(),
        kind: event_kind,
        value,
        weight: weight as u32,
        labels: labels.clone(),
    })
}

impl Dialects {
    /// Moves the tags that are embedded in a name to `labels`, and returns the remaining name.
    fn extract_tags(
        self,
        tagged_name: &str,
        labels: &mut BTreeMap<String, String>,
        stats: &mut ExporterStats,
    ) -> String {
        let mut tags =
            |tags: &str| tags.split_terminator(',').for_each(|tag| add_tag(tag, '=', labels, stats));
        if self.signalfx {
            match (tagged_name.find('['), tagged_name.find(']')) {
                (Some(start), Some(end)) if start < end => {
                    tags(&tagged_name[start + 1..end]);
                    return format!("{}{}", &tagged_name[..start], &tagged_name[end + 1..]);
                }
                (None, None) => {}
                _ => {
                    stats.increment("tag_errors_total");
                    return tagged_name.to_owned();
                }
            }
        }
        let starts_tags = |character| character == '#' && self.librato || character == ',' && self.influxdb;
        match tagged_name.split_once(starts_tags) {
            Some((tagged_name, rest)) => {
                tags(rest);
                tagged_name.to_owned()
            }
            None => tagged_name.to_owned(),
        }
    }
}

fn add_tag(tag: &str, separator: char, labels: &mut BTreeMap<String, String>, stats: &mut ExporterStats) {
    match tag.split_once(separator).filter(|(name, value)| !name.is_empty() && !value.is_empty()) {
        Some((name, value)) => drop(labels.insert(sanitize_name(name), value.to_owned())),
        None => stats.increment("tag_errors_total"),
    }
}

/// Converts a name to a valid Prometheus name. Invalid characters become `_`, and consecutive hyphens
/// collapse into one.
pub fn sanitize_name(name: &str) -> String {
    let mut sanitized = String::with_capacity(name.len() + 1);
    if name.starts_with(|character: char| character.is_ascii_digit()) {
        sanitized.push('_');
    }
    let mut previous = ' ';
    for character in name.chars() {
        if character == '-' && previous == '-' {
            continue;
        }
        sanitized.push(if character.is_ascii_alphanumeric() { character } else { '_' });
        previous = character;
    }
    sanitized
}

/// Fuzzing entry point for StatsD lines.
pub fn fuzz(data: &[u8]) {
    for enabled in [true, false] {
        let dialects =
            Dialects { dogstatsd: enabled, influxdb: enabled, librato: enabled, signalfx: enabled };
        parse(data, dialects, &mut ExporterStats::default(), |event, _| drop(sanitize_name(&event.name)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count_events(line: &str) -> usize {
        let dialects = Dialects { dogstatsd: true, influxdb: true, librato: true, signalfx: true };
        let mut count = 0;
        parse(line.as_bytes(), dialects, &mut ExporterStats::default(), |_, _| count += 1);
        count
    }

    #[test]
    fn repetition_of_names_and_tags_is_bounded() {
        let long = "a".repeat(10_000);
        for (samples, expected) in [(100, 100), (1000, 0)] {
            assert_eq!(count_events(&format!("m{}|ms|#tag:{long}", ":1".repeat(samples))), expected);
            assert_eq!(count_events(&format!("{long}{}", ":1|c".repeat(samples))), expected);
        }
    }
}
