//! Parses and evaluates label selectors in the syntax of `kubectl -l`, and validates field selectors.

use std::fmt;

use model::labels::Pairs;

/// A requirement on one label of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Requirement {
    /// The label.
    pub key: String,
    /// The test for the label.
    pub test: Operator,
}

/// The test for the label.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operator {
    /// The label has one of these values.
    In(Vec<String>),
    /// The label has none of these values, or is missing.
    NotIn(Vec<String>),
    /// The label exists, even if it is empty.
    Exists,
    /// The label is missing.
    DoesNotExist,
    /// The label is an integer above this one.
    GreaterThan(i64),
    /// The label is an integer below this one.
    LessThan(i64),
}

impl Requirement {
    /// Requires a label to have this value.
    #[must_use]
    pub fn equal(key: &str, value: &str) -> Self {
        Self { key: key.to_owned(), test: Operator::In(vec![value.to_owned()]) }
    }

    /// Creates a requirement from a Kubernetes match expression.
    ///
    /// # Errors
    /// Fails if the operator is unknown or the values do not suit it.
    pub fn new(key: &str, operator: &str, values: &[String]) -> Result<Self, String> {
        let test = match (operator, values) {
            ("Exists", []) => Operator::Exists,
            ("DoesNotExist", []) => Operator::DoesNotExist,
            ("Exists" | "DoesNotExist", _) => {
                return Err(format!("operator {operator} for label {key} does not accept values"));
            }
            ("In" | "NotIn", []) => {
                return Err(format!("operator {operator} for label {key} requires values"));
            }
            ("In", values) => Operator::In(values.to_vec()),
            ("NotIn", values) => Operator::NotIn(values.to_vec()),
            _ => return Err(format!("operator {operator:?} must be one of In, NotIn, Exists, DoesNotExist")),
        };
        Ok(Self { key: key.to_owned(), test })
    }

    /// Returns whether the labels satisfy the requirement.
    #[must_use]
    pub fn matches(&self, labels: &Pairs) -> bool {
        let value = labels.get(&self.key);
        let number = || value?.parse::<i64>().ok();
        match &self.test {
            Operator::In(values) => {
                value.is_some_and(|value| values.iter().any(|candidate| candidate == value))
            }
            Operator::NotIn(values) => {
                !value.is_some_and(|value| values.iter().any(|candidate| candidate == value))
            }
            Operator::Exists => value.is_some(),
            Operator::DoesNotExist => value.is_none(),
            Operator::GreaterThan(bound) => number().is_some_and(|number| number > *bound),
            Operator::LessThan(bound) => number().is_some_and(|number| number < *bound),
        }
    }
}

impl fmt::Display for Requirement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { key, test } = self;
        match test {
            Operator::In(values) => write!(f, "{key} in ({})", values.join(",")),
            Operator::NotIn(values) => write!(f, "{key} notin ({})", values.join(",")),
            Operator::Exists => f.write_str(key),
            Operator::DoesNotExist => write!(f, "!{key}"),
            Operator::GreaterThan(bound) => write!(f, "{key}>{bound}"),
            Operator::LessThan(bound) => write!(f, "{key}<{bound}"),
        }
    }
}

/// Parses a label selector such as `app=a, tier in (x, y), !old`. Objects must satisfy all requirements.
///
/// # Errors
/// Describes the syntax error.
pub fn parse(selector: &str) -> Result<Vec<Requirement>, String> {
    let mut parser = Parser(selector.trim());
    let mut requirements = Vec::new();
    if parser.0.is_empty() {
        return Ok(requirements);
    }
    loop {
        requirements.push(parser.requirement()?);
        if parser.0.is_empty() {
            return Ok(requirements);
        }
        parser.expect(",")?;
    }
}

/// The unparsed input.
struct Parser<'a>(&'a str);

impl<'a> Parser<'a> {
    fn requirement(&mut self) -> Result<Requirement, String> {
        if self.consume("!") {
            return Ok(Requirement { key: self.key()?, test: Operator::DoesNotExist });
        }
        let key = self.key()?;
        let test = if self.consume("!=") {
            Operator::NotIn(vec![self.value()?])
        } else if self.consume("==") || self.consume("=") {
            Operator::In(vec![self.value()?])
        } else if self.consume(">") {
            Operator::GreaterThan(self.number()?)
        } else if self.consume("<") {
            Operator::LessThan(self.number()?)
        } else if self.0.is_empty() || self.0.starts_with(',') {
            Operator::Exists
        } else {
            match self.word() {
                "in" => Operator::In(self.values()?),
                "notin" => Operator::NotIn(self.values()?),
                other => {
                    return Err(format!("unexpected {other:?} after {key}; expected =, !=, in or notin"));
                }
            }
        };
        Ok(Requirement { key, test })
    }

    fn consume(&mut self, token: &str) -> bool {
        let rest = self.0.strip_prefix(token);
        if let Some(rest) = rest {
            self.0 = rest.trim_start();
        }
        rest.is_some()
    }

    fn expect(&mut self, token: &str) -> Result<(), String> {
        if self.consume(token) { Ok(()) } else { Err(format!("expected {token:?} before {:?}", self.0)) }
    }

    fn word(&mut self) -> &'a str {
        let is_end = |character: char| character.is_whitespace() || ",()=!<>".contains(character);
        let (word, rest) = self.0.split_at(self.0.find(is_end).unwrap_or(self.0.len()));
        self.0 = rest.trim_start();
        word
    }

    fn key(&mut self) -> Result<String, String> {
        let key = self.word();
        let (prefix, name) = match key.rsplit_once('/') {
            Some((prefix, name)) => (Some(prefix), name),
            None => (None, key),
        };
        let is_prefix_valid = prefix.is_none_or(|prefix| {
            let is_dns_label =
                |part: &str| !part.is_empty() && part.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
            prefix.len() <= 253 && prefix.split('.').all(is_dns_label)
        });
        if !name.is_empty() && is_name(name) && is_prefix_valid {
            return Ok(key.to_owned());
        }
        Err(if key.is_empty() {
            format!("expected a label name before {:?}", self.0)
        } else {
            format!("{key:?} is not a valid label name")
        })
    }

    fn value(&mut self) -> Result<String, String> {
        let value = self.word();
        if is_name(value) {
            Ok(value.to_owned())
        } else {
            Err(format!("{value:?} is not a valid label value"))
        }
    }

    fn number(&mut self) -> Result<i64, String> {
        let value = self.word();
        value.parse().map_err(|_| format!("{value:?} is not an integer"))
    }

    fn values(&mut self) -> Result<Vec<String>, String> {
        self.expect("(")?;
        let mut values = vec![self.value()?];
        while self.consume(",") {
            values.push(self.value()?);
        }
        self.expect(")")?;
        Ok(values)
    }
}

/// Names and values: at most 63 letters, digits, `-`, `_` and `.`, with a letter or digit at both ends (the
/// Kubernetes documentation, "Labels and Selectors"). Values may be empty.
fn is_name(text: &str) -> bool {
    let is_valid_char = |character: char| character.is_ascii_alphanumeric() || "-_.".contains(character);
    let is_valid_edge =
        |character: Option<char>| character.is_none_or(|character| character.is_ascii_alphanumeric());
    text.len() <= 63
        && text.chars().all(is_valid_char)
        && is_valid_edge(text.chars().next())
        && is_valid_edge(text.chars().last())
}

/// Checks the syntax of a field selector such as `spec.nodeName=x,status.phase!=Failed`. The API server
/// validates the field names.
///
/// # Errors
/// Names the invalid part.
pub fn check_fields(selector: &str) -> Result<(), String> {
    let without_escapes = selector.replace("\\\\", "").replace("\\,", "").replace("\\=", "");
    match without_escapes.split(',').find(|part| !part.trim().is_empty() && !part.contains('=')) {
        None => Ok(()),
        Some(part) => Err(format!("{part:?} is not a comparison; use field=value or field!=value")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn matches(selector: &str, labels: &[(&str, &str)]) -> bool {
        let labels: Pairs = labels.iter().copied().collect();
        parse(selector).unwrap().iter().all(|requirement| requirement.matches(&labels))
    }

    #[test]
    fn selectors_match_like_kubectl() {
        let labels = [("app", "a"), ("empty", ""), ("example.com/tier", "x"), ("n", "7")];
        for selector in [
            "",
            " ",
            "app=a",
            "app == a",
            "app!=b",
            "app in (a,b)",
            "app in(b, a) , !old",
            "old notin (a)",
            "empty",
            "empty=",
            "empty in (,x)",
            "example.com/tier=x,app",
            "n>6,n<8",
            "old!=a",
        ] {
            assert!(matches(selector, &labels), "{selector:?}");
        }
        for selector in
            ["app=b", "app!=a", "!empty", "old", "old=", "app notin (a)", "n>7", "app<3", "empty!="]
        {
            assert!(!matches(selector, &labels), "{selector:?}");
        }
    }

    #[test]
    fn match_expressions_become_kubernetes_selectors() {
        let values = ["a".to_owned(), "b".to_owned()];
        let selector = |operator: &str, values: &[String]| {
            Requirement::new("app", operator, values).ok().map(|requirement| requirement.to_string())
        };

        for (operator, expected) in [("In", "app in (a,b)"), ("NotIn", "app notin (a,b)")] {
            assert_eq!(selector(operator, &values).as_deref(), Some(expected));
            assert_eq!(selector(operator, &[]), None, "{operator} requires values");
        }

        for (operator, expected) in [("Exists", "app"), ("DoesNotExist", "!app")] {
            assert_eq!(selector(operator, &[]).as_deref(), Some(expected));
            assert_eq!(selector(operator, &values), None, "{operator} allows no values");
        }

        assert_eq!(selector("Equals", &values), None);
    }

    #[test]
    fn syntax_errors_name_invalid_part() {
        for (selector, part) in [
            ("app=a b", "expected \",\" before \"b\""),
            ("app is a", "\"is\""),
            ("app in a", "expected \"(\""),
            ("app in (a", "expected \")\""),
            ("=a", "expected a label name"),
            ("app=a,", "expected a label name"),
            ("-x=a", "\"-x\" is not a valid label name"),
            ("a/b/c", "\"a/b/c\" is not a valid label name"),
            ("app=ä", "\"ä\" is not a valid label value"),
            ("n>x", "\"x\" is not an integer"),
        ] {
            let error = parse(selector).unwrap_err();
            assert!(error.contains(part), "{selector:?}: {error}");
        }
    }

    #[test]
    fn field_selectors_must_be_comparisons() {
        for selector in ["", "spec.nodeName=a", "a!=b,c==d", "a=b\\,c"] {
            assert_eq!(check_fields(selector), Ok(()), "{selector}");
        }
        assert!(check_fields("a=b,spec.nodeName").unwrap_err().contains("\"spec.nodeName\""));
    }
}
