//! Maps StatsD names to metrics, using rules in the YAML format of `statsd_exporter`
//! (<https://github.com/prometheus/statsd_exporter#metric-mapping-and-configuration>).

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use model::re2::{self, Template};
use regex::Regex;
use serde::{Deserialize, Deserializer, de};

use super::line::{Event, What, word};

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Config {
    defaults: Options,
    mappings: Vec<Given>,
}

/// A mapping rule as it appears in the file.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Given {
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
    Summary { quantiles: Arc<[f64]>, max_age: Duration, parts: usize },
    Histogram { buckets: Arc<[f64]> },
}

/// The settings that a rule applies to its metrics.
#[derive(Clone, Debug)]
pub struct Treatment {
    pub help: Arc<str>,
    pub ttl: Duration,
    pub observer: Observer,
    pub scale: f64,
    pub honors_labels: bool,
}

/// The result of mapping a name.
#[derive(Debug)]
pub enum Mapped {
    /// No rule matches.
    Unmapped(Treatment),
    Dropped,
    Metric {
        name: String,
        labels: Vec<(String, String)>,
        treatment: Treatment,
    },
}

struct Rule {
    pattern: Regex,
    /// Which segments of a glob are `*`. With `glob_disable_ordering`, the most specific rule wins.
    stars: Vec<bool>,
    is_glob: bool,
    kind: String,
    name: Template,
    labels: Vec<(String, Template)>,
    drops: bool,
    treatment: Treatment,
}

/// The mapping rules and a cache of their results.
pub struct Mappings {
    rules: Vec<Rule>,
    is_unordered: bool,
    unmapped: Treatment,
    known: HashMap<(String, &'static str), Arc<Mapped>>,
    max_known: usize,
    asked: f64,
    found: f64,
}

impl Mappings {
    pub fn parse(text: &str, max_known: usize) -> Result<Self, String> {
        let text = text.trim_start_matches('\u{feff}');
        let config: Config = syntax::from_yaml_config(text, &[])?.unwrap_or_default();
        let rules = config.mappings.iter().map(|given| {
            Rule::new(given, &config.defaults)
                .map_err(|error| format!("mapping {:?}: {error}", given.pattern))
        });
        Ok(Self {
            rules: rules.collect::<Result<_, _>>()?,
            is_unordered: config.defaults.glob_disable_ordering,
            unmapped: Treatment {
                help: "Metric without a mapping.".into(),
                ttl: config.defaults.ttl,
                observer: observer(&Options::default(), &config.defaults)?,
                scale: 1.0,
                honors_labels: false,
            },
            known: HashMap::new(),
            max_known,
            asked: 0.0,
            found: 0.0,
        })
    }

    pub fn len(&self) -> usize {
        self.rules.len()
    }

    /// Returns the numbers of cache lookups, hits and entries.
    pub fn cache(&self) -> (f64, f64, f64) {
        (self.asked, self.found, self.known.len() as f64)
    }

    pub fn find(&mut self, event: &Event) -> Arc<Mapped> {
        let kind = match event.what {
            What::Counter => "counter",
            What::Gauge { .. } => "gauge",
            What::Observer => "observer",
        };
        // A sampled event counts as `times` lookups, of which all but the first are hits.
        self.asked += f64::from(event.times);
        self.found += f64::from(event.times) - 1.0;
        let key = (event.name.clone(), kind);
        if let Some(mapped) = self.known.get(&key) {
            self.found += 1.0;
            return mapped.clone();
        }
        let mapped = Arc::new(self.look(&event.name, kind));
        if self.max_known > 0 {
            if self.known.len() >= self.max_known
                && let Some(any) = self.known.keys().next().cloned()
            {
                self.known.remove(&any);
            }
            self.known.insert(key, mapped.clone());
        }
        mapped
    }

    /// Applies the rules to a name. Globs take precedence over regular expressions, regardless of their
    /// order.
    fn look(&self, name: &str, kind: &str) -> Mapped {
        let fits = |rule: &&Rule| (rule.kind.is_empty() || rule.kind == kind) && rule.pattern.is_match(name);
        let mut globs = self.rules.iter().filter(|rule| rule.is_glob).filter(fits);
        let glob = if self.is_unordered { globs.min_by_key(|rule| &rule.stars) } else { globs.next() };
        let rule = glob.or_else(|| self.rules.iter().filter(|rule| !rule.is_glob).find(fits));
        let Some((rule, found)) = rule.and_then(|rule| Some((rule, rule.pattern.captures(name)?))) else {
            return Mapped::Unmapped(self.unmapped.clone());
        };
        if rule.drops {
            return Mapped::Dropped;
        }
        let filled = |template: &Template| {
            let mut text = String::new();
            template.expand(&mut text, |group| found.get(group).map(|part| part.as_str()));
            text
        };
        Mapped::Metric {
            name: word(&filled(&rule.name)),
            labels: rule.labels.iter().map(|(name, value)| (name.clone(), filled(value))).collect(),
            treatment: rule.treatment.clone(),
        }
    }
}

impl Rule {
    fn new(given: &Given, defaults: &Options) -> Result<Self, String> {
        let either = |own: &str, usual: &str| if own.is_empty() { usual.to_owned() } else { own.to_owned() };
        let match_type = either(&given.options.match_type, &defaults.match_type);
        let is_glob = match &*match_type {
            "" | "glob" => true,
            "regex" => false,
            other => return Err(format!("unknown match_type {other:?}; expected glob or regex")),
        };
        let kind = match &*given.match_metric_type {
            "timer" => "observer",
            kind @ ("" | "counter" | "gauge" | "observer") => kind,
            other => {
                return Err(format!(
                    "unknown match_metric_type {other:?}; expected counter, gauge or observer"
                ));
            }
        };
        if !["", "map", "drop"].contains(&&*given.action) {
            return Err(format!("unknown action {:?}; expected map or drop", given.action));
        }
        let drops = given.action == "drop";
        if given.name.is_empty() {
            return Err("name is required".to_owned());
        }
        let is_label = |name: &&String| {
            !name.starts_with(|letter: char| letter.is_ascii_digit()) && word(name) == **name
        };
        if let Some(name) = given.labels.keys().find(|name| !is_label(name)) {
            return Err(format!("invalid label name {name:?}"));
        }
        let pattern = if is_glob { glob(&given.pattern)? } else { given.pattern.clone() };
        let pattern = re2::translate(&pattern).map_err(|error| error.to_string())?;
        let template = |text: &str| Template::new(text, &pattern.group_names);
        let ttl = Some(given.options.ttl).filter(|ttl| !ttl.is_zero()).unwrap_or(defaults.ttl);
        Ok(Self {
            pattern: pattern.compile().map_err(|error| error.to_string())?,
            stars: given.pattern.split('.').map(|part| part == "*").collect(),
            is_glob,
            kind: kind.to_owned(),
            name: template(&given.name),
            labels: given.labels.iter().map(|(name, text)| (name.clone(), template(text))).collect(),
            drops,
            treatment: Treatment {
                help: if given.help.is_empty() {
                    "Metric created by a mapping.".into()
                } else {
                    given.help.as_str().into()
                },
                ttl,
                observer: observer(&given.options, defaults)?,
                scale: given.scale.unwrap_or(1.0),
                honors_labels: given.honor_labels,
            },
        })
    }
}

/// Converts a glob such as `test.*.count` to a regular expression. `*` matches one dot-separated segment.
fn glob(pattern: &str) -> Result<String, String> {
    let is_part = |part: &str| {
        part == "*"
            || !part.is_empty()
                && part.chars().all(|letter| letter.is_ascii_alphanumeric() || "_-".contains(letter))
    };
    if !pattern.split('.').all(is_part) {
        return Err(
            "a glob segment must be * or contain only letters, digits, _ and -; use match_type: regex for \
             other patterns"
                .to_owned(),
        );
    }
    let parts: Vec<&str> =
        pattern.split('.').map(|part| if part == "*" { "([^.]*)" } else { part }).collect();
    Ok(format!("^{}$", parts.join("\\.")))
}

fn observer(own: &Options, defaults: &Options) -> Result<Observer, String> {
    /// The default buckets of the Prometheus Go client.
    const BUCKETS: [f64; 11] = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];
    const QUANTILES: [f64; 3] = [0.5, 0.9, 0.99];
    const MAX_AGE: Duration = Duration::from_secs(600);
    const PARTS: usize = 5;
    let kinds = [&own.observer_type, &own.timer_type, &defaults.observer_type, &defaults.timer_type];
    let first = |lists: [&Vec<f64>; 4], usual: &[f64]| -> Vec<f64> {
        lists.into_iter().find(|list| !list.is_empty()).cloned().unwrap_or_else(|| usual.to_vec())
    };
    match kinds.into_iter().find(|kind| !kind.is_empty()).map_or("summary", |kind| kind) {
        "histogram" => {
            let (own_new, new) = (&own.histogram_options.buckets, &defaults.histogram_options.buckets);
            let buckets = first([own_new, &own.buckets, new, &defaults.buckets], &BUCKETS);
            if !buckets.is_sorted() {
                return Err("buckets must be in increasing order".to_owned());
            }
            Ok(Observer::Histogram { buckets: buckets.into() })
        }
        "summary" => {
            let list =
                |quantiles: &Vec<Quantile>| quantiles.iter().map(|one| one.quantile).collect::<Vec<_>>();
            let (own_new, new) = (&own.summary_options, &defaults.summary_options);
            let lists = [&own_new.quantiles, &own.quantiles, &new.quantiles, &defaults.quantiles].map(list);
            let quantiles = first(lists.each_ref(), &QUANTILES);
            if quantiles.iter().any(|quantile| !(0.0..=1.0).contains(quantile)) {
                return Err("quantiles must be between 0 and 1".to_owned());
            }
            let max_age = [own_new.max_age, new.max_age].into_iter().find(|age| !age.is_zero());
            let parts = [own_new.age_buckets, new.age_buckets].into_iter().find(|parts| *parts > 0);
            Ok(Observer::Summary {
                quantiles: quantiles.into(),
                max_age: max_age.unwrap_or(MAX_AGE),
                parts: parts.unwrap_or(PARTS),
            })
        }
        other => Err(format!("unknown observer_type {other:?}; expected histogram or summary")),
    }
}

fn duration<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    /// A bare number is in nanoseconds, as in Go.
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Written {
        Number(u64),
        Text(String),
    }
    match Written::deserialize(deserializer)? {
        Written::Number(nanoseconds) => Ok(Duration::from_nanos(nanoseconds)),
        Written::Text(text) => syntax::parse_duration(&text).map_err(de::Error::custom),
    }
}
