//! The OTLP flow of a run: numbered log records are posted to the initial nodes and verified at a receiver.

mod records;
mod report;
mod sender;

use std::fmt::Write as _;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::BoxFuture;
use loadtest::engine::{Check, CheckResult};
use loadtest::local_cluster::{NODE_VARIABLE, Node};
use loadtest::receiver::Receiver;
use loadtest::report::Report;
use loadtest::scenario::{Action, Scenario};
use parking_lot::Mutex;
use process_kit::port::PortReservation;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use records::RecordStates;
use sender::Sender;

/// The maximum number of records per second. The verifier keeps one bit per record.
pub const MAX_OTLP_RATE: u64 = 100_000;
/// How long the final drain waits without progress. It exceeds the exporter's maximum backoff.
const DRAIN_IDLE_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The senders, receiver and verifier of a run. Dropping it stops them.
#[derive(Debug)]
pub(super) struct OtlpFlow {
    rate: u64,
    /// The OTLP port of each initial node.
    ports: Vec<PortReservation>,
    /// The number of nodes, including those that join later.
    all_nodes: usize,
    ledger: Arc<RecordStates>,
    receiver: Receiver,
    stop: Arc<AtomicBool>,
    senders: Mutex<JoinSet<()>>,
}

impl OtlpFlow {
    pub(super) async fn new(scenario: &Scenario, rate: u64) -> io::Result<Self> {
        let ledger = Arc::new(RecordStates::new(scenario.nodes()));
        let receiver = Receiver::start(ledger.clone()).await?;
        let reservations =
            (0..scenario.nodes()).map(|_| PortReservation::reserve()).collect::<Result<Vec<_>, _>>()?;
        let joins = scenario.steps.iter().map(|step| match step.action {
            Action::Join(count) => count,
            _ => 0,
        });
        Ok(Self {
            rate,
            ports: reservations,
            all_nodes: scenario.nodes() + joins.sum::<usize>(),
            ledger,
            receiver,
            stop: Arc::default(),
            senders: Mutex::default(),
        })
    }

    /// Stops the senders after their current request, and waits for the records in flight.
    async fn wait_for_records(&self) {
        self.stop.store(true, Ordering::Relaxed);
        let senders = std::mem::take(&mut *self.senders.lock());
        // After a timeout, the report counts the pending records as unacknowledged.
        let _ = timeout(DRAIN_IDLE_TIMEOUT, senders.join_all()).await;
        let (mut pending, mut last_progress) = (self.ledger.pending(), Instant::now());
        while pending > 0 && last_progress.elapsed() < DRAIN_IDLE_TIMEOUT {
            sleep(POLL_INTERVAL).await;
            let remaining = self.ledger.pending();
            if remaining != pending {
                (pending, last_progress) = (remaining, Instant::now());
            }
        }
    }
}

impl Check for OtlpFlow {
    fn name(&self) -> &'static str {
        "otlp"
    }

    /// Returns the pipeline. Each node looks up its port by name, so the text is the same on all nodes. Nodes
    /// that join later receive no records and listen on an ephemeral port.
    fn configuration(&self) -> String {
        let mut endpoints = String::new();
        for index in 0..self.all_nodes {
            let port = self.ports.get(index).map_or(0, PortReservation::number);
            let _ = writeln!(endpoints, "\t\t\t\"node-{}\" = \"127.0.0.1:{port}\",", index + 1);
        }
        let address = self.receiver.address();
        format!(
            r#"
otelcol.receiver.otlp "records" {{
	http {{
		endpoint = {{
{endpoints}		}}[sys.env("{NODE_VARIABLE}")]
	}}

	output {{
		logs = [otelcol.processor.batch.records.input]
	}}
}}

otelcol.processor.batch "records" {{
	output {{
		logs = [otelcol.exporter.otlphttp.records.input]
	}}
}}

otelcol.storage.file "records" {{ }}

otelcol.exporter.otlphttp "records" {{
	client {{
		endpoint    = "http://{address}"
		compression = "none"
	}}

	sending_queue {{
		storage = otelcol.storage.file.records.handler
	}}
}}
"#
        )
    }

    /// Starts one sender for each initial node.
    fn begin(&self, nodes: &[Arc<Node>]) {
        let mut senders = self.senders.lock();
        for (stream, (node, port)) in nodes.iter().zip(&self.ports).enumerate() {
            let sender = Sender {
                node: Arc::clone(node),
                url: format!("http://{}/v1/logs", port.address()),
                stream,
                rate: self.rate.div_ceil(self.ports.len() as u64),
                ledger: Arc::clone(&self.ledger),
                stop: Arc::clone(&self.stop),
            };
            senders.spawn(sender.run());
        }
    }

    fn receiver(&self) -> Option<&Receiver> {
        Some(&self.receiver)
    }

    fn drain(&self, _: Range<i64>) -> BoxFuture<'_, ()> {
        Box::pin(self.wait_for_records())
    }

    fn result(&self, _: &Report) -> CheckResult {
        let report = self.ledger.report();
        CheckResult::new(report.passed, &report)
    }
}
