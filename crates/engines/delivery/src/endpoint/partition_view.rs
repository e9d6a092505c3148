//! The main queue's view of an endpoint's partitions. The `partitions` module runs them.

use std::sync::Arc;
use std::time::Duration;

use super::Endpoint;
use crate::config::WhenFull;
use crate::evidence::Diagnosis;
use crate::partition_key::PartitionKey;
use crate::payload::{OrderRequirement, Payload};
use crate::response::Response;
use crate::status::Status;

/// The search in an invalid scrape leaves its lane sooner than this, and a valid report such as `up` follows.
const SETTING_EVIDENT_AFTER: Duration = Duration::from_secs(10);
/// The minimum time between two admissions of data while rejected rows fill the isolation queue.
const MIN_TRIAL_INTERVAL: Duration = Duration::from_secs(10);
/// The interval grows to the duration of the failure divided by this. A month then has about 50 admissions.
const TRIAL_INTERVAL_DIVISOR: u32 = 4;
/// Such rows may fill this part of the quota. The rest is for data that sources have already sent.
const MAX_PERCENT: u64 = 96;

impl<P: Payload> Endpoint<P> {
    pub(crate) fn has_partition(&self, key: PartitionKey) -> bool {
        self.partitions.read().contains_key(&key)
    }

    /// Returns the partitions of tenants, without the isolation queue.
    pub(crate) fn tenant_partitions(&self) -> Vec<Arc<Self>> {
        self.partitions.read().range(..PartitionKey::Isolation).map(|(_, queue)| queue.clone()).collect()
    }

    /// Returns the bytes that the partitions have in memory.
    pub(crate) fn partition_bytes(&self) -> usize {
        self.partitions.read().values().map(|queue| queue.with_queue(|queue| queue.usage().bytes)).sum()
    }

    /// Returns whether a full partition requires sources to wait. Sources cannot wait for one tenant only, so
    /// while others are being served, a full partition drops its oldest data instead.
    pub(super) fn must_wait_for_partition(&self) -> bool {
        let is_any_tenant_full = self.tenant_partitions().iter().any(|tenant| tenant.must_wait_for_disk());
        if is_any_tenant_full && (self.config.when_full == WhenFull::StopAll || !self.serves_other_tenants())
        {
            return true;
        }

        self.isolation().is_some_and(|isolation| {
            self.waits_for_setting(&isolation) && !self.is_trial_due(isolation.failing_for())
        })
    }

    fn isolation(&self) -> Option<Arc<Self>> {
        self.partitions.read().get(&PartitionKey::Isolation).cloned()
    }

    /// Returns whether the `isolation` queue is full of rows that may only need a correct setting.
    pub(crate) fn waits_for_setting(&self, isolation: &Self) -> bool {
        isolation.must_wait_for_disk() && self.diagnose(isolation) != Diagnosis::InvalidRows
    }

    /// Returns whether one more payload is admitted, because only new data can show that rows are invalid.
    fn is_trial_due(&self, failing_for: Duration) -> bool {
        let interval = MIN_TRIAL_INTERVAL.max(failing_for / TRIAL_INTERVAL_DIVISOR);
        let isolated_at = self.evidence.lock().isolated_at;

        isolated_at.is_none_or(|at| at.elapsed() >= interval) && self.backlog_rows() == 0
    }

    /// Returns whether `bytes` of a rejected payload can move to the isolation queue without causing a loss.
    pub(crate) fn can_isolate(&self, payload: &P, bytes: usize, rejection: &Response) -> bool {
        let Some(isolation) = self.isolation() else { return true };

        // Rows that this process has not isolated have been failing since before its start.
        let is_inherited = self.evidence.lock().isolated_at.is_none();

        // The queue counts them only once it has opened its log.
        let is_opening = isolation.backlog_rows() == 0 && !isolation.with_queue(|queue| queue.is_empty());

        // Once a wrong setting is corrected, new scrapes would overtake the isolated ones.
        let loses_order = payload.order() == OrderRequirement::ByPayload
            && !rejection.is_about_time()
            && (is_inherited || isolation.failing_for() >= SETTING_EVIDENT_AFTER)
            && (is_opening || self.diagnose(&isolation) == Diagnosis::WrongSetting);

        // Rows that move take twice their space until their segment is deleted, and must evict no kept rows.
        let has_space =
            self.quota().is_none_or(|quota| quota.used() + bytes as u64 <= quota.limit() / 100 * MAX_PERCENT);

        !loses_order && (has_space || !self.waits_for_setting(&isolation))
    }

    /// Returns whether the receiver seems to accept the data of tenants without a partition.
    fn serves_other_tenants(&self) -> bool {
        let partitions = self.partitions.read();

        // A denied tenant may never recover, so it must not hold up tenants that have yet to send.
        let mut named = partitions.range(..PartitionKey::Isolation).filter(|(key, _)| key.is_named());
        named.any(|(_, partition)| partition.denied_for().is_some())
            || self.health.lock().served_tenants.keys().any(|tenant| !partitions.contains_key(tenant))
    }

    /// Returns what the receiver's successes show about the rejected rows in the `isolation` queue.
    pub(crate) fn diagnose(&self, isolation: &Self) -> Diagnosis {
        // Rows are counted before they enter the isolation queue, so its backlog must be read first.
        let backlog = isolation.backlog_rows();
        self.evidence.lock().diagnose(backlog)
    }

    /// Returns the status of the endpoint, including its partitions.
    pub fn status(&self) -> Status {
        let mut status = self.own_status();
        for (key, partition) in self.partitions.read().iter() {
            let mut other = partition.own_status();
            if *key == PartitionKey::Isolation {
                status.isolated_samples = other.pending_samples as u64 + other.disk_samples;
                status.isolated =
                    other.retrying.take_if(|_| self.diagnose(partition) != Diagnosis::WrongSetting);
            }

            status.pending_samples += other.pending_samples;
            status.queue_bytes += other.queue_bytes;
            status.disk_samples += other.disk_samples;
            status.disk_bytes += other.disk_bytes;
            status.retrying = status.retrying.or(other.retrying);
            status.isolated = status.isolated.or(other.rejected);
            status.disk = status.disk.or(other.disk);
            status.dropping = status.dropping.or(other.dropping);
            status.crashed = status.crashed.or(other.crashed);
        }
        status
    }
}
