//! The peer requests of a transfer, and their encodings. Numbers are little-endian.

use bytes::Bytes;
use cluster::{Body, Malformed, PeerCall};
use transfer::{Reply, SettingsHash};

use crate::endpoint_key::EndpointKey;

/// Lists the endpoints of a component.
pub(super) struct ListEndpoints {
    pub component: String,
}

impl PeerCall for ListEndpoints {
    const KIND: &str = "queue.endpoints";
    type Request = ();
    type Response = KeyList;

    fn scope(&self) -> Option<String> {
        Some(self.component.clone())
    }
}

/// Passes a frame to an endpoint or a router. The `transfer` crate encodes the frames.
pub(super) struct SendFrame {
    pub component: String,
    pub key: EndpointKey,
}

impl PeerCall for SendFrame {
    const KIND: &str = "queue.stream";
    type Request = Bytes;
    type Response = ReplyBody;

    fn scope(&self) -> Option<String> {
        Some(endpoint_scope(&self.component, self.key))
    }
}

/// Passes dead letters to an endpoint, which responds when they are on disk. The `transfer` crate encodes them.
pub(super) struct SendLetters {
    pub component: String,
    pub key: EndpointKey,
}

impl PeerCall for SendLetters {
    const KIND: &str = "queue.letters";
    type Request = Bytes;
    type Response = ();

    fn scope(&self) -> Option<String> {
        Some(endpoint_scope(&self.component, self.key))
    }
}

/// Returns the hash of an endpoint's settings. An endpoint without any has no handler.
pub(super) struct GetSettings {
    pub component: String,
    pub key: EndpointKey,
}

impl PeerCall for GetSettings {
    const KIND: &str = "queue.settings";
    type Request = ();
    type Response = SettingsBody;

    fn scope(&self) -> Option<String> {
        Some(endpoint_scope(&self.component, self.key))
    }
}

fn endpoint_scope(component: &str, key: EndpointKey) -> String {
    format!("{component} {:016x}", key.identity)
}

/// The three hashes of each key.
pub(super) struct KeyList;

impl Body for KeyList {
    type Value = Vec<EndpointKey>;

    fn encode(keys: &Self::Value) -> Result<Bytes, Malformed> {
        Ok(keys.iter().flat_map(|key| key.to_hashes()).flat_map(u64::to_le_bytes).collect())
    }

    fn decode(body: Bytes) -> Result<Self::Value, Malformed> {
        let (numbers, _) = body.as_chunks::<8>();
        let (keys, _) = numbers.as_chunks();
        Ok(keys.iter().map(|hashes| EndpointKey::from_hashes(hashes.map(u64::from_le_bytes))).collect())
    }
}

/// One byte.
pub(super) struct ReplyBody;

impl Body for ReplyBody {
    type Value = Reply;

    fn encode(reply: &Self::Value) -> Result<Bytes, Malformed> {
        Ok(reply.encode())
    }

    fn decode(body: Bytes) -> Result<Self::Value, Malformed> {
        Reply::decode(&body).ok_or_else(|| Malformed::new("the node sent an invalid response"))
    }
}

/// A u64.
pub(super) struct SettingsBody;

impl Body for SettingsBody {
    type Value = SettingsHash;

    fn encode(SettingsHash(hash): &Self::Value) -> Result<Bytes, Malformed> {
        Ok(Bytes::copy_from_slice(&hash.to_le_bytes()))
    }

    fn decode(body: Bytes) -> Result<Self::Value, Malformed> {
        let bytes = body.first_chunk().ok_or_else(|| Malformed::new("the node sent an invalid hash"))?;
        Ok(SettingsHash(u64::from_le_bytes(*bytes)))
    }
}
