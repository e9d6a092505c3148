//! Determines the labels that log lines can have when they reach a component.

use std::collections::{HashMap, HashSet};

use syntax::ast::{Block, Expr, ExprKind};

use super::{Component, Module, is_concatenation};
use crate::relabel::action;
use crate::stages;

/// The components that get log lines through their `receiver` export.
const PROCESSORS: [&str; 3] = ["loki.process", "loki.relabel", "loki.secretfilter"];

/// The sources and providers of targets whose labels are in their arguments, are among [`SOURCE_LABELS`], or
/// start with `__`.
const PREDICTABLE_SOURCES: [&str; 8] = [
    "discovery.docker",
    "discovery.kubernetes",
    "discovery.relabel",
    "local.file_match",
    "loki.source.docker",
    "loki.source.file",
    "loki.source.journal",
    "loki.source.kubernetes",
];

/// The labels that the [`PREDICTABLE_SOURCES`] add by themselves.
const SOURCE_LABELS: [&str; 3] = ["filename", "instance", "job"];

/// The arguments that contain labels, or refer to components that do.
const LABEL_ARGUMENTS: [&str; 3] = ["labels", "path_targets", "targets"];

/// The log pipelines of a module, for following them from a component to its sources.
pub(super) struct LogPipelines<'m, 'a> {
    module: &'m Module<'a>,
    /// The blocks that refer to the `receiver` of each component, by its ID.
    senders: HashMap<&'m str, Vec<&'m Component<'a>>>,
}

impl<'m, 'a> LogPipelines<'m, 'a> {
    pub fn new(module: &'m Module<'a>) -> Self {
        let mut senders: HashMap<&'m str, Vec<&'m Component<'a>>> = HashMap::new();

        for sender in module.components.iter().filter(|component| component.name != "declare") {
            for reference in syntax::references_in_body(sender.body()) {
                if let Some(receiver) = module.resolve(&reference)
                    && !reference.dotted().ends_with(".rules")
                {
                    senders.entry(receiver.id.as_str()).or_default().push(sender);
                }
            }
        }
        Self { module, senders }
    }

    /// Returns a superset of the labels without the prefix `__` that lines can have when they reach
    /// `receiver`, or `None` if any label is possible.
    pub fn incoming_labels(&self, receiver: &Component<'_>) -> Option<HashSet<String>> {
        let mut labels = HashSet::from(SOURCE_LABELS.map(String::from));
        let mut visited = HashSet::new();

        // The senders of a component that has none are probably in another file.
        let mut pending = self.senders.get(receiver.id.as_str())?.clone();

        while let Some(component) = pending.pop() {
            if !visited.insert(component.id.as_str()) {
                continue;
            }
            if visited.len() > Module::MAX_CHAIN {
                return None;
            }

            if component.is_one_of(&PROCESSORS) {
                pending.extend(self.senders.get(component.id.as_str())?.iter().copied());
            } else if !component.is_one_of(&PREDICTABLE_SOURCES) {
                return None;
            }

            for argument in LABEL_ARGUMENTS.into_iter().filter_map(|name| component.body().attribute(name)) {
                self.collect(&argument.value, &mut labels, &mut pending)?;
            }
            if let Some(rules) = component.body().attribute("relabel_rules") {
                let owner = self.referenced(&rules.value).filter(|owner| owner.name.ends_with(".relabel"))?;
                labels.extend(written_labels(owner)?);
            }
            labels.extend(written_labels(component)?);
        }
        Some(labels)
    }

    /// Collects the literal labels in `expr` and the components that supply further ones. Returns `None` if
    /// it computes labels in any other way.
    fn collect(
        &self,
        expr: &Expr,
        labels: &mut HashSet<String>,
        suppliers: &mut Vec<&'m Component<'a>>,
    ) -> Option<()> {
        match &expr.kind {
            ExprKind::Object(fields) => labels.extend(fields.iter().map(|field| field.key.name.to_string())),
            ExprKind::Array(items) => {
                items.iter().try_for_each(|item| self.collect(item, labels, suppliers))?;
            }
            ExprKind::Call(function, lists) if syntax::references(function).iter().all(is_concatenation) => {
                lists.iter().try_for_each(|list| self.collect(list, labels, suppliers))?;
            }
            _ => suppliers.push(self.referenced(expr)?),
        }
        Some(())
    }

    /// Returns the component that `expr` refers to, if the expression is only a reference.
    fn referenced(&self, expr: &Expr) -> Option<&'m Component<'a>> {
        expr.dotted_name()?;
        self.module.resolve(syntax::references(expr).first()?)
    }
}

/// Returns the labels that the rules or stages of a component can set, or `None` if they are unknown.
fn written_labels(component: &Component<'_>) -> Option<Vec<String>> {
    let mut labels = Vec::new();
    for block in stages::flattened(component.body()) {
        let is_rule = block.full_name() == "rule";
        labels.extend(if is_rule { target_labels(block)? } else { stages::label_names(block)? });
    }
    Some(labels)
}

fn target_labels(rule: &Block) -> Option<Vec<String>> {
    if rule.body.attribute("action").is_some() && action(&rule.body)? == "labelmap" {
        return None;
    }

    let Some(target) = rule.body.attribute("target_label") else { return Some(Vec::new()) };
    target.value.string_literal().filter(|name| !name.contains('$')).map(|name| vec![name])
}
