//! A mock Kubernetes API server with in-memory objects, paginated lists, resumable watches, RBAC and fault
//! injection. kubectl and the Python client work with it. It also serves a kubelet's `/pods` endpoint.

mod handler;
mod kinds;
mod logs;
mod rbac;
mod request;
mod response;
mod selector;
mod store;
mod synthetic;
mod watch;

use std::collections::HashMap;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use http::{HeaderMap, Request};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::net::{TcpListener, TcpStream};

pub use logs::MockContainer;
use rbac::Account;
pub use response::ApiError;
use response::ApiResponse;
use store::{Store, resource};
pub use synthetic::synthetic_pod;

/// The injected faults, which stay in effect until they are changed.
#[derive(Clone, Debug)]
pub struct Faults {
    /// Whether the server is down, which closes both new and open connections.
    pub is_down: bool,
    /// A path suffix, and the error that matching requests receive.
    pub error_for_path: Option<(String, ApiError)>,
    /// The delay before each response.
    pub delay: Duration,
    /// Whether watches can start with the existing objects (`sendInitialEvents`).
    pub has_watch_list: bool,
    /// Whether a watch from a compacted revision fails with an HTTP status instead of an error event.
    pub expired_as_http_status: bool,
    /// The interval between bookmarks on an idle watch.
    pub bookmark_interval: Duration,
    /// The delay between a watch's initial events and the bookmark that ends them.
    pub initial_events_end_delay: Duration,
    /// Whether that bookmark marks the end of the initial events or only carries the revision.
    pub marks_initial_events_end: bool,
    /// An error event to send to watches that resume from a revision.
    pub error_event: Option<ApiError>,
}

impl Default for Faults {
    fn default() -> Self {
        Self {
            is_down: false,
            error_for_path: None,
            delay: Duration::ZERO,
            has_watch_list: true,
            expired_as_http_status: false,
            bookmark_interval: Duration::from_secs(60),
            initial_events_end_delay: Duration::ZERO,
            marks_initial_events_end: true,
            error_event: None,
        }
    }
}

/// A recorded request.
#[derive(Clone, Debug)]
pub struct RecordedRequest {
    /// Path and query.
    pub uri: String,
    /// The request headers.
    pub headers: HeaderMap,
}

struct Shared {
    store: Mutex<Store>,
    /// The current revision, which wakes waiting watches.
    changed: tokio::sync::watch::Sender<u64>,
    /// A counter that is incremented to close all connections.
    disconnect: tokio::sync::watch::Sender<u64>,
    faults: Mutex<Faults>,
    tokens: Mutex<HashMap<String, Account>>,
    requests: Mutex<Vec<RecordedRequest>>,
    logs: Mutex<logs::Logs>,
}

/// A running server on its own port. It stops with the runtime that started it.
#[derive(Clone)]
pub struct ApiServer {
    shared: Arc<Shared>,
    address: SocketAddr,
}

impl ApiServer {
    /// Starts an empty server on loopback.
    pub async fn start() -> Self {
        Self::listen("127.0.0.1:0").await
    }

    /// Starts an empty server on an address.
    ///
    /// # Panics
    /// Panics if the address cannot be bound.
    pub async fn listen(address: &str) -> Self {
        let listener = TcpListener::bind(address).await.unwrap();
        let address = listener.local_addr().unwrap();
        let shared = Arc::new(Shared {
            store: Mutex::new(Store::new()),
            changed: tokio::sync::watch::Sender::new(0),
            disconnect: tokio::sync::watch::Sender::new(0),
            faults: Mutex::default(),
            tokens: Mutex::default(),
            requests: Mutex::default(),
            logs: Mutex::default(),
        });
        let server = Self { shared: shared.clone(), address };
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                if !shared.faults.lock().is_down {
                    tokio::spawn(serve(shared.clone(), socket));
                }
            }
        });
        server
    }

    /// Returns the server's URL, such as `http://127.0.0.1:…`.
    #[must_use]
    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Returns the server's address.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Creates or replaces an object.
    ///
    /// # Panics
    /// Panics if its kind is unknown.
    pub fn apply(&self, object: Value) {
        let mut store = self.shared.store.lock();
        let kind = store.kind_of(&object).cloned().unwrap_or_else(|| panic!("no such kind: {object}"));
        store.put(&kind, object);
        self.shared.changed.send_replace(store.revision);
    }

    /// Deletes an object by its plural resource name, its namespace (empty if it has none) and its name.
    ///
    /// # Panics
    /// Panics if the object does not exist.
    pub fn delete(&self, plural: &str, namespace: &str, name: &str) {
        let mut store = self.shared.store.lock();
        let kind = store.kinds.iter().find(|kind| kind.resource == plural).map(resource).unwrap();
        store.remove(&(kind, namespace.to_owned(), name.to_owned())).unwrap();
        self.shared.changed.send_replace(store.revision);
    }

    /// Returns a container of the mock kubelet. The pod's status is not updated from it.
    #[must_use]
    pub fn container(&self, namespace: &str, pod: &str, container: &str) -> MockContainer {
        let key = (namespace.to_owned(), pod.to_owned(), container.to_owned());
        self.shared.logs.lock().entry(key).or_default().clone()
    }

    /// Writes a line to the log of a container.
    pub fn log(&self, namespace: &str, pod: &str, container: &str, line: &str) {
        self.container(namespace, pod, container).write(jiff::Timestamp::now(), &format!("{line}\n"));
    }

    /// Discards the change history, so that no watch can resume from an earlier revision.
    pub fn compact(&self) {
        self.shared.store.lock().compact();
    }

    /// Closes all connections.
    pub fn disconnect(&self) {
        self.shared.disconnect.send_modify(|count| *count += 1);
    }

    /// Changes the injected faults.
    pub fn faults(&self, change: impl FnOnce(&mut Faults)) {
        let mut faults = self.shared.faults.lock();
        change(&mut faults);
        if faults.is_down {
            self.disconnect();
        }
    }

    /// Registers a token for a service account. From then on, all requests need a token and are checked
    /// against roles and bindings.
    pub fn allow(&self, token: &str, namespace: &str, name: &str) {
        let account = Account { namespace: namespace.to_owned(), name: name.to_owned() };
        self.shared.tokens.lock().insert(token.to_owned(), account);
    }

    /// Revokes a token.
    pub fn revoke(&self, token: &str) {
        self.shared.tokens.lock().remove(token);
    }

    /// Returns all requests so far.
    #[must_use]
    pub fn requests(&self) -> Vec<RecordedRequest> {
        self.shared.requests.lock().clone()
    }
}

async fn serve(shared: Arc<Shared>, socket: TcpStream) {
    let mut disconnect = shared.disconnect.subscribe();
    disconnect.mark_unchanged();
    let service = service_fn(move |request| respond(shared.clone(), request));
    let builder = auto::Builder::new(TokioExecutor::new());
    tokio::select! {
        _ = disconnect.changed() => {}
        // A client that disconnects is not an error.
        _ = builder.serve_connection(TokioIo::new(socket), service) => {}
    }
}

async fn respond(shared: Arc<Shared>, request: Request<Incoming>) -> Result<ApiResponse, Infallible> {
    let (parts, body) = request.into_parts();
    let recorded = RecordedRequest { uri: parts.uri.to_string(), headers: parts.headers.clone() };
    shared.requests.lock().push(recorded);
    let body = body.collect().await.map(http_body_util::Collected::to_bytes).unwrap_or_default();
    let faults = shared.faults.lock().clone();
    tokio::time::sleep(faults.delay).await;
    let injected = faults.error_for_path.filter(|(path, _)| parts.uri.path().ends_with(path.as_str()));
    if let Some((_, error)) = injected {
        return Ok(error.into());
    }
    Ok(handler::handle(&shared, &parts, &body).unwrap_or_else(Into::into))
}
