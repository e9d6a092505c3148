//! Reads what the printed rules remove.

use std::collections::BTreeSet;
use std::time::Duration;

use model::labels::METRIC_NAME;
use promql_parser::label::MatchOp;
use promql_parser::parser::{self, Expr};
use regex::Regex;
use syntax::{Block, Scope, ast};

use crate::analysis::Usage;
use crate::examples::examples;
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

/// A rule that drops or keeps the metrics whose names match an expression.
pub(crate) struct NameFilter {
    expression: String,
    regex: Regex,
    drops_matches: bool,
    pub line: u32,
}

impl NameFilter {
    fn parse(rule: &ast::Block) -> Option<Self> {
        let DropRule { source_labels, regex: expression, action } =
            DropRule::decode(&rule.body, &Scope::new()).ok()?;
        if source_labels != [METRIC_NAME]
            || expression.is_empty()
            || !["drop", "keep"].contains(&action.as_str())
        {
            return None;
        }

        let regex = model::re2::translate_anchored(&expression).ok()?.compile().ok()?;
        Some(Self { expression, regex, drops_matches: action == "drop", line: rule.span().start.line })
    }

    /// Returns the dropped metrics that queries may need. Where a query has an expression too, both are
    /// compared through examples of the names that they match.
    pub fn dropped_names(&self, usage: &Usage) -> BTreeSet<String> {
        let queried = usage.all().flat_map(|need| need.selector.example_names());
        let names = queried.chain(examples(&self.expression));

        names.filter(|name| self.regex.is_match(name) == self.drops_matches).collect()
    }
}

/// The rules of a file.
#[derive(Default)]
pub(crate) struct ParsedRules {
    /// What the rules remove that list their metrics.
    pub removals: Removals,
    pub filters: Vec<NameFilter>,
}

/// Fails if the file has no such components, or a rule whose effect is unknown.
pub(crate) fn parse(file_name: &str, text: &str) -> Result<ParsedRules, String> {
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

    let mut rules = ParsedRules::default();
    for component in components {
        for rule in component.body.blocks().filter(|block| block.full_name() == "rule") {
            let found = match component.full_name().as_str() {
                "prometheus.relabel" => parse_drop(&rule.body),
                _ => parse_aggregation(&rule.body, &component.body),
            };

            if found.is_none()
                && let Some(filter) = NameFilter::parse(rule)
            {
                rules.filters.push(filter);
                continue;
            }

            rules.removals.extend(found.ok_or_else(|| {
                format!(
                    "{file_name}:{}: this rule cannot be checked; list the names and values that it removes, as \
                     `collector usage recommend` does, or move it to another file",
                    rule.span().start.line
                )
            })?);
        }
    }
    Ok(rules)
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
