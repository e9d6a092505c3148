//! The protobuf messages of the control frames. Later versions can add fields that this one ignores.
//! Ownership and gossip messages have their own formats and are passed through as bytes.

use std::{net::SocketAddr, sync::Arc};

use bytes::Bytes;
use prost::{
    Message,
    encoding::{DecodeContext, decode_key, skip_field},
};

use crate::auth::{KeyId, KeyIds};
use crate::call::{CallRejection, RejectionKind};
use crate::membership::{
    Backlogs, Identity, MAX_NAME_BYTES, Phase, QueueId, Record, Side, State, table::MAX_NODES,
};
use crate::ownership::KeysDigest;
use crate::placement::Version;
use crate::quorum::PartitionPolicy;

/// The length limit for free text from a peer (versions, hashes, rejection details).
const MAX_TEXT_BYTES: usize = 512;

/// A process of the cluster as it describes itself.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct Node {
    #[prost(string, tag = "1")]
    pub(crate) name: String,
    #[prost(uint64, tag = "2")]
    pub(crate) generation: u64,
    #[prost(string, tag = "3")]
    pub(crate) addr: String,
    #[prost(uint32, tag = "4")]
    pub(crate) state: u32,
    #[prost(uint32, tag = "5")]
    pub(crate) phase: u32,
    #[prost(bool, tag = "6")]
    pub(crate) ready: bool,
    #[prost(uint64, tag = "7")]
    pub(crate) counter: u64,
    #[prost(string, tag = "8")]
    pub(crate) version: String,
    #[prost(string, tag = "9")]
    pub(crate) config_hash: String,
    #[prost(bool, tag = "10")]
    pub(crate) left: bool,
    #[prost(uint64, tag = "11")]
    pub(crate) placement_epoch: u64,
    #[prost(fixed64, tag = "12")]
    pub(crate) placement_digest: u64,
    #[prost(uint64, tag = "13")]
    pub(crate) load: u64,
    #[prost(string, tag = "20")]
    pub(crate) zone: String,
    #[prost(message, optional, tag = "14")]
    pub(crate) targets_digest: Option<Digest>,
    /// [`crate::PartitionPolicy`].
    #[prost(uint32, tag = "15")]
    pub(crate) policy: u32,
    /// How many of the digest's keys are not targets.
    #[prost(uint64, tag = "21")]
    pub(crate) internal_keys: u64,
    /// Omitted for [`Backlogs::Unknown`].
    #[prost(message, optional, tag = "22")]
    pub(crate) backlogs: Option<Queues>,
    #[prost(bool, tag = "23")]
    pub(crate) has_stalled: bool,
    /// [`Side`].
    #[prost(uint32, tag = "24")]
    pub(crate) side: u32,
    #[prost(bool, tag = "25")]
    pub(crate) is_seed: bool,
    /// In a member list, the time since the sender's last sign of life from the process. This is not part of
    /// the record.
    #[prost(uint64, tag = "26")]
    pub(crate) silent_ms: u64,
    /// The number of keys that are not in the digest.
    #[prost(uint64, tag = "27")]
    pub(crate) uncompared_keys: u64,
    /// The [`KeyId`] of the active cluster key.
    #[prost(uint32, optional, tag = "28")]
    pub(crate) active_key: Option<u32>,
    /// The [`KeyId`] of a further cluster key.
    #[prost(uint32, optional, tag = "29")]
    pub(crate) secondary_key: Option<u32>,
    #[prost(string, tag = "30")]
    pub(crate) full_config_hash: String,
}

/// A list of [`QueueId`].
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct Queues {
    #[prost(fixed64, repeated, tag = "1")]
    pub(crate) ids: Vec<u64>,
}

/// The keys that a process has discovered, see [`KeysDigest`].
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub(crate) struct Digest {
    #[prost(uint64, tag = "1")]
    pub(crate) count: u64,
    #[prost(fixed64, tag = "2")]
    pub(crate) sum: u64,
}

/// The identity of a process.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct Process {
    #[prost(string, tag = "1")]
    pub(crate) name: String,
    #[prost(uint64, tag = "2")]
    pub(crate) generation: u64,
    #[prost(string, tag = "3")]
    pub(crate) addr: String,
}

/// Opens a stream.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct Hello {
    /// The newest protocol version that the opener supports; see [`super::protocol`]. Peers without a common
    /// version are rejected, because different interpretations of a handover would lose or duplicate targets.
    #[prost(uint32, tag = "1")]
    pub(crate) protocol: u32,
    #[prost(string, tag = "2")]
    pub(crate) cluster: String,
    #[prost(message, optional, tag = "3")]
    pub(crate) sender: Option<Node>,
    #[prost(bytes = "vec", tag = "4")]
    pub(crate) nonce: Vec<u8>,
    #[prost(bool, tag = "5")]
    pub(crate) keyed: bool,
    #[prost(uint32, tag = "6")]
    pub(crate) intent: u32,
    /// The hash of the opener's live members (see `Summary`), or 0 if unavailable.
    #[prost(fixed64, tag = "7")]
    pub(crate) members_hash: u64,
    /// The compression methods that the opener supports, as bits: [`COMPRESSION`].
    #[prost(uint32, tag = "8")]
    pub(crate) compression: u32,
    /// The oldest version that the opener supports, or 0 if it equals the newest.
    #[prost(uint32, tag = "9")]
    pub(crate) oldest_protocol: u32,
    /// The dialled address. A peer that omits it needs simplex streams, and is rejected.
    #[prost(string, tag = "10")]
    pub(crate) dialled: String,
    /// Whether the opener encrypts the stream with the key. It must, unless the nodes use cluster TLS.
    #[prost(bool, tag = "11")]
    pub(crate) encryption: bool,
}

/// Compression against the previous message; see [`super::compression`].
pub(crate) const COMPRESSION: u32 = 1;

/// The response to a hello with an acceptable version and cluster name. Tag 5 is reserved.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct Challenge {
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) nonce: Vec<u8>,
    #[prost(bool, tag = "2")]
    pub(crate) keyed: bool,
    /// The negotiated subset of the opener's compression methods.
    #[prost(uint32, tag = "3")]
    pub(crate) compression: u32,
    /// The version that the stream uses.
    #[prost(uint32, tag = "4")]
    pub(crate) protocol: u32,
    /// The stream's [`Mode`]. A peer that omits it needs simplex streams, and is rejected. As a prost
    /// enumeration, the field would be omitted for the first variant.
    #[prost(int32, tag = "6")]
    pub(crate) mode: i32,
    /// Whether a TLS handshake follows the proof, because both sides encrypt with the key.
    #[prost(bool, tag = "7")]
    pub(crate) encryption: bool,
}

/// Whether a persistent stream stays open.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub(crate) enum Mode {
    /// The stream stays open, and both sides send on it.
    Duplex = 1,
    /// The stream ends after the handshake, because the other side must open the duplex stream.
    CallBack = 2,
}

/// The response to a challenge. Empty without a key.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct Proof {
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) tag: Vec<u8>,
}

/// Completes a handshake with the accepter's record and member list. `body` is an encoded [`Nodes`], kept as
/// bytes so that the proof can cover them.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct Accept {
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) body: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub(crate) tag: Vec<u8>,
}

/// Ends a handshake with the check that failed.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct Reject {
    #[prost(uint32, tag = "1")]
    pub(crate) reason: u32,
    #[prost(string, tag = "2")]
    pub(crate) detail: String,
    /// For [`super::RejectReason::Generation`], the known generation that the opener must exceed.
    #[prost(uint64, tag = "3")]
    pub(crate) generation: u64,
}

/// The sender's own record, optionally the records of its live members, and the processes that it can no
/// longer reach.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct Nodes {
    #[prost(message, optional, tag = "1")]
    pub(crate) sender: Option<Node>,
    #[prost(message, repeated, tag = "2")]
    pub(crate) others: Vec<Node>,
    /// Processes whose stream to the sender broke and whose address refuses connections.
    #[prost(message, repeated, tag = "3")]
    pub(crate) rejected: Vec<Process>,
    /// The sender's Lamport time.
    #[prost(uint64, tag = "4")]
    pub(crate) lamport: u64,
    /// Whether `others` is the sender's full list, so that the receiver should send any missing members.
    #[prost(bool, tag = "5")]
    pub(crate) complete: bool,
}

/// A request about members that are silent for the sender, or the response to one.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct Probe {
    /// The time of the request in milliseconds of the requester's monotonic clock, echoed in the response.
    #[prost(uint64, tag = "1")]
    pub(crate) asked_ms: u64,
    /// The request: the silent members.
    #[prost(message, repeated, tag = "2")]
    pub(crate) silent: Vec<Process>,
    /// The response: the requested members that the sender has heard from.
    #[prost(message, repeated, tag = "3")]
    pub(crate) heard: Vec<Heard>,
    /// The hash of the sender's live members. A receiver with a different hash responds with its list.
    #[prost(fixed64, optional, tag = "4")]
    pub(crate) members_hash: Option<u64>,
}

/// A member that the sender has heard from directly.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct Heard {
    #[prost(message, optional, tag = "1")]
    pub(crate) node: Option<Node>,
    #[prost(uint64, tag = "2")]
    pub(crate) ago_ms: u64,
}

/// A request to one peer.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct Request {
    #[prost(uint64, tag = "1")]
    pub(crate) id: u64,
    #[prost(string, tag = "2")]
    pub(crate) kind: String,
    #[prost(bytes = "bytes", tag = "3")]
    pub(crate) body: Bytes,
}

/// The response to a request.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct Response {
    #[prost(uint64, tag = "1")]
    pub(crate) id: u64,
    /// Empty on success.
    #[prost(string, tag = "2")]
    pub(crate) error: String,
    #[prost(bytes = "bytes", tag = "3")]
    pub(crate) body: Bytes,
    /// An [`ErrorCode`], or none on success.
    #[prost(enumeration = "ErrorCode", optional, tag = "4")]
    pub(crate) error_code: Option<i32>,
}

/// The encoding of a [`RejectionKind`]. An unknown code is read as `Other`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration)]
pub(crate) enum ErrorCode {
    Other = 0,
    NoHandler = 1,
    NotClustered = 2,
    Unsupported = 3,
}

impl Response {
    pub(crate) fn new(id: u64, result: Result<Bytes, CallRejection>) -> Self {
        let CallRejection { kind, message } = match result {
            Ok(body) => return Self { id, body, ..Self::default() },
            Err(rejection) => rejection,
        };

        let code = match kind {
            RejectionKind::Other => ErrorCode::Other,
            RejectionKind::NoHandler => ErrorCode::NoHandler,
            RejectionKind::NotClustered => ErrorCode::NotClustered,
            RejectionKind::Unsupported => ErrorCode::Unsupported,
        };
        Self { id, error: message, body: Bytes::new(), error_code: Some(code.into()) }
    }

    pub(crate) fn into_result(self) -> Result<Bytes, CallRejection> {
        let message = sanitize(&self.error);
        let kind = match self.error_code.map(ErrorCode::try_from) {
            None if self.error.is_empty() => return Ok(self.body),
            Some(Ok(ErrorCode::NoHandler)) => RejectionKind::NoHandler,
            Some(Ok(ErrorCode::NotClustered)) => RejectionKind::NotClustered,
            Some(Ok(ErrorCode::Unsupported)) => RejectionKind::Unsupported,
            None | Some(Ok(ErrorCode::Other) | Err(_)) => RejectionKind::Other,
        };
        Err(CallRejection { kind, message })
    }
}

/// The maximum size of an encoded [`Nodes`] in bytes: [`MAX_NODES`] records with maximum-length texts.
pub(crate) const MAX_NODES_BYTES: usize = MAX_NODES * 2048;

/// Decodes a message with a list of nodes. Fields are counted first, because an empty record takes two bytes
/// on the wire and a hundred times as much in memory.
pub(crate) fn decode_node_list<M: Message + Default>(payload: Bytes) -> Option<M> {
    let is_valid = payload.len() <= MAX_NODES_BYTES && count_fields(&payload)? <= 2 * MAX_NODES;
    if is_valid { M::decode(payload).ok() } else { None }
}

/// Counts the top-level fields of a message.
fn count_fields(mut message: &[u8]) -> Option<usize> {
    let mut count = 0;
    while !message.is_empty() {
        let (tag, kind) = decode_key(&mut message).ok()?;
        skip_field(kind, tag, &mut message, DecodeContext::default()).ok()?;
        count += 1;
    }
    Some(count)
}

/// Why a stream is opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Intent {
    /// Exchange identities and the member list, then close.
    Join,
    /// Keep the stream open for messages.
    Link,
    /// Identify the process at this address, without side effects on it.
    Check,
}

impl Intent {
    pub(crate) fn to_wire(self) -> u32 {
        match self {
            Self::Join => 0,
            Self::Link => 1,
            Self::Check => 2,
        }
    }

    pub(crate) fn from_wire(number: u32) -> Option<Self> {
        [Self::Join, Self::Link, Self::Check].into_iter().find(|intent| intent.to_wire() == number)
    }
}

/// Truncates a peer's text and removes control characters, because it ends up in logs and web pages.
pub(crate) fn sanitize(text: &str) -> String {
    sanitize_with_limit(text, MAX_TEXT_BYTES / 4)
}

/// Like `sanitize`, with a higher limit for the detail of a rejection.
pub(crate) fn sanitize_detail(text: &str) -> String {
    sanitize_with_limit(text, MAX_TEXT_BYTES)
}

fn sanitize_with_limit(text: &str, characters: usize) -> String {
    text.chars().filter(|character| !character.is_control()).take(characters).collect()
}

impl Process {
    /// Converts to an identity. Returns `None` if a field is invalid.
    pub(crate) fn identity(&self) -> Option<Identity> {
        identity(&self.name, self.generation, &self.addr)
    }
}

impl From<&Identity> for Process {
    fn from(identity: &Identity) -> Self {
        Self {
            name: identity.name.to_string(),
            generation: identity.generation,
            addr: identity.addr.to_string(),
        }
    }
}

impl Node {
    /// Converts to a record. Returns `None` if a field is invalid.
    pub(crate) fn record(&self) -> Option<Record> {
        Some(Record {
            identity: identity(&self.name, self.generation, &self.addr)?,
            state: State::from_number(self.state)?,
            phase: Phase::from_number(self.phase)?,
            ready: self.ready,
            left: self.left,
            counter: self.counter,
            version: sanitize(&self.version),
            config_hash: sanitize(&self.config_hash),
            full_config_hash: sanitize(&self.full_config_hash),
            placement: Version { epoch: self.placement_epoch, digest: self.placement_digest },
            load: self.load,
            zone: sanitize(&self.zone),
            targets: self.targets_digest.map(|Digest { count, sum }| KeysDigest { count, sum }),
            internal_keys: self.internal_keys,
            uncompared_keys: self.uncompared_keys,
            has_stalled: self.has_stalled,
            side: Side::from_number(self.side),
            is_seed: self.is_seed,
            key_ids: key_id(self.active_key)
                .map(|active| KeyIds { active, secondary: key_id(self.secondary_key) }),
            policy: PartitionPolicy::from_number(self.policy),
            backlogs: match &self.backlogs {
                Some(queues) => queues.ids.iter().copied().map(QueueId).collect(),
                None => Backlogs::Unknown,
            },
        })
    }
}

impl From<&Record> for Node {
    fn from(record: &Record) -> Self {
        Self {
            name: record.identity.name.to_string(),
            generation: record.identity.generation,
            addr: record.identity.addr.to_string(),
            state: record.state.number(),
            phase: record.phase.number(),
            ready: record.ready,
            counter: record.counter,
            version: record.version.clone(),
            config_hash: record.config_hash.clone(),
            full_config_hash: record.full_config_hash.clone(),
            left: record.left,
            placement_epoch: record.placement.epoch,
            placement_digest: record.placement.digest,
            load: record.load,
            zone: record.zone.clone(),
            targets_digest: record.targets.map(|KeysDigest { count, sum }| Digest { count, sum }),
            internal_keys: record.internal_keys,
            uncompared_keys: record.uncompared_keys,
            has_stalled: record.has_stalled,
            side: record.side.number(),
            is_seed: record.is_seed,
            active_key: record.key_ids.map(|ids| ids.active.0.into()),
            secondary_key: record.key_ids.and_then(|ids| ids.secondary).map(|id| id.0.into()),
            silent_ms: 0,
            policy: record.policy.number(),
            backlogs: match &record.backlogs {
                Backlogs::Listed(queues) => {
                    Some(Queues { ids: queues.iter().map(|queue| queue.0).collect() })
                }
                Backlogs::Unknown => None,
            },
        }
    }
}

fn key_id(field: Option<u32>) -> Option<KeyId> {
    field?.try_into().ok().map(KeyId)
}

fn identity(name: &str, generation: u64, addr: &str) -> Option<Identity> {
    let is_valid = !name.is_empty() && name.len() <= MAX_NAME_BYTES && !name.contains(char::is_control);
    let addr: SocketAddr = addr.parse().ok()?;
    if !is_valid || addr.port() == 0 || addr.ip().is_unspecified() {
        return None;
    }
    Some(Identity { name: Arc::from(name), generation, addr })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node() -> Node {
        Node {
            name: "node-a".into(),
            generation: 7,
            addr: "10.0.0.1:12345".into(),
            state: State::Participant.number(),
            phase: Phase::Joined.number(),
            ready: true,
            counter: 3,
            version: "0.1.0".into(),
            config_hash: "abc".into(),
            full_config_hash: "def".into(),
            left: false,
            placement_epoch: 3,
            placement_digest: 4,
            load: 5,
            zone: "north".into(),
            targets_digest: Some(Digest { count: 3, sum: 1 << 63 }),
            internal_keys: 2,
            uncompared_keys: 4,
            has_stalled: true,
            side: Side::Minority.number(),
            is_seed: true,
            active_key: Some(0),
            secondary_key: Some(0xffff),
            silent_ms: 0,
            policy: PartitionPolicy::Majority.number(),
            backlogs: Some(Queues { ids: vec![6] }),
        }
    }

    #[test]
    fn record_round_trips() {
        let record = node().record().unwrap();
        assert_eq!(Node::from(&record), node());
        assert_eq!(record.target_keys(), Some(5));
        let silent = Node { targets_digest: None, backlogs: None, ..node() };
        assert_eq!(Node::from(&silent.record().unwrap()), silent);
    }

    #[test]
    fn full_node_list_decodes_but_too_many_empty_records_do_not() {
        let text = "é".repeat(MAX_TEXT_BYTES / 4);
        let long =
            Node { name: "x".repeat(MAX_NAME_BYTES), version: text.clone(), config_hash: text, ..node() };
        let full = Nodes { others: vec![long; MAX_NODES], ..Nodes::default() };
        assert_eq!(decode_node_list::<Nodes>(full.encode_to_vec().into()), Some(full));
        let empty = Nodes { others: vec![Node::default(); 2 * MAX_NODES + 1], ..Nodes::default() };
        assert_eq!(decode_node_list::<Nodes>(empty.encode_to_vec().into()), None);
        assert_eq!(decode_node_list::<Nodes>(Bytes::from_static(b"\xff")), None);
        assert_eq!(decode_node_list::<Nodes>(Bytes::from(vec![0; MAX_NODES_BYTES + 1])), None);
    }

    #[test]
    fn invalid_records_are_rejected() {
        let corruptions: [fn(&mut Node); 7] = [
            |node| node.name.clear(),
            |node| node.name = "x".repeat(MAX_NAME_BYTES + 1),
            |node| node.name = "a\nb".into(),
            |node| node.addr = "somewhere".into(),
            |node| node.addr = "0.0.0.0:12345".into(),
            |node| node.addr = "10.0.0.1:0".into(),
            |node| node.state = 99,
        ];
        for (index, corrupt) in corruptions.into_iter().enumerate() {
            let mut node = node();
            corrupt(&mut node);
            assert_eq!(node.record(), None, "case {index}");
        }
    }

    #[test]
    fn peer_text_is_truncated_and_stripped_of_control_characters() {
        let text = sanitize(&format!("a\u{1b}[31m\n{}", "b".repeat(5000)));
        assert!(text.starts_with("a[31mb"));
        assert!(text.len() <= MAX_TEXT_BYTES);
    }
}
