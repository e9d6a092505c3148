//! Finds the queries that need something that the printed rules remove.

use std::collections::BTreeSet;
use std::time::Duration;

use model::labels::METRIC_NAME;
use promql_parser::label::MatchOp;
use promql_parser::parser::{self, Expr};
use syntax::{Block, Scope, ast};

use crate::analysis::{Finding, Usage};
use crate::forms::Output;
use crate::plan::DEFAULT_DELAY;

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

/// Returns the queries whose results the rules in `text` change.
///
/// # Errors
/// Fails if the file has no such components, or a rule that does not name what it removes.
pub fn check(usage: &Usage, file_name: &str, text: &str) -> Result<BTreeSet<Finding>, String> {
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

    let mut findings = BTreeSet::new();
    for component in components {
        for rule in component.body.blocks().filter(|block| block.full_name() == "rule") {
            let found = match component.full_name().as_str() {
                "prometheus.relabel" => check_drop(usage, &rule.body),
                _ => check_aggregation(usage, &rule.body, &component.body),
            };

            findings.extend(found.ok_or_else(|| {
                format!(
                    "{file_name}:{}: this rule cannot be checked; list the names and values that it removes, as \
                     `collector usage recommend` does, or move it to another file",
                    rule.span().start.line
                )
            })?);
        }
    }
    Ok(findings)
}

fn check_drop(usage: &Usage, body: &ast::Body) -> Option<Vec<Finding>> {
    let rule = DropRule::decode(body, &Scope::new()).ok().filter(|rule| rule.action == "drop")?;
    let mut findings = Vec::new();

    match rule.source_labels.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [METRIC_NAME] => {
            for name in literals(&rule.regex)? {
                let problem = format!("needs the dropped metric {name}");
                findings
                    .extend(usage.of(&name).iter().map(|need| Finding::new(&need.query, problem.clone())));
            }
        }
        [METRIC_NAME, label] => {
            let (name, values) = rule.regex.strip_suffix(')')?.split_once(";(")?;
            let [name] = &literals(name)?[..] else { return None };
            let values = literals(values)?;

            for need in usage.of(name) {
                let needed = values.iter().find(|value| need.selector.allows(label, value));
                let problem =
                    needed.map(|value| format!("needs the dropped series {name}{{{label}={value:?}}}"));
                findings.extend(problem.map(|problem| Finding::new(&need.query, problem)));
            }
        }
        _ => return None,
    }
    Some(findings)
}

fn check_aggregation(usage: &Usage, body: &ast::Body, component: &ast::Body) -> Option<Vec<Finding>> {
    let rule = AggregationRule::decode(body, &Scope::new()).ok().filter(|rule| rule.keep_metric_names)?;
    let output = Output::ALL.into_iter().find(|output| rule.outputs == [output.name()])?;
    let interval = model::duration::parse(&rule.interval)?;

    let mut timing = component.clone();
    timing.statements.retain(
        |statement| matches!(statement, ast::Stmt::Attribute(attribute) if &*attribute.name.name == "delay"),
    );
    let delay = Timing::decode(&timing, &Scope::new()).ok()?.delay.unwrap_or(DEFAULT_DELAY);

    let mut findings = Vec::new();
    for name in selected_names(&rule.selector)? {
        for need in usage.of(&name) {
            let label = || {
                rule.without
                    .iter()
                    .find(|label| need.needs_label(label))
                    .map(|label| format!("needs the label {label}"))
            };
            let problem = need.objection(output, interval, delay).map(str::to_owned).or_else(label);
            findings
                .extend(problem.map(|problem| {
                    Finding::new(&need.query, format!("{problem}, but {name} is aggregated"))
                }));
        }
    }
    Some(findings)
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
