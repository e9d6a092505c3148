//! The functions `toJSON` and `fromJSON`.

use otlp::JsonNumbers;
use ottl::parsing;

use crate::entry::Value;

const INDENT: &str = "  ";

/// Parses any JSON value. As in Go, all numbers become floats.
pub(super) fn from_json(text: &str) -> Option<Value<'static>> {
    // The parser accepts only arrays and objects.
    let list = format!("[{text}]");
    let Value::List(mut values) = parsing::json(&list, JsonNumbers::Doubles).ok()? else { return None };
    values.pop().filter(|_| values.is_empty()).map(Value::into_owned)
}

/// Formats a value as Expr does: with sorted keys, and with one element per line.
pub(super) fn to_json(value: &Value<'_>) -> String {
    let mut out = String::new();
    write_value(value, 0, &mut out);
    out
}

fn write_value(value: &Value<'_>, depth: usize, out: &mut String) {
    match value {
        Value::List(values) if !values.is_empty() => {
            for (position, value) in values.iter().enumerate() {
                out.push(if position == 0 { '[' } else { ',' });
                start_line(depth + 1, out);
                write_value(value, depth + 1, out);
            }

            start_line(depth, out);
            out.push(']');
        }
        Value::Map(pairs) if !pairs.is_empty() => {
            let mut pairs: Vec<_> = pairs.iter().collect();
            pairs.sort_by(|a, b| a.0.cmp(&b.0));

            for (position, (key, value)) in pairs.into_iter().enumerate() {
                out.push(if position == 0 { '{' } else { ',' });
                start_line(depth + 1, out);
                otlp::json_text(key, out);
                out.push_str(": ");
                write_value(value, depth + 1, out);
            }

            start_line(depth, out);
            out.push('}');
        }
        single_line => single_line.write_json(out),
    }
}

fn start_line(depth: usize, out: &mut String) {
    out.push('\n');
    out.extend(std::iter::repeat_n(INDENT, depth));
}
