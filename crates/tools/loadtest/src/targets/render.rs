//! Writes a shape as exposition text: the values of one tick and group. Deterministic: the same seed, group
//! and tick give the same text.

use std::fmt::Write as _;

use super::catalog::UNIT_STATES;
use super::shape::{Family, MetricKind, Series, Shape, ValuePattern};

/// Identifies one rendering of a shape.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TextVersion {
    /// The random seed for values.
    pub(crate) seed: u64,
    /// Targets of one group show the same values.
    pub(crate) group: u64,
    /// The number of times that values have changed.
    pub(crate) tick: u64,
    /// The generation of churning series; `None` leaves them without the label.
    pub(crate) generation: Option<u64>,
    /// Whether series are reordered within their family.
    pub(crate) shuffle: bool,
}

/// The text of all families.
pub(crate) fn render(shape: &Shape, version: TextVersion) -> String {
    let mut text = String::with_capacity(shape.series() * 100);
    let mut family_offset = 0;
    for family in &shape.families {
        render_family(&mut text, family, family_offset, version);
        family_offset += family.series.len() as u64;
    }
    text
}

fn render_family(text: &mut String, family: &Family, family_offset: u64, version: TextVersion) {
    let kind = if family.kind == MetricKind::Counter { "counter" } else { "gauge" };
    for part in ["# HELP ", family.name, " ", family.help, "\n# TYPE ", family.name, " ", kind, "\n"] {
        text.push_str(part);
    }
    for index in order(family.series.len(), family_offset, version) {
        let series = &family.series[index];
        text.push_str(family.name);
        push_labels(text, series, version.generation);
        text.push(' ');

        let number = value(series.pattern, index as u64, family_offset, version);
        text.push_str(&go_compat::float::general(number));
        text.push('\n');
    }
}

/// Returns the order of a family's series: as declared, or shuffled on each tick (Fisher–Yates).
fn order(len: usize, family_offset: u64, version: TextVersion) -> Vec<usize> {
    let mut indices: Vec<usize> = (0..len).collect();
    if version.shuffle {
        for last in (1..len).rev() {
            let random = mix(
                version.seed ^ version.tick ^ (version.group << 32),
                family_offset ^ ((last as u64) << 20),
            );
            indices.swap(last, (random % (last as u64 + 1)) as usize);
        }
    }
    indices
}

fn push_labels(text: &mut String, series: &Series, generation: Option<u64>) {
    let generation = generation.filter(|_| series.churns);
    if series.labels.is_empty() && generation.is_none() {
        return;
    }
    text.push('{');
    text.push_str(&series.labels);
    if let Some(generation) = generation {
        let comma = if series.labels.is_empty() { "" } else { "," };
        push(text, format_args!("{comma}rev=\"{generation}\""));
    }
    text.push('}');
}

/// Returns the value of a family's `index`-th series. `family_offset` is the family's offset in the shape.
/// Counters never decrease between ticks.
fn value(pattern: ValuePattern, index: u64, family_offset: u64, version: TextVersion) -> f64 {
    let TextVersion { seed, group, tick, .. } = version;
    let series_hash = mix(seed ^ (group << 32), family_offset + index);
    let tick_hash = mix(series_hash, tick);
    let unit = (tick_hash >> 11) as f64 / (1_u64 << 53) as f64;
    match pattern {
        ValuePattern::Constant(value) => value,
        ValuePattern::Active => f64::from(u8::from(index.is_multiple_of(UNIT_STATES.len() as u64))),
        ValuePattern::Counter(rate) => {
            let rate = u64::from(rate);
            (series_hash % (rate * 100_000) + tick * rate + tick_hash % rate) as f64
        }
        ValuePattern::Seconds => (series_hash % 10_000_000 + tick * 90 + tick_hash % 90) as f64 / 100.0,
        ValuePattern::Bytes => (series_hash % 1_000_000 + 50_000 + tick_hash % 10_000) as f64 * 4096.0,
        ValuePattern::Level(level) => (u64::from(level) + tick_hash % (u64::from(level) / 20 + 1)) as f64,
        ValuePattern::Small => (tick_hash % 10) as f64,
        ValuePattern::Load => (unit * 400.0).round() / 100.0,
        ValuePattern::Duration => (unit * 1e7).round() / 1e9,
        ValuePattern::Clock => 1_763_600_000.0 + tick as f64 + (unit * 1e6).round() / 1e6,
    }
}

/// Hashes two numbers with the finalizer of splitmix64.
pub fn mix(a: u64, b: u64) -> u64 {
    let mut z = a.wrapping_add(b.wrapping_mul(0x9e37_79b9_7f4a_7c15)).wrapping_add(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

fn push(text: &mut String, arguments: std::fmt::Arguments<'_>) {
    let written = text.write_fmt(arguments);
    debug_assert!(written.is_ok(), "writing to a String cannot fail");
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: TextVersion = TextVersion { seed: 1, group: 0, tick: 0, generation: None, shuffle: false };

    fn samples(text: &str) -> Vec<(&str, f64)> {
        let lines = text.lines().filter(|l| !l.starts_with('#'));
        lines
            .map(|l| {
                l.rsplit_once(' ')
                    .map(|(series, value)| (series, value.parse().expect("the value is a float")))
                    .expect("the line has a series and a value")
            })
            .collect()
    }

    #[test]
    fn bytes_per_sample_match_the_reference_corpus() {
        let text = render(&Shape::new(1000, 0.0), FIRST);
        assert_eq!(samples(&text).len(), 1000);
        let per_sample = text.len() as f64 / 1000.0;
        assert!((76.0..=88.0).contains(&per_sample), "{per_sample} bytes per sample, expected about 82");
    }

    #[test]
    fn counters_grow_and_constants_stay() {
        let shape = Shape::new(1000, 0.0);
        let (now, later) = (render(&shape, FIRST), render(&shape, TextVersion { tick: 1, ..FIRST }));
        let (now, later) = (samples(&now), samples(&later));
        for (a, b) in now.iter().zip(&later) {
            assert_eq!(a.0, b.0, "same series order");
            assert!(!a.0.contains("_total") || b.1 >= a.1, "{} fell from {} to {}", a.0, a.1, b.1);
        }
        let changed = now.iter().zip(&later).filter(|(a, b)| a.1 != b.1).count();
        assert!((400..=750).contains(&changed), "{changed} of 1000 changed");
    }

    #[test]
    fn groups_have_the_same_series_with_different_values() {
        let shape = Shape::new(200, 0.0);
        let (a, b) = (render(&shape, FIRST), render(&shape, TextVersion { group: 1, ..FIRST }));
        assert_ne!(a, b);
        assert!(samples(&a).iter().zip(&samples(&b)).all(|(a, b)| a.0 == b.0));
    }

    #[test]
    fn churning_series_change_their_identity_with_the_generation() {
        let shape = Shape::new(1000, 0.1);
        let render_generation =
            |generation| render(&shape, TextVersion { generation: Some(generation), ..FIRST });
        let (a, b) = (render_generation(0), render_generation(1));
        let differing = samples(&a).iter().zip(&samples(&b)).filter(|(a, b)| a.0 != b.0).count();
        assert!((99..=100).contains(&differing), "{differing} of 1000 churned");
        assert!(b.contains("rev=\"1\""));
    }

    #[test]
    fn shuffling_moves_lines_within_their_family_only() {
        let shape = Shape::new(1000, 0.0);
        let (plain, shuffled) =
            (render(&shape, FIRST), render(&shape, TextVersion { shuffle: true, ..FIRST }));
        let next_tick = render(&shape, TextVersion { shuffle: true, tick: 1, ..FIRST });
        let (plain, mut shuffled, next_tick) = (samples(&plain), samples(&shuffled), samples(&next_tick));
        let families = |s: &[(&str, f64)]| {
            s.iter().map(|(n, _)| n.split('{').next().map(str::to_owned)).collect::<Vec<_>>()
        };
        assert_eq!(families(&plain), families(&shuffled));
        assert_ne!(plain, shuffled);
        assert!(shuffled.iter().zip(&next_tick).any(|(a, b)| a.0 != b.0), "the order changes each tick");
        let mut plain = plain;
        plain.sort_by(|a, b| a.0.cmp(b.0));
        shuffled.sort_by(|a, b| a.0.cmp(b.0));
        assert_eq!(plain, shuffled, "shuffling must not lose or change samples");
    }
}
