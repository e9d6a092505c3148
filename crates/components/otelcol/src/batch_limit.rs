//! Passes the `send_batch_max_size` of batch processors to the exporters behind them.
//!
//! An exporter joins queued batches into requests. It cannot take the limit from the data, because a backlog
//! from disk or from another node never passes the running processor. Each processor therefore announces its
//! limit along the pipeline, with the call that finds the queues.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;

use hashbrown::HashMap;
use model::flow::Consume;
use otlp::{Kind, Otlp};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

/// A limit ends this long after its last announcement. At shutdown, processors stop before the exporters have
/// sent their backlog.
const LIMIT_TTL: Duration = Duration::from_secs(60);
/// Running processors announce their limit several times within this period.
const ANNOUNCEMENT_PERIOD: Duration = Duration::from_millis(250);
/// The longest wait for the limits. It matters only for an exporter that stops right after its start.
const MAX_WAIT: Duration = Duration::from_secs(5);

thread_local! {
    /// The announcement in progress. Transforms pass the call on synchronously, and need not know about it.
    static ANNOUNCED: RefCell<Option<(Kind, BatchLimit)>> = const { RefCell::new(None) };
}

/// The most items in a batch of one processor.
#[derive(Clone)]
pub(crate) struct BatchLimit {
    /// The processor's component ID.
    pub processor: Arc<str>,
    pub max_items: usize,
}

impl BatchLimit {
    /// Passes the limit to all exporters that the data of `outputs` reaches.
    pub fn announce(&self, outputs: &[impl Consume<Otlp>]) {
        for kind in Kind::ALL {
            ANNOUNCED.set(Some((kind, self.clone())));
            outputs.iter().for_each(|output| output.queues(kind, &mut |_| {}));
        }
        ANNOUNCED.set(None);
    }
}

/// The limits of the batch processors in front of one exporter.
pub(crate) struct BatchLimits {
    /// By signal and processor, so the configuration bounds their number.
    announcements: Mutex<HashMap<(Kind, Arc<str>), Announcement>>,
    created_at: Instant,
    /// Whether all processors have had time to announce their limit.
    is_complete: watch::Sender<bool>,
}

struct Announcement {
    max_items: usize,
    at: Instant,
}

impl BatchLimits {
    pub fn new() -> Self {
        Self {
            announcements: Mutex::default(),
            created_at: Instant::now(),
            is_complete: watch::Sender::new(false),
        }
    }

    /// Records the announcement that has caused a call of [`Consume::queues`], if there is one.
    pub fn receive(&self, kind: Kind) {
        // A connector passes the call on for the signal that it emits, which the processor has not batched.
        let announced = ANNOUNCED.with_borrow(|announced| announced.clone().filter(|(of, _)| *of == kind));
        let Some((_, BatchLimit { processor, max_items })) = announced else { return };

        self.announcements.lock().insert((kind, processor), Announcement { max_items, at: Instant::now() });
    }

    /// Returns the smallest limit for a signal, because a request can have the data of any processor.
    pub fn max_items(&self, kind: Kind) -> usize {
        let announcements = self.announcements.lock();
        let of_signal = announcements.iter().filter(|((of, _), _)| *of == kind);

        of_signal.map(|(_, announcement)| announcement.max_items).min().unwrap_or(usize::MAX)
    }

    /// Forgets the processors that were removed. The exporter calls this periodically while it runs, which
    /// it does only once the whole configuration is built.
    pub fn tick(&self) {
        self.announcements.lock().retain(|_, announcement| announcement.at.elapsed() < LIMIT_TTL);

        if self.created_at.elapsed() >= ANNOUNCEMENT_PERIOD {
            self.mark_complete();
        }
    }

    /// Returns false while a processor may not have been built yet.
    pub fn is_complete(&self) -> bool {
        *self.is_complete.borrow()
    }

    /// Notes that the pipelines are running.
    pub fn mark_complete(&self) {
        if !self.is_complete() {
            self.is_complete.send_replace(true);
        }
    }

    /// Waits until [`Self::is_complete`].
    pub async fn wait_until_complete(&self) {
        let mut changes = self.is_complete.subscribe();

        if timeout(MAX_WAIT, changes.wait_for(|is_complete| *is_complete)).await.is_err() {
            self.mark_complete();
        }
    }
}

#[cfg(test)]
mod tests {
    use model::flow::QueueControl;
    use otlp::Telemetry;

    use super::*;
    use crate::Consumer;

    struct Exporter(Arc<BatchLimits>);

    impl Consume<Otlp> for Exporter {
        fn consume(&self, _: Telemetry) {}

        fn queues(&self, kind: Kind, _: &mut dyn FnMut(&dyn QueueControl)) {
            self.0.receive(kind);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn smallest_current_limit_of_each_signal_applies() {
        let limits = Arc::new(BatchLimits::new());
        let input = Consumer::new("exporter");
        input.fill(Exporter(limits.clone()));
        let announce = |processor: &str, max_items, input: &Consumer| {
            BatchLimit { processor: processor.into(), max_items }.announce(std::slice::from_ref(input));
        };
        let current = || [Kind::Metrics, Kind::Logs].map(|kind| limits.max_items(kind));

        announce("metrics", 200, &input.only(Kind::Metrics));
        assert_eq!(current(), [200, usize::MAX]);

        announce("all", 3000, &input);
        announce("metrics", 1000, &input.only(Kind::Metrics));
        assert_eq!(current(), [1000, 3000]);

        tokio::time::advance(LIMIT_TTL).await;
        announce("all", 3000, &input);
        limits.tick();
        assert_eq!(current(), [3000, 3000]);
    }
}
