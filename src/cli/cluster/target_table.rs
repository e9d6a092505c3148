//! The table of `collector cluster targets`.

use std::cmp::Ordering;
use std::collections::HashSet;
use std::rc::Rc;

use serde_json::Value;

use super::table::table_of;
use super::target_list::Target;

/// A longer table is sorted and printed in parts of this length, each of which takes about 8 MiB.
pub(super) const MAX_SORTED_ROWS: usize = 20_000;

/// The rows that have yet to be printed.
#[derive(Default)]
pub(super) struct TargetTable {
    rows: Vec<Row>,
    /// The distinct values of [`Row::cells`].
    cells: HashSet<Rc<[String; 5]>>,
    has_printed_headings: bool,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Row {
    name: Box<str>,
    /// The job, the component, the node, the health and the error, which many targets share.
    cells: Rc<[String; 5]>,
    samples: u64,
    labels: Box<str>,
}

impl TargetTable {
    /// Adds a row. Returns the text of the earlier rows if they make a whole part, or else an empty one.
    pub(super) fn add(&mut self, target: &Target) -> String {
        // Targets with the same URL arrive together, and are told apart only within a part.
        let has_new_url = self.rows.last().is_some_and(|last| *last.name != *target.scrape_url);
        let text = if self.rows.len() >= MAX_SORTED_ROWS && has_new_url {
            std::mem::replace(self, Self { has_printed_headings: true, ..Self::default() }).render()
        } else {
            String::new()
        };

        self.add_row(target);
        text
    }

    fn add_row(&mut self, target: &Target) {
        let owner = if target.owner.is_empty() { "(unowned)" } else { target.owner.as_str() };
        let component = target.scrape_pool.as_str();
        let job = target.labels.get("job").map_or(component, String::as_str);
        let cells =
            [job, component, owner, target.health.as_str(), target.last_error.as_str()].map(str::to_owned);
        let cells = self.cells.get(&cells).cloned().unwrap_or_else(|| Rc::new(cells));
        self.cells.insert(cells.clone());

        // The values are quoted as in JSON.
        let labels: Vec<String> = target
            .labels
            .iter()
            .map(|(name, value)| format!("{name}={}", Value::from(value.as_str())))
            .collect();
        let labels = labels.join(", ").into();

        self.rows.push(Row {
            name: target.scrape_url.as_str().into(),
            cells,
            samples: target.samples,
            labels,
        });
    }

    pub(super) fn render(mut self) -> String {
        self.disambiguate();
        self.rows.sort_unstable_by(|left, right| {
            natural_cmp(&left.name, &right.name).then_with(|| left.cmp(right))
        });

        let rows = self.rows.iter().map(|row| {
            let [job, _, node, health, error] = (*row.cells).clone();
            [row.name.to_string(), job, node, health, row.samples.to_string(), error]
        });
        let text = table_of(["TARGET", "JOB", "NODE", "HEALTH", "SAMPLES", "ERROR"], rows);

        match text.split_once('\n') {
            Some((_, rows)) if self.has_printed_headings => rows.to_owned(),
            _ => text,
        }
    }

    /// Adds the labels to the name if the target fails or shares its URL within its job, and frees them.
    /// Adds the component if several components scrape that URL.
    fn disambiguate(&mut self) {
        self.rows.sort_unstable();

        for same_url in
            self.rows.chunk_by_mut(|one, other| one.name == other.name && one.cells[0] == other.cells[0])
        {
            let is_ambiguous = same_url.len() > 1;
            let has_several_components = same_url.iter().any(|row| row.cells[1] != same_url[0].cells[1]);

            for row in same_url {
                let labels = std::mem::take(&mut row.labels);
                let [_, component, .., error] = &*row.cells;
                if is_ambiguous || !error.is_empty() {
                    row.name = format!("{} {{{labels}}}", row.name).into();
                }
                if has_several_components {
                    row.name = format!("{} ({component})", row.name).into();
                }
            }
        }
    }
}

/// Compares strings in natural order: `t/2` before `t/10`.
pub(super) fn natural_cmp(left_text: &str, right_text: &str) -> Ordering {
    let mut left_text = left_text;
    let mut right_text = right_text;
    loop {
        let digits = |text: &str| text.bytes().take_while(u8::is_ascii_digit).count();
        let (left_digits, right_digits) = (digits(left_text), digits(right_text));
        if left_digits > 0 && right_digits > 0 {
            let ((a, left_rest), (b, right_rest)) =
                (left_text.split_at(left_digits), right_text.split_at(right_digits));
            let a = a.trim_start_matches('0');
            let b = b.trim_start_matches('0');
            match a.len().cmp(&b.len()).then_with(|| a.cmp(b)) {
                Ordering::Equal => (left_text, right_text) = (left_rest, right_rest),
                order => return order,
            }
            continue;
        }
        let mut left_rest = left_text.chars();
        let mut right_rest = right_text.chars();
        match (left_rest.next(), right_rest.next()) {
            (Some(a), Some(b)) if a == b => {
                (left_text, right_text) = (left_rest.as_str(), right_rest.as_str())
            }
            (a, b) => return a.cmp(&b),
        }
    }
}
