//! `set_semconv_span_name`: derives a span's name from its attributes, following the OpenTelemetry semantic
//! conventions (<https://opentelemetry.io/docs/specs/semconv/>).

use std::borrow::Cow;

use otlp::{Entry, SpanKind, Value};

use super::ParameterType::TextLiteral;
use super::{Arguments, FunctionDef, editor, optional, required};
use crate::context::Context;
use crate::datum::stringify;
use crate::error::RunError;
use crate::scratch::Scratch;

pub(super) const FUNCTIONS: &[FunctionDef] = &[editor(
    "set_semconv_span_name",
    &[required("semconv_version", TextLiteral), optional("original_span_name_attribute", TextLiteral)],
    set_semconv_span_name,
)
.only_in(&[Context::Span])
.with_check(check)];

fn check(arguments: &Arguments) -> Result<(), String> {
    let version = arguments.text_literal(0).unwrap_or_default();
    let mut parts = version.strip_prefix('v').unwrap_or(version).splitn(3, '.');
    let mut part = |default: Option<u32>| parts.next().map_or(default, |part| part.parse().ok());
    let (major, minor, patch) = (part(None), part(Some(0)), part(Some(0)));
    match (major, minor, patch) {
        (Some(1), Some(37..=39), Some(_)) | (Some(1), Some(40), Some(0)) => {}
        _ => {
            return Err(format!(
                "expected a version from 1.37.0 to 1.40.0, found {version:.20?}",
                version = model::Truncated(&version)
            ));
        }
    }
    if arguments.text_literal(1) == Some("") {
        Err("the attribute name for the original span name must not be empty".to_owned())
    } else {
        Ok(())
    }
}

fn set_semconv_span_name(
    arguments: &Arguments,
    entry: &mut Entry<'_>,
    _scratch: &mut Scratch,
) -> Result<(), RunError> {
    let span = &mut entry.span;
    let old_name = span.name();
    let new_name = Attributes(span.attributes()).name(span.kind());
    let Some(new_name) = new_name.filter(|name| !name.is_empty() && *name != old_name) else { return Ok(()) };

    span.set_name(new_name);
    if let Some(key) = arguments.text_literal(1) {
        span.attributes_mut().set(key, &Value::Text(old_name));
    }
    Ok(())
}

/// The attributes of a span.
struct Attributes<'m, 'a>(otlp::Attributes<'m, 'a>);

impl<'a> Attributes<'_, 'a> {
    /// Returns an attribute by its current name, falling back to its deprecated name.
    fn get(&self, name: &str, deprecated_name: &str) -> Option<Cow<'a, str>> {
        let value = self.0.get(name);
        let value =
            if deprecated_name.is_empty() { value } else { value.or_else(|| self.0.get(deprecated_name)) };
        value.map(|value| stringify(&value))
    }

    fn is_true(&self, name: &str) -> bool {
        self.0.get(name) == Some(Value::Bool(true))
    }

    /// Derives the name for a span of this kind.
    fn name(&self, kind: SpanKind) -> Option<String> {
        let not_empty = |name: &String| !name.is_empty();
        match kind {
            SpanKind::SERVER => (self.http("http.route").filter(not_empty))
                .or_else(|| self.rpc().filter(not_empty))
                .or_else(|| self.messaging()),
            SpanKind::CLIENT => (self.http("url.template").filter(not_empty))
                .or_else(|| self.rpc().filter(not_empty))
                .or_else(|| self.database().filter(not_empty))
                .or_else(|| self.messaging()),
            SpanKind::PRODUCER | SpanKind::CONSUMER => self.messaging(),
            _ => None,
        }
    }

    fn http(&self, subject: &str) -> Option<String> {
        let method = self.get("http.request.method", "http.method")?;
        Some(match self.get(subject, "") {
            Some(subject) => format!("{method} {subject}"),
            None => method.into_owned(),
        })
    }

    fn rpc(&self) -> Option<String> {
        let system = self.get("rpc.system.name", "rpc.system")?;
        let method = self.get("rpc.method", "rpc.grpc.method");
        Some(match (self.get("rpc.service", "rpc.grpc.service"), method) {
            (Some(service), Some(method)) => format!("{service}/{method}"),
            (Some(service), None) => format!("{service}/*"),
            (None, Some(method)) => method.into_owned(),
            (None, None) => system.into_owned(),
        })
    }

    fn database(&self) -> Option<String> {
        let system = self.get("db.system.name", "db.system")?;
        if let Some(summary) = self.get("db.query.summary", "") {
            return Some(summary.into_owned());
        }
        let operation = self.get("db.operation.name", "db.operation").unwrap_or_default();
        let namespace = self.get("db.namespace", "db.name").unwrap_or_default();
        let object = self.get("db.collection.name", "").or_else(|| self.get("db.stored_procedure.name", ""));
        let target = match object {
            Some(object) if namespace.is_empty() => object.into_owned(),
            Some(object) => format!("{namespace}.{object}"),
            None if namespace.is_empty() => self.server(),
            None => namespace.into_owned(),
        };
        Some(join_name(&operation, &target, &system))
    }

    fn messaging(&self) -> Option<String> {
        let system = self.get("messaging.system", "")?;
        let operation = self.get("messaging.operation.name", "messaging.operation").unwrap_or_default();
        let destination = if self.is_true("messaging.destination.temporary") {
            "(temporary)".to_owned()
        } else if self.is_true("messaging.destination.anonymous") {
            "(anonymous)".to_owned()
        } else {
            let name = self.get("messaging.destination.template", "");
            let name = name.or_else(|| self.get("messaging.destination.name", "messaging.destination"));
            name.map_or_else(|| self.server(), Cow::into_owned)
        };
        Some(join_name(&operation, &destination, &system))
    }

    /// Returns the server's address and port.
    fn server(&self) -> String {
        let address = self.get("server.address", "").unwrap_or_default();
        match self.get("server.port", "") {
            Some(port) if self.get("server.address", "").is_some() => format!("{address}:{port}"),
            _ => address.into_owned(),
        }
    }
}

/// Joins the operation and the target, falling back to `system` if both are empty.
fn join_name(operation: &str, target: &str, system: &str) -> String {
    match (operation, target) {
        ("", "") => system.to_owned(),
        ("", only) | (only, "") => only.to_owned(),
        (operation, target) => format!("{operation} {target}"),
    }
}
