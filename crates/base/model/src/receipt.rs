//! Acknowledgements for sources that can resend their data.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use crate::throttle::{Handle, Pause, Throttle};

/// Accompanies data until it is safe.
///
/// Every component that stores part of the data holds a clone, and settles it once that part is delivered, on
/// disk, or dropped and counted. Dropping a clone without settling it reports the data as lost. A source that
/// cannot resend uses [`Receipt::default`].
#[derive(Clone, Default)]
pub struct Receipt(Option<Arc<Share>>);

/// Why data was dropped, for a sender that waits for the result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection {
    /// The HTTP status of the receiver's response, or zero if no response arrived.
    pub status: u16,
    /// The cause, without secrets.
    pub message: Arc<str>,
}

/// Called with whether all clones were settled, and with the first rejection.
type Done = Box<dyn FnOnce(bool, Option<Rejection>) + Send + Sync>;

impl Receipt {
    /// Creates a receipt that calls `done` once, when the last clone is gone. The argument is true if all
    /// clones were settled. `done` runs on the thread that releases the last clone, so it must not block or
    /// forward data.
    pub fn new(done: impl FnOnce(bool) + Send + Sync + 'static) -> Self {
        Self::with(false, Box::new(|is_safe, _| done(is_safe)))
    }

    /// Like [`Receipt::new`], for a source that can pass a rejection on to its sender.
    pub fn reporting(done: impl FnOnce(bool, Option<Rejection>) + Send + Sync + 'static) -> Self {
        Self::with(false, Box::new(done))
    }

    /// Like [`Receipt::new`], for a source that retains the data, such as a file, and continues reading
    /// without waiting.
    pub fn kept(done: impl FnOnce(bool) + Send + Sync + 'static) -> Self {
        Self::with(true, Box::new(|is_safe, _| done(is_safe)))
    }

    fn with(is_kept: bool, done: Done) -> Self {
        Self(Some(Arc::new(Share {
            settled: AtomicBool::new(true),
            rejection: OnceLock::new(),
            is_kept,
            done: Some(done),
            streams: Vec::new(),
            throttles: Vec::new(),
        })))
    }

    /// Edits a receipt that has no clones yet.
    fn edited(mut self, edit: impl FnOnce(&mut Share)) -> Self {
        if let Some(share) = self.0.as_mut().and_then(Arc::get_mut) {
            edit(share);
        }
        self
    }

    /// Lets stages pause the source with [`Receipt::pause_sources`]. Call it before the receipt is cloned.
    #[must_use]
    pub fn throttled_by(self, throttle: &Throttle) -> Self {
        self.edited(|share| share.throttles.push(throttle.handle()))
    }

    /// Combines one receipt per stream of a batch, in the order of the streams. A stage that buffers a line
    /// holds only [`Receipt::of_stream`], so the other streams are acknowledged without it.
    #[must_use]
    pub fn by_stream(streams: Vec<Self>) -> Self {
        if !streams.iter().any(Self::is_wanted) {
            return Self::default();
        }
        Self::with(streams.iter().all(Self::is_kept), Box::new(|_, _| {}))
            .edited(|share| share.streams = streams)
    }

    /// The narrowest receipt that covers a stream of the batch: the stream's own, or else this one.
    #[must_use]
    pub fn of_stream(&self, stream: u32) -> &Self {
        self.0.as_ref().and_then(|share| share.streams.get(stream as usize)).unwrap_or(self)
    }

    /// Pauses the sources of the data, if they have a [`Throttle`], until the guards are dropped.
    pub fn pause_sources(&self) -> impl Iterator<Item = Pause> {
        self.throttles().iter().filter_map(Handle::pause)
    }

    /// Whether a source of the data is paused.
    #[must_use]
    pub fn is_source_paused(&self) -> bool {
        self.throttles().iter().any(Handle::is_paused)
    }

    fn throttles(&self) -> &[Handle] {
        self.0.as_ref().map_or(&[], |share| &share.throttles)
    }

    /// Combines several receipts into one.
    #[must_use]
    pub fn of_all(receipts: impl IntoIterator<Item = Self>) -> Self {
        let mut wanted: Vec<Self> = receipts.into_iter().filter(Self::is_wanted).collect();
        if wanted.len() < 2 {
            return wanted.pop().unwrap_or_default();
        }
        let is_kept = wanted.iter().all(Self::is_kept);
        let mut throttles: Vec<Handle> = wanted.iter().flat_map(Self::throttles).cloned().collect();
        throttles.dedup_by(|a, b| a.is_same(b));
        let done = move |safe, rejection: Option<Rejection>| {
            if let Some(rejection) = rejection {
                wanted.iter().for_each(|receipt| receipt.reject(&rejection));
            }
            if safe {
                wanted.into_iter().for_each(Self::settle);
            }
        };
        Self::with(is_kept, Box::new(done)).edited(|share| share.throttles = throttles)
    }

    /// Acknowledges that this clone's part of the data is safe.
    pub fn settle(mut self) {
        // Take the share so that dropping `self` does not report a loss.
        drop(self.0.take());
    }

    /// Records why a part of the data was dropped. The clone must still be settled.
    pub fn reject(&self, rejection: &Rejection) {
        if let Some(share) = &self.0 {
            share.rejection.get_or_init(|| rejection.clone());
        }
    }

    /// Returns whether a source is waiting for the result.
    #[must_use]
    pub fn is_wanted(&self) -> bool {
        self.0.is_some()
    }

    /// Returns whether this receipt is from [`Receipt::kept`]. A crash does not lose its data, and no source
    /// blocks on it.
    #[must_use]
    pub fn is_kept(&self) -> bool {
        self.0.as_ref().is_some_and(|share| share.is_kept)
    }
}

impl Drop for Receipt {
    fn drop(&mut self) {
        if let Some(share) = &self.0 {
            share.settled.store(false, Ordering::Release);
        }
    }
}

impl fmt::Debug for Receipt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.is_wanted() { "Receipt" } else { "Receipt(untracked)" })
    }
}

/// The state shared by the clones of a receipt.
struct Share {
    settled: AtomicBool,
    rejection: OnceLock<Rejection>,
    is_kept: bool,
    done: Option<Done>,
    /// See [`Receipt::by_stream`].
    streams: Vec<Receipt>,
    throttles: Vec<Handle>,
}

impl Drop for Share {
    fn drop(&mut self) {
        if let Some(rejection) = self.rejection.get() {
            self.streams.iter().for_each(|stream| stream.reject(rejection));
        }
        if self.settled.load(Ordering::Acquire) {
            self.streams.drain(..).for_each(Receipt::settle);
        }
        if let Some(done) = self.done.take() {
            done(self.settled.load(Ordering::Acquire), self.rejection.take());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Mutex;

    fn receipt() -> (Receipt, Arc<Mutex<Vec<bool>>>) {
        let told = Arc::new(Mutex::new(Vec::new()));
        let to = told.clone();
        (Receipt::new(move |safe| to.lock().unwrap().push(safe)), told)
    }

    #[test]
    fn completes_when_last_clone_is_acknowledged() {
        let (first, told) = receipt();
        let second = first.clone();
        first.settle();
        assert!(told.lock().unwrap().is_empty());
        second.settle();
        assert_eq!(*told.lock().unwrap(), [true]);
    }

    #[test]
    fn dropped_clone_reports_loss() {
        let (first, told) = receipt();
        drop(first.clone());
        first.settle();
        assert_eq!(*told.lock().unwrap(), [false]);
        Receipt::default().settle();
    }

    #[test]
    fn a_rejection_reaches_only_sources_that_can_report_it() {
        let (sender, reported) = std::sync::mpsc::channel();
        let reporting = Receipt::reporting(move |safe, rejection| sender.send((safe, rejection)).unwrap());
        let (plain, of_plain) = receipt();
        let rejection = Rejection { status: 400, message: "invalid".into() };
        let both = Receipt::of_all([reporting, plain]);
        both.reject(&rejection);
        both.settle();
        assert_eq!(reported.recv().unwrap(), (true, Some(rejection)));
        assert_eq!(*of_plain.lock().unwrap(), [true]);
    }

    #[test]
    fn combined_receipt_completes_all_parts() {
        let ((first, of_first), (second, of_second)) = (receipt(), receipt());
        Receipt::of_all([first, Receipt::default(), second]).settle();
        assert_eq!((&*of_first.lock().unwrap(), &*of_second.lock().unwrap()), (&vec![true], &vec![true]));
        let ((first, of_first), (second, _)) = (receipt(), receipt());
        drop(Receipt::of_all([first, second]));
        assert_eq!(*of_first.lock().unwrap(), [false]);
        assert!(!Receipt::of_all([Receipt::default()]).is_wanted());
        assert!(Receipt::of_all([Receipt::kept(drop), Receipt::kept(drop)]).is_kept());
        assert!(!Receipt::of_all([Receipt::kept(drop), Receipt::new(drop)]).is_kept());
    }
}
