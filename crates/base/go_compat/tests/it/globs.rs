//! The glob dialects.

use go_compat::glob::{Dialect, Wildcard, gobwas_regex};

use crate::table;

/// The names that `record.go` matches against each pattern.
const NAMES: &str = "a b é ! ] * aa ab ba aé {a} abb bab aaba";

/// The recorded patterns that `gobwas/glob` matches incorrectly, with the correct matches. It lets the text
/// before and after a `*` overlap, and in some patterns it counts bytes instead of characters.
const GOBWAS_CORRECTIONS: [(&str, &str); 5] =
    [("ba*a", "[]"), ("ab*b", "[abb]"), ("?é", "[aé]"), ("*a[à-ü]", "[aé]"), ("*a[!a]", "[ab aé {a} bab]")];

/// Lists the matching names in the format of the tables.
fn matching_names(is_match: impl Fn(&str) -> bool) -> String {
    let names: Vec<&str> = NAMES.split(' ').filter(|name| is_match(name)).collect();
    format!("[{}]", names.join(" "))
}

fn assert_matches(dialect: Dialect, pattern: &str, expected: &str) {
    let wildcard = Wildcard::new(pattern, dialect);
    let matches = wildcard.map(|wildcard| matching_names(|name| wildcard.is_match(name)));

    assert_eq!(matches.unwrap_or_default(), expected, "{dialect:?}: {pattern}");
}

#[test]
fn filepath_dialect_matches_go() {
    for [pattern, expected] in table("globs") {
        assert_matches(Dialect::Filepath, &pattern, &expected);
    }
}

#[test]
fn simple_dialect_matches_go_without_classes_and_escapes() {
    for [pattern, expected] in table("globs") {
        if !pattern.contains(['[', '\\']) {
            assert_matches(Dialect::Simple, &pattern, &expected);
        }
    }
}

#[test]
fn doublestar_dialect_matches_go() {
    for [pattern, expected] in table("doublestar") {
        assert_matches(Dialect::Doublestar, &pattern, &expected);
    }
}

#[test]
fn gobwas_dialect_matches_go() {
    for [pattern, recorded] in table("gobwas") {
        let correction = GOBWAS_CORRECTIONS.iter().find(|(corrected, _)| *corrected == pattern);
        let expected = correction.map_or(recorded.as_str(), |(_, matches)| *matches);

        let matches = gobwas_regex(&pattern).map(|regex| matching_names(|name| regex.is_match(name)));
        assert_eq!(matches.unwrap_or_default(), expected, "{pattern}");
    }
}

#[test]
fn other_dialects_have_their_own_classes() {
    for (dialect, pattern, matching, other) in [
        (Dialect::Doublestar, "[!a].log", "é.log", "a.log"),
        (Dialect::Doublestar, "[]a-]", "-", "b"),
        (Dialect::Simple, r"[a]\?*", r"[a]\é", "a?"),
    ] {
        let wildcard = Wildcard::new(pattern, dialect).unwrap();
        assert!(wildcard.is_match(matching) && !wildcard.is_match(other), "{pattern}");
    }
    for pattern in ["[a", "[]", "[a-", "[z-a]", "a\\"] {
        assert!(Wildcard::new(pattern, Dialect::Doublestar).is_err(), "{pattern}");
    }

    let regex = gobwas_regex("{a,b*}.[!x-z]").unwrap();
    assert!(regex.is_match("b/c.d") && !regex.is_match("a.y"));
    assert!(gobwas_regex("{a").is_none());
}
