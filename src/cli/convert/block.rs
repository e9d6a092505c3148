//! Blocks from sections of YAML: the component's schema says which keys it knows, what becomes a block, in
//! which order they stand, and what is a default that need not be written.

use std::collections::HashMap;
use std::sync::Arc;

use component::Registration;
use syntax::{Diagnostics, Field, FieldKind, Schema, Stability, Statement, StdlibOptions, quoted, stdlib};

use super::Report;
use super::expression::{expression, label_of};
use super::spelling::{self, Arguments, IF_SAID};
use super::yaml::{Node, Section, Value};
use crate::registry;

/// What expressions begin with that refer to other components; their values are not known here.
const FAMILIES: [&str; 5] = ["prometheus", "discovery", "loki", "local", "otelcol"];

/// How a format's sections differ from the blocks that they become.
pub struct Dialect {
    /// What is called otherwise.
    pub names: &'static [(&'static str, &'static str)],
    /// Blocks that hold what stands one level higher in the format.
    pub inner: &'static [&'static str],
}

/// A body that is being written.
#[derive(Clone, Debug, Default)]
pub struct Body {
    label: Option<String>,
    /// Where it begins in the file; 0 if that is not known.
    line: usize,
    parts: Vec<Part>,
}

#[derive(Clone, Debug)]
struct Part {
    name: String,
    written: Written,
    /// Whether it is written though it says what is so without it.
    stays: bool,
}

#[derive(Clone, Debug)]
enum Written {
    /// With its line in the file, or 0.
    Expression(String, usize),
    Block(Body),
}

/// Lines that are written, each with the line of the file that it comes from, or 0.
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
    /// An empty one for what begins in this line of the file.
    pub fn at(line: usize) -> Self {
        Self { line, ..Self::default() }
    }

    /// Adds an attribute in the language's own spelling, which stays there.
    pub fn set(&mut self, name: &str, expression: impl Into<String>) -> &mut Self {
        self.push(name, Written::Expression(expression.into(), 0), true)
    }

    /// Adds a nested block that stays there.
    pub fn add(&mut self, name: &str, body: Self) -> &mut Self {
        self.push(name, Written::Block(body), true)
    }

    /// Lets blocks stay though they say nothing.
    pub fn keep(&mut self, names: &[&str]) {
        self.parts.iter_mut().for_each(|part| part.stays |= names.contains(&&*part.name));
    }

    fn push(&mut self, name: &str, written: Written, stays: bool) -> &mut Self {
        self.parts.push(Part { name: name.to_owned(), written, stays });
        self
    }

    /// Takes over what a schema knows of a section; the rest is reported as a part of `place`.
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
                // What a variable holds may be the default here, and something else where it runs.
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
            // Whoever asks for an empty block means it.
            self.push(&field.name, Written::Block(inner), is_empty);
        }
    }

    /// Adds arguments that the file does not name: to the body itself, or to all blocks of a name.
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

    /// As text, in Alloy's order. `wanted` are the statements without defaults; without them, the schema says
    /// what is one.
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

/// Where a statement stands; blocks of one kind, as the stages of a pipeline, keep their own order.
fn place_of(schema: &Schema, name: &str) -> Option<usize> {
    let kind = |name: &str| name.split('.').next().unwrap_or_default().to_owned();
    schema.fields.iter().position(|field| kind(&field.name) == kind(name))
}

/// What a key of a section is called in the schema; a list of blocks has the plural there.
fn field<'a>(schema: &'a Schema, key: &str, dialect: &Dialect) -> Option<&'a Field> {
    let renamed = dialect.names.iter().find(|(from, _)| *from == key);
    let singular = || schema.field(key.strip_suffix('s')?).filter(|field| field.repeated);
    let by_name = || renamed.and_then(|(_, name)| schema.field(name));
    schema.field(key).or_else(by_name).or_else(singular)
}

/// The block that takes a key which stands one level higher in the format.
fn holder(schema: &Schema, key: &str, dialect: &Dialect) -> Option<&'static str> {
    let takes = |name: &&&str| {
        let nested = schema.field(name).and_then(|field| field.nested);
        nested.is_some_and(|nested| field(nested(), key, dialect).is_some())
    };
    dialect.inner.iter().find(takes).copied()
}

/// Whether a block must be there though the file does not have it. Alloy's converters write `tls_config` into
/// each `oauth2`.
fn is_needed(schema: &Schema, field: &Field) -> bool {
    let is_tls = field.name == "tls_config" && schema.field("token_url").is_some();
    field.kind == FieldKind::Block && field.name != "output" && (field.required || is_tls)
}

/// The old spelling of a bearer token becomes a block, as in Alloy's converters.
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

/// Prometheus reads the action of a relabelling rule in any case: `Action.UnmarshalYAML` in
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

/// The blocks of a list; they may have their names as keys: `{ requests: { description: … } }`.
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

/// The arguments of a component; none if there is no such component yet.
pub fn schema(name: &str) -> Option<&'static Schema> {
    registration(name).map(|registration| (registration.arguments)())
}

fn registration(name: &str) -> Option<&'static Registration> {
    registry::all().into_iter().find(|registration| registration.name == name)
}

/// A component with this body, without what need not be written. What it refuses is reported, and stands in
/// the text all the same.
pub fn component(name: &str, label: &str, body: &Body, report: &mut Report) -> Option<String> {
    let Some(registration) = registration(name) else {
        report.error(format!("component {name} is not there yet"));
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
        // What variables hold is known where it runs.
        Err(_) if everything.contains("sys.env(") => Some(everything),
        Err(findings) => {
            for finding in findings.split().0.iter() {
                // The first line is the component's own.
                let at = (finding.start().line as usize).checked_sub(2);
                let line = at.and_then(|at| origins.get(at)).unwrap_or(&body.line);
                let place = if *line == 0 { String::new() } else { format!("line {line}: ") };
                report.error(format!("{place}{name}.{label}: {}", finding.message));
            }
            Some(everything)
        }
    }
}

/// A component of what is set and what a section of the file has.
pub fn filled(
    name: &str,
    label: &str,
    mut body: Body,
    config: Section,
    dialect: &Dialect,
    place: &str,
    report: &mut Report,
) -> Option<String> {
    if let Some(schema) = schema(name) {
        body.fill(schema, config, dialect, place, report);
    }
    component(name, label, &body, report)
}

/// A block without a label, as it is.
pub fn setting(name: &str, body: &Body) -> String {
    format!("{name} {{\n{}}}\n", body.text(name, None, None).text)
}

/// The block `logging`, unless it would say what is so without it.
pub fn logging(level: Option<Node>, format: Option<Node>) -> Option<String> {
    let mut body = Body::default();
    for (name, node, usual) in [("level", level, "info"), ("format", format, "logfmt")] {
        match node.map(|node| node.value) {
            Some(Value::Expression(text)) => {
                body.set(name, text);
            }
            // `console` is the OpenTelemetry Collector's word for lines that are no JSON.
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
        StdlibOptions { version: super::super::VERSION.to_owned(), stability: Stability::Experimental };
    let scope = stdlib::root(&library).child().awaiting(FAMILIES.map(Arc::from));
    let arguments = registration.decode(block, &scope, Stability::Experimental);
    Ok(arguments?.to_body())
}
