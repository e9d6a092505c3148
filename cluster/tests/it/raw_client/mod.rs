//! An independent client for the peer protocol that can also violate it. It is written from the protocol's
//! description (frames, handshake, encryption) without the crate's code, so it also detects changes of the wire
//! format.

mod encryption;

use std::{convert::Infallible, net::SocketAddr};

use bytes::{Buf, Bytes, BytesMut};
use hmac::{Hmac, KeyInit, Mac};
use http::Request;
use http_body_util::BodyExt;
use hyper::{
    body::{Frame, Incoming},
    client::conn::http2,
};
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use sha2::{Digest, Sha256};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
    sync::mpsc,
    task::AbortHandle,
};

use encryption::Encryption;

pub const PATH: &str = "/api/v1/cluster/stream";
pub const CONTENT_TYPE: &str = "application/vnd.collector.cluster";

/// The frame kinds.
pub mod kind {
    pub const HELLO: u8 = 0;
    pub const CHALLENGE: u8 = 1;
    pub const PROOF: u8 = 2;
    pub const ACCEPT: u8 = 3;
    pub const REJECT: u8 = 4;
    pub const GOSSIP: u8 = 5;
    pub const OWNERSHIP: u8 = 6;
    pub const NODES: u8 = 7;
    pub const REQUEST: u8 = 8;
    pub const PROBE: u8 = 12;
    pub const TLS: u8 = 13;
}

/// The purpose of the stream.
#[derive(Clone, Copy)]
pub enum Intent {
    Link = 1,
    Check = 2,
}

#[derive(Clone, PartialEq, Message)]
pub struct NodeRecord {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(uint64, tag = "2")]
    pub generation: u64,
    #[prost(string, tag = "3")]
    pub addr: String,
    #[prost(uint32, tag = "4")]
    pub state: u32,
    #[prost(uint32, tag = "5")]
    pub phase: u32,
    #[prost(bool, tag = "6")]
    pub ready: bool,
    #[prost(uint64, tag = "7")]
    pub counter: u64,
}

#[derive(Clone, PartialEq, Message)]
pub struct Hello {
    #[prost(uint32, tag = "1")]
    pub protocol: u32,
    #[prost(string, tag = "2")]
    pub cluster: String,
    #[prost(message, optional, tag = "3")]
    pub sender: Option<NodeRecord>,
    #[prost(bytes = "vec", tag = "4")]
    pub nonce: Vec<u8>,
    #[prost(bool, tag = "5")]
    pub keyed: bool,
    #[prost(uint32, tag = "6")]
    pub intent: u32,
    /// The dialled address. A link stays open only if this is the address of the node.
    #[prost(string, tag = "10")]
    pub dialled: String,
    #[prost(bool, tag = "11")]
    pub encryption: bool,
}

/// The first bytes field of a challenge, proof or acceptance.
#[derive(Clone, PartialEq, Message)]
pub struct BytesMessage {
    #[prost(bytes = "vec", tag = "1")]
    pub bytes: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Reject {
    #[prost(uint32, tag = "1")]
    pub reason: u32,
    #[prost(string, tag = "2")]
    pub detail: String,
}

#[derive(Clone, PartialEq, Message)]
pub struct NodeRecords {
    #[prost(message, optional, tag = "1")]
    pub sender: Option<NodeRecord>,
    #[prost(message, repeated, tag = "2")]
    pub others: Vec<NodeRecord>,
}

#[derive(Clone, PartialEq, Message)]
pub struct PeerRequest {
    #[prost(uint64, tag = "1")]
    pub id: u64,
    #[prost(string, tag = "2")]
    pub kind: String,
}

/// A probe. The first three fields of a record identify a process.
#[derive(Clone, PartialEq, Message)]
pub struct Probe {
    #[prost(uint64, tag = "1")]
    pub asked_ms: u64,
    #[prost(message, repeated, tag = "2")]
    pub silent: Vec<NodeRecord>,
    #[prost(message, repeated, tag = "3")]
    pub heard: Vec<Heard>,
    #[prost(fixed64, optional, tag = "4")]
    pub members_hash: Option<u64>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Heard {
    #[prost(message, optional, tag = "1")]
    pub node: Option<NodeRecord>,
    #[prost(uint64, tag = "2")]
    pub ago_ms: u64,
}

/// A node that does not exist.
pub fn fake_node(name: &str) -> NodeRecord {
    NodeRecord {
        name: name.to_owned(),
        generation: 1,
        addr: "127.0.0.1:9".to_owned(),
        counter: 1,
        ..NodeRecord::default()
    }
}

/// A well-formed hello.
pub fn hello(cluster: &str, sender: NodeRecord, intent: Intent, keyed: bool) -> Hello {
    Hello {
        protocol: 1,
        cluster: cluster.to_owned(),
        sender: Some(sender),
        nonce: vec![7; 32],
        keyed,
        intent: intent as u32,
        dialled: "127.0.0.1:9".to_owned(),
        encryption: keyed,
    }
}

/// The HTTP listener of a node.
pub trait Listener: Copy {
    fn addr(self) -> SocketAddr;
    async fn connect(self) -> impl AsyncRead + AsyncWrite + Unpin + Send + 'static;
}

impl Listener for SocketAddr {
    fn addr(self) -> SocketAddr {
        self
    }

    async fn connect(self) -> impl AsyncRead + AsyncWrite + Unpin + Send + 'static {
        TcpStream::connect(self).await.unwrap()
    }
}

/// An open stream.
pub struct RawClient {
    pub sender: mpsc::Sender<Bytes>,
    body: Option<Incoming>,
    buffer: BytesMut,
    encryption: Option<Encryption>,
    connection: AbortHandle,
}

impl Drop for RawClient {
    fn drop(&mut self) {
        self.connection.abort();
    }
}

impl RawClient {
    /// Opens a stream without sending anything.
    pub async fn dial(listener: impl Listener) -> Self {
        let (addr, socket) = (listener.addr(), listener.connect().await);
        let (mut requests, connection) =
            http2::handshake(TokioExecutor::new(), TokioIo::new(socket)).await.unwrap();
        let connection = tokio::spawn(connection).abort_handle();
        let (sender, receiver) = mpsc::channel::<Bytes>(4);
        let chunks = futures_util::stream::unfold(receiver, async |mut receiver| {
            let chunk = receiver.recv().await?;
            Some((Ok::<_, Infallible>(Frame::data(chunk)), receiver))
        });
        let request = Request::post(format!("http://{addr}{PATH}")).header("content-type", CONTENT_TYPE);
        let request = request.body(http_body_util::StreamBody::new(Box::pin(chunks))).unwrap();
        let response = requests.send_request(request).await.unwrap();
        assert_eq!(response.status(), 200);
        Self {
            sender,
            body: Some(response.into_body()),
            buffer: BytesMut::new(),
            encryption: None,
            connection,
        }
    }

    /// Performs the handshake with `hello`. Returns the node's member list or its rejection.
    pub async fn handshake(&mut self, hello: &Hello, secret: Option<&str>) -> Result<NodeRecords, Reject> {
        let hello = hello.encode_to_vec();
        self.send(kind::HELLO, &hello).await;
        let challenge = self.expect(kind::CHALLENGE).await?;
        let transcript = transcript(&hello, &challenge);
        let derived = |label: &str| derive(secret.unwrap_or_default(), label, &transcript);
        let tag = secret.map(|_| derived("collector cluster opener").to_vec()).unwrap_or_default();
        self.send(kind::PROOF, &BytesMessage { bytes: tag }.encode_to_vec()).await;

        if secret.is_some() {
            let mut encryption = Encryption::new(
                &derived("collector cluster identity of the opener"),
                &derived("collector cluster identity of the accepter"),
            );
            while encryption.is_handshaking() {
                encryption.decrypt(&self.expect(kind::TLS).await?);
                let records = encryption.encrypt(&[]);
                if !records.is_empty() {
                    self.send(kind::TLS, &records).await;
                }
            }
            self.buffer = encryption.decrypt(&self.buffer)[..].into();
            self.encryption = Some(encryption);
        }

        let accept = self.expect(kind::ACCEPT).await?;
        Ok(NodeRecords::decode(&*BytesMessage::decode(accept).unwrap().bytes).unwrap())
    }

    async fn expect(&mut self, kind: u8) -> Result<Bytes, Reject> {
        match self.next().await {
            Some((actual, payload)) if actual == kind => Ok(payload),
            Some((kind::REJECT, payload)) => Err(Reject::decode(payload).unwrap()),
            other => panic!("got {other:?}, expected frame kind {kind}"),
        }
    }

    /// Sends a message, fragmented if it is long. Returns whether the stream accepted it.
    pub async fn send(&mut self, kind: u8, payload: &[u8]) -> bool {
        let fragments: Vec<_> = payload.chunks(256 * 1024).collect();
        if fragments.is_empty() {
            return self.send_frame(kind, false, &[]).await;
        }
        for (index, fragment) in fragments.iter().enumerate() {
            if !self.send_frame(kind, index + 1 < fragments.len(), fragment).await {
                return false;
            }
        }
        true
    }

    pub async fn send_frame(&mut self, kind: u8, more: bool, payload: &[u8]) -> bool {
        let header = [kind, u8::from(more)];
        let length = (header.len() + payload.len()) as u32;
        self.send_bytes(&[&length.to_be_bytes()[..], &header, payload].concat()).await
    }

    /// Sends bytes that need not form a frame. Returns whether the stream accepted them.
    pub async fn send_bytes(&mut self, bytes: &[u8]) -> bool {
        let chunk =
            self.encryption.as_mut().map_or_else(|| bytes.to_vec(), |encryption| encryption.encrypt(bytes));
        self.sender.send(chunk.into()).await.is_ok()
    }

    /// Ends the request body.
    pub fn finish(&mut self) {
        self.sender = mpsc::channel(1).0;
    }

    /// The next frame; `None` once the node has ended the stream.
    pub async fn next(&mut self) -> Option<(u8, Bytes)> {
        loop {
            if let Some(prefix) = self.buffer.first_chunk::<4>() {
                let length = u32::from_be_bytes(*prefix) as usize;
                if self.buffer.len() >= 4 + length {
                    self.buffer.advance(4);
                    let frame = self.buffer.split_to(length).freeze();
                    return Some((frame[0], frame.slice(2..)));
                }
            }
            let chunk = self.body.as_mut()?.frame().await?.ok()?.into_data().unwrap_or_default();
            match &mut self.encryption {
                Some(encryption) => self.buffer.extend_from_slice(&encryption.decrypt(&chunk)),
                None => self.buffer.extend_from_slice(&chunk),
            }
        }
    }

    /// Discards all further frames, so that the node does not close the stream for lack of a reader.
    pub fn discard_incoming(&mut self) {
        let mut body = self.body.take().unwrap();
        tokio::spawn(async move { while let Some(Ok(_)) = body.frame().await {} });
    }

    /// Reads until the node ends the stream. Returns the number of frames.
    pub async fn read_to_end(&mut self) -> usize {
        let mut frames = 0;
        while self.next().await.is_some() {
            frames += 1;
        }
        frames
    }
}

/// Returns the record of the process behind a listener.
pub async fn identify(listener: impl Listener, cluster: &str, secret: Option<&str>) -> NodeRecord {
    let mut client = RawClient::dial(listener).await;
    let hello = hello(cluster, fake_node("curious"), Intent::Check, secret.is_some());
    client.handshake(&hello, secret).await.unwrap().sender.unwrap()
}

/// Opens a stream as `node`, which must be a member and younger than the listening node. The stream
/// replaces that of the real process, which would open a new one unless it is stopped.
pub async fn connect_as(
    node: NodeRecord,
    listener: impl Listener,
    cluster: &str,
    secret: Option<&str>,
) -> RawClient {
    let mut client = RawClient::dial(listener).await;
    let hello = Hello {
        dialled: listener.addr().to_string(),
        ..hello(cluster, node, Intent::Link, secret.is_some())
    };
    client.handshake(&hello, secret).await.unwrap();
    client
}

/// A want of the ownership protocol: 16,384 keys at most.
pub fn want(
    from: u64,
    to: u64,
    domain: &str,
    claim: u64,
    keys: impl ExactSizeIterator<Item = u64>,
) -> Vec<u8> {
    let mut bytes = vec![1, 1];
    bytes.extend(from.to_le_bytes());
    bytes.extend(to.to_le_bytes());
    bytes.extend((domain.len() as u16).to_le_bytes());
    bytes.extend(domain.as_bytes());
    bytes.extend(claim.to_le_bytes());
    bytes.extend((keys.len() as u32).to_le_bytes());
    keys.for_each(|key| bytes.extend(key.to_le_bytes()));
    bytes
}

/// Builds a gossip message that contains only a digest of `names`.
pub fn gossip(cluster: &str, names: impl ExactSizeIterator<Item = String>) -> Vec<u8> {
    let mut bytes = vec![0x53, 0xb0, 0, 0];
    bytes.extend((names.len() as u16).to_le_bytes());
    for name in names {
        bytes.extend((name.len() as u16).to_le_bytes());
        bytes.extend(name.as_bytes());
        bytes.extend(1_u64.to_le_bytes());
        bytes.extend([4, 127, 0, 0, 1, 9, 0]);
        bytes.extend([1; 24]);
    }
    bytes.extend((cluster.len() as u16).to_le_bytes());
    bytes.extend(cluster.as_bytes());
    bytes
}

fn transcript(hello: &[u8], challenge: &[u8]) -> [u8; 32] {
    let mut hash = Sha256::new();
    for part in [hello, challenge] {
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    hash.finalize().into()
}

fn derive(secret: &str, label: &str, transcript: &[u8; 32]) -> [u8; 32] {
    let mut mac = Hmac::<Sha256>::new_from_slice(secret.as_bytes()).unwrap();
    for part in [label.as_bytes(), transcript] {
        mac.update(&(part.len() as u64).to_be_bytes());
        mac.update(part);
    }
    mac.finalize().into_bytes().into()
}
