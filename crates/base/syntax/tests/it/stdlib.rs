//! Table-driven tests of the standard library.

use crate::expressions::{error, evaluate, evaluate_in, value, warnings};
use syntax::{Severity, Stability, StdlibOptions, stdlib};

fn assert_values(table: &[(&str, &str)]) {
    for (expression, expected) in table {
        assert_eq!(value(expression), *expected, "{expression}");
    }
}

fn assert_errors(table: &[(&str, &str)]) {
    for (expression, expected) in table {
        assert_eq!(error(expression), *expected, "{expression}");
    }
}

#[test]
fn constants_use_go_names() {
    assert_values(&[("constants.version", "\"v1.2.3\"")]);
    if cfg!(all(target_os = "linux", target_arch = "x86_64")) {
        assert_values(&[("constants.os", "\"linux\""), ("constants.arch", "\"amd64\"")]);
        assert_ne!(value("constants.hostname"), "\"\"");
    }
}

#[test]
fn empty_version_defaults_to_v0() {
    let scope = stdlib::root(&StdlibOptions::default());
    assert_eq!(evaluate_in("constants.version", &scope).unwrap().to_string(), "\"v0.0.0\"");
}

#[test]
fn unset_environment_variable_is_empty() {
    let path = std::env::var("PATH").unwrap();
    assert_eq!(evaluate("sys.env(\"PATH\")").unwrap().as_str(), Some(path.as_str()));
    assert_values(&[
        ("sys.env(\"SURELY_NOT_SET_ANYWHERE\")", "\"\""),
        ("sys.env(\"\")", "\"\""),
        ("sys.env(\"A=B\")", "\"\""),
    ]);
}

#[test]
fn coalesce_skips_empty_values() {
    assert_values(&[
        ("coalesce()", "null"),
        ("coalesce(null, 0, false, \"\", [], {}, 5, 6)", "5"),
        ("coalesce(null, 0)", "0"),
        ("coalesce(null)", "null"),
        ("coalesce(open)", "\"open\""),
        ("coalesce(0.0, \"b\")", "\"b\""),
    ]);
}

#[test]
fn nonsensitive_reveals_secrets_and_accepts_strings() {
    assert_values(&[
        ("convert.nonsensitive(secret)", "\"hunter2\""),
        ("convert.nonsensitive(closed)", "\"hunter3\""),
        ("convert.nonsensitive(\"plain\")", "\"plain\""),
    ]);
}

#[test]
fn paths_are_joined_and_cleaned() {
    assert_values(&[
        (r#"file.path_join("a", "b", "../c")"#, "\"a/c\""),
        (r#"file.path_join("/a/", "/b")"#, "\"/a/b\""),
        (r#"file.path_join("", "a", "")"#, "\"a\""),
        (r#"file.path_join("", "")"#, "\"\""),
        (r"file.path_join()", "\"\""),
        (r#"file.path_join("a/./b//c/..")"#, "\"a/b\""),
        (r#"file.path_join("../x", "..")"#, "\"..\""),
        (r#"file.path_join("/..", "a")"#, "\"/a\""),
        (r#"file.path_join("a", "..")"#, "\".\""),
        (r#"file.path_join("/")"#, "\"/\""),
    ]);
}

#[test]
fn arrays_are_concatenated() {
    assert_values(&[
        ("array.concat()", "[]"),
        ("array.concat([1], [2, 3], [])", "[1, 2, 3]"),
        ("array.concat([1])", "[1]"),
    ]);
    assert_errors(&[
        ("array.concat([1], 2)", "2 should be array, got number"),
        ("array.concat([1], null)", "null should be array, got null"),
    ]);
}

#[test]
fn combine_maps_merges_on_equal_keys_and_prefers_right() {
    assert_values(&[
        (
            r#"array.combine_maps([{a = "1", b = 2}, {a = "2"}], [{a = "1", b = 3}], ["a"])"#,
            r#"[{a = "1", b = 3}]"#,
        ),
        (r#"array.combine_maps([{a = 1}], [{b = 1}], ["a"])"#, "[]"),
        // Numbers of different kinds differ.
        (r#"array.combine_maps([{a = 1}], [{a = 1.0}], ["a"])"#, "[]"),
        // As in Alloy, the left object is emitted once per non-matching pair.
        (
            r#"array.combine_maps([{a = "1"}], [{a = "2"}, {a = "1"}, {a = "3"}], ["a"], true)"#,
            r#"[{a = "1"}, {a = "1"}, {a = "1"}]"#,
        ),
        (r#"array.combine_maps([{a = 1}], [], ["a"], true)"#, "[]"),
    ]);
    assert_errors(&[
        (r"array.combine_maps([{a = 1}], [{a = 1}], [])", "[] must list at least one key to compare"),
        (r"array.combine_maps([{a = 1}], [{a = 1}])", "array.combine_maps expected 3 or 4 args, got 2"),
        (r#"array.combine_maps([1], [{a = 1}], ["a"])"#, "1 should be object, got number"),
        (r#"array.combine_maps([], [], ["a"], 1)"#, "1 should be bool, got number"),
    ]);
}

#[test]
fn objects_are_grouped_in_order_of_appearance() {
    assert_values(&[
        (
            r#"array.group_by([{a = "y", n = 1}, {a = "x"}, {a = "y", n = 2}], "a", false)"#,
            r#"[{a = "y", items = [{a = "y", n = 1}, {a = "y", n = 2}]}, {a = "x", items = [{a = "x"}]}]"#,
        ),
        (r#"array.group_by([{b = "x"}], "a", true)"#, "[]"),
        (r#"array.group_by([{b = "x"}], "a", false)"#, r#"[{a = "", items = [{b = "x"}]}]"#),
        (r#"array.group_by([], "a", false)"#, "[]"),
    ]);
    assert_errors(&[
        (r#"array.group_by([{a = 1}], "a", false)"#, "1 should be string, got number"),
        (r#"array.group_by([], "a")"#, "array.group_by expected 3 args, got 2"),
        (r"array.group_by([], 1, false)", "1 should be string, got number"),
    ]);
}

#[test]
fn json_numbers_are_floats_and_yaml_keeps_integers() {
    assert_values(&[
        (r"encoding.from_json(`{`+`}`)", "{}"),
        (
            r#"encoding.from_json(`{"a": 1, "b": [true, null, "x", 1.5]}`)"#,
            r#"{a = 1, b = [true, null, "x", 1.5]}"#,
        ),
        (r#"string.format("%T", encoding.from_json("1"))"#, "\"float64\""),
        (r#"string.format("%T", encoding.from_yaml("1"))"#, "\"int\""),
        (
            "encoding.from_yaml(`a: 1\nb: [x, 2.5, true, ~]\nc:\n  - d: e`)",
            "{a = 1, b = [\"x\", 2.5, true, null], c = [{d = \"e\"}]}",
        ),
        // YAML 1.2 has two booleans; leading zeros are octal.
        (
            "encoding.from_yaml(`a: yes\nb: on\nc: TRUE\nd: 010\ne: 0x10`)",
            "{a = \"yes\", b = \"on\", c = true, d = 8, e = 16}",
        ),
        ("encoding.from_yaml(`x: &d {a: 1}\ny:\n  <<: *d\n  b: 2`)", "{x = {a = 1}, y = {a = 1, b = 2}}"),
        ("encoding.from_yaml(``)", "null"),
        ("encoding.from_yaml(`{a: [tRUE, 09], 08: 08}`)[\"08\"] == 8", "true"),
        ("encoding.from_yaml(`[tRUE, nULL, -09]`)", r#"["tRUE", "nULL", -9]"#),
        ("encoding.from_yaml(`18446744073709551616`) > 1e19", "true"),
        ("encoding.from_yaml(`a: 1\n---\nb: [`)", "{a = 1}"),
        (
            "encoding.from_yaml(`a: 2020-01-01\nb: '2020-01-01'`)",
            "{a = \"2020-01-01T00:00:00Z\", b = \"2020-01-01\"}",
        ),
    ]);
    assert!(error("encoding.from_json(\"nope\")").starts_with("\"nope\" is not valid JSON: "));
    assert!(error("encoding.from_yaml(\"a: [\")").starts_with("\"a: [\" is not valid YAML: "));
}

#[test]
fn to_json_matches_go_output() {
    assert_values(&[
        (
            r#"encoding.to_json({b = "x<y>&", a = [1, 2.5, null, true], c = {d = 1e21, e = 1e20, f = 0.000001, g = 1e-7}})"#,
            r#""{\"a\":[1,2.5,null,true],\"b\":\"x\\u003cy\\u003e\\u0026\",\"c\":{\"d\":1e+21,\"e\":100000000000000000000,\"f\":0.000001,\"g\":1e-7}}""#,
        ),
        ("encoding.to_json({})", "\"{}\""),
    ]);
    assert_errors(&[
        ("encoding.to_json([1])", "[1] should be object, got array"),
        (
            "encoding.to_json({a = secret})",
            "{a = secret} secrets may not be converted into strings; use convert.nonsensitive() to \
             convert explicitly",
        ),
    ]);
}

#[test]
fn base64_is_padded_and_decodes_to_bytes() {
    assert_values(&[
        (r#"encoding.from_base64("aGVsbG8=")"#, "\"hello\""),
        (r#"encoding.from_base64("aGVs\nbG8=")"#, "\"hello\""),
        (r#"encoding.to_base64("hello?>")"#, "\"aGVsbG8/Pg==\""),
        (r#"encoding.to_URLbase64("hello?>")"#, "\"aGVsbG8_Pg==\""),
        (r#"encoding.from_URLbase64("aGVsbG8_Pg==")"#, "\"hello?>\""),
        (r#"encoding.to_base64(encoding.from_base64("//8="))"#, "\"//8=\""),
        // Passing an argument is an assignment, so bytes are converted to a string.
        (r#"string.join([encoding.from_base64("YQ==")], "")"#, "\"a\""),
    ]);
    assert!(error(r#"encoding.from_base64("aGVsbG8")"#).contains("is not valid base64"));
    assert!(error(r#"encoding.from_base64("aGVsbG8=") + "x""#).contains("is bytes"));
    assert!(error(r#"string.trim_space(encoding.from_base64("//8="))"#).ends_with("is not valid UTF-8 text"));
}

#[test]
fn urls_are_encoded_like_forms() {
    assert_values(&[
        (r#"encoding.url_encode("a b&c=d/é~-_.*")"#, "\"a+b%26c%3Dd%2F%C3%A9~-_.%2A\""),
        (r#"encoding.url_decode("a+b%26c%3dd")"#, "\"a b&c=d\""),
    ]);
    assert_errors(&[
        (r#"encoding.url_decode("%zz")"#, r#""%zz" invalid URL escape "%zz""#),
        (r#"encoding.url_decode("100%")"#, r#""100%" invalid URL escape "%""#),
    ]);
}

#[test]
fn json_paths_always_yield_a_list() {
    let json = r#"`{"a": [{"b": 1, "n": "x"}, {"b": 2.5}], "c-d": {"e": null}, "0": 5}`"#;
    for (path, expected) in [
        ("$.a[*].b", "[1, 2.5]"),
        (".a[*].b", "[1, 2.5]"),
        ("a[1].b", "[2.5]"),
        ("$.a[-1].b", "[2.5]"),
        ("$.a[0:1].b", "[1]"),
        ("$..b", "[1, 2.5]"),
        ("$.a[?(@.b > 1)].b", "[2.5]"),
        ("$.a[?(@.n == 'x')].b", "[1]"),
        ("$.a[?(@.n)].b", "[1]"),
        ("$.a[0]['b','n']", "[1, \"x\"]"),
        ("$.a[?(@.n =~ /^[x-z]$/)].b", "[1]"),
        ("$.a[?(@.b > 2 || @['n'] =~ 'x')].b", "[1, 2.5]"),
        (r"$.a[?(@.n ~= /\w/ && @.n =~ /x/)].b", "[1]"),
        (r"$.a[?(@.n =~ /\//)].b", "[]"),
        ("$.nope", "[]"),
        ("$.c-d.e", "[null]"),
        ("$.0", "[5]"),
        ("", "[]"),
    ] {
        assert_eq!(value(&format!("json_path({json}, {path:?})")), expected, "{path}");
    }
    assert_eq!(error("json_path(`{}`, `$[`)"), "`$[` is not a valid JSONPath: syntax error at `[`");
    assert!(error("json_path(`nope`, `$.a`)").contains("is not valid JSON"));
}

#[test]
fn string_functions_match_go() {
    assert_values(&[
        (r#"string.join(["a", 1, 2.5], ",")"#, "\"a,1,2.5\""),
        (r#"string.join([], ",")"#, "\"\""),
        (r#"string.replace("abcabc", "b", "X")"#, "\"aXcaXc\""),
        (r#"string.replace("abc", "", "-")"#, "\"-a-b-c-\""),
        (r#"string.split("a,b,", ",")"#, r#"["a", "b", ""]"#),
        (r#"string.split("aé", "")"#, r#"["a", "é"]"#),
        (r#"string.split("", "")"#, "[]"),
        (r#"string.split("", ",")"#, r#"[""]"#),
        (r#"string.to_lower("ÀÉİΣ")"#, "\"àéiσ\""),
        (r#"string.to_upper("straße")"#, "\"STRAßE\""),
        (r#"string.trim("xyabcyx", "xy")"#, "\"abc\""),
        (r#"string.trim("abc", "")"#, "\"abc\""),
        (r#"string.trim_prefix("abcabc", "abc")"#, "\"abc\""),
        (r#"string.trim_suffix("abcabc", "abc")"#, "\"abc\""),
        (r#"string.trim_space("\t a b \n")"#, "\"a b\""),
    ]);
    assert_errors(&[
        (r#"string.join(",", ["a"])"#, r#""," should be array, got string"#),
        (r#"string.join([true], ",")"#, "true should be string, got bool"),
        ("string.trim_space()", "string.trim_space expected 1 args, got 0"),
        (r#"string.trim_space("a", "b")"#, "string.trim_space expected 1 args, got 2"),
        (
            "string.trim_space(secret)",
            "secret secrets may not be converted into strings; use convert.nonsensitive() to convert \
             explicitly",
        ),
        ("string.format()", "string.format expected at least 1 args, got 0"),
    ]);
}

#[test]
fn format_reports_errors_in_its_result() {
    for (format, arguments, expected) in [
        ("%d|%5d|%-5d|%05d|%+d|% d", "1, 2, 3, 4, 5, 6", "1|    2|3    |00004|+5| 6"),
        ("%x %X %#x %o %b %c %q %U", "255, 255, 255, 8, 5, 65, 65, 65", "ff FF 0xff 10 101 A 'A' U+0041"),
        ("%f %.2f %e %g %v", "1.5, 1.5, 1.5, 1.5, 1000000.0", "1.500000 1.50 1.500000e+00 1.5 1e+06"),
        (
            "%s %q %10s|%-4s|%.2s %x",
            r#""a", "b\"", "c", "d", "efg", "hi""#,
            "a \"b\\\"\"          c|d   |ef 6869",
        ),
        ("%t %v %v", "true, false, null", "true false <nil>"),
        ("%v %v", "[1, \"a\", null], {b = 1, a = [true]}", "[1 a <nil>] map[a:[true] b:1]"),
        ("%#v", "[1, \"a\"]", "[]interface {}{1, \"a\"}"),
        ("%T %T %T", "1, 1.5, \"a\"", "int float64 string"),
        ("%d", "\"x\"", "%!d(string=x)"),
        ("%s", "5", "%!s(int=5)"),
        ("%s", "", "%!s(MISSING)"),
        ("%s", "\"a\", 1", "a%!(EXTRA int=1)"),
        ("100%", "", "100%!(NOVERB)"),
        ("%%", "", "%"),
        ("%z", "1", "%!z(int=1)"),
        ("%[2]d %[1]d", "1, 2", "2 1"),
        ("%[3]d", "1", "%!d(BADINDEX)"),
        ("%*d|%-*d|", "4, 1, 4, 2", "   1|2   |"),
        ("%.*f", "1, 2.25", "2.2"),
        ("%*d", "\"x\", 1", "%!(BADWIDTH)1"),
    ] {
        let comma = if arguments.is_empty() { "" } else { ", " };
        let evaluated = evaluate(&format!("string.format({format:?}{comma}{arguments})")).unwrap();
        assert_eq!(evaluated.as_str(), Some(expected), "{format} of {arguments}");
    }
}

#[test]
fn formatting_a_secret_yields_a_secret() {
    for expression in [
        "string.format(\"Bearer %s\", secret)",
        "string.format(\"%v\", [closed])",
        "string.format(\"%v\", {a = secret})",
        "string.format(\"x\", secret)",
    ] {
        assert_eq!(value(expression), "(secret)", "{expression}");
    }
    assert_eq!(value("convert.nonsensitive(string.format(\"Bearer %s\", secret))"), "\"Bearer hunter2\"");
    assert_eq!(value("string.format(\"%s\", open)"), "\"open\"");
}

#[test]
fn result_size_is_limited() {
    // Each call multiplies the length: without a bound the last one would need 10^12 bytes.
    let a = "\"aaaaaaaaaa\"";
    let squared = format!("string.replace({a}, \"\", {a})");
    let larger = format!("string.replace(string.replace({squared}, \"\", {squared}), \"\", {squared})");
    let largest = format!("string.replace({larger}, \"\", {larger})");
    assert!(error(&largest).ends_with("result exceeds 67108864 bytes"), "{}", error(&largest));
}

#[test]
fn deprecated_names_work_and_warn() {
    for (expression, old, new) in [
        ("env(\"NOT_SET_EITHER\")", "env", "sys.env"),
        ("nonsensitive(secret)", "nonsensitive", "convert.nonsensitive"),
        ("concat([1], [2])", "concat", "array.concat"),
        ("json_decode(\"1\")", "json_decode", "encoding.from_json"),
        ("yaml_decode(\"1\")", "yaml_decode", "encoding.from_yaml"),
        ("base64_decode(\"YQ==\")", "base64_decode", "encoding.from_base64"),
        ("format(\"%s\", \"a\")", "format", "string.format"),
        ("join([\"a\"], \"\")", "join", "string.join"),
        ("replace(\"a\", \"a\", \"b\")", "replace", "string.replace"),
        ("split(\"a\", \"a\")", "split", "string.split"),
        ("to_lower(\"A\")", "to_lower", "string.to_lower"),
        ("to_upper(\"a\")", "to_upper", "string.to_upper"),
        ("trim(\"a\", \"a\")", "trim", "string.trim"),
        ("trim_prefix(\"a\", \"a\")", "trim_prefix", "string.trim_prefix"),
        ("trim_suffix(\"a\", \"a\")", "trim_suffix", "string.trim_suffix"),
        ("trim_space(\"a\")", "trim_space", "string.trim_space"),
    ] {
        let diagnostics = warnings(expression);
        assert_eq!(diagnostics.len(), 1, "{expression}");
        let warning = diagnostics.iter().next().unwrap();
        assert_eq!(warning.severity, Severity::Warning);
        assert_eq!(warning.message, format!("{old:?} is deprecated; use {new:?} instead"));
        assert!(stdlib::is_name(old));
    }
    assert!(warnings("string.trim_space(\"a\")").is_empty());
}

#[test]
fn namespaced_functions_have_no_top_level_alias() {
    for name in ["combine_maps", "group_by", "to_json", "url_encode", "url_decode", "path_join"] {
        assert_eq!(error(name), format!("identifier {name:?} does not exist"));
        assert!(!stdlib::is_name(name));
    }
}

#[test]
fn user_name_shadows_stdlib_without_warning() {
    let warnings = syntax::Warnings::new();
    let scope = crate::expressions::scope().with("env", syntax::Value::Bool(true)).with_warnings(&warnings);
    assert_eq!(evaluate_in("env", &scope).unwrap().to_string(), "true");
    assert!(warnings.take().is_empty());
    assert!(stdlib::is_name("env"));
}

#[test]
fn experimental_functions_are_gated_at_load_and_at_call() {
    let message = "function \"array.group_by\" is at stability level \"experimental\", which is below the minimum \
                   allowed stability level \"generally-available\". Use --stability.level command-line flag to enable \
                   \"experimental\" features";
    let scope = stdlib::root(&StdlibOptions::default());
    let errors = evaluate_in("array.group_by([], \"a\", true)", &scope).unwrap_err();
    assert_eq!(errors.iter().next().unwrap().message, format!("array.group_by {message}"));

    let (file, _) = syntax::parse("", "x = array.group_by([], \"a\", true)\ny = array.concat([])");
    let stability_errors: Vec<Option<String>> = syntax::references_in_body(&file.body)
        .iter()
        .map(|reference| stdlib::stability_error(reference, Stability::GenerallyAvailable))
        .collect();
    assert_eq!(stability_errors, [Some(message.to_owned()), None]);
    let references = syntax::references_in_body(&file.body);
    assert_eq!(stdlib::stability_error(&references[0], Stability::Experimental), None);
}
