//! The HTTP client of the `cluster` commands.

use std::fmt;
use std::net::Ipv6Addr;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail};
use bytes::Bytes;
use clap::{Args, ValueEnum};
use net::{BodyError, Client, ClientOptions, HttpClientConfig, ResponseBody, read_body, stream_body};
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::array_reader::ArrayReader;
use super::table::printable;
use super::target_list::{DroppedTarget, TargetList};
use crate::cli::cluster_key::ClusterKey;

/// The default port, as in Alloy.
const DEFAULT_PORT: u16 = 12345;
/// The response size limit. It excludes the active targets, which are read one at a time.
const MAX_RESPONSE_BYTES: usize = 256 << 20;
/// The timeout for response headers. A node waits at most two seconds for its peers before it responds.
const HEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for the response body.
const BODY_TIMEOUT: Duration = Duration::from_secs(60);
/// The timeout for work on all targets. For the largest fleet, that takes a node up to a minute of CPU time.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(300);

#[derive(Args, Clone)]
pub(in crate::cli) struct ClientArgs {
    /// Any node of the cluster: HOST, HOST:PORT, or the URL of its UI
    #[arg(long, default_value = "127.0.0.1:12345", value_name = "HOST:PORT|URL", env = "COLLECTOR_SERVER")]
    pub(super) server: String,
    /// Output format
    #[arg(long, short, value_enum, default_value_t = Output::Table)]
    pub(super) output: Output,
    #[command(flatten)]
    key: ClusterKey,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Output {
    /// Human-readable table
    Table,
    /// Machine-readable JSON
    Json,
}

/// A successful response in the format of the Prometheus API.
#[derive(Deserialize)]
struct ApiResponse<T> {
    #[serde(default)]
    data: T,
    #[serde(default)]
    warnings: Vec<String>,
}

impl<T> ApiResponse<T> {
    /// Returns the data, and prints the warnings to standard error.
    fn into_data(self) -> T {
        for warning in &self.warnings {
            eprintln!("Warning: {}", printable(warning));
        }
        self.data
    }
}

/// An error response in the format of the Prometheus API.
#[derive(Deserialize)]
struct ApiError {
    error: String,
}

impl ApiError {
    /// Returns the message for the terminal. It keeps its lines, because it may quote a configuration.
    fn message(&self) -> String {
        let lines: Vec<String> = self.error.replace('\t', "  ").lines().map(printable).collect();
        lines.join("\n")
    }
}

/// The error for a response with status 404, whose cause the caller may be able to narrow down.
#[derive(Debug)]
pub(super) struct NotFound(String);

impl fmt::Display for NotFound {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for NotFound {}

/// The error for a response that denies access.
#[derive(Debug)]
pub(super) struct Denied(String);

impl fmt::Display for Denied {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Denied {}

impl ClientArgs {
    /// Returns the client for a command that has its own flags.
    pub(in crate::cli) fn for_server(server: &str) -> Self {
        Self { server: server.to_owned(), output: Output::Json, key: ClusterKey::default() }
    }

    /// Makes the client authenticate with the cluster key, if there is one.
    pub(in crate::cli) fn with_key(self, key: &ClusterKey) -> Self {
        Self { key: key.clone(), ..self }
    }

    /// Formats a response as a table or as JSON, according to `--output`.
    pub(in crate::cli) fn format_output<T: Serialize + ?Sized>(
        &self,
        response: &T,
        table: impl FnOnce(&T) -> String,
    ) -> Result<String> {
        match self.output {
            Output::Table => Ok(table(response)),
            Output::Json => format_json(response),
        }
    }

    /// Like [`Self::format_output`], but decodes the response for the table. JSON output is the response
    /// itself, so that it includes the fields that this version does not know.
    pub(super) fn format_data<T: DeserializeOwned>(
        &self,
        data: &Value,
        table: impl FnOnce(&T) -> String,
    ) -> Result<String> {
        match self.output {
            Output::Table => Ok(table(&decode(data)?)),
            Output::Json => format_json(data),
        }
    }

    /// Fetches the `data` of a Prometheus-style API response, and prints its warnings to standard error.
    pub(in crate::cli) async fn get_data<T: DeserializeOwned + Default>(&self, path: &str) -> Result<T> {
        self.get(path).await.map(ApiResponse::into_data)
    }

    /// Like [`Self::get_data`], for a request that makes the node read the labels of all targets.
    pub(super) async fn search<T: DeserializeOwned + Default>(&self, path: &str) -> Result<T> {
        self.ensure_collector().await?;
        self.send(http::Method::GET, path, Bytes::new(), SEARCH_TIMEOUT).await.map(ApiResponse::into_data)
    }

    /// Passes each active target of the cluster to `visit`, and returns the dropped ones.
    pub(in crate::cli) async fn visit_targets<T: DeserializeOwned + Default>(
        &self,
        query: &str,
        mut visit: impl FnMut(T) -> Result<()>,
    ) -> Result<Vec<DroppedTarget>> {
        let path = format!("/api/v1/targets?scope=cluster&{query}");
        let rest: TargetList<T> =
            self.visit_array(&path, "activeTargets", HEADER_TIMEOUT, &mut visit).await?;

        // Targets are left only if a proxy has reformatted the response.
        rest.active_targets.into_iter().try_for_each(visit)?;
        Ok(rest.dropped_targets)
    }

    /// Like [`Self::search`], but passes the elements of the array `field` to `visit` instead of returning them.
    pub(super) async fn search_array(
        &self,
        path: &str,
        field: &str,
        mut visit: impl FnMut(Value) -> Result<()>,
    ) -> Result<Value> {
        self.ensure_collector().await?;
        let mut rest: Map<String, Value> = self.visit_array(path, field, SEARCH_TIMEOUT, &mut visit).await?;

        // Elements are left only if a proxy has reformatted the response.
        if let Some(Value::Array(elements)) = rest.remove(field) {
            elements.into_iter().try_for_each(visit)?;
        }
        Ok(rest.into())
    }

    /// Passes the elements of the array `field` to `visit` while they arrive, and returns the other data.
    async fn visit_array<T: DeserializeOwned, R: DeserializeOwned + Default>(
        &self,
        path: &str,
        field: &str,
        header_timeout: Duration,
        mut visit: impl FnMut(T) -> Result<()>,
    ) -> Result<R> {
        let client = Client::new(&HttpClientConfig::default(), ClientOptions::default())?;
        let response = self.request(&client, http::Method::GET, path, Bytes::new(), header_timeout).await?;

        let mut reader = ArrayReader::new(field);
        let reading = stream_body(response, usize::MAX, |data| {
            if reader.rest().len() > MAX_RESPONSE_BYTES {
                return Err(BodyError::TooLarge { limit: MAX_RESPONSE_BYTES });
            }

            let elements = reader.push(data).map_err(|_| not_a_collector(path));
            let result = elements.and_then(|elements| elements.into_iter().try_for_each(&mut visit));
            result.map_err(|error| BodyError::Rejected(format!("{error:#}")))
        });
        let result = tokio::time::timeout(SEARCH_TIMEOUT, reading).await;
        result.map_err(|_| anyhow!("timed out reading the response after {SEARCH_TIMEOUT:?}"))??;

        parse(reader.rest(), path).map(ApiResponse::into_data)
    }

    /// Fetches JSON from `path`. Errors omit the given address, because a URL may contain a password.
    pub(in crate::cli) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        self.send(http::Method::GET, path, Bytes::new(), HEADER_TIMEOUT).await
    }

    /// Like [`Self::get`], with a body and a timeout for the response headers.
    pub(in crate::cli) async fn send<T: DeserializeOwned>(
        &self,
        method: http::Method,
        path: &str,
        body: Bytes,
        timeout: Duration,
    ) -> Result<T> {
        let client = Client::new(&HttpClientConfig::default(), ClientOptions::default())?;
        let response = self.request(&client, method, path, body, timeout).await?;
        parse(&read_whole(response).await?, path)
    }

    /// Requests a stream, and returns the successful response before its body arrives.
    pub(super) async fn open(&self, client: &Client, path: &str) -> Result<http::Response<ResponseBody>> {
        self.request(client, http::Method::GET, path, Bytes::new(), HEADER_TIMEOUT).await
    }

    /// Returns a successful response, whose body has yet to be read.
    async fn request(
        &self,
        client: &Client,
        method: http::Method,
        path: &str,
        body: Bytes,
        timeout: Duration,
    ) -> Result<http::Response<ResponseBody>> {
        let url = format!("{}{path}", base_url(&self.server));
        let mut request = http::Request::builder()
            .method(method)
            .uri(&url)
            .body(body.into())
            .context("--server must be HOST:PORT or a URL")?;
        self.key.sign(&mut request)?;
        let response = tokio::time::timeout(timeout, client.send(request)).await;
        let response = response.map_err(|_| {
            anyhow!(
                "the node did not respond within {timeout:?}: it is unresponsive, or --server is the \
                 wrong address"
            )
        })?;
        let response =
            response.map_err(|error| anyhow!("{error}; check that --server is the address of a node"))?;
        let status = response.status();
        if status.is_success() {
            return Ok(response);
        }

        let body = read_whole(response).await?;
        let message = serde_json::from_slice::<ApiError>(&body).ok().map(|response| response.message());
        if status == http::StatusCode::NOT_FOUND {
            return Err(NotFound(message.unwrap_or_else(|| not_a_collector(path).to_string())).into());
        }

        let is_denied = [http::StatusCode::UNAUTHORIZED, http::StatusCode::FORBIDDEN].contains(&status);
        match message {
            Some(message) if is_denied => Err(Denied(message).into()),
            Some(message) => bail!("{message}"),
            None => Err(denial(status, &String::from_utf8_lossy(&body))
                .unwrap_or_else(|| anyhow!("--server responded with {status} for {path}"))),
        }
    }

    /// Checks that the server is a collector. Other programs also serve `/api/v1/targets`, and would look
    /// like an empty cluster.
    pub(super) async fn ensure_collector(&self) -> Result<()> {
        self.get::<Vec<IgnoredAny>>("/api/v0/web/peers").await.map(|_| ())
    }
}

async fn read_whole(response: http::Response<ResponseBody>) -> Result<Bytes> {
    let body = tokio::time::timeout(BODY_TIMEOUT, read_body(response, MAX_RESPONSE_BYTES)).await;
    Ok(body.map_err(|_| anyhow!("timed out reading the response after {BODY_TIMEOUT:?}"))??)
}

fn parse<T: DeserializeOwned>(body: &[u8], path: &str) -> Result<T> {
    serde_json::from_slice(body).map_err(|_| not_a_collector(path))
}

/// Converts a part of a response to its type.
pub(super) fn decode<T: DeserializeOwned>(data: &Value) -> Result<T> {
    T::deserialize(data).context("--server sent an unexpected response")
}

/// Formats a response for `--output json`.
pub(super) fn format_json<T: Serialize + ?Sized>(response: &T) -> Result<String> {
    Ok(escape_json(serde_json::to_string_pretty(response)?) + "\n")
}

/// Escapes the control characters that JSON allows in strings, because terminals interpret them too.
pub(super) fn escape_json(json: String) -> String {
    let is_unescaped = |c: char| syntax::is_display_control(c) && c != '\n';
    if !json.contains(is_unescaped) {
        return json;
    }

    json.chars()
        .map(|c| if is_unescaped(c) { format!("\\u{:04x}", u32::from(c)) } else { c.to_string() })
        .collect()
}

/// Explains a response that denies access. The text of a collector states how to get it.
pub(in crate::cli) fn denial(status: http::StatusCode, text: &str) -> Option<anyhow::Error> {
    let message = match status {
        http::StatusCode::UNAUTHORIZED => {
            "--server requires valid credentials: use --server http://USER:PASSWORD@HOST:PORT, or \
             --cluster.key-file"
                .to_owned()
        }
        http::StatusCode::FORBIDDEN => {
            format!(
                "--server responded with {status}: {}",
                printable(text.lines().next().unwrap_or_default())
            )
        }
        _ => return None,
    };
    Some(Denied(message).into())
}

fn not_a_collector(path: &str) -> anyhow::Error {
    anyhow!(
        "--server is not a collector: it does not serve {path}; use the address that `collector run` \
         listens on"
    )
}

/// Converts `--server` to a base URL, adding the default port if needed.
pub(in crate::cli) fn base_url(server: &str) -> String {
    let server = server.trim().trim_end_matches('/');
    if server.contains("://") {
        return server.to_owned();
    }
    if server.parse::<Ipv6Addr>().is_ok() {
        return format!("http://[{server}]:{DEFAULT_PORT}");
    }
    let (authority, path) = server.find('/').map_or((server, ""), |slash| server.split_at(slash));
    let has_port = authority.rsplit_once(':').is_some_and(|(_, port)| !port.contains(']'));
    if has_port { format!("http://{server}") } else { format!("http://{authority}:{DEFAULT_PORT}{path}") }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// Starts a server that always sends this response.
    pub(crate) async fn mock_server(status: &'static str, body: &'static str) -> String {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                socket.readable().await.unwrap();
                socket.try_read(&mut [0; 4096]).unwrap();
                let response = format!("HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n{body}", body.len());
                socket.try_write(response.as_bytes()).unwrap();
            }
        });
        address
    }

    fn client_args(server: String) -> ClientArgs {
        ClientArgs::for_server(&server)
    }

    #[test]
    fn bare_host_gets_the_default_port() {
        for (server, expected) in [
            ("localhost", "http://localhost:12345"),
            ("10.0.0.1:80", "http://10.0.0.1:80"),
            ("::1", "http://[::1]:12345"),
            ("[::1]", "http://[::1]:12345"),
            ("[::1]:7/", "http://[::1]:7"),
            ("node/ui", "http://node:12345/ui"),
            ("https://node/ui/", "https://node/ui"),
        ] {
            assert_eq!(base_url(server), expected, "{server}");
        }
    }

    #[test]
    fn control_characters_in_json_and_errors_are_escaped() {
        let text = "a\x1b\x7f\u{9b}";

        assert_eq!(format_json(text).unwrap(), "\"a\\u001b\\u007f\\u009b\"\n");
        assert!(!ApiError { error: text.to_owned() }.message().contains(char::is_control));
    }

    #[tokio::test]
    async fn errors_omit_passwords() {
        let mock_server = format!("http://me:hunter2@{}", mock_server("200 OK", "{}").await);
        for server in [
            mock_server,
            "http://me:hunter2@not a host".to_owned(),
            "http://me:hunter2@127.0.0.1:1".to_owned(),
        ] {
            let error = format!("{:#}", client_args(server).ensure_collector().await.unwrap_err());
            assert!(!error.contains("hunter2"), "{error}");
        }
    }

    #[tokio::test]
    async fn other_server_is_reported_as_not_a_collector() {
        for (status, body) in
            [("404 Not Found", "404 page not found\n"), ("200 OK", "<html>"), ("200 OK", "{}")]
        {
            let error = client_args(mock_server(status, body).await)
                .ensure_collector()
                .await
                .unwrap_err()
                .to_string();
            assert!(error.starts_with("--server is not a collector"), "{error}");
        }
    }
}
