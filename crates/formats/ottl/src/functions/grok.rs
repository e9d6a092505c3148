//! `ExtractGrokPatterns`: regular expressions in which `%{PATTERN:field:type}` refers to a named pattern.

use std::borrow::Cow;

use otlp::Value;

use super::ParameterType::{self, BoolLiteral, Text, TextLiteralList};
use super::parse::insert;
use super::pattern::Pattern;
use super::{Arguments, FunctionDef, converter, optional, required};
use crate::datum::Datum;
use crate::error::RunError;
use crate::path::EvalContext;

pub(super) const FUNCTIONS: &[FunctionDef] = &[converter(
    "ExtractGrokPatterns",
    &[
        required("target", Text),
        required("pattern", ParameterType::Grok),
        optional("named_captures_only", BoolLiteral),
        optional("pattern_definitions", TextLiteralList),
    ],
    extract,
)];

const BUILTIN_PATTERNS: &str = concat!(include_str!("grok.txt"), "\n", include_str!("grok_products.txt"));
/// Limits on expansion, because definitions can be cyclic or grow exponentially. Real patterns nest six
/// levels deep and expand to a few kilobytes.
const MAX_DEPTH: usize = 32;
const MAX_BYTES: usize = 1 << 20;
/// The name prefix of generated capture groups, which is followed by an index.
const GROUP: &str = "grok__";

/// A compiled pattern.
#[derive(Clone, Debug)]
pub(super) struct Grok {
    pattern: Pattern,
    /// The group number, name and type of each field.
    fields: Vec<(usize, String, String)>,
}

/// The state of a pattern's expansion.
struct Expansion<'a> {
    definitions: &'a [Box<str>],
    is_named_only: bool,
    out: String,
    /// The field name and type of each generated group.
    fields: Vec<(&'a str, &'a str)>,
}

impl<'a> Expansion<'a> {
    fn write(&mut self, pattern: &'a str, depth: usize) -> Result<(), String> {
        if depth > MAX_DEPTH || self.out.len() > MAX_BYTES {
            return Err("the pattern expands too far: definitions must not be cyclic".to_owned());
        }
        let mut rest = pattern;
        while let Some((before, after)) = rest.split_once("%{") {
            self.out.push_str(before);
            let is_reference_char = |c: char| c.is_ascii_alphanumeric() || "_:.+".contains(c);
            let Some((reference, after)) =
                after.split_once('}').filter(|(inner, _)| inner.chars().all(is_reference_char))
            else {
                self.out.push_str("%{");
                rest = after;
                continue;
            };
            let mut parts = reference.splitn(3, ':');
            let name = parts.next().unwrap_or_default();
            let default_field = if self.is_named_only { None } else { Some(name) };
            match parts.next().or(default_field) {
                Some(field) => {
                    self.out.push_str(&format!("(?P<{GROUP}{}>", self.fields.len()));
                    self.fields.push((field, parts.next().unwrap_or("string")));
                }
                None => self.out.push_str("(?:"),
            }
            self.write(self.definition(name)?, depth + 1)?;
            self.out.push(')');
            rest = after;
        }
        self.out.push_str(rest);
        Ok(())
    }

    fn definition(&self, name: &str) -> Result<&'a str, String> {
        let match_line = |line: &'a str| line.strip_prefix(name)?.strip_prefix('=');
        let custom = self.definitions.iter().rev().find_map(|line| match_line(line));
        custom.or_else(|| BUILTIN_PATTERNS.lines().find_map(match_line)).ok_or_else(|| {
            format!("unknown pattern `{name}`; define it in the fourth argument, such as `[\"{name}=…\"]`")
        })
    }
}

impl Grok {
    /// Compiles a pattern with the options in the call's other arguments.
    pub(super) fn new(text: &str, arguments: &Arguments) -> Result<Self, String> {
        let (is_named_only, definitions) =
            (arguments.bool_literal(2).unwrap_or(false), arguments.text_literals(3));
        if definitions.iter().any(|definition| !definition.contains('=')) {
            return Err("a definition must have the form `NAME=PATTERN`".to_owned());
        }
        let mut expansion = Expansion { definitions, is_named_only, out: String::new(), fields: Vec::new() };
        expansion.write(text, 0)?;
        let pattern = Pattern::new(&expansion.out)?;
        let field = |(group, name): (usize, &Option<Box<str>>)| {
            let name = name.as_deref()?;
            let custom =
                name.strip_prefix(GROUP).and_then(|at| expansion.fields.get(at.parse::<usize>().ok()?));
            let (name, kind) = custom.copied().unwrap_or((name, "string"));
            // The reference implementation encodes a dot in a group name as `___`.
            Some((group, name.replace("___", "."), kind.to_owned()))
        };
        let fields: Vec<_> = pattern.names.iter().enumerate().filter_map(field).collect();
        if is_named_only && fields.is_empty() {
            return Err("the pattern must have a field, such as `%{WORD:name}`".to_owned());
        }
        Ok(Self { pattern, fields })
    }
}

/// Extracts the fields, omitting those with an empty match.
fn extract<'v>(arguments: &'v Arguments, eval_context: EvalContext<'_, 'v>) -> Result<Datum<'v>, RunError> {
    let grok = match arguments.grok(1) {
        Some(grok) => Cow::Borrowed(grok),
        None => Cow::Owned(Grok::new(&arguments.text(1, eval_context)?, arguments)?),
    };
    let text = arguments.text(0, eval_context)?;
    let mut pairs = Vec::new();
    let Some(captures) = grok.pattern.regex.captures(&text) else {
        return Ok(Datum::Plain(Value::Map(pairs)));
    };
    for (group, name, kind) in &grok.fields {
        if let Some(part) = captures.get(*group).filter(|part| !part.is_empty()) {
            let value = parse_typed(part.as_str(), kind)
                .ok_or_else(|| format!("the value captured for `{name}` is not a valid `{kind}`"))?;
            insert(&mut pairs, name, value);
        }
    }
    Ok(Datum::Plain(Value::Map(pairs)))
}

fn parse_typed(text: &str, kind: &str) -> Option<Value<'static>> {
    match (kind, text) {
        ("string", _) => Some(text.to_owned().into()),
        ("int" | "long", _) => text.parse().ok().map(Value::Int),
        ("float" | "double", _) => go_compat::float::parse(text).map(Value::Double),
        ("bool" | "boolean", "1" | "t" | "T" | "true" | "True" | "TRUE") => Some(Value::Bool(true)),
        ("bool" | "boolean", "0" | "f" | "F" | "false" | "False" | "FALSE") => Some(Value::Bool(false)),
        _ => None,
    }
}
