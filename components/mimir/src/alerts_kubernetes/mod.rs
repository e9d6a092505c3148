//! `mimir.alerts.kubernetes`: makes Mimir's Alertmanager do what the AlertmanagerConfigs of Kubernetes say.

mod config;
mod held;
mod receivers;
mod routes;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use component::{Permission, Place};
use http::Method;
use kubernetes::object::{Meta, Object, Resource, nullable};
use kubernetes::{ClientArguments, Selector};
use metrics::Metrics;
use mirror::{Applied, Failure, Mirror, Service, Source};
use net::HttpClientConfig;
use serde::Deserialize;
use serde_json::{Value, json};
use syntax::{Block, Secret, Stability};

use held::{Held, Trackers};

/// Where Mimir takes the configuration of a tenant's Alertmanager.
const PATH: &str = "/api/v1/alerts";

/// Routes and receivers for alerts, as the Prometheus operator defines them.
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

/// Makes Mimir's Alertmanager do what the AlertmanagerConfigs of Kubernetes say. In a cluster one node does
/// it.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// URL of Mimir. `host:port` alone means `http://host:port`.
    #[syntax(required)]
    pub address: String,
    /// The configuration that the AlertmanagerConfigs are added to, as YAML. It needs a `route` with a
    /// receiver.
    #[syntax(required)]
    pub global_config: Secret,
    /// Templates for messages, by the names of their files.
    pub template_files: BTreeMap<String, String>,
    /// How often to send everything, even if nothing has changed. A change of a referenced Secret or
    /// ConfigMap is sent at once if the account may `list` and `watch` it, and otherwise within about 30 s.
    #[syntax(default = Duration::from_secs(300))]
    pub sync_interval: Duration,
    /// How to reach Mimir. The tenant is a header in `http_headers`: `{"X-Scope-OrgID" = ["ops"]}`.
    #[syntax(squash)]
    pub http_client: HttpClientConfig,
    /// Which API server to ask. Without it, the one that kubectl would ask here, or that of the pod's
    /// cluster.
    #[syntax(block)]
    pub client: Option<ClientArguments>,
    /// Which AlertmanagerConfigs count, by their labels.
    #[syntax(block)]
    pub alertmanagerconfig_selector: Selector,
    /// In which namespaces they count, by the labels of those.
    #[syntax(block)]
    pub alertmanagerconfig_namespace_selector: Selector,
    /// For whose alerts an AlertmanagerConfig counts.
    #[syntax(block)]
    pub alertmanagerconfig_matcher: Scope,
}

syntax::text_enum! {
    /// For whose alerts an AlertmanagerConfig counts.
    pub enum Strategy {
        /// For those with its own namespace in the label `namespace`.
        OnNamespace = "OnNamespace",
        /// The same, but those in `alertmanager_namespace` count for all alerts.
        OnNamespaceExcept = "OnNamespaceExceptForAlertmanagerNamespace",
        /// For all alerts.
        None = "None",
    }
}

/// For whose alerts an AlertmanagerConfig counts.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Scope {
    /// For those of its own namespace, or for all.
    #[syntax(default = Strategy::OnNamespace)]
    pub strategy: Strategy,
    /// The namespace whose AlertmanagerConfigs count for all alerts, if `strategy` makes an exception.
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
        mirror::address(&self.address)?;
        let global = self.global()?;
        let named = |receiver: &Value| {
            let mut receivers = global["receivers"].as_array().into_iter().flatten();
            receivers.any(|known| known["name"] == *receiver)
        };
        match routes(&global["route"])
            .into_iter()
            .find(|route| !route["receiver"].is_null() && !named(&route["receiver"]))
        {
            Some(route) => Err(format!(
                "global_config: a route goes to the receiver {}, which is not there",
                route["receiver"]
            )),
            None => Ok(()),
        }
    }

    /// The configuration that is added to. What is wrong with it is not quoted: it holds secrets.
    fn global(&self) -> Result<Value, String> {
        let global: Option<Value> = syntax::from_yaml(self.global_config.expose())
            .map_err(|_| "global_config is no YAML".to_owned())?;
        global
            .filter(|global| global["route"]["receiver"].is_string())
            .ok_or_else(|| "global_config needs a route with a receiver".to_owned())
    }
}

/// A route and all below it.
fn routes(route: &Value) -> Vec<&Value> {
    let below = route["routes"].as_array().into_iter().flatten();
    std::iter::once(route).chain(below.flat_map(routes)).collect()
}

/// What the component shows of itself.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct DebugInfo {
    /// The AlertmanagerConfigs that count, as `namespace/name`.
    alertmanager_configs: Vec<String>,
}

/// The component.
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

    fn new(arguments: &Arguments, metrics: &Metrics) -> Result<Self, String> {
        let timing = "mimir_alerts_mimir_client_request_duration_seconds";
        let service = Service::new(&arguments.address, &arguments.http_client, "", metrics, timing)?;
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
        let get = |plural| Permission { verbs: &["get"], ..Permission::watch("", plural, Place::Everywhere) };
        vec![get("secrets"), get("configmaps")]
    }

    async fn references_changed(&self) {
        self.trackers.changed().await;
    }

    async fn apply(&self, arguments: &Arguments, objects: &[Arc<AlertmanagerConfig>]) -> Applied<DebugInfo> {
        let held = match Held::read(&Self::source(arguments).access(), objects, &self.trackers).await {
            Ok(held) => held,
            // Sent without those who need it, the configuration would take their routes away.
            Err(error) => return Applied { failures: vec![Failure::passing(error)], ..Applied::default() },
        };
        let global = arguments.global().unwrap_or_default();
        let (config, mut failures) =
            config::merged(global, objects, &arguments.alertmanagerconfig_matcher, &held);
        let body = json!({
            "template_files": arguments.template_files,
            "alertmanager_config": config.to_string(),
        });
        let told = self.service.ask(Method::POST, PATH, &[], body.to_string().into()).await;
        failures.extend(told.and_then(|answer| answer.ok_or_else(|| self.service.unknown(PATH))).err());
        let names = objects.iter().map(|object| object.metadata.key().into_string()).collect();
        Applied {
            failures,
            summary: format!("{} AlertmanagerConfigs are in Mimir", objects.len()),
            info: DebugInfo { alertmanager_configs: names },
        }
    }
}

/// An error is the object's own: the others count all the same.
fn failed(object: &AlertmanagerConfig, error: String) -> Failure {
    Failure::lasting(error).of(&format!("AlertmanagerConfig {}", object.metadata.key()))
}
