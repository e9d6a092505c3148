//! `collector convert`: converts other programs' configurations to one that this collector and Alloy can
//! load. Unsupported settings are reported with their line.

mod agent;
mod block;
mod differences;
mod discoveries;
mod expression;
mod extra;
mod opentelemetry;
mod prometheus;
mod promtail;
mod spelling;
mod stages;
#[cfg(test)]
mod tests;
mod variables;
mod yaml;

use std::io::Read as _;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context as _, Result};
use clap::{Args, ValueEnum};
use extra::Extra;
use yaml::{Node, Section, Value};

#[derive(Args)]
pub struct Convert {
    /// Format of the source file; by default detected from its keys
    #[arg(long, short = 'f', value_enum, value_name = "FORMAT")]
    source_format: Option<Format>,
    /// File to write the result to; by default standard output
    #[arg(long, short, value_name = "FILE")]
    output: Option<PathBuf>,
    /// File to write the report to; by default standard error
    #[arg(long, short, value_name = "FILE")]
    report: Option<PathBuf>,
    /// Write the result even if parts of the source could not be converted
    #[arg(long, short)]
    bypass_errors: bool,
    /// Flags that the source program was started with: -config.expand-env, -enable-features=integrations-next
    #[arg(long, short, value_name = "FLAGS", allow_hyphen_values = true)]
    extra_args: Vec<String>,
    /// Add a `clustering` block to each job, to distribute its targets across the cluster
    #[arg(long)]
    clustering: bool,
    /// File to convert; `-` or none for standard input
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Format {
    /// Prometheus, or another program that reads `prometheus.yml`
    Prometheus,
    /// Promtail
    Promtail,
    /// The OpenTelemetry Collector
    Otelcol,
    /// Grafana Agent in static mode
    Static,
}

impl Format {
    fn of(node: &Node) -> Self {
        let Value::Map(section) = &node.value else { return Self::Prometheus };
        if section.has("service") || section.has("receivers") {
            Self::Otelcol
        } else if ["clients", "client", "positions"].iter().any(|key| section.has(key)) {
            Self::Promtail
        } else if ["metrics", "logs", "traces", "integrations"].iter().any(|key| section.has(key)) {
            Self::Static
        } else {
            Self::Prometheus
        }
    }

    /// The key path to the Prometheus jobs, where `*` matches any key. Integrations are excluded, because
    /// they are local to each node.
    const fn way_to_jobs(self) -> &'static [&'static str] {
        match self {
            Self::Prometheus => &["scrape_configs"],
            Self::Otelcol => &["receivers", "*", "config", "scrape_configs"],
            Self::Static => &["metrics", "configs", "scrape_configs"],
            Self::Promtail => &[],
        }
    }

    fn convert(self, config: Section, extra: Extra, report: &mut Report) -> String {
        let blocks = match self {
            Self::Prometheus => prometheus::convert(config, report),
            Self::Promtail => promtail::convert(config, extra, report),
            Self::Otelcol => opentelemetry::convert(config, report),
            Self::Static => agent::convert(config, extra, report),
        };
        let blocks = blocks.join("\n");
        let text = syntax::format("", &blocks).unwrap_or(blocks);
        if !report.has_errors {
            check(&text, report);
        }
        text
    }
}

/// Converts a file.
///
/// # Errors
/// The text is not a YAML mapping.
fn convert(
    text: &str,
    format: Option<Format>,
    flags: &str,
    clustering: bool,
    report: &mut Report,
) -> Result<String, String> {
    let extra = Extra::read(flags, report);
    let expanded = || variables::expanded(text, |name| std::env::var(name).ok());
    let format = match format {
        Some(format) => format,
        None => Format::of(&yaml::read(text).or_else(|_| yaml::read(&expanded()))?),
    };
    let mut node =
        if format == Format::Static && extra.expands { yaml::read(&expanded()) } else { yaml::read(text) }?;
    let way = format.way_to_jobs();
    if clustering && (way.is_empty() || prometheus::share(&mut node, way) == 0) {
        report.note("--clustering has no effect: the file has no job that scrapes metrics");
    }
    match node.value {
        Value::Map(config) => Ok(format.convert(config, extra, report)),
        _ => {
            Err("it has no keys and values; a configuration in Alloy's syntax needs no conversion".to_owned())
        }
    }
}

/// Validates the result, which may have colliding labels or cyclic pipelines.
fn check(text: &str, report: &mut Report) {
    let source = runtime::Source::text("result", text);
    let found = runtime::validate(&source, crate::registry::families(), syntax::Stability::Experimental, "");
    if found.diagnostics.has_errors() {
        report.error(format!("the result can't be loaded: {}", found.diagnostics));
    }
}

/// The errors and warnings of a conversion.
#[derive(Default)]
pub struct Report {
    lines: Vec<String>,
    has_errors: bool,
}

impl Report {
    /// Reports a setting that has no equivalent.
    fn unsupported(&mut self, what: &str, line: usize) {
        self.error(format!("line {line}: {what} can't be converted"));
    }

    /// Reports the unconsumed keys of a section.
    fn rest(&mut self, place: &str, rest: Section) {
        for (key, node) in rest.0.into_iter().filter(|(_, node)| !node.is_null()) {
            self.unsupported(format!("{place} {key}").trim_start(), node.line);
        }
    }

    /// Removes keys that do not affect the data, with a warning.
    fn without_effect(&mut self, place: &str, section: &mut Section, keys: &[&str]) {
        for (key, node) in section.take_all(keys).0 {
            self.warning(&format!("{place} {key}"), node.line, "it would have no effect");
        }
    }

    /// Returns a node as a section, and reports an error if it is not a mapping.
    fn section(&mut self, place: &str, node: Node) -> Section {
        if !matches!(node.value, Value::Map(_)) && !node.is_null() {
            self.error(format!(
                "line {}: {place} can't be converted: it has to have keys and values",
                node.line
            ));
        }
        node.section()
    }

    /// Reports an error: the result does not behave like the source.
    fn error(&mut self, text: String) {
        self.has_errors = true;
        self.add(format!("(Error) {text}"));
    }

    /// Warns about an omitted setting, and names the alternative.
    fn warning(&mut self, what: &str, line: usize, instead: &str) {
        self.note(&format!("line {line}: {what} is left out: {instead}"));
    }

    /// Suggests a manual addition where the output, which matches Alloy's, behaves differently than the
    /// source.
    fn advise(&mut self, line: usize, difference: &str, place: &str, addition: &str) {
        self.note(&format!("line {line}: {difference}: to keep it as it was, give {place} `{addition}`"));
    }

    /// Warns about a minor difference.
    fn note(&mut self, text: &str) {
        self.add(format!("(Warning) {text}"));
    }

    fn add(&mut self, line: String) {
        if !self.lines.contains(&line) {
            self.lines.push(line);
        }
    }
}

impl Convert {
    pub fn execute(self) -> Result<ExitCode> {
        let text = self.read()?;
        let mut report = Report::default();
        let converted = match convert(
            &text,
            self.source_format,
            &self.extra_args.join(" "),
            self.clustering,
            &mut report,
        ) {
            Ok(converted) => converted,
            Err(error) => {
                eprintln!("(Critical) failed to parse the file: {error}");
                return Ok(ExitCode::FAILURE);
            }
        };
        let told: String = report.lines.iter().map(|line| format!("{line}\n")).collect();
        match &self.report {
            Some(file) => std::fs::write(file, &told).with_context(|| file.display().to_string())?,
            None => eprint!("{told}"),
        }
        if report.has_errors && !self.bypass_errors {
            eprintln!(
                "Nothing was written, as the result would lack what the errors name. \
                 With --bypass-errors it is written all the same."
            );
            return Ok(ExitCode::FAILURE);
        }
        match &self.output {
            Some(file) => std::fs::write(file, converted).with_context(|| file.display().to_string())?,
            None => print!("{converted}"),
        }
        Ok(ExitCode::SUCCESS)
    }

    fn read(&self) -> Result<String> {
        let mut bytes = Vec::new();
        match &self.file {
            Some(file) if file.as_os_str() != "-" => {
                bytes = std::fs::read(file).with_context(|| file.display().to_string())?;
            }
            _ => drop(std::io::stdin().read_to_end(&mut bytes)?),
        }
        Ok(syntax::decode_text(&bytes)?.into_owned())
    }
}
