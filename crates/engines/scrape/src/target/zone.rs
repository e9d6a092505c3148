//! Determines a target's zone from its labels. The cluster prefers a node with the same `--cluster.zone`.

use model::LabelsBuilder;

use crate::target::Target;

/// The zone labels in order of precedence: the explicit label, discovery labels (see Prometheus'
/// configuration reference), and common relabelled names.
const LABELS: [&str; 12] = [
    "__zone__",
    "__meta_kubernetes_endpointslice_endpoint_zone",
    "__meta_kubernetes_pod_label_topology_kubernetes_io_zone",
    "__meta_kubernetes_node_label_topology_kubernetes_io_zone",
    "__meta_ec2_availability_zone",
    "__meta_lightsail_availability_zone",
    "__meta_gce_zone",
    "__meta_scaleway_instance_zone",
    "__meta_scaleway_baremetal_zone",
    "topology_kubernetes_io_zone",
    "availability_zone",
    "zone",
];

impl Target {
    /// Returns the target's zone, if its labels specify one.
    #[must_use]
    pub fn zone(&self) -> Option<&str> {
        let find = || zone(&self.discovered.to_builder()).map(|name| model::intern(name.to_owned()));
        self.zone.get_or_init(find).as_deref().map(String::as_str)
    }
}

fn zone(labels: &LabelsBuilder) -> Option<&str> {
    let value = LABELS.iter().find_map(|name| labels.get(name).filter(|value| !value.is_empty()))?;
    // Google's zones are URLs.
    Some(value.rsplit_once("/zones/").map_or(value, |(_, name)| name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn explicit_zone_overrides_discovery_and_common_labels() {
        let google = "https://www.googleapis.com/compute/v1/projects/p/zones/europe-west1-b";
        let pairs = [("job", "x"), ("zone", "dmz"), ("__meta_gce_zone", google), ("__zone__", "dc/rack-1")];
        for (count, expected) in
            [(1, None), (2, Some("dmz")), (3, Some("europe-west1-b")), (4, Some("dc/rack-1"))]
        {
            assert_eq!(zone(&LabelsBuilder::from_iter(pairs[..count].iter().copied())), expected);
        }
    }
}
