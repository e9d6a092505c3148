//! Builds a [`Pipeline`] from the arguments of the running components.

use std::collections::HashMap;
use std::time::Duration;

use component::{EndpointReport, HealthState, MetricsReceiver};
use model::relabel::NameScheme;
use model::source_state::SourceId;
use node_state::NodeState;
use node_state::flows::LossKey;
use prometheus_components::{aggregate as aggregate_component, enrich, limit, relabel, remote_write};
use runtime::ComponentInfo;
use scrape::series::NameValidation;
use scrape::{Config, Target};
use self_metrics::LossCause;

use super::{Action, Operation, OperationId, Pipeline, StepId};
use crate::arguments_of;
use crate::job::Job;
use crate::report::{Outcome, Stage, Step};
use crate::rules::{self, RuleChain};

/// Builds the pipeline of one target, or the writers alone.
pub(crate) struct PipelineBuilder<'a> {
    pub(super) this_node: &'a NodeState,
    components: &'a [ComponentInfo],
    /// The target and its job. Without them, only writers can be built.
    pub(super) scrape: Option<(&'a Target, &'a Config)>,
    /// The time between the samples of a series.
    pub(super) interval: Duration,
    /// The state of this node's queues. Without it, every delivery is unconfirmed.
    pub endpoints: Vec<(String, EndpointReport)>,
    pipeline: Pipeline,
    /// The first operation of each component that has been added.
    added: HashMap<String, OperationId>,
}

/// The operations at which series enter a pipeline.
pub(crate) struct Entries {
    /// For the series of a target's response.
    pub exposed: Vec<OperationId>,
    /// For the series that have passed the job's own rules and limits.
    pub scraped: Vec<OperationId>,
}

impl<'a> PipelineBuilder<'a> {
    pub fn new(
        this_node: &'a NodeState,
        components: &'a [ComponentInfo],
        target: &'a Target,
        config: &'a Config,
    ) -> Self {
        Self {
            scrape: Some((target, config)),
            ..Self::without_target(this_node, components, target.interval)
        }
    }

    pub fn without_target(
        this_node: &'a NodeState,
        components: &'a [ComponentInfo],
        interval: Duration,
    ) -> Self {
        Self {
            this_node,
            components,
            scrape: None,
            interval,
            endpoints: Vec::new(),
            pipeline: Pipeline::default(),
            added: HashMap::new(),
        }
    }

    pub fn build(mut self, job: &Job<'_>) -> (Pipeline, Entries) {
        let rules = self.add_job_rules(job);
        let limits = self.add_job_limits(job);
        let scraped = self.add_receivers(job.component, &job.receivers(self.this_node));

        self.connect(rules, vec![limits]);
        self.connect(limits, scraped.clone());
        (self.pipeline, Entries { exposed: vec![rules], scraped })
    }

    /// Builds every `prometheus.remote_write`, and returns their first operations by ID.
    pub fn build_writers(mut self) -> (Pipeline, HashMap<String, OperationId>) {
        let components = self.components;

        for writer in components.iter().filter(|component| component.name == "prometheus.remote_write") {
            let operation = self.add_component(writer);
            self.added.insert(writer.id.clone(), operation);
        }
        (self.pipeline, self.added)
    }

    pub(super) fn add_step(&mut self, step: Step) -> StepId {
        self.pipeline.steps.push(step);
        StepId(self.pipeline.steps.len() - 1)
    }

    pub(super) fn add_operation(&mut self, action: Action, passage: Option<StepId>) -> OperationId {
        self.pipeline.operations.push(Operation { action, passage, next: Vec::new() });
        OperationId(self.pipeline.operations.len() - 1)
    }

    pub(super) fn add_end(&mut self, step: Step) -> OperationId {
        let end = self.add_step(step);
        self.add_operation(Action::End(end), None)
    }

    pub(super) fn connect(&mut self, from: OperationId, to: Vec<OperationId>) {
        self.pipeline.operations[from.0].next = to;
    }

    /// Adds the rules of `owner`. `locate` returns the file and line of the rule with an index.
    pub(super) fn add_rules(
        &mut self,
        stage: Stage,
        owner: &str,
        chain: RuleChain,
        locate: impl Fn(usize) -> Option<String>,
    ) -> OperationId {
        let mut ends = Vec::new();
        for (index, config) in chain.configs().enumerate() {
            let effect = if rules::is_filter(config) { "drops the series" } else { "removes __name__" };
            let text = format!("rule {} of {owner} {effect}: {}", index + 1, rules::describe(config));

            let step = Step::failed(stage, text).at(&locate(index).unwrap_or_default());
            ends.push(self.add_step(step.with_remedy(rules::remedy(config))));
        }

        if ends.is_empty() {
            return self.add_operation(Action::Pass, None);
        }

        let location = locate(0).unwrap_or_default();
        let collision = self.add_collision(stage, owner, &location);
        let passage = self.add_step(Step::passed(stage, owner).at(&location));
        self.add_operation(Action::Relabel { rules: chain, ends, collision }, Some(passage))
    }

    pub(super) fn add_collision(&mut self, stage: Stage, owner: &str, location: &str) -> StepId {
        let text =
            format!("several series leave {owner} with the same labels, so only one of them is stored");
        let step = Step::new(stage, Outcome::Partial, text).at(location);

        self.add_step(step.with_remedy(rules::COLLISION_REMEDY))
    }

    fn add_job_rules(&mut self, job: &Job<'_>) -> OperationId {
        let this_node = self.this_node;
        let Some((_, config)) = self.scrape else { return self.add_operation(Action::Pass, None) };
        let rules = &config.rules;
        let names =
            if rules.name_validation == NameValidation::Utf8 { NameScheme::Utf8 } else { NameScheme::Legacy };
        let chain = RuleChain::new(rules.relabeling.configs().cloned(), names);

        let id = &job.component.id;
        let owner = match &job.monitor {
            Some(monitor) => format!("metricRelabelings in {monitor}"),
            None => format!("metric_relabel_config in {id}"),
        };
        self.add_rules(Stage::MetricRules, &owner, chain, |index| {
            this_node.controller.block_location(id, &[("metric_relabel_config", index)])
        })
    }

    /// Adds the limits of the scrape. They have admitted exactly the series that the target has now.
    fn add_job_limits(&mut self, job: &Job<'_>) -> OperationId {
        let Some((target, _)) = self.scrape else { return self.add_operation(Action::Pass, None) };
        let status = target.status();
        if status.dropped.as_ref().is_none_or(|dropped| dropped.limited == 0) {
            return self.add_operation(Action::Pass, None);
        }

        let layouts = status.inventory.iter().flat_map(|inventory| inventory.layouts());
        let admitted = layouts.flat_map(|layout| layout.iter()).map(|series| series.stable_hash()).collect();

        let step = Step::failed(Stage::Limit, format!("the last scrape {}", status.warning))
            .at(&job.component.location);
        let end = self.add_step(step.with_remedy("Raise the limit, or drop other series of the target."));
        self.add_operation(Action::Admit(admitted, end), None)
    }

    fn add_receivers(&mut self, sender: &ComponentInfo, receivers: &[MetricsReceiver]) -> Vec<OperationId> {
        let components = self.components;
        let mut operations = Vec::new();

        for component in
            components.iter().filter(|other| receivers.iter().any(|receiver| receiver.owner() == other.id))
        {
            let known = self.added.get(&component.id).copied();
            let operation = known.unwrap_or_else(|| self.add_component(component));

            self.added.insert(component.id.clone(), operation);
            operations.push(operation);
        }

        if operations.is_empty() {
            let step = Step::failed(Stage::Forwarding, format!("forward_to of {} is empty", sender.id))
                .at(&sender.location);
            operations.push(self.add_end(step.with_remedy("Add the receiver of a prometheus.remote_write.")));
        }
        operations
    }

    fn add_component(&mut self, component: &ComponentInfo) -> OperationId {
        let ComponentInfo { id, location, health, .. } = component;
        if let Some(arguments) = arguments_of::<remote_write::Arguments>(self.this_node, id) {
            return self.add_writer(component, &arguments);
        }

        if health.state >= HealthState::Unhealthy {
            let step = Step::new(
                Stage::Forwarding,
                Outcome::Unconfirmed,
                format!("{id} is unhealthy: {}", health.message),
            );
            return self.add_end(step.at(location).with_remedy("Fix this error first."));
        }

        let Some((operation, receivers)) = self.add_transform(component) else {
            let text = format!("the series reach {id}, behind which they cannot be followed");
            let step = Step::new(Stage::Receiver, Outcome::Unconfirmed, text).at(location);
            return self.add_end(step.with_remedy("Continue there with live debugging."));
        };

        let next = self.add_receivers(component, &receivers);
        self.connect(operation, next);
        operation
    }

    /// Adds a component that forwards series, and returns its receivers too.
    fn add_transform(&mut self, component: &ComponentInfo) -> Option<(OperationId, Vec<MetricsReceiver>)> {
        let this_node = self.this_node;
        let id = &component.id;

        if let Some(arguments) = arguments_of::<relabel::Arguments>(this_node, id) {
            let chain = RuleChain::of_blocks(&arguments.rule, NameScheme::Legacy);
            let locate = |index| this_node.controller.block_location(id, &[("rule", index)]);
            return Some((
                self.add_rules(Stage::MetricRules, id, chain, locate),
                arguments.forward_to.clone(),
            ));
        }

        let (stage, action, receivers) =
            if let Some(arguments) = arguments_of::<limit::Arguments>(this_node, id) {
                (Stage::Limit, self.limit(component, &arguments), arguments.forward_to.clone())
            } else if let Some(arguments) = arguments_of::<enrich::Arguments>(this_node, id) {
                (
                    Stage::MetricRules,
                    Action::Enrich(enrich::TargetLookup::new(&arguments)),
                    arguments.forward_to.clone(),
                )
            } else {
                let arguments = arguments_of::<aggregate_component::Arguments>(this_node, id)?;
                let is_at_limit = |loss: &LossKey| {
                    loss.component == *id && matches!(loss.cause, LossCause::Memory | LossCause::Limit)
                };
                if let Some(loss) =
                    this_node.flows.ongoing_losses(&this_node.controller).into_iter().find(is_at_limit)
                {
                    return Some((
                        self.add_end(Step::of_loss(Stage::Aggregation, &loss).at(&component.location)),
                        Vec::new(),
                    ));
                }
                let action =
                    Action::Aggregate { rules: arguments.rules().ok()?, keeps_input: arguments.keep_input };
                (Stage::Aggregation, action, arguments.forward_to.clone())
            };

        // The state of aggregates is spread over the cluster, so only the health can reveal their losses.
        let health = &component.health;
        let text =
            if health.is_degraded { format!("{id} (degraded: {})", health.message) } else { id.clone() };
        let passage = self.add_step(Step::passed(stage, text).at(&component.location));
        Some((self.add_operation(action, Some(passage)), receivers))
    }

    fn limit(&mut self, component: &ComponentInfo, arguments: &limit::Arguments) -> Action {
        let Some((target, config)) = self.scrape else { return Action::Pass };
        let source = SourceId { key: target.source(), replica: config.replica_rank };
        let rejected = self.this_node.inspection.rejected_series(&component.id, source);

        let text = format!(
            "{} drops the series, because the budget of their {} is used up",
            component.id, arguments.label
        );
        let step = Step::failed(Stage::Limit, text).at(&component.location);
        Action::Reject(
            rejected,
            self.add_step(
                step.with_remedy("Raise max_series or the entry in overrides, or drop other series."),
            ),
        )
    }
}
