//! Replays `input.txt` in virtual time and compares the outputs with a recording of vmagent.
//!
//! To record again, run `record.py PATH_TO_VMAGENT` in this directory. The comparison ignores the staleness
//! markers and the initial zero of a total, which vmagent does not write.

#![allow(clippy::unwrap_used)] // tests fail by panicking

use std::collections::BTreeMap;
use std::sync::Arc;

use aggregate::{Aggregator, PARTITIONS, RuleConfig, Rules, Settings};
use model::{Batch, LabelsBuilder, LayoutBuilder, Slot};

const INPUT: &str = include_str!("input.txt");
const RECORDING: &str = include_str!("recording.txt");
const DIFFERENCES: &str = include_str!("differences.txt");

const TARGETS: [&str; 4] = ["a", "b", "c", "d"];
const SCRAPES: usize = 12;
const START: i64 = 1_760_000_000_000;
const SCRAPE_INTERVAL: i64 = 1000;
/// The offset of each scrape within its second.
const PHASE: i64 = 200;
const WINDOW: i64 = 2000;
const DELAY: i64 = 500;

/// The values of each series. `None` means that the series is absent.
type Table = BTreeMap<String, Vec<Option<f64>>>;

fn parse_series(text: &str) -> Table {
    let parse_line = |line: &str| {
        let (name, values) = line.split_once(' ').unwrap();
        let values = values.split_whitespace().map(|value| (value != "_").then(|| value.parse().unwrap()));
        (name.to_owned(), values.collect::<Vec<Option<f64>>>())
    };
    text.lines().filter_map(|line| line.strip_prefix("series ")).map(parse_line).collect()
}

fn parse_rule(line: &str) -> RuleConfig {
    let list = |prefix: &str| -> Vec<String> {
        let lists = line.split(' ').filter_map(|word| word.strip_prefix(prefix));
        lists.flat_map(|list| list.split(',')).map(str::to_owned).collect()
    };
    RuleConfig {
        selector: line.split(' ').next().unwrap().to_owned(),
        interval: "2s".to_owned(),
        by: list("by="),
        without: list("without="),
        outputs: list("outputs="),
        keep_metric_names: line.ends_with(" keep_metric_names"),
        ..RuleConfig::default()
    }
}

fn parse_labels(series: &str) -> LabelsBuilder {
    let (name, labels) = series.trim_end_matches('}').split_once('{').unwrap();
    let pairs = labels.split(',').map(|pair| pair.split_once('=').unwrap());
    pairs.map(|(label, value)| (label, value.trim_matches('"'))).chain([("__name__", name)]).collect()
}

/// Returns the samples of one scrape of one target.
fn scrape(input: &Table, target: usize, number: usize) -> Batch {
    let (mut layout, mut values) = (LayoutBuilder::default(), Vec::new());
    for (series, row) in input {
        let labels = parse_labels(series);
        if let Some(value) = row[number].filter(|_| labels.get("instance") == Some(TARGETS[target])) {
            layout.push(labels.iter()).unwrap();
            values.push(value);
        }
    }
    let start = START + number as i64 * SCRAPE_INTERVAL + PHASE;
    let slot = Slot { start, interval: SCRAPE_INTERVAL, target: target as u64, ..Slot::default() };
    Batch { slot: Some(slot), ..Batch::new(target as u64, Arc::new(layout.finish()), start, values) }
}

fn replay() -> Vec<Batch> {
    let rules: Vec<_> = INPUT.lines().filter_map(|line| line.strip_prefix("rule ")).map(parse_rule).collect();
    let settings =
        Settings { delay: DELAY, max_groups: 1000, max_pending_bytes: 1 << 20, ..Settings::default() };
    let mut aggregator = Aggregator::new("test", 1, Rules::new(&rules, false).unwrap(), settings, START);
    (0..PARTITIONS).for_each(|partition| aggregator.acquire(partition, None, START));
    let (input, mut outputs) = (parse_series(INPUT), Vec::new());
    for number in 0..SCRAPES {
        for target in 0..TARGETS.len() {
            let batch = scrape(&input, target, number);
            outputs.extend(aggregator.consume(&batch, batch.timestamp));
        }
        let now = START + (number as i64 + 1) * SCRAPE_INTERVAL;
        aggregator.tick(now);
        outputs.extend((0..PARTITIONS).flat_map(|partition| aggregator.write(partition, now + DELAY)));
    }
    outputs
}

/// Returns the last value of each series in each window.
fn tabulate(batches: &[Batch]) -> Table {
    let mut table = Table::new();
    for (series, timestamp, value) in batches.iter().flat_map(Batch::iter) {
        if value.is_nan() {
            continue;
        }
        let labels = series.iter().filter(|(label, _)| *label != "__name__");
        let labels: Vec<_> = labels.map(|(label, text)| format!("{label}={text:?}")).collect();
        let name = format!("{}{{{}}}", series.metric_name(), labels.join(","));
        let row = table.entry(name).or_insert_with(|| vec![None; SCRAPES / 2]);
        row[((timestamp - START - 1) / WINDOW) as usize] = Some(value);
    }
    table
}

#[test]
fn outputs_equal_the_recording_of_vmagent() {
    let mut expected = parse_series(RECORDING);
    for (name, values) in parse_series(DIFFERENCES) {
        let recorded = expected.insert(name.clone(), values.clone());
        assert!(recorded.is_some_and(|recorded| recorded != values), "remove {name} from differences.txt");
    }
    let actual = tabulate(&replay());
    for name in expected.keys().chain(actual.keys()) {
        assert_eq!(actual.get(name), expected.get(name), "{name}");
    }
}
