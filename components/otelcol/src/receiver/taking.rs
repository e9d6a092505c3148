//! Request handling that receivers share: authentication, backpressure, decompression, durable
//! acknowledgements and metrics.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use bytes::Bytes;
use component::{BuildError, Setup};
use http::{HeaderMap, Method, Request, StatusCode, header};
use model::flow::{Consume as _, Downstream as _};
use net::server::{Peer, ReadError, RequestBody};
use net::{BodyEncoding, UnpackError};
use otlp::{Kind, Named, Origin, Otlp, Telemetry};
use prometheus::IntCounterVec;
use push_source::{Intake, Listener, Push, Refusal};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::awaited::Awaited;
use super::grpc::Code;
use crate::auth::Handler;
use crate::expansion;
use crate::server::{GrpcServer, HttpServer};

/// How long a request without a timeout of its own waits for a durable acknowledgement. SDKs time out after
/// 10 seconds.
const WAIT: Duration = Duration::from_secs(4);

/// Headers that may differ between retries of a request.
const OF_AN_ATTEMPT: [&str; 5] = ["baggage", "grpc-timeout", "traceparent", "tracestate", "x-request-id"];

/// The error message for a signal without consumers. As in Alloy, such requests are rejected.
pub(super) fn nobody_gets(kind: Kind) -> String {
    format!("{0} are not accepted: output.{0} is empty", kind.name())
}

/// A receiver that serves requests.
pub(super) trait Takes: Push<Signal = Otlp> {
    fn door(&self) -> &Door;

    /// The `auth` argument of each server, in the order of [`Push::servers`].
    fn auth(arguments: &Self::Arguments) -> Vec<Option<Handler>>;
}

/// The state of a receiver that persists across requests.
pub(super) struct Door {
    /// Counters of accepted items, indexed by signal.
    accepted: [IntCounterVec; 3],
    refused: [IntCounterVec; 3],
    awaited: Awaited,
    ports: ArcSwap<Vec<Port>>,
}

/// A server and its authentication, which applies to every protocol that the server accepts.
struct Port {
    address: String,
    auth: Option<Handler>,
}

impl Port {
    fn all<R: Takes>(arguments: &R::Arguments) -> Arc<Vec<Self>> {
        let ports = R::servers(arguments).into_iter().zip(R::auth(arguments));
        Arc::new(ports.map(|(server, auth)| Self { address: server.address(), auth }).collect())
    }
}

impl Door {
    pub fn new<R: Takes>(arguments: &R::Arguments, setup: &Setup) -> Result<Self, BuildError> {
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
            ports: ArcSwap::new(Port::all::<R>(arguments)),
        })
    }

    pub fn update<R: Takes>(&self, arguments: &R::Arguments) {
        self.ports.store(Port::all::<R>(arguments));
    }

    /// Applies the authentication of the port that received the request, and returns the client's attributes.
    fn authenticate(&self, request: &Request<RequestBody>) -> Result<Named, Fault> {
        let ports = self.ports.load();
        let port = request.extensions().get::<Listener>().and_then(|listener| {
            let matches = |port: &&Port| *port.address == *listener.address;
            ports.get(listener.index).filter(matches).or_else(|| ports.iter().find(matches))
        });
        match port.ok_or(Fault::Reloading)?.auth.as_ref().map(Handler::server) {
            Some(Ok(check)) => check.check(request.headers()).map_err(Fault::Unauthenticated),
            Some(Err(_)) => {
                Err(Fault::Unauthenticated("the receiver's auth handler cannot authenticate requests"))
            }
            None => Ok(Vec::new()),
        }
    }

    /// Counts items as accepted or rejected. Both series exist afterwards, so an alert sees the first
    /// rejection.
    fn count(&self, kind: Kind, transport: &str, items: usize, is_accepted: bool) {
        for (counters, applies) in [(&self.accepted, is_accepted), (&self.refused, !is_accepted)] {
            let counter = counters[kind as usize].with_label_values(&[transport]);
            counter.inc_by(if applies { items as u64 } else { 0 });
        }
    }

    /// Forwards telemetry that arrived in a datagram, or drops it if there is no capacity downstream.
    pub fn pass<R: Takes>(&self, intake: &Intake<R>, transport: &str, telemetry: Telemetry) {
        let (kind, items) = (telemetry.kind(), telemetry.items());
        let is_accepted = admit(intake, &telemetry).is_ok();
        if is_accepted {
            intake.next().consume(telemetry);
        }
        self.count(kind, transport, items, is_accepted);
    }
}

/// Checks that the downstream components can accept this telemetry.
fn admit<R: Takes>(intake: &Intake<R>, telemetry: &Telemetry) -> Result<(), Refusal> {
    expansion::check(telemetry)?;
    let kind = telemetry.kind();
    let count = |_: &Refusal| intake.next().each(kind, |queue| queue.count_rejected(telemetry.items()));
    intake.ask_for_room(kind).inspect_err(count)
}

/// The reason why a request failed.
pub(super) enum Fault {
    Unauthenticated(&'static str),
    Refused(Refusal),
    /// The request arrived on a port that the current arguments do not have.
    Reloading,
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
            Self::Rejected(rejection) => format!("export failed: {}", rejection.message),
            Self::Reloading => "the receiver is being reloaded; retry the request".to_owned(),
            Self::Late => {
                "timed out waiting for the telemetry to be stored or delivered; retry the request".to_owned()
            }
            Self::Lost => "the telemetry was lost in the pipeline; retry the request".to_owned(),
        }
    }

    /// Returns the gRPC code and the HTTP status.
    pub fn codes(&self) -> (Code, StatusCode) {
        match self {
            Self::Unauthenticated(_) => (Code::Unauthenticated, StatusCode::UNAUTHORIZED),
            Self::Reloading => (Code::Unavailable, StatusCode::SERVICE_UNAVAILABLE),
            Self::Refused(Refusal::Unread(ReadError::TooLarge { .. }) | Refusal::ExpandsTooMuch(_)) => {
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

/// The options of the transport on which a request arrived.
pub(super) struct Way {
    transport: &'static str,
    max_bytes: usize,
    keeps_headers: bool,
}

impl Way {
    pub fn grpc(server: &GrpcServer) -> Self {
        Self {
            transport: "grpc",
            max_bytes: server.max_recv_msg_size.0 as usize,
            keeps_headers: server.include_metadata,
        }
    }

    pub fn http(transport: &'static str, server: &HttpServer) -> Self {
        Self {
            transport,
            max_bytes: server.max_request_body_size.0 as usize,
            keeps_headers: server.include_metadata,
        }
    }

    /// Handles an export request. `read` decodes the decompressed body.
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
        let attributes = door.authenticate(&request)?;
        let peer = request.extensions().get::<Peer>().map(|peer| peer.0.ip());
        let headers = if self.keeps_headers { kept(request.headers()) } else { Vec::new() };
        let origin = Arc::new(Origin { peer, headers, attributes });
        // The body is read even without capacity downstream, because rejected items are counted. The intake
        // limits the total memory of all bodies. The gRPC frame header adds five bytes.
        let (parts, body) = intake.read(request, self.max_bytes.saturating_add(5)).await?;
        let max = self.max_bytes;
        let within = net::grpc::timeout(&parts.headers).map_or(WAIT, |timeout| timeout / 10 * 9);
        // A client that times out retries with the same bytes. The hash includes the signal, headers and
        // identity, so that equal bodies of different signals or tenants are distinct requests.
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
        let items = telemetry.items();
        let outcome = Self::forward(intake, telemetry, origin, hash, within).await;
        door.count(kind, self.transport, items, outcome.is_ok());
        outcome
    }

    /// Forwards a decoded request. With a `hash`, waits until its data is on disk or delivered.
    async fn forward<R: Takes>(
        intake: &Intake<R>,
        telemetry: Telemetry,
        origin: Arc<Origin>,
        hash: Option<u64>,
        within: Duration,
    ) -> Result<(), Fault> {
        admit(intake, &telemetry)?;
        if telemetry.items() == 0 {
            return Ok(()); // SDKs send empty requests to check connectivity.
        }
        let door = intake.push.door();
        let next = intake.next().clone();
        if let Some(hash) = hash {
            let (outcome, receipt) = door.awaited.request(hash);
            if let Some(receipt) = receipt {
                next.consume(telemetry.with(Some(origin), &receipt));
                receipt.settle();
            }
            match outcome.wait(within).await {
                Some(Ok(())) => {}
                Some(Err(rejection)) => return Err(rejection.map_or(Fault::Lost, Fault::Rejected)),
                None => return Err(Fault::Late),
            }
        } else {
            next.consume(telemetry.with(Some(origin), &model::Receipt::default()));
        }
        Ok(())
    }
}

/// Copies all headers. They stay in memory: exporters persist only the headers that they forward.
fn kept(headers: &HeaderMap) -> Named {
    headers
        .iter()
        .filter_map(|(name, value)| Some((name.as_str().into(), value.to_str().ok()?.into())))
        .collect()
}

fn unpack(headers: &HeaderMap, body: &Bytes, max: usize) -> Result<Bytes, Refusal> {
    let (body, encoding) = if net::grpc::is_call(headers) {
        net::grpc::message(headers, body).map_err(Refusal::Malformed)?
    } else {
        let encoding = BodyEncoding::of(headers);
        (
            body.clone(),
            encoding
                .map_err(|other| Refusal::Unsupported(format!("unsupported Content-Encoding {other:?}")))?,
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
