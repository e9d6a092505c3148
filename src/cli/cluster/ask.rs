//! The HTTP client of the `cluster` commands.

use std::net::Ipv6Addr;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail};
use bytes::Bytes;
use clap::{Args, ValueEnum};
use net::{Client, ClientOptions, HttpClientConfig, read_body};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// The default port, as in Alloy.
const DEFAULT_PORT: u16 = 12345;
/// The response size limit. At a few hundred bytes per target, it allows for more than 100,000 targets.
const MAX_ANSWER: usize = 256 << 20;
/// The timeout for response headers. A node waits at most two seconds for its peers before it responds.
const PATIENCE: Duration = Duration::from_secs(5);
/// The timeout for the response body.
const WHOLE: Duration = Duration::from_secs(60);

#[derive(Args, Clone)]
pub(super) struct Asked {
    /// Any node of the cluster: HOST, HOST:PORT, or the URL of its UI
    #[arg(long, default_value = "127.0.0.1:12345", value_name = "HOST:PORT|URL", env = "COLLECTOR_SERVER")]
    pub(super) server: String,
    /// Output format
    #[arg(long, short, value_enum, default_value_t = Output::Table)]
    pub(super) output: Output,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Output {
    /// Human-readable table
    Table,
    /// Machine-readable JSON
    Json,
}

impl Asked {
    /// Formats a response as a table or as JSON, according to `--output`.
    pub(super) fn print<T: Serialize + ?Sized>(
        &self,
        answer: &T,
        table: impl FnOnce(&T) -> String,
    ) -> Result<String> {
        match self.output {
            Output::Table => Ok(table(answer)),
            Output::Json => Ok(serde_json::to_string_pretty(answer)? + "\n"),
        }
    }

    /// Fetches the `data` of a Prometheus-style API response, and prints its warnings to standard error.
    pub(super) async fn data(&self, path: &str) -> Result<Value> {
        let mut answer: Value = self.get(path).await?;
        for warning in answer["warnings"].as_array().into_iter().flatten().filter_map(Value::as_str) {
            eprintln!("Warning: {warning}");
        }
        Ok(answer["data"].take())
    }

    /// Fetches JSON from `path`. Errors omit the given address, because a URL may contain a password.
    pub(super) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        let url = format!("{}{path}", base(&self.server));
        let request = http::Request::get(&url)
            .body(Bytes::new().into())
            .context("--server must be HOST:PORT or a URL")?;
        let client = Client::new(&HttpClientConfig::default(), ClientOptions::default())?;
        let answer = tokio::time::timeout(PATIENCE, client.send(request)).await;
        let answer = answer.map_err(|_| {
            anyhow!(
                "the node did not respond within {PATIENCE:?}: it is unresponsive, or --server is the \
                 wrong address"
            )
        })?;
        let answer =
            answer.map_err(|error| anyhow!("{error}; check that --server is the address of a node"))?;
        let status = answer.status();
        let body = tokio::time::timeout(WHOLE, read_body(answer, MAX_ANSWER)).await;
        let body = body.map_err(|_| anyhow!("timed out reading the response after {WHOLE:?}"))??;
        if status.is_success() {
            return serde_json::from_slice(&body).map_err(|_| no_collector(path));
        }
        let said = serde_json::from_slice::<Value>(&body)
            .ok()
            .and_then(|said| said["error"].as_str().map(str::to_owned));
        match said {
            Some(said) => bail!("{said}"),
            None if status == http::StatusCode::NOT_FOUND => Err(no_collector(path)),
            None => bail!("--server responded with {status} for {path}"),
        }
    }

    /// Checks that the server is a collector. Other programs also serve `/api/v1/targets`, and would look
    /// like an empty cluster.
    pub(super) async fn is_collector(&self) -> Result<()> {
        self.get::<Vec<Value>>("/api/v0/web/peers").await.map(|_| ())
    }
}

fn no_collector(path: &str) -> anyhow::Error {
    anyhow!(
        "--server is not a collector: it does not serve {path}; use the address that `collector run` \
         listens on"
    )
}

/// Converts `--server` to a base URL, adding the default port if needed.
fn base(server: &str) -> String {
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
    pub(crate) async fn strange(status: &'static str, body: &'static str) -> String {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                socket.readable().await.unwrap();
                socket.try_read(&mut [0; 4096]).unwrap();
                let answer = format!("HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n{body}", body.len());
                socket.try_write(answer.as_bytes()).unwrap();
            }
        });
        address
    }

    fn asked(server: String) -> Asked {
        Asked { server, output: Output::Json }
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
            assert_eq!(base(server), expected, "{server}");
        }
    }

    #[tokio::test]
    async fn errors_omit_passwords() {
        let strange = format!("http://me:hunter2@{}", strange("200 OK", "{}").await);
        for server in
            [strange, "http://me:hunter2@not a host".to_owned(), "http://me:hunter2@127.0.0.1:1".to_owned()]
        {
            let error = format!("{:#}", asked(server).is_collector().await.unwrap_err());
            assert!(!error.contains("hunter2"), "{error}");
        }
    }

    #[tokio::test]
    async fn other_server_is_reported_as_not_a_collector() {
        for (status, body) in
            [("404 Not Found", "404 page not found\n"), ("200 OK", "<html>"), ("200 OK", "{}")]
        {
            let error = asked(strange(status, body).await).is_collector().await.unwrap_err().to_string();
            assert!(error.starts_with("--server is not a collector"), "{error}");
        }
    }
}
