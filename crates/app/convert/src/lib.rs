//! Converts other programs' configurations to one that this collector and Alloy can load. Unsupported
//! settings are reported with their line.

mod agent;
mod block;
mod catalog;
mod conventions;
mod differences;
mod discoveries;
mod expression;
mod extra_args;
mod opentelemetry;
mod prometheus;
mod promtail;
mod relative_paths;
mod stages;
#[cfg(test)]
mod tests;
mod variables;
mod yaml;

use catalog::Catalog;
pub use catalog::Families;
use clap::ValueEnum;
use extra_args::ExtraArgs;
use yaml::{Node, Section, Value};

/// The format of a source file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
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
    fn detect(node: &Node) -> Self {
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
    const fn jobs_path(self) -> &'static [&'static str] {
        match self {
            Self::Prometheus => &["scrape_configs"],
            Self::Otelcol => &["receivers", "*", "config", "scrape_configs"],
            Self::Static => &["metrics", "configs", "scrape_configs"],
            Self::Promtail => &[],
        }
    }

    fn convert(self, config: Section, extra: ExtraArgs, report: &mut Report) -> String {
        let blocks = match self {
            Self::Prometheus => prometheus::convert(config, report),
            Self::Promtail => promtail::convert(config, extra, report),
            Self::Otelcol => opentelemetry::convert(config, report),
            Self::Static => agent::convert(config, extra, report),
        };
        let blocks = blocks.join("\n");
        let text = syntax::format("", &blocks).unwrap_or(blocks);
        if !report.has_errors {
            validate_output(&text, report);
        }
        text
    }
}

/// Converts a file.
///
/// # Errors
/// The text is not a YAML mapping.
pub fn convert(
    text: &str,
    format: Option<Format>,
    flags: &str,
    clustering: bool,
    report: &mut Report,
) -> Result<String, String> {
    let extra = ExtraArgs::parse(flags, report);
    let expanded = || variables::expand(text, |name| std::env::var(name).ok());
    let format = match format {
        Some(format) => format,
        None => Format::detect(&yaml::read(text).or_else(|_| yaml::read(&expanded()))?),
    };
    let mut node = if format == Format::Static && extra.expand_env {
        yaml::read(&expanded())
    } else {
        yaml::read(text)
    }?;
    let jobs_path = format.jobs_path();
    if clustering && (jobs_path.is_empty() || prometheus::enable_clustering(&mut node, jobs_path) == 0) {
        report.warn("--clustering has no effect: the file has no job that scrapes metrics");
    }
    match node.value {
        Value::Map(config) => Ok(format.convert(config, extra, report)),
        _ => Err("expected a YAML mapping; a configuration in Alloy's syntax needs no conversion".to_owned()),
    }
}

/// Validates the result, which may have colliding labels or cyclic pipelines.
fn validate_output(text: &str, report: &mut Report) {
    let source = runtime::Source::text("result", text);
    let validation = runtime::validate(&source, report.catalog.0, syntax::Stability::Experimental, "");
    let (errors, _) = validation.diagnostics.split();
    if !errors.is_empty() {
        report.error(format!("the result is not a valid configuration: {errors}"));
    }
}

/// The errors and warnings of a conversion.
pub struct Report {
    /// The components that the result is checked against.
    catalog: Catalog,
    lines: Vec<String>,
    has_errors: bool,
    /// Whether to omit arguments without effect that the source does not set. Alloy's converters write them,
    /// so the test that compares the output with theirs disables this.
    omits_ineffective_defaults: bool,
}

impl Report {
    /// Creates an empty report for a conversion to the components of `families`.
    pub const fn new(families: Families) -> Self {
        Self {
            catalog: Catalog(families),
            lines: Vec::new(),
            has_errors: false,
            omits_ineffective_defaults: true,
        }
    }

    /// Returns the errors and warnings in the order in which they were found.
    pub fn lines(&self) -> &[String] {
        &self.lines
    }

    /// Returns whether the result behaves differently than the source.
    pub const fn has_errors(&self) -> bool {
        self.has_errors
    }

    /// Reports a setting that has no equivalent.
    fn unsupported(&mut self, setting: &str, line: usize) {
        self.error(format!("line {line}: {setting} cannot be converted"));
    }

    /// Reports the unconsumed keys of a section.
    fn unsupported_keys(&mut self, location: &str, unsupported_keys: Section) {
        for (key, node) in unsupported_keys.0.into_iter().filter(|(_, node)| !node.is_null()) {
            self.unsupported(format!("{location} {key}").trim_start(), node.line);
        }
    }

    /// Removes unsupported keys, and reports each with its replacement.
    fn suggest_replacements(&mut self, location: &str, section: &mut Section, replacements: &[(&str, &str)]) {
        for (key, replacement) in replacements {
            let Some(node) = section.take(key) else { continue };
            let setting = format!("{location} {key}");
            self.error(format!(
                "line {}: {} cannot be converted; {replacement}",
                node.line,
                setting.trim_start()
            ));
        }
    }

    /// Removes keys that do not affect the data, with a warning.
    fn ignore_keys(&mut self, location: &str, section: &mut Section, keys: &[&str]) {
        for (key, node) in section.take_all(keys).0 {
            self.warn_omitted(&format!("{location} {key}"), node.line, "it would have no effect");
        }
    }

    /// Returns a node as a section, and reports an error if it is not a mapping.
    fn section(&mut self, location: &str, node: Node) -> Section {
        if !matches!(node.value, Value::Map(_)) && !node.is_null() {
            self.error(format!("line {}: {location} cannot be converted: it must be a mapping", node.line));
        }
        node.section()
    }

    /// Reports an error: the result does not behave like the source.
    fn error(&mut self, text: String) {
        self.has_errors = true;
        self.add(format!("(Error) {text}"));
    }

    /// Warns about an omitted setting, and names the alternative.
    fn warn_omitted(&mut self, setting: &str, line: usize, alternative: &str) {
        self.warn(&format!("line {line}: {setting} is omitted: {alternative}"));
    }

    /// Suggests a manual addition where the output, which matches Alloy's, behaves differently than the
    /// source.
    fn suggest_addition(&mut self, line: usize, difference: &str, location: &str, addition: &str) {
        self.warn(&format!(
            "line {line}: {difference}: to keep the original behavior, give {location} `{addition}`"
        ));
    }

    /// Warns about a minor difference.
    fn warn(&mut self, text: &str) {
        self.add(format!("(Warning) {text}"));
    }

    fn add(&mut self, line: String) {
        if !self.lines.contains(&line) {
            self.lines.push(line);
        }
    }
}
