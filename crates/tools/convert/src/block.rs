//! Builds blocks from YAML sections. The component's schema determines the valid keys, nested blocks, order,
//! and the defaults that can be omitted.

use std::collections::HashMap;
use std::sync::Arc;

use component::Registration;
use syntax::{
    Diagnostics, Effect, Field, FieldKind, Schema, Stability, Statement, StdlibOptions, quoted, stdlib,
};

use super::Report;
use super::conventions::{self, Argument, Arguments, Location};
use super::expression::{expression, to_label};
use super::statement_order;
use super::untyped;
use super::yaml::{Node, Section, Value};

/// The prefixes of references to other components, whose values are unknown during conversion.
const FAMILIES: [&str; 5] = ["prometheus", "discovery", "loki", "local", "otelcol"];

/// How a format's sections differ from the blocks that they become.
pub struct KeyMapping {
    /// Renamed keys, as pairs of source key and argument.
    pub renames: &'static [(&'static str, &'static str)],
    /// Blocks whose arguments are one level higher in the source format.
    pub flattened_blocks: &'static [&'static str],
}

/// A body that is being written.
#[derive(Clone, Debug, Default)]
pub struct Body {
    label: Option<String>,
    /// Its line in the source file, or 0 if unknown.
    line: usize,
    parts: Vec<BodyItem>,
}

#[derive(Clone, Debug)]
struct BodyItem {
    name: String,
    value: ItemValue,
    /// Whether it is written even if it equals the default.
    always_emit: bool,
}

#[derive(Clone, Debug)]
enum ItemValue {
    /// An expression with its source line, or 0.
    Expression(String, usize),
    Block(Body),
}

/// Output text, with the source line (or 0) of each of its statements. A block precedes its content.
#[derive(Default)]
struct RenderedText {
    text: String,
    origins: Vec<usize>,
}

impl RenderedText {
    fn add_attribute(&mut self, name: &str, expression: &str, origin: usize) {
        self.text += &format!("{name} = {expression}\n");
        self.origins.push(origin);
    }

    fn add_block(&mut self, header: &str, content: Self, origin: usize) {
        self.text += &format!("{header} {{\n{}}}\n", content.text);
        self.origins.push(origin);
        self.origins.extend(content.origins);
    }

    /// Returns the text of a top-level block with this content, and records its origins.
    fn into_block(self, name: &str, label: Option<&str>, origin: usize, report: &mut Report) -> String {
        let header = label.map_or_else(|| name.to_owned(), |label| format!("{name} {}", quoted(label)));
        let mut block = Self::default();
        block.add_block(&header, self, origin);

        report.origins.record(name, label, block.origins);
        block.text
    }
}

impl Body {
    /// Creates an empty body for the given source line.
    pub fn at_line(line: usize) -> Self {
        Self { line, ..Self::default() }
    }

    /// Adds an attribute from an expression. It is written even if it equals the default.
    pub fn set(&mut self, name: &str, expression: impl Into<String>) -> &mut Self {
        self.push(name, ItemValue::Expression(expression.into(), 0))
    }

    /// Adds a nested block that is always written.
    pub fn add(&mut self, name: &str, body: Self) -> &mut Self {
        self.push(name, ItemValue::Block(body))
    }

    /// Adds an item that is written even if it equals the default.
    fn push(&mut self, name: &str, value: ItemValue) -> &mut Self {
        self.parts.push(BodyItem { name: name.to_owned(), value, always_emit: true });
        self
    }

    /// Converts the keys of a section that the schema supports, and reports the others under `location`.
    pub fn fill(
        &mut self,
        schema: &Schema,
        section: Section,
        mapping: &KeyMapping,
        location: &str,
        report: &mut Report,
    ) -> &mut Self {
        let mut nested_sections = HashMap::<&str, Section>::new();
        let section =
            if schema.field("authorization").is_some() { with_authorization(section) } else { section };
        let is_rule = schema.field("source_labels").is_some();
        let mut section = if is_rule { normalize_rule(section) } else { section };
        separate_header_files(&mut section, location, report);
        if self.line == 0 {
            self.line = section.0.iter().map(|(_, node)| node.line).find(|line| *line > 0).unwrap_or(0);
        }
        if schema.label().is_some() {
            self.label = section.take_text("name").map(|name| to_label(&name));
        }
        for (key, node) in section.0 {
            if let Some(field) = field(schema, &key, mapping) {
                self.field(field, node, mapping, &format!("{location} {key}"), report);
            } else if let Some(inner) = enclosing_block(schema, &key, mapping) {
                nested_sections.entry(inner).or_default().0.push((key, node));
            } else {
                report.unsupported_key(location, &key, &node);
            }
        }
        for name in mapping.flattened_blocks {
            if let (Some(section), Some(field)) = (nested_sections.remove(name), schema.field(name)) {
                let node = Node { line: 0, value: Value::Map(section) };
                self.field(field, node, mapping, location, report);
            }
        }
        for field in schema.fields.iter().filter(|field| is_always_written(schema, field)) {
            if self.parts.iter().all(|part| part.name != field.name) {
                let node = Node { line: 0, value: Value::Map(Section::default()) };
                self.field(field, node, mapping, location, report);
            }
        }
        self
    }

    fn field(
        &mut self,
        field: &Field,
        node: Node,
        mapping: &KeyMapping,
        location: &str,
        report: &mut Report,
    ) {
        report_missing_effect(field, &node, location, report);

        let Some(nested) = field.nested.filter(|_| field.kind == FieldKind::Block) else {
            if !node.is_null() {
                let line = node.line;
                let node = untyped::resolve(node, &field.type_name, location, report);
                let rendered = expression(&with_default_if_unset(node, field), &field.type_name);
                // An environment variable may equal the default here and differ at run time.
                let is_dynamic = reads_environment(&rendered);
                let value = ItemValue::Expression(rendered, line);
                self.parts.push(BodyItem { name: field.name.clone(), value, always_emit: is_dynamic });
            }
            return;
        };
        let items = match field.repeated {
            false => vec![node],
            true if node.is_null() => Vec::new(),
            true => named_items(node, nested()),
        };
        for item in items {
            let mut inner = Self::at_line(item.line);
            let section = report.section(location, item);
            let is_empty = section.0.is_empty();
            inner.fill(nested(), section, mapping, location, report);
            // An explicitly empty block is kept.
            let always_emit = is_empty || inner.is_dynamic();
            self.parts.push(BodyItem {
                name: field.name.clone(),
                value: ItemValue::Block(inner),
                always_emit,
            });
        }
    }

    /// Whether a value in this body is known only at run time.
    fn is_dynamic(&self) -> bool {
        self.parts.iter().any(|part| match &part.value {
            ItemValue::Expression(text, _) => reads_environment(text),
            ItemValue::Block(body) => body.is_dynamic(),
        })
    }

    /// Adds arguments that the source omits. Skips those that have no effect according to `schema`, because
    /// loading would report them.
    fn add_implicit_arguments(&mut self, location: Location, arguments: Arguments, schema: Option<&Schema>) {
        let is_skipped = |name: &str| {
            let field = schema.and_then(|schema| schema.field(name));
            field.is_some_and(|field| !field.required && !matches!(field.effect, Effect::Applied))
        };

        let name = match location {
            Location::Body => {
                for argument in arguments.iter().filter(|argument| !is_skipped(argument.name())) {
                    self.add_implicit_argument(*argument);
                }
                return;
            }
            Location::Existing(name) => name,
            Location::Required(name) => {
                if !is_skipped(name) && self.parts.iter().all(|part| part.name != name) {
                    self.add(name, Self::default());
                }
                name
            }
        };

        for part in self.parts.iter_mut().filter(|part| !is_skipped(&part.name)) {
            if let ItemValue::Block(inner) = &mut part.value {
                let is_match = part.name == name;
                part.always_emit |= is_match;

                let inner_location = if is_match { Location::Body } else { Location::Existing(name) };
                let nested = schema.and_then(|schema| Some(schema.field(&part.name)?.nested?()));
                inner.add_implicit_arguments(inner_location, arguments, nested);
            }
        }
    }

    fn add_implicit_argument(&mut self, argument: Argument) {
        let existing = self.parts.iter_mut().find(|part| part.name == argument.name());

        if let Some(BodyItem { value: ItemValue::Expression(current, _), always_emit, .. }) = existing {
            *always_emit |= match argument {
                Argument::Set(_, expression) => current.as_str() == expression,
                Argument::KeepIfSet(_) => true,
            };
        } else if let Argument::Set(name, expression) = argument {
            self.set(name, expression);
        }
    }

    /// Renders the body in Alloy's order. `non_default` lists the non-default statements. Without it, the
    /// schema determines the defaults.
    fn render(
        &self,
        path: &[&str],
        schema: Option<&Schema>,
        non_default: Option<&[Statement]>,
    ) -> RenderedText {
        let mut parts: Vec<&BodyItem> = self.parts.iter().collect();
        let in_schema = |name| schema.and_then(|schema| schema_position(schema, name));
        parts.sort_by_key(|part| (statement_order::rank(path, &part.name), in_schema(&part.name)));
        let mut occurrences = HashMap::<&str, usize>::new();
        let mut out = RenderedText::default();
        for part in parts {
            let occurrence = occurrences.entry(&part.name).or_default();
            let statement = non_default.and_then(|statements| {
                statements.iter().filter(|one| one.name() == part.name).nth(*occurrence)
            });
            *occurrence += 1;
            if non_default.is_some() && statement.is_none() && !part.always_emit {
                continue;
            }
            let (name, value) = (&part.name, &part.value);
            match value {
                ItemValue::Expression(rendered, _)
                    if !part.always_emit && is_default(schema, name, rendered) => {}
                ItemValue::Expression(rendered, line) => out.add_attribute(name, rendered, *line),
                ItemValue::Block(body) => {
                    let nested = schema.and_then(|schema| Some(schema.field(name)?.nested?()));
                    let inner = match statement {
                        Some(Statement::Block { body, .. }) => Some(&**body),
                        _ => non_default.map(|_| &[][..]),
                    };
                    let label = body.label.as_ref().map(|label| quoted(label)).unwrap_or_default();
                    let inner_path = [path, &[name.as_str()]].concat();
                    let rendered = body.render(&inner_path, nested, inner);
                    out.add_block(&format!("\n{name} {label}"), rendered, body.line);
                }
            }
        }
        out.origins.iter_mut().filter(|line| **line == 0).for_each(|line| *line = self.line);
        out
    }
}

/// Whether an expression reads an environment variable or a file.
fn reads_environment(expression: &str) -> bool {
    expression.contains("sys.env(") || expression.contains("local.file.")
}

/// Whether an error at line `index` of a component may be due to a value that is known only at run time.
pub fn may_depend_on_environment(component: &[&str], index: usize) -> bool {
    let is_dynamic = component.iter().any(|line| reads_environment(line));

    // The errors of a block's validation are at its first line.
    is_dynamic && component.get(index).is_none_or(|line| line.ends_with('{') || reads_environment(line))
}

/// Applies the default if a substitution is empty, as the source does for settings that are not strings.
fn with_default_if_unset(mut node: Node, field: &Field) -> Node {
    if let (Value::Substitution(text), Some(default)) = (&mut node.value, &field.default)
        && ["bool", "number", "duration"].contains(&&*field.type_name)
        && !text.starts_with("coalesce(")
    {
        *text = format!("coalesce({text}, {})", quoted(default.trim_matches('"')));
    }
    node
}

/// Reports a setting of the source whose argument is accepted but not applied.
fn report_missing_effect(field: &Field, node: &Node, location: &str, report: &mut Report) {
    let is_default = field.default.as_deref() == Some(&*expression(node, &field.type_name));
    if node.line == 0 || node.is_null() || is_default {
        return;
    }

    let reason = field.doc.split_whitespace().collect::<Vec<_>>().join(" ");
    match field.effect {
        Effect::Applied => {}
        Effect::Ignored => report.warn_at(node.line, &format!("{location} is ignored. {reason}")),
        Effect::Unsupported => report.reject(location, node.line, &format!("remove it. {reason}")),
    }
}

/// Moves the `files` of Prometheus' `http_headers` to their own argument.
fn separate_header_files(section: &mut Section, location: &str, report: &mut Report) {
    let Some(line) = section.get("http_headers").map(|headers| headers.line) else { return };
    let mut files = Section::default();

    section.edit("http_headers", |headers| {
        for (name, header) in &mut headers.0 {
            header.edit(|sources| {
                files.insert(name, sources.take("files"));

                let inline = sources.take_all(&["values", "secrets"]);
                let unknown = std::mem::replace(sources, inline);
                report.unsupported_keys(&format!("{location} http_headers {name}"), unknown);
            });
        }
        headers.0.retain(|(_, header)| !matches!(&header.value, Value::Map(sources) if sources.0.is_empty()));
    });

    if !files.0.is_empty() {
        section.insert("http_header_files", Some(Node { line, value: Value::Map(files) }));
    }
}

fn is_default(schema: Option<&Schema>, name: &str, text: &str) -> bool {
    schema.and_then(|schema| schema.field(name)?.default.as_deref()) == Some(text)
}

/// Returns a statement's position in the schema. Blocks of one kind, such as pipeline stages, share a
/// position and so keep their order.
fn schema_position(schema: &Schema, name: &str) -> Option<usize> {
    let kind = |name: &str| name.split('.').next().unwrap_or_default().to_owned();
    schema.fields.iter().position(|field| kind(&field.name) == kind(name))
}

/// Finds the schema field for a source key. The source uses the plural for repeated blocks.
fn field<'a>(schema: &'a Schema, key: &str, mapping: &KeyMapping) -> Option<&'a Field> {
    let renamed = mapping.renames.iter().find(|(from, _)| *from == key);
    let singular = || schema.field(key.strip_suffix('s')?).filter(|field| field.repeated);
    let by_name = || renamed.and_then(|(_, name)| schema.field(name));
    schema.field(key).or_else(by_name).or_else(singular)
}

/// Finds the nested block for a key that is one level higher in the source format.
fn enclosing_block(schema: &Schema, key: &str, mapping: &KeyMapping) -> Option<&'static str> {
    let accepts = |name: &&&str| {
        let nested = schema.field(name).and_then(|field| field.nested);
        nested.is_some_and(|nested| field(nested(), key, mapping).is_some())
    };
    mapping.flattened_blocks.iter().find(accepts).copied()
}

/// Whether a block must be written even if the source lacks it. Alloy's converters write `tls_config` into
/// each `oauth2`.
fn is_always_written(schema: &Schema, field: &Field) -> bool {
    let is_tls = field.name == "tls_config" && schema.field("token_url").is_some();
    field.kind == FieldKind::Block && field.name != "output" && (field.required || is_tls)
}

/// Converts legacy bearer token keys to an `authorization` block, as Alloy's converters do.
pub fn with_authorization(mut section: Section) -> Section {
    for (old, new) in [("bearer_token", "credentials"), ("bearer_token_file", "credentials_file")] {
        // Templates leave an empty token beside another method.
        let is_empty = section.text(old) == Some("");
        if let Some(token) = section.take(old).filter(|_| !is_empty) {
            let kind = Node { line: token.line, value: Value::text("Bearer") };
            let block = Section(vec![("type".to_owned(), kind), (new.to_owned(), token)]);
            section.put("authorization", Value::Map(block));
        }
    }
    section
}

/// Reads a relabeling rule as Prometheus does: the action is case-insensitive, and null is an empty string
/// instead of the default. See <https://github.com/prometheus/prometheus/blob/main/model/relabel/relabel.go>.
pub fn normalize_rule(mut rule: Section) -> Section {
    for (key, node) in &mut rule.0 {
        if node.is_null() && ["regex", "replacement", "separator"].contains(&key.as_str()) {
            node.value = Value::text("");
        } else if let ("action", Value::Scalar(action, _)) = (key.as_str(), &mut node.value) {
            action.make_ascii_lowercase();
        }
    }
    rule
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
        inner.put("name", Value::text(name.clone()));
        Node { line: node.line, value: Value::Map(inner) }
    });
    items.collect()
}

/// Renders a component without its default arguments. Invalid arguments are reported and still written.
pub fn component(name: &str, label: &str, body: &Body, report: &mut Report) -> Option<String> {
    let Some(registration) = report.catalog.registration(name) else {
        let omission = runtime::omission(report.catalog.0, name);
        report.error_at(
            body.line,
            &omission.unwrap_or_else(|| format!("component {name} is not implemented yet")),
        );
        return None;
    };

    let schema = Some((registration.arguments)());
    let mut body = body.clone();
    conventions::implicit_arguments(name)
        .for_each(|(location, arguments)| body.add_implicit_arguments(location, arguments, schema));

    let full_text = body.render(&[name], schema, None).into_block(name, Some(label), body.line, report);
    match decode(registration, &full_text) {
        Ok(non_default) => Some(body.render(&[name], schema, Some(&non_default)).into_block(
            name,
            Some(label),
            body.line,
            report,
        )),
        Err(diagnostics) => {
            let lines: Vec<&str> = full_text.lines().collect();
            let origins = report.origins.by_line(&full_text);
            for diagnostic in diagnostics.split().0.iter() {
                let index = (diagnostic.start().line as usize).saturating_sub(1);
                if may_depend_on_environment(&lines, index) {
                    continue;
                }

                let line = origins.get(index).filter(|line| **line > 0).unwrap_or(&body.line);
                report.error_at(*line, &format!("{name}.{label}: {}", diagnostic.message));
            }
            Some(full_text)
        }
    }
}

/// Renders a component from a prepared body and a section of the source.
pub fn fill_component(
    name: &str,
    label: &str,
    mut body: Body,
    config: Section,
    mapping: &KeyMapping,
    location: &str,
    report: &mut Report,
) -> Option<String> {
    if let Some(schema) = report.catalog.schema(name) {
        body.fill(schema, config, mapping, location, report);
    }
    component(name, label, &body, report)
}

/// Renders an unlabeled block unchanged.
pub fn unlabeled_block(name: &str, body: &Body, report: &mut Report) -> String {
    body.render(&[name], None, None).into_block(name, None, body.line, report)
}

/// Renders the `logging` block, unless it has only defaults.
pub fn logging(level: Option<Node>, format: Option<Node>, report: &mut Report) -> Option<String> {
    let mut body = Body::default();
    for (name, node, default) in [("level", level, "info"), ("format", format, "logfmt")] {
        let Some(Node { line, value }) = node else { continue };

        let rendered = match value {
            Value::Expression(text) | Value::Substitution(text) => text,
            // `console` is the OpenTelemetry Collector's name for non-JSON output.
            Value::Scalar(text, _) if ![default, "console"].contains(&&*text.to_lowercase()) => {
                quoted(&text.to_lowercase())
            }
            _ => continue,
        };
        body.push(name, ItemValue::Expression(rendered, line));
    }
    (!body.parts.is_empty()).then(|| unlabeled_block("logging", &body, report))
}

fn decode(registration: &Registration, text: &str) -> Result<Vec<Statement>, Diagnostics> {
    let (file, diagnostics) = syntax::parse("", text);
    let block = file.body.blocks().next().filter(|_| !diagnostics.has_errors()).ok_or(diagnostics)?;
    let stdlib_options =
        StdlibOptions { version: env!("CARGO_PKG_VERSION").to_owned(), stability: Stability::Experimental };
    let scope = stdlib::root(&stdlib_options).child().with_pending(FAMILIES.map(Arc::from));
    let arguments = registration.decode(block, &scope, Stability::Experimental);
    Ok(arguments?.to_body())
}
