//! The validation of rules, and the series that they leave unchanged.

use model::Batch;

use super::{START, rule, samples, scrape};
use crate::{RuleConfig, Rules};

#[test]
fn invalid_rules_are_rejected_with_their_name() {
    let total = || rule(&["total"]);
    for (second, expected) in [
        (total(), "rule 1 matches the same series"),
        (rule(&["median"]), "is not supported"),
        (rule(&[]), "at least one output"),
        (rule(&["last"]), "downsamples"),
        (rule(&["increase", "total_prometheus"]), "use two rules"),
        (RuleConfig { by: vec!["job".to_owned()], ..total() }, "cannot be combined"),
        (RuleConfig { interval: "10ms".to_owned(), ..total() }, "from 1s to 24h"),
        (RuleConfig { interval: String::new(), ..total() }, "keep the labels job and instance"),
        (RuleConfig { selector: "m{".to_owned(), ..total() }, "not a valid series selector"),
        (RuleConfig { keep_metric_names: true, ..rule(&["min", "max"]) }, "only one output"),
    ] {
        let error = Rules::new(&[total(), second], false).err().unwrap();
        assert!(error.starts_with("rule 2: ") && error.contains(expected), "{error}");
    }
}

#[test]
fn only_aggregated_series_are_removed() {
    let batch = scrape(1, START, &[("m", 1.0), ("other", 2.0)]);
    let remainder = |keep_input: bool, batch: Batch| {
        let rules = Rules::new(&[rule(&["total"])], keep_input).unwrap();
        samples(rules.remainder(batch).as_slice())
    };
    assert_eq!(remainder(false, batch.clone()), [("other instance=1".to_owned(), 0, 2.0)]);
    assert_eq!(remainder(true, batch.clone()).len(), 2);
    assert_eq!(remainder(false, Batch { slot: None, ..batch }).len(), 2, "total needs scraped series");
}
