//! Stores the labels that the pods of a workload or a service have in common only once
//! (docs/development/design/metrics.md).

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::sync::OnceLock;

use model::labels::{Pairs, sanitized};
use model::{Labels, LabelsBuilder};

use super::{LabelList, pair_names};
use crate::object::{Pod, Shared};

/// The labels and annotations of one pod, on which the targets of similar pods are based. The choice of that
/// pod affects the cost, but never the resulting labels.
#[derive(Debug)]
pub(super) struct PodTemplate {
    base: Labels,
    labels: Shared<Pairs>,
    annotations: Shared<Pairs>,
}

impl PodTemplate {
    /// Creates a template whose targets also have the `common` labels.
    pub fn new(pod: &Pod, mut common: LabelList) -> Self {
        common.add_attached("pod", &pod.metadata);

        Self {
            base: common.build(),
            labels: pod.metadata.labels.clone(),
            annotations: pod.metadata.annotations.clone(),
        }
    }

    /// Returns the labels of a target of `pod`. `add_own` adds those of its address and container.
    pub fn derive(&self, pod: &Pod, add_own: impl FnOnce(&mut LabelsBuilder)) -> LabelsBuilder {
        let mut labels = self.base.to_builder();

        add_own(&mut labels);
        add_fields(&mut labels, pod);
        replace_pairs(&mut labels, "label", &self.labels, &pod.metadata.labels);
        replace_pairs(&mut labels, "annotation", &self.annotations, &pod.metadata.annotations);
        labels
    }
}

/// Holds the template for the pods of one controller. It is derived data, so all cells compare equal.
#[derive(Debug, Default)]
pub(crate) struct TemplateCell(OnceLock<PodTemplate>);

impl PartialEq for TemplateCell {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for TemplateCell {}

impl Hash for TemplateCell {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

impl Pod {
    /// Like [`PodTemplate::derive`], with the first pod of the controller as the template.
    pub(super) fn derive_with_controller(&self, add_own: impl FnOnce(&mut LabelsBuilder)) -> LabelsBuilder {
        let own_template = || PodTemplate::new(self, LabelList::default());

        match &self.metadata.controller {
            Some(controller) => controller.template.0.get_or_init(own_template).derive(self, add_own),
            None => own_template().derive(self, add_own),
        }
    }
}

/// Adds the labels with fixed names.
fn add_fields(labels: &mut LabelsBuilder, Pod { metadata, spec, status }: &Pod) {
    let ready = if status.ready.is_empty() { "unknown".to_owned() } else { status.ready.to_lowercase() };
    let controller = metadata.controller.as_deref();

    labels
        .add("__meta_kubernetes_pod_controller_kind", controller.map_or("", |controller| &controller.kind))
        .add("__meta_kubernetes_pod_controller_name", controller.map_or("", |controller| &controller.name))
        .add("__meta_kubernetes_pod_host_ip", &*status.host_ip)
        .add("__meta_kubernetes_pod_ip", &*status.pod_ip)
        .add("__meta_kubernetes_pod_name", metadata.name())
        .add("__meta_kubernetes_pod_node_name", &*spec.node_name)
        .add("__meta_kubernetes_pod_phase", &*status.phase)
        .add("__meta_kubernetes_pod_ready", ready)
        .add("__meta_kubernetes_pod_uid", metadata.uid());
}

/// Replaces the template's labels or annotations. StatefulSets and network plugins give each pod its own.
fn replace_pairs(labels: &mut LabelsBuilder, section: &str, old: &Pairs, new: &Pairs) {
    if std::ptr::eq(old, new) {
        return;
    }

    let removed = old.iter().filter(|(name, _)| new.get(name).is_none());
    let changed = new.iter().filter(|(name, value)| old.get(name) != Some(*value));
    let mut values: BTreeMap<String, Option<&str>> =
        removed.chain(changed).map(|(name, _)| (sanitized(name), None)).collect();

    // An unchanged name can be sanitized to the same label, and the last one wins.
    for (name, value) in new.iter() {
        if let Some(latest) = values.get_mut(&sanitized(name)) {
            *latest = Some(value);
        }
    }

    for (name, value) in values {
        let [label, presence] = pair_names("pod", section, &name);
        labels.set(&label, value.unwrap_or_default()).set(&presence, value.map_or("", |_| "true"));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use testkit::kubernetes::synthetic_pod;

    use super::*;
    use crate::target::pod_targets;

    fn parse(pod: Value) -> Pod {
        serde_json::from_str(&pod.to_string()).unwrap()
    }

    #[test]
    fn labels_do_not_depend_on_the_template() {
        let pods = [
            synthetic_pod(0, 0),
            synthetic_pod(1, 1),
            synthetic_pod(77, 0),
            json!({}),
            json!({"metadata": {"labels": {"a.b": "3", "a/b": "2"}}}),
            json!({"metadata": {"labels": {"a.b": "1", "a/b": "2"}, "annotations": {"c": "3"}}}),
            json!({"metadata": {"labels": {"a.b": "1"}, "annotations": {"c": ""}}}),
        ]
        .map(parse);
        let labels =
            |template, pod| PodTemplate::new(template, LabelList::default()).derive(pod, |_| {}).build();

        for template in &pods {
            for pod in &pods {
                assert_eq!(labels(template, pod), labels(pod, pod));
            }
        }
    }

    #[test]
    fn replicas_with_unique_annotations_share_their_other_labels() {
        let pods = ["db-0", "db-1"].map(|name| {
            let owners = json!([{"kind": "StatefulSet", "name": "db", "controller": true}]);
            parse(json!({
                "metadata": {"name": name, "annotations": {"own": name, "team": "a"}, "ownerReferences": owners},
                "spec": {"containers": [{"name": "db", "image": "db:1"}]},
                "status": {"podIP": "10.0.0.1"},
            }))
        });

        let targets = pod_targets(pods.iter());

        assert_eq!(targets[1].get("__meta_kubernetes_pod_annotation_own"), Some("db-1"));
        let name = "__meta_kubernetes_pod_annotation_team";
        assert!(std::ptr::eq(targets[0].get(name).unwrap(), targets[1].get(name).unwrap()));
    }
}
