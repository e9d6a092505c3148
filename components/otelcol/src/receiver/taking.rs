//! What receivers of requests have in common: who may send, room further down, unpacking, who waits to hear
//! that all is safe, and counting.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use component::{BuildError, Setup};
use endpoints::{Intake, Push, Refusal};
use http::{HeaderMap, Method, Request, StatusCode, header};
use model::flow::{Consume as _, Downstream as _};
use net::server::{Peer, ReadError, RequestBody};
use net::{BodyEncoding, UnpackError};
use otlp::{Kind, Message, Named, Origin, Otlp, Points, Telemetry};
use prometheus::IntCounterVec;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::awaited::Awaited;
use super::grpc::{self, Code};
use crate::auth::Handler;
use crate::server::{GrpcServer, HttpServer};

/// How long a sender that names no limit of its own waits to hear that its telemetry is safe: SDKs give up
/// after 10 seconds.
const WAIT: Duration = Duration::from_secs(4);

/// Bytes that the resources and scopes of a request may have if each item has its own, as in lines for Loki
/// and in traces that wait. 100,000 items with 10 KiB each is more than real senders bring; without a bound,
/// a request of some kilobytes could ask for terabytes.
const MAX_REPEATED: usize = 1 << 30;

/// Headers that may differ when a request is sent again.
const OF_AN_ATTEMPT: [&str; 5] = ["baggage", "grpc-timeout", "traceparent", "tracestate", "x-request-id"];

/// As in Alloy, a sender is told that it sends in vain.
pub(super) fn nobody_gets(kind: Kind) -> String {
    format!("this receiver takes no {}: its block output names nobody for them", kind.name())
}

/// A receiver of requests.
pub(super) trait Takes: Push<Signal = Otlp> {
    fn door(&self) -> &Door;
}

/// What such a receiver remembers.
pub(super) struct Door {
    /// By kind of telemetry.
    accepted: [IntCounterVec; 3],
    refused: [IntCounterVec; 3],
    awaited: Awaited,
}

impl Door {
    pub fn new(setup: &Setup) -> Result<Self, BuildError> {
        let counters = |what: &str, help: &str| -> Result<[IntCounterVec; 3], BuildError> {
            let of = |kind: Kind| {
                let name = format!("otelcol_receiver_{what}_{}_total", kind.items());
                let help = format!("Number of {} {help}", kind.items().replace('_', " "));
                setup.metrics().counters(&name, &help, &["transport"]).map_err(BuildError::new)
            };
            Ok([of(Kind::Traces)?, of(Kind::Metrics)?, of(Kind::Logs)?])
        };
        Ok(Self {
            accepted: counters("accepted", "successfully pushed into the pipeline.")?,
            refused: counters("refused", "that could not be pushed into the pipeline.")?,
            awaited: Awaited::default(),
        })
    }

    /// Hands telemetry on that came without a request, if there is room.
    pub fn pass<R: Takes>(&self, intake: &Intake<R>, transport: &str, telemetry: Telemetry) {
        let (kind, items) = (telemetry.kind() as usize, telemetry.items() as u64);
        let counters = if intake.ask_for_room(telemetry.kind()).is_ok() {
            intake.next().consume(telemetry);
            &self.accepted
        } else {
            &self.refused
        };
        counters[kind].with_label_values(&[transport]).inc_by(items);
    }
}

/// Why nothing was taken.
pub(super) enum Fault {
    Unauthenticated(&'static str),
    Refused(Refusal),
    /// See [`MAX_REPEATED`].
    Repetitive,
    Late,
    Lost,
    /// An exporter dropped the data.
    Rejected(model::Rejection),
}

impl From<Refusal> for Fault {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl Fault {
    pub fn text(&self) -> String {
        match self {
            Self::Unauthenticated(text) => (*text).to_owned(),
            Self::Refused(refusal) => refusal.to_string(),
            Self::Repetitive => format!(
                "with resource and scope for each item the request is larger than {MAX_REPEATED} bytes; send fewer \
                 items at a time"
            ),
            Self::Rejected(rejection) => format!("exporting failed: {}", rejection.message),
            Self::Late => "the telemetry is on its way, but not yet safe; send it again".to_owned(),
            Self::Lost => "the telemetry got lost on its way; send it again".to_owned(),
        }
    }

    /// For gRPC and for HTTP.
    pub fn codes(&self) -> (Code, StatusCode) {
        match self {
            Self::Unauthenticated(_) => (Code::Unauthenticated, StatusCode::UNAUTHORIZED),
            Self::Refused(Refusal::Unread(ReadError::TooLarge { .. })) | Self::Repetitive => {
                (Code::ResourceExhausted, StatusCode::PAYLOAD_TOO_LARGE)
            }
            Self::Refused(Refusal::Downstream(_) | Refusal::Unread(_)) | Self::Late | Self::Lost => {
                (Code::Unavailable, StatusCode::SERVICE_UNAVAILABLE)
            }
            Self::Rejected(rejection) => {
                let status =
                    StatusCode::from_u16(rejection.status).ok().filter(|status| status.as_u16() >= 400);
                let status = status.unwrap_or(StatusCode::SERVICE_UNAVAILABLE);
                (Code::of_status(status), status)
            }
            Self::Refused(Refusal::Method) => (Code::InvalidArgument, StatusCode::METHOD_NOT_ALLOWED),
            Self::Refused(Refusal::Unsupported(_)) => {
                (Code::InvalidArgument, StatusCode::UNSUPPORTED_MEDIA_TYPE)
            }
            Self::Refused(_) => (Code::InvalidArgument, StatusCode::BAD_REQUEST),
        }
    }
}

/// How a request came.
pub(super) struct Way<'a> {
    transport: &'static str,
    auth: Option<&'a Handler>,
    max_bytes: usize,
    keeps_headers: bool,
}

impl<'a> Way<'a> {
    pub fn grpc(server: &'a GrpcServer) -> Self {
        Self {
            transport: "grpc",
            auth: server.auth.as_ref(),
            max_bytes: server.max_recv_msg_size.0 as usize,
            keeps_headers: server.include_metadata,
        }
    }

    pub fn http(transport: &'static str, server: &'a HttpServer) -> Self {
        Self {
            transport,
            auth: server.auth.as_ref(),
            max_bytes: server.max_request_body_size.0 as usize,
            keeps_headers: server.include_metadata,
        }
    }

    /// Takes what is in a request; `read` makes telemetry of its body.
    pub async fn take<R: Takes>(
        &self,
        intake: &Arc<Intake<R>>,
        kind: Kind,
        request: Request<RequestBody>,
        read: impl FnOnce(&HeaderMap, Bytes) -> Result<Telemetry, Refusal> + Send + 'static,
    ) -> Result<(), Fault> {
        let door = intake.push.door();
        if request.method() != Method::POST {
            return Err(Refusal::Method.into());
        }
        let attributes = match self.auth.map(Handler::server) {
            Some(Ok(check)) => check.check(request.headers()).map_err(Fault::Unauthenticated)?,
            Some(Err(_)) => return Err(Fault::Unauthenticated("the receiver's auth can't work")),
            None => Vec::new(),
        };
        let peer = request.extensions().get::<Peer>().map(|peer| peer.0.ip());
        let headers = if self.keeps_headers { kept(request.headers()) } else { Vec::new() };
        let origin = Arc::new(Origin { peer, headers, attributes });
        intake.ask_for_room(kind)?; // before the body costs memory
        // A frame of gRPC has five bytes more.
        let (parts, body) = intake.read(request, self.max_bytes.saturating_add(5)).await?;
        let max = self.max_bytes;
        let within = grpc::timeout(&parts.headers).map_or(WAIT, |timeout| timeout / 10 * 9);
        // Who waits for an answer sends the same bytes again. Those of another kind, or from another
        // tenant, are another request.
        let hash = intake.next().is_durable(kind).then(|| {
            let headers = origin.headers.iter().filter(|(name, _)| !OF_AN_ATTEMPT.contains(&&**name));
            let whose = format!("{kind:?}{:?}{:?}", headers.collect::<Vec<_>>(), origin.attributes);
            xxh3_64_with_seed(&body, xxh3_64(whose.as_bytes()))
        });
        let size =
            if parts.headers.contains_key(header::CONTENT_ENCODING) { body.len() * 8 } else { body.len() };
        let telemetry = intake
            .process(body, size, move |_, body| {
                read(&parts.headers, unpack(&parts.headers, &body.bytes(), max)?)
            })
            .await?;
        let items = telemetry.items() as u64;
        if items == 0 {
            return Ok(()); // SDKs look this way whether somebody is there
        }
        if repeats_too_much(&telemetry) {
            return Err(Fault::Repetitive);
        }
        if let Err(refusal) = intake.ask_for_room(kind) {
            door.refused[kind as usize].with_label_values(&[self.transport]).inc_by(items);
            return Err(refusal.into());
        }
        let next = intake.next().clone();
        if let Some(hash) = hash {
            let (outcome, receipt) = door.awaited.request(hash);
            if let Some(receipt) = receipt {
                next.consume(telemetry.with(Some(origin), &receipt));
                receipt.settle();
            }
            match outcome.wait(within).await {
                Some(Ok(())) => {}
                Some(Err(rejection)) => {
                    door.refused[kind as usize].with_label_values(&[self.transport]).inc_by(items);
                    return Err(rejection.map_or(Fault::Lost, Fault::Rejected));
                }
                None => return Err(Fault::Late),
            }
        } else {
            next.consume(telemetry.with(Some(origin), &model::Receipt::default()));
        }
        door.accepted[kind as usize].with_label_values(&[self.transport]).inc_by(items);
        Ok(())
    }
}

/// See [`MAX_REPEATED`].
fn repeats_too_much(telemetry: &Telemetry) -> bool {
    if telemetry.len().saturating_mul(telemetry.items()) <= MAX_REPEATED {
        return false;
    }
    let mut repeated = 0;
    for resource in telemetry.resources() {
        let about = resource.about().content().len();
        for scope in resource.scopes() {
            let points = |item: Message<'_>| match telemetry.kind() {
                Kind::Metrics => Points::of(item.content()).map_or(0, |points| points.iter().count()),
                _ => 1,
            };
            repeated += (about + scope.about().content().len()) * scope.items().map(points).sum::<usize>();
        }
    }
    repeated > MAX_REPEATED
}

/// All headers. They stay in memory: exporters write down what they send on, nothing else.
fn kept(headers: &HeaderMap) -> Named {
    headers
        .iter()
        .filter_map(|(name, value)| Some((name.as_str().into(), value.to_str().ok()?.into())))
        .collect()
}

fn unpack(headers: &HeaderMap, body: &Bytes, max: usize) -> Result<Bytes, Refusal> {
    let (body, encoding) = if grpc::is_call(headers) {
        grpc::message(headers, body).map_err(Refusal::Malformed)?
    } else {
        let encoding = BodyEncoding::of(headers);
        (
            body.clone(),
            encoding
                .map_err(|other| Refusal::Unsupported(format!("Content-Encoding {other:?} is not known")))?,
        )
    };
    let unpacked = encoding.unpack(&body, max).map_err(|error| match error {
        UnpackError::TooLarge(limit) => Refusal::Unread(ReadError::TooLarge { limit }),
        other => Refusal::Malformed(other.to_string()),
    })?;
    Ok(match unpacked {
        std::borrow::Cow::Borrowed(_) => body,
        std::borrow::Cow::Owned(unpacked) => unpacked.into(),
    })
}
