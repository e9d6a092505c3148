//! Tests map literals, variables, numbers, pipes and times.

use super::Expression;
use crate::entry::{Entry, text_value};

/// Evaluates an expression for the body `warn`, and returns the result as JSON.
fn evaluate(text: &str) -> Result<String, String> {
    let expression = Expression::parse(text)?;
    let entry = Entry::new(text_value("warn"), 0);

    let mut json = String::new();
    expression.evaluate(&entry)?.write_json(&mut json);
    Ok(json)
}

#[test]
fn results_match_those_of_expr() {
    for (text, expected) in [
        ("{a: 1, 'b c': [{}], 404: nil, (body + '!'): 2,}", r#"{"404":null,"a":1,"b c":[{}],"warn!":2}"#),
        ("{warn: 13, error: 17}[body]", "13"),
        ("body in {warn: true} ? {a: 1, a: 2}.a : 0", "1"),
        (r#"fromJSON('[{"a":1,"b":2}]') == fromJSON('[{"b":2,"a":1}]')"#, "true"),
        ("{a: 1, b: 2} in [{a: 2, b: 1}, {a: 1}, {a: 1, c: 2}]", "false"),
        ("map([1], {{n: #}})", r#"[{"n":1}]"#),
        ("let a = len(body); let b = a * 2; a + b", "12"),
        ("let a = 1; map([10, 20], let b = # + a; b * 2)", "[22,42]"),
        ("let a = (let b = 2; b + 1); let b = 5; [a, b]", "[3,5]"),
        ("let letter = body[:1]; letter", r#""w""#),
        ("[0x1F, 0Xe_e, 0o17, 0b101, 017, len(0x1..0x3)]", "[31,238,15,5,17,3]"),
        ("body | upper() == 'WARN'", "true"),
        ("body + 's' | len() * 2 > 9 || false ? 'long' : 'short'", r#""long""#),
        ("1 < 2 | string() | len() < 5", "true"),
    ] {
        assert_eq!(evaluate(text).as_deref(), Ok(expected), "{text}");
    }
}

#[test]
fn times_can_be_compared_shifted_and_formatted() {
    for (text, expected) in [
        ("now() > date('2020-01-01') && now().Year() > 2020", "true"),
        ("now() - date('2020-01-01') > duration('24h')", "true"),
        ("date('2023-08-14T02:00:00+02:00') == date('2023-08-14')", "true"),
        ("date('2023-08-14 00:00:01').UnixMilli()", "1691971201000"),
        ("(date('2023-08-14') - date('2023-08-12')).Hours() == 48", "true"),
        ("duration('1h') - duration('90m')", r#""-30m0s""#),
        ("duration('1h') + date('2023-08-14')", r#""2023-08-14 01:00:00 +0000 UTC""#),
        ("date('2023-08-14').In(timezone('Europe/Zurich')).Hour()", "2"),
        (
            "date('14.08.2023', '02.01.2006', 'Europe/Zurich').UTC().Format('Jan 2 15:04')",
            r#""Aug 13 22:00""#,
        ),
        ("(date('2023-10-29', '2006-01-02', 'Europe/Zurich') + duration('12h')).Hour()", "11"),
    ] {
        assert_eq!(evaluate(text).as_deref(), Ok(expected), "{text}");
    }
}

#[test]
fn invalid_expressions_name_their_cause() {
    for (text, expected) in [
        ("{a 1}", "column 4: unexpected '1'"),
        ("{(1): 2}", "expected a string"),
        ("let body = 1; body", "`body` is already defined"),
        ("let a = 1; let a = 2; a", "`a` is already defined"),
        ("let a = a; 1", "`a` is not supported"),
        ("(let a = 1; a) + a", "`a` is not supported"),
        ("let a = 1", "incomplete"),
        ("0x", "not a valid number"),
        ("0x8000000000000000", "not a valid number"),
        ("now(1)", "now() with 1 arguments is not supported"),
        ("now() > '2026'", "a time or a duration on both sides"),
        ("now() > duration('1h')", "cannot compare"),
        ("now() + now()", "expected a duration"),
        ("now().Round(1)", "Round() is not supported"),
        ("now().In(timezone('Mars'))", "unknown time zone"),
        ("let t = now(); t", "cannot hold a time"),
        ("date(body)", "does not match"),
        ("max(duration('9s'), duration('10s'))", "max() does not accept a time"),
    ] {
        let error = evaluate(text).unwrap_err();
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn variables_cannot_grow_without_limit() {
    let doublings: Vec<String> =
        (0..40).map(|slot| format!("let v{} = v{slot} + v{slot};", slot + 1)).collect();
    let text = format!("let v0 = body; {} v40", doublings.concat());

    assert!(evaluate(&text).unwrap_err().contains("steps"));
}
