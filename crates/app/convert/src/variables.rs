//! Handles environment variables in strings.

use syntax::quoted;

use super::yaml::{Node, Value};

/// Converts strings with variables to expressions: `${env:HOST}:4317` becomes `coalesce(sys.env("HOST"),
/// "") + ":4317"`. If `allow_bare` is set, `$HOST` is also a variable.
pub fn convert_variables(node: &mut Node, allow_bare: bool) {
    match &mut node.value {
        Value::Scalar(text, _) => {
            if let Some(expression) = variables(text, allow_bare) {
                node.value = Value::Expression(expression);
            } else {
                *text = text.replace("$$", "$");
            }
        }
        Value::List(items) => items.iter_mut().for_each(|node| convert_variables(node, allow_bare)),
        Value::Map(section) => section.0.iter_mut().for_each(|(_, node)| convert_variables(node, allow_bare)),
        Value::Expression(_) => {}
    }
}

/// Returns the first variable with an uppercase name, and its line.
pub fn first_variable(node: &Node) -> Option<(&str, usize)> {
    match &node.value {
        Value::Scalar(text, _) => {
            let names =
                text.split('$').skip(1).filter_map(|after| Some(split_default(in_braces(after)?.0).0));
            names.map(|name| (name, node.line)).find(|(name, _)| !name.contains(char::is_lowercase))
        }
        Value::List(items) => items.iter().find_map(first_variable),
        Value::Map(section) => section.0.iter().find_map(|(_, node)| first_variable(node)),
        Value::Expression(_) => None,
    }
}

/// Expands variables in a file to their current values, as Grafana Agent does.
pub fn expand(file: &str, value_of: impl Fn(&str) -> Option<String>) -> String {
    let (mut out, mut rest) = (String::new(), file);
    while let Some((before, after)) = rest.split_once('$') {
        out += before;
        if let Some((inside, tail)) = in_braces(after) {
            let (name, default) = split_default(inside);
            out += value_of(name).filter(|value| !value.is_empty()).as_deref().unwrap_or(default);
            rest = tail;
        } else {
            out.push('$');
            rest = after.strip_prefix('$').unwrap_or(after);
        }
    }
    out + rest
}

/// Splits leading braces into their content and the rest. `{1}` is a regex group and does not match.
fn in_braces(text: &str) -> Option<(&str, &str)> {
    let inside = text
        .strip_prefix('{')
        .filter(|inside| !inside.starts_with(|character: char| character.is_ascii_digit()))?;
    let mut depth = 1;
    let end = inside.find(|character| {
        depth += i32::from(character == '{') - i32::from(character == '}');
        depth == 0
    })?;
    Some((&inside[..end], &inside[end + 1..]))
}

/// `NAME:-default`, also with `:=` or `=`.
fn split_default(variable: &str) -> (&str, &str) {
    let splits = [":-", ":=", "="].into_iter().filter_map(|separator| variable.split_once(separator));
    splits.min_by_key(|(name, _)| name.len()).unwrap_or((variable, ""))
}

fn variables(text: &str, allow_bare: bool) -> Option<String> {
    let (mut parts, mut literal, mut rest, mut has_variable) = (Vec::new(), String::new(), text, false);
    while let Some(index) = rest.find('$') {
        literal += &rest[..index];
        let after = &rest[index + 1..];
        let in_braces = in_braces(after);
        let name_len = after
            .find(|character: char| !character.is_ascii_alphanumeric() && character != '_')
            .unwrap_or(after.len());
        let is_name = name_len > 0 && !after.starts_with(|first: char| first.is_ascii_digit());
        if let Some((inside, tail)) =
            in_braces.or_else(|| (allow_bare && is_name).then(|| after.split_at(name_len)))
        {
            let name = inside.strip_prefix("env:").unwrap_or(inside);
            let (name, default) = split_default(name);
            if !literal.is_empty() {
                parts.push(quoted(&std::mem::take(&mut literal)));
            }
            parts.push(format!("coalesce(sys.env({}), {})", quoted(name), quoted(default)));
            (rest, has_variable) = (tail, true);
        } else {
            // `$$` and a lone `$` both produce a dollar sign.
            literal.push('$');
            rest = after.strip_prefix('$').unwrap_or(after);
        }
    }
    literal += rest;
    if !literal.is_empty() {
        parts.push(quoted(&literal));
    }
    has_variable.then(|| parts.join(" + "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_become_expressions() {
        for (text, expected) in [
            ("plain $1 $$2", None),
            ("${A}", Some("coalesce(sys.env(\"A\"), \"\")")),
            ("${env:A:-b}:1", Some("coalesce(sys.env(\"A\"), \"b\") + \":1\"")),
            ("a$$${A}", Some("\"a$\" + coalesce(sys.env(\"A\"), \"\")")),
            ("${open", None),
            ("${1}:80", None),
            ("${A:-{b=c}}", Some("coalesce(sys.env(\"A\"), \"{b=c}\")")),
        ] {
            assert_eq!(variables(text, false).as_deref(), expected, "{text}");
        }
        assert_eq!(
            variables("a-$HOST.", true).as_deref(),
            Some("\"a-\" + coalesce(sys.env(\"HOST\"), \"\") + \".\"")
        );
        assert_eq!(variables("$1 $$A", true), None);
    }

    #[test]
    fn agent_expands_variables_before_parsing() {
        let value_of = |name: &str| (name == "A").then(|| "a".to_owned());
        assert_eq!(expand("${A} ${B:=b} ${C}. ${1} $${A} x$", value_of), "a b . ${1} ${A} x$");
    }
}
