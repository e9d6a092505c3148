//! Tests of address parsing.

use super::*;

#[test]
fn addresses_are_parsed_like_git() {
    for (text, expected) in [
        ("git@github.com:a/b.git", ("git", "github.com", 22, "a/b.git")),
        ("host:/srv/it's", ("", "host", 22, "/srv/it's")),
        ("me@corp@host:2222:a", ("me@corp", "host", 2222, "a")),
        ("ssh://me@host:7999/a%20b/c", ("me", "host", 7999, "/a b/c")),
        ("ssh://[::1]/~me/a", ("", "::1", 22, "~me/a")),
    ] {
        let Address { user, host, port, path, .. } = text.parse().unwrap();
        assert_eq!((&*user, &*host, port, &*path), expected);
    }
}

#[test]
fn relative_submodule_urls_are_resolved_against_the_path() {
    for (parent, expected) in [("git@h:a/b.git", "a/c.git"), ("git@h:b", "c.git"), ("ssh://h/b/", "/c.git")] {
        assert_eq!(parent.parse::<Address>().unwrap().join("../c.git").unwrap().path, expected);
    }
    assert!("git@h:b".parse::<Address>().unwrap().join("../-v").is_err());
}

#[test]
fn option_like_and_malformed_addresses_are_rejected() {
    for text in [
        "me:password@host/a.git",
        "-v:a",
        "-v@host:a",
        "host:-v",
        "ssh://-v/a",
        "ssh://%2Dv@host/a",
        "a b:c",
        "host:",
        "ssh://me:pw@host/a",
    ] {
        assert!(text.parse::<Address>().is_err(), "{text}");
    }
}
