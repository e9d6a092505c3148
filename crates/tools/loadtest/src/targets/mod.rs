//! Synthetic scrape targets behind one or a few listeners. Each target has its own path, and `GET /sd` lists
//! them for HTTP service discovery.
//!
//! Every target exposes its scrape count as `probe_seq`, so the received data reveals scrapes that were lost.
//! The `receiver` and `verifier` modules process the samples.

mod body;
mod catalog;
mod classes;
mod labels;
mod log;
mod options;
mod render;
mod shape;

use std::net::SocketAddr;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Request, StatusCode, header};
use hyper::body::Incoming;
use process_kit::http::{Handler, HttpResponse, LOOPBACK, Server, text, with_content_type};
use serde_json::json;

use crate::clock::now_ms;
use body::SharedBody;
use classes::SizeClasses;
pub use labels::{JOB_LABEL, JOBS_QUERY, TARGET_LABEL};
pub use log::Scrape;
use log::{ClientNames, ScrapeLog};
use options::check;
pub use options::{Churn, TargetOptions, TargetSize, TargetsError};
use render::TextVersion;
pub use render::mix;

/// The series that counts the scrapes that a target has served.
pub const PROBE_SEQ: &str = "probe_seq";
/// A series whose labels change between scrapes. Like [`PROBE_SEQ`], its value is the number of the scrape.
pub const CHANGING_SEQ: &str = "changing_seq";
/// The request header that identifies the scraping node in the log.
pub const NODE_HEADER: &str = "x-probe-node";

/// Running targets. Dropping this stops them.
#[derive(Debug)]
pub struct Targets {
    shared: Arc<Shared>,
    servers: Vec<Server>,
}

#[derive(Debug)]
struct Shared {
    options: TargetOptions,
    classes: SizeClasses,
    started: Instant,
    targets: Vec<Target>,
    /// The targets in service discovery.
    listed: parking_lot::Mutex<Range<usize>>,
    /// The number of churn events triggered explicitly, in addition to the periodic ones.
    manual_churns: AtomicU64,
    addresses: OnceLock<Addresses>,
    clients: ClientNames,
    body_bytes: AtomicU64,
    discovery_delay: Delay,
    /// The client whose discovery requests fail.
    stale_client: parking_lot::Mutex<Option<String>>,
}

/// The addresses that service discovery advertises.
#[derive(Clone, Debug)]
enum Addresses {
    /// The listener addresses, round-robin.
    Listeners(Vec<SocketAddr>),
    /// A fixed `host:port`.
    Fixed(String),
    /// The `Host` header of the discovery request.
    FromHostHeader,
}

#[derive(Debug, Default)]
struct Target {
    log: ScrapeLog,
    down: AtomicBool,
    delay: Delay,
}

/// A response delay in milliseconds that can change at run time.
#[derive(Debug, Default)]
pub(crate) struct Delay(AtomicU64);

impl Delay {
    pub(crate) fn set(&self, delay: Duration) {
        self.0.store(delay.as_millis() as u64, Ordering::Relaxed);
    }

    pub(crate) async fn wait(&self) {
        let millis = self.0.load(Ordering::Relaxed);
        if millis > 0 {
            tokio::time::sleep(Duration::from_millis(millis)).await;
        }
    }
}

impl Targets {
    /// Starts the targets on ephemeral loopback ports.
    ///
    /// # Errors
    ///
    /// Fails if an option is out of range or no port can be bound.
    pub async fn start(options: TargetOptions) -> Result<Self, TargetsError> {
        check(&options)?;
        let listeners = options.listeners;
        let shared = Arc::new(Shared::new(options));
        let mut servers = Vec::with_capacity(listeners);
        for _ in 0..listeners {
            servers.push(listen(LOOPBACK, &shared).await?);
        }
        shared.addresses.get_or_init(|| Addresses::Listeners(servers.iter().map(Server::address).collect()));
        Ok(Self { shared, servers })
    }

    /// Starts the targets on one address, for remote collectors. Service discovery lists them at `advertised`
    /// (`host:port`) or, by default, at the address that the client used for discovery.
    ///
    /// # Errors
    ///
    /// Fails if an option is out of range or the address cannot be bound.
    pub async fn listen(
        options: TargetOptions,
        address: SocketAddr,
        advertised: Option<String>,
    ) -> Result<Self, TargetsError> {
        check(&options)?;
        let shared = Arc::new(Shared::new(options));
        let servers = vec![listen(address, &shared).await?];
        shared.addresses.get_or_init(|| advertised.map_or(Addresses::FromHostHeader, Addresses::Fixed));
        Ok(Self { shared, servers })
    }

    /// Returns the address of the first listener.
    #[must_use]
    pub fn listen_address(&self) -> SocketAddr {
        self.servers[0].address()
    }

    /// Returns the URL of the Prometheus HTTP service discovery endpoint.
    #[must_use]
    pub fn sd_url(&self) -> String {
        format!("http://{}/sd", self.servers[0].address())
    }

    /// How many targets are listed.
    #[must_use]
    pub fn listed_count(&self) -> usize {
        self.listed().len()
    }

    /// Returns the range of listed targets.
    #[must_use]
    pub fn listed(&self) -> Range<usize> {
        self.shared.listed.lock().clone()
    }

    /// Gives all churning series another identity now.
    pub fn churn(&self) {
        self.shared.manual_churns.fetch_add(1, Ordering::Relaxed);
    }

    /// Series of a target, `probe_seq` included.
    #[must_use]
    pub fn series(&self, target: usize) -> usize {
        self.shared.classes.series(target)
    }

    /// Returns the number of targets, including unlisted ones.
    #[must_use]
    pub fn len(&self) -> usize {
        self.shared.targets.len()
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.shared.targets.is_empty()
    }

    /// The `instance` label of a target.
    #[must_use]
    pub fn instance(target: usize) -> String {
        format!("target-{target:05}")
    }

    /// Finds the `instance` of a target in a label value, to which rules may have added text.
    pub(crate) fn instance_in(value: &str) -> Option<&str> {
        const PREFIX: &str = "target-";

        let name = &value[value.find(PREFIX)?..];
        let digits = name[PREFIX.len()..].bytes().take_while(u8::is_ascii_digit).count();
        (digits >= 5).then(|| &name[..PREFIX.len() + digits])
    }

    /// The target whose `instance` label this is.
    #[must_use]
    pub fn by_instance(&self, instance: &str) -> Option<usize> {
        instance.strip_prefix("target-")?.parse().ok().filter(|t| *t < self.len())
    }

    /// `host:port` of a target.
    #[must_use]
    pub fn address(&self, target: usize) -> SocketAddr {
        self.servers[target % self.servers.len()].address()
    }

    /// The path under which a target is scraped.
    #[must_use]
    pub fn path(target: usize) -> String {
        format!("/t/{target}/metrics")
    }

    /// Lists only the first `targets` in service discovery from now on.
    pub fn list_first(&self, targets: usize) {
        self.list(0..targets);
    }

    /// Lists only these from now on.
    pub fn list(&self, targets: Range<usize>) {
        *self.shared.listed.lock() = targets.start..targets.end.min(self.len());
    }

    /// Sets whether a target responds with 503.
    pub fn set_down(&self, target: usize, down: bool) {
        if let Some(target) = self.shared.targets.get(target) {
            target.down.store(down, Ordering::Relaxed);
        }
    }

    /// Delays a target's responses to future requests, in addition to the configured latency.
    pub fn set_delay(&self, target: usize, delay: Duration) {
        if let Some(target) = self.shared.targets.get(target) {
            target.delay.set(delay);
        }
    }

    /// Delays the responses to future service discovery requests.
    pub fn set_discovery_delay(&self, delay: Duration) {
        self.shared.discovery_delay.set(delay);
    }

    /// Makes the discovery requests of one node fail, or those of none. See [`NODE_HEADER`].
    pub fn fail_discovery_for(&self, node: Option<&str>) {
        *self.shared.stale_client.lock() = node.map(str::to_owned);
    }

    /// Returns the number of scrapes that a target has served, which is its latest `probe_seq`.
    #[must_use]
    pub fn served(&self, target: usize) -> u64 {
        self.shared.targets.get(target).map_or(0, |t| t.log.counts().0)
    }

    /// Returns the number of scrapes that all targets have served.
    #[must_use]
    pub fn served_total(&self) -> u64 {
        self.shared.targets.iter().map(|t| t.log.counts().0).sum()
    }

    /// Bytes of bodies that were sent, as on the wire.
    #[must_use]
    pub fn body_bytes(&self) -> u64 {
        self.shared.body_bytes.load(Ordering::Relaxed)
    }

    /// The newest scrapes of a target, oldest first.
    #[must_use]
    pub fn log(&self, target: usize) -> Vec<Scrape> {
        self.shared.targets.get(target).map(|t| t.log.newest(&self.shared.clients)).unwrap_or_default()
    }
}

impl Shared {
    fn new(options: TargetOptions) -> Self {
        Self {
            classes: SizeClasses::new(&options),
            started: Instant::now(),
            targets: (0..options.targets).map(|_| Target::default()).collect(),
            listed: (0..options.targets).into(),
            manual_churns: AtomicU64::new(0),
            addresses: OnceLock::new(),
            clients: ClientNames::default(),
            body_bytes: AtomicU64::new(0),
            discovery_delay: Delay::default(),
            stale_client: <_>::default(),
            options,
        }
    }

    /// The list for service discovery: one group per target, since each has its own path and instance.
    fn discovery(&self, host: &str, query: &str) -> HttpResponse {
        let Some(addresses) = self.addresses.get() else {
            return text(StatusCode::SERVICE_UNAVAILABLE, "the targets are starting");
        };
        let listed = self.listed.lock().clone();
        let jobs = query.strip_prefix(JOBS_QUERY).and_then(|jobs| jobs.parse().ok());
        let groups = listed.map(|target| {
            let address = match addresses {
                Addresses::Listeners(listeners) => listeners[target % listeners.len()].to_string(),
                Addresses::Fixed(fixed) => fixed.clone(),
                Addresses::FromHostHeader => host.to_owned(),
            };
            json!({ "targets": [address], "labels": labels::of(target, jobs) })
        });
        let body = serde_json::Value::Array(groups.collect()).to_string();
        with_content_type(
            StatusCode::OK,
            HeaderValue::from_static("application/json"),
            vec![Bytes::from(body)],
        )
    }

    async fn scrape(&self, number: usize, headers: &HeaderMap) -> HttpResponse {
        let at_ms = now_ms();
        let Some(target) = self.targets.get(number) else {
            return text(StatusCode::NOT_FOUND, "no such target");
        };
        if !self.options.latency.is_zero() {
            tokio::time::sleep(self.options.latency).await;
        }
        target.delay.wait().await;
        if target.down.load(Ordering::Relaxed) || self.should_fail(number, target) {
            target.log.record_failure();
            return text(StatusCode::SERVICE_UNAVAILABLE, "injected failure: this target is down");
        }
        let client = if self.options.log_per_target > 0 { self.clients.intern(client(headers)) } else { 0 };
        let seq = target.log.record_served(at_ms, client, self.options.log_per_target);
        let shared_body = self.shared_body(number);
        let head = Bytes::from(format!(
            "# HELP {PROBE_SEQ} Scrapes that this target has served, including this one.\n# TYPE \
             {PROBE_SEQ} counter\n{PROBE_SEQ} {seq}\n"
        ));
        self.respond(accepts_gzip(headers), head, &shared_body)
    }

    fn respond(&self, gzip: bool, head: Bytes, shared_body: &SharedBody) -> HttpResponse {
        let chunks = if gzip { shared_body.gzip(head) } else { shared_body.plain(head) };
        self.body_bytes.fetch_add(chunks.iter().map(|p| p.len() as u64).sum(), Ordering::Relaxed);
        let content_type = HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8");
        let mut response = with_content_type(StatusCode::OK, content_type, chunks);
        if gzip {
            response.headers_mut().insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        }
        response
    }

    /// Whether this scrape is one of those that fail at random.
    fn should_fail(&self, number: usize, target: &Target) -> bool {
        let (served, failed) = target.log.counts();
        let random = mix(self.options.seed ^ number as u64, served + failed) >> 11;
        (random as f64 / (1_u64 << 53) as f64) < self.options.failure_rate
    }

    /// The text that a target shares with its group at this time.
    fn shared_body(&self, target: usize) -> Arc<SharedBody> {
        let elapsed = self.started.elapsed();
        let options = &self.options;
        self.classes.text(target, |group| {
            let churns = |churn: &Churn| (group as f64) < (churn.targets * options.groups as f64).ceil();
            let manual_churns = self.manual_churns.load(Ordering::Relaxed);
            TextVersion {
                seed: options.seed,
                group: group as u64,
                tick: (elapsed.as_nanos() / options.tick.as_nanos()) as u64,
                generation: options
                    .churn
                    .filter(churns)
                    .map(|c| (elapsed.as_nanos() / c.every.as_nanos()) as u64 + manual_churns),
                shuffle: options.shuffle,
            }
        })
    }
}

impl Handler for Shared {
    async fn handle(&self, request: Request<Incoming>) -> HttpResponse {
        let path = request.uri().path();
        if request.method() != Method::GET {
            return text(StatusCode::METHOD_NOT_ALLOWED, "only GET is allowed");
        }
        let target =
            path.strip_prefix("/t/").and_then(|p| p.strip_suffix("/metrics")).and_then(|t| t.parse().ok());
        match (path, target) {
            ("/sd", _) if self.stale_client.lock().as_deref() == Some(client(request.headers())) => {
                text(StatusCode::SERVICE_UNAVAILABLE, "injected failure: discovery is down for this node")
            }
            ("/sd", _) => {
                self.discovery_delay.wait().await;
                self.discovery(request_host(&request), request.uri().query().unwrap_or_default())
            }
            (_, Some(target)) => self.scrape(target, request.headers()).await,
            _ => text(StatusCode::NOT_FOUND, "not found; valid paths are /sd and /t/{target}/metrics"),
        }
    }
}

async fn listen(address: SocketAddr, shared: &Arc<Shared>) -> Result<Server, TargetsError> {
    Server::bind(address, Arc::clone(shared)).await.map_err(|source| TargetsError::Listen { address, source })
}

/// Returns the host of an HTTP/1.1 or HTTP/2 request.
fn request_host(request: &Request<Incoming>) -> &str {
    let header = request.headers().get(header::HOST).and_then(|host| host.to_str().ok());
    header.or(request.uri().authority().map(|a| a.as_str())).unwrap_or_default()
}

/// Identifies the client by the node header, or else by its User-Agent.
fn client(headers: &HeaderMap) -> &str {
    let name = headers.get(NODE_HEADER).or_else(|| headers.get(header::USER_AGENT));
    name.and_then(|v| v.to_str().ok()).unwrap_or_default()
}

/// Returns whether `Accept-Encoding` includes `gzip` with a non-zero weight.
fn accepts_gzip(headers: &HeaderMap) -> bool {
    let values = headers.get_all(header::ACCEPT_ENCODING).into_iter().filter_map(|v| v.to_str().ok());
    values.flat_map(|v| v.split(',')).any(|encoding| {
        let mut parts = encoding.split(';').map(str::trim);
        let is_zero_weight = |p: &str| p.strip_prefix("q=").is_some_and(|q| q.parse() == Ok(0.0));
        parts.next().is_some_and(|name| name.eq_ignore_ascii_case("gzip")) && !parts.any(is_zero_weight)
    })
}
