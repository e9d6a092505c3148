//! `pyroscope.relabel`: rewrites the labels of profiles or drops profiles.

use std::sync::Arc;

use component::{BuildError, Fanout, Footprint, RelabelRules, RuleBlock, Setup, Transform};
use drop_report::{DropReporter, RuleFinder};
use model::flow::{Consume as _, Signal as _};
use model::profiles::{Profile, Profiles};
use model::relabel::{NameScheme, Rules};
use prometheus::IntCounter;
use self_metrics::{AccountEntry, Fate, items};
use syntax::Block;

use crate::ProfilesReceiver;

/// Applies Prometheus relabeling rules to profiles, to rewrite their labels or drop them.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// Receivers to forward the profiles to.
    #[syntax(required)]
    pub forward_to: Vec<ProfilesReceiver>,
    /// Has no effect: relabeling results are not cached.
    #[syntax(default = 10_000_i64, ignored)]
    pub max_cache_size: i64,
    /// A relabeling rule. Repeat the block for more rules; they apply in order.
    #[syntax(block)]
    pub rule: Vec<RuleBlock>,
}

/// Exports of `pyroscope.relabel`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Exports {
    /// Receiver to list in the `forward_to` argument of other `pyroscope.*` components.
    #[syntax(required)]
    pub receiver: ProfilesReceiver,
    /// The configured rules, for reuse by other components.
    #[syntax(required)]
    pub rules: RelabelRules,
}

/// The `pyroscope.relabel` component for one set of rules.
pub struct Relabel {
    rules: Arc<Rules>,
    processed: IntCounter,
    forwarded: IntCounter,
    dropped: IntCounter,
    drops: DropReporter,
    finder: RuleFinder,
}

impl Transform for Relabel {
    const NAME: &'static str = "pyroscope.relabel";
    const ACTIVITY: &'static str = "relabeling";
    type Signal = Profiles;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let counter = |name, help| setup.metrics().counter(name, help).map_err(BuildError::new);
        let rules = Arc::new(RuleBlock::compile(&arguments.rule).map_err(BuildError::new)?);
        let dropped = counter(
            "pyroscope_relabel_profiles_dropped",
            "Total number of profiles dropped by relabeling rules",
        )?;
        setup.metrics().account().track(AccountEntry::new(items::PROFILES, Fate::Filtered), &dropped);

        Ok(Self {
            drops: DropReporter::new(setup.health()),
            finder: RuleFinder::new(rules.clone(), NameScheme::default()),
            rules,
            processed: counter("pyroscope_relabel_profiles_processed", "Total number of profiles processed")?,
            forwarded: counter("pyroscope_relabel_profiles_written", "Total number of profiles forwarded")?,
            dropped,
        })
    }

    fn declare_footprint(arguments: &Arguments, footprint: &mut Footprint) {
        RuleBlock::declare_footprint(&arguments.rule, footprint);
    }

    fn outputs(arguments: &Arguments) -> Vec<ProfilesReceiver> {
        arguments.forward_to.clone()
    }

    fn exports(&self, receiver: ProfilesReceiver) -> Exports {
        Exports { receiver, rules: RelabelRules::new(self.rules.clone()) }
    }

    fn apply(&self, profile: Profile, next: &Fanout<Profiles>) {
        self.processed.inc();
        let mut labels = profile.labels.to_builder();
        // As in Alloy, a profile that arrives without labels is forwarded, but one that loses all is dropped.
        if !labels.is_empty() && (!self.rules.apply(&mut labels) || labels.is_empty()) {
            if self.drops.should_sample()
                && let Some(rule) = self.finder.last_dropping_rule(std::iter::once(profile.labels.clone()))
            {
                self.drops.report(&rule);
            }
            self.dropped.inc();
            return Profiles::acknowledge(profile);
        }
        self.forwarded.inc();
        next.consume(Profile { labels: labels.build(), ..profile });
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use component::Services;
    use model::Labels;
    use syntax::Scope;

    use super::*;

    #[test]
    fn profiles_are_relabeled_or_dropped() {
        let source = r#"
            forward_to = []
            rule {
                source_labels = ["service_name"]
                regex         = "noise"
                action        = "drop"
            }
            rule {
                target_label = "env"
                replacement  = "prod"
            }
        "#;
        let setup = Setup::detached("pyroscope.relabel.x", Path::new("/nowhere"), Services::default());
        let relabel = Relabel::new(&syntax::decode_str(source, &Scope::new()).unwrap(), &setup).unwrap();
        let next = Fanout::new(Vec::new(), &setup).unwrap();
        for labels in [&[("service_name", "noise")][..], &[("service_name", "web")], &[]] {
            let labels: Labels = labels.iter().copied().collect();
            relabel.apply(Profile { labels, ..Profile::default() }, &next);
        }
        let counts = [&relabel.processed, &relabel.forwarded, &relabel.dropped].map(IntCounter::get);
        assert_eq!(counts, [3, 2, 1]);
    }
}
