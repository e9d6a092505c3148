//! Sets aside rejected rows, which a correction of the receiver can make valid.

use super::Shard;
use super::request::Request;
use crate::dead_letters::Letter;
use crate::protocol::Protocol;
use crate::response::Response;

impl<R: Protocol> Shard<R> {
    /// Sets aside the rows of a rejected request, before they leave their queue.
    pub(super) async fn set_aside(&mut self, request: &Request<R>, response: &Response) {
        let payloads = request.slices.iter().map(|slice| self.payload_of(slice));
        let letters =
            payloads.map(|payload| Letter::new(&*self.context.protocol, payload, response)).collect();

        let main = &self.context.main;
        main.dead_letter_store.append(letters).await;
        main.counters.isolated.inc_by(request.built.kept_rows as u64);
    }
}
