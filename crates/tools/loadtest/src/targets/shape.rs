//! The shape of a synthetic target: its series and how their values change. Targets of the same size share a
//! shape, and `render` produces the text.

use std::fmt::Write as _;

use super::catalog::{COLLECTORS, CPU_MODES, FAMILIES, Template, UNIT_STATES};
use super::render::mix;

/// The type that `# TYPE` names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MetricKind {
    Counter,
    Gauge,
}

/// The label dimension of a family's series.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Dimension {
    Host,
    Cpu,
    CpuMode,
    Disk,
    Network,
    Filesystem,
    Collector,
    Unit,
}

/// How a value changes between ticks.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum ValuePattern {
    /// Always the same.
    Constant(f64),
    /// 1 for the first state of each unit, 0 for the others.
    Active,
    /// Whole numbers, growing by this much a tick.
    Counter(u32),
    /// Seconds with two digits, growing.
    Seconds,
    /// Bytes in whole pages, going up and down.
    Bytes,
    /// Whole numbers around this one.
    Level(u32),
    /// Whole numbers below ten.
    Small,
    /// A load average with two digits.
    Load,
    /// A fraction of a second with nine digits.
    Duration,
    /// A wall clock with fractions.
    Clock,
}

/// One series: its labels as text, without braces.
#[derive(Debug)]
pub(crate) struct Series {
    pub(crate) labels: String,
    pub(crate) pattern: ValuePattern,
    /// Whether the series gets a new identity in each churn period.
    pub(crate) churns: bool,
}

/// The number of series per pod in a shape with pod labels. cAdvisor exposes slightly more.
const SERIES_PER_POD: usize = 25;

/// A family with its series.
#[derive(Debug)]
pub(crate) struct Family {
    pub(crate) name: &'static str,
    pub(crate) help: &'static str,
    pub(crate) kind: MetricKind,
    pub(crate) series: Vec<Series>,
}

/// All families of a target.
#[derive(Debug)]
pub(crate) struct Shape {
    pub(crate) families: Vec<Family>,
}

/// The numbers of CPUs, disks, networks, file systems and units, increased in turn until there are enough
/// series.
#[derive(Clone, Copy, Debug, Default)]
struct HostSizes {
    cpus: usize,
    disks: usize,
    networks: usize,
    filesystems: usize,
    units: usize,
}

impl HostSizes {
    fn count(self, dimension: Dimension) -> usize {
        match dimension {
            Dimension::Host => 1,
            Dimension::Cpu => self.cpus,
            Dimension::CpuMode => self.cpus * CPU_MODES.len(),
            Dimension::Disk => self.disks,
            Dimension::Network => self.networks,
            Dimension::Filesystem => self.filesystems,
            Dimension::Collector => COLLECTORS.len(),
            Dimension::Unit => self.units * UNIT_STATES.len(),
        }
    }

    fn series(self) -> usize {
        FAMILIES.iter().map(|(_, _, dimension, ..)| self.count(*dimension)).sum()
    }

    /// The smallest host with at least `series` series.
    fn for_series(series: usize) -> Self {
        let mut sizes = Self::default();
        for turn in 0.. {
            if sizes.series() >= series {
                break;
            }
            match turn % 5 {
                0 => sizes.cpus += 1,
                1 => sizes.networks += 1,
                2 => sizes.disks += 1,
                3 => sizes.filesystems += 1,
                // A host has many more units than disks.
                _ => sizes.units += 4,
            }
        }
        sizes
    }
}

impl Shape {
    /// A shape of exactly `series` series, of which the fraction `churn` (0 to 1) changes identity, spread
    /// evenly.
    pub(crate) fn new(series: usize, churn: f64) -> Self {
        let sizes = HostSizes::for_series(series);
        let mut remaining = series;
        let mut churn_carry = 0.0;
        let mut families = Vec::new();
        for template in FAMILIES {
            let count = sizes.count(template.2).min(remaining);
            remaining -= count;
            if count > 0 {
                families.push(family(template, count, churn, &mut churn_carry));
            }
        }
        Self { families }
    }

    /// Adds about `bytes` of kubelet-style labels to each series. All series of a pod have the same labels
    /// and span many families.
    pub(crate) fn with_pod_labels(mut self, bytes: usize) -> Self {
        const LABEL_OVERHEAD: usize = "namespace=\"\",pod=\"\",uid=\"\",".len();
        if bytes == 0 {
            return self;
        }
        let value_bytes = bytes.saturating_sub(LABEL_OVERHEAD);
        let random = |seed: usize, len: usize| -> String {
            (0..)
                .flat_map(|part| format!("{:016x}", mix(seed as u64, part)).into_bytes())
                .map(char::from)
                .take(len)
                .collect()
        };
        let pods = self.series().div_ceil(SERIES_PER_POD);
        for (number, series) in self.families.iter_mut().flat_map(|family| &mut family.series).enumerate() {
            let pod = number % pods;
            // A pod name is a deployment name plus a distinguishing suffix.
            let namespace = "n".repeat(value_bytes / 4);
            let name = "p".repeat(value_bytes / 4 - value_bytes / 8);
            let uid = random(pod, value_bytes / 2 + value_bytes / 8);
            let (suffix, uid) = uid.split_at(value_bytes / 8);
            let comma = if series.labels.is_empty() { "" } else { "," };
            let written = write!(
                series.labels,
                "{comma}namespace=\"{namespace}\",pod=\"{name}{suffix}\",uid=\"{uid}\""
            );
            debug_assert!(written.is_ok(), "writing to a String cannot fail");
        }
        self
    }

    /// How many series it has.
    pub(crate) fn series(&self) -> usize {
        self.families.iter().map(|f| f.series.len()).sum()
    }
}

/// Expands a template into its first `count` series; `churn_carry` carries the share of churning series from
/// family to family.
fn family(template: &Template, count: usize, churn: f64, churn_carry: &mut f64) -> Family {
    let (name, kind, dimension, pattern, help) = *template;
    let series = (0..count).map(|index| {
        *churn_carry += churn;
        let churns = *churn_carry >= 1.0;
        if churns {
            *churn_carry -= 1.0;
        }
        Series { labels: labels(dimension, index), pattern, churns }
    });
    Family { name, help, kind, series: series.collect() }
}

/// The labels of the `index`-th series in a dimension, names in order.
fn labels(dimension: Dimension, index: usize) -> String {
    let mut text = String::new();
    let written = match dimension {
        Dimension::Host => Ok(()),
        Dimension::Cpu => write!(text, "cpu=\"{index}\""),
        Dimension::CpuMode => {
            let cpu = index / CPU_MODES.len();
            let mode = CPU_MODES[index % CPU_MODES.len()];
            write!(text, "cpu=\"{cpu}\",mode=\"{mode}\"")
        }
        Dimension::Disk => write!(text, "device=\"nvme{index}n1\""),
        // Device names as on container hosts, which make the text as long as in the reference corpus.
        Dimension::Network => write!(text, "device=\"veth{:08x}\"", mix(index as u64, 1) >> 32),
        Dimension::Filesystem => {
            let volume = mix(index as u64, 2) >> 32;
            write!(
                text,
                "device=\"/dev/mapper/vg0-{volume:08x}\",fstype=\"ext4\",mountpoint=\"/var/lib/volumes/{volume:08x}\""
            )
        }
        Dimension::Unit => {
            let unit = mix((index / UNIT_STATES.len()) as u64, 3) >> 32;
            let state = UNIT_STATES[index % UNIT_STATES.len()];
            write!(text, "name=\"worker-{unit:08x}.service\",state=\"{state}\",type=\"simple\"")
        }
        Dimension::Collector => write!(text, "collector=\"{}\"", COLLECTORS[index % COLLECTORS.len()]),
    };
    debug_assert!(written.is_ok(), "writing to a String cannot fail");
    text
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn shape_has_the_requested_number_of_unique_series() {
        for expected in [0, 1, 7, 100, 499, 1000, 5003] {
            let shape = Shape::new(expected, 0.0);
            assert_eq!(shape.series(), expected);
            let names: HashSet<_> = shape
                .families
                .iter()
                .flat_map(|f| f.series.iter().map(|s| (f.name, s.labels.clone())))
                .collect();
            assert_eq!(names.len(), expected, "series must be unique");
        }
    }

    #[test]
    fn about_half_of_the_series_are_constant_as_on_a_real_host() {
        let shape = Shape::new(1000, 0.0);
        let constant = shape
            .families
            .iter()
            .flat_map(|f| &f.series)
            .filter(|s| matches!(s.pattern, ValuePattern::Constant(_) | ValuePattern::Active))
            .count();
        assert!((400..=600).contains(&constant), "{constant} of 1000 constant");
    }

    #[test]
    fn pod_labels_have_the_requested_size() {
        let long = Shape::new(100, 0.0).with_pod_labels(150);
        let plain = Shape::new(100, 0.0);
        let lengths = |shape: &Shape| {
            shape.families.iter().flat_map(|f| &f.series).map(|s| s.labels.len()).sum::<usize>()
        };
        let extra_bytes = (lengths(&long) - lengths(&plain)) / 100;
        assert!((140..=150).contains(&extra_bytes), "{extra_bytes}");
        let uids: HashSet<&str> = long
            .families
            .iter()
            .flat_map(|f| &f.series)
            .filter_map(|s| s.labels.split("uid=").nth(1))
            .collect();
        assert_eq!(uids.len(), 4, "each pod must have one UID");
    }

    #[test]
    fn churn_is_spread_over_the_families() {
        let shape = Shape::new(1000, 0.1);
        let churning = shape.families.iter().flat_map(|f| &f.series).filter(|s| s.churns).count();
        assert!((99..=100).contains(&churning), "{churning} of 1000 churn");
        assert!(
            shape.families.iter().filter(|f| f.series.iter().any(|s| s.churns)).count() > 20,
            "churning series must be spread over many families"
        );
    }
}
