//! Evaluation of sampling policies, following `processor/tailsamplingprocessor/internal/sampling` in the
//! OpenTelemetry Collector.

use std::time::Instant;

use otlp::span::SAMPLED_FLAG;
use otlp::{Level, Resource, Span, StatusCode, Telemetry, Value};
use ottl::{Context, Scratch};
use pacing::{Refill, TokenBucket};
use parking_lot::Mutex;
use regex::Regex;

use super::arguments::{
    And, BasePolicy, BooleanAttribute, Composite, CompositeSubPolicy, Latency, NumericAttribute, Policy,
    Probabilistic, SpanCount,
};
use crate::processor::consistent::is_valid_trace_state;
use crate::processor::select::pattern;
use crate::processor::statements::{ErrorMode, StatementFailures};

/// The policy types.
const TYPES: [&str; 17] = [
    "always_sample",
    "and",
    "boolean_attribute",
    "bytes_limiting",
    "composite",
    "drop",
    "latency",
    "not",
    "numeric_attribute",
    "ottl_condition",
    "probabilistic",
    "rate_limiting",
    "span_count",
    "status_code",
    "string_attribute",
    "trace_flags",
    "trace_state",
];

/// The decision of one policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Decision {
    /// The evaluation failed; other policies decide.
    Failed,
    /// No match; other policies decide.
    NoMatch,
    /// Sample the trace.
    Keep,
    /// Drop the trace, regardless of other policies.
    Drop,
}

/// The trace under evaluation.
pub(super) struct Trace<'a> {
    pub telemetry: &'a Telemetry,
    pub spans: usize,
    pub bytes: usize,
}

impl Trace<'_> {
    /// Returns whether `predicate` is true for any pair of resource and span.
    fn any(&self, predicate: impl Fn(&Resource<'_>, &Span<'_>) -> bool) -> bool {
        self.telemetry.resources().any(|group| {
            let resource = group.resource();
            group.scopes().any(|scope| scope.spans().any(|span| predicate(&resource, &span)))
        })
    }

    /// Returns whether any span or resource has the attribute `key` with a matching value.
    fn has_attribute(&self, key: &str, predicate: impl Fn(&Value<'_>) -> bool) -> bool {
        self.any(|resource, span| {
            let found = [resource.attributes().get(key), span.attributes().get(key)];
            found.into_iter().flatten().any(|value| predicate(&value))
        })
    }
}

/// A compiled policy.
pub(super) enum CompiledPolicy {
    Always,
    SampledFlag,
    Latency(Latency),
    Numeric(NumericAttribute),
    Text {
        key: String,
        values: Vec<String>,
        patterns: Vec<Regex>,
        inverted: bool,
    },
    Boolean(BooleanAttribute),
    /// The highest hash that is sampled, and the hash state after the salt.
    Probabilistic(u64, u64),
    Status(Vec<StatusCode>),
    SpanRate(Mutex<TokenBucket>),
    ByteRate(Mutex<TokenBucket>),
    Count(SpanCount),
    Conditions {
        span: Conditions,
        event: Conditions,
        mode: ErrorMode,
    },
    State {
        key: String,
        values: Vec<String>,
    },
    And(Vec<CompiledPolicy>),
    Not(Box<CompiledPolicy>),
    Drop(Vec<CompiledPolicy>),
    Composite {
        total: Mutex<TokenBucket>,
        parts: Vec<(CompiledPolicy, Mutex<TokenBucket>)>,
    },
}

type Conditions = Vec<(String, ottl::Condition)>;

/// Creates a full bucket. A `burst` of 0 means twice the rate.
fn token_bucket(rate: u64, burst: u64) -> Mutex<TokenBucket> {
    let burst = if burst == 0 { 2 * rate } else { burst };
    Mutex::new(TokenBucket::new(rate as f64, burst as f64, Refill::Continuous, Instant::now()))
}

/// Compiles the policies and returns them with their names.
pub(super) fn compile(policies: &[Policy]) -> Result<Vec<(String, CompiledPolicy)>, String> {
    let compiled = |policy: &Policy| {
        let Policy { shared, and, not, drop, composite } = policy;
        let missing =
            || format!("policy {:?}: type {:?} requires a {} block", shared.name, shared.kind, shared.kind);
        let compiled_policy = match &*shared.kind {
            "and" => compile_all(&and.as_ref().ok_or_else(missing)?.and_sub_policy).map(CompiledPolicy::And),
            "drop" => {
                compile_all(&drop.as_ref().ok_or_else(missing)?.drop_sub_policy).map(CompiledPolicy::Drop)
            }
            "not" => compile_simple(&not.as_ref().ok_or_else(missing)?.not_sub_policy)
                .map(|policy| CompiledPolicy::Not(Box::new(policy))),
            "composite" => compile_composite(composite.as_ref().ok_or_else(missing)?),
            _ => compile_simple(shared),
        };
        Ok((shared.name.clone(), compiled_policy?))
    };
    let mut compiled = policies.iter().map(compiled).collect::<Result<Vec<_>, String>>()?;
    // Drop policies go first, because `sample_on_first_match` can end the evaluation early.
    compiled.sort_by_key(|(_, compiled_policy)| !matches!(compiled_policy, CompiledPolicy::Drop(_))); // The sort is stable.
    Ok(compiled)
}

fn compile_all(policies: &[BasePolicy]) -> Result<Vec<CompiledPolicy>, String> {
    policies.iter().map(compile_simple).collect()
}

fn compile_composite(composite: &Composite) -> Result<CompiledPolicy, String> {
    // Alloy ignores `policy_order` and evaluates all sub-policies in the order of their blocks.
    let Composite {
        max_total_spans_per_second: total,
        composite_sub_policy: sub_policies,
        rate_allocation,
        ..
    } = composite;
    let part = |sub_policy: &CompositeSubPolicy| {
        let name = &sub_policy.shared.name;
        let compiled_policy = match (&*sub_policy.shared.kind, &sub_policy.and) {
            ("and", Some(And { and_sub_policy })) => compile_all(and_sub_policy).map(CompiledPolicy::And)?,
            _ => compile_simple(&sub_policy.shared)?,
        };
        let share = rate_allocation.iter().find(|share| share.policy == *name).map(|share| share.percent);
        let share = share.filter(|percent| *percent > 0);
        let rate = share.map_or(total / sub_policies.len().max(1) as u64, |percent| total * percent / 100);
        Ok((compiled_policy, token_bucket(rate, rate)))
    };
    let parts = sub_policies.iter().map(part).collect::<Result<_, String>>()?;
    Ok(CompiledPolicy::Composite { total: token_bucket(*total, *total), parts })
}

fn compile_simple(policy: &BasePolicy) -> Result<CompiledPolicy, String> {
    let name = &policy.name;
    let missing = || format!("policy {name:?}: type {:?} requires a {} block", policy.kind, policy.kind);
    Ok(match &*policy.kind {
        "always_sample" => CompiledPolicy::Always,
        "trace_flags" => CompiledPolicy::SampledFlag,
        "latency" => CompiledPolicy::Latency(policy.latency.clone().ok_or_else(missing)?),
        "numeric_attribute" => CompiledPolicy::Numeric(policy.numeric_attribute.clone().ok_or_else(missing)?),
        "boolean_attribute" => CompiledPolicy::Boolean(policy.boolean_attribute.clone().ok_or_else(missing)?),
        "span_count" => CompiledPolicy::Count(policy.span_count.clone().ok_or_else(missing)?),
        "probabilistic" => compile_probabilistic(policy.probabilistic.as_ref().ok_or_else(missing)?),
        "rate_limiting" => {
            let limit = policy.rate_limiting.as_ref().ok_or_else(missing)?;
            CompiledPolicy::SpanRate(token_bucket(limit.spans_per_second, limit.burst_capacity))
        }
        "bytes_limiting" => {
            let limit = policy.bytes_limiting.as_ref().ok_or_else(missing)?;
            CompiledPolicy::ByteRate(token_bucket(limit.bytes_per_second, limit.burst_capacity))
        }
        "status_code" => {
            let code = |code: &String| {
                StatusCode::from_name(code).ok_or_else(|| {
                    format!("policy {name:?}: status code {code:?} must be OK, ERROR or UNSET")
                })
            };
            let codes = &policy.status_code.as_ref().ok_or_else(missing)?.status_codes;
            CompiledPolicy::Status(codes.iter().map(code).collect::<Result<_, _>>()?)
        }
        "string_attribute" => {
            let settings = policy.string_attribute.clone().ok_or_else(missing)?;
            let patterns = if settings.enabled_regex_matching { &settings.values[..] } else { &[] };
            let patterns = patterns.iter().map(|text| pattern(text)).collect::<Result<_, _>>()?;
            CompiledPolicy::Text {
                key: settings.key,
                values: settings.values,
                patterns,
                inverted: settings.invert_match,
            }
        }
        "ottl_condition" => {
            let settings = policy.ottl_condition.as_ref().ok_or_else(missing)?;
            let read = |texts: &[String], context| {
                crate::processor::conditions(texts, context)
                    .map_err(|error| format!("policy {name:?}: {error}"))
            };
            let (span, event) =
                (read(&settings.span, Context::Span)?, read(&settings.spanevent, Context::SpanEvent)?);
            CompiledPolicy::Conditions { span, event, mode: settings.error_mode }
        }
        "trace_state" => {
            let settings = policy.trace_state.clone().ok_or_else(missing)?;
            CompiledPolicy::State { key: settings.key, values: settings.values }
        }
        other => {
            let nearest = syntax::nearest(TYPES.iter().map(|candidate| (other, *candidate)));
            let list_types = || format!("expected one of {}", TYPES.join(", "));
            return Err(format!(
                "policy {name:?}: unknown type {other:?}; {}",
                nearest.unwrap_or_else(list_types)
            ));
        }
    })
}

/// 64-bit FNV-1a, as in `sampling/probabilistic.go`.
fn fnv(hash: u64, bytes: &[u8]) -> u64 {
    bytes.iter().fold(hash, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3))
}

fn compile_probabilistic(settings: &Probabilistic) -> CompiledPolicy {
    let salt = if settings.hash_salt.is_empty() { "default-hash-seed" } else { &settings.hash_salt };
    let max_hash = (settings.sampling_percentage / 100.0 * u64::MAX as f64) as u64;
    CompiledPolicy::Probabilistic(max_hash, fnv(0xcbf2_9ce4_8422_2325, salt.as_bytes()))
}

/// What an attribute belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AttributeOwner {
    Resource,
    Span,
}

impl CompiledPolicy {
    /// Evaluates the policy for a trace.
    pub fn evaluate(&self, trace: &Trace<'_>, failures: &StatementFailures) -> Decision {
        let keep = |is_match: bool| if is_match { Decision::Keep } else { Decision::NoMatch };
        let inverted = |inverted: bool, has: bool| keep(has != inverted);
        match self {
            Self::Always => Decision::Keep,
            Self::SampledFlag => keep(trace.any(|_, span| span.flags() & SAMPLED_FLAG != 0)),
            Self::Latency(settings) => keep(matches_latency(trace, settings)),
            Self::Numeric(settings) => {
                // As upstream, 0 means no bound.
                let (min, max) = (settings.min_value, settings.max_value);
                let is_within = |number: i64| (min == 0 || number >= min) && (max == 0 || number <= max);
                // As in Alloy, a value of another type counts as 0.
                let predicate = |value: &Value<'_>| match value {
                    Value::Int(number) => is_within(*number),
                    _ => is_within(0),
                };
                inverted(settings.invert_match, trace.has_attribute(&settings.key, predicate))
            }
            Self::Boolean(settings) => {
                // As in Alloy, a value of another type counts as false.
                let predicate = |value: &Value<'_>| matches!(value, Value::Bool(true)) == settings.value;
                inverted(settings.invert_match, trace.has_attribute(&settings.key, predicate))
            }
            Self::Text { key, values, patterns, inverted: is_inverted } => {
                // As in Alloy, a value of another type counts as empty, and an empty value can match only a
                // pattern and only on a resource.
                let is_match = |value: Option<Value<'_>>, owner: AttributeOwner| {
                    let Some(value) = value else { return false };
                    let text = value.as_text().unwrap_or_default();
                    if patterns.is_empty() {
                        !text.is_empty() && values.iter().any(|value| value == text)
                    } else {
                        let may_match = owner == AttributeOwner::Resource || !text.is_empty();
                        may_match && patterns.iter().any(|it| it.is_match(text))
                    }
                };
                let found = trace.any(|resource, span| {
                    is_match(resource.attributes().get(key), AttributeOwner::Resource)
                        || is_match(span.attributes().get(key), AttributeOwner::Span)
                });
                inverted(*is_inverted, found)
            }
            Self::Probabilistic(max_hash, seed) => {
                let first = trace.telemetry.spans().next();
                let id = first.map(|span| span.trace_id().into_owned()).unwrap_or_default();
                keep(*max_hash > 0 && fnv(*seed, &id) <= *max_hash)
            }
            Self::Status(codes) => keep(trace.any(|_, span| codes.contains(&span.status().code()))),
            Self::SpanRate(bucket) => keep(bucket.lock().try_take(trace.spans, Instant::now())),
            Self::ByteRate(bucket) => keep(bucket.lock().try_take(trace.bytes, Instant::now())),
            Self::Count(SpanCount { min_spans, max_spans }) => {
                keep(trace.spans >= *min_spans && (*max_spans == 0 || trace.spans <= *max_spans))
            }
            Self::Conditions { span, event, mode } => {
                evaluate_conditions(trace, span, event, *mode, failures)
            }
            Self::State { key, values } => keep(trace.any(|_, span| {
                let state = span.trace_state();
                let found =
                    state.split(',').find_map(|member| member.trim().strip_prefix(&**key)?.strip_prefix('='));
                found.is_some_and(|value| values.iter().any(|expected| expected == value))
                    && is_valid_trace_state(&state)
            })),
            Self::And(policies) => keep(policies.iter().all(|policy| policy.is_match(trace, failures))),
            Self::Not(policy) => keep(policy.evaluate(trace, failures) == Decision::NoMatch),
            Self::Drop(policies) if policies.iter().all(|policy| policy.is_match(trace, failures)) => {
                Decision::Drop
            }
            Self::Drop(_) => Decision::NoMatch,
            Self::Composite { total, parts } => {
                for (policy, bucket) in parts {
                    match policy.evaluate(trace, failures) {
                        Decision::NoMatch => {}
                        Decision::Keep => {
                            let spans = trace.spans;
                            return keep(
                                bucket.lock().try_take(spans, Instant::now())
                                    && total.lock().try_take(spans, Instant::now()),
                            );
                        }
                        decision => return decision,
                    }
                }
                Decision::NoMatch
            }
        }
    }

    fn is_match(&self, trace: &Trace<'_>, failures: &StatementFailures) -> bool {
        self.evaluate(trace, failures) == Decision::Keep
    }
}

/// Returns whether the time from the earliest span start to the latest span end is within the thresholds. As
/// in Alloy, this is checked after each span, so a trace can match although later spans exceed the upper
/// bound.
fn matches_latency(trace: &Trace<'_>, settings: &Latency) -> bool {
    let mut spans = trace.telemetry.spans();
    let (mut start, mut end) = (0_u64, 0_u64);
    spans.any(|span| {
        start = if start == 0 { span.start_time() } else { start.min(span.start_time()) };
        end = end.max(span.end_time());
        let duration_ms = end.saturating_sub(start) / 1_000_000;
        let upper = settings.upper_threshold_ms;
        duration_ms > settings.threshold_ms && (upper == 0 || duration_ms <= upper)
    })
}

fn evaluate_conditions(
    trace: &Trace<'_>,
    span: &Conditions,
    event: &Conditions,
    mode: ErrorMode,
    failures: &StatementFailures,
) -> Decision {
    let (mut found, mut has_failed, mut scratch) = (false, false, Scratch::default());
    let mut evaluate = |conditions: &Conditions, entry: &otlp::Entry<'_>, scratch: &Scratch| {
        // Evaluation stops at the first match or the first propagated error.
        if !found && !has_failed {
            let result = crate::processor::any_matches(conditions, entry, scratch, mode, failures);
            (found, has_failed) = (result == Some(true), result.is_none());
        }
    };
    // `rewrite` is used only to visit the spans. The copy has no receipts, so it can be dropped.
    let _unchanged = trace.telemetry.clone().rewrite(Level::Item, &mut |entry| {
        scratch.next();
        evaluate(span, entry, &scratch);
        if !event.is_empty() {
            entry.retain_events(|entry, number| {
                scratch.next_event(number);
                evaluate(event, entry, &scratch);
                true
            });
        }
        true
    });
    match (found, has_failed) {
        (true, _) => Decision::Keep,
        (false, true) => Decision::Failed,
        (false, false) => Decision::NoMatch,
    }
}
