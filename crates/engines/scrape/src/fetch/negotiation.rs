//! Content negotiation for exposition formats: the `Accept` header and the response's `Content-Type`.

use super::media_type;
use crate::settings::{Escaping, Format, ScrapeProtocol};

/// Builds the `Accept` header as Prometheus does: the formats with decreasing weights, followed by `*/*`.
pub(crate) fn accept(protocols: &[ScrapeProtocol], escaping: Escaping) -> String {
    let mut weight = ScrapeProtocol::COUNT + 1;
    let mut header = String::new();

    for protocol in protocols {
        header.push_str(protocol.content_type());
        // Older versions of the formats have no escaping.
        if matches!(protocol, ScrapeProtocol::PrometheusText1_0_0 | ScrapeProtocol::OpenMetricsText1_0_0) {
            header.push_str(";escaping=");
            header.push_str(escaping.as_str());
        }
        header.push_str(&format!(";q=0.{weight},"));
        weight -= 1;
    }

    header.push_str(&format!("*/*;q=0.{weight}"));
    header
}

/// The reason why the format of a response cannot be determined.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ContentTypeError {
    /// The content type is missing, and there is no fallback.
    #[error(
        "non-compliant scrape target sending blank Content-Type and no fallback_scrape_protocol specified for target"
    )]
    Blank,
    /// The content type is malformed, and there is no fallback.
    #[error("cannot parse Content-Type {0:?} and no fallback_scrape_protocol for target")]
    Invalid(Box<str>),
    /// The content type is not an exposition format, and there is no fallback.
    #[error("received unsupported Content-Type {0:?} and no fallback_scrape_protocol specified for target")]
    Unsupported(Box<str>),
}

/// Returns the format of a response with this `Content-Type`.
///
/// # Errors
/// Returns [`ContentTypeError`] if no format applies. The error matters only if the response has a body.
pub(crate) fn check_content_type(
    header: Option<&str>,
    fallback: Option<ScrapeProtocol>,
) -> Result<Format, ContentTypeError> {
    let header = header.unwrap_or_default();
    let media_type = media_type::parse(header);

    match (media_type.and_then(ScrapeProtocol::of_media_type).or(fallback), media_type) {
        (Some(protocol), _) => Ok(protocol.format()),
        (None, _) if header.is_empty() => Err(ContentTypeError::Blank),
        (None, None) => Err(ContentTypeError::Invalid(excerpt(header))),
        (None, Some(_)) => Err(ContentTypeError::Unsupported(excerpt(header))),
    }
}

/// Shortens a header for an error message, because the target controls its length.
fn excerpt(header: &str) -> Box<str> {
    header.chars().take(100).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accept_header_matches_prometheus() {
        let text =
            "text/plain;version=1.0.0;escaping=underscores;q=0.4,text/plain;version=0.0.4;q=0.3,*/*;q=0.2";
        let open_metrics = |q: [u8; 2]| {
            let [new, old] = q;
            format!(
                "application/openmetrics-text;version=1.0.0;escaping=underscores;q=0.{new},application/openmetrics-text;version=0.0.1;q=0.{old}"
            )
        };
        assert_eq!(
            accept(&ScrapeProtocol::DEFAULT, Escaping::Underscores),
            format!("{},{text}", open_metrics([6, 5]))
        );
        let all = [&[ScrapeProtocol::PrometheusProto][..], &ScrapeProtocol::DEFAULT].concat();
        let proto = "application/vnd.google.protobuf;proto=io.prometheus.client.MetricFamily;encoding=delimited;q=0.6";
        let text =
            "text/plain;version=1.0.0;escaping=underscores;q=0.3,text/plain;version=0.0.4;q=0.2,*/*;q=0.1";
        assert_eq!(accept(&all, Escaping::Underscores), format!("{proto},{},{text}", open_metrics([5, 4])));
        assert_eq!(
            accept(&[ScrapeProtocol::PrometheusText0_0_4], Escaping::AllowUtf8),
            "text/plain;version=0.0.4;q=0.6,*/*;q=0.5"
        );
        for escaping in Escaping::ALL {
            let header = accept(&[ScrapeProtocol::PrometheusText1_0_0], escaping);
            assert_eq!(
                header,
                format!("text/plain;version=1.0.0;escaping={};q=0.6,*/*;q=0.5", escaping.as_str())
            );
        }
    }

    #[test]
    fn content_type_selects_format_with_fallback() {
        use ContentTypeError::{Blank, Invalid, Unsupported};
        let text = Ok(Format::PrometheusText);
        let fallback = Some(ScrapeProtocol::PrometheusText0_0_4);
        let cases = [
            (Some("text/plain"), text.clone(), text.clone()),
            (Some("text/plain; version=0.0.4; charset=utf-8"), text.clone(), text.clone()),
            (Some("Text/Plain;version=1.0.0"), text.clone(), text.clone()),
            (None, text.clone(), Err(Blank)),
            (Some(""), text.clone(), Err(Blank)),
            (Some("text/html; x=y"), text.clone(), Err(Unsupported("text/html; x=y".into()))),
            (Some("text/plain; charset"), text.clone(), Err(Invalid("text/plain; charset".into()))),
            (Some(";"), text.clone(), Err(Invalid(";".into()))),
            (
                Some("application/openmetrics-text; version=1.0.0"),
                Ok(Format::OpenMetrics),
                Ok(Format::OpenMetrics),
            ),
            (Some("application/OpenMetrics-text"), Ok(Format::OpenMetrics), Ok(Format::OpenMetrics)),
            (
                Some("application/vnd.google.protobuf; encoding=delimited"),
                Ok(Format::Protobuf),
                Ok(Format::Protobuf),
            ),
        ];
        assert_eq!(check_content_type(None, Some(ScrapeProtocol::PrometheusProto)), Ok(Format::Protobuf));
        for (header, with, without) in cases {
            assert_eq!(check_content_type(header, fallback), with, "{header:?}");
            assert_eq!(check_content_type(header, None), without, "{header:?}");
        }
    }
}
