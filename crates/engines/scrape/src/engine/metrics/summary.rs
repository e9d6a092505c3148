//! Summaries, which the metrics library lacks. They report quantiles of the latest observations, for
//! compatibility with dashboards built for Prometheus.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use parking_lot::Mutex;
use prometheus::core::{Collector, Desc};
use prometheus::proto::{LabelPair, Metric, MetricFamily, MetricType, Quantile, Summary};

/// The quantiles that Prometheus has in these summaries.
const QUANTILES: [f64; 5] = [0.01, 0.05, 0.5, 0.9, 0.99];
/// The number of latest observations that the quantiles cover.
const WINDOW: usize = 512;
/// The maximum number of label values. Further values are aggregated, because intervals come from arbitrary
/// target labels.
const MAX_VALUES: usize = 64;
/// The label value for the aggregated values.
const OTHERS: &str = "other";

#[derive(Default)]
struct Observations {
    count: u64,
    sum: f64,
    latest: VecDeque<f64>,
}

/// A summary per value of one label. Cloning shares it.
#[derive(Clone)]
pub struct Summaries {
    name: String,
    help: String,
    label: String,
    desc: Desc,
    observed: Arc<Mutex<BTreeMap<String, Observations>>>,
}

impl Summaries {
    /// Creates summaries partitioned by `label`.
    ///
    /// # Errors
    /// Fails if a name is invalid.
    pub fn new(name: &str, help: &str, label: &str) -> Result<Self, prometheus::Error> {
        let desc = Desc::new(name.to_owned(), help.to_owned(), vec![label.to_owned()], Default::default())?;
        Ok(Self {
            name: name.to_owned(),
            help: help.to_owned(),
            label: label.to_owned(),
            desc,
            observed: Arc::default(),
        })
    }

    /// Adds an observation.
    pub fn observe(&self, value: &str, observation: f64) {
        let mut observed = self.observed.lock();
        if !observed.contains_key(value) {
            let value = if observed.len() < MAX_VALUES { value } else { OTHERS };
            observed.entry(value.to_owned()).or_default();
        }

        let value = if observed.contains_key(value) { value } else { OTHERS };
        let Some(entry) = observed.get_mut(value) else { return };
        entry.count += 1;
        entry.sum += observation;

        if entry.latest.len() == WINDOW {
            entry.latest.pop_front();
        }
        entry.latest.push_back(observation);
    }

    /// Deletes the summary of one label value.
    pub(super) fn remove(&self, value: &str) {
        self.observed.lock().remove(value);
    }
}

impl Observations {
    fn summary(&self) -> Summary {
        let mut sorted: Vec<f64> = self.latest.iter().copied().collect();
        sorted.sort_by(f64::total_cmp);

        let quantiles = QUANTILES.map(|quantile| {
            // Nearest rank.
            let rank = (quantile * sorted.len() as f64).ceil() as usize;
            let mut entry = Quantile::default();
            entry.set_quantile(quantile);
            entry.set_value(sorted.get(rank.saturating_sub(1)).copied().unwrap_or(f64::NAN));
            entry
        });

        let mut summary = Summary::default();
        summary.set_sample_count(self.count);
        summary.set_sample_sum(self.sum);
        summary.set_quantile(quantiles.to_vec());
        summary
    }
}

impl Collector for Summaries {
    fn desc(&self) -> Vec<&Desc> {
        vec![&self.desc]
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let observed = self.observed.lock();
        if observed.is_empty() {
            return Vec::new();
        }

        let mut family = MetricFamily::default();
        family.set_name(self.name.clone());
        family.set_help(self.help.clone());
        family.set_field_type(MetricType::SUMMARY);
        family.set_metric(
            observed.iter().map(|(value, observed)| metric(&self.label, value, observed)).collect(),
        );
        vec![family]
    }
}

/// Builds the summary for one value of the label.
fn metric(name: &str, value: &str, observed: &Observations) -> Metric {
    let mut label = LabelPair::default();
    label.set_name(name.to_owned());
    label.set_value(value.to_owned());

    let mut metric = Metric::from_label(vec![label]);
    metric.set_summary(observed.summary());
    metric
}

#[cfg(test)]
mod tests {
    use prometheus::{Encoder, Registry, TextEncoder};

    use super::*;

    fn text(registry: &Registry) -> String {
        let mut out = Vec::new();
        TextEncoder::new().encode(&registry.gather(), &mut out).unwrap();
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn quantiles_cover_latest_observations() {
        let registry = Registry::new();
        let summaries = Summaries::new("s", "Help.", "interval").unwrap();
        registry.register(Box::new(summaries.clone())).unwrap();
        assert_eq!(text(&registry), "", "no output before the first observation");
        (0..1000).for_each(|_| summaries.observe("1s", 1.0));
        (1..=100).for_each(|n| summaries.observe("15s", f64::from(n)));
        let text = text(&registry);
        for line in [
            "s{interval=\"15s\",quantile=\"0.5\"} 50",
            "s{interval=\"15s\",quantile=\"0.99\"} 99",
            "s_count{interval=\"1s\"} 1000",
        ] {
            assert!(text.contains(line), "{line} in {text}");
        }
        assert!(text.starts_with("# HELP s Help.\n# TYPE s summary\n"));
    }

    #[test]
    fn label_values_are_bounded() {
        let summaries = Summaries::new("s", "h", "l").unwrap();
        (0..1000).for_each(|n| summaries.observe(&n.to_string(), 1.0));
        let family = summaries.collect().remove(0);
        assert_eq!(family.get_metric().len(), MAX_VALUES + 1);
        let total: u64 = family.get_metric().iter().map(|metric| metric.get_summary().sample_count()).sum();
        assert_eq!(total, 1000);
    }
}
