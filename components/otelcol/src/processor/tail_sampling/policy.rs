//! Evaluation of sampling policies, following `processor/tailsamplingprocessor/internal/sampling` in the
//! OpenTelemetry Collector.

use std::time::Instant;

use otlp::{Level, Message, Telemetry, Value};
use ottl::{Context, Scratch};
use parking_lot::Mutex;
use regex::Regex;

use super::arguments::{
    And, BooleanAttribute, Composite, Latency, NumericAttribute, Policy, Probabilistic, Shared, SpanCount,
};
use crate::processor::select::pattern;
use crate::processor::statements::{ErrorMode, Failures};

/// Fields of `Span`.
const TRACE: u32 = 1;
const STATE: u32 = 3;
const START: u32 = 7;
const END: u32 = 8;
const ATTRIBUTES: u32 = 9;
const STATUS: u32 = 15;

/// The policy types.
const TYPES: [&str; 16] = [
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
    "trace_state",
];

/// The decision of one policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Says {
    /// No match; other policies decide.
    Nothing,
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
    /// Returns whether `fits` is true for any pair of resource and span.
    fn any(&self, fits: impl Fn(&Message<'_>, &Message<'_>) -> bool) -> bool {
        self.telemetry.resources().any(|resource| {
            let about = resource.about();
            resource.scopes().any(|scope| scope.items().any(|span| fits(&about, &span)))
        })
    }

    /// Returns whether any span or resource has the attribute `key` with a matching value.
    fn has(&self, key: &str, fits: impl Fn(&Value<'_>) -> bool) -> bool {
        self.any(|resource, span| {
            let found = [resource.attribute(1, key), span.attribute(ATTRIBUTES, key)];
            found.into_iter().flatten().any(|value| fits(&value))
        })
    }
}

/// A compiled policy.
pub(super) enum Asked {
    Always,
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
    Share(u64, u64),
    Status(Vec<u64>),
    Spans(Mutex<Bucket>),
    Bytes(Mutex<Bucket>),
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
    And(Vec<Asked>),
    Not(Box<Asked>),
    Drop(Vec<Asked>),
    Composite {
        total: Mutex<Bucket>,
        parts: Vec<(Asked, Mutex<Bucket>)>,
    },
}

type Conditions = Vec<(String, ottl::Condition)>;

/// A token bucket.
pub(super) struct Bucket {
    rate: f64,
    burst: f64,
    left: f64,
    at: Instant,
}

impl Bucket {
    /// Creates a full bucket. A `burst` of 0 means twice the rate.
    fn new(rate: u64, burst: u64) -> Mutex<Self> {
        let burst = if burst == 0 { 2 * rate } else { burst } as f64;
        Mutex::new(Self { rate: rate as f64, burst, left: burst, at: Instant::now() })
    }

    fn takes(&mut self, amount: usize) -> bool {
        let now = Instant::now();
        self.left = (self.left + (now - self.at).as_secs_f64() * self.rate).min(self.burst);
        self.at = now;
        let has_room = self.left >= amount as f64;
        if has_room {
            self.left -= amount as f64;
        }
        has_room
    }
}

/// Compiles the policies and returns them with their names.
pub(super) fn compile(policies: &[Policy]) -> Result<Vec<(String, Asked)>, String> {
    let compiled = |policy: &Policy| {
        let Policy { shared, and, not, drop, composite } = policy;
        let missing =
            || format!("policy {:?}: type {:?} requires a {} block", shared.name, shared.kind, shared.kind);
        let asked = match &*shared.kind {
            "and" => all(&and.as_ref().ok_or_else(missing)?.and_sub_policy).map(Asked::And),
            "drop" => all(&drop.as_ref().ok_or_else(missing)?.drop_sub_policy).map(Asked::Drop),
            "not" => {
                simple(&not.as_ref().ok_or_else(missing)?.not_sub_policy).map(|one| Asked::Not(Box::new(one)))
            }
            "composite" => of_composite(composite.as_ref().ok_or_else(missing)?),
            _ => simple(shared),
        };
        Ok((shared.name.clone(), asked?))
    };
    let mut compiled = policies.iter().map(compiled).collect::<Result<Vec<_>, String>>()?;
    // Drop policies go first, because `sample_on_first_match` can end the evaluation early.
    compiled.sort_by_key(|(_, asked)| !matches!(asked, Asked::Drop(_))); // The sort is stable.
    Ok(compiled)
}

fn all(policies: &[Shared]) -> Result<Vec<Asked>, String> {
    policies.iter().map(simple).collect()
}

fn of_composite(composite: &Composite) -> Result<Asked, String> {
    let Composite {
        max_total_spans_per_second: total,
        policy_order,
        composite_sub_policy: subs,
        rate_allocation,
    } = composite;
    let part = |name: &String| {
        let sub = subs.iter().find(|sub| sub.shared.name == *name);
        let sub =
            sub.ok_or_else(|| format!("policy_order names {name:?}, which is not a composite_sub_policy"))?;
        let asked = match (&*sub.shared.kind, &sub.and) {
            ("and", Some(And { and_sub_policy })) => all(and_sub_policy).map(Asked::And)?,
            _ => simple(&sub.shared)?,
        };
        let share = rate_allocation.iter().find(|share| share.policy == *name).map(|share| share.percent);
        let rate = share.map_or(total / subs.len().max(1) as u64, |percent| total * percent / 100);
        Ok((asked, Bucket::new(rate, rate)))
    };
    let parts = policy_order.iter().map(part).collect::<Result<_, String>>()?;
    Ok(Asked::Composite { total: Bucket::new(*total, *total), parts })
}

fn simple(policy: &Shared) -> Result<Asked, String> {
    let name = &policy.name;
    let missing = || format!("policy {name:?}: type {:?} requires a {} block", policy.kind, policy.kind);
    Ok(match &*policy.kind {
        "always_sample" => Asked::Always,
        "latency" => Asked::Latency(policy.latency.clone().ok_or_else(missing)?),
        "numeric_attribute" => Asked::Numeric(policy.numeric_attribute.clone().ok_or_else(missing)?),
        "boolean_attribute" => Asked::Boolean(policy.boolean_attribute.clone().ok_or_else(missing)?),
        "span_count" => Asked::Count(policy.span_count.clone().ok_or_else(missing)?),
        "probabilistic" => of_share(policy.probabilistic.as_ref().ok_or_else(missing)?),
        "rate_limiting" => {
            let limit = policy.rate_limiting.as_ref().ok_or_else(missing)?;
            Asked::Spans(Bucket::new(limit.spans_per_second, limit.burst_capacity))
        }
        "bytes_limiting" => {
            let limit = policy.bytes_limiting.as_ref().ok_or_else(missing)?;
            Asked::Bytes(Bucket::new(limit.bytes_per_second, limit.burst_capacity))
        }
        "status_code" => {
            let code = |code: &String| {
                let known = ["UNSET", "OK", "ERROR"].iter().position(|known| known == code);
                known.map(|code| code as u64).ok_or_else(|| {
                    format!("policy {name:?}: status code {code:?} must be OK, ERROR or UNSET")
                })
            };
            let codes = &policy.status_code.as_ref().ok_or_else(missing)?.status_codes;
            Asked::Status(codes.iter().map(code).collect::<Result<_, _>>()?)
        }
        "string_attribute" => {
            let wanted = policy.string_attribute.clone().ok_or_else(missing)?;
            let patterns = if wanted.enabled_regex_matching { &wanted.values[..] } else { &[] };
            let patterns = patterns.iter().map(|text| pattern(text)).collect::<Result<_, _>>()?;
            Asked::Text { key: wanted.key, values: wanted.values, patterns, inverted: wanted.invert_match }
        }
        "ottl_condition" => {
            let wanted = policy.ottl_condition.as_ref().ok_or_else(missing)?;
            let read = |texts: &[String], context| {
                crate::processor::conditions(texts, context)
                    .map_err(|error| format!("policy {name:?}: {error}"))
            };
            let (span, event) =
                (read(&wanted.span, Context::Span)?, read(&wanted.spanevent, Context::SpanEvent)?);
            Asked::Conditions { span, event, mode: wanted.error_mode }
        }
        "trace_state" => {
            let wanted = policy.trace_state.clone().ok_or_else(missing)?;
            Asked::State { key: wanted.key, values: wanted.values }
        }
        other => {
            let nearest = syntax::nearest(TYPES.iter().map(|known| (other, *known)));
            let all = || format!("expected one of {}", TYPES.join(", "));
            return Err(format!("policy {name:?}: unknown type {other:?}; {}", nearest.unwrap_or_else(all)));
        }
    })
}

/// 64-bit FNV-1a, as in `sampling/probabilistic.go`.
fn fnv(hash: u64, bytes: &[u8]) -> u64 {
    bytes.iter().fold(hash, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3))
}

fn of_share(wanted: &Probabilistic) -> Asked {
    let salt = if wanted.hash_salt.is_empty() { "default-hash-seed" } else { &wanted.hash_salt };
    let at_most = (wanted.sampling_percentage / 100.0 * u64::MAX as f64) as u64;
    Asked::Share(at_most, fnv(0xcbf2_9ce4_8422_2325, salt.as_bytes()))
}

impl Asked {
    /// Evaluates the policy for a trace.
    pub fn ask(&self, trace: &Trace<'_>, failures: &Failures) -> Says {
        let keep = |wants: bool| if wants { Says::Keep } else { Says::Nothing };
        let inverted = |inverted: bool, has: bool| keep(has != inverted);
        match self {
            Self::Always => Says::Keep,
            Self::Latency(wanted) => keep(is_slow(trace, wanted)),
            Self::Numeric(wanted) => {
                // As upstream, 0 means no bound.
                let (least, most) = (wanted.min_value, wanted.max_value);
                let is_within =
                    |number: i64| (least == 0 || number >= least) && (most == 0 || number <= most);
                let fits = |value: &Value<'_>| matches!(value, Value::Int(number) if is_within(*number));
                inverted(wanted.invert_match, trace.has(&wanted.key, fits))
            }
            Self::Boolean(wanted) => inverted(
                wanted.invert_match,
                trace.has(&wanted.key, |value| *value == Value::Bool(wanted.value)),
            ),
            Self::Text { key, values, patterns, inverted: is_inverted } => {
                let fits = |value: &Value<'_>| {
                    let Some(text) = value.as_text().filter(|text| !text.is_empty()) else { return false };
                    patterns.iter().any(|pattern| pattern.is_match(text))
                        || patterns.is_empty() && values.iter().any(|value| value == text)
                };
                inverted(*is_inverted, trace.has(key, fits))
            }
            Self::Share(at_most, seed) => {
                let first = trace
                    .telemetry
                    .resources()
                    .flat_map(|resource| resource.scopes())
                    .flat_map(|scope| scope.items())
                    .next();
                let id = first.map(|span| span.bytes(TRACE).into_owned()).unwrap_or_default();
                keep(*at_most > 0 && fnv(*seed, &id) <= *at_most)
            }
            Self::Status(codes) => {
                keep(trace.any(|_, span| codes.contains(&Message::of(span.bytes(STATUS)).number(3))))
            }
            Self::Spans(bucket) => keep(bucket.lock().takes(trace.spans)),
            Self::Bytes(bucket) => keep(bucket.lock().takes(trace.bytes)),
            Self::Count(SpanCount { min_spans, max_spans }) => {
                keep(trace.spans >= *min_spans && (*max_spans == 0 || trace.spans <= *max_spans))
            }
            Self::Conditions { span, event, mode } => holds(trace, span, event, *mode, failures),
            Self::State { key, values } => keep(trace.any(|_, span| {
                let state = span.text(STATE);
                let found =
                    state.split(',').find_map(|member| member.trim().strip_prefix(&**key)?.strip_prefix('='));
                found.is_some_and(|value| values.iter().any(|wanted| wanted == value))
            })),
            Self::And(all) => keep(all.iter().all(|one| one.wants(trace, failures))),
            Self::Not(one) => keep(!one.wants(trace, failures)),
            Self::Drop(all) if all.iter().all(|one| one.wants(trace, failures)) => Says::Drop,
            Self::Drop(_) => Says::Nothing,
            Self::Composite { total, parts } => {
                let wants = parts.iter().find(|(one, _)| one.wants(trace, failures));
                keep(
                    wants.is_some_and(|(_, own)| {
                        own.lock().takes(trace.spans) && total.lock().takes(trace.spans)
                    }),
                )
            }
        }
    }

    fn wants(&self, trace: &Trace<'_>, failures: &Failures) -> bool {
        self.ask(trace, failures) == Says::Keep
    }
}

/// Returns whether the time from the earliest span start to the latest span end is within the thresholds.
fn is_slow(trace: &Trace<'_>, wanted: &Latency) -> bool {
    let spans =
        trace.telemetry.resources().flat_map(|resource| resource.scopes()).flat_map(|scope| scope.items());
    let (mut start, mut end) = (u64::MAX, 0);
    for span in spans {
        (start, end) = (start.min(span.number(START)), end.max(span.number(END)));
    }
    let took = end.saturating_sub(start) / 1_000_000;
    match wanted.upper_threshold_ms {
        0 => took >= wanted.threshold_ms,
        upper => took > wanted.threshold_ms && took <= upper,
    }
}

fn holds(
    trace: &Trace<'_>,
    span: &Conditions,
    event: &Conditions,
    mode: ErrorMode,
    failures: &Failures,
) -> Says {
    let (mut found, mut has_failed, mut scratch) = (false, false, Scratch::default());
    let mut ask = |conditions: &Conditions, entry: &otlp::Entry<'_>, scratch: &Scratch| {
        // Evaluation stops at the first match or the first propagated error.
        if !found && !has_failed {
            let holds = crate::processor::any(conditions, entry, scratch, mode, failures);
            (found, has_failed) = (holds == Some(true), holds.is_none());
        }
    };
    // `rewrite` is used only to visit the spans. The copy has no receipts, so it can be dropped.
    let _same = trace.telemetry.clone().rewrite(Level::Item, &mut |entry| {
        scratch.next();
        ask(span, entry, &scratch);
        if !event.is_empty() {
            entry.each_event(|entry, number| {
                scratch.next_event(number);
                ask(event, entry, &scratch);
                true
            });
        }
        true
    });
    if found { Says::Keep } else { Says::Nothing }
}
