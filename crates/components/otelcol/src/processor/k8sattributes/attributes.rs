//! Derives resource attributes from a pod, following
//! `processor/k8sattributesprocessor/internal/kube/client.go` in the OpenTelemetry Collector and
//! <https://opentelemetry.io/docs/specs/semconv/non-normative/k8s-attributes/>.

use kubernetes::object::{Container, Controller, Meta, Pod, key};
use model::labels::Pairs;
use regex::Regex;

use super::arguments::{Extract, Field};
use super::related::RelatedViews;
use crate::processor::select::pattern;

/// The allowed values of `extract > metadata`.
pub(super) const METADATA: &[&str] = &[
    "container.id",
    "container.image.name",
    "container.image.repo_digests",
    "container.image.tag",
    "container.image.tags",
    "k8s.cluster.uid",
    "k8s.container.name",
    "k8s.cronjob.name",
    "k8s.cronjob.uid",
    "k8s.daemonset.name",
    "k8s.daemonset.uid",
    "k8s.deployment.name",
    "k8s.deployment.uid",
    "k8s.job.name",
    "k8s.job.uid",
    "k8s.namespace.name",
    "k8s.node.name",
    "k8s.node.uid",
    "k8s.pod.hostname",
    "k8s.pod.ip",
    "k8s.pod.name",
    "k8s.pod.start_time",
    "k8s.pod.uid",
    "k8s.replicaset.name",
    "k8s.replicaset.uid",
    "k8s.statefulset.name",
    "k8s.statefulset.uid",
    "service.instance.id",
    "service.name",
    "service.namespace",
    "service.version",
];
/// Attributes of list type. They are set to a list with one string.
pub(super) const LIST_ATTRIBUTES: [&str; 2] = ["container.image.repo_digests", "container.image.tags"];
/// The attributes that can name a pod's workload, in order of precedence.
const WORKLOAD_NAMES: [&str; 6] = [
    "k8s.deployment.name",
    "k8s.cronjob.name",
    "k8s.replicaset.name",
    "k8s.statefulset.name",
    "k8s.daemonset.name",
    "k8s.job.name",
];

/// Kubernetes' recommended labels with the attributes that they set. A later label overrides an earlier one.
const SERVICE_LABELS: [(&str, &str); 3] = [
    ("app.kubernetes.io/name", "service.name"),
    ("app.kubernetes.io/instance", "service.name"),
    ("app.kubernetes.io/version", "service.version"),
];

const OTEL_ANNOTATION: &str = "resource.opentelemetry.io/";

/// The Job of a CronJob is named after its scheduled minute. A number that is further than this from the
/// creation of the pod is something else, such as a date.
const MAX_SCHEDULE_DISTANCE_MINUTES: u64 = 24 * 60;

/// Attribute keys and values. If a key is repeated, its first value that is not empty takes precedence.
pub(super) type AttributeList = Vec<(String, String)>;

/// Sets an attribute, and replaces its earlier value.
fn set(attributes: &mut AttributeList, name: String, value: &str) {
    match attributes.iter_mut().find(|(existing, _)| *existing == name) {
        Some((_, existing)) => value.clone_into(existing),
        None => attributes.push((name, value.to_owned())),
    }
}

/// The compiled `extract` block.
pub(super) struct Rules {
    enabled: Vec<String>,
    labels: Vec<CopyRule>,
    annotations: Vec<CopyRule>,
    has_otel_annotations: bool,
    deployment_from_name: bool,
}

/// A rule that copies labels or annotations to attributes.
struct CopyRule {
    from: String,
    key: Result<String, Regex>,
    /// The attribute name, or empty for the default name.
    attribute: String,
}

impl CopyRule {
    fn new(field: &Field) -> Result<Self, String> {
        let key = match field.key_regex.is_empty() {
            true => Ok(field.key.clone()),
            false => Err(pattern(&format!("^(?:{})$", field.key_regex))?),
        };
        Ok(Self { from: field.from.clone(), key, attribute: field.tag_name.clone() })
    }

    /// Copies the matching pairs to `attributes`. `section` is `labels` or `annotations`.
    fn copy(&self, pairs: &Pairs, section: &str, attributes: &mut AttributeList) {
        // Workload attributes were specified later and use the singular form.
        let uses_plural = ["pod", "namespace", "node"].contains(&&*self.from);
        let section = if uses_plural { section } else { section.trim_end_matches('s') };
        let default_name = |key: &str| format!("k8s.{}.{section}.{key}", self.from);
        match &self.key {
            Ok(key) => {
                let name = if self.attribute.is_empty() { default_name(key) } else { self.attribute.clone() };
                if let Some(value) = pairs.get(key) {
                    set(attributes, name, value);
                }
            }
            Err(key_pattern) => {
                for (key, value) in pairs.iter() {
                    let Some(groups) = key_pattern.captures(key) else { continue };
                    let mut name = String::new();
                    groups.expand(&self.attribute, &mut name);
                    set(attributes, if name.is_empty() { default_name(key) } else { name }, value);
                }
            }
        }
    }
}

/// Returns the rules that copy from one kind of object.
fn rules_from<'a>(rules: &'a [CopyRule], kind: &'a str) -> impl Iterator<Item = &'a CopyRule> {
    rules.iter().filter(move |rule| rule.from == kind)
}

impl Rules {
    pub fn new(extract: &Extract) -> Result<Self, String> {
        let compile_rules = |fields: &[Field]| fields.iter().map(CopyRule::new).collect::<Result<_, _>>();
        Ok(Self {
            enabled: extract.metadata.clone(),
            labels: compile_rules(&extract.label)?,
            annotations: compile_rules(&extract.annotation)?,
            has_otel_annotations: extract.otel_annotations,
            deployment_from_name: extract.deployment_name_from_replicaset,
        })
    }

    fn is_enabled(&self, name: &str) -> bool {
        self.enabled.iter().any(|enabled| enabled == name)
    }

    /// Returns the kinds of objects, other than pods, that must be watched.
    pub fn kinds(&self) -> Vec<&'static str> {
        let needs = |kind: &&str| match *kind {
            "namespace" => self.has_rule_for(kind) || self.is_enabled("k8s.cluster.uid"),
            "node" => self.has_rule_for(kind) || self.is_enabled("k8s.node.uid"),
            "replicaset" => {
                self.has_rule_for(kind)
                    || self.is_enabled("k8s.deployment.uid")
                    || self.is_enabled("k8s.deployment.name") && !self.deployment_from_name
            }
            "job" => self.has_rule_for(kind) || self.is_enabled("k8s.cronjob.uid"),
            _ => self.has_rule_for(kind),
        };
        super::related::KINDS.iter().copied().filter(needs).collect()
    }

    /// Returns the attributes of a pod.
    pub fn pod_attributes(&self, pod: &Pod, related: &RelatedViews) -> AttributeList {
        let meta = &pod.metadata;
        let mut attributes = AttributeList::new();
        for name in &self.enabled {
            let value = match &**name {
                "k8s.pod.name" => meta.name().to_string(),
                "k8s.pod.uid" => meta.uid().to_string(),
                "k8s.pod.ip" => pod.status.pod_ip.to_string(),
                "k8s.pod.hostname" => pod.spec.hostname.to_string(),
                "k8s.pod.start_time" => meta.created().to_string(),
                "k8s.namespace.name" => meta.namespace().to_string(),
                "k8s.node.name" => pod.spec.node_name.to_string(),
                "k8s.node.uid" => {
                    related.map_meta("node", &pod.spec.node_name, |node| node.uid().to_string())
                }
                "k8s.cluster.uid" => {
                    related.map_meta("namespace", "kube-system", |system| system.uid().to_string())
                }
                "service.name" => self.workload(meta, related),
                "service.namespace" => meta.namespace().to_string(),
                name => meta
                    .controller
                    .as_ref()
                    .map_or_else(String::new, |owner| self.owner(name, meta, owner, related)),
            };
            if !value.is_empty() {
                attributes.push((name.clone(), value));
            }
        }

        self.copy_pod_metadata(meta, &mut attributes);
        self.copy_related_metadata(&|kind| self.related_name(kind, pod, related), related, &mut attributes);
        attributes
    }

    /// Returns an attribute of the pod's controller, or of that controller's owner.
    fn owner(&self, name: &str, pod: &Meta, owner: &Controller, related: &RelatedViews) -> String {
        let parent = |kind: &str, select: fn(&Controller) -> String| {
            related.map_meta(kind, &key(pod.namespace(), &owner.name), |object| {
                object.controller.as_deref().map(select).unwrap_or_default()
            })
        };
        match (name, &*owner.kind) {
            ("k8s.replicaset.name", "ReplicaSet")
            | ("k8s.statefulset.name", "StatefulSet")
            | ("k8s.daemonset.name", "DaemonSet")
            | ("k8s.job.name", "Job") => owner.name.to_string(),
            ("k8s.replicaset.uid", "ReplicaSet")
            | ("k8s.statefulset.uid", "StatefulSet")
            | ("k8s.daemonset.uid", "DaemonSet")
            | ("k8s.job.uid", "Job") => owner.uid.to_string(),
            ("k8s.deployment.name", "ReplicaSet") if self.deployment_from_name => {
                deployment(&owner.name, pod).unwrap_or_default().to_owned()
            }
            ("k8s.deployment.name", "ReplicaSet") => {
                parent("replicaset", |deployment| deployment.name.to_string())
            }
            ("k8s.deployment.uid", "ReplicaSet") => {
                parent("replicaset", |deployment| deployment.uid.to_string())
            }
            ("k8s.cronjob.name", "Job") => cron_job(&owner.name, pod).unwrap_or_default().to_owned(),
            ("k8s.cronjob.uid", "Job") => parent("job", |cron_job| cron_job.uid.to_string()),
            _ => String::new(),
        }
    }

    /// Returns the name of the pod's workload, or of the pod if it has none.
    fn workload(&self, pod: &Meta, related: &RelatedViews) -> String {
        let Some(owner) = pod.controller.as_deref() else { return pod.name().to_string() };

        let mut names = WORKLOAD_NAMES.iter().map(|name| self.owner(name, pod, owner, related));
        names.find(|name| !name.is_empty()).unwrap_or_else(|| pod.name().to_string())
    }

    /// Copies the labels and annotations of a pod. Each step overrides the previous ones, so that the
    /// annotation `resource.opentelemetry.io/service.name` has the last word.
    fn copy_pod_metadata(&self, pod: &Meta, attributes: &mut AttributeList) {
        for rule in rules_from(&self.labels, "pod") {
            rule.copy(&pod.labels, "labels", attributes);
        }

        for (label, name) in SERVICE_LABELS {
            if let Some(value) = pod.labels.get(label).filter(|_| self.is_enabled(name)) {
                set(attributes, name.to_owned(), value);
            }
        }

        for rule in rules_from(&self.annotations, "pod") {
            rule.copy(&pod.annotations, "annotations", attributes);
        }

        for (key, value) in pod.annotations.iter().filter(|_| self.has_otel_annotations) {
            if let Some(name) = key.strip_prefix(OTEL_ANNOTATION) {
                set(attributes, name.to_owned(), value);
            }
        }
    }

    /// Returns the name of the pod's namespace, node or workload of a kind, or an empty string.
    fn related_name(&self, kind: &str, pod: &Pod, related: &RelatedViews) -> String {
        let meta = &pod.metadata;
        match kind {
            "namespace" => meta.namespace().to_string(),
            "node" => pod.spec.node_name.to_string(),
            "deployment" => self.deployment(meta, related),
            kind => {
                let owner = meta.controller.as_deref().filter(|owner| owner.kind.eq_ignore_ascii_case(kind));
                owner.map(|owner| owner.name.to_string()).unwrap_or_default()
            }
        }
    }

    /// Returns the attributes for telemetry whose pod was not found, based on the attributes that it already
    /// has.
    pub fn without_pod(&self, existing: &dyn Fn(&str) -> String, related: &RelatedViews) -> AttributeList {
        let mut attributes = AttributeList::new();
        self.copy_related_metadata(&|kind| existing(&format!("k8s.{kind}.name")), related, &mut attributes);

        let uid = |kind: &str, name: &str| related.map_meta(kind, name, |object| object.uid().to_string());
        for name in &self.enabled {
            let value = match &**name {
                "k8s.node.uid" => uid("node", &existing("k8s.node.name")),
                "k8s.cluster.uid" => uid("namespace", "kube-system"),
                "service.namespace" => existing("k8s.namespace.name"),
                _ => continue,
            };
            if !value.is_empty() {
                attributes.push((name.clone(), value));
            }
        }
        attributes
    }

    /// Appends the labels and annotations of the namespace, node and workload, so that they override neither
    /// those of the pod nor each other. `name` maps a kind to the object's name.
    fn copy_related_metadata(
        &self,
        name: &dyn Fn(&str) -> String,
        related: &RelatedViews,
        attributes: &mut AttributeList,
    ) {
        for kind in super::related::KINDS.iter().copied().filter(|kind| self.has_rule_for(kind)) {
            let key = match kind {
                "namespace" | "node" => name(kind).into(),
                _ => key(&name("namespace"), &name(kind)),
            };

            let mut copied = AttributeList::new();
            related.visit_meta(kind, &key, &mut |meta| {
                for rule in rules_from(&self.labels, kind) {
                    rule.copy(&meta.labels, "labels", &mut copied);
                }
                for rule in rules_from(&self.annotations, kind) {
                    rule.copy(&meta.annotations, "annotations", &mut copied);
                }
            });
            attributes.append(&mut copied);
        }
    }

    fn has_rule_for(&self, kind: &str) -> bool {
        self.labels.iter().chain(&self.annotations).any(|rule| rule.from == kind)
    }

    fn deployment(&self, pod: &Meta, related: &RelatedViews) -> String {
        let owner = pod.controller.as_deref();
        owner.map(|owner| self.owner("k8s.deployment.name", pod, owner, related)).unwrap_or_default()
    }

    /// Adds the container attributes. `existing` looks up an existing attribute of the telemetry.
    pub fn add_container_attributes(
        &self,
        pod: &Pod,
        existing: &dyn Fn(&str) -> String,
        attributes: &mut AttributeList,
    ) {
        let containers = || pod.spec.containers.iter().chain(&pod.spec.init_containers);
        let statuses = || pod.status.container_statuses.iter();
        let (name, id) = (existing("k8s.container.name"), existing("container.id"));
        let name = match (&*name, &*id, &*pod.spec.containers) {
            ("", "", [only]) => only.name.to_string(),
            ("", "", _) => return,
            ("", id, _) => {
                let matching = statuses().find(|status| short_id(&status.id.text()) == id);
                matching.map(|status| status.name.to_string()).unwrap_or_default()
            }
            _ => name,
        };
        let Some(container) = containers().find(|container| *container.name == *name) else { return };
        for enabled in &self.enabled {
            let value = match &**enabled {
                "k8s.container.name" => name.clone(),
                "container.image.name" => image(container).0.to_owned(),
                "container.image.tag" | "container.image.tags" => image(container).1.to_owned(),
                "container.image.repo_digests" => {
                    let status = statuses().find(|status| *status.name == *name);
                    status.map(|status| repo_digest(&status.image_id).to_owned()).unwrap_or_default()
                }
                "service.version" => version(container),
                "service.instance.id" => {
                    format!("{}.{}.{name}", pod.metadata.namespace(), pod.metadata.name())
                }
                "container.id" => {
                    let status = statuses().find(|status| *status.name == *name);
                    status.map(|status| short_id(&status.id.text()).to_owned()).unwrap_or_default()
                }
                _ => continue,
            };
            if !value.is_empty() {
                attributes.push((enabled.clone(), value));
            }
        }
    }
}

/// Returns the image name with its digest, or an empty string if the image was not pulled from a registry.
fn repo_digest(image_id: &str) -> &str {
    let name = image_id.trim_start_matches("docker-pullable://");
    if name.contains('@') { name } else { "" }
}

/// Strips the runtime prefix: `containerd://abc` becomes `abc`.
pub(super) fn short_id(id: &str) -> &str {
    id.split_once("://").map_or(id, |(_, id)| id)
}

/// Strips the pod template hash from a ReplicaSet name: `web-5d4f8c7b9d` becomes `web`. Only the pods of a
/// Deployment have the label with that hash.
fn deployment<'a>(replica_set: &'a str, pod: &Meta) -> Option<&'a str> {
    let hash = pod.labels.get("pod-template-hash")?;
    replica_set.strip_suffix(hash)?.strip_suffix('-')
}

/// Strips the scheduled minute from a Job name: `clean-28391820` becomes `clean`. Returns `None` for other
/// numbered Jobs, such as `migrate-42`.
fn cron_job<'a>(job: &'a str, pod: &Meta) -> Option<&'a str> {
    let (name, suffix) = job.rsplit_once('-')?;
    let scheduled_minute: i64 = suffix.parse().ok()?;
    let created_minute = pod.created().parse::<jiff::Timestamp>().ok()?.as_second() / 60;

    (created_minute.abs_diff(scheduled_minute) <= MAX_SCHEDULE_DISTANCE_MINUTES).then_some(name)
}

/// Returns the repository and tag of a container's image.
fn image(container: &Container) -> (&str, &str) {
    let name = container.image.split_once('@').map_or(&*container.image, |(name, _)| name);
    match name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')) {
        Some(repository_and_tag) => repository_and_tag,
        None if name.len() < container.image.len() => (name, ""),
        None => (name, "latest"),
    }
}

/// Returns `service.version` as the semantic conventions define it: `1.2`, `sha256:…` or `1.2@sha256:…`.
fn version(container: &Container) -> String {
    let digest = container.image.split_once('@').map(|(_, digest)| digest);
    let tag = Some(image(container).1)
        .filter(|tag| container.image.contains(&format!(":{tag}")) && !tag.is_empty());
    tag.into_iter().chain(digest).collect::<Vec<_>>().join("@")
}
