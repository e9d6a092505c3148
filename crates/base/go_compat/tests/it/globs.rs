//! The glob dialects.

use go_compat::glob::{Dialect, Wildcard, gobwas_regex};

use crate::table;

#[test]
fn filepath_dialect_matches_go() {
    for [pattern, expected] in table("globs") {
        let matches = Wildcard::new(&pattern, Dialect::Filepath).map(|wildcard| {
            let names = "a b é ! ] * aa ab ba aé {a} abb bab aaba".split(' ');
            format!("[{}]", names.filter(|name| wildcard.is_match(name)).collect::<Vec<_>>().join(" "))
        });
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
