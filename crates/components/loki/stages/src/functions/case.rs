//! Case conversion.

use super::Parameter::Typed;
use super::{Function, text};
use crate::go_strings::{lower, upper};

pub(super) const FUNCTIONS: &[Function] = &[
    (&["lower", "ToLower"], &[Typed], |a| text(a.text(0).chars().map(lower).collect::<String>())),
    (&["upper", "ToUpper"], &[Typed], |a| text(a.text(0).chars().map(upper).collect::<String>())),
    (&["title"], &[Typed], |a| text(map_initials(&a.text(0), is_separator, upper))),
    (&["untitle"], &[Typed], |a| text(map_initials(&a.text(0), char::is_whitespace, lower))),
    (&["swapcase"], &[Typed], |a| {
        let swap = |char: char| if char.is_uppercase() { lower(char) } else { upper(char) };
        text(a.text(0).chars().map(swap).collect::<String>())
    }),
    (&["initials"], &[Typed], |a| {
        text(a.text(0).split_whitespace().filter_map(|word| word.chars().next()).collect::<String>())
    }),
    (&["snakecase"], &[Typed], |a| text(delimit(&a.text(0), '_'))),
    (&["kebabcase"], &[Typed], |a| text(delimit(&a.text(0), '-'))),
    (&["camelcase"], &[Typed], |a| text(pascal_case(&a.text(0)))),
];

fn is_separator(char: char) -> bool {
    char.is_whitespace() || (char.is_ascii() && !char.is_ascii_alphanumeric() && char != '_')
}

fn map_initials(input: &str, is_separator: fn(char) -> bool, convert: fn(char) -> char) -> String {
    let previous = std::iter::once(' ').chain(input.chars());
    input
        .chars()
        .zip(previous)
        .map(|(char, previous)| if is_separator(previous) { convert(char) } else { char })
        .collect()
}

#[derive(Clone, Copy, PartialEq)]
enum Class {
    Connector,
    Punctuation,
    Upper,
    Lower,
    Digit,
    Other,
}

fn class(char: char) -> Class {
    match char {
        _ if matches!(char, '-' | '_') || char.is_whitespace() => Class::Connector,
        _ if char.is_uppercase() => Class::Upper,
        _ if char.is_alphabetic() => Class::Lower,
        _ if char.is_numeric() => Class::Digit,
        _ if char.is_ascii_punctuation() && !"$+<=>^`|~".contains(char) => Class::Punctuation,
        _ => Class::Other,
    }
}

/// Splits into runs of one class. A capital also takes the lowercase letters that follow it.
fn words(input: &str) -> Vec<(Class, String)> {
    let mut words: Vec<(Class, String)> = Vec::new();
    let mut previous = None;
    let mut chars = input.chars().peekable();
    while let Some(char) = chars.next() {
        // Hyphens and underscores are also punctuation, so they continue a run of it.
        let continues_punctuation = previous == Some(Class::Punctuation) && matches!(char, '-' | '_');
        let current = if continues_punctuation { Class::Punctuation } else { class(char) };
        let is_before_lower = chars.peek().is_some_and(|next| class(*next) == Class::Lower);
        let is_continued = match (previous, current) {
            (Some(Class::Upper), Class::Upper) => !is_before_lower,
            (Some(Class::Upper), Class::Lower) => true,
            _ => previous == Some(current),
        };
        match words.last_mut() {
            Some((_, word)) if is_continued => word.push(char),
            _ => words.push((current, char.to_string())),
        }
        previous = Some(current);
    }
    words
}

/// `FirstName` → `first_name`. Digits join the lowercase letters after them, or else the word before them.
fn delimit(input: &str, connector: char) -> String {
    let words = words(input);
    let mut output = String::new();
    let mut is_in_number = false;
    let mut previous = Class::Connector;
    for (index, (current, word)) in words.iter().enumerate() {
        let starts_word = match (previous, *current) {
            (Class::Connector | Class::Punctuation, _) | (_, Class::Connector | Class::Punctuation) => false,
            (_, Class::Lower | Class::Digit) if is_in_number => false,
            (_, Class::Digit) => words.get(index + 1).is_some_and(|next| next.0 == Class::Lower),
            _ => true,
        };
        if starts_word {
            output.push(connector);
        }
        output.extend(
            word.chars().map(|char| if *current == Class::Connector { connector } else { lower(char) }),
        );
        is_in_number = *current == Class::Digit || (is_in_number && *current == Class::Lower);
        previous = *current;
    }
    output
}

/// `http_server` → `HttpServer`. Only the last connector between two words is removed.
fn pascal_case(input: &str) -> String {
    let mut output = String::new();
    let (mut is_start, mut has_word, mut is_in_capitals) = (true, false, false);
    for char in input.chars() {
        if class(char) == Class::Connector {
            output.push(char);
            is_start = true;
        } else if is_start {
            if has_word {
                output.pop();
            }
            output.push(upper(char));
            (is_start, has_word, is_in_capitals) = (false, true, char.is_uppercase());
        } else {
            is_in_capitals &= char.is_uppercase();
            output.push(if is_in_capitals { lower(char) } else { char });
        }
    }
    output
}
