//! Generates names that a regular expression matches, in order to compare two expressions.

use regex_syntax::hir::{Class, Hir, HirKind};

/// The number of examples of an expression. Each group of alternatives multiplies them.
const MAX_EXAMPLES: usize = 256;

/// Returns an example for each combination of alternatives, in which `*` stands for any text.
pub(crate) fn examples(expression: &str) -> Vec<String> {
    let translated = model::re2::translate_anchored(expression).ok();
    translated.map(|translated| of_pattern(&translated.pattern)).unwrap_or_default()
}

/// Like [`examples`], for a pattern in the syntax of the `regex` crate.
pub(crate) fn of_pattern(pattern: &str) -> Vec<String> {
    regex_syntax::parse(pattern).map(|parsed| expand(&parsed)).unwrap_or_default()
}

fn expand(expression: &Hir) -> Vec<String> {
    match expression.kind() {
        HirKind::Empty | HirKind::Look(_) | HirKind::Class(Class::Bytes(_)) => vec![String::new()],
        HirKind::Literal(literal) => vec![String::from_utf8_lossy(&literal.0).into_owned()],
        HirKind::Class(Class::Unicode(class)) => {
            let is_wildcard = class.iter().any(|range| (range.start()..=range.end()).contains(&'*'));
            if is_wildcard {
                vec!["*".to_owned()]
            } else {
                class.iter().take(MAX_EXAMPLES).map(|range| range.start().to_string()).collect()
            }
        }
        HirKind::Capture(group) => expand(&group.sub),
        HirKind::Repetition(repetition) => {
            let repeated =
                expand(&repetition.sub).into_iter().map(|text| text.repeat(repetition.min.max(1) as usize));
            repeated.chain((repetition.min == 0 && repetition.max == Some(1)).then(String::new)).collect()
        }
        HirKind::Alternation(alternatives) => {
            alternatives.iter().flat_map(expand).take(MAX_EXAMPLES).collect()
        }
        HirKind::Concat(parts) => parts.iter().map(expand).fold(vec![String::new()], |starts, ends| {
            let joined = starts.iter().flat_map(|start| ends.iter().map(move |end| format!("{start}{end}")));
            joined.take(MAX_EXAMPLES).collect()
        }),
    }
}
