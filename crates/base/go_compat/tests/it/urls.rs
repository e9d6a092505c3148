//! URLs and their escapes.

use go_compat::url::{Encoded, Url, UrlError, query_escape, query_unescape};
use proptest::prelude::*;

use crate::table;

fn describe(result: Result<Url<'_>, UrlError>) -> String {
    let Ok(url) = result else { return String::new() };
    let user = url.user.as_ref();

    [
        url.to_string().as_str(),
        &url.scheme,
        url.opaque,
        user.map_or("", |user| &user.name),
        user.and_then(|user| user.password.as_deref()).unwrap_or_default(),
        url.hostname(),
        url.port(),
        &url.path.decode(),
        url.query.unwrap_or_default(),
        &url.fragment.decode(),
    ]
    .join("|")
}

#[test]
fn parsing_matches_go() {
    for [input, parsed, request, _] in table("urls") {
        assert_eq!(describe(Url::parse(&input)), parsed, "{input}");
        assert_eq!(describe(Url::parse_request(&input)), request, "{input}");
    }
}

#[test]
fn building_from_decoded_parts_matches_go() {
    for [input, .., expected] in table::<4>("urls") {
        let Ok(Url { scheme, host, path, fragment, .. }) = Url::parse(&input) else { continue };
        let (path, fragment) = (path.decode(), fragment.decode());

        let (path, fragment) = (Encoded::path(&path), Encoded::fragment(&fragment));
        assert_eq!(Url { scheme, host, path, fragment, ..Url::default() }.to_string(), expected, "{input}");
    }
}

#[test]
fn query_escapes_match_go() {
    for [input, escaped, unescaped] in table("query_escape") {
        assert_eq!(query_escape(&format!("{input} ")), escaped);

        let bytes = query_unescape(&input).unwrap_or_default();
        assert_eq!(bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>(), unescaped, "{input}");
    }
}

#[test]
fn authority_is_parsed_more_leniently_than_in_go() {
    for (input, hostname) in
        [("http://a b@h", "h"), ("http://%41", "A"), ("http://[name]", "name"), ("http://a:b:1", "a:b")]
    {
        assert_eq!(Url::parse(input).unwrap().hostname(), hostname);
    }
}

#[test]
fn errors_do_not_quote_passwords() {
    for input in ["http://me:%hunter2@h", "http://me:hunter2/@h"] {
        let error = Url::parse(input).err().unwrap().to_string();
        assert!(!error.contains("hu"), "{error}");
    }
}

proptest! {
    #[test]
    fn arbitrary_text_does_not_panic(text in r"[a1é:/?#@%\[\] ]{0,16}") {
        describe(Url::parse(&text));
        describe(Url::parse_request(&text));
    }
}
