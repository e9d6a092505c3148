//! The options of synthetic targets, and their validation.

use std::net::SocketAddr;
use std::time::Duration;

/// The maximum number of targets per server. Each uses about 100 bytes plus its log.
const MAX_TARGETS: usize = 1_000_000;
/// The maximum number of series per target.
const MAX_SERIES: usize = 2_000_000;
/// The maximum number of sizes in a mix. Each size has its own rendered texts.
const MAX_SIZES: usize = 64;

/// Series that periodically get a new label value, as when pods are replaced.
#[derive(Clone, Copy, Debug)]
pub struct Churn {
    /// The fraction of series that churn, from 0 to 1.
    pub fraction: f64,
    /// How often they change.
    pub every: Duration,
    /// The fraction of targets with churning series, from 0 to 1, rounded up to whole groups.
    pub targets: f64,
}

/// A share of the targets and how many series each of them has.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct TargetSize {
    /// The fraction of targets, from 0 to 1. The shares of a mix add up to 1.
    pub share: f64,
    /// Series of each, `probe_seq` included.
    pub series: usize,
}

/// Options for synthetic targets.
#[derive(Clone, Debug)]
pub struct TargetOptions {
    /// The number of targets.
    pub targets: usize,
    /// The number of series per target, including `probe_seq`. Used if `mix` is empty.
    pub series: usize,
    /// The distribution of target sizes. If empty, all targets have the same size.
    pub mix: Vec<TargetSize>,
    /// How often values change, ideally the scrape interval. Scrapes within one tick return the same values.
    pub tick: Duration,
    /// The number of distinct value sets per size. Each is rendered once per tick.
    pub groups: usize,
    /// Listeners over which the targets are spread.
    pub listeners: usize,
    /// Series that change identity.
    pub churn: Option<Churn>,
    /// Whether lines are reordered within their family on each tick.
    pub shuffle: bool,
    /// Bytes of additional pod-style labels on each series, or 0 for none.
    pub extra_label_bytes: usize,
    /// The delay before each response.
    pub latency: Duration,
    /// The fraction of scrapes, from 0 to 1, that fail with 503 and do not increment `probe_seq`.
    pub failure_rate: f64,
    /// Scrapes that each target's log keeps; 0 keeps none.
    pub log_per_target: usize,
    /// The random seed for values and failures.
    pub seed: u64,
}

impl Default for TargetOptions {
    fn default() -> Self {
        Self {
            targets: 60,
            series: 500,
            mix: Vec::new(),
            tick: Duration::from_secs(1),
            groups: 8,
            listeners: 1,
            churn: None,
            shuffle: false,
            extra_label_bytes: 0,
            latency: Duration::ZERO,
            failure_rate: 0.0,
            log_per_target: 4096,
            seed: 1,
        }
    }
}

/// Why targets could not be started.
#[derive(Debug, thiserror::Error)]
pub enum TargetsError {
    /// An option is out of its range.
    #[error("synthetic targets: {option} is {value}, but must be {range}")]
    Option {
        /// Its name.
        option: &'static str,
        /// The given value.
        value: String,
        /// The allowed range.
        range: &'static str,
    },
    /// The listen address could not be bound.
    #[error(
        "synthetic targets: failed to listen on {address}: {source}; use a local address with a free port"
    )]
    Listen {
        /// The listen address.
        address: SocketAddr,
        /// The underlying I/O error.
        source: std::io::Error,
    },
}

/// Checks that all options are within their ranges.
pub(crate) fn check(options: &TargetOptions) -> Result<(), TargetsError> {
    let is_fraction = |f: f64| (0.0..=1.0).contains(&f);
    let out_of_range = |option, value: String, range| Err(TargetsError::Option { option, value, range });
    let mix =
        || options.mix.iter().map(|s| format!("{}:{}", s.share, s.series)).collect::<Vec<_>>().join(",");
    match options {
        candidate if !(1..=MAX_TARGETS).contains(&candidate.targets) => {
            out_of_range("targets", candidate.targets.to_string(), "1 to 1000000")
        }
        candidate if !(1..=MAX_SERIES).contains(&candidate.series) => {
            out_of_range("series", candidate.series.to_string(), "1 to 2000000")
        }
        candidate if candidate.mix.iter().any(|s| !(1..=MAX_SERIES).contains(&s.series)) => {
            out_of_range("series in the mix", mix(), "1 to 2000000")
        }
        candidate
            if candidate.mix.iter().any(|s| !is_fraction(s.share)) || candidate.mix.len() > MAX_SIZES =>
        {
            out_of_range("mix", mix(), "at most 64 shares of 0 to 1")
        }
        candidate
            if !candidate.mix.is_empty()
                && (candidate.mix.iter().map(|s| s.share).sum::<f64>() - 1.0).abs() > 0.001 =>
        {
            out_of_range("the sum of the mix's shares", mix(), "1, or 100 %")
        }
        candidate if candidate.tick.is_zero() => out_of_range("tick", "0".to_owned(), "above 0"),
        candidate if !(1..=1024).contains(&candidate.groups) => {
            out_of_range("groups", candidate.groups.to_string(), "1 to 1024")
        }
        candidate if !(1..=256).contains(&candidate.listeners) => {
            out_of_range("listeners", candidate.listeners.to_string(), "1 to 256")
        }
        candidate if !is_fraction(candidate.failure_rate) => {
            out_of_range("failure rate", candidate.failure_rate.to_string(), "0 to 1")
        }
        candidate
            if candidate.churn.is_some_and(|c| {
                !is_fraction(c.fraction) || !is_fraction(c.targets) || c.every.is_zero()
            }) =>
        {
            out_of_range(
                "churn",
                format!("{:?}", candidate.churn),
                "fractions of 0 to 1 and a period above 0",
            )
        }
        candidate if candidate.extra_label_bytes > 4096 => {
            out_of_range("extra label bytes", candidate.extra_label_bytes.to_string(), "0 to 4096")
        }
        _ => Ok(()),
    }
}
