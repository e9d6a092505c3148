//! Compiles JMESPath expressions with the functions that JMESPath Community adds to the original
//! specification (<https://jmespath.site/#functions>). Alloy uses that dialect.

use std::sync::LazyLock;

use jmespath::{Context, ErrorReason, Expression, JmespathError, Rcvar, Runtime, SearchResult, Variable};

/// The maximum width of `pad_left` and `pad_right`. The width can come from the log line.
const MAX_PADDED_WIDTH: usize = 1 << 20;

/// The maximum number of bytes that `replace` adds. If the log line supplies both the subject and the
/// replacement, the size of the result is quadratic in the size of the line.
const MAX_REPLACE_GROWTH: usize = 4 << 20;

/// Returns `None` if an argument is missing or invalid.
type Function = fn(&[Rcvar]) -> Option<Variable>;

/// The name, the maximum number of arguments and the implementation of each function.
const FUNCTIONS: &[(&str, usize, Function)] = &[
    ("lower", 1, |arguments| Some(Variable::String(text(arguments, 0)?.to_lowercase()))),
    ("upper", 1, |arguments| Some(Variable::String(text(arguments, 0)?.to_uppercase()))),
    ("trim", 2, |arguments| trim(arguments, true, true)),
    ("trim_left", 2, |arguments| trim(arguments, true, false)),
    ("trim_right", 2, |arguments| trim(arguments, false, true)),
    ("pad_left", 3, |arguments| pad(arguments, true)),
    ("pad_right", 3, |arguments| pad(arguments, false)),
    ("find_first", 4, |arguments| find(arguments, true)),
    ("find_last", 4, |arguments| find(arguments, false)),
    ("replace", 4, replace),
    ("split", 3, split),
    ("items", 1, items),
    ("from_items", 1, from_items),
    ("zip", usize::MAX, zip),
];

/// Compiles an expression.
pub(super) fn compile(expression: &str) -> Result<Expression<'static>, JmespathError> {
    static RUNTIME: LazyLock<Runtime> = LazyLock::new(build_runtime);
    LazyLock::force(&RUNTIME).compile(expression)
}

fn build_runtime() -> Runtime {
    let mut runtime = Runtime::new();
    runtime.register_builtin_functions();
    for &(name, max_arguments, function) in FUNCTIONS {
        let call = move |arguments: &[Rcvar], context: &mut Context<'_>| -> SearchResult {
            let result = if arguments.len() <= max_arguments { function(arguments) } else { None };
            let Some(value) = result else {
                let reason = ErrorReason::Parse(format!("invalid arguments for {name}"));
                return Err(JmespathError::from_ctx(context, reason));
            };
            Ok(Rcvar::new(value))
        };
        runtime.register_function(name, Box::new(call));
    }
    runtime
}

fn text(arguments: &[Rcvar], index: usize) -> Option<&str> {
    arguments.get(index)?.as_string().map(String::as_str)
}

/// Returns an integer argument, or `default` if it is omitted.
fn integer(arguments: &[Rcvar], index: usize, default: i64) -> Option<i64> {
    let Some(argument) = arguments.get(index) else { return Some(default) };
    argument.as_number().filter(|number| number.fract() == 0.0).map(|number| number as i64)
}

/// Returns a non-negative count. An omitted count means no limit.
fn count(arguments: &[Rcvar], index: usize) -> Option<usize> {
    usize::try_from(integer(arguments, index, i64::from(i32::MAX))?).ok()
}

fn string(value: &str) -> Rcvar {
    Rcvar::new(Variable::String(value.to_owned()))
}

fn trim(arguments: &[Rcvar], start: bool, end: bool) -> Option<Variable> {
    let subject = text(arguments, 0)?;
    let cutset = if arguments.len() > 1 { text(arguments, 1)? } else { "" };
    let is_trimmed =
        |char: char| if cutset.is_empty() { char.is_whitespace() } else { cutset.contains(char) };
    let subject = if start { subject.trim_start_matches(is_trimmed) } else { subject };
    let subject = if end { subject.trim_end_matches(is_trimmed) } else { subject };
    Some(Variable::String(subject.to_owned()))
}

/// Widths and positions count bytes, as in Alloy.
fn pad(arguments: &[Rcvar], is_left: bool) -> Option<Variable> {
    let subject = text(arguments, 0)?;
    let width = count(arguments, 1).filter(|width| *width <= MAX_PADDED_WIDTH)?;
    let fill = if arguments.len() > 2 { text(arguments, 2).filter(|fill| fill.len() <= 1)? } else { " " };
    let padding = fill.repeat(width.saturating_sub(subject.len()));
    Some(Variable::String(if is_left {
        format!("{padding}{subject}")
    } else {
        format!("{subject}{padding}")
    }))
}

fn find(arguments: &[Rcvar], is_first: bool) -> Option<Variable> {
    let (subject, needle) = (text(arguments, 0)?.as_bytes(), text(arguments, 1)?.as_bytes());
    let length = subject.len() as i64;
    let start = integer(arguments, 2, 0)?.clamp(0, length) as usize;
    let end = integer(arguments, 3, length)?.clamp(0, length) as usize;
    let range = subject.get(start..end)?;
    let offset =
        if is_first { memchr::memmem::find(range, needle) } else { memchr::memmem::rfind(range, needle) };
    Some(match offset {
        Some(offset) if !needle.is_empty() => Variable::Number(serde_json::Number::from(start + offset)),
        _ => Variable::Null,
    })
}

fn replace(arguments: &[Rcvar]) -> Option<Variable> {
    let (subject, old, new) = (text(arguments, 0)?, text(arguments, 1)?, text(arguments, 2)?);
    let limit = count(arguments, 3)?;
    let growth = subject.matches(old).take(limit).count().saturating_mul(new.len().saturating_sub(old.len()));
    (growth <= MAX_REPLACE_GROWTH).then(|| Variable::String(subject.replacen(old, new, limit)))
}

fn split(arguments: &[Rcvar]) -> Option<Variable> {
    let (subject, separator, splits) = (text(arguments, 0)?, text(arguments, 1)?, count(arguments, 2)?);
    let parts: Vec<&str> = if subject.is_empty() {
        Vec::new()
    } else if separator.is_empty() {
        // An empty pattern also matches before the first and after the last character.
        subject.splitn(splits.saturating_add(2), separator).filter(|part| !part.is_empty()).collect()
    } else {
        subject.splitn(splits.saturating_add(1), separator).collect()
    };
    Some(Variable::Array(parts.into_iter().map(string).collect()))
}

fn items(arguments: &[Rcvar]) -> Option<Variable> {
    let fields = arguments.first()?.as_object()?.iter();
    let pairs = fields.map(|(name, value)| Rcvar::new(Variable::Array(vec![string(name), value.clone()])));
    Some(Variable::Array(pairs.collect()))
}

fn from_items(arguments: &[Rcvar]) -> Option<Variable> {
    let mut fields = std::collections::BTreeMap::new();
    for pair in arguments.first()?.as_array()? {
        let [name, value] = pair.as_array()?.as_slice() else { return None };
        fields.insert(name.as_string()?.clone(), value.clone());
    }
    Some(Variable::Object(fields))
}

fn zip(arguments: &[Rcvar]) -> Option<Variable> {
    let arrays = arguments.iter().map(|argument| argument.as_array()).collect::<Option<Vec<_>>>()?;
    let length = arrays.iter().map(|array| array.len()).min()?;
    let row =
        |index: usize| Rcvar::new(Variable::Array(arrays.iter().map(|array| array[index].clone()).collect()));
    Some(Variable::Array((0..length).map(row).collect()))
}

#[cfg(test)]
mod tests {
    use crate::testing::run;

    #[test]
    fn replace_fails_if_the_result_is_too_large() {
        let line = format!(r#"{{"text":"{}"}}"#, "a".repeat(3000));
        let stages = r#"
            stage.json { expressions = {out = "replace(text, 'a', text)"} }
            stage.output { source = "out" }
        "#;
        assert_eq!(run(stages, &[line.as_str()]).lines()[0].len(), line.len());
    }

    #[test]
    fn community_functions_are_evaluated() {
        let line = r#"{"level":"Warn","path":"a/b/c","padded":" x ","object":{"k":"v"}}"#;
        for (expression, expected) in [
            ("lower(level)", "warn"),
            ("upper(level)", "WARN"),
            ("trim(padded)", "x"),
            ("trim_left(path, '/a')", "b/c"),
            ("pad_left(level, `6`, '0')", "00Warn"),
            ("find_last(path, '/')", "3"),
            ("replace(path, '/', '_', `1`)", "a_b/c"),
            ("split(path, '/')[1]", "b"),
            ("split(level, '', `1`)", r#"["W","arn"]"#),
            ("items(object)", r#"[["k","v"]]"#),
            ("from_items(zip(values(object), keys(object)))", r#"{"v":"k"}"#),
            ("lower(missing)", line),
        ] {
            let stages = format!(
                "stage.json {{ expressions = {{out = {}}} }}\nstage.output {{ source = \"out\" }}",
                syntax::quoted(expression)
            );
            assert_eq!(run(&stages, &[line]).lines(), [expected], "{expression}");
        }
    }
}
