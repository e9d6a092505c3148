//! Stores the labels that the pods of a workload or a service have in common only once (ADR 70).

use std::hash::{Hash, Hasher};
use std::sync::OnceLock;

use model::labels::Pairs;
use model::{Labels, LabelsBuilder};

use super::LabelList;
use super::pod::{add_container, remove_container};
use crate::object::{Pod, Shared};

/// The labels of one pod, from which the targets of similar pods store only their differences. The choice of
/// that pod affects memory use, but never the resulting labels.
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

        let mut base: LabelsBuilder = common.0.into_iter().collect();
        set_fields(&mut base, pod);
        if let Some((container, is_init)) = pod.containers().next() {
            add_container(&mut base, container, is_init);
        }

        Self {
            base: base.build(),
            labels: pod.metadata.labels.clone(),
            annotations: pod.metadata.annotations.clone(),
        }
    }

    /// Returns the labels that all targets of `pod` share.
    pub fn labels_of(&self, pod: &Pod) -> LabelsBuilder {
        let mut labels = self.base.to_builder();

        set_fields(&mut labels, pod);
        replace_pairs(&mut labels, "label", &self.labels, &pod.metadata.labels);
        replace_pairs(&mut labels, "annotation", &self.annotations, &pod.metadata.annotations);

        // Most targets set the same container again, which then takes no memory.
        remove_container(&mut labels);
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
    /// Returns the labels that all targets of the pod share, based on the first pod of its controller.
    pub(super) fn labels(&self) -> LabelsBuilder {
        let own_template = || PodTemplate::new(self, LabelList::default());

        match &self.metadata.controller {
            Some(controller) => controller.template.0.get_or_init(own_template).labels_of(self),
            None => own_template().labels_of(self),
        }
    }
}

/// Sets the labels with fixed names. An empty field removes the template's value.
fn set_fields(labels: &mut LabelsBuilder, Pod { metadata, spec, status }: &Pod) {
    let ready = if status.ready.is_empty() { "unknown".to_owned() } else { status.ready.to_lowercase() };
    let controller = metadata.controller.as_deref();

    labels
        .set("__meta_kubernetes_pod_name", &metadata.name)
        .set("__meta_kubernetes_pod_uid", &metadata.uid)
        .set("__meta_kubernetes_pod_ip", &status.pod_ip)
        .set("__meta_kubernetes_pod_ready", &ready)
        .set("__meta_kubernetes_pod_phase", &status.phase)
        .set("__meta_kubernetes_pod_node_name", &spec.node_name)
        .set("__meta_kubernetes_pod_host_ip", &status.host_ip)
        .set("__meta_kubernetes_pod_controller_kind", controller.map_or("", |controller| &controller.kind))
        .set("__meta_kubernetes_pod_controller_name", controller.map_or("", |controller| &controller.name));
}

/// Replaces the template's labels or annotations. StatefulSets and network plugins give each pod its own.
fn replace_pairs(labels: &mut LabelsBuilder, section: &str, old: &Pairs, new: &Pairs) {
    if old == new {
        return;
    }

    let removed: Pairs = old.iter().filter(|(name, _)| new.get(name).is_none()).collect();
    for (name, _) in &LabelList::default().add_pairs("pod", section, &removed).0 {
        labels.remove(name);
    }
    LabelList::default().add_pairs("pod", section, new).apply_to(labels);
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
            json!({"metadata": {"labels": {"a.b": "1", "a/b": "2"}, "annotations": {"c": "3"}}}),
            json!({"metadata": {"labels": {"a.b": "1"}, "annotations": {"c": ""}}}),
        ]
        .map(parse);
        let labels = |template, pod| PodTemplate::new(template, LabelList::default()).labels_of(pod).build();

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
        for name in ["__meta_kubernetes_pod_annotation_team", "__meta_kubernetes_pod_container_image"] {
            assert!(std::ptr::eq(targets[0].get(name).unwrap(), targets[1].get(name).unwrap()), "{name}");
        }
    }
}
