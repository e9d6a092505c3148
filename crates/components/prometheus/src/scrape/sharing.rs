//! Decides with which nodes of a cluster a scrape shares each of its targets
//! (docs/development/design/cluster.md).

use std::sync::Arc;

use cluster::Cluster;
use component::exporter::{SelfMetrics, component_of_path};
use component::{Footprint, Setup, SharingGroup, may_be_own_host};
use scrape::{KeyScope, KeyScopes, TargetLocation};

use super::Arguments;

/// How a scrape shares its targets.
#[derive(Debug, PartialEq)]
pub(super) struct Sharing {
    /// Whether the `clustering` block enables it. The user then states that the nodes are interchangeable.
    is_explicit: bool,
    group: SharingGroup,
    footprint: Footprint,
    is_on_one_host: bool,
    /// The address at which each node reaches its own embedded exporters.
    own_address: Option<Arc<str>>,
}

impl Sharing {
    /// Returns `None` if this node scrapes all targets.
    pub(super) fn of(arguments: &Arguments, setup: &Setup) -> Option<Arc<Self>> {
        let is_on_one_host = setup.services().get::<Cluster>()?.is_on_one_host();
        let enabled = arguments.clustering.as_ref().map(|clustering| clustering.enabled);
        let own_address = setup.services().get::<SelfMetrics>().map(|own| own.memory_addr.clone());

        Self::new(enabled, setup.footprint(), is_on_one_host, own_address).map(Arc::new)
    }

    fn new(
        enabled: Option<bool>,
        footprint: Footprint,
        is_on_one_host: bool,
        own_address: Option<Arc<str>>,
    ) -> Option<Self> {
        let group = match enabled {
            None => footprint.group(is_on_one_host)?,
            Some(true) => footprint.group(true).unwrap_or(SharingGroup(0)),
            Some(false) => return None,
        };
        Some(Self { is_explicit: enabled.is_some(), group, footprint, is_on_one_host, own_address })
    }

    /// Returns the scope of a target that is a different thing on each node. The user may know better, as for
    /// a file that all nodes serve, and shows that by giving it the same labels everywhere.
    const fn of_node_specific(&self) -> KeyScope {
        if self.is_explicit { KeyScope::Group(self.group.0) } else { KeyScope::Node }
    }

    /// Returns the scope of a page that this process serves.
    fn of_embedded(&self, location: &TargetLocation<'_>) -> KeyScope {
        let Some(id) = component_of_path(location.path) else { return self.of_node_specific() };
        let Some(exporter) = self.footprint.of_exporter(id) else {
            return if self.is_explicit { KeyScope::Cluster } else { KeyScope::Node };
        };

        let spans_hosts = self.is_explicit || !self.is_on_one_host;
        let probes_own_host = location.probed.is_some_and(may_be_own_host);
        match exporter.group(!spans_hosts).filter(|_| !(spans_hosts && probes_own_host)) {
            None => self.of_node_specific(),
            Some(_) if self.is_explicit => KeyScope::Cluster,
            // The rotation keeps two equal groups from cancelling each other.
            Some(input) => KeyScope::Group(self.group.0 ^ input.0.rotate_left(1)),
        }
    }
}

impl KeyScopes for Sharing {
    fn of(&self, location: &TargetLocation<'_>) -> KeyScope {
        if self.own_address.as_deref() == Some(location.address) {
            self.of_embedded(location)
        } else if !self.is_on_one_host && (location.has_unix_socket || may_be_own_host(location.address)) {
            self.of_node_specific()
        } else {
            self.of_remote()
        }
    }

    fn of_remote(&self) -> KeyScope {
        if self.is_explicit { KeyScope::Cluster } else { KeyScope::Group(self.group.0) }
    }
}

#[cfg(test)]
mod tests {
    use component::Locality;

    use super::*;

    const OWN: &str = "own:1";
    const PLAIN: TargetLocation<'static> =
        TargetLocation { address: "db:9100", path: "/metrics", has_unix_socket: false, probed: None };

    fn embedded(path: &str) -> TargetLocation<'_> {
        TargetLocation { address: OWN, path, ..PLAIN }
    }

    /// Returns the footprint of a scrape of three exporters. `region` is a variable of the remote one.
    fn footprint(region: &str) -> Footprint {
        let mut scrape = Footprint::default();
        for (id, locality) in
            [("remote", Locality::Cluster), ("host", Locality::Host), ("node", Locality::Node)]
        {
            let mut exporter = Footprint::default();
            exporter.add("region", region);
            exporter.restrict(locality);
            exporter.describe_exporter(id.into());
            scrape.merge_exporters(&exporter);
        }
        scrape
    }

    fn scope(
        enabled: Option<bool>,
        is_on_one_host: bool,
        region: &str,
        location: &TargetLocation<'_>,
    ) -> KeyScope {
        Sharing::new(enabled, footprint(region), is_on_one_host, Some(OWN.into())).unwrap().of(location)
    }

    #[test]
    fn scope_follows_the_location_and_the_block() {
        let remote = embedded("/api/v0/component/remote/metrics");

        // Without the block on several hosts and on one, and the same with it.
        for (location, expected) in [
            (PLAIN, "group group cluster cluster"),
            (TargetLocation { probed: Some("localhost"), ..PLAIN }, "group group cluster cluster"),
            (TargetLocation { address: "localhost:9100", ..PLAIN }, "node group group cluster"),
            (TargetLocation { has_unix_socket: true, ..PLAIN }, "node group group cluster"),
            (remote, "group group cluster cluster"),
            (TargetLocation { probed: Some("http://shop"), ..remote }, "group group cluster cluster"),
            (TargetLocation { probed: Some("http://localhost"), ..remote }, "node group group group"),
            (embedded("/api/v0/component/host/metrics"), "node group group group"),
            (embedded("/api/v0/component/node/metrics"), "node node group group"),
            (embedded("/api/v0/component/unknown/metrics"), "node node cluster cluster"),
            (embedded("/metrics"), "node node group group"),
        ] {
            let cases = [(None, false), (None, true), (Some(true), false), (Some(true), true)];
            let scopes =
                cases.map(|(enabled, is_on_one_host)| match scope(enabled, is_on_one_host, "", &location) {
                    KeyScope::Cluster => "cluster",
                    KeyScope::Group(_) => "group",
                    KeyScope::Node => "node",
                });

            assert_eq!(scopes.join(" "), expected, "{location:?}");
        }
    }

    #[test]
    fn variable_of_an_exporter_separates_only_its_own_targets() {
        let remote = embedded("/api/v0/component/remote/metrics");

        assert_ne!(scope(None, false, "a", &remote), scope(None, false, "b", &remote));
        assert_eq!(scope(None, false, "a", &PLAIN), scope(None, false, "b", &PLAIN));
    }

    #[test]
    fn destination_on_the_own_host_is_shared_only_on_request() {
        let mut footprint = Footprint::default();
        footprint.add_address("http://localhost:9090");

        let is_shared = |enabled| Sharing::new(enabled, footprint.clone(), false, None).is_some();
        assert_eq!([None, Some(true), Some(false)].map(is_shared), [false, true, false]);
    }
}
