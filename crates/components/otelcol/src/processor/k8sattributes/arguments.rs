//! The arguments of `otelcol.processor.k8sattributes`.

use std::time::Duration;

use kubernetes::{Access, HostEnvironment, Query};
use net::{Environment, HttpClientConfig};
use syntax::Block;

use super::super::select::pattern;
use super::attributes::METADATA;
use crate::Output;
use crate::output::DebugMetrics;

syntax::text_enum! {
    /// How the component authenticates to the Kubernetes API server.
    pub enum AuthType {
        /// The pod's service account.
        ServiceAccount = "serviceAccount",
        /// The user of the kubeconfig.
        KubeConfig = "kubeConfig",
        /// No credentials, and no verification of the server's certificate.
        None = "none",
        /// An alias of `kubeConfig`, which is where a client certificate is configured.
        Tls = "tls",
    }
}

/// Identifies the Kubernetes pod that telemetry comes from, and adds the metadata of the pod, its workload,
/// namespace and node as resource attributes. Existing attributes are not overwritten.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Credentials for the API server: `serviceAccount` uses the pod's service account, and `kubeConfig` uses
    /// the kubeconfig file. `tls` is an alias of `kubeConfig`, which can name a client certificate. `none`
    /// connects to the in-cluster address without credentials and does not verify the server's certificate.
    #[syntax(default = AuthType::ServiceAccount)]
    pub auth_type: AuthType,
    /// Only add the client's IP address as `k8s.pod.ip`, without contacting the API server. A downstream
    /// collector can then add the metadata.
    pub passthrough: bool,
    /// Has no effect: at startup, clients always wait until the pods are listed or the timeout expires.
    #[syntax(ignored)]
    pub wait_for_metadata: bool,
    /// Maximum time that clients wait at startup for the pods to be listed. After it, telemetry is forwarded
    /// without pod metadata until they are.
    #[syntax(default = Duration::from_secs(10))]
    pub wait_for_metadata_timeout: Duration,
    /// Has no effect: objects are watched continuously.
    #[syntax(default = Duration::from_secs(300), ignored)]
    pub watch_sync_period: Duration,
    /// How long a deleted pod, or a former IP address or container ID of a pod, is still matched, for
    /// telemetry that is in transit.
    #[syntax(default = Duration::from_secs(120))]
    pub pod_delete_grace_period: Duration,
    /// The metadata to add as resource attributes.
    #[syntax(block)]
    pub extract: Extract,
    /// Restricts which pods are watched.
    #[syntax(block)]
    pub filter: Filter,
    /// A rule that matches telemetry to a pod. The first rule for which the telemetry has all sources
    /// applies, even if it matches no pod. Without rules, pods are matched by IP address.
    #[syntax(block)]
    pub pod_association: Vec<Association>,
    /// Pods whose metadata is never added.
    #[syntax(block)]
    pub exclude: Exclude,
    /// The components that receive this component's output.
    #[syntax(block, required)]
    pub output: Output,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

/// The metadata to add as resource attributes.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Extract {
    /// Attributes to add. Supported are `k8s.pod.` followed by `name`, `uid`, `ip`, `hostname` or
    /// `start_time`; `k8s.KIND.name` and `k8s.KIND.uid` for `node`, `deployment`, `replicaset`,
    /// `statefulset`, `daemonset`, `job` and `cronjob`; `k8s.namespace.name`, `k8s.cluster.uid`,
    /// `k8s.container.name` and `container.id`; `container.image.` followed by `name`, `tag`, `tags` or
    /// `repo_digests`; and `service.` followed by `name`, `namespace`, `version` or `instance.id`.
    #[syntax(default = ["container.image.name", "container.image.tag", "k8s.deployment.name", "k8s.namespace.name", "k8s.node.name", "k8s.pod.name", "k8s.pod.start_time", "k8s.pod.uid"].map(str::to_owned).to_vec())]
    pub metadata: Vec<String>,
    /// An annotation to copy to a resource attribute. Repeat the block for more annotations.
    #[syntax(block)]
    pub annotation: Vec<Field>,
    /// A label to copy to a resource attribute. Repeat the block for more labels.
    #[syntax(block)]
    pub label: Vec<Field>,
    /// Copy each pod annotation `resource.opentelemetry.io/NAME` to the attribute `NAME`.
    pub otel_annotations: bool,
    /// Derive the Deployment's name from the ReplicaSet's name. If `false`, ReplicaSets are watched to look
    /// it up.
    #[syntax(default = true)]
    pub deployment_name_from_replicaset: bool,
}

/// Selects labels or annotations to copy to attributes.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Field {
    /// Name of the attribute. With `key_regex`, it may reference capture groups such as `$1`. Defaults to a
    /// name such as `k8s.pod.labels.KEY` or `k8s.deployment.annotation.KEY`.
    pub tag_name: String,
    /// Key of the label or annotation. Mutually exclusive with `key_regex`.
    pub key: String,
    /// Regular expression that selects labels or annotations. It must match the whole key.
    pub key_regex: String,
    /// Object to read from: `pod`, `namespace`, `node`, `deployment`, `statefulset`, `daemonset`, `job` or
    /// `replicaset`.
    #[syntax(default = "pod".to_owned())]
    pub from: String,
}

/// Restricts which pods are watched.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Filter {
    /// Watch only the pods on this node.
    pub node: String,
    /// Watch only the pods in this namespace.
    pub namespace: String,
    /// A field selector that watched pods must match. Repeat the block for more selectors.
    #[syntax(block)]
    pub field: Vec<Condition>,
    /// A label selector that watched pods must match. Repeat the block for more selectors.
    #[syntax(block)]
    pub label: Vec<Condition>,
}

/// A field or label selector.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Condition {
    /// Name of the field or label.
    #[syntax(required)]
    pub key: String,
    /// Value to compare with.
    #[syntax(required)]
    pub value: String,
    /// Operator: `equals` or `not-equals`, and for labels also `exists` or `does-not-exist`.
    #[syntax(default = "equals".to_owned())]
    pub op: String,
}

/// A rule that matches telemetry to a pod. Rules are tried in order, and all sources of a rule must match.
/// Without rules, pods are matched by IP address.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Association {
    /// A value that identifies the pod. If the block is repeated, all values must match.
    #[syntax(block, required)]
    pub source: Vec<Source>,
}

/// A value that identifies the pod. If the block is repeated, all values must match.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Source {
    /// `connection` uses the client's IP address. `resource_attribute` uses the attribute in `name`.
    #[syntax(required)]
    pub from: String,
    /// Key of the resource attribute, such as `k8s.pod.uid`. Required for `resource_attribute`.
    pub name: String,
}

/// Pods whose metadata is never added.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Exclude {
    /// A pod to exclude. Repeat the block for more pods. The default is `jaeger-agent` and
    /// `jaeger-collector`.
    #[syntax(block, default = ["jaeger-agent", "jaeger-collector"].map(|name| Excluded { name: name.to_owned() }).to_vec())]
    pub pod: Vec<Excluded>,
}

/// A pod to exclude.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Excluded {
    /// Regular expression that is matched against the pod's name.
    #[syntax(required)]
    pub name: String,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        if let Some(unknown) = self.extract.metadata.iter().find(|name| !METADATA.contains(&name.as_str())) {
            let nearest = syntax::nearest(METADATA.iter().map(|supported| (unknown.as_str(), *supported)));
            let list_supported = || format!("expected one of {}", METADATA.join(", "));
            return Err(format!("unknown metadata {unknown:?}; {}", nearest.unwrap_or_else(list_supported)));
        }
        for field in self.extract.label.iter().chain(&self.extract.annotation) {
            field.validate()?;
        }
        for excluded in &self.exclude.pod {
            pattern(&excluded.name)?;
        }
        for source in self.pod_association.iter().flat_map(|association| &association.source) {
            match &*source.from {
                "connection" => {}
                "resource_attribute" if !source.name.is_empty() => {}
                "resource_attribute" => {
                    return Err("from = \"resource_attribute\" requires a name".to_owned());
                }
                other => {
                    return Err(format!("from {other:?} must be \"connection\" or \"resource_attribute\""));
                }
            }
        }
        self.filter.query().map(drop)
    }

    pub(super) fn access(&self) -> Access {
        match self.auth_type {
            AuthType::ServiceAccount => Access::Pod,
            AuthType::KubeConfig | AuthType::Tls => Access::detect(&HostEnvironment::from_process()),
            // Without the variables, `Access::Pod` fails with an error that names them.
            AuthType::None => anonymous_access(&Environment::from_process()).unwrap_or(Access::Pod),
        }
    }
}

/// Returns unauthenticated access to the in-cluster API server, or `None` outside a pod.
fn anonymous_access(environment: &Environment) -> Option<Access> {
    let host = environment.get("KUBERNETES_SERVICE_HOST")?;
    let port = environment.get("KUBERNETES_SERVICE_PORT")?;
    let host = if host.contains(':') { format!("[{host}]") } else { host };
    let mut client = HttpClientConfig { follow_redirects: false, ..HttpClientConfig::default() };
    client.tls_config.insecure_skip_verify = true;
    Some(Access::Server { url: format!("https://{host}:{port}/").parse().ok()?, client: Box::new(client) })
}

impl Field {
    fn validate(&self) -> Result<(), String> {
        let kinds =
            ["pod", "namespace", "node", "deployment", "statefulset", "daemonset", "job", "replicaset"];
        if !kinds.contains(&&*self.from) {
            return Err(format!("from {:?} must be one of {}", self.from, kinds.join(", ")));
        }
        if !self.key.is_empty() && !self.key_regex.is_empty() {
            return Err("key and key_regex are mutually exclusive".to_owned());
        }
        pattern(&self.key_regex).map(drop)
    }
}

impl Condition {
    /// Labels support the operators of fields, and tests for existence.
    fn label_selector(&self) -> Result<String, String> {
        match &*self.op {
            "exists" => Ok(self.key.clone()),
            "does-not-exist" => Ok(format!("!{}", self.key)),
            _ => self.field_selector(),
        }
    }

    fn field_selector(&self) -> Result<String, String> {
        let Self { key, value, op } = self;
        match &**op {
            "" | "equals" => Ok(format!("{key}={value}")),
            "not-equals" => Ok(format!("{key}!={value}")),
            other => Err(format!("unsupported op {other:?} for {key:?}")),
        }
    }
}

impl Filter {
    /// Converts the filter to an API server query.
    pub(super) fn query(&self) -> Result<Query, String> {
        let labels = self.label.iter().map(Condition::label_selector).collect::<Result<Vec<_>, _>>()?;
        let mut fields = self.field.iter().map(Condition::field_selector).collect::<Result<Vec<_>, _>>()?;
        if !self.node.is_empty() {
            fields.push(format!("spec.nodeName={}", self.node));
        }
        Ok(Query { namespace: self.namespace.clone(), labels: labels.join(","), fields: fields.join(",") })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn auth_type_none_sends_no_credentials() {
        let source = "auth_type = \"none\"\noutput { }";
        let arguments: Arguments = syntax::decode_str(source, &syntax::Scope::new()).unwrap();
        assert_eq!(arguments.auth_type, AuthType::None);
        let variables = [("KUBERNETES_SERVICE_HOST", "::1"), ("KUBERNETES_SERVICE_PORT", "6443")];
        let Some(Access::Server { url, client }) = anonymous_access(&Environment::from_pairs(variables))
        else {
            panic!("expected an explicit server");
        };
        assert_eq!(url.as_written(), "https://[::1]:6443/");
        assert!(!client.authenticates());
    }
}
