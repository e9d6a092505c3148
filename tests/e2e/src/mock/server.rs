//! The HTTP server that the mocks share.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use anyhow::Result;
use bytes::Bytes;
use http::{Request, Response, StatusCode, header};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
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
            let service = service_fn(move |request| respond(handler.clone(), client.ip(), request));
            let server = http1::Builder::new();
            // Connection errors are expected, because clients are stopped all the time.
            match tls {
                Some(tls) => {
                    server.serve_connection(TokioIo::new(tls.accept(stream).await.ok()?), service).await
                }
                None => server.serve_connection(TokioIo::new(stream), service).await,
            }
            .ok()
        });
    }
}

async fn respond(
    handler: Handler,
    client: IpAddr,
    request: Request<Incoming>,
) -> Result<Response<Full<Bytes>>> {
    let (parts, body) = request.into_parts();
    let request = Request::from_parts(parts, body.collect().await?.to_bytes());
    // Handlers may block on DNS or on another server.
    let (status, body) = tokio::task::spawn_blocking(move || {
        handler(client, &request).unwrap_or_else(|error| {
            eprintln!("request failed: client={client} uri={} error={error:#}", request.uri());
            (StatusCode::BAD_REQUEST, format!("{error:#}"))
        })
    })
    .await?;
    let content_type = if body.starts_with('{') { "application/json" } else { "text/plain; version=0.0.4" };
    Ok(Response::builder().status(status).header(header::CONTENT_TYPE, content_type).body(body.into())?)
}
