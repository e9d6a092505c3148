//! The OTLP flow of a run: numbered log records are posted to the initial nodes and verified at a receiver.

mod records;
mod sender;

use std::fmt::Write as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use crate::engine::EngineError;
use crate::local_cluster::{NODE_VARIABLE, Node, system_error};
use crate::port::PortReservation;
use crate::receiver::Receiver;
use crate::report::OtlpReport;
use crate::scenario::{Action, Scenario};
use records::Ledger;
use sender::Sender;

/// The maximum number of records per second. The verifier keeps one bit per record.
pub const MAX_RATE: u64 = 100_000;
/// How long the final drain waits without progress. It exceeds the exporter's maximum backoff.
const DRAIN_IDLE_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The senders, receiver and verifier of a run. Dropping it stops them.
pub(crate) struct OtlpFlow {
    rate: u64,
    /// The OTLP port of each initial node.
    ports: Vec<PortReservation>,
    /// The number of nodes, including those that join later.
    all_nodes: usize,
    ledger: Arc<Ledger>,
    receiver: Receiver,
    stop: Arc<AtomicBool>,
    senders: Mutex<JoinSet<()>>,
}

impl OtlpFlow {
    pub(crate) async fn new(scenario: &Scenario) -> Result<Self, EngineError> {
        let ledger = Arc::new(Ledger::new(scenario.nodes()));
        let receiver = Receiver::start(ledger.clone()).await.map_err(EngineError::Receiver)?;
        let reservations = (0..scenario.nodes())
            .map(|_| PortReservation::reserve())
            .collect::<Result<Vec<_>, _>>()
            .map_err(|source| system_error("failed to reserve an OTLP port".to_owned(), source))?;
        let joins = scenario.steps.iter().map(|step| match step.action {
            Action::Join(count) => count,
            _ => 0,
        });
        Ok(Self {
            rate: scenario.otlp_rate,
            ports: reservations,
            all_nodes: scenario.nodes() + joins.sum::<usize>(),
            ledger,
            receiver,
            stop: Arc::default(),
            senders: Mutex::default(),
        })
    }

    /// Returns the pipeline. Each node looks up its port by name, so the text is the same on all nodes. Nodes
    /// that join later receive no records and listen on an ephemeral port.
    pub(crate) fn configuration(&self) -> String {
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
    pub(crate) fn begin(&self, nodes: &[Arc<Node>]) {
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

    pub(crate) fn receiver(&self) -> &Receiver {
        &self.receiver
    }

    /// Stops the senders after their current request, and waits for the records in flight.
    pub(crate) async fn drain(&self) {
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

    pub(crate) fn report(&self) -> OtlpReport {
        self.ledger.report()
    }
}
