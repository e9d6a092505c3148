//! Targets and a transport for the tests: real HTTP over loopback.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use http::{HeaderValue, Request, Response, header};
use http_body::{Body, Frame};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;

use crate::fetch::{ResponseFuture, Transport, TransportError};

/// The behaviour of a body after its last piece.
#[derive(Clone)]
pub(crate) enum BodyEnd {
    End,
    Hang,
    Repeat(Bytes),
}

/// A body in pieces.
#[derive(Clone)]
pub(crate) struct ChunkedBody {
    chunks: VecDeque<Bytes>,
    end: BodyEnd,
}

impl ChunkedBody {
    pub(crate) fn new(chunks: impl IntoIterator<Item = Bytes>, end: BodyEnd) -> Self {
        Self { chunks: chunks.into_iter().collect(), end }
    }
}

impl Body for ChunkedBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, io::Error>>> {
        if let Some(chunk) = self.chunks.pop_front() {
            return Poll::Ready(Some(Ok(Frame::data(chunk))));
        }
        match &self.end {
            BodyEnd::End => Poll::Ready(None),
            BodyEnd::Hang => Poll::Pending,
            BodyEnd::Repeat(chunk) => Poll::Ready(Some(Ok(Frame::data(chunk.clone())))),
        }
    }
}

/// Returns a text response with status 200 and this body.
pub(crate) fn text(body: impl Into<Bytes>) -> Response<ChunkedBody> {
    let mut response = Response::new(ChunkedBody::new([body.into()], BodyEnd::End));
    response
        .headers_mut()
        .insert(header::CONTENT_TYPE, HeaderValue::from_static("text/plain; version=0.0.4"));
    response
}

/// A target. It stops when it is dropped.
pub(crate) struct Server {
    pub(crate) address: SocketAddr,
    task: JoinHandle<()>,
}

impl Server {
    /// Starts a target that responds to every request with the result of `handler`.
    pub(crate) async fn start(
        handler: impl Fn(Request<Incoming>) -> Response<ChunkedBody> + Send + Sync + 'static,
    ) -> Self {
        let handler = Arc::new(handler);
        Self::accept(move |stream| {
            let handler = handler.clone();
            async move {
                let service = service_fn(move |request| {
                    let response = handler(request);
                    async move { Ok::<_, Infallible>(response) }
                });
                let _ = hyper::server::conn::http1::Builder::new()
                    .serve_connection(TokioIo::new(stream), service)
                    .await;
            }
        })
        .await
    }

    /// Starts a target that responds to every request with these raw bytes, and closes the connection.
    pub(crate) async fn raw(bytes: &'static [u8]) -> Self {
        Self::accept(move |mut stream| async move {
            let _ = stream.read(&mut [0; 4096]).await;
            let _ = stream.write_all(bytes).await;
        })
        .await
    }

    /// Stops the server, and waits until the port is closed.
    pub(crate) async fn stop(&self) {
        self.task.abort();
        while !self.task.is_finished() {
            tokio::task::yield_now().await;
        }
    }

    async fn accept<F>(serve: impl Fn(TcpStream) -> F + Send + 'static) -> Self
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let task = tokio::spawn(async move {
            let mut connections = tokio::task::JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                connections.spawn(serve(stream));
            }
        });
        Self { address, task }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// A minimal transport that uses one connection per request.
pub(crate) struct SimpleTransport;

impl Transport for SimpleTransport {
    fn send(&self, mut request: Request<Full<Bytes>>) -> ResponseFuture<'_> {
        Box::pin(async move {
            let failed = |error: &dyn std::error::Error| TransportError::new(&error.to_string());
            let authority = request.uri().authority().cloned().ok_or(TransportError::new("no host"))?;
            let stream = TcpStream::connect(authority.as_str()).await.map_err(|error| failed(&error))?;
            let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream))
                .await
                .map_err(|error| failed(&error))?;
            tokio::spawn(connection);
            let path = request.uri().path_and_query().map_or("/".to_owned(), ToString::to_string);
            request.headers_mut().insert(header::HOST, HeaderValue::try_from(authority.as_str()).unwrap());
            *request.uri_mut() = path.parse().unwrap();
            sender
                .send_request(request)
                .await
                .map(|response| response.map(Into::into))
                .map_err(|error| failed(&error))
        })
    }
}
