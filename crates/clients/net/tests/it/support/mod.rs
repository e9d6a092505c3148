//! Mock servers on loopback that record their requests.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use http::{HeaderMap, Request, Response, Uri, Version};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use net::{Client, ClientOptions, Error, HttpClientConfig};
use parking_lot::Mutex;
use rustls_pki_types::PrivateKeyDer;
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

/// A recorded request.
#[derive(Clone, Debug)]
pub struct RecordedRequest {
    pub method: String,
    pub uri: Uri,
    pub version: Version,
    pub headers: HeaderMap,
    pub body: Bytes,
}

impl RecordedRequest {
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(|value| value.to_str().unwrap())
    }
}

pub type MockResponse = Response<Full<Bytes>>;

/// A running server; it ends with the test's runtime.
#[derive(Clone)]
pub struct Server {
    pub address: SocketAddr,
    pub requests: Arc<Mutex<Vec<RecordedRequest>>>,
    pub connections: Arc<AtomicUsize>,
    scheme: &'static str,
}

impl Server {
    pub async fn plain(handler: impl Fn(&RecordedRequest) -> MockResponse + Send + Sync + 'static) -> Self {
        Self::start(None, handler).await
    }

    pub async fn tls(
        acceptor: TlsAcceptor,
        handler: impl Fn(&RecordedRequest) -> MockResponse + Send + Sync + 'static,
    ) -> Self {
        Self::start(Some(acceptor), handler).await
    }

    async fn start(
        tls: Option<TlsAcceptor>,
        handler: impl Fn(&RecordedRequest) -> MockResponse + Send + Sync + 'static,
    ) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let scheme = if tls.is_some() { "https" } else { "http" };
        let server = Self {
            address: listener.local_addr().unwrap(),
            requests: Arc::default(),
            connections: Arc::default(),
            scheme,
        };
        let this = server.clone();
        let handler = Arc::new(handler);
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                this.connections.fetch_add(1, Ordering::SeqCst);
                let this = this.clone();
                let handler = handler.clone();
                let tls = tls.clone();
                tokio::spawn(async move {
                    let service = service_fn(move |request: Request<Incoming>| {
                        let this = this.clone();
                        let handler = handler.clone();
                        async move {
                            let (parts, body) = request.into_parts();
                            let recorded = RecordedRequest {
                                method: parts.method.to_string(),
                                uri: parts.uri,
                                version: parts.version,
                                headers: parts.headers,
                                body: body.collect().await.unwrap().to_bytes(),
                            };
                            this.requests.lock().push(recorded.clone());
                            Ok::<_, Infallible>(handler(&recorded))
                        }
                    });
                    let builder = auto::Builder::new(TokioExecutor::new());
                    match tls {
                        None => drop(builder.serve_connection(TokioIo::new(socket), service).await),
                        Some(acceptor) => {
                            if let Ok(socket) = acceptor.accept(socket).await {
                                drop(builder.serve_connection(TokioIo::new(socket), service).await);
                            }
                        }
                    }
                });
            }
        });
        server
    }

    pub fn url(&self, path: &str) -> String {
        format!("{}://{}{path}", self.scheme, self.address)
    }

    pub fn last(&self) -> RecordedRequest {
        self.requests.lock().last().unwrap().clone()
    }

    pub fn count(&self) -> usize {
        self.requests.lock().len()
    }
}

pub fn ok(body: &str) -> MockResponse {
    Response::new(Full::new(Bytes::copy_from_slice(body.as_bytes())))
}

pub fn status(status: u16) -> MockResponse {
    Response::builder().status(status).body(Full::default()).unwrap()
}

pub fn redirect(location: &str) -> MockResponse {
    Response::builder().status(302).header("location", location).body(Full::default()).unwrap()
}

pub fn config(source: &str) -> HttpClientConfig {
    syntax::decode_str(source, &syntax::Scope::new()).unwrap()
}

pub fn client(source: &str) -> Client {
    client_with(source, ClientOptions::default())
}

pub fn client_with(source: &str, options: ClientOptions) -> Client {
    Client::new(&config(source), options).unwrap()
}

pub fn get(url: &str) -> Request<Full<Bytes>> {
    Request::get(url).body(Full::default()).unwrap()
}

/// Sends a GET request and reads the response as text.
pub async fn fetch(client: &Client, url: &str) -> Result<(u16, String), Error> {
    let response = client.send(get(url)).await?;
    let status = response.status().as_u16();
    let body = net::read_body(response, 1 << 20).await.unwrap();
    Ok((status, String::from_utf8(body.to_vec()).unwrap()))
}

/// A certificate authority for tests.
pub struct TestCa {
    pub pem: String,
    issuer: rcgen::Issuer<'static, rcgen::KeyPair>,
}

pub struct CertAndKey {
    pub cert: String,
    pub key: String,
}

impl TestCa {
    pub fn new() -> Self {
        Self::named("authority")
    }

    pub fn named(name: &str) -> Self {
        let key = rcgen::KeyPair::generate().unwrap();
        let mut params = rcgen::CertificateParams::new(Vec::new()).unwrap();
        params.distinguished_name.push(rcgen::DnType::CommonName, name);
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        let pem = params.self_signed(&key).unwrap().pem();
        Self { pem, issuer: rcgen::Issuer::new(params, key) }
    }

    pub fn sign(&self, name: &str) -> CertAndKey {
        let key = rcgen::KeyPair::generate().unwrap();
        let params = rcgen::CertificateParams::new(vec![name.to_owned()]).unwrap();
        CertAndKey { cert: params.signed_by(&key, &self.issuer).unwrap().pem(), key: key.serialize_pem() }
    }

    /// Signs a certificate that is marked as a CA, like those from `openssl req -x509 -CA`.
    pub fn sign_with_ca_flag(&self, name: &str) -> CertAndKey {
        let key = rcgen::KeyPair::generate().unwrap();
        let mut params = rcgen::CertificateParams::new(vec![name.to_owned()]).unwrap();
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        CertAndKey { cert: params.signed_by(&key, &self.issuer).unwrap().pem(), key: key.serialize_pem() }
    }

    /// Signs a certificate that expires at the start of `expiry_year`.
    pub fn sign_until(&self, name: &str, expiry_year: i32) -> CertAndKey {
        let key = rcgen::KeyPair::generate().unwrap();
        let mut params = rcgen::CertificateParams::new(vec![name.to_owned()]).unwrap();
        params.not_after = rcgen::date_time_ymd(expiry_year, 1, 1);
        CertAndKey { cert: params.signed_by(&key, &self.issuer).unwrap().pem(), key: key.serialize_pem() }
    }

    /// Creates a TLS acceptor for `name`. If `client_ca` is given, client certificates from that CA are
    /// required.
    pub fn acceptor(&self, name: &str, client_ca: Option<&TestCa>) -> TlsAcceptor {
        self.sign(name).acceptor(client_ca, rustls::ALL_VERSIONS)
    }
}

impl CertAndKey {
    /// Creates a self-signed certificate that is marked as a CA, like those from `openssl req -x509`.
    pub fn self_signed(name: &str, expiry_year: i32) -> Self {
        let key = rcgen::KeyPair::generate().unwrap();
        let mut params = rcgen::CertificateParams::new(vec![name.to_owned()]).unwrap();
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        params.not_after = rcgen::date_time_ymd(expiry_year, 1, 1);
        Self { cert: params.self_signed(&key).unwrap().pem(), key: key.serialize_pem() }
    }

    /// Creates a TLS acceptor with this certificate.
    pub fn acceptor(
        &self,
        client_ca: Option<&TestCa>,
        versions: &[&'static rustls::SupportedProtocolVersion],
    ) -> TlsAcceptor {
        use rustls_pki_types::CertificateDer;
        use rustls_pki_types::pem::PemObject;

        let chain = vec![CertificateDer::from_pem_slice(self.cert.as_bytes()).unwrap()];
        let key = PrivateKeyDer::from_pem_slice(self.key.as_bytes()).unwrap();
        let provider = Arc::new(net::ring_provider());
        let builder = rustls::ServerConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(versions)
            .unwrap();
        let builder = match client_ca {
            None => builder.with_no_client_auth(),
            Some(authority) => {
                let mut roots = rustls::RootCertStore::empty();
                roots.add(CertificateDer::from_pem_slice(authority.pem.as_bytes()).unwrap()).unwrap();
                let verifier =
                    rustls::server::WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider);
                builder.with_client_cert_verifier(verifier.build().unwrap())
            }
        };
        let mut config = builder.with_single_cert(chain, key).unwrap();
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        TlsAcceptor::from(Arc::new(config))
    }
}

/// A PEM text as a string literal of the configuration language.
pub fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\n', "\\n"))
}
