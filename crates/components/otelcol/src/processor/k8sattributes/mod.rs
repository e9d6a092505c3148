//! `otelcol.processor.k8sattributes`: adds pod, workload and node metadata to telemetry.
//!
//! Objects come from the watches that all components share.

mod arguments;
mod attributes;
mod pods;
mod related;

use std::sync::Arc;
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use component::{
    Admission, Buffering, BuildError, ClassifiedError, Fanout, Flush, Footprint, Locality, Parts, Permission,
    PermissionScope, Setup, Transform,
};
use kubernetes::object::{Object as _, Pod};
use kubernetes::{Access, AnyView as _, View, WatchStatus, Watches};
use model::flow::{Capacity, Consume as _};
use otlp::{Entry, Level, Otlp, Telemetry, Value};
use parking_lot::RwLock;
use prometheus::IntCounter;

use super::select::pattern;
use crate::{Consumer, Exports};
pub use arguments::Arguments;
use attributes::Rules;
use pods::{PodIndex, PodMatcher};
use related::RelatedViews;

/// How long the initial listing may take before the component reports itself unhealthy.
const INITIAL_LIST_TIMEOUT: Duration = Duration::from_secs(30);

/// The `otelcol.processor.k8sattributes` component.
pub struct K8sAttributes {
    arguments: Arguments,
    access: Access,
    rules: Rules,
    matcher: PodMatcher,
    views: RwLock<Option<Views>>,
    /// The pod index, or `None` until all pods are listed.
    index: ArcSwap<Option<PodIndex>>,
    started: Instant,
    health: component::HealthCell,
    /// Counters of successful and failed pod lookups.
    lookups: [IntCounter; 2],
}

struct Views {
    pods: View<Pod>,
    related: RelatedViews,
}

impl Transform for K8sAttributes {
    const NAME: &'static str = "otelcol.processor.k8sattributes";
    const ACTIVITY: &'static str = "adding Kubernetes attributes";
    type Signal = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        Self::with_access(arguments, arguments.access(), setup)
    }

    fn declare_footprint(arguments: &Arguments, footprint: &mut Footprint) {
        let filter = &arguments.filter;
        let selects_node =
            !filter.node.is_empty() || filter.field.iter().any(|field| field.key == "spec.nodeName");
        if selects_node && !arguments.passthrough {
            footprint.restrict(Locality::Host);
        }
    }

    fn outputs(arguments: &Arguments) -> Vec<Consumer> {
        arguments.output.receivers()
    }

    fn exports(&self, input: Consumer) -> Exports {
        Exports { input }
    }

    fn permissions(arguments: Option<&Arguments>) -> Vec<Permission> {
        let kinds = match arguments {
            Some(arguments) if arguments.passthrough => return Vec::new(),
            Some(arguments) => Rules::new(&arguments.extract).map(|rules| rules.kinds()).unwrap_or_default(),
            None => related::KINDS.to_vec(),
        };
        let namespace = arguments.map_or("", |arguments| &arguments.filter.namespace);
        let scope = |is_namespaced: bool| match namespace {
            namespace if is_namespaced && !namespace.is_empty() => {
                PermissionScope::Namespace(namespace.to_owned())
            }
            _ => PermissionScope::Cluster,
        };
        let related =
            kinds.into_iter().map(|kind| (related::resource(kind), !["namespace", "node"].contains(&kind)));
        let resources = std::iter::once((Pod::RESOURCE, true)).chain(related);
        resources
            .map(|(resource, is_namespaced)| {
                Permission::watch(resource.group, resource.plural, scope(is_namespaced))
            })
            .collect()
    }

    fn apply(&self, telemetry: Telemetry, next: &Fanout<Otlp>) {
        // The lock comes first, so that a batch that waits for a rebuild uses the new index.
        let views = self.views.read();
        let index = self.index.load();
        let telemetry = telemetry.rewrite(Level::Resource, &mut |entry| {
            if self.arguments.passthrough {
                if let Some(address) = pods::sender_ip(entry) {
                    set_if_missing(entry, "k8s.pod.ip", &address);
                }
            } else if let (Some(pods), Some(views)) = (&**index, &*views) {
                self.add_attributes(entry, pods, views);
            }
            true
        });
        drop(views);
        next.consume(telemetry);
    }

    fn parts(&self) -> Parts<'_, Otlp> {
        Parts { buffer: Some(self), admission: Some(self), ..Parts::default() }
    }
}

impl Buffering<Otlp> for K8sAttributes {
    fn tick(&self) -> Option<Duration> {
        Some(Duration::from_secs(1))
    }

    /// Rebuilds the pod index if the watched objects have changed.
    fn release(&self, _: Flush, _: &Fanout<Otlp>) {
        if self.arguments.passthrough {
            return;
        }
        let mut views = self.views.write();
        let Views { pods, related } = views.get_or_insert_with(|| self.start_watches());
        let mut updates = vec![pods.take_status()];
        updates.extend(related.take_updates());
        self.report_health(&updates);
        let is_complete = pods.is_complete() && (related.is_complete() || self.has_timed_out());
        let has_changes = updates.iter().any(|updates| updates.events != kubernetes::EventCounts::default());
        if is_complete && (has_changes || self.index.load().is_none()) {
            let attribute = |pod: &Pod, name: &str| {
                let pod_attributes = self.rules.pod_attributes(pod, related);
                pod_attributes
                    .into_iter()
                    .find(|(key, _)| key == name)
                    .map(|(_, value)| value)
                    .unwrap_or_default()
            };

            // The previous index stays published, because `None` means that the pods are not listed yet.
            let published = self.index.load_full();
            let empty = PodIndex::default();
            let previous_index = Option::as_ref(&published).unwrap_or(&empty);
            let new_index = self.matcher.build_index(&pods.objects(), previous_index, &attribute);
            self.index.store(Arc::new(Some(new_index)));
        }
    }
}

impl Admission<Otlp> for K8sAttributes {
    /// Applies backpressure until the pods are listed, because earlier telemetry would lack the attributes.
    fn capacity(&self) -> Capacity {
        let is_ready = self.arguments.passthrough || self.index.load().is_some() || self.has_timed_out();
        if is_ready { Capacity::Available } else { Capacity::Blocked }
    }
}

impl K8sAttributes {
    fn with_access(arguments: &Arguments, access: Access, setup: &Setup) -> Result<Self, BuildError> {
        let excluded = arguments.exclude.pod.iter().map(|excluded| pattern(&excluded.name));
        // The name matches the OpenTelemetry Collector's (`processor/k8sattributesprocessor/metadata.yaml`).
        let counters = setup.metrics().counters(
            "otelcol_otelcol_k8s_pod_association_total",
            "Total number of pod lookups for resources",
            &["status"],
        );
        let counters = counters.map_err(BuildError::new)?;
        Ok(Self {
            arguments: arguments.clone(),
            access,
            rules: Rules::new(&arguments.extract).map_err(BuildError::new)?,
            matcher: PodMatcher {
                associations: arguments.pod_association.clone(),
                excluded: excluded.collect::<Result<_, _>>().map_err(BuildError::new)?,
                grace: arguments.pod_delete_grace_period,
            },
            views: RwLock::default(),
            index: ArcSwap::default(),
            started: Instant::now(),
            health: setup.health().clone(),
            lookups: ["success", "error"].map(|status| counters.with_label_values(&[status])),
        })
    }

    fn start_watches(&self) -> Views {
        let query = self.arguments.filter.query().unwrap_or_default(); // Already validated.
        let related = RelatedViews::new(&self.rules.kinds(), &self.access, &query.namespace);
        Views { pods: Watches::shared().view(&self.access, query), related }
    }

    fn has_timed_out(&self) -> bool {
        self.started.elapsed() > self.arguments.wait_for_metadata_timeout
    }

    fn report_health(&self, updates: &[WatchStatus]) {
        let failures: Vec<ClassifiedError> = updates.iter().filter_map(WatchStatus::failure).collect();
        if !failures.is_empty() {
            self.health.unhealthy(ClassifiedError::join(&failures));
        } else if updates.iter().all(|updates| updates.is_complete) {
            self.health.healthy(Self::ACTIVITY);
        } else if self.started.elapsed() > INITIAL_LIST_TIMEOUT {
            self.health.unhealthy(
                "the initial listing from the Kubernetes API server is incomplete; forwarding telemetry \
                 without the missing metadata",
            );
        }
    }

    fn add_attributes(&self, entry: &mut Entry<'_>, pods: &PodIndex, views: &Views) {
        let pod = self.matcher.find(pods, entry);
        self.lookups[usize::from(pod.is_none())].inc();
        let existing =
            |name: &str| entry.resource.attributes().get(name).unwrap_or_default().to_text().into_owned();
        let new_attributes = match pod {
            Some(pod) => {
                let mut pod_attributes = self.rules.pod_attributes(&pod, &views.related);
                self.rules.add_container_attributes(&pod, &existing, &mut pod_attributes);
                pod_attributes
            }
            None => self.rules.without_pod(&existing, &views.related),
        };
        for (name, value) in &new_attributes {
            set_if_missing(entry, name, value);
        }
    }
}

/// Sets a resource attribute, unless it already has a non-empty value.
fn set_if_missing(entry: &mut Entry<'_>, name: &str, value: &str) {
    let is_set = entry.resource.attributes().get(name).is_some_and(|existing| !existing.to_text().is_empty());
    if !is_set {
        let value: Value<'_> = value.into();
        let is_list = attributes::LIST_ATTRIBUTES.contains(&name);
        entry.resource.attributes_mut().set(name, &if is_list { Value::List(vec![value]) } else { value });
    }
}

#[cfg(test)]
mod tests;
