//! Tests of JMESPath expressions.

use super::Expression;
use crate::testing::run;

#[test]
fn replace_fails_if_the_result_is_too_large() {
    let line = format!(r#"{{"text":"{}"}}"#, "a".repeat(3000));
    let stages = r#"
            stage.json { expressions = {out = "replace(text, 'a', text)"} }
            stage.output { source = "out" }
        "#;
    assert_eq!(run(stages, &[line.as_str()]).lines()[0].len(), line.len());
}

#[test]
fn community_functions_are_evaluated() {
    let line = r#"{"level":"Warn","path":"a/b/c","padded":" x ","object":{"k":"v"}}"#;
    for (expression, expected) in [
        ("lower(level)", "warn"),
        ("upper(level)", "WARN"),
        ("trim(padded)", "x"),
        ("trim_left(path, '/a')", "b/c"),
        ("pad_left(level, `6`, '0')", "00Warn"),
        ("find_last(path, '/')", "3"),
        ("replace(path, '/', '_', `1`)", "a_b/c"),
        ("split(path, '/')[1]", "b"),
        ("split(level, '', `1`)", r#"["W","arn"]"#),
        ("items(object)", r#"[["k","v"]]"#),
        ("from_items(zip(values(object), keys(object)))", r#"{"v":"k"}"#),
        ("lower(missing)", line),
    ] {
        let stages = format!(
            "stage.json {{ expressions = {{out = {}}} }}\nstage.output {{ source = \"out\" }}",
            syntax::quoted(expression)
        );
        assert_eq!(run(&stages, &[line]).lines(), [expected], "{expression}");
    }
}

#[test]
fn community_grammar_is_evaluated() {
    let document = serde_json::json!({
        "text": "done", "n": 7, "a": [{"k": "x", "v": 2}, {"k": "y", "v": 1.0}, {"k": "x", "v": 3}],
    });
    for (expression, expected) in [
        ("$.text", r#""done""#),
        ("n * `1000` - `1`", "6999"),
        ("[n // `2`, n % `2`, -n, n / `2`]", "[3,1,-7,3.5]"),
        ("headers.user-agent", "null"),
        ("[text[1:3], text[::-1]]", r#"["on","enod"]"#),
        ("let $least = `2` in a[?v >= $least].v", "[2,3]"),
        ("a[?v == `1`].k | [0]", r#""y""#),
        ("a[*].[k, $.n][] | [-2:]", r#"["x",7]"#),
        ("group_by(a, &k).x[].v", "[2,3]"),
        ("{most: max_by(a, &v).v, sum: sum(map(&v, a))}", r#"{"most":3,"sum":6}"#),
        ("join('\\'', sort_by(a, &v)[*].k)", r#""y'x'x""#),
        ("!missing && (missing || text)", r#""done""#),
    ] {
        let result = Expression::compile(expression).unwrap().search(&document).unwrap();
        assert_eq!(result.to_string(), expected, "{expression}");
    }
}

#[test]
fn invalid_expressions_are_reported() {
    for expression in ["a.".to_owned(), "a + 1".to_owned(), "(".repeat(500), "a.".repeat(500) + "a"] {
        assert!(Expression::compile(&expression).is_err(), "{expression}");
    }
    assert!(Expression::compile("lowr(a)").unwrap().into_warning().unwrap().contains("lowr does not exist"));
}
