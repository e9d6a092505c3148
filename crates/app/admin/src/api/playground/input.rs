//! The real input of a relabeling component on this node, with secrets masked.

use std::sync::Arc;

use cluster::domain_without_rank;
use component::is_same_or_subcomponent;
use discovery_components::relabel::Arguments as Relabel;
use model::relabel::{NameScheme, Rules};
use model::{Labels, LabelsList, Layout};
use node_state::numbers::number;
use node_state::origin;
use node_state::target_labels::mask_target;
use node_state::topology::Topology;
use runtime::ComponentInfo;
use serde::Serialize;

use crate::Api;

/// The number of paths that are followed upstream. Each pair of parallel branches doubles the paths.
const MAX_PATHS: usize = 1_000;

/// What a component relabels.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum InputKind {
    Targets,
    Series,
    Streams,
}

impl InputKind {
    /// Returns `None` if the playground does not support the component with this name.
    pub fn of_component(name: &str) -> Option<Self> {
        match name {
            "discovery.relabel" => Some(Self::Targets),
            "prometheus.relabel" => Some(Self::Series),
            "loki.relabel" => Some(Self::Streams),
            _ => None,
        }
    }

    /// The label names that the component's rules may write.
    pub const fn name_scheme(self) -> NameScheme {
        match self {
            Self::Series => NameScheme::Legacy,
            Self::Targets | Self::Streams => NameScheme::Utf8,
        }
    }

    /// The name of one input.
    pub const fn noun(self) -> &'static str {
        match self {
            Self::Targets => "target",
            Self::Series => "series",
            Self::Streams => "log stream",
        }
    }

    /// Formats a number of inputs, such as `2 targets`.
    pub fn count(self, count: usize) -> String {
        let suffix = if count == 1 || self == Self::Series { "" } else { "s" };
        format!("{} {}{suffix}", number(count as u64), self.noun())
    }
}

/// The series of one target, and the rules that they pass on their way to the component.
pub(super) struct ScrapedSeries {
    layout: Arc<Layout>,
    /// In the order in which they apply.
    upstream_rules: Arc<[Arc<Rules>]>,
}

/// A snapshot of a component's input.
pub(super) enum Inputs {
    Targets(LabelsList),
    /// Only scrapes leave a record of their series, so this is empty for log streams and pushed series.
    Series(Vec<ScrapedSeries>),
}

impl Inputs {
    /// Collects the input of the component `id`.
    pub fn collect(api: &Api, components: &[ComponentInfo], id: &str, kind: InputKind) -> Self {
        match kind {
            InputKind::Targets => {
                let arguments =
                    api.controller.arguments(id).and_then(|any| any.as_any().downcast::<Relabel>().ok());
                Self::Targets(arguments.map(|arguments| arguments.targets.0.clone()).unwrap_or_default())
            }
            InputKind::Series => Self::Series(scraped_series(api, components, id)),
            InputKind::Streams => Self::Series(Vec::new()),
        }
    }

    /// Iterates over the masked inputs. A series that an upstream component drops is `None`, so that callers
    /// can check their deadline however many are dropped.
    pub fn iter(&self) -> Box<dyn Iterator<Item = Option<Labels>> + '_> {
        match self {
            Self::Targets(targets) => Box::new(targets.iter().map(|target| Some(mask_target(&target)))),
            Self::Series(targets) => Box::new(targets.iter().flat_map(ScrapedSeries::iter)),
        }
    }

    /// The length of [`Inputs::iter`].
    pub fn len(&self) -> usize {
        match self {
            Self::Targets(targets) => targets.len(),
            Self::Series(targets) => targets.iter().map(|target| target.layout.len()).sum(),
        }
    }
}

impl ScrapedSeries {
    fn iter(&self) -> impl Iterator<Item = Option<Labels>> {
        self.layout.iter().map(|series| {
            let mut labels = series.to_labels().to_builder();
            let is_kept =
                self.upstream_rules.iter().all(|rules| rules.apply(&mut labels)) && !labels.is_empty();
            is_kept.then(|| scrape::redact_labels(&labels.build()))
        })
    }
}

/// Returns the series of the scrapes that reach `id` directly or through other `prometheus.relabel`s.
fn scraped_series(api: &Api, components: &[ComponentInfo], id: &str) -> Vec<ScrapedSeries> {
    let topology = Topology::read(&api.controller, components);
    let pools = api.targets.pools();

    let mut series = Vec::new();
    let mut pending: Vec<(&str, Arc<[Arc<Rules>]>)> = vec![(id, Arc::default())];

    for _ in 0..MAX_PATHS {
        let Some((receiver, upstream_rules)) = pending.pop() else { break };

        let mut senders = Vec::from_iter(topology.senders(receiver));
        senders.sort_unstable();

        for sender in senders {
            if let Some(rules) = origin::exported_rules(&api.controller, sender) {
                pending
                    .push((sender, std::iter::once(rules).chain(upstream_rules.iter().cloned()).collect()));
                continue;
            }

            // Further replicas scrape the same series again.
            let first_replicas = pools.iter().filter(|pool| domain_without_rank(&pool.pool) == pool.pool);
            let own_pools = first_replicas.filter(|pool| is_same_or_subcomponent(&pool.pool, sender));
            let targets = own_pools.flat_map(|pool| pool.targets.iter());

            for inventory in targets.filter_map(|target| target.status().inventory) {
                series.extend(inventory.layouts().map(|layout| ScrapedSeries {
                    layout: layout.clone(),
                    upstream_rules: upstream_rules.clone(),
                }));
            }
        }
    }

    series
}
