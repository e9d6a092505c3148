//! Terminal output: a table that is redrawn in place, or plain lines if the output is not a terminal. It uses
//! no colors and at most 79 columns.

use std::io::IsTerminal as _;

use parking_lot::Mutex;

use super::EngineOptions;
use super::monitor::{ClusterView, NodeRow};
use super::timeline::Event;
use crate::report::{CostColumns, mm_ss, short_rate};

/// The maximum line width. Wrapped lines would break redrawing.
const MAX_COLUMNS: usize = 79;
/// The number of events below the table, which must fit on one screen to be redrawn.
const MAX_EVENTS: usize = 12;
/// The number of nodes listed, limited for the same reason. The report lists all nodes.
const MAX_ROWS: usize = 20;
/// In plain mode, a status line is printed once per this many updates.
const UPDATES_PER_STATUS_LINE: u64 = 5;

/// The display of a run.
pub(crate) struct Screen {
    redraw: bool,
    /// Whether to print the report to standard output as JSON, and everything else to standard error.
    json: bool,
    costs: CostColumns,
    state: Mutex<DisplayState>,
}

#[derive(Default)]
struct DisplayState {
    /// The number of table lines currently on the screen.
    lines: usize,
    /// The number of events already printed as lines.
    events: usize,
    updates: u64,
}

impl Screen {
    pub(crate) fn new(options: &EngineOptions) -> Self {
        let EngineOptions { plain, json, costs, .. } = *options;
        let terminal = if json { std::io::stderr().is_terminal() } else { std::io::stdout().is_terminal() };
        Self { redraw: !plain && terminal, json, costs, state: Mutex::default() }
    }

    /// Prints a permanent line.
    pub(crate) fn line(&self, line: &str) {
        self.write(&format!("{line}\n"));
    }

    /// Displays the latest status.
    pub(crate) fn update(&self, view: &ClusterView, events: &[Event]) {
        let mut state = self.state.lock();
        let text = if self.redraw {
            let text = table(view, events, self.costs);
            let erase = if state.lines > 0 { format!("\x1b[{}F\x1b[J", state.lines) } else { String::new() };
            state.lines = text.lines().count();
            erase + &text
        } else {
            let mut text: String =
                events[state.events.min(events.len())..].iter().map(|e| event(e) + "\n").collect();
            state.events = events.len();
            if state.updates.is_multiple_of(UPDATES_PER_STATUS_LINE) {
                text += &plain(view);
            }
            state.updates += 1;
            text
        };
        drop(state);
        self.write(&text);
    }

    /// Prints the final text below the table, leaving the table in place.
    pub(crate) fn finish(&self, text: &str) {
        self.state.lock().lines = 0;
        self.write(&format!("\n{text}\n"));
    }

    /// Prints the report.
    pub(crate) fn report(&self, table: &str, json: &serde_json::Value) {
        if self.json {
            print(&mut std::io::stdout().lock(), &format!("{json:#}\n"));
        } else {
            self.finish(table);
        }
    }

    fn write(&self, text: &str) {
        if self.json {
            print(&mut std::io::stderr().lock(), text)
        } else {
            print(&mut std::io::stdout().lock(), text)
        }
    }
}

/// Ignores write errors: a closed output (`| head`) must not abort the run, whose result is in the exit code.
fn print(out: &mut impl std::io::Write, text: &str) {
    let _ = out.write_all(text.as_bytes()).and_then(|()| out.flush());
}

/// Renders the table and the latest events.
fn table(view: &ClusterView, events: &[Event], costs: CostColumns) -> String {
    let mut lines = vec![
        format!("{}   {} of {}", view.load, mm_ss(view.elapsed), mm_ss(view.total_duration)),
        String::new(),
        cells(
            ["node", "state", "targets", "samples/s", "gaps", "duplicates", "RSS"].map(str::to_owned),
            costs,
        ),
    ];
    lines.extend(view.rows.iter().take(MAX_ROWS).map(|node| cells(row(node), costs)));
    if let Some(omitted) = view.rows.len().checked_sub(MAX_ROWS).filter(|omitted| *omitted > 0) {
        lines.push(format!("{omitted} more nodes"));
    }
    let total = ClusterView::targets(view);
    lines.push(cells(
        [
            "total".to_owned(),
            String::new(),
            total.to_string(),
            short_rate(view.samples_per_second),
            view.gaps.to_string(),
            view.duplicates.to_string(),
            String::new(),
        ],
        costs,
    ));
    lines.push(match view.late {
        0 => String::new(),
        late => format!("{late} targets without a sample for more than two intervals"),
    });
    lines.extend(events.iter().skip(events.len().saturating_sub(MAX_EVENTS)).map(event));
    lines.iter().map(|l| l.chars().take(MAX_COLUMNS).collect::<String>() + "\n").collect()
}

fn row(row: &NodeRow) -> [String; 7] {
    let dash = || "-".to_owned();
    [
        row.name.clone(),
        row.state.clone(),
        row.targets.map_or_else(dash, |t| t.to_string()),
        row.samples_per_second.map_or_else(dash, short_rate),
        row.gaps.to_string(),
        row.duplicates.to_string(),
        row.rss_bytes.map_or_else(dash, |b| format!("{} MiB", b >> 20)),
    ]
}

fn cells([node, state, targets, rate, gaps, duplicates, rss]: [String; 7], costs: CostColumns) -> String {
    let rss = if costs == CostColumns::Shown { &rss } else { "" };

    format!("{node:<10}{state:<14}{targets:>8}{rate:>11}{gaps:>7}{duplicates:>12}{rss:>10}")
        .trim_end()
        .to_owned()
}

/// Renders a single status line.
fn plain(view: &ClusterView) -> String {
    let state = |row: &NodeRow| match row.targets {
        Some(targets) => format!("{} {} {targets}", row.name, row.state),
        None => format!("{} {}", row.name, row.state),
    };
    let states: Vec<String> = view.rows.iter().map(state).collect();
    format!(
        "{}  targets {}  samples/s {}  gaps {}  duplicates {}  late {}  [{}]\n",
        mm_ss(view.elapsed),
        view.targets(),
        short_rate(view.samples_per_second),
        view.gaps,
        view.duplicates,
        view.late,
        states.join(", ")
    )
}

fn event(event: &Event) -> String {
    format!("{}  {}", mm_ss(event.at()), event.text)
}

impl ClusterView {
    fn targets(&self) -> usize {
        self.rows.iter().filter_map(|r| r.targets).sum()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn view() -> ClusterView {
        let running = NodeRow {
            name: "node-1".to_owned(),
            state: "participant".to_owned(),
            targets: Some(31),
            samples_per_second: Some(7_750.0),
            gaps: 0,
            duplicates: 0,
            rss_bytes: Some(21 << 20),
        };
        let killed =
            NodeRow { name: "node-2".to_owned(), state: "killed".to_owned(), gaps: 3, ..NodeRow::default() };
        ClusterView {
            load: "60 targets × 500 series every 2s".to_owned(),
            elapsed: Duration::from_secs(65),
            total_duration: Duration::from_secs(90),
            rows: vec![running, killed],
            gaps: 3,
            duplicates: 0,
            late: 29,
            samples_per_second: 15_120.0,
        }
    }

    fn events() -> Vec<Event> {
        vec![Event { at_ms: 45_000, text: "node-2 is killed (SIGKILL)".to_owned() }]
    }

    #[test]
    fn table_has_nodes_totals_and_events() {
        let expected = "60 targets × 500 series every 2s   01:05 of 01:30

node      state          targets  samples/s   gaps  duplicates       RSS
node-1    participant         31       7750      0           0    21 MiB
node-2    killed               -          -      3           0         -
total                         31      15.1k      3           0
29 targets without a sample for more than two intervals
00:45  node-2 is killed (SIGKILL)
";
        assert_eq!(table(&view(), &events(), CostColumns::Shown), expected);

        let without_costs =
            expected.replace("       RSS", "").replace("    21 MiB", "").replace("         -\n", "\n");
        assert_eq!(table(&view(), &events(), CostColumns::Omitted), without_costs);
    }

    #[test]
    fn lines_fit_the_terminal_width() {
        let long = vec![Event { at_ms: 0, text: "x".repeat(500) }];
        assert!(table(&view(), &long, CostColumns::Shown).lines().all(|l| l.chars().count() <= MAX_COLUMNS));
    }

    #[test]
    fn plain_status_is_one_line() {
        let expected = "01:05  targets 31  samples/s 15.1k  gaps 3  duplicates 0  late 29  [node-1 participant 31, node-2 killed]\n";
        assert_eq!(plain(&view()), expected);
    }
}
