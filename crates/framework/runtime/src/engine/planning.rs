//! Plans a source so that a broken import cannot block the components that do not depend on it.

use std::collections::HashSet;
use std::sync::Arc;

use super::Engine;
use super::apply::as_warnings;
use crate::error::{Findings, LoadError};
use crate::import::ImportedFile;
use crate::plan::{ContentChoice, Plan, PlanContext, PlanError, PlanRules, ReplaceableImport};
use crate::source::Source;

/// A plan, and the findings that explain why some imports do not use their newest content.
pub(super) struct PlanOutcome {
    pub plan: Plan,
    pub rejected: Option<Findings>,
}

impl Engine {
    /// Plans a source with the newest usable content of each import. Those in `kept` keep their running content.
    pub(super) async fn plan(
        &mut self,
        source: &Source,
        kept: &HashSet<Arc<str>>,
    ) -> Result<PlanOutcome, LoadError> {
        let (rules, source) = (self.rules.clone(), source.clone());
        let context = PlanContext {
            graph: Some(self.graph.clone()),
            storage: Some(self.evaluator.storage.clone()),
            choices: kept.iter().map(|id| (id.clone(), ContentChoice::Running)).collect(),
            ..PlanContext::default()
        };
        let planned = self
            .run_blocking(move || {
                Planner { source: &source, rules: &rules, context, files: Vec::new() }.plan()
            })
            .await?;
        let mut planned = planned.map_err(|plan_error| {
            self.read_imports(&plan_error.resolved_imports.files);
            LoadError::Rejected(Findings { diagnostics: plan_error.findings, sources: plan_error.sources })
        })?;
        if self.running.is_none() {
            // Content that was cached from a server must not prevent startup.
            let findings = planned.rejected.take().map(|rejected| rejected.diagnostics).unwrap_or_default();
            planned.plan.warnings.extend(as_warnings(findings));
        }
        Ok(planned)
    }
}

/// Searches for a combination of imported contents that has no errors.
struct Planner<'a> {
    source: &'a Source,
    rules: &'a PlanRules,
    context: PlanContext,
    /// The files that any attempt has read. The correction of a rejected file must be noticed too.
    files: Vec<ImportedFile>,
}

impl Planner<'_> {
    fn plan(mut self) -> Result<PlanOutcome, PlanError> {
        let first_error = match Plan::from_source(self.source, self.rules, &self.context) {
            Ok(plan) => return Ok(PlanOutcome { plan, rejected: None }),
            Err(plan_error) => plan_error,
        };
        self.add_files(&first_error.resolved_imports.files);

        let Some((mut plan, imports)) = self.fall_back(first_error.resolved_imports.replaceable.clone())
        else {
            return Err(first_error);
        };

        let mut rejections = Vec::new();
        for import in &imports {
            if let Some(reason) = self.advance(import, &mut plan).filter(|_| import.is_current) {
                rejections.push((&import.id, reason));
            }
        }

        for (id, reason) in &rejections {
            if let Some(node) = plan.nodes.iter_mut().find(|node| node.id == **id) {
                node.rejection = Some(reason.clone());
            }
        }
        plan.files = self.files;

        let PlanError { findings, sources, .. } = first_error;
        let rejected = (!rejections.is_empty()).then_some(Findings { diagnostics: findings, sources });
        Ok(PlanOutcome { plan, rejected })
    }

    /// Plans with the last fallback of every import that has one. Returns the plan and those imports.
    fn fall_back(&mut self, mut found: Vec<ReplaceableImport>) -> Option<(Plan, Vec<ReplaceableImport>)> {
        let mut imports = Vec::new();

        // The running version of a module can reveal nested imports that its broken version hides. The loop
        // ends because an import that has fallen back is not found again.
        while !found.is_empty() {
            for import in &found {
                self.context.choices.insert(import.id.clone(), *import.fallbacks.last()?);
            }
            imports.append(&mut found);

            match self.attempt() {
                Ok(plan) => return Some((plan, imports)),
                Err(plan_error) => found = plan_error.resolved_imports.replaceable,
            }
        }
        None
    }

    /// Gives an import the newest content that is compatible with the others, and updates `plan`. Returns the
    /// errors of its newest content, if that is not used.
    fn advance(&mut self, import: &ReplaceableImport, plan: &mut Plan) -> Option<Arc<str>> {
        let (last_fallback, better_fallbacks) = import.fallbacks.split_last()?;
        let mut reason = None;

        for choice in std::iter::once(&ContentChoice::Newest).chain(better_fallbacks) {
            self.context.choices.insert(import.id.clone(), *choice);
            match self.attempt() {
                Ok(improved_plan) => {
                    *plan = improved_plan;
                    return reason;
                }
                Err(plan_error) => reason = reason.or_else(|| Some(plan_error.findings.to_string().into())),
            }
        }

        self.context.choices.insert(import.id.clone(), *last_fallback);
        reason
    }

    fn attempt(&mut self) -> Result<Plan, PlanError> {
        let result = Plan::from_source(self.source, self.rules, &self.context);
        self.add_files(match &result {
            Ok(plan) => &plan.files,
            Err(plan_error) => &plan_error.resolved_imports.files,
        });
        result
    }

    /// Keeps the first hash of each file, so that a change between two attempts causes another plan.
    fn add_files(&mut self, files: &[ImportedFile]) {
        for file in files {
            let is_same =
                |known: &ImportedFile| known.path == file.path && known.poll_interval == file.poll_interval;
            if !self.files.iter().any(is_same) {
                self.files.push(file.clone());
            }
        }
    }
}
