//! What the queries need, by metric.

use std::collections::{HashMap, HashSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use model::labels::METRIC_NAME;
use serde::Serialize;

use crate::forms::{self, Form, Output};
use crate::query::{Consumer, Query};
use crate::selector::{Patterns, Selector, VARIABLE};
use crate::sources::Sources;
use crate::{other_languages, unparsed, variables};

/// A query with more operators and parentheses counts as unparsed, because the parser recurses over them.
const MAX_OPERATORS: usize = 500;
/// `rate()` of an aggregate needs a range of this many windows.
const MIN_WINDOWS: u32 = 4;

/// A query that needs the user's attention.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Finding {
    /// The file, followed by the dashboard and the panel, or by the group and the rule.
    pub origin: String,
    /// The query.
    pub query: String,
    /// The problem.
    pub problem: String,
}

impl Finding {
    pub(crate) fn new(query: &Query, problem: String) -> Self {
        Self { origin: query.origin.clone(), query: query.text.clone(), problem }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}\n    {}", one_line(&self.origin), one_line(&self.problem), one_line(&self.query))
    }
}

/// Makes a user's text safe for a comment or a terminal.
pub(crate) fn one_line(text: &str) -> String {
    let words = text.split(|char: char| syntax::is_display_control(char) || char.is_whitespace());
    words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ")
}

/// One selector of a query.
pub(crate) struct Need {
    pub(crate) query: Arc<Query>,
    pub(crate) selector: Selector,
    /// `None` if the query needs the raw series.
    pub(crate) form: Option<Form>,
}

impl Need {
    pub(crate) fn needs_label(&self, label: &str) -> bool {
        self.selector.filters_on(label) || self.form.as_ref().is_none_or(|form| form.groups_by(label))
    }

    /// Returns the longest delay of an aggregate that the query allows, or `None` if it allows any.
    pub(crate) fn longest_delay(&self, interval: Duration) -> Option<Duration> {
        match self.query.consumer {
            Consumer::Rule { offset } => Some(offset.saturating_sub(interval)),
            Consumer::Viewer | Consumer::Explorer => None,
        }
    }

    /// Returns why an aggregate would change the result, even if it has the labels.
    pub(crate) fn objection(
        &self,
        output: Output,
        interval: Duration,
        delay: Duration,
    ) -> Option<&'static str> {
        let Some(form) = &self.form else { return Some("needs the raw series") };

        match self.query.consumer {
            _ if form.output.is_some_and(|needed| needed != output) => Some("needs another output"),
            _ if form.range.is_some_and(|range| range < MIN_WINDOWS * interval) => {
                Some("has too short a range for the aggregate")
            }
            Consumer::Explorer => Some("needs the raw series for exemplars or ad hoc filters"),
            _ if self.longest_delay(interval).is_some_and(|longest| delay > longest) => {
                Some("has too short a query_offset for the aggregate")
            }
            Consumer::Rule { .. } | Consumer::Viewer => None,
        }
    }
}

/// The needs of all queries.
#[derive(Default)]
pub struct Usage {
    by_metric: HashMap<String, Vec<Need>>,
    /// The selectors that can match several metrics.
    unnamed: Vec<Need>,
    /// The number of distinct queries.
    pub queries: usize,
    /// The queries that could not be parsed. They keep every metric that they might use.
    pub unparsed: Vec<Finding>,
    /// The queries that can match any metric, so that none is dropped.
    pub broad: Vec<Finding>,
}

impl Usage {
    /// Analyzes the queries. `keep` lists selectors whose series must stay as they are. `ignore` lists
    /// selectors, whole queries, library panels and listed dashboards that do not count.
    ///
    /// # Errors
    /// Fails if the sources do not reveal which metrics they use.
    pub fn new(mut sources: Sources, keep: &[String], ignore: &[String]) -> Result<Self, String> {
        let mut usage = Self::default();
        let mut patterns = Patterns::default();

        let mut ignored: HashSet<String> = ignore.iter().map(|text| one_line(text)).collect();
        let selectors = ignore
            .iter()
            .filter_map(|text| Selector::parse(&variables::as_wildcards(text), &mut patterns).ok());
        ignored.extend(selectors.map(|selector| selector.text));

        for text in keep {
            let selector =
                Selector::parse(text, &mut patterns).map_err(|error| format!("--keep {text:?}: {error}"))?;
            let query = Query { text: text.clone(), origin: "--keep".to_owned(), ..Query::default() };
            usage.add(Need { query: Arc::new(query), selector, form: None });
        }

        sources.read_remaining_library_panels(&ignored)?;

        let mut errors = sources.missing(&ignored);
        let mut distinct = HashSet::new();
        let mut has_other_language = false;
        for query in sources.queries.into_iter().filter(|query| !ignored.contains(&one_line(&query.text))) {
            let query = Arc::new(query);
            let mut texts = query
                .variables
                .as_ref()
                .map_or_else(|| vec![query.text.clone()], |known| known.expand(&query.text));

            let skipped = texts.extract_if(.., |text| other_languages::is_certain(&query, text)).count();
            if skipped > 0 && texts.is_empty() {
                has_other_language = true;
                continue;
            }

            distinct.insert(query.text.clone());

            for text in &texts {
                if unparsed::has_unknown_metric(text) {
                    let problem = "a variable without fixed options may be a metric name; pass the query to \
                                   --ignore, and its metrics to --keep";
                    errors.push(Finding::new(&query, problem.to_owned()).to_string());
                    break;
                }

                let needs = usage.needs_of(&query, text, &mut patterns);
                needs
                    .into_iter()
                    .filter(|need| !ignored.contains(&one_line(&need.selector.text)))
                    .for_each(|need| usage.add(need));
            }
        }

        // Without any query, every metric would look unused.
        if has_other_language && distinct.is_empty() {
            errors.push(
                "the sources have only LogQL or TraceQL queries; pass those that query metrics".to_owned(),
            );
        }

        usage.queries = distinct.len();
        usage.unparsed.dedup();
        usage.broad.dedup();
        if errors.is_empty() { Ok(usage) } else { Err(errors.join("\n")) }
    }

    fn needs_of(&mut self, query: &Arc<Query>, text: &str, patterns: &mut Patterns) -> Vec<Need> {
        let need = |mut selector: Selector, form: Option<Form>| {
            // Functions remove the name, so the aggregates of several metrics could have equal labels.
            let form = form.filter(|_| selector.metric().is_some());
            if query.is_logged {
                selector.forget_values();
            }
            Need { query: query.clone(), selector, form }
        };

        let code = unparsed::without_strings(text);
        let parsed = if code.contains(VARIABLE) {
            Err("a variable has no fixed options".to_owned())
        } else if code.matches(|char| "(+-*/%^<>".contains(char)).count()
            + code.split_whitespace().count() / 2
            > MAX_OPERATORS
        {
            Err("it is too large".to_owned())
        } else {
            promql_parser::parser::parse(text)
        };

        match parsed {
            Ok(parsed) => forms::selectors(&parsed)
                .into_iter()
                .map(|(selector, form)| need(Selector::new(selector, patterns), form))
                .collect(),
            Err(error) => {
                self.unparsed
                    .push(Finding::new(query, format!("not parsed, so it keeps all that it names: {error}")));
                unparsed::selectors(text, patterns).into_iter().map(|selector| need(selector, None)).collect()
            }
        }
    }

    fn add(&mut self, need: Need) {
        if need.selector.matches_any_metric() {
            let problem =
                format!("keeps every metric; if it need not, pass --ignore '{}'", need.selector.text);
            self.broad.push(Finding::new(&need.query, problem));
        }

        match need.selector.metric() {
            Some(name) => self.by_metric.entry(name.to_owned()).or_default().push(need),
            None => self.unnamed.push(need),
        }
    }

    /// Returns the selectors that can match a metric.
    pub(crate) fn of(&self, metric: &str) -> Vec<&Need> {
        let unnamed = self.unnamed.iter().filter(|need| need.selector.allows(METRIC_NAME, metric));
        self.by_metric.get(metric).into_iter().flatten().chain(unnamed).collect()
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Need> {
        self.by_metric.values().flatten().chain(&self.unnamed)
    }
}
