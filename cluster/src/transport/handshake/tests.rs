//! Tests of the handshake.

use std::sync::Arc;

use arc_swap::ArcSwapOption;
use futures_util::TryStreamExt as _;
use parking_lot::Mutex;
use tokio::sync::mpsc;

use super::*;
use crate::{UPGRADE_STEP, clock::Clock, metrics::Metrics};

fn local(name: &str, cluster: &str, key: Option<&str>) -> LocalNode {
    let key = ArcSwapOption::from_pointee(key.map(|key| Key::new(key.as_bytes()).unwrap()));
    LocalNode {
        key,
        ..LocalNode::new(cluster, Record::named(name), Clock::system(), Metrics::unregistered())
    }
}

fn pipes() -> (Pipe, Pipe) {
    let (one, from_one) = mpsc::channel(8);
    let (other, from_other) = mpsc::channel(8);
    let chunks = |receiver| -> crate::transport::frame::Chunks {
        Box::pin(futures_util::stream::unfold(receiver, async |mut receiver: mpsc::Receiver<Bytes>| {
            receiver.recv().await.map(|chunk| (Ok(chunk), receiver))
        }))
    };
    (
        Pipe { outgoing: one, incoming: chunks(from_other) },
        Pipe { outgoing: other, incoming: chunks(from_one) },
    )
}

async fn admit_all(hello: PeerHello, me: Record) -> Result<Nodes, Reject> {
    Ok(Nodes { sender: Some(Node::from(&me)), others: vec![Node::from(&hello.peer)], ..Nodes::default() })
}

async fn handshake(
    opener: &LocalNode,
    accepter: &LocalNode,
) -> (Result<Session, DialError>, Result<Session, RejectedStream>) {
    let (dialed, accepted) = pipes();
    let me = accepter.record();
    tokio::join!(
        open(dialed, opener, accepter.identity().addr, Intent::Link),
        accept(accepted, accepter, |hello| admit_all(hello, me)),
    )
}

async fn rejection(opener: &LocalNode, accepter: &LocalNode) -> (RejectReason, String, Option<RejectReason>) {
    let (opened, accepted) = handshake(opener, accepter).await;
    let Err(DialError::Rejected { reason, detail, .. }) = opened else {
        panic!("expected the stream to be rejected")
    };
    (reason, detail, accepted.err().map(|rejected| rejected.reason))
}

const KEY: &str = "0123456789abcdef";

#[tokio::test(start_paused = true)]
async fn handshake_exchanges_identities_and_frames_flow() {
    for key in [None, Some(KEY)] {
        let (a, b) = (local("a", "blue", key), local("b", "blue", key));
        let (opened, accepted) = handshake(&a, &b).await;
        let mut opened = opened.unwrap();
        let mut accepted = accepted.ok().unwrap();
        assert_eq!(
            (opened.peer.identity.clone(), accepted.peer.identity.clone()),
            (b.identity(), a.identity())
        );
        assert_eq!(accepted.intent, Intent::Link);
        assert_eq!(opened.nodes.others.len(), 1);
        opened.writer.send(FrameKind::Ping, Bytes::new()).await.unwrap();
        assert_eq!(accepted.reader.next().await.unwrap().unwrap().kind, FrameKind::Ping);
        accepted.writer.send(FrameKind::Pong, Bytes::new()).await.unwrap();
        assert_eq!(opened.reader.next().await.unwrap().unwrap().kind, FrameKind::Pong);
    }
}

/// The bytes that have passed between two nodes, in both directions.
type Traffic = Arc<Mutex<Vec<u8>>>;

/// Like `handshake`, through a relay that records the traffic and passes each chunk through `edit`.
async fn relayed_handshake(
    opener: &LocalNode,
    accepter: &LocalNode,
    edit: fn(Bytes) -> Bytes,
) -> (Result<Session, DialError>, Result<Session, RejectedStream>, Traffic) {
    let traffic = Traffic::default();
    let relayed = |Pipe { outgoing, incoming }| {
        let traffic = traffic.clone();
        let incoming = incoming.map_ok(edit).inspect_ok(move |chunk| traffic.lock().extend(chunk));
        Pipe { outgoing, incoming: Box::pin(incoming) }
    };

    let (dialed, accepted) = pipes();
    let me = accepter.record();
    let (opened, accepted) = tokio::join!(
        open(relayed(dialed), opener, accepter.identity().addr, Intent::Link),
        accept(relayed(accepted), accepter, |hello| admit_all(hello, me)),
    );
    (opened, accepted, traffic)
}

fn contains(traffic: &Traffic, text: &str) -> bool {
    traffic.lock().windows(text.len()).any(|window| window == text.as_bytes())
}

/// Sends a message in each direction, and returns whether the relay could read each.
async fn readable_messages(opener: &LocalNode, accepter: &LocalNode) -> [bool; 2] {
    let (opened, accepted, traffic) = relayed_handshake(opener, accepter, |chunk| chunk).await;
    let (mut opened, mut accepted) = (opened.unwrap(), accepted.unwrap());

    opened.writer.send(FrameKind::Request, "a span").await.unwrap();
    assert_eq!(accepted.reader.next().await.unwrap().unwrap().payload, "a span");
    accepted.writer.send(FrameKind::Response, "a log line").await.unwrap();
    assert_eq!(opened.reader.next().await.unwrap().unwrap().payload, "a log line");

    ["a span", "a log line"].map(|text| contains(&traffic, text))
}

#[tokio::test(start_paused = true)]
async fn key_encrypts_both_directions() {
    for (key, is_readable) in [(None, true), (Some(KEY), false)] {
        let readable = readable_messages(&local("a", "blue", key), &local("b", "blue", key)).await;
        assert_eq!(readable, [is_readable; 2]);
    }
}

#[tokio::test(start_paused = true)]
async fn key_encrypts_the_member_list() {
    let (a, b) = (local("a", "blue", Some(KEY)), local("the accepter", "blue", Some(KEY)));
    let (opened, _, traffic) = relayed_handshake(&a, &b, |chunk| chunk).await;

    assert_eq!(&*opened.unwrap().peer.identity.name, "the accepter");
    assert!(!contains(&traffic, "the accepter"));
}

#[tokio::test(start_paused = true)]
async fn streams_are_encrypted_between_any_adjacent_steps_of_a_rotation() {
    let new = "fedcba9876543210";
    let steps = [KEY.to_owned(), format!("{KEY}\n{new}"), format!("{new}\n{KEY}"), new.to_owned()];

    for pair in steps.windows(2) {
        let (a, b) = (local("a", "blue", Some(&pair[0])), local("b", "blue", Some(&pair[1])));
        assert_eq!(readable_messages(&a, &b).await, [false; 2]);
        assert_eq!(readable_messages(&b, &a).await, [false; 2]);
    }
}

#[tokio::test(start_paused = true)]
async fn key_does_not_encrypt_again_over_tls() {
    let [a, b] = ["a", "b"].map(|name| LocalNode { has_tls: true, ..local(name, "blue", Some(KEY)) });
    assert_eq!(readable_messages(&a, &b).await, [true; 2]);
}

/// The values are the first four bytes of each MAC, computed with Python's `hmac`.
#[test]
fn frame_macs_keep_their_format() {
    let key = Key::new(b"0123456789abcdef").unwrap();
    let (mut opener, mut accepter) = key.frame_macs(&auth::transcript(b"a", b"b"));
    let next = |mac: &mut FrameMac| u32::from_be_bytes(mac.next(b"h", b"p")[..4].try_into().unwrap());

    assert_eq!([next(&mut opener), next(&mut opener)], [0x0efa3b0a, 0xd900ef2e]);
    assert_eq!([next(&mut accepter), next(&mut accepter)], [0xe85edbcd, 0x849f7390]);
}

/// Edits the message in a chunk that is one frame of `kind`.
fn edit_frame<M: Message + Default>(chunk: Bytes, kind: FrameKind, edit: fn(&mut M)) -> Bytes {
    if chunk[4] != kind as u8 {
        return chunk;
    }

    let mut message = M::decode(&chunk[6..]).unwrap();
    edit(&mut message);
    let payload = message.encode_to_vec();
    [&(payload.len() as u32 + 2).to_be_bytes()[..], &chunk[4..6], &payload].concat().into()
}

#[tokio::test(start_paused = true)]
async fn keyed_stream_without_encryption_is_rejected_with_the_upgrade_step() {
    let edits: [fn(Bytes) -> Bytes; 2] = [
        |chunk| edit_frame(chunk, FrameKind::Hello, |hello: &mut Hello| hello.encryption = false),
        |chunk| {
            edit_frame(chunk, FrameKind::Challenge, |challenge: &mut Challenge| challenge.encryption = false)
        },
    ];

    for edit in edits {
        let (a, b) = (local("a", "blue", Some(KEY)), local("b", "blue", Some(KEY)));
        let (opened, accepted, _) = relayed_handshake(&a, &b, edit).await;

        let error = opened.err().unwrap();
        assert!(matches!(error, DialError::Rejected { reason: RejectReason::Version, .. }), "{error}");
        assert_eq!(error.remedy(), UPGRADE_STEP);
        assert!(accepted.is_err());
    }
}

#[tokio::test(start_paused = true)]
async fn handshake_that_is_edited_in_transit_fails_the_proof() {
    let edits: [fn(Bytes) -> Bytes; 2] = [
        |chunk| edit_frame(chunk, FrameKind::Hello, |hello: &mut Hello| hello.compression ^= 1),
        |chunk| {
            edit_frame(chunk, FrameKind::Challenge, |challenge: &mut Challenge| challenge.compression ^= 1)
        },
    ];

    for edit in edits {
        let (a, b) = (local("a", "blue", Some(KEY)), local("b", "blue", Some(KEY)));
        let (opened, accepted, _) = relayed_handshake(&a, &b, edit).await;

        let error = opened.err().unwrap();
        assert!(matches!(error, DialError::Rejected { reason: RejectReason::Key, .. }), "{error}");
        assert!(accepted.is_err());
    }
}

#[tokio::test(start_paused = true)]
async fn opener_without_the_key_receives_nothing_that_is_derived_from_it() {
    let (stranger, b) = (local("a", "blue", Some("fedcba9876543210")), local("b", "blue", Some(KEY)));
    let (opened, _, _) = relayed_handshake(&stranger, &b, |chunk| {
        assert!(chunk[4] != FrameKind::Tls as u8 && chunk[4] != FrameKind::Accept as u8);
        chunk
    })
    .await;

    assert!(opened.is_err());
}

#[tokio::test(start_paused = true)]
async fn different_cluster_name_is_rejected_with_both_names() {
    let (reason, detail, accepter_reason) =
        rejection(&local("a", "blue", None), &local("b", "green", None)).await;
    assert_eq!((reason, accepter_reason), (RejectReason::Name, Some(RejectReason::Name)));
    assert!(detail.contains("\"green\"") && detail.contains("\"blue\""), "{detail}");
}

#[tokio::test(start_paused = true)]
async fn different_key_is_rejected_by_accepter() {
    let other = local("b", "blue", Some("fedcba9876543210"));
    let (reason, detail, accepter_reason) = rejection(&local("a", "blue", Some(KEY)), &other).await;
    assert_eq!((reason, accepter_reason), (RejectReason::Key, Some(RejectReason::Key)));
    assert!(detail.contains("differs"), "{detail}");
}

#[tokio::test(start_paused = true)]
async fn key_on_only_one_side_is_rejected() {
    let (keyed, keyless) = (local("a", "blue", Some(KEY)), local("b", "blue", None));
    let (reason, detail, _) = rejection(&keyed, &keyless).await;
    assert_eq!(reason, RejectReason::Key);
    assert!(detail.contains("peer that it dialed has none"), "{detail}");
    let (reason, detail, _) = rejection(&keyless, &keyed).await;
    assert_eq!(reason, RejectReason::Key);
    assert!(detail.contains("requires a cluster key"), "{detail}");
}

#[tokio::test(start_paused = true)]
async fn accepter_without_key_fails_proof() {
    let a = LocalNode { has_tls: true, ..local("a", "blue", Some(KEY)) };
    let (dialed, accepted) = pipes();
    let impostor = async {
        let mut reader = FrameReader::new(accepted.incoming, MAX_UNAUTHENTICATED_FRAME);
        let mut writer = FrameWriter::new(accepted.outgoing);
        reader.next().await.unwrap();
        writer
            .send(
                FrameKind::Challenge,
                Challenge {
                    nonce: nonce(),
                    keyed: true,
                    compression: COMPRESSION,
                    protocol: 1,
                    mode: Mode::Duplex.into(),
                    encryption: false,
                }
                .encode_to_vec(),
            )
            .await
            .unwrap();
        reader.next().await.unwrap();
        let body = Nodes { sender: Some(Node::from(&local("b", "blue", None).record())), ..Nodes::default() };
        let accept = Accept { body: body.encode_to_vec(), tag: vec![0; 32] };
        writer.send(FrameKind::Accept, accept.encode_to_vec()).await.unwrap();
        writer
    };
    let (opened, _writer) =
        tokio::join!(open(dialed, &a, Record::named("b").identity.addr, Intent::Link), impostor);
    assert!(matches!(opened.err(), Some(DialError::Rejected { reason: RejectReason::Key, .. })));
}

#[tokio::test(start_paused = true)]
async fn accepter_with_simplex_streams_is_rejected_with_the_upgrade_step() {
    let ours = local("a", "blue", Some(KEY));
    let (dialed, accepted) = pipes();
    let mut writer = FrameWriter::new(accepted.outgoing);
    let challenge =
        Challenge { nonce: nonce(), keyed: true, protocol: 1, encryption: true, ..Challenge::default() };
    writer.send(FrameKind::Challenge, challenge.encode_to_vec()).await.unwrap();

    let error = open(dialed, &ours, Record::named("b").identity.addr, Intent::Join).await.err().unwrap();
    assert!(matches!(error, DialError::Rejected { reason: RejectReason::Version, .. }), "{error}");
    assert_eq!(error.remedy(), UPGRADE_STEP);
}

#[test]
fn challenge_has_the_fields_that_the_previous_release_needs() {
    let challenge = Challenge { mode: Mode::Duplex.into(), encryption: true, ..Challenge::default() };
    assert_eq!(challenge.encode_to_vec(), [6 << 3, 1, 7 << 3, 1]);
}

#[tokio::test(start_paused = true)]
async fn unsupported_protocol_version_is_rejected_with_both_versions() {
    let b = local("b", "blue", None);
    let (dialed, accepted) = pipes();
    let client = async {
        let mut writer = FrameWriter::new(dialed.outgoing);
        let hello = Hello { protocol: 99, cluster: "blue".into(), nonce: nonce(), ..Hello::default() };
        writer.send(FrameKind::Hello, hello.encode_to_vec()).await.unwrap();
        let mut reader = FrameReader::new(dialed.incoming, MAX_UNAUTHENTICATED_FRAME);
        Reject::decode(reader.next().await.unwrap().unwrap().payload).unwrap()
    };
    let me = b.record();
    let (reject, rejected) = tokio::join!(client, accept(accepted, &b, |hello| admit_all(hello, me)));
    assert_eq!(RejectReason::from_wire(reject.reason), RejectReason::Version);
    assert!(reject.detail.contains('1') && reject.detail.contains("99"), "{}", reject.detail);
    assert_eq!(rejected.err().unwrap().reason, RejectReason::Version);
}

#[tokio::test(start_paused = true)]
async fn admission_rejection_reaches_opener() {
    let (a, b) = (local("a", "blue", Some(KEY)), local("b", "blue", Some(KEY)));
    let (dialed, accepted) = pipes();
    let conflict = |_| async { Err(Reject { generation: 7, ..RejectReason::Conflict.reject("taken") }) };
    let (opened, rejected) = tokio::join!(
        open(dialed, &a, Record::named("b").identity.addr, Intent::Join),
        accept(accepted, &b, conflict)
    );
    let expected =
        DialError::Rejected { reason: RejectReason::Conflict, detail: "taken".into(), generation: 7 };
    assert_eq!(opened.err(), Some(expected));
    assert_eq!(rejected.err().unwrap().claimed, Some(("a".into(), a.identity().addr)));
}

#[tokio::test(start_paused = true)]
async fn garbage_instead_of_hello_is_a_protocol_error() {
    let b = local("b", "blue", None);
    for bytes in [&b"GET / HTTP/1.1\r\n\r\n"[..], &[0, 0, 0, 4, 0, 0, 0xff, 0xff], &[0, 0, 0, 2, 5, 0]] {
        let (dialed, accepted) = pipes();
        dialed.outgoing.send(Bytes::copy_from_slice(bytes)).await.unwrap();
        let me = b.record();
        let rejected = accept(accepted, &b, |hello| admit_all(hello, me)).await.err().unwrap();
        assert_eq!(rejected.reason, RejectReason::Protocol, "{bytes:?}: {}", rejected.detail);
    }
}

#[tokio::test(start_paused = true)]
async fn silent_peer_times_out_on_both_sides() {
    let b = local("b", "blue", None);
    let (dialed, accepted) = pipes();
    let me = b.record();
    let rejected = accept(accepted, &b, |hello| admit_all(hello, me)).await.err().unwrap();
    assert_eq!(rejected.reason, RejectReason::Protocol);
    drop(dialed);
    let (dialed, _silent) = pipes();
    assert_eq!(
        open(dialed, &b, Record::named("b").identity.addr, Intent::Link).await.err(),
        Some(DialError::HandshakeTimeout)
    );
}

/// Returns the compression that an accepter selects from the `offered` methods.
async fn negotiated_compression(offered: u32) -> u32 {
    let b = local("b", "blue", None);
    let (dialed, accepted) = pipes();
    let me = b.record();
    let opener = async {
        let mut writer = FrameWriter::new(dialed.outgoing);
        let sender = Some(Node::from(&local("a", "blue", None).record()));
        let hello = Hello {
            protocol: 1,
            cluster: "blue".into(),
            sender,
            nonce: nonce(),
            intent: 1,
            compression: offered,
            dialled: b.identity().addr.to_string(),
            ..Hello::default()
        };
        writer.send(FrameKind::Hello, hello.encode_to_vec()).await.unwrap();
        let mut reader = FrameReader::new(dialed.incoming, MAX_UNAUTHENTICATED_FRAME);
        let challenge = Challenge::decode(reader.next().await.unwrap().unwrap().payload).unwrap();
        writer.send(FrameKind::Proof, Proof::default().encode_to_vec()).await.unwrap();
        (challenge.compression, reader)
    };
    let ((compression, _reader), accepted) =
        tokio::join!(opener, accept(accepted, &b, |hello| admit_all(hello, me)));
    assert!(accepted.is_ok());
    compression
}

#[tokio::test(start_paused = true)]
async fn compression_is_limited_to_common_methods() {
    assert_eq!(negotiated_compression(0).await, 0);
    assert_eq!(negotiated_compression(COMPRESSION).await, COMPRESSION);
    assert_eq!(negotiated_compression(COMPRESSION | 4).await, COMPRESSION);
}

#[tokio::test(start_paused = true)]
async fn gossip_is_compressed_both_ways_and_counted_in_wire_bytes() {
    let (a, b) = (local("a", "blue", Some(KEY)), local("b", "blue", Some(KEY)));
    let (opened, accepted) = handshake(&a, &b).await;
    let mut opened = opened.unwrap();
    let mut accepted = accepted.unwrap();
    let before = a.metrics.wire_sent.get();
    let digest = Bytes::from(vec![7; 4000]);
    for _ in 0..2 {
        opened.writer.send(FrameKind::Gossip, digest.clone()).await.unwrap();
        assert_eq!(accepted.reader.next().await.unwrap().unwrap().payload, digest);
        accepted.writer.send(FrameKind::Gossip, digest.clone()).await.unwrap();
        assert_eq!(opened.reader.next().await.unwrap().unwrap().payload, digest);
    }
    assert!(a.metrics.wire_sent.get() - before < 300);
    assert_eq!(a.metrics.wire_sent.get(), b.metrics.wire_received.get());
}

/// Returns a node that supports these protocol versions.
fn with_protocols(name: &str, oldest: u32, newest: u32) -> LocalNode {
    LocalNode { protocols: Protocols::new(oldest, newest), ..local(name, "blue", None) }
}

#[tokio::test(start_paused = true)]
async fn overlapping_protocol_ranges_connect_in_both_directions() {
    let (before, after) = (with_protocols("a", 1, 1), with_protocols("b", 1, 2));
    for (opener, accepter) in [(&before, &after), (&after, &before), (&after, &with_protocols("c", 2, 3))] {
        let (opened, accepted) = handshake(opener, accepter).await;
        assert!(opened.is_ok() && accepted.is_ok());
    }
}

#[tokio::test(start_paused = true)]
async fn disjoint_protocol_ranges_are_reported() {
    let (opened, accepted) = handshake(&with_protocols("a", 2, 3), &with_protocols("b", 1, 1)).await;
    assert!(
        opened
            .err()
            .unwrap()
            .to_string()
            .contains("this peer supports cluster protocol 1, but the node supports 2 to 3")
    );
    assert_eq!(accepted.err().unwrap().reason, RejectReason::Version);
}

#[tokio::test(start_paused = true)]
async fn stream_mode_depends_on_opener() {
    let (a, b) = (local("a", "blue", None), local("b", "blue", None));
    for (opener, accepter, mode) in [(&b, &a, Mode::Duplex), (&a, &b, Mode::CallBack)] {
        let (opened, accepted) = handshake(opener, accepter).await;
        assert_eq!((opened.unwrap().mode, accepted.ok().unwrap().mode), (mode, mode));
    }
    assert_eq!(
        negotiate_mode(&a, &b.record(), Intent::Link, "127.0.0.1:9"),
        (Intent::Join, Mode::CallBack),
        "the opener dialed another node's address"
    );
}

#[tokio::test(start_paused = true)]
async fn fragments_are_rejected_before_authentication() {
    let (dialed, accepted) = pipes();
    let a = local("a", "blue", Some(KEY));
    let fragment = Bytes::from_static(&[0, 0, 0, 3, FrameKind::Request as u8, 1, 7]);
    dialed.outgoing.send(fragment).await.unwrap();
    let rejected = accept(accepted, &a, |hello| admit_all(hello, a.record())).await.err().unwrap();
    assert_eq!(rejected.detail, FrameError::UnexpectedFragment.to_string());
}

#[tokio::test(start_paused = true)]
async fn member_list_may_span_several_frames() {
    let (dialed, accepted) = pipes();
    let (a, b) = (local("a", "blue", Some(KEY)), local("b", "blue", Some(KEY)));
    let others = (0..2000).map(|index| Node::from(&Record::named(&format!("{index:0>128}")))).collect();
    let nodes = Nodes { sender: Some(Node::from(&a.record())), others, ..Nodes::default() };
    let opening = open(dialed, &b, a.identity().addr, Intent::Join);
    let (opened, _) = tokio::join!(opening, accept(accepted, &a, async |_| Ok(nodes)));
    assert_eq!(opened.unwrap().nodes.others.len(), 2000);
}
