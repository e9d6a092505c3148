//! Requests and pages for the overload tests.

use bytes::Bytes;
use http::Response;
use testkit::server::{Server, build_response};

/// Returns the response status, or `None` if the connection failed.
pub async fn post(port: u16, path: &str, content_type: &str, body: impl Into<Bytes>) -> Option<u16> {
    let client = net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap();
    let body: Bytes = body.into();
    let request =
        http::Request::post(format!("http://127.0.0.1:{port}{path}")).header("content-type", content_type);
    let response = client.send(request.body(body.into()).unwrap()).await.ok()?;
    Some(response.status().as_u16())
}

/// Returns a page in the text format.
pub fn text_response(body: Bytes) -> Response<Bytes> {
    let mut response = build_response(200, body);
    response.headers_mut().insert("content-type", http::HeaderValue::from_static("text/plain"));
    response
}

/// Starts a target that always serves this page.
pub async fn text_target(body: Bytes) -> Server {
    Server::start(move |_| text_response(body.clone())).await
}

/// Returns a page whose series each have a label value of `width` bytes. Each `version` has other series.
pub fn page(series: usize, width: usize, version: usize) -> Bytes {
    let padding = "x".repeat(width - 16);
    let line = |number| {
        format!("requests_total{{route=\"{number:08}{padding}{version:08}\",code=\"200\"}} {number}\n")
    };

    (0..series).map(line).collect::<String>().into()
}

/// Returns lines of 400 bytes that hardly compress.
pub fn random_lines(count: usize) -> Bytes {
    let word = |number: usize| {
        format!("{:016x}", (number as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15).wrapping_pow(3))
    };
    let line = |line: usize| (25 * line..25 * (line + 1)).map(word).collect::<String>() + "\n";

    (0..count).map(line).collect::<String>().into()
}
