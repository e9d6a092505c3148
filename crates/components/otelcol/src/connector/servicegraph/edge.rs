//! A request between two services while it waits for its second span, and its encoding for another node.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use byte_reader::ByteReader as _;
use bytes::Bytes;
use otlp::Origin;
use proto::write::varint;

use crate::clustering::RoutingKey;
use crate::clustering::message::{self, MessageError, MovedState, write_prefixed};
use crate::tenant::Tenant;

/// What the two spans of an edge have in common.
#[derive(PartialEq, Eq, Hash)]
pub(super) struct EdgeKey {
    pub tenant: Tenant,
    pub trace_id: Vec<u8>,
    pub client_span_id: Vec<u8>,
}

impl EdgeKey {
    /// Returns whether the request has no client span.
    pub fn is_root(&self) -> bool {
        self.client_span_id.iter().all(|byte| *byte == 0)
    }
}

/// A request between two services. One side may still be missing.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Edge {
    pub client: Option<Side>,
    pub server: Option<Side>,
    pub connection: Connection,
    pub has_failed: bool,
    /// By name, because a side is recorded again if its span is resent or a message has several consumers.
    pub dimensions: BTreeMap<String, String>,
    /// The peer's name according to the client span.
    pub peer: Option<String>,
    /// How often the edge has changed its node.
    pub moves: u8,
}

/// The client or the server of a request.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Side {
    pub service: String,
    pub duration: Duration,
}

/// The `connection_type` of an edge. The numbers are part of the peer protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Connection {
    #[default]
    Direct = 0,
    Messaging = 1,
    Database = 2,
    VirtualNode = 3,
}

impl Connection {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Direct => "",
            Self::Messaging => "messaging_system",
            Self::Database => "database",
            Self::VirtualNode => "virtual_node",
        }
    }
}

impl Edge {
    pub fn is_complete(&self) -> bool {
        self.client.is_some() && self.server.is_some()
    }

    /// Returns the estimated memory of the names and dimensions.
    pub fn text_bytes(&self) -> usize {
        let Self { client, server, dimensions, peer, .. } = self;
        let services = client.iter().chain(server).map(|side| &side.service);
        let texts = services.chain(peer).chain(dimensions.keys()).chain(dimensions.values());

        texts.map(|text| size_of::<String>() + text.len()).sum()
    }

    /// Adds what a later span of the same request has contributed.
    pub fn merge(&mut self, later: Self) {
        if later.client.is_some() {
            (self.client, self.peer) = (later.client, later.peer);
        }
        if later.server.is_some() {
            self.server = later.server;
        }
        if later.connection != Connection::Direct {
            self.connection = later.connection;
        }

        self.has_failed |= later.has_failed;
        self.dimensions.extend(later.dimensions);
        self.moves = self.moves.max(later.moves);
    }
}

/// An incomplete edge on its way to the owner of its trace.
#[derive(Debug, PartialEq)]
pub(crate) struct MovedEdge {
    pub(super) origin: Option<Arc<Origin>>,
    pub(super) trace_id: Vec<u8>,
    pub(super) client_span_id: Vec<u8>,
    pub(super) edge: Edge,
}

impl MovedState for MovedEdge {
    fn key(&self) -> RoutingKey {
        RoutingKey::of_trace(&self.trace_id)
    }

    fn size(&self) -> usize {
        message::origin_size(self.origin.as_deref())
            + self.trace_id.len()
            + self.client_span_id.len()
            + self.edge.text_bytes()
    }

    fn write(&self, out: &mut Vec<u8>) {
        let Edge { client, server, connection, has_failed, dimensions, peer, moves } = &self.edge;

        message::write_origin(self.origin.as_deref(), out);
        write_prefixed(&self.trace_id, out);
        write_prefixed(&self.client_span_id, out);

        for side in [client, server] {
            write_optional(side.as_ref().map(|side| &*side.service), out);
            if let Some(side) = side {
                varint(u64::try_from(side.duration.as_nanos()).unwrap_or(u64::MAX), out);
            }
        }
        write_optional(peer.as_deref(), out);
        out.extend([*connection as u8, u8::from(*has_failed), *moves]);

        varint(dimensions.len() as u64, out);
        for (name, value) in dimensions {
            write_prefixed(name.as_bytes(), out);
            write_prefixed(value.as_bytes(), out);
        }
    }

    fn read(input: &mut &[u8], _: &Bytes) -> Result<Self, MessageError> {
        let origin = message::read_origin(input)?;
        let trace_id = input.take_prefixed()?.to_vec();
        let client_span_id = input.take_prefixed()?.to_vec();

        let client = read_side(input)?;
        let server = read_side(input)?;
        let peer = read_optional(input)?;

        let [connection, has_failed, moves] = input.take_array()?;
        let connection = [Connection::Direct, Connection::Messaging, Connection::Database]
            .into_iter()
            .find(|known| *known as u8 == connection)
            .ok_or(MessageError::Malformed("unknown connection type"))?;

        let mut dimensions = BTreeMap::new();
        for _ in 0..input.take_count()? {
            dimensions.insert(input.take_str()?.to_owned(), input.take_str()?.to_owned());
        }

        let edge = Edge { client, server, connection, has_failed: has_failed != 0, dimensions, peer, moves };
        Ok(Self { origin, trace_id, client_span_id, edge })
    }
}

fn write_optional(text: Option<&str>, out: &mut Vec<u8>) {
    out.push(u8::from(text.is_some()));
    if let Some(text) = text {
        write_prefixed(text.as_bytes(), out);
    }
}

fn read_optional(input: &mut &[u8]) -> Result<Option<String>, MessageError> {
    Ok(if input.take_u8()? == 0 { None } else { Some(input.take_str()?.to_owned()) })
}

fn read_side(input: &mut &[u8]) -> Result<Option<Side>, MessageError> {
    let Some(service) = read_optional(input)? else { return Ok(None) };

    Ok(Some(Side { service, duration: Duration::from_nanos(input.take_varint()?) }))
}
