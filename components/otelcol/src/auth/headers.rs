//! `otelcol.auth.headers`: headers of every request, with values that are configured or came with the
//! telemetry.

use otlp::Origin;
use syntax::{Block, OptionalSecret};

use super::{Authenticate, Check, Client};
use crate::output::DebugMetrics;

/// Sends headers of its own.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// A header.
    #[syntax(block)]
    pub header: Vec<Header>,
    /// Has no effect.
    #[syntax(block)]
    pub debug_metrics: DebugMetrics,
}

syntax::text_enum! {
    /// What is done to a header.
    pub enum Action {
        /// Sent, if the sender has not got it.
        Insert = "insert",
        /// The same.
        Update = "update",
        /// Sent.
        Upsert = "upsert",
        /// Not sent.
        Delete = "delete",
    }
}

/// A header.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Header::validate")]
pub struct Header {
    /// Its name.
    #[syntax(required)]
    pub key: String,
    /// Its value.
    pub value: Option<OptionalSecret>,
    /// The header of the received request that has its value; the receiver needs `include_metadata`.
    pub from_context: Option<String>,
    /// What the receiver's `auth` has found out that is its value.
    pub from_attribute: Option<String>,
    /// What is done: `insert`, `update`, `upsert` or `delete`.
    #[syntax(default = Action::Upsert)]
    pub action: Action,
}

impl Header {
    fn validate(&self) -> Result<(), String> {
        let sources = [self.value.is_some(), self.from_context.is_some(), self.from_attribute.is_some()];
        match sources.into_iter().filter(|given| *given).count() {
            _ if self.key.is_empty() => Err("key must be set to a non-empty string".to_owned()),
            0 if self.action != Action::Delete => {
                Err("one of value, from_context, or from_attribute must be provided".to_owned())
            }
            0 | 1 => Ok(()),
            _ => Err("only one of value, from_context, or from_attribute may be provided".to_owned()),
        }
    }
}

/// A header whose value comes with the telemetry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FromOrigin {
    name: Box<str>,
    source: Box<str>,
    is_attribute: bool,
}

impl FromOrigin {
    /// Name and value for telemetry of this origin.
    pub(super) fn of(&self, origin: &Origin) -> Option<(Box<str>, Box<str>)> {
        let value = if self.is_attribute {
            let named = |(name, _): &&(Box<str>, Box<str>)| *name == self.source;
            origin.attributes.iter().find(named).map(|(_, value)| value.clone())
        } else {
            origin.header(&self.source).next().map(Into::into)
        };
        value.map(|value| (self.name.clone(), value))
    }
}

/// An origin whose telemetry is sent with these headers, each a line `name: value`.
pub(crate) fn origin_of(from: &[FromOrigin], lines: &str) -> Origin {
    let mut origin = Origin::default();
    for (name, value) in lines.lines().filter_map(|line| line.split_once(": ")) {
        for header in from.iter().filter(|header| &*header.name == name) {
            let named = if header.is_attribute { &mut origin.attributes } else { &mut origin.headers };
            named.push((header.source.clone(), value.into()));
        }
    }
    origin
}

/// See the module.
pub struct Headers;

impl Authenticate for Headers {
    const NAME: &'static str = "otelcol.auth.headers";
    type Arguments = Arguments;

    fn client(arguments: &Arguments) -> Result<Client, String> {
        let mut client = Client::default();
        for header in arguments.header.iter().filter(|header| header.action != Action::Delete) {
            if let Some(value) = &header.value {
                client.headers.insert(header.key.clone(), value.clone().into());
            }
            let sources = [(&header.from_context, false), (&header.from_attribute, true)];
            for (source, is_attribute) in sources {
                client.from_origin.extend(source.iter().map(|source| FromOrigin {
                    name: header.key.to_ascii_lowercase().into(),
                    source: source.as_str().into(),
                    is_attribute,
                }));
            }
        }
        Ok(client)
    }

    fn server(_: &Arguments) -> Result<Box<dyn Check>, String> {
        Err("it is for senders; a receiver can't check headers with it".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_configured_or_come_along() {
        let source = "header { key = \"X-Scope-OrgID\"\nfrom_context = \"tenant\" }\nheader { key = \"x-b\"\nvalue = \"c\" }";
        let arguments: Arguments = syntax::decode_str(source, &syntax::Scope::new()).unwrap();
        let client = Headers::client(&arguments).unwrap();
        assert_eq!(client.headers["x-b"].expose(), "c");
        let origin = Origin { headers: vec![("Tenant".into(), "a".into())], ..Origin::default() };
        let found = super::super::of_origin(&client.from_origin, Some(&origin));
        assert_eq!(found, [("x-scope-orgid".into(), "a".into())]);
        assert!(Headers::server(&arguments).is_err());
    }
}
