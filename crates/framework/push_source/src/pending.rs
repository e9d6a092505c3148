//! Lets a server delay its response until the samples of a request have reached their owners.

use std::collections::BTreeSet;

use tokio::sync::watch;

/// The pushed batches that are on their way from this node to another. Clones share them.
///
/// A sender's next request may reach any node, and would overtake them if the sender got its response first.
#[derive(Clone, Default)]
pub struct PendingPushes(watch::Sender<Tickets>);

#[derive(Default)]
struct Tickets {
    next: u64,
    open: BTreeSet<u64>,
}

/// Counts a batch as pending until it is dropped.
pub struct PushTicket {
    number: u64,
    pushes: PendingPushes,
}

impl PendingPushes {
    /// Returns when each batch that was pending at the first poll is in the queue of some node.
    pub async fn wait(&self) {
        let end = self.0.borrow().next;
        let is_done = |tickets: &Tickets| tickets.open.first().is_none_or(|first| *first >= end);

        // This value is a sender, so the channel stays open.
        let _ = self.0.subscribe().wait_for(is_done).await;
    }

    /// Counts one more batch as pending.
    #[must_use]
    pub fn begin(&self) -> PushTicket {
        let mut number = 0;
        self.0.send_if_modified(|tickets| {
            number = tickets.next;
            tickets.next += 1;
            tickets.open.insert(number);
            false
        });
        PushTicket { number, pushes: self.clone() }
    }
}

impl Drop for PushTicket {
    fn drop(&mut self) {
        self.pushes.0.send_if_modified(|tickets| {
            let was_first = tickets.open.first() == Some(&self.number);
            tickets.open.remove(&self.number);
            was_first
        });
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn wait_covers_all_earlier_batches_and_no_later_one() {
        let pushes = PendingPushes::default();
        let [first, second] = [pushes.begin(), pushes.begin()];
        let mut waiting = Box::pin(pushes.wait());
        assert_eq!((&mut waiting).now_or_never(), None);

        let _later = pushes.begin();
        drop(second);
        assert_eq!((&mut waiting).now_or_never(), None);

        drop(first);
        assert_eq!(waiting.now_or_never(), Some(()));
    }
}
