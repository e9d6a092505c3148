//! Keeps the cluster identity of a target stable while its configuration changes node by node
//! (docs/development/design/cluster.md).
//!
//! Nodes own targets by *claim*: a domain and a key. A target's *natural claim* is its component's ID and the
//! hash of its URL and job. A change that keeps the target's series but not its natural claim would give the
//! series two owners, so the changed target inherits the claim of the target that it replaces. The oldest
//! participant, the *coordinator*, decides which claim a target uses.

mod claims;
mod domain;
mod registry;
mod routes;
mod sync;
mod table;
mod wire;

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use cluster::Cluster;
use cluster::ownership::Name;
use component::Setup;
use key_map::KeyMap;
use parking_lot::Mutex;
use scrape::{KeyAlias, KeyHint};
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::Instant;

pub(super) use claims::ReplicaClaims;
use domain::Domain;
use table::{Assignment, ClaimTable};

#[doc(hidden)]
pub use wire::fuzz;

/// The claims of all clustered scrapes of a node. A node has one, which its components get as a service.
#[derive(Clone)]
pub struct ClaimDirectory(Arc<Inner>);

struct Inner {
    cluster: Cluster,
    table: Arc<Mutex<ClaimTable>>,
    /// By name, including the rank.
    domains: Mutex<HashMap<Name, Weak<Domain>>>,
    next_member_id: AtomicU64,
    task: AbortHandle,
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl ClaimDirectory {
    /// Starts the directory on the current runtime. Call it before the node participates, because any
    /// participant can be the coordinator.
    #[must_use]
    pub fn start(cluster: Cluster) -> Self {
        let table = Arc::new(Mutex::new(ClaimTable::default()));
        sync::serve(&cluster, &table);
        let task = tokio::spawn(sync::follow_coordinator(cluster.clone(), table.clone())).abort_handle();
        Self(Arc::new(Inner {
            cluster,
            table,
            domains: Mutex::default(),
            next_member_id: AtomicU64::new(0),
            task,
        }))
    }

    fn next_member(&self) -> u64 {
        self.0.next_member_id.fetch_add(1, Ordering::Relaxed)
    }

    /// The domain of this name, which is claimed if no component uses it yet.
    fn domain(&self, name: Name) -> Arc<Domain> {
        let mut domains = self.0.domains.lock();
        domains.get(&name).and_then(Weak::upgrade).unwrap_or_else(|| {
            let domain = Arc::new(Domain::claim(&self.0.cluster, name.clone()));
            domains.retain(|_, domain| domain.strong_count() > 0);
            domains.insert(name, Arc::downgrade(&domain));
            domain
        })
    }
}

/// A component's registration in the directory.
pub(super) struct PoolRegistration {
    directory: ClaimDirectory,
    id: u64,
    name: Name,
    changes: watch::Receiver<()>,
}

impl Drop for PoolRegistration {
    fn drop(&mut self) {
        self.directory.0.table.lock().remove_pool(self.id, Instant::now());
    }
}

impl PoolRegistration {
    /// Registers a component; `None` outside a cluster. Without the service, the component gets a directory
    /// of its own.
    pub(super) fn register(setup: &Setup) -> Option<Arc<Self>> {
        let directory = match setup.services().get::<ClaimDirectory>() {
            Some(directory) => (*directory).clone(),
            None => ClaimDirectory::start((*setup.services().get::<Cluster>()?).clone()),
        };
        let name = Name::from(setup.id());
        let (id, changes) = directory.0.table.lock().add_pool(name.clone());
        Some(Arc::new(Self { directory, id, name, changes }))
    }
}

/// The keys that the engine of one replica uses.
pub(super) struct ReplicaKeys {
    pool: Arc<PoolRegistration>,
    rank: u32,
    /// The assignment that the engine's targets were built with.
    assignment: Mutex<Assignment>,
}

impl ReplicaKeys {
    pub(super) fn new(pool: Arc<PoolRegistration>, rank: u32) -> Self {
        Self { pool, rank, assignment: Mutex::default() }
    }

    /// The aliases for the engine's new targets; `hints` is `None` if they are not shared. The first replica
    /// registers the targets, and the others use its claims so that the copies stay on different nodes.
    pub(super) fn assign(&self, hints: Option<&KeyMap<KeyHint>>) -> KeyMap<KeyAlias> {
        let assignment = {
            let mut table = self.pool.directory.0.table.lock();
            if self.rank == 0 {
                table.assign(self.pool.id, hints.unwrap_or(&KeyMap::default()), Instant::now());
            }
            table.assignment(self.pool.id)
        };
        let aliases = assignment.aliases.clone();
        *self.assignment.lock() = assignment;
        aliases
    }

    /// Takes the directory's current assignment. Returns false if the engine must rebuild its targets.
    fn refresh(&self) -> bool {
        let current = self.pool.directory.0.table.lock().assignment(self.pool.id);
        let mut assignment = self.assignment.lock();
        let has_same_keys = current.aliases == assignment.aliases;
        *assignment = current;
        has_same_keys
    }
}
