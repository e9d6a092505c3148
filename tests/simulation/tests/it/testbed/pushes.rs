//! Senders whose requests reach random nodes, and a database that rejects samples out of order.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::sync::Arc;
use std::time::Duration;

use component::{BuildError, Component, Context, Fanout, MetricsReceiver, NoExports, RunError, Setup};
use http::Response;
use http::request::Parts;
use loadtest::receiver::{decompress, wire};
use model::Receipt;
use model::flow::{Consume as _, Downstream as _, Samples};
use model::{Batch, LayoutBuilder};
use parking_lot::Mutex;
use rig::chaos::NodeNumber;
use syntax::Block;
use tokio::time::sleep;

use super::surroundings::Uplink;
use crate::virtual_time::now_ms;

/// The number of instances of a sender. Each has one series.
const INSTANCES: u64 = 6;
/// The first source of `prometheus.receive_http`.
const FIRST_PUSH_SOURCE: u64 = 0x7265_6365_6976_6500;

/// A client that sends one request at a time.
#[derive(Clone, Copy, Debug)]
pub struct Sender {
    /// Its metric, which is also its tenant.
    pub name: &'static str,
    /// The time from a response to the next request.
    pub interval: Duration,
    pub protocol: Protocol,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// The response waits for the owners. The samples are an hour old, as those of an agent that catches up.
    RemoteWrite,
    /// Each instance has its own source, and the response does not wait.
    Otlp,
}

/// A sample in the database.
#[derive(Clone, Debug)]
pub struct Stored {
    pub timestamp: i64,
    pub value: f64,
    pub arrival: i64,
    pub node: NodeNumber,
}

/// A running `prometheus.simulated`.
#[derive(Clone)]
struct Entrance {
    uplink: Arc<Uplink>,
    next: Arc<Fanout<Samples>>,
}

/// The state of the senders and the database.
#[derive(Default)]
pub struct Pushes {
    /// The configuration of the nodes that start or reload next.
    pub config: Mutex<String>,
    /// A node that gets no requests and sends none.
    pub frozen: Mutex<Option<NodeNumber>>,
    /// A tenant whose requests get 429.
    pub throttled: Mutex<Option<&'static str>>,
    /// The samples of each series, by its host, tenant, name and instance.
    pub stored: Mutex<BTreeMap<[String; 4], Vec<Stored>>>,
    /// The samples that were out of order.
    pub rejected: Mutex<Vec<String>>,
    entrances: Mutex<Vec<Entrance>>,
}

impl Pushes {
    /// Runs a sender until `stop` returns true. Returns the number of samples that were acknowledged. Their
    /// values are the times of their requests.
    pub async fn run(&self, sender: Sender, seed: u64, stop: impl Fn() -> bool) -> usize {
        let layouts = Vec::from_iter((0..INSTANCES).map(|instance| {
            let mut layout = LayoutBuilder::default();
            let instance = instance.to_string();
            let labels = [("__name__", sender.name), ("instance", &*instance), ("team", sender.name)];
            layout.push(labels.into_iter()).unwrap();
            Arc::new(layout.finish())
        }));

        let mut samples = 0;
        while !stop() {
            sleep(sender.interval).await;
            let Some(entrance) = self.choose(hash((seed, sender.name, now_ms()))) else { continue };

            let (stored, is_stored) = tokio::sync::oneshot::channel();
            let receipt = match sender.protocol {
                Protocol::RemoteWrite => Receipt::awaited(move |is_safe, _| _ = stored.send(is_safe)),
                Protocol::Otlp => Receipt::default(),
            };
            for (instance, layout) in (0..).zip(&layouts) {
                let (source, age) = match sender.protocol {
                    Protocol::RemoteWrite => (FIRST_PUSH_SOURCE + instance, 3_600_000),
                    Protocol::Otlp => (hash((sender.name, instance)), 0),
                };
                let batch = Batch::new(source, layout.clone(), now_ms() - age, [now_ms() as f64]);
                entrance.next.consume(Batch { receipt: receipt.clone(), ..batch });
            }
            receipt.acknowledge();
            if sender.protocol == Protocol::RemoteWrite {
                assert_eq!(is_stored.await, Ok(true));
            }
            samples += layouts.len();
        }
        samples
    }

    /// Returns one of the nodes, unless it would respond with 503.
    fn choose(&self, random: u64) -> Option<Entrance> {
        let frozen = *self.frozen.lock();
        let mut entrances = self.entrances.lock().clone();
        entrances.retain(|entrance| !entrance.uplink.is_severed() && Some(entrance.uplink.node) != frozen);

        let entrance = entrances.swap_remove(random as usize % entrances.len());
        entrance.next.all_have_capacity(()).then_some(entrance)
    }

    /// Handles a write request. As Mimir does, it stores the valid samples of any request.
    pub async fn store(&self, node: NodeNumber, head: &Parts, body: &[u8]) -> Response<String> {
        while *self.frozen.lock() == Some(node) {
            sleep(Duration::from_millis(50)).await;
        }

        let respond = |status: u16, text: &str| Response::builder().status(status).body(text.into()).unwrap();
        let tenant = head.headers.get("x-scope-orgid").map_or("", |tenant| tenant.to_str().unwrap());
        if *self.throttled.lock() == Some(tenant) {
            return respond(429, "ingestion rate limit exceeded");
        }

        let mut request = Vec::new();
        let length = decompress(body, &mut request).unwrap();
        let (mut stored, mut rejected) = (self.stored.lock(), self.rejected.lock());
        let rejected_before = rejected.len();

        for series in wire::series(&request[..length]).map(Result::unwrap) {
            let label = |name| series.labels().map(Result::unwrap).find(|label| label.0 == name).unwrap().1;
            let key =
                [head.uri.host().unwrap(), tenant, label("__name__"), label("instance")].map(String::from);
            let samples = stored.entry(key.clone()).or_default();

            for wire::Sample { ts_ms: timestamp, bits } in series.samples().map(Result::unwrap) {
                match samples.last() {
                    Some(last) if last.timestamp > timestamp => {
                        rejected.push(format!("{key:?} at {timestamp} from {node}, after {last:?}"));
                    }
                    Some(last) if last.timestamp == timestamp => {}
                    _ => samples.push(Stored {
                        timestamp,
                        value: f64::from_bits(bits),
                        arrival: now_ms(),
                        node,
                    }),
                }
            }
        }
        if rejected.len() > rejected_before { respond(400, "out of order sample") } else { respond(204, "") }
    }
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// `prometheus.simulated`, which stands for the servers that receive pushed samples.
pub struct Receiver(Entrance);

#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// The components that get the samples.
    #[syntax(required)]
    forward_to: Vec<MetricsReceiver>,
}

impl Component for Receiver {
    const NAME: &'static str = "prometheus.simulated";
    type Arguments = Arguments;
    type Exports = NoExports;

    fn build(arguments: Arguments, setup: &Setup) -> Result<(Self, NoExports), BuildError> {
        let entrance = Entrance {
            uplink: (*setup.services().get::<Arc<Uplink>>().unwrap()).clone(),
            next: Arc::new(Fanout::new(arguments.forward_to, setup).unwrap()),
        };
        Ok((Self(entrance), NoExports {}))
    }

    async fn run(self, mut context: Context<Self>) -> Result<(), RunError> {
        let uplink = self.0.uplink.clone();
        let entrances = &uplink.surroundings.pushes.entrances;
        entrances.lock().push(self.0);
        context.health().healthy("receiving");

        context.stopped().await;
        entrances.lock().retain(|other| !Arc::ptr_eq(&other.uplink, &uplink));
        Ok(())
    }
}
