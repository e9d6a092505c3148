//! The nodes whose series `prometheus.aggregate` and `prometheus.limit` combine.

use cluster::Cluster;
use component::{Setup, SharingGroup};

/// The nodes that a component works with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reach {
    /// None but this one.
    Node,
    /// Those that send their results to the same destination. This is the default in a cluster.
    Group(SharingGroup),
    /// All nodes, as `enabled = true` requests.
    Cluster,
}

impl Reach {
    /// Returns the reach of a component. `enabled` is that of its `clustering` block, if it has one.
    pub(crate) fn of(enabled: Option<bool>, setup: &Setup) -> Self {
        match (setup.services().get::<Cluster>(), enabled) {
            (None, _) | (_, Some(false)) => Self::Node,
            (Some(_), Some(true)) => Self::Cluster,
            (Some(cluster), None) => {
                setup.footprint().group(cluster.is_on_one_host()).map_or(Self::Node, Self::Group)
            }
        }
    }

    pub(crate) fn is_group(self) -> bool {
        matches!(self, Self::Group(_))
    }

    /// Returns the name under which a component claims keys and serves the requests of these nodes.
    pub(crate) fn scope(self, component_id: &str) -> String {
        match self {
            Self::Group(SharingGroup(group)) => format!("{component_id}@{group:016x}"),
            Self::Node | Self::Cluster => component_id.to_owned(),
        }
    }
}
