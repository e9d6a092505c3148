//! Decides when `target_info` is written. In a cluster, only the owner of a resource writes it, and the other
//! nodes send that owner the resource without its metrics.

use std::time::Duration;

use component::Flush;
use hashbrown::HashMap;
use otlp::{Kind, Part, RequestWriter, Resource, Telemetry};
use tokio::time::Instant;

use super::moved::Moved;
use crate::clustering::{Owners, RoutingKey};
use crate::identity::attributes_hash;

/// The interval between `target_info` samples. A shorter one would produce duplicate timestamps with many
/// senders. A longer one could make the series stale (Prometheus looks back 5 minutes).
const INTERVAL: Duration = Duration::from_secs(30);
/// The waiting resources may use the memory limit divided by this. Further ones wait for their next export.
const WAITING_DIVISOR: usize = 32;
/// The overhead of a waiting resource.
const WAITING_BYTES: usize = 2 * size_of::<(u64, Waiting)>();

/// The schedule of all resources, by their hash.
#[derive(Default)]
pub(super) struct TargetInfo {
    /// When an export last made a sample due.
    due_at: HashMap<u64, Instant>,
    /// When this node last wrote a waiting resource.
    written_at: HashMap<u64, Instant>,
    waiting: HashMap<u64, Waiting>,
    waiting_bytes: usize,
}

/// A resource whose sample is due.
struct Waiting {
    key: RoutingKey,
    since: Instant,
    /// A request that has only the resource.
    request: Part,
}

impl TargetInfo {
    /// Records an export. Returns whether a sample is due.
    pub fn record_export(&mut self, hash: u64) -> bool {
        let is_due = self.due_at.get(&hash).is_none_or(|at| at.elapsed() >= INTERVAL);
        if is_due {
            self.due_at.insert(hash, Instant::now());
        }
        is_due
    }

    /// Leaves a due sample to the owner of the resource.
    pub fn defer(&mut self, resource: &Resource<'_>) {
        let hash = attributes_hash(resource.attributes()) as u64;
        if self.waiting.contains_key(&hash) || self.waiting_bytes > memory::budget().share(WAITING_DIVISOR) {
            return;
        }

        let mut bytes = Vec::new();
        RequestWriter::new(&mut bytes).resource_group(|group| group.resource(|fields| fields.copy(resource)));
        self.waiting_bytes += WAITING_BYTES + bytes.len();

        let request = Part { bytes: bytes.into(), ..Part::default() };
        let key = RoutingKey::of_resource(resource);
        self.waiting.insert(hash, Waiting { key, since: Instant::now(), request });
    }

    pub fn has_foreign(&self, owners: &Owners) -> bool {
        self.waiting.values().any(|waiting| owners.is_foreign(waiting.key))
    }

    /// Removes and returns the resources whose sample this node writes now.
    pub fn take_own(&mut self, owners: &Owners, flush: Flush) -> Telemetry {
        let now = Instant::now();
        self.written_at.retain(|_, at| now - *at < INTERVAL);

        let own = self.waiting.extract_if(|hash, Waiting { key, since, .. }| {
            let may_write =
                if flush == Flush::All { owners.was_own(*key) } else { owners.may_start(*key, *since) };
            may_write && self.written_at.try_insert(*hash, now).is_ok()
        });

        let mut resources = Telemetry::empty(Kind::Metrics);
        for (_, Waiting { request, .. }) in own {
            self.waiting_bytes -= WAITING_BYTES + request.bytes.len();
            resources.push(request);
        }
        resources
    }

    pub fn take_foreign(&mut self, is_foreign: &dyn Fn(RoutingKey) -> bool) -> Vec<Moved> {
        let mut moved = Vec::new();
        for (_, Waiting { key, request, .. }) in self.waiting.extract_if(|_, waiting| is_foreign(waiting.key))
        {
            self.waiting_bytes -= WAITING_BYTES + request.bytes.len();
            moved.push(Moved::TargetInfo(key, request));
        }
        moved
    }

    /// Makes a sample due with the next export of each resource.
    pub fn forget_exports(&mut self) {
        self.due_at.clear();
    }

    pub fn sweep(&mut self) {
        self.due_at.retain(|_, at| at.elapsed() < INTERVAL);
    }
}
