//! Framing for unary gRPC calls (<https://github.com/grpc/grpc/blob/master/doc/PROTOCOL-HTTP2.md>).

use bytes::{BufMut as _, Bytes, BytesMut};
use http::HeaderMap;
use prost::Message;

/// The size of the frame header: the compression flag and the message length.
const HEAD: usize = 5;

/// Encodes a message as a request body.
pub fn frame(message: &impl Message) -> Bytes {
    let length = message.encoded_len();
    let mut frame = BytesMut::with_capacity(HEAD + length);
    frame.put_u8(0);
    frame.put_u32(length as u32);
    frame.put_slice(&message.encode_to_vec());
    frame.freeze()
}

/// Decodes the message in a response body. Returns `None` if it is missing or invalid.
pub fn message<M: Message + Default>(body: &[u8]) -> Option<M> {
    M::decode(body.get(HEAD..)?).ok()
}

/// Returns the gRPC status code in these headers or trailers, if present. 0 means success.
pub fn code(headers: &HeaderMap) -> Option<u32> {
    headers.get("grpc-status")?.to_str().ok()?.parse().ok()
}
