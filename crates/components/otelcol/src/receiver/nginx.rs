//! `otelcol.receiver.nginx`: collects connection and request counts from the `stub_status` page of NGINX.

use std::time::Duration;

use component::{ClassifiedError, Clustering, ErrorKind, Footprint, Stability};
use http::Request;
use net::{Client, ClientOptions, HttpClientConfig, HttpUrl};
use otlp::encode::{self, EncodedAttributes, TimeRange};
use otlp::{MetricKind, Temporality, Value};
use syntax::Block;

use super::polling::{Collection, Poll, Schedule, check_interval};
use crate::Output;
use crate::output::DebugMetrics;

/// The scope of the metrics, as in Alloy.
const SCOPE: &str = "github.com/open-telemetry/opentelemetry-collector-contrib/receiver/nginxreceiver";
const TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum size of the status page, which has about 100 bytes.
const MAX_PAGE_BYTES: usize = 64 << 10;

/// Collects connection and request counts from the `stub_status` page of an NGINX server.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// URL of the status page, such as `http://localhost:80/status`.
    #[syntax(required)]
    pub endpoint: HttpUrl,
    /// Interval between collections.
    #[syntax(default = Duration::from_secs(10))]
    pub collection_interval: Duration,
    /// Delay before the first collection.
    #[syntax(default = Duration::from_secs(1))]
    pub initial_delay: Duration,
    /// Overrides whether only one node of a cluster polls the server. Not available in Alloy.
    #[syntax(block)]
    pub clustering: Option<Clustering>,
    /// The components that receive the metrics.
    #[syntax(block, required)]
    pub output: Output,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        check_interval(self.collection_interval)
    }
}

/// The `otelcol.receiver.nginx` component.
pub(crate) struct Nginx {
    url: HttpUrl,
    client: Client,
}

impl Poll for Nginx {
    const NAME: &'static str = "otelcol.receiver.nginx";
    const STABILITY: Stability = Stability::PublicPreview;
    type Arguments = Arguments;

    fn new(arguments: &Arguments) -> Result<Self, String> {
        let client = Client::new(&HttpClientConfig::default(), ClientOptions::default());
        Ok(Self { url: arguments.endpoint.clone(), client: client.map_err(|error| error.to_string())? })
    }

    fn schedule(arguments: &Arguments) -> Schedule {
        Schedule {
            interval: arguments.collection_interval,
            initial_delay: arguments.initial_delay,
            clustering: arguments.clustering.clone(),
        }
    }

    fn declare_footprint(arguments: &Arguments, footprint: &mut Footprint) {
        footprint.add_address(&arguments.endpoint.identity());
    }

    fn output(arguments: &Arguments) -> &Output {
        &arguments.output
    }

    async fn collect(&self, time_range: TimeRange) -> Result<Collection, ClassifiedError> {
        let result = tokio::time::timeout(TIMEOUT, self.read_status()).await;
        let counts = result
            .unwrap_or_else(|_| Err(ErrorKind::Timeout.error(format!("no response within {TIMEOUT:?}"))));
        let counts = counts.map_err(|error| {
            let message = format!(
                "failed to read the NGINX status from {}: {error}; check that endpoint is a location with \
                 the stub_status directive",
                self.url
            );
            error.kind.error(message)
        })?;
        Ok(to_metrics(counts, time_range))
    }
}

impl Nginx {
    async fn read_status(&self) -> Result<[u64; 7], ClassifiedError> {
        let uri = self.url.to_uri().map_err(|error| error.to_string())?;
        let request = Request::get(uri).body(Default::default()).map_err(|error| error.to_string())?;
        let response = self.client.send(request).await.map_err(net::classified)?;
        if !response.status().is_success() {
            let status = response.status();
            return Err(ErrorKind::of_status(status.as_u16()).error(format!("status {status}")));
        }
        let body = net::read_body(response, MAX_PAGE_BYTES).await.map_err(net::classified)?;
        parse(&String::from_utf8_lossy(&body)).ok_or_else(|| "the response is not a status page".into())
    }
}

/// Returns the numbers of a status page in order
/// (<https://nginx.org/en/docs/http/ngx_http_stub_status_module.html>).
fn parse(page: &str) -> Option<[u64; 7]> {
    const FORMAT: &str =
        "Active connections: # server accepts handled requests # # # Reading: # Writing: # Waiting: #";
    let (mut words, mut counts) = (page.split_ascii_whitespace(), Vec::<u64>::new());
    for expected in FORMAT.split(' ') {
        let word = words.next()?;
        if expected == "#" {
            counts.push(word.parse().ok()?);
        } else if word != expected {
            return None;
        }
    }
    counts.try_into().ok()
}

fn to_metrics(counts: [u64; 7], time_range: TimeRange) -> Collection {
    let [active, accepted, handled, requests, reading, writing, waiting] = counts;
    let totals = [
        ("nginx.connections_accepted", ["Total number of accepted connections.", "connections"], accepted),
        ("nginx.connections_handled", ["Total number of handled connections.", "connections"], handled),
        ("nginx.requests", ["Total number of requests.", "requests"], requests),
    ];
    let states = [("active", active), ("reading", reading), ("writing", writing), ("waiting", waiting)];
    let mut request = Vec::new();
    encode::resource(&[], SCOPE, &mut request, |out| {
        for (name, texts, total) in totals {
            encode::metric(name, texts, (MetricKind::Sum, Temporality::CUMULATIVE), out, |out| {
                encode::count(&EncodedAttributes::default(), time_range, total, &[], out);
            });
        }
        let texts = ["Current number of connections by state.", "connections"];
        encode::non_monotonic_sum("nginx.connections_current", texts, Temporality::CUMULATIVE, out, |out| {
            for (state, count) in states {
                let mut pairs = EncodedAttributes::default();
                pairs.push("state", &Value::from(state));
                encode::count(&pairs, time_range, count, &[], out);
            }
        });
    });
    Collection { request, points: counts.len(), partial_error: None }
}

/// Parses a status page, for fuzzing.
#[doc(hidden)]
pub fn fuzz(page: &str) {
    let _ = parse(page);
}

#[cfg(test)]
mod tests {
    use otlp::{Kind, Level, Telemetry};

    use super::*;

    const PAGE: &str = "Active connections: 291 \nserver accepts handled requests\n 1663 1662 3107 \n\
                        Reading: 6 Writing: 179 Waiting: 106 \n";

    #[test]
    fn converts_a_status_page() {
        let collection = to_metrics(parse(PAGE).unwrap(), TimeRange { start: 1, end: 2 });
        let metrics = Telemetry::validate(Kind::Metrics, collection.request.into()).unwrap();
        assert_eq!(metrics.items(), collection.points);
        let mut points = Vec::new();
        let _ = metrics.rewrite(Level::Item, &mut |entry| {
            let otlp::DataPoint::Number(point) = &entry.point else { panic!("expected a number") };
            let state = point.attributes().get("state").unwrap_or_default();
            let name = entry.metric.name();
            let is_monotonic = entry.data.is_monotonic();
            points.push(format!("{name}[{}] {is_monotonic} {}", state.to_text(), point.as_int().unwrap()));
            true
        });
        let expected = [
            "nginx.connections_accepted[] true 1663",
            "nginx.connections_handled[] true 1662",
            "nginx.requests[] true 3107",
            "nginx.connections_current[active] false 291",
            "nginx.connections_current[reading] false 6",
            "nginx.connections_current[writing] false 179",
            "nginx.connections_current[waiting] false 106",
        ];
        assert_eq!(points, expected);
    }

    #[test]
    fn rejects_other_pages() {
        for page in ["", "<html>1 2 3 4 5 6 7</html>", &PAGE[..60], &PAGE.replace("291", "-1")] {
            assert_eq!(parse(page), None, "{page}");
        }
    }
}
