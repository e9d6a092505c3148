//! How an item names itself. It does so in content that no collector changes, so that the check can compare
//! that name with the labels which the collectors have added.

use std::borrow::Borrow;
use std::fmt;

use loadtest::logs::line;
use otlp::Kind;
use serde::{Deserialize, Serialize};

/// The gauge that a pod exposes. Its value is the round.
pub const SCRAPED_METRIC: &str = "reference_scraped_round";
/// The gauge that a pod exports. Its value is the round.
pub const EXPORTED_METRIC: &str = "reference_exported_round";

/// The labels or attributes in which samples and spans name themselves.
pub(super) const ORIGIN_KEY: &str = "origin";
pub(super) const INDEX_KEY: &str = "index";
pub(super) const ROUND_KEY: &str = "round";

/// The pod that emitted an item, as `namespace/service/pod`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub struct PodOrigin(String);

impl PodOrigin {
    /// `service` is the pod's label `app.kubernetes.io/name`.
    #[must_use]
    pub fn new(namespace: &str, service: &str, pod: &str) -> Self {
        Self(format!("{namespace}/{service}/{pod}"))
    }

    pub(super) fn as_str(&self) -> &str {
        &self.0
    }

    pub(super) fn service(&self) -> &str {
        self.0.split('/').nth(1).unwrap_or_default()
    }
}

impl From<&str> for PodOrigin {
    fn from(text: &str) -> Self {
        Self(text.to_owned())
    }
}

impl Borrow<str> for PodOrigin {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for PodOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// How items leave a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub enum Source {
    /// Samples that the metrics collector scrapes.
    Scrape,
    /// Lines that the log collector reads.
    LogFile,
    /// Data points that the pod sends to the receiver.
    OtlpMetrics,
    /// Log records that the pod sends to the receiver.
    OtlpLogs,
    /// Spans that the pod sends to the receiver.
    OtlpTraces,
}

impl Source {
    /// All sources.
    pub const ALL: [Self; 5] =
        [Self::Scrape, Self::LogFile, Self::OtlpMetrics, Self::OtlpLogs, Self::OtlpTraces];

    pub(super) const fn exporting(signal: Kind) -> Self {
        match signal {
            Kind::Metrics => Self::OtlpMetrics,
            Kind::Logs => Self::OtlpLogs,
            Kind::Traces => Self::OtlpTraces,
        }
    }

    pub(super) const fn signal(self) -> Kind {
        match self {
            Self::Scrape | Self::OtlpMetrics => Kind::Metrics,
            Self::LogFile | Self::OtlpLogs => Kind::Logs,
            Self::OtlpTraces => Kind::Traces,
        }
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Scrape => "scrape",
            Self::LogFile => "log-file",
            Self::OtlpMetrics => "otlp-metrics",
            Self::OtlpLogs => "otlp-logs",
            Self::OtlpTraces => "otlp-traces",
        }
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Identifies an item within its source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Position {
    /// The number of the scrape, of the export or of the file's line, from 0.
    pub round: u64,
    /// The number of the item within the round, from 0. For metrics, it identifies the series.
    pub index: u32,
}

/// What an item states about itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Claim<'a> {
    pub origin: &'a str,
    pub source: Source,
    /// `None` if the item was modified.
    pub position: Option<Position>,
}

impl<'a> Claim<'a> {
    /// Returns `None` if the sample is not one of the fleet's.
    pub fn of_sample(metric: &str, origin: &'a str, index: &str, value: f64) -> Option<Self> {
        let source = match metric {
            SCRAPED_METRIC => Source::Scrape,
            EXPORTED_METRIC => Source::OtlpMetrics,
            _ => return None,
        };

        let round = value as u64;
        let is_intact = round as f64 == value;
        let position = index.parse().ok().filter(|_| is_intact).map(|index| Position { round, index });
        Some(Self { origin, source, position })
    }

    /// Parses the output of [`format_line`]. Returns `None` if the line is not one of the fleet's.
    pub fn of_line(text: &'a str) -> Option<Self> {
        let (origin, rest) = text.strip_prefix("origin=")?.split_once(" source=")?;
        let (source, rest) = rest.split_once(" index=")?;
        let source = Source::ALL.into_iter().find(|known| known.name() == source)?;

        let position = rest.split_once(' ').and_then(|(index, message)| {
            let round = line::number(message, &mut String::new())? as u64;
            Some(Position { round, index: index.parse().ok()? })
        });
        Some(Self { origin, source, position })
    }
}

/// Returns a log line of about 230 bytes.
pub(super) fn format_line(origin: &PodOrigin, source: Source, position: Position) -> String {
    let mut message = String::new();
    line::write(&mut message, position.round as usize);

    format!("origin={origin} source={source} index={} {message}", position.index)
}
