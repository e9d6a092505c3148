//! Converts the discovered label sets of a job to its targets.

use std::time::Duration;

use model::labels::LabelMapping;
use model::relabel::Rules;
use model::{LabelsBuilder, duration};

use crate::scrape;

const INTERVAL_LABEL: &str = "__scrape_interval__";

/// The relabeling of a job. Equal values produce the same targets from the same discovered labels.
#[derive(PartialEq)]
pub(super) struct TargetRules {
    /// Added before relabeling, unless discovery has set them.
    default_labels: Vec<(String, String)>,
    pub rules: Rules,
    /// The lower bound of an interval that the rules or the discovery set.
    min_interval: Duration,
}

impl TargetRules {
    pub fn new(arguments: &scrape::Arguments, rules: Rules, min_interval: Duration) -> Self {
        Self { default_labels: default_labels(arguments), rules, min_interval }
    }

    /// Adds the default labels that are missing, and returns them.
    pub fn add_defaults(&self, labels: &mut LabelsBuilder) -> Vec<&(String, String)> {
        let missing: Vec<_> =
            self.default_labels.iter().filter(|(name, _)| labels.get(name).is_none()).collect();

        for (name, value) in &missing {
            labels.set(name, value);
        }
        missing
    }

    /// Returns the target of a label set, or `None` if the rules drop it.
    #[cfg(test)]
    pub fn target(&self, discovered: &model::Labels) -> Option<model::Labels> {
        let mut labels = discovered.to_builder();
        self.map(&mut labels).then(|| labels.build())
    }
}

impl LabelMapping for TargetRules {
    fn map(&self, labels: &mut LabelsBuilder) -> bool {
        let added = self.add_defaults(labels);
        if !self.rules.apply(labels) {
            return false;
        }

        if labels
            .get(INTERVAL_LABEL)
            .and_then(duration::parse)
            .is_some_and(|interval| interval < self.min_interval)
        {
            labels.set(INTERVAL_LABEL, &duration::format(self.min_interval));
        }

        // Remove unchanged defaults: the scraper adds them again, and each label uses memory.
        for (name, value) in added {
            if name.starts_with("__") && labels.get(name) == Some(value) {
                labels.remove(name);
            }
        }
        true
    }

    fn keeps(&self, mut labels: LabelsBuilder) -> bool {
        self.add_defaults(&mut labels);
        self.rules.keeps(labels)
    }
}

/// The labels that Prometheus adds before relabeling (`PopulateDiscoveredLabels` in `scrape/target.go`).
fn default_labels(arguments: &scrape::Arguments) -> Vec<(String, String)> {
    let parameters = arguments.params.iter();
    let parameters =
        parameters.filter_map(|(name, values)| Some((format!("__param_{name}"), values.first()?.clone())));
    let builtin = [
        ("job", arguments.job_name.clone()),
        (INTERVAL_LABEL, duration::format(arguments.scrape_interval)),
        ("__scrape_timeout__", duration::format(arguments.scrape_timeout)),
        ("__metrics_path__", arguments.metrics_path.clone()),
        ("__scheme__", arguments.scheme.clone()),
    ];
    builtin.into_iter().map(|(name, value)| (name.to_owned(), value)).chain(parameters).collect()
}
