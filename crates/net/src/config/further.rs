//! What the clients of `otelcol.*` can be told beyond the arguments that all clients have.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Map, Value};
use syntax::{Block, Decoder, Object, Schema, Statement};

use crate::jwt::Algorithm;

/// Settings without arguments: a component that has its own for them fills them in.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Further {
    /// Whether the system's roots are trusted beside the configured CA.
    pub system_roots_too: bool,
    /// How `oauth2` gets its tokens.
    pub grant: Grant,
    /// How `sigv4` assumes its role.
    pub session: RoleSession,
}

/// How tokens of OAuth 2.0 are asked for.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Grant {
    /// As [`Further::system_roots_too`], for the token server.
    pub system_roots_too: bool,
    /// Further parameters; they replace those of the same name.
    pub parameters: BTreeMap<String, Vec<String>>,
    /// How long a request for a token may take, if that is less than usual.
    pub timeout: Option<Duration>,
    /// How long before their end tokens are renewed, if that is more than usual.
    pub early: Duration,
    /// What is shown in place of the client's secret, which then is the key that signs it.
    pub assertion: Option<Assertion>,
}

/// A JSON Web Token that is exchanged for a token (RFC 7523 §2.1).
#[derive(Clone, Debug, PartialEq)]
pub struct Assertion {
    /// How it is signed.
    pub algorithm: Algorithm,
    /// By what the server finds the key.
    pub key_id: Option<String>,
    /// What it says, beside or in place of its ID and its times.
    pub claims: Map<String, Value>,
}

/// A session with a role of AWS. What is empty is as usual.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RoleSession {
    /// Its name, which the role's policy may ask for.
    pub name: String,
    /// The region whose Security Token Service is asked.
    pub region: String,
}

/// A block of nothing, so that it can be squashed into one.
impl Block for Further {
    fn schema() -> &'static Schema {
        static SCHEMA: Schema = Schema { doc: "", fields: Vec::new(), map_of: None };
        &SCHEMA
    }

    fn decode_fields(_: &mut Decoder<'_>) -> Option<Self> {
        Self::defaults()
    }

    fn defaults() -> Option<Self> {
        Some(Self::default())
    }

    fn write_statements(&self, _: &mut Vec<Statement>) {}

    fn write_object(&self, _: &mut Object) {}
}
