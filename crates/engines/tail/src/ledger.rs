//! Tracks forwarded data until it is acknowledged. The position of a source is the end of its longest
//! acknowledged prefix.

use std::collections::VecDeque;
use std::sync::Arc;

use model::{Receipt, Throttle};
use parking_lot::Mutex;

/// The outstanding tickets of a source, in order. `P` is the position type.
pub struct Ledger<P>(Arc<Mutex<Inner<P>>>);

struct Inner<P> {
    safe: P,
    /// The end of each outstanding part, and whether it is acknowledged.
    open: VecDeque<(P, bool)>,
    /// The number of the first outstanding part.
    first: u64,
    /// Whether a part was lost, so that all outstanding parts must be forwarded again.
    is_lost: bool,
    throttle: Throttle,
}

impl<P: Clone + Send + 'static> Ledger<P> {
    /// Creates a ledger in which everything before `safe` is acknowledged.
    pub fn new(safe: P) -> Self {
        // Keep the allocation small, because thousands of files may have one part each.
        let open = VecDeque::with_capacity(1);
        let throttle = Throttle::default();
        Self(Arc::new(Mutex::new(Inner { safe, open, first: 0, is_lost: false, throttle })))
    }

    /// Returns a receipt for the next part, which ends at `end`.
    pub fn receipt(&self, end: P) -> Receipt {
        let ticket = self.ticket(end);
        Receipt::new(move |is_safe| ticket.settle(is_safe)).throttled_by(&self.0.lock().throttle)
    }

    /// Like [`Ledger::receipt`], for data that stays in its file: see [`Receipt::kept`].
    pub(crate) fn kept_receipt(&self, end: P) -> Receipt {
        let ticket = self.ticket(end);
        Receipt::kept(move |is_safe| ticket.settle(is_safe)).throttled_by(&self.0.lock().throttle)
    }

    /// Whether a stage has paused the source because it still delays earlier lines.
    pub fn is_paused(&self) -> bool {
        self.0.lock().throttle.is_paused()
    }

    fn ticket(&self, end: P) -> Ticket<P> {
        let mut inner = self.0.lock();
        let number = inner.first + inner.open.len() as u64;
        inner.open.push_back((end, false));
        Ticket { ledger: self.0.clone(), number }
    }

    /// Returns the position up to which everything is acknowledged.
    pub fn safe(&self) -> P {
        self.0.lock().safe.clone()
    }

    /// Returns the position up to which data was forwarded.
    pub fn end(&self) -> P {
        let inner = self.0.lock();
        inner.open.back().map_or(&inner.safe, |(end, _)| end).clone()
    }

    /// Returns whether no part is outstanding.
    pub fn is_settled(&self) -> bool {
        self.0.lock().open.is_empty()
    }

    /// If a part was lost, discards the outstanding parts and returns the position to resume from.
    pub fn take_lost(&self) -> Option<P> {
        let mut inner = self.0.lock();
        if !std::mem::take(&mut inner.is_lost) {
            return None;
        }
        inner.first += inner.open.len() as u64;
        inner.open.clear();
        Some(inner.safe.clone())
    }
}

/// An outstanding part.
struct Ticket<P> {
    ledger: Arc<Mutex<Inner<P>>>,
    number: u64,
}

impl<P> Ticket<P> {
    fn settle(self, is_safe: bool) {
        self.ledger.lock().settle(self.number, is_safe);
    }
}

impl<P> Inner<P> {
    fn settle(&mut self, number: u64, is_safe: bool) {
        // Ignore tickets from before a loss.
        let Some(at) = number.checked_sub(self.first) else { return };
        let Some(ticket) = self.open.get_mut(at as usize) else { return };
        ticket.1 = is_safe;
        self.is_lost |= !is_safe;
        while let Some((end, _)) = self.open.pop_front_if(|(_, is_safe)| *is_safe) {
            self.safe = end;
            self.first += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn position_is_the_end_of_the_acknowledged_prefix() {
        let ledger = Ledger::new(0);
        let [a, b, c] = [1, 2, 3].map(|end| ledger.receipt(end));
        b.settle();
        assert_eq!(ledger.safe(), 0);
        a.settle();
        assert_eq!((ledger.safe(), ledger.is_settled()), (2, false));
        c.settle();
        assert_eq!((ledger.safe(), ledger.is_settled()), (3, true));
    }

    #[test]
    fn loss_rewinds_the_source_and_ignores_late_receipts() {
        let ledger = Ledger::new(0);
        let [a, b, c] = [1, 2, 3].map(|end| ledger.receipt(end));
        a.settle();
        drop(b);
        assert_eq!((ledger.take_lost(), ledger.take_lost()), (Some(1), None));
        let again = ledger.receipt(2);
        c.settle();
        assert_eq!(ledger.safe(), 1);
        again.settle();
        assert_eq!(ledger.safe(), 2);
    }
}
