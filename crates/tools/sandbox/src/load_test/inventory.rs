//! The first pass: what the rewriting of one block needs to know about the others.

use std::collections::{HashMap, HashSet};

use anyhow::Result;
use syntax::ast::Block;

use super::flow::TargetFlow;
use super::policy::{TargetSource, Treatment};
use crate::edit::{Edits, blocks};
use crate::fetch::Fetcher;
use crate::modules::{Location, Visitor};

/// A `declare`: the labels of the enclosing imports, followed by its own. The root is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Definition(Vec<String>);

impl Definition {
    /// Returns the definition that contains a location.
    pub(super) fn at(location: &Location<'_>) -> Self {
        let declare = location.parents.iter().rfind(|parent| parent.full_name() == "declare");

        let mut path = location.namespaces();
        path.extend(declare.and_then(|declare| declare.label()).map(str::to_owned));
        Self(path)
    }

    /// Returns the definition that a block would instantiate if it were a custom component.
    fn of(block: &Block, location: &Location<'_>) -> Self {
        let mut path = location.namespaces();
        path.extend(block.name.iter().map(|part| part.name.to_string()));
        Self(path)
    }
}

/// A block that scrapes.
struct Job {
    definition: Definition,
    /// Whether its targets come from embedded exporters, which are few in a real fleet.
    is_local: bool,
}

/// The blocks of a configuration and its modules.
pub(super) struct Inventory<'a> {
    pub(super) fetcher: &'a Fetcher,
    pub(super) source: TargetSource,
    pub(super) flow: TargetFlow,
    /// Whether samples may be sent to a module that is left out.
    pub(super) discards_samples: bool,
    /// The name of each block by its module and ID, with the definition that it may instantiate.
    blocks: HashMap<(Vec<String>, String), (String, Definition)>,
    declared: HashSet<Definition>,
    /// The definitions that each definition may instantiate.
    uses: HashMap<Definition, Vec<Definition>>,
    jobs: Vec<Job>,
    /// The definitions that have a remote-write endpoint.
    writers: HashSet<Definition>,
}

impl Visitor for Inventory<'_> {
    fn visit(&mut self, block: &Block, location: &Location<'_>, _: &mut Edits) -> Result<()> {
        let name = block.full_name();
        let definition = Definition::at(location);
        self.uses.entry(definition.clone()).or_default().push(Definition::of(block, location));

        match Treatment::of(&name, None) {
            Treatment::Declare => {
                let mut path = location.namespaces();
                path.extend(block.label().map(str::to_owned));
                self.declared.insert(Definition(path));
            }
            Treatment::Scrape | Treatment::Monitors => {
                let sources = block.body.attribute("targets").and_then(|targets| targets.value.dotted_name());
                let is_local = sources.is_some_and(|source| source.starts_with("prometheus.exporter."));
                self.jobs.push(Job { definition, is_local });
            }
            Treatment::Writer if blocks(block, "endpoint").next().is_some() => {
                self.writers.insert(definition);
            }
            _ => {}
        }

        if location.parents.is_empty() {
            self.flow.add(block, location);
        }
        if block.label.is_some() {
            self.blocks.insert((location.namespaces(), block.id()), (name, Definition::of(block, location)));
        }
        Ok(())
    }
}

impl<'a> Inventory<'a> {
    pub(super) fn new(fetcher: &'a Fetcher, source: TargetSource) -> Self {
        Self {
            fetcher,
            source,
            flow: TargetFlow::default(),
            discards_samples: false,
            blocks: HashMap::new(),
            declared: HashSet::new(),
            uses: HashMap::new(),
            jobs: Vec::new(),
            writers: HashSet::new(),
        }
    }

    /// Returns the treatment of the labeled block with this ID in the same module, if there is one.
    pub(super) fn treatment(&self, id: &str, location: &Location<'_>) -> Option<Treatment> {
        let (name, definition) = self.blocks.get(&(location.namespaces(), id.to_owned()))?;
        let registration = self.fetcher.registration(name);

        // A definition must not make a built-in component of the same name look harmless.
        let is_built_in = registration.is_some()
            || runtime::UNIMPLEMENTED_COMPONENTS.iter().any(|(other, _)| other == name);
        let is_custom = !is_built_in && self.declared.contains(definition);
        Some(if is_custom {
            Treatment::Instance
        } else {
            Treatment::of(name, registration).with_source(name, self.source)
        })
    }

    /// Returns the definitions that run. A library has many others.
    pub(super) fn instantiated(&self) -> HashSet<Definition> {
        let mut found = HashSet::new();
        let mut pending = vec![Definition::default()];

        while let Some(definition) = pending.pop() {
            if found.insert(definition.clone()) {
                pending.extend(self.uses.get(&definition).into_iter().flatten().cloned());
            }
        }
        found
    }

    pub(super) fn has_writer(&self) -> bool {
        !self.writers.is_disjoint(&self.instantiated())
    }

    /// Returns the number of each job's share of the targets, in the order of the visits.
    pub(super) fn shares(&self) -> Vec<Option<usize>> {
        let instantiated = self.instantiated();
        let runs = |job: &Job| instantiated.contains(&job.definition);
        let are_all_local = self.jobs.iter().all(|job| job.is_local || !runs(job));

        let mut numbers = 0..;
        self.jobs
            .iter()
            .map(|job| if runs(job) && (are_all_local || !job.is_local) { numbers.next() } else { None })
            .collect()
    }
}
