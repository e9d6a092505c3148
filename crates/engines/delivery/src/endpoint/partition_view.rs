//! The main queue's view of an endpoint's partitions. The `partitions` module runs them.

use std::sync::Arc;
use std::time::Duration;

use super::{Endpoint, SERVED_WINDOW};
use crate::config::WhenFull;
use crate::partition_key::{PartitionKey, TenantHash};
use crate::payload::Payload;
use crate::status::Status;

impl<P: Payload> Endpoint<P> {
    pub(crate) fn has_partition(&self, key: PartitionKey) -> bool {
        self.partitions.read().contains_key(&key)
    }

    /// Returns the partitions of tenants, without the isolation queue.
    pub(crate) fn tenant_partitions(&self) -> Vec<Arc<Self>> {
        self.partitions.read().range(..PartitionKey::Isolation).map(|(_, queue)| queue.clone()).collect()
    }

    /// Like [`Endpoint::tenant_partitions`], with the tenant of each.
    pub(crate) fn partitions_by_tenant(&self) -> Vec<(TenantHash, Arc<Self>)> {
        let partitions = self.partitions.read();
        partitions.iter().filter_map(|(key, queue)| Some((key.tenant()?, queue.clone()))).collect()
    }

    /// Returns the tenants without a partition whose data the receiver has accepted within `window`.
    pub(crate) fn served_tenants(&self, window: Duration) -> Vec<TenantHash> {
        let partitions = self.partitions.read();
        let health = self.health.lock();

        let recent = health.served_tenants.iter().filter(|(_, at)| at.elapsed() < window).map(|(key, _)| key);
        recent.filter(|key| !partitions.contains_key(key)).filter_map(|key| key.tenant()).collect()
    }

    /// Returns the bytes that the partitions have in memory.
    pub(crate) fn partition_bytes(&self) -> usize {
        self.partitions.read().values().map(|queue| queue.with_queue(|queue| queue.usage().bytes)).sum()
    }

    /// Returns whether a full partition requires sources to wait. Sources cannot wait for one tenant only, so
    /// while others are being served, a full partition drops its oldest data instead.
    pub(super) fn must_wait_for_partition(&self) -> bool {
        let is_any_tenant_full = self.tenant_partitions().iter().any(|tenant| tenant.must_wait_for_disk());

        is_any_tenant_full && (self.config.when_full == WhenFull::StopAll || !self.serves_other_tenants())
    }

    /// Returns whether the receiver seems to accept the data of tenants without a partition.
    fn serves_other_tenants(&self) -> bool {
        let serves_any = !self.served_tenants(SERVED_WINDOW).is_empty();
        let partitions = self.partitions.read();

        // A denied tenant may never recover, so it must not hold up tenants that have yet to send.
        let mut named = partitions.range(..PartitionKey::Isolation).filter(|(key, _)| key.is_named());
        serves_any || named.any(|(_, partition)| partition.denied_for().is_some())
    }

    /// Returns the status of the endpoint, including its partitions.
    pub fn status(&self) -> Status {
        let mut status = self.own_status();
        for (key, partition) in self.partitions.read().iter() {
            let other = partition.own_status();
            if *key == PartitionKey::Isolation {
                status.isolated_samples = other.pending_samples as u64 + other.disk_samples;
            }

            status.partitioned_samples += other.pending_samples as u64 + other.disk_samples;
            status.pending_samples += other.pending_samples;
            status.queue_bytes += other.queue_bytes;
            status.disk_samples += other.disk_samples;
            status.disk_bytes += other.disk_bytes;
            if other.pending_samples as u64 + other.disk_samples > 0 {
                status.delayed_tenants.extend(partition.health.lock().tenant_failure.clone());
            }
            if status.retrying.is_none() {
                status.retries_only_tenants = other.retrying.is_some() && *key != PartitionKey::Isolation;
                status.retrying = other.retrying;
            }
            status.disk = status.disk.or(other.disk);
            status.dropping = status.dropping.or(other.dropping);
            status.crashed = status.crashed.or(other.crashed);
        }
        status
    }
}
