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
use component::{BuildError, Fanout, Permission, Place, Setup, Transform};
use kubernetes::object::{Object as _, Pod};
use kubernetes::{Access, News, View, Watched as _, Watches};
use model::flow::{Consume as _, Room};
use otlp::{Entry, Level, Otlp, Telemetry, Value};
use parking_lot::RwLock;
use prometheus::IntCounter;

use super::select::pattern;
use crate::{Consumer, Exports};
pub use arguments::Arguments;
use attributes::Rules;
use pods::{Finding, Pods};
use related::Related;

/// How long the initial listing may take before the component reports itself unhealthy.
const PATIENCE: Duration = Duration::from_secs(30);

/// The `otelcol.processor.k8sattributes` component.
pub struct K8sAttributes {
    arguments: Arguments,
    access: Access,
    rules: Rules,
    finding: Finding,
    views: RwLock<Option<Views>>,
    /// The pod index, or `None` until all pods are listed.
    known: ArcSwap<Option<Pods>>,
    began: Instant,
    health: component::HealthCell,
    /// Counters of successful and failed pod lookups.
    found: [IntCounter; 2],
}

struct Views {
    pods: View<Pod>,
    related: Related,
}

impl Transform for K8sAttributes {
    const NAME: &'static str = "otelcol.processor.k8sattributes";
    const ACTIVITY: &'static str = "adding Kubernetes attributes";
    const TICK: Option<Duration> = Some(Duration::from_secs(1));
    type Signal = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        Self::with(arguments, arguments.access(), setup)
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
        let place = |is_in_one: bool| match namespace {
            namespace if is_in_one && !namespace.is_empty() => Place::Namespace(namespace.to_owned()),
            _ => Place::Everywhere,
        };
        let related =
            kinds.into_iter().map(|kind| (related::resource(kind), !["namespace", "node"].contains(&kind)));
        let all = std::iter::once((Pod::RESOURCE, true)).chain(related);
        all.map(|(resource, is_in_one)| Permission::watch(resource.group, resource.plural, place(is_in_one)))
            .collect()
    }

    fn apply(&self, telemetry: Telemetry, next: &Fanout<Otlp>) {
        let known = self.known.load();
        let views = self.views.read();
        let telemetry = telemetry.rewrite(Level::Resource, &mut |entry| {
            if self.arguments.passthrough {
                add(entry, "k8s.pod.ip", pods::sender(entry).as_deref().unwrap_or_default());
            } else if let (Some(pods), Some(views)) = (&**known, &*views) {
                self.describe(entry, pods, views);
            }
            true
        });
        drop(views);
        next.consume(telemetry);
    }

    /// Rebuilds the pod index if the watched objects have changed.
    fn release(&self, _: bool, _: &Fanout<Otlp>) {
        if self.arguments.passthrough {
            return;
        }
        let mut views = self.views.write();
        let Views { pods, related } = views.get_or_insert_with(|| self.begin());
        let mut news = vec![pods.news()];
        news.extend(related.news());
        self.report(&news);
        let is_complete = pods.is_complete() && (related.is_complete() || self.is_late());
        let has_news = news.iter().any(|news| news.events != kubernetes::Events::default());
        if is_complete && (has_news || self.known.load().is_none()) {
            let before = Arc::into_inner(self.known.swap(Arc::new(None))).flatten().unwrap_or_default();
            let attribute = |pod: &Pod, name: &str| {
                let found = self.rules.of_pod(pod, related);
                found.into_iter().find(|(found, _)| found == name).map(|(_, value)| value).unwrap_or_default()
            };
            let now = self.finding.look(&pods.objects(), before, &attribute);
            self.known.store(Arc::new(Some(now)));
        }
    }

    /// Applies backpressure until the pods are listed, because earlier telemetry would lack the attributes.
    fn room(&self) -> Room {
        let is_ready = self.arguments.passthrough || self.known.load().is_some() || self.is_late();
        if is_ready { Room::Free } else { Room::Blocked }
    }
}

impl K8sAttributes {
    fn with(arguments: &Arguments, access: Access, setup: &Setup) -> Result<Self, BuildError> {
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
            finding: Finding {
                associations: arguments.pod_association.clone(),
                excluded: excluded.collect::<Result<_, _>>().map_err(BuildError::new)?,
                grace: arguments.pod_delete_grace_period,
            },
            views: RwLock::default(),
            known: ArcSwap::default(),
            began: Instant::now(),
            health: setup.health().clone(),
            found: ["success", "error"].map(|status| counters.with_label_values(&[status])),
        })
    }

    fn begin(&self) -> Views {
        let query = self.arguments.filter.query().unwrap_or_default(); // Already validated.
        let related = Related::new(&self.rules.kinds(), &self.access, &query.namespace);
        Views { pods: Watches::shared().view(&self.access, query), related }
    }

    fn is_late(&self) -> bool {
        self.began.elapsed() > self.arguments.wait_for_metadata_timeout
    }

    fn report(&self, news: &[News]) {
        let failures: Vec<String> = news.iter().filter_map(News::failure).collect();
        if !failures.is_empty() {
            self.health.unhealthy(failures.join("; "));
        } else if news.iter().all(|news| news.is_complete) {
            self.health.healthy(Self::ACTIVITY);
        } else if self.began.elapsed() > PATIENCE {
            self.health.unhealthy(
                "the initial listing from the Kubernetes API server is incomplete; forwarding telemetry \
                 without the missing metadata",
            );
        }
    }

    fn describe(&self, entry: &mut Entry<'_>, pods: &Pods, views: &Views) {
        let pod = self.finding.find(pods, entry);
        self.found[usize::from(pod.is_none())].inc();
        let known = |name: &str| entry.resource.attribute(1, name).unwrap_or_default().to_text().into_owned();
        let found = match pod {
            Some(pod) => {
                let mut found = self.rules.of_pod(&pod, &views.related);
                self.rules.of_container(&pod, &known, &mut found);
                found
            }
            None => self.rules.without_pod(&known, &views.related),
        };
        found.iter().for_each(|(name, value)| add(entry, name, value));
    }
}

/// Sets a resource attribute, unless it already has a non-empty value.
fn add(entry: &mut Entry<'_>, name: &str, value: &str) {
    let is_there = entry.resource.attribute(1, name).is_some_and(|known| !known.to_text().is_empty());
    if !is_there && !value.is_empty() {
        let value: Value<'_> = value.into();
        let is_list = attributes::LISTS.contains(&name);
        entry.resource.set_attribute(1, name, &if is_list { Value::List(vec![value]) } else { value });
    }
}

#[cfg(test)]
mod tests;
