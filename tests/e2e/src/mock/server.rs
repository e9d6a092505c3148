//! Runs the blocking handlers of the mocks on the load test's HTTP server.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use anyhow::Result;
use bytes::Bytes;
use http::{HeaderValue, Request, Response, StatusCode, header};
use process_kit::http::{Buffered, serve_stream};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

/// Maps a client's address and its request to a status and a body. An error becomes a 400 response.
pub type Handler = Arc<dyn Fn(IpAddr, &Request<Bytes>) -> Result<(StatusCode, String)> + Send + Sync>;

/// Serves `handler` on all addresses of the pod.
pub async fn serve(port: u16, tls: Option<TlsAcceptor>, handler: Handler) -> Result<()> {
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).await?;
    loop {
        let (stream, client) = listener.accept().await?;
        let (tls, handler) = (tls.clone(), handler.clone());
        tokio::spawn(async move {
            let handler = Arc::new(Buffered(move |request| respond(handler.clone(), client.ip(), request)));
            let Some(tls) = tls else { return serve_stream(stream, handler).await };

            // Connection errors are expected, because clients are stopped all the time.
            if let Ok(stream) = tls.accept(stream).await {
                serve_stream(stream, handler).await;
            }
        });
    }
}

async fn respond(handler: Handler, client: IpAddr, request: Request<Bytes>) -> Response<Bytes> {
    let uri = request.uri().clone();
    // Handlers may block on DNS or on another server.
    let result = tokio::task::spawn_blocking(move || handler(client, &request)).await;
    let (status, body) = result.unwrap_or_else(|panic| Err(panic.into())).unwrap_or_else(|error| {
        eprintln!("request failed: client={client} uri={uri} error={error:#}");
        (StatusCode::BAD_REQUEST, format!("{error:#}"))
    });

    let content_type = if body.starts_with('{') { "application/json" } else { "text/plain; version=0.0.4" };
    let mut response = Response::new(Bytes::from(body));
    *response.status_mut() = status;
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}
