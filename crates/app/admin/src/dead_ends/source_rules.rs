//! Finds the sources whose own `relabel_rules` drop all of their input. Such a source forwards nothing, so
//! only the rules know that it has input.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use component::{ErasedArguments, RelabelRules};
use drop_report::RuleFinder;
use model::Labels;
use model::relabel::NameScheme;
use node_state::topology;

use super::reading::Reading;
use super::silence::{Evidence, Progress};
use super::{Reasons, add_reason};

const ARGUMENT: &str = "relabel_rules";

/// Follows the rules of all sources.
#[derive(Default)]
pub(super) struct SourceRuleMonitor {
    sources: HashMap<String, Source>,
}

/// A component without senders.
struct Source {
    /// The arguments that `rules` are from. Searching them can be costly, because they may list targets.
    arguments: Weak<dyn ErasedArguments>,
    rules: Option<RelabelRules>,
    /// The number of items that the source had forwarded at the last reading.
    sent: u64,
    progress: Progress,
    /// The inputs that were last dropped.
    dropped: Vec<Labels>,
}

impl SourceRuleMonitor {
    /// Takes a reading and adds the dead ends to `reasons`.
    pub fn observe(&mut self, reading: &Reading<'_>, reasons: &mut Reasons) {
        let mut previous = std::mem::take(&mut self.sources);

        let ids = reading.components.iter().map(|component| &component.id);
        for id in ids.filter(|id| reading.topology.has_receivers(id) && !reading.topology.has_senders(id)) {
            let Some(arguments) = reading.controller.arguments(id) else { continue };
            let Some(tap) = reading.controller.tap(id) else { continue };

            let mut source = previous.remove(id).unwrap_or_else(|| Source::new(&arguments));
            source.advance(&arguments, tap.sent().iter().map(|(_, total)| total).sum(), reading);

            if let Some(reason) = source.dead_end(reading) {
                add_reason(reasons, id, &reason);
            }
            self.sources.insert(id.clone(), source);
        }
    }
}

impl Source {
    fn new(arguments: &Arc<dyn ErasedArguments>) -> Self {
        let body = arguments.to_body();
        let rules = topology::attribute(&body, ARGUMENT).and_then(|value| value.downcast::<RelabelRules>());

        Self {
            arguments: Arc::downgrade(arguments),
            rules: rules.as_deref().cloned(),
            sent: 0,
            progress: Progress::default(),
            dropped: Vec::new(),
        }
    }

    fn advance(&mut self, arguments: &Arc<dyn ErasedArguments>, sent: u64, reading: &Reading<'_>) {
        let has_sent = sent > self.sent;

        let is_updated = !self.arguments.ptr_eq(&Arc::downgrade(arguments));
        if is_updated {
            let previous = std::mem::replace(self, Self::new(arguments));
            if previous.rules == self.rules {
                self.progress = previous.progress;
            }
        }
        self.sent = sent;

        let Some(usage) = self.rules.as_ref().map(RelabelRules::take_usage) else { return };

        // A source of containers relabels them on each update, so its silence lasts through their changes.
        if is_updated && usage.dropped.is_empty() {
            self.progress.silence = None;
        }

        // A kept container or partition may be quiet, which is not a fault of the rules.
        self.progress.advance(usage.dropped.len() as u64, has_sent || usage.has_kept, reading.now);
        if !usage.dropped.is_empty() {
            self.dropped = usage.dropped;
        }
    }

    /// Describes the silence if it has exceeded its timeout.
    fn dead_end(&mut self, reading: &Reading<'_>) -> Option<String> {
        let is_overdue = match self.progress.filter_evidence(None) {
            // A container is relabeled only once, so a lack of further input does not end this silence.
            Evidence::Conclusive => self.progress.may_be_overdue(reading.now),
            Evidence::Weak => self.progress.check_overdue(Evidence::Weak, None, reading.now),
        };
        if !is_overdue {
            return None;
        }

        let finder = RuleFinder::new(self.rules.as_ref()?.0.clone(), NameScheme::default());
        let rule = finder.last_dropping_rule(self.dropped.iter().cloned())?;
        let duration = self.progress.silence.as_ref()?.duration_text(reading.now);
        Some(format!("forwarded nothing in {duration}, because of {ARGUMENT} {rule}"))
    }
}
