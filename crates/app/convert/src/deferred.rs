//! Expressions that interpret text which is known only at run time. Each function takes a string expression.

/// The characters of YAML's numbers and booleans, except the minus sign. A word of them is always valid YAML.
const LITERAL_CHARACTERS: &str = "0123456789.+_abcdeflorstuxABCDEFLORSTUX";

/// Returns a number or boolean if the text is one, and otherwise the text itself.
pub fn scalar(text: &str) -> String {
    parse_either(&is_number_or_boolean(text), text, &quote(text))
}

/// Like [`scalar`], but also returns a list in brackets or a map in braces.
pub fn scalar_or_flow_collection(text: &str) -> String {
    // Trimming the spaces allows the final line break of a file, and `^` protects one end.
    let trimmed = format!("string.trim_space({text})");
    let opens = format!(r#"string.trim({trimmed} + "^", "[{{") != {trimmed} + "^""#);
    let closes = format!(r#"string.trim("^" + {trimmed}, "]}}") != "^" + {trimmed}"#);

    parse_either(&format!("{} || {opens} && {closes}", is_number_or_boolean(text)), text, &quote(text))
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

/// Returns the items of a YAML list in brackets, or of comma-separated text.
pub fn list(text: &str, item_type: &str) -> String {
    let text = format!("string.trim_space({text})");
    let bracketed = format!(r#""[" + string.trim({text}, "[]") + "]""#);
    if item_type != "string" {
        return format!("encoding.from_yaml({bracketed})");
    }

    // Items such as `*.log` are valid YAML only in quotes.
    let quoted = format!(r#"string.format("[%q]", string.replace({text}, ", ", ","))"#);
    let quoted_items = format!(r#"string.replace({quoted}, ",", "\",\"")"#);

    parse_either(&format!(r#"{text} == "" || {text} == {bracketed}"#), &bracketed, &quoted_items)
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

/// Parses one of two YAML texts. The language has no conditional, so the condition indexes an object.
fn parse_either(condition: &str, if_true: &str, if_false: &str) -> String {
    let choices = format!(r#"{{"true" = {if_true}, "false" = {if_false}}}"#);

    format!(r#"encoding.from_yaml({choices}[string.format("%v", {condition})])"#)
}
