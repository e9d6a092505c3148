//! Converts other programs' configurations. The result preserves the source program's output, and a setting
//! that would not is reported with its line.

mod agent;
mod block;
mod catalog;
mod conventions;
mod deferred;
mod discoveries;
mod expression;
mod extra_args;
mod opentelemetry;
mod origins;
mod prometheus;
mod promtail;
mod report;
mod stages;
mod statement_order;
#[cfg(test)]
mod tests;
mod unmapped;
mod untyped;
mod variables;
pub mod yaml;

pub use catalog::Families;
use clap::ValueEnum;
use extra_args::ExtraArgs;
pub use prometheus::SourceFiles;
pub use report::Report;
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
    /// Returns a component of the optional family that every file of this format needs.
    const fn typical_component(self) -> Option<&'static str> {
        match self {
            Self::Promtail => Some("loki.write"),
            Self::Otelcol => Some("otelcol.receiver.otlp"),
            Self::Prometheus | Self::Static => None,
        }
    }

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
        if !report.has_errors() {
            validate_output(&text, report);
        }
        text
    }
}

/// The `clustering` block that the converted scrape jobs get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Clustering {
    /// `enabled = true`.
    Enabled,
    /// `enabled = false`.
    Disabled,
    /// None, so that the nodes of a cluster share the targets wherever that is safe.
    Unspecified,
}

/// Converts a file whose directory is unknown. Its relative paths stay relative.
///
/// # Errors
/// The text is not a YAML mapping, or this build lacks the components of its format.
pub fn convert(
    text: &str,
    format: Option<Format>,
    flags: &str,
    clustering: Clustering,
    report: &mut Report,
) -> Result<String, String> {
    convert_with_files(text, &mut SourceFiles::default(), format, flags, clustering, report)
}

/// Converts a file, and records in `files` the other files that it includes.
///
/// # Errors
/// The text is not a YAML mapping, or this build lacks the components of its format.
pub fn convert_with_files(
    text: &str,
    files: &mut SourceFiles,
    format: Option<Format>,
    flags: &str,
    clustering: Clustering,
    report: &mut Report,
) -> Result<String, String> {
    let extra = ExtraArgs::parse(flags, report);
    let expanded = || variables::expand(text, |name| std::env::var(name).ok());
    let format = match format {
        Some(format) => format,
        None => Format::detect(&yaml::read(text).or_else(|_| yaml::read(&expanded()))?),
    };

    // Each setting would otherwise be reported as one that has no equivalent.
    if let Some(error) = format.typical_component().and_then(|name| runtime::omission(report.catalog.0, name))
    {
        return Err(error);
    }

    if extra.expand_env && matches!(format, Format::Static | Format::Promtail) {
        variables::reject_string_operations(text, report);
    }
    let mut node = if format == Format::Static && extra.expand_env {
        agent::credentials::read(text, |name| std::env::var(name).ok(), report)
    } else {
        yaml::read(text)
    }?;

    if format == Format::Prometheus
        && let Value::Map(config) = &mut node.value
    {
        prometheus::resolve_files(config, text.lines().count(), files, report);
    }

    apply_clustering(&mut node, format, clustering, report);

    match node.value {
        Value::Map(config) => Ok(format.convert(config, extra, report)),
        _ => Err("expected a YAML mapping; a configuration in Alloy's syntax needs no conversion".to_owned()),
    }
}

/// Adds the requested `clustering` blocks.
fn apply_clustering(node: &mut Node, format: Format, clustering: Clustering, report: &mut Report) {
    let is_enabled = clustering == Clustering::Enabled;
    let jobs = match (format.jobs_path(), clustering) {
        ([], _) | (_, Clustering::Unspecified) => 0,
        (path, _) => prometheus::add_clustering(node, path, is_enabled),
    };

    if is_enabled && jobs == 0 {
        report.warn("--clustering has no effect: the file has no job that scrapes metrics");
    }
}

/// Validates the result as a whole, and reports each error at its source line.
fn validate_output(text: &str, report: &mut Report) {
    let source = runtime::Source::text("result", text);
    let validation = runtime::validate(&source, report.catalog.0, syntax::Stability::Experimental, "");
    let lines: Vec<&str> = text.lines().collect();
    let origins = report.origins.by_line(text);

    for diagnostic in validation.diagnostics.split().0.iter() {
        let index = (diagnostic.start().line as usize).saturating_sub(1).min(lines.len().saturating_sub(1));
        let is_header = |line: &&str| line.starts_with(char::is_alphabetic);
        let start = lines.iter().take(index + 1).rposition(is_header).unwrap_or(0);
        let length = lines.iter().skip(start + 1).take_while(|line| !is_header(line)).count();
        let component = lines.get(start..=start + length).unwrap_or(&[]);

        if block::may_depend_on_environment(component, index - start) {
            continue;
        }

        let header = component.first().map_or("", |line| line.trim_end_matches(['{', '}', ' ']));
        let id = header.replace(" \"", ".").replace('"', "");
        report.error_at(origins.get(index).copied().unwrap_or(0), &format!("{id}: {}", diagnostic.message));
    }
}
