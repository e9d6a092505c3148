//! Remembers which metrics of a target are counters, even without `honor_metadata`, so that generated
//! aggregation rules suit them. Most names follow the convention, so only the exceptions take memory.

use std::sync::Arc;

use model::MetricType;
use xxhash_rust::xxh3::xxh3_64;

/// By convention, the names of counters end in one of these.
pub const COUNTER_SUFFIXES: [&str; 4] = ["_total", "_count", "_sum", "_bucket"];
/// The maximum number of exceptions of a target, at 8 bytes each. Further types are guessed from the name.
const MAX_EXCEPTIONS: usize = 4096;

/// The sorted hashes of the names that suggest another type than the declared one. Clones share them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeclaredTypes(Option<Arc<Vec<u64>>>);

impl DeclaredTypes {
    /// Returns whether a metric is a counter or histogram: as declared, or else as its name suggests.
    #[must_use]
    pub fn is_counter(&self, name: &str) -> bool {
        has_counter_suffix(name) != self.search(name).is_ok()
    }

    /// Records the declaration of the metric with this name.
    pub fn record(&mut self, name: &str, kind: MetricType) {
        let is_exception = match kind {
            MetricType::Counter | MetricType::Histogram => !has_counter_suffix(name),
            // The series with the name of a summary are quantiles, which no rule aggregates.
            MetricType::Summary | MetricType::Unknown => false,
            _ => has_counter_suffix(name),
        };

        match self.search(name) {
            Err(position) if is_exception && self.hashes().len() < MAX_EXCEPTIONS => {
                Arc::make_mut(self.0.get_or_insert_default()).insert(position, xxh3_64(name.as_bytes()));
            }
            Ok(position) if !is_exception => {
                Arc::make_mut(self.0.get_or_insert_default()).remove(position);
            }
            _ => {}
        }
    }

    fn hashes(&self) -> &[u64] {
        self.0.as_deref().map(Vec::as_slice).unwrap_or_default()
    }

    fn search(&self, name: &str) -> Result<usize, usize> {
        self.hashes().binary_search(&xxh3_64(name.as_bytes()))
    }
}

/// Returns whether a name is that of a counter by convention.
#[must_use]
pub fn has_counter_suffix(name: &str) -> bool {
    COUNTER_SUFFIXES.iter().any(|suffix| name.ends_with(suffix))
}
