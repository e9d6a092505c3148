//! `collector explain TARGET [METRIC]`: whether metrics, logs or spans are sent, or where they end.

use std::process::ExitCode;

use anyhow::Result;
use clap::Args;
use diagnosis::report::{Diagnosis, Outcome, Step};
use serde_json::Value;

use super::client::{ClientArgs, decode};
use super::table::{printable, table};

/// The number of listed metrics that are not sent. The JSON output has more.
const MAX_METRICS: usize = 10;

/// Follow metrics, logs or spans from their source to the backend, and report where they end
#[derive(Args)]
#[command(after_help = "The exit code is 0 if the data is sent, and 1 otherwise.")]
pub struct Explain {
    /// A metric, a pod or Service as [NAMESPACE/]NAME, a namespace, a workload or monitor as KIND/NAME, an
    /// address, a job, a component, a label selector such as app=cart, the path of a log file, or the
    /// service.name of an application
    target: String,
    /// The name of a metric; by default, all metrics of the target
    metric: Option<String>,
    /// The signal to follow; by default, metrics, or else logs and traces
    #[arg(long, value_parser = ["metrics", "logs", "traces"])]
    signal: Option<String>,
    #[command(flatten)]
    client: ClientArgs,
}

impl Explain {
    pub fn execute(self) -> Result<ExitCode> {
        let query = url::form_urlencoded::Serializer::new(String::new())
            .append_pair("target", &self.target)
            .append_pair("metric", self.metric.as_deref().unwrap_or_default())
            .append_pair("signal", self.signal.as_deref().unwrap_or_default())
            .finish();

        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let data: Value = runtime.block_on(self.client.search(&format!("/api/v1/explain?{query}")))?;
        print!("{}", self.client.format_data(&data, render)?);

        let result: Step = decode(&data["result"])?;
        Ok(if result.outcome() == Outcome::Sent { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }
}

fn render(diagnosis: &Diagnosis) -> String {
    let mut text = printable(&diagnosis.result.to_string()) + "\n";

    if !diagnosis.steps.is_empty() {
        let rows = diagnosis.steps.iter().map(|step| {
            [step.stage.title().to_owned(), step.outcome().of_step().to_owned(), step.description()]
        });
        text += &format!("\n{}", table(["STAGE", "RESULT", "DETAIL"], rows.collect()));
    }

    let unsent = diagnosis
        .metrics
        .iter()
        .filter(|metric| metric.result.outcome() != Outcome::Sent && metric.result != diagnosis.result);
    let is_certain = unsent.clone().all(|metric| metric.result.outcome() != Outcome::Unconfirmed);
    let heading = if is_certain { "Metrics that are not sent" } else { "Metrics that may be missing" };
    let mut unsent: Vec<String> = unsent
        .map(|metric| format!("{} ({} series): {}", metric.name, metric.series, metric.result.description()))
        .collect();
    if unsent.len() > MAX_METRICS {
        unsent.truncate(MAX_METRICS);
        unsent.push("and more; list them with --output json".to_owned());
    }

    let others: Vec<String> = diagnosis.others.iter().map(Step::to_string).collect();
    text += &section("Example of a series", std::slice::from_ref(&diagnosis.example));
    text += &section(heading, &unsent);
    text += &section("Other targets and jobs", &others);
    text + &section("Closest matches", &diagnosis.suggestions)
}

/// Formats a heading with indented lines, unless all are empty.
fn section(heading: &str, lines: &[String]) -> String {
    if lines.iter().all(String::is_empty) {
        return String::new();
    }

    let lines: Vec<String> = lines.iter().map(|line| printable(line)).collect();
    format!("\n{heading}:\n  {}\n", lines.join("\n  "))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn unconfirmed_metrics_are_not_called_unsent() {
        for (outcome, heading) in [("notSent", "are not sent:"), ("unconfirmed", "may be missing:")] {
            let data = json!({
                "result": { "text": "some series", "outcome": "partial" },
                "metrics": [{ "name": "up", "result": { "text": "a reason", "outcome": outcome } }],
            });

            let output = render(&decode(&data).unwrap());

            assert!(output.contains(heading), "{output}");
        }
    }

    #[test]
    fn control_characters_do_not_reach_the_terminal() {
        let text = "a\x1b[2J\r\u{9b}";
        let step = json!({ "text": text, "location": text, "remedy": text, "outcome": "notSent" });
        let data = json!({
            "result": step, "steps": [step], "others": [step], "example": text, "suggestions": [text],
            "metrics": [{ "name": text, "result": { "text": text } }],
        });

        let output = render(&decode(&data).unwrap());

        assert!(!output.contains(|c: char| c.is_control() && c != '\n'), "{output:?}");
    }
}
