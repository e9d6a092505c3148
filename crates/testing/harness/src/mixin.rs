//! Reads the rule files of `deploy/mixin`.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::repository_path;

#[derive(Deserialize)]
struct Rules {
    groups: Vec<Group>,
}

#[derive(Deserialize)]
struct Group {
    rules: Vec<Rule>,
}

/// An alerting or recording rule.
#[derive(Deserialize)]
pub struct Rule {
    /// The name of its alert.
    pub alert: Option<String>,
    /// The name of its recorded series.
    pub record: Option<String>,
    /// Its PromQL expression.
    pub expr: String,
    /// Its labels.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// Its annotations.
    #[serde(default)]
    pub annotations: BTreeMap<String, String>,
}

/// Returns the rules of a file.
pub fn rules(name: &str) -> Vec<Rule> {
    let text = std::fs::read_to_string(repository_path("deploy/mixin").join(name)).unwrap();
    let rules: Rules = serde_saphyr::from_str(&text).unwrap();
    rules.groups.into_iter().flat_map(|group| group.rules).collect()
}
