//! The base for receivers that read log records from TCP, UDP or Unix sockets instead of serving HTTP.
//!
//! An implementation starts listeners and decodes their input. This module applies new arguments, provides
//! backpressure and metrics, and reports health.

mod connection;
mod listeners;

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use component::{
    BuildError, ClassifiedError, Component, Context, Event, Fanout, NoExports, RunError, Setup, StateLimit,
    detect_rejection,
};
use model::Receipt;
use model::flow::{Capacity, Consume as _, Downstream as _};
use otlp::{Kind, LogRecordWriter, Otlp, Part, RequestWriter, ScopeGroupWriter, Telemetry};
use prometheus::IntCounter;
use syntax::{Block, Stability};

use super::invalid_input::{InvalidCounter, InvalidReason};
use super::item_counters::{self, Outcome};
use crate::Output;
use crate::own_metrics::Identified;
pub use connection::{Connection, ReadBuffer};
pub use listeners::{Listeners, check_address};

/// How often health is updated.
const HEALTH_INTERVAL: Duration = Duration::from_secs(1);

/// A receiver that reads log records from sockets.
pub trait SocketReceiver: Send + Sync + 'static {
    /// The component name.
    const NAME: &'static str;
    /// The component's stability level.
    const STABILITY: Stability;
    /// The `transport` label of the receiver's metrics. An empty value omits the label.
    const TRANSPORT: &'static str = "";
    /// The component's arguments.
    type Arguments: Block + Clone + PartialEq + Send + Sync + 'static;

    /// Moves the `output` block out of the arguments.
    fn take_output(arguments: &mut Self::Arguments) -> Output;

    /// Starts the listeners.
    ///
    /// # Errors
    /// Fails if an address cannot be bound or the TLS files are unusable.
    fn listen(
        arguments: &Self::Arguments,
        pipeline: &Arc<Pipeline>,
        setup: &Setup,
        listeners: &mut Listeners,
    ) -> Result<(), BuildError>;
}

/// Encoded log records without a resource or a scope.
#[derive(Debug, Default)]
pub struct Records {
    /// The content of a `ScopeLogs` message.
    pub bytes: Vec<u8>,
    /// The number of records.
    pub count: usize,
}

impl Records {
    /// Adds a record, unless `fields` fails. `fields` writes the fields of a `LogRecord`.
    pub fn try_add<E>(
        &mut self,
        fields: impl FnOnce(&mut LogRecordWriter<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        let start = self.bytes.len();
        let result = ScopeGroupWriter::new(&mut self.bytes).log_record(fields);

        match result {
            Ok(()) => self.count += 1,
            Err(_) => self.bytes.truncate(start),
        }
        result
    }

    /// Wraps the records in an export request.
    pub fn into_telemetry(self, receipt: Receipt) -> Telemetry {
        let mut request = Vec::with_capacity(self.bytes.len() + 16);
        RequestWriter::new(&mut request).resource_group(|group| group.encoded_scope_group(&self.bytes));
        let part = Part { bytes: request.into(), items: self.count, origin: None, receipt };
        Telemetry::from_part(Kind::Logs, part)
    }
}

/// The downstream components and the limits that all listeners of a receiver share.
pub struct Pipeline {
    outputs: ArcSwap<Fanout<Otlp>>,
    accepted: IntCounter,
    rejected: IntCounter,
    invalid: InvalidCounter,
    /// The limit for the incomplete messages of all connections.
    incomplete_messages: StateLimit,
}

impl Pipeline {
    /// Whether the downstream components and the memory budget admit more input.
    pub fn has_capacity(&self) -> bool {
        self.outputs.load().capacity(Kind::Logs) == Capacity::Available && memory::budget().admits_input()
    }

    /// Whether any queue downstream lacks capacity.
    pub fn has_full_queue(&self) -> bool {
        !self.outputs.load().all_have_capacity(Kind::Logs)
    }

    /// Forwards the records, and returns whether the downstream components accepted them.
    pub fn forward(&self, records: Records, receipt: Receipt) -> bool {
        if records.count == 0 {
            receipt.acknowledge();
            return true;
        }
        self.forward_telemetry(records.into_telemetry(receipt))
    }

    /// Like [`Pipeline::forward`], for an export request.
    pub fn forward_telemetry(&self, telemetry: Telemetry) -> bool {
        let count = telemetry.items() as u64;
        let ((), is_rejected) = detect_rejection(|| self.outputs.load().consume(telemetry));
        let counter = if is_rejected { &self.rejected } else { &self.accepted };
        counter.inc_by(count);
        !is_rejected
    }

    /// Counts records that are dropped under backpressure.
    pub fn count_rejected(&self, records: usize) {
        self.rejected.inc_by(records as u64);
    }

    /// Counts invalid messages and logs a rate-limited warning. `error` must not quote a message.
    pub fn report_invalid(&self, reason: InvalidReason, count: u64, error: &str) {
        self.invalid.report(reason, count, error);
    }

    /// Like [`Pipeline::report_invalid`], but logs only at debug level.
    pub fn report_invalid_quietly(&self, reason: InvalidReason, count: u64, error: &str) {
        self.invalid.report_quietly(reason, count, error);
    }
}

/// Adapts a [`SocketReceiver`] to the `Component` trait.
pub struct SocketComponent<R: SocketReceiver> {
    /// The arguments without `output`, which can change while the connections stay open.
    arguments: R::Arguments,
    pipeline: Arc<Pipeline>,
    listeners: Listeners,
}

/// Debug information for the UI.
#[derive(Block, Clone, Debug, PartialEq)]
struct DebugInfo {
    listening_on: String,
}

impl<R: SocketReceiver> Component for SocketComponent<R> {
    const NAME: &'static str = R::NAME;
    const STABILITY: Stability = R::STABILITY;
    type Arguments = R::Arguments;
    type Exports = NoExports;

    fn build(mut arguments: R::Arguments, setup: &Setup) -> Result<(Self, NoExports), BuildError> {
        let output = R::take_output(&mut arguments);
        let outputs = Fanout::new(output.receivers(), setup).map_err(BuildError::new)?;
        let metrics = Identified::new("receiver", R::NAME, setup);
        let counter = |outcome: Outcome| {
            item_counters::register_single(&metrics, Kind::Logs, outcome, R::TRANSPORT)
                .map_err(BuildError::new)
        };
        // Always zero, as in the other receivers. Dashboards add it to the rejected records.
        counter(Outcome::Failed)?;

        let pipeline = Arc::new(Pipeline {
            outputs: ArcSwap::from_pointee(outputs),
            accepted: counter(Outcome::Accepted)?,
            rejected: counter(Outcome::Rejected)?,
            invalid: InvalidCounter::new(setup).map_err(BuildError::new)?,
            incomplete_messages: StateLimit::new(setup, "incomplete_messages", 8)?,
        });
        let mut listeners = Listeners::default();
        R::listen(&arguments, &pipeline, setup, &mut listeners)?;
        Ok((Self { arguments, pipeline, listeners }, NoExports {}))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        let mut health_ticks = tokio::time::interval(HEALTH_INTERVAL);
        let mut update_error: Option<ClassifiedError> = None;
        loop {
            tokio::select! {
                event = context.next() => match event {
                    Event::Update(arguments) => {
                        let updated = self.update(arguments, context.setup()).await;
                        update_error = updated.err().map(|error| {
                            context.health().reject_update(error);
                            context.health().get().error()
                        });
                    }
                    Event::Debug(reply) => reply.send(&DebugInfo { listening_on: self.addresses() }),
                    Event::Stop(_) => break,
                },
                _ = health_ticks.tick() => {}
            }
            self.report_health(context.setup(), update_error.clone());
        }
        self.listeners.stop().await;
        context.setup().release_resources();
        Ok(())
    }
}

impl<R: SocketReceiver> SocketComponent<R> {
    /// Returns the bound addresses, separated by commas.
    pub fn addresses(&self) -> String {
        self.listeners.addresses().join(", ")
    }

    /// Applies new arguments. If a listener cannot start, the previous arguments stay in effect.
    async fn update(&mut self, mut arguments: R::Arguments, setup: &Setup) -> Result<(), BuildError> {
        let output = R::take_output(&mut arguments);
        let outputs = Fanout::new(output.receivers(), setup).map_err(BuildError::new)?;
        if arguments != self.arguments {
            self.listeners.stop().await;
            if let Err(error) = R::listen(&arguments, &self.pipeline, setup, &mut self.listeners) {
                self.listeners.stop().await;
                if let Err(error) = R::listen(&self.arguments, &self.pipeline, setup, &mut self.listeners) {
                    setup.supervisor().fail(format!("cannot restore the previous listeners: {error}"));
                }
                return Err(error);
            }
            self.arguments = arguments;
        }
        self.pipeline.outputs.store(Arc::new(outputs));
        Ok(())
    }

    fn report_health(&self, setup: &Setup, update_error: Option<ClassifiedError>) {
        match update_error {
            Some(error) => setup.health().unhealthy(error),
            None if self.pipeline.outputs.load().capacity(Kind::Logs) != Capacity::Available => {
                setup.health().unhealthy(
                    "a downstream component is full: connections are paused and datagrams are dropped; \
                     check the health of the exporters",
                );
            }
            None => setup.health().healthy(format!("listening on {}", self.addresses())),
        }
    }
}

#[cfg(test)]
pub(super) mod testing {
    use std::path::Path;

    use component::Services;
    use syntax::{Scope, ToValue as _};
    use testkit::CollectedTelemetry;

    use super::*;
    use crate::Consumer;

    /// Starts a receiver whose output is collected in memory.
    pub fn start<R: SocketReceiver>(source: &str) -> (SocketComponent<R>, CollectedTelemetry) {
        let (consumer, collected) = (Consumer::new("to"), CollectedTelemetry::default());
        consumer.fill(collected.clone());
        let scope = Scope::new().with("to", vec![consumer.to_value()].to_value());
        let arguments = syntax::decode_str(&format!("{source}\noutput {{ logs = to }}"), &scope).unwrap();
        let setup = Setup::detached("x", Path::new("/nowhere"), Services::default());
        (SocketComponent::<R>::build(arguments, &setup).unwrap().0, collected)
    }

    /// Returns the number of invalid messages with this reason.
    pub fn invalid_count<R: SocketReceiver>(component: &SocketComponent<R>, reason: InvalidReason) -> u64 {
        component.pipeline.invalid.get(reason)
    }

    /// Returns the number of records that were passed to the output.
    pub fn accepted_count<R: SocketReceiver>(component: &SocketComponent<R>) -> u64 {
        component.pipeline.accepted.get()
    }

    /// Stops the listeners, as a shutdown does.
    pub async fn stop<R: SocketReceiver>(component: &mut SocketComponent<R>) {
        component.listeners.stop().await;
    }

    /// Validates the telemetry, and formats each record as its timestamp, body and attributes.
    pub fn format(telemetry: &Telemetry) -> Vec<String> {
        let validated = Telemetry::validate(Kind::Logs, telemetry.parts()[0].bytes.clone()).unwrap();
        assert_eq!(validated.items(), telemetry.items());
        let mut lines = Vec::new();
        for record in validated.log_records() {
            let mut line = format!("{} {} ", record.time(), record.body().unwrap_or_default().to_text());
            otlp::json_object(&record.attributes().to_vec(), &mut line);
            lines.push(line);
        }
        lines
    }

    /// Waits for `count` records and formats them.
    pub async fn wait_for(collected: &CollectedTelemetry, count: usize) -> Vec<String> {
        let (mut lines, started) = (Vec::new(), std::time::Instant::now());
        while lines.len() < count {
            assert!(started.elapsed() < Duration::from_secs(30), "received only {lines:?}");
            tokio::time::sleep(Duration::from_millis(5)).await;
            lines.extend(collected.take().iter().flat_map(format));
        }
        lines
    }
}
