//! The load of a run: the number, size, scrape interval and behavior of the targets. All programs in this
//! crate and the `targets` section of a scenario share these options. Each run supplies its own defaults.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use clap::Args;
use serde::{Deserialize, Deserializer};

use crate::clock::parse_duration;
use crate::targets::{Churn, TargetOptions, TargetSize};

/// The default churn period.
const DEFAULT_CHURN_PERIOD: Duration = Duration::from_secs(600);

/// The load options. Each program lists its defaults in its help.
#[derive(Args, Clone, Debug, Default, Deserialize, PartialEq)]
#[serde(deny_unknown_fields, default)]
pub struct Load {
    /// Number of synthetic targets
    #[arg(long, value_name = "COUNT")]
    #[serde(rename = "count")]
    pub targets: Option<usize>,
    /// Number of series per target
    #[arg(long, value_name = "COUNT", conflicts_with = "mix")]
    pub series: Option<usize>,
    /// Targets of several sizes, as shares and series counts: 90%:500,9%:5000,1%:100000
    #[arg(long, value_name = "SHARE:SERIES,…")]
    #[serde(deserialize_with = "from_text")]
    pub mix: Option<Mix>,
    /// How often each target is scraped
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    #[serde(deserialize_with = "duration")]
    pub interval: Option<Duration>,
    /// Share of the series that periodically get a new identity, as when pods are replaced: 5%
    #[arg(long, value_name = "SHARE")]
    #[serde(deserialize_with = "from_text")]
    pub churn: Option<Share>,
    /// How often those series change [default: 10m]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    #[serde(deserialize_with = "duration")]
    pub churn_every: Option<Duration>,
    /// Reorder the lines between scrapes
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    pub shuffle: Option<bool>,
    /// Bytes of additional pod-style labels on each series
    #[arg(long, value_name = "BYTES")]
    pub label_bytes: Option<usize>,
    /// Response latency of each target
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    #[serde(deserialize_with = "duration")]
    pub latency: Option<Duration>,
    /// Share of the scrapes that fail with 503: 1%
    #[arg(long, value_name = "SHARE")]
    #[serde(deserialize_with = "from_text")]
    pub failure_rate: Option<Share>,
    /// Random seed for values, failures and the node that `any` selects in a scenario
    #[arg(long, value_name = "NUMBER")]
    pub seed: Option<u64>,
}

/// The defaults for unset load options.
#[derive(Clone, Copy, Debug)]
pub struct LoadDefaults {
    /// The number of targets.
    pub targets: usize,
    /// The number of series per target.
    pub series: usize,
    /// How often each is scraped.
    pub interval: Duration,
}

impl Load {
    /// Returns this load with unset options taken from `fallback`.
    #[must_use]
    pub fn with_fallback(&self, fallback: &Self) -> Self {
        let has_size = self.series.is_some() || self.mix.is_some();
        let (series, mix) =
            if has_size { (self.series, self.mix.clone()) } else { (fallback.series, fallback.mix.clone()) };
        Self {
            targets: self.targets.or(fallback.targets),
            series,
            mix,
            interval: self.interval.or(fallback.interval),
            churn: self.churn.or(fallback.churn),
            churn_every: self.churn_every.or(fallback.churn_every),
            shuffle: self.shuffle.or(fallback.shuffle),
            label_bytes: self.label_bytes.or(fallback.label_bytes),
            latency: self.latency.or(fallback.latency),
            failure_rate: self.failure_rate.or(fallback.failure_rate),
            seed: self.seed.or(fallback.seed),
        }
    }

    /// How often each target is scraped.
    #[must_use]
    pub fn interval(&self, defaults: LoadDefaults) -> Duration {
        self.interval.unwrap_or(defaults.interval)
    }

    /// Returns the target options for this load. Values change once per interval, and the scrape log is
    /// disabled.
    #[must_use]
    pub fn targets(&self, defaults: LoadDefaults) -> TargetOptions {
        let base = TargetOptions::default();
        let every = self.churn_every.unwrap_or(DEFAULT_CHURN_PERIOD);
        TargetOptions {
            targets: self.targets.unwrap_or(defaults.targets),
            series: self.series.unwrap_or(defaults.series),
            mix: self.mix.clone().unwrap_or_default().0,
            tick: self.interval(defaults),
            churn: self.churn.map(|share| Churn { fraction: share.0, every, targets: 1.0 }),
            shuffle: self.shuffle.unwrap_or_default(),
            extra_label_bytes: self.label_bytes.unwrap_or_default(),
            latency: self.latency.unwrap_or_default(),
            failure_rate: self.failure_rate.map_or(0.0, |share| share.0),
            log_per_target: 0,
            seed: self.seed.unwrap_or(base.seed),
            ..base
        }
    }
}

/// A fraction from 0 to 1, written as `5%` or `0.05`.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Share(pub f64);

/// An invalid share.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a share: use 0% to 100%, or a number from 0 to 1")]
pub struct ParseShareError(String);

impl FromStr for Share {
    type Err = ParseShareError;

    fn from_str(text: &str) -> Result<Self, ParseShareError> {
        let invalid = || ParseShareError(text.to_owned());
        let (number, divisor) = text.trim().strip_suffix('%').map_or((text, 1.0), |percent| (percent, 100.0));
        let share = number.trim().parse::<f64>().map_err(|_| invalid())? / divisor;
        Some(Self(share)).filter(|s| (0.0..=1.0).contains(&s.0)).ok_or_else(invalid)
    }
}

/// A distribution of target sizes, written as `90%:500,10%:5000`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Mix(pub Vec<TargetSize>);

/// An invalid mix.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseMixError {
    /// An entry could not be parsed.
    #[error("{0:?} is not a valid mix entry: use SHARE:SERIES pairs, such as 90%:500,9%:5000,1%:100000")]
    Part(String),
    /// The shares do not add up to 100%.
    #[error("the shares of the mix add up to {0}%, expected 100%")]
    Sum(String),
}

impl FromStr for Mix {
    type Err = ParseMixError;

    fn from_str(text: &str) -> Result<Self, ParseMixError> {
        let size = |part: &str| {
            let (share, series) = part.split_once(':')?;
            Some(TargetSize {
                share: share.parse::<Share>().ok()?.0,
                series: series.trim().parse().ok().filter(|s| *s > 0)?,
            })
        };
        let part = |part: &str| size(part).ok_or_else(|| ParseMixError::Part(part.to_owned()));
        let sizes = text.split(',').map(part).collect::<Result<Vec<_>, _>>()?;
        let sum: f64 = sizes.iter().map(|s| s.share).sum();
        if (sum - 1.0).abs() > 0.001 {
            return Err(ParseMixError::Sum(format!("{:.1}", sum * 100.0)));
        }
        Ok(Self(sizes))
    }
}

/// Deserializes a value from its string form.
pub(crate) fn from_text<'de, D: Deserializer<'de>, T: FromStr<Err: fmt::Display>>(
    deserializer: D,
) -> Result<Option<T>, D::Error> {
    let text = Option::<String>::deserialize(deserializer)?;
    text.map(|text| text.parse().map_err(serde::de::Error::custom)).transpose()
}

/// Reads a duration, such as `500ms` or `1m30s`.
pub(crate) fn duration<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Duration>, D::Error> {
    let text = Option::<String>::deserialize(deserializer)?;
    text.map(|text| parse_duration(&text).map_err(serde::de::Error::custom)).transpose()
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOAD_DEFAULTS: LoadDefaults =
        LoadDefaults { targets: 60, series: 500, interval: Duration::from_secs(2) };

    #[test]
    fn unset_options_fall_back_to_file_then_defaults() {
        let flags = Load { series: Some(7), ..Load::default() };
        let file = Load {
            targets: Some(9),
            mix: Some("100%:5".parse().unwrap()),
            shuffle: Some(true),
            ..Load::default()
        };
        let load = flags.with_fallback(&file);
        let targets = load.targets(LOAD_DEFAULTS);
        assert_eq!(
            (targets.targets, targets.series, targets.mix.len(), targets.shuffle),
            (9, 7, 0, true),
            "an explicit series count overrides the mix"
        );
        assert_eq!(
            (load.interval(LOAD_DEFAULTS), targets.tick, targets.churn.is_none()),
            (LOAD_DEFAULTS.interval, LOAD_DEFAULTS.interval, true)
        );
        assert_eq!(
            Load::default().with_fallback(&file).targets(LOAD_DEFAULTS).mix,
            [TargetSize { share: 1.0, series: 5 }]
        );
    }

    #[test]
    fn churn_is_a_share_of_the_series_of_all_targets() {
        let load = Load { churn: Some("5%".parse().unwrap()), ..Load::default() };
        let churn = load.targets(LOAD_DEFAULTS).churn.unwrap();
        assert_eq!((churn.fraction, churn.every, churn.targets), (0.05, Duration::from_secs(600), 1.0));
    }

    #[test]
    fn shares_parse_as_percentages_or_fractions() {
        assert_eq!(
            ["5%", "0.05", " 100 %", "0"].map(|t| t.parse::<Share>().unwrap().0),
            [0.05, 0.05, 1.0, 0.0]
        );
        for text in ["", "%", "101%", "-1%", "NaN", "five"] {
            assert!(text.parse::<Share>().unwrap_err().to_string().contains("0% to 100%"), "{text}");
        }
    }

    #[test]
    fn mix_shares_must_add_up_to_one() {
        let mix: Mix = "90%:500,9%:5000,1%:100000".parse().unwrap();
        assert_eq!(mix.0.iter().map(|s| s.series).collect::<Vec<_>>(), [500, 5000, 100_000]);
        assert_eq!("90%:500".parse::<Mix>(), Err(ParseMixError::Sum("90.0".to_owned())));
        for part in ["", "500", "50%:0", "50%:x", "200%:5"] {
            assert_eq!(part.parse::<Mix>(), Err(ParseMixError::Part(part.to_owned())));
        }
    }
}
