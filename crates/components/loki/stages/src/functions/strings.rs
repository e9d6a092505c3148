//! String functions. Positions and widths count bytes, as in Go.

use go_compat::string::quote;
use gotmpl::Value;

use super::Parameter::{Any, Typed};
use super::values::{display_all, to_strings};
use super::{Arguments, Function, MAX_TEXT, Outcome, dictionary, display, exec_error, list, string, text};
use crate::go_strings::split;

pub(super) const FUNCTIONS: &[Function] = &[
    // Promtail's functions take the string as the first argument.
    (&["Replace"], &[Typed], |a| text(a.text(0).replacen(&*a.text(1), &a.text(2), a.limit(3)))),
    (&["Trim"], &[Typed], |a| text(trim(&a.text(0), &a.text(1)))),
    (&["TrimLeft"], &[Typed], |a| text(trim_start(&a.text(0), &a.text(1)))),
    (&["TrimRight"], &[Typed], |a| text(trim_end(&a.text(0), &a.text(1)))),
    (&["TrimPrefix"], &[Typed], |a| text(trim_prefix(&a.text(0), &a.text(1)))),
    (&["TrimSuffix"], &[Typed], |a| text(trim_suffix(&a.text(0), &a.text(1)))),
    // Sprig's functions take the string as the last argument.
    (&["trim", "TrimSpace"], &[Typed], |a| text(a.text(0).trim())),
    (&["trimAll", "trimall"], &[Typed], |a| text(trim(&a.text(1), &a.text(0)))),
    (&["trimPrefix"], &[Typed], |a| text(trim_prefix(&a.text(1), &a.text(0)))),
    (&["trimSuffix"], &[Typed], |a| text(trim_suffix(&a.text(1), &a.text(0)))),
    (&["hello"], &[Any], |_| text("Hello!")),
    (&["replace"], &[Typed], |a| text(a.text(2).replace(&*a.text(0), &a.text(1)))),
    (&["nospace"], &[Typed], |a| text(a.text(0).split_whitespace().collect::<String>())),
    (&["substr"], &[Typed], substring),
    (&["trunc"], &[Typed], |a| {
        let (input, count) = (a.text(1), a.number(0));
        let length = usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX).min(input.len());
        let start = if count < 0 { input.len() - length } else { 0 };
        lossy(&input.as_bytes()[start..start + length])
    }),
    (&["abbrev"], &[Typed], |a| lossy(&abbreviate(a.text(1).as_bytes(), 0, a.size(0, 0)))),
    (&["abbrevboth"], &[Typed], |a| lossy(&abbreviate(a.text(2).as_bytes(), a.size(0, 0), a.size(1, 0)))),
    (&["wrap"], &[Typed], |a| lossy(&wrap(a.text(1).as_bytes(), a.size(0, 1), "", LongWords::Keep))),
    (&["wrapWith"], &[Typed], |a| {
        lossy(&wrap(a.text(2).as_bytes(), a.size(0, 1), &a.text(1), LongWords::Break))
    }),
    (&["repeat"], &[Typed], |a| {
        let input = a.text(1);
        text(input.repeat(a.size(0, 0).min(MAX_TEXT / input.len().max(1))))
    }),
    (&["indent"], &[Typed], |a| text(indent(a))),
    (&["nindent"], &[Typed], |a| text(format!("\n{}", indent(a)))),
    (&["quote"], &[Any], |a| {
        text(display_all(a.values).iter().map(|item| quote(item)).collect::<Vec<_>>().join(" "))
    }),
    (&["squote"], &[Any], |a| {
        text(display_all(a.values).iter().map(|item| format!("'{item}'")).collect::<Vec<_>>().join(" "))
    }),
    (&["cat"], &[Any], |a| text(display_all(a.values).join(" "))),
    (&["plural"], &[Typed], |a| text(a.text(usize::from(a.number(2) != 1)))),
    (&["toString"], &[Any], |a| text(if a.is_strict { display(&a.value(0)) } else { a.text(0) })),
    (&["toStrings"], &[Any], |a| list(to_strings(&a.value(0)).iter().map(string))),
    (&["join"], &[Typed, Any], |a| text(to_strings(&a.value(1)).join(a.text(0).as_str()))),
    (&["sortAlpha"], &[Any], |a| {
        let mut items = to_strings(&a.value(0));
        items.sort_unstable();
        list(items.iter().map(string))
    }),
    (&["contains"], &[Typed], |a| Ok(Value::Bool(a.text(1).contains(&*a.text(0))))),
    (&["hasPrefix"], &[Typed], |a| Ok(Value::Bool(a.text(1).starts_with(&*a.text(0))))),
    (&["hasSuffix"], &[Typed], |a| Ok(Value::Bool(a.text(1).ends_with(&*a.text(0))))),
    (&["splitList"], &[Typed], |a| list(split(&a.text(1), &a.text(0), usize::MAX).into_iter().map(string))),
    (&["split"], &[Typed], |a| numbered(&split(&a.text(1), &a.text(0), usize::MAX))),
    (&["splitn"], &[Typed], |a| numbered(&split(&a.text(2), &a.text(0), a.limit(1)))),
];

fn lossy(bytes: &[u8]) -> Outcome {
    text(String::from_utf8_lossy(bytes))
}

fn numbered(parts: &[&str]) -> Outcome {
    dictionary(parts.iter().enumerate().map(|(index, part)| (format!("_{index}"), string(part))))
}

fn trim<'a>(input: &'a str, set: &str) -> &'a str {
    trim_end(trim_start(input, set), set)
}

fn trim_start<'a>(input: &'a str, set: &str) -> &'a str {
    input.trim_start_matches(|char: char| set.contains(char))
}

fn trim_end<'a>(input: &'a str, set: &str) -> &'a str {
    input.trim_end_matches(|char: char| set.contains(char))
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

/// What happens to a word that is longer than a line.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LongWords {
    Keep,
    Break,
}

fn wrap(mut rest: &[u8], width: usize, separator: &str, long_words: LongWords) -> Vec<u8> {
    let separator = if separator.is_empty() { "\n" } else { separator };
    let mut wrapped = Vec::new();
    while rest.len() > width {
        let (end, skipped) = match rest[..=width].iter().rposition(|byte| *byte == b' ') {
            _ if rest[0] == b' ' => {
                rest = &rest[1..];
                continue;
            }
            Some(space) => (space, 1),
            None if long_words == LongWords::Break => (width, 0),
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
