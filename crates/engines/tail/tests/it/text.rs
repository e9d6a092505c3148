//! Files whose line endings or encoding differ from the configuration.

use tail::TextProblem;

use crate::support::Fixture;

#[test]
fn unexpected_line_endings_and_encodings_are_reported() {
    for (bytes, expected) in [
        (&b"one\rtwo\r"[..], Some(TextProblem::CarriageReturns)),
        (b"\xff\xfea\0\r\0b\0\r\0", Some(TextProblem::CarriageReturns)),
        (b"gr\xfc\xdfe\n", Some(TextProblem::InvalidBytes)),
        (b"o\0n\0e\0\n\0", Some(TextProblem::Utf16)),
        (b"half of a CRLF\r", None),
        (b"\xff\xfea\0\r\0", None),
        (b"one\r\n10%\r20%", None),
        ("grüße \u{fffd}\n".as_bytes(), None),
    ] {
        let mut fixture = Fixture::new();
        std::fs::write(fixture.log(), bytes).unwrap();
        fixture.poll_until_idle();
        assert_eq!(fixture.text_problem(), expected, "{}", bytes.escape_ascii());
    }
}

#[test]
fn the_configured_encoding_is_not_a_problem() {
    let mut fixture = Fixture::new();
    fixture.options.encoding = encoding_rs::WINDOWS_1252;
    std::fs::write(fixture.log(), b"gr\xfc\xdfe\n").unwrap();
    fixture.poll_until_idle();
    assert_eq!((fixture.sink.lines(), fixture.text_problem()), (vec!["grüße".to_owned()], None));
}

#[test]
fn progress_bar_problem_clears_when_its_line_ends() {
    let mut fixture = Fixture::new();
    fixture.append("10%\r20%");
    fixture.poll_until_idle();
    fixture.append("\n");
    fixture.poll_until_idle();
    assert_eq!(fixture.text_problem(), None);
}
