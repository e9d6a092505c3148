//! Content negotiation between OpenMetrics and the text format. The `Accept` header (RFC 9110 §12.5.1) is
//! interpreted as in client_golang.

use http::HeaderMap;
use http::header::ACCEPT;

/// Whether the scraper prefers OpenMetrics. A wildcard selects the text format.
pub(super) fn prefers_open_metrics(headers: &HeaderMap) -> bool {
    let value = headers.get(ACCEPT).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let mut ranges: Vec<MediaRange<'_>> =
        value.split(',').map(MediaRange::parse).filter(|range| range.weight > 0.0).collect();
    ranges.sort_by(|a, b| b.weight.total_cmp(&a.weight)); // stable sort: the first clause wins a tie
    ranges.iter().find_map(MediaRange::open_metrics).unwrap_or(false)
}

/// One media range of the `Accept` header.
struct MediaRange<'a> {
    media: &'a str,
    version: Option<&'a str>,
    weight: f32,
}

impl<'a> MediaRange<'a> {
    fn parse(text: &'a str) -> Self {
        let mut parts = text.split(';').map(str::trim);
        let mut range = Self { media: parts.next().unwrap_or_default(), version: None, weight: 1.0 };
        for (name, value) in parts.filter_map(|part| part.split_once('=')) {
            match name.trim() {
                "q" => range.weight = value.trim().parse().unwrap_or(0.0),
                "version" => range.version = Some(value.trim()),
                _ => {}
            }
        }
        range
    }

    /// Returns `true` for OpenMetrics, `false` for the text format and `None` for any other format.
    fn open_metrics(&self) -> Option<bool> {
        match (self.media, self.version) {
            ("application/openmetrics-text", None | Some("0.0.1" | "1.0.0")) => Some(true),
            ("text/plain", None | Some("0.0.4")) | ("text/*" | "*/*", _) => Some(false),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn prefers(accept: &str) -> bool {
        let mut headers = HeaderMap::new();
        headers.insert(ACCEPT, accept.parse().unwrap());
        prefers_open_metrics(&headers)
    }

    #[test]
    fn highest_weighted_supported_format_wins() {
        let prometheus = "application/openmetrics-text;version=1.0.0;escaping=allow-utf-8;q=0.6,text/plain;version=0.0.4;q=0.3,*/*;q=0.2";
        assert!(prefers(prometheus));
        assert!(prefers("application/vnd.google.protobuf;q=0.9,application/openmetrics-text;q=0.5"));
        assert!(!prefers("text/plain;version=0.0.4;q=0.7,application/openmetrics-text;q=0.5"));
        assert!(!prefers("application/openmetrics-text;version=9.9.9,text/plain;q=0.1"));
        assert!(!prefers("application/openmetrics-text;q=0"));
        assert!(
            !prefers("*/*")
                && !prefers("")
                && !prefers("text/html")
                && !prefers_open_metrics(&HeaderMap::new())
        );
    }
}
