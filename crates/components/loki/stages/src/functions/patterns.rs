//! Regular expression functions.

use ::regex::{Captures, NoExpand, Regex};
use gotmpl::Value;

use super::Parameter::Typed;
use super::{Arguments, Function, Outcome, exec_error, list, string, text};
use crate::regex::{compile, compile_with_groups};

pub(super) const FUNCTIONS: &[Function] = &[
    (&["regexMatch"], &[Typed], |a| {
        Ok(Value::Bool(pattern(a).is_ok_and(|regex| regex.is_match(&a.text(1)))))
    }),
    (&["mustRegexMatch"], &[Typed], |a| Ok(Value::Bool(pattern(a)?.is_match(&a.text(1))))),
    (&["regexFind", "mustRegexFind"], &[Typed], |a| {
        text(pattern(a)?.find(&a.text(1)).map_or("", |found| found.as_str()))
    }),
    (&["regexFindAll", "mustRegexFindAll"], &[Typed], |a| {
        list(pattern(a)?.find_iter(&a.text(1)).take(a.limit(2)).map(|found| string(found.as_str())))
    }),
    (&["regexReplaceAll", "mustRegexReplaceAll"], &[Typed], replace_all),
    (&["regexReplaceAllLiteral", "mustRegexReplaceAllLiteral"], &[Typed], |a| {
        text(pattern(a)?.replace_all(&a.text(1), NoExpand(&a.text(2))))
    }),
    (&["regexSplit", "mustRegexSplit"], &[Typed], split),
    (&["regexQuoteMeta"], &[Typed], |a| {
        let mut quoted = String::new();
        for char in a.text(0).chars() {
            if r"\.+*?()|[]{}^$".contains(char) {
                quoted.push('\\');
            }
            quoted.push(char);
        }
        text(quoted)
    }),
];

fn pattern(a: &Arguments<'_>) -> gotmpl::Result<Regex> {
    compile(&a.text(0)).map_err(exec_error)
}

fn replace_all(a: &Arguments<'_>) -> Outcome {
    let (regex, names) = compile_with_groups(&a.text(0)).map_err(exec_error)?;
    let (input, replacement) = (a.text(1), a.text(2));
    let replaced = regex.replace_all(&input, |captures: &Captures<'_>| {
        expand(&replacement, "", |name| {
            let index = name
                .parse::<usize>()
                .ok()
                .or_else(|| names.iter().position(|group| group.as_deref() == Some(name)));
            index.and_then(|index| captures.get(index)).map_or("", |group| group.as_str()).to_owned()
        })
    });
    text(replaced)
}

/// Replaces `$name` and `${name}`. If `special` is empty, `$$` is a dollar sign; otherwise `$$` is the
/// variable named `special`.
pub(super) fn expand(template: &str, special: &str, lookup: impl Fn(&str) -> String) -> String {
    let mut output = String::new();
    let mut rest = template;
    while let Some((before, after)) = rest.split_once('$') {
        output.push_str(before);
        let length = after.find(|char: char| !char.is_alphanumeric() && char != '_').unwrap_or(after.len());
        let braced = after.strip_prefix('{').and_then(|inner| inner.split_once('}'));
        let (name, tail) = match after.strip_prefix('$') {
            Some(tail) => (special, tail),
            None => braced.unwrap_or(after.split_at(length)),
        };
        if name.is_empty() {
            output.push('$');
        } else {
            output.push_str(&lookup(name));
        }
        rest = tail;
    }
    output + rest
}

/// Unlike in the `regex` crate, an empty match at either end produces no empty part.
fn split(a: &Arguments<'_>) -> Outcome {
    let (regex, input) = (pattern(a)?, a.text(1));
    let Some(separators) = a.limit(2).checked_sub(1) else { return list(Vec::new()) };
    let mut parts = Vec::new();
    let mut start = 0;
    let matches = regex.find_iter(&input).filter(|found| found.end() > 0 && found.start() < input.len());
    for found in matches.take(separators) {
        parts.push(string(&input[start..found.start()]));
        start = found.end();
    }
    parts.push(string(&input[start..]));
    list(parts)
}
