//! Evaluates label and field selectors, which the nodes have already validated.

/// Returns whether all requirements of a selector hold. `value_of` looks up a label or a field.
pub(super) fn matches<'a>(selector: &str, value_of: impl Fn(&str) -> Option<&'a str>) -> bool {
    let mut is_in_set = false;
    let mut requirements = selector.split(|character| {
        is_in_set = (is_in_set || character == '(') && character != ')';
        character == ',' && !is_in_set
    });

    requirements.all(|requirement| {
        let mut words = requirement.split([' ', '!', '=', '(', ')', ',']).filter(|word| !word.is_empty());
        let Some(key) = words.next() else { return true };
        let operator = if requirement.contains('(') { words.next() } else { None };

        let tests_existence = !requirement.contains(['=', '(']);
        let is_match = value_of(key).is_some_and(|value| tests_existence || words.any(|word| word == value));
        is_match != (requirement.contains('!') || operator == Some("notin"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn evaluates_every_operator() {
        let holds = |selector| matches(selector, |key| (key == "app").then_some("a"));

        for selector in ["", "app", "!tier", "app=a", "app==a", "tier!=a", "app in (b, a),app notin (c)"] {
            assert!(holds(selector), "{selector}");
        }
        for selector in ["tier", "!app", "app=b", "app!=a", "app in (b,c)", "app notin (a)", "app,tier"] {
            assert!(!holds(selector), "{selector}");
        }
    }
}
