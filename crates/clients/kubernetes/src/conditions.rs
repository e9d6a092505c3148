//! The configuration blocks that select objects by label.

use std::collections::BTreeMap;

use syntax::Block;

use crate::selector::Requirement;

/// Selects objects by their labels. An object must satisfy all conditions, and an empty selector matches
/// every object.
#[derive(Block, Clone, Debug, Default, PartialEq)]
#[syntax(validate = "Selector::check")]
pub struct Selector {
    /// Labels that an object must have, with exactly these values.
    pub match_labels: BTreeMap<String, String>,
    /// A condition that one label of an object must satisfy.
    #[syntax(block)]
    pub match_expression: Vec<MatchExpression>,
}

/// A condition that one label of an object must satisfy.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct MatchExpression {
    /// Name of the label to test.
    #[syntax(required)]
    pub key: String,
    /// Test to apply to the label: `In`, `NotIn`, `Exists` or `DoesNotExist`.
    #[syntax(required)]
    pub operator: String,
    /// Values to compare the label with. Required for `In` and `NotIn`, and not allowed for the other
    /// operators.
    pub values: Vec<String>,
}

impl Selector {
    fn check(&self) -> Result<(), String> {
        self.requirements().map(drop)
    }

    /// Returns the selector in the API server's syntax. An empty string selects all objects.
    #[must_use]
    pub fn text(&self) -> String {
        let requirements = self.requirements().unwrap_or_default();
        requirements.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
    }

    fn requirements(&self) -> Result<Vec<Requirement>, String> {
        let labels = self.match_labels.iter().map(|(key, value)| Ok(Requirement::equal(key, value)));
        let expressions = self.match_expression.iter();
        labels
            .chain(expressions.map(|expression| {
                Requirement::new(&expression.key, &expression.operator, &expression.values)
            }))
            .collect()
    }
}
