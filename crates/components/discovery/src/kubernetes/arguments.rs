//! The arguments of `discovery.kubernetes`, validated with the same rules as in Prometheus.

use component::{Permission, PermissionScope};
use kubernetes::object::{
    EndpointSlice, Endpoints, Ingress, JobMeta, Namespace, Node, NodeMeta, Object, Pod, ReplicaSetMeta,
    Resource, Service,
};
use kubernetes::target::{Selection, Selector, WorkloadLabels};
use kubernetes::{ClientArguments, HostEnvironment, selector};
use syntax::Block;

syntax::text_enum! {
    /// The kind of resource to discover.
    pub enum Role {
        /// Nodes, addressed at their kubelet.
        Node = "node",
        /// Pod containers and their ports.
        Pod = "pod",
        /// Service ports.
        Service = "service",
        /// The addresses behind services, from Endpoints objects.
        Endpoints = "endpoints",
        /// The addresses behind services, from EndpointSlices, which do not limit the number of addresses.
        EndpointSlice = "endpointslice",
        /// Ingress paths.
        Ingress = "ingress",
    }
}

impl Role {
    /// Returns the Kubernetes resource that this role discovers.
    pub(super) fn resource(self) -> Resource {
        match self {
            Self::Node => Node::RESOURCE,
            Self::Pod => Pod::RESOURCE,
            Self::Service => Service::RESOURCE,
            Self::Endpoints => Endpoints::RESOURCE,
            Self::EndpointSlice => EndpointSlice::RESOURCE,
            Self::Ingress => Ingress::RESOURCE,
        }
    }

    /// Returns the selector roles that are allowed with this role.
    fn allowed_selector_roles(self) -> &'static [Self] {
        match self {
            Self::Node => &[Self::Node],
            Self::Pod => &[Self::Pod, Self::Node],
            Self::Service => &[Self::Service],
            Self::Endpoints => &[Self::Endpoints, Self::Service, Self::Pod],
            Self::EndpointSlice => &[Self::EndpointSlice, Self::Service, Self::Pod],
            Self::Ingress => &[Self::Ingress],
        }
    }
}

/// Discovers targets from Kubernetes objects and watches them for changes.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// Kind of object to discover: `node`, `pod`, `service`, `endpoints`, `endpointslice` or `ingress`.
    #[syntax(required)]
    pub role: Role,
    /// Connection settings for the API server.
    #[syntax(squash)]
    pub client: ClientArguments,
    /// Restricts discovery to certain namespaces. By default, all namespaces are watched.
    #[syntax(block)]
    pub namespaces: Namespaces,
    /// Restricts discovery with label and field selectors. If several blocks have the same role, the last one
    /// applies.
    #[syntax(block)]
    pub selectors: Vec<Selectors>,
    /// Adds the metadata of related objects to the targets.
    #[syntax(block)]
    pub attach_metadata: AttachMetadata,
}

/// Restricts discovery to certain namespaces. By default, all namespaces are watched.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Namespaces {
    /// Whether to watch the namespace that the collector runs in. Cannot be combined with `api_server` or
    /// `kubeconfig_file`.
    pub own_namespace: bool,
    /// Names of the namespaces to watch.
    pub names: Vec<String>,
}

/// Selects the objects of a role. The API server applies the selectors, so other objects are neither
/// transferred nor stored.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Selectors {
    /// Role that the selectors apply to: the component's own role, `node` with the `pod` role, or `service`
    /// or `pod` with the `endpoints` and `endpointslice` roles. With those two roles, a `service` or `pod`
    /// selector removes no targets, only the labels of unselected objects.
    #[syntax(required)]
    pub role: Role,
    /// Label selector, in the syntax of `kubectl -l`.
    pub label: String,
    /// Field selector, in the syntax of `kubectl --field-selector`. For example, `spec.nodeName=…` selects
    /// the pods of one node.
    pub field: String,
}

/// Adds the metadata of related objects to the targets.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct AttachMetadata {
    /// Whether to add the node's name, labels and annotations. Applies to the `pod`, `endpoints` and
    /// `endpointslice` roles. If enabled, pods on unselected nodes produce no targets.
    pub node: bool,
    /// Whether to add the namespace's labels and annotations. Applies to all roles except `node`.
    pub namespace: bool,
    /// Whether to add the name of the pod's Deployment, which requires access to ReplicaSets. Applies to the
    /// `pod`, `endpoints` and `endpointslice` roles. Alloy does not have this argument.
    pub deployment: bool,
    /// Whether to add the name of the pod's Job. Applies to the same roles as `deployment`. Alloy does not
    /// have this argument.
    pub job: bool,
    /// Whether to add the name of the pod's CronJob, which requires access to Jobs. Applies to the same roles
    /// as `deployment`. Alloy does not have this argument.
    pub cronjob: bool,
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        if self.namespaces.own_namespace && self.client != ClientArguments::default() {
            return Err("own_namespace requires running in a pod and cannot be used with api_server or \
                 kubeconfig_file"
                .to_owned());
        }
        self.selectors.iter().try_for_each(|block| self.check_selector(block))
    }

    fn check_selector(&self, block: &Selectors) -> Result<(), String> {
        let Selectors { role, label, field } = block;
        let allowed_selector_roles = self.role.allowed_selector_roles();
        if !allowed_selector_roles.contains(role) {
            let names: Vec<String> = allowed_selector_roles.iter().map(ToString::to_string).collect();
            return Err(format!(
                "role {} supports only selectors for {}, not for {role}",
                self.role,
                names.join(", ")
            ));
        }
        selector::parse(label).map_err(|error| format!("invalid label selector {label:?}: {error}"))?;
        selector::check_fields(field).map_err(|error| format!("invalid field selector {field:?}: {error}"))
    }

    /// Returns the namespaces to watch. Nodes are not namespaced, so the `node` role ignores them, as in
    /// Prometheus.
    fn scopes(&self) -> Vec<PermissionScope> {
        let Namespaces { own_namespace, names } = &self.namespaces;
        let mut scopes: Vec<PermissionScope> =
            names.iter().cloned().map(PermissionScope::Namespace).collect();
        if *own_namespace {
            scopes.push(PermissionScope::OwnNamespace);
        }
        if scopes.is_empty() || self.role == Role::Node { vec![PermissionScope::Cluster] } else { scopes }
    }

    fn has_pods_and_services(&self) -> bool {
        matches!(self.role, Role::Endpoints | Role::EndpointSlice)
    }

    fn has_pods(&self) -> bool {
        self.has_pods_and_services() || self.role == Role::Pod
    }

    fn has_nodes(&self) -> bool {
        self.attach_metadata.node && self.has_pods()
    }

    fn workloads(&self) -> WorkloadLabels {
        if !self.has_pods() {
            return WorkloadLabels::default();
        }

        let AttachMetadata { deployment, job, cronjob, .. } = self.attach_metadata;
        WorkloadLabels { deployment, job, cronjob }
    }

    fn has_namespace_labels(&self) -> bool {
        self.attach_metadata.namespace && self.role != Role::Node
    }

    /// Returns the namespaces, selectors and related resources to watch.
    pub(super) fn selection(&self) -> Result<Selection, String> {
        let mut namespaces = Vec::new();
        for scope in self.scopes() {
            match scope {
                PermissionScope::Cluster => {}
                PermissionScope::OwnNamespace => {
                    namespaces.push(HostEnvironment::from_process().namespace()?)
                }
                PermissionScope::Namespace(name) => namespaces.push(name),
            }
        }
        namespaces.sort();
        namespaces.dedup();
        let selector = |block: &Selectors| Selector {
            plural: block.role.resource().plural,
            labels: block.label.clone(),
            fields: block.field.clone(),
        };
        // As in Prometheus (`mapSelector`), the last selector for a role wins.
        let mut selectors = Vec::new();
        for (index, block) in self.selectors.iter().enumerate() {
            let is_overridden = self.selectors[index + 1..].iter().any(|later| later.role == block.role);
            if !is_overridden {
                selectors.push(selector(block));
            }
        }
        Ok(Selection {
            namespaces,
            selectors,
            pods_and_services: self.has_pods_and_services(),
            nodes: self.has_nodes(),
            namespace_labels: self.has_namespace_labels(),
            workloads: self.workloads(),
        })
    }
}

/// Returns the RBAC permissions that the watches need.
pub(super) fn permissions(arguments: Option<&Arguments>) -> Vec<Permission> {
    let watch = |resource: Resource, scope| Permission::watch(resource.group, resource.plural, scope);
    let Some(arguments) = arguments else {
        let all = Role::ALL.iter().map(|role| role.resource()).chain([
            Namespace::RESOURCE,
            ReplicaSetMeta::RESOURCE,
            JobMeta::RESOURCE,
        ]);
        return all.map(|resource| watch(resource, PermissionScope::Cluster)).collect();
    };
    let mut resources = vec![arguments.role.resource()];
    if arguments.has_pods_and_services() {
        resources.extend([Pod::RESOURCE, Service::RESOURCE]);
    }

    let workloads = arguments.workloads();
    resources.extend(workloads.deployment.then_some(ReplicaSetMeta::RESOURCE));
    resources.extend(workloads.cronjob.then_some(JobMeta::RESOURCE));

    let mut all = Vec::new();
    for scope in arguments.scopes() {
        all.extend(resources.iter().map(|kind| watch(*kind, scope.clone())));
    }
    if arguments.has_nodes() {
        all.push(watch(NodeMeta::RESOURCE, PermissionScope::Cluster));
    }
    if arguments.has_namespace_labels() {
        all.push(watch(Namespace::RESOURCE, PermissionScope::Cluster));
    }
    all
}
