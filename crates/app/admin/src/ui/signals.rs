//! The first table of the overview: the flow of each signal through all nodes.

use std::time::Duration;

use node_state::flows::STEP_SECONDS;
use node_state::numbers::number;

use super::overview::capitalize;
use super::page::{self, Column, Inline, Line, Table, text};
use crate::api::overview::DELAYED_SECONDS;
use crate::api::overview::report::SignalFlow;
use crate::api::rates::Rate;

/// Renders one row for each signal.
pub(super) fn table(signals: &[SignalFlow]) -> Table {
    Table {
        id: "flows",
        columns: vec![
            Column::text("Signal"),
            Column::numeric("Input"),
            Column::numeric("Output"),
            Column::numeric("Dropped"),
            Column::numeric("Lost"),
            Column::numeric("Dead letters"),
            Column::numeric("Pending"),
            Column::numeric("Age"),
            Column::text("Output over time"),
        ],
        rows: signals.iter().map(row).collect(),
        empty: text(format!("Throughput is sampled every {STEP_SECONDS} s.")),
    }
}

/// States the periods that the columns cover.
pub(super) fn periods() -> Line {
    vec![Inline::Muted(format!(
        "Updated every {STEP_SECONDS} s. Rates cover the last minute; Dropped (by your rules) and Lost, the last 30 minutes."
    ))]
}

fn row(flow: &SignalFlow) -> Vec<Line> {
    let mut name = text(capitalize(&flow.signal));
    if flow.items != flow.signal {
        name.push(Inline::Muted(format!(" {}", flow.items)));
    }

    vec![
        name,
        input_cell(flow),
        text(format_rate(flow.output_per_second)),
        text(number(flow.dropped)),
        lost_cell(flow.lost, flow.unconfirmed),
        Vec::from_iter((flow.dead_letters > 0).then(|| Inline::Alert(number(flow.dead_letters)))),
        text(number(flow.pending)),
        age_cell(flow),
        history_cell(&flow.history),
    ]
}

fn input_cell(flow: &SignalFlow) -> Line {
    match flow.silent_seconds {
        0 => text(format_rate(flow.input_per_second)),
        seconds => {
            vec![Inline::Alert(format!("none for {}", page::format_duration(Duration::from_secs(seconds))))]
        }
    }
}

fn format_rate(per_second: f64) -> String {
    Rate { items: "", per_second }.format_short()
}

/// Separates certain losses from the other items of partial writes. Otherwise, one invalid series in each
/// request would look like a total loss.
pub(super) fn lost_cell(lost: u64, unconfirmed: u64) -> Line {
    let mut cell = match lost.saturating_sub(unconfirmed) {
        0 => text("0"),
        certain => vec![Inline::Alert(number(certain))],
    };

    if unconfirmed > 0 {
        cell.push(Inline::Muted(format!(" and {} unconfirmed", number(unconfirmed))));
    }
    cell
}

fn age_cell(flow: &SignalFlow) -> Line {
    let age = page::format_duration(Duration::from_secs(flow.age_seconds));

    match flow.age_seconds {
        _ if flow.pending == 0 => text("0 s"),
        0 => text(format!("< {STEP_SECONDS} s")),
        DELAYED_SECONDS.. => vec![Inline::Alert(age)],
        _ => text(age),
    }
}

/// Renders the output of each step, with the scale of both axes.
fn history_cell(history: &[u64]) -> Line {
    let peak = history.iter().max().copied().unwrap_or_default();
    let peak = format_rate(peak as f64 / STEP_SECONDS as f64);
    let period = page::format_duration(Duration::from_secs(history.len() as u64 * STEP_SECONDS));

    vec![Inline::Sparkline(history.to_vec()), Inline::Muted(format!(" last {period}, peak {peak}"))]
}
