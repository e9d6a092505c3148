//! String literals in Go and JSON.

use go_compat::json::{Encoder, escape_html, escape_separators};
use go_compat::string::{self, Charset, UnquoteError};

use crate::table;

#[test]
fn quoting_matches_go() {
    for [input, quoted, ascii, character, json, plain_json] in table("quote") {
        assert_eq!(string::quote(&input), quoted);
        assert_eq!(string::quote_with(&input, Charset::Ascii), ascii);
        assert_eq!(string::quote_character(input.chars().next().unwrap(), Charset::Unicode), character);

        assert_eq!(string::split_literal(&format!("{quoted} \"")), Some((quoted.as_str(), " \"")));
        assert_eq!(string::unquote(&quoted).unwrap(), input);

        for (encoder, expected) in [(Encoder::Standard, json), (Encoder::WithoutHtmlEscapes, plain_json)] {
            let mut encoded = String::new();
            encoder.write_string(&input, &mut encoded);
            assert_eq!(encoded, expected);
        }
    }
}

#[test]
fn iterator_strings_match_go() {
    for [input, expected] in table("iterator_strings") {
        let mut encoded = String::new();
        Encoder::Iterator.write_string(&input, &mut encoded);

        assert_eq!(encoded, expected);
    }
}

#[test]
fn escaping_encoded_json_matches_go() {
    for [input, .., json, plain_json] in table::<6>("quote") {
        let encoded = serde_json::to_string(&input).unwrap();

        assert_eq!(escape_separators(&encoded), plain_json);
        assert_eq!(escape_html(&plain_json), json);
    }
}

#[test]
fn unescaping_matches_go() {
    for [input, expected] in table("unescape") {
        let Ok(text) = string::unescape(&input) else {
            assert_eq!(expected, "", "{input}");
            continue;
        };

        let bytes = string::unescape_lenient(&input);
        assert_eq!(bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>(), expected, "{input}");
        assert_eq!(text, String::from_utf8_lossy(&bytes));
    }
}

#[test]
fn unquoting_accepts_every_quote_style() {
    assert_eq!(string::unquote(r#"'a"\'\"'"#).unwrap(), r#"a"'""#);
    assert_eq!(string::unquote(r"`\d\`").unwrap(), r"\d\");
    assert_eq!(string::unquote(r#""\d""#), Err(UnquoteError::InvalidEscape('d')));
    assert_eq!(string::unescape_lenient(r"\d\ud800"), "d\u{fffd}".as_bytes());

    for invalid in ["", "a", "`", "\"", r#""a"b""#, r#""a\""#] {
        assert_eq!(string::unquote(invalid), Err(UnquoteError::NotQuoted), "{invalid}");
    }
}

#[test]
fn json_string_of_any_characters_is_valid_and_has_only_the_escapes_of_go() {
    let text: String = ('\0'..'\u{2100}').chain("a\u{1f600}\"\"b".chars()).collect();
    let plain = escape_separators(&serde_json::to_string(&text).unwrap());

    for (encoder, expected) in
        [(Encoder::Standard, escape_html(&plain)), (Encoder::WithoutHtmlEscapes, plain)]
    {
        let mut written = String::new();
        encoder.write_string(&text, &mut written);
        assert_eq!(written, expected);
    }
}
