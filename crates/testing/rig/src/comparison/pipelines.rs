//! A pipeline for each component that needs the data of other nodes. None has a `clustering` block.

use super::input::{EXPORTS, Feed, HOSTS, INCREASE, Input, PATHS, PODS, TARGETS, TRACES, service};
use super::query::Function::{Count, Increase, Last, Scrapes, Series, Sum, Traces};
use super::query::Function::{CountOfAdmitted, Windows};
use super::query::INTERVAL_SECS;
use super::query::Query;
use super::store::Store;

/// The inputs of the writers, which a pipeline gets if it refers to them.
const SAMPLES: &str = "prometheus.remote_write.$NAME.receiver";
const POINTS: &str = "otelcol.exporter.prometheus.$NAME.input";
const OTLP: &str = "otelcol.exporter.otlphttp.$NAME.input";

const BATCH: &str = "otelcol.processor.batch.$NAME.input";
const PUSHED_INCREASE: u64 = PODS * PATHS * INCREASE;

const UP: Query = Query(Scrapes, "up", TARGETS * 120 / INTERVAL_SECS);
const SCRAPED: Query = Query(Increase, "scraped_total", TARGETS * PATHS * INCREASE);
const PUSHED: Query = Query(Count, "pushed_total", PODS * PATHS * EXPORTS);
const COUNTED: Query = Query(Count, "counted_total", PODS * PATHS * EXPORTS);
const DELTAS: Query = Query(Increase, "deltas_total", PUSHED_INCREASE);
const TARGET_INFO: Query = Query(Last, "target_info", PODS);
/// The service graph has a resource of its own.
const GATEWAY_INFO: Query = Query(Last, "target_info", PODS + 1);
const ERROR_TRACES: Query = Query(Traces, "", TRACES / 2);
const CALLS: Query = Query(Increase, "traces_span_metrics_calls_total", 3 * TRACES);
const DURATIONS: Query = Query(Increase, "traces_span_metrics_duration_milliseconds_count", 3 * TRACES);
/// Each trace also has an edge from the user to the first service.
const EDGES: Query = Query(Increase, "traces_service_graph_request_total", 2 * TRACES);

/// A component without its label. It forwards to `$SAMPLES`, `$POINTS` or `$OTLP`.
#[derive(Clone, Copy)]
struct Component {
    name: &'static str,
    arguments: &'static str,
}

const AGGREGATE: Component = Component {
    name: "prometheus.aggregate",
    arguments: r#"forward_to = [$SAMPLES]
	rule {
		match             = `{__name__=~".+_total"}`
		without           = ["instance"]
		interval          = "15s"
		outputs           = ["total"]
		keep_metric_names = true
	}"#,
};
/// By default, counter outputs do not apply to pushed series.
const SAMPLE_COUNT: Component = Component {
    name: "prometheus.aggregate",
    arguments: r#"forward_to = [$SAMPLES]
	rule {
		match    = "pushed_total"
		without  = ["instance"]
		interval = "15s"
		outputs  = ["count_samples"]
	}"#,
};
const LIMIT: Component = Component {
    name: "prometheus.limit",
    arguments: "label = \"job\"\nmax_series = 10\nforward_to = [$SAMPLES]",
};
const TAIL_SAMPLING: Component = Component {
    name: "otelcol.processor.tail_sampling",
    arguments: r#"output { traces = [$OTLP] }
	policy {
		name = "errors"
		type = "status_code"
		status_code { status_codes = ["ERROR"] }
	}"#,
};
const SPAN_METRICS: Component = Component {
    name: "otelcol.connector.spanmetrics",
    arguments: "histogram {\nexplicit { }\n}\noutput { metrics = [$POINTS] }",
};
const SERVICE_GRAPH: Component = to_prometheus("otelcol.connector.servicegraph");
const HOST_INFO: Component = to_prometheus("otelcol.connector.host_info");
const DELTA_TO_CUMULATIVE: Component = to_prometheus("otelcol.processor.deltatocumulative");
const INTERVAL: Component = to_prometheus("otelcol.processor.interval");
const CUMULATIVE_TO_DELTA: Component =
    Component { name: "otelcol.processor.cumulativetodelta", arguments: "output { metrics = [$OTLP] }" };
const START_TIME: Component = Component {
    name: "otelcol.processor.metric_start_time",
    arguments: "strategy = \"subtract_initial_point\"\noutput { metrics = [$POINTS] }",
};

const fn to_prometheus(name: &'static str) -> Component {
    Component { name, arguments: "output { metrics = [$POINTS] }" }
}

/// Where a source forwards to.
#[derive(Clone, Copy)]
enum Next {
    Through(Component),
    Writer(&'static str),
}

use Next::{Through, Writer};

/// A configuration with its queries.
pub struct Pipeline {
    /// The label of its components.
    pub name: &'static str,
    routes: &'static [(Feed, Next)],
    queries: &'static [Query],
    /// Whether OTLP first passes `otelcol.processor.batch`.
    is_batched: bool,
    /// Whether an identical sample may arrive twice: from two owners while its key moves, or from a sender that
    /// retries while its owner is paused.
    may_repeat: bool,
}

/// An ordinary configuration with several of the components, which share their receivers and writers.
pub const GATEWAY: Pipeline = Pipeline {
    name: "gateway",
    routes: &[
        (Feed::Targets, Through(AGGREGATE)),
        (Feed::Samples, Writer(SAMPLES)),
        (Feed::Deltas, Through(DELTA_TO_CUMULATIVE)),
        (Feed::Spans, Through(TAIL_SAMPLING)),
        (Feed::Spans, Through(SPAN_METRICS)),
        (Feed::Spans, Through(SERVICE_GRAPH)),
    ],
    queries: &[UP, SCRAPED, PUSHED, DELTAS, GATEWAY_INFO, ERROR_TRACES, CALLS, DURATIONS, EDGES],
    is_batched: false,
    may_repeat: false,
};

const fn pipeline(
    name: &'static str,
    routes: &'static [(Feed, Next)],
    queries: &'static [Query],
) -> Pipeline {
    Pipeline { name, routes, queries, is_batched: false, may_repeat: false }
}

/// All pipelines.
pub const PIPELINES: &[Pipeline] = &[
    pipeline("scrape", &[(Feed::Targets, Writer(SAMPLES))], &[UP, SCRAPED]),
    pipeline(
        "aggregate",
        &[(Feed::Targets, Through(AGGREGATE))],
        &[SCRAPED, Query(Series, "scraped_total", 2 * PATHS)],
    ),
    pipeline("limit", &[(Feed::Targets, Through(LIMIT))], &[Query(Series, "scraped_total", 20)]),
    pipeline("pushed_samples", &[(Feed::Samples, Writer(SAMPLES))], &[PUSHED]),
    pipeline(
        "pushed_aggregate",
        &[(Feed::Samples, Through(SAMPLE_COUNT))],
        &[Query(Windows, "pushed_total:15s_without_instance_count_samples", PODS * PATHS * EXPORTS)],
    ),
    pipeline(
        "pushed_limit",
        &[(Feed::Samples, Through(LIMIT))],
        &[Query(CountOfAdmitted, "pushed_total", PODS * PATHS * 120 / 5)],
    ),
    pipeline("otlp_metrics", &[(Feed::Counters, Writer(OTLP))], &[COUNTED]),
    pipeline("otlp_to_prometheus", &[(Feed::Counters, Writer(POINTS))], &[COUNTED, TARGET_INFO]),
    pipeline("deltatocumulative", &[(Feed::Deltas, Through(DELTA_TO_CUMULATIVE))], &[DELTAS]),
    pipeline(
        "cumulativetodelta",
        &[(Feed::Counters, Through(CUMULATIVE_TO_DELTA))],
        &[Query(Sum, "counted_total", PUSHED_INCREASE)],
    ),
    pipeline(
        "interval",
        &[(Feed::Counters, Through(INTERVAL))],
        &[Query(Last, "counted_total", PUSHED_INCREASE)],
    ),
    Pipeline {
        may_repeat: true,
        ..pipeline(
            "metric_start_time",
            &[(Feed::Counters, Through(START_TIME))],
            &[
                Query(Increase, "counted_total", PUSHED_INCREASE),
                Query(Last, "counted_total", PUSHED_INCREASE),
            ],
        )
    },
    pipeline("tail_sampling", &[(Feed::Spans, Through(TAIL_SAMPLING))], &[ERROR_TRACES]),
    pipeline("spanmetrics", &[(Feed::Spans, Through(SPAN_METRICS))], &[CALLS, DURATIONS, TARGET_INFO]),
    pipeline("servicegraph", &[(Feed::Spans, Through(SERVICE_GRAPH))], &[EDGES]),
    Pipeline {
        may_repeat: true,
        ..pipeline(
            "host_info",
            &[(Feed::Spans, Through(HOST_INFO))],
            &[Query(Last, "traces_host_info", HOSTS)],
        )
    },
    GATEWAY,
    Pipeline { name: "batched_gateway", is_batched: true, ..GATEWAY },
];

/// The addresses of a pipeline on one node.
#[derive(Default)]
pub struct Endpoints {
    /// The address of all targets.
    pub targets: String,
    /// The server block of `prometheus.receive_http`.
    pub remote_write_server: String,
    /// The server blocks of `otelcol.receiver.otlp`.
    pub otlp_servers: String,
    /// The URL to which samples are written.
    pub remote_write_url: String,
    /// The base URL to which OTLP is exported.
    pub otlp_url: String,
}

impl Pipeline {
    /// Returns the kinds of input that it needs.
    #[must_use]
    pub fn feeds(&self) -> Vec<Feed> {
        let mut feeds = Vec::from_iter(self.routes.iter().map(|(feed, _)| *feed));
        feeds.dedup();
        feeds
    }

    /// Returns the configuration.
    #[must_use]
    pub fn configuration(&self, endpoints: &Endpoints) -> String {
        let Endpoints { remote_write_url, otlp_url, .. } = endpoints;
        let mut text = self.sources(endpoints);

        for (_, next) in self.routes {
            if let Through(Component { name, arguments }) = next {
                text += &block(name, arguments);
            }
        }
        text = text.replace("$SAMPLES", SAMPLES).replace("$POINTS", POINTS).replace("$OTLP", OTLP);

        if text.contains(OTLP) {
            text += &block("otelcol.exporter.otlphttp", &format!("client {{ endpoint = {otlp_url:?} }}"));
        }
        if text.contains(POINTS) {
            text += &block("otelcol.exporter.prometheus", &format!("forward_to = [{SAMPLES}]"));
        }
        if text.contains(SAMPLES) {
            let tenant = "tenant {\nlabel = \"job\"\ndefault = \"shared\"\n}";
            let endpoint = format!("endpoint {{\nurl = {remote_write_url:?}\n{tenant}\n}}");
            text += &block("prometheus.remote_write", &endpoint);
        }
        text.replace("$NAME", self.name)
    }

    fn sources(&self, endpoints: &Endpoints) -> String {
        let Endpoints { targets, remote_write_server, otlp_servers, .. } = endpoints;
        let [scraped, pushed] = [Feed::Targets, Feed::Samples].map(|feed| self.receivers(&[feed]));
        let (metrics, traces) =
            (self.receivers(&[Feed::Counters, Feed::Deltas]), self.receivers(&[Feed::Spans]));
        let mut text = String::new();

        if !scraped.is_empty() {
            let target = |number| {
                let labels = format!(r#"instance = "target-{number}", job = "{}""#, service(number));
                format!(r#"{{__address__ = "{targets}", __metrics_path__ = "/{number}", {labels}}}"#)
            };
            let targets = Vec::from_iter((0..TARGETS).map(target)).join(", ");
            let arguments = format!(
                "targets = [{targets}]\nscrape_interval = \"{INTERVAL_SECS}s\"\nforward_to = [{scraped}]"
            );
            text += &block("prometheus.scrape", &arguments);
        }
        if !pushed.is_empty() {
            text +=
                &block("prometheus.receive_http", &format!("{remote_write_server}\nforward_to = [{pushed}]"));
        }
        if !(metrics.is_empty() && traces.is_empty()) {
            let to = |metrics: &str, traces: &str| {
                format!("output {{\nmetrics = [{metrics}]\ntraces = [{traces}]\n}}")
            };
            let mut output = to(&metrics, &traces);
            if self.is_batched {
                text += &block("otelcol.processor.batch", &output);
                output = to(BATCH, BATCH);
            }
            text += &block("otelcol.receiver.otlp", &format!("{otlp_servers}\n{output}"));
        }
        text
    }

    /// Returns the list of the exports that get some feeds.
    fn receivers(&self, feeds: &[Feed]) -> String {
        let routes = self.routes.iter().filter(|(feed, _)| feeds.contains(feed));
        let exports = routes.map(|(feed, next)| match (feed, next) {
            (_, Writer(export)) => (*export).to_owned(),
            (Feed::Targets | Feed::Samples, Through(component)) => {
                format!("{}.$NAME.receiver", component.name)
            }
            (_, Through(component)) => format!("{}.$NAME.input", component.name),
        });
        Vec::from_iter(exports).join(", ")
    }

    /// Describes each rejected or repeated sample, and each query with another result in the cluster.
    /// `pauses_secs` has the length of each pause of a node.
    #[must_use]
    pub fn compare(
        &self,
        single: &Store,
        cluster: &Store,
        input: &Input,
        pauses_secs: &[u64],
    ) -> Vec<String> {
        let results =
            self.queries.iter().filter_map(|query| query.compare([single, cluster], input, pauses_secs));

        let violations =
            [("one node", single), ("the cluster", cluster)].into_iter().filter_map(|(name, store)| {
                let repetitions = store.repetitions.iter().filter(|_| !self.may_repeat);
                let all = Vec::from_iter(store.violations.iter().chain(repetitions));
                Some(format!("{name} has {} violations, such as {}", all.len(), all.first()?))
            });
        violations.chain(results).collect()
    }
}

fn block(name: &str, arguments: &str) -> String {
    format!("{name} \"$NAME\" {{\n{arguments}\n}}\n")
}
