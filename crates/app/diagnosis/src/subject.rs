//! Resolves a query to Kubernetes objects. The watches also have the objects that produce no target.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use kubernetes::Watches;
use kubernetes::object::{self, Object, Pod, Service};
use model::labels::{LabelSource, Pairs};
use model::{LabelsBuilder, LabelsList, LazyLabels};
use node_state::target_labels::{NAMESPACE, POD, first_of};

use crate::query::{ADDRESS, Name, ObjectKind, SERVICE, TargetQuery, host};
use crate::suggestions::Suggestions;
use crate::workload::Workload;

/// The number of namespaces that are listed for an ambiguous name.
pub(super) const MAX_NAMESPACES: usize = 10;
/// The number of pods of a Service or a selector that are searched by name.
pub(super) const MAX_PODS: usize = 1_000;
/// The number of matching label sets that are examined in one list.
pub(super) const MAX_MEMBERS: usize = 64;

/// A pod or a Service.
pub(super) struct KubernetesObject {
    pub kind: ObjectKind,
    pub namespace: String,
    pub name: String,
    pub labels: Pairs,
    /// Whether the pod has an IP address, or the Service has endpoints.
    pub has_address: bool,
}

impl KubernetesObject {
    fn new(kind: ObjectKind, object: &impl Object, has_address: bool) -> Self {
        let meta = object.meta();
        let labels = meta.labels.iter().collect();
        Self {
            kind,
            namespace: meta.namespace().to_owned(),
            name: meta.name().to_owned(),
            labels,
            has_address,
        }
    }

    fn of_pod(pod: &Pod) -> Self {
        Self::new(ObjectKind::Pod, pod, LabelSource::count(pod) > 0)
    }
}

impl fmt::Display for KubernetesObject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = if self.kind == ObjectKind::Pod { "pod" } else { "Service" };
        write!(f, "{kind} {}/{}", self.namespace, self.name)
    }
}

/// What a query stands for.
pub(super) struct Subject<'a> {
    pub query: &'a TargetQuery,
    /// The query for display.
    pub title: String,
    /// A pod followed by its Services, or a Service followed by one of its pods. Empty if none is known.
    pub objects: Vec<KubernetesObject>,
    /// The namespaces that have an object with the name.
    pub namespaces: BTreeSet<String>,
    /// The pods that match in addition to the query, in the namespace of `objects`.
    pub pods: BTreeSet<String>,
    /// The Kubernetes node, if the subject is one pod.
    pub node: Option<String>,
    /// The namespaces of the first pods that match a selector or a workload, by the name of the pod.
    pub listed_pods: BTreeMap<String, BTreeSet<String>>,
    /// The first pods that match a selector, as `namespace/name`. The search removes those with a target.
    pub unscraped_pods: BTreeSet<String>,
    /// The pods that are named like those of a workload, but have another controller.
    pub foreign_pods: BTreeSet<String>,
    pub suggestions: Suggestions<'a>,
}

impl<'a> Subject<'a> {
    pub fn resolve(query: &'a TargetQuery, text: &str) -> Self {
        let mut subject = Self {
            query,
            title: syntax::mask_passwords(text).into_owned(),
            objects: Vec::new(),
            namespaces: BTreeSet::new(),
            pods: BTreeSet::new(),
            node: None,
            listed_pods: BTreeMap::new(),
            unscraped_pods: BTreeSet::new(),
            foreign_pods: BTreeSet::new(),
            suggestions: Suggestions::new(query.name().map_or("", |name| name.object.as_str())),
        };
        let Some(name) = query.name() else { return subject };

        if let Some(pod) = subject.find::<Pod>(ObjectKind::Pod, name) {
            subject.node = Some(pod.spec.node_name.to_string());
            subject.add_pod(&pod);
        } else if let Some(service) = subject.find::<Service>(ObjectKind::Service, name) {
            subject.add_service(&service);
        }
        subject
    }

    /// Resolves a query for matching series. They lack most labels of their pod, so a selector on those and a
    /// workload need the names of the pods.
    pub fn for_series(query: &'a TargetQuery, text: &str) -> Self {
        let mut subject = Self::resolve(query, text);

        let needs_pods = match query {
            TargetQuery::Selector(selector) => {
                selector.matchers().any(|(label, ..)| label != "namespace" && label != "pod")
            }
            _ => matches!(query, TargetQuery::Workload(_)),
        };
        if needs_pods {
            subject.list_pods();
        }
        subject
    }

    /// Whether Kubernetes is known to have a pod or a Service of the subject.
    pub fn exists(&self) -> bool {
        !self.objects.is_empty() || !self.listed_pods.is_empty()
    }

    /// Lists the pods of a selector or a workload, which derives the labels of all pods.
    pub fn list_pods(&mut self) {
        if matches!(self.query, TargetQuery::Selector(_) | TargetQuery::Workload(_)) {
            self.unscraped_pods = selected_pods(self.query);
        }
        for (namespace, pod) in self.unscraped_pods.iter().filter_map(|pod| pod.split_once('/')) {
            self.listed_pods.entry(pod.to_owned()).or_default().insert(namespace.to_owned());
        }

        if let TargetQuery::Workload(workload) = self.query {
            self.foreign_pods = foreign_pods(workload);

            let namespaces: BTreeSet<&String> = self.listed_pods.values().flatten().collect();
            self.namespaces = namespaces.into_iter().take(MAX_NAMESPACES).cloned().collect();
        }
    }

    /// Returns false if the query is a URL whose path excludes this target of its address.
    pub fn has_path_of(&self, labels: &LabelsBuilder, url: impl FnOnce() -> String) -> bool {
        let Some(text) = self.query.name().filter(|name| name.has_path()).map(|name| name.text.as_str())
        else {
            return true;
        };

        url().contains(text)
            || ["instance", "__param_target"].iter().any(|label| labels.get(label) == Some(text))
    }

    /// Records that the pod with these labels has a target.
    pub fn mark_scraped(&mut self, labels: &LabelsBuilder) {
        if !self.unscraped_pods.is_empty()
            && let Some((namespace, pod)) = first_of(labels, &NAMESPACE).zip(first_of(labels, &POD))
        {
            self.unscraped_pods.remove(&format!("{namespace}/{pod}"));
        }
    }

    /// Finds a pod by its address or labels, which costs more than finding it by name.
    pub fn resolve_by_labels(&mut self) {
        let Some(name) = self.query.name() else {
            let first = self.unscraped_pods.first().and_then(|pod| pod.split_once('/'));
            if let Some(pod) = first.and_then(|(namespace, name)| get::<Pod>(namespace, name)) {
                self.add_pod(&pod);
            }
            return;
        };
        if name.host().parse::<std::net::IpAddr>().is_err() {
            return;
        }

        let matches = |labels: LabelsBuilder| labels.get(ADDRESS).map(host) == Some(name.host());
        for pods in Watches::shared().snapshots::<Pod>() {
            let found = pods.values().find(|pod| LabelSource::count(&**pod) > 0 && matches(pod.derive(0)));
            if let Some(pod) = found {
                return self.add_pod(&pod);
            }
        }
    }

    fn find<O: Object>(&mut self, kind: ObjectKind, name: &Name) -> Option<Arc<O>> {
        let mut found = None;

        for objects in Watches::shared().snapshots::<O>() {
            for object in objects.values() {
                let meta = object.meta();
                if !name.is_object(kind, meta.namespace(), meta.name()) {
                    self.suggestions.offer(meta.name());
                } else if self.namespaces.len() < MAX_NAMESPACES {
                    self.namespaces.insert(meta.namespace().to_owned());
                    found = Some(object);
                }
            }
        }
        found
    }

    fn add_pod(&mut self, pod: &Pod) {
        let namespace = pod.meta().namespace();
        let name = pod.meta().name();
        self.add_object(KubernetesObject::of_pod(pod));
        self.pods.insert(name.to_owned());

        // Selectors are not stored. A Service without endpoints is probably meant for the pods named after it.
        let mut unused: BTreeSet<&str> = name.match_indices('-').map(|(end, _)| &name[..end]).collect();
        let mut services = BTreeSet::new();
        Watches::shared().visit_backends(namespace, |service, backend| {
            unused.retain(|candidate| *candidate != service);
            if backend == Some(name) {
                services.insert(service.to_owned());
            }
        });

        for name in services.iter().map(String::as_str).chain(unused) {
            if let Some(service) = get::<Service>(namespace, name) {
                self.add_object(KubernetesObject::new(
                    ObjectKind::Service,
                    &*service,
                    services.contains(name),
                ));
            }
        }
    }

    fn add_service(&mut self, service: &Service) {
        let meta = service.meta();

        let mut has_endpoints = false;
        Watches::shared().visit_backends(meta.namespace(), |name, pod| {
            if name == meta.name() && self.pods.len() < MAX_PODS {
                has_endpoints = true;
                self.pods.extend(pod.map(str::to_owned));
            }
        });

        self.add_object(KubernetesObject::new(ObjectKind::Service, service, has_endpoints));
        let pod = self.pods.first().and_then(|name| get::<Pod>(meta.namespace(), name));
        self.objects.extend(pod.as_deref().map(KubernetesObject::of_pod));
    }

    fn add_object(&mut self, object: KubernetesObject) {
        if self.objects.is_empty() {
            self.title = object.to_string();
        }
        self.objects.push(object);
    }

    /// Derives the labels by which a target is matched. Those of discovery identify an object, and need no
    /// relabeling.
    pub fn labels_of(&self, target: &LazyLabels) -> LabelsBuilder {
        match target.unmapped().filter(|_| !self.objects.is_empty()) {
            Some(input) => self.labels_of(&input),
            None => target.to_builder(),
        }
    }

    /// See [`TargetQuery::matches`].
    pub fn matches(&self, labels: &LabelsBuilder, job: Option<&str>) -> bool {
        let Some(object) = self.objects.first() else { return self.query.matches(labels, job) };

        match first_of(labels, &NAMESPACE) {
            Some(namespace) if namespace != object.namespace => false,
            _ if self.query.name().is_some_and(|name| name.is_object_of(labels)) => true,
            // The pods of a Service can also be behind other Services.
            Some(_) if object.kind == ObjectKind::Service && labels.get(SERVICE[0]).is_some() => false,
            Some(_) => first_of(labels, &POD).is_some_and(|pod| self.pods.contains(pod)),
            None => self.query.matches(labels, job),
        }
    }

    /// Returns the labels of the first matching members of a list.
    pub fn members(&self, list: &LabelsList) -> Vec<LabelsBuilder> {
        let matching = list.members().filter(|member| self.matches(&self.labels_of(member), None));
        matching.take(MAX_MEMBERS).map(LazyLabels::to_builder).collect()
    }
}

fn selected_pods(query: &TargetQuery) -> BTreeSet<String> {
    let mut selected = BTreeSet::new();

    for pods in Watches::shared().snapshots::<Pod>() {
        let matching =
            pods.values().filter(|pod| LabelSource::count(&**pod) > 0 && query.matches(&pod.derive(0), None));
        let names = matching.map(|pod| format!("{}/{}", pod.meta().namespace(), pod.meta().name()));
        selected.extend(names.take(MAX_PODS - selected.len()));
    }
    selected
}

fn foreign_pods(workload: &Workload) -> BTreeSet<String> {
    let mut foreign = BTreeSet::new();

    for pods in Watches::shared().snapshots::<Pod>() {
        for pod in pods.values() {
            let meta = pod.meta();
            let is_named = workload.has_pod(Some(meta.namespace()), meta.name());

            if is_named && LabelSource::count(&*pod) > 0 && !workload.matches(&pod.derive(0)) {
                foreign.insert(meta.name().to_owned());
            }
        }
    }
    foreign
}

fn get<O: Object>(namespace: &str, name: &str) -> Option<Arc<O>> {
    let key = object::key(namespace, name);
    Watches::shared().snapshots::<O>().iter().find_map(|objects| objects.get(&key))
}
