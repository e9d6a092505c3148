//! `contract.sink`: a component that exposes the mock queue which the checks control.

use component::{
    BuildError, Component, Context, Event, MetricsReceiver, Receiver, Registration, Replicas, RunError, Setup,
};
use model::flow::{Capacity, Consume, Downstream as _, Samples, Signal as _};
use model::logs::Logs;
use model::profiles::Profiles;
use otlp::{Kind, Otlp};
use syntax::{Block, Value};
use testkit::{CollectedLines, CollectedProfiles, CollectedTelemetry, MockQueue};

use crate::neighbor::Neighbor;
use crate::transforms::Recorder;

/// The registrations of `contract.sink`, `contract.neighbor` and `contract.recorder`.
pub(crate) static COMPONENTS: &[Registration] = &[
    Registration::of::<Sink>(Replicas::Local),
    Registration::of::<Neighbor>(Replicas::Local),
    Registration::of::<Recorder>(Replicas::Local),
];
/// The block that instantiates the sink.
pub(crate) const BLOCK: &str = "\ncontract.sink \"end\" { }\n";

/// Returns the expression for the sink's receiver of this type.
pub(crate) fn receiver_of(type_name: &str) -> &'static str {
    match type_name {
        name if name.contains(Logs::RECEIVER) => "contract.sink.end.logs",
        name if name.contains(Profiles::RECEIVER) => "contract.sink.end.profiles",
        name if name.contains(Otlp::RECEIVER) => "contract.sink.end.input",
        _ => "contract.sink.end.metrics",
    }
}

/// The items that the sink has received, of any signal. Clones share their state.
#[derive(Clone)]
pub(crate) struct CollectedItems {
    samples: MockQueue,
    lines: CollectedLines,
    profiles: CollectedProfiles,
    telemetry: CollectedTelemetry,
}

impl CollectedItems {
    pub fn new(queue: &MockQueue) -> Self {
        Self {
            samples: queue.clone(),
            lines: CollectedLines::with(queue.clone()),
            profiles: CollectedProfiles::with(queue.clone()),
            telemetry: CollectedTelemetry::with(queue.clone()),
        }
    }

    /// Removes the items. Returns the text of each log record, the name of each sample, the labels of each
    /// profile, and the JSON of each OTLP request with spans or metrics.
    pub fn take(&self) -> Vec<String> {
        let mut texts: Vec<String> = self.lines.take().into_iter().map(|line| line.text).collect();
        texts.extend(self.profiles.take().iter().map(|profile| profile.labels.to_string()));
        for batch in self.samples.take() {
            texts.extend(batch.iter().map(|(series, ..)| series.metric_name().to_owned()));
        }

        for telemetry in self.telemetry.take() {
            let kind = telemetry.kind();
            if kind != Kind::Logs {
                texts.extend(telemetry.parts().iter().map(|part| otlp::to_json(kind, &part.bytes)));
                continue;
            }

            for record in telemetry.log_records() {
                texts.extend(record.body().map(|body| body.to_text().into_owned()));
            }
        }
        texts
    }
}

#[derive(Block, Clone, Debug, Default, PartialEq)]
pub(crate) struct Arguments {}

#[derive(Block, Clone, Debug, PartialEq)]
pub(crate) struct Exports {
    #[syntax(required)]
    pub metrics: MetricsReceiver,
    #[syntax(required)]
    pub logs: Receiver<Logs>,
    #[syntax(required)]
    pub profiles: Receiver<Profiles>,
    #[syntax(required)]
    pub input: Receiver<Otlp>,
}

impl Exports {
    /// Returns receivers that pass all signals to one consumer.
    pub fn filled_with<C>(consumer: &C, setup: &Setup) -> Self
    where
        C: Consume<Samples> + Consume<Logs> + Consume<Profiles> + Consume<Otlp> + Clone + 'static,
    {
        let exports = Self {
            metrics: setup.receiver(),
            logs: setup.receiver(),
            profiles: setup.receiver(),
            input: setup.receiver(),
        };

        exports.metrics.fill(consumer.clone());
        exports.logs.fill(consumer.clone());
        exports.profiles.fill(consumer.clone());
        exports.input.fill(consumer.clone());
        exports
    }
}

pub(crate) struct Sink;

impl Component for Sink {
    const NAME: &'static str = "contract.sink";
    type Arguments = Arguments;
    type Exports = Exports;

    fn build(_: Arguments, setup: &Setup) -> Result<(Self, Exports), BuildError> {
        let metrics = setup.receiver();
        let logs = setup.receiver();
        let profiles = setup.receiver();
        let input = setup.receiver();
        let collected = setup
            .services()
            .get::<CollectedItems>()
            .ok_or_else(|| BuildError::new("the `CollectedItems` service is not registered"))?;

        metrics.fill(collected.samples.clone());
        logs.fill(collected.lines.clone());
        profiles.fill(collected.profiles.clone());
        input.fill(collected.telemetry.clone());
        Ok((Self, Exports { metrics, logs, profiles, input }))
    }

    async fn run(self, mut context: Context<Self>) -> Result<(), RunError> {
        while !matches!(context.next().await, Event::Stop(_)) {}
        Ok(())
    }
}

/// Returns the capacity of the receiver in a component's exports, if there is one.
pub(crate) fn receiver_capacity(name: &str, exports: &Value) -> Option<Capacity> {
    // A connector is checked for the signal that it consumes, not the one that it emits.
    let kinds: &[Kind] = if name.starts_with("otelcol.connector.") { &[Kind::Traces] } else { &Kind::ALL };
    let mut result = None;
    crate::for_each_value(exports, &mut |value| {
        let metrics = || value.downcast::<MetricsReceiver>().map(|receiver| receiver.capacity(()));
        let logs = || value.downcast::<Receiver<Logs>>().map(|receiver| receiver.capacity(()));
        let profiles = || value.downcast::<Receiver<Profiles>>().map(|receiver| receiver.capacity(()));
        let worst = |receiver: &Receiver<Otlp>| {
            let mut capacities = kinds.iter().map(|kind| receiver.capacity(*kind));
            capacities.find(|capacity| *capacity != Capacity::Available).unwrap_or(Capacity::Available)
        };
        let input = || value.downcast::<Receiver<Otlp>>().map(|receiver| worst(&receiver));
        result = result.or_else(metrics).or_else(logs).or_else(profiles).or_else(input);
    });
    result
}
