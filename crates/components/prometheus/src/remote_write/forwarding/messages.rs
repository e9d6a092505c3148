//! The peer request of kind `remote_write.forward <component>`.

use bytes::{Buf as _, Bytes};
use cluster::{Body, Malformed, PeerCall};

/// Passes pushed samples to their owner. The response is a [`remote_write::Reply`].
pub(super) struct ForwardCall {
    pub component: String,
}

impl PeerCall for ForwardCall {
    const KIND: &str = "remote_write.forward";
    type Request = Frame;
    type Response = Bytes;

    fn scope(&self) -> Option<String> {
        Some(self.component.clone())
    }
}

/// `group u64 │ expires_at i64 │ records`, in little-endian order.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Frame {
    /// The sender's [`sink::PushGroup`].
    pub group: u64,
    /// In milliseconds since the epoch, by the recipient's clock.
    pub expires_at: i64,
    /// A frame of the `transfer` crate.
    pub records: Bytes,
}

impl Body for Frame {
    type Value = Self;

    fn encode(frame: &Self) -> Result<Bytes, Malformed> {
        Ok([&frame.group.to_le_bytes(), &frame.expires_at.to_le_bytes(), &frame.records[..]].concat().into())
    }

    fn decode(mut body: Bytes) -> Result<Self, Malformed> {
        let group = body.try_get_u64_le().map_err(Malformed::new)?;
        let expires_at = body.try_get_i64_le().map_err(Malformed::new)?;
        Ok(Self { group, expires_at, records: body })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wire_format_is_stable() {
        let body = Bytes::from_static(b"\x01\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0abc");
        let frame = Frame { group: 1, expires_at: 2, records: "abc".into() };

        assert_eq!(Frame::encode(&frame).unwrap(), body);
        assert!(Frame::decode(body.slice(..15)).is_err());
        assert_eq!(Frame::decode(body), Ok(frame));
    }
}
