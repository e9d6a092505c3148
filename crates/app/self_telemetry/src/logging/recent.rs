//! Keeps the recent log lines of each component for the UI and API.

use std::collections::{HashMap, VecDeque};
use std::time::SystemTime;

use component::is_part;
use parking_lot::Mutex;
use tracing::Level;

use super::line::{Record, level_name};

/// The number of lines kept per component.
const LINES: usize = 200;
/// The maximum number of characters in a line, since some components log their data.
pub(super) const LENGTH: usize = 1_000;
/// The maximum number of tracked components. If reloads exceed it, the least recently active one is evicted.
const COMPONENTS: usize = 1_000;

/// A line about a component.
#[derive(Clone, Debug)]
pub struct Said {
    /// When the line was logged.
    pub at: SystemTime,
    /// The name of its level.
    pub level: &'static str,
    /// The message and its fields.
    pub text: String,
}

/// The target that logs user data, which only live debugging may expose.
pub(super) const DATA: &str = "loki_components::echo";

/// The recent lines by component ID.
#[derive(Default)]
pub struct Recent(Mutex<HashMap<String, VecDeque<Said>>>);

impl Recent {
    /// Records a line if it has a component. Debug lines are skipped, because they would displace the others.
    pub fn add(&self, record: &Record) {
        let Some(id) = record
            .component()
            .filter(|_| *record.origin.level() <= Level::INFO && record.origin.target() != DATA)
        else {
            return;
        };
        let said = Said {
            at: record.at.into(),
            level: level_name(*record.origin.level()),
            text: record.text().chars().take(LENGTH).collect(),
        };
        let mut all = self.0.lock();
        if !all.contains_key(id) && all.len() >= COMPONENTS {
            let oldest = all.iter().min_by_key(|(_, said)| said.front().map(|said| said.at));
            let oldest = oldest.map(|(id, _)| id.clone());
            oldest.and_then(|id| all.remove(&id));
        }
        let lines = all.entry(id.to_owned()).or_default();
        lines.push_front(said);
        lines.truncate(LINES);
    }

    /// Returns the lines of a component and its parts, newest first.
    pub fn of(&self, id: &str) -> Vec<Said> {
        let all = self.0.lock();
        let mut said: Vec<Said> =
            all.iter().filter(|(known, _)| is_part(known, id)).flat_map(|(_, said)| said).cloned().collect();
        said.sort_by_key(|said| std::cmp::Reverse(said.at));
        said.truncate(LINES);
        said
    }
}
