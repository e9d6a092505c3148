//! Tests the dead ends that concern one source: its own rules, its `forward_to`, and filters that it shares.

use std::sync::LazyLock;
use std::time::Duration;

use component::{
    Buffering, BuildError, Fanout, Flush, MetricsReceiver, Parts, Registration, RelabelRules, Replicas,
    Setup, Transform, TransformComponent,
};
use model::Batch;
use model::flow::{Consume as _, Samples};
use parking_lot::Mutex;
use syntax::Block;

use super::{ALLOW_NO_OUTPUT, DESTINATION, FILTER, Observer, keep, receiver, relabel};
use crate::testing::TestNode;

const SHOP: &str = "test.source.shop";
const BANK: &str = "test.source.bank";

#[derive(Block, Clone, Debug, PartialEq)]
struct Arguments {
    /// The receivers.
    forward_to: Vec<MetricsReceiver>,
    /// The rules that decide whether a batch is forwarded.
    relabel_rules: Option<RelabelRules>,
}

#[derive(Block, Clone, Debug, PartialEq)]
struct Exports {
    /// The input.
    #[syntax(required)]
    receiver: MetricsReceiver,
}

/// Applies `relabel_rules` as the log sources do. With `BUFFERS`, each batch waits for the next one.
struct Fake<const BUFFERS: bool> {
    rules: Option<RelabelRules>,
    buffer: Mutex<Option<Batch>>,
}

impl<const BUFFERS: bool> Transform for Fake<BUFFERS> {
    const NAME: &'static str = if BUFFERS { "test.buffer" } else { "test.source" };
    const ACTIVITY: &'static str = "running";
    type Signal = Samples;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, _: &Setup) -> Result<Self, BuildError> {
        Ok(Self { rules: arguments.relabel_rules.clone(), buffer: Mutex::default() })
    }

    fn outputs(arguments: &Arguments) -> Vec<MetricsReceiver> {
        arguments.forward_to.clone()
    }

    fn exports(&self, receiver: MetricsReceiver) -> Exports {
        Exports { receiver }
    }

    fn apply(&self, batch: Batch, next: &Fanout) {
        let mut labels = batch.layout.iter().next().unwrap().to_labels().to_builder();
        if self.rules.as_ref().is_some_and(|rules| !rules.apply(&mut labels)) {
            return;
        }

        let due = if BUFFERS { self.buffer.lock().replace(batch) } else { Some(batch) };
        if let Some(batch) = due {
            next.consume(batch);
        }
    }

    fn parts(&self) -> Parts<'_, Samples> {
        Parts { buffer: BUFFERS.then_some(self), ..Parts::default() }
    }
}

impl<const BUFFERS: bool> Buffering<Samples> for Fake<BUFFERS> {
    fn tick(&self) -> Option<Duration> {
        Some(Duration::from_secs(3600))
    }

    fn release(&self, _: Flush, _: &Fanout) {}

    fn has_buffered_data(&self) -> bool {
        self.buffer.lock().is_some()
    }
}

/// A destination like `otelcol.exporter.debug`, which uses its fan-out only for live debugging.
struct Printer;

impl Transform for Printer {
    const NAME: &'static str = "test.printer";
    const ACTIVITY: &'static str = "printing";
    const IS_DESTINATION: bool = true;
    type Signal = Samples;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(_: &Arguments, _: &Setup) -> Result<Self, BuildError> {
        Ok(Self)
    }

    fn outputs(_: &Arguments) -> Vec<MetricsReceiver> {
        Vec::new()
    }

    fn exports(&self, receiver: MetricsReceiver) -> Exports {
        Exports { receiver }
    }

    fn apply(&self, batch: Batch, next: &Fanout) {
        next.consume(batch);
    }
}

async fn start(config: &str) -> Observer {
    static FAKES: &[Registration] = &[
        Registration::of::<TransformComponent<Fake<false>>>(Replicas::Local),
        Registration::of::<TransformComponent<Fake<true>>>(Replicas::Local),
        Registration::of::<TransformComponent<Printer>>(Replicas::Local),
    ];
    static FAMILIES: LazyLock<Vec<&[Registration]>> =
        LazyLock::new(|| vec![FAKES, prometheus_components::COMPONENTS]);

    Observer::of(TestNode::start_with(config, &FAMILIES).await)
}

fn source(label: &str, receivers: &[&str], other_lines: &str) -> String {
    let receivers: Vec<String> = receivers.iter().map(|label| receiver(label)).collect();
    format!("test.source \"{label}\" {{\nforward_to = [{}]\n{other_lines}}}\n", receivers.join(", "))
}

/// A filter whose second rule keeps `regex`, with the source `bank` and a destination.
fn shared_filter(regex: &str) -> String {
    let rules = keep("__name__", ".+") + &keep("__name__", regex);
    source("bank", &["filter"], "") + &relabel("filter", &["out"], &rules) + DESTINATION
}

/// Two sources that use the same rules, of which the second keeps `regex`.
fn sources_with_rules(regex: &str) -> String {
    let argument = "relabel_rules = prometheus.relabel.rules.rules\n";
    let rules = relabel("rules", &[], &(keep("__name__", ".+") + &keep("__name__", regex)));
    source("shop", &["out"], argument) + &source("bank", &["out"], argument) + &rules + DESTINATION
}

fn send_from_both(node: &TestNode) {
    node.send(SHOP, &["orders"]);
    node.send(BANK, &["loans"]);
}

#[tokio::test]
async fn source_whose_rules_drop_everything_names_the_rule() {
    let mut observer = start(&sources_with_rules("loans")).await;

    observer.run_with(25, send_from_both);
    assert_eq!(observer.degraded(), [SHOP]);
    assert_eq!(
        observer.node.health(SHOP).message,
        "running; forwarded nothing in 20s, because of relabel_rules rule 2 (keep where __name__ matches \
         \"loans\")"
    );
    observer.node.get("/-/healthy").await;

    observer.node.load(&sources_with_rules("loans|orders")).await;
    observer.run_with(5, |_| {});
    assert_eq!(observer.degraded(), [""; 0]);
}

#[tokio::test]
async fn idle_source_is_not_reported_for_the_rules_that_it_shares() {
    let mut observer = start(&sources_with_rules("typo")).await;

    observer.run_with(30, |node| node.send(SHOP, &["orders"]));

    assert_eq!(observer.degraded(), [SHOP]);
}

#[tokio::test]
async fn source_rules_that_have_kept_something_get_a_long_timeout() {
    let mut observer = start(&sources_with_rules("loans")).await;
    observer.run_with(5, |node| node.send(SHOP, &["loans"]));

    observer.run_with(290, send_from_both);
    assert_eq!(observer.degraded(), [""; 0]);

    observer.run_with(20, send_from_both);
    assert_eq!(observer.degraded(), [SHOP]);
}

#[tokio::test]
async fn source_without_receivers_is_reported_only_if_it_has_data() {
    let mut observer = start(&(source("shop", &[], "") + &source("bank", &[], ""))).await;

    observer.run_with(25, |node| node.send(SHOP, &["orders"]));
    assert_eq!(observer.degraded(), [SHOP]);
    assert_eq!(
        observer.node.health(SHOP).message,
        "running; forwarded no samples in 20s (5 dropped), because forward_to is empty"
    );
    observer.node.get("/-/healthy").await;

    for fixed in [source("shop", &[], ALLOW_NO_OUTPUT), source("shop", &["out"], "") + DESTINATION] {
        observer.node.load(&fixed).await;
        observer.run_with(5, |_| {});
        assert_eq!(observer.degraded(), [""; 0], "{fixed}");
    }
}

#[tokio::test]
async fn shared_filter_names_the_source_that_it_drops_and_the_rule() {
    let shop = source("shop", &["first"], "") + &relabel("first", &["filter"], "");
    let mut observer = start(&(shared_filter("loans") + &shop)).await;

    observer.run_with(25, send_from_both);
    assert_eq!(observer.degraded(), [FILTER]);

    let message = observer.node.health(FILTER).message;
    let reason = "batch; forwarded no samples from test.source.shop in 20s (5 dropped), because of rule 2 \
                  (keep where __name__ matches \"loans\")";
    assert!(message.ends_with(reason), "{message}");
    observer.node.get("/-/healthy").await;

    observer.node.load(&(shared_filter("loans|orders") + &shop)).await;
    observer.run_with(15, |node| node.send(BANK, &["loans"]));
    assert_eq!(observer.degraded(), [""; 0]);
}

#[tokio::test]
async fn shared_filter_is_healthy_if_the_dropped_source_has_another_outlet_or_a_comment() {
    for shop in [source("shop", &["filter", "out"], ""), source("shop", &["filter"], ALLOW_NO_OUTPUT)] {
        let mut observer = start(&(shared_filter("loans") + &shop)).await;

        observer.run_with(400, send_from_both);

        assert_eq!(observer.degraded(), [""; 0], "{shop}");
    }
}

#[tokio::test]
async fn shared_filter_is_healthy_while_some_batches_of_each_source_pass() {
    let mut observer = start(&(shared_filter("loans") + &source("shop", &["filter"], ""))).await;

    observer.run_with(400, |node| {
        node.send(SHOP, &["loans"]);
        send_from_both(node);
    });

    assert_eq!(observer.degraded(), [""; 0]);
}

#[tokio::test]
async fn buffer_in_front_of_a_shared_filter_counts_as_the_sender() {
    let config = |other_receiver: &str| {
        shared_filter("loans")
            + &format!("test.source \"shop\" {{ forward_to = [test.buffer.b.receiver, {other_receiver}] }}\n")
            + "test.buffer \"b\" { forward_to = [prometheus.relabel.filter.receiver] }\n"
    };
    let mut observer = start(&config("")).await;

    observer.run_with(30, send_from_both);
    assert_eq!(observer.degraded(), [FILTER]);
    assert!(observer.node.health(FILTER).message.contains("no samples from test.buffer.b"));

    observer.node.load(&config(&receiver("out"))).await;
    observer.run_with(30, send_from_both);
    assert_eq!(observer.degraded(), [""; 0]);
}

#[tokio::test]
async fn transform_that_is_a_destination_accepts_its_input() {
    let with_printer = |config: String| config.replace("prometheus.echo", "test.printer");

    for (shop_receivers, expected) in [(&["filter", "out"][..], &[][..]), (&["filter"], &[FILTER])] {
        let config = source("shop", shop_receivers, "") + &shared_filter("loans");
        let mut observer = start(&with_printer(config)).await;

        observer.run_with(400, send_from_both);

        assert_eq!(observer.degraded(), expected);
    }
}
