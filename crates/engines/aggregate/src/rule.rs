//! An aggregation rule: its validation, the series that it selects and the names of its outputs.
//!
//! Names and restrictions follow vmagent (`newAggregator` in `lib/streamaggr/streamaggr.go`).

use std::sync::Arc;

use model::labels::METRIC_NAME;
use model::transform::LayoutMapper;
use model::{Batch, LabelsBuilder, Metadata, MetricType, SeriesRef};
use xxhash_rust::xxh3::xxh3_64;

use crate::codec::decode_labels;
use crate::directory::RuleId;
use crate::selector::Selector;
use crate::series_type::{BatchTypes, SeriesType, is_bucket};
use crate::stats::Problem;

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

    /// Whether the output needs the last scrape of every target in the window.
    pub(crate) fn needs_all_targets(self) -> bool {
        matches!(self, Self::CountSeries | Self::Sum)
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

/// The selectors of a peer that does not have exactly this rule.
pub(crate) struct PeerRules {
    pub(crate) selectors: Arc<[Selector]>,
    /// The positions of the rules with the same output.
    pub(crate) siblings: Vec<usize>,
}

/// A validated rule.
pub(crate) struct Rule {
    pub(crate) name: String,
    pub(crate) id: RuleId,
    /// Restricts the input, if the rule is one half of the output `auto`.
    pub(crate) input_type: Option<SeriesType>,
    /// Empty, except while a change of the rule is rolled out.
    pub(crate) peers: Vec<PeerRules>,
    /// Whether this node receives all samples of each pushed series.
    pub(crate) has_exclusive_pushes: bool,
    pub(crate) selector: Selector,
    /// The selector as it is written.
    pub(crate) selector_text: String,
    /// The selectors of the earlier rules that add to the same windows.
    pub(crate) earlier_siblings: Vec<Selector>,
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
    pub(crate) fn new(
        config: &RuleConfig,
        name: String,
        input_type: Option<SeriesType>,
    ) -> Result<Self, String> {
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
        let hash =
            |parts: &[String]| xxh3_64(parts.join("\u{1}").as_bytes()) ^ u64::from(input_type.is_some());
        let id = RuleId { hash: hash(&identity), output: hash(&identity[1..]) };

        let selection = LayoutMapper::new(usize::MAX);
        Ok(Self {
            name,
            id,
            input_type,
            peers: Vec::new(),
            has_exclusive_pushes: false,
            selector,
            selector_text: config.selector.clone(),
            earlier_siblings: Vec::new(),
            kind,
            outputs,
            ignores_first_sample,
            suffixes,
            by,
            without,
            selection,
        })
    }

    /// Returns the sibling of this rule that has another selector, if that is valid.
    pub(crate) fn with_selector(&self, id: RuleId, selector: &str) -> Option<Self> {
        Some(Self {
            name: self.name.clone(),
            id,
            peers: Vec::new(),
            selector: Selector::parse(selector).ok()?,
            selector_text: selector.to_owned(),
            earlier_siblings: Vec::new(),
            outputs: self.outputs.clone(),
            suffixes: self.suffixes.clone(),
            by: self.by.clone(),
            without: self.without.clone(),
            selection: LayoutMapper::new(usize::MAX),
            ..*self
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

    /// Whether an output depends on all earlier windows, so that it must have one writer.
    pub(crate) fn has_total(&self) -> bool {
        self.outputs.contains(&Output::Total)
    }

    /// Whether the rule has windows, and an output that is omitted if they lack samples.
    pub(crate) fn omits_partial_windows(&self) -> bool {
        matches!(self.kind, Kind::Window(_)) && self.outputs != [Output::Total]
    }

    /// Whether all outputs add up increases, which can also count in a later window.
    pub(crate) fn has_only_counters(&self) -> bool {
        self.outputs.iter().all(|output| output.is_counter())
    }

    /// Whether each group is a single series.
    pub(crate) fn keeps_all_labels(&self) -> bool {
        self.by.is_empty() && self.without.is_empty()
    }

    /// Whether an output is too low in a window in which a series has no baseline.
    pub(crate) fn has_increase(&self) -> bool {
        self.outputs.contains(&Output::Increase)
    }

    /// Whether the rule has a total that belongs to a target.
    pub(crate) fn has_scrape_total(&self) -> bool {
        self.kind == Kind::Scrape && self.has_total()
    }

    /// Whether the rule applies to pushed samples. They have no schedule, so the last one of a window is
    /// unknown.
    pub(crate) fn accepts_pushed(&self) -> bool {
        let is_exact = |output: &Output| {
            output.needs_floats()
                || *output == Output::CountSamples
                || output.is_counter() && self.has_exclusive_pushes
        };
        matches!(self.kind, Kind::Window(_)) && self.outputs.iter().all(is_exact)
    }

    /// Whether the output is a gauge under the name of the input.
    pub(crate) fn replaces_gauges(&self) -> bool {
        !self.has_counters() && self.keeps_metric_names()
    }

    pub(crate) fn keeps_metric_names(&self) -> bool {
        self.suffixes[0].is_empty()
    }

    /// Returns why the rule gives a meaningless result for a series, if it does.
    pub(crate) fn contradiction(&self, series: SeriesRef<'_>) -> Option<Problem> {
        if !self.has_counters() && !self.outputs.contains(&Output::Sum) {
            return None;
        }

        match SeriesType::of(series) {
            _ if is_bucket(series) && !self.keeps_label("le") => Some(Problem::MergedBuckets),
            SeriesType::Quantile => Some(Problem::Quantile),
            SeriesType::Gauge if self.has_counters() => Some(Problem::WrongType),
            SeriesType::Counter if self.replaces_gauges() => Some(Problem::WrongType),
            _ => None,
        }
    }

    /// Returns the metadata of the output with this index, for an input with the name `metric`.
    pub(crate) fn output_metadata(
        &self,
        input: &Arc<Metadata>,
        metric: &str,
        output: usize,
    ) -> Arc<Metadata> {
        let suffix = &self.suffixes[output];
        let is_native = matches!(input.kind, MetricType::Histogram | MetricType::GaugeHistogram)
            && *input.family == *metric;

        let (kind, unit) = match self.outputs[output] {
            Output::Total | Output::Sum if suffix.is_empty() => return input.clone(),
            Output::CountSamples | Output::CountSeries => (MetricType::Gauge, ""),
            Output::Total if is_native => (MetricType::Histogram, &*input.unit),
            Output::Total => (MetricType::Counter, &*input.unit),
            _ if is_native => (MetricType::GaugeHistogram, &*input.unit),
            _ => (MetricType::Gauge, &*input.unit),
        };
        Metadata {
            family: format!("{metric}{suffix}").into(),
            kind,
            help: input.help.clone(),
            unit: unit.into(),
        }
        .shared()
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
        let types = BatchTypes::new(batch);

        self.selection.map(batch.clone(), &mut |labels: &mut LabelsBuilder| {
            let is_duplicate = |rule: &Arc<Self>| {
                matches!(rule.kind, Kind::Downsample(_))
                    && rule.shares_output(self)
                    && rule.matches(|name| labels.get(name), &types)
            };
            let is_selected =
                self.matches(|name| labels.get(name), &types) && !earlier.iter().any(is_duplicate);
            if is_selected {
                self.rename(labels, 0);
            }
            is_selected
        })
    }

    fn matches<'a>(&self, get: impl Fn(&str) -> Option<&'a str> + Copy, types: &BatchTypes<'_>) -> bool {
        self.selector.matches(get) && self.input_type.is_none_or(|wanted| wanted == types.of(get))
    }

    /// Whether the rule removes a series from the stream. A series passes as long as any node lets it pass.
    pub(crate) fn consumes<'a>(
        &self,
        get: impl Fn(&str) -> Option<&'a str> + Copy,
        types: &BatchTypes<'_>,
    ) -> bool {
        self.matches(get, types)
            && self.peers.iter().all(|peer| peer.selectors.iter().any(|selector| selector.matches(get)))
    }

    /// Whether a series counts towards the outputs. Unless it does so on all nodes, they would be partial.
    pub(crate) fn aggregates(&self, series: SeriesRef<'_>, types: &BatchTypes<'_>) -> bool {
        let get = |name: &str| series.get(name);
        self.matches(get, types) && self.on_all_peers(|selector| selector.matches(get))
    }

    /// Whether the output `auto` lets a series pass because its type is unknown. One half reports that.
    pub(crate) fn lacks_type(&self, series: SeriesRef<'_>, types: &BatchTypes<'_>) -> bool {
        let get = |name: &str| series.get(name);
        self.input_type == Some(SeriesType::Counter)
            && self.selector.matches(get)
            && types.of(get) == SeriesType::Unknown
    }

    /// Whether the group with these encoded labels can have input.
    pub(crate) fn may_produce(&self, labels: &[u8]) -> bool {
        let Some(labels) = decode_labels(labels) else { return false };
        let get = |wanted: &str| labels.iter().find(|(name, _)| *name == wanted).map(|(_, value)| *value);

        self.may_have_group(get)
    }

    /// Like [`Rule::may_produce`], for the group with the labels that `get` returns.
    pub(crate) fn may_have_group<'a>(&self, get: impl Fn(&str) -> Option<&'a str> + Copy) -> bool {
        self.selector.may_match(get) && self.on_all_peers(|selector| selector.may_match(get))
    }

    /// Whether an earlier rule already adds a series to the same group.
    pub(crate) fn is_shadowed(&self, series: SeriesRef<'_>) -> bool {
        self.earlier_siblings.iter().any(|selector| selector.matches(|name| series.get(name)))
    }

    /// Whether both rules add to the same windows, so that they can have a group in common.
    pub(crate) fn shares_windows(&self, other: &Self) -> bool {
        matches!(self.kind, Kind::Window(_)) && self.id.output == other.id.output
    }

    /// Whether each peer has a rule with the same output for whose selector `holds` is true.
    fn on_all_peers(&self, holds: impl Fn(&Selector) -> bool) -> bool {
        self.peers
            .iter()
            .all(|peer| peer.siblings.iter().filter_map(|position| peer.selectors.get(*position)).any(&holds))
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
        format!(
            "output {name:?} is not supported; use one of {}, or auto alone",
            OUTPUTS.map(|(name, _)| name).join(", ")
        )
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
