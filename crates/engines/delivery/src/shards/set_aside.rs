//! Sets aside rejected rows, which a correction of the receiver can make valid.

use super::Shard;
use super::request::Request;
use crate::protocol::Protocol;
use crate::response::Response;

impl<R: Protocol> Shard<R> {
    /// Sets aside the rows of a rejected request, before they leave their queue.
    pub(super) fn set_aside(&mut self, request: &Request<R>, _: &Response) -> impl Future<Output = ()> {
        self.context.main.counters.isolated.inc_by(request.built.kept_rows as u64);
        std::future::ready(())
    }
}
