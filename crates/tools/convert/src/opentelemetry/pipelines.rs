//! The pipelines of a configuration, and the component instances that they need.

use std::collections::{HashMap, HashSet};

use super::names::{Kind, canonical_type, instance_name};
use crate::Report;
use crate::yaml::{Node, Section};

/// The exporters that own a port or a file, so that all pipelines must share one instance.
const EXCLUSIVE_EXPORTERS: [&str; 2] = ["file", "prometheus"];

/// A signal. The order is that of the block `output`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Signal {
    Metrics,
    Logs,
    Traces,
}

impl Signal {
    pub(super) const ALL: [Self; 3] = [Self::Metrics, Self::Logs, Self::Traces];

    /// Returns the name in pipeline IDs and in the block `output`.
    pub(super) const fn plural(self) -> &'static str {
        match self {
            Self::Metrics => "metrics",
            Self::Logs => "logs",
            Self::Traces => "traces",
        }
    }

    /// Returns the prefix of keys such as `log_statements`.
    pub(super) fn singular(self) -> &'static str {
        self.plural().trim_end_matches('s')
    }
}

/// A pipeline of the source.
pub(super) struct Pipeline {
    pub(super) id: String,
    pub(super) line: usize,
    pub(super) signal: Signal,
    pub(super) receivers: Vec<String>,
    pub(super) processors: Vec<String>,
    pub(super) exporters: Vec<String>,
}

impl Pipeline {
    /// Returns the name that the pipeline shares with those of other signals.
    pub(super) fn group(&self) -> &str {
        instance_name(&self.id)
    }
}

/// One component of the result.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Instance {
    pub(super) kind: Kind,
    pub(super) id: String,
    /// The name of the pipelines that it belongs to, or of the first ones if it is shared by all.
    pub(super) group: String,
    /// Set if it serves only one pipeline of the group.
    pub(super) signal: Option<Signal>,
}

/// Which pipelines share the instance of a processor.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ProcessorSharing {
    /// Those of one name. The source has an instance per pipeline, but signals do not affect each other.
    Group,
    None,
}

/// All pipelines, ordered by name and signal.
pub(super) struct Pipelines {
    all: Vec<Pipeline>,
    connectors: HashSet<String>,
    sharing: ProcessorSharing,
}

impl Pipelines {
    /// Reads the `pipelines` section. Returns no pipelines if they form a cycle.
    pub(super) fn read(section: Section, connectors: HashSet<String>, report: &mut Report) -> Self {
        let mut all: Vec<_> =
            section.0.into_iter().filter_map(|(id, node)| read_pipeline(id, node, report)).collect();
        all.sort_by(|left, right| (left.group(), left.signal).cmp(&(right.group(), right.signal)));

        let mut pipelines = Self { all, connectors, sharing: ProcessorSharing::Group };
        if pipelines.find_cycle().is_some() {
            pipelines.sharing = ProcessorSharing::None;
        }

        if let Some(pipeline) = pipelines.find_cycle() {
            let advice = "it leads into a cycle, so remove a connector or a repeated processor";
            report.reject(&format!("pipeline {}", pipeline.id), pipeline.line, advice);
            pipelines.all.clear();
        }
        pipelines
    }

    /// Iterates over the pipelines.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Pipeline> + Clone {
        self.all.iter()
    }

    /// Returns the instance for an ID in a pipeline's list of the given kind, which may name a connector.
    pub(super) fn instance(&self, kind: Kind, pipeline: &Pipeline, id: &str) -> Instance {
        let kind =
            if kind != Kind::Processor && self.connectors.contains(id) { Kind::Connector } else { kind };

        let owner = match kind {
            Kind::Receiver => self.iter().find(|other| other.receivers.iter().any(|other| other == id)),
            Kind::Processor => None,
            Kind::Exporter if !EXCLUSIVE_EXPORTERS.contains(&canonical_type(id)) => None,
            Kind::Exporter | Kind::Connector => {
                self.iter().find(|other| other.exporters.iter().any(|other| other == id))
            }
        };
        let is_per_signal = match kind {
            Kind::Processor => self.sharing == ProcessorSharing::None,
            Kind::Connector => ["forward", "routing"].contains(&canonical_type(id)),
            Kind::Receiver | Kind::Exporter => false,
        };

        Instance {
            kind,
            id: id.to_owned(),
            group: owner.unwrap_or(pipeline).group().to_owned(),
            signal: is_per_signal.then_some(pipeline.signal),
        }
    }

    /// Returns the instances of a pipeline's list of the given kind.
    pub(super) fn instances(&self, kind: Kind, pipeline: &Pipeline) -> Vec<Instance> {
        let ids = match kind {
            Kind::Receiver => &pipeline.receivers,
            Kind::Processor => &pipeline.processors,
            Kind::Exporter | Kind::Connector => &pipeline.exporters,
        };

        ids.iter().map(|id| self.instance(kind, pipeline, id)).collect()
    }

    /// Returns where a pipeline sends the data that has passed `passed` of its processors.
    pub(super) fn next(&self, pipeline: &Pipeline, passed: usize) -> Vec<Instance> {
        match pipeline.processors.get(passed) {
            Some(id) => vec![self.instance(Kind::Processor, pipeline, id)],
            None => self.instances(Kind::Exporter, pipeline),
        }
    }

    /// Returns the instances that an instance sends to, each with the signal.
    pub(super) fn successors(&self, instance: &Instance) -> Vec<(Signal, Instance)> {
        let mut successors = Vec::new();
        for pipeline in self.iter() {
            let passed = if instance.kind == Kind::Processor {
                let processors = self.instances(Kind::Processor, pipeline);
                (1..)
                    .zip(processors)
                    .filter(|(_, other)| other == instance)
                    .map(|(passed, _)| passed)
                    .collect()
            } else if self.instances(Kind::Receiver, pipeline).contains(instance) {
                vec![0]
            } else {
                Vec::new()
            };

            let next = passed.into_iter().flat_map(|passed| self.next(pipeline, passed));
            successors.extend(next.map(|next| (pipeline.signal, next)));
        }
        successors
    }

    /// Returns a pipeline from which a cycle of instances can be reached.
    fn find_cycle(&self) -> Option<&Pipeline> {
        let mut visits = HashMap::new();

        self.iter().find(|pipeline| {
            self.next(pipeline, 0).into_iter().any(|first| self.reaches_cycle(first, &mut visits))
        })
    }

    fn reaches_cycle(&self, instance: Instance, visits: &mut HashMap<Instance, Visit>) -> bool {
        if let Some(visit) = visits.get(&instance) {
            return *visit == Visit::InProgress;
        }

        visits.insert(instance.clone(), Visit::InProgress);
        if self.successors(&instance).into_iter().any(|(_, next)| self.reaches_cycle(next, visits)) {
            return true;
        }

        visits.insert(instance, Visit::Done);
        false
    }
}

/// The state of an instance in a depth-first search.
#[derive(PartialEq, Eq)]
enum Visit {
    InProgress,
    Done,
}

fn read_pipeline(id: String, node: Node, report: &mut Report) -> Option<Pipeline> {
    let location = format!("pipeline {id}");
    let line = node.line;
    let Some(signal) = Signal::ALL.into_iter().find(|signal| signal.plural() == canonical_type(&id)) else {
        report.reject(&location, line, "only metrics, logs and traces are supported");
        return None;
    };

    let mut section = report.section(&location, node);
    let receivers = take_ids(&mut section, "receivers", &location, report);
    let processors = take_ids(&mut section, "processors", &location, report);
    let exporters = take_ids(&mut section, "exporters", &location, report);
    report.unsupported_keys(&location, section);

    Some(Pipeline { id, line, signal, receivers, processors, exporters })
}

/// Removes and returns a list of component or pipeline IDs.
pub(super) fn take_ids(section: &mut Section, key: &str, location: &str, report: &mut Report) -> Vec<String> {
    let setting = format!("{location} {key}");

    section.take_list(key).into_iter().filter_map(|node| report.literal(&setting, node)).collect()
}
