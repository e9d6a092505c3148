//! Fuzzing entry points for the peer protocol.

use std::net::SocketAddr;

use bytes::Bytes;
use futures_util::FutureExt as _;

use super::frame::{Frame, FrameError, FrameReader, MAX_PAYLOAD};
use super::gossip_message::GossipMessage;
use super::quorum_report::QuorumReport;

/// Reads a stream of frames, and asserts that the result does not depend on the chunk size.
pub fn frames(data: &[u8]) {
    assert_eq!(read_frames(data, data.len().max(1)), read_frames(data, 3));
}

fn read_frames(data: &[u8], chunk_size: usize) -> (Vec<Frame>, Option<FrameError>) {
    let chunks: Vec<Result<Bytes, String>> =
        data.chunks(chunk_size).map(|chunk| Ok(Bytes::copy_from_slice(chunk))).collect();
    let mut reader = FrameReader::new(Box::pin(futures_util::stream::iter(chunks)), MAX_PAYLOAD);
    reader.enable_compression();
    let mut frames = Vec::new();
    loop {
        match reader.next().now_or_never() {
            Some(Ok(Some(frame))) => frames.push(frame),
            Some(Err(error)) => return (frames, Some(error)),
            Some(Ok(None)) | None => return (frames, None),
        }
    }
}

/// Parses a gossip message.
pub fn gossip(data: &[u8]) {
    drop(GossipMessage::parse(SocketAddr::from(([127, 0, 0, 1], 1)), Bytes::copy_from_slice(data)));
}

/// Parses a quorum report, and asserts that it can be written and read again.
pub fn quorum_report(data: &[u8]) {
    if let Some(report) = QuorumReport::read(data) {
        assert!(QuorumReport::read(&QuorumReport::write(&report)).is_some());
    }
}
