//! Read access to the component state that `collector explain` cannot derive from arguments.

use std::collections::{BTreeMap, HashSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use component::Setup;
use model::source_state::SourceId;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

use crate::operator::view::MonitorView;

/// How long a request waits for a component that is reconciling its monitors.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// A request for the monitors of a component.
pub(crate) type MonitorRequest = oneshot::Sender<Vec<MonitorView>>;

/// A component that limits series.
pub(crate) trait SeriesLimit: Send + Sync {
    /// Returns the hashes of the series of a source that are currently dropped.
    fn rejected_series(&self, source: SourceId) -> HashSet<u64>;

    /// Returns a budget that currently drops series of a source.
    fn exceeded_budget(&self, source: SourceId) -> Option<ExceededBudget>;
}

/// A budget that drops series.
pub(crate) struct ExceededBudget {
    /// The value of the limit's label.
    pub(crate) value: Arc<str>,
    pub(crate) max_series: u64,
}

/// The inspectable components of a node, by ID. Clones share them.
#[derive(Clone, Default)]
pub struct Inspection {
    operators: Arc<Mutex<BTreeMap<String, mpsc::Sender<MonitorRequest>>>>,
    limits: Arc<Mutex<BTreeMap<String, Weak<dyn SeriesLimit>>>>,
}

impl Inspection {
    /// Registers a `prometheus.operator.*` component until it drops the returned receiver.
    pub(crate) fn register_operator(setup: &Setup) -> mpsc::Receiver<MonitorRequest> {
        let (sender, requests) = mpsc::channel(1);

        if let Some(inspection) = setup.services().get::<Self>() {
            let mut operators = inspection.operators.lock();
            operators.retain(|_, operator| !operator.is_closed());
            operators.insert(setup.id().to_owned(), sender);
        }
        requests
    }

    /// Registers a limit for as long as it exists.
    pub(crate) fn register_limit(setup: &Setup, limit: Arc<dyn SeriesLimit>) {
        let Some(inspection) = setup.services().get::<Self>() else { return };

        let mut limits = inspection.limits.lock();
        limits.retain(|_, limit| limit.strong_count() > 0);
        limits.insert(setup.id().to_owned(), Arc::downgrade(&limit));
    }

    /// Returns a budget of any limit that currently drops series of a source.
    pub(crate) fn exceeded_budget(&self, source: SourceId) -> Option<ExceededBudget> {
        let limits: Vec<_> = self.limits.lock().values().filter_map(Weak::upgrade).collect();
        limits.iter().find_map(|limit| limit.exceeded_budget(source))
    }

    /// Returns the monitors of a `prometheus.operator.*` component, or `None` if it does not respond.
    pub async fn monitors(&self, id: &str) -> Option<Vec<MonitorView>> {
        let operator = self.operators.lock().get(id).cloned()?;
        let (request, response) = oneshot::channel();

        let exchange = async {
            operator.send(request).await.ok()?;
            response.await.ok()
        };
        tokio::time::timeout(REQUEST_TIMEOUT, exchange).await.ok()?
    }

    /// Returns the hashes of the series of a source that a `prometheus.limit` currently drops.
    #[must_use]
    pub fn rejected_series(&self, id: &str, source: SourceId) -> HashSet<u64> {
        let limit = self.limits.lock().get(id).and_then(Weak::upgrade);
        limit.map(|limit| limit.rejected_series(source)).unwrap_or_default()
    }
}
