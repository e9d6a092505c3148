//! The exposition formats that a job can request, and the escaping of names in them.

use std::fmt;
use std::str::FromStr;

/// A format that bodies are read in.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Format {
    /// Prometheus' text format, 0.0.4 and 1.0.0.
    #[default]
    PrometheusText,
    /// OpenMetrics as text, 0.0.1 and 1.0.0.
    OpenMetrics,
    /// Length-delimited messages of `io.prometheus.client.MetricFamily`.
    Protobuf,
}

/// A format that can be requested from a target. The names match `scrape_protocols`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs)] // the names are self-explanatory
pub enum ScrapeProtocol {
    PrometheusProto,
    OpenMetricsText1_0_0,
    OpenMetricsText0_0_1,
    PrometheusText1_0_0,
    PrometheusText0_0_4,
}

/// All formats with their names and media types.
const PROTOCOLS: [(ScrapeProtocol, &str, &str); 5] = [
    (
        ScrapeProtocol::PrometheusProto,
        "PrometheusProto",
        "application/vnd.google.protobuf;proto=io.prometheus.client.MetricFamily;encoding=delimited",
    ),
    (
        ScrapeProtocol::OpenMetricsText1_0_0,
        "OpenMetricsText1.0.0",
        "application/openmetrics-text;version=1.0.0",
    ),
    (
        ScrapeProtocol::OpenMetricsText0_0_1,
        "OpenMetricsText0.0.1",
        "application/openmetrics-text;version=0.0.1",
    ),
    (ScrapeProtocol::PrometheusText1_0_0, "PrometheusText1.0.0", "text/plain;version=1.0.0"),
    (ScrapeProtocol::PrometheusText0_0_4, "PrometheusText0.0.4", "text/plain;version=0.0.4"),
];

impl ScrapeProtocol {
    /// Alloy's default of `scrape_protocols`.
    pub const DEFAULT: [Self; 4] = [
        Self::OpenMetricsText1_0_0,
        Self::OpenMetricsText0_0_1,
        Self::PrometheusText1_0_0,
        Self::PrometheusText0_0_4,
    ];

    /// The number of protocols.
    pub(crate) const COUNT: usize = PROTOCOLS.len();

    /// Returns the first protocol with this media type, which must have no parameters.
    pub(crate) fn of_media_type(media_type: &str) -> Option<Self> {
        PROTOCOLS.iter().find(|row| row.0.media_type().eq_ignore_ascii_case(media_type)).map(|row| row.0)
    }

    /// Returns the parser format for this protocol.
    #[must_use]
    pub fn format(self) -> Format {
        match self {
            Self::PrometheusProto => Format::Protobuf,
            Self::OpenMetricsText1_0_0 | Self::OpenMetricsText0_0_1 => Format::OpenMetrics,
            Self::PrometheusText1_0_0 | Self::PrometheusText0_0_4 => Format::PrometheusText,
        }
    }

    /// Returns the media type with its parameters.
    pub(crate) fn content_type(self) -> &'static str {
        self.table_entry().2
    }

    fn media_type(self) -> &'static str {
        let (media_type, _) = self.content_type().split_once(';').unwrap_or((self.content_type(), ""));
        media_type
    }

    fn table_entry(self) -> &'static (Self, &'static str, &'static str) {
        PROTOCOLS.iter().find(|(protocol, ..)| *protocol == self).unwrap_or(&PROTOCOLS[4])
    }
}

impl fmt::Display for ScrapeProtocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.table_entry().1)
    }
}

/// An unknown protocol name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "unknown scrape protocol {0:?}, supported: OpenMetricsText0.0.1, OpenMetricsText1.0.0, PrometheusProto, PrometheusText0.0.4, PrometheusText1.0.0"
)]
pub struct UnknownProtocol(String);

impl FromStr for ScrapeProtocol {
    type Err = UnknownProtocol;

    fn from_str(name: &str) -> Result<Self, UnknownProtocol> {
        PROTOCOLS
            .iter()
            .find(|(_, candidate, _)| *candidate == name)
            .map(|table_entry| table_entry.0)
            .ok_or_else(|| UnknownProtocol(name.to_owned()))
    }
}

/// The escaping of names that are invalid in the legacy scheme, as set by `metric_name_escaping_scheme`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[allow(missing_docs)] // the names are self-explanatory
pub enum Escaping {
    AllowUtf8,
    #[default]
    Underscores,
    Dots,
    Values,
}

impl Escaping {
    /// All schemes.
    pub const ALL: [Self; 4] = [Self::AllowUtf8, Self::Underscores, Self::Dots, Self::Values];

    /// The scheme's name in the `Accept` header and in the configuration.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::AllowUtf8 => "allow-utf-8",
            Self::Underscores => "underscores",
            Self::Dots => "dots",
            Self::Values => "values",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn protocol_names_round_trip() {
        for (protocol, name, _) in PROTOCOLS {
            assert_eq!(name.parse(), Ok(protocol));
            assert_eq!(protocol.to_string(), name);
        }
        assert!(
            "text"
                .parse::<ScrapeProtocol>()
                .unwrap_err()
                .to_string()
                .starts_with("unknown scrape protocol \"text\"")
        );
    }
}
