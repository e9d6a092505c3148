//! Plans a source so that a broken import cannot block the components that do not depend on it.

use std::sync::Arc;

use syntax::{Diagnostic, Severity};

use super::Engine;
use crate::error::{Findings, LoadError};
use crate::graph::Graph;
use crate::plan::{ContentChoice, Plan, PlanContext, PlanError, PlanRules, ResolvedImport};
use crate::source::Source;

/// A plan, and the findings that explain why some imports do not use their newest content.
pub(super) struct PlanOutcome {
    pub plan: Plan,
    pub rejected: Option<Findings>,
}

impl Engine {
    /// Plans a source with the newest usable content of each import.
    pub(super) async fn plan(&self, source: &Source) -> Result<PlanOutcome, LoadError> {
        let (rules, source, graph) = (self.rules.clone(), source.clone(), self.graph.clone());
        let context = PlanContext {
            graph: Some(graph.clone()),
            storage: Some(self.evaluator.storage.clone()),
            ..PlanContext::default()
        };
        let planned = self.run_blocking(move || plan(&source, &rules, &graph, context)).await?;
        let mut planned = planned.map_err(|plan_error| {
            LoadError::Rejected(Findings { diagnostics: plan_error.findings, sources: plan_error.sources })
        })?;
        if self.running.is_none() {
            // Content that was cached from a server must not prevent startup.
            let findings = planned.rejected.take().map(|rejected| rejected.diagnostics).unwrap_or_default();
            let as_warning = |finding| Diagnostic { severity: Severity::Warning, ..finding };
            planned.plan.warnings.extend(findings.into_iter().map(as_warning));
        }
        Ok(planned)
    }
}

fn plan(
    source: &Source,
    rules: &PlanRules,
    graph: &Graph,
    mut context: PlanContext,
) -> Result<PlanOutcome, PlanError> {
    let plan_error = match Plan::from_source(source, rules, &context) {
        Ok(plan) => return Ok(PlanOutcome { plan, rejected: None }),
        Err(plan_error) => plan_error,
    };
    let candidates: Vec<(&ResolvedImport, Vec<ContentChoice>)> =
        plan_error.resolved_imports.iter().map(|import| (import, fallbacks(import, graph))).collect();
    let candidates: Vec<_> = candidates.into_iter().filter(|(_, fallbacks)| !fallbacks.is_empty()).collect();
    if candidates.is_empty() {
        return Err(plan_error);
    }
    let last_fallback_of = |(import, fallbacks): &(&ResolvedImport, Vec<ContentChoice>)| {
        Some((import.id.clone(), *fallbacks.last()?))
    };
    context.choices = candidates.iter().filter_map(last_fallback_of).collect();
    let Ok(mut plan) = Plan::from_source(source, rules, &context) else { return Err(plan_error) };
    // Give each import the newest content that is compatible with the others.
    for (import, fallbacks) in &candidates {
        let last_fallback = context.choices.get(&import.id).copied().unwrap_or_default();
        let choices = std::iter::once(ContentChoice::Newest).chain(fallbacks.iter().copied());
        let mut is_improved = false;
        for choice in choices.filter(|choice| *choice != last_fallback) {
            context.choices.insert(import.id.clone(), choice);
            if let Ok(improved_plan) = Plan::from_source(source, rules, &context) {
                plan = improved_plan;
                is_improved = true;
                break;
            }
        }
        if !is_improved {
            context.choices.insert(import.id.clone(), last_fallback);
        }
    }
    let is_rejected = |import: &ResolvedImport| {
        import.is_current
            && context.choices.get(&import.id).is_some_and(|choice| *choice != ContentChoice::Newest)
    };
    let rejected: Vec<Arc<str>> = candidates
        .iter()
        .filter(|(import, _)| is_rejected(import))
        .map(|(import, _)| import.id.clone())
        .collect();
    let PlanError { findings, sources, .. } = plan_error;
    let reason: Arc<str> = findings.to_string().into();
    for node in plan.nodes.iter_mut().filter(|node| rejected.contains(&node.id)) {
        node.rejection = Some(reason.clone());
    }
    let rejected = (!rejected.is_empty()).then_some(Findings { diagnostics: findings, sources });
    Ok(PlanOutcome { plan, rejected })
}

/// Returns the fallbacks for an import's newest content, best first. There are none if that content is
/// already running.
fn fallbacks(import: &ResolvedImport, graph: &Graph) -> Vec<ContentChoice> {
    let running = graph.get(&import.id).and_then(|node| node.content.as_ref());
    let is_new = running.map(|text| &text.hash) != import.hash.as_ref();
    let mut choices = Vec::new();
    if running.is_some() && is_new {
        choices.push(ContentChoice::Running);
    }
    if import.is_provided && (is_new || !import.is_current) {
        choices.push(ContentChoice::NoContent);
    }
    choices
}
