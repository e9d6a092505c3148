//! Promtail's pipeline stages as blocks of `loki.process`.

use super::Report;
use super::block::{Body, KeyMapping};
use super::expression;
use super::yaml::{Node, Section, Value};

/// The Promtail stages that have a different name here.
const RENAMED_STAGES: [(&str, &str); 2] = [("labeldrop", "label_drop"), ("labelallow", "label_keep")];

/// Stages whose whole section is the argument `values`.
const VALUES_STAGES: [&str; 5] =
    ["labels", "static_labels", "structured_metadata", "label_drop", "label_keep"];

/// Promtail's default metric prefix, which differs from the default here.
const METRIC_PREFIX: &str = "promtail_custom_";

const KEY_MAPPING: KeyMapping = KeyMapping { renames: &[], flattened_blocks: &[] };

/// A stage: the name of its block, and the body.
pub fn stage(node: Node, report: &mut Report) -> Option<(String, Body)> {
    let line = node.line;
    let Ok([(name, mut config)]) = <[_; 1]>::try_from(node.section().0) else {
        report.error(format!(
            "line {line}: a pipeline stage must be a single name followed by `:`, with its settings \
             indented below it"
        ));
        return None;
    };
    let name = RENAMED_STAGES
        .iter()
        .find(|(promtail_name, _)| *promtail_name == name)
        .map_or(&*name, |(_, renamed)| renamed)
        .to_owned();
    let block = format!("stage.{name}");
    let Some(nested) = report.catalog.schema("loki.process").and_then(|schema| schema.field(&block)?.nested)
    else {
        report.unsupported(&format!("pipeline stage {name}"), config.line);
        return None;
    };
    let mut body = Body::default();
    let mut section = match &*name {
        _ if VALUES_STAGES.contains(&&*name) => {
            if let Value::Map(values) = &mut config.value {
                let unnamed = values.0.iter_mut().filter(|(_, node)| node.is_null());
                unnamed.for_each(|(_, node)| node.value = Value::Expression("null".to_owned()));
            }
            Section(vec![("values".to_owned(), config)])
        }
        "metrics" => return Some((block, metrics(config.section(), report))),
        _ => report.section(&format!("pipeline stage {name}"), config),
    };
    for inner in section.take_list("stages") {
        if let Some((name, stage)) = stage(inner, report) {
            body.add(&name, stage);
        }
    }
    if name == "drop"
        && let Err((key, line)) = convert_drop(&mut section)
    {
        report.error(format!(
            "line {line}: pipeline stage drop is omitted because its {key} is invalid in Promtail"
        ));
        return None;
    }
    body.fill(nested(), section, &KEY_MAPPING, &format!("pipeline stage {name}"), report);
    Some((block, body))
}

/// Joins a drop stage's sources into one string, and converts its size.
///
/// # Errors
/// A value is invalid. The error has its key and line.
fn convert_drop(section: &mut Section) -> Result<(), (&'static str, usize)> {
    if let Some(node) = section.take("source") {
        let line = node.line;
        let sources: Option<Vec<String>> = node.items().into_iter().map(Node::text).collect();
        let sources = sources.ok_or(("source", line))?;
        if !sources.is_empty() {
            section.put("source", Value::text(sources.join(",")));
        }
    }
    if let Some(Node { line, value: Value::Scalar(text, _) }) = section.get("older_than") {
        syntax::parse_duration(text).map_err(|_| ("older_than", *line))?;
    }
    if let Some(Node { line, value: Value::Scalar(text, _) }) = section.get("longer_than").cloned() {
        let size = expression::parse_size(&text).ok_or(("longer_than", line))?;
        drop(section.take("longer_than"));
        section.put("longer_than", Value::Expression(size));
    }
    Ok(())
}

/// Converts a metrics stage. Each key becomes the `name` argument of a block.
fn metrics(mut metrics: Section, report: &mut Report) -> Body {
    metrics.0.sort_by(|left, right| left.0.cmp(&right.0));
    let mut body = Body::default();
    let schema =
        report.catalog.schema("loki.process").and_then(|schema| schema.field("stage.metrics")?.nested);
    for (name, node) in metrics.0 {
        let line = node.line;
        let mut section = node.section();
        let block = format!("metric.{}", section.take_text("type").unwrap_or_default().to_lowercase());
        let Some(nested) = schema.and_then(|schema| schema().field(&block)?.nested) else {
            report.unsupported(&format!("{block} {name}"), line);
            continue;
        };
        section.flatten_into_parent("config");
        if !section.has("prefix") {
            let addition = format!("prefix = \"{METRIC_PREFIX}\"");
            report.suggest_addition(
                line,
                "the metric name has a different prefix",
                &format!("{block} {name}"),
                &addition,
            );
        }
        section.put("name", Value::text(name));
        let mut inner = Body::default();
        if !section.has("max_idle_duration") {
            inner.set("max_idle_duration", "\"0s\"");
        }
        inner.fill(nested(), section, &KEY_MAPPING, "pipeline stage metrics", report);
        body.add(&block, inner);
    }
    body
}

/// Converts Promtail's process-wide limits to stages for each job.
pub fn from_limits(limits: &mut Section, report: &mut Report) -> Vec<(String, Body)> {
    let mut stages = Vec::new();
    let [rate, burst, drop] =
        ["readline_rate", "readline_burst", "readline_rate_drop"].map(|key| limits.take_text(key));
    if limits.take_text("readline_rate_enabled").as_deref() == Some("true") {
        let mut body = Body::default();
        body.set("rate", rate.unwrap_or("10000".to_owned()))
            .set("burst", burst.unwrap_or("10000".to_owned()));
        if drop.as_deref() != Some("false") {
            body.set("drop", "true");
        }
        stages.push(("stage.limit".to_owned(), body));
        report.warn_data_change(
            0,
            "limits_config: line limits apply to each job separately, not to all jobs together",
        );
    }
    let truncates = limits.take_text("max_line_size_truncate").as_deref() == Some("true");
    if let Some(size) = limits.take_text("max_line_size").filter(|size| size != "0") {
        let size = expression::size(&size);
        let mut body = Body::default();
        if truncates {
            let mut rule = Body::default();
            rule.set("limit", size);
            body.add("rule", rule);
            stages.push(("stage.truncate".to_owned(), body));
        } else {
            body.set("longer_than", size);
            stages.push(("stage.drop".to_owned(), body));
        }
    }
    stages
}
