//! Metadata of metric families. Thousands of targets expose the same metadata, so equal values are interned.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, LazyLock, Mutex, PoisonError, Weak};

/// The type of a metric family.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[allow(missing_docs)] // the names are those of the exposition formats
pub enum MetricType {
    #[default]
    Unknown,
    Counter,
    Gauge,
    Histogram,
    GaugeHistogram,
    Summary,
    Info,
    StateSet,
}

impl MetricType {
    /// Returns the name used by OpenMetrics and by the `__type__` label of Prometheus.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Counter => "counter",
            Self::Gauge => "gauge",
            Self::Histogram => "histogram",
            Self::GaugeHistogram => "gaugehistogram",
            Self::Summary => "summary",
            Self::Info => "info",
            Self::StateSet => "stateset",
        }
    }
}

/// The `# TYPE`, `# HELP` and `# UNIT` metadata of a metric family.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Metadata {
    /// The family's name.
    pub family: Box<str>,
    /// The family's type.
    pub kind: MetricType,
    /// The help text, unescaped.
    pub help: Box<str>,
    /// The unit, empty if none.
    pub unit: Box<str>,
}

impl Metadata {
    /// Interns the metadata. The shared value lives as long as it is in use.
    #[must_use]
    pub fn shared(self) -> Arc<Self> {
        // A panic cannot leave the table half changed.
        INTERNED.lock().unwrap_or_else(PoisonError::into_inner).intern(self)
    }
}

static INTERNED: LazyLock<Mutex<InternTable>> = LazyLock::new(Mutex::default);

/// The minimum number of entries that triggers a sweep.
const MIN_SWEEP: usize = 1024;

#[derive(Default)]
struct InternTable {
    hasher: RandomState,
    /// The interned values by hash. On a collision, the later value is not shared.
    by_hash: HashMap<u64, Weak<Metadata>>,
    sweep_at: usize,
}

impl InternTable {
    fn intern(&mut self, metadata: Metadata) -> Arc<Metadata> {
        let hash = self.hasher.hash_one(&metadata);
        if let Some(existing) = self.by_hash.get(&hash).and_then(Weak::upgrade) {
            return if *existing == metadata { existing } else { Arc::new(metadata) };
        }
        if self.by_hash.len() >= self.sweep_at.max(MIN_SWEEP) {
            self.by_hash.retain(|_, weak| weak.strong_count() > 0);
            self.sweep_at = 2 * self.by_hash.len();
        }
        let new = Arc::new(metadata);
        self.by_hash.insert(hash, Arc::downgrade(&new));
        new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(family: &str) -> Metadata {
        Metadata { family: family.into(), kind: MetricType::Gauge, help: "h".into(), unit: "".into() }
    }

    #[test]
    fn equal_metadata_is_interned() {
        let (a, b, c) = (named("a").shared(), named("a").shared(), named("c").shared());
        assert!(Arc::ptr_eq(&a, &b) && !Arc::ptr_eq(&a, &c));
    }

    #[test]
    fn unused_metadata_is_swept() {
        let mut table = InternTable::default();
        for n in 0..10 * MIN_SWEEP {
            drop(table.intern(named(&n.to_string())));
        }
        assert!(table.by_hash.len() <= MIN_SWEEP + 1, "{}", table.by_hash.len());
    }
}
