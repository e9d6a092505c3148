//! The one listener of a fleet: its API server, its discovery, the proxy for its targets and its receiver.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::time::Instant;

use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use http_body_util::{BodyExt as _, Limited};
use hyper::body::Incoming;
use libdeflater::CompressionLvl;
use parking_lot::Mutex;
use process_kit::http::{
    ChunkedBody, Handler, HttpResponse, MAX_BODY_BYTES, Server, text, with_content_type,
};
use tokio::net::TcpListener;

use super::kubernetes::{KubernetesFleet, api};
use super::replay::Replay;
use super::tally::{JobId, Tally, Traffic};
use super::{ADDRESS_PLACEHOLDER, Fleet, FleetConfig, FleetSource};
use crate::clock::now_ms;
use crate::pages::{ScrapeTime, gzip};
use crate::receiver::{WRITER_QUERY, decompress};

/// Lists the machines of the built-in fleet.
pub const HOSTS_PATH: &str = "/sd/hosts";
/// Lists the recorded targets of the jobs in the query.
pub const RECORDED_PATH: &str = "/sd/recorded";
/// Accepts remote write. Other requests with a body, such as OTLP, are discarded.
pub const WRITE_PATH: &str = "/write";

enum Simulation {
    Kubernetes(Arc<KubernetesFleet>),
    Replay(Replay),
}

struct FleetHandler {
    simulation: Simulation,
    started_ms: i64,
    largest_target: AtomicUsize,
    received_bytes: AtomicU64,
    is_receiver_down: AtomicBool,
    /// Whether the API server has had a request.
    is_watched: AtomicBool,
    /// Set only during a measurement, because decoding takes more CPU time than the nodes do.
    tally: Mutex<Option<(Tally, Instant)>>,
}

/// A running fleet. It never forwards a request. Dropping it closes the listener.
pub struct FleetServer {
    handler: Arc<FleetHandler>,
    server: Server,
}

impl FleetServer {
    /// Serves a share of a fleet.
    ///
    /// # Errors
    /// Fails if the address cannot be bound.
    pub async fn start(fleet: &Fleet, share: f64, listen: SocketAddr) -> io::Result<Self> {
        let listener = TcpListener::bind(listen).await?;
        let url = format!("http://{}", listener.local_addr()?);

        let simulation = match &fleet.source {
            FleetSource::Kubernetes(size) => {
                Simulation::Kubernetes(KubernetesFleet::new(*size, fleet, share, url).into())
            }
            FleetSource::Recorded(recording) => {
                Simulation::Replay(Replay::new(recording.clone(), fleet, share))
            }
        };
        let handler = Arc::new(FleetHandler {
            simulation,
            started_ms: now_ms(),
            largest_target: 0.into(),
            received_bytes: 0.into(),
            is_receiver_down: false.into(),
            is_watched: false.into(),
            tally: Mutex::default(),
        });
        Ok(Self { server: Server::serve(listener, handler.clone())?, handler })
    }

    /// Returns the text of a configuration for this server.
    pub fn configure(&self, config: &FleetConfig) -> String {
        config.text.replace(&ADDRESS_PLACEHOLDER.to_string(), &self.server.address().to_string())
    }

    /// Returns the series that the largest scraped target has in the whole fleet.
    pub(crate) fn largest_target(&self) -> usize {
        self.handler.largest_target.load(Relaxed)
    }

    pub(crate) fn received_bytes(&self) -> u64 {
        self.handler.received_bytes.load(Relaxed)
    }

    /// Returns whether the fleet is recorded, or a node has used its Kubernetes API.
    pub(crate) fn provides_discovery(&self) -> bool {
        matches!(self.handler.simulation, Simulation::Replay(_)) || self.handler.is_watched.load(Relaxed)
    }

    /// Returns the recorded jobs that the configuration lacks.
    pub(crate) fn unused_jobs(&self) -> Vec<String> {
        match &self.handler.simulation {
            Simulation::Kubernetes(_) => Vec::new(),
            Simulation::Replay(replay) => replay.unused_jobs(),
        }
    }

    pub(crate) fn start_counting(&self) {
        *self.handler.tally.lock() = Some((Tally::default(), Instant::now()));
    }

    pub(crate) fn finish_counting(&self) -> BTreeMap<JobId, Traffic> {
        let tally = self.handler.tally.lock().take();
        tally.map(|(tally, since)| tally.into_traffic(since.elapsed().as_secs_f64())).unwrap_or_default()
    }

    pub(crate) fn start_outage(&self) {
        self.handler.is_receiver_down.store(true, Relaxed);
    }
}

impl Handler for FleetHandler {
    async fn handle(&self, request: Request<Incoming>) -> HttpResponse {
        match *request.method() {
            Method::POST => {
                self.receive(request).await.unwrap_or_else(|error| text(StatusCode::BAD_REQUEST, &error))
            }
            // Only a request to a proxy has an absolute URL.
            Method::GET if request.uri().host().is_some() => self.scrape(&request),
            Method::GET => self.discover(request.uri()),
            _ => text(StatusCode::METHOD_NOT_ALLOWED, "the simulated targets do not support TLS"),
        }
    }
}

impl FleetHandler {
    fn discover(&self, url: &http::Uri) -> HttpResponse {
        let whole = |json: serde_json::Value| ChunkedBody::from(vec![json.to_string().into()]);
        let body = match (&self.simulation, url.path()) {
            (Simulation::Replay(replay), _) => whole(replay.discover(url.query().unwrap_or_default())),
            (Simulation::Kubernetes(_), RECORDED_PATH) => whole(serde_json::json!([])),
            (Simulation::Kubernetes(fleet), HOSTS_PATH) => whole(fleet.hosts()),
            (Simulation::Kubernetes(fleet), _) => {
                self.is_watched.store(true, Relaxed);
                api::respond(fleet.clone(), url)
            }
        };

        let mut response = Response::new(body);
        response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
        response
    }

    fn scrape(&self, request: &Request<Incoming>) -> HttpResponse {
        let time = ScrapeTime { started_ms: self.started_ms, now_ms: now_ms() };
        let page = match &self.simulation {
            Simulation::Kubernetes(fleet) => fleet.scrape(request.uri(), time),
            Simulation::Replay(replay) => replay.scrape(request.uri(), time).unwrap_or_default(),
        };
        self.largest_target.fetch_max(page.full_series, Relaxed);

        let content_type = HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8");
        let encodings = request.headers().get(header::ACCEPT_ENCODING).and_then(|value| value.to_str().ok());
        if !page.uses_gzip || !encodings.unwrap_or_default().contains("gzip") {
            return with_content_type(StatusCode::OK, content_type, vec![page.text.into()]);
        }

        // The targets share the machine with the nodes.
        let body = gzip(page.text.as_bytes(), CompressionLvl::new(1).unwrap_or_default());
        let mut response = with_content_type(StatusCode::OK, content_type, vec![body.into()]);
        response.headers_mut().insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        response
    }

    async fn receive(&self, request: Request<Incoming>) -> Result<HttpResponse, String> {
        let (head, body) = request.into_parts();
        let body =
            Limited::new(body, MAX_BODY_BYTES).collect().await.map_err(|error| error.to_string())?.to_bytes();
        if head.uri.path() != WRITE_PATH {
            return Ok(text(StatusCode::OK, ""));
        }
        if self.is_receiver_down.load(Relaxed) {
            return Ok(text(StatusCode::SERVICE_UNAVAILABLE, "simulated outage"));
        }

        self.received_bytes.fetch_add(body.len() as u64, Relaxed);
        if let Some((tally, _)) = &mut *self.tally.lock() {
            let writer = head.uri.query().unwrap_or_default().trim_start_matches(WRITER_QUERY);
            let mut request = Vec::new();
            decompress(&body, &mut request)?;
            tally.add(writer, &request, body.len()).map_err(|error| error.to_string())?;
        }
        Ok(text(StatusCode::NO_CONTENT, ""))
    }
}
