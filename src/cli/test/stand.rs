//! What stands in for components that reach outside of the process: exports that a test gives, and receivers
//! that keep what comes.

use std::collections::HashMap;
use std::sync::Arc;

use component::{Doubles, Receiver, Registration};
use model::flow::{Consume, NoQueue, QueueControl, Room, Samples, Signal};
use model::logs::Logs;
use model::profiles::Profiles;
use otlp::{Kind, Otlp};
use parking_lot::Mutex;
use syntax::{Capsule, Field, Value};

use super::line::Line;
use crate::registry;

/// Components that run themselves: they only look at what they are given.
const REAL: [&str; 13] = [
    "discovery.relabel",
    "loki.enrich",
    "loki.process",
    "loki.relabel",
    "loki.secretfilter",
    "otelcol.exporter.loki",
    "otelcol.exporter.prometheus",
    "otelcol.receiver.loki",
    "otelcol.receiver.prometheus",
    "prometheus.enrich",
    "prometheus.relabel",
    "pyroscope.enrich",
    "pyroscope.relabel",
];
/// Families of such components, and those of them that ask others.
const REAL_FAMILIES: [&str; 2] = ["otelcol.processor.", "otelcol.connector."];
const ASKS: [&str; 2] = ["otelcol.processor.k8sattributes", "otelcol.processor.resourcedetection"];

/// Whether a component runs as it does in production.
pub fn is_real(name: &str) -> bool {
    // Modules are read from where they are.
    name.starts_with("import.")
        || REAL.contains(&name)
        || REAL_FAMILIES.iter().any(|family| name.starts_with(family)) && !ASKS.contains(&name)
}

/// All components, those that reach outside stood in for. Made once for a process.
pub fn families() -> runtime::Families {
    static FAMILIES: std::sync::OnceLock<Vec<&'static [Registration]>> = std::sync::OnceLock::new();
    let doubled = |registration: &Registration| {
        if is_real(registration.name) { *registration } else { registration.doubled() }
    };
    FAMILIES.get_or_init(|| {
        let families = registry::families().iter();
        families.map(|family| &*Vec::leak(family.iter().map(doubled).collect())).collect()
    })
}

/// Receivers and what they have got.
#[derive(Clone, Default)]
pub struct Records(Arc<Mutex<Vec<(Value, Record)>>>);

impl Records {
    /// The service that gives components their exports.
    pub fn doubles(&self, given: HashMap<String, Value>) -> Doubles {
        let records = self.clone();
        Doubles(Arc::new(move |id| {
            let name = id.rsplit('/').next().unwrap_or(id);
            let name = name.rsplit_once('.').map_or(name, |(name, _)| name);
            let schema =
                registry::all().into_iter().find(|known| known.name == name).map(|known| (known.exports)());
            let given = given.get(id).and_then(Value::to_object);
            let fields = schema.iter().flat_map(|schema| &schema.fields).map(|field| {
                let given = given.as_ref().and_then(|given| given.get(&field.name)).cloned();
                (field.name.clone(), given.unwrap_or_else(|| records.export(id, field)))
            });
            Value::object(fields.collect())
        }))
    }

    /// What a receiver has got of `metrics`, `logs` or `traces`; none if it is a component's that runs
    /// itself.
    pub fn of(&self, receiver: &Value, data: &str) -> Option<Vec<Line>> {
        let records = self.0.lock();
        let (_, record) = records.iter().find(|(known, _)| known == receiver)?;
        let lines = record.lock();
        // Another expectation may look at them, too.
        Some(lines.iter().filter(|(of, _)| *of == data).map(|(_, line)| line.clone()).collect())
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
            // Nobody has said what it is: as little as there can be.
            name if name.starts_with("list(") => Value::Array(Arc::default()),
            name if name.starts_with("map(") => {
                Value::object(std::iter::empty::<(String, Value)>().collect())
            }
            _ => (field.stand_in)().unwrap_or_default(),
        }
    }

    fn receiver<S: Signal>(&self, id: &str, name: fn(S::Kind) -> &'static str) -> Value
    where
        Receiver<S>: Capsule,
    {
        let (receiver, record) = (Receiver::<S>::new(id), Record::default());
        receiver.fill(Recorder::<S> { record: record.clone(), name });
        let value = Value::capsule(receiver);
        self.0.lock().push((value.clone(), record));
        value
    }
}

/// What has come, each line with what tests call its kind.
type Record = Arc<Mutex<Vec<(&'static str, Line)>>>;

/// Keeps what comes.
struct Recorder<S: Signal> {
    record: Record,
    name: fn(S::Kind) -> &'static str,
}

impl<S: Signal> Consume<S> for Recorder<S> {
    fn consume(&self, data: S::Data<'_>) {
        let name = (self.name)(S::kind(&data));
        self.record.lock().extend(S::items(&data).map(|item| (name, Line::of(&item.to_item()))));
        S::settle(data);
    }

    fn queues(&self, _: S::Kind, visit: &mut dyn FnMut(&dyn QueueControl)) {
        visit(&NoQueue(Room::Free));
    }
}
