//! Keeps the recent log lines of each component for the UI and API.

use std::collections::{HashMap, VecDeque};
use std::time::SystemTime;

use component::is_same_or_subcomponent;
use parking_lot::Mutex;
use tracing::Level;

use super::line::{Record, level_name};

/// The number of lines kept per component.
const MAX_LINES: usize = 200;
/// The maximum number of characters in a line, since some components log their data.
pub(super) const MAX_LINE_CHARS: usize = 1_000;
/// The maximum number of tracked components. If reloads exceed it, the least recently active one is evicted.
const MAX_COMPONENTS: usize = 1_000;

/// A line about a component.
#[derive(Clone, Debug)]
pub struct LogEntry {
    /// When the line was logged.
    pub at: SystemTime,
    /// The name of its level.
    pub level: &'static str,
    /// The message and its fields.
    pub text: String,
}

/// Whether a target logs user data, which only live debugging may expose.
pub(super) fn logs_user_data(target: &str) -> bool {
    matches!(target, "loki_components::echo" | "prometheus_components::echo")
}

/// The recent lines by component ID.
#[derive(Default)]
pub struct RecentLogs(Mutex<HashMap<String, VecDeque<LogEntry>>>);

impl RecentLogs {
    /// Records a line if it has a component. Debug lines are skipped, because they would displace the others.
    pub fn add(&self, record: &Record) {
        let Some(id) = record.component() else { return };
        if *record.metadata.level() > Level::INFO || logs_user_data(record.metadata.target()) {
            return;
        }
        let entry = LogEntry {
            at: record.at.try_into().unwrap_or(SystemTime::UNIX_EPOCH),
            level: level_name(*record.metadata.level()),
            text: record.text().chars().take(MAX_LINE_CHARS).collect(),
        };
        let mut by_component = self.0.lock();
        if !by_component.contains_key(id) && by_component.len() >= MAX_COMPONENTS {
            let oldest = by_component.iter().min_by_key(|(_, entry)| entry.front().map(|entry| entry.at));
            if let Some(oldest_id) = oldest.map(|(id, _)| id.clone()) {
                by_component.remove(&oldest_id);
            }
        }
        let lines = by_component.entry(id.to_owned()).or_default();
        lines.push_front(entry);
        lines.truncate(MAX_LINES);
    }

    /// Returns the lines of a component and its parts, newest first.
    pub fn for_component(&self, id: &str) -> Vec<LogEntry> {
        let by_component = self.0.lock();
        let mut entries: Vec<LogEntry> = by_component
            .iter()
            .filter(|(component_id, _)| is_same_or_subcomponent(component_id, id))
            .flat_map(|(_, entries)| entries)
            .cloned()
            .collect();
        entries.sort_by_key(|entries| std::cmp::Reverse(entries.at));
        entries.truncate(MAX_LINES);
        entries
    }
}
