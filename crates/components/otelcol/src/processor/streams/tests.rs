//! Moves a scraped target between the processors of two nodes, and compares with one that keeps it.

use std::path::Path;
use std::sync::Arc;

use component::{Component as _, Fanout, Services, Setup, Transform, TransformComponent};
use model::flow::{Consume as _, Downstream as _};
use model::source_state::{SourceId, SourceState};
use otlp::{Kind, Origin, Telemetry};
use serde_json::json;
use testkit::CollectedTelemetry;

use crate::processor::counted::Counted;
use crate::processor::cumulativetodelta::CumulativeToDelta;
use crate::processor::metric_start_time::MetricStartTime;
use crate::receiver::prometheus::SCOPE;
use crate::{Consumer, Exports};

const TARGET: SourceId = SourceId { key: 7, replica: 0 };
const SUBTRACTING: &str = r#"strategy = "subtract_initial_point""#;

/// A processor, wrapped as in the registry, whose output is collected.
struct Node<T: Transform<Signal = otlp::Otlp>> {
    component: TransformComponent<Counted<T>>,
    setup: Setup,
    input: Consumer,
    output: Consumer,
    collected: CollectedTelemetry,
}

impl<T: Transform<Signal = otlp::Otlp, Exports = Exports>> Node<T> {
    fn start(arguments: &str) -> Self {
        let (output, collected) = (Consumer::new("exporter"), CollectedTelemetry::default());
        output.fill(collected.clone());

        let setup = Setup::detached("processor", Path::new("/nowhere"), Services::default());
        let built = TransformComponent::<Counted<T>>::build(Self::decode(arguments, &output), &setup);
        let (component, exports) = built.unwrap();
        Self { component, setup, input: exports.input, output, collected }
    }

    fn decode(arguments: &str, output: &Consumer) -> T::Arguments {
        let mut scope = syntax::Scope::new();
        scope.insert("exporter", syntax::Value::capsule(output.clone()));

        syntax::decode_str(&format!("{arguments}\noutput {{ metrics = [exporter] }}"), &scope).unwrap()
    }

    fn reload(&self, arguments: &str) {
        self.component.update(&Self::decode(arguments, &self.output), &self.setup).unwrap();
    }

    /// Processes a scrape, and returns the output as JSON.
    fn process(&self, scrape: Telemetry) -> Vec<String> {
        self.input.consume(scrape);

        let parts = self.collected.take().into_iter().flat_map(Telemetry::into_parts);
        parts.map(|part| otlp::to_json(Kind::Metrics, &part.bytes)).collect()
    }

    /// Calls `action` with the state, which it finds as a scraping component does.
    fn with_state<R>(&self, action: impl Fn(&dyn SourceState) -> R) -> R {
        let mut result = None;
        let next = Fanout::new(vec![self.input.clone()], &self.setup).unwrap();
        next.for_each_state(Kind::Metrics, |state| result = Some(action(state)));

        result.unwrap()
    }

    fn export(&self, max_bytes: usize) -> Option<Vec<u8>> {
        self.with_state(|state| state.export(TARGET, max_bytes))
    }

    fn import(&self, bytes: Option<&[u8]>) {
        self.with_state(|state| state.import(TARGET, bytes));
    }

    fn hand_over(&self, next: &Self) {
        next.import(self.export(usize::MAX).as_deref());
    }
}

/// Returns a scrape with a series of each cumulative type. The job distinguishes targets with the same URL.
fn scrape_of(job: &str, round: u64, version: &str) -> Telemetry {
    let total = round * round;
    let point = |mut fields: serde_json::Value| {
        fields["timeUnixNano"] = (round * 1_000_000_000).to_string().into();
        json!({"aggregationTemporality": 2, "dataPoints": [fields]})
    };
    let sum = |fields| {
        let mut sum = point(fields);
        sum["isMonotonic"] = true.into();
        sum
    };

    let buckets = json!({"offset": -2, "bucketCounts": [total, 0, round]});
    let metrics = json!([
        {"name": "int", "sum": sum(json!({"asInt": total}))},
        {"name": "double", "sum": sum(json!({"asDouble": total as f64 / 2.0}))},
        {"name": "explicit", "histogram": point(json!({
            "count": total + round, "sum": total, "bucketCounts": [total, round], "explicitBounds": [0.5],
        }))},
        {"name": "exponential", "exponentialHistogram": point(json!({
            "count": total + 2 * round, "sum": total, "scale": -1, "zeroCount": round, "negative": buckets,
        }))},
    ]);
    let request = json!({"resourceMetrics": [{
        "resource": {"attributes": [{"key": "service.name", "value": {"stringValue": job}}]},
        "scopeMetrics": [{"scope": {"name": SCOPE[0], "version": version}, "metrics": metrics}],
    }]});

    let bytes = otlp::from_json(Kind::Metrics, request.to_string().as_bytes()).unwrap();
    let origin = Arc::new(Origin { target: Some(TARGET), ..Origin::default() });
    let scrape = Telemetry::validate(Kind::Metrics, bytes.into()).unwrap();
    scrape.with_origin_and_receipt(Some(origin), &model::Receipt::default())
}

fn scrape(round: u64) -> Telemetry {
    scrape_of("shop", round, SCOPE[1])
}

fn check_moves<T: Transform<Signal = otlp::Otlp, Exports = Exports>>(arguments: &str) {
    let [reference, a, b] = [(); 3].map(|()| Node::<T>::start(arguments));

    // The target also moves on before its first scrape, and returns to a node that has older state.
    let owners = [&a, &a, &b, &b, &a, &a, &b];
    for (round, owner) in (1..).zip(owners) {
        let expected = reference.process(scrape(round));
        assert_eq!(expected.is_empty(), round == 1);
        assert_eq!(owner.process(scrape(round)), expected, "round {round}");

        match round {
            2 | 6 => a.hand_over(&b),
            3 => {
                b.hand_over(&a);
                a.hand_over(&b);
            }
            4 => b.hand_over(&a),
            _ => {}
        }
    }
}

#[test]
fn moves_do_not_change_deltas() {
    check_moves::<CumulativeToDelta>("");
}

#[test]
fn moves_do_not_change_start_times_or_totals() {
    check_moves::<MetricStartTime>(SUBTRACTING);
}

#[test]
fn jobs_with_the_same_url_move_separately() {
    let [reference, a, b] = [(); 3].map(|()| Node::<CumulativeToDelta>::start(""));
    let check = |owner: &Node<CumulativeToDelta>, job, round| {
        let scrape = || scrape_of(job, round, SCOPE[1]);
        assert_eq!(owner.process(scrape()), reference.process(scrape()), "{job}, round {round}");
    };

    check(&a, "first", 1);
    check(&a, "second", 1);
    a.hand_over(&b);
    check(&b, "first", 2);
    check(&a, "second", 2);
    a.hand_over(&b);
    check(&b, "first", 3);
    check(&b, "second", 3);
}

#[test]
fn target_that_returns_without_valid_state_repeats_nothing() {
    let donor = Node::<CumulativeToDelta>::start("");
    donor.process(scrape(2));
    let state = donor.export(usize::MAX).unwrap();

    for received in [None, Some(&state[..state.len() - 1]), Some(&[9][..])] {
        let node = Node::<CumulativeToDelta>::start("");
        node.process(scrape(1));
        node.import(received);

        assert_eq!(node.process(scrape(5)), [""; 0]);
    }
}

#[test]
fn state_that_does_not_fit_is_cut_between_series() {
    let [a, b] = [(); 2].map(|()| Node::<CumulativeToDelta>::start(""));
    a.process(scrape(1));
    let max_bytes = a.export(usize::MAX).unwrap().len() - 1;

    let state = a.export(max_bytes).unwrap();
    assert!(state.len() <= max_bytes);
    b.import(Some(&state));

    assert_eq!(b.process(scrape(2)).concat().matches("dataPoints").count(), 3);
}

#[test]
fn damaged_state_causes_no_panic() {
    fn check<T: Transform<Signal = otlp::Otlp, Exports = Exports>>(arguments: &str) {
        let node = Node::<T>::start(arguments);
        node.process(scrape(1));
        let state = node.export(usize::MAX).unwrap();

        for (index, mask) in (0..state.len()).flat_map(|index| [(index, 0x01), (index, 0x80)]) {
            let mut damaged = state.clone();
            damaged[index] ^= mask;
            node.import(None);
            node.import(Some(&damaged));
            node.process(scrape(2));

            assert!(!node.process(scrape(3)).is_empty(), "byte {index}");
        }
    }

    check::<CumulativeToDelta>("");
    check::<MetricStartTime>(SUBTRACTING);
}

#[test]
fn deltas_continue_across_an_upgrade() {
    let [reference, old, new] = [(); 3].map(|()| Node::<CumulativeToDelta>::start(""));
    reference.process(scrape(1));
    old.process(scrape_of("shop", 1, "1.0.0"));
    old.hand_over(&new);

    assert_eq!(new.process(scrape(2)), reference.process(scrape(2)));
}

#[test]
fn reload_keeps_the_state() {
    fn check<T: Transform<Signal = otlp::Otlp, Exports = Exports>>(before: &str, after: &str) {
        let [reference, node] = [(); 2].map(|()| Node::<T>::start(before));
        assert_eq!(node.process(scrape(1)), reference.process(scrape(1)));

        node.reload(after);
        assert_eq!(node.process(scrape(2)), reference.process(scrape(2)));
    }

    check::<CumulativeToDelta>("", r#"max_staleness = "9m""#);
    check::<MetricStartTime>(SUBTRACTING, &format!("{SUBTRACTING}\ngc_interval = \"9m\""));
}
