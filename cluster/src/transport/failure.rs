//! The errors of reaching and being admitted by a peer, each with the failed step, the cause and a remedy.

use net::{ClassifiedError, ErrorKind};

use super::{
    frame::FrameError,
    timeouts::{CONNECT_TIMEOUT, HANDSHAKE_TIMEOUT, IDLE_TIMEOUT},
    wire,
};
use crate::call::UPGRADE_STEP;

/// The step of joining at which something failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Step {
    /// The name did not resolve.
    Dns,
    /// `--cluster.discover-peers` found no peers.
    Discovery,
    /// The TCP connection failed.
    Tcp,
    /// Only one side uses TLS, or one side rejects the other's certificate.
    Tls,
    /// The server does not implement this protocol.
    Http,
    /// The peer supports no common protocol version.
    Version,
    /// The peer has a different cluster name.
    Name,
    /// The keys differ, or only one side has one.
    Key,
    /// A live process has this node's name.
    Conflict,
    /// The peer can't reach the address that this node advertises.
    Advertise,
    /// The peer closed the stream, had no capacity or sent an invalid message.
    Stream,
}

impl Step {
    pub(crate) const ALL: [Self; 11] = [
        Self::Dns,
        Self::Discovery,
        Self::Tcp,
        Self::Tls,
        Self::Http,
        Self::Version,
        Self::Name,
        Self::Key,
        Self::Conflict,
        Self::Advertise,
        Self::Stream,
    ];

    /// The name in messages and metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Dns => "dns",
            Self::Discovery => "discovery",
            Self::Tcp => "tcp",
            Self::Tls => "tls",
            Self::Http => "http",
            Self::Version => "version",
            Self::Name => "name",
            Self::Key => "key",
            Self::Conflict => "conflict",
            Self::Advertise => "advertise",
            Self::Stream => "stream",
        }
    }
}

/// The reason that a peer rejects a stream. The discriminants are the wire values.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum RejectReason {
    /// Another protocol version, or a peer that needs a deleted part of this one.
    Version = 1,
    /// Another cluster name.
    Name = 2,
    /// No key, another key, or a key where none is used.
    Key = 3,
    /// The node name belongs to another live process.
    Conflict = 4,
    /// A process with this name and a higher generation is known. The node must restart above it.
    Generation = 5,
    /// The advertised address does not lead to the peer.
    Advertise = 6,
    /// The member table has no capacity for another name.
    Full = 7,
    /// The opener broke the protocol.
    Protocol = 8,
    /// The accepting node has not started or is shutting down.
    Unavailable = 9,
    /// TLS or a certificate is required but missing, or TLS was used but is not enabled.
    Tls = 10,
    /// A Grafana Alloy node.
    Alloy = 11,
}

impl RejectReason {
    pub(crate) const ALL: [Self; 11] = [
        Self::Version,
        Self::Name,
        Self::Key,
        Self::Conflict,
        Self::Generation,
        Self::Advertise,
        Self::Full,
        Self::Protocol,
        Self::Unavailable,
        Self::Tls,
        Self::Alloy,
    ];

    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Version => "version",
            Self::Name => "name",
            Self::Key => "key",
            Self::Conflict => "conflict",
            Self::Generation => "generation",
            Self::Advertise => "advertise",
            Self::Full => "full",
            Self::Protocol => "protocol",
            Self::Unavailable => "unavailable",
            Self::Tls => "tls",
            Self::Alloy => "alloy",
        }
    }

    pub(crate) fn from_wire(number: u32) -> Self {
        Self::ALL.into_iter().find(|reason| *reason as u32 == number).unwrap_or(Self::Protocol)
    }

    /// Builds a rejection with this reason.
    pub(crate) fn reject(self, detail: impl Into<String>) -> wire::Reject {
        wire::Reject { reason: self as u32, detail: detail.into(), generation: 0 }
    }

    fn step(self) -> Step {
        match self {
            Self::Version => Step::Version,
            Self::Name => Step::Name,
            Self::Key => Step::Key,
            Self::Conflict | Self::Generation => Step::Conflict,
            Self::Advertise => Step::Advertise,
            Self::Tls => Step::Tls,
            Self::Alloy => Step::Http,
            Self::Full | Self::Protocol | Self::Unavailable => Step::Stream,
        }
    }

    /// Returns the remedy from the perspective of the rejected node.
    pub(crate) fn remedy(self) -> &'static str {
        match self {
            Self::Version => UPGRADE_STEP,
            Self::Name => "give all nodes the same --cluster.name",
            Self::Key => "give all nodes the same --cluster.key-file",
            Self::Conflict => "give this node a different --cluster.node-name, or stop the other process",
            Self::Generation => "none needed: the node retries with a higher generation",
            Self::Advertise => {
                "set --cluster.advertise-address to an address at which peers can reach this node's \
                 --server.http.listen-addr"
            }
            Self::Full => "run fewer nodes, or keep their --cluster.node-name across restarts",
            Self::Protocol => "run the same release on all nodes and check for proxies between them",
            Self::Unavailable => "none needed: the connection is retried",
            Self::Tls => ENABLE_TLS_REMEDY,
            Self::Alloy => ALLOY_REMEDY,
        }
    }
}

/// The remedy for contact with Alloy, whose protocol and ownership rules are incompatible.
const ALLOY_REMEDY: &str = "collectors and Alloy nodes cannot form a cluster together: give each cluster its own join addresses, \
     and never let both scrape the same targets";

/// The remedy when only some nodes use TLS.
pub(super) const ENABLE_TLS_REMEDY: &str = "start all nodes with --cluster.enable-tls and with certificates issued by the CA in \
     --cluster.tls-ca-path";

/// The remedy when the server is not a cluster node.
pub(super) const CHECK_PORT_REMEDY: &str =
    "check that the port is the peer's --server.http.listen-addr and that the peer has clustering enabled";

/// An error opening a byte stream to an address.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ConnectError {
    /// The host refused the connection.
    #[error("connection refused")]
    ConnectionRefused,
    /// The network reported the host as unreachable.
    #[error("{0}")]
    Unreachable(ClassifiedError),
    /// The connection attempt timed out.
    #[error("connection timed out after {} s", CONNECT_TIMEOUT.as_secs())]
    TimedOut,
    /// A server is listening, but does not serve this protocol over HTTP/2 on this path.
    #[error("{0}")]
    WrongProtocol(String),
    /// The server accepted the connection, but it ended before the first response. The socket of an exiting
    /// process does that, and so does a server with another protocol.
    #[error("{cause}")]
    Interrupted {
        /// The observed failure.
        cause: String,
        /// The step that did not complete.
        step: Step,
        /// The suggested remedy, in case the server is still running.
        remedy: &'static str,
    },
    /// The stream reached a collector as an HTTP/1 request.
    #[error("a proxy between the nodes converts HTTP/2 to HTTP/1, which the peer rejects (505)")]
    Http1Proxy,
    /// The server is Grafana Alloy.
    #[error("the peer is a Grafana Alloy node")]
    Alloy,
    /// Only one side uses TLS, or one side rejects the other's certificate.
    #[error("{cause}")]
    Tls {
        /// The observed failure.
        cause: String,
        /// The suggested remedy.
        remedy: &'static str,
        /// Whether the peer rejected this node, rather than the reverse.
        rejected: bool,
    },
}

/// Why a stream to a peer did not open, or ended.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum DialError {
    #[error(transparent)]
    Connect(#[from] ConnectError),
    #[error("the handshake timed out after {} s", HANDSHAKE_TIMEOUT.as_secs())]
    HandshakeTimeout,
    #[error("{detail}")]
    Rejected { reason: RejectReason, detail: String, generation: u64 },
    #[error(transparent)]
    Stream(#[from] FrameError),
    #[error("no data received for {} s", IDLE_TIMEOUT.as_secs())]
    IdleTimeout,
    #[error("the send queue overflowed")]
    Overflow,
}

impl DialError {
    /// Returns whether the error proves that the process is gone, because nothing listens at its address. A
    /// timeout proves nothing.
    pub(crate) fn is_connection_refused(&self) -> bool {
        matches!(self, Self::Connect(ConnectError::ConnectionRefused))
    }

    /// Returns whether a process that is exiting or has exited causes this error.
    pub(crate) fn may_be_exit(&self) -> bool {
        matches!(self, Self::Connect(ConnectError::ConnectionRefused | ConnectError::Interrupted { .. }))
    }

    /// Returns whether the dial timed out. The peer may be slow or absent.
    pub(crate) fn timed_out(&self) -> bool {
        matches!(self, Self::Connect(ConnectError::TimedOut) | Self::HandshakeTimeout)
    }

    /// Returns whether the host was reported as unreachable. This node's own network may be at fault.
    pub(crate) fn unreachable(&self) -> bool {
        matches!(self, Self::Connect(ConnectError::Unreachable(_)))
    }

    /// Returns whether a collector rejected this node's key, certificate, name, version, address or proxy.
    /// Retrying does not help, and the rejection shows that a cluster exists.
    pub(crate) fn is_rejection(&self) -> bool {
        match self {
            Self::Rejected { reason, .. } => {
                matches!(
                    reason,
                    RejectReason::Version
                        | RejectReason::Name
                        | RejectReason::Key
                        | RejectReason::Conflict
                        | RejectReason::Tls
                        | RejectReason::Advertise
                )
            }
            Self::Connect(ConnectError::Tls { rejected, .. }) => *rejected,
            Self::Connect(ConnectError::Http1Proxy) => true,
            _ => false,
        }
    }

    pub(crate) fn step(&self) -> Step {
        match self {
            Self::Connect(
                ConnectError::WrongProtocol(_) | ConnectError::Http1Proxy | ConnectError::Alloy,
            ) => Step::Http,
            Self::Connect(ConnectError::Tls { .. }) => Step::Tls,
            Self::Connect(ConnectError::Interrupted { step, .. }) => *step,
            Self::Connect(_) => Step::Tcp,
            Self::Rejected { reason, .. } => reason.step(),
            Self::HandshakeTimeout | Self::Stream(_) | Self::IdleTimeout | Self::Overflow => Step::Stream,
        }
    }

    /// Returns the kind that selects the advice. The other errors have only their [`remedy`](Self::remedy).
    pub(crate) fn kind(&self) -> ErrorKind {
        match self {
            Self::Connect(ConnectError::Unreachable(cause)) => cause.kind,
            _ if self.timed_out() => ErrorKind::Timeout,
            _ if self.step() == Step::Tls => ErrorKind::Certificate,
            _ => ErrorKind::Other,
        }
    }

    pub(crate) fn remedy(&self) -> &'static str {
        match self {
            Self::Connect(ConnectError::ConnectionRefused) => {
                "check that the peer is running and listening on this address and port"
            }
            Self::Connect(ConnectError::WrongProtocol(_)) => CHECK_PORT_REMEDY,
            Self::Connect(ConnectError::Tls { remedy, .. } | ConnectError::Interrupted { remedy, .. }) => {
                remedy
            }
            Self::Connect(ConnectError::Http1Proxy) => {
                "make the proxy forward this port as TCP; in a service mesh, set appProtocol: tcp on the \
                 port of every Service that selects the pods"
            }
            Self::Connect(ConnectError::Alloy) => ALLOY_REMEDY,
            Self::Connect(_) => "check routes, firewalls and network policies between the nodes",
            Self::Rejected { reason, .. } => reason.remedy(),
            Self::HandshakeTimeout | Self::IdleTimeout => {
                "check that the peer is not stalled or starved of CPU"
            }
            Self::Stream(_) | Self::Overflow => "none needed: the connection is retried",
        }
    }
}

impl From<wire::Reject> for DialError {
    fn from(reject: wire::Reject) -> Self {
        Self::Rejected {
            reason: RejectReason::from_wire(reject.reason),
            detail: wire::sanitize_detail(&reject.detail),
            generation: reject.generation,
        }
    }
}
