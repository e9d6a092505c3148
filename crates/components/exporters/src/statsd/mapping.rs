//! Maps StatsD names to metrics, using rules in the YAML format of `statsd_exporter`
//! (<https://github.com/prometheus/statsd_exporter#metric-mapping-and-configuration>).

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use model::re2::{self, Template};
use regex::Regex;
use serde::{Deserialize, Deserializer, de};

use super::line::{Event, EventKind, sanitize_name};

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Config {
    defaults: Options,
    mappings: Vec<RuleConfig>,
}

/// A mapping rule as it appears in the file.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct RuleConfig {
    #[serde(rename = "match")]
    pattern: String,
    name: String,
    labels: BTreeMap<String, String>,
    honor_labels: bool,
    help: String,
    action: String,
    match_metric_type: String,
    scale: Option<f64>,
    #[serde(flatten)]
    options: Options,
}

/// Options that a rule can set, or inherit from `defaults`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct Options {
    observer_type: String,
    /// The former name of `observer_type`.
    timer_type: String,
    match_type: String,
    glob_disable_ordering: bool,
    #[serde(deserialize_with = "duration")]
    ttl: Duration,
    summary_options: SummaryOptions,
    histogram_options: HistogramOptions,
    /// The former location of the summary and histogram options.
    quantiles: Vec<Quantile>,
    buckets: Vec<f64>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct SummaryOptions {
    quantiles: Vec<Quantile>,
    #[serde(deserialize_with = "duration")]
    max_age: Duration,
    age_buckets: usize,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct HistogramOptions {
    buckets: Vec<f64>,
}

#[derive(Clone, Debug, Deserialize)]
struct Quantile {
    quantile: f64,
}

/// The metric type that observations are recorded in.
#[derive(Clone, Debug, PartialEq)]
pub enum Observer {
    Summary { quantiles: Arc<[f64]>, max_age: Duration, age_buckets: usize },
    Histogram { buckets: Arc<[f64]> },
}

/// The settings that a rule applies to its metrics.
#[derive(Clone, Debug)]
pub struct MetricSettings {
    pub help: Arc<str>,
    pub ttl: Duration,
    pub observer: Observer,
    pub scale: f64,
    pub honors_labels: bool,
}

/// The result of mapping a name.
#[derive(Debug)]
pub enum MappingResult {
    /// No rule matches.
    Unmapped(MetricSettings),
    Dropped,
    Metric {
        name: String,
        labels: Vec<(String, String)>,
        settings: MetricSettings,
    },
}

struct Rule {
    pattern: Regex,
    /// Which segments of a glob are `*`. With `glob_disable_ordering`, the most specific rule wins.
    wildcards: Vec<bool>,
    is_glob: bool,
    kind: String,
    name: Template,
    labels: Vec<(String, Template)>,
    is_drop: bool,
    settings: MetricSettings,
}

/// The mapping rules and a cache of their results.
pub struct Mappings {
    rules: Vec<Rule>,
    is_unordered: bool,
    unmapped: MetricSettings,
    cached: HashMap<(String, &'static str), Arc<MappingResult>>,
    cache_size: usize,
    lookups: f64,
    hits: f64,
}

impl Mappings {
    pub fn parse(text: &str, cache_size: usize) -> Result<Self, String> {
        let config: Config = syntax::from_yaml_config(text, &[])?.unwrap_or_default();
        let rules = config.mappings.iter().map(|rule_config| {
            Rule::new(rule_config, &config.defaults)
                .map_err(|error| format!("mapping {:?}: {error}", rule_config.pattern))
        });
        Ok(Self {
            rules: rules.collect::<Result<_, _>>()?,
            is_unordered: config.defaults.glob_disable_ordering,
            unmapped: MetricSettings {
                help: "Metric without a mapping.".into(),
                ttl: config.defaults.ttl,
                observer: observer(&Options::default(), &config.defaults)?,
                scale: 1.0,
                honors_labels: false,
            },
            cached: HashMap::new(),
            cache_size,
            lookups: 0.0,
            hits: 0.0,
        })
    }

    pub fn len(&self) -> usize {
        self.rules.len()
    }

    /// Returns the numbers of cache lookups, hits and entries, or `None` if the cache is disabled.
    pub fn cache_stats(&self) -> Option<(f64, f64, f64)> {
        (self.cache_size > 0).then_some((self.lookups, self.hits, self.cached.len() as f64))
    }

    pub fn find(&mut self, event: &Event) -> Arc<MappingResult> {
        let kind = match event.kind {
            EventKind::Counter => "counter",
            EventKind::Gauge { .. } => "gauge",
            EventKind::Observer => "observer",
        };
        // A sampled event counts as `weight` lookups, of which all but the first are hits.
        self.lookups += f64::from(event.weight);
        self.hits += f64::from(event.weight) - 1.0;
        let key = (event.name.clone(), kind);
        if let Some(mapped) = self.cached.get(&key) {
            self.hits += 1.0;
            return mapped.clone();
        }
        let mapped = Arc::new(self.apply_rules(&event.name, kind));
        if self.cache_size > 0 {
            if self.cached.len() >= self.cache_size
                && let Some(evicted) = self.cached.keys().next().cloned()
            {
                self.cached.remove(&evicted);
            }
            self.cached.insert(key, mapped.clone());
        }
        mapped
    }

    /// Applies the rules to a name. Globs take precedence over regular expressions, regardless of their
    /// order.
    fn apply_rules(&self, name: &str, kind: &str) -> MappingResult {
        let is_match =
            |rule: &&Rule| (rule.kind.is_empty() || rule.kind == kind) && rule.pattern.is_match(name);
        let mut globs = self.rules.iter().filter(|rule| rule.is_glob).filter(is_match);
        let glob = if self.is_unordered { globs.min_by_key(|rule| &rule.wildcards) } else { globs.next() };
        let rule = glob.or_else(|| self.rules.iter().filter(|rule| !rule.is_glob).find(is_match));
        let Some((rule, captures)) = rule.and_then(|rule| Some((rule, rule.pattern.captures(name)?))) else {
            return MappingResult::Unmapped(self.unmapped.clone());
        };
        if rule.is_drop {
            return MappingResult::Dropped;
        }
        let expand = |template: &Template| {
            let mut text = String::new();
            template.expand(&mut text, |group| captures.get(group).map(|part| part.as_str()));
            text
        };
        MappingResult::Metric {
            name: sanitize_name(&expand(&rule.name)),
            labels: rule.labels.iter().map(|(name, value)| (name.clone(), expand(value))).collect(),
            settings: rule.settings.clone(),
        }
    }
}

impl Rule {
    fn new(config: &RuleConfig, defaults: &Options) -> Result<Self, String> {
        let or_default =
            |value: &str, default: &str| if value.is_empty() { default.to_owned() } else { value.to_owned() };
        let match_type = or_default(&config.options.match_type, &defaults.match_type);
        let is_glob = match &*match_type {
            "" | "glob" => true,
            "regex" => false,
            other => return Err(format!("unknown match_type {other:?}; expected glob or regex")),
        };
        let kind = match &*config.match_metric_type {
            "timer" => "observer",
            kind @ ("" | "counter" | "gauge" | "observer") => kind,
            other => {
                return Err(format!(
                    "unknown match_metric_type {other:?}; expected counter, gauge or observer"
                ));
            }
        };
        if !["", "map", "drop"].contains(&&*config.action) {
            return Err(format!("unknown action {:?}; expected map or drop", config.action));
        }
        let is_drop = config.action == "drop";
        if config.name.is_empty() {
            return Err("name is required".to_owned());
        }
        let is_label = |name: &&String| {
            !name.starts_with(|character: char| character.is_ascii_digit()) && sanitize_name(name) == **name
        };
        if let Some(name) = config.labels.keys().find(|name| !is_label(name)) {
            return Err(format!("invalid label name {name:?}"));
        }
        let pattern = if is_glob { glob(&config.pattern)? } else { config.pattern.clone() };
        let pattern = re2::translate(&pattern).map_err(|error| error.to_string())?;
        let template = |text: &str| {
            let text = if is_glob { delimit_references(text) } else { text.to_owned() };
            Template::new(&text, &pattern.group_names)
        };
        let ttl = if config.options.ttl.is_zero() { defaults.ttl } else { config.options.ttl };
        Ok(Self {
            pattern: pattern.compile().map_err(|error| error.to_string())?,
            wildcards: config.pattern.split('.').map(|part| part == "*").collect(),
            is_glob,
            kind: kind.to_owned(),
            name: template(&config.name),
            labels: config.labels.iter().map(|(name, text)| (name.clone(), template(text))).collect(),
            is_drop,
            settings: MetricSettings {
                help: if config.help.is_empty() {
                    "Metric created by a mapping.".into()
                } else {
                    config.help.as_str().into()
                },
                ttl,
                observer: observer(&config.options, defaults)?,
                scale: config.scale.unwrap_or(1.0),
                honors_labels: config.honor_labels,
            },
        })
    }
}

/// Rewrites `$1_$2` to `${1}_$2`. A glob has no named captures, so `1_` cannot be a name.
fn delimit_references(template: &str) -> String {
    let mut parts: Vec<String> = template.split('$').map(str::to_owned).collect();
    let inner_count = parts.len().saturating_sub(2);
    for part in parts.iter_mut().skip(1).take(inner_count) {
        let (number, separator) = part.split_at(part.bytes().take_while(u8::is_ascii_digit).count());
        if !number.is_empty() && separator.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
            *part = format!("{{{number}}}{separator}");
        }
    }
    parts.join("$")
}

/// Converts a glob such as `test.*.count` to a regular expression. `*` matches one dot-separated segment.
fn glob(pattern: &str) -> Result<String, String> {
    let is_valid_segment = |part: &str| {
        part == "*"
            || !part.is_empty()
                && part.chars().all(|character| character.is_ascii_alphanumeric() || "_-".contains(character))
    };
    if !pattern.split('.').all(is_valid_segment) {
        return Err(
            "a glob segment must be * or contain only letters, digits, _ and -; use match_type: regex for \
             other patterns"
                .to_owned(),
        );
    }
    let segments: Vec<&str> =
        pattern.split('.').map(|part| if part == "*" { "([^.]*)" } else { part }).collect();
    Ok(format!("^{}$", segments.join("\\.")))
}

fn observer(options: &Options, defaults: &Options) -> Result<Observer, String> {
    /// The default buckets of the Prometheus Go client.
    const BUCKETS: [f64; 11] = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];
    const QUANTILES: [f64; 3] = [0.5, 0.9, 0.99];
    const MAX_AGE: Duration = Duration::from_secs(600);
    const AGE_BUCKETS: usize = 5;
    let kinds = [&options.observer_type, &options.timer_type, &defaults.observer_type, &defaults.timer_type];
    let first_non_empty = |lists: [&Vec<f64>; 4], default: &[f64]| -> Vec<f64> {
        lists.into_iter().find(|list| !list.is_empty()).cloned().unwrap_or_else(|| default.to_vec())
    };
    match kinds.into_iter().find(|kind| !kind.is_empty()).map_or("summary", |kind| kind) {
        "histogram" => {
            let (rule_options, default_options) =
                (&options.histogram_options.buckets, &defaults.histogram_options.buckets);
            let buckets = first_non_empty(
                [rule_options, &options.buckets, default_options, &defaults.buckets],
                &BUCKETS,
            );
            if !buckets.is_sorted() {
                return Err("buckets must be in increasing order".to_owned());
            }
            Ok(Observer::Histogram { buckets: buckets.into() })
        }
        "summary" => {
            let list =
                |quantiles: &Vec<Quantile>| quantiles.iter().map(|entry| entry.quantile).collect::<Vec<_>>();
            let (rule_options, default_options) = (&options.summary_options, &defaults.summary_options);
            let lists = [
                &rule_options.quantiles,
                &options.quantiles,
                &default_options.quantiles,
                &defaults.quantiles,
            ]
            .map(list);
            let quantiles = first_non_empty(lists.each_ref(), &QUANTILES);
            if quantiles.iter().any(|quantile| !(0.0..=1.0).contains(quantile)) {
                return Err("quantiles must be between 0 and 1".to_owned());
            }
            let max_age =
                [rule_options.max_age, default_options.max_age].into_iter().find(|age| !age.is_zero());
            let age_buckets = [rule_options.age_buckets, default_options.age_buckets]
                .into_iter()
                .find(|age_buckets| *age_buckets > 0);
            Ok(Observer::Summary {
                quantiles: quantiles.into(),
                max_age: max_age.unwrap_or(MAX_AGE),
                age_buckets: age_buckets.unwrap_or(AGE_BUCKETS),
            })
        }
        other => Err(format!("unknown observer_type {other:?}; expected histogram or summary")),
    }
}

fn duration<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    /// A bare number is in nanoseconds, as in Go.
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum RawDuration {
        Number(u64),
        Text(String),
    }
    match RawDuration::deserialize(deserializer)? {
        RawDuration::Number(nanoseconds) => Ok(Duration::from_nanos(nanoseconds)),
        RawDuration::Text(text) => syntax::parse_duration(&text).map_err(de::Error::custom),
    }
}
