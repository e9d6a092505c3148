//! Passes the settings of batch processors to the exporters behind them.
//!
//! An exporter joins queued batches into requests. It cannot take the limit from the data, because a backlog
//! from disk or from another node never passes the running processor. Each processor therefore walks to its
//! exporters whenever the pipelines are wired.

use std::sync::{Arc, Weak};

use component::{Setup, WiringListener};
use model::flow::{BatchLimitGuard, Downstream as _, Exporter};
use model::flow::{BatchSettings, BatchTarget};
use otlp::Kind;
use parking_lot::Mutex;
use tokio::sync::SetOnce;

use crate::Consumer;

/// The settings of one processor. They apply to the exporters behind `outputs` until this is dropped.
pub(crate) struct BatchLimit {
    pub settings: BatchSettings,
    outputs: Vec<Consumer>,
    guards: Mutex<Vec<BatchLimitGuard>>,
}

impl BatchLimit {
    pub fn new(settings: BatchSettings, outputs: Vec<Consumer>, setup: &Setup) -> Arc<Self> {
        let limit = Arc::new(Self { settings, outputs, guards: Mutex::default() });

        // Data can reach the exporters before the load is complete.
        limit.wired();
        setup.listen_to_wiring(&limit);
        limit
    }
}

impl WiringListener for BatchLimit {
    fn wired(&self) {
        let mut guards = Vec::new();
        for output in &self.outputs {
            guards.extend(Kind::ALL.into_iter().flat_map(|kind| output.limit_batches(kind, self.settings)));
        }
        *self.guards.lock() = guards;
    }
}

/// The limits of the batch processors in front of one exporter.
#[derive(Default)]
pub(crate) struct BatchLimits {
    by_kind: [SignalLimits; Kind::ALL.len()],
    /// Set once all processors have passed their limit.
    complete: SetOnce<()>,
}

/// The limits for one signal, each with a reference to its guard.
#[derive(Default)]
struct SignalLimits(Mutex<Vec<(BatchSettings, Weak<()>)>>);

impl Exporter for SignalLimits {
    fn limit_batches(&self, settings: BatchSettings) -> BatchLimitGuard {
        let guard = BatchLimitGuard::default();
        self.0.lock().push((settings, guard.downgrade()));
        guard
    }
}

impl BatchLimits {
    pub fn new(setup: &Setup) -> Arc<Self> {
        let limits = Arc::new(Self::default());
        setup.listen_to_wiring(&limits);
        limits
    }

    /// Returns the exporter as a walk for one signal finds it.
    pub fn of(&self, kind: Kind) -> &dyn Exporter {
        &self.by_kind[kind as usize]
    }

    /// Returns the smallest limit for a signal, because a request can have the data of any processor.
    pub fn max_items(&self, kind: Kind) -> usize {
        let limits = self.by_kind[kind as usize].0.lock();
        limits.iter().map(|(settings, _)| settings.max_items).min().unwrap_or(usize::MAX)
    }

    /// Returns the target of the processor that waits least.
    pub fn target(&self, kind: Kind) -> BatchTarget {
        let limits = self.by_kind[kind as usize].0.lock();
        limits
            .iter()
            .map(|(settings, _)| settings.target)
            .min_by_key(|target| target.timeout)
            .unwrap_or_default()
    }

    /// Returns false while a processor may not have been built yet.
    pub fn is_complete(&self) -> bool {
        self.complete.initialized()
    }

    /// Notes that the pipelines are running.
    pub fn mark_complete(&self) {
        let _is_first = self.complete.set(()).is_ok();
    }

    /// Waits until [`Self::is_complete`].
    pub async fn wait_until_complete(&self) {
        self.complete.wait().await;
    }
}

impl WiringListener for BatchLimits {
    /// Withdrawn limits end only here, so an exporter that is stopping keeps them for its backlog.
    fn wired(&self) {
        for limits in &self.by_kind {
            limits.0.lock().retain(|(_, guard)| guard.strong_count() > 0);
        }
        self.mark_complete();
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use component::Services;
    use model::flow::{Consume, Visitor};
    use otlp::{Otlp, Telemetry};

    use super::*;

    struct Input(Arc<BatchLimits>);

    impl Consume<Otlp> for Input {
        fn consume(&self, _: Telemetry) {}

        fn walk(&self, kind: Kind, visitor: &mut dyn Visitor) {
            visitor.exporter(self.0.of(kind));
        }
    }

    #[test]
    fn smallest_current_limit_of_each_signal_applies() {
        let setup = Setup::detached("x", Path::new("/nowhere"), Services::default());
        let limits = BatchLimits::new(&setup);
        let input = Consumer::new("exporter");
        input.fill(Input(limits.clone()));
        let limit = |max_items, input: Consumer| {
            BatchLimit::new(BatchSettings { max_items, target: BatchTarget::default() }, vec![input], &setup)
        };
        let current = || [Kind::Metrics, Kind::Logs].map(|kind| limits.max_items(kind));

        let metrics = limit(200, input.only(Kind::Metrics));
        assert_eq!(current(), [200, usize::MAX]);

        let _all = limit(3000, input.clone());
        let raised = limit(1000, input.only(Kind::Metrics));
        drop(metrics);
        limits.wired();
        assert_eq!(current(), [1000, 3000]);

        drop(raised);
        assert_eq!(current(), [1000, 3000], "an exporter that is stopping keeps its limits");
        limits.wired();
        assert_eq!(current(), [3000, 3000]);
    }
}
