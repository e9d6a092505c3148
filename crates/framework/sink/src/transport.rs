//! How an endpoint's requests reach its receiver.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::{Request, Response, Uri};
use http_body_util::Full;
use net::{Client, Error, ResponseBody};

/// Carries the requests of a [`Poster`](crate::Poster). A service of the type `Arc<dyn Transport>` replaces
/// the HTTP client, because sockets do not work in virtual time.
pub trait Transport: Send + Sync {
    /// See [`Client::send`].
    fn send(&self, request: Request<Full<Bytes>>) -> BoxFuture<'_, Result<Response<ResponseBody>, Error>>;

    /// See [`Client::check_connection`].
    fn check_connection<'a>(&'a self, uri: &'a Uri) -> BoxFuture<'a, Result<(), Error>>;
}

impl Transport for Client {
    fn send(&self, request: Request<Full<Bytes>>) -> BoxFuture<'_, Result<Response<ResponseBody>, Error>> {
        Self::send(self, request)
    }

    fn check_connection<'a>(&'a self, uri: &'a Uri) -> BoxFuture<'a, Result<(), Error>> {
        Self::check_connection(self, uri)
    }
}
