//! Finds the relabeling rule that drops a label set.

use std::collections::BTreeSet;

use component::RuleBlock;
use model::relabel::{Action, Config, NameScheme, Rule};
use model::{LabelsBuilder, Truncated};

use crate::query::visible;
use crate::unscraped::JobFit;

/// The number of input values that a description quotes.
const MAX_VALUES: usize = 5;

/// The remedy for series that have the same labels.
pub(super) const COLLISION_REMEDY: &str =
    "Keep the label that distinguishes them, or sum them with prometheus.aggregate.";

/// Rules that are applied one at a time.
pub(super) struct RuleChain(Vec<Rule>);

/// The last rule that drops any label set of a target.
pub(super) struct DroppingRule {
    pub index: usize,
    pub config: Config,
    /// The number of `keep` rules before it. The more a target passes, the likelier the job is meant for it.
    passed_filters: usize,
    /// The state of the pod, if the rule filters by it.
    pod_state: Option<PodState>,
    /// The inputs of the rule.
    values: BTreeSet<String>,
}

/// A state in which pods are usually not scraped.
#[derive(Clone, Copy)]
enum PodState {
    Pending,
    NotReady,
    Completed,
    Failed,
}

impl PodState {
    /// Returns the state of a target's pod, if `config` reads it.
    fn read(config: &Config, labels: &LabelsBuilder) -> Option<Self> {
        let inputs = config.source_labels.iter().filter(|name| name.starts_with("__meta_kubernetes_"));
        let mut readiness = inputs.clone().filter(|name| name.ends_with("_ready")).peekable();
        if readiness.peek().is_none() && !inputs.clone().any(|name| name.ends_with("_pod_phase")) {
            return None;
        }

        match labels.get("__meta_kubernetes_pod_phase") {
            Some("Pending") => Some(Self::Pending),
            Some("Succeeded") => Some(Self::Completed),
            Some("Failed") => Some(Self::Failed),
            _ => readiness.any(|name| labels.get(name) != Some("true")).then_some(Self::NotReady),
        }
    }

    const fn description(self) -> &'static str {
        match self {
            Self::Pending => "the pod is pending",
            Self::NotReady => "the pod is not ready",
            Self::Completed => "the pod has completed",
            Self::Failed => "the pod has failed",
        }
    }

    const fn remedy(self) -> &'static str {
        match self {
            Self::Pending | Self::Failed => "Check with kubectl describe why the pod is not running.",
            Self::NotReady => "Check its readiness probe with kubectl describe.",
            Self::Completed => "Only running pods can be scraped; a short job should push its metrics.",
        }
    }
}

impl RuleChain {
    pub fn new(configs: impl Iterator<Item = Config>, names: NameScheme) -> Self {
        Self(configs.filter_map(|config| Rule::new(config, names).ok()).collect())
    }

    pub fn of_blocks(blocks: &[RuleBlock], names: NameScheme) -> Self {
        Self::new(blocks.iter().filter_map(|block| block.config().ok()), names)
    }

    pub fn configs(&self) -> impl Iterator<Item = &Config> {
        self.0.iter().map(Rule::config)
    }

    /// Applies the rules, and returns the index of the one that drops the set or removes the label `required`.
    pub fn apply(&self, labels: &mut LabelsBuilder, required: &str) -> Option<usize> {
        let mut removed_by = None;

        for (index, rule) in self.0.iter().enumerate() {
            let had_label = labels.get(required).is_some();
            if !rule.apply(labels) {
                return Some(index);
            }
            if had_label && labels.get(required).is_none() {
                removed_by = Some(index);
            }
        }
        removed_by.filter(|_| labels.get(required).is_none())
    }

    /// Returns where the label sets of a target end, or `None` if any is kept.
    pub fn dropping_rule(&self, members: Vec<LabelsBuilder>) -> Option<DroppingRule> {
        let mut dropped = Vec::new();
        for mut labels in members {
            dropped.push((self.apply(&mut labels, super::query::ADDRESS)?, labels));
        }

        let index = dropped.iter().map(|(index, _)| *index).max()?;
        let config = self.0[index].config().clone();
        let input = |labels: &LabelsBuilder| {
            let parts: Vec<_> =
                config.source_labels.iter().map(|name| visible(labels, name).unwrap_or_default()).collect();
            parts.join(config.separator.as_str())
        };

        let values = dropped.iter().filter(|(at, _)| *at == index).map(|(_, labels)| input(labels)).collect();
        let passed_filters =
            self.configs().take(index).filter(|config| config.action == Action::Keep).count();
        let pod_state = dropped
            .iter()
            .find(|(at, _)| *at == index)
            .and_then(|(_, labels)| PodState::read(&config, labels));
        Some(DroppingRule { index, config, passed_filters, pod_state, values })
    }
}

impl DroppingRule {
    /// Lists the non-empty inputs of the rule, if there are any.
    pub fn values(&self) -> Option<String> {
        let values = self.values.iter().filter(|value| !value.is_empty()).take(MAX_VALUES);
        let quoted: Vec<String> = values.map(|value| format!("{:.80?}", Truncated(value))).collect();

        (!quoted.is_empty()).then(|| quoted.join(", "))
    }

    /// Describes the rule and its input.
    pub fn describe(&self) -> String {
        let rule = describe(&self.config);
        if let Some(state) = self.pod_state {
            return format!("{} ({rule})", state.description());
        }

        match self.values() {
            _ if !is_filter(&self.config) => format!("{rule}, which removes __address__"),
            Some(values) => format!("{rule}, and the value is {values}"),
            None => format!("{rule}, and the label is missing"),
        }
    }

    fn reads(&self, part: &str) -> bool {
        self.config.source_labels.iter().any(|name| name.contains(part))
    }

    /// Estimates whether the rule's job is meant for the target.
    pub fn fit(&self) -> JobFit {
        let is_keep = self.config.action == Action::Keep;
        let is_flag =
            self.reads("_labelpresent_") || (self.reads("_label_") && self.config.regex.contains("true"));
        let is_opt_in = is_keep && (self.reads("_annotation") || is_flag);

        let names_object = self.reads("_service_name") || self.reads("_pod_name") || self.reads("_label_");
        let is_fixed = is_keep && !is_opt_in && names_object;
        JobFit { is_general: !is_fixed, passed_filters: self.passed_filters, is_opt_in }
    }

    pub fn remedy(&self) -> &'static str {
        if let Some(state) = self.pod_state {
            return state.remedy();
        }

        let reads = |part: &str| self.reads(part);
        match self.config.action {
            Action::KeepEqual if reads("port") || self.config.target_label.contains("port") => {
                "No declared port of the pod is the requested one. Correct the port annotation, or add that \
                 containerPort."
            }
            Action::Keep if reads("_pod_annotation_") => {
                "Set the annotation on the pods, or change the rule."
            }
            Action::Keep if reads("_service_annotation_") => {
                "Set the annotation on the Service, or change the rule."
            }
            _ => remedy(&self.config),
        }
    }
}

pub(super) fn is_filter(config: &Config) -> bool {
    matches!(config.action, Action::Keep | Action::Drop | Action::KeepEqual | Action::DropEqual)
}

/// Summarizes a rule. The expression is omitted if it is compared with a secret.
pub(super) fn describe(config: &Config) -> String {
    let input: LabelsBuilder = config.source_labels.iter().map(|name| (name.as_str(), "value")).collect();
    let reads_secret = input.iter().any(|(name, value)| visible(&input, name).as_deref() != Some(value));
    let regex = if reads_secret { "(secret)" } else { config.regex.as_str() };

    drop_report::describe_rule(&Config { regex: regex.to_owned(), ..config.clone() })
}

pub(super) const fn remedy(config: &Config) -> &'static str {
    match config.action {
        Action::Keep | Action::LabelKeep => "Extend the rule's regex, which must match the whole value.",
        _ => "Narrow or remove the rule.",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keep(label: &str, regex: &str) -> Config {
        let source_labels = vec![format!("__meta_kubernetes_{label}")];
        Config { source_labels, regex: regex.to_owned(), action: Action::Keep, ..Config::default() }
    }

    fn dropping_rule(rules: Vec<Config>, phase: &str) -> DroppingRule {
        let labels = LabelsBuilder::from_iter([
            ("__address__", "10.0.0.1:80"),
            ("__meta_kubernetes_namespace", "default"),
            ("__meta_kubernetes_pod_container_port_number", "80"),
            ("__meta_kubernetes_pod_phase", phase),
            ("__meta_kubernetes_pod_ready", "false"),
        ]);
        RuleChain::new(rules.into_iter(), NameScheme::Utf8).dropping_rule(vec![labels]).unwrap()
    }

    #[test]
    fn opt_in_rule_ranks_above_a_rule_for_one_object() {
        let fit = |rules| dropping_rule(rules, "Running").fit();
        let opt_in = fit(vec![keep("pod_annotation_prometheus_io_scrape", "true")]);

        assert!(opt_in > fit(vec![keep("namespace", "default"), keep("service_name", "kubernetes")]));
        assert!(opt_in > fit(vec![keep("namespace", "monitoring")]));
        assert!(opt_in < fit(vec![keep("namespace", "default"), keep("pod_ready", "true")]));
    }

    #[test]
    fn state_of_the_pod_replaces_advice_on_the_regex() {
        for (phase, state) in [("Running", "is not ready"), ("Succeeded", "has completed")] {
            let rule = dropping_rule(vec![keep("pod_ready", "true")], phase);

            assert!(rule.describe().contains(state) && !rule.remedy().contains("regex"), "{phase}");
        }
    }

    #[test]
    fn unequal_ports_point_to_the_annotation() {
        let rule = Config {
            source_labels: vec!["__meta_kubernetes_pod_container_port_number".to_owned()],
            target_label: "__tmp_port".to_owned(),
            action: Action::KeepEqual,
            ..Config::default()
        };

        assert!(dropping_rule(vec![rule], "Running").remedy().contains("port annotation"));
    }
}
