//! `loki.source.podlogs`: reads the logs of the pods that `PodLogs` resources select.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use component::{
    BuildError, ClassifiedError, Clustering, Footprint, Locality, Permission, PermissionScope, Setup,
};
use kubernetes::object::{Meta, Namespace, Object, Pod, Resource, nullable};
use kubernetes::operator::{LabelSelector, Relabeling, relabel_configs};
use kubernetes::selector::Requirement;
use kubernetes::target::{ObjectLookup, Source as _};
use kubernetes::{AnyView as _, ClientArguments, Objects, Query, Selector, View, Watches};
use model::labels::{Pairs, sanitized};
use model::relabel::{NameScheme, Rules};
use model::{Labels, LabelsBuilder, LazyLabels};
use serde::Deserialize;
use syntax::Block;
use tokio::time::{Instant, sleep_until};

use super::kubernetes::{ContainerLog, Counters, MetaLabels};
use super::remote::{Cursor, LogTarget, Remote};
use crate::LogsReceiver;

/// Changes are batched and applied at most once per interval.
const MIN_UPDATE_INTERVAL: Duration = Duration::from_secs(1);

/// Reads the logs of the pods that `PodLogs` resources select, through the Kubernetes API.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// Receivers to forward log lines to.
    #[syntax(required)]
    pub forward_to: Vec<LogsReceiver>,
    /// Whether to start at the end of logs that have no saved position.
    pub tail_from_end: bool,
    /// Whether to keep the `__meta_kubernetes_*` labels for downstream relabeling.
    pub preserve_discovered_labels: bool,
    /// Connection settings for the Kubernetes API server.
    #[syntax(block)]
    pub client: ClientArguments,
    /// Selects PodLogs resources by their labels.
    #[syntax(block)]
    pub selector: Selector,
    /// Selects the namespaces to read PodLogs resources from, by namespace labels.
    #[syntax(block)]
    pub namespace_selector: Selector,
    /// Restricts collection to the pods of one node, for running as a DaemonSet.
    #[syntax(block)]
    pub node_filter: NodeFilter,
    /// Overrides which nodes of a cluster share the logs.
    #[syntax(block)]
    pub clustering: Option<Clustering>,
}

/// Restricts collection to the pods of one node, for running as a DaemonSet.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct NodeFilter {
    /// Whether to ignore pods on other nodes.
    pub enabled: bool,
    /// Name of the node. Defaults to the `NODE_NAME` environment variable.
    pub node_name: String,
}

impl NodeFilter {
    /// Returns the field selector, which is empty for all nodes.
    fn field_selector(&self) -> String {
        let from_env = || std::env::var("NODE_NAME").unwrap_or_default();
        let node = if self.node_name.is_empty() { from_env() } else { self.node_name.clone() };
        if self.enabled && !node.is_empty() { format!("spec.nodeName={node}") } else { String::new() }
    }
}

/// A `PodLogs` resource (`monitoring.grafana.com/v1alpha2`).
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
struct PodLogs {
    #[serde(deserialize_with = "nullable")]
    metadata: Meta,
    #[serde(deserialize_with = "nullable")]
    spec: Spec,
}

#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Spec {
    #[serde(deserialize_with = "nullable")]
    selector: LabelSelector,
    #[serde(deserialize_with = "nullable")]
    namespace_selector: LabelSelector,
    #[serde(deserialize_with = "nullable")]
    relabelings: Vec<Relabeling>,
}

impl Object for PodLogs {
    const RESOURCE: Resource = Resource {
        group: "monitoring.grafana.com",
        version: "v1alpha2",
        plural: "podlogs",
        only_metadata: false,
    };

    fn meta(&self) -> &Meta {
        &self.metadata
    }
}

/// The component's state.
pub struct PodLogsSource {
    views: Views,
    /// The arguments that `views` was created for.
    arguments: Arguments,
    has_changed: bool,
    last_update: Instant,
    counters: Counters,
    /// Keeps a starting node from being assigned logs until discovery is complete.
    discovery: Option<cluster::DiscoveryStatus>,
}

struct Views {
    pod_logs: View<PodLogs>,
    /// The namespaces whose PodLogs resources are used.
    selected_namespaces: View<Namespace>,
    pods: View<Pod>,
    namespaces: View<Namespace>,
}

impl Views {
    fn new(arguments: &Arguments) -> Self {
        let access = arguments.client.access();
        let labels = |labels: String| Query { labels, ..Query::default() };
        let fields = arguments.node_filter.field_selector();
        Self {
            pod_logs: Watches::shared().view(&access, labels(arguments.selector.text())),
            selected_namespaces: Watches::shared().view(&access, labels(arguments.namespace_selector.text())),
            pods: Watches::shared().view(&access, Query { fields, ..Query::default() }),
            namespaces: Watches::shared().view(&access, Query::default()),
        }
    }
}

impl Remote for PodLogsSource {
    const NAME: &'static str = "loki.source.podlogs";
    const LINES_METRIC: &'static str = "collector_source_podlogs_entries_total";
    type Arguments = Arguments;
    type RemoteLog = ContainerLog;

    fn permissions(_: Option<&Arguments>) -> Vec<Permission> {
        let watch = |group, resource| Permission::watch(group, resource, PermissionScope::Cluster);
        let get = |resource| Permission { verbs: &["get"], ..watch("", resource) };
        vec![
            watch("monitoring.grafana.com", "podlogs"),
            watch("", "namespaces"),
            watch("", "pods"),
            get("pods"),
            get("pods/log"),
        ]
    }

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let views = Views::new(arguments);
        let cluster = setup.services().get::<cluster::Cluster>();
        let discovery = cluster.map(|cluster| cluster.discovery_status(setup.id()));
        Ok(Self {
            views,
            discovery,
            arguments: arguments.clone(),
            has_changed: false,
            last_update: Instant::now(),
            counters: Counters::register(setup)?,
        })
    }

    fn clustering(arguments: &Arguments) -> Option<&Clustering> {
        arguments.clustering.as_ref()
    }

    fn declare_footprint(arguments: &Arguments, footprint: &mut Footprint) {
        if !arguments.node_filter.field_selector().is_empty() {
            footprint.restrict(Locality::Host);
        }
    }

    fn can_reuse_followers(previous: &Arguments, now: &Arguments) -> bool {
        previous.client == now.client
    }

    fn outputs(arguments: &Arguments) -> Vec<LogsReceiver> {
        arguments.forward_to.clone()
    }

    fn import_cursor(arguments: &Arguments, key: &str, imported: &HashMap<String, String>) -> Option<Cursor> {
        let micros = imported.get(key).and_then(|imported| imported.parse().ok());
        let now = arguments.tail_from_end.then(|| crate::now() / 1000);
        micros.or(now).map(|micros: i64| Cursor::at(micros / 1_000_000))
    }

    async fn changed(&mut self) {
        let Self { views, has_changed, last_update, .. } = self;
        if !*has_changed {
            tokio::select! {
                () = views.pod_logs.changed() => {}
                () = views.selected_namespaces.changed() => {}
                () = views.pods.changed() => {}
                () = views.namespaces.changed() => {}
            }
            *has_changed = true;
        }
        sleep_until(*last_update + MIN_UPDATE_INTERVAL).await;
        (*has_changed, *last_update) = (false, Instant::now());
    }

    fn logs(
        &mut self,
        arguments: &Arguments,
        target_errors: &mut Vec<ClassifiedError>,
    ) -> Result<Vec<LogTarget<ContainerLog>>, ClassifiedError> {
        if *arguments != self.arguments {
            (self.views, self.arguments) = (Views::new(arguments), arguments.clone());
        }
        let Views { pod_logs, selected_namespaces, pods, namespaces } = &mut self.views;
        let statuses = [
            pod_logs.take_status(),
            selected_namespaces.take_status(),
            pods.take_status(),
            namespaces.take_status(),
        ];
        target_errors.extend(
            statuses.iter().flat_map(|status| status.failure().or_else(|| status.missing().map(Into::into))),
        );
        let (selected_namespaces, pods, namespaces) =
            (selected_namespaces.objects(), pods.objects(), namespaces.objects());
        let api = Watches::shared().api(&arguments.client.access());
        let related = ObjectLookup::of_namespaces(namespaces.clone());
        let mut targets = BTreeMap::new();
        for (key, resource) in pod_logs.objects().iter() {
            if !selected_namespaces.contains_key(resource.metadata.namespace()) {
                continue;
            }
            let rule = match PodLogsRule::new(&resource) {
                Ok(rule) => rule,
                Err(error) => {
                    target_errors.push(format!("PodLogs {key}: {error}").into());
                    continue;
                }
            };
            for pod in pods.values().filter(|pod| rule.selects(pod, &namespaces)) {
                let source = pod.clone().targets(Arc::new(pod.related(&related)));
                for target in LazyLabels::all_of(&source).map(|member| member.labels()) {
                    let log = ContainerLog::new(&api, &target, &self.counters)?;
                    // A container has one target per port, and several resources may select it.
                    if let Some(labels) = rule.labels(&target, &log) {
                        let meta = if arguments.preserve_discovered_labels {
                            MetaLabels::Keep
                        } else {
                            MetaLabels::Remove
                        };
                        targets.entry(log.key()).or_insert_with(|| log.into_target(&labels, "", meta));
                    }
                }
            }
        }
        let failures = statuses.iter().filter_map(kubernetes::WatchStatus::failure);
        let failures: Vec<String> = failures.map(|failure| failure.message).collect();
        let is_complete = failures.is_empty()
            && statuses.iter().all(|status| status.is_complete || status.missing().is_some());
        let delays_admission = arguments.clustering.as_ref().is_some_and(|clustering| clustering.enabled);
        match &self.discovery {
            Some(status) if is_complete || !delays_admission => status.complete(),
            Some(status) => status.incomplete(&failures, targets.len()),
            None => {}
        }
        Ok(targets.into_values().collect())
    }
}

/// A parsed `PodLogs` resource.
struct PodLogsRule {
    name: String,
    selector: Vec<Requirement>,
    namespaces: Vec<Requirement>,
    rules: Rules,
    /// The resource's `__meta_kubernetes_podlogs_*` labels.
    labels: Labels,
}

impl PodLogsRule {
    fn new(resource: &Arc<PodLogs>) -> Result<Self, String> {
        let rules = relabel_configs("relabelings", &resource.spec.relabelings, NameScheme::Legacy)?;
        let meta = &resource.metadata;
        let mut labels = LabelsBuilder::default();
        labels.set("__meta_kubernetes_podlogs_namespace", meta.namespace());
        labels.set("__meta_kubernetes_podlogs_name", meta.name());
        let mut add = |kind: &str, pairs: &Pairs| {
            for (name, value) in pairs.iter() {
                let name = sanitized(name);
                labels.set(&format!("__meta_kubernetes_podlogs_{kind}_{name}"), value);
                labels.set(&format!("__meta_kubernetes_podlogs_{kind}present_{name}"), "true");
            }
        };
        add("label", &meta.labels);
        add("annotation", &meta.annotations);
        Ok(Self {
            name: format!("{}/{}", meta.namespace(), meta.name()),
            selector: resource.spec.selector.requirements()?,
            namespaces: resource.spec.namespace_selector.requirements()?,
            rules: Rules::with_names(rules, NameScheme::Legacy).map_err(|error| error.to_string())?,
            labels: labels.build(),
        })
    }

    fn selects(&self, pod: &Pod, namespaces: &Objects<Namespace>) -> bool {
        let all_match = |requirements: &[Requirement], labels: &Pairs| {
            requirements.iter().all(|requirement| requirement.matches(labels))
        };
        let namespace = namespaces.get(pod.meta().namespace());
        all_match(&self.selector, &pod.meta().labels)
            && namespace.is_some_and(|namespace| all_match(&self.namespaces, &namespace.meta().labels))
    }

    /// Applies the resource's rules to a container's labels. Returns `None` if they drop it.
    fn labels(&self, target: &Labels, log: &ContainerLog) -> Option<Labels> {
        let mut labels = target.to_builder();
        labels.retain(|name, _| {
            name != "__address__" && !name.starts_with("__meta_kubernetes_pod_container_port_")
        });
        for (name, value) in self.labels.iter() {
            labels.set(name, value);
        }
        labels.set("instance", &log.instance());
        labels.set("job", &self.name);
        self.rules.apply(&mut labels).then(|| labels.build())
    }
}
