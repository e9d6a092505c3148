//! Gives resources without `service.instance.id` an `instance` once two of them write the same series
//! (docs/development/design/opentelemetry.md). Until then, the series of their job keep their labels.

mod colliding;
mod job;

use component::{BuildError, Setup, StateCharge, StateLimit};
use hashbrown::HashMap;
use otlp::{Kind, Level, Part, RequestWriter, Resource, ResourceGroup, Telemetry};
use tokio::time::Instant;

use super::moved::Moved;
use crate::clustering::{Owners, RoutingKey};
use crate::identity::{IDENTIFYING, INSTANCE_ID, attributes_hash, has_instance_id};
use colliding::CollidingJobs;
use job::{Job, Relation};

/// The tracked series and exports may use the memory limit divided by this.
const STATE_DIVISOR: usize = 16;
/// The attributes that make a derived instance readable, in order of precedence.
const NAMING: [&str; 2] = ["k8s.pod.name", "host.name"];

/// Returns the key of a resource's job, if it can collide with other resources.
pub(super) fn job_of(resource: &Resource<'_>) -> Option<RoutingKey> {
    // The resources of connectors are empty.
    let may_collide = resource.attributes().encoded().next().is_some() && !has_instance_id(resource);
    may_collide.then(|| RoutingKey::of_instance(resource, |_| true))
}

/// The jobs whose resources lack an instance.
pub(super) struct Collisions {
    colliding: CollidingJobs,
    /// The jobs that have had no collision.
    jobs: HashMap<RoutingKey, Job>,
    /// The estimated memory of `jobs`. What they free is subtracted at the next sweep.
    bytes: usize,
    limit: StateLimit,
    charge: StateCharge,
}

impl Collisions {
    pub fn new(setup: &Setup) -> Result<Self, BuildError> {
        let limit = StateLimit::new(setup, "resources", STATE_DIVISOR)?;

        Ok(Self {
            colliding: CollidingJobs::load(setup.data_path()),
            jobs: HashMap::new(),
            bytes: 0,
            charge: limit.charge(0),
            limit,
        })
    }

    /// Returns the exports to convert now, in order. `has_scope_labels` specifies whether the scope
    /// distinguishes series.
    pub fn resolve(
        &mut self,
        groups: &[(RoutingKey, ResourceGroup<'_>)],
        has_scope_labels: bool,
    ) -> Vec<Part> {
        let mut output = Vec::new();

        // A collision within the request then also applies to its first resource.
        for (key, group) in groups {
            if !self.colliding.touch(*key) {
                self.observe(*key, group, has_scope_labels, &mut output);
            }
        }

        for (key, group) in groups {
            let mut bytes = Vec::with_capacity(group.content().len() + 8);
            RequestWriter::new(&mut bytes).encoded_resource_group(group.content());
            let export = Part { bytes: bytes.into(), ..Part::default() };

            if self.colliding.touch(*key) {
                output.extend(with_instance(export));
            } else if let Some(job) = self.jobs.get_mut(key) {
                self.bytes += job.accept(group, export, self.bytes < self.limit.max_bytes() / 2, &mut output);
            } else {
                output.push(export);
            }
        }

        self.charge.resize(self.bytes);
        output
    }

    fn observe(
        &mut self,
        key: RoutingKey,
        group: &ResourceGroup<'_>,
        has_scope_labels: bool,
        output: &mut Vec<Part>,
    ) {
        if self.bytes >= self.limit.max_bytes() {
            self.limit.record_limit_reached();
            return self.jobs.get_mut(&key).into_iter().for_each(|job| job.release(output));
        }

        let job = self.jobs.entry(key).or_insert_with(|| Job::new(has_scope_labels));
        let (relation, bytes) = job.observe(group);
        self.bytes += bytes;

        match relation {
            Relation::Collision => self.separate(key, output),
            Relation::Succession => job.release(output),
            Relation::Unrelated | Relation::Overlap => {}
        }
    }

    /// Gives all resources of a job an instance from now on.
    pub fn separate(&mut self, key: RoutingKey, output: &mut Vec<Part>) {
        if !self.colliding.insert(key) {
            return self.limit.record_limit_reached();
        }
        if let Some(job) = self.jobs.remove(&key) {
            job.separate(output);
        }
    }

    /// Returns the held exports whose time has come, or all of them. Stores the colliding jobs.
    pub fn release(&mut self, is_final: bool) -> Vec<Part> {
        let now = Instant::now();
        let mut output = Vec::new();

        for job in self.jobs.values_mut().filter(|job| is_final || job.is_due(now)) {
            job.release(&mut output);
        }
        self.colliding.store();
        output
    }

    /// Forgets the resources that are idle.
    pub fn sweep(&mut self) {
        self.colliding.sweep();
        self.jobs.retain(|_, job| job.sweep());
        self.bytes = self.jobs.values().map(Job::bytes).sum();
        self.charge.resize(self.bytes);
    }

    /// Returns what other owners need: their collisions, and then their held exports.
    pub fn take_foreign(&mut self, is_foreign: &dyn Fn(RoutingKey) -> bool, owners: &Owners) -> Vec<Moved> {
        let mut moved = Vec::from_iter(self.colliding.unreported(is_foreign, owners).map(Moved::Collision));

        for (key, job) in self.jobs.extract_if(|key, _| is_foreign(*key)) {
            moved.extend(job.into_held().map(|export| Moved::Export(key, export)));
        }
        moved
    }
}

/// Returns the instance for a resource, unless it has no attributes but those of its job. All releases must
/// compute the same.
fn derived_instance(resource: &Resource<'_>) -> Option<String> {
    let attributes = resource.attributes();
    attributes.to_vec().iter().find(|(name, _)| !IDENTIFYING.contains(&&**name))?;

    let hash = format!("{:012x}", attributes_hash(attributes) as u64 >> 16);
    let name = NAMING.iter().find_map(|name| attributes.get(name));
    Some(name.map_or_else(|| hash.clone(), |name| format!("{}-{hash}", name.to_text())))
}

/// Adds the derived instance to the resource of an export.
fn with_instance(export: Part) -> Vec<Part> {
    let named = Telemetry::from_part(Kind::Metrics, export).rewrite(Level::Resource, &mut |entry| {
        if let Some(instance) = derived_instance(&entry.resource) {
            entry.resource.attributes_mut().set(INSTANCE_ID, &instance.into());
        }
        true
    });
    named.into_parts()
}
