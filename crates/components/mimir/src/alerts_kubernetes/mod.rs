//! `mimir.alerts.kubernetes`: synchronises Kubernetes AlertmanagerConfig objects to Mimir's Alertmanager.

mod config;
mod receivers;
mod references;
mod routes;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use component::{ClassifiedError, Permission, PermissionScope};
use http::Method;
use kubernetes::object::{Meta, Object, Resource, nullable};
use kubernetes::{ClientArguments, Selector};
use kubernetes_sync::{Failure, Mirror, Service, Source, SyncResult};
use net::HttpClientConfig;
use self_metrics::Metrics;
use serde::Deserialize;
use serde_json::{Value, json};
use syntax::{Block, Secret, Stability};

use references::{ReferencedData, Trackers};

/// The API path for a tenant's Alertmanager configuration.
const PATH: &str = "/api/v1/alerts";

/// The Prometheus Operator's custom resource for alert routes and receivers.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct AlertmanagerConfig {
    #[serde(deserialize_with = "nullable")]
    metadata: Meta,
    spec: Value,
}

impl Object for AlertmanagerConfig {
    const RESOURCE: Resource = Resource {
        group: "monitoring.coreos.com",
        version: "v1alpha1",
        plural: "alertmanagerconfigs",
        only_metadata: false,
    };

    fn meta(&self) -> &Meta {
        &self.metadata
    }
}

/// Merges Kubernetes AlertmanagerConfig objects into a base configuration and uploads the result to Mimir's
/// Alertmanager. In a cluster of collectors, only one node does this.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// URL of Mimir. A bare `host:port` means `http://host:port`.
    #[syntax(required)]
    pub address: String,
    /// Base Alertmanager configuration, as YAML, into which the objects are merged. It must have a `route`
    /// with a receiver.
    #[syntax(required)]
    pub global_config: Secret,
    /// Notification templates, as a map from file name to content.
    pub template_files: BTreeMap<String, String>,
    /// How often to send everything, even if nothing has changed. A change of a referenced Secret or
    /// ConfigMap is sent at once if the account may `list` and `watch` it, and otherwise within about 30 s.
    #[syntax(default = Duration::from_secs(300))]
    pub sync_interval: Duration,
    /// HTTP client settings for Mimir. Set the tenant in `http_headers`, as in `{"X-Scope-OrgID" = ["ops"]}`.
    #[syntax(squash)]
    pub http_client: HttpClientConfig,
    /// Connection to the Kubernetes API server. Without this block, the component uses the kubeconfig that
    /// kubectl would use, or the pod's in-cluster configuration.
    #[syntax(block)]
    pub client: Option<ClientArguments>,
    /// Label selector for the AlertmanagerConfig objects to use.
    #[syntax(block)]
    pub alertmanagerconfig_selector: Selector,
    /// Label selector for the namespaces in which AlertmanagerConfig objects are used.
    #[syntax(block)]
    pub alertmanagerconfig_namespace_selector: Selector,
    /// Determines which alerts the routes and inhibition rules of an AlertmanagerConfig apply to.
    #[syntax(block)]
    pub alertmanagerconfig_matcher: Scope,
}

syntax::text_enum! {
    /// Determines which alerts the routes and inhibition rules of an AlertmanagerConfig apply to.
    pub enum Strategy {
        /// Only alerts whose `namespace` label is the object's namespace.
        OnNamespace = "OnNamespace",
        /// Like `OnNamespace`, but objects in `alertmanager_namespace` apply to all alerts.
        OnNamespaceExcept = "OnNamespaceExceptForAlertmanagerNamespace",
        /// All alerts.
        None = "None",
    }
}

/// Determines which alerts the routes and inhibition rules of an AlertmanagerConfig apply to.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Scope {
    /// `OnNamespace` restricts an object to alerts whose `namespace` label is the object's namespace.
    /// `OnNamespaceExceptForAlertmanagerNamespace` exempts the objects in `alertmanager_namespace` from that
    /// restriction. `None` applies every object to all alerts.
    #[syntax(default = Strategy::OnNamespace)]
    pub strategy: Strategy,
    /// Namespace whose objects apply to all alerts if `strategy` is
    /// `OnNamespaceExceptForAlertmanagerNamespace`.
    pub alertmanager_namespace: String,
}

impl Default for Scope {
    fn default() -> Self {
        Self { strategy: Strategy::OnNamespace, alertmanager_namespace: String::new() }
    }
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        if self.sync_interval.is_zero() {
            return Err("sync_interval must be greater than 0".to_owned());
        }
        kubernetes_sync::address(&self.address)?;
        let global = self.global()?;
        let is_defined = |receiver: &Value| {
            let mut receivers = global["receivers"].as_array().into_iter().flatten();
            receivers.any(|defined| defined["name"] == *receiver)
        };
        match routes(&global["route"])
            .into_iter()
            .find(|route| !route["receiver"].is_null() && !is_defined(&route["receiver"]))
        {
            Some(route) => {
                Err(format!("global_config: a route references the undefined receiver {}", route["receiver"]))
            }
            None => Ok(()),
        }
    }

    /// Parses the base configuration. Errors do not quote it, because it contains secrets.
    fn global(&self) -> Result<Value, String> {
        let global: Option<syntax::Untyped> = syntax::from_yaml(self.global_config.expose())
            .map_err(|_| "global_config is not valid YAML".to_owned())?;
        global
            .map(|global| global.0)
            .filter(|global| global["route"]["receiver"].is_string())
            .ok_or_else(|| "global_config must have a route with a receiver".to_owned())
    }
}

/// Returns a route and all of its descendants.
fn routes(route: &Value) -> Vec<&Value> {
    let children = route["routes"].as_array().into_iter().flatten();
    std::iter::once(route).chain(children.flat_map(routes)).collect()
}

/// Debug information for the UI.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct DebugInfo {
    /// The selected AlertmanagerConfigs, as `namespace/name`.
    alertmanager_configs: Vec<String>,
}

/// The `mimir.alerts.kubernetes` component.
pub struct Alerts {
    service: Service,
    trackers: Trackers,
}

impl Mirror for Alerts {
    const NAME: &'static str = "mimir.alerts.kubernetes";
    const STABILITY: Stability = Stability::Experimental;
    const METRICS: &'static str = "mimir_alerts";
    type Object = AlertmanagerConfig;
    type Arguments = Arguments;
    type Debug = DebugInfo;

    fn new(arguments: &Arguments, metrics: &Metrics) -> Result<Self, ClassifiedError> {
        let duration_metric = "mimir_alerts_mimir_client_request_duration_seconds";
        let service = Service::new(&arguments.address, &arguments.http_client, "", metrics, duration_metric)?;
        Ok(Self { service, trackers: Trackers::default() })
    }

    fn source(arguments: &Arguments) -> Source<'_> {
        Source {
            client: arguments.client.as_ref(),
            objects: &arguments.alertmanagerconfig_selector,
            namespaces: &arguments.alertmanagerconfig_namespace_selector,
            sync_interval: arguments.sync_interval,
        }
    }

    fn permissions() -> Vec<Permission> {
        let get = |plural| Permission {
            verbs: &["get"],
            ..Permission::watch("", plural, PermissionScope::Cluster)
        };
        vec![get("secrets"), get("configmaps")]
    }

    async fn references_changed(&self) {
        self.trackers.changed().await;
    }

    async fn apply(
        &mut self,
        arguments: &Arguments,
        objects: &[Arc<AlertmanagerConfig>],
    ) -> SyncResult<DebugInfo> {
        let references =
            match ReferencedData::read(&Self::source(arguments).access(), objects, &self.trackers).await {
                Ok(references) => references,
                // Uploading without the affected objects would remove their routes, so skip this round.
                Err(error) => {
                    return SyncResult { failures: vec![Failure::transient(error)], ..SyncResult::default() };
                }
            };
        let global = arguments.global().unwrap_or_default();
        let (config, mut failures) =
            config::merge(global, objects, &arguments.alertmanagerconfig_matcher, &references);
        let body = json!({
            "template_files": arguments.template_files,
            "alertmanager_config": config.to_string(),
        });
        let result = self.service.request(Method::POST, PATH, &[], body.to_string().into()).await;
        failures
            .extend(result.and_then(|response| response.ok_or_else(|| self.service.not_found(PATH))).err());
        let names = objects.iter().map(|object| object.metadata.key().to_string()).collect();
        SyncResult {
            failures,
            warning: None,
            summary: format!("synced {} AlertmanagerConfigs to Mimir", objects.len()),
            info: DebugInfo { alertmanager_configs: names },
        }
    }
}

/// Builds the failure of one object. The other objects are still applied.
fn object_failure(object: &AlertmanagerConfig, error: String) -> Failure {
    Failure::permanent(error).context(&format!("AlertmanagerConfig {}", object.metadata.key()))
}
