//! Deduplicates exemplars. Targets expose an exemplar until a new one replaces it, so most scraped exemplars
//! are repeats. Each is compared with the latest exemplar of its series, as in Prometheus' exemplar storage
//! (`tsdb/exemplar.go`).

use std::cmp::Ordering;

use exposition::MAX_EXEMPLAR_CHARS;
use hashbrown::HashMap;
use model::{Exemplar, Layout};

/// The identifying fields of a series' latest exemplar.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct LatestExemplar {
    labels: u64,
    value: f64,
    timestamp: i64,
    /// Whether the timestamp is explicit.
    explicit: bool,
}

/// The latest exemplars by row.
pub(super) type ExemplarCache = HashMap<u32, LatestExemplar>;

/// The latest exemplar that was forwarded for a series, in a form that does not depend on a layout.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct SentExemplar {
    /// The stable hash of the series' labels.
    series: u64,
    latest: LatestExemplar,
}

impl SentExemplar {
    /// Returns the fields that a handover state stores.
    pub(crate) fn to_words(self) -> [u64; 5] {
        let LatestExemplar { labels, value, timestamp, explicit } = self.latest;
        [self.series, labels, value.to_bits(), timestamp.cast_unsigned(), u64::from(explicit)]
    }

    /// The inverse of [`Self::to_words`].
    pub(crate) fn from_words([series, labels, value, timestamp, explicit]: [u64; 5]) -> Self {
        let value = f64::from_bits(value);
        let timestamp = timestamp.cast_signed();
        Self { series, latest: LatestExemplar { labels, value, timestamp, explicit: explicit != 0 } }
    }
}

/// What a predecessor has forwarded. It applies to the first successful scrape.
#[derive(Debug)]
pub(super) enum InheritedExemplars {
    /// The latest exemplar of each series.
    Exact(Vec<SentExemplar>),
    /// Only the time of its last scrape is known. Exemplars up to that time count as forwarded.
    Until(i64),
}

/// Returns the contents of `cache`, whose rows are those of `layout`.
pub(super) fn export(cache: &ExemplarCache, layout: &Layout) -> Vec<SentExemplar> {
    (0..)
        .zip(layout.iter())
        .filter_map(|(row, series)| {
            cache.get(&row).map(|latest| SentExemplar { series: series.stable_hash(), latest: *latest })
        })
        .collect()
}

/// Builds the exemplar cache for the rows of `layout`.
pub(super) fn import(sent: &[SentExemplar], layout: &Layout) -> ExemplarCache {
    let by_series: HashMap<u64, LatestExemplar> =
        sent.iter().map(|sent| (sent.series, sent.latest)).collect();
    let rows = (0..).zip(layout.iter());
    rows.filter_map(|(row, series)| Some((row, *by_series.get(&series.stable_hash())?))).collect()
}

/// Forgets exemplars from `now` on, which would make all new ones look out of order.
pub(super) fn rewind(cache: &mut ExemplarCache, now: i64) {
    cache.retain(|_, latest| latest.timestamp < now);
}

/// Whether an exemplar is one that Prometheus would store.
pub(super) fn is_valid(exemplar: &Exemplar) -> bool {
    let chars: usize =
        exemplar.labels.iter().map(|(name, value)| name.chars().count() + value.chars().count()).sum();
    chars <= MAX_EXEMPLAR_CHARS
}

/// Exemplars that are new, in row order and by time within a row.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Deduplicated {
    pub(super) new: Vec<(u32, Exemplar)>,
    /// The number of exemplars older than the latest one of their series. As in Prometheus, they count only
    /// if all exemplars of the series in this scrape are that old.
    pub(super) out_of_order: usize,
}

/// Selects and remembers the new exemplars of a scrape. `time_of` returns the time of a row's sample, which
/// applies to exemplars without a timestamp.
pub(super) fn deduplicate(
    cache: &mut ExemplarCache,
    exemplars: Vec<(u32, Exemplar)>,
    time_of: impl Fn(u32) -> i64,
) -> Deduplicated {
    let mut candidates: Vec<(u32, LatestExemplar, Exemplar)> = exemplars
        .into_iter()
        .map(|(row, exemplar)| (row, LatestExemplar::new(&exemplar, time_of(row)), exemplar))
        .collect();

    // The cache has only the latest exemplar of a row, so a newer one must not precede an older one.
    candidates.sort_by(|one, other| one.0.cmp(&other.0).then_with(|| one.1.cmp(&other.1)));

    let mut result = Deduplicated::default();
    let mut series = None;
    let mut count = 0;
    let mut out_of_order_count = 0;
    for (row, candidate, exemplar) in candidates {
        if series != Some(row) {
            result.end_series(count, out_of_order_count);
            series = Some(row);
            count = 0;
            out_of_order_count = 0;
        }

        count += 1;
        match cache.get(&row) {
            Some(latest) if latest.is_same(&candidate) => {}
            Some(latest) if candidate.cmp(latest) == Ordering::Less => out_of_order_count += 1,
            _ => {
                cache.insert(row, candidate);
                result.new.push((row, exemplar));
            }
        }
    }

    result.end_series(count, out_of_order_count);
    result
}

impl Deduplicated {
    fn end_series(&mut self, count: usize, out_of_order_count: usize) {
        self.out_of_order += if out_of_order_count == count { out_of_order_count } else { 0 };
    }
}

impl LatestExemplar {
    fn new(exemplar: &Exemplar, sample_time: i64) -> Self {
        let Exemplar { labels, value, timestamp } = exemplar;
        Self {
            labels: labels.stable_hash(),
            value: *value,
            timestamp: timestamp.unwrap_or(sample_time),
            explicit: timestamp.is_some(),
        }
    }

    /// Compares two exemplars. The time is ignored if neither has an explicit timestamp, because it is then
    /// the scrape time.
    fn is_same(&self, other: &Self) -> bool {
        let has_timestamp = self.explicit || other.explicit;
        self.labels == other.labels
            && self.value == other.value
            && (!has_timestamp || self.timestamp == other.timestamp)
    }

    /// Orders by time, then by value. Labels break ties, so that exemplars with the same time are not
    /// forwarded repeatedly.
    fn cmp(&self, other: &Self) -> Ordering {
        let values = self.value.partial_cmp(&other.value).unwrap_or(Ordering::Equal);
        self.timestamp.cmp(&other.timestamp).then(values).then(self.labels.cmp(&other.labels))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn exemplar(trace: &str, value: f64, timestamp: Option<i64>) -> Exemplar {
        Exemplar { labels: [("trace_id", trace)].into_iter().collect(), value, timestamp }
    }

    /// The traces that are new, and how many are out of order.
    fn scrape(cache: &mut ExemplarCache, now: i64, exemplars: &[(u32, Exemplar)]) -> (Vec<String>, usize) {
        let result = deduplicate(cache, exemplars.to_vec(), |_| now);
        let traces = result
            .new
            .iter()
            .map(|(row, exemplar)| format!("{row}:{}", exemplar.labels.get("trace_id").unwrap()));
        (traces.collect(), result.out_of_order)
    }

    #[test]
    fn repeated_exemplar_is_forwarded_once() {
        let mut cache = ExemplarCache::new();
        let (with, without) = (exemplar("a", 1.0, Some(500)), exemplar("a", 1.0, None));
        assert_eq!(
            scrape(&mut cache, 1000, &[(0, with.clone()), (1, without.clone())]),
            (vec!["0:a".to_owned(), "1:a".to_owned()], 0)
        );
        assert_eq!(scrape(&mut cache, 2000, &[(0, with.clone()), (1, without.clone())]), (vec![], 0));
        let newer = [(0, exemplar("a", 1.0, Some(501))), (1, exemplar("b", 1.0, None))];
        assert_eq!(scrape(&mut cache, 3000, &newer), (vec!["0:a".to_owned(), "1:b".to_owned()], 0));
        assert_eq!(
            scrape(&mut cache, 4000, &[(1, without)]),
            (vec!["1:a".to_owned()], 0),
            "it differs from the latest exemplar"
        );
    }

    #[test]
    fn older_exemplars_count_only_without_newer_one() {
        let mut cache = ExemplarCache::new();
        scrape(&mut cache, 1000, &[(0, exemplar("a", 1.0, Some(500)))]);
        let (older, newer) = (exemplar("b", 1.0, Some(400)), exemplar("c", 1.0, Some(600)));
        assert_eq!(scrape(&mut cache, 2000, &[(0, older.clone())]), (vec![], 1));
        assert_eq!(scrape(&mut cache, 2000, &[(0, newer), (0, older)]), (vec!["0:c".to_owned()], 0));
        assert_eq!(
            scrape(&mut cache, 3000, &[(0, exemplar("d", 0.5, Some(600)))]),
            (vec![], 1),
            "a smaller value at the same time"
        );
    }

    #[test]
    fn exemplars_with_same_time_are_forwarded_once() {
        let mut cache = ExemplarCache::new();
        let set: Vec<(u32, Exemplar)> =
            ["a", "b", "c", "d"].map(|trace| (7, exemplar(trace, 1.0, Some(500)))).to_vec();
        let (mut first, _) = scrape(&mut cache, 1000, &set);
        first.sort();
        assert_eq!(first, ["7:a", "7:b", "7:c", "7:d"]);
        assert_eq!(scrape(&mut cache, 2000, &set).0, Vec::<String>::new());
    }

    #[test]
    fn exemplars_are_sorted_by_row_and_time() {
        let explicit = [
            (3, exemplar("late", 1.0, Some(9))),
            (1, exemplar("x", 1.0, None)),
            (3, exemplar("early", 1.0, Some(8))),
        ];
        assert_eq!(scrape(&mut ExemplarCache::new(), 1000, &explicit).0, ["1:x", "3:early", "3:late"]);
    }

    #[test]
    fn long_labels_are_invalid() {
        assert!(is_valid(&exemplar(&"ü".repeat(120), 1.0, None)), "the limit counts characters, not bytes");
        assert!(!is_valid(&exemplar(&"ü".repeat(121), 1.0, None)));
    }
}
