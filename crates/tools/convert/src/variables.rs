//! Handles the environment variables of Promtail, Grafana Agent and Prometheus' external labels.

use syntax::quoted;

use super::Report;
use super::expression::Concatenation;
use super::yaml::{Node, Value};

/// Converts strings with variables to expressions: `${HOST}:4317` becomes `sys.env("HOST") + ":4317"`.
pub fn convert_variables(node: &mut Node) {
    match &mut node.value {
        Value::Scalar(text, _) => {
            if let Some(expression) = variables(text) {
                node.value = Value::Expression(expression);
            } else {
                *text = text.replace("$$", "$");
            }
        }
        Value::List(items) => items.iter_mut().for_each(convert_variables),
        Value::Map(section) => section.0.iter_mut().for_each(|(_, node)| convert_variables(node)),
        Value::Expression(_) | Value::Substitution(_) => {}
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
        Value::Expression(_) | Value::Substitution(_) => None,
    }
}

/// Converts the variables of an external label as Prometheus expands them, with Go's `os.Expand`: `$NAME` and
/// `${NAME}` have no default, and `$$` is a dollar sign.
pub fn convert_external_label(node: &mut Node) {
    let Value::Scalar(text, _) = &node.value else { return };
    let mut result = Concatenation::default();
    let mut rest = text.as_str();

    while let Some((before, after)) = rest.split_once('$') {
        result.push_text(before);

        let (name, tail) = split_shell_name(after);
        match name {
            "$" => result.push_text("$"),
            "" if tail.len() == after.len() => result.push_text("$"),
            "" => {}
            name => result.push_expression(format!("sys.env({})", quoted(name))),
        }
        rest = tail;
    }
    result.push_text(rest);

    node.value = result.into_value();
}

/// Splits the text after a dollar sign into a variable's name and the rest.
fn split_shell_name(text: &str) -> (&str, &str) {
    if let Some(inside) = text.strip_prefix('{') {
        return inside.split_once('}').unwrap_or(("", inside));
    }
    if text.starts_with(|first: char| first.is_ascii_digit() || "*#$@!?-".contains(first)) {
        return text.split_at(1);
    }

    text.split_at(text.find(|character| !is_name_character(character)).unwrap_or(text.len()))
}

/// Whether a character can be part of a variable's name.
pub fn is_name_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || character == '_'
}

/// Reports the variables with a shell operation, such as `${NAME^^}` or `${NAME:0:3}`, or with a variable in
/// their default. They would otherwise become wrong values.
pub fn reject_string_operations(file: &str, report: &mut Report) {
    let lines = (1..).zip(file.lines()).filter(|(_, line)| !line.trim_start().starts_with('#'));

    for (number, line) in lines {
        let unescaped = line.replace("$$", "");
        let variables =
            unescaped.match_indices('$').filter_map(|(index, _)| in_braces(&unescaped[index + 1..]));

        for (inside, _) in variables {
            let (name, default) = split_default(inside);
            if !name.chars().all(is_name_character) || default.contains("${") {
                let advice = "use ${NAME} or ${NAME:-default}, and compute the value in the environment";
                report.reject("a variable with a string operation", number, advice);
            }
        }
    }
}

/// Expands variables in a file to their current values, as Grafana Agent does.
pub fn expand(file: &str, value_of: impl Fn(&str) -> Option<String>) -> String {
    replace(file, |name, default| value_or(value_of(name), default))
}

/// Returns the value of a variable, or its default if it is unset or empty.
pub fn value_or(value: Option<String>, default: &str) -> String {
    value.filter(|value| !value.is_empty()).unwrap_or_else(|| default.to_owned())
}

/// Returns the expression that reads a variable at run time. Only a default suppresses the warning about an
/// unset variable.
pub fn lookup(name: &str, default: &str) -> String {
    let value = format!("sys.env({})", quoted(name));
    if default.is_empty() { value } else { format!("coalesce({value}, {})", quoted(default)) }
}

/// Replaces each variable in a file with the text that `replacement` returns for its name and default.
pub fn replace(file: &str, mut replacement: impl FnMut(&str, &str) -> String) -> String {
    let (mut out, mut rest) = (String::new(), file);
    while let Some((before, after)) = rest.split_once('$') {
        out += before;
        if let Some((inside, tail)) = in_braces(after) {
            let (name, default) = split_default(inside);
            out.push_str(&replacement(name, default));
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

fn variables(text: &str) -> Option<String> {
    let (mut parts, mut literal, mut rest, mut has_variable) = (Vec::new(), String::new(), text, false);
    while let Some(index) = rest.find('$') {
        literal += &rest[..index];
        let after = &rest[index + 1..];
        if let Some((inside, tail)) = in_braces(after) {
            let (name, default) = split_default(inside);
            if !literal.is_empty() {
                parts.push(quoted(&std::mem::take(&mut literal)));
            }
            parts.push(lookup(name, default));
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
            ("${A}", Some("sys.env(\"A\")")),
            ("${A:-b}:1", Some("coalesce(sys.env(\"A\"), \"b\") + \":1\"")),
            ("a$$${A}", Some("\"a$\" + sys.env(\"A\")")),
            ("${open", None),
            ("${1}:80", None),
            ("${A:-{b=c}}", Some("coalesce(sys.env(\"A\"), \"{b=c}\")")),
        ] {
            assert_eq!(variables(text).as_deref(), expected, "{text}");
        }
    }

    #[test]
    fn external_labels_expand_as_in_go() {
        for (text, expected) in [
            ("a-$HOST.", r#""a-" + sys.env("HOST") + ".""#),
            ("${A:-b}", r#"sys.env("A:-b")"#),
            ("$12", r#"sys.env("1") + "2""#),
            ("$$A $ ${}${open", r#""$A $ open""#),
        ] {
            let mut node = Value::text(text).node();
            convert_external_label(&mut node);
            assert_eq!(crate::expression::expression(&node, "string"), expected, "{text}");
        }
    }

    #[test]
    fn string_operations_are_errors() {
        let mut report = Report::new(crate::catalog::test_families());

        reject_string_operations("a: ${A:-x} $${B^^} ${1}\n# ${#A}\nb: ${A^^}\nc: ${A:-${B}}", &mut report);

        let lines: Vec<_> = report.lines().iter().map(|line| &line[..14]).collect();
        assert_eq!(lines, ["(Error) line 3", "(Error) line 4"]);
    }

    #[test]
    fn agent_expands_variables_before_parsing() {
        let value_of = |name: &str| (name == "A").then(|| "a".to_owned());
        assert_eq!(expand("${A} ${B:=b} ${C}. ${1} $${A} x$", value_of), "a b . ${1} ${A} x$");
    }
}
