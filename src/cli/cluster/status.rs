//! `collector status`: whether data is flowing through the cluster, and what impairs it.

use std::cell::Cell;
use std::process::ExitCode;
use std::time::Duration;

use admin::overview::{Finding, OverallState, Overview, SignalFlow};
use anyhow::Result;
use clap::Args;
use serde_json::Value;

use super::client::{ClientArgs, decode};
use super::table::{enumerate, printable, table};
use super::watch::Watch;

/// The number of listed problems, and of listed warnings. The JSON output has all.
const MAX_FINDINGS: usize = 20;
/// The number of components, and of nodes, that are listed for a finding.
const MAX_SUBJECTS: usize = 5;
/// The number of steps in the plot, which keeps a row within about 100 columns.
const PLOT_STEPS: usize = 20;
/// The bars of the plot. The lowest is reserved for a step without output.
const BARS: [char; 8] = ['_', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

/// Show whether data is flowing through the cluster, and list its problems
#[derive(Args)]
#[command(
    after_help = "The exit code is 1 if there is a problem or a member of the cluster does not respond, and 0 otherwise.\n\
        Dead letters are a problem, and so is any loss in the last 30 minutes.\n\
                  Once the cluster has removed a failed node, it is listed as lost and no longer affects the exit code."
)]
pub struct Status {
    /// Show the details of warnings, not only their titles
    #[arg(long)]
    warnings: bool,
    #[command(flatten)]
    watch: Watch,
    #[command(flatten)]
    client: ClientArgs,
}

impl Status {
    pub fn execute(self) -> Result<ExitCode> {
        let state = Cell::new(OverallState::default());
        let query = async || -> Result<String> {
            let data = fetch(&self.client).await?;
            let overview: Overview = decode(&data)?;

            state.set(overview.state);
            self.client.format_output(&data, |_| render(&overview, self.warnings))
        };

        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        print!("{}", runtime.block_on(self.watch.run(query))?);

        Ok(match state.get() {
            OverallState::Healthy | OverallState::Warning => ExitCode::SUCCESS,
            OverallState::Incomplete | OverallState::Failing => ExitCode::FAILURE,
        })
    }
}

/// Returns the overview. The response's warnings are ignored, because they repeat its unreachable nodes.
async fn fetch(client: &ClientArgs) -> Result<Value> {
    client.get::<Value>("/api/v1/cluster/overview").await.map(|response| response["data"].clone())
}

fn render(overview: &Overview, expands_warnings: bool) -> String {
    let mut text = printable(&overview.headline);
    if let Some(reason) = &overview.not_ready {
        text += &format!(": {}", printable(reason));
    }
    text.push('\n');

    if !overview.signals.is_empty() {
        let headings =
            ["SIGNAL", "INPUT/S", "OUTPUT/S", "DROPPED", "LOST", "PENDING", "AGE", "RECENT OUTPUT"];
        let rows = overview.signals.iter().map(|flow| row(flow, overview.step_seconds));
        text += &format!("\n{}", table(headings, rows.collect()));
        text += "Rates cover the last minute; DROPPED and LOST, the last 30 minutes.\n";
    }

    let describe_fully = |finding: &Finding| describe(finding, overview.nodes);
    text += &section("Problems", &overview.problems, describe_fully);
    text += &section("Unreachable nodes", &overview.unreachable_nodes, |node| vec![node.message.clone()]);
    text += &section("Lost nodes", &overview.lost_nodes, |name| vec![name.clone()]);

    let warnings = if expands_warnings {
        section("Warnings", &overview.warnings, describe_fully)
    } else {
        section("Warnings (--warnings shows details)", &overview.warnings, |warning| {
            vec![warning.title.clone()]
        })
    };
    text + &warnings
}

fn row(flow: &SignalFlow, step_seconds: u64) -> [String; 8] {
    let name = if flow.items == flow.signal {
        flow.signal.clone()
    } else {
        format!("{} ({})", flow.signal, flow.items)
    };

    let certainly_lost = flow.lost.saturating_sub(flow.unconfirmed);
    let lost = match flow.unconfirmed {
        0 => certainly_lost.to_string(),
        unconfirmed => format!("{certainly_lost} and {unconfirmed} unconfirmed"),
    };

    let age = match flow.age_seconds {
        _ if flow.pending == 0 => "-".to_owned(),
        0 => format!("< {step_seconds}s"),
        seconds => model::duration::format(Duration::from_secs(seconds)),
    };

    let pending = match flow.dead_letters {
        0 => flow.pending.to_string(),
        letters => format!("{} and {letters} to replay", flow.pending),
    };

    [
        name,
        format_rate(flow.input_per_second),
        format_rate(flow.output_per_second),
        flow.dropped.to_string(),
        lost,
        pending,
        age,
        plot(&flow.history),
    ]
}

/// Keeps decimals for a low rate, so that a trickle differs from nothing.
fn format_rate(per_second: f64) -> String {
    if per_second > 0.0 && per_second < 10.0 {
        format!("{per_second:.2}")
    } else {
        format!("{per_second:.0}")
    }
}

/// Draws the last steps relative to their peak.
fn plot(history: &[u64]) -> String {
    let recent = &history[history.len().saturating_sub(PLOT_STEPS)..];
    let peak = recent.iter().copied().max().unwrap_or_default().max(1);
    let highest = BARS.len() as u64 - 1;

    recent.iter().map(|output| BARS[output.saturating_mul(highest).div_ceil(peak) as usize]).collect()
}

/// Returns the title of a finding, followed by its details.
fn describe(finding: &Finding, cluster_size: usize) -> Vec<String> {
    let nodes = match finding.nodes.len() {
        _ if cluster_size == 1 => String::new(),
        affected if affected == cluster_size => format!("all {cluster_size}"),
        _ => enumerate(&finding.nodes, MAX_SUBJECTS),
    };
    let since = finding.since_ms.and_then(|ms| jiff::Timestamp::from_second((ms / 1000) as i64).ok());

    let details = [
        ("components", enumerate(&finding.components, MAX_SUBJECTS)),
        ("nodes", nodes),
        ("since", since.map(|time| time.to_string()).unwrap_or_default()),
        ("error", finding.error.clone()),
        ("impact", finding.impact.clone()),
        ("advice", finding.advice.clone().unwrap_or_default()),
    ];
    let present = details.into_iter().filter(|(_, value)| !value.is_empty());

    let mut lines = vec![finding.title.clone()];
    lines.extend(present.map(|(name, value)| format!("  {name:10}  {value}")));
    lines
}

/// Formats a heading with the indented lines of the first entries, unless there are none.
fn section<T>(heading: &str, entries: &[T], lines: impl Fn(&T) -> Vec<String>) -> String {
    if entries.is_empty() {
        return String::new();
    }

    let mut text = format!("\n{heading}:\n");
    for line in entries.iter().take(MAX_FINDINGS).flat_map(lines) {
        text += &format!("  {}\n", printable(&line));
    }

    if entries.len() > MAX_FINDINGS {
        text += &format!("  and {} more; list them with --output json\n", entries.len() - MAX_FINDINGS);
    }
    text
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::client::tests::mock_server;
    use super::*;

    fn finding(text: &str) -> Value {
        json!({
            "state": "unhealthy", "kind": "targets", "title": text, "components": [text], "nodes": [text],
            "error": text, "impact": "", "advice": text, "sinceMs": 60_000,
        })
    }

    #[test]
    fn flows_precede_problems_and_warnings_are_folded() {
        let data = json!({
            "headline": "Data is flowing", "nodes": 2, "stepSeconds": 30,
            "signals": [{
                "signal": "metrics", "items": "samples", "inputPerSecond": 1200.4, "outputPerSecond": 0.5,
                "lost": 5, "pending": 7, "ageSeconds": 90, "history": [0, 1, 700],
            }],
            "problems": [finding("p")], "warnings": [finding("w")],
        });
        let overview: Overview = decode(&data).unwrap();

        let expected = "\
Data is flowing

SIGNAL             INPUT/S  OUTPUT/S  DROPPED  LOST  PENDING  AGE    RECENT OUTPUT
metrics (samples)  1200     0.50      0        5     7        1m30s  _▂█
Rates cover the last minute; DROPPED and LOST, the last 30 minutes.

Problems:
  p
    components  p
    nodes       p
    since       1970-01-01T00:01:00Z
    error       p
    advice      p

Warnings (--warnings shows details):
  w
";
        assert_eq!(render(&overview, false), expected);
        assert!(render(&overview, true).contains("    error       w\n"));
    }

    #[test]
    fn control_characters_do_not_reach_the_terminal() {
        let text = "a\x1b[2J\r\u{9b}";
        let data = json!({
            "headline": text, "notReady": text, "signals": [{ "signal": text }], "problems": [finding(text)],
            "warnings": [finding(text)], "unreachableNodes": [{ "message": text }], "lostNodes": [text],
        });

        let output = render(&decode(&data).unwrap(), true);

        assert!(!output.contains(|c: char| c.is_control() && c != '\n'), "{output:?}");
    }

    #[tokio::test]
    async fn other_server_is_reported_as_not_a_collector() {
        let client = ClientArgs::for_server(&mock_server("404 Not Found", "").await);

        let error = fetch(&client).await.unwrap_err().to_string();

        assert!(error.starts_with("--server is not a collector"), "{error}");
    }
}
