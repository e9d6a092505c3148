//! Recognizes the items and the log sources of a subject. It reads only the labels that name an origin, so a
//! query cannot probe the content of a line or the other attributes of a span.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use component::LabelMatcher;
use model::LabelsBuilder;
use node_state::log_sources::LogSource;
use node_state::target_labels::{NAMESPACE, POD, first_of};
use tail::FileSearch;

use crate::query::{Name, ObjectKind, TargetQuery};
use crate::subject::Subject;

/// Whether the text is the path of a file. It must be checked first, because `a/b` is also a pod.
pub(crate) fn is_path(text: &str) -> bool {
    ["/", "./", "../"].iter().any(|start| text.starts_with(start))
        || text.get(1..).is_some_and(|rest| rest.starts_with(":\\"))
}

/// Where an item comes from, by its Loki labels or its OpenTelemetry attributes.
#[derive(Default)]
struct Origin<'a> {
    namespace: Option<&'a str>,
    pod: Option<&'a str>,
    job: Option<&'a str>,
    service: Option<&'a str>,
    file: Option<&'a str>,
}

impl<'a> Origin<'a> {
    fn read(labels: &[(&'a str, &'a str)]) -> Self {
        let mut origin = Self::default();
        let mut instance = None;

        for &(name, value) in labels {
            let field = match name {
                "namespace" | "k8s_namespace_name" | "k8s.namespace.name" => &mut origin.namespace,
                "pod" | "k8s_pod_name" | "k8s.pod.name" => &mut origin.pod,
                "job" => &mut origin.job,
                "service_name" | "service.name" => &mut origin.service,
                "filename" | "log.file.path" => &mut origin.file,
                "instance" => &mut instance,
                _ => continue,
            };

            // A search must not confirm a guessed secret.
            if field.is_none() && scrape::redact_label(name, value) == value {
                *field = Some(value);
            }
        }

        if origin.pod.is_none()
            && let Some((namespace, pod)) =
                origin.file.and_then(pod_of_file).or_else(|| instance.and_then(pod_of_container))
        {
            origin.namespace = Some(namespace);
            origin.pod = Some(pod);
        }
        origin
    }
}

/// Returns the namespace and the pod in the path of a kubelet's log file.
fn pod_of_file(path: &str) -> Option<(&str, &str)> {
    let first_two = |directory: &str| {
        let mut parts = path.split_once(directory)?.1.splitn(3, '_');
        parts.next().zip(parts.next()).filter(|_| parts.next().is_some())
    };

    first_two("/pods/").or_else(|| first_two("/containers/").map(|(pod, namespace)| (namespace, pod)))
}

/// Reads `namespace/pod:container`, by which `loki.source.kubernetes` names a log.
fn pod_of_container(id: &str) -> Option<(&str, &str)> {
    id.split_once(':')?.0.split_once('/').filter(|(namespace, _)| !namespace.is_empty())
}

/// A subject in a form that a tap can keep.
pub(super) enum Selection {
    /// A path, or a pattern of paths.
    File(String, Option<FileSearch>),
    Query {
        query: TargetQuery,
        /// The namespaces of the subject's pods, by the name of the pod.
        pods: BTreeMap<String, BTreeSet<String>>,
        /// See [`Subject::foreign_pods`].
        foreign_pods: BTreeSet<String>,
    },
}

impl Selection {
    pub fn new(target: &str) -> Result<Self, String> {
        if is_path(target) {
            let pattern = target
                .contains(['*', '?', '[', '{'])
                .then(|| FileSearch::new(target, "", std::time::Duration::ZERO));
            return Ok(Self::File(target.to_owned(), pattern.and_then(Result::ok)));
        }

        let query = TargetQuery::parse(target)?;
        let Subject { listed_pods: mut pods, pods: names, objects, foreign_pods, .. } =
            Subject::for_series(&query, target);
        if let Some(object) = objects.first() {
            pods.extend(names.into_iter().map(|name| (name, BTreeSet::from([object.namespace.clone()]))));
        }
        Ok(Self::Query { query, pods, foreign_pods })
    }

    /// Returns the path, if the subject is one file.
    pub fn literal_path(&self) -> Option<&str> {
        if let Self::File(path, None) = self { Some(path) } else { None }
    }

    pub fn has_source(&self, source: &LogSource) -> bool {
        // The name is a path or the ID of a container, and applies if no label names the pod.
        let mut labels = vec![("filename", source.name.as_str()), ("instance", source.name.as_str())];
        labels.extend(source.label_set.iter().flat_map(model::Labels::iter));
        self.matches(&labels)
    }

    /// Whether a target of `local.file_match` belongs to the subject.
    pub fn has_path_target(&self, target: &LabelsBuilder) -> bool {
        let mut labels = Vec::from_iter(target.iter());
        labels.extend(target.get("__path__").map(|path| ("filename", path)));
        labels.extend(first_of(target, &NAMESPACE).map(|namespace| ("namespace", namespace)));
        labels.extend(first_of(target, &POD).map(|pod| ("pod", pod)));
        self.matches(&labels)
    }
}

impl LabelMatcher for Selection {
    fn matches(&self, labels: &[(&str, &str)]) -> bool {
        let origin = Origin::read(labels);
        let (query, pods, foreign_pods) = match self {
            Self::File(path, pattern) => {
                let is_match =
                    |file: &str| pattern.as_ref().is_some_and(|pattern| pattern.matches(Path::new(file)));
                return origin.file.is_some_and(|file| file == path || is_match(file));
            }
            Self::Query { query, pods, foreign_pods } => (query, pods, foreign_pods),
        };

        let namespaces = origin.pod.and_then(|pod| pods.get(pod));
        if namespaces.is_some_and(|known| origin.namespace.is_none_or(|actual| known.contains(actual))) {
            return true;
        }

        match query {
            TargetQuery::Name(name) => is_named(&origin, name),
            TargetQuery::Workload(workload) => origin
                .pod
                .is_some_and(|pod| workload.has_pod(origin.namespace, pod) && !foreign_pods.contains(pod)),
            TargetQuery::Selector(selector) => selector.matches(|label| match label {
                "namespace" => origin.namespace,
                "pod" => origin.pod,
                "job" => origin.job,
                "service_name" => origin.service,
                "filename" => origin.file,
                _ => None,
            }),
            TargetQuery::Monitor(_) | TargetQuery::Any => false,
        }
    }
}

fn is_named(origin: &Origin<'_>, name: &Name) -> bool {
    // An item without a namespace may be from the requested one.
    let namespace = origin.namespace.or_else(|| name.text.rsplit('/').nth(1)).unwrap_or_default();

    origin.pod.is_some_and(|pod| name.is_object(ObjectKind::Pod, namespace, pod))
        || origin.service.is_some_and(|service| name.is_object(ObjectKind::Service, namespace, service))
        || [
            origin.job,
            origin.service,
            origin.file,
            origin.file.and_then(|file| Path::new(file).file_name()?.to_str()),
        ]
        .contains(&Some(name.text.as_str()))
}
