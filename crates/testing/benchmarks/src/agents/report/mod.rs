//! The results of a comparison, as a Markdown table, JSON and an SVG chart. The first agent is the baseline
//! of all ratios.

mod chart;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};
use std::process::Command;

use clap::Args;
use serde::Serialize;

/// Bytes per mebibyte.
pub(super) const MIB: f64 = 1024.0 * 1024.0;

/// The output options of a comparison.
#[derive(Debug, Args)]
pub struct ReportOptions {
    /// The directory for the Markdown, JSON and SVG files.
    #[arg(long, value_name = "DIR", default_value = "target/benchmarks")]
    out: PathBuf,
    /// The version of an agent whose `--version` prints none, such as vlagent=1.52.2; may be repeated.
    #[arg(long, value_name = "NAME=VERSION")]
    agent_version: Vec<String>,
}

impl ReportOptions {
    /// Returns the name and version of an agent.
    #[must_use]
    pub fn label(&self, name: &str, binary: &Path) -> String {
        let configured = self.agent_version.iter().find_map(|entry| {
            let (agent, version) = entry.split_once('=')?;
            agent.eq_ignore_ascii_case(name).then(|| version.to_owned())
        });
        let version = configured.or_else(|| {
            let output = Command::new(binary).arg("--version").output().ok()?;
            let text = [output.stdout, output.stderr].concat();
            find_version(&String::from_utf8_lossy(&text)).map(str::to_owned)
        });
        version.map_or_else(|| name.to_owned(), |version| format!("{name} {version}"))
    }

    /// Prints the table, and writes `<name>.md`, `<name>.json` and `<name>.svg`.
    ///
    /// # Errors
    ///
    /// Fails if a file cannot be written.
    pub fn publish(&self, name: &str, report: &Report) -> Result<(), String> {
        let markdown = report.markdown();
        println!("{markdown}");
        if cfg!(debug_assertions) {
            eprintln!("warning: an unoptimized load generator can slow the agents down; use --release");
        }
        let json = serde_json::to_string_pretty(report).map_err(|error| error.to_string())?;
        std::fs::create_dir_all(&self.out)
            .map_err(|error| format!("failed to create {}: {error}", self.out.display()))?;
        for (extension, content) in [("md", markdown), ("json", json), ("svg", chart::render(report))] {
            let path = self.out.join(format!("{name}.{extension}"));
            std::fs::write(&path, content)
                .map_err(|error| format!("failed to write {}: {error}", path.display()))?;
            eprintln!("wrote {}", path.display());
        }
        Ok(())
    }
}

/// Returns the first version of the form `1.2.3` in the first line of `text`.
fn find_version(text: &str) -> Option<&str> {
    let mut words = text.lines().next()?.split(|c: char| !c.is_ascii_digit() && c != '.');
    words.find(|word| word.split('.').count() == 3 && word.split('.').all(|part| !part.is_empty()))
}

/// The results of several agents under the same workload. Methods take one result per agent, in the order of
/// the agents. A failed run is an error message.
#[derive(Debug, Serialize)]
pub struct Report {
    workload: String,
    agents: Vec<String>,
    rows: Vec<Row>,
    /// Failed runs, and agents that fell behind.
    problems: Vec<String>,
    /// The raw results.
    measurements: Vec<serde_json::Value>,
}

#[derive(Debug, Serialize)]
struct Row {
    name: String,
    /// Whether lower values are better. Costs have ratios and appear in the chart.
    is_cost: bool,
    /// One value per agent, or `None` if it was not measured.
    values: Vec<Option<f64>>,
}

impl Row {
    /// Formats an agent's value, with its ratio to the baseline if it is a cost.
    fn cell(&self, agent: usize) -> String {
        let Some(value) = self.values.get(agent).copied().flatten() else { return "–".to_owned() };
        match self.values.first().copied().flatten() {
            Some(baseline) if self.is_cost && agent > 0 && baseline > 0.0 => {
                format!("{} ({}×)", format_number(value), format_number(value / baseline))
            }
            _ => format_number(value),
        }
    }
}

impl Report {
    /// Creates an empty report. `agents` are the column headings.
    #[must_use]
    pub fn new(workload: String, agents: Vec<String>) -> Self {
        Self { workload, agents, rows: Vec::new(), problems: Vec::new(), measurements: Vec::new() }
    }

    /// Stores the raw results, and lists each failed run as a problem.
    pub fn record<T: Serialize>(&mut self, case: &str, results: &[Result<T, String>]) {
        for (agent, result) in self.agents.iter().zip(results) {
            match result {
                Ok(measurement) => self.measurements.extend(serde_json::to_value(measurement).ok()),
                Err(error) => {
                    // The remaining lines are the agent's log.
                    eprintln!("{agent}, {case}: {error}");
                    let summary = error.lines().next().unwrap_or_default();
                    self.problems.push(format!("{agent} failed ({case}): {summary}"));
                }
            }
        }
    }

    /// Adds a row in which lower values are better.
    pub fn cost<T>(&mut self, name: &str, results: &[Result<T, String>], value: impl Fn(&T) -> f64) {
        self.rows.push(Row { name: name.to_owned(), is_cost: true, values: values(results, value) });
    }

    /// Adds a row with the delivered percentage of the expected data. An agent whose `fraction` is below
    /// `minimum` is listed as a problem.
    pub fn delivery<T>(
        &mut self,
        name: &str,
        results: &[Result<T, String>],
        minimum: f64,
        fraction: impl Fn(&T) -> f64,
    ) {
        let values = values(results, |measurement| 100.0 * fraction(measurement));
        for (agent, percent) in self.agents.iter().zip(&values) {
            if let Some(percent) = percent.filter(|percent| *percent < 100.0 * minimum) {
                self.problems.push(format!(
                    "{agent} fell behind, so its results are not comparable. {name}: {percent:.2}%."
                ));
            }
        }
        self.rows.push(Row { name: format!("{name} (%)"), is_cost: false, values });
    }

    /// Checks that every agent ran and kept up with the load.
    ///
    /// # Errors
    ///
    /// Returns the problems, one per line.
    pub fn check(&self) -> Result<(), String> {
        if self.problems.is_empty() { Ok(()) } else { Err(self.problems.join("\n")) }
    }

    fn markdown(&self) -> String {
        let mut text = format!(
            "{}. Ratios are relative to the collector, and lower costs are better.\n\n\
             | Measurement | {} |\n|---|{}\n",
            self.workload,
            self.agents.join(" | "),
            "---|".repeat(self.agents.len()),
        );
        for row in &self.rows {
            let cells: Vec<String> = (0..self.agents.len()).map(|agent| row.cell(agent)).collect();
            text.push_str(&format!("| {} | {} |\n", row.name, cells.join(" | ")));
        }
        for problem in &self.problems {
            text.push_str(&format!("\n**Warning:** {problem}\n"));
        }
        text
    }
}

fn values<T>(results: &[Result<T, String>], value: impl Fn(&T) -> f64) -> Vec<Option<f64>> {
    results.iter().map(|result| result.as_ref().ok().map(&value).filter(|value| value.is_finite())).collect()
}

/// Formats a non-negative number with thousands separators, and with three significant digits below 100.
fn format_number(value: f64) -> String {
    if value > 0.0 && value < 99.95 {
        let decimals = (2.0 - value.log10().floor()).clamp(1.0, 4.0) as usize;
        return format!("{value:.decimals$}");
    }
    let mut text = format!("{value:.0}");
    for position in (1..text.len()).rev().skip(2).step_by(3) {
        text.insert(position, ',');
    }
    text
}
