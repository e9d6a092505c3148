//! The read-only `otelcol.*` paths, which describe the request that carried a record.

use std::borrow::Cow;
use std::net::SocketAddr;

use otlp::Value;

use crate::datum::{Datum, NIL, Pairs};
use crate::error::RunError;
use crate::fields::{Access, Fields};
use crate::path::{EvalContext, Key, descend};

/// The prefix of the paths, which is valid in every context.
pub(crate) const PREFIX: &str = "otelcol";

pub(crate) const FIELDS: Fields = &[
    ("client.addr", Access::Request(RequestField::Address)),
    ("client.metadata", Access::Request(RequestField::Headers)),
    ("client.auth.attributes", Access::Request(RequestField::Authentication)),
    ("grpc.metadata", Access::Request(RequestField::GrpcHeaders)),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestField {
    Address,
    Headers,
    Authentication,
    GrpcHeaders,
}

pub(crate) fn read<'v>(
    field: RequestField,
    keys: &'v [Key],
    eval_context: EvalContext<'_, 'v>,
) -> Result<Datum<'v>, RunError> {
    let origin = eval_context.entry.origin;
    let pairs: &'v [(Box<str>, Box<str>)] = match (field, origin) {
        (RequestField::Address, _) => {
            let Some(peer) = origin.and_then(|origin| origin.peer) else { return Ok(NIL) };
            // As in Alloy, only the address of a gRPC client includes the port.
            let address = match origin.and_then(|origin| origin.grpc_port) {
                Some(port) => SocketAddr::new(peer, port).to_string(),
                None => peer.to_string(),
            };
            return Ok(address.into());
        }
        (RequestField::Authentication, Some(origin)) => &origin.attributes,
        (RequestField::Headers, Some(origin)) => &origin.headers,
        (RequestField::GrpcHeaders, Some(origin))
            if origin.header("content-type").any(|value| value.starts_with("application/grpc")) =>
        {
            &origin.headers
        }
        _ => &[],
    };
    let is_header = field != RequestField::Authentication;
    // A header is always a list. An attribute is a list only if it has several values.
    let lookup = |name: &str| -> Option<Value<'v>> {
        let matching = pairs
            .iter()
            .filter(|(other, _)| &**other == name || (is_header && other.eq_ignore_ascii_case(name)));
        let mut values: Vec<Value<'v>> =
            matching.map(|(_, value)| Value::Text(Cow::Borrowed(&**value))).collect();
        if values.len() > usize::from(!is_header) { Some(Value::List(values)) } else { values.pop() }
    };
    if let Some((first, rest)) = keys.split_first() {
        let name = first.name(eval_context)?;
        return lookup(&name).map_or(Ok(NIL), |value| descend(value, rest, eval_context));
    }
    let mut map: Pairs<'v> = Vec::new();
    for (name, _) in pairs {
        let name: &'v str = name;
        if map.iter().all(|(other, _)| other != name) {
            map.push((Cow::Borrowed(name), lookup(name).unwrap_or_default()));
        }
    }
    Ok(Datum::Plain(Value::Map(map)))
}
