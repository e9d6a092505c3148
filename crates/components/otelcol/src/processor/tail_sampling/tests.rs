//! Tests of sampling decisions.

use std::path::Path;

use component::{Flush, Receiver, Services};
use serde_json::{Value as Json, json};
use syntax::Scope;
use testkit::CollectedTelemetry;

use super::*;
use crate::clustering::Routed as _;

struct Harness {
    sampling: TailSampling,
    next: Fanout<Otlp>,
    collected: CollectedTelemetry,
    _receiver: Consumer,
}

impl Harness {
    fn new(settings: &str) -> Self {
        let arguments: Arguments =
            syntax::decode_str(&format!("{settings}\noutput {{}}"), &Scope::new()).unwrap();
        let setup =
            Setup::detached("otelcol.processor.tail_sampling.x", Path::new("/nowhere"), Services::default());
        let receiver: Consumer = Receiver::new("to");
        let collected = CollectedTelemetry::default();
        receiver.fill(collected.clone());
        let next = Fanout::new(vec![receiver.only(Kind::Traces)], &setup).unwrap();
        Self {
            sampling: TailSampling::new(&arguments, &setup).unwrap(),
            next,
            collected,
            _receiver: receiver,
        }
    }

    fn send(&self, spans: &[Json]) {
        let request = json!({"resourceSpans": [{
            "resource": {"attributes": [{"key": "env", "value": {"stringValue": "prod"}}]}, "scopeSpans": [{"spans": spans}],
        }]});
        let bytes = otlp::from_json(Kind::Traces, request.to_string().as_bytes()).unwrap();
        self.sampling.apply(Telemetry::validate(Kind::Traces, bytes.into()).unwrap(), &self.next);
    }

    /// Returns the trace number of each span that was kept.
    fn kept(&self) -> Vec<u8> {
        let forwarded = self.collected.take();
        let spans = forwarded.iter().flat_map(Telemetry::spans);
        let mut traces: Vec<u8> = spans.map(|span| span.trace_id()[15]).collect();
        traces.sort_unstable();
        traces
    }
}

fn span(trace: u8, millis: u64, extra: Json) -> Json {
    let mut span = json!({
        "traceId": format!("{trace:032x}"), "spanId": "0000000000000001", "parentSpanId": "0000000000000002",
        "startTimeUnixNano": "1000000000", "endTimeUnixNano": (1_000_000_000 + millis * 1_000_000).to_string(),
    });
    span.as_object_mut().unwrap().extend(extra.as_object().unwrap().clone());
    span
}

fn attribute(key: &str, value: Json) -> Json {
    json!({"attributes": [{"key": key, "value": value}]})
}

#[test]
fn traces_beyond_the_memory_limit_are_decided_without_waiting_for_a_tick() {
    static BUDGET: memory::Budget = memory::Budget::new(16_000);
    let mut harness = Harness::new("policy {\nname = \"all\"\ntype = \"always_sample\"\n}");
    let metrics = component::Metrics::detached();
    harness.sampling.limit = StateLimit::with_budget(&BUDGET, &metrics, "x", "traces", 4).unwrap();
    let spans: Vec<Json> = (1..=100).map(|trace| span(trace, 10, json!({}))).collect();
    harness.send(&spans);
    assert!(harness.sampling.state.lock().used_bytes <= 4000);
    harness.sampling.release(Flush::All, &harness.next);
    assert_eq!(harness.kept(), (1..=100).collect::<Vec<u8>>());
}

#[test]
fn many_small_traces_are_forwarded_in_a_few_requests() {
    let harness = Harness::new("policy {\nname = \"all\"\ntype = \"always_sample\"\n}");
    let spans = Vec::from_iter((1..=10_000).map(|trace| json!({"traceId": format!("{trace:032x}")})));
    harness.send(&spans);
    harness.sampling.release(Flush::All, &harness.next);

    let forwarded = harness.collected.take();
    assert_eq!(forwarded.iter().flat_map(Telemetry::spans).count(), 10_000);
    assert!((2..10).contains(&forwarded.iter().flat_map(Telemetry::parts).count()));
    assert_eq!(harness.sampling.state.lock().used_bytes, 0);
}

#[test]
fn policies_decide_for_whole_traces() {
    let spans = [
        span(1, 10, attribute("n", json!({"intValue": "5"}))),
        span(1, 900, json!({})),
        span(2, 10, attribute("path", json!({"stringValue": "/health"}))),
        span(3, 10, json!({"status": {"code": 2}, "traceState": "a=1,vip=yes"})),
        span(4, 10, attribute("debug", json!({"boolValue": true}))),
    ];
    let inverted = "string_attribute {\nkey = \"path\"\nvalues = [\"^/h\"]\nenabled_regex_matching = true\ninvert_match = true\n}";
    let always_sample = "policy {\nname = \"all\"\ntype = \"always_sample\"\n}";
    let policy_config =
        |kind: &str, block: &str| format!("policy {{\nname = \"p\"\ntype = \"{kind}\"\n{block}\n}}");
    for (settings, expected) in [
        (always_sample.to_owned(), vec![1, 1, 2, 3, 4]),
        (policy_config("latency", "latency { threshold_ms = 500 }"), vec![1, 1]),
        // The other traces last exactly as long as the threshold.
        (policy_config("latency", "latency { threshold_ms = 10 }"), vec![1, 1]),
        // Trace 1 matches after its first span, although its second span exceeds the upper threshold.
        (
            policy_config("latency", "latency {\nthreshold_ms = 5\nupper_threshold_ms = 100\n}"),
            vec![1, 1, 2, 3, 4],
        ),
        (
            policy_config(
                "numeric_attribute",
                "numeric_attribute {\nkey = \"n\"\nmin_value = 1\nmax_value = 9\n}",
            ),
            vec![1, 1],
        ),
        (policy_config("status_code", "status_code { status_codes = [\"ERROR\"] }"), vec![3]),
        (
            policy_config("string_attribute", "string_attribute {\nkey = \"env\"\nvalues = [\"prod\"]\n}"),
            vec![1, 1, 2, 3, 4],
        ),
        (policy_config("string_attribute", inverted), vec![1, 1, 3, 4]),
        (format!("{always_sample}\n{}", policy_config("string_attribute", inverted)), vec![1, 1, 2, 3, 4]),
        (
            policy_config("boolean_attribute", "boolean_attribute {\nkey = \"debug\"\nvalue = true\n}"),
            vec![4],
        ),
        (policy_config("span_count", "span_count { min_spans = 2 }"), vec![1, 1]),
        (policy_config("trace_state", "trace_state {\nkey = \"vip\"\nvalues = [\"yes\"]\n}"), vec![3]),
        (
            policy_config(
                "ottl_condition",
                "ottl_condition {\nerror_mode = \"ignore\"\nspan = [\"attributes[\\\"debug\\\"] == true\"]\n}",
            ),
            vec![4],
        ),
        (policy_config("probabilistic", "probabilistic { sampling_percentage = 100 }"), vec![1, 1, 2, 3, 4]),
        (policy_config("probabilistic", "probabilistic { sampling_percentage = 0 }"), vec![]),
        (
            policy_config(
                "not",
                "not { not_sub_policy {\nname = \"x\"\ntype = \"span_count\"\nspan_count { min_spans = 2 }\n} }",
            ),
            vec![2, 3, 4],
        ),
        (
            format!(
                "{always_sample}\n{}",
                policy_config(
                    "drop",
                    "drop { drop_sub_policy {\nname = \"x\"\ntype = \"span_count\"\nspan_count { min_spans = 2 }\n} }"
                )
            ),
            vec![2, 3, 4],
        ),
        (
            policy_config("rate_limiting", "rate_limiting {\nspans_per_second = 1\nburst_capacity = 3\n}"),
            vec![1, 1, 2],
        ),
    ] {
        let harness = Harness::new(&settings);
        harness.send(&spans);
        assert_eq!(harness.kept(), Vec::<u8>::new(), "no span must be forwarded before the decision");
        harness.sampling.release(Flush::All, &harness.next);
        let kept = harness.kept();
        // Traces are decided in arbitrary order, so a rate limit may select different ones.
        let is_expected =
            if settings.contains("rate_limiting") { (2..=3).contains(&kept.len()) } else { kept == expected };
        assert!(is_expected, "{settings}: {kept:?}");
    }
}

#[test]
fn trace_flags_policy_keeps_traces_with_a_sampled_span() {
    let harness = Harness::new("policy {\nname = \"p\"\ntype = \"trace_flags\"\n}");
    harness.send(&[
        span(1, 1, json!({"flags": 257})),
        span(1, 1, json!({})),
        span(2, 1, json!({"flags": 256})),
    ]);
    harness.sampling.release(Flush::All, &harness.next);
    assert_eq!(harness.kept(), [1, 1]);
}

#[test]
fn late_span_follows_decision_for_its_trace() {
    let harness =
        Harness::new("policy {\nname = \"p\"\ntype = \"span_count\"\nspan_count { min_spans = 2 }\n}");
    harness.send(&[span(1, 1, json!({})), span(1, 2, json!({})), span(2, 1, json!({}))]);
    harness.sampling.release(Flush::All, &harness.next);
    assert_eq!(harness.kept(), [1, 1]);
    harness.send(&[span(1, 3, json!({})), span(2, 3, json!({}))]);
    assert_eq!(harness.kept(), [1]);
}

#[test]
fn policy_edit_keeps_open_traces_and_decisions() {
    let policy = |spans| {
        format!("policy {{\nname = \"p\"\ntype = \"span_count\"\nspan_count {{ min_spans = {spans} }}\n}}")
    };
    let before = Harness::new(&policy(1));
    before.send(&[span(1, 1, json!({}))]);
    before.sampling.release(Flush::All, &before.next);
    before.send(&[span(2, 1, json!({})), span(3, 1, json!({}))]);

    let mut after = Harness::new(&policy(2));
    after.sampling.inherit(&before.sampling);
    before.sampling.release(Flush::All, &before.next);
    assert_eq!(before.kept(), [1]);

    after.send(&[span(1, 2, json!({})), span(2, 2, json!({}))]);
    after.sampling.release(Flush::All, &after.next);
    assert_eq!(after.kept(), [1, 2, 2]);
}

#[tokio::test(start_paused = true)]
async fn moved_trace_keeps_its_deadline_but_waits_at_least_five_seconds() {
    let [former, owner] =
        [(); 2].map(|()| Harness::new("policy {\nname = \"all\"\ntype = \"always_sample\"\n}"));
    former.send(&[span(1, 1, json!({}))]);
    tokio::time::advance(Duration::from_secs(9)).await;
    former.send(&[span(2, 1, json!({}))]);
    tokio::time::advance(Duration::from_secs(20)).await;

    owner.sampling.adopt(former.sampling.take_foreign(&|_| true), &owner.next);
    for (seconds, expected) in [(4, &[][..]), (1, &[1]), (4, &[]), (1, &[2])] {
        tokio::time::advance(Duration::from_secs(seconds)).await;
        owner.sampling.release(Flush::Due, &owner.next);
        assert_eq!(owner.kept(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn trace_stays_after_eight_moves_and_counts_as_decided_early() {
    let harness = Harness::new("policy {\nname = \"all\"\ntype = \"always_sample\"\n}");
    harness.send(&[span(1, 1, json!({}))]);
    let Harness { sampling, next, .. } = &harness;

    let moves =
        std::iter::repeat_with(|| sampling.take_foreign(&|_| true)).take_while(|moved| !moved.is_empty());
    assert_eq!(moves.map(|moved| sampling.adopt(moved, next)).count(), 8);

    tokio::time::advance(Duration::from_secs(30)).await;
    sampling.release(Flush::Due, next);
    assert_eq!((sampling.metrics.decided[1].get(), sampling.metrics.early.get()), (1, 1));
}

#[test]
fn limits_cause_early_decisions_and_drop_large_traces() {
    let always_sample = "policy {\nname = \"all\"\ntype = \"always_sample\"\n}";
    let harness = Harness::new(&format!("{always_sample}\nnum_traces = 2\nmaximum_trace_size_bytes = 400"));
    harness.send(&[
        span(1, 1, json!({})),
        span(2, 1, json!({})),
        span(3, 1, json!({"name": "x".repeat(500)})),
    ]);
    harness.sampling.release(Flush::Due, &harness.next);
    assert_eq!(harness.kept(), Vec::<u8>::new());
    harness.send(&[span(4, 1, json!({}))]);
    harness.sampling.release(Flush::Due, &harness.next);
    assert_eq!(harness.kept().len(), 1);
    let harness = Harness::new(&format!("{always_sample}\ndecision_wait_after_root_received = \"1ms\""));
    harness.send(&[span(1, 1, json!({"parentSpanId": ""})), span(2, 1, json!({}))]);
    std::thread::sleep(Duration::from_millis(2));
    harness.sampling.release(Flush::Due, &harness.next);
    assert_eq!(harness.kept(), [1]);
}

#[test]
fn composite_evaluates_sub_policies_regardless_of_policy_order() {
    for order in ["[]", r#"["failed"]"#, r#"["removed"]"#] {
        let harness = Harness::new(&format!(
            r#"policy {{
                name = "p"
                type = "composite"
                composite {{
                    max_total_spans_per_second = 1000
                    policy_order = {order}
                    composite_sub_policy {{
                        name = "failed"
                        type = "status_code"
                        status_code {{ status_codes = ["ERROR"] }}
                    }}
                    composite_sub_policy {{
                        name = "slow"
                        type = "latency"
                        latency {{ threshold_ms = 500 }}
                    }}
                    rate_allocation {{
                        policy = "slow"
                        percent = 0
                    }}
                }}
            }}"#
        ));
        harness.send(&[
            span(1, 1, json!({"status": {"code": 2}})),
            span(2, 900, json!({})),
            span(3, 1, json!({})),
        ]);
        harness.sampling.release(Flush::All, &harness.next);
        assert_eq!(harness.kept(), [1, 2], "{order}");
    }
}
