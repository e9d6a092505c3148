//! Tests of framing.

use futures_util::stream;

use super::*;
use crate::auth::{Key, transcript};

fn reader_of(bytes: Vec<u8>, chunk: usize) -> FrameReader {
    let chunks: Vec<_> = bytes.chunks(chunk).map(|part| Ok(Bytes::copy_from_slice(part))).collect();
    FrameReader::new(Box::pin(stream::iter(chunks)), 1024)
}

async fn encode_frames(frame_mac: Option<FrameMac>, messages: &[(FrameKind, Vec<u8>)]) -> Vec<u8> {
    let (sender, mut receiver) = mpsc::channel(1024);
    let mut writer = FrameWriter::new(sender);
    writer.set_established(frame_mac);
    for (kind, payload) in messages {
        writer.send(*kind, payload.clone()).await.unwrap();
    }
    drop(writer);
    let mut bytes = Vec::new();
    while let Some(chunk) = receiver.recv().await {
        bytes.extend_from_slice(&chunk);
    }
    bytes
}

fn frame_macs() -> (FrameMac, FrameMac) {
    let key = Key::new(b"0123456789abcdef").unwrap();
    (key.frame_macs(&transcript(b"", b"")).0, key.frame_macs(&transcript(b"", b"")).0)
}

#[tokio::test]
async fn frames_are_read_across_any_chunk_boundaries() {
    let messages =
        [(FrameKind::Ping, vec![]), (FrameKind::Gossip, vec![7; 300]), (FrameKind::Ownership, b"x".to_vec())];
    let bytes = encode_frames(None, &messages).await;
    for chunk in [1, 2, 3, 5, 64, 4096] {
        let mut reader = reader_of(bytes.clone(), chunk);
        for (kind, payload) in &messages {
            let frame = reader.next().await.unwrap().unwrap();
            assert_eq!((frame.kind, frame.payload.to_vec()), (*kind, payload.clone()));
        }
        assert_eq!(reader.next().await, Ok(None));
    }
}

#[tokio::test]
async fn fragmented_message_is_reassembled() {
    let message: Vec<u8> = (0..MAX_PAYLOAD * 2 + 17).map(|index| index as u8).collect();
    let (writer_mac, reader_mac) = frame_macs();
    let bytes = encode_frames(Some(writer_mac), &[(FrameKind::Response, message.clone())]).await;
    let mut reader = reader_of(bytes, 100_000);
    reader.set_established(Some(reader_mac));
    let frame = reader.next().await.unwrap().unwrap();
    assert_eq!(frame.kind, FrameKind::Response);
    assert_eq!(frame.payload, message);
}

#[tokio::test]
async fn frames_interleave_with_fragments() {
    let (sender, mut receiver) = mpsc::channel(1024);
    let mut writer = FrameWriter::new(sender);
    let mut long = Bytes::from(vec![1; MAX_PAYLOAD + 1]);
    assert!(writer.send_fragment(FrameKind::Ownership, &mut long).await.unwrap());
    writer.send(FrameKind::Gossip, Bytes::from_static(b"now")).await.unwrap();
    assert!(!writer.send_fragment(FrameKind::Ownership, &mut long).await.unwrap());
    drop(writer);
    let mut bytes = Vec::new();
    while let Some(chunk) = receiver.recv().await {
        bytes.extend_from_slice(&chunk);
    }
    let mut reader = reader_of(bytes, 4096);
    reader.set_established(None);
    assert_eq!(reader.next().await.unwrap().unwrap().kind, FrameKind::Gossip);
    assert_eq!(reader.next().await.unwrap().unwrap().payload.len(), MAX_PAYLOAD + 1);
}

#[tokio::test]
async fn oversized_length_is_rejected_before_payload_arrives() {
    let mut reader = reader_of(u32::MAX.to_be_bytes().to_vec(), 4);
    let error = reader.next().await.unwrap_err();
    assert!(matches!(error, FrameError::Oversize { length, .. } if length == u32::MAX as usize), "{error}");
    assert!(error.is_violation());
    assert!(reader.buffer.capacity() < 64 * 1024);
}

#[tokio::test]
async fn fragments_beyond_message_limit_are_rejected() {
    let mut reader = reader_of(Vec::new(), 1);
    reader.set_established(None);
    let fragment = Bytes::from(vec![0; MAX_PAYLOAD]);
    for _ in 0..MAX_MESSAGE / MAX_PAYLOAD {
        assert_eq!(reader.assemble(FrameKind::Request, true, fragment.clone()), Ok(None));
    }
    let error = reader.assemble(FrameKind::Request, true, fragment).unwrap_err();
    assert!(matches!(error, FrameError::Oversize { limit: MAX_MESSAGE, .. }));
}

#[tokio::test]
async fn garbage_is_a_violation_but_truncation_is_not() {
    let mut unknown = reader_of(vec![0, 0, 0, 2, 99, 0], 6);
    assert_eq!(unknown.next().await, Err(FrameError::UnknownKind(99)));
    let mut short = reader_of(vec![0, 0, 0, 1, 5], 5);
    assert_eq!(short.next().await, Err(FrameError::Undersize(1)));
    let mut fragments = reader_of(vec![0, 0, 0, 2, 5, 1], 6);
    assert_eq!(fragments.next().await, Err(FrameError::UnexpectedFragment));
    let mut truncated = reader_of(vec![0, 0, 0, 9, 5], 5);
    let error = truncated.next().await.unwrap_err();
    assert_eq!(error, FrameError::Truncated);
    assert!(!error.is_violation());
}

#[tokio::test]
async fn modified_or_replayed_frame_fails_mac_check() {
    let messages = [(FrameKind::Ownership, b"move a".to_vec()), (FrameKind::Ownership, b"move b".to_vec())];
    let (writer_mac, _) = frame_macs();
    let bytes = encode_frames(Some(writer_mac), &messages).await;

    let mut changed = bytes.clone();
    changed[7] ^= 1;
    let mut reader = reader_of(changed, 4096);
    reader.set_established(Some(frame_macs().1));
    assert_eq!(reader.next().await, Err(FrameError::BadMac));

    let first = bytes.len() / 2;
    let repeated = [&bytes[..first], &bytes[..first]].concat();
    let mut reader = reader_of(repeated, 4096);
    reader.set_established(Some(frame_macs().1));
    assert!(reader.next().await.is_ok());
    assert_eq!(reader.next().await, Err(FrameError::BadMac));
}

#[tokio::test]
async fn frame_without_mac_is_rejected_once_key_is_agreed() {
    let bytes = encode_frames(None, &[(FrameKind::Ping, vec![])]).await;
    let mut reader = reader_of(bytes, 4096);
    reader.set_established(Some(frame_macs().1));
    assert_eq!(reader.next().await, Err(FrameError::Undersize(2)));
}

#[tokio::test(start_paused = true)]
async fn blocked_write_times_out() {
    let (sender, _receiver) = mpsc::channel(1);
    let mut writer = FrameWriter::new(sender);
    writer.send(FrameKind::Ping, Bytes::new()).await.unwrap();
    let start = tokio::time::Instant::now();
    assert_eq!(writer.send(FrameKind::Ping, Bytes::new()).await, Err(FrameError::WriteTimeout));
    assert!(start.elapsed() >= WRITE_TIMEOUT);
}

/// Returns the frames of a writer with compression and a key.
async fn compressed(messages: &[(FrameKind, Vec<u8>)]) -> Vec<u8> {
    let (sender, mut receiver) = mpsc::channel(1024);
    let mut writer = FrameWriter::new(sender);
    writer.set_established(Some(frame_macs().0));
    writer.enable_compression();
    for (kind, payload) in messages {
        writer.send(*kind, payload.clone()).await.unwrap();
    }
    drop(writer);
    let mut bytes = Vec::new();
    while let Some(chunk) = receiver.recv().await {
        bytes.extend_from_slice(&chunk);
    }
    bytes
}

#[tokio::test]
async fn only_gossip_is_compressed() {
    let messages = [
        (FrameKind::Gossip, vec![7; 5000]),
        (FrameKind::Ownership, vec![7; 5000]),
        (FrameKind::Gossip, vec![7; 10]),
        (FrameKind::Gossip, vec![7; 5000]),
    ];
    let bytes = compressed(&messages).await;
    assert!((5000..5300).contains(&bytes.len()), "{}", bytes.len());
    let mut reader = reader_of(bytes, 100);
    reader.set_established(Some(frame_macs().1));
    reader.enable_compression();
    for (kind, payload) in messages {
        assert_eq!(reader.next().await.unwrap().unwrap(), Frame { kind, payload: payload.into() });
    }
}

#[tokio::test]
async fn mac_covers_compressed_bytes() {
    let mut bytes = compressed(&[(FrameKind::Gossip, vec![7; 5000])]).await;
    bytes[12] ^= 1;
    let mut reader = reader_of(bytes, 4096);
    reader.set_established(Some(frame_macs().1));
    reader.enable_compression();
    assert_eq!(reader.next().await, Err(FrameError::BadMac));
}

#[tokio::test]
async fn unnegotiated_or_oversized_compression_is_a_violation() {
    let compressed = |kind: u8, payload: &[u8]| {
        [&(payload.len() as u32 + 2).to_be_bytes()[..], &[kind, COMPRESSED], payload].concat()
    };
    let valid = zstd::bulk::compress(&[7; 500], 1).unwrap();
    let mut not_negotiated = reader_of(compressed(FrameKind::Gossip as u8, &valid), 4096);
    assert_eq!(not_negotiated.next().await, Err(FrameError::BadCompression));
    let mut other_kind = reader_of(compressed(FrameKind::Ownership as u8, &valid), 4096);
    other_kind.enable_compression();
    assert_eq!(other_kind.next().await, Err(FrameError::BadCompression));
    let mut bomb = reader_of(
        compressed(FrameKind::Gossip as u8, &zstd::bulk::compress(&[0; 1 << 20], 1).unwrap()),
        4096,
    );
    bomb.enable_compression();
    let error = bomb.next().await.unwrap_err();
    assert!(matches!(error, FrameError::Oversize { length, .. } if length == 1 << 20), "{error}");
    assert!(error.is_violation() && FrameError::BadCompression.is_violation());
}
