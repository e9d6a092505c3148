//! Adds up the unsent data of a queue by tenant.

use std::collections::BTreeMap;

use delivery::Payload;

/// The data of further tenants is added up under [`OTHER_TENANTS`].
const MAX_TENANTS: usize = 10_000;
const OTHER_TENANTS: &str = "(other)";

/// The readable, unacknowledged data by [`Payload::tenant`].
pub type Tenants = BTreeMap<Option<String>, Backlog>;

/// The unacknowledged data of one tenant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Backlog {
    /// Samples, log entries, OTLP items or profiles.
    pub items: u64,
    /// The size of their records on disk.
    pub bytes: u64,
    /// The lowest [`Payload::time`], in milliseconds since the epoch.
    pub oldest: Option<i64>,
}

/// Adds a payload that takes `bytes` on disk to its tenant.
pub fn add_payload(tenants: &mut Tenants, payload: &impl Payload, bytes: u64) {
    let mut tenant = payload.tenant().map(str::to_owned);
    if tenants.len() >= MAX_TENANTS && !tenants.contains_key(&tenant) {
        tenant = Some(OTHER_TENANTS.to_owned());
    }

    let backlog = tenants.entry(tenant).or_default();
    backlog.items += payload.rows() as u64;
    backlog.bytes += bytes;
    backlog.oldest = Some(backlog.oldest.map_or(payload.time(), |oldest| oldest.min(payload.time())));
}
