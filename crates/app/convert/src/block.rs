//! Builds blocks from YAML sections. The component's schema determines the valid keys, nested blocks, order,
//! and the defaults that can be omitted.

use std::collections::HashMap;
use std::sync::Arc;

use component::Registration;
use syntax::{Diagnostics, Field, FieldKind, Schema, Stability, Statement, StdlibOptions, quoted, stdlib};

use super::Report;
use super::expression::{expression, label_of};
use super::spelling::{self, Arguments, IF_SAID};
use super::yaml::{Node, Section, Value};

/// The prefixes of references to other components, whose values are unknown during conversion.
const FAMILIES: [&str; 5] = ["prometheus", "discovery", "loki", "local", "otelcol"];

/// How a format's sections differ from the blocks that they become.
pub struct Dialect {
    /// Renamed keys, as pairs of source key and argument.
    pub names: &'static [(&'static str, &'static str)],
    /// Blocks whose arguments are one level higher in the source format.
    pub inner: &'static [&'static str],
}

/// A body that is being written.
#[derive(Clone, Debug, Default)]
pub struct Body {
    label: Option<String>,
    /// Its line in the source file, or 0 if unknown.
    line: usize,
    parts: Vec<Part>,
}

#[derive(Clone, Debug)]
struct Part {
    name: String,
    written: Written,
    /// Whether it is written even if it equals the default.
    stays: bool,
}

#[derive(Clone, Debug)]
enum Written {
    /// An expression with its source line, or 0.
    Expression(String, usize),
    Block(Body),
}

/// Output text, with the source line (or 0) of each of its lines.
#[derive(Default)]
struct Text {
    text: String,
    origins: Vec<usize>,
}

impl Text {
    fn add(&mut self, lines: &str, origin: usize) {
        self.text += lines;
        self.origins.extend(lines.matches('\n').map(|_| origin));
    }
}

impl Body {
    /// Creates an empty body for the given source line.
    pub fn at(line: usize) -> Self {
        Self { line, ..Self::default() }
    }

    /// Adds an attribute from an expression. It is written even if it equals the default.
    pub fn set(&mut self, name: &str, expression: impl Into<String>) -> &mut Self {
        self.push(name, Written::Expression(expression.into(), 0), true)
    }

    /// Adds a nested block that is always written.
    pub fn add(&mut self, name: &str, body: Self) -> &mut Self {
        self.push(name, Written::Block(body), true)
    }

    /// Keeps these blocks even if they contain only defaults.
    pub fn keep(&mut self, names: &[&str]) {
        self.parts.iter_mut().for_each(|part| part.stays |= names.contains(&&*part.name));
    }

    fn push(&mut self, name: &str, written: Written, stays: bool) -> &mut Self {
        self.parts.push(Part { name: name.to_owned(), written, stays });
        self
    }

    /// Converts the keys of a section that the schema supports, and reports the others under `place`.
    pub fn fill(
        &mut self,
        schema: &Schema,
        section: Section,
        dialect: &Dialect,
        place: &str,
        report: &mut Report,
    ) -> &mut Self {
        let mut deeper = HashMap::<&str, Section>::new();
        let section =
            if schema.field("authorization").is_some() { with_authorization(section) } else { section };
        let mut section = with_small_action(section, schema);
        if self.line == 0 {
            self.line = section.0.iter().map(|(_, node)| node.line).find(|line| *line > 0).unwrap_or(0);
        }
        if schema.label().is_some() {
            self.label = section.take_text("name").map(|name| label_of(&name));
        }
        for (key, node) in section.0 {
            let place = format!("{place} {key}");
            if let Some(field) = field(schema, &key, dialect) {
                self.field(field, node, dialect, &place, report);
            } else if let Some(inner) = holder(schema, &key, dialect) {
                deeper.entry(inner).or_default().0.push((key, node));
            } else if !node.is_null() {
                report.unsupported(&place, node.line);
            }
        }
        for name in dialect.inner {
            if let (Some(section), Some(field)) = (deeper.remove(name), schema.field(name)) {
                let node = Node { line: 0, value: Value::Map(section) };
                self.field(field, node, dialect, place, report);
            }
        }
        for field in schema.fields.iter().filter(|field| is_needed(schema, field)) {
            if self.parts.iter().all(|part| part.name != field.name) {
                let node = Node { line: 0, value: Value::Map(Section::default()) };
                self.field(field, node, dialect, place, report);
            }
        }
        self
    }

    fn field(&mut self, field: &Field, node: Node, dialect: &Dialect, place: &str, report: &mut Report) {
        let Some(nested) = field.nested.filter(|_| field.kind == FieldKind::Block) else {
            if !node.is_null() {
                let text = expression(&node, &field.type_name);
                // An environment variable may equal the default here and differ at run time.
                let is_open = text.contains("sys.env(");
                self.push(&field.name, Written::Expression(text, node.line), is_open);
            }
            return;
        };
        let items = match field.repeated {
            false => vec![node],
            true if node.is_null() => Vec::new(),
            true => named_items(node, nested()),
        };
        for item in items {
            let mut inner = Self::at(item.line);
            let section = report.section(place, item);
            let is_empty = section.0.is_empty();
            inner.fill(nested(), section, dialect, place, report);
            // An explicitly empty block is kept.
            self.push(&field.name, Written::Block(inner), is_empty);
        }
    }

    /// Adds arguments that the source omits: to this body if `block` is empty, else to all blocks of that
    /// name.
    fn complete(&mut self, block: &str, arguments: Arguments) {
        if block.is_empty() {
            for (name, text) in arguments {
                let said = self.parts.iter_mut().find(|part| part.name == *name);
                if let Some(Part { written: Written::Expression(own, _), stays, .. }) = said {
                    *stays |= own == text || *text == IF_SAID;
                } else if *text != IF_SAID {
                    self.set(name, *text);
                }
            }
            return;
        }
        let name = block.trim_start_matches('+');
        if name != block && self.parts.iter().all(|part| part.name != name) {
            self.add(name, Self::default());
        }
        for part in &mut self.parts {
            if let Written::Block(inner) = &mut part.written {
                part.stays |= part.name == name;
                inner.complete(if part.name == name { "" } else { name }, arguments);
            }
        }
    }

    /// Renders the body in Alloy's order. `wanted` lists the non-default statements. Without it, the schema
    /// determines the defaults.
    fn text(&self, path: &str, schema: Option<&Schema>, wanted: Option<&[Statement]>) -> Text {
        let mut parts: Vec<&Part> = self.parts.iter().collect();
        let in_schema = |name| schema.and_then(|schema| place_of(schema, name));
        parts.sort_by_key(|part| (spelling::rank(path, &part.name), in_schema(&part.name)));
        let mut seen = HashMap::<&str, usize>::new();
        let mut out = Text::default();
        for part in parts {
            let nth = seen.entry(&part.name).or_default();
            let statement = wanted.and_then(|all| all.iter().filter(|one| one.name() == part.name).nth(*nth));
            *nth += 1;
            if wanted.is_some() && statement.is_none() && !part.stays {
                continue;
            }
            let (name, written) = (&part.name, &part.written);
            match written {
                Written::Expression(text, _) if !part.stays && is_default(schema, name, text) => {}
                Written::Expression(text, line) => out.add(&format!("{name} = {text}\n"), *line),
                Written::Block(body) => {
                    let nested = schema.and_then(|schema| Some(schema.field(name)?.nested?()));
                    let inner = match statement {
                        Some(Statement::Block { body, .. }) => Some(&**body),
                        _ => wanted.map(|_| &[][..]),
                    };
                    let label = body.label.as_ref().map(|label| quoted(label)).unwrap_or_default();
                    let text = body.text(&format!("{path} {name}"), nested, inner);
                    out.add(&format!("\n{name} {label} {{\n"), body.line);
                    out.text += &text.text;
                    out.origins.extend(text.origins);
                    out.add("}\n", body.line);
                }
            }
        }
        out.origins.iter_mut().filter(|line| **line == 0).for_each(|line| *line = self.line);
        out
    }
}

fn is_default(schema: Option<&Schema>, name: &str, text: &str) -> bool {
    schema.and_then(|schema| schema.field(name)?.default.as_deref()) == Some(text)
}

/// Returns a statement's position in the schema. Blocks of one kind, such as pipeline stages, share a
/// position and so keep their order.
fn place_of(schema: &Schema, name: &str) -> Option<usize> {
    let kind = |name: &str| name.split('.').next().unwrap_or_default().to_owned();
    schema.fields.iter().position(|field| kind(&field.name) == kind(name))
}

/// Finds the schema field for a source key. The source uses the plural for repeated blocks.
fn field<'a>(schema: &'a Schema, key: &str, dialect: &Dialect) -> Option<&'a Field> {
    let renamed = dialect.names.iter().find(|(from, _)| *from == key);
    let singular = || schema.field(key.strip_suffix('s')?).filter(|field| field.repeated);
    let by_name = || renamed.and_then(|(_, name)| schema.field(name));
    schema.field(key).or_else(by_name).or_else(singular)
}

/// Finds the nested block for a key that is one level higher in the source format.
fn holder(schema: &Schema, key: &str, dialect: &Dialect) -> Option<&'static str> {
    let takes = |name: &&&str| {
        let nested = schema.field(name).and_then(|field| field.nested);
        nested.is_some_and(|nested| field(nested(), key, dialect).is_some())
    };
    dialect.inner.iter().find(takes).copied()
}

/// Whether a block must be written even if the source lacks it. Alloy's converters write `tls_config` into
/// each `oauth2`.
fn is_needed(schema: &Schema, field: &Field) -> bool {
    let is_tls = field.name == "tls_config" && schema.field("token_url").is_some();
    field.kind == FieldKind::Block && field.name != "output" && (field.required || is_tls)
}

/// Converts legacy bearer token keys to an `authorization` block, as Alloy's converters do.
pub fn with_authorization(mut section: Section) -> Section {
    for (old, new) in [("bearer_token", "credentials"), ("bearer_token_file", "credentials_file")] {
        if let Some(token) = section.take(old) {
            let kind = Node { line: token.line, value: Value::Scalar("Bearer".to_owned(), true) };
            let block = Section(vec![("type".to_owned(), kind), (new.to_owned(), token)]);
            section.put("authorization", Value::Map(block));
        }
    }
    section
}

/// Lowercases a relabeling action, which Prometheus reads case-insensitively: `Action.UnmarshalYAML` in
/// <https://github.com/prometheus/prometheus/blob/main/model/relabel/relabel.go>.
fn with_small_action(mut section: Section, schema: &Schema) -> Section {
    if schema.field("source_labels").is_some()
        && let Some((_, node)) = section.0.iter_mut().find(|(key, _)| key == "action")
        && let Value::Scalar(action, _) = &mut node.value
    {
        action.make_ascii_lowercase();
    }
    section
}

/// Returns the items of a repeated block. The source may key them by name: `{ requests: { description: … }
/// }`.
fn named_items(node: Node, nested: &Schema) -> Vec<Node> {
    let Value::Map(section) = &node.value else { return node.items() };
    let has_name = nested.field("name").is_some() || nested.label().is_some();
    if !has_name || section.0.iter().any(|(key, _)| nested.field(key).is_some()) {
        return vec![node];
    }
    let items = section.0.iter().map(|(name, node)| {
        let mut inner = node.clone().section();
        inner.put("name", Value::Scalar(name.clone(), true));
        Node { line: node.line, value: Value::Map(inner) }
    });
    items.collect()
}

/// Renders a component without its default arguments. Invalid arguments are reported and still written.
pub fn component(name: &str, label: &str, body: &Body, report: &mut Report) -> Option<String> {
    let Some(registration) = report.catalog.registration(name) else {
        report.error(format!("component {name} is not implemented yet"));
        return None;
    };
    let schema = Some((registration.arguments)());
    let mut body = body.clone();
    spelling::unsaid(name).for_each(|(block, arguments)| body.complete(block, arguments));
    let whole = |body: &str| format!("{name} {} {{\n{body}}}\n", quoted(label));
    let Text { text, origins } = body.text(name, schema, None);
    let everything = whole(&text);
    match decoded(registration, &everything) {
        Ok(wanted) => Some(whole(&body.text(name, schema, Some(&wanted)).text)),
        // Environment variables can be validated only at run time.
        Err(_) if everything.contains("sys.env(") => Some(everything),
        Err(findings) => {
            for finding in findings.split().0.iter() {
                // The first line is the component's header.
                let at = (finding.start().line as usize).checked_sub(2);
                let line = at.and_then(|at| origins.get(at)).unwrap_or(&body.line);
                let place = if *line == 0 { String::new() } else { format!("line {line}: ") };
                report.error(format!("{place}{name}.{label}: {}", finding.message));
            }
            Some(everything)
        }
    }
}

/// Renders a component from a prepared body and a section of the source.
pub fn filled(
    name: &str,
    label: &str,
    mut body: Body,
    config: Section,
    dialect: &Dialect,
    place: &str,
    report: &mut Report,
) -> Option<String> {
    if let Some(schema) = report.catalog.schema(name) {
        body.fill(schema, config, dialect, place, report);
    }
    component(name, label, &body, report)
}

/// Renders an unlabeled block unchanged.
pub fn setting(name: &str, body: &Body) -> String {
    format!("{name} {{\n{}}}\n", body.text(name, None, None).text)
}

/// Renders the `logging` block, unless it has only defaults.
pub fn logging(level: Option<Node>, format: Option<Node>) -> Option<String> {
    let mut body = Body::default();
    for (name, node, usual) in [("level", level, "info"), ("format", format, "logfmt")] {
        match node.map(|node| node.value) {
            Some(Value::Expression(text)) => {
                body.set(name, text);
            }
            // `console` is the OpenTelemetry Collector's name for non-JSON output.
            Some(Value::Scalar(text, _)) if ![usual, "console"].contains(&&*text.to_lowercase()) => {
                body.set(name, quoted(&text.to_lowercase()));
            }
            _ => {}
        }
    }
    (!body.parts.is_empty()).then(|| setting("logging", &body))
}

fn decoded(registration: &Registration, text: &str) -> Result<Vec<Statement>, Diagnostics> {
    let (file, findings) = syntax::parse("", text);
    let block = file.body.blocks().next().filter(|_| !findings.has_errors()).ok_or(findings)?;
    let library =
        StdlibOptions { version: env!("CARGO_PKG_VERSION").to_owned(), stability: Stability::Experimental };
    let scope = stdlib::root(&library).child().awaiting(FAMILIES.map(Arc::from));
    let arguments = registration.decode(block, &scope, Stability::Experimental);
    Ok(arguments?.to_body())
}
