//! Finds the counters of omitted, rejected or dropped items.
//!
//! They come from the component reference. Those that get a series only with their first event are not listed
//! there, so the sources are searched too.

use std::collections::BTreeSet;
use std::path::Path;

use crate::repository_path;

/// The parts of a name or description that suggest a loss.
const LOSS_WORDS: &str = "corrupt discard drop evict exceeded failed_ filtered invalid \
    limit_reached lost malformed omit out_of_ oversized parse_failures parsing_errors rate_limiter \
    record_errors refus reject skip truncat";

/// The prefixes of the collector's own metrics.
const PREFIXES: [&str; 6] = ["collector_", "faro_", "loki_", "otelcol_", "prometheus_", "pyroscope_"];

/// The directories with the code of the program.
const SOURCE_DIRS: [&str; 3] = ["cluster", "crates", "src"];

/// The directories and files whose metric names are those of tests or of other programs.
const SKIPPED_PATHS: [&str; 8] =
    ["benches", "benchmarks", "databases", "exporters", "loadtest", "testing", "tests", "tests.rs"];

/// Counters of losses that the search does not find.
const OTHER_LOSS_COUNTERS: [&str; 3] = [
    "otelcol_receiver_failed_metric_points_total",
    "collector_aggregate_problems_total",
    "otelcol_deltatocumulative_datapoints_total",
];

fn suggests_loss(text: &str) -> bool {
    LOSS_WORDS.split_whitespace().any(|word| text.contains(word))
}

/// Returns the contents of the files with this extension below `dir`.
fn read_files(dir: &Path, extension: &str) -> Vec<String> {
    let mut contents = Vec::new();
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if SKIPPED_PATHS.iter().any(|skipped| path.ends_with(skipped)) {
            continue;
        }

        if path.is_dir() {
            contents.extend(read_files(&path, extension));
        } else if path.extension().is_some_and(|actual| actual == extension) {
            contents.push(std::fs::read_to_string(path).unwrap());
        }
    }
    contents
}

/// Returns the loss counters in the metric tables of the component reference.
fn documented_counters() -> Vec<String> {
    let pages = read_files(&repository_path("docs/reference/components"), "md");
    let rows = pages.iter().flat_map(|page| page.lines()).filter(|row| suggests_loss(row));

    rows.filter_map(|row| Some(row.strip_prefix("| `")?.split_once("` | counter |")?.0.to_owned())).collect()
}

/// Returns the string literals that are names of loss counters.
fn counters_in_sources() -> Vec<String> {
    let is_counter = |text: &&str| {
        PREFIXES.iter().any(|prefix| text.starts_with(prefix))
            && text.ends_with("_total")
            && text.chars().all(|character| character.is_ascii_lowercase() || "_{}".contains(character))
    };

    let mut names = Vec::new();
    for source in SOURCE_DIRS.iter().flat_map(|dir| read_files(&repository_path(dir), "rs")) {
        let code = source.split("#[cfg(test)]\nmod tests {").next().unwrap();

        for name in code.split('"').filter(is_counter).filter(|name| suggests_loss(name)) {
            names.extend(
                ["spans", "metric_points", "log_records"].map(|items| name.replace("{items}", items)),
            );
        }
    }

    // The reference lists the results of other templates.
    names.retain(|name| !name.contains('{'));
    names
}

/// Returns the names of all counters that may count lost data.
pub fn loss_counters() -> BTreeSet<String> {
    let others = OTHER_LOSS_COUNTERS.map(str::to_owned);

    documented_counters().into_iter().chain(counters_in_sources()).chain(others).collect()
}
