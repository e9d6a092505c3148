//! Finds the arguments of a block that use a value as a secret, or in a URL.

use std::collections::BTreeSet;
use std::sync::Arc;

use syntax::ast::{Block, Expr, ExprKind};
use syntax::{KnownSecrets, Schema, Value, is_secret_name, is_secret_parameter};

use super::provenance::{Carrier, External, Provenance, Tracer, text_of};
use crate::import::Import;
use crate::plan::{Kind, is_secret_attribute};

/// The arguments and labels that hold the path of a scrape.
const PATHS: [&str; 5] =
    ["metrics_path", "__metrics_path__", "path_prefix", "__profile_path__", "__profile_path_prefix__"];
/// The parameter with the address that a probing exporter contacts.
const TARGET_PARAMETER: &str = "target";
/// A longer text is not searched for the passwords of addresses. It is far above the length of an address.
const MAX_ADDRESS_BYTES: usize = 16 * 1024;

/// What an argument, or a part of one, is used for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role<'a> {
    /// Text, which may be an address.
    Plain,
    Credential,
    /// A value that may be a secret, but also a name, such as a tenant.
    Opaque,
    Headers,
    Path,
    Parameters,
    Parameter(&'a str),
}

impl<'a> Role<'a> {
    /// Returns the role of an attribute, field or label.
    fn of(name: &'a str) -> Self {
        match name.strip_prefix("__param_") {
            Some(parameter) => Self::Parameters.of_field(parameter),
            None if is_secret_name(name) && !name.starts_with("__meta_") => Self::Credential,
            None if name.trim_end_matches('s').ends_with("header") => Self::Headers,
            None if name.ends_with("params") => Self::Parameters,
            None if PATHS.contains(&name) => Self::Path,
            None => Self::Plain,
        }
    }

    /// Returns the role of a field in an object with this role.
    fn of_field(self, name: &'a str) -> Self {
        match self {
            Self::Headers | Self::Parameters if is_secret_parameter(name) => Self::Credential,
            Self::Credential => Self::Credential,
            Self::Headers | Self::Opaque => Self::Opaque,
            Self::Parameters if name == TARGET_PARAMETER => Self::Plain,
            Self::Parameters => Self::Parameter(name),
            Self::Plain | Self::Path | Self::Parameter(_) => Self::of(name),
        }
    }
}

/// The secrets that a block uses.
#[derive(Default)]
pub(crate) struct SecretUses {
    pub known: KnownSecrets,
    /// The nodes that the secrets come from.
    pub(super) carriers: BTreeSet<Carrier>,
    /// The provenance of the value that the block passes on, unless it is a component.
    pub relayed: Arc<Provenance>,
}

/// Whether it is known what a block does with its arguments.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Definition {
    Available,
    /// The block is a custom component whose import has no content yet.
    Pending,
}

impl SecretUses {
    /// Finds the secrets in the arguments of a block.
    pub fn of(block: &Block, kind: Kind, definition: Definition, tracer: &Tracer<'_>) -> Self {
        let mut uses = Self::default();

        // The text of a module can contain passwords.
        if definition == Definition::Pending || matches!(kind, Kind::Import(Import::String)) {
            for attribute in block.body.attributes() {
                uses.add_expression(Role::Opaque, &attribute.value, tracer);
            }
        } else {
            uses.add_block(block, kind.schema(), tracer);
        }

        let relayed = match kind {
            Kind::Argument | Kind::Export => block.body.attribute("value"),
            Kind::Foreach => block.body.attribute("collection"),
            _ => None,
        };
        if let Some(relayed) = relayed {
            uses.relayed = Arc::new(tracer.provenance(&relayed.value));
        }
        uses
    }

    fn add_block(&mut self, block: &Block, schema: &Schema, tracer: &Tracer<'_>) {
        let block_name = block.full_name();
        let sibling = |name| text_of(&tracer.eval(&block.body.attribute(name)?.value));

        for attribute in block.body.attributes() {
            if matches!(attribute.value.kind, ExprKind::Literal(_)) {
                continue;
            }

            let name = &*attribute.name.name;
            let key;
            let role = match (&*block_name, name) {
                ("header", "value") => {
                    key = sibling("key").unwrap_or_default();
                    Role::Headers.of_field(&key)
                }
                (_, "replacement") => {
                    key = sibling("target_label").unwrap_or_default();
                    Role::of(&key)
                }
                _ if block_name.ends_with("headers") => Role::Headers.of_field(name),
                _ if is_secret_attribute(schema, name) && Role::of(name) != Role::Headers => Role::Credential,
                _ => Role::of(name),
            };
            self.add_expression(role, &attribute.value, tracer);
        }

        for nested in block.body.blocks() {
            if let Some(schema) = schema.field(&nested.full_name()).and_then(|field| field.nested) {
                self.add_block(nested, schema(), tracer);
            }
        }
    }

    fn add_expression(&mut self, role: Role<'_>, expr: &Expr, tracer: &Tracer<'_>) {
        let is_concat = |function: &Expr| function.dotted_name().is_some_and(|name| name.ends_with("concat"));

        match &expr.kind {
            ExprKind::Object(fields) => {
                for field in fields {
                    self.add_expression(role.of_field(&field.key.name), &field.value, tracer);
                }
            }
            ExprKind::Array(items) => items.iter().for_each(|item| self.add_expression(role, item, tracer)),
            ExprKind::Call(function, lists) if is_concat(function) => {
                lists.iter().for_each(|list| self.add_expression(role, list, tracer));
            }
            _ => {
                let Provenance { carriers, external } = tracer.provenance(expr);
                let has_secret = !external.is_empty() && self.add_value(role, &tracer.eval(expr), &external);

                // The origin of a credential is hidden even while the expression cannot be evaluated.
                let is_hidden =
                    |carrier: &Carrier| role == Role::Credential || has_secret && carrier.is_external;
                self.carriers.extend(carriers.into_iter().filter(is_hidden));
            }
        }
    }

    /// Returns whether the value has a secret.
    fn add_value(&mut self, role: Role<'_>, value: &Value, external: &External) -> bool {
        let mut has_secret = false;

        match value {
            Value::Object(fields) => {
                for (name, field) in fields.iter() {
                    has_secret |= self.add_value(role.of_field(name), field, external);
                }
            }
            Value::Array(items) if items.segments().is_none() => {
                // A list of targets in a file is a form of discovery, whose addresses stay readable.
                let is_discovered = role == Role::Plain && matches!(external, External::Whole);
                for item in items.iter() {
                    has_secret |= match item {
                        Value::Object(labels) if is_discovered => self.add_target(labels),
                        _ => self.add_value(role, item, external),
                    };
                }
            }
            _ => has_secret = text_of(value).is_some_and(|text| self.add_text(role, &text, external)),
        }
        has_secret
    }

    /// Adds the labels of a target whose names indicate a secret. Returns whether there are any.
    fn add_target(&mut self, labels: &syntax::Object) -> bool {
        let mut has_secret = false;
        for (_, value) in labels.iter().filter(|(name, _)| Role::of(name) == Role::Credential) {
            has_secret |= self.add_value(Role::Credential, value, &External::Whole);
        }
        has_secret
    }

    /// Returns whether the text has a secret.
    fn add_text(&mut self, role: Role<'_>, text: &str, external: &External) -> bool {
        let parts = external.parts_of(text);
        if parts.is_empty() {
            return false;
        }

        match role {
            Role::Credential => {
                self.known.add_value(text);
                parts.iter().for_each(|part| self.known.add_credential(part));
            }
            Role::Opaque | Role::Headers => self.known.add_value(text),
            Role::Path => return self.known.add_path(text, &parts),
            Role::Parameter(name) if !text.contains("://") => self.known.add_parameter(name, text),
            Role::Plain | Role::Parameters | Role::Parameter(_) => {
                return text.len() <= MAX_ADDRESS_BYTES
                    && (self.known.add_url(text, &parts) || has_password_in(text, &parts));
            }
        }
        true
    }
}

/// Whether one of the `parts` of an address contains its password.
fn has_password_in(address: &str, parts: &[&str]) -> bool {
    let masked = syntax::mask_passwords(address);
    parts.iter().any(|part| !masked.contains(part))
}
