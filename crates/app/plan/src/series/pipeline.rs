//! Builds a pipeline from the outline of a configuration, which need not be running.

use std::collections::{BTreeMap, HashMap};

use diagnosis::{DetachedPipeline, OperationId};
use model::relabel::NameScheme;
use model::{LabelsBuilder, SeriesRef};

use crate::outline::{Component, Role, Rule, TenantRouting};
use crate::report::{Cause, Destination};

/// Where the path of a series ends.
pub(super) enum PathEnd {
    Dropped(Cause),
    Sent(Destination, Option<TenantRouting>),
}

/// The operations behind all jobs of one configuration.
#[derive(Default)]
pub(super) struct OutlinedPipeline {
    pipeline: DetachedPipeline<PathEnd>,
    /// The first operation of each component that has been added.
    added: HashMap<String, OperationId>,
}

impl OutlinedPipeline {
    /// Returns the operation at which the series of a component continue, and adds it if necessary.
    pub fn entry(&mut self, components: &BTreeMap<String, Component>, id: &str) -> OperationId {
        if let Some(known) = self.added.get(id) {
            return *known;
        }

        let entry = self.pipeline.add_junction();
        self.added.insert(id.to_owned(), entry);
        if let Some(component) = components.get(id) {
            let next = self.add_component(components, component);
            self.pipeline.connect(entry, next);
        }
        entry
    }

    /// Returns the labels with which a series ends on each path.
    pub fn follow(
        &mut self,
        entry: OperationId,
        series: SeriesRef<'_>,
    ) -> impl Iterator<Item = (&PathEnd, LabelsBuilder)> {
        self.pipeline.follow(entry, series)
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
                    let send =
                        self.pipeline.add_end(PathEnd::Sent(destination.clone(), endpoint.routing.clone()));
                    next.extend(self.add_rules(&endpoint.rules, NameScheme::Utf8, vec![send]));
                }
                vec![self.pipeline.add_missing_labels(external_labels.clone(), next)]
            }
            Role::TargetRules(_) | Role::Other => {
                vec![self.pipeline.add_end(PathEnd::Sent(
                    Destination { address: component.id.clone(), tenant: None },
                    None,
                ))]
            }
        }
    }

    fn add_rules(&mut self, rules: &[Rule], names: NameScheme, next: Vec<OperationId>) -> Vec<OperationId> {
        let rules = rules.iter().map(|rule| (rule.config(), PathEnd::Dropped(rule.cause())));
        self.pipeline.add_rules(rules, names, next)
    }
}
