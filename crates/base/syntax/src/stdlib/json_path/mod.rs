//! `json_path`: queries a JSON string with a JSONPath expression.

mod filter;
mod operator;

use serde_json::Value as Json;
use serde_json_path::JsonPath;

use super::Arguments;
use super::arguments::bad_argument;
use super::json::{exact_number, parse_json, value};
use crate::value::{CallError, Value};
use filter::Expression;

/// The maximum length of a path, because the parser is recursive.
const MAX_PATH_BYTES: usize = 2048;

/// `json_path(json, path)`: always returns an array. As in Alloy's dialect, the leading `$` is optional,
/// names after a dot may contain characters such as dashes, and filters have more operators than in RFC 9535.
pub(super) fn json_path(arguments: Arguments<'_>) -> Result<Value, CallError> {
    let [json, path] = arguments.strings()?;
    if path.len() > MAX_PATH_BYTES {
        return Err(bad_argument(1, format!("is longer than {MAX_PATH_BYTES} bytes")));
    }
    let json = parse_json(&json)?;
    if path.is_empty() {
        return Ok(Value::array(Vec::new()));
    }
    let parsed = Path::parse(path.trim(), 0)
        .map_err(|rest| bad_argument(1, format!("is not a valid JSONPath: syntax error at `{rest}`")))?;
    let items = parsed.query(&json, &json).into_iter().map(|item| value(item.clone(), &exact_number));
    Ok(Value::array(items.collect()))
}

struct Path(Vec<Step>);

/// One segment of a path. A filter selects all children and keeps those that meet its condition.
struct Step {
    selector: JsonPath,
    condition: Option<Expression>,
}

impl Path {
    /// Parses a path within `depth` levels of filter expressions. The error is the text from the fault on.
    fn parse(path: &str, depth: usize) -> Result<Self, &str> {
        let mut rest = path.strip_prefix(['$', '@']).unwrap_or(path);
        let mut steps = Vec::new();
        while !rest.is_empty() {
            let (prefix, text) = match rest.strip_prefix("..") {
                Some(text) => ("$..", text),
                None => ("$", rest.strip_prefix('.').unwrap_or(rest)),
            };
            let is_bracket = text.starts_with('[');
            let end =
                if is_bracket { bracket_end(text) } else { text.find(['.', '[']).unwrap_or(text.len()) };
            let (segment, after) = text.split_at(end);
            let inside = segment.strip_prefix('[').and_then(|inside| inside.strip_suffix(']'));
            let condition = inside.and_then(|inside| inside.trim_start().strip_prefix('?'));
            let selector = match segment {
                "" => return Err(rest),
                _ if condition.is_some() || segment == "*" => format!("{prefix}[*]"),
                _ if is_bracket => format!("{prefix}{segment}"),
                name => format!("{prefix}[{}]", Json::from(name)),
            };
            steps.push(Step {
                selector: JsonPath::parse(&selector).map_err(|_| rest)?,
                condition: condition.map(|text| Expression::parse(text, depth)).transpose()?,
            });
            rest = after;
        }
        Ok(Self(steps))
    }

    /// Returns the nodes that the path selects from `start`. In filters, `$` refers to `root`.
    fn query<'a>(&self, start: &'a Json, root: &Json) -> Vec<&'a Json> {
        let mut nodes = vec![start];
        for Step { selector, condition } in &self.0 {
            nodes = nodes.into_iter().flat_map(|node| selector.query(node).all()).collect();
            if let Some(condition) = condition {
                nodes.retain(|node| condition.is_true(node, root));
            }
        }
        nodes
    }
}

/// Returns the offset after the matching closing bracket, skipping quoted text and nested brackets.
fn bracket_end(text: &str) -> usize {
    let (mut depth, mut quote, mut escaped) = (0_usize, None, false);
    for (index, character) in text.char_indices() {
        match (quote, character) {
            _ if escaped => escaped = false,
            (Some(_), '\\') => escaped = true,
            (Some(open), close) if open == close => quote = None,
            (Some(_), _) => {}
            (None, '\'' | '"') => quote = Some(character),
            (None, '[') => depth += 1,
            (None, ']') => depth -= 1,
            (None, _) => {}
        }
        if depth == 0 {
            return index + character.len_utf8();
        }
    }
    text.len()
}
