//! An element of the stream of `/api/v1/debug/{id}`, and its line in the terminal.

use std::collections::BTreeMap;

use model::labels::METRIC_NAME;
use serde::Deserialize;

use crate::cli::cluster::table::printable;

/// What a component did with an item.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Event {
    /// The outcome, such as `passed` or `dropped`.
    what: String,
    /// The rule, stage or policy that dropped the item.
    by: Option<String>,
    received: Option<Item>,
    sent: Option<Vec<Item>>,
    /// The relabeling rules that had an effect, in their order.
    steps: Vec<Step>,
    /// The number of items that the stream has omitted since it started.
    pub(super) skipped: u64,
}

#[derive(Deserialize)]
struct Step {
    /// The rule's position, starting at 1.
    rule: u64,
    action: String,
}

#[derive(Default, Deserialize, PartialEq)]
#[serde(rename_all = "camelCase", default)]
struct Item {
    time_ms: Option<i64>,
    labels: BTreeMap<String, String>,
    structured_metadata: BTreeMap<String, String>,
    text: String,
}

impl Event {
    /// Formats the outcome, the received item, and the sent items that differ from it.
    pub(super) fn line(&self) -> String {
        let changed = self.sent.iter().flatten().filter(|sent| Some(*sent) != self.received.as_ref());
        let items: Vec<String> = self.received.iter().chain(changed).map(Item::format).collect();
        let cause = self.cause().map(|cause| format!(" by {cause}:")).unwrap_or_default();

        printable(&format!("{}{cause} {}", self.what, items.join(" → ")))
    }

    /// Returns what dropped the item. Relabeling reports that only as its last step.
    fn cause(&self) -> Option<String> {
        let step = self.steps.last().filter(|_| self.what == "dropped");
        self.by.clone().or_else(|| step.map(|step| format!("rule {} ({})", step.rule, step.action)))
    }
}

impl Item {
    /// Formats the item as `up{job="a"} 1` or `{job="a"} GET /`.
    fn format(&self) -> String {
        let name = self.labels.get(METRIC_NAME).map_or("", String::as_str);
        let labels = self.labels.iter().filter(|(label, _)| label.as_str() != METRIC_NAME);
        let labels: Vec<String> = labels
            .chain(&self.structured_metadata)
            .map(|(label, value)| format!("{label}={value:?}"))
            .collect();

        format!("{name}{{{}}} {}", labels.join(", "), self.text)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn line(event: Value) -> String {
        serde_json::from_value::<Event>(event).unwrap().line()
    }

    #[test]
    fn line_has_the_outcome_and_what_changed() {
        let item = |job: &str| json!({ "labels": { "__name__": "up", "job": job }, "text": "1" });

        assert_eq!(
            line(json!({ "what": "passed", "by": null, "received": item("a"), "sent": [item("a")] })),
            r#"passed up{job="a"} 1"#
        );
        assert_eq!(
            line(json!({ "what": "changed", "received": item("a"), "sent": [item("b")] })),
            r#"changed up{job="a"} 1 → up{job="b"} 1"#
        );
        assert_eq!(
            line(json!({ "what": "dropped", "by": "stage.drop", "received": item("a"), "sent": [] })),
            r#"dropped by stage.drop: up{job="a"} 1"#
        );

        let steps = json!([{ "rule": 2, "action": "keep" }]);
        assert_eq!(
            line(json!({ "what": "dropped", "received": item("a"), "steps": steps })),
            r#"dropped by rule 2 (keep): up{job="a"} 1"#
        );
    }

    #[test]
    fn control_characters_do_not_reach_the_terminal() {
        let text = "a\x1b[2J\r\n\u{9b}";
        let item =
            json!({ "labels": { "__name__": text }, "structuredMetadata": { text: text }, "text": text });

        let line = line(json!({ "what": text, "by": text, "received": item }));

        assert!(!line.contains(char::is_control), "{line:?}");
    }
}
