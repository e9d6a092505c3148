//! Series selectors whose values may be unknown.

use std::collections::HashMap;

use model::labels::METRIC_NAME;
use promql_parser::label::MatchOp;
use promql_parser::parser::{self, Expr, VectorSelector};
use regex::Regex;

use crate::{examples, variables};

/// Stands for a variable in the text of a query. It is valid in names and in regular expressions.
pub(crate) const VARIABLE: &str = "__variable__";

/// Compiled regular expressions, by pattern. Dashboards repeat a few many times.
#[derive(Default)]
pub(crate) struct Patterns(HashMap<String, Option<Regex>>);

impl Patterns {
    /// Compiles a pattern with Go's syntax, in which a variable is a wildcard.
    fn compile(&mut self, pattern: &str) -> Values {
        let compile =
            || model::re2::translate_anchored(&pattern.replace(VARIABLE, "(?:.*)")).ok()?.compile().ok();
        self.0
            .entry(pattern.to_owned())
            .or_insert_with(compile)
            .clone()
            .map_or(Values::Unknown, Values::Pattern)
    }
}

#[derive(Clone)]
enum Values {
    Unknown,
    Literal(String),
    Pattern(Regex),
}

#[derive(Clone)]
struct Matcher {
    label: String,
    values: Values,
    is_negated: bool,
}

impl Matcher {
    fn new(label: &str, operator: &MatchOp, value: &str, patterns: &mut Patterns) -> Self {
        let is_negated = matches!(operator, MatchOp::NotEqual | MatchOp::NotRe(_));

        // The file may be a template, such as that of a Helm chart, or have placeholders for `envsubst`.
        let value =
            if value.contains("{{") { VARIABLE } else { &variables::placeholders_as_wildcards(value) };
        let has_variable = value.contains(VARIABLE);

        let values = match operator {
            _ if has_variable && (is_negated || label != METRIC_NAME) => Values::Unknown,
            MatchOp::Re(_) | MatchOp::NotRe(_) => patterns.compile(value),
            _ if has_variable => patterns.compile(&regex::escape(value)),
            _ => Values::Literal(value.to_owned()),
        };
        Self { label: label.to_owned(), values, is_negated }
    }

    fn allows(&self, value: &str) -> bool {
        match &self.values {
            Values::Unknown => true,
            Values::Literal(literal) => (literal == value) != self.is_negated,
            Values::Pattern(pattern) => pattern.is_match(value) != self.is_negated,
        }
    }
}

/// The default selects everything.
#[derive(Clone, Default)]
pub(crate) struct Selector {
    matchers: Vec<Matcher>,
    /// The canonical text, with `$var` for each variable.
    pub(crate) text: String,
}

impl Selector {
    pub(crate) fn new(parsed: &VectorSelector, patterns: &mut Patterns) -> Self {
        let mut selector =
            parsed.name.as_deref().map(|name| Self::of_name(name, patterns)).unwrap_or_default();
        selector.text =
            VectorSelector { offset: None, at: None, ..parsed.clone() }.to_string().replace(VARIABLE, "$var");

        // The alternatives of MetricsQL are not evaluated.
        for matcher in parsed.matchers.matchers.iter().filter(|_| parsed.matchers.or_matchers.is_empty()) {
            selector.matchers.push(Matcher::new(&matcher.name, &matcher.op, &matcher.value, patterns));
        }
        selector
    }

    pub(crate) fn of_name(name: &str, patterns: &mut Patterns) -> Self {
        Self {
            matchers: vec![Matcher::new(METRIC_NAME, &MatchOp::Equal, name, patterns)],
            text: name.replace(VARIABLE, "$var"),
        }
    }

    pub(crate) fn parse(text: &str, patterns: &mut Patterns) -> Result<Self, String> {
        match parser::parse(text)? {
            Expr::VectorSelector(parsed) => Ok(Self::new(&parsed, patterns)),
            _ => Err("it is not a series selector".to_owned()),
        }
    }

    /// Treats all values but the metric name as unknown.
    pub(crate) fn forget_values(&mut self) {
        for matcher in self.matchers.iter_mut().filter(|matcher| matcher.label != METRIC_NAME) {
            matcher.values = Values::Unknown;
        }
    }

    /// Whether a series with this label can match.
    pub(crate) fn allows(&self, label: &str, value: &str) -> bool {
        self.matchers.iter().filter(|matcher| matcher.label == label).all(|matcher| matcher.allows(value))
    }

    /// Whether it matches a name that no query means.
    pub(crate) fn matches_any_metric(&self) -> bool {
        self.allows(METRIC_NAME, "zq_0_arbitrary")
    }

    /// Returns the only metric that can match, if the selector names it.
    pub(crate) fn metric(&self) -> Option<&str> {
        self.matchers.iter().find_map(|matcher| match &matcher.values {
            Values::Literal(name) if matcher.label == METRIC_NAME && !matcher.is_negated => {
                Some(name.as_str())
            }
            _ => None,
        })
    }

    /// Returns the metric that the selector names, or examples of those that it matches.
    pub(crate) fn example_names(&self) -> Vec<String> {
        let on_name =
            self.matchers.iter().find(|matcher| matcher.label == METRIC_NAME && !matcher.is_negated);

        match on_name.map(|matcher| &matcher.values) {
            Some(Values::Literal(name)) => vec![name.clone()],
            Some(Values::Pattern(pattern)) => examples::of_pattern(pattern.as_str()),
            Some(Values::Unknown) | None => vec!["*".to_owned()],
        }
    }

    /// Whether a matcher may be on this label. A quoted label name can have a variable.
    pub(crate) fn filters_on(&self, label: &str) -> bool {
        self.matchers.iter().any(|matcher| matcher.label == label || matcher.label.contains(VARIABLE))
    }

    /// Returns the labels by which the selector always excludes some series.
    pub(crate) fn constant_labels(&self) -> impl Iterator<Item = &str> {
        self.matchers
            .iter()
            .filter(|matcher| !matches!(matcher.values, Values::Unknown))
            .map(|matcher| matcher.label.as_str())
    }
}
