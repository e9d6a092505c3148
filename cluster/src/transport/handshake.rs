//! The stream handshake: hello, challenge, proof, accept.
//!
//! The protocol version and cluster name are checked first, then the key on both sides, then whether the node
//! may use its name and is reachable at its advertised address. Each check has its own rejection reason, so
//! that both sides can report which one failed. After the handshake, every frame carries a MAC if there is a
//! key.

use std::{future::Future, net::SocketAddr};

use bytes::Bytes;
use prost::Message;
use tokio::time::timeout;

use super::{
    DialError, Local, Pipe, Reason,
    frame::{Frame, FrameError, FrameReader, FrameWriter, Kind},
    protocol::Protocols,
    timeouts::HANDSHAKE_TIMEOUT,
    wire::{self, Accept, COMPRESSION, Challenge, Hello, Intent, Mode, Node, Nodes, Proof, Reject},
};
use crate::{
    auth::{self, Key, Seal, Tag},
    membership::Record,
};

/// The maximum frame size in bytes before the peer has authenticated.
const MAX_STRANGER_FRAME: usize = 16 * 1024;

const NONCE_BYTES: usize = 32;

/// A stream after its handshake.
pub(crate) struct Session {
    pub(crate) reader: FrameReader,
    pub(crate) writer: FrameWriter,
    /// The peer's record.
    pub(crate) peer: Record,
    /// The peer's member list. Empty on the accepting side.
    pub(crate) nodes: Nodes,
    /// The purpose of the stream.
    pub(crate) intent: Intent,
    /// Which sides send on the stream, if it is persistent.
    pub(crate) mode: Mode,
}

/// A peer that has passed the version, name and key checks.
#[derive(Debug, Clone)]
pub(crate) struct PeerHello {
    pub(crate) peer: Record,
    pub(crate) intent: Intent,
    /// The hash of the peer's live members, or 0 if it sent none.
    pub(crate) members_hash: u64,
    pub(crate) mode: Mode,
}

/// A valid hello.
struct Greeting {
    hello: PeerHello,
    /// The compression methods that the opener supports.
    compression: u32,
    /// The negotiated protocol version.
    protocol: u32,
}

/// A stream that was not accepted.
#[derive(Debug)]
pub(crate) struct Refused {
    pub(crate) reason: Reason,
    pub(crate) detail: String,
    /// The claimed name and advertised address, if the hello could be read.
    pub(crate) claimed: Option<(String, SocketAddr)>,
}

/// Opens a stream over `pipe`, which leads to `addr`, all steps within [`HANDSHAKE_TIMEOUT`].
pub(crate) async fn open(
    pipe: Pipe,
    local: &Local,
    addr: SocketAddr,
    intent: Intent,
) -> Result<Session, DialError> {
    timeout(HANDSHAKE_TIMEOUT, open_unbounded(pipe, local, addr, intent))
        .await
        .map_err(|_| DialError::Handshake)?
}

async fn open_unbounded(
    pipe: Pipe,
    local: &Local,
    addr: SocketAddr,
    intent: Intent,
) -> Result<Session, DialError> {
    let mut reader = FrameReader::new(pipe.incoming, super::frame::MAX_PAYLOAD)
        .counting(local.metrics.wire_received.clone());
    let mut writer = FrameWriter::new(pipe.outgoing).counting(local.metrics.wire_sent.clone());
    let key = local.key.load_full();
    let hello = hello(local, addr, intent, key.is_some()).encode_to_vec();
    writer.send(Kind::Hello, hello.clone()).await?;
    let challenge = expect(&mut reader, Kind::Challenge).await?;
    let Challenge { compression, textual_key, mode, .. } = check_challenge(&challenge, local, key.is_some())?;
    let mode = Mode::try_from(mode).map_err(|_| nonsense("challenge"))?;
    let transcript = auth::transcript(&hello, &challenge);
    let (shown, as_it_reads) = match key.as_deref() {
        Some(key) if !textual_key => {
            let (shown, as_it_reads) = key.for_earlier();
            (Some(shown), as_it_reads)
        }
        key => (key, false),
    };
    let tag = shown.map(|key| key.opener_proof(&transcript).to_vec()).unwrap_or_default();
    writer.send(Kind::Proof, Proof { tag }.encode_to_vec()).await?;
    let accept = expect(&mut reader, Kind::Accept).await.inspect_err(|error| {
        if let (Some(key), false, DialError::Rejected { reason: Reason::Key, .. }) =
            (&key, textual_key, error)
        {
            key.refused_by_earlier(as_it_reads);
        }
    })?;
    let nodes = check_accept(&accept, shown, &transcript)?;
    let peer = nodes.sender.as_ref().and_then(Node::record).ok_or_else(|| nonsense("peer record"))?;
    let (outgoing, incoming) = seals(shown, &transcript);
    establish(&mut reader, &mut writer, (incoming, outgoing), compression);
    Ok(Session { reader, writer, peer, nodes, intent, mode })
}

fn hello(local: &Local, addr: SocketAddr, intent: Intent, keyed: bool) -> Hello {
    Hello {
        protocol: local.protocols.newest(),
        oldest_protocol: local.protocols.oldest(),
        cluster: local.cluster.to_string(),
        sender: Some(Node::from(&local.record())),
        nonce: nonce(),
        keyed,
        intent: intent.to_wire(),
        members_hash: local.members().hash,
        compression: COMPRESSION,
        dialled: if local.duplex { addr.to_string() } else { String::new() },
    }
}

fn check_challenge(payload: &[u8], local: &Local, keyed: bool) -> Result<Challenge, DialError> {
    let challenge = Challenge::decode(payload).map_err(|_| nonsense("challenge"))?;
    if !local.protocols.contains(challenge.protocol.max(1)) {
        return Err(rejected(
            Reason::Version,
            format!(
                "the peer chose cluster protocol {}, but this node supports {}",
                challenge.protocol, local.protocols
            ),
        ));
    }
    if challenge.keyed != keyed {
        return Err(rejected(Reason::Key, one_sided_key(keyed)));
    }
    if challenge.nonce.len() != NONCE_BYTES {
        return Err(nonsense("challenge nonce"));
    }
    Ok(challenge)
}

/// Applies the negotiated MACs and compression to all further frames.
fn establish(
    reader: &mut FrameReader,
    writer: &mut FrameWriter,
    (incoming, outgoing): (Option<Seal>, Option<Seal>),
    compression: u32,
) {
    reader.established(incoming);
    writer.established(outgoing);
    if compression & COMPRESSION != 0 {
        reader.compressed();
        writer.compressed();
    }
}

fn check_accept(payload: &[u8], key: Option<&Key>, transcript: &Tag) -> Result<Nodes, DialError> {
    let accept = Accept::decode(payload).map_err(|_| nonsense("accept message"))?;
    if let Some(key) = key
        && !auth::same(&key.accepter_proof(transcript, &accept.body), &accept.tag)
    {
        return Err(rejected(Reason::Key, "the peer could not prove that it has this node's cluster key"));
    }
    wire::list(accept.body.into()).ok_or_else(|| nonsense("node list"))
}

/// Performs the accepting side of the handshake. `admit` makes the final decision, after the version, name
/// and key checks.
pub(crate) async fn accept<A, F>(pipe: Pipe, local: &Local, admit: A) -> Result<Session, Refused>
where
    A: FnOnce(PeerHello) -> F,
    F: Future<Output = Result<Nodes, Reject>>,
{
    let mut writer = FrameWriter::new(pipe.outgoing).counting(local.metrics.wire_sent.clone());
    let reader =
        FrameReader::new(pipe.incoming, MAX_STRANGER_FRAME).counting(local.metrics.wire_received.clone());
    let mut claimed = None;
    let steps = accept_steps(reader, &mut writer, local, admit, &mut claimed);
    let outcome = match timeout(HANDSHAKE_TIMEOUT, steps).await {
        Ok(outcome) => outcome,
        Err(_) => Err(Reason::Protocol.reject("the handshake timed out")),
    };
    match outcome {
        Ok((reader, PeerHello { peer, intent, mode, .. })) => {
            Ok(Session { reader, writer, peer, nodes: Nodes::default(), intent, mode })
        }
        Err(reject) => {
            // The peer may already be gone. The rejection is counted and logged on this side regardless.
            let sent = writer.send(Kind::Reject, reject.encode_to_vec()).await;
            tracing::debug!(reason = reject.reason, sent = sent.is_ok(), "rejected a cluster stream");
            Err(Refused { reason: Reason::from_wire(reject.reason), detail: reject.detail, claimed })
        }
    }
}

async fn accept_steps<A, F>(
    mut reader: FrameReader,
    writer: &mut FrameWriter,
    local: &Local,
    admit: A,
    claimed: &mut Option<(String, SocketAddr)>,
) -> Result<(FrameReader, PeerHello), Reject>
where
    A: FnOnce(PeerHello) -> F,
    F: Future<Output = Result<Nodes, Reject>>,
{
    let hello = receive(&mut reader, Kind::Hello).await?;
    let key = local.key.load_full();
    let greeting = check_hello(&hello, local, key.is_some(), claimed)?;
    let compression = greeting.compression & COMPRESSION;
    let protocol = greeting.protocol;
    let mode = greeting.hello.mode.into();
    let challenge =
        Challenge { nonce: nonce(), keyed: key.is_some(), compression, protocol, textual_key: true, mode }
            .encode_to_vec();
    writer.send(Kind::Challenge, challenge.clone()).await.map_err(broken)?;
    let proof = receive(&mut reader, Kind::Proof).await?;
    let transcript = auth::transcript(&hello, &challenge);
    let key = check_proof(&proof, key.as_deref(), &transcript)?;
    let nodes = admit(greeting.hello.clone()).await?;
    let body = nodes.encode_to_vec();
    let tag = key.as_ref().map(|key| key.accepter_proof(&transcript, &body).to_vec()).unwrap_or_default();
    writer.send(Kind::Accept, Accept { body, tag }.encode_to_vec()).await.map_err(broken)?;
    establish(&mut reader, writer, seals(key.as_ref(), &transcript), compression);
    Ok((reader, greeting.hello))
}

fn check_hello(
    payload: &[u8],
    local: &Local,
    keyed: bool,
    claimed: &mut Option<(String, SocketAddr)>,
) -> Result<Greeting, Reject> {
    let hello =
        Hello::decode(payload).map_err(|_| Reason::Protocol.reject("failed to decode the hello message"))?;
    let record = hello.sender.as_ref().and_then(Node::record);
    *claimed = record.as_ref().map(|record| (record.identity.name.to_string(), record.identity.addr));
    let theirs = Protocols::from_wire(hello.oldest_protocol, hello.protocol);
    let Some(protocol) = local.protocols.common(theirs) else {
        return Err(Reason::Version.reject(format!(
            "this peer supports cluster protocol {}, but the node supports {theirs}",
            local.protocols
        )));
    };
    if hello.cluster != *local.cluster {
        let theirs = wire::clean(&hello.cluster);
        return Err(Reason::Name.reject(format!(
            "this peer belongs to the cluster \"{}\", but the node belongs to \"{theirs}\"",
            local.cluster
        )));
    }
    if hello.keyed != keyed {
        return Err(Reason::Key.reject(one_sided_key(hello.keyed)));
    }
    if hello.nonce.len() != NONCE_BYTES {
        return Err(Reason::Protocol.reject("the nonce of the hello message has the wrong length"));
    }
    let intent = Intent::from_wire(hello.intent);
    match (record, intent) {
        (Some(peer), Some(intent)) => {
            let compression = hello.compression;
            let (intent, mode) = purpose(local, &peer, intent, &hello.dialled);
            let hello = PeerHello { peer, intent, members_hash: hello.members_hash, mode };
            Ok(Greeting { hello, compression, protocol })
        }
        _ => Err(Reason::Protocol.reject("the hello message has no valid name and address")),
    }
}

/// Determines a stream's intent and mode. Only one node of a pair may open the duplex stream, so there are
/// never two.
fn purpose(local: &Local, opener: &Record, intent: Intent, dialled: &str) -> (Intent, Mode) {
    let me = local.identity();
    if !local.duplex || dialled.is_empty() {
        (intent, Mode::Simplex)
    } else if intent == Intent::Link && dialled.parse() != Ok(me.addr) {
        // The opener dialled another node whose address now leads here, so it only learns this node's
        // identity.
        (Intent::Join, Mode::CallBack)
    } else {
        (intent, if opener.identity.dials(&me) { Mode::Duplex } else { Mode::CallBack })
    }
}

/// Verifies the opener's proof and returns the key that it used, if the cluster has keys.
fn check_proof(payload: &[u8], key: Option<&Key>, transcript: &Tag) -> Result<Option<Key>, Reject> {
    let proof =
        Proof::decode(payload).map_err(|_| Reason::Protocol.reject("failed to decode the proof message"))?;
    let Some(key) = key else { return Ok(None) };
    let proven = key.proven(transcript, &proof.tag);
    proven.map(Some).ok_or_else(|| Reason::Key.reject("the node's cluster key differs from this peer's"))
}

/// The seals of the opener's and the accepter's frames.
fn seals(key: Option<&Key>, transcript: &Tag) -> (Option<Seal>, Option<Seal>) {
    key.map(|key| key.seals(transcript)).unzip()
}

/// Reads the expected frame on the opening side. A rejection may arrive instead.
async fn expect(reader: &mut FrameReader, kind: Kind) -> Result<Bytes, DialError> {
    match reader.next().await?.ok_or(FrameError::Closed)? {
        Frame { kind: Kind::Reject, payload } => {
            Err(Reject::decode(payload).map_or_else(|_| nonsense("reject message"), DialError::from))
        }
        frame if frame.kind == kind => Ok(frame.payload),
        frame => Err(nonsense(&format!("{:?} frame", frame.kind))),
    }
}

/// Reads the expected frame on the accepting side.
async fn receive(reader: &mut FrameReader, kind: Kind) -> Result<Bytes, Reject> {
    match reader.next().await {
        Ok(Some(frame)) if frame.kind == kind => Ok(frame.payload),
        Ok(Some(frame)) => {
            Err(Reason::Protocol.reject(format!("received a {:?} frame, expected {kind:?}", frame.kind)))
        }
        Ok(None) => Err(broken(FrameError::Closed)),
        Err(error) => Err(broken(error)),
    }
}

fn broken(error: FrameError) -> Reject {
    Reason::Protocol.reject(error.to_string())
}

fn nonsense(what: &str) -> DialError {
    rejected(Reason::Protocol, format!("invalid {what} for protocol version {}", Protocols::SPOKEN))
}

fn rejected(reason: Reason, detail: impl Into<String>) -> DialError {
    DialError::Rejected { reason, detail: detail.into(), generation: 0 }
}

fn one_sided_key(opener_has_one: bool) -> &'static str {
    if opener_has_one {
        "the node has a cluster key, but the peer that it dialed has none"
    } else {
        "the peer requires a cluster key, but the node has none"
    }
}

fn nonce() -> Vec<u8> {
    rand::random::<[u8; NONCE_BYTES]>().to_vec()
}

#[cfg(test)]
mod tests;
