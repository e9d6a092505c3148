//! Sends an endpoint's requests through the shared HTTP client, with remote-write headers.

use bytes::Bytes;
use component::{BuildError, Setup};
use http::{HeaderMap, header};
use net::Http2Use;
use remote_write::{Post, PostError, Response, TenantConfig};
use sink::{ConnectionCheck, HttpResponse, PosterConfig};

use super::arguments::Endpoint;

/// Headers that are reserved for the protocol (remote write 1.0, "Protocol").
pub(super) const RESERVED_HEADERS: [&str; 3] =
    ["retry-attempt", "x-prometheus-remote-write-version", "x-victoriametrics-remote-write-version"];

/// Sends to one URL.
pub(super) struct Poster(sink::Poster);

impl Poster {
    /// Creates a client for the endpoint.
    ///
    /// # Errors
    /// An argument is invalid. The message names it.
    pub(super) fn new(endpoint: &Endpoint, setup: &Setup) -> Result<Self, BuildError> {
        let poster_config = PosterConfig {
            url: &endpoint.url,
            http_client: &endpoint.http_client,
            cloud_auth: &endpoint.cloud_auth,
            headers: sink::headers(&endpoint.headers).map_err(BuildError::new)?,
            reserved_headers: &RESERVED_HEADERS,
            connections: endpoint.queue_config.max_shards,
            http2: Http2Use::Never, // Alloy's default for remote write: one connection per shard rather than one for all
            round_robin_dns: endpoint.round_robin_dns,
        };
        // Queued samples keep their tenant if a static header replaces the `tenant` block.
        let poster = sink::Poster::new(poster_config, setup)?;
        Ok(Self(poster.with_overridable([TenantConfig::DEFAULT_HEADER])))
    }

    /// Returns a check that connects to the endpoint's URL.
    pub(super) fn connection_check(&self) -> ConnectionCheck {
        self.0.connection_check()
    }
}

impl Post for Poster {
    async fn post(&self, headers: HeaderMap, body: Bytes) -> Result<Response, PostError> {
        let HttpResponse { status, headers, excerpt, .. } =
            self.0.post(headers, body).await.map_err(PostError)?;
        let retry_after =
            headers.get(header::RETRY_AFTER).and_then(|value| value.to_str().ok()).map(Into::into);
        Ok(Response { status, retry_after, written: remote_write::written(&headers), body_excerpt: excerpt })
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use component::Services;
    use syntax::Scope;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    /// The request that an endpoint with this block sends.
    async fn capture_request(block: &str) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let source = format!("url = \"http://{}/write\"\n{block}", listener.local_addr().unwrap());
        let endpoint: Endpoint = syntax::decode_str(&source, &Scope::new()).unwrap();
        let setup = Setup::detached("prometheus.remote_write.x", Path::new("/nowhere"), Services::default());
        let poster = Poster::new(&endpoint, &setup).unwrap();
        let serving = async {
            let (mut socket, _) = listener.accept().await.unwrap();
            let mut request = Vec::new();
            while !request.ends_with(b"body") {
                assert!(socket.read_buf(&mut request).await.unwrap() > 0);
            }
            let response = "HTTP/1.1 503 Busy\r\nretry-after: 7\r\ncontent-length: 0\r\n\r\n";
            socket.write_all(response.as_bytes()).await.unwrap();
            (String::from_utf8(request).unwrap(), socket)
        };
        let (response, (request, _open)) =
            tokio::join!(poster.post(HeaderMap::new(), Bytes::from_static(b"body")), serving);
        let response = response.unwrap();
        assert_eq!((response.status, response.retry_after.as_deref()), (503, Some("7")));
        request
    }

    #[tokio::test]
    async fn requests_are_signed_when_configured() {
        let request = capture_request(
            "sigv4 {\nregion = \"r\"\naccess_key = \"AKID\"\nsecret_key = \"s\"\n}\nround_robin_dns = true",
        )
        .await;
        assert!(request.contains("Authorization: AWS4-HMAC-SHA256 Credential=AKID/"), "{request}");
        let request =
            capture_request("headers = { \"X-Scope-OrgID\" = \"a\", \"Retry-Attempt\" = \"9\" }").await;
        assert!(request.contains("X-Scope-Orgid: a\r\n"), "{request}");
        assert!(!request.contains("Authorization") && !request.contains("Retry-Attempt"), "{request}");
    }
}
