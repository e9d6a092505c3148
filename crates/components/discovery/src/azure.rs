//! `discovery.azure`: discovers the virtual machines of an Azure subscription, with the same labels as
//! Prometheus.
//!
//! Network interfaces and public addresses are listed in bulk rather than fetched individually, because Azure
//! rate-limits requests.

use std::collections::HashMap;
use std::time::Duration;

use component::discovery::check_interval;
use component::{ClassifiedError, Target};
use http::StatusCode;
use net::{
    Api, ApiError, AzureAdConfig, AzureCloud, AzureOAuth, AzureSdk, ClientOptions, CloudAuthConfig,
    FetchError, HttpClientConfig, ManagedIdentity,
};
use serde_json::Value;
use syntax::Block;

use crate::polled::{PollResult, Polled, all_items, cloud_api, request_timeout};
use crate::retry;
use crate::target_builder::{TargetBuilder, string_at};

/// API versions (<https://learn.microsoft.com/en-us/rest/api/azure/>).
const COMPUTE_API_VERSION: &str = "api-version=2024-07-01";
const NETWORK_API_VERSION: &str = "api-version=2024-05-01";
/// The only API version that can list the network resources of scale sets.
const SCALE_SET_NETWORK_API_VERSION: &str = "api-version=2018-10-01";

/// Discovers Azure virtual machines, including those in scale sets. Exactly one of the `oauth`,
/// `managed_identity`, `sdk_auth` and `workload_identity` blocks must be set, and that identity needs the
/// `Reader` role.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Azure cloud to query: `AzurePublicCloud`, `AzureUSGovernmentCloud` or `AzureChinaCloud`.
    #[syntax(default = "AzurePublicCloud")]
    pub environment: String,
    /// Port to use in the address of each target.
    #[syntax(default = 80)]
    pub port: u16,
    /// ID of the subscription whose machines are discovered.
    pub subscription_id: String,
    /// Restricts discovery to this resource group. If empty, the whole subscription is searched.
    pub resource_group: String,
    /// How often to refresh the targets. Must be greater than 0.
    #[syntax(default = Duration::from_secs(300))]
    pub refresh_interval: Duration,
    /// Authenticates as an application with a client secret.
    #[syntax(block)]
    pub oauth: Option<AzureOAuth>,
    /// Authenticates with the machine's managed identity.
    #[syntax(block)]
    pub managed_identity: Option<ManagedIdentity>,
    /// Authenticates like the Azure SDK: with environment variables, a workload identity or a managed
    /// identity.
    #[syntax(block)]
    pub sdk_auth: Option<SdkAuth>,
    /// Authenticates with the pod's workload identity.
    #[syntax(block)]
    pub workload_identity: Option<PodIdentity>,
    /// HTTP client settings for API requests.
    #[syntax(squash)]
    pub client: HttpClientConfig,
}

/// Authenticates like the Azure SDK: with environment variables, a workload identity or a managed identity.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct SdkAuth {
    /// Tenant ID of the application.
    pub tenant_id: String,
}

/// Authenticates with the variables that Azure's workload identity webhook injects into the pod.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct PodIdentity {}

impl Arguments {
    fn validate(&self) -> Result<(), ClassifiedError> {
        let methods = [
            self.oauth.is_some(),
            self.managed_identity.is_some(),
            self.sdk_auth.is_some(),
            self.workload_identity.is_some(),
        ];
        if methods.into_iter().filter(|is_set| *is_set).count() != 1 {
            let methods = "oauth, managed_identity, sdk_auth, or workload_identity";
            return Err(format!("exactly one of {methods} must be specified").into());
        }
        self.cloud().map(drop)?;
        self.credentials()?.check_with(&self.client)?;
        Ok(check_interval(self.refresh_interval)?)
    }

    /// Returns the configured cloud and the URL of its API
    /// (<https://learn.microsoft.com/en-us/azure/azure-government/compare-azure-government-global-azure>).
    fn cloud(&self) -> Result<(AzureCloud, &'static str), String> {
        match &*self.environment.to_uppercase() {
            "AZUREPUBLICCLOUD" | "AZURECLOUD" | "AZUREGERMANCLOUD" => {
                Ok((AzureCloud::Public, "https://management.azure.com"))
            }
            "AZUREUSGOVERNMENTCLOUD" | "AZUREUSGOVERNMENT" => {
                Ok((AzureCloud::Government, "https://management.usgovcloudapi.net"))
            }
            "AZURECHINACLOUD" => Ok((AzureCloud::China, "https://management.chinacloudapi.cn")),
            _ => Err(format!("unknown environment {:?}", self.environment)),
        }
    }

    fn credentials(&self) -> Result<CloudAuthConfig, String> {
        let (cloud, url) = self.cloud()?;
        let from_environment = self.workload_identity.as_ref().map(|_| AzureSdk { tenant_id: String::new() });
        let sdk = self.sdk_auth.as_ref().map(|sdk| AzureSdk { tenant_id: sdk.tenant_id.clone() });
        let azuread = AzureAdConfig {
            managed_identity: self.managed_identity.clone(),
            workload_identity: None,
            certificate: None,
            oauth: self.oauth.clone(),
            sdk: sdk.or(from_environment),
            cloud,
            scope: format!("{url}/.default"),
        };
        Ok(CloudAuthConfig { azuread: Some(azuread), ..CloudAuthConfig::default() })
    }
}

/// The `discovery.azure` implementation.
pub struct Azure {
    arguments: Arguments,
    api: Api,
}

impl Polled for Azure {
    const NAME: &'static str = "discovery.azure";
    const FAILURES: Option<&'static str> = Some("prometheus_sd_azure_failures_total");
    type Arguments = Arguments;

    fn new(arguments: Arguments) -> Result<Self, ClassifiedError> {
        let (_, url) = arguments.cloud()?;
        let credentials = arguments.credentials()?;
        Ok(Self {
            api: cloud_api(&arguments.client, &credentials, ClientOptions::default(), url)?,
            arguments,
        })
    }

    fn interval(&self) -> Duration {
        self.arguments.refresh_interval
    }

    fn source(&self) -> String {
        format!("subscription {}", self.arguments.subscription_id)
    }

    async fn find(&mut self) -> PollResult {
        let compute = "Microsoft.Compute";
        let machines = self.list_in_group(compute, "virtualMachines", COMPUTE_API_VERSION).await?;
        let scale_sets = self.list_in_group(compute, "virtualMachineScaleSets", COMPUTE_API_VERSION).await?;
        let mut networks = Networks::default();
        networks.add_interfaces(&self.list_network_resources("networkInterfaces").await?);
        networks.add_public_ips(&empty_if_forbidden(self.list_network_resources("publicIPAddresses").await)?);
        let mut targets: Vec<Target> =
            machines.iter().filter_map(|machine| self.target(machine, None, &networks)).collect();
        // The machines of flexible scale sets are already in the list of virtual machines.
        for set in
            scale_sets.iter().filter(|set| string_at(set, "/properties/orchestrationMode") != "Flexible")
        {
            let id = string_at(set, "/id");
            let mut networks = Networks::default();
            networks.add_interfaces(
                &self.list(&format!("{id}/networkInterfaces"), SCALE_SET_NETWORK_API_VERSION).await?,
            );
            let public_ips =
                self.list(&format!("{id}/publicipaddresses"), SCALE_SET_NETWORK_API_VERSION).await;
            networks.add_public_ips(&empty_if_forbidden(public_ips)?);
            let machines = self.list(&format!("{id}/virtualMachines"), COMPUTE_API_VERSION).await?;
            let name = string_at(set, "/name");
            targets.extend(machines.iter().filter_map(|item| self.target(item, Some(&name), &networks)));
        }
        Ok(targets)
    }
}

/// Network interfaces and public addresses by ID. The keys are lowercase because Azure's casing is
/// inconsistent.
#[derive(Default)]
struct Networks {
    interfaces: HashMap<String, Value>,
    public_ips: HashMap<String, String>,
}

impl Networks {
    fn add_interfaces(&mut self, interfaces: &[Value]) {
        self.interfaces.extend(interfaces.iter().map(|item| (id(item), item.clone())));
    }

    fn add_public_ips(&mut self, addresses: &[Value]) {
        self.public_ips
            .extend(addresses.iter().map(|item| (id(item), string_at(item, "/properties/ipAddress"))));
    }
}

fn id(resource: &Value) -> String {
    string_at(resource, "/id").to_lowercase()
}

/// The result of a list request.
type ListResult = Result<Vec<Value>, ApiError>;

fn is_forbidden(list: &ListResult) -> bool {
    matches!(list, Err(ApiError::Request(FetchError::Rejected { status: StatusCode::FORBIDDEN, .. })))
}

/// Treats a 403 response as an empty list. Public addresses only provide a label, and the permissions that
/// Prometheus documents for `azure_sd_config` do not allow listing them.
fn empty_if_forbidden(list: ListResult) -> ListResult {
    if is_forbidden(&list) { Ok(Vec::new()) } else { list }
}

impl Azure {
    /// Returns the path that lists a resource type across the subscription.
    fn subscription_path(&self, provider: &str, resource_type: &str) -> String {
        format!("/subscriptions/{}/providers/{provider}/{resource_type}", self.arguments.subscription_id)
    }

    /// Lists resources in the configured resource group, or in the subscription if no group is set.
    async fn list_in_group(&self, provider: &str, resource_type: &str, version: &str) -> ListResult {
        let Arguments { subscription_id, resource_group, .. } = &self.arguments;
        let path = match &**resource_group {
            "" => self.subscription_path(provider, resource_type),
            group => format!(
                "/subscriptions/{subscription_id}/resourceGroups/{group}/providers/{provider}/{resource_type}"
            ),
        };
        self.list(&path, version).await
    }

    /// Lists network resources across the subscription, because they may be in a different resource group
    /// than their machines. Falls back to the configured group if the role is limited to it.
    async fn list_network_resources(&self, resource_type: &str) -> ListResult {
        let provider = "Microsoft.Network";
        let subscription_wide =
            self.list(&self.subscription_path(provider, resource_type), NETWORK_API_VERSION).await;
        if is_forbidden(&subscription_wide) && !self.arguments.resource_group.is_empty() {
            return self.list_in_group(provider, resource_type, NETWORK_API_VERSION).await;
        }
        subscription_wide
    }

    async fn list(&self, path: &str, version: &str) -> ListResult {
        let path: Vec<&str> = path.split('/').filter(|part| !part.is_empty()).collect();
        let next = |_: &_, _: &_, page: &Value| string_at(page, "/nextLink").parse().ok();
        let pages =
            retry::pages(&self.api, self.api.url_for(&path, version), request_timeout(self.interval()), next)
                .await?;
        Ok(all_items(&pages, "value").map_err(ApiError::Invalid)?.into_iter().cloned().collect())
    }

    /// Builds the target for a machine. Returns `None` for a stopped machine, which has no primary interface.
    fn target(&self, machine: &Value, scale_set: Option<&str>, networks: &Networks) -> Option<Target> {
        let references = machine.pointer("/properties/networkProfile/networkInterfaces")?.as_array()?;
        let interface = references
            .iter()
            .filter_map(|reference| networks.interfaces.get(&id(reference)))
            .find(|interface| interface["properties"]["primary"] == true)?;
        let address = interface.pointer("/properties/ipConfigurations/0/properties")?;
        let private_ip =
            Some(string_at(address, "/privateIPAddress")).filter(|address| !address.is_empty())?;
        let public_ip =
            address.get("publicIPAddress").and_then(|public_ip| networks.public_ips.get(&id(public_ip)));
        let machine_id = string_at(machine, "/id");
        let flexible_scale_set_id = string_at(machine, "/properties/virtualMachineScaleSet/id");
        let mut builder = TargetBuilder::new("__meta_azure_");
        builder.set("subscription_id", &self.arguments.subscription_id);
        let tenant = self.arguments.oauth.as_ref().map(|oauth| &oauth.tenant_id);
        let tenant = tenant.or(self.arguments.sdk_auth.as_ref().map(|sdk| &sdk.tenant_id));
        builder.set("tenant_id", tenant.map_or("", |tenant| tenant));
        builder.set("machine_resource_group", machine_id.split('/').nth(4).unwrap_or_default());
        builder.set(
            "machine_scale_set",
            scale_set.or(flexible_scale_set_id.rsplit('/').next()).unwrap_or_default(),
        );
        builder.set("machine_public_ip", public_ip.map_or("", |address| address));
        builder.set("machine_private_ip", &private_ip);
        builder.set_from_json(
            machine,
            &[
                ("machine_id", "/id"),
                ("machine_name", "/name"),
                ("machine_location", "/location"),
                ("machine_computer_name", "/properties/osProfile/computerName"),
                ("machine_os_type", "/properties/storageProfile/osDisk/osType"),
                ("machine_size", "/properties/hardwareProfile/vmSize"),
            ],
        );
        builder.set_map("machine_tag_", machine.get("tags"));
        Some(builder.build(&private_ip, self.arguments.port))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use testkit::server::{Server, build_response};

    use super::*;
    use crate::test_support::{arguments, formatted, mock_service};

    #[tokio::test]
    async fn discovers_machines_including_scale_sets() {
        let machine = |id: &str, nic: &str| json!({"id": id, "name": "m", "tags": {"a b": "c"}, "properties": {"networkProfile": {"networkInterfaces": [{"id": nic}]}}});
        let nic = |id: &str, ip: &str| json!({"id": id, "properties": {"primary": true, "ipConfigurations": [{"properties": {"privateIPAddress": ip, "publicIPAddress": {"id": "/PIP"}}}]}});
        let server = mock_service(move |path| {
            let resource = match path.split('?').next().unwrap() {
                "/subscriptions/s/resourceGroups/g/providers/Microsoft.Compute/virtualMachines" => {
                    machine("/subscriptions/s/resourceGroups/G/x", "/NIC/1")
                }
                "/subscriptions/s/resourceGroups/g/providers/Microsoft.Compute/virtualMachineScaleSets" => {
                    json!({"id": "/set", "name": "pool"})
                }
                "/subscriptions/s/providers/Microsoft.Network/networkInterfaces" => nic("/nic/1", "10.0.0.1"),
                "/subscriptions/s/providers/Microsoft.Network/publicIPAddresses" => {
                    json!({"id": "/pip", "properties": {"ipAddress": "203.0.113.1"}})
                }
                "/set/networkInterfaces" => nic("/nic/2", "10.0.0.2"),
                "/set/publicipaddresses" => return json!({"value": []}),
                "/set/virtualMachines" => machine("/vm", "/nic/2"),
                _ => return Value::Null,
            };
            json!({"value": [resource]})
        })
        .await;
        let text = "subscription_id = \"s\"\nresource_group = \"g\"\noauth {\n client_id = \"00000000-0000-0000-0000-000000000000\"\n client_secret = \"s\"\n tenant_id = \"t\"\n}";
        let mut azure = Azure::new(arguments(text)).unwrap();
        // Use a client without credentials, so that the test does not request a token from Azure.
        azure.api = crate::polled::api(&HttpClientConfig::default(), &server.url("")).unwrap();
        assert_eq!(
            formatted(azure.find().await),
            [
                r#"{__address__="10.0.0.1:80", __meta_azure_machine_id="/subscriptions/s/resourceGroups/G/x", __meta_azure_machine_name="m", __meta_azure_machine_private_ip="10.0.0.1", __meta_azure_machine_public_ip="203.0.113.1", __meta_azure_machine_resource_group="G", __meta_azure_machine_tag_a_b="c", __meta_azure_subscription_id="s", __meta_azure_tenant_id="t"}"#,
                r#"{__address__="10.0.0.2:80", __meta_azure_machine_id="/vm", __meta_azure_machine_name="m", __meta_azure_machine_private_ip="10.0.0.2", __meta_azure_machine_scale_set="pool", __meta_azure_machine_tag_a_b="c", __meta_azure_subscription_id="s", __meta_azure_tenant_id="t"}"#
            ]
        );
    }

    #[tokio::test]
    async fn throttled_and_failed_requests_are_retried() {
        let statuses = parking_lot::Mutex::new(vec![503, 429]);
        let server =
            Server::start(move |_| build_response(statuses.lock().pop().unwrap_or(200), r#"{"value": []}"#))
                .await;
        let mut azure = Azure::new(arguments("subscription_id = \"s\"\nworkload_identity {\n}")).unwrap();
        azure.api = crate::polled::api(&HttpClientConfig::default(), &server.url("")).unwrap();

        assert_eq!(formatted(azure.find().await), Vec::<String>::new());
    }

    #[tokio::test]
    async fn works_with_role_limited_to_one_resource_group() {
        let server = Server::start(|request| {
            let path = request.uri().path().strip_prefix("/subscriptions/s/resourceGroups/g/providers/");
            let resources = match path {
                Some("Microsoft.Compute/virtualMachines") => {
                    json!([{"properties": {"networkProfile": {"networkInterfaces": [{"id": "/nic"}]}}}])
                }
                Some("Microsoft.Compute/virtualMachineScaleSets") => json!([]),
                Some("Microsoft.Network/networkInterfaces") => {
                    let address = json!({"properties": {"privateIPAddress": "10.0.0.1"}});
                    json!([{"id": "/nic", "properties": {"primary": true, "ipConfigurations": [address]}}])
                }
                _ => return build_response(403, "AuthorizationFailed"),
            };
            build_response(200, json!({"value": resources}).to_string())
        })
        .await;
        let text = "subscription_id = \"s\"\nresource_group = \"g\"\nworkload_identity {\n}";
        let mut azure = Azure::new(arguments(text)).unwrap();
        azure.api = crate::polled::api(&HttpClientConfig::default(), &server.url("")).unwrap();
        let targets = formatted(azure.find().await);
        assert!(targets.len() == 1 && targets[0].contains("10.0.0.1:80"), "{targets:?}");
    }
}
