//! String functions. Positions and widths count bytes, as in Go.

use go_compat::string::quote;
use gotmpl::Value;

use super::values::{display_all, to_strings};
use super::{Arguments, Function, MAX_TEXT, Outcome, dictionary, display, exec_error, list, string, text};
use crate::go_strings::split;

pub(super) const FUNCTIONS: &[Function] = &[
    // Promtail's functions take the string as the first argument.
    ("Replace", "t", |a| text(a.text(0).replacen(&*a.text(1), &a.text(2), a.limit(3)))),
    ("Trim", "t", |a| text(trim(&a.text(0), &a.text(1), true, true))),
    ("TrimLeft", "t", |a| text(trim(&a.text(0), &a.text(1), true, false))),
    ("TrimRight", "t", |a| text(trim(&a.text(0), &a.text(1), false, true))),
    ("TrimPrefix", "t", |a| text(trim_prefix(&a.text(0), &a.text(1)))),
    ("TrimSuffix", "t", |a| text(trim_suffix(&a.text(0), &a.text(1)))),
    // Sprig's functions take the string as the last argument.
    ("trim TrimSpace", "t", |a| text(a.text(0).trim())),
    ("trimAll trimall", "t", |a| text(trim(&a.text(1), &a.text(0), true, true))),
    ("trimPrefix", "t", |a| text(trim_prefix(&a.text(1), &a.text(0)))),
    ("trimSuffix", "t", |a| text(trim_suffix(&a.text(1), &a.text(0)))),
    ("hello", "a", |_| text("Hello!")),
    ("replace", "t", |a| text(a.text(2).replace(&*a.text(0), &a.text(1)))),
    ("nospace", "t", |a| text(a.text(0).split_whitespace().collect::<String>())),
    ("substr", "t", substring),
    ("trunc", "t", |a| {
        let (input, count) = (a.text(1), a.number(0));
        let length = usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX).min(input.len());
        let start = if count < 0 { input.len() - length } else { 0 };
        lossy(&input.as_bytes()[start..start + length])
    }),
    ("abbrev", "t", |a| lossy(&abbreviate(a.text(1).as_bytes(), 0, a.size(0, 0)))),
    ("abbrevboth", "t", |a| lossy(&abbreviate(a.text(2).as_bytes(), a.size(0, 0), a.size(1, 0)))),
    ("wrap", "t", |a| lossy(&wrap(a.text(1).as_bytes(), a.size(0, 1), "", false))),
    ("wrapWith", "t", |a| lossy(&wrap(a.text(2).as_bytes(), a.size(0, 1), &a.text(1), true))),
    ("repeat", "t", |a| {
        let input = a.text(1);
        text(input.repeat(a.size(0, 0).min(MAX_TEXT / input.len().max(1))))
    }),
    ("indent", "t", |a| text(indent(a))),
    ("nindent", "t", |a| text(format!("\n{}", indent(a)))),
    ("quote", "a", |a| {
        text(display_all(a.values).iter().map(|item| quote(item)).collect::<Vec<_>>().join(" "))
    }),
    ("squote", "a", |a| {
        text(display_all(a.values).iter().map(|item| format!("'{item}'")).collect::<Vec<_>>().join(" "))
    }),
    ("cat", "a", |a| text(display_all(a.values).join(" "))),
    ("plural", "t", |a| text(a.text(usize::from(a.number(2) != 1)))),
    ("toString", "a", |a| text(if a.is_strict { display(&a.value(0)) } else { a.text(0) })),
    ("toStrings", "a", |a| list(to_strings(&a.value(0)).iter().map(string))),
    ("join", "ta", |a| text(to_strings(&a.value(1)).join(a.text(0).as_str()))),
    ("sortAlpha", "a", |a| {
        let mut items = to_strings(&a.value(0));
        items.sort_unstable();
        list(items.iter().map(string))
    }),
    ("contains", "t", |a| Ok(Value::Bool(a.text(1).contains(&*a.text(0))))),
    ("hasPrefix", "t", |a| Ok(Value::Bool(a.text(1).starts_with(&*a.text(0))))),
    ("hasSuffix", "t", |a| Ok(Value::Bool(a.text(1).ends_with(&*a.text(0))))),
    ("splitList", "t", |a| list(split(&a.text(1), &a.text(0), usize::MAX).into_iter().map(string))),
    ("split", "t", |a| numbered(&split(&a.text(1), &a.text(0), usize::MAX))),
    ("splitn", "t", |a| numbered(&split(&a.text(2), &a.text(0), a.limit(1)))),
];

fn lossy(bytes: &[u8]) -> Outcome {
    text(String::from_utf8_lossy(bytes))
}

fn numbered(parts: &[&str]) -> Outcome {
    dictionary(parts.iter().enumerate().map(|(index, part)| (format!("_{index}"), string(part))))
}

fn trim<'a>(input: &'a str, set: &str, trims_start: bool, trims_end: bool) -> &'a str {
    let input = input.trim_start_matches(|char: char| trims_start && set.contains(char));
    input.trim_end_matches(|char: char| trims_end && set.contains(char))
}

fn trim_prefix<'a>(input: &'a str, prefix: &str) -> &'a str {
    input.strip_prefix(prefix).unwrap_or(input)
}

fn trim_suffix<'a>(input: &'a str, suffix: &str) -> &'a str {
    input.strip_suffix(suffix).unwrap_or(input)
}

fn substring(a: &Arguments<'_>) -> Outcome {
    let input = a.text(2);
    let start = usize::try_from(a.number(0)).unwrap_or_default();
    match input.as_bytes().get(start..a.limit(1).min(input.len())) {
        Some(bytes) => lossy(bytes),
        None if a.is_strict => Err(exec_error("substr: the start is beyond the end")),
        None => text(""),
    }
}

fn indent(a: &Arguments<'_>) -> String {
    let padding = " ".repeat(a.size(0, 0).min(1000));
    format!("{padding}{}", a.text(1).replace('\n', &format!("\n{padding}")))
}

/// Shortens `input` to `width` bytes, including ellipses, and keeps the byte at `offset`.
fn abbreviate(input: &[u8], offset: usize, width: usize) -> Vec<u8> {
    const ELLIPSIS: &[u8] = b"...";
    if width < 4 || (offset > 0 && width < 7) || input.len() <= width {
        return input.to_vec();
    }
    let kept = width - ELLIPSIS.len();
    let offset = offset.min(input.len() - kept);
    if offset <= 4 {
        [&input[..kept], ELLIPSIS].concat()
    } else {
        [ELLIPSIS, abbreviate(&input[offset..], 0, kept).as_slice()].concat()
    }
}

fn wrap(mut rest: &[u8], width: usize, separator: &str, breaks_words: bool) -> Vec<u8> {
    let separator = if separator.is_empty() { "\n" } else { separator };
    let mut wrapped = Vec::new();
    while rest.len() > width {
        let (end, skipped) = match rest[..=width].iter().rposition(|byte| *byte == b' ') {
            _ if rest[0] == b' ' => {
                rest = &rest[1..];
                continue;
            }
            Some(space) => (space, 1),
            None if breaks_words => (width, 0),
            None => match rest.iter().position(|byte| *byte == b' ') {
                Some(space) => (space, 1),
                None => break,
            },
        };
        wrapped.extend_from_slice(&rest[..end]);
        wrapped.extend_from_slice(separator.as_bytes());
        rest = &rest[end + skipped..];
    }
    wrapped.extend_from_slice(rest);
    wrapped
}
