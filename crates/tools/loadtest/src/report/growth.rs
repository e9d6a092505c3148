//! Detects growth in resource usage between the end of the warm-up and the end of a long run.

use serde::Serialize;

use crate::local_cluster::{LocalCluster, Node};
use crate::stats::{ProcessStats, dir_size};

/// The growth allowed in addition to 25%. A node's share of the targets varies by an eighth, and in-flight
/// requests and rotated files also use resources.
const SLACK: ResourceFootprint =
    ResourceFootprint { rss_bytes: 8 << 20, descriptors: 32, disk_bytes: 8 << 20 };

/// The resource usage of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct ResourceFootprint {
    /// Resident memory.
    pub rss_bytes: u64,
    /// Open files and sockets.
    pub descriptors: u64,
    /// The files below its `--storage.path`.
    pub disk_bytes: u64,
}

/// The resource usage of a node at two points in time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Growth {
    /// Its name.
    pub node: String,
    /// After the warm-up.
    pub before: ResourceFootprint,
    /// At the end.
    pub after: ResourceFootprint,
    /// Whether the growth is within the allowance.
    pub steady: bool,
}

/// The resource usage of each node, or `None` for a node that was not running.
#[derive(Default)]
pub(crate) struct Footprints(Vec<Option<ResourceFootprint>>);

impl Footprints {
    pub(crate) fn measure(cluster: &LocalCluster) -> Self {
        Self(cluster.nodes().iter().map(|node| ResourceFootprint::measure(node)).collect())
    }

    /// Compares this baseline with the current usage.
    pub(crate) fn growth(&self, cluster: &LocalCluster) -> Vec<Growth> {
        let growth = |before: ResourceFootprint, node: &Node| {
            let after = ResourceFootprint::measure(node)?;
            Some(Growth { node: node.name().to_owned(), before, after, steady: before.allows(after) })
        };
        self.0.iter().zip(cluster.nodes()).filter_map(|(before, node)| growth((*before)?, &node)).collect()
    }
}

impl ResourceFootprint {
    fn measure(node: &Node) -> Option<Self> {
        let pid = node.process().filter(|_| node.is_alive())?.pid();
        Some(Self {
            rss_bytes: ProcessStats::read(pid).ok()?.rss_bytes,
            descriptors: std::fs::read_dir(format!("/proc/{pid}/fd")).ok()?.count() as u64,
            disk_bytes: dir_size(&node.dir().join("data")),
        })
    }

    fn allows(self, later: Self) -> bool {
        let dimensions: [fn(Self) -> u64; 3] = [
            |footprint| footprint.rss_bytes,
            |footprint| footprint.descriptors,
            |footprint| footprint.disk_bytes,
        ];
        dimensions
            .iter()
            .all(|dimension| dimension(later) <= dimension(self) + dimension(self) / 4 + dimension(SLACK))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn allows_small_growth_but_not_doubling() {
        let baseline = ResourceFootprint { rss_bytes: 80 << 20, descriptors: 700, disk_bytes: 0 };
        assert!(baseline.allows(ResourceFootprint {
            rss_bytes: 90 << 20,
            descriptors: 780,
            disk_bytes: 4096
        }));
        assert!(!baseline.allows(ResourceFootprint { rss_bytes: 160 << 20, ..baseline }));
        assert!(!baseline.allows(ResourceFootprint { descriptors: 1400, ..baseline }));
        assert!(!baseline.allows(ResourceFootprint { disk_bytes: 64 << 20, ..baseline }));
    }
}
