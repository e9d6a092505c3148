//! The converted form of a data point. Its rows share one identity, one timestamp and one sort key.

use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use model::Metadata;
use otlp::{Attributes, DataPoint, MetricKind};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::labels::{BUCKET_LABEL, QUANTILE_LABEL, SharedLabels};

/// The number of attributes that most points stay within.
const TYPICAL_ATTRIBUTES: usize = 16;

/// What all series of a metric share.
pub(super) struct Family {
    pub name: String,
    pub labels: Rc<SharedLabels>,
    pub metadata: Option<Arc<Metadata>>,
    /// The type of the points.
    pub shape: MetricKind,
    /// Whether this is `target_info`, which sorts before all others.
    pub is_target_info: bool,
    pub metadata_hash: u64,
}

impl Family {
    pub fn new(name: String, labels: Rc<SharedLabels>, metadata: Option<Arc<Metadata>>) -> Self {
        let metadata_hash = metadata.as_deref().map_or(0, |Metadata { kind, help, unit, .. }| {
            xxh3_64_with_seed(help.as_bytes(), xxh3_64_with_seed(unit.as_bytes(), *kind as u64))
        });

        Self { name, labels, metadata, shape: MetricKind::Gauge, is_target_info: false, metadata_hash }
    }
}

/// A data point with at least one row.
pub(super) struct Point<'a> {
    /// A hash that identifies the point's series across requests.
    pub identity: u64,
    pub family: Rc<Family>,
    /// The encoded point. It is empty for info metrics.
    pub content: &'a [u8],
    /// The location of its key in [`PointKeys`].
    pub key: Range<usize>,
    /// The indexes of its rows.
    pub rows: Range<usize>,
    /// Milliseconds since the epoch.
    pub time: i64,
    pub created: Option<i64>,
}

impl<'a> Point<'a> {
    /// Returns the source of the point's attributes.
    pub fn data(&self) -> DataPoint<'a> {
        DataPoint::new(self.family.shape, self.content)
    }

    /// Returns a hash of the labels and the metadata of a row, for the cache of chunks.
    pub fn series_key(&self, role: Role) -> u128 {
        let hash = |tag: u64, number: f64| xxh3_64_with_seed(&number.to_le_bytes(), self.identity ^ tag);
        let identity = match role {
            Role::Value => self.identity,
            Role::Sum => hash(1, 0.0),
            Role::Count => hash(2, 0.0),
            Role::Bucket(bound) => hash(3, bound),
            Role::Quantile(quantile) => hash(4, quantile),
        };
        (u128::from(identity) << 64) | u128::from(identity ^ self.family.metadata_hash)
    }
}

/// A sample of a point.
#[derive(Clone, Copy)]
pub(super) struct Row {
    pub role: Role,
    pub value: f64,
}

/// Distinguishes the series of one point.
#[derive(Clone, Copy)]
pub(super) enum Role {
    /// The only series of a gauge, a sum or a native histogram.
    Value,
    Sum,
    Count,
    /// The bucket with this upper bound.
    Bucket(f64),
    Quantile(f64),
}

impl Role {
    /// Returns the suffix of the metric name.
    pub const fn suffix(self) -> &'static str {
        match self {
            Self::Value | Self::Quantile(_) => "",
            Self::Sum => "_sum",
            Self::Count => "_count",
            Self::Bucket(_) => "_bucket",
        }
    }

    /// Returns the label that the series has in addition to those of its point.
    pub const fn label(self) -> Option<(&'static str, f64)> {
        match self {
            Self::Value | Self::Sum | Self::Count => None,
            Self::Bucket(bound) => Some((BUCKET_LABEL, bound)),
            Self::Quantile(quantile) => Some((QUANTILE_LABEL, quantile)),
        }
    }
}

/// The keys that identify and order the points within their metrics.
#[derive(Default)]
pub(super) struct PointKeys(Vec<u8>);

impl PointKeys {
    /// Returns the content of a key.
    pub fn bytes(&self, key: &Range<usize>) -> &[u8] {
        &self.0[key.clone()]
    }

    /// Adds a key, which does not depend on the order of the `attributes`.
    pub fn add(&mut self, prefix: &str, attributes: Attributes<'_, '_>) -> Range<usize> {
        let start = self.0.len();
        self.0.extend_from_slice(prefix.as_bytes());

        let mut pairs = Vec::with_capacity(TYPICAL_ATTRIBUTES);
        attributes.encoded().for_each(|pair| pairs.push(pair));
        // A pair starts with the length of its key, which mostly decides without a call to `memcmp`.
        pairs.sort_unstable_by(|a, b| a.get(1).cmp(&b.get(1)).then_with(|| a.cmp(b)));

        for pair in pairs {
            // The length makes the key unambiguous. At the end, it does not disturb the order.
            self.0.extend_from_slice(pair);
            self.0.extend_from_slice(&(pair.len() as u32).to_le_bytes());
        }
        start..self.0.len()
    }
}
