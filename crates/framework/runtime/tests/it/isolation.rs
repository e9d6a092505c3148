//! Tests validation for editors, which must depend only on the given text.

use runtime::{Isolation, validate_isolated};
use syntax::{Diagnostic, Severity, Stability};

use crate::support::FAMILIES;

fn diagnostics(text: &str) -> Vec<Diagnostic> {
    let files = vec![("f".to_owned(), text.to_owned())];
    let isolation = Isolation { has_pure_validation: |_| true };
    validate_isolated(files, FAMILIES, Stability::Experimental, isolation).into_iter().collect()
}

fn messages(text: &str) -> Vec<String> {
    diagnostics(text).iter().map(ToString::to_string).collect()
}

#[test]
fn environment_is_not_read() {
    // `PATH` is set and is not a number, so reading it would cause an error.
    for text in [
        r#"fake.node "a" { count = sys.env("PATH") }"#,
        r#"fake.node "a" { count = env("PATH") }"#,
        r#"fake.node "a" { count = sys.env("RUNTIME_TEST_NEVER_SET") }"#,
        "declare \"m\" {\nargument \"n\" { }\nfake.node \"a\" { count = argument.n.value }\n}\n\
         m \"x\" { n = sys.env(\"PATH\") }",
        "foreach \"f\" {\ncollection = [sys.env(\"PATH\")]\nvar = \"n\"\n\
         template {\nfake.node \"a\" { count = n }\n}\n}",
    ] {
        assert_eq!(messages(text), [""; 0], "{text}");
    }

    // Other spellings reach the function, which then fails instead of reading the variable.
    let indirect = messages(r#"fake.node "a" { count = sys["env"]("PATH") }"#);
    assert!(indirect.iter().all(|message| message.contains("not evaluated")), "{indirect:?}");
}

#[test]
fn other_arguments_are_checked_next_to_unknown_values() {
    let found = messages("fake.node \"a\" {\nvalue = sys.env(\"PATH\")\ncount = \"many\"\n}");
    assert_eq!(found, ["f:3:9: \"many\" should be number, got string"]);
}

#[test]
fn imported_file_is_not_read() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("token");
    std::fs::write(&path, "hunter2 { }").unwrap();

    let text = format!("import.file \"m\" {{ filename = {path:?} }}\nm.anything \"a\" {{ }}");
    assert_eq!(messages(&text), [""; 0]);
}

#[test]
fn exponential_modules_are_expanded_only_in_part() {
    let mut text = "declare \"m0\" { }\n".to_owned();
    for level in 1..30 {
        let inner = level - 1;
        text += &format!("declare \"m{level}\" {{\nm{inner} \"a\" {{ }}\nm{inner} \"b\" {{ }}\n}}\n");
    }
    text += "m29 \"top\" { }";

    assert_eq!(messages(&text), [""; 0]);
}

#[test]
fn functions_that_multiply_their_input_are_not_evaluated() {
    // No result is a number, so evaluating it would cause an error.
    for call in [
        r#"encoding.to_base64("a")"#,
        r#"encoding.to_json({ a = 1 })"#,
        r#"encoding.url_encode("a")"#,
        r#"encoding.from_yaml("a: b")"#,
        r#"array.combine_maps([{ a = 1 }], [{ a = 1 }], ["a"])"#,
    ] {
        assert_eq!(messages(&format!("fake.node \"a\" {{ count = {call} }}")), [""; 0], "{call}");
    }

    assert_eq!(messages(r#"fake.node "a" { count = string.to_lower("A") }"#).len(), 1);
}

/// Passes `first` through a chain of module instances, each of which applies `step` to its argument `X`.
fn chain(first: &str, step: &str, length: usize) -> String {
    let step = step.replace('X', "argument.x.value");
    let mut text = format!("declare \"m\" {{\nargument \"x\" {{ }}\nexport \"y\" {{ value = {step} }}\n}}\n");

    text += &format!("m \"m0\" {{ x = {first} }}\n");
    for number in 1..length {
        text += &format!("m \"m{number}\" {{ x = m.m{}.y }}\n", number - 1);
    }
    text + &format!("fake.node \"a\" {{ value = m.m{}.y }}\n", length - 1)
}

#[test]
fn values_that_grow_from_module_to_module_end_with_one_warning() {
    let deep = format!("{}X{}", "[".repeat(50), "]".repeat(50));

    for (first, step) in [
        ("\"a\"", "X + X"),
        ("[1]", "array.concat(X, X)"),
        ("1", "[X, X]"),
        ("1", "{ a = X, b = X }"),
        ("1", &deep),
    ] {
        assert_eq!(messages(&chain(first, step, 3)), [""; 0], "{step}");

        let found = diagnostics(&chain(first, step, 100));
        let [warning] = found.as_slice() else { panic!("{step}: {found:?}") };
        assert_eq!(
            (warning.severity, &*warning.message),
            (Severity::Warning, "this value is too large to check")
        );
    }
}

#[test]
fn arguments_that_grow_through_nested_modules_end_with_one_warning() {
    let copies = ["argument.x.value"; 100].join(", ");

    let mut text = "declare \"m0\" {\nargument \"x\" { }\n}\nm6 \"top\" { x = [1] }\n".to_owned();
    for level in 1..=6 {
        let inner = format!("m{} \"a\" {{ x = array.concat({copies}) }}", level - 1);
        text += &format!("declare \"m{level}\" {{\nargument \"x\" {{ }}\n{inner}\n}}\n");
    }

    let found = messages(&text);
    assert!(matches!(found.as_slice(), [only] if only.ends_with("too large to check")), "{found:?}");
}

#[test]
fn many_uses_of_a_large_value_exhaust_the_budget() {
    let found = messages(&chain(&format!("{:?}", "a".repeat(500_000)), "X", 1000));

    assert!(matches!(found.as_slice(), [only] if only.contains("values up to here")), "{found:?}");
}

#[test]
fn large_module_is_expanded_only_a_few_times() {
    let padding = " ".repeat(1 << 20);
    let mut text = format!("declare \"m\" {{{padding}\nfake.node \"a\" {{ count = true }}\n}}\n");
    for number in 0..100 {
        text += &format!("m \"m{number}\" {{ }}\n");
    }

    let found = messages(&text);
    assert!(matches!(found.as_slice(), [only] if only.ends_with("and 3 more)")), "{found:?}");
}

#[test]
fn ordinary_configuration_of_50000_lines_is_checked_to_its_end() {
    let mut text = "fake.node \"n0\" { }\n".to_owned();
    for number in 1..5000 {
        let fields = "a = string.to_lower(\"Some-Text\") + \":9100\",\n".repeat(5);
        text += &format!("fake.node \"n{number}\" {{\nvalue = {{\n{fields}b = fake.node.n0.out,\n}}\n}}\n");
    }

    let references: Vec<String> = (0..1000).map(|number| format!("fake.node.n{number}.out")).collect();
    text += &format!("fake.node \"last\" {{\nvalue = [{}]\ncount = true\n}}", references.join(", "));

    let found = messages(&text);
    assert!(matches!(found.as_slice(), [only] if only.contains("should be number")), "{found:?}");
}
