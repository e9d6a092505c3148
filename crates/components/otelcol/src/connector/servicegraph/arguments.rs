//! The arguments of `otelcol.connector.servicegraph`.

use std::time::Duration;

use otlp::{Resource, Span, Value};
use syntax::Block;

use crate::Output;
use crate::clustering::Clustering;
use crate::connector::BUCKETS;
use crate::output::DebugMetrics;

/// Pairs client and server spans to generate the `traces_service_graph_request_*` metrics: request counts,
/// failures and latency for each pair of services. Both spans must reach the same collector or cluster.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Bucket bounds of the latency histograms, in ascending order.
    #[syntax(default = BUCKETS.map(Duration::from_millis).to_vec())]
    pub latency_histogram_buckets: Vec<Duration>,
    /// If greater than 0, latencies are recorded in exponential histograms with at most this many buckets,
    /// and `latency_histogram_buckets` is ignored.
    pub exponential_histogram_max_size: usize,
    /// Span or resource attributes to add to the series, prefixed with `client_` or `server_`.
    pub dimensions: Vec<String>,
    /// Has no effect: no periodic cache cleanup runs.
    #[syntax(default = Duration::from_secs(60), ignored)]
    pub cache_loop: Duration,
    /// Has no effect: unpaired spans are checked for expiry every second.
    #[syntax(default = Duration::from_secs(2), ignored)]
    pub store_expiration_loop: Duration,
    /// Interval at which metrics are emitted.
    #[syntax(default = Duration::from_secs(60))]
    pub metrics_flush_interval: Duration,
    /// Attributes that hold a database name, in order of precedence. A client span with one of them is
    /// recorded as a request to that database.
    #[syntax(default = vec!["db.name".to_owned()])]
    pub database_name_attributes: Vec<String>,
    /// Former name of `database_name_attributes`, for a single attribute. If set, it replaces that list.
    pub database_name_attribute: String,
    /// Span attributes that name an uninstrumented peer (a virtual node), in order of precedence. If the list
    /// is empty, unpaired spans produce no metrics.
    #[syntax(default = ["peer.service", "db.name", "db.system"].map(str::to_owned).to_vec())]
    pub virtual_node_peer_attributes: Vec<String>,
    /// Add the attribute `virtual_node`. It is `client` or `server` in series that have a virtual node, and
    /// empty in the others.
    pub virtual_node_extra_label: bool,
    /// Limits of the store that holds spans until their counterpart arrives.
    #[syntax(block)]
    pub store: Store,
    /// By default, the nodes of a cluster pair the spans of each trace on one node, and count each edge on one
    /// node. With `enabled = true`, nodes whose labels differ pair spans too, and each writes its own totals.
    #[syntax(block)]
    pub clustering: Option<Clustering>,
    /// The components that receive the generated metrics.
    #[syntax(block, required)]
    pub output: Output,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

/// Limits of the store that holds spans until their counterpart arrives.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Store {
    /// Maximum number of unpaired requests. Spans of new requests are dropped while the store is full. Must
    /// be greater than 0. If unset, only the memory limit applies.
    pub max_items: Option<usize>,
    /// How long a span waits for its counterpart before it expires. Must be greater than 0. The default
    /// covers the 5 s for which SDKs batch spans, and a retry.
    #[syntax(default = Duration::from_secs(15))]
    pub ttl: Duration,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        if self.store.max_items == Some(0) || self.store.ttl.is_zero() {
            return Err("store: max_items and ttl must be greater than 0".to_owned());
        }
        if !self.latency_histogram_buckets.is_sorted() {
            return Err("`latency_histogram_buckets` must be in ascending order".to_owned());
        }
        Ok(())
    }

    /// Returns whether histograms that were recorded with the `other` arguments can be continued.
    pub(super) fn has_same_buckets(&self, other: &Self) -> bool {
        self.latency_histogram_buckets == other.latency_histogram_buckets
            && self.exponential_histogram_max_size == other.exponential_histogram_max_size
    }

    /// Returns the value of the first attribute in `names` that is present.
    pub(super) fn first_attribute(
        names: &[String],
        span: &Span<'_>,
        resource: &Resource<'_>,
    ) -> Option<String> {
        let value = names.iter().find_map(|name| find_attribute(name, span, resource))?;
        Some(value.to_text().into_owned())
    }

    /// Returns the name of the peer that a client span calls. The resource describes only the caller.
    pub(super) fn peer(&self, span: &Span<'_>) -> Option<String> {
        let value = self.virtual_node_peer_attributes.iter().find_map(|name| span.attributes().get(name))?;
        Some(value.to_text().into_owned())
    }
}

/// Returns an attribute of the resource or, if it has none of this name, of the span.
pub(super) fn find_attribute<'a>(name: &str, span: &Span<'a>, resource: &Resource<'a>) -> Option<Value<'a>> {
    resource.attributes().get(name).or_else(|| span.attributes().get(name))
}
