//! Replaces the built-in formatting functions of `gotmpl` where they differ from Go's.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use go_compat::string::quote;
use gotmpl::{Template, Value};

use super::Parameter::Any;
use super::values::type_and_kind;
use super::{Arguments, Function, Outcome, display, exec_error, string, text};

pub(super) const FUNCTIONS: &[Function] = &[
    (&["print"], &[Any], |a| text(concatenate(a.values, "<nil>"))),
    (&["println"], &[Any], |a| text(a.values.iter().map(display).collect::<Vec<_>>().join(" ") + "\n")),
    (&["printf"], &[Any], printf),
    (&["html"], &[Any], |a| text(gotmpl::html_escape(&concatenate(a.values, "<no value>")))),
    (&["js"], &[Any], |a| text(gotmpl::js_escape(&concatenate(a.values, "<no value>")))),
    (&["urlquery"], &[Any], |a| text(gotmpl::url_encode(&concatenate(a.values, "<no value>")))),
];

/// Joins values like `fmt.Sprint`, which adds a space between two values that are not strings.
fn concatenate(values: &[Value], missing: &str) -> String {
    let mut output = String::new();
    let mut follows_string = true;
    for value in values {
        let is_string = matches!(value, Value::String(_));
        if !is_string && !follows_string {
            output.push(' ');
        }
        follows_string = is_string;
        if matches!(value, Value::Nil) {
            output.push_str(missing);
        } else {
            output.push_str(&display(value));
        }
    }
    output
}

/// Resolves the operand of each directive, and formats the directives one at a time.
fn printf(a: &Arguments<'_>) -> Outcome {
    let format = a.text(0);
    let mut operands = Operands { values: a.rest(1), next: 0, is_reordered: false };
    let mut output = String::new();
    let mut rest = format.as_str();
    while let Some((before, directive)) = rest.split_once('%') {
        output.push_str(before);
        let (options, verb, after) = operands.parse_directive(directive);
        rest = after;
        match verb {
            None => output.push_str("%!(NOVERB)"),
            Some('%') => output.push('%'),
            Some(verb) => match operands.take() {
                Some(value) => output.push_str(&format_operand(&options, verb, value)?),
                None => output.extend(["%!", verb.to_string().as_str(), "(MISSING)"]),
            },
        }
    }
    output.push_str(rest);
    let unused = operands.values.get(operands.next..).unwrap_or_default();
    if !operands.is_reordered && !unused.is_empty() {
        let describe = |value: &Value| match value {
            Value::Nil => "<nil>".to_owned(),
            other => format!("{}={}", type_and_kind(other).0, display(other)),
        };
        let unused: Vec<String> = unused.iter().map(describe).collect();
        output.extend(["%!(EXTRA ", unused.join(", ").as_str(), ")"]);
    }
    text(output)
}

struct Operands<'a> {
    values: &'a [Value],
    next: usize,
    /// Whether the format has an explicit index such as `%[2]s`.
    is_reordered: bool,
}

impl<'a> Operands<'a> {
    fn take(&mut self) -> Option<&'a Value> {
        let value = self.values.get(self.next)?;
        self.next += 1;
        Some(value)
    }

    /// Parses the text after a `%`. Returns the flags, width and precision with each `*` resolved, the verb,
    /// and the remaining text.
    fn parse_directive<'t>(&mut self, directive: &'t str) -> (String, Option<char>, &'t str) {
        let mut options = String::new();
        let mut chars = directive.chars();
        while let Some(character) = chars.next() {
            match character {
                '0'..='9' | '+' | '-' | '#' | ' ' | '.' => options.push(character),
                '*' => {
                    if let Some(Value::Int(size)) = self.take() {
                        options.push_str(&size.to_string());
                    }
                }
                '[' => {
                    let index: String = chars.by_ref().take_while(|next| *next != ']').collect();
                    // An invalid index selects no operand.
                    self.next = index.parse::<usize>().unwrap_or_default().wrapping_sub(1);
                    self.is_reordered = true;
                }
                verb => return (options, Some(verb), chars.as_str()),
            }
        }
        (options, None, "")
    }
}

fn format_operand(options: &str, verb: char, value: &Value) -> gotmpl::Result<String> {
    match (verb, value) {
        ('s', Value::String(_)) | ('d', Value::Int(_)) | ('v', _) if options.is_empty() => Ok(display(value)),
        ('T', _) => library_printf(options, 's', string(type_and_kind(value).0)),
        ('v', Value::String(content)) if options.contains('#') => {
            library_printf(options, 's', string(quote(content)))
        }
        ('v', Value::String(_)) => library_printf(options, 's', value.clone()),
        ('v', Value::Float(_)) if options.contains('.') => library_printf(options, 'g', value.clone()),
        ('v', _) => library_printf(options, 'v', string(display(value))),
        _ => library_printf(options, verb, value.clone()),
    }
}

/// Formats one operand with `gotmpl`, which exposes its `printf` only to templates.
fn library_printf(options: &str, verb: char, value: Value) -> gotmpl::Result<String> {
    static TEMPLATE: LazyLock<Option<Template>> =
        LazyLock::new(|| Template::new("printf").parse("{{ printf .format .value }}").ok());
    let template = TEMPLATE.as_ref().ok_or_else(|| exec_error("printf is unavailable"))?;
    let format = string(format!("%{options}{verb}"));
    let data: BTreeMap<Arc<str>, Value> =
        BTreeMap::from([("format".into(), format), ("value".into(), value)]);
    template.execute_to_string(&Value::Map(Arc::new(data)))
}
