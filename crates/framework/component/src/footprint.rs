//! What keeps the results of a component apart from those of the same component on another node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use xxhash_rust::xxh3::Xxh3Default;

use crate::context::Setup;
use crate::own_host::may_be_own_host;

/// The nodes that can do a piece of work in place of each other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Locality {
    /// Any node can.
    #[default]
    Cluster,
    /// The work reads the own host or writes to it.
    Host,
    /// The result stays in the process, as a page that it serves does.
    Node,
}

/// The values that determine what becomes of a component's output: its destinations, and the variables, files
/// and host names in its pipeline. Without a `clustering` block, only nodes with equal footprints share work.
///
/// The values are a set, so an edit that adds or reorders components does not change it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Footprint {
    hashes: BTreeSet<u64>,
    locality: Locality,
    /// The footprints of the embedded exporters that the component refers to, by ID. Each applies only to the
    /// targets of its exporter.
    exporters: BTreeMap<Arc<str>, Arc<Footprint>>,
}

/// Identifies the nodes that share a component's work. All releases must compute the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct SharingGroup(pub u64);

impl Footprint {
    /// Adds a value that selects a destination or labels all data. It must not be a credential.
    pub fn add(&mut self, name: &str, value: impl AsRef<[u8]>) {
        let mut hasher = Xxh3Default::new();
        for part in [name.as_bytes(), &[0xff], value.as_ref()] {
            hasher.update(part);
        }
        self.hashes.insert(hasher.digest());
    }

    /// Adds the address of a destination, without credentials. It may lead to the own host.
    pub fn add_address(&mut self, address: &str) {
        self.add("address", address);
        if may_be_own_host(address) {
            self.restrict(Locality::Host);
        }
    }

    /// Limits the nodes that can share the work.
    pub fn restrict(&mut self, locality: Locality) {
        self.locality = self.locality.max(locality);
    }

    /// Adds the footprint of a component that this one refers to.
    pub fn merge(&mut self, other: &Self) {
        self.hashes.extend(&other.hashes);
        self.restrict(other.locality);
        self.merge_exporters(other);
    }

    /// Adds only the embedded exporters of another footprint.
    pub fn merge_exporters(&mut self, other: &Self) {
        self.exporters.extend(other.exporters.clone());
    }

    /// Records that this is the complete footprint of the embedded exporter `id`.
    pub fn describe_exporter(&mut self, id: Arc<str>) {
        let own = Self { exporters: BTreeMap::new(), ..self.clone() };
        self.exporters.insert(id, Arc::new(own));
    }

    /// Returns the footprint of an embedded exporter that the component refers to.
    #[must_use]
    pub fn of_exporter(&self, id: &str) -> Option<&Self> {
        self.exporters.get(id).map(Arc::as_ref)
    }

    /// Returns the group of this node, or `None` if it must do the work alone. `is_on_one_host` specifies
    /// whether all nodes of the cluster run on this host.
    #[must_use]
    pub fn group(&self, is_on_one_host: bool) -> Option<SharingGroup> {
        let widest_shared = if is_on_one_host { Locality::Host } else { Locality::Cluster };

        let mut hasher = Xxh3Default::new();
        self.hashes.iter().for_each(|hash| hasher.update(&hash.to_le_bytes()));
        (self.locality <= widest_shared).then(|| SharingGroup(hasher.digest()))
    }
}

/// The current footprint of a component. It is among the services of each one.
#[derive(Clone, Debug, Default)]
pub struct FootprintCell(Arc<Mutex<Footprint>>);

impl FootprintCell {
    /// Returns the footprint.
    #[must_use]
    pub fn get(&self) -> Footprint {
        self.0.lock().clone()
    }

    /// Replaces the footprint, and returns whether it has changed.
    #[must_use]
    pub fn replace(&self, footprint: Footprint) -> bool {
        let mut current = self.0.lock();
        let is_changed = *current != footprint;
        *current = footprint;
        is_changed
    }
}

impl Setup {
    /// Returns the footprint of a component that [can share work](crate::Replicas::can_share), including
    /// everything behind it. When it changes, the component gets an update, even with unchanged arguments.
    #[must_use]
    pub fn footprint(&self) -> Footprint {
        self.services.get::<FootprintCell>().map(|cell| cell.get()).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn writing_to(addresses: &[&str]) -> Footprint {
        let mut footprint = Footprint::default();
        addresses.iter().for_each(|address| footprint.add_address(address));
        footprint
    }

    #[test]
    fn group_depends_on_the_values_but_not_on_their_order_or_number() {
        let group = |addresses| writing_to(addresses).group(false).unwrap();

        assert_eq!(group(&["http://a", "http://b"]), group(&["http://b", "http://a", "http://a"]));
        assert_ne!(group(&["http://a"]), group(&["http://b"]));
    }

    #[test]
    fn loopback_destination_is_shared_only_on_one_host() {
        let mut footprint = writing_to(&["http://localhost:9090"]);
        assert_eq!((footprint.group(false), footprint.group(true).is_some()), (None, true));

        footprint.restrict(Locality::Node);
        assert_eq!(footprint.group(true), None);
    }
}
