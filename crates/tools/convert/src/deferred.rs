//! Expressions that interpret text which is known only at run time. Each function takes a string expression.

/// The characters of YAML's numbers and booleans, except the minus sign. A word of them is always valid YAML.
const LITERAL_CHARACTERS: &str = "0123456789.+_abcdeflorstuxABCDEFLORSTUX";
/// YAML that starts with one of these characters is a string or invalid.
const TEXT_INDICATORS: &str = "@*%`|>,]}";

/// Returns a number or boolean if the text is one, and otherwise the text itself.
pub fn scalar(text: &str) -> String {
    parse_either(&is_number_or_boolean(text), text, &quote(text))
}

/// Returns the number, boolean, list or map that the text is in YAML, and otherwise the text itself. Fails to
/// evaluate for invalid YAML, unless its first character already rules out those types.
pub fn any_value(text: &str) -> String {
    // `string.trim` works on both ends, so `^` protects the last character.
    let guarded = format!(r#"{text} + "^""#);
    let is_text = format!(r#"string.trim({guarded}, "{TEXT_INDICATORS}") != {guarded}"#);
    let parsed = parse_either(&is_text, r#""""#, text);

    // A string keeps its quotes, comments and line breaks, which parsing removes.
    let type_name = format!(r#"string.replace(string.format("%T", {parsed}), "<nil>", "string")"#);
    choose(&format!(r#"{type_name} == "string""#), text, &parsed)
}

fn quote(text: &str) -> String {
    format!(r#"string.format("%q", {text})"#)
}

/// Returns a condition that holds for every number and boolean, and only for valid YAML.
fn is_number_or_boolean(text: &str) -> String {
    let is_word = format!(r#"string.trim(string.trim_prefix({text}, "-"), "{LITERAL_CHARACTERS}") == """#);
    // YAML reads an empty text as null, and `-` and `...` as structure.
    let has_content = format!(r#"string.trim({text}, "-.") != """#);

    format!("{is_word} && {has_content}")
}

/// Returns the items of a YAML list in block style or in brackets, or of comma-separated text.
pub fn list(text: &str, item_type: &str) -> String {
    let trimmed = format!("string.trim_space({text})");

    // Comments can precede the first item, so any line that starts with a dash counts.
    let lines = format!(r#""\n" + string.replace({trimmed}, "  ", "")"#);
    let is_block = format!(r#"string.replace({lines}, "\n- ", "") != {lines}"#);

    parse_either(&is_block, text, &flow_list(&trimmed, item_type))
}

/// Returns the YAML for a list in brackets, or for comma-separated text.
fn flow_list(text: &str, item_type: &str) -> String {
    let bracketed = format!(r#""[" + string.trim({text}, "[]") + "]""#);
    if item_type != "string" {
        return bracketed;
    }

    // Items such as `*.log` are valid YAML only in quotes.
    let quoted = format!(r#"string.format("[%q]", string.replace({text}, ", ", ","))"#);
    let quoted_items = format!(r#"string.replace({quoted}, ",", "\",\"")"#);

    choose(&format!(r#"{text} == "" || {text} == {bracketed}"#), &bracketed, &quoted_items)
}

/// Returns the host and the port of `HOST:PORT`. The port fails to evaluate if it is missing.
pub fn host_and_port(text: &str) -> (String, String) {
    // `string.trim` works on both ends, so `^` protects the leading digits of the host.
    let guarded = format!(r#""^" + {text}"#);
    let before_port = format!(r#"string.trim_suffix(string.trim({guarded}, "0123456789"), ":")"#);

    let host = format!(r#"string.trim({before_port}, "^[]")"#);
    let port = format!(r#"encoding.from_json(string.trim_prefix({guarded}, {before_port} + ":"))"#);
    (host, port)
}

/// Parses one of two YAML texts.
fn parse_either(condition: &str, if_true: &str, if_false: &str) -> String {
    format!("encoding.from_yaml({})", choose(condition, if_true, if_false))
}

/// Selects one of two values. The language has no conditional, so the condition indexes an object.
fn choose(condition: &str, if_true: &str, if_false: &str) -> String {
    format!(r#"{{"true" = {if_true}, "false" = {if_false}}}[string.format("%v", {condition})]"#)
}
