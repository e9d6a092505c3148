//! Traces a target from its discovery to its scrape, with the changes that each relabeling rule made. It
//! searches the components' exports and applies their rules again.

use std::collections::BTreeSet;
use std::sync::Arc;

use component::{RelabelRules, Targets};
use discovery_components::relabel::Arguments as Relabel;
use model::relabel::{Config, Rules};
use model::{Labels, LazyLabels};
use runtime::Controller;
use serde::Serialize;
use serde_json::{Value, json};
use syntax::FromValue as _;

use crate::target_labels::example_id;

/// The maximum length of a traced chain, far above any real one.
const MAX_HOPS: usize = 32;

/// A component that the target has passed.
pub struct Hop {
    /// Its ID.
    pub component: String,
    /// The rules that changed the target.
    pub steps: Vec<Step>,
    /// How many rules it has.
    rules: usize,
    /// Selects the target in the playground, if the component relabels.
    pub example: Option<String>,
}

/// The effect of one rule.
pub struct Step {
    /// Its 1-based index in the component.
    pub rule: usize,
    /// The rule.
    pub config: Config,
    /// The labels that it changed.
    pub changes: Vec<LabelChange>,
    /// Whether the rule drops the target.
    pub drops: bool,
}

/// The value of a label before and after a change. `None` stands for a missing label.
#[derive(Debug, Serialize)]
pub struct LabelChange {
    /// Its name.
    pub label: String,
    /// The earlier value.
    pub before: Option<String>,
    /// The later value.
    pub after: Option<String>,
}

/// Returns the path of a target to the component `consumer`, starting at its source. Empty if no referenced
/// component has the target, which means that it is written in `consumer`'s own block.
pub fn trace_path(controller: &Controller, consumer: &str, target: &LazyLabels) -> Vec<Hop> {
    let mut hops = Vec::new();
    let mut consumer = consumer.to_owned();
    let mut labels = target.clone();
    while hops.len() < MAX_HOPS {
        let Some((hop, before)) = find_upstream(controller, &consumer, &labels) else { break };
        (consumer, labels) = (hop.component.clone(), before);
        hops.push(hop);
    }
    hops.reverse();
    hops
}

/// How a target is recognized in a list.
#[derive(Clone, Copy)]
enum Comparison {
    /// By the object that it is derived from, which needs no labels of other targets.
    Source,
    Labels,
}

/// Finds the component that passed a target to `consumer`, and the target at that component's input.
fn find_upstream(controller: &Controller, consumer: &str, target: &LazyLabels) -> Option<(Hop, LazyLabels)> {
    let components = controller.components();
    let upstream_ids = &components.iter().find(|component| component.id == consumer)?.references_to;

    let find_relabeling = |comparison| {
        upstream_ids.iter().find_map(|id| {
            let arguments = controller.arguments(id)?.as_any().downcast::<Relabel>().ok()?;
            let (before, steps) = relabeled(&arguments, target, comparison)?;
            let example = Some(example_id(&before.labels()));
            Some((Hop { component: id.clone(), steps, rules: arguments.rule.len(), example }, before))
        })
    };
    let find_discovery = |comparison| {
        let id = upstream_ids.iter().find(|id| exports(controller, id, target, comparison))?;
        Some((Hop { component: id.clone(), steps: Vec::new(), rules: 0, example: None }, target.clone()))
    };

    let by_source = target.stored().is_none().then_some(Comparison::Source);
    let mut comparisons = by_source.into_iter().chain([Comparison::Labels]);
    comparisons.find_map(|comparison| find_relabeling(comparison).or_else(|| find_discovery(comparison)))
}

/// Finds the input that relabeling turns into this target.
fn relabeled(
    arguments: &Relabel,
    target: &LazyLabels,
    comparison: Comparison,
) -> Option<(LazyLabels, Vec<Step>)> {
    let configs: Vec<Config> =
        arguments.rule.iter().map(component::RuleBlock::config).collect::<Result<_, _>>().ok()?;
    let rules = Rules::new(configs.clone()).ok()?;

    let unmapped = target.unmapped();
    let mut inputs = arguments.targets.0.members().filter(|input| match comparison {
        Comparison::Source => *input == target || Some(*input) == unmapped.as_ref(),
        Comparison::Labels => true,
    });

    let labels = target.to_builder();
    let before = inputs.find(|before| {
        let mut after = before.to_builder();
        rules.apply(&mut after) && after == labels
    })?;
    Some((before.clone(), steps(&before.labels(), &compile_each(configs))))
}

/// Returns the rules that a component exports.
pub fn exported_rules(controller: &Controller, id: &str) -> Option<Arc<Rules>> {
    let exports = controller.exports(id)?.to_object()?;
    Some(RelabelRules::from_value(exports.get("rules")?).ok()?.0)
}

/// Compiles each rule separately.
pub fn compile_each(configs: impl IntoIterator<Item = Config>) -> Vec<Rules> {
    configs.into_iter().filter_map(|config| Rules::new(vec![config]).ok()).collect()
}

/// Applies the rules in order and records their changes, until one drops the target.
pub fn steps(before: &Labels, rules: &[Rules]) -> Vec<Step> {
    let mut labels = before.clone();
    let mut steps = Vec::new();
    for (index, rule) in rules.iter().enumerate() {
        let mut builder = labels.to_builder();
        let drops = !rule.apply(&mut builder);
        let after = if drops { labels.clone() } else { builder.build() };
        let changes = changes(&labels, &after);
        if let Some(config) = rule.configs().next().filter(|_| drops || !changes.is_empty()) {
            steps.push(Step { rule: index + 1, config: config.clone(), changes, drops });
        }
        if drops {
            break;
        }
        labels = after;
    }
    steps
}

/// Returns the labels that differ, with secrets masked.
pub fn changes(before: &Labels, after: &Labels) -> Vec<LabelChange> {
    let names: BTreeSet<&str> = before.iter().chain(after.iter()).map(|(name, _)| name).collect();
    let value = |labels: &Labels, name: &str| {
        labels.get(name).map(|value| scrape::redact_label(name, value).into_owned())
    };
    let changed = names.into_iter().filter(|name| before.get(name) != after.get(name));
    changed
        .map(|name| LabelChange {
            label: name.to_owned(),
            before: value(before, name),
            after: value(after, name),
        })
        .collect()
}

/// Whether a component exports this target.
fn exports(controller: &Controller, id: &str, target: &LazyLabels, comparison: Comparison) -> bool {
    let Some(exports) = controller.exports(id).and_then(|exports| exports.to_object()) else { return false };
    let lists: Vec<Targets> =
        exports.iter().filter_map(|(_, value)| Targets::from_value(value).ok()).collect();

    let labels = target.to_builder();
    lists.iter().flat_map(|list| list.0.members()).any(|member| match comparison {
        Comparison::Source => member == target,
        Comparison::Labels => member.to_builder() == labels,
    })
}

impl Hop {
    /// Returns the 1-based indices of the rules that did not change the target.
    pub fn ineffective_rules(&self) -> Vec<usize> {
        (1..=self.rules).filter(|rule| self.steps.iter().all(|step| step.rule != *rule)).collect()
    }

    /// Formats the hop for the API.
    pub fn to_json(&self) -> Value {
        let steps: Vec<Value> = self.steps.iter().map(Step::to_json).collect();
        json!({
            "component": self.component,
            "steps": steps,
            "rulesWithoutEffect": self.ineffective_rules(),
            "example": self.example,
        })
    }
}

impl Step {
    /// Formats the step for the API.
    pub fn to_json(&self) -> Value {
        let Config { source_labels, regex, action, .. } = &self.config;
        json!({ "rule": self.rule, "action": action.as_str(), "sourceLabels": source_labels, "regex": regex, "changes": self.changes })
    }
}
