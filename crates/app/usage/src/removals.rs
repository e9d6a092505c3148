//! Reads what the printed rules remove.

use std::time::Duration;

use model::labels::METRIC_NAME;
use promql_parser::label::MatchOp;
use promql_parser::parser::{self, Expr};
use syntax::{Block, Scope, ast};

use crate::forms::Output;

/// What a rule removes from one metric.
#[derive(Clone)]
pub(crate) enum Removal {
    Metric,
    Series { label: String, value: String },
    Labels { without: Vec<String>, output: Output, interval: Duration, delay: Option<Duration> },
}

/// Removals, with the names of their metrics.
type Removals = Vec<(String, Removal)>;

/// The arguments that a printed drop rule has.
#[derive(Block)]
struct DropRule {
    source_labels: Vec<String>,
    regex: String,
    action: String,
}

/// The arguments of an aggregation rule that can be checked.
#[derive(Block)]
struct AggregationRule {
    name: String,
    #[syntax(name = "match")]
    selector: String,
    without: Vec<String>,
    interval: String,
    outputs: Vec<String>,
    keep_metric_names: bool,
}

/// The argument of `prometheus.aggregate` that affects rules.
#[derive(Block)]
struct Timing {
    delay: Option<Duration>,
}

/// Fails if the file has no such components, or a rule that does not name what it removes.
pub(crate) fn parse(file_name: &str, text: &str) -> Result<Removals, String> {
    let (file, diagnostics) = syntax::parse(file_name, text);
    if diagnostics.has_errors() {
        return Err(diagnostics.to_string());
    }

    let is_checked = |block: &&ast::Block| {
        matches!(block.full_name().as_str(), "prometheus.relabel" | "prometheus.aggregate")
    };
    let components: Vec<_> = file.body.blocks().filter(is_checked).collect();
    if components.is_empty() {
        return Err(format!("{file_name} has no rules; pass the output of `collector usage recommend`"));
    }

    let mut removals = Vec::new();
    for component in components {
        for rule in component.body.blocks().filter(|block| block.full_name() == "rule") {
            let found = match component.full_name().as_str() {
                "prometheus.relabel" => parse_drop(&rule.body),
                _ => parse_aggregation(&rule.body, &component.body),
            };

            removals.extend(found.ok_or_else(|| {
                format!(
                    "{file_name}:{}: this rule cannot be checked; list the names and values that it removes, as \
                     `collector usage recommend` does, or move it to another file",
                    rule.span().start.line
                )
            })?);
        }
    }
    Ok(removals)
}

fn parse_drop(body: &ast::Body) -> Option<Removals> {
    let rule = DropRule::decode(body, &Scope::new()).ok().filter(|rule| rule.action == "drop")?;

    match rule.source_labels.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [METRIC_NAME] => {
            Some(literals(&rule.regex)?.into_iter().map(|name| (name, Removal::Metric)).collect())
        }
        [METRIC_NAME, label] => {
            let (name, values) = rule.regex.strip_suffix(')')?.split_once(";(")?;
            let [name] = &literals(name)?[..] else { return None };

            let removal = |value| (name.clone(), Removal::Series { label: label.to_owned(), value });
            Some(literals(values)?.into_iter().map(removal).collect())
        }
        _ => None,
    }
}

fn parse_aggregation(body: &ast::Body, component: &ast::Body) -> Option<Removals> {
    let rule = AggregationRule::decode(body, &Scope::new()).ok().filter(|rule| rule.keep_metric_names)?;
    let output = Output::ALL.into_iter().find(|output| rule.outputs == [output.name()])?;
    let interval = model::duration::parse(&rule.interval)?;

    let mut timing = component.clone();
    timing.statements.retain(
        |statement| matches!(statement, ast::Stmt::Attribute(attribute) if &*attribute.name.name == "delay"),
    );
    let delay = Timing::decode(&timing, &Scope::new()).ok()?.delay;

    let removal = Removal::Labels { without: rule.without, output, interval, delay };
    Some(selected_names(&rule.selector)?.into_iter().map(|name| (name, removal.clone())).collect())
}

fn selected_names(selector: &str) -> Option<Vec<String>> {
    let Ok(Expr::VectorSelector(selector)) = parser::parse(selector) else { return None };

    selector.name.map(|name| vec![name]).or_else(|| {
        let matcher = selector.matchers.find_matchers(METRIC_NAME).pop()?;
        match matcher.op {
            MatchOp::Equal => Some(vec![matcher.value]),
            MatchOp::Re(_) => literals(&matcher.value),
            MatchOp::NotEqual | MatchOp::NotRe(_) => None,
        }
    })
}

/// Returns the alternatives of a regular expression, if all are literal and not empty.
fn literals(pattern: &str) -> Option<Vec<String>> {
    let mut literals = vec![String::new()];
    let mut chars = pattern.chars();

    while let Some(char) = chars.next() {
        match char {
            '|' => literals.push(String::new()),
            '\\' => literals.last_mut()?.push(chars.next().filter(char::is_ascii_punctuation)?),
            _ if ".+*?()[]{}^$".contains(char) => return None,
            _ => literals.last_mut()?.push(char),
        }
    }
    (!literals.iter().any(String::is_empty)).then_some(literals)
}
