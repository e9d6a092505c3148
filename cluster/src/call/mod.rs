//! [`PeerCall`], which ties the name of a request between nodes to the types of its request and response.
//! [`PeerCalls`](crate::PeerCalls) sends and serves the calls.

mod body;
mod error;
mod kinds;
#[cfg(test)]
mod tests;

pub use body::{Body, Json};
pub use error::{CallRejection, Malformed, PeerError, RejectionKind, UPGRADE_STEP};

/// A kind of request between nodes. Add a new kind to `kinds.rs` and to `docs/development/formats.md`.
///
/// ```
/// use cluster::{Json, PeerCall, PeerCalls, PeerError};
///
/// /// Returns the number of rows that a component has read.
/// struct RowCount {
///     component: String,
/// }
///
/// impl PeerCall for RowCount {
///     const KIND: &str = "sql.rows";
///     type Request = ();
///     type Response = Json<u64>;
///
///     fn scope(&self) -> Option<String> {
///         Some(self.component.clone())
///     }
/// }
///
/// async fn compare(calls: &PeerCalls, call: &RowCount) -> Result<u64, PeerError> {
///     calls.serve(call, |()| async { Ok(7) });
///     calls.ask(call, "collector-1", &()).await
/// }
/// ```
pub trait PeerCall: 'static {
    /// The name of the request. It is part of the protocol.
    const KIND: &str;

    /// The encoding of the request.
    type Request: Body;

    /// The encoding of the response.
    type Response: Body;

    /// Selects one of several handlers of this kind on a node, such as that of one component.
    fn scope(&self) -> Option<String> {
        None
    }
}

/// The request of the call `C`.
pub type RequestOf<C> = <<C as PeerCall>::Request as Body>::Value;

/// The response of the call `C`.
pub type ResponseOf<C> = <<C as PeerCall>::Response as Body>::Value;

/// Returns the kind that a request of `call` carries, which includes its scope.
pub(crate) fn scoped_kind<C: PeerCall>(call: &C) -> String {
    call.scope().map_or_else(|| C::KIND.to_owned(), |scope| format!("{} {scope}", C::KIND))
}
