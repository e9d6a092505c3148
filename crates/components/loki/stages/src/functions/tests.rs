//! Tests of the template functions against Sprig's results.

use crate::testing::{config_error, run};

fn stage(template: &str) -> String {
    format!("stage.template {{\nsource = \"v\"\ntemplate = {}\n}}", syntax::quoted(template))
}

/// Each case is a pipeline without its delimiters, and the expected output.
fn check(cases: &[(&str, &str)]) {
    for (pipeline, expected) in cases {
        let stages = stage(&["{{ ", *pipeline, " }}"].concat()) + "\nstage.output { source = \"v\" }";
        assert_eq!(run(&stages, &["line"]).lines(), [*expected], "{pipeline}");
    }
}

#[test]
fn dates_match_sprig() {
    check(&[
        (
            r#"dateInZone "Mon Jan _2 3:04pm MST -07:00" 86400 "Europe/Berlin""#,
            "Fri Jan  2 1:00am CET +01:00",
        ),
        (
            r#"toDate "2006-01-02Z07:00" "2024-02-29+05:30" | dateModify "-1.5h""#,
            "2024-02-28 22:30:00 +0530 +0530",
        ),
        (r#"toDate "2006-01-02Z07:00" "1970-01-02Z" | unixEpoch"#, "86400"),
        (r#"(toDate "15:04Z07" "10:30+02").UTC.Format "2006 15:04:05.000""#, "0000 08:30:00.000"),
        (r#"toDate "2006" "x""#, "0001-01-01 00:00:00 +0000 UTC"),
        ("gt now.Year 2000", "true"),
        (r#"list (duration "95") (durationRound "2h10m")"#, "[1m35s 2h]"),
    ]);
}

#[test]
fn numbers_match_sprig() {
    check(&[
        (r#"list (addf 0.1 0.2) (mulf "1.5" 1000) (divf 2 3)"#, "[0.3 1500 0.6666666666666667]"),
        ("mulf 1234567 1", "1.234567e+06"),
        (r#"list (int "0x1f") (int "2.9") (round 1.26 1) (seq 5 -2 1) (until 2)"#, "[31 2 1.3 5 3 1 [0 1]]"),
    ]);
}

#[test]
fn strings_match_sprig() {
    check(&[
        (r#"snakecase "HTTPServer http2xx Bld4Floor3rd a.b""#, "http_server_http_2xx_bld4_floor_3rd_a.b"),
        (
            r#"list (kebabcase "FirstName") (camelcase "http_server") (swapcase "Ab")"#,
            "[first-name HttpServer aB]",
        ),
        (r#"list (abbrev 5 "hello world") (abbrevboth 5 10 "1234 5678 9123")"#, "[he... ...5678...]"),
        (r#"list (trunc 2 "äb") (wrapWith 3 "|" "ab cdefg") (initials "First Try")"#, "[ä ab|cde|fg FT]"),
        (r#"list (base "/a/b.log") (dir "/a/../b/c") (ext "a.b/c.gz")"#, "[b.log /b .gz]"),
        (r#"regexReplaceAll "(?P<x>a)" "ab" "${x}$1$$""#, "aa$b"),
        (r#"list (b32enc "a") (adler32sum "abc") (toJson "<")"#, r#"[ME====== 38600999 "\u003c"]"#),
        (r#"(urlParse "http://u@h:80/a%20b?q#f").path"#, "/a b"),
        (r#"urlParse "http://u@h:80/a%20b?q#f" | urlJoin"#, "http://u@h:80/a%20b?q#f"),
        ("list (len (randAlpha 4)) (len uuidv4)", "[4 36]"),
    ]);
}

#[test]
fn collections_match_sprig() {
    check(&[
        (r#"$d := dict }}{{ range list "a" "b" }}{{ $_ := set $d . 1 }}{{ end }}{{ omit $d "a""#, "map[b:1]"),
        (r#"merge (dict "a" 1) (dict "a" 2 "b" (dict "c" 3)) | dig "b" "c" 0"#, "3"),
        ("list 1 1 0 2 3 | uniq | compact | chunk 2", "[[1 2] [3]]"),
    ]);
}

#[test]
fn versions_match_sprig() {
    check(&[
        (
            r#"list (semver "v1.2") (semver "1.2.3").Patch ((semver "1").Compare (semver "2"))"#,
            "[1.2.0 3 -1]",
        ),
        (r#"list (semverCompare "^1.2 || 3 - 4" "4.5.0") (semverCompare ">= 1" "2.0.0-rc")"#, "[true false]"),
    ]);
}

#[test]
fn missing_function_is_rejected_in_every_position() {
    for template in
        ["{{ (genCA \"a\" 1).Cert }}", "{{ define \"x\" }}{{ genCA }}{{ end }}", "{{ template \"x\" genCA }}"]
    {
        assert!(config_error(&stage(template)).contains("outside the collector"), "{template}");
    }
}

#[test]
fn formatting_matches_go() {
    check(&[
        (r#"printf "%T %v %#v %5v|%.1v" 1 1e6 "a" 2 "bc""#, "int 1e+06 \"a\"     2|b"),
        (r#"printf "%*d%%" 3 1 2"#, "  1%%!(EXTRA int=2)"),
        (r#"urlquery "a b" 1 2"#, "a+b1+2"),
        (r#"quote "\x01\té\u00a0""#, r#""\x01\té\u00a0""#),
        (r#"toJson (toDate "2006Z07:00" "2023+01:00")"#, "\"2023-01-01T00:00:00+01:00\""),
    ]);
}
