//! Builds a [`Pipeline`] from the outline of a configuration, which need not be running.

use std::collections::{BTreeMap, HashMap};

use model::relabel::NameScheme;
use model::{LabelsBuilder, SeriesRef};

use super::super::rules::RuleChain;
use super::{Action, Operation, OperationId, Pipeline, StepId};
use crate::plan::outline::{Component, Role, Rule, TenantRouting};
use crate::plan::report::{Cause, Destination};

/// Where the path of a series ends.
pub(crate) enum PathEnd {
    Dropped(Cause),
    Sent(Destination, Option<TenantRouting>),
}

/// The operations behind all jobs of one configuration.
#[derive(Default)]
pub(crate) struct OutlinedPipeline {
    pipeline: Pipeline,
    /// By the index of their step.
    ends: Vec<PathEnd>,
    /// The first operation of each component that has been added.
    added: HashMap<String, OperationId>,
}

impl OutlinedPipeline {
    /// Returns the operation at which the series of a component continue, and adds it if necessary.
    pub fn entry(&mut self, components: &BTreeMap<String, Component>, id: &str) -> OperationId {
        if let Some(known) = self.added.get(id) {
            return *known;
        }

        let entry = self.add(Action::Pass, Vec::new());
        self.added.insert(id.to_owned(), entry);
        if let Some(component) = components.get(id) {
            self.pipeline.operations[entry.0].next = self.add_component(components, component);
        }
        entry
    }

    /// Returns the labels with which a series ends on each path.
    pub fn follow(
        &mut self,
        entry: OperationId,
        series: SeriesRef<'_>,
    ) -> impl Iterator<Item = (&PathEnd, LabelsBuilder)> {
        // Series with equal labels need not be found, and all of them would not fit into memory.
        self.pipeline.origins.clear();
        let arrivals = self.pipeline.follow(&[entry], series);
        arrivals.into_iter().map(|arrival| (&self.ends[arrival.step.0], arrival.series.labels))
    }

    fn add_component(
        &mut self,
        components: &BTreeMap<String, Component>,
        component: &Component,
    ) -> Vec<OperationId> {
        let mut receivers =
            || component.receivers.iter().map(|id| self.entry(components, id)).collect::<Vec<_>>();

        match &component.role {
            Role::Scrape(_) | Role::Monitors | Role::Limit => receivers(),
            Role::SeriesRules(rules) => {
                let next = receivers();
                self.add_rules(rules, NameScheme::Legacy, next)
            }
            Role::Writer { external_labels, endpoints } => {
                let mut next = Vec::new();
                for (endpoint, destination) in endpoints.iter().zip(&component.destinations) {
                    let send = self.add_end(PathEnd::Sent(destination.clone(), endpoint.routing.clone()));
                    next.extend(self.add_rules(&endpoint.rules, NameScheme::Utf8, vec![send]));
                }
                vec![self.add(Action::AddMissingLabels(external_labels.clone()), next)]
            }
            Role::TargetRules(_) | Role::Other => {
                vec![self.add_end(PathEnd::Sent(
                    Destination { address: component.id.clone(), tenant: None },
                    None,
                ))]
            }
        }
    }

    fn add_rules(&mut self, rules: &[Rule], names: NameScheme, next: Vec<OperationId>) -> Vec<OperationId> {
        let ends: Vec<StepId> =
            rules.iter().map(|rule| self.add_step(PathEnd::Dropped(rule.cause()))).collect();
        let Some(&collision) = ends.first() else { return next };

        let rules = RuleChain::new(rules.iter().map(Rule::config), names);
        vec![self.add(Action::Relabel { rules, ends, collision }, next)]
    }

    fn add_end(&mut self, end: PathEnd) -> OperationId {
        let step = self.add_step(end);
        self.add(Action::End(step), Vec::new())
    }

    fn add_step(&mut self, end: PathEnd) -> StepId {
        self.ends.push(end);
        StepId(self.ends.len() - 1)
    }

    fn add(&mut self, action: Action, next: Vec<OperationId>) -> OperationId {
        self.pipeline.operations.push(Operation { action, passage: None, next });
        OperationId(self.pipeline.operations.len() - 1)
    }
}
