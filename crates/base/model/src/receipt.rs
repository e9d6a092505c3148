//! Acknowledgements for sources that can resend their data.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use crate::throttle::{PauseGuard, Throttle, ThrottleHandle};

/// Accompanies data until it is safe.
///
/// Every component that stores part of the data holds a clone, and acknowledges it once that part is
/// delivered, on disk, or dropped and counted. Dropping an unacknowledged clone reports the data as lost. A
/// source that cannot resend uses [`Receipt::default`], which is a null pointer and costs nothing to clone or
/// drop. Data that is derived from other data carries the receipt of that input.
#[derive(Clone, Default)]
pub struct Receipt(Option<Arc<ReceiptState>>);

/// Why data was dropped, for a sender that waits for the result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DropCause {
    /// The HTTP status of the receiver's response, or zero if no response arrived.
    pub status: u16,
    /// The cause, without secrets.
    pub message: Arc<str>,
    /// Whether a queue was full. Other queues may have the data.
    pub is_overflow: bool,
}

impl DropCause {
    /// A component or a receiver has rejected the data itself.
    pub fn new(status: u16, message: impl Into<Arc<str>>) -> Self {
        Self { status, message: message.into(), is_overflow: false }
    }

    /// A queue had no capacity for the data.
    pub fn overflow(message: impl Into<Arc<str>>) -> Self {
        Self { is_overflow: true, ..Self::new(503, message) }
    }
}

/// Called with whether all clones were acknowledged, and with the first rejection.
type CompletionCallback = Box<dyn FnOnce(bool, Option<DropCause>) + Send + Sync>;

impl Receipt {
    /// Creates a receipt that calls `done` once, when the last clone is gone. The argument is true if all
    /// clones were acknowledged. `done` runs on the thread that releases the last clone, so it must not block
    /// or forward data.
    pub fn new(done: impl FnOnce(bool) + Send + Sync + 'static) -> Self {
        Self::with_callback(Source::Continues, Box::new(|is_safe, _| done(is_safe)))
    }

    /// Like [`Receipt::new`], for a source whose sender waits for the result. Such data passes batching without
    /// delay, and queues write it to disk at once.
    pub fn awaited(done: impl FnOnce(bool, Option<DropCause>) + Send + Sync + 'static) -> Self {
        Self::with_callback(Source::Waits, Box::new(done))
    }

    /// Marks the receipt of a source that passes any rejection on to its sender. Call it before the receipt is
    /// cloned.
    #[must_use]
    pub fn reporting_rejections(self) -> Self {
        self.modified(|state| state.reports_rejection = true)
    }

    /// Like [`Receipt::new`], for a source that retains the data, such as a file, and continues reading
    /// without waiting.
    pub fn replayable(done: impl FnOnce(bool) + Send + Sync + 'static) -> Self {
        Self::with_callback(Source::Retains, Box::new(|is_safe, _| done(is_safe)))
    }

    fn with_callback(source: Source, done: CompletionCallback) -> Self {
        Self(Some(Arc::new(ReceiptState {
            acknowledged: AtomicBool::new(true),
            rejection: OnceLock::new(),
            reports_rejection: false,
            source,
            done: Some(done),
            streams: Vec::new(),
            throttles: Vec::new(),
        })))
    }

    /// Edits a receipt that has no clones yet.
    fn modified(mut self, edit: impl FnOnce(&mut ReceiptState)) -> Self {
        if let Some(state) = self.0.as_mut().and_then(Arc::get_mut) {
            edit(state);
        }
        self
    }

    /// Lets stages pause the source with [`Receipt::pause_sources`]. Call it before the receipt is cloned.
    #[must_use]
    pub fn throttled_by(self, throttle: &Throttle) -> Self {
        self.modified(|state| state.throttles.push(throttle.handle()))
    }

    /// Combines one receipt per stream of a batch, in the order of the streams. A stage that buffers a line
    /// holds only [`Receipt::for_stream`], so the other streams are acknowledged without it.
    #[must_use]
    pub fn by_stream(streams: Vec<Self>) -> Self {
        if !streams.iter().any(Self::is_tracked) {
            return Self::default();
        }
        Self::with_callback(Source::of_all(&streams), Box::new(|_, _| {}))
            .modified(|state| state.streams = streams)
    }

    /// The narrowest receipt that covers a stream of the batch: the stream's own, or else this one.
    #[must_use]
    pub fn for_stream(&self, stream: u32) -> &Self {
        self.0.as_ref().and_then(|state| state.streams.get(stream as usize)).unwrap_or(self)
    }

    /// Pauses the sources of the data, if they have a [`Throttle`], until the guards are dropped.
    pub fn pause_sources(&self) -> impl Iterator<Item = PauseGuard> {
        self.throttles().iter().filter_map(ThrottleHandle::pause)
    }

    /// Whether a source of the data is paused.
    #[must_use]
    pub fn is_source_paused(&self) -> bool {
        self.throttles().iter().any(ThrottleHandle::is_paused)
    }

    fn throttles(&self) -> &[ThrottleHandle] {
        self.0.as_ref().map_or(&[], |state| &state.throttles)
    }

    /// Combines several receipts into one.
    #[must_use]
    pub fn combine(receipts: impl IntoIterator<Item = Self>) -> Self {
        let mut tracked: Vec<Self> = receipts.into_iter().filter(Self::is_tracked).collect();
        if tracked.len() < 2 {
            return tracked.pop().unwrap_or_default();
        }
        let source = Source::of_all(&tracked);
        let reports_rejection = tracked.iter().any(Self::reports_rejection);
        let mut throttles: Vec<ThrottleHandle> = tracked.iter().flat_map(Self::throttles).cloned().collect();
        throttles.dedup_by(|a, b| a.is_same(b));
        let done = move |safe, rejection: Option<DropCause>| {
            if let Some(rejection) = rejection {
                tracked.iter().for_each(|receipt| receipt.reject(&rejection));
            }
            if safe {
                tracked.into_iter().for_each(Self::acknowledge);
            }
        };
        Self::with_callback(source, Box::new(done)).modified(|state| {
            state.throttles = throttles;
            state.reports_rejection = reports_rejection;
        })
    }

    /// Acknowledges that this clone's part of the data is safe.
    pub fn acknowledge(mut self) {
        // Take the shared state so that dropping `self` does not report a loss.
        drop(self.0.take());
    }

    /// Records why a part of the data was dropped. The clone must still be acknowledged.
    pub fn reject(&self, rejection: &DropCause) {
        if let Some(state) = &self.0 {
            state.rejection.get_or_init(|| rejection.clone());
        }
    }

    /// Returns whether a rejection reaches a sender, which may then send all of the data again.
    #[must_use]
    pub fn reports_rejection(&self) -> bool {
        self.0.as_ref().is_some_and(|state| state.reports_rejection)
    }

    /// Returns whether a source gets the result.
    #[must_use]
    pub fn is_tracked(&self) -> bool {
        self.0.is_some()
    }

    /// Returns whether this receipt is from [`Receipt::awaited`].
    #[must_use]
    pub fn is_awaited(&self) -> bool {
        self.0.as_ref().is_some_and(|state| state.source == Source::Waits)
    }

    /// Returns the receipt for a buffer that exists to wait, such as that of an unfinished record. A sender
    /// must not wait for it, so its clone is acknowledged now.
    #[must_use]
    pub fn unless_awaited(self) -> Self {
        if self.is_awaited() {
            self.acknowledge();
            return Self::default();
        }
        self
    }

    /// Returns whether this receipt is from [`Receipt::replayable`]. A crash does not lose its data, and no
    /// source blocks on it.
    #[must_use]
    pub fn is_replayable(&self) -> bool {
        self.0.as_ref().is_some_and(|state| state.source == Source::Retains)
    }
}

impl Drop for Receipt {
    fn drop(&mut self) {
        if let Some(state) = &self.0 {
            state.acknowledged.store(false, Ordering::Release);
        }
    }
}

impl fmt::Debug for Receipt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.is_tracked() { "Receipt" } else { "Receipt(untracked)" })
    }
}

/// What the source does until its data is safe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Source {
    /// It continues, and can read the data again.
    Retains,
    Continues,
    /// It delays the response to its sender.
    Waits,
}

impl Source {
    /// Combined data is awaited if any of its parts is, and retained only if all are.
    fn of_all(receipts: &[Receipt]) -> Self {
        if receipts.iter().any(Receipt::is_awaited) {
            Self::Waits
        } else if receipts.iter().all(Receipt::is_replayable) {
            Self::Retains
        } else {
            Self::Continues
        }
    }
}

/// The receipts of a queued payload. Its clones share them, so that each is acknowledged once.
#[derive(Clone, Debug, Default)]
pub struct SharedReceipts {
    receipts: Option<Arc<parking_lot::Mutex<Vec<Receipt>>>>,
    is_awaited: bool,
}

impl SharedReceipts {
    /// For a payload without receipts.
    pub const NONE: Self = Self { receipts: None, is_awaited: false };

    /// Keeps those of `receipts` that are tracked.
    pub fn new(receipts: impl IntoIterator<Item = Receipt>) -> Self {
        let tracked = Vec::from_iter(receipts.into_iter().filter(Receipt::is_tracked));
        let is_awaited = tracked.iter().any(Receipt::is_awaited);

        Self { receipts: (!tracked.is_empty()).then(|| Arc::new(tracked.into())), is_awaited }
    }

    /// Returns whether the payload was queued with any receipt.
    #[must_use]
    pub const fn is_tracked(&self) -> bool {
        self.receipts.is_some()
    }

    /// Returns whether any of those receipts [is awaited](Receipt::is_awaited).
    #[must_use]
    pub const fn is_awaited(&self) -> bool {
        self.is_awaited
    }

    /// Acknowledges the receipts, unless that has been done.
    pub fn acknowledge(&self) {
        let taken = self.receipts.as_ref().map(|receipts| std::mem::take(&mut *receipts.lock()));
        taken.into_iter().flatten().for_each(Receipt::acknowledge);
    }

    /// Passes a rejection to the receipts that have not been acknowledged.
    pub fn reject(&self, rejection: &DropCause) {
        if let Some(receipts) = &self.receipts {
            receipts.lock().iter().for_each(|receipt| receipt.reject(rejection));
        }
    }
}

/// Receipts are not part of a payload's content.
impl PartialEq for SharedReceipts {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for SharedReceipts {}

/// The state shared by the clones of a receipt.
struct ReceiptState {
    acknowledged: AtomicBool,
    rejection: OnceLock<DropCause>,
    reports_rejection: bool,
    source: Source,
    /// Taken when the last clone is gone.
    done: Option<CompletionCallback>,
    /// See [`Receipt::by_stream`].
    streams: Vec<Receipt>,
    throttles: Vec<ThrottleHandle>,
}

impl Drop for ReceiptState {
    fn drop(&mut self) {
        if let Some(rejection) = self.rejection.get() {
            self.streams.iter().for_each(|stream| stream.reject(rejection));
        }
        if self.acknowledged.load(Ordering::Acquire) {
            self.streams.drain(..).for_each(Receipt::acknowledge);
        }
        if let Some(done) = self.done.take() {
            done(self.acknowledged.load(Ordering::Acquire), self.rejection.take());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Mutex;

    fn receipt() -> (Receipt, Arc<Mutex<Vec<bool>>>) {
        let results = Arc::new(Mutex::new(Vec::new()));
        let shared_results = results.clone();
        (Receipt::new(move |safe| shared_results.lock().unwrap().push(safe)), results)
    }

    #[test]
    fn completes_when_last_clone_is_acknowledged() {
        let (first, results) = receipt();
        let second = first.clone();
        first.acknowledge();
        assert!(results.lock().unwrap().is_empty());
        second.acknowledge();
        assert_eq!(*results.lock().unwrap(), [true]);
    }

    #[test]
    fn dropped_clone_reports_loss() {
        let (first, results) = receipt();
        drop(first.clone());
        first.acknowledge();
        assert_eq!(*results.lock().unwrap(), [false]);
        Receipt::default().acknowledge();
    }

    #[test]
    fn a_rejection_reaches_only_sources_that_can_report_it() {
        let (sender, reported) = std::sync::mpsc::channel();
        let reporting = Receipt::awaited(move |safe, rejection| sender.send((safe, rejection)).unwrap())
            .reporting_rejections();
        let (plain, plain_results) = receipt();
        let rejection = DropCause::new(400, "invalid");
        let both = Receipt::combine([reporting, plain]);
        both.reject(&rejection);
        both.acknowledge();
        assert_eq!(reported.recv().unwrap(), (true, Some(rejection)));
        assert_eq!(*plain_results.lock().unwrap(), [true]);
    }

    #[test]
    fn combined_receipt_completes_all_parts() {
        let ((first, first_results), (second, second_results)) = (receipt(), receipt());
        Receipt::combine([first, Receipt::default(), second]).acknowledge();
        assert_eq!(
            (&*first_results.lock().unwrap(), &*second_results.lock().unwrap()),
            (&vec![true], &vec![true])
        );
        let ((first, first_results), (second, _)) = (receipt(), receipt());
        drop(Receipt::combine([first, second]));
        assert_eq!(*first_results.lock().unwrap(), [false]);
        assert!(!Receipt::combine([Receipt::default()]).is_tracked());
        assert!(Receipt::combine([Receipt::replayable(drop), Receipt::replayable(drop)]).is_replayable());
        assert!(!Receipt::combine([Receipt::replayable(drop), Receipt::new(drop)]).is_replayable());
    }
}
