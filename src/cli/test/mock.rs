//! Mocks for components with external effects: exports that a test provides, and recording receivers.

use std::collections::HashMap;
use std::sync::Arc;

use component::{Receiver, Registration, TestDoubles};
use model::flow::{Capacity, Consume, Samples, Signal, Visitor};
use model::logs::Logs;
use model::profiles::Profiles;
use otlp::{Kind, Otlp};
use parking_lot::Mutex;
use syntax::{Capsule, Field, Value};

use super::line::Line;
use crate::registry;

/// The components that are not mocked, because they only process their input.
const UNMOCKED_COMPONENTS: &[&str] = &[
    "discovery.relabel",
    "loki.enrich",
    "loki.process",
    "loki.relabel",
    "loki.secretfilter",
    "otelcol.exporter.loki",
    "otelcol.exporter.prometheus",
    "otelcol.receiver.loki",
    "otelcol.receiver.prometheus",
    "prometheus.aggregate",
    "prometheus.enrich",
    "prometheus.limit",
    "prometheus.relabel",
    "pyroscope.enrich",
    "pyroscope.relabel",
];
/// Families of such components, and their members that are mocked because they query other systems.
const UNMOCKED_FAMILIES: [&str; 2] = ["otelcol.processor.", "otelcol.connector."];
const MOCKED_MEMBERS: [&str; 2] = ["otelcol.processor.k8sattributes", "otelcol.processor.resourcedetection"];

/// Whether a component runs as it does in production.
pub fn is_real(name: &str) -> bool {
    // Modules are loaded from their real sources.
    name.starts_with("import.")
        || UNMOCKED_COMPONENTS.contains(&name)
        || UNMOCKED_FAMILIES.iter().any(|family| name.starts_with(family)) && !MOCKED_MEMBERS.contains(&name)
}

/// Returns all components, with the external ones mocked. Built once per process.
pub fn families() -> runtime::Families {
    static FAMILIES: std::sync::OnceLock<Vec<&'static [Registration]>> = std::sync::OnceLock::new();
    FAMILIES.get_or_init(|| families_with_mocks(is_real))
}

/// Returns all components, with those mocked that are not `is_real`. The registrations are never freed.
pub fn families_with_mocks(is_real: fn(&str) -> bool) -> Vec<&'static [Registration]> {
    let mock_if_external = |registration: &Registration| {
        if is_real(registration.name) { *registration } else { registration.test_double() }
    };

    registry::families()
        .iter()
        .map(|family| &*Vec::leak(family.iter().map(mock_if_external).collect()))
        .collect()
}

/// The mock receivers and their recorded data.
#[derive(Clone, Default)]
pub struct MockReceivers(Arc<Mutex<Vec<(Value, RecordedLines)>>>);

impl MockReceivers {
    /// Returns the service that provides the exports of mocked components.
    pub fn mock_exports(&self, provided: HashMap<String, Value>) -> TestDoubles {
        let records = self.clone();
        TestDoubles(Arc::new(move |id| {
            let name = id.rsplit('/').next().unwrap_or(id);
            let name = name.rsplit_once('.').map_or(name, |(name, _)| name);
            let schema = registry::all()
                .into_iter()
                .find(|candidate| candidate.name == name)
                .map(|candidate| (candidate.exports)());
            let provided = provided.get(id).and_then(Value::to_object);
            let fields = schema.iter().flat_map(|schema| &schema.fields).map(|field| {
                let provided = provided.as_ref().and_then(|provided| provided.get(&field.name)).cloned();
                (field.name.clone(), provided.unwrap_or_else(|| records.export(id, field)))
            });
            Value::object(fields.collect())
        }))
    }

    /// Returns the `metrics`, `logs` or `traces` that a receiver recorded, or `None` if it is not a mock.
    pub fn recorded(&self, receiver: &Value, signal: &str) -> Option<Vec<Line>> {
        let records = self.0.lock();
        let (_, record) = records.iter().find(|(candidate, _)| candidate == receiver)?;
        let lines = record.lock();
        // Cloned, because another expectation may also read them.
        Some(lines.iter().filter(|(recorded, _)| *recorded == signal).map(|(_, line)| line.clone()).collect())
    }

    fn export(&self, id: &str, field: &Field) -> Value {
        match &*field.type_name {
            name if name == Samples::RECEIVER => self.receiver::<Samples>(id, |()| "metrics"),
            name if name == Logs::RECEIVER => self.receiver::<Logs>(id, |()| "logs"),
            name if name == Profiles::RECEIVER => self.receiver::<Profiles>(id, |()| "profiles"),
            name if name == Otlp::RECEIVER => self.receiver::<Otlp>(id, |kind| match kind {
                Kind::Metrics => "metrics",
                Kind::Logs => "logs",
                Kind::Traces => "traces",
            }),
            // Exports that the test does not provide are empty.
            name if name.starts_with("list(") => Value::Array(Arc::default()),
            name if name.starts_with("map(") => {
                Value::object(std::iter::empty::<(String, Value)>().collect())
            }
            _ => (field.placeholder)().unwrap_or_default(),
        }
    }

    fn receiver<S: Signal>(&self, id: &str, name: fn(S::Kind) -> &'static str) -> Value
    where
        Receiver<S>: Capsule,
    {
        let (receiver, record) = (Receiver::<S>::new(id), RecordedLines::default());
        receiver.fill(Recorder::<S> { record: record.clone(), name });
        let value = Value::capsule(receiver);
        self.0.lock().push((value.clone(), record));
        value
    }
}

/// Recorded lines, each with the name of its signal.
type RecordedLines = Arc<Mutex<Vec<(&'static str, Line)>>>;

/// Records the data it receives.
struct Recorder<S: Signal> {
    record: RecordedLines,
    name: fn(S::Kind) -> &'static str,
}

impl<S: Signal> Consume<S> for Recorder<S> {
    fn consume(&self, data: S::Data<'_>) {
        let name = (self.name)(S::kind(&data));
        self.record.lock().extend(S::items(&data).map(|item| (name, Line::from_item(&item.to_item()))));
        S::acknowledge(data);
    }

    fn walk(&self, _: S::Kind, visitor: &mut dyn Visitor) {
        visitor.gate(&Capacity::Available);
    }
}
