//! Determines whether Grafana sends the queries of an object to a data source with PromQL.

use std::collections::BTreeMap;

use serde_json::Value;

use super::items;
use crate::variables;

/// Parts of the types of data sources that have no PromQL. An unknown type may have it.
const OTHER_LANGUAGES: [&str; 14] = [
    "loki",
    "logs",
    "tempo",
    "jaeger",
    "zipkin",
    "pyroscope",
    "search",
    "influx",
    "graphite",
    "sql",
    "postgres",
    "clickhouse",
    "cloudwatch",
    "testdata",
];

/// The types of the built-in data sources, such as `-- Mixed --`, which run no queries themselves.
const BUILT_IN_TYPES: [&str; 3] = ["datasource", "grafana", "mixed"];

/// The types of the data sources that variables and inputs stand for.
pub(super) type TypesByVariable = BTreeMap<String, String>;

/// The query language of a data source.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Language {
    /// PromQL, or an unknown language.
    #[default]
    PromQl,
    Other,
}

/// The data source that applies to an object. Grafana's default data source may have PromQL.
#[derive(Clone, Copy, Default)]
pub(super) struct DataSource {
    pub(super) language: Language,
    /// Whether it has PromQL and replaces the data sources of the targets, which can be outdated.
    overrides_targets: bool,
}

impl DataSource {
    /// Returns the data source of an object inside one that has this data source.
    pub(super) fn within(self, object: &Value, types: &TypesByVariable) -> Self {
        // Grafana stores a data source in rows, but their panels do not inherit it.
        let has_panels = ["panels", "rows"].into_iter().any(|key| !items(&object[key]).is_empty());
        if has_panels || object["templating"].is_object() {
            return Self::default();
        }

        let targets = items(&object["targets"]);
        let own = &object["datasource"];
        if own.is_null() {
            // A panel without a data source uses the first that its targets have.
            let first = targets.iter().map(|target| &target["datasource"]).find(|source| !source.is_null());

            return match first {
                Some(source) if runs_promql(source, type_of(source, targets, types)) => {
                    Self { language: Language::PromQl, overrides_targets: true }
                }
                _ => self,
            };
        }

        // Schema version 2 has the type in `group`.
        let kind = type_of(own, targets, types).or(object["group"].as_str());
        let is_panel = !targets.is_empty();

        Self {
            language: if self.overrides_targets { Language::PromQl } else { language_of(own, kind) },
            overrides_targets: kind == Some("prometheus") || is_panel && runs_promql(own, kind),
        }
    }
}

/// Returns the UID of a data source, or its name in older documents.
fn identifier(source: &Value) -> Option<&str> {
    source.as_str().or(source["uid"].as_str())
}

/// Returns the type of a data source. If the reference lacks it, a target with the same source may have it.
fn type_of<'a>(source: &'a Value, targets: &'a [Value], types: &'a TypesByVariable) -> Option<&'a str> {
    let variable = identifier(source).and_then(variables::first_name);
    if let Some(kind) = variable.and_then(|name| types.get(name)) {
        return Some(kind.as_str());
    }

    let of_targets = targets.iter().map(|target| &target["datasource"]);
    let same = of_targets.filter(|other| identifier(other) == identifier(source));

    std::iter::once(source).chain(same).find_map(|reference| reference["type"].as_str())
}

fn language_of(source: &Value, kind: Option<&str>) -> Language {
    let is_other = match kind {
        Some(kind) => OTHER_LANGUAGES.iter().any(|part| kind.contains(part)),
        // Older links and dashboards have only the name of a data source, which defaults to its type.
        None => source.as_str().is_some_and(|name| name.eq_ignore_ascii_case("loki")),
    };

    if is_other { Language::Other } else { Language::PromQl }
}

/// Whether a data source runs all targets of its panel itself, and may do so as PromQL.
fn runs_promql(source: &Value, kind: Option<&str>) -> bool {
    let is_built_in = kind.is_some_and(|kind| BUILT_IN_TYPES.contains(&kind))
        || identifier(source).is_some_and(|name| name.starts_with("-- "));

    !is_built_in && language_of(source, kind) == Language::PromQl
}
