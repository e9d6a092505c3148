//! Metadata about the client that sent telemetry.

use std::hash::{Hash, Hasher};
use std::net::IpAddr;

use model::source_state::SourceId;

/// A list of name-value pairs.
pub type NameValuePairs = Vec<(Box<str>, Box<str>)>;

/// The metadata of a request, for components that use it.
#[derive(Clone, Debug, Default)]
pub struct Origin {
    /// The client's IP address.
    pub peer: Option<IpAddr>,
    /// The client's port, for gRPC requests. Equality ignores it, so that the requests of one client can be
    /// merged across its connections.
    pub grpc_port: Option<u16>,
    /// The request headers, if the receiver is configured to keep them.
    pub headers: NameValuePairs,
    /// The attributes that authentication produced.
    pub attributes: NameValuePairs,
    /// The scrape target, if the cluster can move it to another node.
    pub target: Option<SourceId>,
    /// Whether this node pulled the data from a source that it does not share with other nodes.
    pub is_local: bool,
}

impl PartialEq for Origin {
    fn eq(&self, other: &Self) -> bool {
        self.peer == other.peer
            && self.headers == other.headers
            && self.attributes == other.attributes
            && self.target == other.target
            && self.is_local == other.is_local
    }
}

impl Eq for Origin {}

impl Hash for Origin {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.peer, &self.headers, &self.attributes, self.target).hash(state);
    }
}

impl Origin {
    /// Returns the origin of data that this node pulled from a source of its own.
    #[must_use]
    pub fn local() -> Self {
        Self { is_local: true, ..Self::default() }
    }

    /// Returns whether the data belongs to the node that pulled it, and so is never forwarded to another.
    #[must_use]
    pub const fn is_pulled(&self) -> bool {
        self.is_local || self.target.is_some()
    }

    /// Iterates over the values of a header. The name is case-insensitive.
    pub fn header<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        let has_name = move |(other, _): &&(Box<str>, Box<str>)| other.eq_ignore_ascii_case(name);
        self.headers.iter().filter(has_name).map(|(_, value)| &**value)
    }
}
