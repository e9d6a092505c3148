//! Tests how diagnostics are formatted and rendered.

use std::sync::Arc;

use syntax::{Diagnostic, Diagnostics, Position, Severity, Sources, Span};

fn diagnostic(file: &str, start: (u32, u32), end: (u32, u32), message: &str) -> Diagnostic {
    let position = |(line, column): (u32, u32)| Position { offset: 0, line, column };
    let file: Arc<str> = file.into();
    Diagnostic::error(&file, Span::new(position(start), position(end)), message)
}

/// Renders one error in the file `t`.
fn render(source: &str, start: (u32, u32), end: (u32, u32)) -> String {
    let sources: Sources = [("t", source)].into_iter().collect();
    Diagnostics::from(diagnostic("t", start, end, "msg")).render(&sources, false)
}

#[test]
fn single_line_span_is_underlined_with_context() {
    assert_eq!(
        render("before\n\tattr = 1\nafter\nfar\n", (2, 2), (2, 6)),
        "Error: t:2:2: msg\n\n1 | before\n2 |     attr = 1\n  |     ^^^^\n3 | after\n"
    );
}

#[test]
fn empty_span_marks_one_character() {
    assert_eq!(render("foo,bar", (1, 4), (1, 4)), "Error: t:1:4: msg\n\n1 | foo,bar\n  |    ^\n");
    assert_eq!(render("foo", (1, 4), (1, 4)), "Error: t:1:4: msg\n\n1 | foo\n  |    ^\n");
}

#[test]
fn line_numbers_are_padded_to_the_widest() {
    let source = (1..=11).map(|n| format!("L{n}\n")).collect::<String>();
    assert_eq!(render(&source, (9, 1), (9, 3)), "Error: t:9:1: msg\n\n 8 | L8\n 9 | L9\n   | ^^\n10 | L10\n");
}

#[test]
fn multiline_span_has_gutter_and_two_marker_rows() {
    let source = "BEGIN\nbefore START\nTEXT\n\tTEXT\n\t\tDONE after\nEND";
    assert_eq!(
        render(source, (2, 8), (5, 7)),
        "Error: t:2:8: msg\n\n\
         1 |   BEGIN\n\
         2 |   before START\n\
        \x20 |  ________^^^^^\n\
         3 | | TEXT\n\
         4 | |     TEXT\n\
         5 | |         DONE after\n\
        \x20 | |_________^^^^\n\
         6 |   END\n"
    );
}

#[test]
fn diagnostics_are_separated_by_a_blank_line() {
    let diagnostics: Diagnostics =
        [diagnostic("t", (1, 1), (1, 2), "one"), diagnostic("u", (1, 1), (1, 2), "two")]
            .into_iter()
            .collect();
    let sources: Sources = [("t", "a"), ("u", "b")].into_iter().collect();
    assert_eq!(
        diagnostics.render(&sources, false),
        "Error: t:1:1: one\n\n1 | a\n  | ^\n\nError: u:1:1: two\n\n1 | b\n  | ^\n"
    );
}

#[test]
fn excerpt_is_omitted_without_source() {
    let diagnostics = Diagnostics::from(diagnostic("t", (7, 1), (7, 2), "msg").with_help(Some("do this")));
    assert_eq!(diagnostics.render(&Sources::new(), false), "Error: t:7:1: msg\n  help: do this\n");
    let other: Sources = [("t", "too\nshort")].into_iter().collect();
    assert_eq!(diagnostics.render(&other, false), "Error: t:7:1: msg\n  help: do this\n");
}

#[test]
fn very_long_lines_are_truncated() {
    let text = render(&"x".repeat(1_000_000), (1, 2), (1, 1_000_000));
    assert!(text.len() < 1000, "{}", text.len());
    assert!(text.contains(" …\n"));
}

#[test]
fn color_highlights_severity_and_message() {
    let sources: Sources = [("t", "a")].into_iter().collect();
    let file: Arc<str> = "t".into();
    let warning = Diagnostic::warning(
        &file,
        Span::new(Position { offset: 0, line: 1, column: 1 }, Position::default()),
        "msg",
    );
    assert_eq!(
        Diagnostics::from(warning).render(&sources, true),
        "\u{1b}[1m\u{1b}[33mWarning: \u{1b}[0m\u{1b}[1mt:1:1: msg\u{1b}[0m\n\n1 | a\n  | ^\n"
    );
}

#[test]
fn list_displays_first_diagnostic_and_remaining_count() {
    let mut diagnostics = Diagnostics::new();
    assert_eq!(diagnostics.to_string(), "no errors");
    diagnostics.push(diagnostic("t", (1, 2), (1, 3), "one"));
    assert_eq!(diagnostics.to_string(), "t:1:2: one");
    diagnostics.push(diagnostic("", (0, 0), (0, 0), "two"));
    diagnostics.push(diagnostic("t", (0, 0), (0, 0), "three"));
    assert_eq!(diagnostics.to_string(), "t:1:2: one (and 2 more diagnostics)");
    let messages: Vec<String> = diagnostics.iter().map(ToString::to_string).collect();
    assert_eq!(messages, ["t:1:2: one", "two", "t: three"]);
}

#[test]
fn splits_errors_from_warnings() {
    let file: Arc<str> = "t".into();
    let warning = Diagnostic::warning(&file, Span::default(), "w");
    let mut diagnostics = Diagnostics::from(warning);
    assert!(!diagnostics.has_errors());
    assert_eq!(diagnostics.clone().into_result(5), Ok(5));
    diagnostics.push(diagnostic("t", (1, 1), (1, 1), "e"));
    assert!(diagnostics.clone().into_result(5).is_err());
    let (errors, warnings) = diagnostics.split();
    assert!(errors.iter().all(|d| d.severity == Severity::Error) && errors.len() == 1);
    assert_eq!(warnings.len(), 1);
}

#[test]
fn accepts_utf8_and_utf16_and_rejects_other_encodings() {
    let message = |bytes: &[u8]| syntax::source_from_bytes("f", bytes).unwrap_err().to_string();
    assert_eq!(syntax::source_from_bytes("f", b"\xff\xfea\0").unwrap(), "a");
    assert_eq!(syntax::source_from_bytes("f", b"\xfe\xff\0a").unwrap(), "a");
    assert_eq!(message(b"\xff\xfea"), "f: illegal UTF-16 encoding");
    assert_eq!(message(b"\xff\xfe\0\0a\0\0\0"), "f: illegal NUL character");
    assert!(message(b"\0\0\xfe\xff\0\0\0a").contains("the file is binary"));
    assert_eq!(message(b"a = 1\nb = \"\xff\""), "f:2:6: illegal UTF-8 encoding");
    assert_eq!(syntax::source_from_bytes("f", b"\xef\xbb\xbfa = 1").unwrap(), "\u{feff}a = 1");
}
