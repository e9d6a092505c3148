//! `prometheus.relabel`: rewrites or drops series. Rules are applied once per chunk of series, not per
//! sample.

use std::sync::Arc;
use std::time::Duration;

use component::{
    BuildError, Fanout, Footprint, LabelEditor, Metrics, MetricsReceiver, Parts, RelabelRules, RuleBlock,
    Setup, Transform,
};
use drop_report::{DropReporter, RuleFinder};
use model::flow::{Consume as _, CopyCost, Samples};
use model::relabel::{NameScheme, Rules};
use model::transform::{LayoutMapper, MapperStats};
use model::{Batch, LabelsBuilder, Layout};
use prometheus::IntCounter;
use self_metrics::{AccountEntry, Fate, ItemTotals, LossCause, items};
use syntax::Block;

use crate::relabel_warnings::RelabelReporter;

/// The default of `max_cache_size`. From this value up, the cache holds all live series. Users raise it because
/// Alloy needs that, and a series takes far less memory here.
const DEFAULT_CACHE_SIZE: usize = 100_000;

/// The minimum `cache_ttl` that Alloy accepts (`minCacheTTL` in
/// `internal/component/prometheus/relabel/relabel.go`).
const MIN_TTL: Duration = Duration::from_secs(60);

/// The number of series of a batch that are searched for the rule that dropped it. The search has no cache.
const MAX_SEARCHED_SERIES: usize = 10_000;

/// Rewrites the labels of series, or drops series, according to relabeling rules.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Receivers to forward the relabeled metrics to.
    #[syntax(required)]
    pub forward_to: Vec<MetricsReceiver>,
    /// Maximum number of series in the relabeling cache. With the default or any larger value, or with 0 and
    /// `cache_ttl` set, all live series are cached.
    #[syntax(default = DEFAULT_CACHE_SIZE)]
    pub max_cache_size: usize,
    /// Entries are cached as long as their series exist. Must be at least `"1m"` if `max_cache_size = 0`.
    #[syntax(ignored)]
    pub cache_ttl: Duration,
    /// A relabeling rule. Rules are applied in order.
    #[syntax(block)]
    pub rule: Vec<RuleBlock>,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        if self.max_cache_size == 0 && self.cache_ttl.is_zero() {
            return Err(
                "one of max_cache_size and cache_ttl must be greater than 0; omit both to use the defaults"
                    .to_owned(),
            );
        }
        if self.max_cache_size == 0 && self.cache_ttl < MIN_TTL {
            let ttl = syntax::format_duration(self.cache_ttl);
            return Err(format!("cache_ttl is {ttl}; with max_cache_size = 0 it must be at least 1m"));
        }
        self.rules().map(drop)
    }

    /// Compiles the rules. As in Alloy, they may write only legacy label names.
    fn rules(&self) -> Result<Rules, String> {
        RuleBlock::compile_for(&self.rule, NameScheme::Legacy)
    }

    /// Returns the maximum number of cached series.
    fn cache_capacity(&self) -> usize {
        if (1..DEFAULT_CACHE_SIZE).contains(&self.max_cache_size) { self.max_cache_size } else { usize::MAX }
    }
}

/// Exports of `prometheus.relabel`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Exports {
    /// Receiver for the metrics to relabel.
    #[syntax(required)]
    pub receiver: MetricsReceiver,
    /// The configured rules, for use by other components.
    #[syntax(required)]
    pub rules: RelabelRules,
}

/// The compiled rules and cache for one set of arguments.
pub struct Relabel {
    rules: Arc<Rules>,
    fingerprint: u64,
    cache: Arc<LayoutMapper>,
    processed: IntCounter,
    written: IntCounter,
    reporter: RelabelReporter,
    drops: DropReporter,
    finder: RuleFinder,
}

impl Relabel {
    /// Reports the rule that dropped all series of a batch.
    fn report_dropped(&self, layout: &Layout) {
        if layout.is_empty() || !self.drops.should_sample() {
            return;
        }

        let series = layout.iter().take(MAX_SEARCHED_SERIES).map(|series| series.to_labels());
        if let Some(rule) = self.finder.last_dropping_rule(series) {
            self.drops.report(&rule);
        }
    }
}

impl Transform for Relabel {
    const NAME: &'static str = "prometheus.relabel";
    const ACTIVITY: &'static str = "relabeling";
    type Signal = Samples;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let rules = Arc::new(arguments.rules().map_err(BuildError::new)?);
        let cache = Arc::new(LayoutMapper::new(arguments.cache_capacity()));
        register_cache_metrics(&cache, setup.metrics()).map_err(BuildError::new)?;
        account_for_removals(&cache, setup.metrics().account());
        let counter = |name, help| setup.metrics().counter(name, help).map_err(BuildError::new);
        Ok(Self {
            drops: DropReporter::new(setup.health()),
            finder: RuleFinder::new(rules.clone(), NameScheme::Legacy),
            rules,
            fingerprint: component::fingerprint(&arguments.rule),
            cache,
            processed: counter(
                "alloy_prometheus_relabel_metrics_processed",
                "Total number of metrics processed",
            )?,
            written: counter("alloy_prometheus_relabel_metrics_written", "Total number of metrics written")?,
            reporter: RelabelReporter::new(setup),
        })
    }

    fn declare_footprint(arguments: &Arguments, footprint: &mut Footprint) {
        RuleBlock::declare_footprint(&arguments.rule, footprint);
    }

    fn outputs(arguments: &Arguments) -> Vec<MetricsReceiver> {
        arguments.forward_to.clone()
    }

    fn exports(&self, receiver: MetricsReceiver) -> Exports {
        Exports { receiver, rules: RelabelRules::new(self.rules.clone()) }
    }

    fn apply(&self, batch: Batch, next: &Fanout) {
        self.processed.inc_by(batch.len() as u64);

        let input = batch.layout.clone();
        let batch = self.cache.map(batch, &mut |labels| self.rules.apply(labels));
        self.reporter.check(&self.cache, Some(&self.rules));

        let Some(batch) = batch else { return self.report_dropped(&input) };
        self.written.inc_by(batch.len() as u64);
        next.consume(batch);
    }

    fn parts(&self) -> Parts<'_, Samples> {
        Parts { labels: Some(self), ..Parts::default() }
    }
}

impl LabelEditor for Relabel {
    fn edit(&self, labels: &mut LabelsBuilder) -> bool {
        self.rules.apply(labels)
    }

    fn copy_cost(&self) -> CopyCost {
        // The scrape leaves enough for a copy that only omits series.
        let rewrites = self.rules.configs().any(|rule| !matches!(rule.action.as_str(), "drop" | "keep"));
        CopyCost { label_copies: usize::from(rewrites), series_bytes: 0 }
    }

    fn fingerprint(&self) -> Option<u64> {
        Some(self.fingerprint)
    }
}

/// Adds the samples that a new `cache` removes to the account of its component.
pub(crate) fn account_for_removals(cache: &Arc<LayoutMapper>, account: &ItemTotals) {
    let follow = |key: &str, fate, read: fn(&LayoutMapper) -> u64| {
        let cache = cache.clone();
        account.follow(key.to_owned(), AccountEntry::new(items::SAMPLES, fate), 0, move || read(&cache));
    };
    follow("merged", Fate::Lost(LossCause::Timestamp), |cache| cache.stats().merged);
    follow("filtered", Fate::Filtered, LayoutMapper::filtered);
}

/// Registers metrics that read the cache's statistics at collection time.
fn register_cache_metrics(cache: &Arc<LayoutMapper>, metrics: &Metrics) -> Result<(), self_metrics::Error> {
    let counter = |name, help, read: fn(&MapperStats) -> u64| {
        let cache = cache.clone();
        metrics.read_counter(name, help, move || read(&cache.stats()))
    };
    counter("alloy_prometheus_relabel_cache_hits", "Total number of cache hits", |stats| stats.hits)?;
    counter("alloy_prometheus_relabel_cache_misses", "Total number of cache misses", |stats| stats.misses)?;
    counter("alloy_prometheus_relabel_cache_deletes", "Total number of cache deletes", |stats| {
        stats.deletes
    })?;
    let merged = "Total number of samples dropped because relabeling made their series identical to another";
    counter("collector_prometheus_relabel_merged_samples_total", merged, |stats| stats.merged)?;
    let cache = cache.clone();
    let size = move || cache.stats().size as i64;
    metrics.read_gauge("alloy_prometheus_relabel_cache_size", "Total size of relabel cache", size)
}

#[cfg(test)]
mod tests {
    use super::*;
    use component::{Component as _, Services, TransformComponent};
    use model::LayoutBuilder;
    use syntax::{Scope, ToValue};
    use testkit::MockQueue;

    fn arguments(rules: &str, to: &MetricsReceiver) -> Arguments {
        let scope = Scope::new().with("to", to.to_value());
        syntax::decode_str(&format!("forward_to = [to]\n{rules}"), &scope).unwrap()
    }

    struct Harness {
        component: TransformComponent<Relabel>,
        exports: Exports,
        queue: MockQueue,
        to: MetricsReceiver,
        setup: Setup,
    }

    fn build_harness(rules: &str) -> Harness {
        let to = MetricsReceiver::new("to");
        let queue = MockQueue::default();
        to.fill(queue.clone());
        let setup =
            Setup::detached("prometheus.relabel.x", std::path::Path::new("/nowhere"), Services::default());
        let (component, exports) =
            TransformComponent::<Relabel>::build(arguments(rules, &to), &setup).unwrap();
        Harness { component, exports, queue, to, setup }
    }

    fn batch() -> Batch {
        let mut layout = LayoutBuilder::default();
        layout.push([("__name__", "a"), ("x", "1")].into_iter()).unwrap();
        layout.push([("__name__", "b"), ("x", "2")].into_iter()).unwrap();
        Batch::new(7, Arc::new(layout.finish()), 1000, vec![1.0, 2.0])
    }

    #[test]
    fn rules_drop_and_modify_series() {
        let Harness { exports, queue, .. } = build_harness(
            "rule {\nsource_labels = [\"__name__\"]\nregex = \"a\"\naction = \"drop\"\n}\nrule {\ntarget_label = \"y\"\nreplacement = \"new\"\n}",
        );
        exports.receiver.consume(batch());
        let batches = queue.batches();
        assert_eq!(batches.len(), 1);
        let (series, timestamp, value) = batches[0].iter().next().unwrap();
        assert_eq!((series.metric_name(), series.get("y"), timestamp, value), ("b", Some("new"), 1000, 2.0));
        assert_eq!(batches[0].len(), 1);
    }

    #[test]
    fn tap_reports_each_result_without_changing_output() {
        let Harness { exports, queue, setup, .. } = build_harness(
            "rule {\nsource_labels = [\"__name__\"]\nregex = \"a\"\naction = \"drop\"\n}\nrule {\ntarget_label = \"y\"\nreplacement = \"new\"\n}",
        );
        let mut subscription = setup.tap().subscribe(component::TapFilter::default());
        exports.receiver.consume(batch());
        let mut events: Vec<_> = std::iter::from_fn(|| subscription.try_recv().ok()).collect();
        events.sort_by_key(|event| !event.is_dropped());
        assert!(events.len() == 2 && events[0].is_dropped() && events[1].is_changed(), "{events:?}");
        let output = &events[1].output.as_ref().unwrap()[0];
        assert_eq!((output.labels.get("y"), &*output.text), (Some("new"), "2"));
        assert_eq!((queue.len(), queue.batches()[0].len()), (1, 1));
    }

    #[test]
    fn new_rules_apply_from_next_batch() {
        let Harness { component, exports, queue, to, setup } = build_harness("");
        exports.receiver.consume(batch());
        let drop_all = "rule {\nsource_labels = [\"__name__\"]\nregex = \".*\"\naction = \"drop\"\n}";
        component.update(&arguments(drop_all, &to), &setup).unwrap();
        exports.receiver.consume(batch());
        assert_eq!(queue.len(), 1);
    }

    #[test]
    fn unchanged_layout_is_forwarded_as_is() {
        let Harness { exports, queue, .. } = build_harness("");
        let batch = batch();
        exports.receiver.consume(batch.clone());
        assert!(Arc::ptr_eq(&queue.batches()[0].layout, &batch.layout));
    }

    #[test]
    fn collisions_and_invalid_names_are_reported_once() {
        let rules = "rule {\nsource_labels = [\"x\"]\ntarget_label = \"$1\"\n}\nrule {\nregex = \"x|__name__\"\naction = \"labeldrop\"\n}";
        let Harness { exports, queue, setup, .. } = build_harness(rules);
        (0..2).for_each(|_| exports.receiver.consume(batch()));
        assert_eq!(queue.batches().iter().map(Batch::len).collect::<Vec<_>>(), [1, 1]);
        let message = setup.health().get().message;
        assert_eq!(message.matches("multiple series are relabeled to {}").count(), 1, "{message}");
        assert_eq!(
            message
                .matches("rule 1 is skipped for series where it would write the invalid label name \"1\"")
                .count(),
            1,
            "{message}"
        );
    }

    #[test]
    fn only_a_cache_size_below_the_default_is_a_limit() {
        let to = MetricsReceiver::new("to");
        let capacity =
            |size| arguments(&format!("max_cache_size = {size}\ncache_ttl = \"1m\""), &to).cache_capacity();

        assert_eq!([1, 99_999].map(capacity), [1, 99_999]);
        assert_eq!([0, 100_000, 100_001, 500_000].map(capacity), [usize::MAX; 4]);
    }

    #[test]
    fn zero_cache_size_requires_ttl() {
        let decode = |source: &str| {
            let scope = Scope::new().with("to", MetricsReceiver::new("to").to_value());
            syntax::decode_str::<Arguments>(&format!("forward_to = [to]\n{source}"), &scope)
                .map_err(|error| error.to_string())
        };
        for valid in [
            "max_cache_size = 0\ncache_ttl = \"10m\"",
            "cache_ttl = \"10m\"",
            "max_cache_size = 5\ncache_ttl = \"1s\"",
        ] {
            assert!(decode(valid).is_ok(), "{valid}");
        }
        assert!(decode("max_cache_size = 0").unwrap_err().contains("one of max_cache_size and cache_ttl"));
        assert!(decode("max_cache_size = 0\ncache_ttl = \"59s\"").unwrap_err().contains("cache_ttl is 59s"));
    }

    #[test]
    fn invalid_rules_are_rejected_on_decode() {
        let scope = Scope::new().with("to", MetricsReceiver::new("to").to_value());
        let invalid = "forward_to = [to]\nrule {\nregex = \"(\"\n}";
        assert!(syntax::decode_str::<Arguments>(invalid, &scope).is_err());
    }
}
