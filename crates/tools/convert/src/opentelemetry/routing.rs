//! Converts the `routing` connector to one `otelcol.processor.filter` per route. Each filter drops what an
//! earlier route has taken, and what its own condition does not match.

use super::pipelines::{Instance, Pipelines, Signal, take_ids};
use crate::Report;
use crate::expression::Concatenation;
use crate::yaml::{Node, Section, Value};

/// The component that a route becomes.
pub(super) const FILTER: &str = "otelcol.processor.filter";
/// The path prefixes from which the context of a condition is inferred.
const CONTEXT_PREFIXES: [&str; 5] = ["resource.", "span.", "metric.", "datapoint.", "log."];

/// A route for one signal.
pub(super) struct Route {
    /// The suffix of its label.
    pub(super) name: String,
    pub(super) line: usize,
    /// The settings of its filter.
    pub(super) filter: Section,
    pub(super) destinations: Vec<(Signal, Instance)>,
}

/// An OTTL condition.
#[derive(Clone)]
struct Condition {
    /// Empty if the paths determine it.
    context: String,
    text: Node,
}

/// Returns the routes of a connector for the signal of its instance.
pub(super) fn routes(
    connector: &Instance,
    node: Node,
    pipelines: &Pipelines,
    report: &mut Report,
) -> Vec<Route> {
    let Some(signal) = connector.signal else { return Vec::new() };
    let location = format!("connectors {}", connector.id);
    let line = node.line;
    let mut config = report.section(&location, node);

    let mut table = Table {
        connector,
        pipelines,
        signal,
        error_mode: take_error_mode(&mut config, &location, report),
        taken: Vec::new(),
        routes: Vec::new(),
    };
    for (number, node) in (1..).zip(config.take_list("table")) {
        table.add_entry(number, node, &format!("{location} table"), report);
    }

    let defaults = take_ids(&mut config, "default_pipelines", &location, report);
    table.add_route("default".to_owned(), line, None, &defaults, report);

    // Current versions have no such setting, and always match once.
    if config.is_enabled("match_once") {
        drop(config.take("match_once"));
    }
    report.unsupported_keys(&location, config);
    table.routes
}

fn take_error_mode(config: &mut Section, location: &str, report: &mut Report) -> Node {
    let mode = config.take("error_mode").unwrap_or(Value::text("propagate").node());

    if mode.clone().text().as_deref() != Some("propagate") {
        let message = format!(
            "{location}: data for which a condition fails with an error also takes that route: guard the \
             conditions against missing and mistyped values"
        );
        report.warn_data_change(mode.line, &message);
    }
    mode
}

/// The routes so far.
struct Table<'a> {
    connector: &'a Instance,
    pipelines: &'a Pipelines,
    signal: Signal,
    error_mode: Node,
    /// The conditions of the routes that remove their data from later ones.
    taken: Vec<Condition>,
    routes: Vec<Route>,
}

impl Table<'_> {
    fn add_entry(&mut self, number: usize, node: Node, location: &str, report: &mut Report) {
        let line = node.line;
        let mut entry = report.section(location, node);
        let condition = take_condition(&mut entry, line, location, report);
        let pipeline_ids = take_ids(&mut entry, "pipelines", location, report);

        let action =
            entry.take("action").and_then(|node| report.literal(&format!("{location} action"), node));
        let action = action.unwrap_or_else(|| "move".to_owned());
        if action != "move" && action != "copy" {
            report.reject(&format!("{location} action"), line, "use move or copy");
        }
        report.unsupported_keys(location, entry);

        let Some(condition) = condition else { return };
        self.add_route(number.to_string(), line, Some(&condition), &pipeline_ids, report);
        if action == "move" {
            self.taken.push(condition);
        }
    }

    fn add_route(
        &mut self,
        name: String,
        line: usize,
        condition: Option<&Condition>,
        pipeline_ids: &[String],
        report: &mut Report,
    ) {
        let mut destinations = Vec::new();
        for id in pipeline_ids {
            let pipeline = self.pipelines.iter().find(|pipeline| {
                pipeline.id == *id
                    && pipeline.signal == self.signal
                    && pipeline.receivers.contains(&self.connector.id)
            });

            match pipeline {
                Some(pipeline) => destinations.extend(self.pipelines.next(pipeline, 0)),
                None => {
                    let advice = format!(
                        "it must be a {} pipeline that receives from the connector",
                        self.signal.plural()
                    );
                    report.reject(&format!("the route to {id}"), line, &advice);
                }
            }
        }
        if destinations.is_empty() {
            return;
        }

        let dropped = self.taken.iter().cloned().chain(condition.map(Condition::negated));
        let groups = dropped.map(|Condition { context, text }| {
            Value::map([("context", Value::text(context)), ("conditions", Value::List(vec![text]))]).node()
        });

        let mut filter = Section::default();
        filter.insert("error_mode", Some(self.error_mode.clone()));
        filter.put(&format!("{}_conditions", self.signal.singular()), Value::List(groups.collect()));

        let destinations = destinations.into_iter().map(|instance| (self.signal, instance)).collect();
        self.routes.push(Route { name, line, filter, destinations });
    }
}

impl Condition {
    fn negated(&self) -> Self {
        let mut text = Concatenation::default();
        text.push_text("not (");
        match self.text.as_expression() {
            Some(expression) => text.push_expression(expression.to_owned()),
            None => text.push_text(&self.text.clone().text().unwrap_or_default()),
        }
        text.push_text(")");

        Self { context: self.context.clone(), text: Node { line: self.text.line, value: text.into_value() } }
    }
}

/// Removes the condition of a table entry, which may be written as a statement.
fn take_condition(
    entry: &mut Section,
    line: usize,
    location: &str,
    report: &mut Report,
) -> Option<Condition> {
    let context = entry.take("context").and_then(|node| report.literal(&format!("{location} context"), node));
    let statement = entry.take("statement");

    let text = match (entry.take("condition"), statement) {
        (Some(condition), None) => condition,
        (None, Some(statement)) => condition_of_statement(statement, location, report)?,
        _ => {
            report.reject(location, line, "give each route either a condition or a statement");
            return None;
        }
    };

    let context = match context {
        Some(context) if context == "request" => {
            let advice = "copy the header to an attribute with the attributes processor's from_context, and route by that";
            report.reject(&format!("{location} context request"), line, advice);
            return None;
        }
        Some(context) => context,
        None if has_context_prefix(&text) => String::new(),
        None => "resource".to_owned(),
    };

    Some(Condition { context, text })
}

/// Whether a path of a condition names its context. The content of string literals does not count.
fn has_context_prefix(condition: &Node) -> bool {
    // An expression contains the condition with one more level of escaping.
    let source = match condition.as_expression() {
        Some(expression) => {
            expression.replace(r"\\\\", "").replace(r#"\\\""#, "").replace('"', " ").replace(r"\ ", "\"")
        }
        None => condition.clone().text().unwrap_or_default().replace(r"\\", "").replace(r#"\""#, ""),
    };

    let outside_literals = source.split('"').step_by(2);
    outside_literals
        .flat_map(|code| {
            code.split(|character: char| !character.is_alphanumeric() && !"._".contains(character))
        })
        .any(|word| CONTEXT_PREFIXES.iter().any(|prefix| word.starts_with(prefix)))
}

fn condition_of_statement(statement: Node, location: &str, report: &mut Report) -> Option<Node> {
    let setting = format!("{location} statement");
    let line = statement.line;
    let text = report.literal(&setting, statement)?;

    let condition = match text.trim().strip_prefix("route()").map(str::trim_start) {
        Some("") => Some("true"),
        Some(rest) => rest.strip_prefix("where"),
        None => None,
    };
    if condition.is_none() {
        report.reject(&setting, line, "use a condition, and edit the data with a transform processor");
    }

    Some(Node { line, value: Value::text(condition?.trim_start()) })
}
