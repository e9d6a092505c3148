//! HTTP requests to collectors and servers.

use std::time::Duration;

use bytes::Bytes;
use loadtest::local_cluster::{Node, metric_sum};

use crate::TIMEOUT;

/// Sends a GET request, retrying until there is a response.
pub async fn get(url: &str) -> (u16, String) {
    get_as(url, "*/*").await
}

/// Like `get`, with an `Accept` header.
pub async fn get_as(url: &str, accept: &str) -> (u16, String) {
    let client = net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap();
    let attempt = async || {
        let request = http::Request::get(url).header("accept", accept).body(Bytes::new().into()).unwrap();
        let response = client.send(request).await.ok()?;
        let status = response.status().as_u16();
        let body = net::read_body(response, 64 << 20).await.ok()?;
        Some((status, String::from_utf8_lossy(&body).into_owned()))
    };
    let with_retries = async {
        loop {
            if let Some(response) = attempt().await {
                return response;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, with_retries).await.unwrap_or_else(|_| panic!("no response from {url}"))
}

/// Returns a node's metrics as text, retrying until it responds.
pub async fn metrics(node: &Node) -> String {
    let (status, text) = get(&node.url("/metrics")).await;
    assert_eq!(status, 200, "{text}");
    text
}

/// Adds up the series of a name, or those that also have a label: `name|label="value"`.
pub async fn counter(address: &str, series: &str) -> f64 {
    let (_, text) = get(&format!("http://{address}/metrics")).await;
    let (name, label) = series.split_once('|').unwrap_or((series, ""));
    let lines: Vec<&str> =
        text.lines().filter(|line| line.starts_with(name) && line.contains(label)).collect();
    metric_sum(&lines.join("\n"), name).unwrap_or_default()
}

/// Sends a request that must succeed, and returns the response body.
pub async fn send(method: &str, url: &str, headers: &[(&str, &str)], body: impl ToString) -> String {
    let client = net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap();
    let request = http::Request::builder().method(method).uri(url);
    let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
    let response = client.send(request.body(Bytes::from(body.to_string()).into()).unwrap()).await.unwrap();
    let status = response.status();
    let text = String::from_utf8_lossy(&net::read_body(response, 1 << 20).await.unwrap()).into_owned();
    assert!(status.is_success(), "{method} {url}: {status} {text}");
    text
}
