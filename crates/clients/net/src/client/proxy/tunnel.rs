//! Opens a tunnel through an HTTP proxy with CONNECT (RFC 9110 §9.3.6).
//!
//! The connector of `hyper-util` discards the status of a rejection, and fails on heads that Go accepts.

use error_kind::{ClassifiedError, ErrorKind};
use http::HeaderMap;
use http::header::{PROXY_AUTHORIZATION, USER_AGENT};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::Route;
use crate::client::USER_AGENT as DEFAULT_USER_AGENT;

/// The maximum size of the response head for a CONNECT request.
const MAX_HEAD: usize = 8 << 10;

/// Opens a tunnel to the host over `io`, which is connected to the proxy. `extra_headers` contains the
/// additional headers from the configuration.
///
/// # Errors
/// Fails if the proxy rejects the request or its response is invalid.
pub(crate) async fn connect<I>(
    io: &mut I,
    route: &Route,
    extra_headers: &HeaderMap,
    host: &str,
    port: u16,
) -> Result<(), ClassifiedError>
where
    I: AsyncRead + AsyncWrite + Unpin,
{
    let host = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
    let mut request = format!("CONNECT {host}:{port} HTTP/1.1\r\nHost: {host}:{port}\r\n").into_bytes();
    let mut headers = extra_headers.clone();
    if let Some(value) = &route.authorization {
        headers.insert(PROXY_AUTHORIZATION, value.clone());
    }
    headers.entry(USER_AGENT).or_insert(http::HeaderValue::from_static(DEFAULT_USER_AGENT));
    for (name, value) in &headers {
        request.extend(title_case(name.as_str()));
        request.extend_from_slice(b": ");
        request.extend_from_slice(value.as_bytes());
        request.extend_from_slice(b"\r\n");
    }
    request.extend_from_slice(b"\r\n");
    io.write_all(&request).await?;
    io.flush().await?;
    let head = read_head(io).await?;
    let status = head.split_ascii_whitespace().nth(1).unwrap_or_default();
    if status.starts_with('2') && status.len() == 3 {
        return Ok(());
    }

    let kind = status.parse().map_or(ErrorKind::Other, ErrorKind::of_status);
    let status_line: String = head.lines().next().unwrap_or_default().chars().take(100).collect();
    Err(kind.error(format!("CONNECT request failed: {status_line}")))
}

/// Capitalizes each word of a header name, as in all other HTTP/1.1 requests.
fn title_case(name: &str) -> impl Iterator<Item = u8> {
    let preceding = std::iter::once(b'-').chain(name.bytes());

    name.bytes()
        .zip(preceding)
        .map(|(byte, before)| if before == b'-' { byte.to_ascii_uppercase() } else { byte })
}

/// Reads the response head one byte at a time, so that no tunnel data is consumed. This happens only once per
/// connection.
async fn read_head<I: AsyncRead + Unpin>(io: &mut I) -> Result<String, String> {
    let mut head = Vec::with_capacity(256);
    while !head.ends_with(b"\n\r\n") && !head.ends_with(b"\n\n") {
        if head.len() >= MAX_HEAD {
            return Err(format!("the proxy response head is longer than {MAX_HEAD} bytes"));
        }
        head.push(io.read_u8().await.map_err(|error| format!("failed to read the proxy response: {error}"))?);
    }
    Ok(String::from_utf8_lossy(&head).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::proxy::Route;

    /// Connects through a mock proxy that sends `response`. Returns the result and the data that the proxy
    /// received.
    async fn connect_via_mock(
        response: &[u8],
        url: &str,
        extra_headers: &HeaderMap,
    ) -> (Result<(), String>, String) {
        let (mut io, mut proxy) = tokio::io::duplex(64 << 10);
        let route = Route::parse(&url.parse().unwrap()).unwrap();
        proxy.write_all(response).await.unwrap();
        let result =
            connect(&mut io, &route, extra_headers, "fd00::1", 443).await.map_err(|error| error.message);
        drop(io);
        let mut received = String::new();
        proxy.read_to_string(&mut received).await.unwrap();
        (result, received)
    }

    #[tokio::test]
    async fn url_credentials_override_configured_header() {
        let extra_headers = HeaderMap::from_iter([
            (PROXY_AUTHORIZATION, "given".parse().unwrap()),
            (USER_AGENT, "me".parse().unwrap()),
        ]);
        let ok_response = b"HTTP/1.0 200 Connection established\r\nVia: x\r\n\r\n";
        for minimal_response in [&b"HTTP/1.1 200\r\n\r\n"[..], b"HTTP/1.1 200\nVia: x\n\n"] {
            assert_eq!(connect_via_mock(minimal_response, "http://proxy", &extra_headers).await.0, Ok(()));
        }
        let (result, received) = connect_via_mock(ok_response, "http://u:p@proxy", &extra_headers).await;
        assert_eq!(result, Ok(()));
        assert!(
            received.starts_with("CONNECT [fd00::1]:443 HTTP/1.1\r\nHost: [fd00::1]:443\r\n"),
            "{received}"
        );
        assert!(
            received.contains("Proxy-Authorization: Basic dTpw\r\n") && !received.contains("given"),
            "{received}"
        );
        assert!(received.contains("User-Agent: me\r\n") && received.ends_with("\r\n\r\n"), "{received}");
        let (_, received) = connect_via_mock(ok_response, "http://proxy", &extra_headers).await;
        assert!(received.contains("Proxy-Authorization: given\r\n"), "{received}");
        assert!(
            connect_via_mock(ok_response, "http://proxy", &HeaderMap::new())
                .await
                .1
                .contains("User-Agent: collector/")
        );
    }

    #[tokio::test]
    async fn accepts_a_head_with_extra_spaces() {
        let response = b"HTTP/1.1  200 OK\r\nProxy-Agent : x\r\n\r\n";

        assert_eq!(connect_via_mock(response, "http://proxy", &HeaderMap::new()).await.0, Ok(()));
    }

    #[tokio::test]
    async fn rejection_keeps_its_status_and_kind() {
        let route = Route::parse(&"http://proxy".parse().unwrap()).unwrap();

        for (status, kind) in
            [("403 Forbidden", ErrorKind::Forbidden), ("429 Slow Down", ErrorKind::RateLimited)]
        {
            let (mut io, mut proxy) = tokio::io::duplex(64 << 10);
            proxy.write_all(format!("HTTP/1.1 {status}\r\n\r\n").as_bytes()).await.unwrap();

            let result = connect(&mut io, &route, &HeaderMap::new(), "h", 443).await;
            assert_eq!(result, Err(kind.error(format!("CONNECT request failed: HTTP/1.1 {status}"))));
        }
    }

    #[tokio::test]
    async fn reports_rejections_and_invalid_responses() {
        for (response, error) in [
            (
                &b"HTTP/1.1 407 Proxy Authentication Required\r\n\r\n"[..],
                "CONNECT request failed: HTTP/1.1 407 Proxy Authentication Required",
            ),
            (b"SSH-2.0-x\r\n\r\n", "CONNECT request failed: SSH-2.0-x"),
            (&b"x".repeat(MAX_HEAD + 1), "the proxy response head is longer than 8192 bytes"),
        ] {
            assert_eq!(
                connect_via_mock(response, "http://u:hunter2@proxy", &HeaderMap::new()).await.0,
                Err(error.to_owned())
            );
        }
    }
}
