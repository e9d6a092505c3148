//! Observes the writers whose `write_relabel_config` can drop every sample. A writer forwards to no component
//! and applies its rules behind its queue, so both its input and its output are read from its reports.

use std::collections::HashMap;
use std::time::Duration;

use component::RuleBlock;
use model::relabel::Action;
use node_state::topology::{attribute, blocks};
use runtime::{ComponentInfo, Controller};
use syntax::{FromValue as _, Scope, Statement};

const REMOTE_WRITE: &str = "prometheus.remote_write";
/// The number of rules that a description lists.
const MAX_LISTED_RULES: usize = 3;

/// A writer in which every endpoint has a rule that can drop samples.
pub(super) struct FilteringWriter {
    /// Describes those rules.
    pub rules: String,
    /// The longest `batch_send_deadline` of its endpoints.
    pub send_deadline: Option<Duration>,
    endpoints: u64,
    totals: Totals,
    previous_totals: Totals,
    is_sending: bool,
}

/// Sums over all endpoints of a writer.
#[derive(Clone, Copy, Default)]
struct Totals {
    sent: u64,
    dropped: u64,
}

impl FilteringWriter {
    /// Returns `None` unless every endpoint filters.
    fn new(arguments: &[Statement], previous_totals: Totals) -> Option<Self> {
        let queues = blocks(arguments, "endpoint").flat_map(|endpoint| blocks(endpoint, "queue_config"));
        let deadlines =
            queues.filter_map(|queue| Duration::from_value(attribute(queue, "batch_send_deadline")?).ok());

        Some(Self {
            rules: describe_filters(arguments)?,
            send_deadline: deadlines.max(),
            endpoints: blocks(arguments, "endpoint").count() as u64,
            totals: Totals::default(),
            previous_totals,
            is_sending: false,
        })
    }

    /// Whether any sample has passed the rules since the previous reading.
    pub const fn has_output(&self) -> bool {
        self.is_sending || (self.totals.sent > 0 && self.totals.sent != self.previous_totals.sent)
    }

    /// The samples that the rules have dropped since the previous reading. Each endpoint drops its own copy.
    pub const fn dropped(&self) -> u64 {
        self.totals.dropped.saturating_sub(self.previous_totals.dropped).div_ceil(self.endpoints)
    }
}

/// The filtering writers, by component ID.
#[derive(Default)]
pub(super) struct FilteringWriters(HashMap<String, FilteringWriter>);

impl FilteringWriters {
    pub fn get(&self, id: &str) -> Option<&FilteringWriter> {
        self.0.get(id)
    }

    /// Takes a reading.
    pub fn observe(&mut self, controller: &Controller, components: &[ComponentInfo]) {
        let previous = std::mem::take(&mut self.0);

        for ComponentInfo { id, .. } in components.iter().filter(|component| component.name == REMOTE_WRITE) {
            let Some(arguments) = controller.arguments(id) else { continue };
            let previous_totals = previous.get(id).map(|writer| writer.totals).unwrap_or_default();

            let writer = FilteringWriter::new(&arguments.to_body(), previous_totals);
            self.0.extend(writer.map(|writer| (id.clone(), writer)));
        }

        for (id, report) in controller.endpoints() {
            let Some(writer) = self.0.get_mut(&id) else { continue };
            // A failing request shows that samples have passed the rules.
            let is_failing = report.failure.is_some() && report.pending > 0;
            writer.is_sending |= is_failing;
            writer.totals.sent += report.delivered + report.lost + report.dead_letters;
            writer.totals.dropped += report.filtered;
        }
    }
}

/// Describes the rules that can drop samples, or returns `None` unless every endpoint has one.
fn describe_filters(arguments: &[Statement]) -> Option<String> {
    let mut descriptions = Vec::new();

    for endpoint in blocks(arguments, "endpoint") {
        let rules = blocks(endpoint, "write_relabel_config").enumerate();
        let filters: Vec<String> =
            rules.filter_map(|(index, rule)| describe_filter(index + 1, rule)).collect();
        if filters.is_empty() {
            return None;
        }
        descriptions.extend(filters);
    }

    if descriptions.len() > MAX_LISTED_RULES {
        descriptions.truncate(MAX_LISTED_RULES);
        descriptions.push("a later one".to_owned());
    }
    (!descriptions.is_empty()).then(|| format!("write_relabel_config {}", descriptions.join(" or ")))
}

/// Describes a rule if its action can drop samples.
fn describe_filter(number: usize, rule: &[Statement]) -> Option<String> {
    let text: String = rule.iter().map(ToString::to_string).collect();
    let config = syntax::decode_str::<RuleBlock>(&text, &Scope::new()).ok()?.config().ok()?;

    let can_drop =
        matches!(config.action, Action::Keep | Action::Drop | Action::KeepEqual | Action::DropEqual);
    can_drop.then(|| format!("rule {number} ({})", drop_report::describe_rule(&config)))
}
