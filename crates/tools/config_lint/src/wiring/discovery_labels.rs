//! Warns about a target rule that reads a label which no target can have, or removes the address.

use syntax::ast::{Block, Expr};
use syntax::{Diagnostic, quoted};

use super::{Component, Module};
use crate::relabel::{action, removed_label, source_labels};
use crate::{string_attribute, warning};

const ADDRESS: &str = "__address__";
const PREFIX: &str = "__meta_kubernetes_";
const NAMESPACE: &str = "__meta_kubernetes_namespace";

pub(super) fn lint(module: &Module<'_>, warnings: &mut Vec<Diagnostic>) {
    for component in module
        .components
        .iter()
        .filter(|component| component.is_one_of(&["discovery.relabel", "prometheus.operator."]))
    {
        let chain = module.chain(component, "targets").unwrap_or_else(|| vec![component]);
        let sources = kubernetes_sources(&chain);
        warnings.extend(removed_address(module, component));
        if !sources.is_empty() {
            warnings.extend(filter_on_unset_label(component, &chain));
        }

        for (expr, name) in component.body().blocks().flat_map(|rule| source_labels(&rule.body)) {
            let mut rules = chain.iter().flat_map(|component| component.body().blocks());
            warnings.extend(
                impossible_label(expr, &name, &sources).filter(|_| !rules.any(|rule| may_write(rule, &name))),
            );
        }
    }
}

/// Warns about rules that pass targets without an address to a scrape.
fn removed_address(module: &Module<'_>, component: &Component<'_>) -> Option<Diagnostic> {
    let rules: Vec<&Block> = component.body().blocks().collect();
    let mut last_rules = rules.iter().rev().take_while(|rule| !may_write(rule, ADDRESS));
    let finding = last_rules.find_map(|rule| removed_label(&rule.body, ADDRESS, "a scrape needs it"))?;

    let scrapes = module.components.iter().filter(|other| other.name == "prometheus.scrape");
    let mut inputs = scrapes.flat_map(|scrape| scrape.references_in("targets"));
    inputs
        .any(|input| module.resolve(&input).is_some_and(|found| found.id == component.id))
        .then_some(finding)
}

/// Warns about a `keep` on a label such as `namespace`, which Kubernetes targets get only from a rule.
fn filter_on_unset_label(component: &Component<'_>, chain: &[&Component<'_>]) -> Option<Diagnostic> {
    let rules = || chain.iter().flat_map(|component| component.body().blocks());
    let mut inputs = chain.iter().filter_map(|component| component.body().attribute("targets"));

    // A concatenation can add literal targets, and a `labelmap` any label.
    if inputs.any(|input| syntax::references(&input.value).len() > 1)
        || rules().any(|rule| action(&rule.body).as_deref() == Some("labelmap"))
    {
        return None;
    }

    let filters = component.body().blocks().filter(|rule| action(&rule.body).as_deref() == Some("keep"));
    let (expr, _) = filters.flat_map(|rule| source_labels(&rule.body)).find(|(_, name)| {
        !name.starts_with("__") && name != "instance" && !rules().any(|rule| may_write(rule, name))
    })?;

    let help = format!("use a discovered label, such as `{NAMESPACE}`");
    Some(warning(expr, "neither discovery nor a rule sets this label").with_help(Some(help)))
}

/// A `discovery.kubernetes`.
struct Source {
    role: String,
    attaches_metadata: bool,
}

impl Source {
    /// Whether targets can have labels of this kind of object.
    fn provides(&self, kind: &str) -> bool {
        match (self.role.as_str(), kind) {
            (role, "namespace") => role != "node",
            ("endpoints" | "endpointslice", "pod" | "service") | ("endpoints", "endpoint") => true,
            ("endpoints" | "endpointslice" | "pod", "node") => self.attaches_metadata,
            (role, kind) => role == kind,
        }
    }
}

/// Returns the origins of all targets in a chain, or nothing if any has another origin.
fn kubernetes_sources(chain: &[&Component<'_>]) -> Vec<Source> {
    let is_origin = |component: &Component<'_>| {
        component.name != "discovery.relabel" || component.references_in("targets").is_empty()
    };
    let source = |component: &Component<'_>| {
        let (_, role) = string_attribute(component.body(), "role")
            .filter(|_| component.name == "discovery.kubernetes")?;
        let attaches_metadata = component.body().blocks().any(|block| block.full_name() == "attach_metadata");
        Some(Source { role, attaches_metadata })
    };

    chain
        .iter()
        .filter(|component| is_origin(component))
        .map(|component| source(component))
        .collect::<Option<_>>()
        .unwrap_or_default()
}

fn may_write(rule: &Block, label: &str) -> bool {
    let is_map = action(&rule.body).as_deref() == Some("labelmap");
    let Some(written) = rule.body.attribute(if is_map { "replacement" } else { "target_label" }) else {
        return false;
    };

    written.value.string_literal().is_none_or(|name| match name.split_once('$') {
        Some((prefix, _)) => !prefix.is_empty() && label.starts_with(prefix),
        None => name == label,
    })
}

fn impossible_label(expr: &Expr, name: &str, sources: &[Source]) -> Option<Diagnostic> {
    if name == "__name__" {
        let finding =
            warning(expr, "targets have no metric name, because they are relabeled before the scrape");
        return Some(finding.with_help(Some("move this rule to a `prometheus.relabel` behind the scrape")));
    }

    // A list of labels in one string has a lint of its own.
    let rest = name.strip_prefix(PREFIX).filter(|rest| !rest.contains(','))?;
    let (kind, property) = rest.split_once('_').unwrap_or((rest, ""));
    if property == "namespace" {
        let finding = warning(expr, "discovery does not set this label");
        return Some(finding.with_replacement(expr.span, Some(&quoted(NAMESPACE))));
    }

    let role = &sources.first().filter(|_| !sources.iter().any(|source| source.provides(kind)))?.role;
    let help = match (role.as_str(), kind) {
        ("pod" | "endpoints" | "endpointslice", "node") => {
            "use `__meta_kubernetes_pod_node_name`, or add `attach_metadata { node = true }` to the discovery"
        }
        ("pod", "service") | ("service", "pod") => {
            "the role `endpointslice` has the labels of both Services and pods"
        }
        _ => "use a label of that role; the page of a target in the UI lists them",
    };
    Some(warning(expr, format!("targets of the role {role:?} never have this label")).with_help(Some(help)))
}
