//! Converts the exports that this node has received or owns.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant, UNIX_EPOCH};

use chunk_cache::PushCache;
use component::{
    Bridge as _, Buffering, BuildError, DropRecorder, Fanout, Flush, HealthCell, Setup, Transform,
};
use model::flow::{Consume as _, Samples, Signal as _};
use model::{Batch, Receipt};
use otlp::Temporality;
use otlp::{Kind, Otlp, Part, ResourceGroup, Telemetry};
use parking_lot::Mutex;
use prometheus::IntCounter;
use self_metrics::LossCause;

use super::collisions::{self, Collisions};
use super::moved::Moved;
use super::order::LatestTimestamps;
use super::rows::{Resource, Rows};
use super::target_info::TargetInfo;
use super::{Arguments, Prometheus, dropped, series};
use crate::clustering::{Clustering, Owners, Ownership, RouteBy, Routed, RoutingKey};
use crate::processor::deltatocumulative::DeltaToCumulative;
use crate::{Consumer, Exports};

const UNSUPPORTED: &str = "dropping data points that Prometheus cannot represent: sums without a temporality, or \
                           histograms with very wide buckets";

/// The conversion. It is a transform so that it can be routed, but its output is `next`.
pub(crate) struct Converter {
    arguments: Arguments,
    next: OnceLock<Fanout<Samples>>,
    chunks: PushCache,
    latest: LatestTimestamps,
    totals: DeltaToCumulative,
    /// Held until a total is forwarded, so that the totals of concurrent requests stay in order.
    delta_order: Mutex<()>,
    out_of_order: IntCounter,
    /// Shared with the instances before and after a reload, like the next two fields.
    target_info: Arc<Mutex<TargetInfo>>,
    collisions: Arc<Mutex<Collisions>>,
    ownership: Ownership,
    dropped: IntCounter,
    recorder: DropRecorder<Otlp>,
    health: HealthCell,
    /// The value of `dropped` at the previous sweep.
    last_dropped: AtomicU64,
}

impl Transform for Converter {
    const NAME: &'static str = Prometheus::NAME;
    const ACTIVITY: &'static str = "converting";
    type Signal = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let help = "Total number of data points that Prometheus cannot represent: sums without a temporality, \
                    and histograms with very wide buckets.";
        let dropped = setup.metrics().counter("collector_otelcol_unsupported_points_total", help);
        let dropped = dropped.map_err(BuildError::new)?;
        let help = "Total number of samples dropped because they were older than the latest of their series.";
        let out_of_order = setup.metrics().counter("collector_otelcol_out_of_order_samples_total", help);
        Ok(Self {
            arguments: arguments.clone(),
            next: OnceLock::new(),
            chunks: PushCache::default(),
            latest: LatestTimestamps::default(),
            totals: DeltaToCumulative::embedded(
                arguments.clustering.as_ref().is_none_or(|block| block.enabled),
                key_of_deltas,
                setup,
            )?,
            delta_order: Mutex::default(),
            out_of_order: out_of_order.map_err(BuildError::new)?,
            target_info: Arc::default(),
            collisions: Arc::new(Mutex::new(Collisions::new(setup)?)),
            ownership: Ownership::default(),
            dropped,
            recorder: DropRecorder::new(setup),
            health: setup.health().clone(),
            last_dropped: AtomicU64::new(0),
        })
    }

    fn inherit(&mut self, previous: &Self) {
        self.collisions = previous.collisions.clone();
        self.totals.inherit(&previous.totals);
        self.ownership = previous.ownership.clone();
        self.target_info = previous.target_info.clone();
        // New outputs get `target_info` with their first samples.
        self.target_info.lock().forget_exports();
    }

    fn outputs(_: &Arguments) -> Vec<Consumer> {
        Vec::new()
    }

    fn exports(&self, input: Consumer) -> Exports {
        Exports { input }
    }

    fn apply(&self, mut telemetry: Telemetry, next: &Fanout<Otlp>) {
        let receipt = telemetry.clone_receipt();
        let order = telemetry.resources().any(|group| has_deltas(&group)).then(|| self.delta_order.lock());
        if order.is_some() {
            telemetry = self.totals.accumulate(telemetry, next);
        }

        self.convert_request(&telemetry, &receipt);
        drop(order);
        receipt.acknowledge();
        Otlp::acknowledge(telemetry);
    }
}

/// Returns whether any metric of a resource has delta temporality.
pub(super) fn has_deltas(group: &ResourceGroup<'_>) -> bool {
    let mut points = group.scopes().flat_map(|scope| scope.metrics()).filter_map(|metric| metric.points());
    points.any(|points| points.temporality == Temporality::DELTA)
}

/// Returns the key of the node that adds up the deltas of a resource, and then resolves its collisions.
fn key_of_deltas(resource: &otlp::Resource<'_>) -> RoutingKey {
    collisions::job_of(resource).unwrap_or_else(|| RoutingKey::of_resource(resource))
}

impl Buffering<Otlp> for Converter {
    fn tick(&self) -> Option<Duration> {
        Some(Prometheus::TICK)
    }

    fn release(&self, flush: Flush, _: &Fanout<Otlp>) {
        let owners = self.ownership.owners();
        let exports = self.collisions.lock().release(flush == Flush::All);
        self.convert_all(&exports, &owners, &Receipt::default());

        let mut target_info = self.target_info.lock();
        let resources = target_info.take_own(&owners, flush);
        if target_info.has_foreign(&owners) {
            self.ownership.request_move();
        }
        drop(target_info);

        for group in resources.resources() {
            self.forward(self.batch(&group, |_| true), &Receipt::default());
        }
    }
}

/// Only the resources that can collide or have deltas are forwarded.
impl Routed for Converter {
    const ROUTE_BY: RouteBy = RouteBy::Key(Kind::Metrics, |group| {
        let resource = group.resource();
        collisions::job_of(&resource).or_else(|| has_deltas(group).then(|| key_of_deltas(&resource)))
    });
    type Moved = Moved;

    fn clustering(arguments: &Arguments) -> Option<&Clustering> {
        arguments.clustering.as_ref()
    }

    fn ownership(&self) -> Option<&Ownership> {
        Some(&self.ownership)
    }

    fn take_foreign(&self, is_foreign: &dyn Fn(RoutingKey) -> bool) -> Vec<Moved> {
        let mut moved = self.collisions.lock().take_foreign(is_foreign, &self.ownership.owners());
        moved.extend(self.target_info.lock().take_foreign(is_foreign));
        moved.extend(self.totals.take_foreign(is_foreign).into_iter().map(Moved::Total));
        moved
    }

    fn adopt(&self, moved: Vec<Moved>, next: &Fanout<Otlp>) {
        for moved in moved {
            match moved {
                Moved::Collision(job) => {
                    let mut exports = Vec::new();
                    self.collisions.lock().separate(job, &mut exports);
                    self.convert_all(&exports, &self.ownership.owners(), &Receipt::default());
                }
                Moved::Export(_, export) => self.apply(Telemetry::from_part(Kind::Metrics, export), next),
                Moved::Total(total) => self.totals.adopt(vec![total], next),
                Moved::TargetInfo(_, request) => {
                    request.resources().for_each(|group| self.target_info.lock().defer(&group.resource()));
                }
            }
        }
    }

    fn expect_missing_state(&self) {
        self.totals.expect_missing_state();
    }
}

impl Converter {
    /// Sets the receivers of the samples, which are the same for the lifetime of this instance.
    pub fn connect(&self, next: &Fanout<Samples>) {
        self.next.get_or_init(|| next.clone());
    }

    /// Evicts idle series, and updates the health. `problem` is that of the routing.
    pub fn sweep(&self, problem: Option<&'static str>) {
        let dropped = self.dropped.get();
        if self.last_dropped.swap(dropped, Ordering::Relaxed) == dropped {
            match problem {
                Some(problem) => self.health.degraded(problem),
                None => self.health.healthy(Self::ACTIVITY),
            }
        }

        self.latest.sweep(self.arguments.gc_frequency);
        self.totals.sweep();
        self.chunks.sweep(Instant::now(), self.arguments.gc_frequency);
        self.collisions.lock().sweep();
        self.target_info.lock().sweep();
    }

    fn convert_request(&self, telemetry: &Telemetry, receipt: &Receipt) {
        if self.recorder.is_observed() {
            dropped::publish_unsupported(&self.recorder, telemetry, &self.arguments);
        }

        let owners = self.ownership.owners();
        let may_collide = !self.arguments.resource_to_telemetry_conversion;
        let mut unidentified = Vec::new();

        for part in telemetry.parts() {
            // Only this node has the data that it has pulled.
            let is_pulled = part.origin.as_ref().is_some_and(|origin| origin.is_pulled());
            for group in part.resources() {
                match collisions::job_of(&group.resource()).filter(|_| may_collide && !is_pulled) {
                    Some(job) => unidentified.push((job, group)),
                    None => self.convert(&group, owners.is_shared() && !is_pulled, receipt),
                }
            }
        }

        if !unidentified.is_empty() {
            let has_scope_labels = self.arguments.include_scope_labels;
            let exports = self.collisions.lock().resolve(&unidentified, has_scope_labels);
            self.convert_all(&exports, &owners, receipt);
        }
    }

    fn convert_all(&self, exports: &[Part], owners: &Owners, receipt: &Receipt) {
        exports
            .iter()
            .flat_map(Part::resources)
            .for_each(|group| self.convert(&group, owners.is_shared(), receipt));
    }

    /// Forwards the samples of one resource. If it `is_shared`, its owner writes `target_info`.
    fn convert(&self, group: &ResourceGroup<'_>, is_shared: bool, receipt: &Receipt) {
        let batch = self.batch(group, |hash| {
            let mut target_info = self.target_info.lock();
            let is_due = target_info.record_export(hash);
            if is_due && is_shared {
                target_info.defer(&group.resource());
            }
            is_due && !is_shared
        });
        self.forward(batch, receipt);
    }

    fn forward(&self, batch: Option<Batch>, receipt: &Receipt) {
        if let Some((next, batch)) = self.next.get().zip(batch) {
            next.consume(Batch { receipt: receipt.clone(), ..batch });
        }
    }

    /// Converts the metrics of one resource to a batch of samples. `has_target_info` gets the resource's hash.
    fn batch(&self, group: &ResourceGroup<'_>, has_target_info: impl FnOnce(u64) -> bool) -> Option<Batch> {
        let resource = Resource::new(&group.resource(), &self.arguments);
        let now = wall_clock::since(UNIX_EPOCH).as_millis() as i64;
        let mut rows = Rows::new(&self.arguments, &resource, now);
        if self.arguments.include_target_info && has_target_info(resource.hash) {
            rows.target_info();
        }
        group.scopes().for_each(|scope| rows.scope(&scope));
        if rows.dropped > 0 {
            self.dropped.inc_by(rows.dropped);
            self.recorder.count_loss(Kind::Metrics, rows.dropped as usize, LossCause::Unsupported);
            self.health.degraded(UNSUPPORTED);
        }

        let mut converted = rows.converted;
        self.latest.drop_out_of_order(&mut converted.points, |point| {
            self.out_of_order.inc_by(point.rows.len() as u64);
            self.recorder.count_loss(Kind::Metrics, 1, LossCause::Timestamp);
            dropped::publish_out_of_order(&self.recorder, group, point, converted.rows[point.rows.start]);
        });
        series::batch(&self.chunks, resource.hash, converted)
    }
}

#[cfg(test)]
mod tests;
