//! Plans a source so that a broken import cannot block the components that do not depend on it.

use std::sync::Arc;

use syntax::{Diagnostic, Severity};

use super::Engine;
use crate::error::{Findings, LoadError};
use crate::graph::Graph;
use crate::plan::{Choice, Known, Looked, Plan, Rules, Wrong};
use crate::source::Source;

/// A plan, and the findings that explain why some imports do not use their newest content.
pub(super) struct Planned {
    pub plan: Plan,
    pub refused: Option<Findings>,
}

impl Engine {
    /// Plans a source with the newest usable content of each import.
    pub(super) async fn plan(&self, source: &Source) -> Result<Planned, LoadError> {
        let (rules, source, graph) = (self.rules.clone(), source.clone(), self.graph.clone());
        let known = Known {
            graph: Some(graph.clone()),
            storage: Some(self.evaluator.storage.clone()),
            ..Known::default()
        };
        let planned = self.beside(move || plan(&source, &rules, &graph, known)).await?;
        let mut planned = planned.map_err(|wrong| {
            LoadError::Rejected(Findings { diagnostics: wrong.findings, sources: wrong.sources })
        })?;
        if self.running.is_none() {
            // Content that was cached from a server must not prevent startup.
            let findings = planned.refused.take().map(|refused| refused.diagnostics).unwrap_or_default();
            let as_warning = |finding| Diagnostic { severity: Severity::Warning, ..finding };
            planned.plan.warnings.extend(findings.into_iter().map(as_warning));
        }
        Ok(planned)
    }
}

fn plan(source: &Source, rules: &Rules, graph: &Graph, mut known: Known) -> Result<Planned, Wrong> {
    let wrong = match Plan::of(source, rules, &known) {
        Ok(plan) => return Ok(Planned { plan, refused: None }),
        Err(wrong) => wrong,
    };
    let suspects: Vec<(&Looked, Vec<Choice>)> =
        wrong.looked.iter().map(|looked| (looked, instead(looked, graph))).collect();
    let suspects: Vec<_> = suspects.into_iter().filter(|(_, instead)| !instead.is_empty()).collect();
    if suspects.is_empty() {
        return Err(wrong);
    }
    let last = |(looked, instead): &(&Looked, Vec<Choice>)| Some((looked.id.clone(), *instead.last()?));
    known.choices = suspects.iter().filter_map(last).collect();
    let Ok(mut plan) = Plan::of(source, rules, &known) else { return Err(wrong) };
    // Give each import the newest content that is compatible with the others.
    for (looked, instead) in &suspects {
        let worst = known.choices.get(&looked.id).copied().unwrap_or_default();
        let better =
            [Choice::Newest].into_iter().chain(instead.iter().copied()).filter(|choice| *choice != worst);
        let found = better.into_iter().find_map(|choice| {
            known.choices.insert(looked.id.clone(), choice);
            Plan::of(source, rules, &known).ok()
        });
        match found {
            Some(better) => plan = better,
            None => drop(known.choices.insert(looked.id.clone(), worst)),
        }
    }
    let is_refused = |looked: &Looked| {
        looked.is_current && known.choices.get(&looked.id).is_some_and(|choice| *choice != Choice::Newest)
    };
    let refused: Vec<Arc<str>> = suspects
        .iter()
        .filter(|(looked, _)| is_refused(looked))
        .map(|(looked, _)| looked.id.clone())
        .collect();
    let Wrong { findings, sources, .. } = wrong;
    let reason: Arc<str> = findings.to_string().into();
    for node in plan.nodes.iter_mut().filter(|node| refused.contains(&node.id)) {
        node.refused = Some(reason.clone());
    }
    let refused = (!refused.is_empty()).then_some(Findings { diagnostics: findings, sources });
    Ok(Planned { plan, refused })
}

/// Returns the fallbacks for an import's newest content, best first. There are none if that content is
/// already running.
fn instead(looked: &Looked, graph: &Graph) -> Vec<Choice> {
    let running = graph.get(&looked.id).and_then(|node| node.text.as_ref());
    let is_new = running.map(|text| &text.hash) != looked.hash.as_ref();
    let running = (running.is_some() && is_new).then_some(Choice::Running);
    let nothing = (looked.is_offered && (is_new || !looked.is_current)).then_some(Choice::Nothing);
    running.into_iter().chain(nothing).collect()
}
