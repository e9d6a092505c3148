//! `prometheus.exporter.static`: exposes metrics that are defined in the configuration.
//!
//! The text is parsed once (`parse`) and encoded in the requested format on each scrape, as Alloy does with
//! Prometheus' `expfmt`.

mod parse;

use component::exporter::{Exporter, Families, Family, Scrape};
use component::{BuildError, ClassifiedError, Setup, Stability};
use syntax::Block;

#[doc(hidden)]
pub use parse::fuzz;

/// Parses metrics in the text exposition format.
pub(crate) fn parse(text: &str) -> Result<Vec<Family>, String> {
    parse::parse(text).map_err(|error| error.to_string())
}

/// Exposes a fixed set of metrics, defined in the configuration, as a scrape target.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// The metrics, in the Prometheus text exposition format.
    pub text: String,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        self.families().map(drop)
    }

    fn families(&self) -> Result<Families, String> {
        parse(&self.text).map(Families::from).map_err(|error| format!("failed to parse prom text: {error}"))
    }
}

/// The `prometheus.exporter.static` component, which holds the parsed metrics.
pub struct ExporterStatic(Families);

impl Exporter for ExporterStatic {
    const NAME: &'static str = "prometheus.exporter.static";
    const STABILITY: Stability = Stability::Experimental;
    type Arguments = Arguments;

    fn new(arguments: &Arguments, _: &Setup) -> Result<Self, BuildError> {
        arguments.families().map(Self).map_err(BuildError::new)
    }

    async fn collect(&self, _: &Scrape, families: &mut Families) -> Result<(), ClassifiedError> {
        families.clone_from(&self.0);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use component::exporter::{ExporterComponent, SelfMetrics, open_metrics, text};
    use component::{Component as _, Services};
    use http::StatusCode;
    use syntax::Scope;

    use super::*;

    fn decode(source: &str) -> Result<Arguments, String> {
        syntax::decode_str(source, &Scope::new()).map_err(|error| error.to_string())
    }

    #[test]
    fn invalid_text_is_rejected_with_its_line_number() {
        let error = decode("text = `\nup 1\nup{ 2\n`").unwrap_err();
        assert!(error.contains("failed to parse prom text") && error.contains("line 3"), "{error}");
        assert!(decode("").is_ok() && decode("text = \"\"").is_ok());
    }

    #[tokio::test]
    async fn metrics_are_served_in_the_requested_format() {
        let self_metrics =
            SelfMetrics { exposition: Arc::new(Bytes::new), memory_addr: "alloy.internal:12345".into() };
        let setup = Setup::detached(
            "prometheus.exporter.static.x",
            std::path::Path::new("/nowhere"),
            Services::default().with(self_metrics),
        );
        let arguments = decode("text = \"up 1\"").unwrap();
        let (_component, exports) = ExporterComponent::<ExporterStatic>::build(arguments, &setup).unwrap();
        assert_eq!(exports.targets[0].0.get("instance"), Some("prometheus.exporter.static.x"));
        let handler = setup.http_handler().unwrap();
        let get = |path: &str, accept: &str| {
            http::Request::get(path).header("accept", accept).body(Bytes::new()).unwrap()
        };
        let plain = handler.call(get("/metrics", "text/plain")).await;
        assert_eq!(plain.headers()["content-type"], "text/plain; version=0.0.4; charset=utf-8");
        assert_eq!(&plain.body()[..], b"# TYPE up untyped\nup 1\n");
        let open = handler.call(get("/metrics", "application/openmetrics-text")).await;
        assert!(open.headers()["content-type"].to_str().unwrap().starts_with("application/openmetrics-text"));
        assert!(open.body().ends_with(b"# EOF\n"));
        assert_eq!(handler.call(get("/other", "")).await.status(), StatusCode::NOT_FOUND);
    }

    const TEXT: &str = "# HELP http_requests_total The \"total\" number.\n# TYPE http_requests_total counter\n\
        http_requests_total{method=\"post\",code=\"200\"} 1027 1395066363123\n\
        # TYPE plain counter\nplain 1.458255915e9\n\
        free{path=\"C:\\\\DIR\"} NaN\n\
        # TYPE h histogram\nh_bucket{le=\"1\"} 3\nh_bucket{le=\"1000000\"} 4\nh_sum 5.5\nh_count 7\n\
        # TYPE s summary\ns{quantile=\"0.5\"} -Inf\ns_sum 2\ns_count 3\n";

    #[test]
    fn text_output_matches_expfmt() {
        let expected = "# HELP http_requests_total The \"total\" number.\n# TYPE http_requests_total counter\n\
            http_requests_total{method=\"post\",code=\"200\"} 1027 1395066363123\n\
            # TYPE plain counter\nplain 1.458255915e+09\n\
            # TYPE free untyped\nfree{path=\"C:\\\\DIR\"} NaN\n\
            # TYPE h histogram\nh_bucket{le=\"1\"} 3\nh_bucket{le=\"1e+06\"} 4\nh_bucket{le=\"+Inf\"} 7\nh_sum 5.5\nh_count 7\n\
            # TYPE s summary\ns{quantile=\"0.5\"} -Inf\ns_sum 2\ns_count 3\n";
        let page = text(&parse(TEXT).unwrap());
        assert_eq!(page, expected);
        assert_eq!(text(&parse(&page).unwrap()), page, "the output must round-trip");
    }

    #[test]
    fn open_metrics_output_matches_expfmt() {
        let expected = "# HELP http_requests The \\\"total\\\" number.\n# TYPE http_requests counter\n\
            http_requests_total{method=\"post\",code=\"200\"} 1027.0 1395066363.123\n\
            # TYPE plain unknown\nplain 1.458255915e+09\n\
            # TYPE free unknown\nfree{path=\"C:\\\\DIR\"} NaN\n\
            # TYPE h histogram\nh_bucket{le=\"1.0\"} 3.0\nh_bucket{le=\"1e+06\"} 4.0\nh_bucket{le=\"+Inf\"} 7.0\nh_sum 5.5\nh_count 7.0\n\
            # TYPE s summary\ns{quantile=\"0.5\"} -Inf\ns_sum 2.0\ns_count 3.0\n# EOF\n";
        assert_eq!(open_metrics(&parse(TEXT).unwrap()).unwrap(), expected);
    }

    #[test]
    fn open_metrics_rejects_fractional_counts() {
        let families = parse("# TYPE h histogram\nh_bucket{le=\"1\"} 0.5\nh_count 0.5\n").unwrap();
        assert!(open_metrics(&families).is_none());
        assert!(text(&families).contains("h_bucket{le=\"1\"} 0.5\n"));
    }
}
