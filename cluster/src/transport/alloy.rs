//! Detects Grafana Alloy nodes. Their protocol (ckit, over HTTP/2 on the same port) is not supported.
//! Detection lets an accidental connection in either direction produce an error that names Alloy instead of a
//! status code.

use std::{convert::Infallible, net::SocketAddr};

use bytes::Bytes;
use http::{Request, StatusCode, header};
use http_body_util::{BodyExt, Empty, combinators::BoxBody};
use hyper::client::conn::http2::SendRequest;

/// A connection on which a stream was tried.
type Connection = SendRequest<BoxBody<Bytes, Infallible>>;

/// The path prefix of Alloy's cluster transport.
pub(super) const ALLOY_PATH_PREFIX: &str = "/api/v1/ckit/transport/";

/// The content type that Alloy's transport requires.
const CONTENT_TYPE: &str = "application/x.ckit";

/// Returns whether the peer is Alloy. Only its transport rejects an empty message list with a foreign content
/// type as a bad request, and accepts one with its own. Neither request has side effects.
pub(super) async fn is_alloy(sender: &mut Connection, scheme: &str, addr: SocketAddr) -> bool {
    post(sender, scheme, addr, "text/plain").await == Some(StatusCode::BAD_REQUEST)
        && post(sender, scheme, addr, CONTENT_TYPE).await == Some(StatusCode::OK)
}

async fn post(
    sender: &mut Connection,
    scheme: &str,
    addr: SocketAddr,
    content_type: &str,
) -> Option<StatusCode> {
    let request = Request::post(format!("{scheme}://{addr}{ALLOY_PATH_PREFIX}message"))
        .header(header::CONTENT_TYPE, content_type);
    let request = request.body(Empty::<Bytes>::new().boxed()).ok()?;
    sender.ready().await.ok()?;
    sender.send_request(request).await.ok().map(|response| response.status())
}
