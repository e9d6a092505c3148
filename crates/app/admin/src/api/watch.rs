//! Live debugging: streams the data that passes through a component while a client reads it.

use std::convert::Infallible;
use std::time::{Duration, SystemTime};

use axum::body::Body;
use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use axum::http::header::{CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get};
use component::{OutcomeFilter, RelabelRules, Tap, TapEvent, TapFilter};
use futures_util::{FutureExt, Stream, StreamExt as _};
use model::Item;
use model::labels::METRIC_NAME;
use model::relabel::Rules;
use node_state::live_debugging::VIEWERS;
use node_state::origin;
use scrape::{redact_label, redact_labels};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::{SemaphorePermit, mpsc};
use tokio::time::{Interval, MissedTickBehavior};

use crate::Api;
use crate::access::{Caller, Denial, Right};
use crate::api::item_counts::{ItemCounter, ItemCounts};
use crate::api::peer_taps::{self, PeerUpdate};

/// The terminator of each item in Alloy's stream (`internal/web/api/api.go`, `liveDebugging`).
pub(crate) const ALLOY_ITEM_TERMINATOR: &str = "|;|";
/// How often a stream checks for shutdown.
pub(crate) const SHUTDOWN_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The query of a request.
#[derive(Clone, Deserialize, Default, serde::Serialize)]
#[serde(default)]
pub(crate) struct DebugQuery {
    /// Part of a line or label.
    pub q: String,
    /// `changed` or `dropped`; everything if empty.
    pub show: String,
    /// Whether the JSON stream names the nodes whose items it lacks.
    warnings: bool,
    /// Alloy's parameter. It is ignored, because the stream is always rate-limited.
    #[serde(rename = "sampleProb")]
    _sample_prob: String,
}

impl DebugQuery {
    /// Creates a query with these filters.
    pub fn new(q: &str, show: &str) -> Self {
        Self { q: q.to_owned(), show: show.to_owned(), ..Self::default() }
    }

    fn into_filter(self) -> Result<TapFilter, DebugRejection> {
        let outcome_filter = match &*self.show {
            "" | "all" => OutcomeFilter::All,
            "changed" => OutcomeFilter::Changed,
            "dropped" => OutcomeFilter::Dropped,
            other => {
                return Err(DebugRejection::InvalidQuery(format!(
                    "show must be one of all, changed, dropped; got {other:?}"
                )));
            }
        };
        Ok(TapFilter { text: self.q, outcome: outcome_filter })
    }
}

/// Why a request is rejected.
#[derive(Debug)]
pub(crate) enum DebugRejection {
    /// The caller may not read telemetry.
    Denied(Denial),
    /// There is no such component.
    UnknownComponent,
    /// The component neither receives nor forwards data.
    NoData,
    /// There are too many viewers.
    TooManyViewers,
    /// The query is invalid.
    InvalidQuery(String),
}

impl std::fmt::Display for DebugRejection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Denied(_) => "Access is denied.",
            Self::UnknownComponent => "The component does not exist or is not running.",
            Self::NoData => "No data passes through this component.",
            Self::TooManyViewers => "Too many concurrent viewers.",
            Self::InvalidQuery(error) => error,
        })
    }
}

impl IntoResponse for DebugRejection {
    fn into_response(self) -> Response {
        let status = match self {
            Self::Denied(denial) => return denial.into_response(),
            Self::UnknownComponent | Self::NoData => StatusCode::NOT_FOUND,
            Self::TooManyViewers => StatusCode::SERVICE_UNAVAILABLE,
            Self::InvalidQuery(_) => StatusCode::BAD_REQUEST,
        };
        (status, format!("{self}\n")).into_response()
    }
}

/// An observed item, with the effects of the component's rules.
pub(crate) struct DebugEvent {
    pub at: SystemTime,
    pub node: String,
    pub observation: TapEvent,
    pub steps: Vec<origin::Step>,
}

/// An element of a stream.
pub(crate) enum DebugMessage {
    /// An item, and the number of items that were skipped up to the last second.
    Item { event: Box<DebugEvent>, skipped: u64 },
    /// The totals, at most once a second and only if they have changed.
    Counts(ItemCounts),
    /// Why the items of a node are missing.
    Warning(String),
}

/// Streams a component's data on all nodes, until it stops on this one.
pub(crate) fn watch(
    api: &Api,
    id: &str,
    query: DebugQuery,
    caller: Caller,
) -> Result<impl Stream<Item = DebugMessage> + use<>, DebugRejection> {
    caller.require(Right::ReadTelemetry, &api.controller).map_err(DebugRejection::Denied)?;
    let local = Subscription::open(api, id, query.clone())?;

    let mut ticks = tokio::time::interval(SHUTDOWN_POLL_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let stream = DebugStream {
        api: api.clone(),
        caller,
        last_counts: local.counts(),
        local,
        peers: peer_taps::follow(api, id, query),
        peer_counts: ItemCounts::default(),
        ticks,
        rules: None,
    };
    Ok(futures_util::stream::unfold(stream, async |mut stream| Some((stream.next().await?, stream))))
}

/// A viewer's subscription to a component of this node.
pub(crate) struct Subscription {
    id: String,
    tap: Tap,
    search_text: String,
    events: mpsc::Receiver<TapEvent>,
    /// The source of dropped items, if the viewer has requested all outcomes.
    dropped: Option<mpsc::Receiver<TapEvent>>,
    counter: ItemCounter,
    _permit: SemaphorePermit<'static>,
}

impl Subscription {
    /// The caller must have checked the viewer's right.
    pub fn open(api: &Api, id: &str, query: DebugQuery) -> Result<Self, DebugRejection> {
        let filter = query.into_filter()?;
        let tap = api.controller.tap(id).ok_or(DebugRejection::UnknownComponent)?;
        if !tap.is_supported() {
            return Err(DebugRejection::NoData);
        }
        let Ok(permit) = VIEWERS.try_acquire() else { return Err(DebugRejection::TooManyViewers) };

        // The first items of a scrape would use up the rate limit, so dropped items get a limit of their own.
        let drop_filter = TapFilter { text: filter.text.clone(), outcome: OutcomeFilter::Dropped };
        let drop_filter = (filter.outcome == OutcomeFilter::All).then_some(drop_filter);
        Ok(Self {
            id: id.to_owned(),
            search_text: filter.text.clone(),
            counter: ItemCounter::start(&api.controller, id, tap.clone()),
            events: tap.subscribe(filter),
            dropped: drop_filter.map(|filter| tap.subscribe(filter)),
            tap,
            _permit: permit,
        })
    }

    /// Whether the component has not been removed or restarted since.
    pub fn is_current(&self, api: &Api) -> bool {
        api.controller.tap(&self.id).is_some_and(|tap| tap.is_same(&self.tap))
    }

    pub fn counts(&self) -> ItemCounts {
        self.counter.read()
    }

    /// Returns up to `limit` of the pending items, and skips the others.
    pub fn take(&mut self, limit: usize) -> Vec<TapEvent> {
        let mut events = Vec::from_iter(std::iter::from_fn(|| self.receive().now_or_never()?));
        if events.len() > limit {
            events.sort_by_key(|event| !event.is_dropped());
            events.truncate(limit);
        }
        events.iter().for_each(|event| self.counter.count_shown(event));
        events
    }

    /// Waits for the next item that matches. Cancel-safe.
    async fn receive(&mut self) -> Option<TapEvent> {
        loop {
            let event = receive(&mut self.events, self.dropped.as_mut()).await?;
            if matches_redacted(&event, &self.search_text) {
                return Some(event);
            }
        }
    }
}

/// The state of one viewer's stream.
struct DebugStream {
    api: Api,
    caller: Caller,
    local: Subscription,
    peers: mpsc::Receiver<PeerUpdate>,
    peer_counts: ItemCounts,
    last_counts: ItemCounts,
    ticks: Interval,
    /// The component's exported rules, and each rule compiled separately.
    rules: Option<(RelabelRules, Vec<Rules>)>,
}

impl DebugStream {
    async fn next(&mut self) -> Option<DebugMessage> {
        loop {
            let update = tokio::select! {
                // The counts are exact only once the pending items have been shown.
                biased;
                event = self.local.receive() => {
                    let event = event?;
                    self.local.counter.count_shown(&event);
                    Some(PeerUpdate::Item(self.api.name.to_string(), Box::new(event)))
                }
                Some(update) = self.peers.recv() => Some(update),
                _ = self.ticks.tick() => None,
            };

            // A reload may have switched it off.
            self.caller.require(Right::ReadTelemetry, &self.api.controller).ok()?;
            if self.api.phase.is_leaving() || !self.local.is_current(&self.api) {
                return None;
            }

            match update {
                Some(PeerUpdate::Item(node, event)) => {
                    let skipped = self.last_counts.skipped();
                    return Some(DebugMessage::Item {
                        event: Box::new(self.describe(node, *event)),
                        skipped,
                    });
                }
                Some(PeerUpdate::Missing(warning)) => return Some(DebugMessage::Warning(warning)),
                Some(PeerUpdate::Counts(counts)) => self.peer_counts = counts,
                None => {
                    let counts = self.local.counts().plus(self.peer_counts);
                    if std::mem::replace(&mut self.last_counts, counts) != counts {
                        return Some(DebugMessage::Counts(counts));
                    }
                }
            }
        }
    }

    fn describe(&mut self, node: String, observation: TapEvent) -> DebugEvent {
        self.refresh_rules();
        let rules = self.rules.as_ref().map(|(_, rules)| &**rules).unwrap_or_default();
        let steps = observation.input.as_ref().map(|input| origin::steps(&input.labels, rules));
        DebugEvent { at: SystemTime::now(), node, observation, steps: steps.unwrap_or_default() }
    }

    /// Recompiles the rules if they have changed.
    fn refresh_rules(&mut self) {
        let rules = origin::exported_rules(&self.api.controller, &self.local.id).map(RelabelRules::new);
        if rules.as_ref() != self.rules.as_ref().map(|(current, _)| current) {
            let with_compiled = |rules: RelabelRules| {
                let compiled = origin::compile_each(rules.0.configs().cloned());
                (rules, compiled)
            };
            self.rules = rules.map(with_compiled);
        }
    }
}

/// Receives the next item of two subscriptions. Returns `None` if the component has stopped.
async fn receive(
    events: &mut mpsc::Receiver<TapEvent>,
    dropped: Option<&mut mpsc::Receiver<TapEvent>>,
) -> Option<TapEvent> {
    let Some(dropped) = dropped else { return events.recv().await };

    loop {
        let event = tokio::select! {
            biased;
            event = events.recv() => event?,
            event = dropped.recv() => return event,
        };

        // Both subscriptions may get a dropped item. The copy in `events` only marks its position.
        if !event.is_dropped() {
            return Some(event);
        }
        if let Ok(event) = dropped.try_recv() {
            return Some(event);
        }
    }
}

/// An item without the passwords in its labels and its structured metadata.
pub(crate) fn redact(item: &Item) -> Item {
    let pair = |(name, value): &(String, String)| (name.clone(), redact_label(name, value).into_owned());
    let (labels, metadata) = (redact_labels(&item.labels), item.metadata.iter().map(pair).collect());
    Item { time: item.time, labels, metadata, text: item.text.clone() }
}

/// Whether the redacted item contains the text. The tap searches unredacted items, so its matches could
/// reveal a password letter by letter.
fn matches_redacted(observation: &TapEvent, text: &str) -> bool {
    text.is_empty()
        || observation
            .input
            .iter()
            .chain(observation.output.iter().flatten())
            .any(|item| redact(item).contains_text(text))
}

/// Builds a streaming response.
pub(crate) fn streaming_response(
    kind: &'static str,
    chunks: impl Stream<Item = String> + Send + 'static,
) -> Response {
    let body = Body::from_stream(chunks.map(Ok::<_, Infallible>));
    ([(CONTENT_TYPE, kind), (X_CONTENT_TYPE_OPTIONS, "nosniff")], body).into_response()
}

/// `/api/v0/web/debug/{id}`, as Alloy's UI reads it.
pub(crate) fn alloy_route() -> MethodRouter<Api> {
    streaming("text/plain; charset=utf-8", |event, _| line(event) + ALLOY_ITEM_TERMINATOR)
}

/// `/api/v1/debug/{id}`: an object in each line.
pub(crate) fn json_route() -> MethodRouter<Api> {
    streaming("application/x-ndjson", |event, skipped| {
        let mut object = json(event);
        object["skipped"] = skipped.into();
        format!("{object}\n")
    })
}

fn streaming(kind: &'static str, write: fn(&DebugEvent, u64) -> String) -> MethodRouter<Api> {
    let handler = move |State(api): State<Api>,
                        Path(id): Path<String>,
                        Query(query): Query<DebugQuery>,
                        caller: Caller| async move {
        let has_warnings = query.warnings;
        match watch(&api, &id, query, caller) {
            // Other clients of these routes expect an item in every element.
            Ok(messages) => streaming_response(
                kind,
                messages.filter_map(move |message| {
                    std::future::ready(match message {
                        DebugMessage::Item { event, skipped } => Some(write(&event, skipped)),
                        DebugMessage::Warning(warning) if has_warnings => {
                            Some(format!("{}\n", json!({ "warning": warning })))
                        }
                        DebugMessage::Counts(_) | DebugMessage::Warning(_) => None,
                    })
                }),
            ),
            Err(rejection) => rejection.into_response(),
        }
    };
    get(handler)
}

fn json(event: &DebugEvent) -> Value {
    let item = |item: &Item| {
        let item = redact(item);
        let pairs = |pairs: &mut dyn Iterator<Item = (&str, &str)>| {
            pairs.map(|(name, value)| (name.to_owned(), value.into())).collect::<serde_json::Map<_, Value>>()
        };
        let mut metadata = item.metadata.iter().map(|(name, value)| (&**name, &**value));
        json!({
            "timeMs": item.time,
            "labels": pairs(&mut item.labels.iter()),
            "structuredMetadata": pairs(&mut metadata),
            "text": item.text,
        })
    };
    let TapEvent { input, output: outputs, dropped_by, .. } = &event.observation;
    json!({
        "what": outcome(&event.observation),
        "by": dropped_by,
        "node": event.node,
        "received": input.as_ref().map(item),
        "sent": outputs.as_ref().map(|outputs| outputs.iter().map(item).collect::<Vec<_>>()),
        "steps": event.steps.iter().map(origin::Step::to_json).collect::<Vec<_>>(),
    })
}

/// Returns the outcome of an item as a word.
pub(crate) fn outcome(observation: &TapEvent) -> &'static str {
    match observation {
        observation if observation.is_dropped() => "dropped",
        observation if observation.is_changed() => "changed",
        TapEvent { input: None, .. } => "sent",
        TapEvent { output: None, .. } => "received",
        _ => "passed",
    }
}

/// As one line of text.
pub(crate) fn line(event: &DebugEvent) -> String {
    let TapEvent { input, output: outputs, dropped_by, .. } = &event.observation;
    let items =
        input.iter().chain(outputs.iter().flatten().filter(|outputs| Some(*outputs) != input.as_ref()));
    let items: Vec<String> = items.map(format_item).collect();
    let dropped_by = dropped_by.iter().map(|dropped_by| format!(" by {dropped_by}")).collect::<String>();
    format!("{}{dropped_by} {}", outcome(&event.observation), items.join(" → "))
}

/// Formats an item: `up{job="a"} 1`, `{job="a"} GET /`.
pub(crate) fn format_item(item: &Item) -> String {
    let item = redact(item);
    let name = item.labels.get(METRIC_NAME).unwrap_or_default();
    let labels = item.labels.iter().filter(|(label, _)| *label != METRIC_NAME);
    let metadata = item.metadata.iter().map(|(name, value)| (&**name, &**value));
    let labels: Vec<String> =
        labels.chain(metadata).map(|(name, value)| format!("{name}={value:?}")).collect();
    let labels = if labels.is_empty() && !name.is_empty() {
        String::new()
    } else {
        format!("{{{}}}", labels.join(", "))
    };
    format!("{name}{labels} {}", item.text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::{Labels, LabelsBuilder};

    fn item(labels: &[(&str, &str)], text: &str) -> Item {
        let labels: Labels = labels.iter().copied().collect::<LabelsBuilder>().build();
        Item { time: 0, labels, metadata: vec![], text: text.to_owned() }
    }

    #[test]
    fn items_use_the_exposition_syntax() {
        assert_eq!(format_item(&item(&[("__name__", "up")], "1")), "up 1");
        assert_eq!(
            format_item(&item(&[("instance", "me:hunter2@db")], "1")),
            "{instance=\"me:xxxxxxx@db\"} 1"
        );
        assert_eq!(format_item(&item(&[("__name__", "up"), ("job", "a")], "1")), "up{job=\"a\"} 1");
        assert_eq!(format_item(&item(&[], "GET /")), "{} GET /");
    }

    #[test]
    fn passwords_in_structured_metadata_are_redacted() {
        let item = Item { metadata: vec![("dsn".into(), "me:hunter2@db".into())], ..item(&[], "a") };
        assert_eq!(format_item(&item), "{dsn=\"me:xxxxxxx@db\"} a");
        let observation = TapEvent { input: Some(item), ..TapEvent::default() };
        let json =
            json(&DebugEvent { at: SystemTime::now(), node: String::new(), observation, steps: vec![] });
        assert_eq!(json["received"]["structuredMetadata"]["dsn"], "me:xxxxxxx@db");
    }

    #[tokio::test]
    async fn stream_shows_dropped_items_beyond_the_rate_limit_and_counts_the_rest() {
        let node = crate::testing::TestNode::start(
            r#"
            prometheus.relabel "source" { forward_to = [prometheus.relabel.filter.receiver] }
            prometheus.relabel "out" { forward_to = [] }
            prometheus.relabel "filter" {
                forward_to = [prometheus.relabel.out.receiver]
                rule {
                    source_labels = ["__name__"]
                    regex         = "m(3|4[0-5])"
                    action        = "drop"
                }
            }
            "#,
        )
        .await;
        let messages = watch(&node.api, "prometheus.relabel.filter", DebugQuery::default(), Caller::OWNER);
        let mut messages = std::pin::pin!(messages.unwrap());

        let names: Vec<String> = (0..46).map(|number| format!("m{number}")).collect();
        node.send("prometheus.relabel.source", &names.iter().map(String::as_str).collect::<Vec<_>>());

        let mut outcomes = Vec::new();
        let counts = loop {
            match messages.next().await.unwrap() {
                DebugMessage::Item { event, .. } => outcomes.push(outcome(&event.observation)),
                DebugMessage::Counts(counts) => break counts,
                DebugMessage::Warning(warning) => panic!("{warning}"),
            }
        };

        assert_eq!(outcomes[2..5], ["passed", "dropped", "passed"]);
        assert_eq!(outcomes.iter().filter(|outcome| **outcome == "dropped").count(), 7);
        assert!(counts.describe().contains("46 received, 39 forwarded"), "{counts:?}");
        assert_eq!(counts.skipped(), 46 - outcomes.len() as u64);
    }

    #[test]
    fn search_does_not_match_passwords() {
        let sent = item(&[("instance", "me:hunter2@db")], "1");
        let observation = TapEvent { output: Some(vec![sent]), ..TapEvent::default() };
        let matches = ["", "@db", "instance=me:", "me:h", "instance=hunter"]
            .map(|text| matches_redacted(&observation, text));
        assert_eq!(matches, [true, true, true, false, false]);
    }

    #[test]
    fn line_starts_with_the_outcome() {
        let (a, b) = (item(&[("job", "a")], "1"), item(&[("job", "b")], "1"));
        let line = |input: Option<&Item>, outputs: Option<&[&Item]>| {
            let outputs = outputs.map(|outputs| outputs.iter().map(|item| (*item).clone()).collect());
            let dropped_by =
                outputs.as_ref().filter(|outputs: &&Vec<_>| outputs.is_empty()).map(|_| "x".to_owned());
            let observation =
                TapEvent { input: input.cloned(), output: outputs, dropped_by, ..TapEvent::default() };
            line(&DebugEvent { at: SystemTime::now(), node: String::new(), observation, steps: vec![] })
        };
        assert_eq!(line(Some(&a), Some(&[&b])), "changed {job=\"a\"} 1 → {job=\"b\"} 1");
        assert_eq!(line(Some(&a), Some(&[])), "dropped by x {job=\"a\"} 1");
        assert_eq!(line(Some(&a), Some(&[&a])), "passed {job=\"a\"} 1");
        assert_eq!(
            (line(Some(&a), None), line(None, Some(&[&a]))),
            ("received {job=\"a\"} 1".into(), "sent {job=\"a\"} 1".into())
        );
    }
}
