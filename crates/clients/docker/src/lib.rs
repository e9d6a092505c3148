//! A client for the parts of the Docker Engine API that discovery and log collection need
//! (<https://docs.docker.com/reference/api/engine/>).
//!
//! Requests are unversioned, so the engine responds in its own API version. All fields used here exist since
//! 1.24.

mod frames;
mod objects;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::{Request, Response, StatusCode};
use http_body_util::Full;
use net::{
    ClassifiedError, Client, ClientOptions, ErrorKind, Http2Use, HttpClientConfig, ResponseBody, read_body,
};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::timeout;
use url::Url;

pub use frames::{DOCKER_PIECE_BYTES, LogChunk, LogStream};
use frames::{Framing, Product};
pub use objects::{
    Config, Container, ContainerDetails, GraphDriver, Health, HostConfig, Info, Network, NetworkSettings,
    Networks, Port, State,
};

#[doc(hidden)]
pub use frames::fuzz;

/// The timeout for the response headers, and separately for reading a non-streaming body.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum size of a response, which fits a list of tens of thousands of containers.
const MAX_RESPONSE_SIZE: usize = 256 << 20;
/// The maximum number of characters of an error response to include in a message.
const MAX_ERROR_CHARS: usize = 300;

/// The longest `Retry-After` that is honored.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(300);

/// A client for one Docker Engine.
#[derive(Clone, Debug)]
pub struct Engine {
    client: Client,
    /// The engine's address in messages.
    host: Box<str>,
    url: Url,
    /// The end of the last `Retry-After`, and the error of its response.
    throttled: Arc<Mutex<Option<(Instant, ClassifiedError)>>>,
}

impl Engine {
    /// Creates a client for `unix:///var/run/docker.sock`, `tcp://host:2375` or a URL, without connecting.
    ///
    /// # Errors
    /// Returns an error if the host or the client configuration is invalid.
    pub fn new(host: &str, config: &HttpClientConfig) -> Result<Self, ClassifiedError> {
        let invalid_host =
            || format!("invalid host {host:?}: use unix:///var/run/docker.sock or tcp://host:2375");
        let mut options = ClientOptions { http2: Http2Use::Never, ..ClientOptions::default() };
        let url = match host.split_once("://").ok_or_else(invalid_host)? {
            ("unix", path) if path.starts_with('/') => {
                options.socket = Some(PathBuf::from(path));
                "http://docker".to_owned()
            }
            ("tcp", address) => format!("http://{address}"),
            ("http" | "https", _) => host.to_owned(),
            _ => return Err(invalid_host().into()),
        };
        let client = Client::new(config, options).map_err(net::classified)?;
        Ok(Self {
            client,
            host: host.into(),
            url: Url::parse(&url).map_err(|_| invalid_host())?,
            throttled: Arc::default(),
        })
    }

    /// Lists the running containers, or those that match `filters`, which maps filter names to values.
    ///
    /// # Errors
    /// Returns an error if the engine does not respond or rejects the request.
    pub fn containers<'a>(
        &'a self,
        filters: &BTreeMap<String, Vec<String>>,
    ) -> BoxFuture<'a, Result<Vec<Container>, ClassifiedError>> {
        let filters = serde_json::to_string(filters).unwrap_or_default(); // strings always serialize
        Box::pin(async move {
            self.get(&["containers", "json"], &[("filters", &filters)]).await.and_then(require_found)
        })
    }

    /// Lists the `nodes`, `services` or `tasks` of a swarm.
    ///
    /// # Errors
    /// See [`Engine::containers`]. The request also fails if the engine is not a swarm manager.
    pub fn swarm<'a>(
        &'a self,
        list: &'a str,
        filters: &BTreeMap<String, Vec<String>>,
    ) -> BoxFuture<'a, Result<Vec<Value>, ClassifiedError>> {
        let filters = serde_json::to_string(filters).unwrap_or_default(); // strings always serialize
        Box::pin(async move { self.get(&[list], &[("filters", &filters)]).await.and_then(require_found) })
    }

    /// Returns information about the engine's host.
    ///
    /// # Errors
    /// See [`Engine::containers`].
    pub fn info(&self) -> BoxFuture<'_, Result<Info, ClassifiedError>> {
        Box::pin(async move { self.get(&["info"], &[]).await.and_then(require_found) })
    }

    /// Lists all networks.
    ///
    /// # Errors
    /// See [`Engine::containers`].
    pub fn networks(&self) -> BoxFuture<'_, Result<Vec<Network>, ClassifiedError>> {
        Box::pin(async move { self.get(&["networks"], &[]).await.and_then(require_found) })
    }

    /// Inspects a container. Returns `None` if it no longer exists.
    ///
    /// # Errors
    /// See [`Engine::containers`].
    pub fn container<'a>(
        &'a self,
        id: &'a str,
    ) -> BoxFuture<'a, Result<Option<ContainerDetails>, ClassifiedError>> {
        Box::pin(async move { self.get(&["containers", id, "json"], &[]).await })
    }

    /// Follows a container's log from `since`, in seconds since the epoch. `tail` limits it to that many last
    /// records. Returns `None` if the container no longer exists.
    ///
    /// # Errors
    /// See [`Engine::containers`].
    pub fn logs<'a>(
        &'a self,
        id: &'a str,
        has_terminal: bool,
        since: i64,
        tail: Option<u32>,
    ) -> BoxFuture<'a, Result<Option<LogStream>, ClassifiedError>> {
        Box::pin(async move {
            let since = since.max(0).to_string();
            let tail = tail.map(|tail| tail.to_string());
            let mut parameters = vec![("follow", "1"), ("since", &*since)];
            parameters.extend(tail.as_deref().map(|tail| ("tail", tail)));
            self.log_stream(id, has_terminal, &parameters).await
        })
    }

    /// The last line of a container's log. `None` if the container is gone.
    ///
    /// # Errors
    /// See [`Engine::containers`].
    pub fn last_log_line<'a>(
        &'a self,
        id: &'a str,
        has_terminal: bool,
    ) -> BoxFuture<'a, Result<Option<LogStream>, ClassifiedError>> {
        Box::pin(self.log_stream(id, has_terminal, &[("tail", "1")]))
    }

    async fn log_stream(
        &self,
        id: &str,
        has_terminal: bool,
        range: &[(&str, &str)],
    ) -> Result<Option<LogStream>, ClassifiedError> {
        let parameters = [&[("stdout", "1"), ("stderr", "1"), ("timestamps", "1")], range].concat();
        let Some(response) = self.send(&["containers", id, "logs"], &parameters).await? else {
            return Ok(None);
        };
        let product = Product::of(response.headers());

        // Without frames, the timestamps of Podman's pieces look like log text. Its own API has frames
        // for a terminal too (`LogsFromContainer` in `pkg/api/handlers/compat/containers_logs.go`).
        if has_terminal && product == Product::Podman {
            drop(response);
            let response = self.send(&["v4.0.0", "libpod", "containers", id, "logs"], &parameters).await?;
            return Ok(
                response.map(|response| LogStream::new(response.into_body(), Framing::Frames, product))
            );
        }
        let framing = if has_terminal { Framing::Terminal } else { Framing::Frames };
        Ok(Some(LogStream::new(response.into_body(), framing, product)))
    }

    async fn get<T: DeserializeOwned>(
        &self,
        path: &[&str],
        parameters: &[(&str, &str)],
    ) -> Result<Option<T>, ClassifiedError> {
        let Some(response) = self.send(path, parameters).await? else { return Ok(None) };
        let body = timeout(TIMEOUT, read_body(response, MAX_RESPONSE_SIZE)).await;
        let body = body.map_err(|_| {
            ErrorKind::Timeout.error(format!("{}: timed out reading the response", self.host))
        })?;
        let body = body.map_err(|error| net::classified(error).context(&self.host))?;
        let parsed = serde_json::from_slice(&body);
        parsed.map(Some).map_err(|error| {
            format!("{}: invalid response from {}: {error}", self.host, path.join("/")).into()
        })
    }

    /// Sends a GET request. Returns `None` if the resource does not exist.
    async fn send(
        &self,
        path: &[&str],
        parameters: &[(&str, &str)],
    ) -> Result<Option<Response<ResponseBody>>, ClassifiedError> {
        let throttled = || self.throttled.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, error)) = throttled().as_ref().filter(|(until, _)| *until > Instant::now()) {
            return Err(error.clone());
        }

        let host_error = |error: ClassifiedError| error.context(&self.host);
        let mut url = self.url.clone();
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.pop_if_empty().extend(path);
        }
        if !parameters.is_empty() {
            url.query_pairs_mut().extend_pairs(parameters);
        }
        let request = Request::get(url.as_str())
            .body(Full::<Bytes>::default())
            .map_err(|error| host_error(net::classified(error)))?;
        let response = timeout(TIMEOUT, self.client.send(request)).await;
        let response = response
            .map_err(|_| host_error(ErrorKind::Timeout.error(format!("no response within {TIMEOUT:?}"))))?;
        let response = response.map_err(|error| {
            let mut message = error.to_string();
            if error.kind == ErrorKind::PermissionDenied {
                message.push_str("; add the collector's user to the group of the socket, usually docker");
            }
            host_error(error.kind.error(message))
        })?;
        match response.status() {
            StatusCode::OK => Ok(Some(response)),
            StatusCode::NOT_FOUND => Ok(None),
            status => {
                let retry_after = net::retry_after(response.headers());
                let body = timeout(TIMEOUT, read_body(response, 64 << 10)).await;
                let body = body.ok().and_then(Result::ok).unwrap_or_default();
                let body: String =
                    String::from_utf8_lossy(&body).trim().chars().take(MAX_ERROR_CHARS).collect();
                let message = format!("the Docker Engine returned {status}: {body}");
                let error = host_error(ErrorKind::of_status(status.as_u16()).error(message));
                if let Some(delay) = retry_after {
                    *throttled() = Some((Instant::now() + delay.min(MAX_RETRY_AFTER), error.clone()));
                }
                Err(error)
            }
        }
    }
}

fn require_found<T>(value: Option<T>) -> Result<T, ClassifiedError> {
    value
        .ok_or_else(|| "the Docker API endpoint was not found; check that the host is a Docker Engine".into())
}
