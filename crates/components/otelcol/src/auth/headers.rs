//! `otelcol.auth.headers`: sets request headers from static values or from the incoming request.

use std::collections::{BTreeMap, BTreeSet};

use component::ClassifiedError;
use model::flow::TenantKey;
use otlp::Origin;
use syntax::{Block, OptionalSecret, Secret};

use super::{Authenticate, Client, RequestAuthenticator};
use crate::output::DebugMetrics;

/// Sets or removes headers on the requests of exporters. A value is either static or copied from the request
/// in which the telemetry arrived. Receivers cannot use this component.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// A header to set or remove. Repeat the block for more headers. Set exactly one of `value`,
    /// `from_context` and `from_attribute`, unless `action` is `delete`.
    #[syntax(block)]
    pub header: Vec<Header>,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

syntax::text_enum! {
    /// The action to apply to a header.
    pub enum Action {
        /// Sets the header if the request does not have it yet.
        Insert = "insert",
        /// Replaces the header if the request has it already.
        Update = "update",
        /// Sets the header in either case.
        Upsert = "upsert",
        /// Removes the header.
        Delete = "delete",
    }
}

/// A header to set or remove. Repeat the block for more headers. Set exactly one of `value`, `from_context`
/// and `from_attribute`, unless `action` is `delete`.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Header::validate")]
pub struct Header {
    /// Name of the header.
    #[syntax(required)]
    pub key: String,
    /// Static value of the header.
    pub value: Option<OptionalSecret>,
    /// Name of the incoming request header to copy the value from. The receiver must set `include_metadata`.
    pub from_context: Option<String>,
    /// Name of the authentication attribute to copy the value from. The receiver's `auth` handler provides
    /// these attributes; `otelcol.auth.basic` sets `username` and `raw`.
    pub from_attribute: Option<String>,
    /// `insert` sets a header that is missing, `update` replaces one that exists, `upsert` does both, and
    /// `delete` removes it. The blocks apply in order, on top of the exporter's `headers`. A block whose
    /// `from_context` or `from_attribute` has no value is skipped.
    #[syntax(default = Action::Upsert)]
    pub action: Action,
}

impl Header {
    fn validate(&self) -> Result<(), String> {
        let sources = [self.value.is_some(), self.from_context.is_some(), self.from_attribute.is_some()];
        match sources.into_iter().filter(|is_set| *is_set).count() {
            _ if self.key.is_empty() => Err("key must be set to a non-empty string".to_owned()),
            0 if self.action != Action::Delete => {
                Err("one of value, from_context, or from_attribute must be provided".to_owned())
            }
            0 | 1 => Ok(()),
            _ => Err("only one of value, from_context, or from_attribute may be provided".to_owned()),
        }
    }

    /// The value for telemetry of this origin, if there is one.
    fn value_for(&self, origin: &Origin) -> Option<Secret> {
        let received = match (&self.from_context, &self.from_attribute) {
            (Some(name), _) => origin.header(name).next(),
            (_, Some(name)) => attribute(origin, name),
            _ => return self.value.clone().map(Secret::from),
        };
        received.filter(|value| !value.is_empty()).map(Secret::from)
    }

    /// Whether the action replaces or removes a header, or adds a missing one.
    fn applies(&self, exists: bool) -> bool {
        match self.action {
            Action::Insert => !exists,
            Action::Update => exists,
            Action::Upsert | Action::Delete => true,
        }
    }

    fn depends_on_origin(&self) -> bool {
        self.action != Action::Delete && self.value.is_none()
    }
}

fn attribute<'a>(origin: &'a Origin, name: &str) -> Option<&'a str> {
    origin.attributes.iter().find(|(other, _)| **other == *name).map(|(_, value)| &**value)
}

/// A header whose value can depend on the request that the telemetry arrived in.
#[derive(Clone, Debug, PartialEq)]
pub struct OriginHeader {
    /// The header name, in lower case.
    name: Box<str>,
    /// The value in the exporter's `headers`.
    initial: Option<Secret>,
    /// The blocks for this header, in order.
    actions: Vec<Header>,
}

/// The prefix of origin attributes that hold a header of a queue record, to which the actions were already
/// applied. Authentication components never set such attributes.
const RESOLVED: &str = "resolved header ";

impl OriginHeader {
    /// The header's name.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Returns the request metadata that the value depends on.
    pub(crate) fn tenant_keys(&self) -> impl Iterator<Item = TenantKey> {
        self.actions.iter().filter_map(|header| match (&header.from_context, &header.from_attribute) {
            (Some(name), _) => Some(TenantKey::Header(name.as_str().into())),
            (None, name) => name.as_deref().map(|name| TenantKey::Attribute(name.into())),
        })
    }

    /// Applies the actions. Returns the value, and whether it was taken from the origin. An action whose
    /// source is missing or empty is skipped.
    fn evaluate(&self, origin: &Origin) -> (Option<Secret>, bool) {
        let mut current = self.initial.clone();
        let mut is_from_origin = false;
        for header in &self.actions {
            let exists = current.as_ref().is_some_and(|value| !value.is_empty());
            if header.action == Action::Delete {
                current = None;
                is_from_origin = false;
            } else if let Some(value) = header.value_for(origin)
                && header.applies(exists)
            {
                current = Some(value);
                is_from_origin = header.depends_on_origin();
            }
        }
        (current, is_from_origin)
    }

    /// The value for telemetry without an origin.
    fn fallback(&self) -> Option<Secret> {
        self.evaluate(&Origin::default()).0
    }

    /// The name and value to store with telemetry of this origin. The fallback is not stored: it may be a
    /// secret, and a corrected one must apply to queued data.
    pub(super) fn stored_value(&self, origin: &Origin) -> Option<(Box<str>, Box<str>)> {
        let is_resolved =
            |(name, _): &&(Box<str>, Box<str>)| name.strip_prefix(RESOLVED) == Some(self.name());
        if let Some((_, value)) = origin.attributes.iter().find(is_resolved) {
            return Some((self.name.clone(), value.clone()));
        }
        let (value, is_from_origin) = self.evaluate(origin);
        let value = value.filter(|value| is_from_origin || Some(value) != self.fallback().as_ref())?;
        Some((self.name.clone(), net::trim_if_newline_terminated(&value).expose().into()))
    }
}

/// Applies `actions` to the `configured` headers of an exporter. Returns the headers for telemetry without
/// an origin, and the headers for which an origin can override that.
pub(crate) fn resolve(
    actions: &[Header],
    configured: &BTreeMap<String, Secret>,
) -> (BTreeMap<String, Secret>, Vec<OriginHeader>) {
    let mut fixed = configured.clone();
    let mut from_origin = Vec::new();
    let mut seen = BTreeSet::new();
    for name in actions.iter().map(|header| header.key.to_ascii_lowercase()) {
        if !seen.insert(name.clone()) {
            continue;
        }
        let is_named = |key: &str| key.eq_ignore_ascii_case(&name);
        let initial = configured.iter().rfind(|(key, _)| is_named(key)).map(|(_, value)| value.clone());
        fixed.retain(|key, _| !is_named(key));
        let mut actions: Vec<Header> =
            actions.iter().filter(|header| is_named(&header.key)).cloned().collect();
        // Actions before an unconditional one have no effect.
        let overrides = |header: &Header| {
            matches!(header.action, Action::Upsert | Action::Delete) && !header.depends_on_origin()
        };
        let actions = actions.split_off(actions.iter().rposition(overrides).unwrap_or(0));
        let header = OriginHeader { name: name.as_str().into(), initial, actions };
        if let Some(value) = header.fallback() {
            fixed.insert(name, value);
        }
        if header.actions.iter().any(Header::depends_on_origin) {
            from_origin.push(header);
        }
    }
    (fixed, from_origin)
}

/// Builds an origin whose telemetry is sent with the headers in `lines`, one `name: value` per line.
pub(crate) fn origin_from_lines(origin_headers: &[OriginHeader], lines: &str) -> Origin {
    // In reverse, because the last line with a name applies.
    let headers = lines.lines().rev().filter_map(|line| line.split_once(": "));
    let configured_headers =
        headers.filter(|(name, _)| origin_headers.iter().any(|header| header.name() == *name));
    let attributes =
        configured_headers.map(|(name, value)| (format!("{RESOLVED}{name}").into(), value.into())).collect();
    Origin { attributes, ..Origin::default() }
}

/// The `otelcol.auth.headers` component.
pub struct Headers;

impl Authenticate for Headers {
    const NAME: &'static str = "otelcol.auth.headers";
    type Arguments = Arguments;

    fn client(arguments: &Arguments) -> Result<Client, ClassifiedError> {
        let (headers, from_origin) = resolve(&arguments.header, &BTreeMap::new());
        Ok(Client { headers, from_origin, actions: arguments.header.clone(), ..Client::default() })
    }

    fn server(_: &Arguments) -> Result<Box<dyn RequestAuthenticator>, ClassifiedError> {
        Err("this handler supports only exporters; receivers cannot authenticate requests with it".into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn header_values_are_static_or_copied_from_request() {
        let source = "header { key = \"X-Scope-OrgID\"\nfrom_context = \"tenant\" }\nheader { key = \"x-b\"\nvalue = \"c\" }";
        let arguments: Arguments = syntax::decode_str(source, &syntax::Scope::new()).unwrap();
        let client = Headers::client(&arguments).unwrap();
        assert_eq!(client.headers["x-b"].expose(), "c");
        let origin = Origin { headers: vec![("Tenant".into(), "a".into())], ..Origin::default() };
        let resolved = super::super::headers_for_origin(&client.from_origin, Some(&origin));
        assert_eq!(resolved, [("x-scope-orgid".into(), "a".into())]);
        assert!(Headers::server(&arguments).is_err());
    }

    #[test]
    fn queue_records_store_the_received_value_but_not_the_fallback() {
        let source = "header { key = \"A\"\nfrom_context = \"tenant\" }\n\
                      header { key = \"a\"\nvalue = \"secret\"\naction = \"insert\" }";
        let client = Headers::client(&syntax::decode_str(source, &syntax::Scope::new()).unwrap()).unwrap();
        let stored = |origin: &Origin| super::super::headers_for_origin(&client.from_origin, Some(origin));
        assert_eq!(client.headers["a"].expose(), "secret");
        assert!(stored(&Origin::default()).is_empty());
        assert_eq!(
            stored(&origin_from_lines(&client.from_origin, "a: finance\n")),
            [("a".into(), "finance".into())]
        );
    }
}
