//! Sends single requests to the collector that `--server` names.

use std::time::Duration;

use anyhow::{Context as _, Result, anyhow};
use bytes::Bytes;
use http::{Method, StatusCode};
use net::{Client, ClientOptions, HttpClientConfig, read_body};

use super::cluster::client::{base_url, denial};
use super::cluster_key::ClusterKey;

/// The default of `--server`.
pub const DEFAULT_SERVER: &str = "127.0.0.1:12345";
/// The response size limit. The largest response lists the errors of a configuration.
const MAX_RESPONSE_BYTES: usize = 16 << 20;

/// A complete response.
pub struct Response {
    pub status: StatusCode,
    /// The body, without surrounding whitespace.
    pub text: String,
}

impl Response {
    /// Explains a response that does not come from the requested route.
    pub fn unexpected(&self) -> anyhow::Error {
        if let Some(denial) = denial(self.status, &self.text) {
            return denial;
        }

        match self.status {
            StatusCode::BAD_REQUEST if self.text.is_empty() => {
                anyhow!("--server requires TLS: use --server https://HOST:PORT")
            }
            status => anyhow!(
                "--server responded with {status}; it is not a collector, is still starting, or does not \
                 support this command"
            ),
        }
    }
}

/// Sends a request without a body. Errors omit `server`, because a URL may contain a password.
pub(super) fn request(
    server: &str,
    key: &ClusterKey,
    method: Method,
    path: &str,
    timeout: Duration,
) -> Result<Response> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(send(server, key, method, path, timeout))
}

/// Like [`request`], in a runtime.
pub(super) async fn send(
    server: &str,
    key: &ClusterKey,
    method: Method,
    path: &str,
    timeout: Duration,
) -> Result<Response> {
    let request = http::Request::builder().method(method).uri(format!("{}{path}", base_url(server)));
    let mut request = request.body(Bytes::new().into()).context("--server must be HOST:PORT or a URL")?;
    key.sign(&mut request)?;
    let options = ClientOptions { timeout: Some(timeout), ..ClientOptions::default() };

    let response = Client::new(&HttpClientConfig::default(), options)?.send(request).await;
    let response =
        response.map_err(|error| anyhow!("{error}; check that a collector is running at --server"))?;

    let status = response.status();
    let body = read_body(response, MAX_RESPONSE_BYTES).await?;
    Ok(Response { status, text: String::from_utf8_lossy(&body).trim().to_owned() })
}
