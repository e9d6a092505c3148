//! Live debugging: streams the data that passes through a component while a client reads it.

use std::convert::Infallible;
use std::time::{Duration, SystemTime};

use axum::body::Body;
use axum::extract::{Path, Query, State};
use axum::http::header::{CONTENT_TYPE, HOST, X_CONTENT_TYPE_OPTIONS};
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get};
use component::{Only, Passed, RelabelRules, Wanted};
use futures_util::{Stream, StreamExt as _};
use model::Item;
use model::labels::METRIC_NAME;
use model::relabel::Rules;
use scrape::{shown_label, shown_labels};
use serde::Deserialize;
use serde_json::{Value, json};
use syntax::FromValue as _;
use tokio::sync::{Semaphore, SemaphorePermit, mpsc};

use crate::Api;
use crate::api::origin;

/// The configuration that enables live debugging on a non-local listener.
pub(crate) const SWITCH: &str = "livedebugging {\n\tenabled = true\n}";
/// The terminator of each item in Alloy's stream (`internal/web/api/api.go`, `liveDebugging`).
pub(crate) const ALLOY_END: &str = "|;|";
/// Limits the number of concurrent viewers.
pub(crate) static VIEWERS: Semaphore = Semaphore::const_new(20);
/// How often a stream checks for shutdown.
pub(crate) const LOOK: Duration = Duration::from_secs(1);

/// The query of a request.
#[derive(Deserialize, Default)]
#[serde(default)]
pub(crate) struct Question {
    /// Part of a line or label.
    pub q: String,
    /// `changed` or `dropped`; everything if empty.
    pub show: String,
    /// Alloy's parameter. It is ignored, because the stream is always rate-limited.
    #[serde(rename = "sampleProb")]
    _sample_prob: String,
}

impl Question {
    /// Creates a query with these filters.
    pub fn new(q: &str, show: &str) -> Self {
        Self { q: q.to_owned(), show: show.to_owned(), ..Self::default() }
    }

    fn wanted(self) -> Result<Wanted, Refused> {
        let only = match &*self.show {
            "" | "all" => Only::All,
            "changed" => Only::Changed,
            "dropped" => Only::Dropped,
            other => {
                return Err(Refused::Question(format!(
                    "show must be one of all, changed, dropped; got {other:?}"
                )));
            }
        };
        Ok(Wanted { text: self.q, only })
    }
}

/// Why a request is rejected.
#[derive(Debug)]
pub(crate) enum Refused {
    /// Live debugging is disabled.
    Off,
    /// There is no such component.
    Unknown,
    /// The component neither receives nor forwards data.
    Nothing,
    /// There are too many viewers.
    Busy,
    /// The query is invalid.
    Question(String),
}

impl IntoResponse for Refused {
    fn into_response(self) -> Response {
        let (status, text) = match self {
            Self::Off => (
                StatusCode::FORBIDDEN,
                format!(
                    "Live debugging is disabled because it exposes telemetry data. Enable it in the \
                     configuration:\n\n{SWITCH}\n"
                ),
            ),
            Self::Unknown => {
                (StatusCode::NOT_FOUND, "The component does not exist or is not running.\n".to_owned())
            }
            Self::Nothing => (StatusCode::NOT_FOUND, "No data passes through this component.\n".to_owned()),
            Self::Busy => (StatusCode::SERVICE_UNAVAILABLE, "Too many concurrent viewers.\n".to_owned()),
            Self::Question(error) => (StatusCode::BAD_REQUEST, error + "\n"),
        };
        (status, text).into_response()
    }
}

/// Whether live debugging is enabled for a request to `host`. Unless it is configured, it requires a loopback
/// listener and a local host name, which prevents DNS rebinding.
pub(crate) fn is_on(api: &Api, host: &str) -> bool {
    api.controller.live_debugging().unwrap_or_else(|| api.is_private && is_local(host))
}

/// Whether a `Host` is `localhost` or a loopback address.
fn is_local(host: &str) -> bool {
    let name = host.rsplit_once(':').filter(|(_, port)| !port.ends_with(']')).map_or(host, |(name, _)| name);
    let address = name.trim_start_matches('[').trim_end_matches(']').parse::<std::net::IpAddr>();
    name.eq_ignore_ascii_case("localhost") || address.is_ok_and(|address| address.is_loopback())
}

/// Returns the host that a request was sent to.
pub(crate) fn host_of(headers: &HeaderMap, uri: &Uri) -> String {
    let header = headers.get(HOST).and_then(|host| host.to_str().ok());
    uri.authority().map_or(header.unwrap_or_default(), |authority| authority.as_str()).to_owned()
}

/// An observed item, with the effects of the component's rules.
pub(crate) struct Seen {
    pub at: SystemTime,
    pub passed: Passed,
    pub steps: Vec<origin::Step>,
}

/// Streams a component's data until the component or the process stops.
pub(crate) fn watch(
    api: &Api,
    id: &str,
    question: Question,
    host: &str,
) -> Result<impl Stream<Item = Seen> + use<>, Refused> {
    let wanted = question.wanted()?;
    if !is_on(api, host) {
        return Err(Refused::Off);
    }
    let tap = api.controller.tap(id).ok_or(Refused::Unknown)?;
    if !tap.is_there() {
        return Err(Refused::Nothing);
    }
    let Ok(place) = VIEWERS.try_acquire() else { return Err(Refused::Busy) };
    let watching = Watching {
        api: api.clone(),
        id: id.to_owned(),
        host: host.to_owned(),
        text: wanted.text.clone(),
        passed: tap.open(wanted),
        rules: None,
        _place: place,
    };
    Ok(futures_util::stream::unfold(watching, async |mut watching| Some((watching.next().await?, watching))))
}

/// The state of one viewer's stream.
struct Watching {
    api: Api,
    id: String,
    host: String,
    /// The search text.
    text: String,
    passed: mpsc::Receiver<Passed>,
    /// The component's exported rules, and each rule compiled separately.
    rules: Option<(RelabelRules, Vec<Rules>)>,
    _place: SemaphorePermit<'static>,
}

impl Watching {
    async fn next(&mut self) -> Option<Seen> {
        loop {
            let next = tokio::time::timeout(LOOK, self.passed.recv()).await;
            // A reload may have switched it off.
            if self.api.phase.is_leaving() || !is_on(&self.api, &self.host) {
                return None;
            }
            let Ok(next) = next else { continue };
            let next = next?;
            if shows(&next, &self.text) {
                return Some(self.seen(next));
            }
        }
    }

    fn seen(&mut self, passed: Passed) -> Seen {
        self.renew_rules();
        let rules = self.rules.as_ref().map(|(_, rules)| &**rules).unwrap_or_default();
        let steps = passed.came.as_ref().map(|came| origin::steps(&came.labels, rules)).unwrap_or_default();
        Seen { at: SystemTime::now(), passed, steps }
    }

    /// Recompiles the rules if they have changed.
    fn renew_rules(&mut self) {
        let exports = self.api.controller.exports(&self.id).and_then(|exports| exports.to_object());
        let rules = exports.and_then(|exports| RelabelRules::from_value(exports.get("rules")?).ok());
        if rules.as_ref() != self.rules.as_ref().map(|(known, _)| known) {
            let one_by_one = |rules: RelabelRules| {
                let each = origin::one_by_one(rules.0.configs().cloned());
                (rules, each)
            };
            self.rules = rules.map(one_by_one);
        }
    }
}

/// An item without the passwords in its labels and its structured metadata.
fn shown(item: &Item) -> Item {
    let pair = |(name, value): &(String, String)| (name.clone(), shown_label(name, value).into_owned());
    let (labels, metadata) = (shown_labels(&item.labels), item.metadata.iter().map(pair).collect());
    Item { time: item.time, labels, metadata, text: item.text.clone() }
}

/// Whether the redacted item contains the text. The tap searches unredacted items, so its matches could
/// reveal a password letter by letter.
fn shows(passed: &Passed, text: &str) -> bool {
    text.is_empty()
        || passed.came.iter().chain(passed.went.iter().flatten()).any(|item| shown(item).has(text))
}

/// Builds a streaming response.
pub(crate) fn flowing(kind: &'static str, pieces: impl Stream<Item = String> + Send + 'static) -> Response {
    let body = Body::from_stream(pieces.map(Ok::<_, Infallible>));
    ([(CONTENT_TYPE, kind), (X_CONTENT_TYPE_OPTIONS, "nosniff")], body).into_response()
}

/// `/api/v0/web/debug/{id}`, as Alloy's UI reads it.
pub(crate) fn as_alloy() -> MethodRouter<Api> {
    streaming("text/plain; charset=utf-8", |seen| line(seen) + ALLOY_END)
}

/// `/api/v1/debug/{id}`: an object in each line.
pub(crate) fn as_json() -> MethodRouter<Api> {
    streaming("application/x-ndjson", |seen| format!("{}\n", json(seen)))
}

fn streaming(kind: &'static str, write: fn(&Seen) -> String) -> MethodRouter<Api> {
    let answer = move |State(api): State<Api>,
                       Path(id): Path<String>,
                       Query(question): Query<Question>,
                       uri: Uri,
                       headers: HeaderMap| async move {
        match watch(&api, &id, question, &host_of(&headers, &uri)) {
            Ok(seen) => flowing(kind, seen.map(move |seen| write(&seen))),
            Err(refused) => refused.into_response(),
        }
    };
    get(answer)
}

fn json(seen: &Seen) -> Value {
    let item = |item: &Item| {
        let item = shown(item);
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
    let Passed { came, went, by } = &seen.passed;
    json!({
        "what": word(&seen.passed),
        "by": by,
        "received": came.as_ref().map(item),
        "sent": went.as_ref().map(|went| went.iter().map(item).collect::<Vec<_>>()),
        "steps": seen.steps.iter().map(origin::Step::to_json).collect::<Vec<_>>(),
    })
}

/// Returns the outcome of an item as a word.
pub(crate) fn word(passed: &Passed) -> &'static str {
    match passed {
        passed if passed.is_dropped() => "dropped",
        passed if passed.is_changed() => "changed",
        Passed { came: None, .. } => "sent",
        Passed { went: None, .. } => "received",
        _ => "passed",
    }
}

/// As one line of text.
pub(crate) fn line(seen: &Seen) -> String {
    let Passed { came, went, by } = &seen.passed;
    let items = came.iter().chain(went.iter().flatten().filter(|went| Some(*went) != came.as_ref()));
    let items: Vec<String> = items.map(written).collect();
    let by = by.iter().map(|by| format!(" by {by}")).collect::<String>();
    format!("{}{by} {}", word(&seen.passed), items.join(" → "))
}

/// Formats an item: `up{job="a"} 1`, `{job="a"} GET /`.
pub(crate) fn written(item: &Item) -> String {
    let item = shown(item);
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
    fn only_loopback_hosts_are_local() {
        for host in ["localhost:1", "LOCALHOST", "127.0.0.1:12345", "127.0.0.2", "[::1]:1", "[::1]"] {
            assert!(is_local(host), "{host}");
        }
        for host in ["", "example.org:12345", "10.0.0.1:1", "127.0.0.1.example.org", "localhost.example.org"]
        {
            assert!(!is_local(host), "{host}");
        }
    }

    #[test]
    fn items_use_the_exposition_syntax() {
        assert_eq!(written(&item(&[("__name__", "up")], "1")), "up 1");
        assert_eq!(written(&item(&[("instance", "me:hunter2@db")], "1")), "{instance=\"me:xxxxxxx@db\"} 1");
        assert_eq!(written(&item(&[("__name__", "up"), ("job", "a")], "1")), "up{job=\"a\"} 1");
        assert_eq!(written(&item(&[], "GET /")), "{} GET /");
    }

    #[test]
    fn passwords_in_structured_metadata_are_redacted() {
        let item = Item { metadata: vec![("dsn".into(), "me:hunter2@db".into())], ..item(&[], "a") };
        assert_eq!(written(&item), "{dsn=\"me:xxxxxxx@db\"} a");
        let passed = Passed { came: Some(item), ..Passed::default() };
        let json = json(&Seen { at: SystemTime::now(), passed, steps: vec![] });
        assert_eq!(json["received"]["structuredMetadata"]["dsn"], "me:xxxxxxx@db");
    }

    #[test]
    fn search_does_not_match_passwords() {
        let sent = item(&[("instance", "me:hunter2@db")], "1");
        let passed = Passed { went: Some(vec![sent]), ..Passed::default() };
        let found = ["", "@db", "instance=me:", "me:h", "instance=hunter"].map(|text| shows(&passed, text));
        assert_eq!(found, [true, true, true, false, false]);
    }

    #[test]
    fn line_starts_with_the_outcome() {
        let (a, b) = (item(&[("job", "a")], "1"), item(&[("job", "b")], "1"));
        let line = |came: Option<&Item>, went: Option<&[&Item]>| {
            let went = went.map(|went| went.iter().map(|item| (*item).clone()).collect());
            let by = went.as_ref().filter(|went: &&Vec<_>| went.is_empty()).map(|_| "x".to_owned());
            let passed = Passed { came: came.cloned(), went, by };
            line(&Seen { at: SystemTime::now(), passed, steps: vec![] })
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
