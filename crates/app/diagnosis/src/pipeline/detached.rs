//! A [`Pipeline`] that its user assembles from rules, so that it needs no running components.

use std::collections::BTreeMap;

use model::relabel::{Config, NameScheme};
use model::{LabelsBuilder, SeriesRef};

use super::{Action, Operation, OperationId, Pipeline, StepId};
use crate::rules::RuleChain;

/// Operations on labels. Each path through them stops at an `End`.
pub struct DetachedPipeline<End> {
    pipeline: Pipeline,
    /// By the index of their step.
    ends: Vec<End>,
}

impl<End> Default for DetachedPipeline<End> {
    fn default() -> Self {
        Self { pipeline: Pipeline::default(), ends: Vec::new() }
    }
}

impl<End> DetachedPipeline<End> {
    /// Returns the labels with which a series ends on each path.
    pub fn follow(
        &mut self,
        entry: OperationId,
        series: SeriesRef<'_>,
    ) -> impl Iterator<Item = (&End, LabelsBuilder)> {
        // Series with equal labels need not be found, and all of them would not fit into memory.
        self.pipeline.origins.clear();
        let arrivals = self.pipeline.follow(&[entry], series);
        arrivals.into_iter().map(|arrival| (&self.ends[arrival.step.0], arrival.series.labels))
    }

    /// Adds an operation that passes every series to those that [`Self::connect`] sets.
    pub fn add_junction(&mut self) -> OperationId {
        self.add(Action::Pass, Vec::new())
    }

    /// Sets the operations that follow `from`.
    pub fn connect(&mut self, from: OperationId, next: Vec<OperationId>) {
        self.pipeline.operations[from.0].next = next;
    }

    /// Adds relabeling rules before `next`, each with the end of the series that it drops. Returns the
    /// operations at which series enter.
    pub fn add_rules(
        &mut self,
        rules: impl Iterator<Item = (Config, End)>,
        names: NameScheme,
        next: Vec<OperationId>,
    ) -> Vec<OperationId> {
        let (configs, ends): (Vec<Config>, Vec<StepId>) =
            rules.map(|(config, end)| (config, self.add_step(end))).unzip();
        let Some(&collision) = ends.first() else { return next };

        let rules = RuleChain::new(configs.into_iter(), names);
        vec![self.add(Action::Relabel { rules, ends, collision }, next)]
    }

    /// Adds an operation before `next` that sets those of the labels that a series lacks.
    pub fn add_missing_labels(
        &mut self,
        labels: BTreeMap<String, String>,
        next: Vec<OperationId>,
    ) -> OperationId {
        self.add(Action::AddMissingLabels(labels), next)
    }

    /// Adds an operation at which every series ends.
    pub fn add_end(&mut self, end: End) -> OperationId {
        let step = self.add_step(end);
        self.add(Action::End(step), Vec::new())
    }

    fn add_step(&mut self, end: End) -> StepId {
        self.ends.push(end);
        StepId(self.ends.len() - 1)
    }

    fn add(&mut self, action: Action, next: Vec<OperationId>) -> OperationId {
        self.pipeline.operations.push(Operation { action, passage: None, next });
        OperationId(self.pipeline.operations.len() - 1)
    }
}
