//! The object kinds that the mock API server supports.

use serde_json::{Value, json};

/// An object kind and its names in the API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Kind {
    /// Empty for the core group.
    pub group: String,
    /// The version, such as `v1`.
    pub version: String,
    /// The plural resource name, such as `pods`.
    pub resource: String,
    /// The kind, such as `Pod`.
    pub kind: String,
    /// Whether the objects are namespaced.
    pub is_namespaced: bool,
}

/// Group, version, whether namespaced, and kinds with their plural.
type Row = (&'static str, &'static str, bool, &'static [(&'static str, &'static str)]);

const BUILT_IN: &[Row] = &[
    ("", "v1", false, &[("Namespace", "namespaces"), ("Node", "nodes")]),
    (
        "",
        "v1",
        true,
        &[
            ("ConfigMap", "configmaps"),
            ("Endpoints", "endpoints"),
            ("Event", "events"),
            ("Pod", "pods"),
            ("Secret", "secrets"),
            ("Service", "services"),
            ("ServiceAccount", "serviceaccounts"),
        ],
    ),
    (
        "apps",
        "v1",
        true,
        &[
            ("DaemonSet", "daemonsets"),
            ("Deployment", "deployments"),
            ("ReplicaSet", "replicasets"),
            ("StatefulSet", "statefulsets"),
        ],
    ),
    ("apiextensions.k8s.io", "v1", false, &[("CustomResourceDefinition", "customresourcedefinitions")]),
    ("autoscaling", "v2", true, &[("HorizontalPodAutoscaler", "horizontalpodautoscalers")]),
    ("batch", "v1", true, &[("CronJob", "cronjobs"), ("Job", "jobs")]),
    ("discovery.k8s.io", "v1", true, &[("EndpointSlice", "endpointslices")]),
    ("networking.k8s.io", "v1", true, &[("Ingress", "ingresses"), ("NetworkPolicy", "networkpolicies")]),
    ("policy", "v1", true, &[("PodDisruptionBudget", "poddisruptionbudgets")]),
    (
        "rbac.authorization.k8s.io",
        "v1",
        false,
        &[("ClusterRole", "clusterroles"), ("ClusterRoleBinding", "clusterrolebindings")],
    ),
    ("rbac.authorization.k8s.io", "v1", true, &[("Role", "roles"), ("RoleBinding", "rolebindings")]),
];

/// Returns the kinds that every API server has.
pub(super) fn built_in() -> Vec<Kind> {
    let kinds = BUILT_IN.iter().flat_map(|(group, version, is_namespaced, kinds)| {
        kinds.iter().map(|(kind, resource)| Kind {
            group: (*group).to_owned(),
            version: (*version).to_owned(),
            resource: (*resource).to_owned(),
            kind: (*kind).to_owned(),
            is_namespaced: *is_namespaced,
        })
    });
    kinds.collect()
}

impl Kind {
    /// Returns the API version, such as `v1` or `apps/v1`.
    #[must_use]
    pub fn api_version(&self) -> String {
        if self.group.is_empty() { self.version.clone() } else { format!("{}/{}", self.group, self.version) }
    }

    /// Returns the kinds that a CustomResourceDefinition defines, one per version.
    pub(super) fn defined_by(definition: &Value) -> Vec<Self> {
        let spec = &definition["spec"];
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let versions = spec["versions"].as_array().map_or(&[][..], Vec::as_slice);
        let kind = |version: &Value| Self {
            group: text(&spec["group"]),
            version: text(&version["name"]),
            resource: text(&spec["names"]["plural"]),
            kind: text(&spec["names"]["kind"]),
            is_namespaced: spec["scope"] == "Namespaced",
        };
        versions.iter().map(kind).collect()
    }

    fn description(&self) -> Value {
        json!({
            "name": self.resource,
            "singularName": self.kind.to_lowercase(),
            "namespaced": self.is_namespaced,
            "kind": self.kind,
            "verbs": ["create", "delete", "get", "list", "patch", "update", "watch"],
        })
    }
}

/// Builds the resource list of a group, as served at `/api/v1` or `/apis/apps/v1`.
pub(super) fn resource_list(kinds: &[Kind], api_version: &str) -> Option<Value> {
    let resources: Vec<Value> =
        kinds.iter().filter(|kind| kind.api_version() == api_version).map(Kind::description).collect();
    (!resources.is_empty()).then(|| {
        json!({"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": api_version, "resources": resources})
    })
}

/// Builds the group list that is served at `/apis`.
pub(super) fn group_list(kinds: &[Kind]) -> Value {
    let mut names: Vec<(&str, &str)> = kinds
        .iter()
        .filter(|kind| !kind.group.is_empty())
        .map(|kind| (&*kind.group, &*kind.version))
        .collect();
    names.sort_unstable();
    names.dedup();
    let group = |(group, version): (&str, &str)| {
        let version = json!({"groupVersion": format!("{group}/{version}"), "version": version});
        json!({"name": group, "versions": [version], "preferredVersion": version})
    };
    let groups: Vec<Value> = names.into_iter().map(group).collect();
    json!({"kind": "APIGroupList", "apiVersion": "v1", "groups": groups})
}
