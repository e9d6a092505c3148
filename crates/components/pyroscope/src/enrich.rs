//! `pyroscope.enrich`: copies labels from discovered targets to matching profiles.

use component::{BuildError, Enrichment, Fanout, Setup, Target, Transform};
use model::flow::Consume as _;
use model::profiles::{Profile, Profiles};
use syntax::{Block, Stability};

use crate::ProfilesReceiver;

/// Adds the labels of discovered targets to the profiles that match them, and forwards all profiles.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// Receivers to forward the profiles to.
    #[syntax(required)]
    pub forward_to: Vec<ProfilesReceiver>,
    /// Targets to copy labels from, usually the export of a discovery component.
    #[syntax(required)]
    pub targets: Vec<Target>,
    /// Target label whose value must equal that of the profile's match label.
    #[syntax(required)]
    pub target_match_label: String,
    /// Profile label to match. Defaults to `target_match_label`.
    pub profiles_match_label: String,
    /// Labels to copy from the matching target. If empty, all labels are copied.
    pub labels_to_copy: Vec<String>,
}

/// Exports of `pyroscope.enrich`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Exports {
    /// Receiver to list in the `forward_to` argument of other `pyroscope.*` components.
    #[syntax(required)]
    pub receiver: ProfilesReceiver,
}

/// The `pyroscope.enrich` component for one set of targets.
pub struct Enrich(Enrichment);

impl Transform for Enrich {
    const NAME: &'static str = "pyroscope.enrich";
    const STABILITY: Stability = Stability::Experimental;
    const ACTIVITY: &'static str = "enriching";
    type Signal = Profiles;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, _: &Setup) -> Result<Self, BuildError> {
        let Arguments { targets, target_match_label, profiles_match_label, labels_to_copy, .. } = arguments;
        Ok(Self(Enrichment::new(targets, target_match_label, profiles_match_label, labels_to_copy)))
    }

    fn outputs(arguments: &Arguments) -> Vec<ProfilesReceiver> {
        arguments.forward_to.clone()
    }

    fn exports(&self, receiver: ProfilesReceiver) -> Exports {
        Exports { receiver }
    }

    fn apply(&self, profile: Profile, next: &Fanout<Profiles>) {
        next.consume(Profile { labels: self.0.enrich(&profile.labels), ..profile });
    }
}
