//! `pyroscope.receive_http`: receives profiles through Pyroscope's push API and the SDKs' ingest API, on the
//! server that every [`Push`] component uses.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use component::{BuildError, Setup};
use futures_util::future::BoxFuture;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode};
use model::flow::Consume as _;
use model::profiles::{Profile, Profiles, Upload};
use model::{Labels, LabelsBuilder};
use net::BodyEncoding;
use net::server::{HttpServerConfig, Reply, ReplyBody, RequestBody, ServerConfig};
use prometheus::{IntCounter, IntCounterVec};
use prost::Message as _;
use proto::wire::{Malformed, Reader};
use push_source::{ACK_TIMEOUT, RequestKey};
use push_source::{Push, PushState, Rejection, WorkingMemory};
use self_metrics::{AccountEntry, LossCause, items};
use syntax::Block;

use crate::messages::PushRequest;
use crate::names::{self, NAME, SERVICE};
use crate::partial_push::PartialPush;
use crate::{ProfilesReceiver, now};

/// The maximum size of a request, before and after decompression. Profiles have a few megabytes at most.
const MAX_BYTES: usize = 64 << 20;
/// The maximum total number of series, labels and profiles in a push request. Each uses memory, however small
/// its encoding.
const MAX_ITEMS: usize = 1_000_000;
/// The media type of a JSON-encoded push request.
const JSON: &str = "application/json";
/// The label for the application name, which predates `service_name`.
const APP_NAME: &str = "app_name";

/// Receives profiles over HTTP: through Pyroscope's push API at `/push.v1.PusherService/Push`, which
/// `pyroscope.write` uses, and from Pyroscope SDKs at `/ingest`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// The HTTP server settings.
    #[syntax(squash)]
    pub server: ServerConfig,
    /// Receivers to forward the profiles to.
    #[syntax(required)]
    pub forward_to: Vec<ProfilesReceiver>,
    /// Has no effect: debug information uploads are not accepted.
    #[syntax(default = Duration::from_secs(120), ignored)]
    pub debug_info_upload_timeout: Duration,
}

/// The `pyroscope.receive_http` component.
pub struct ReceiveHttp {
    rejected: IntCounterVec,
    malformed: IntCounter,
}

/// The valid profiles of a request, and the number of those that were skipped.
#[derive(Debug)]
struct Decoded {
    profiles: Vec<Profile>,
    skipped: u64,
}

/// The supported endpoints.
#[derive(Clone, Copy)]
enum Route {
    Push,
    Ingest,
}

impl Route {
    fn from_path(path: &str) -> Option<Self> {
        match path {
            "/push.v1.PusherService/Push" => Some(Self::Push),
            "/ingest" => Some(Self::Ingest),
            _ => None,
        }
    }
}

impl Push for ReceiveHttp {
    const NAME: &'static str = "pyroscope.receive_http";
    const METRICS_PREFIX: &'static str = "pyroscope_receive_http";
    type Arguments = Arguments;
    type Debug = DebugInfo;
    type Signal = Profiles;

    fn new(_: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let rejected = setup.metrics().counters(
            "collector_receive_http_rejected_profiles_total",
            "Total number of rejected requests, by reason.",
            &["reason"],
        );
        let malformed = setup.metrics().loss_counter(
            "collector_receive_http_malformed_profiles_total",
            "Profiles that were skipped because they or their series are malformed.",
            AccountEntry::lost(items::PROFILES, LossCause::Invalid),
        );
        Ok(Self {
            rejected: rejected.map_err(BuildError::new)?,
            malformed: malformed.map_err(BuildError::new)?,
        })
    }

    fn servers(arguments: &Arguments) -> Vec<HttpServerConfig> {
        vec![arguments.server.http.clone()]
    }

    fn shutdown_timeout(arguments: &Arguments) -> Duration {
        arguments.server.graceful_shutdown_timeout
    }

    fn outputs(arguments: &Arguments) -> Vec<ProfilesReceiver> {
        arguments.forward_to.clone()
    }

    fn update(&self, _: &Arguments) {}

    fn route(path: &str) -> &'static str {
        match Route::from_path(path) {
            Some(Route::Push) => "push_v1_pusherservice",
            Some(Route::Ingest) => "ingest",
            None => "other",
        }
    }

    fn handle(push_state: Arc<PushState<Self>>, request: Request<RequestBody>) -> BoxFuture<'static, Reply> {
        Box::pin(handle_request(push_state, request))
    }

    fn debug(&self, listening_on: String) -> DebugInfo {
        DebugInfo { listening_on }
    }
}

/// Debug information for the UI.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct DebugInfo {
    listening_on: String,
}

async fn handle_request(push_state: Arc<PushState<ReceiveHttp>>, request: Request<RequestBody>) -> Reply {
    let Some(route) = Route::from_path(request.uri().path()) else {
        return push_source::text_response(
            StatusCode::NOT_FOUND,
            "profiles are accepted at /push.v1.PusherService/Push and /ingest",
        );
    };
    let is_json = content_type(request.headers()).starts_with(JSON);
    match accept_request(&push_state, route, request).await {
        Ok(()) => {
            // A push call is acknowledged with an empty message.
            let mut response =
                Response::new(if is_json { ReplyBody::from("{}") } else { ReplyBody::default() });
            if let Route::Push = route {
                let content_type = if is_json { JSON } else { "application/proto" };
                response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
            }
            response
        }
        Err(rejection) => {
            push_state.push.rejected.with_label_values(&[rejection.reason()]).inc();
            tracing::debug!(component_id = &*push_state.id, error = %rejection, "rejected a request");
            match route {
                Route::Push => connect_error(&rejection),
                Route::Ingest => rejection.to_response(),
            }
        }
    }
}

/// Converts a rejection to a Connect error, whose code clients act on
/// (<https://connectrpc.com/docs/protocol#error-codes>).
fn connect_error(rejection: &Rejection) -> Reply {
    let mut response = rejection.to_response();
    let code = match response.status() {
        StatusCode::SERVICE_UNAVAILABLE => "unavailable",
        StatusCode::REQUEST_TIMEOUT => "deadline_exceeded",
        StatusCode::METHOD_NOT_ALLOWED | StatusCode::UNSUPPORTED_MEDIA_TYPE => "unimplemented",
        _ => "invalid_argument",
    };
    let body = serde_json::json!({ "code": code, "message": rejection.to_string() });
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(JSON));
    *response.body_mut() = body.to_string().into();
    response
}

async fn accept_request(
    push_state: &Arc<PushState<ReceiveHttp>>,
    route: Route,
    request: Request<RequestBody>,
) -> Result<(), Rejection> {
    if request.method() != Method::POST {
        return Err(Rejection::MethodNotAllowed);
    }
    push_state.check_capacity(())?; // Check before the body is read into memory.
    let encoding = BodyEncoding::from_headers(request.headers())
        .map_err(|other| Rejection::Malformed(format!("Content-Encoding {other:?} not supported")))?;
    let (parts, body) = push_state.read(request, MAX_BYTES).await?;
    let processing = push_state.process(body, usize::MAX, move |push_state, body| {
        let key = RequestKey::of_request(&parts, body);
        let mut working = WorkingMemory::new(body.len());
        let body = working.decompress(encoding, body, MAX_BYTES)?;
        // One owned copy of the body, and one of the decoded profiles.
        working.reserve(2 * body.len())?;
        let body = Bytes::from(body.into_owned());
        let Decoded { profiles, skipped } = match route {
            Route::Push => decode_push(&parts.headers, body)?,
            Route::Ingest => {
                let profile = decode_ingest(parts.uri.query().unwrap_or_default(), &parts.headers, body)?;
                Decoded { profiles: vec![profile], skipped: 0 }
            }
        };
        let request = push_state.forward((), key, |next, receipt| {
            for profile in profiles {
                next.consume(Profile { receipt: receipt.clone(), ..profile });
            }
        })?;
        Ok((request, skipped))
    });

    let (request, skipped) = processing.await?;
    request.wait(ACK_TIMEOUT).await?;

    // The response is a success, because a client may resend all profiles after an error.
    push_state.push.malformed.inc_by(skipped);
    Ok(())
}

fn content_type(headers: &HeaderMap) -> &str {
    headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

/// Decodes the valid profiles of a push request. A malformed request without any is rejected.
fn decode_push(headers: &HeaderMap, body: Bytes) -> Result<Decoded, Rejection> {
    let media_type = content_type(headers).split(';').next().unwrap_or_default().trim();
    let malformed = |error: &dyn Display| Rejection::Malformed(format!("invalid push request: {error}"));
    let size = body.len();
    let items = || match media_type {
        JSON => Ok(push_source::count_json_items(&body)),
        _ => protobuf_items(&body).map_err(|error| malformed(&error)),
    };
    // Each item takes at least one byte, so small requests need no counting pass.
    if size > MAX_ITEMS && items()? > MAX_ITEMS {
        let text = format!("more than {MAX_ITEMS} series, labels and profiles; send smaller requests");
        return Err(Rejection::ExpansionLimit(text));
    }
    let PartialPush { request, skipped } = match media_type {
        JSON => match serde_json::from_slice::<PushRequest>(&body) {
            Ok(request) => request.into(),
            Err(error) => {
                let mut working = WorkingMemory::new(size);
                PartialPush::from_json(&working.repair_json(&body)?).ok_or_else(|| malformed(&error))?
            }
        },
        "application/proto" | "application/protobuf" | "application/x-protobuf" | "" => {
            match PushRequest::decode(body.clone()) {
                Ok(request) => request.into(),
                Err(error) => PartialPush::from_protobuf(body).ok_or_else(|| malformed(&error))?,
            }
        }
        other => {
            let text = format!("unsupported Content-Type {other:?}: send application/proto or {JSON}");
            return Err(Rejection::Unsupported(text));
        }
    };
    let sizes = request.series.iter().map(|series| {
        (series.labels.iter().map(|label| label.name.len() + label.value.len()).sum(), series.samples.len())
    });
    push_source::check_repeated_labels(size, sizes)?;
    let mut profiles = Vec::new();
    for series in request.series {
        let pairs = series.labels.iter().map(|label| (label.name.as_str(), label.value.as_str()));
        let labels = with_service(pairs.collect::<Labels>().to_builder());
        profiles.extend(series.samples.into_iter().map(|sample| Profile {
            time: now(),
            labels: labels.clone(),
            id: sample.id.into(),
            body: sample.raw_profile,
            ..Profile::default()
        }));
    }
    Ok(Decoded { profiles, skipped })
}

/// Counts the series of a push request and their fields, up to the first count above [`MAX_ITEMS`].
fn protobuf_items(body: &[u8]) -> Result<usize, Malformed> {
    let (mut request, mut items) = (Reader::new(body), 0);
    while items <= MAX_ITEMS
        && let Some((number, value)) = request.field()?
    {
        items += 1;
        if number == 1 {
            let mut series = value.bytes()?;
            // A malformed series is skipped later.
            while items <= MAX_ITEMS && matches!(series.field(), Ok(Some(_))) {
                items += 1;
            }
        }
    }
    Ok(items)
}

/// Decodes an SDK upload. A request without a name is rejected; Alloy accepts it, but Pyroscope then rejects
/// it.
fn decode_ingest(query: &str, headers: &HeaderMap, body: Bytes) -> Result<Profile, Rejection> {
    let (mut name, mut rest) = (None, Vec::new());
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        match pair.strip_prefix("name=") {
            Some(value) => name = Some(names::percent_decode(value)),
            None => rest.push(pair),
        }
    }
    let name = name.ok_or_else(|| Rejection::Malformed("the query has no `name`".to_owned()))?;
    let labels = with_service(names::parse(&name).map_err(Rejection::Malformed)?);
    let upload = Upload { query: rest.join("&").into(), content_type: content_type(headers).into() };
    Ok(Profile { time: now(), labels, body, upload: Some(Arc::new(upload)), ..Profile::default() })
}

/// Sets `service_name` from `__name__`, or `app_name` if the service is already set, as Alloy does
/// (`ensureServiceName` in its `receive_http.go`).
fn with_service(mut labels: LabelsBuilder) -> Labels {
    let name = labels.get(NAME).unwrap_or_default().to_owned();
    let label = if labels.get(SERVICE).is_some() { APP_NAME } else { SERVICE };
    labels.set(label, &name);
    labels.build()
}

/// Decodes the data as the body of a push request and as the query of an upload, for fuzzing.
#[doc(hidden)]
pub fn fuzz(headers: &HeaderMap, data: &[u8]) {
    drop(decode_push(headers, Bytes::copy_from_slice(data)));
    drop(decode_ingest(&String::from_utf8_lossy(data), headers, Bytes::from_static(b"profile")));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(content_type: &'static str) -> HeaderMap {
        [(CONTENT_TYPE, HeaderValue::from_static(content_type))].into_iter().collect()
    }

    #[test]
    fn upload_keeps_query_and_gets_service_name() {
        let query = "from=1&name=app.cpu%7Benv%3Da+b%7D&until=2&spyName=gospy";
        let profile =
            decode_ingest(query, &headers("binary/octet-stream"), Bytes::from_static(b"x")).unwrap();
        assert_eq!(profile.labels.to_string(), r#"{__name__="app.cpu", env="a b", service_name="app.cpu"}"#);
        let upload = profile.upload.unwrap();
        assert_eq!(
            (&*upload.query, &*upload.content_type),
            ("from=1&until=2&spyName=gospy", "binary/octet-stream")
        );
        let named = decode_ingest("name=app{service_name=web}", &headers(""), Bytes::new()).unwrap();
        assert_eq!(named.labels.get(APP_NAME), Some("app"));
    }

    #[test]
    fn push_accepts_json() {
        let body = r#"{"series": [{"labels": [{"name": "__name__", "value": "cpu"}], "samples": [{"rawProfile": "cHByb2Y=", "ID": "7"}]}]}"#;
        let Decoded { profiles, .. } =
            decode_push(&headers("application/json; charset=utf-8"), Bytes::from(body)).unwrap();
        assert_eq!((&profiles[0].body[..], &*profiles[0].id), (&b"pprof"[..], "7"));
        assert_eq!(profiles[0].labels.get(SERVICE), Some("cpu"));
    }

    #[test]
    fn malformed_profile_or_series_costs_only_itself() {
        let json = br#"{"series":[{"labels":7},{"samples":[{"rawProfile":"?"},{"rawProfile":"cA=="}]}]}"#;
        // A label name and a profile ID are not UTF-8.
        let protobuf = b"\x0a\x05\x0a\x03\x0a\x01\xff\x0a\x0a\x12\x03\x12\x01\xff\x12\x03\x0a\x01p";

        for (content_type, body) in [(JSON, &json[..]), ("application/proto", &protobuf[..])] {
            let Decoded { profiles, skipped } =
                decode_push(&headers(content_type), Bytes::from_static(body)).unwrap();
            assert_eq!((profiles.len(), &profiles[0].body[..], skipped), (1, &b"p"[..], 2), "{content_type}");
        }
    }

    #[test]
    fn malformed_requests_are_rejected_with_a_reason() {
        let rejection_message = |profile: Result<Profile, Rejection>| profile.unwrap_err().to_string();
        assert!(rejection_message(decode_ingest("from=1", &headers(""), Bytes::new())).contains("name"));
        assert!(
            rejection_message(decode_ingest("name={a=b}", &headers(""), Bytes::new()))
                .contains("application name")
        );
        let grpc = decode_push(&headers("application/grpc"), Bytes::new()).unwrap_err();
        assert!(grpc.to_string().contains("application/grpc"), "{grpc}");
        let response = connect_error(&grpc);
        assert_eq!(
            (response.status().as_u16(), &response.headers()[CONTENT_TYPE]),
            (415, &HeaderValue::from_static(JSON))
        );
        assert!(decode_push(&headers("application/proto"), Bytes::from_static(b"\xff")).is_err());
    }

    #[test]
    fn small_requests_that_expand_are_rejected() {
        let labels = format!(r#"[{{"name":"a","value":"{}"}}]"#, "x".repeat(200_000));
        let repeated =
            format!(r#"{{"series":[{{"labels":{labels},"samples":[{}{{}}]}}]}}"#, "{},".repeat(999));
        let empty_series = b"\x0a\x00".repeat(MAX_ITEMS + 1);
        for (content_type, body) in [(JSON, repeated.into_bytes()), ("application/proto", empty_series)] {
            let rejection =
                decode_push(&headers(content_type), body.into()).map(|decoded| decoded.profiles.len());
            assert_eq!(rejection.unwrap_err().to_response().status(), 413, "{content_type}");
        }
    }

    #[tokio::test]
    async fn request_is_rejected_with_503_under_backpressure() {
        use component::{Component as _, Services};
        use model::flow::Capacity;
        use syntax::{Scope, ToValue as _};

        let queue = testkit::MockQueue::default();
        let (profiles, receiver) =
            (testkit::CollectedProfiles::with(queue.clone()), ProfilesReceiver::new("to"));
        receiver.fill(profiles.clone());
        let source = "forward_to = [to]\nhttp {\nlisten_address = \"127.0.0.1\"\nlisten_port = 0\n}";
        let arguments = syntax::decode_str(source, &Scope::new().with("to", receiver.to_value())).unwrap();
        let setup = Setup::detached("x", std::path::Path::new("/nowhere"), Services::default());
        let (component, _) = push_source::PushComponent::<ReceiveHttp>::build(arguments, &setup).unwrap();
        let client =
            net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap();
        for (capacity, status, count) in [(Capacity::Full, 503, 0), (Capacity::Available, 200, 1)] {
            queue.set_capacity(capacity);
            let request = Request::post(format!("http://{}/ingest?name=app", component.address()));
            let response = client.send(request.body(Bytes::from_static(b"x").into()).unwrap()).await.unwrap();
            assert_eq!((response.status().as_u16(), profiles.len()), (status, count));
        }
    }
}
