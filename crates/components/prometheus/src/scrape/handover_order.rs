//! Starts the ordering of a target's samples when this node acquires the target.
//!
//! The remote-write endpoints do the ordering (`remote_write::ordering`); a pause of the target's source
//! makes them begin. Nodes of release 2fdb45e4 and earlier do not take part in it. For them, this module
//! keeps their handshake: the new owner polls the previous one until that has delivered the target's samples.
//!
//! The request `scrape.acknowledged <domain>` is a list of keys, as little-endian u64. The response has one
//! byte per key, 1 if it is delivered, and then any number of earlier owners to poll as well: `name length u8
//! │ name │ count u16 │ count × index of a key u16`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use cluster::{Cluster, RequestError};
use futures_util::future::join_all;
use model::flow::{Consume, Downstream as _, Samples};
use parking_lot::Mutex;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The maximum number of keys that a peer accepts in one request.
const MAX_KEYS: usize = 4_096;
/// The first key of each request of this version. An earlier release treats it as an unknown target. This
/// version responds that everything is delivered, because the endpoints of both nodes order their samples.
const ORDERED_BY_ENDPOINTS: u64 = u64::from_le_bytes(*b"ordering");

/// The handover ordering state of a replica.
pub(super) struct HandoverOrder {
    cluster: Cluster,
    kind: String,
    sink: Arc<dyn Consume<Samples>>,
    /// The paused keys, by the previous owner that has yet to confirm them.
    paused_keys: Mutex<BTreeMap<String, BTreeSet<u64>>>,
    is_exiting: Arc<AtomicBool>,
}

/// The response of a previous owner.
#[derive(Debug, PartialEq)]
struct Response {
    delivered: BTreeSet<u64>,
    /// The nodes that it waits for itself, with the keys.
    earlier_owners: Vec<(String, Vec<u64>)>,
}

impl HandoverOrder {
    /// Starts responding to peers for the claim domain `domain`.
    pub(super) fn new(cluster: Cluster, domain: &str, sink: Arc<dyn Consume<Samples>>) -> Arc<Self> {
        let kind = format!("scrape.acknowledged {domain}");
        let is_exiting = Arc::new(AtomicBool::new(false));
        let (weak_sink, exiting) = (Arc::downgrade(&sink), is_exiting.clone());
        cluster.on_request(&kind, move |keys: Bytes| {
            let response = respond(&keys, &weak_sink, exiting.load(Ordering::Acquire));
            async move { response }
        });
        Arc::new(Self { cluster, kind, sink, paused_keys: Mutex::default(), is_exiting })
    }

    /// Records that this node has acquired `key`, by a handover `from` a peer or because it had no owner.
    pub(super) fn on_acquired(self: &Arc<Self>, key: u64, from: Option<&str>) {
        let mut paused_keys = self.paused_keys.lock();
        self.sink.for_each_queue((), |queue| queue.pause(key));
        match from {
            Some(from) => {
                if paused_keys.is_empty() {
                    component::spawn(Self::poll_until_done(Arc::downgrade(self)));
                }
                paused_keys.entry(from.to_owned()).or_default().insert(key);
            }
            None if paused_keys.values().any(|keys| keys.contains(&key)) => {}
            None => self.sink.for_each_queue((), |queue| queue.resume(key)),
        }
    }

    /// Records that `key` moves to another node, which must also wait for the samples that are paused here.
    pub(super) fn on_handed_over(&self, key: u64) {
        if self.paused_keys.lock().values().any(|keys| keys.contains(&key)) {
            self.sink.for_each_queue((), |queue| queue.pause(key));
        }
    }

    /// Records that the process exits. No key counts as delivered any more, because its samples may still be
    /// transferred to another node.
    pub(super) fn mark_exiting(&self) {
        self.is_exiting.store(true, Ordering::Release);
    }

    async fn poll_until_done(order: Weak<Self>) {
        while let Some(order) = order.upgrade() {
            let paused_keys = order.paused_keys.lock().clone();
            join_all(paused_keys.iter().map(|(peer, keys)| order.poll(peer, keys))).await;
            if order.paused_keys.lock().is_empty() {
                return;
            }
            drop(order);
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn poll(&self, peer: &str, keys: &BTreeSet<u64>) {
        // Every key is polled in every round: a peer that leaves waits for that, and confirms none.
        for chunk in Vec::from_iter(keys.iter().copied()).chunks(MAX_KEYS - 1) {
            let chunk = [&[ORDERED_BY_ENDPOINTS], chunk].concat();
            let request: Vec<u8> = chunk.iter().flat_map(|key| key.to_le_bytes()).collect();
            match self.cluster.request(peer, &self.kind, request.into()).await {
                Ok(body) => match Response::decode(&body, &chunk) {
                    Some(response) => self.apply(peer, response),
                    None => tracing::debug!(peer, "received a malformed response from a previous owner"),
                },
                // The peer or its component is gone, so nothing will arrive from it.
                Err(RequestError::UnknownPeer(_) | RequestError::Failed(_) | RequestError::Stopped) => {
                    return self
                        .apply(peer, Response { delivered: keys.clone(), earlier_owners: Vec::new() });
                }
                // The next round retries, and the queues limit how long a pause lasts.
                Err(error) => return tracing::debug!(peer, %error, "failed to poll a previous owner"),
            }
        }
    }

    /// Resumes the delivered keys that wait for no other node.
    fn apply(&self, peer: &str, response: Response) {
        let members = self.cluster.peers();
        let is_self = |name: &str| members.iter().any(|member| member.is_self && member.name == name);
        let mut paused_keys = self.paused_keys.lock();
        let Some(mut keys) = paused_keys.remove(peer) else { return };
        for (owner, owner_keys) in response.earlier_owners.into_iter().filter(|(owner, _)| !is_self(owner)) {
            paused_keys
                .entry(owner)
                .or_default()
                .extend(owner_keys.into_iter().filter(|key| keys.contains(key)));
        }
        let delivered: Vec<u64> = response.delivered.into_iter().filter(|key| keys.remove(key)).collect();
        paused_keys.entry(peer.to_owned()).or_default().append(&mut keys);
        paused_keys.retain(|_, keys| !keys.is_empty());
        for key in delivered.into_iter().filter(|key| !paused_keys.values().any(|keys| keys.contains(key))) {
            self.sink.for_each_queue((), |queue| queue.resume(key));
        }
    }
}

impl Drop for HandoverOrder {
    /// Resumes the paused keys of a removed component. At exit, their samples stay for the backlog transfer.
    fn drop(&mut self) {
        if !self.is_exiting.load(Ordering::Acquire) {
            for key in self.paused_keys.get_mut().values().flatten() {
                self.sink.for_each_queue((), |queue| queue.resume(*key));
            }
        }
    }
}

/// Responds to the request of a new owner.
fn respond(request: &[u8], sink: &Weak<dyn Consume<Samples>>, is_exiting: bool) -> Result<Bytes, String> {
    let (keys, rest) = request.as_chunks::<8>();
    if !rest.is_empty() || keys.len() > MAX_KEYS {
        return Err("malformed request".to_owned());
    }
    let is_ordered_by_endpoints = keys.first() == Some(&ORDERED_BY_ENDPOINTS.to_le_bytes());
    if is_ordered_by_endpoints || is_exiting {
        return Ok(vec![u8::from(is_ordered_by_endpoints); keys.len()].into());
    }
    let sink = sink.upgrade().ok_or("the component was removed")?;
    Ok(keys.iter().map(|key| u8::from(sink.is_acknowledged((), u64::from_le_bytes(*key)))).collect())
}

impl Response {
    /// Decodes the response to a request for `keys`. Returns none if it is malformed.
    fn decode(bytes: &[u8], keys: &[u64]) -> Option<Self> {
        let (flags, mut rest) = bytes.split_at_checked(keys.len())?;
        let delivered = keys.iter().zip(flags).filter(|(_, flag)| **flag != 0).map(|(key, _)| *key).collect();
        let mut earlier_owners = Vec::new();
        while let Some((len, after)) = rest.split_first() {
            let (name, after) = after.split_at_checked(usize::from(*len))?;
            let (count, after) = after.split_first_chunk()?;
            let (indices, after) = after.split_at_checked(2 * usize::from(u16::from_le_bytes(*count)))?;
            let key = |index: &[u8; 2]| keys.get(usize::from(u16::from_le_bytes(*index))).copied();
            let keys = indices.as_chunks().0.iter().map(key).collect::<Option<_>>()?;
            earlier_owners.push((String::from_utf8(name.to_vec()).ok()?, keys));
            rest = after;
        }
        Some(Self { delivered, earlier_owners })
    }
}

/// Fuzzing entry point for responses to handover order queries.
pub fn fuzz(data: &[u8]) {
    drop(Response::decode(data, &[1, 2, 3]));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_response_is_rejected() {
        const KEYS: [u64; 3] = [2, 3, 4];
        let good = [&[1, 0, 1, 1, b'a'][..], &[1, 0, 2, 0]].concat();
        let expected = Response { delivered: [2, 4].into(), earlier_owners: vec![("a".to_owned(), vec![4])] };
        assert_eq!(Response::decode(&good, &KEYS), Some(expected));
        for len in (0..good.len()).filter(|len| *len != 3) {
            assert_eq!(Response::decode(&good[..len], &KEYS), None);
        }
        assert_eq!(Response::decode(&[&good[..7], &[3, 0]].concat(), &KEYS), None, "an index out of range");
    }
}
