//! Extends live debugging to the other nodes. The node that has the viewer polls them, and each keeps a
//! subscription between the polls, so that it misses no scrape.

use std::collections::{BTreeSet, HashMap};
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::Duration;

use cluster::PeerCall;
use component::TapEvent;
use model::{Item, LabelsBuilder};
use node_state::live_debugging::require_trusted_peer;
use node_state::peer_query::{self, NodeQuery};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::Api;
use crate::api::item_counts::ItemCounts;
use crate::api::watch::{self, DebugQuery, Subscription};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A subscription ends when it has not been polled for this long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);
/// The number of items of all peers in one poll. Each has at least one.
const MAX_ITEMS_PER_POLL: usize = 40;

/// The body of the peer request.
#[derive(Deserialize, Serialize)]
pub(crate) struct PollRequest {
    /// Identifies the viewer.
    viewer: u64,
    component: String,
    query: DebugQuery,
    limit: usize,
}

/// The peer response.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct PollResponse {
    events: Vec<EncodedEvent>,
    counts: ItemCounts,
}

/// A [`TapEvent`] without secrets.
#[derive(Deserialize, Serialize)]
struct EncodedEvent {
    input: Option<EncodedItem>,
    output: Option<Vec<EncodedItem>>,
    dropped_by: Option<String>,
}

#[derive(Deserialize, Serialize)]
struct EncodedItem {
    time: i64,
    labels: Vec<(String, String)>,
    metadata: Vec<(String, String)>,
    text: String,
}

impl From<&Item> for EncodedItem {
    fn from(item: &Item) -> Self {
        let Item { time, labels, metadata, text } = watch::redact(item);
        let labels = labels.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        Self { time, labels, metadata, text }
    }
}

impl From<EncodedItem> for Item {
    fn from(EncodedItem { time, labels, metadata, text }: EncodedItem) -> Self {
        let labels: LabelsBuilder =
            labels.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        Self { time, labels: labels.build(), metadata, text }
    }
}

impl From<TapEvent> for EncodedEvent {
    fn from(event: TapEvent) -> Self {
        let output = event.output.map(|items| items.iter().map(EncodedItem::from).collect());
        Self { input: event.input.as_ref().map(EncodedItem::from), output, dropped_by: event.dropped_by }
    }
}

impl From<EncodedEvent> for TapEvent {
    fn from(EncodedEvent { input, output, dropped_by }: EncodedEvent) -> Self {
        let output = output.map(|items| items.into_iter().map(Item::from).collect());
        Self { input: input.map(Item::from), output, dropped_by, ..Self::default() }
    }
}

/// Returns the items that a node has seen since the previous poll.
#[derive(Clone, Default)]
pub(crate) struct PollTap {
    /// Whether peers are authenticated.
    trusts_sender: bool,
    /// By viewer, with the time of the last poll. The limit on viewers bounds them.
    subscriptions: Arc<Mutex<HashMap<u64, (Subscription, Instant)>>>,
}

impl PeerCall for PollTap {
    const KIND: &str = "tap";
    type Request = cluster::Json<PollRequest>;
    type Response = cluster::Json<PollResponse>;
}

impl NodeQuery<Api> for PollTap {
    async fn respond(&self, api: &Api, request: &PollRequest) -> Result<PollResponse, String> {
        require_trusted_peer(api, self.trusts_sender)?;

        let previous = self.subscriptions.lock().remove(&request.viewer);
        let mut subscription = match previous.filter(|(subscription, _)| subscription.is_current(api)) {
            Some((subscription, _)) => subscription,
            None => {
                let opened = Subscription::open(api, &request.component, request.query.clone());
                let subscription = opened.map_err(|rejection| rejection.to_string())?;
                api.data_runtime.spawn(self.clone().expire(request.viewer));
                subscription
            }
        };

        let events = subscription.take(request.limit.min(MAX_ITEMS_PER_POLL));
        let response = PollResponse {
            events: events.into_iter().map(Into::into).collect(),
            counts: subscription.counts(),
        };
        self.subscriptions.lock().insert(request.viewer, (subscription, Instant::now()));
        Ok(response)
    }
}

impl PollTap {
    pub fn new(trusts_sender: bool) -> Self {
        Self { trusts_sender, ..Self::default() }
    }

    /// Ends a viewer's subscription once it is idle.
    async fn expire(self, viewer: u64) {
        loop {
            tokio::time::sleep(IDLE_TIMEOUT).await;
            let mut subscriptions = self.subscriptions.lock();
            if subscriptions.get(&viewer).is_none_or(|(_, polled_at)| polled_at.elapsed() >= IDLE_TIMEOUT) {
                return drop(subscriptions.remove(&viewer));
            }
        }
    }
}

/// What the polls of the peers yield.
pub(crate) enum PeerUpdate {
    /// An item, with the name of its node.
    Item(String, Box<TapEvent>),
    /// The totals of the peers that have responded.
    Counts(ItemCounts),
    /// The items of a node are missing from now on, for this reason.
    Missing(String),
}

/// Polls the peers until the returned receiver is dropped.
pub(crate) fn follow(api: &Api, component: &str, query: DebugQuery) -> mpsc::Receiver<PeerUpdate> {
    let (sender, receiver) = mpsc::channel(MAX_ITEMS_PER_POLL);
    let Some(cluster) = api.cluster.clone() else { return receiver };
    let mut request = PollRequest {
        viewer: RandomState::new().hash_one(0),
        component: component.to_owned(),
        query,
        limit: 0,
    };
    let api = api.clone();

    api.data_runtime.clone().spawn(async move {
        let mut reported = BTreeSet::new();
        loop {
            request.limit = MAX_ITEMS_PER_POLL.div_ceil(cluster.peers().len().saturating_sub(1).max(1));
            let (responses, missing) =
                peer_query::ask_others(&api, &PollTap::default(), &request, "its items").await;

            let new = missing.iter().filter(|missing| !reported.contains(&missing.node));
            let mut updates: Vec<_> = new.map(|missing| PeerUpdate::Missing(missing.to_string())).collect();
            reported = missing.into_iter().map(|missing| missing.node).collect();

            let counts =
                responses.iter().fold(ItemCounts::default(), |sum, (_, response)| sum.plus(response.counts));
            for (node, response) in responses {
                updates.extend(
                    response
                        .events
                        .into_iter()
                        .map(|event| PeerUpdate::Item(node.clone(), Box::new(event.into()))),
                );
            }
            for update in updates.into_iter().chain([PeerUpdate::Counts(counts)]) {
                if sender.send(update).await.is_err() {
                    return;
                }
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    });
    receiver
}
