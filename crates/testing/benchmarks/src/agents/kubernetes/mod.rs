//! Serves the scrape targets of a Kubernetes cluster of 40 nodes and 1,600 pods, from recorded pages.

mod churn;
mod jobs;
mod target;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use http::{HeaderValue, Request, StatusCode};
use hyper::body::Incoming;
use loadtest::clock::now_ms;
use process_kit::http::{
    ACCEPT_LIMITS, Handler, HttpResponse, LOOPBACK, Server, accept, serve_stream, with_content_type,
};
use rustls::pki_types::PrivatePkcs8KeyDer;
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;

pub(crate) use jobs::{alloy_job, prometheus_job};
pub use loadtest::pages::Kind;
pub(crate) use loadtest::pages::SeriesCounts;
use target::Target;

/// How the pages change between scrapes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Behavior {
    /// Each node replaces one pod every 30 s.
    #[default]
    Usual,
    /// In addition, the lines of each metric family come in random order.
    Shuffled,
    /// Every scrape has other pods.
    AllNew,
}

/// Serves HTTP service discovery, with one path per job.
struct Catalog(Vec<(SocketAddr, Arc<Target>)>);

impl Handler for Catalog {
    async fn handle(&self, request: Request<Incoming>) -> HttpResponse {
        let job = request.uri().path().trim_start_matches('/');
        let targets = self.0.iter().filter(|(_, target)| target.kind.name() == job);
        let groups =
            targets.map(|(address, target)| json!({"targets": [address], "labels": target.labels(now_ms())}));

        let body = Value::from_iter(groups).to_string();
        with_content_type(StatusCode::OK, HeaderValue::from_static("application/json"), vec![body.into()])
    }
}

/// The running targets, each on its own port. Dropping this stops them.
pub(crate) struct KubernetesTargets {
    catalog: Arc<Catalog>,
    discovery: Server,
    _listeners: JoinSet<()>,
}

impl KubernetesTargets {
    pub async fn start(kinds: &[Kind], behavior: Behavior) -> io::Result<Self> {
        let tls = tls_acceptor()?;
        let started_ms = now_ms();
        let mut listeners = JoinSet::new();
        let mut catalog = Vec::new();

        for &kind in kinds {
            let invalid = || io::Error::other(format!("the recording of {} is invalid", kind.name()));
            for target in Target::all(kind, behavior, started_ms).ok_or_else(invalid)? {
                let listener = TcpListener::bind(LOOPBACK).await?;
                let target = Arc::new(target);
                catalog.push((listener.local_addr()?, target.clone()));
                let tls = tls.clone();
                listeners.spawn(accept(listener, ACCEPT_LIMITS, move |stream| {
                    serve(stream, target.clone(), tls.clone())
                }));
            }
        }

        let catalog = Arc::new(Catalog(catalog));
        Ok(Self { discovery: Server::bind(LOOPBACK, catalog.clone()).await?, catalog, _listeners: listeners })
    }

    pub fn discovery_url(&self) -> String {
        format!("http://{}", self.discovery.address())
    }

    pub fn len(&self) -> usize {
        self.catalog.0.len()
    }

    pub fn scrapes(&self) -> u64 {
        self.catalog.0.iter().map(|(_, target)| target.scrapes.load(Relaxed)).sum()
    }

    pub fn series(&self) -> SeriesCounts {
        let mut counts = SeriesCounts::default();
        for (_, target) in &self.catalog.0 {
            target.page.count(&target.pods(now_ms()), &mut counts);
        }
        counts
    }
}

/// Offers HTTP/2 and HTTP/1.1 with a self-signed certificate, as a kubelet does.
fn tls_acceptor() -> io::Result<TlsAcceptor> {
    let identity = rcgen::generate_simple_self_signed(["localhost".to_owned()]).map_err(io::Error::other)?;
    let key = PrivatePkcs8KeyDer::from(identity.signing_key.serialize_der());

    #[expect(deprecated, reason = "a mock needs no post-quantum key exchange")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let mut config = rustls::ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(io::Error::other)?
        .with_no_client_auth()
        .with_single_cert(vec![identity.cert.der().clone()], key.into())
        .map_err(io::Error::other)?;
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(Arc::new(config).into())
}

async fn serve(stream: TcpStream, target: Arc<Target>, tls: TlsAcceptor) {
    let _ = stream.set_nodelay(true);

    if !target.kind.uses_tls() {
        serve_stream(stream, target).await;
    } else if let Ok(stream) = tls.accept(stream).await {
        serve_stream(stream, target).await;
    }
}
