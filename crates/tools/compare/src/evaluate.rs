//! Turns what two agents sent into a report.

use std::collections::HashSet;

use crate::capture::Received;
use crate::coverage::{Coverage, Gap};
use crate::diff::{Example, Report};
use crate::order::merge_variants;
use crate::own_metrics::{OtherAgents, Served};
use crate::record::{Counts, Ignore, Record};
use crate::samples::{self, History, KnownTimes, Outcome, SAMPLES_FIELD, VALUE_FIELD};
use crate::time::NOW;

/// The suffixes by which the series of a family can differ from its name.
const FAMILY_SUFFIXES: [&str; 7] = ["", "_total", "_bucket", "_sum", "_count", "_info", "_created"];

/// The settings and context of an evaluation.
pub struct Evaluation<'a> {
    pub ignore: &'a [Ignore],
    pub times: KnownTimes,
    /// The own metrics that the agents under test have scraped.
    pub served: &'a Served,
    pub coverage: Coverage,
    pub max_examples: usize,
}

impl Evaluation<'_> {
    /// Compares the reference's and the collector's records, and the samples of those that both sent.
    pub fn report(mut self, mut received: [Received; 2]) -> Report {
        for agent in &mut received {
            self.times.scraped.extend(std::mem::take(&mut agent.scrape_times));
            self.coverage.add(Gap::Ignored, agent.ignored, None);
            self.coverage.add(Gap::Profiles, agent.profile_requests, None);
        }
        for header in received[0].headers.union(&received[1].headers) {
            self.coverage.add(Gap::Headers, 1, Some(header));
        }
        merge_variants(&mut received, &mut self.coverage);
        self.note_harmless_metadata(&mut received);
        self.note_unobserved(&received[0], &received[1]);
        self.note_unobserved(&received[1], &received[0]);

        let [reference, collector] = &mut received;
        let other_agents = OtherAgents::find(reference.records.keys(), self.served);
        let mut agent_metrics = HashSet::new();
        let mut pairs = Vec::new();
        reference.records.retain(|record, seen| {
            let Some(other) = collector.records.get(record) else { return true };
            // Both sides have read the same process, so their agreement proves nothing about their own metrics.
            if other_agents.contains(record) {
                self.coverage.add(Gap::OtherAgents, 1, Some(&record.name));
                agent_metrics.insert(record.name.clone());
                collector.records.remove(record);
                return false;
            }
            let Some(pair) = self.compare_samples(record, [&seen.history, &other.history]) else {
                self.note_timestamps(record, seen.count.min(other.count));
                self.note_invalid_text(record, seen.count.min(other.count));
                return true;
            };

            pairs.push(pair);
            collector.records.remove(record);
            false
        });

        remove_metadata(&agent_metrics, reference, collector);

        // Equal records are the majority, and need no second copy.
        let required = [unmatched_required(reference, collector), unmatched_required(collector, reference)];
        let all = received.map(Received::into_counts);

        let report = Report::with_pairs(required.each_ref(), all.each_ref(), pairs, self.max_examples);
        Report { not_compared: self.coverage.into_list(), ..report }
    }

    /// Returns both sides of a record with the fields in which its samples differ, if any.
    fn compare_samples(&mut self, record: &Record, histories: [&History; 2]) -> Option<Example> {
        if histories.into_iter().all(History::is_empty) {
            return None;
        }
        let is_truncated = histories.into_iter().any(History::is_truncated);
        let comparison = samples::compare(record, histories, &self.times);

        let aspects = [
            (VALUE_FIELD, comparison.values, Gap::ChangingValues),
            (
                SAMPLES_FIELD,
                comparison.samples,
                if is_truncated { Gap::SampleLimit } else { Gap::SampleCount },
            ),
        ];
        let mut sides: Option<[Record; 2]> = None;
        for (field, outcome, gap) in aspects {
            if Ignore::excludes_field(self.ignore, record, field) {
                continue;
            }

            match outcome {
                Outcome::Equal => {}
                Outcome::Unknown => self.coverage.add(gap, 1, Some(&record.name)),
                Outcome::Suspect([first, second]) => {
                    let example = format!("{} ({first} against {second})", record.name);
                    self.coverage.add(Gap::SuspectValues, 1, Some(&example));
                }
                Outcome::Different(descriptions) => {
                    let sides = sides.get_or_insert_with(|| [record.clone(), record.clone()]);
                    for (side, description) in sides.iter_mut().zip(descriptions) {
                        side.fields.insert(field.to_owned(), description);
                    }
                }
            }
        }

        let [reference, collector] = sides?;
        Some(Example { alloy: Some(reference), collector: Some(collector) })
    }

    /// Moves metadata that no query depends on from the records to the notes. Prometheus sends none for the
    /// series that it generates, but sends that of the metrics that its rules drop.
    fn note_harmless_metadata(&mut self, received: &mut [Received; 2]) {
        let records = received.iter().flat_map(|agent| agent.records.keys());
        let sent: HashSet<&str> = records
            .clone()
            .filter(|record| record.kind == "series")
            .map(|record| record.name.as_str())
            .collect();

        let is_harmless = |name: &str| {
            name == "up"
                || name.starts_with("scrape_")
                || !FAMILY_SUFFIXES.iter().any(|suffix| sent.contains(format!("{name}{suffix}").as_str()))
        };
        let unmatched = records.filter(|record| {
            record.kind == "metadata" && received.iter().any(|agent| agent.count(record) == 0)
        });
        let harmless: Vec<Record> = unmatched.filter(|record| is_harmless(&record.name)).cloned().collect();

        for record in harmless {
            self.coverage.add(Gap::HarmlessMetadata, 1, Some(&record.name));
            for agent in &mut *received {
                agent.records.remove(&record);
            }
        }
    }

    /// Notes the records of `agent` that neither have nor need a counterpart.
    fn note_unobserved(&mut self, agent: &Received, other: &Received) {
        for (record, seen) in &agent.records {
            let accounted_for = other.count(record).max(seen.required);
            self.coverage.add(Gap::Unobserved, seen.count.saturating_sub(accounted_for), Some(&record.name));
        }
    }

    /// Notes a record in which decoding may have replaced different bytes with U+FFFD. The bytes of a log line
    /// are compared, except those of its labels.
    fn note_invalid_text(&mut self, record: &Record, count: u64) {
        let mut texts = record.fields.values().chain([&record.name]);
        if record.kind != "log line" && texts.any(|text| text.contains(char::REPLACEMENT_CHARACTER)) {
            self.coverage.add(Gap::InvalidText, count, Some(&record.name));
        }
    }

    fn note_timestamps(&mut self, record: &Record, count: u64) {
        let is_timestamp = |field: &str| field == "timestamp" || field.ends_with("UnixNano");
        if record.fields.iter().any(|(field, value)| value == NOW && is_timestamp(field)) {
            self.coverage.add(Gap::Timestamps, count, None);
        }
    }
}

/// Removes the equal metadata of the series with these names.
fn remove_metadata(names: &HashSet<String>, reference: &mut Received, collector: &mut Received) {
    reference.records.retain(|record, _| {
        let has_name =
            || FAMILY_SUFFIXES.iter().any(|suffix| names.contains(&format!("{}{suffix}", record.name)));
        !(record.kind == "metadata" && has_name() && collector.records.remove(record).is_some())
    });
}

/// Returns the required records of `agent` that `other` sent less often.
fn unmatched_required(agent: &Received, other: &Received) -> Counts {
    let records = agent.records.iter().filter(|(record, seen)| seen.required > other.count(record));
    records.map(|(record, seen)| (record.clone(), seen.required)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::capture::{Capture, Phase, Precision};
    use crate::decode::Observation;
    use crate::record::Fields;
    use crate::time::UnixNanos;

    /// Scrapes constant series four times.
    fn scrape(capture: &Capture, offset: i64, series: &[(&str, &str)]) {
        for time in (0..4).map(|index| UnixNanos::from_milliseconds(offset + index * 1000)) {
            for (name, value) in series {
                let identity = Record::new("series", *name);
                let values = Fields::from([(VALUE_FIELD.to_owned(), (*value).to_owned())]);
                capture.insert(Observation::State { identity, values, time: Some(time) }, "", "");
            }
        }
    }

    fn report(ignore: &[Ignore], send: impl Fn(&[Capture; 2])) -> Report {
        let captures = [(); 2].map(|()| Capture::new(Precision::Live, ignore.to_vec()));
        for capture in &captures {
            capture.enter(Phase::Observation);
        }
        send(&captures);

        let served = &Served::default();
        let evaluation = Evaluation {
            ignore,
            served,
            times: KnownTimes::default(),
            coverage: Coverage::new(3),
            max_examples: 3,
        };
        evaluation.report(captures.each_ref().map(Capture::take))
    }

    fn scale_one_series([first, second]: &[Capture; 2]) {
        scrape(first, 0, &[("up", "1"), ("celsius", "21.5")]);
        scrape(second, 300, &[("up", "1"), ("celsius", "21500")]);
    }

    #[test]
    fn a_different_value_is_one_difference() {
        let report = report(&[], scale_one_series);

        assert_eq!((report.summary["series"].equal, report.summary["series"].different), (1, 1));
        assert!(report.to_string().contains(r#"value: Alloy "21.5", collector "21500""#), "{report}");
    }

    #[test]
    fn only_the_metadata_of_exposed_and_sent_metrics_must_match() {
        let report = report(&[], |[first, second]| {
            for capture in [first, second] {
                scrape(capture, 0, &[("up", "1"), ("orders_total", "1")]);
            }
            for (capture, name) in [(second, "up"), (first, "dropped"), (first, "orders")] {
                let identity = Record::new("metadata", name).with("help", name);
                capture.insert(Observation::State { identity, values: Fields::new(), time: None }, "", "");
            }
        });

        assert_eq!(
            (report.summary["metadata"].only_alloy, report.summary["metadata"].only_collector),
            (1, 0)
        );
        assert!(report.to_string().contains(r#"neither sends: 2, such as "dropped", "up""#), "{report}");
    }

    #[test]
    fn a_random_order_is_no_difference_but_a_missing_line_is() {
        let [ab, ba] = [r#"{"a":1,"b":2}"#, r#"{"b":2,"a":1}"#];
        for (lines, only_alloy) in [(3, 0), (2, 1)] {
            let report = report(&[], |[first, second]| {
                for (capture, label) in
                    [(first, ab), (first, ba), (first, ab)].into_iter().chain(vec![(second, ba); lines])
                {
                    let [line, identity] =
                        ["log line", "stream"].map(|kind| Record::new(kind, "").with("labels[o]", label));
                    capture.insert(Observation::Event(line), "", "");
                    capture.insert(
                        Observation::State { identity, values: Fields::new(), time: None },
                        "",
                        "",
                    );
                }
            });

            assert_eq!(
                (report.summary["log line"].only_alloy, report.equal),
                (only_alloy, only_alloy == 0),
                "{report}"
            );
            assert_eq!(report.not_compared[0].reason, "random_order");
        }
    }

    #[test]
    fn metrics_of_another_agent_do_not_count_as_equal() {
        let report = report(&[], |captures| {
            captures.iter().for_each(|capture| {
                scrape(capture, 0, &[("loki_process_custom_total", "1"), ("celsius", "2")])
            });
        });

        assert_eq!(
            (report.summary["series"].equal, report.not_compared[0].reason),
            (1, "other_agents"),
            "{report}"
        );
    }

    #[test]
    fn values_can_be_ignored() {
        let report = report(&[Ignore::field(VALUE_FIELD).unwrap()], scale_one_series);

        assert!(report.equal, "{report}");
    }

    #[test]
    fn what_was_not_compared_is_listed() {
        let ignore = [Ignore::new(None, Some("go_.*"), None).unwrap()];
        let report = report(&ignore, |[first, second]| {
            scrape(first, 0, &[("load", "1"), ("go_threads", "7")]);
            scrape(first, 4_000, &[("load", "2")]);
            scrape(second, 300, &[("load", "1")]);

            second.enter(Phase::Settle);
            scrape(second, 4_300, &[("late", "1")]);
        });

        let gaps: Vec<_> = report.not_compared.iter().map(|gap| (gap.reason, gap.count)).collect();
        assert_eq!(gaps, [("changing_values", 1), ("unobserved", 1), ("ignored", 4)]);
        assert!(report.equal && report.to_string().contains("readings: 1, such as \"load\""), "{report}");
    }

    #[test]
    fn lines_of_the_warm_up_need_no_counterpart() {
        let report = report(&[], |[first, _]| {
            for (phase, line) in [(Phase::WarmUp, "early"), (Phase::Observation, "lost")] {
                first.enter(phase);
                first.insert(Observation::Event(Record::new("log line", line)), "", "");
            }
        });

        assert_eq!(report.summary["log line"].only_alloy, 1);
        assert_eq!(report.differences[0].examples[0].record().unwrap().name, "lost");
    }
}
