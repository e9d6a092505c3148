//! Matches a rule's pattern.
//!
//! Most patterns are a few literal words (`node|kubelet`) or a single wildcard between literals (`(.*)`,
//! `__meta_(.+)`, `.*-metrics`). These are detected in the syntax tree and matched without the regex engine.

use regex::{Captures, Regex};
use regex_syntax::hir::{Capture, Hir, HirKind, Look, Repetition};

use crate::re2::{self, SyntaxError, Translation};

/// The maximum number of words. Patterns with more use the regex engine.
const MAX_WORDS: usize = 64;
/// The maximum length of a word, so that nested counted repetitions cannot expand to megabytes.
const MAX_WORD_BYTES: usize = 1024;

/// A pattern that has to match the whole text.
#[derive(Clone, Debug)]
pub(super) enum Matcher {
    /// Matches one of these sorted words. The only group, if needed, captures the whole text.
    Words(Box<[Box<str>]>),
    /// Matches any text between two literals. The only group captures the middle.
    Affix { prefix: Box<str>, suffix: Box<str>, min_bytes: usize },
    /// Any other pattern.
    Engine(Regex),
}

/// The groups of a match.
pub(super) enum Groups<'t> {
    /// The whole text and the only group. If the pattern has no group, it is never requested.
    Simple(&'t str, &'t str),
    /// The captures of the regex engine.
    Engine(Captures<'t>),
}

impl<'t> Groups<'t> {
    /// Returns the text of a group if it participated in the match.
    pub(super) fn get(&self, group: usize) -> Option<&'t str> {
        match (self, group) {
            (Self::Simple(whole, _), 0) => Some(whole),
            (Self::Simple(_, first), 1) => Some(first),
            (Self::Simple(..), _) => None,
            (Self::Engine(captures), group) => captures.get(group).map(|found| found.as_str()),
        }
    }

    /// Returns the byte range of the match.
    pub(super) fn range(&self) -> std::ops::Range<usize> {
        match self {
            Self::Simple(whole, _) => 0..whole.len(),
            Self::Engine(captures) => captures.get(0).map_or(0..0, |found| found.range()),
        }
    }
}

/// Whether the caller reads the capture groups of a match.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum GroupUse {
    Read,
    Ignored,
}

impl Matcher {
    /// Compiles a pattern.
    pub(super) fn new(pattern: &Translation, groups: GroupUse) -> Result<Self, SyntaxError> {
        match simple(&pattern.hir()?, groups) {
            Some(simple) => Ok(simple),
            None => Ok(Self::Engine(pattern.compile()?)),
        }
    }

    pub(super) fn is_match(&self, text: &str) -> bool {
        match self {
            Self::Words(words) => words.binary_search_by(|word| (**word).cmp(text)).is_ok(),
            Self::Affix { prefix, suffix, min_bytes } => middle(text, prefix, suffix, *min_bytes).is_some(),
            Self::Engine(regex) => regex.is_match(text),
        }
    }

    pub(super) fn groups<'t>(&self, text: &'t str) -> Option<Groups<'t>> {
        match self {
            Self::Words(_) => self.is_match(text).then_some(Groups::Simple(text, text)),
            Self::Affix { prefix, suffix, min_bytes } => {
                middle(text, prefix, suffix, *min_bytes).map(|mid| Groups::Simple(text, mid))
            }
            Self::Engine(regex) => regex.captures(text).map(Groups::Engine),
        }
    }
}

fn middle<'t>(text: &'t str, prefix: &str, suffix: &str, min_bytes: usize) -> Option<&'t str> {
    text.strip_prefix(prefix)?.strip_suffix(suffix).filter(|middle| middle.len() >= min_bytes)
}

fn simple(hir: &Hir, groups: GroupUse) -> Option<Matcher> {
    let parts = match hir.kind() {
        HirKind::Concat(parts) => &parts[..],
        _ => std::slice::from_ref(hir),
    };
    let parts = between_anchors(parts)?;
    if let Some(affix) = affix(parts) {
        return Some(affix);
    }
    let parts = match parts {
        // A group around the whole pattern captures the whole text.
        [one] => match one.kind() {
            HirKind::Capture(Capture { index: 1, sub, .. }) => std::slice::from_ref(&**sub),
            _ => parts,
        },
        _ => parts,
    };
    if groups == GroupUse::Read && parts.iter().any(|part| part.properties().explicit_captures_len() > 0) {
        return None;
    }
    let mut words = concat_words(parts)?;
    words.sort_unstable();
    words.dedup();
    Some(Matcher::Words(words.into_iter().map(String::into_boxed_str).collect()))
}

/// Returns the parts between the `\A` and `\z` anchors, which may be repeated.
fn between_anchors(parts: &[Hir]) -> Option<&[Hir]> {
    let is_anchor = |part: &&Hir, look: Look| matches!(part.kind(), HirKind::Look(found) if *found == look);
    let starts = parts.iter().take_while(|part| is_anchor(part, Look::Start)).count();
    let ends = parts.iter().rev().take_while(|part| is_anchor(part, Look::End)).count();
    (starts > 0 && ends > 0).then(|| &parts[starts..parts.len() - ends])
}

/// Recognizes a wildcard, alone or between literals.
fn affix(parts: &[Hir]) -> Option<Matcher> {
    let (prefix, parts) = match parts {
        [first, rest @ ..] if !rest.is_empty() => literal(first).map_or(("", parts), |text| (text, rest)),
        _ => ("", parts),
    };
    let (suffix, parts) = match parts {
        [rest @ .., last] if !rest.is_empty() => literal(last).map_or(("", parts), |text| (text, rest)),
        _ => ("", parts),
    };
    let [wildcard] = parts else { return None };
    let repetition = match wildcard.kind() {
        HirKind::Capture(Capture { index: 1, sub, .. }) => sub,
        _ => wildcard,
    };
    let HirKind::Repetition(Repetition { min: min @ (0 | 1), max: None, sub, .. }) = repetition.kind() else {
        return None;
    };
    is_any_char(sub).then(|| Matcher::Affix {
        prefix: prefix.into(),
        suffix: suffix.into(),
        min_bytes: *min as usize,
    })
}

fn is_any_char(hir: &Hir) -> bool {
    *hir == Hir::dot(regex_syntax::hir::Dot::AnyChar)
}

fn literal(hir: &Hir) -> Option<&str> {
    match hir.kind() {
        HirKind::Literal(literal) => std::str::from_utf8(&literal.0).ok(),
        _ => None,
    }
}

/// Enumerates the strings that a subpattern matches, if there are few enough.
fn words(hir: &Hir) -> Option<Vec<String>> {
    match hir.kind() {
        HirKind::Empty => Some(vec![String::new()]),
        HirKind::Literal(_) => Some(vec![literal(hir)?.to_owned()]),
        HirKind::Class(regex_syntax::hir::Class::Unicode(class)) => {
            let count: usize = class.iter().map(|range| range.len()).sum();
            (count <= MAX_WORDS).then(|| {
                class.iter().flat_map(|range| range.start()..=range.end()).map(String::from).collect()
            })
        }
        HirKind::Capture(capture) => words(&capture.sub),
        HirKind::Repetition(Repetition { min, max: Some(max), sub, .. }) if *max <= MAX_WORDS as u32 => {
            repeated_words(*min, *max, &words(sub)?)
        }
        HirKind::Concat(parts) => concat_words(parts),
        HirKind::Alternation(parts) => {
            let mut all = Vec::new();
            for part in parts {
                all.extend(words(part)?);
            }
            (all.len() <= MAX_WORDS).then_some(all)
        }
        _ => None,
    }
}

fn concat_words(parts: &[Hir]) -> Option<Vec<String>> {
    parts.iter().try_fold(vec![String::new()], |heads, part| cross_product(&heads, &words(part)?))
}

fn repeated_words(min: u32, max: u32, words: &[String]) -> Option<Vec<String>> {
    let mut all = Vec::new();
    let mut runs = vec![String::new()];
    for count in 0..=max {
        if count >= min {
            all.extend(runs.iter().cloned());
        }
        if count < max {
            runs = cross_product(&runs, words)?;
        }
    }
    (all.len() <= MAX_WORDS).then_some(all)
}

/// Returns the concatenation of every head with every tail.
fn cross_product(heads: &[String], tails: &[String]) -> Option<Vec<String>> {
    let longest = |words: &[String]| words.iter().map(String::len).max().unwrap_or_default();
    if heads.len() * tails.len() > MAX_WORDS || longest(heads) + longest(tails) > MAX_WORD_BYTES {
        return None;
    }
    Some(heads.iter().flat_map(|head| tails.iter().map(move |tail| format!("{head}{tail}"))).collect())
}

/// Translates a relabel pattern from RE2 and anchors it.
pub(super) fn translate(pattern: &str) -> Result<Translation, SyntaxError> {
    re2::translate_anchored(pattern)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kind(pattern: &str, groups: GroupUse) -> &'static str {
        match Matcher::new(&translate(pattern).unwrap(), groups).unwrap() {
            Matcher::Words(_) => "words",
            Matcher::Affix { .. } => "affix",
            Matcher::Engine(_) => "engine",
        }
    }

    #[test]
    fn common_patterns_need_no_engine() {
        for pattern in [
            "foo",
            "",
            "foo|bar|foobar",
            "(foo|bar)",
            "^foo$",
            "Succeeded|Failed",
            "(?i)ok",
            "https?",
            "[Pp]rod",
            "a{2,3}",
            "x|",
        ] {
            assert_eq!(kind(pattern, GroupUse::Read), "words", "{pattern}");
        }
        for pattern in [
            "(.*)",
            ".*",
            ".+",
            "(.+)",
            "__meta_kubernetes_pod_label_(.+)",
            ".*-metrics",
            "a(.*)b",
            "^metrics.*$",
            "(.*?):9100",
        ] {
            assert_eq!(kind(pattern, GroupUse::Read), "affix", "{pattern}");
        }
        for pattern in [
            "(a)b",
            "(.*):(.*)",
            r"([^:]+)(?::\d+)?;(\d+)",
            "[a-z]+",
            "(?-s).*",
            "(?i)abcdefg",
            "a)|(?:b",
            "(a)|b",
            r"foo\b",
        ] {
            assert_eq!(kind(pattern, GroupUse::Read), "engine", "{pattern}");
        }
        for pattern in ["(a)b", "(a)|b", "(http)(s)?"] {
            assert_eq!(kind(pattern, GroupUse::Ignored), "words", "{pattern}: groups are not needed");
        }
    }

    /// Uses the same corpus as the translator's tests.
    #[test]
    fn all_matchers_agree_with_go() {
        let corpus: serde_json::Value =
            serde_json::from_str(include_str!("../../tests/data/go_regexp.json")).unwrap();
        let mut without_engine = 0;
        for entry in corpus.as_array().unwrap().iter().filter(|entry| entry["error"].is_null()) {
            let pattern = entry["pattern"].as_str().unwrap();
            let translation = translate(pattern).unwrap();
            let (without_groups, with_groups) = (
                Matcher::new(&translation, GroupUse::Ignored).unwrap(),
                Matcher::new(&translation, GroupUse::Read).unwrap(),
            );
            without_engine += usize::from(!matches!(with_groups, Matcher::Engine(_)));
            for case in entry["cases"].as_array().unwrap() {
                let input = case["input"].as_str().unwrap();
                let expected = case["groups"].as_array();
                assert_eq!(without_groups.is_match(input), expected.is_some(), "{pattern} on {input:?}");
                let actual = with_groups.groups(input);
                assert_eq!(actual.is_some(), expected.is_some(), "{pattern} on {input:?}");
                for (index, group) in expected.into_iter().flatten().enumerate() {
                    assert_eq!(
                        actual.as_ref().and_then(|actual| actual.get(index)),
                        group.as_str(),
                        "{pattern} on {input:?}, group {index}"
                    );
                }
            }
        }
        assert!(without_engine > 60, "{without_engine}");
    }

    #[test]
    fn word_expansion_is_bounded() {
        assert_eq!(kind("((a{60}){60}){60}", GroupUse::Ignored), "engine");
        assert_eq!(kind("(a|b){6}", GroupUse::Ignored), "words");
        assert_eq!(kind("(a|b){7}", GroupUse::Ignored), "engine");
    }
}
