//! Identifies partitions and their directories.
//!
//! A partition is an ordinary queue directory, `partitions/<name>` in the endpoint's directory. Its name is
//! `isolated`, or the XXH3 hash of [`Payload::partition`] as 16 hexadecimal digits.

use std::io;
use std::path::{Path, PathBuf};

use xxhash_rust::xxh3::xxh3_64;

use crate::files;
use crate::payload::Payload;

/// The subdirectory of a queue that contains its partitions.
pub(crate) const DIRECTORY: &str = "partitions";
/// The directory name of the isolation queue.
const ISOLATION: &str = "isolated";

/// The role of a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum QueueRole {
    Main,
    Tenant,
    Isolation,
}

/// Identifies a tenant on all nodes: the XXH3 hash of [`Payload::partition`].
pub type TenantHash = u64;

/// Returns the tenant of a payload.
pub(crate) fn tenant_hash(payload: &impl Payload) -> TenantHash {
    xxh3_64(payload.partition().as_bytes())
}

/// Identifies a partition. Tenants with the same hash share a partition, but never a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PartitionKey {
    Tenant(TenantHash),
    Isolation,
}

impl PartitionKey {
    pub fn for_payload(payload: &impl Payload) -> Self {
        Self::Tenant(tenant_hash(payload))
    }

    pub const fn tenant(self) -> Option<TenantHash> {
        match self {
            Self::Tenant(hash) => Some(hash),
            Self::Isolation => None,
        }
    }

    /// Returns false for the partition of the data that has no tenant.
    pub fn is_named(self) -> bool {
        self != Self::Tenant(xxh3_64(b""))
    }

    pub fn parse(name: &str) -> Option<Self> {
        let key = u64::from_str_radix(name, 16).map_or(Self::Isolation, Self::Tenant);
        (key.name() == name).then_some(key)
    }

    pub fn name(self) -> String {
        match self {
            Self::Tenant(hash) => format!("{hash:016x}"),
            Self::Isolation => ISOLATION.to_owned(),
        }
    }

    pub const fn role(self) -> QueueRole {
        match self {
            Self::Tenant(_) => QueueRole::Tenant,
            Self::Isolation => QueueRole::Isolation,
        }
    }
}

/// Returns the partition directories of the queue in `directory`.
pub(crate) fn directories(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = files::if_found(files::list(&directory.join(DIRECTORY)))?.unwrap_or_default();
    paths.retain(|path| path.is_dir());
    Ok(paths)
}
