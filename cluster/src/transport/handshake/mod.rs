//! The stream handshake: hello, challenge, proof, TLS if there is a key, accept.
//!
//! The protocol version and cluster name are checked first, then the key on both sides, then whether the node
//! may use its name and is reachable at its advertised address. Each check has its own rejection reason, so
//! that both sides can report which one failed. A key encrypts the stream. Over cluster TLS, it adds a MAC
//! to every later frame instead.

use std::{future::Future, net::SocketAddr};

use bytes::{Bytes, BytesMut};
use prost::Message;
use tokio::time::timeout;

use super::{
    DialError, LocalNode, Pipe, RejectReason,
    encryption::Encryption,
    frame::{Frame, FrameError, FrameKind, FrameReader, FrameWriter},
    protocol::Protocols,
    stream::Side,
    timeouts::HANDSHAKE_TIMEOUT,
    wire::{self, Accept, COMPRESSION, Challenge, Hello, Intent, Mode, Node, Nodes, Proof, Reject},
};
use crate::{
    auth::{self, FrameMac, Key, Tag},
    membership::Record,
};

/// The maximum frame size in bytes before the peer has authenticated.
const MAX_UNAUTHENTICATED_FRAME: usize = 16 * 1024;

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
    /// Whether the stream stays open, if its intent is a link.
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
struct ValidHello {
    hello: PeerHello,
    /// The compression methods that the opener supports.
    compression: u32,
    /// The negotiated protocol version.
    protocol: u32,
}

/// What the accepter has selected in its challenge.
struct Terms {
    compression: u32,
    mode: Mode,
}

/// A stream that was not accepted.
#[derive(Debug)]
pub(crate) struct RejectedStream {
    pub(crate) reason: RejectReason,
    pub(crate) detail: String,
    /// The claimed name and advertised address, if the hello could be read.
    pub(crate) claimed: Option<(String, SocketAddr)>,
}

/// Opens a stream over `pipe`, which leads to `addr`, all steps within [`HANDSHAKE_TIMEOUT`].
pub(crate) async fn open(
    pipe: Pipe,
    local: &LocalNode,
    addr: SocketAddr,
    intent: Intent,
) -> Result<Session, DialError> {
    timeout(HANDSHAKE_TIMEOUT, open_steps(pipe, local, addr, intent))
        .await
        .map_err(|_| DialError::HandshakeTimeout)?
}

async fn open_steps(
    pipe: Pipe,
    local: &LocalNode,
    addr: SocketAddr,
    intent: Intent,
) -> Result<Session, DialError> {
    let mut reader = FrameReader::new(pipe.incoming, super::frame::MAX_PAYLOAD)
        .with_byte_counter(local.metrics.wire_received.clone());
    let mut writer = FrameWriter::new(pipe.outgoing).with_byte_counter(local.metrics.wire_sent.clone());
    let key = local.key.load_full();

    let hello = hello(local, addr, intent, key.is_some()).encode_to_vec();
    writer.send(FrameKind::Hello, hello.clone()).await?;

    let challenge = expect_frame(&mut reader, FrameKind::Challenge).await?;
    let Terms { compression, mode } = check_challenge(&challenge, local, key.is_some())?;
    let is_encrypted = encrypts(local, key.is_some());

    let transcript = auth::transcript(&hello, &challenge);
    let tag = key.as_ref().map(|key| key.opener_proof(&transcript).to_vec()).unwrap_or_default();
    writer.send(FrameKind::Proof, Proof { tag }.encode_to_vec()).await?;

    if let Some(key) = key.as_deref().filter(|_| is_encrypted) {
        let encryption = Encryption::new(key, &transcript, Side::Opener).map_err(FrameError::encryption)?;
        while encryption.is_handshaking() {
            let records = expect_frame(&mut reader, FrameKind::Tls).await?;
            encryption
                .decrypt(&records, &mut BytesMut::new())
                .map_err(|error| rejected(RejectReason::Key, tls_failure_detail(&error)))?;
            send_tls(&mut writer, &encryption).await?;
        }
        start_encryption(&mut reader, &mut writer, encryption)?;
    }

    let accept = expect_frame(&mut reader, FrameKind::Accept).await?;
    let nodes = check_accept(&accept, key.as_deref(), &transcript)?;
    let peer = nodes.sender.as_ref().and_then(Node::record).ok_or_else(|| protocol_error("peer record"))?;

    let (outgoing, incoming) = frame_macs(key.as_deref().filter(|_| !is_encrypted), &transcript);
    establish(&mut reader, &mut writer, (incoming, outgoing), compression);
    Ok(Session { reader, writer, peer, nodes, intent, mode })
}

fn hello(local: &LocalNode, addr: SocketAddr, intent: Intent, keyed: bool) -> Hello {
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
        dialled: addr.to_string(),
        encryption: encrypts(local, keyed),
    }
}

/// Returns whether a node encrypts its streams with the key.
fn encrypts(local: &LocalNode, keyed: bool) -> bool {
    keyed && !local.has_tls
}

fn check_challenge(payload: &[u8], local: &LocalNode, keyed: bool) -> Result<Terms, DialError> {
    let challenge = Challenge::decode(payload).map_err(|_| protocol_error("challenge"))?;

    if !local.protocols.contains(challenge.protocol) {
        return Err(rejected(
            RejectReason::Version,
            format!(
                "the peer chose cluster protocol {}, but this node supports {}",
                challenge.protocol, local.protocols
            ),
        ));
    }
    if challenge.keyed != keyed {
        return Err(rejected(RejectReason::Key, key_mismatch_detail(keyed)));
    }
    if challenge.nonce.len() != NONCE_BYTES {
        return Err(protocol_error("challenge nonce"));
    }
    if challenge.mode == 0 {
        return Err(rejected(
            RejectReason::Version,
            "the peer needs one stream per direction, which this node no longer supports",
        ));
    }
    if challenge.encryption != encrypts(local, keyed) {
        return Err(rejected(
            RejectReason::Version,
            "the peer does not encrypt streams with the cluster key",
        ));
    }

    let mode = Mode::try_from(challenge.mode).map_err(|_| protocol_error("challenge"))?;
    Ok(Terms { compression: challenge.compression, mode })
}

/// Sends the pending messages of the TLS handshake, if there are any.
async fn send_tls(writer: &mut FrameWriter, encryption: &Encryption) -> Result<(), FrameError> {
    let records = encryption.encrypt(&[]).map_err(FrameError::encryption)?;
    if records.is_empty() { Ok(()) } else { writer.send(FrameKind::Tls, records).await }
}

fn start_encryption(
    reader: &mut FrameReader,
    writer: &mut FrameWriter,
    encryption: Encryption,
) -> Result<(), FrameError> {
    writer.enable_encryption(encryption.clone());
    reader.enable_encryption(encryption)
}

fn tls_failure_detail(error: &std::io::Error) -> String {
    format!("the TLS handshake with the cluster key failed: {error}")
}

/// Applies the negotiated MACs and compression to all further frames.
fn establish(
    reader: &mut FrameReader,
    writer: &mut FrameWriter,
    (incoming, outgoing): (Option<FrameMac>, Option<FrameMac>),
    compression: u32,
) {
    reader.set_established(incoming);
    writer.set_established(outgoing);
    if compression & COMPRESSION != 0 {
        reader.enable_compression();
        writer.enable_compression();
    }
}

fn check_accept(payload: &[u8], key: Option<&Key>, transcript: &Tag) -> Result<Nodes, DialError> {
    let accept = Accept::decode(payload).map_err(|_| protocol_error("accept message"))?;
    if let Some(key) = key
        && !auth::constant_time_eq(&key.accepter_proof(transcript, &accept.body), &accept.tag)
    {
        return Err(rejected(
            RejectReason::Key,
            "the peer could not prove that it has this node's cluster key",
        ));
    }
    wire::decode_node_list(accept.body.into()).ok_or_else(|| protocol_error("node list"))
}

/// Performs the accepting side of the handshake. `admit` makes the final decision, after the version, name
/// and key checks.
pub(crate) async fn accept<A, F>(pipe: Pipe, local: &LocalNode, admit: A) -> Result<Session, RejectedStream>
where
    A: FnOnce(PeerHello) -> F,
    F: Future<Output = Result<Nodes, Reject>>,
{
    let mut writer = FrameWriter::new(pipe.outgoing).with_byte_counter(local.metrics.wire_sent.clone());
    let reader = FrameReader::new(pipe.incoming, MAX_UNAUTHENTICATED_FRAME)
        .with_byte_counter(local.metrics.wire_received.clone());

    let mut claimed = None;
    let steps = accept_steps(reader, &mut writer, local, admit, &mut claimed);
    let outcome = match timeout(HANDSHAKE_TIMEOUT, steps).await {
        Ok(outcome) => outcome,
        Err(_) => Err(RejectReason::Protocol.reject("the handshake timed out")),
    };

    match outcome {
        Ok((reader, PeerHello { peer, intent, mode, .. })) => {
            Ok(Session { reader, writer, peer, nodes: Nodes::default(), intent, mode })
        }
        Err(reject) => {
            // The peer may already be gone. The rejection is counted and logged on this side regardless.
            let sent = writer.send(FrameKind::Reject, reject.encode_to_vec()).await;
            tracing::debug!(reason = reject.reason, sent = sent.is_ok(), "rejected a cluster stream");
            Err(RejectedStream {
                reason: RejectReason::from_wire(reject.reason),
                detail: reject.detail,
                claimed,
            })
        }
    }
}

async fn accept_steps<A, F>(
    mut reader: FrameReader,
    writer: &mut FrameWriter,
    local: &LocalNode,
    admit: A,
    claimed: &mut Option<(String, SocketAddr)>,
) -> Result<(FrameReader, PeerHello), Reject>
where
    A: FnOnce(PeerHello) -> F,
    F: Future<Output = Result<Nodes, Reject>>,
{
    let hello = receive(&mut reader, FrameKind::Hello).await?;
    let key = local.key.load_full();
    let valid_hello = check_hello(&hello, local, key.is_some(), claimed)?;

    let compression = valid_hello.compression & COMPRESSION;
    let is_encrypted = encrypts(local, key.is_some());
    let challenge = Challenge {
        nonce: nonce(),
        keyed: key.is_some(),
        compression,
        protocol: valid_hello.protocol,
        mode: valid_hello.hello.mode.into(),
        encryption: is_encrypted,
    };
    let challenge = challenge.encode_to_vec();
    writer.send(FrameKind::Challenge, challenge.clone()).await.map_err(reject_frame_error)?;

    let proof = receive(&mut reader, FrameKind::Proof).await?;
    let transcript = auth::transcript(&hello, &challenge);
    let key = check_proof(&proof, key.as_deref(), &transcript)?;

    if let Some(key) = key.as_ref().filter(|_| is_encrypted) {
        accept_tls(&mut reader, writer, key, &transcript).await?;
    }

    let nodes = admit(valid_hello.hello.clone()).await?;
    let body = nodes.encode_to_vec();
    let tag = key.as_ref().map(|key| key.accepter_proof(&transcript, &body).to_vec()).unwrap_or_default();
    writer.send(FrameKind::Accept, Accept { body, tag }.encode_to_vec()).await.map_err(reject_frame_error)?;

    let macs = frame_macs(key.as_ref().filter(|_| !is_encrypted), &transcript);
    establish(&mut reader, writer, macs, compression);
    Ok((reader, valid_hello.hello))
}

/// Performs the accepting side of the TLS handshake, and encrypts all further frames.
async fn accept_tls(
    reader: &mut FrameReader,
    writer: &mut FrameWriter,
    key: &Key,
    transcript: &Tag,
) -> Result<(), Reject> {
    let reject = |error| RejectReason::Key.reject(tls_failure_detail(&error));
    let encryption = Encryption::new(key, transcript, Side::Accepter).map_err(reject)?;
    send_tls(writer, &encryption).await.map_err(reject_frame_error)?;

    while encryption.is_handshaking() {
        let records = receive(reader, FrameKind::Tls).await?;
        encryption.decrypt(&records, &mut BytesMut::new()).map_err(reject)?;
        send_tls(writer, &encryption).await.map_err(reject_frame_error)?;
    }
    start_encryption(reader, writer, encryption).map_err(reject_frame_error)
}

fn check_hello(
    payload: &[u8],
    local: &LocalNode,
    keyed: bool,
    claimed: &mut Option<(String, SocketAddr)>,
) -> Result<ValidHello, Reject> {
    let hello = Hello::decode(payload)
        .map_err(|_| RejectReason::Protocol.reject("failed to decode the hello message"))?;
    let record = hello.sender.as_ref().and_then(Node::record);
    // Set before the checks, so that a rejection can name the peer.
    *claimed = record.as_ref().map(|record| (record.identity.name.to_string(), record.identity.addr));

    let theirs = Protocols::from_wire(hello.oldest_protocol, hello.protocol);
    let Some(protocol) = local.protocols.common(theirs) else {
        return Err(RejectReason::Version.reject(format!(
            "this peer supports cluster protocol {}, but the node supports {theirs}",
            local.protocols
        )));
    };

    if hello.cluster != *local.cluster {
        let theirs = wire::sanitize(&hello.cluster);
        return Err(RejectReason::Name.reject(format!(
            "this peer belongs to the cluster \"{}\", but the node belongs to \"{theirs}\"",
            local.cluster
        )));
    }

    if hello.keyed != keyed {
        return Err(RejectReason::Key.reject(key_mismatch_detail(hello.keyed)));
    }
    if hello.nonce.len() != NONCE_BYTES {
        return Err(RejectReason::Protocol.reject("the nonce of the hello message has the wrong length"));
    }

    let intent = Intent::from_wire(hello.intent);
    let (Some(peer), Some(intent)) = (record, intent) else {
        return Err(RejectReason::Protocol.reject("the hello message has no valid name and address"));
    };

    if hello.dialled.is_empty() {
        return Err(RejectReason::Version
            .reject("the node needs one stream per direction, which this peer no longer supports"));
    }
    if hello.encryption != encrypts(local, keyed) {
        return Err(RejectReason::Version.reject("the node does not encrypt streams with the cluster key"));
    }

    let compression = hello.compression;
    let (intent, mode) = negotiate_mode(local, &peer, intent, &hello.dialled);
    let hello = PeerHello { peer, intent, members_hash: hello.members_hash, mode };
    Ok(ValidHello { hello, compression, protocol })
}

/// Determines a stream's intent and mode. Only one node of a pair may open the duplex stream, so there are
/// never two.
fn negotiate_mode(local: &LocalNode, opener: &Record, intent: Intent, dialed: &str) -> (Intent, Mode) {
    let me = local.identity();
    if intent == Intent::Link && dialed.parse() != Ok(me.addr) {
        // The opener dialled another node whose address now leads here, so it only learns this node's
        // identity.
        (Intent::Join, Mode::CallBack)
    } else {
        (intent, if opener.identity.dials(&me) { Mode::Duplex } else { Mode::CallBack })
    }
}

/// Verifies the opener's proof and returns the key that it used, if the cluster has keys.
fn check_proof(payload: &[u8], key: Option<&Key>, transcript: &Tag) -> Result<Option<Key>, Reject> {
    let proof = Proof::decode(payload)
        .map_err(|_| RejectReason::Protocol.reject("failed to decode the proof message"))?;
    let Some(key) = key else { return Ok(None) };
    let verified = key.verify_proof(transcript, &proof.tag);
    verified
        .map(Some)
        .ok_or_else(|| RejectReason::Key.reject("the node's cluster key differs from this peer's"))
}

/// Returns the MACs for the opener's and the accepter's frames.
fn frame_macs(key: Option<&Key>, transcript: &Tag) -> (Option<FrameMac>, Option<FrameMac>) {
    key.map(|key| key.frame_macs(transcript)).unzip()
}

/// Reads the expected frame on the opening side. A rejection may arrive instead.
async fn expect_frame(reader: &mut FrameReader, kind: FrameKind) -> Result<Bytes, DialError> {
    match reader.next().await?.ok_or(FrameError::Closed)? {
        Frame { kind: FrameKind::Reject, payload } => {
            Err(Reject::decode(payload).map_or_else(|_| protocol_error("reject message"), DialError::from))
        }
        frame if frame.kind == kind => Ok(frame.payload),
        frame => Err(protocol_error(&format!("{:?} frame", frame.kind))),
    }
}

/// Reads the expected frame on the accepting side.
async fn receive(reader: &mut FrameReader, kind: FrameKind) -> Result<Bytes, Reject> {
    match reader.next().await {
        Ok(Some(frame)) if frame.kind == kind => Ok(frame.payload),
        Ok(Some(frame)) => {
            Err(RejectReason::Protocol
                .reject(format!("received a {:?} frame, expected {kind:?}", frame.kind)))
        }
        Ok(None) => Err(reject_frame_error(FrameError::Closed)),
        Err(error) => Err(reject_frame_error(error)),
    }
}

fn reject_frame_error(error: FrameError) -> Reject {
    RejectReason::Protocol.reject(error.to_string())
}

fn protocol_error(subject: &str) -> DialError {
    rejected(
        RejectReason::Protocol,
        format!("invalid {subject} for protocol version {}", Protocols::SUPPORTED),
    )
}

fn rejected(reason: RejectReason, detail: impl Into<String>) -> DialError {
    DialError::Rejected { reason, detail: detail.into(), generation: 0 }
}

fn key_mismatch_detail(opener_has_key: bool) -> &'static str {
    if opener_has_key {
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
