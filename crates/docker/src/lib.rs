//! The API of Docker Engine, as far as discovery and logs need it
//! (<https://docs.docker.com/reference/api/engine/>). Requests name no version, so the engine answers in its
//! own; all fields below are there since 1.24.

mod frames;
mod objects;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::{Request, Response, StatusCode};
use http_body_util::Full;
use net::{AnswerBody, Client, ClientOptions, Http2Use, HttpClientConfig, read_body};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::timeout;
use url::Url;

pub use frames::{Frames, Piece};
pub use objects::{
    Config, Container, Details, GraphDriver, Health, HostConfig, Info, Network, NetworkSettings, Networks,
    Port, State,
};

/// Until the head of an answer is there.
const PATIENCE: Duration = Duration::from_secs(30);
/// Of a list: some ten thousand containers.
const MAX_ANSWER: usize = 256 << 20;
/// Characters that are shown of a refusal.
const MAX_SHOWN: usize = 300;

/// An engine.
#[derive(Clone, Debug)]
pub struct Engine {
    client: Client,
    /// How it is called in messages.
    host: Box<str>,
    url: Url,
}

impl Engine {
    /// The engine at `unix:///var/run/docker.sock`, `tcp://host:2375`, or a URL. Asks nobody yet.
    ///
    /// # Errors
    /// The host or the client's configuration can't work.
    pub fn new(host: &str, config: &HttpClientConfig) -> Result<Self, String> {
        let wrong = || format!("host {host:?} is none: write unix:///var/run/docker.sock or tcp://host:2375");
        let mut options = ClientOptions { http2: Http2Use::Never, ..ClientOptions::default() };
        let url = match host.split_once("://").ok_or_else(wrong)? {
            ("unix", path) if path.starts_with('/') => {
                options.socket = Some(PathBuf::from(path));
                "http://docker".to_owned()
            }
            ("tcp", address) => format!("http://{address}"),
            ("http" | "https", _) => host.to_owned(),
            _ => return Err(wrong()),
        };
        let client = Client::new(config, options).map_err(|error| error.to_string())?;
        Ok(Self { client, host: host.into(), url: Url::parse(&url).map_err(|_| wrong())? })
    }

    /// All containers that run, if `filters` are none; values by the filter's name.
    ///
    /// # Errors
    /// The engine does not answer, or refuses.
    pub fn containers<'a>(
        &'a self,
        filters: &BTreeMap<String, Vec<String>>,
    ) -> BoxFuture<'a, Result<Vec<Container>, String>> {
        let filters = serde_json::to_string(filters).unwrap_or_default(); // texts are always JSON
        Box::pin(
            async move { self.get(&["containers", "json"], &[("filters", &filters)]).await.and_then(found) },
        )
    }

    /// A list of a swarm: `nodes`, `services` or `tasks`.
    ///
    /// # Errors
    /// See [`Engine::containers`]; the engine may belong to no swarm, or not manage it.
    pub fn swarm<'a>(
        &'a self,
        list: &'a str,
        filters: &BTreeMap<String, Vec<String>>,
    ) -> BoxFuture<'a, Result<Vec<Value>, String>> {
        let filters = serde_json::to_string(filters).unwrap_or_default(); // texts are always JSON
        Box::pin(async move { self.get(&[list], &[("filters", &filters)]).await.and_then(found) })
    }

    /// The machine that the engine runs on.
    ///
    /// # Errors
    /// See [`Engine::containers`].
    pub fn info(&self) -> BoxFuture<'_, Result<Info, String>> {
        Box::pin(async move { self.get(&["info"], &[]).await.and_then(found) })
    }

    /// All networks.
    ///
    /// # Errors
    /// See [`Engine::containers`].
    pub fn networks(&self) -> BoxFuture<'_, Result<Vec<Network>, String>> {
        Box::pin(async move { self.get(&["networks"], &[]).await.and_then(found) })
    }

    /// A container; none if it is gone.
    ///
    /// # Errors
    /// See [`Engine::containers`].
    pub fn container<'a>(&'a self, id: &'a str) -> BoxFuture<'a, Result<Option<Details>, String>> {
        Box::pin(async move { self.get(&["containers", id, "json"], &[]).await })
    }

    /// The log of a container from a second on, and what comes. None if the container is gone.
    ///
    /// # Errors
    /// See [`Engine::containers`].
    pub fn logs<'a>(
        &'a self,
        id: &'a str,
        has_terminal: bool,
        since: i64,
    ) -> BoxFuture<'a, Result<Option<Frames>, String>> {
        Box::pin(async move {
            let since = since.max(0).to_string();
            let parameters =
                [("follow", "1"), ("stdout", "1"), ("stderr", "1"), ("timestamps", "1"), ("since", &since)];
            let response = self.ask(&["containers", id, "logs"], &parameters).await?;
            Ok(response.map(|response| Frames::new(response.into_body(), has_terminal)))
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
    ) -> BoxFuture<'a, Result<Option<Frames>, String>> {
        Box::pin(async move {
            let parameters = [("stdout", "1"), ("stderr", "1"), ("timestamps", "1"), ("tail", "1")];
            let response = self.ask(&["containers", id, "logs"], &parameters).await?;
            Ok(response.map(|response| Frames::new(response.into_body(), has_terminal)))
        })
    }

    async fn get<T: DeserializeOwned>(
        &self,
        path: &[&str],
        parameters: &[(&str, &str)],
    ) -> Result<Option<T>, String> {
        let Some(response) = self.ask(path, parameters).await? else { return Ok(None) };
        let body = timeout(PATIENCE, read_body(response, MAX_ANSWER)).await;
        let body = body.map_err(|_| format!("{}: the answer does not end", self.host))?;
        let body = body.map_err(|error| format!("{}: {error}", self.host))?;
        let answer = serde_json::from_slice(&body);
        answer.map(Some).map_err(|error| format!("{}: the answer of {}: {error}", self.host, path.join("/")))
    }

    /// None if what is asked for does not exist.
    async fn ask(
        &self,
        path: &[&str],
        parameters: &[(&str, &str)],
    ) -> Result<Option<Response<AnswerBody>>, String> {
        let failed = |error: &dyn ToString| format!("{}: {}", self.host, error.to_string());
        let mut url = self.url.clone();
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.pop_if_empty().extend(path);
        }
        if !parameters.is_empty() {
            url.query_pairs_mut().extend_pairs(parameters);
        }
        let request =
            Request::get(url.as_str()).body(Full::<Bytes>::default()).map_err(|error| failed(&error))?;
        let response = timeout(PATIENCE, self.client.send(request)).await;
        let response = response.map_err(|_| failed(&format!("no answer within {PATIENCE:?}")))?;
        let response = response.map_err(|error| {
            let mut error = error.to_string();
            if error.contains("Permission denied") {
                error.push_str("; add the collector's user to the group of the socket, usually docker");
            }
            failed(&error)
        })?;
        match response.status() {
            StatusCode::OK => Ok(Some(response)),
            StatusCode::NOT_FOUND => Ok(None),
            status => {
                let said = timeout(PATIENCE, read_body(response, 64 << 10)).await;
                let said = said.ok().and_then(Result::ok).unwrap_or_default();
                let said: String = String::from_utf8_lossy(&said).trim().chars().take(MAX_SHOWN).collect();
                Err(failed(&format!("it answers {status}: {said}")))
            }
        }
    }
}

fn found<T>(answer: Option<T>) -> Result<T, String> {
    answer.ok_or_else(|| "nobody answers there who knows containers: is it a Docker Engine?".to_owned())
}
