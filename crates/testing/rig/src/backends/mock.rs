//! A receiver that behaves like the backend of a [`Profile`].

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use loadtest::receiver::{Faults, WriteRejection};
use otlp::PartialSuccess;
use parking_lot::Mutex;
use process_kit::http::{Buffered, LOOPBACK, Server};
use tokio::time::Instant;

use super::items::{self, SeriesId};
use super::limits::{Excess, Limiter, Quota, RequestSize};
use super::profile::{Intake, Limit, Profile, Reply};
use super::validator::{InvalidItem, Validator};
use crate::reference::Protocol;

/// The delay of every response, as from a service in another region.
const LATENCY: Duration = Duration::from_millis(250);
/// The number of invalid items that are recorded. A test with more has failed anyway.
const MAX_INVALID_ITEMS: usize = 100_000;

/// Receives the part of a decompressed request that the backend stores.
pub type Store = Box<dyn Fn(Protocol, &[u8]) -> Result<(), WriteRejection> + Send + Sync>;

/// The reason for rejecting a whole request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RejectionCause {
    /// The backend has no such URL.
    Url,
    /// A credential is missing or wrong.
    Credentials,
    /// The request is too large.
    Size,
    /// The request exceeds a rate limit.
    Rate,
    /// The request is malformed, or has an item for which the backend rejects all others.
    Content,
}

/// How the senders have violated the rules of a backend.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Violations {
    /// The number of rejected requests, without injected failures.
    pub rejected_requests: BTreeMap<RejectionCause, u64>,
    /// The number of distinct invalid items, by metric name.
    pub invalid_items: BTreeMap<String, u64>,
    /// How often an invalid item arrived again.
    pub resent_invalid_items: u64,
}

/// A running mock of a backend. Dropping it stops the server.
pub struct BackendMock {
    shared: Arc<Shared>,
    server: Server,
}

struct Shared {
    profile: Profile,
    store: Store,
    faults: Faults,
    state: Mutex<State>,
}

struct State {
    /// The state of each intake, in the order of the profile.
    intakes: Vec<(Limiter, Validator)>,
    quota: Quota,
    /// The series and time of each invalid item.
    invalid: HashSet<(SeriesId, u64)>,
    violations: Violations,
}

/// A request of which nothing is stored.
struct RejectedRequest {
    cause: RejectionCause,
    response: Response<Bytes>,
}

impl BackendMock {
    /// Starts a mock on an ephemeral loopback port.
    ///
    /// # Errors
    ///
    /// Fails if no port can be bound.
    pub async fn start(profile: Profile, store: Store) -> std::io::Result<Self> {
        let intakes =
            profile.intakes.iter().map(|intake| (Limiter::new(intake.limits), Validator::default()));
        let state = State {
            intakes: intakes.collect(),
            quota: Quota::Available,
            invalid: HashSet::new(),
            violations: Violations::default(),
        };
        let shared = Arc::new(Shared { profile, store, faults: Faults::default(), state: Mutex::new(state) });

        let serving = Arc::clone(&shared);
        let handler = Buffered(move |request: Request<Bytes>| {
            // Decoding a backlog takes long enough to delay the targets that share the runtime.
            let shared = Arc::clone(&serving);
            let response = tokio::task::spawn_blocking(move || shared.respond(&request));

            async move {
                tokio::time::sleep(LATENCY).await;
                response.await.unwrap_or_else(|error| text(500, &error.to_string()))
            }
        });
        Ok(Self { shared, server: Server::bind(LOOPBACK, Arc::new(handler)).await? })
    }

    /// Returns what replaces `https://` in a URL of the backend. The real host becomes a part of the path, so
    /// that the mock can check it.
    #[must_use]
    pub fn url_prefix(&self) -> String {
        format!("http://{}/", self.server.address())
    }

    /// Returns the fault injector. Only the failures of [`Faults::fail`] apply.
    #[must_use]
    pub fn faults(&self) -> &Faults {
        &self.shared.faults
    }

    /// Sets what other senders leave of the rate limits.
    pub fn set_quota(&self, quota: Quota) {
        self.shared.state.lock().quota = quota;
    }

    /// Returns the violations so far.
    #[must_use]
    pub fn violations(&self) -> Violations {
        self.shared.state.lock().violations.clone()
    }
}

impl Shared {
    fn respond(&self, request: &Request<Bytes>) -> Response<Bytes> {
        if request.method() != Method::POST {
            return text(405, "only POST is allowed");
        }
        if let Some(failure) = self.faults.next_failure() {
            return text(failure.status, "injected failure");
        }

        let mut state = self.state.lock();
        self.ingest(request, &mut state).unwrap_or_else(|RejectedRequest { cause, response }| {
            *state.violations.rejected_requests.entry(cause).or_default() += 1;
            response
        })
    }

    fn ingest(
        &self,
        request: &Request<Bytes>,
        state: &mut State,
    ) -> Result<Response<Bytes>, RejectedRequest> {
        let url = request.uri().path().trim_start_matches('/');
        let Some(index) = self.profile.intakes.iter().position(|intake| intake.url == url) else {
            return Err(RejectedRequest { cause: RejectionCause::Url, response: text(404, "not found") });
        };
        let intake = &self.profile.intakes[index];
        let (limiter, validator) = &mut state.intakes[index];

        if let Some(rule) = intake.authentication.iter().find(|rule| !rule.requires.is_in(request.headers()))
        {
            let response = reply(intake, rule.otherwise, 0);
            return Err(RejectedRequest { cause: RejectionCause::Credentials, response });
        }

        let (body, size) = decode(intake, request)?;
        limiter
            .admit(size, state.quota, Instant::now())
            .map_err(|excess| RejectedRequest::of_excess(intake, excess))?;

        let validated = validator.validate(intake, &body).map_err(RejectedRequest::malformed)?;
        let response = match validated.reply {
            Some(otherwise) => reply(intake, otherwise, validated.invalid.len() as u64),
            None => success(intake),
        };
        state.record(validated.invalid);

        if matches!(validated.reply, Some(Reply::Error(..))) {
            return Err(RejectedRequest { cause: RejectionCause::Content, response });
        }
        (self.store)(intake.protocol, &validated.request).map_err(RejectedRequest::malformed)?;
        Ok(response)
    }
}

impl State {
    fn record(&mut self, invalid: Vec<InvalidItem>) {
        for item in invalid.into_iter().take(MAX_INVALID_ITEMS - self.invalid.len()) {
            if self.invalid.insert((item.series, item.time_ns)) {
                *self.violations.invalid_items.entry(item.name).or_default() += 1;
            } else {
                self.violations.resent_invalid_items += 1;
            }
        }
    }
}

impl RejectedRequest {
    fn malformed(error: impl std::fmt::Display) -> Self {
        Self { cause: RejectionCause::Content, response: text(400, &error.to_string()) }
    }

    fn of_excess(intake: &Intake, Excess { rule, amount }: Excess) -> Self {
        let cause = match rule.requires {
            Limit::Size(..) => RejectionCause::Size,
            Limit::Rate { .. } => RejectionCause::Rate,
        };
        Self { cause, response: reply(intake, rule.otherwise, amount) }
    }
}

/// Returns the decompressed body of a request, and its size.
fn decode(intake: &Intake, request: &Request<Bytes>) -> Result<(Vec<u8>, RequestSize), RejectedRequest> {
    let encoding = request.headers().get(header::CONTENT_ENCODING).and_then(|value| value.to_str().ok());
    let body = items::decode(intake.protocol, encoding.unwrap_or_default(), request.body())
        .map_err(RejectedRequest::malformed)?;

    let size = RequestSize {
        items: items::count(intake.protocol, &body).map_err(RejectedRequest::malformed)?,
        wire_bytes: request.body().len() as u64,
        decoded_bytes: body.len() as u64,
    };
    Ok((body, size))
}

fn reply(intake: &Intake, reply: Reply, amount: u64) -> Response<Bytes> {
    let fill = |template: &str| template.replace("{n}", &amount.to_string());

    match reply {
        Reply::Error(status, template) | Reply::PartialWrite(status, template) => {
            text(status, &fill(template))
        }
        Reply::PartialSuccess(template) => {
            let body = PartialSuccess { rejected_items: amount, error_message: fill(template) }.to_response();
            response(200, "application/x-protobuf", body.into())
        }
        Reply::SilentDrop => success(intake),
    }
}

fn success(intake: &Intake) -> Response<Bytes> {
    match intake.protocol {
        Protocol::Otlp(_) => response(200, "application/x-protobuf", Bytes::new()),
        Protocol::RemoteWrite | Protocol::LokiPush => text(204, ""),
    }
}

fn text(status: u16, message: &str) -> Response<Bytes> {
    response(status, "text/plain; charset=utf-8", Bytes::copy_from_slice(message.as_bytes()))
}

fn response(status: u16, content_type: &'static str, body: Bytes) -> Response<Bytes> {
    let mut response = Response::new(body);
    *response.status_mut() = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}
