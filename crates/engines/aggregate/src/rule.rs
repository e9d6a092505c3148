//! Aggregation rules: their validation, the names of their outputs, and the series that they leave unchanged.
//!
//! Names and restrictions follow vmagent (`newAggregator` in `lib/streamaggr/streamaggr.go`).

use std::sync::Arc;

use model::labels::METRIC_NAME;
use model::transform::LayoutMapper;
use model::{Batch, LabelsBuilder};
use xxhash_rust::xxh3::xxh3_64;

use crate::selector::Selector;

/// The shortest window.
const MIN_INTERVAL: i64 = 1000;
/// The longest window.
const MAX_INTERVAL: i64 = 24 * 3_600_000;

/// A rule as it is written in a configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RuleConfig {
    /// The name in messages and metrics. If it is empty, the rule's position is used, counted from 1.
    pub name: String,
    /// The selector of the input series.
    pub selector: String,
    /// The length of a window, such as `1m`. If it is empty, each scrape is aggregated separately.
    pub interval: String,
    /// The labels that identify a group.
    pub by: Vec<String>,
    /// The labels that are removed to identify a group.
    pub without: Vec<String>,
    /// The names of the outputs.
    pub outputs: Vec<String>,
    /// Whether the output has the metric name of the input.
    pub keep_metric_names: bool,
}

/// A value that a rule computes for each group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Output {
    Avg,
    CountSamples,
    CountSeries,
    Increase,
    Last,
    Max,
    Min,
    Sum,
    SumSamples,
    Total,
}

const OUTPUTS: [(&str, Output); 12] = [
    ("avg", Output::Avg),
    ("count_samples", Output::CountSamples),
    ("count_series", Output::CountSeries),
    ("increase", Output::Increase),
    ("increase_prometheus", Output::Increase),
    ("last", Output::Last),
    ("max", Output::Max),
    ("min", Output::Min),
    ("sum", Output::Sum),
    ("sum_samples", Output::SumSamples),
    ("total", Output::Total),
    ("total_prometheus", Output::Total),
];

impl Output {
    pub(crate) fn is_counter(self) -> bool {
        matches!(self, Self::Increase | Self::Total)
    }

    /// Whether the output is undefined for native histograms.
    pub(crate) fn needs_floats(self) -> bool {
        matches!(self, Self::Avg | Self::Max | Self::Min | Self::SumSamples)
    }
}

/// How a rule combines samples. Intervals are in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Aggregates within each scrape.
    Scrape,
    /// Aggregates across targets and nodes.
    Window(i64),
    /// Forwards the last scrape of each window.
    Downsample(i64),
}

/// A validated rule.
pub(crate) struct Rule {
    pub(crate) name: String,
    /// Identifies the rule's state across reloads and nodes.
    pub(crate) hash: u64,
    pub(crate) selector: Selector,
    pub(crate) kind: Kind,
    pub(crate) outputs: Vec<Output>,
    /// Whether the first sample of a counter only sets its baseline, even if the series is new.
    pub(crate) ignores_first_sample: bool,
    /// The suffix of the metric name for each output.
    suffixes: Vec<String>,
    by: Vec<String>,
    without: Vec<String>,
    /// Caches the result of [`Rule::select`].
    selection: LayoutMapper,
}

impl Rule {
    fn new(config: &RuleConfig, name: String) -> Result<Self, String> {
        let selector = Selector::parse(&config.selector)
            .map_err(|error| format!("match is not a valid series selector: {error}"))?;
        let (by, without) = (sorted(&config.by), sorted(&config.without));
        if !by.is_empty() && !without.is_empty() {
            return Err("by and without cannot be combined; remove one of them".to_owned());
        }
        if without.iter().any(|label| label == METRIC_NAME) {
            return Err(
                "without cannot contain __name__; rename the metrics with prometheus.relabel".to_owned()
            );
        }
        let names = sorted(&config.outputs);
        if names.is_empty() || names.len() != config.outputs.len() {
            return Err("outputs must name at least one output, and each only once".to_owned());
        }
        if config.keep_metric_names && names.len() > 1 {
            return Err(
                "keep_metric_names allows only one output, because their names would be equal".to_owned()
            );
        }
        let outputs = names.iter().map(|name| parse_output(name)).collect::<Result<Vec<_>, _>>()?;
        let ignores_first_sample = names.iter().any(|name| name.ends_with("_prometheus"));
        if ignores_first_sample && names.iter().any(|name| name == "total" || name == "increase") {
            return Err("total and increase cannot be combined with the _prometheus outputs; use two rules"
                .to_owned());
        }
        let kind = parse_kind(config, &outputs)?;
        let mut parts: Vec<&str> = Vec::new();
        if kind != Kind::Scrape {
            parts.push(&config.interval);
        }
        for (word, labels) in [("by", &by), ("without", &without)] {
            let labels: Vec<&str> =
                labels.iter().map(String::as_str).filter(|label| *label != METRIC_NAME).collect();
            if !labels.is_empty() {
                parts.push(word);
                parts.extend(labels);
            }
        }
        let prefix = parts.join("_");
        let suffix = |name: &String| {
            if config.keep_metric_names { String::new() } else { format!(":{prefix}_{name}") }
        };
        let suffixes: Vec<String> = names.iter().map(suffix).collect();
        let identity = [
            selector.normalized(),
            config.interval.clone(),
            by.join("\0"),
            without.join("\0"),
            names.join("\0"),
            config.keep_metric_names.to_string(),
        ];
        let hash = xxh3_64(identity.join("\u{1}").as_bytes());
        let selection = LayoutMapper::new(usize::MAX);
        Ok(Self {
            name,
            hash,
            selector,
            kind,
            outputs,
            ignores_first_sample,
            suffixes,
            by,
            without,
            selection,
        })
    }

    /// Whether a label is part of a series' group.
    pub(crate) fn keeps_label(&self, name: &str) -> bool {
        if self.by.is_empty() {
            !self.without.iter().any(|label| label == name)
        } else {
            name == METRIC_NAME || self.by.iter().any(|label| label == name)
        }
    }

    /// Whether the rule needs baselines.
    pub(crate) fn has_counters(&self) -> bool {
        self.outputs.iter().any(|output| output.is_counter())
    }

    /// Whether the rule applies to samples that were not scraped. Their series have no single owner and no
    /// schedule, so only outputs that treat each sample independently are exact.
    pub(crate) fn accepts_pushed(&self) -> bool {
        matches!(self.kind, Kind::Window(_))
            && self.outputs.iter().all(|output| output.needs_floats() || *output == Output::CountSamples)
    }

    /// Whether the rules give equal groups the same metric name.
    pub(crate) fn shares_output(&self, other: &Self) -> bool {
        self.suffixes.iter().any(|suffix| other.suffixes.contains(suffix))
    }

    /// Gives `labels` the metric name of the output with this index.
    pub(crate) fn rename(&self, labels: &mut LabelsBuilder, output: usize) {
        let name = format!("{}{}", labels.get(METRIC_NAME).unwrap_or_default(), self.suffixes[output]);
        labels.set(METRIC_NAME, &name);
    }

    /// Returns the matching samples under the name of the first output. Series for which one of the `earlier`
    /// rules has the same output are omitted.
    pub(crate) fn select(&self, batch: &Batch, earlier: &[Arc<Self>]) -> Option<Batch> {
        self.selection.map(batch.clone(), &mut |labels: &mut LabelsBuilder| {
            let is_duplicate = |rule: &Arc<Self>| {
                matches!(rule.kind, Kind::Downsample(_)) && rule.shares_output(self) && rule.matches(labels)
            };
            let is_selected = self.matches(labels) && !earlier.iter().any(is_duplicate);
            if is_selected {
                self.rename(labels, 0);
            }
            is_selected
        })
    }

    fn matches(&self, labels: &LabelsBuilder) -> bool {
        self.selector.matches(|name| labels.get(name))
    }
}

fn sorted(names: &[String]) -> Vec<String> {
    let mut names = names.to_vec();
    names.sort();
    names.dedup();
    names
}

fn parse_output(name: &str) -> Result<Output, String> {
    let known = OUTPUTS.iter().find(|(known, _)| *known == name).map(|(_, output)| *output);
    known.ok_or_else(|| {
        format!("output {name:?} is not supported; use one of {}", OUTPUTS.map(|(name, _)| name).join(", "))
    })
}

fn parse_kind(config: &RuleConfig, outputs: &[Output]) -> Result<Kind, String> {
    let is_grouped = !config.by.is_empty() || !config.without.is_empty();
    let is_downsampling = outputs.contains(&Output::Last);
    if is_downsampling && (outputs.len() > 1 || is_grouped || config.interval.is_empty()) {
        return Err(
            "the output \"last\" downsamples series, so it needs interval and cannot be combined with \
                    by, without or other outputs; use \"sum\" to add the last values of a group"
                .to_owned(),
        );
    }
    if config.interval.is_empty() {
        let keeps = |name: &str| {
            let contains = |labels: &[String]| labels.iter().any(|label| label == name);
            if config.by.is_empty() { !contains(&config.without) } else { contains(&config.by) }
        };
        if is_grouped && keeps("job") && keeps("instance") {
            return Ok(Kind::Scrape);
        }
        return Err(
            "a rule without interval aggregates within each scrape, so it needs by or without and must \
                    keep the labels job and instance; set interval to aggregate across targets or over time"
                .to_owned(),
        );
    }
    let interval = model::duration::parse(&config.interval)
        .and_then(|interval| i64::try_from(interval.as_millis()).ok())
        .filter(|interval| (MIN_INTERVAL..=MAX_INTERVAL).contains(interval))
        .ok_or_else(|| {
            format!("interval is {:?}; use a duration from 1s to 24h, such as \"1m\"", config.interval)
        })?;
    Ok(if is_downsampling { Kind::Downsample(interval) } else { Kind::Window(interval) })
}

/// The validated rules of an aggregator.
pub struct Rules {
    pub(crate) rules: Vec<Arc<Rule>>,
    keep_input: bool,
    scraped: LayoutMapper,
    pushed: LayoutMapper,
}

impl Rules {
    /// Validates rules. With `keep_input`, matching series are forwarded in addition to the outputs.
    ///
    /// # Errors
    /// Returns a message that names the invalid rule and the remedy.
    pub fn new(configs: &[RuleConfig], keep_input: bool) -> Result<Self, String> {
        let mut rules: Vec<Arc<Rule>> = Vec::new();
        for (index, config) in configs.iter().enumerate() {
            let name = if config.name.is_empty() { (index + 1).to_string() } else { config.name.clone() };
            let rule = Rule::new(config, name.clone()).map_err(|error| format!("rule {name}: {error}"))?;
            if keep_input && config.keep_metric_names {
                return Err(format!(
                    "rule {name}: keep_metric_names cannot be combined with keep_input, because input and \
                     output would have the same name; remove one of them"
                ));
            }
            if rules.iter().any(|other| other.name == name) {
                return Err(format!("rule {name}: another rule has this name; choose a unique name"));
            }
            let is_duplicate = |other: &&Arc<Rule>| {
                other.shares_output(&rule) && other.selector.normalized() == rule.selector.normalized()
            };
            if let Some(other) = rules.iter().find(is_duplicate) {
                return Err(format!(
                    "rule {name}: rule {} matches the same series and has the same output name; remove one of \
                     the rules or change its outputs",
                    other.name
                ));
            }
            rules.push(Arc::new(rule));
        }
        let (scraped, pushed) = (LayoutMapper::new(usize::MAX), LayoutMapper::new(usize::MAX));
        Ok(Self { rules, keep_input, scraped, pushed })
    }

    /// Returns the longest interval of the rules in milliseconds, or 0 if no rule has one.
    #[must_use]
    pub fn longest_interval(&self) -> i64 {
        let intervals = self.rules.iter().map(|rule| match rule.kind {
            Kind::Window(interval) | Kind::Downsample(interval) => interval,
            Kind::Scrape => 0,
        });
        intervals.max().unwrap_or(0)
    }

    /// Returns the part of a batch that is forwarded unchanged, if any.
    #[must_use]
    pub fn remainder(&self, batch: Batch) -> Option<Batch> {
        if self.keep_input {
            return Some(batch);
        }
        let is_scraped = batch.slot.is_some();
        let mapper = if is_scraped { &self.scraped } else { &self.pushed };
        mapper.map(batch, &mut |labels: &mut LabelsBuilder| {
            !self.rules.iter().any(|rule| (is_scraped || rule.accepts_pushed()) && rule.matches(labels))
        })
    }
}
