//! `prometheus.enrich`: copies labels from discovered targets to matching series, once per chunk of series.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use component::{BuildError, Fanout, LabelEditor, MetricsReceiver, Parts, Setup, Target, Transform};
use model::flow::{Consume as _, CopyCost, Samples};
use model::transform::LayoutMapper;
use model::{Batch, Labels, LabelsBuilder};
use prometheus::IntCounter;
use syntax::Block;

use crate::relabel::account_for_removals;
use crate::relabel_warnings::RelabelReporter;

/// Separates the values in a key. It cannot occur in UTF-8, so keys are unambiguous.
const SEPARATOR: u8 = 0xff;

/// Adds labels of discovered targets to metrics.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Receivers to forward the enriched metrics to.
    #[syntax(required)]
    pub forward_to: Vec<MetricsReceiver>,
    /// List of targets from a discovery component.
    #[syntax(required)]
    pub targets: Vec<Target>,
    /// Map of target label name to metric label name. All entries must match for enrichment.
    pub target_to_metric_match: BTreeMap<String, String>,
    /// Deprecated, use target_to_metric_match: the label from discovered targets to match against.
    pub target_match_label: String,
    /// Deprecated, use target_to_metric_match: the label from incoming metrics to match against; by default
    /// the one of the targets.
    pub metrics_match_label: String,
    /// List of labels to copy from discovered targets to metrics. If empty, all labels are copied.
    pub labels_to_copy: Vec<String>,
    /// Labels to set on series that match no target. They overwrite labels of the same name. Alloy does not
    /// have this argument.
    pub unmatched_labels: BTreeMap<String, String>,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        if !self.target_to_metric_match.is_empty() {
            return Ok(()); // overrides the deprecated arguments
        }
        if self.target_match_label.is_empty() && self.metrics_match_label.is_empty() {
            return Err("at least one match mechanism must be specified: set target_match_label or target_to_metric_match".to_owned());
        }
        if self.target_match_label.is_empty() {
            return Err("target_match_label must be set when using legacy match fields".to_owned());
        }
        Ok(())
    }

    /// Which target label must equal which metric label.
    fn match_pairs(&self) -> Vec<(&str, &str)> {
        if !self.target_to_metric_match.is_empty() {
            return self
                .target_to_metric_match
                .iter()
                .map(|(target, metric)| (target.as_str(), metric.as_str()))
                .collect();
        }
        let metric = if self.metrics_match_label.is_empty() {
            &self.target_match_label
        } else {
            &self.metrics_match_label
        };
        vec![(&self.target_match_label, metric)]
    }
}

/// Exports of `prometheus.enrich`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Exports {
    /// Receiver for the metrics to enrich.
    #[syntax(required)]
    pub receiver: MetricsReceiver,
}

/// The lookup table for one set of arguments.
pub struct Enrich {
    lookup: TargetLookup,
    cache: Arc<LayoutMapper>,
    reporter: RelabelReporter,
    unmatched: IntCounter,
}

impl Transform for Enrich {
    const NAME: &'static str = "prometheus.enrich";
    const ACTIVITY: &'static str = "enriching";
    type Signal = Samples;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let lookup = TargetLookup::new(arguments);
        let size = setup.metrics().gauge("alloy_prometheus_target_cache_size", "Total size of targets cache");
        size.map_err(BuildError::new)?.set(lookup.targets.len() as i64);
        let help = "Total number of new series that matched no target and got unmatched_labels.";
        let unmatched =
            setup.metrics().counter("collector_enrich_unmatched_total", help).map_err(BuildError::new)?;

        // Cache the result for all live series, as `prometheus.relabel` does.
        let cache = Arc::new(LayoutMapper::new(usize::MAX));
        account_for_removals(&cache, setup.metrics().account());

        Ok(Self { lookup, cache, reporter: RelabelReporter::new(setup), unmatched })
    }

    fn outputs(arguments: &Arguments) -> Vec<MetricsReceiver> {
        arguments.forward_to.clone()
    }

    fn exports(&self, receiver: MetricsReceiver) -> Exports {
        Exports { receiver }
    }

    fn apply(&self, batch: Batch, next: &Fanout) {
        let mut edit = |labels: &mut LabelsBuilder| {
            if !self.lookup.enrich(labels) && !self.lookup.unmatched.is_empty() {
                self.unmatched.inc();
            }
            true
        };
        let batch = self.cache.map(batch, &mut edit);
        self.reporter.check(&self.cache, None);
        if let Some(batch) = batch {
            next.consume(batch);
        }
    }

    fn parts(&self) -> Parts<'_, Samples> {
        Parts { labels: Some(self), ..Parts::default() }
    }
}

impl LabelEditor for Enrich {
    fn edit(&self, labels: &mut LabelsBuilder) -> bool {
        self.lookup.enrich(labels);
        true
    }

    fn copy_cost(&self) -> CopyCost {
        CopyCost { label_copies: 1, series_bytes: 0 }
    }
}

/// Finds the target of a series.
pub struct TargetLookup {
    /// The series labels whose values form the key.
    metric_labels: Vec<String>,
    /// The labels to copy, by key.
    targets: HashMap<Box<[u8]>, Labels>,
    /// The labels for series without a target.
    unmatched: Labels,
}

impl TargetLookup {
    /// Indexes the targets of the arguments.
    #[must_use]
    pub fn new(arguments: &Arguments) -> Self {
        let pairs = arguments.match_pairs();
        let mut targets = HashMap::new();
        for Target(target) in &arguments.targets {
            let Some(key) = key(pairs.iter().map(|(label, _)| target.get(label))) else { continue };
            let should_copy = |name: &str| {
                arguments.labels_to_copy.is_empty()
                    || arguments.labels_to_copy.iter().any(|copied| copied == name)
            };
            // If several targets have the same key, the last one wins.
            targets.insert(key.into(), target.iter().filter(|(name, _)| should_copy(name)).collect());
        }
        Self {
            metric_labels: pairs.into_iter().map(|(_, metric)| metric.to_owned()).collect(),
            targets,
            unmatched: arguments
                .unmatched_labels
                .iter()
                .map(|(name, value)| (name.as_str(), value.as_str()))
                .collect(),
        }
    }

    /// Adds the labels of the matching target, or else `unmatched_labels`. Returns whether a target matches.
    pub fn enrich(&self, labels: &mut LabelsBuilder) -> bool {
        let key = key(self.metric_labels.iter().map(|name| labels.get(name)));
        let target = key.and_then(|key| self.targets.get(&*key));

        for (name, value) in target.unwrap_or(&self.unmatched).iter() {
            labels.set(name, value);
        }
        target.is_some()
    }
}

/// Joins values into a key. Returns `None` if one is missing.
fn key<'a>(values: impl Iterator<Item = Option<&'a str>>) -> Option<Vec<u8>> {
    let mut key = Vec::new();
    for value in values {
        key.extend_from_slice(value?.as_bytes());
        key.push(SEPARATOR);
    }
    Some(key)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;

    use component::{Component as _, Services, TransformComponent};
    use model::LayoutBuilder;
    use syntax::{Scope, ToValue};
    use testkit::MockQueue;

    const TARGETS: &str = "targets = [\n{\"host\" = \"a\", \"zone\" = \"z1\", \"rack\" = \"r1\", \"__meta_x\" = \"m\"},\n\
                           {\"host\" = \"b\", \"zone\" = \"z2\"},\n{\"zone\" = \"lonely\"},\n]\n";

    fn decode(source: &str, receiver: &MetricsReceiver) -> Result<Arguments, String> {
        let scope = Scope::new().with("to", receiver.to_value());
        syntax::decode_str(&format!("forward_to = [to]\n{TARGETS}{source}"), &scope)
            .map_err(|error| error.to_string())
    }

    struct Harness {
        component: TransformComponent<Enrich>,
        exports: Exports,
        queue: MockQueue,
        receiver: MetricsReceiver,
        setup: Setup,
    }

    fn harness(source: &str) -> Harness {
        let receiver = MetricsReceiver::new("to");
        let queue = MockQueue::default();
        receiver.fill(queue.clone());
        let setup =
            Setup::detached("prometheus.enrich.x", std::path::Path::new("/nowhere"), Services::default());
        let (component, exports) =
            TransformComponent::<Enrich>::build(decode(source, &receiver).unwrap(), &setup).unwrap();
        Harness { component, exports, queue, receiver, setup }
    }

    #[test]
    fn unmatched_labels_replace_those_that_a_series_claims() {
        let harness = harness(
            "target_match_label = \"host\"\nlabels_to_copy = [\"zone\"]\nunmatched_labels = {zone = \"none\"}",
        );

        for (labels, zone) in [
            (&[("host", "b"), ("zone", "z1")][..], "z2"),
            (&[("host", "c"), ("zone", "z1")], "none"),
            (&[], "none"),
        ] {
            let enriched = harness.enriched(labels);
            assert!(enriched.contains(zone) && !enriched.contains("z1"), "{enriched}");
        }
        assert!(harness.setup.metrics().text().contains("collector_enrich_unmatched_total 2"));
    }

    impl Harness {
        /// Returns the enriched form of a series with these labels and a name.
        fn enriched(&self, labels: &[(&str, &str)]) -> String {
            let mut layout = LayoutBuilder::default();
            layout.push([("__name__", "up")].into_iter().chain(labels.iter().copied())).unwrap();
            self.exports.receiver.consume(Batch::new(1, Arc::new(layout.finish()), 5, vec![1.0]));
            let last = self.queue.take().pop().unwrap();
            last.layout
                .iter()
                .next()
                .unwrap()
                .to_labels()
                .to_builder()
                .remove("__name__")
                .clone()
                .build()
                .to_string()
        }

        fn cache_size(&self) -> f64 {
            let families = self.setup.registry().gather();
            let family =
                families.iter().find(|family| family.name() == "alloy_prometheus_target_cache_size").unwrap();
            family.get_metric()[0].get_gauge().get_value()
        }
    }

    #[test]
    fn series_gets_labels_of_matching_target() {
        let harness = harness("target_to_metric_match = { \"host\" = \"instance\" }");
        assert_eq!(
            harness.enriched(&[("instance", "a")]),
            r#"{__meta_x="m", host="a", instance="a", rack="r1", zone="z1"}"#
        );
        assert_eq!(
            harness.enriched(&[("instance", "b"), ("zone", "own")]),
            r#"{host="b", instance="b", zone="z2"}"#
        );
        assert_eq!(harness.cache_size(), 2.0, "a target without the match label is skipped");
    }

    #[test]
    fn unmatched_series_passes_unchanged() {
        let harness = harness("target_to_metric_match = { \"host\" = \"instance\" }");
        assert_eq!(harness.enriched(&[("instance", "c")]), r#"{instance="c"}"#);
        assert_eq!(harness.enriched(&[]), "{}");
    }

    #[test]
    fn all_pairs_must_match_and_only_listed_labels_are_copied() {
        let harness = harness(
            "target_to_metric_match = { \"host\" = \"h\", \"rack\" = \"r\" }\nlabels_to_copy = [\"zone\", \"nowhere\"]",
        );
        assert_eq!(harness.enriched(&[("h", "a"), ("r", "r1")]), r#"{h="a", r="r1", zone="z1"}"#);
        assert_eq!(harness.enriched(&[("h", "a"), ("r", "r2")]), r#"{h="a", r="r2"}"#);
        assert_eq!(harness.enriched(&[("h", "a")]), r#"{h="a"}"#);
        assert_eq!(
            harness.enriched(&[("h", "ar"), ("r", "1")]),
            r#"{h="ar", r="1"}"#,
            "key values are delimited"
        );
    }

    #[test]
    fn deprecated_arguments_work_but_have_lower_precedence() {
        let copy = "labels_to_copy = [\"zone\"]\n";
        let same = harness(&format!("{copy}target_match_label = \"host\""));
        assert_eq!(same.enriched(&[("host", "a")]), r#"{host="a", zone="z1"}"#);
        let other = harness(&format!("{copy}target_match_label = \"host\"\nmetrics_match_label = \"node\""));
        assert_eq!(other.enriched(&[("node", "b")]), r#"{node="b", zone="z2"}"#);
        let both = harness(&format!(
            "{copy}target_match_label = \"rack\"\ntarget_to_metric_match = {{ \"host\" = \"host\" }}"
        ));
        assert_eq!(both.enriched(&[("host", "b")]), r#"{host="b", zone="z2"}"#);
    }

    #[test]
    fn missing_match_arguments_are_rejected() {
        let receiver = MetricsReceiver::new("to");
        assert!(decode("", &receiver).unwrap_err().contains("at least one match mechanism"));
        assert!(
            decode("metrics_match_label = \"x\"", &receiver)
                .unwrap_err()
                .contains("target_match_label must be set")
        );
    }

    #[test]
    fn target_update_invalidates_cached_series() {
        let harness =
            harness("target_to_metric_match = { \"host\" = \"host\" }\nlabels_to_copy = [\"zone\"]");
        assert_eq!(harness.enriched(&[("host", "a")]), r#"{host="a", zone="z1"}"#);
        let mut arguments = decode(
            "target_to_metric_match = { \"host\" = \"host\" }\nlabels_to_copy = [\"rack\"]",
            &harness.receiver,
        )
        .unwrap();
        arguments.targets.truncate(1);
        harness.component.update(&arguments, &harness.setup).unwrap();
        assert_eq!(harness.enriched(&[("host", "a")]), r#"{host="a", rack="r1"}"#);
        assert_eq!(
            (harness.enriched(&[("host", "b")]), harness.cache_size()),
            (r#"{host="b"}"#.to_owned(), 1.0)
        );
    }
}
