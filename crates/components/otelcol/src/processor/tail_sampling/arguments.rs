//! The arguments of `otelcol.processor.tail_sampling`.

use std::time::Duration;

use syntax::Block;

use crate::Output;
use crate::clustering::Clustering;
use crate::output::DebugMetrics;
use crate::processor::statements::ErrorMode;

/// Buffers spans in memory and keeps or drops each trace as a whole, according to sampling policies. All
/// spans of a trace must reach the same collector, or any node of the same cluster.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// A sampling policy. Repeat the block for more policies. A trace is kept if any policy matches it and no
    /// `drop` policy does.
    #[syntax(block, required)]
    pub policy: Vec<Policy>,
    /// Time between the arrival of a trace's first span and the sampling decision. Must be greater than 0.
    #[syntax(default = Duration::from_secs(30))]
    pub decision_wait: Duration,
    /// Time between the arrival of the root span and the decision, if that is earlier than `decision_wait`. 0
    /// disables this.
    pub decision_wait_after_root_received: Duration,
    /// Maximum number of buffered traces. Above it, the oldest traces are decided early. Must be greater
    /// than 0.
    #[syntax(default = 50_000_usize)]
    pub num_traces: usize,
    /// Apply backpressure to clients when `num_traces` is reached.
    pub block_on_overflow: bool,
    /// Has no effect: memory for traces is allocated on demand, up to `num_traces`.
    #[syntax(ignored)]
    pub expected_new_traces_per_sec: u64,
    /// Stop evaluating policies after the first one that samples the trace.
    pub sample_on_first_match: bool,
    /// Drop buffered traces on shutdown, instead of deciding them early. In a cluster, this applies only
    /// to the traces that no other node accepts.
    pub drop_pending_traces_on_shutdown: bool,
    /// Traces that exceed this size in bytes are dropped immediately. 0 means no limit.
    pub maximum_trace_size_bytes: usize,
    /// Number of decisions to remember for late spans, as an object with the keys `sampled_cache_size` and
    /// `non_sampled_cache_size`. Each size is raised to at least `num_traces`.
    pub decision_cache: DecisionCache,
    /// Determines whether the nodes of a cluster forward the spans of each trace to one of them.
    #[syntax(block)]
    pub clustering: Option<Clustering>,
    /// The components that receive the sampled traces.
    #[syntax(block, required)]
    pub output: Output,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

/// The sizes of the caches of sampling decisions.
#[derive(syntax::Object, Clone, Debug, Default, PartialEq)]
pub struct DecisionCache {
    /// Number of sampled trace IDs to remember, raised to at least `num_traces`.
    pub sampled_cache_size: usize,
    /// Number of dropped trace IDs to remember, raised to at least `num_traces`.
    pub non_sampled_cache_size: usize,
}

/// A sampling policy. Repeat the block for more policies. A trace is kept if any policy matches it and no
/// `drop` policy does.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Policy {
    /// The name, type and type-specific settings.
    #[syntax(squash)]
    pub shared: BasePolicy,
    /// Settings for the type `and`, which matches a trace if all of its sub-policies match.
    #[syntax(block)]
    pub and: Option<And>,
    /// Settings for the type `not`, which matches a trace if its sub-policy does not.
    #[syntax(block)]
    pub not: Option<Not>,
    /// Settings for the type `drop`, which drops a trace if all of its sub-policies match, regardless of
    /// other policies.
    #[syntax(block)]
    pub drop: Option<Drop>,
    /// Settings for the type `composite`, which divides a rate of spans per second among sub-policies.
    #[syntax(block)]
    pub composite: Option<Composite>,
}

/// A policy's name and type, and the block that its type selects.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct BasePolicy {
    /// Name of the policy, used in metrics and in the settings of a `composite` policy.
    #[syntax(required)]
    pub name: String,
    /// Type of the policy: `always_sample`, `trace_flags`, or the name of the nested block that configures
    /// it, such as `latency`. `trace_flags` matches if any span has the `sampled` trace flag.
    #[syntax(name = "type", required)]
    pub kind: String,
    /// Settings for the type `latency`, which matches by the time from the start of the first span to the end
    /// of the last.
    #[syntax(block)]
    pub latency: Option<Latency>,
    /// Settings for the type `numeric_attribute`, which matches if an integer attribute of any span or
    /// resource is within a range.
    #[syntax(block)]
    pub numeric_attribute: Option<NumericAttribute>,
    /// Settings for the type `probabilistic`, which matches a percentage of traces by a hash of the trace ID.
    #[syntax(block)]
    pub probabilistic: Option<Probabilistic>,
    /// Settings for the type `status_code`, which matches if any span has one of the given status codes.
    #[syntax(block)]
    pub status_code: Option<StatusCode>,
    /// Settings for the type `string_attribute`, which matches by a string attribute of any span or resource.
    #[syntax(block)]
    pub string_attribute: Option<StringAttribute>,
    /// Settings for the type `rate_limiting`, which matches traces up to a rate of spans per second.
    #[syntax(block)]
    pub rate_limiting: Option<RateLimiting>,
    /// Settings for the type `bytes_limiting`, which matches traces up to a rate of bytes per second.
    #[syntax(block)]
    pub bytes_limiting: Option<BytesLimiting>,
    /// Settings for the type `span_count`, which matches by the number of spans in the trace.
    #[syntax(block)]
    pub span_count: Option<SpanCount>,
    /// Settings for the type `boolean_attribute`, which matches by a boolean attribute of any span or
    /// resource.
    #[syntax(block)]
    pub boolean_attribute: Option<BooleanAttribute>,
    /// Settings for the type `ottl_condition`, which matches if any OTTL condition is true for any span or
    /// span event.
    #[syntax(block)]
    pub ottl_condition: Option<OttlCondition>,
    /// Settings for the type `trace_state`, which matches by an entry in the trace state of any span.
    #[syntax(block)]
    pub trace_state: Option<TraceState>,
}

/// Settings for the type `latency`, which matches by the time from the start of the first span to the end of
/// the last.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Latency {
    /// Duration that the trace must exceed, in whole milliseconds.
    #[syntax(required)]
    pub threshold_ms: u64,
    /// Maximum duration of the trace in milliseconds. 0 means no limit.
    pub upper_threshold_ms: u64,
}

/// Settings for the type `numeric_attribute`, which matches if an integer attribute of any span or resource
/// is within a range.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct NumericAttribute {
    /// Key of the attribute.
    #[syntax(required)]
    pub key: String,
    /// Inclusive lower bound. 0 means no bound.
    #[syntax(required)]
    pub min_value: i64,
    /// Inclusive upper bound. 0 means no bound.
    #[syntax(required)]
    pub max_value: i64,
    /// Invert the result: match the traces in which no span or resource has a matching value.
    pub invert_match: bool,
}

/// Settings for the type `probabilistic`, which matches a percentage of traces by a hash of the trace ID.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Probabilistic {
    /// Salt of the hash. Use different salts for consecutive sampling tiers, so that their decisions are
    /// independent.
    pub hash_salt: String,
    /// Percentage of traces to match, from 0 to 100.
    #[syntax(required)]
    pub sampling_percentage: f64,
}

/// Settings for the type `status_code`, which matches if any span has one of the given status codes.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct StatusCode {
    /// Status codes to match: `OK`, `ERROR` or `UNSET`.
    #[syntax(required)]
    pub status_codes: Vec<String>,
}

/// Settings for the type `string_attribute`, which matches by a string attribute of any span or resource.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct StringAttribute {
    /// Key of the attribute.
    #[syntax(required)]
    pub key: String,
    /// Values to match. One match is enough.
    #[syntax(required)]
    pub values: Vec<String>,
    /// Treat `values` as unanchored regular expressions.
    pub enabled_regex_matching: bool,
    /// Has no effect: match results are not cached.
    #[syntax(ignored)]
    pub cache_max_size: u64,
    /// Invert the result: match the traces in which no span or resource has a matching value.
    pub invert_match: bool,
}

/// Settings for the type `rate_limiting`, which matches traces up to a rate of spans per second.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct RateLimiting {
    /// Sustained rate in spans per second.
    #[syntax(required)]
    pub spans_per_second: u64,
    /// Maximum burst in spans. Defaults to twice the rate.
    pub burst_capacity: u64,
}

/// Settings for the type `bytes_limiting`, which matches traces up to a rate of bytes per second.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct BytesLimiting {
    /// Sustained rate in bytes per second.
    #[syntax(required)]
    pub bytes_per_second: u64,
    /// Maximum burst in bytes. Defaults to twice the rate.
    pub burst_capacity: u64,
}

/// Settings for the type `span_count`, which matches by the number of spans in the trace.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct SpanCount {
    /// Minimum number of spans.
    #[syntax(required)]
    pub min_spans: usize,
    /// Maximum number of spans. 0 means no limit.
    pub max_spans: usize,
}

/// Settings for the type `boolean_attribute`, which matches by a boolean attribute of any span or resource.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct BooleanAttribute {
    /// Key of the attribute.
    #[syntax(required)]
    pub key: String,
    /// Value to match.
    #[syntax(required)]
    pub value: bool,
    /// Invert the result: match the traces in which no span or resource has a matching value.
    pub invert_match: bool,
}

/// Settings for the type `ottl_condition`, which matches if any OTTL condition is true for any span or span
/// event.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct OttlCondition {
    /// How errors in evaluating a condition are handled: `ignore` logs the error and continues, `silent`
    /// continues without logging, and `propagate` makes the policy not match the trace.
    #[syntax(required)]
    pub error_mode: ErrorMode,
    /// OTTL conditions that are evaluated for each span.
    pub span: Vec<String>,
    /// OTTL conditions that are evaluated for each span event.
    pub spanevent: Vec<String>,
}

/// Settings for the type `trace_state`, which matches by an entry in the trace state of any span.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct TraceState {
    /// Key of the trace state entry.
    #[syntax(required)]
    pub key: String,
    /// Values to match. One match is enough.
    #[syntax(required)]
    pub values: Vec<String>,
}

/// Settings for the type `and`, which matches a trace if all of its sub-policies match.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct And {
    /// A sub-policy that must match. Repeat the block for more sub-policies.
    #[syntax(block, required)]
    pub and_sub_policy: Vec<BasePolicy>,
}

/// Settings for the type `not`, which matches a trace if its sub-policy does not.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Not {
    /// The sub-policy whose result is inverted.
    #[syntax(block, required)]
    pub not_sub_policy: BasePolicy,
}

/// Settings for the type `drop`, which drops a trace if all of its sub-policies match, regardless of other
/// policies.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Drop {
    /// A sub-policy that must match. Repeat the block for more sub-policies.
    #[syntax(block, required)]
    pub drop_sub_policy: Vec<BasePolicy>,
}

/// Settings for the type `composite`, which divides a rate of spans per second among sub-policies.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Composite {
    /// Maximum number of spans per second that all sub-policies together may sample.
    #[syntax(required)]
    pub max_total_spans_per_second: u64,
    /// Has no effect, as in Alloy: all sub-policies are evaluated in the order of their blocks.
    #[syntax(required, ignored)]
    pub policy_order: Vec<String>,
    /// A sub-policy. Repeat the block for more sub-policies.
    #[syntax(block)]
    pub composite_sub_policy: Vec<CompositeSubPolicy>,
    /// The share of the total rate for one sub-policy. A sub-policy without this block gets the total divided
    /// by the number of sub-policies.
    #[syntax(block)]
    pub rate_allocation: Vec<RateAllocation>,
}

/// A sub-policy. Repeat the block for more sub-policies.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct CompositeSubPolicy {
    /// The name, type and type-specific settings.
    #[syntax(squash)]
    pub shared: BasePolicy,
    /// Settings for the type `and`, which matches a trace if all of its sub-policies match.
    #[syntax(block)]
    pub and: Option<And>,
}

/// The share of the total rate for one sub-policy. A sub-policy without this block gets the total divided by
/// the number of sub-policies.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct RateAllocation {
    /// Name of the sub-policy.
    #[syntax(required)]
    pub policy: String,
    /// Percentage of `max_total_spans_per_second`, up to 100. 0 selects the default share.
    #[syntax(required)]
    pub percent: u64,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        if self.decision_wait.is_zero() {
            return Err("decision_wait must be greater than zero".to_owned());
        }
        if self.num_traces == 0 {
            return Err("num_traces must be greater than zero".to_owned());
        }
        super::policy::compile(&self.policy).map(drop)
    }
}
