//! Finds the differences between two sets of records, and groups them by cause.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::Serialize;

use crate::agent::Reference;
use crate::coverage::NotCompared;
use crate::record::{Counts, Fields, Record};

/// The number of records that are examined as the counterpart of an unmatched record. Both sides are sorted,
/// so the counterpart is usually among the first, and the comparison stays linear.
const MAX_CANDIDATES: usize = 64;

/// The most fields in which a pair may differ, for each pass. Close pairs come first, so that a record
/// without a close counterpart does not take that of another record.
const MAX_DISTANCES: [usize; 4] = [1, 2, 4, usize::MAX];

/// The result of a comparison. Names that contain `alloy` are released, and apply to any reference program.
#[derive(Debug, Serialize)]
pub struct Report {
    /// The name of the program that the collector was compared with.
    pub reference: &'static str,
    /// Whether there are no differences.
    pub equal: bool,
    /// The totals for each kind of record.
    pub summary: BTreeMap<String, Summary>,
    /// The differences, most frequent first.
    pub differences: Vec<Difference>,
    /// The data that was not compared. It does not affect `equal`.
    pub not_compared: Vec<NotCompared>,
    /// Problems that can hide differences, such as unhealthy components. They do not affect `equal`.
    pub warnings: Vec<String>,
}

/// The totals for one kind of record.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub struct Summary {
    /// Records that both agents sent.
    pub equal: u64,
    /// Records whose counterpart has other fields or another name.
    pub different: u64,
    /// Records that only Alloy sent.
    pub only_alloy: u64,
    /// Records that only the collector sent.
    pub only_collector: u64,
}

/// Records that differ in the same way.
#[derive(Debug, Serialize)]
pub struct Difference {
    /// The kind of the records.
    pub kind: String,
    /// `only_alloy`, `only_collector` or `different`.
    pub status: &'static str,
    /// For `different`, the fields that differ. The metric name, span name or log line is `name`.
    pub fields: Vec<String>,
    /// The number of records.
    pub count: u64,
    /// Some of the records, with as many distinct names as possible.
    pub examples: Vec<Example>,
}

/// A record as each agent sent it.
#[derive(Debug, Serialize)]
pub struct Example {
    /// Alloy's record.
    pub alloy: Option<Record>,
    /// The collector's record.
    pub collector: Option<Record>,
}

/// Returns the records of `left` that exceed those of `right`.
#[must_use]
pub fn unmatched(left: &Counts, right: &Counts) -> Counts {
    let excess = |(record, count): (&Record, &u64)| {
        let excess = count.saturating_sub(right.get(record).copied().unwrap_or_default());
        (excess > 0).then(|| (record.clone(), excess))
    };
    left.iter().filter_map(excess).collect()
}

impl Report {
    /// Compares everything that the agents sent.
    #[must_use]
    pub fn new(alloy: &Counts, collector: &Counts, max_examples: usize) -> Self {
        Self::with_late_arrivals([alloy, collector], [alloy, collector], max_examples)
    }

    /// Compares Alloy's and the collector's `required` records with `all` records of the other agent.
    /// Agents batch differently, so the counterpart of a record can arrive before or after the observation.
    #[must_use]
    pub fn with_late_arrivals(required: [&Counts; 2], all: [&Counts; 2], max_examples: usize) -> Self {
        Self::with_pairs(required, all, Vec::new(), max_examples)
    }

    /// Like [`Report::with_late_arrivals`], with further `pairs` of records that are known to differ.
    pub(crate) fn with_pairs(
        required: [&Counts; 2],
        all: [&Counts; 2],
        pairs: Vec<Example>,
        max_examples: usize,
    ) -> Self {
        let mut builder = Builder { max_examples, ..Builder::default() };
        for pair in pairs {
            builder.add(pair, 1);
        }

        for (record, count) in all[0] {
            let equal = all[1].get(record).map_or(0, |other| *other.min(count));
            builder.summary.entry(record.kind.clone()).or_default().equal += equal;
        }

        let (mut alloy, mut collector) = (unmatched(required[0], all[1]), unmatched(required[1], all[0]));
        for limit in MAX_DISTANCES {
            builder
                .pair(&mut alloy, &mut collector, limit, |record| (record.kind.clone(), record.name.clone()));
        }
        builder.pair(&mut alloy, &mut collector, 0, |record| (record.kind.clone(), record.fields.clone()));

        for (record, count) in alloy {
            builder.add(Example { alloy: Some(record), collector: None }, count);
        }
        for (record, count) in collector {
            builder.add(Example { alloy: None, collector: Some(record) }, count);
        }

        let mut differences: Vec<_> = builder.differences.into_values().collect();
        differences.sort_by_key(|difference| std::cmp::Reverse(difference.count));
        Self {
            reference: Reference::Alloy.name(),
            equal: differences.is_empty(),
            summary: builder.summary,
            differences,
            not_compared: Vec::new(),
            warnings: Vec::new(),
        }
    }
}

#[derive(Default)]
struct Builder {
    max_examples: usize,
    summary: BTreeMap<String, Summary>,
    differences: BTreeMap<(String, &'static str, Vec<String>), Difference>,
}

impl Builder {
    /// Pairs each of Alloy's records with the collector's most similar one that has the same key and differs
    /// in at most `limit` fields, and removes both.
    fn pair<K: Ord>(
        &mut self,
        alloy: &mut Counts,
        collector: &mut Counts,
        limit: usize,
        key: impl Fn(&Record) -> K,
    ) {
        let mut groups: BTreeMap<K, VecDeque<(Record, u64)>> = BTreeMap::new();
        for (record, count) in std::mem::take(collector) {
            groups.entry(key(&record)).or_default().push_back((record, count));
        }
        alloy.retain(|record, remaining| {
            let Some(group) = groups.get_mut(&key(record)) else { return true };
            while *remaining > 0 {
                let distance =
                    |index: &usize| differing_fields(&record.fields, &group[*index].0.fields).len();
                let Some(index) = (0..group.len().min(MAX_CANDIDATES)).min_by_key(distance) else { break };
                if differing_fields(&record.fields, &group[index].0.fields).len() > limit {
                    break;
                }
                let (other, available) = &mut group[index];
                let count = (*available).min(*remaining);
                self.add(Example { alloy: Some(record.clone()), collector: Some(other.clone()) }, count);
                *remaining -= count;
                *available -= count;
                if *available == 0 {
                    group.remove(index);
                }
            }
            *remaining > 0
        });
        *collector = groups.into_values().flatten().collect();
    }

    fn add(&mut self, example: Example, count: u64) {
        let Some(record) = example.record() else { return };
        let summary = self.summary.entry(record.kind.clone()).or_default();
        let (status, total, fields) = match (&example.alloy, &example.collector) {
            (Some(alloy), Some(collector)) if alloy.name != collector.name => {
                ("different", &mut summary.different, vec!["name".to_owned()])
            }
            (Some(alloy), Some(collector)) => {
                ("different", &mut summary.different, differing_fields(&alloy.fields, &collector.fields))
            }
            (Some(_), None) => ("only_alloy", &mut summary.only_alloy, Vec::new()),
            (None, _) => ("only_collector", &mut summary.only_collector, Vec::new()),
        };
        *total += count;
        let kind = record.kind.clone();
        let difference = self
            .differences
            .entry((kind.clone(), status, fields.clone()))
            .or_insert(Difference { kind, status, fields, count: 0, examples: Vec::new() });
        difference.count += count;
        difference.offer(example, self.max_examples);
    }
}

impl Difference {
    /// Keeps an example below the limit, or if it has a new name and can replace a repeated one.
    fn offer(&mut self, example: Example, max_examples: usize) {
        if self.examples.len() < max_examples {
            self.examples.push(example);
            return;
        }
        let mut names = BTreeSet::new();
        let mut repeated = None;
        for (index, kept) in self.examples.iter().enumerate() {
            if !names.insert(kept.name()) {
                repeated = Some(index);
            }
        }
        let is_new = !names.contains(example.name());
        if let Some(index) = repeated.filter(|_| is_new) {
            self.examples[index] = example;
        }
    }
}

impl Example {
    /// Returns Alloy's record, or else the collector's.
    #[must_use]
    pub fn record(&self) -> Option<&Record> {
        self.alloy.as_ref().or(self.collector.as_ref())
    }

    fn name(&self) -> &str {
        self.record().map_or("", |record| record.name.as_str())
    }
}

fn differing_fields(left: &Fields, right: &Fields) -> Vec<String> {
    let names: BTreeSet<_> = left.keys().chain(right.keys()).collect();
    names.into_iter().filter(|name| left.get(*name) != right.get(*name)).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn series(name: &str, pod: usize, job: &str) -> (Record, u64) {
        (Record::new("series", name).with("labels[pod]", pod.to_string()).with("labels[job]", job), 1)
    }

    #[test]
    fn one_changed_label_is_one_difference() {
        let side = |job| (0..500).map(|pod| series("up", pod, job)).collect::<Counts>();
        let report = Report::new(&side("a"), &side("b"), 3);
        assert_eq!(report.summary["series"], Summary { different: 500, ..Summary::default() });
        assert_eq!(report.differences.len(), 1);
        assert_eq!(report.differences[0].fields, ["labels[job]"]);
    }

    #[test]
    fn renamed_missing_and_duplicate_records_are_distinguished() {
        let line = Record::new("log line", "x");
        let alloy = [series("up", 1, "a"), series("lost", 2, "a"), (line.clone(), 1)].into();
        let collector = [series("up_targets", 1, "a"), (line, 3)].into();
        let report = Report::new(&alloy, &collector, 3);
        assert_eq!(report.summary["series"], Summary { different: 1, only_alloy: 1, ..Summary::default() });
        assert_eq!(report.summary["log line"], Summary { equal: 1, only_collector: 2, ..Summary::default() });
    }

    #[test]
    fn examples_prefer_distinct_names_and_fill_the_limit() {
        let mut alloy: Counts = (0..5).map(|pod| series("a", pod, "job")).collect();
        alloy.extend([series("b", 0, "job")]);
        let report = Report::new(&alloy, &Counts::new(), 3);
        let names: Vec<_> = report.differences[0].examples.iter().map(Example::name).collect();
        assert_eq!(names, ["a", "a", "b"]);
    }

    #[test]
    fn a_missing_record_does_not_shift_other_pairs() {
        let alloy: Counts = (0..4).map(|pod| series("up", pod, "a")).collect();
        let collector: Counts = (1..4).map(|pod| series("up", pod, "b")).collect();
        let report = Report::new(&alloy, &collector, 3);
        assert_eq!(report.differences[0].fields, ["labels[job]"]);
        assert_eq!((report.differences[0].count, report.differences[1].status), (3, "only_alloy"));
    }

    #[test]
    fn records_outside_the_observation_need_no_counterpart() {
        let early: Counts = [series("up", 1, "a")].into();
        let all: Counts = [series("up", 1, "a"), series("up", 2, "a")].into();
        assert!(Report::with_late_arrivals([&early, &Counts::new()], [&all, &early], 3).equal);
        assert!(!Report::with_late_arrivals([&all, &early], [&all, &early], 3).equal);
    }
}
