//! A component's own metrics, registered by name. Registering a name again, as after a reload, returns the
//! same metric:
//!
//! ```
//! let metrics = self_metrics::Metrics::detached();
//! metrics.counter("lines_total", "Number of lines received.")?.inc();
//! metrics.counter("lines_total", "Number of lines received.")?.inc();
//! let endpoint = metrics.with_labels([("url", "http://loki")]);
//! endpoint.gauge("queue_bytes", "Size of the queue in bytes.")?.set(5);
//! assert!(metrics.text().contains("lines_total 2\n"));
//! assert!(metrics.text().contains("queue_bytes{url=\"http://loki\"} 5\n"));
//! drop(endpoint);
//! assert!(!metrics.text().contains("queue_bytes"));
//! # Ok::<(), self_metrics::Error>(())
//! ```

mod account;
mod loss_cause;

use std::any::Any;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use parking_lot::Mutex;
pub use prometheus::Error;

pub use crate::account::{AccountEntry, Counted, Fate, ItemTotals, NodeTotals, items};
pub use crate::loss_cause::LossCause;
use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{
    Encoder as _, GaugeVec, Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge,
    Opts, Registry, TextEncoder,
};

/// A set of metrics with common labels. Clones share the set, and dropping the last clone unregisters its
/// metrics.
#[derive(Clone)]
pub struct Metrics(Arc<MetricSet>);

struct MetricSet {
    account: ItemTotals,
    registry: Registry,
    labels: HashMap<String, String>,
    registered: Mutex<BTreeMap<String, RegisteredMetric>>,
}

struct RegisteredMetric {
    metric: Box<dyn Any + Send>,
    collector: Box<dyn Collector>,
}

impl Metrics {
    /// Creates a set that registers its metrics in `registry`.
    #[must_use]
    pub fn new(registry: Registry) -> Self {
        Self::with_account(registry, ItemTotals::default())
    }

    /// Like [`Metrics::new`], for a component whose items `account` counts.
    #[must_use]
    pub fn with_account(registry: Registry, account: ItemTotals) -> Self {
        Self(Arc::new(MetricSet { account, registry, labels: HashMap::new(), registered: Mutex::default() }))
    }

    /// Returns the account of the component's items.
    #[must_use]
    pub fn account(&self) -> &ItemTotals {
        &self.0.account
    }

    /// Like [`Metrics::counter`], for lost items. The account gets them as `loss`.
    ///
    /// # Errors
    /// See [`Metrics::counter`].
    pub fn loss_counter(&self, name: &str, help: &str, loss: AccountEntry) -> Result<IntCounter, Error> {
        self.counter(name, help).inspect(|counter| self.0.account.track(loss, counter))
    }

    /// Like [`Metrics::loss_counter`], for each combination of `labels`.
    ///
    /// # Errors
    /// See [`Metrics::counter`].
    pub fn loss_counters(
        &self,
        name: &str,
        help: &str,
        labels: &[&str],
        loss: AccountEntry,
    ) -> Result<IntCounterVec, Error> {
        self.counters(name, help, labels).inspect(|counters| self.0.account.track(loss, counters))
    }

    /// Creates a set with a private registry, for tests.
    #[must_use]
    pub fn detached() -> Self {
        Self::new(Registry::new())
    }

    /// Creates a set with additional labels for a part of the component, such as an endpoint. Its metrics are
    /// unregistered when it is dropped.
    #[must_use]
    pub fn with_labels<'a>(&self, labels: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        let extra = labels.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned()));
        let labels = self.0.labels.clone().into_iter().chain(extra).collect();
        let (account, registry) = (self.0.account.clone(), self.0.registry.clone());
        Self(Arc::new(MetricSet { account, registry, labels, registered: Mutex::default() }))
    }

    /// Returns the registry that exposes the metrics.
    #[must_use]
    pub fn registry(&self) -> &Registry {
        &self.0.registry
    }

    /// Returns a counter, registering it if necessary.
    ///
    /// # Errors
    /// Returns an error if the name is invalid or belongs to a different metric.
    pub fn counter(&self, name: &str, help: &str) -> Result<IntCounter, Error> {
        self.custom(name, help, IntCounter::with_opts)
    }

    /// A counter for each combination of `labels`.
    ///
    /// # Errors
    /// See [`Metrics::counter`].
    pub fn counters(&self, name: &str, help: &str, labels: &[&str]) -> Result<IntCounterVec, Error> {
        self.custom(name, help, |opts| IntCounterVec::new(opts, labels))
    }

    /// A gauge.
    ///
    /// # Errors
    /// See [`Metrics::counter`].
    pub fn gauge(&self, name: &str, help: &str) -> Result<IntGauge, Error> {
        self.custom(name, help, IntGauge::with_opts)
    }

    /// A gauge for each combination of `labels`.
    ///
    /// # Errors
    /// See [`Metrics::counter`].
    pub fn gauges(&self, name: &str, help: &str, labels: &[&str]) -> Result<GaugeVec, Error> {
        self.custom(name, help, |opts| GaugeVec::new(opts, labels))
    }

    /// A histogram of seconds, with the default buckets of Prometheus.
    ///
    /// # Errors
    /// See [`Metrics::counter`].
    pub fn histogram(&self, name: &str, help: &str) -> Result<Histogram, Error> {
        self.custom(name, help, |opts| Histogram::with_opts(HistogramOpts::from(opts)))
    }

    /// A histogram for each combination of `labels`.
    ///
    /// # Errors
    /// See [`Metrics::counter`].
    pub fn histograms(
        &self,
        name: &str,
        help: &str,
        labels: &[&str],
        buckets: &[f64],
    ) -> Result<HistogramVec, Error> {
        self.custom(name, help, |opts| {
            HistogramVec::new(HistogramOpts::from(opts).buckets(buckets.to_vec()), labels)
        })
    }

    /// Registers a counter whose value is obtained from `read` at collection time. If it is registered again
    /// with a source that counts from zero, it continues from its previous value.
    ///
    /// # Errors
    /// See [`Metrics::counter`].
    pub fn read_counter(
        &self,
        name: &str,
        help: &str,
        read: impl Fn() -> u64 + Send + 'static,
    ) -> Result<(), Error> {
        let mut last = 0;
        let update = move |counter: &IntCounter| {
            let current = read();
            counter.inc_by(current.saturating_sub(last));
            last = current;
        };
        self.custom(name, help, |opts| CallbackMetric::new(IntCounter::with_opts(opts)?))?
            .set_callback(Box::new(update));
        Ok(())
    }

    /// Registers a gauge whose value is obtained from `read` at collection time.
    ///
    /// # Errors
    /// See [`Metrics::counter`].
    pub fn read_gauge(
        &self,
        name: &str,
        help: &str,
        read: impl Fn() -> i64 + Send + 'static,
    ) -> Result<(), Error> {
        let update = move |gauge: &IntGauge| gauge.set(read());
        self.custom(name, help, |opts| CallbackMetric::new(IntGauge::with_opts(opts)?))?
            .set_callback(Box::new(update));
        Ok(())
    }

    /// Renders the metrics in the Prometheus text format.
    #[must_use]
    pub fn text(&self) -> String {
        let mut text = Vec::new();
        match TextEncoder::new().encode(&self.0.registry.gather(), &mut text) {
            Ok(()) => String::from_utf8_lossy(&text).into_owned(),
            Err(error) => format!("# {error}\n"),
        }
    }

    /// Returns a metric of any type, creating it with `make` unless one with this name exists.
    ///
    /// # Errors
    /// See [`Metrics::counter`].
    pub fn custom<M: Collector + Clone + 'static>(
        &self,
        name: &str,
        help: &str,
        make: impl FnOnce(Opts) -> Result<M, Error>,
    ) -> Result<M, Error> {
        let mut registered = self.0.registered.lock();
        if let Some(registered) = registered.get(name) {
            let type_conflict =
                || Error::Msg(format!("{name} is already registered as a different metric type"));
            return registered.metric.downcast_ref::<M>().cloned().ok_or_else(type_conflict);
        }
        let metric = make(Opts::new(name, help).const_labels(self.0.labels.clone()))?;
        self.0.registry.register(Box::new(metric.clone()))?;
        let (boxed, collector) = (Box::new(metric.clone()), Box::new(metric.clone()));
        registered.insert(name.to_owned(), RegisteredMetric { metric: boxed, collector });
        Ok(metric)
    }
}

impl Drop for MetricSet {
    fn drop(&mut self) {
        for (_, registered) in std::mem::take(self.registered.get_mut()) {
            let _ = self.registry.unregister(registered.collector); // it was registered above
        }
    }
}

/// A callback that updates a metric.
type Update<M> = Box<dyn FnMut(&M) + Send>;

/// A metric that is updated at collection time.
#[derive(Clone)]
struct CallbackMetric<M> {
    metric: M,
    update: Arc<Mutex<Update<M>>>,
}

impl<M: Collector> CallbackMetric<M> {
    fn new(metric: M) -> Result<Self, Error> {
        Ok(Self { metric, update: Arc::new(Mutex::new(Box::new(|_| {}))) })
    }

    fn set_callback(&self, update: Update<M>) {
        let mut current = self.update.lock();
        current(&self.metric); // apply changes since the last collection
        *current = update;
    }
}

impl<M: Collector> Collector for CallbackMetric<M> {
    fn desc(&self) -> Vec<&Desc> {
        self.metric.desc()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        self.update.lock()(&self.metric);
        self.metric.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn same_name_returns_the_same_metric() {
        let metrics = Metrics::detached();
        metrics.counters("a_total", "A.", &["x"]).unwrap().with_label_values(&["1"]).inc();
        metrics.counters("a_total", "A.", &["x"]).unwrap().with_label_values(&["1"]).inc();
        assert!(metrics.text().contains("a_total{x=\"1\"} 2"));
        assert!(metrics.gauge("a_total", "A.").unwrap_err().to_string().contains("different metric type"));
    }

    #[test]
    fn labeled_sets_share_metric_names() {
        let metrics = Metrics::detached();
        let [a, b] = ["a", "b"].map(|name| metrics.with_labels([("remote_name", name)]));
        a.counter("sent_total", "Sent.").unwrap().inc();
        b.counter("sent_total", "Sent.").unwrap();
        assert_eq!(metrics.text().matches("sent_total{remote_name=").count(), 2);
        drop(a);
        assert!(metrics.text().contains("sent_total{remote_name=\"b\"} 0"));
        assert!(!metrics.text().contains("\"a\""));
    }

    #[test]
    fn callback_counter_continues_after_reregistration() {
        let metrics = Metrics::detached();
        metrics.read_counter("hits_total", "Hits.", || 5).unwrap();
        assert!(metrics.text().contains("hits_total 5\n") && metrics.text().contains("hits_total 5\n"));
        metrics.read_counter("hits_total", "Hits.", || 2).unwrap();
        assert!(metrics.text().contains("hits_total 7\n"));
        metrics.read_gauge("size", "Size.", || 3).unwrap();
        assert!(metrics.text().contains("size 3\n"));
    }
}
