//! `discovery.openstack`: discovers the instances, hypervisors or load balancers of an OpenStack cloud, with
//! the same labels as Prometheus.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use component::ClassifiedError;
use component::discovery::check_interval;
use http::header::CONTENT_TYPE;
use http::{HeaderName, Request};
use net::{Api, HttpClientConfig, TlsConfig};
use serde_json::{Value, json};
use syntax::{Block, Secret};

use crate::polled::{PollResult, Polled, all_items, api, request_timeout};
use crate::target_builder::{TargetBuilder, string_at, strings_at};

syntax::text_enum! {
    /// The kind of resource to discover.
    pub enum Role {
        /// Virtual machines.
        Instance = "instance",
        /// The hosts of virtual machines. Requires administrator rights.
        Hypervisor = "hypervisor",
        /// Load balancers that have a Prometheus listener.
        LoadBalancer = "loadbalancer",
    }
}

syntax::text_enum! {
    /// The endpoint interface to select from the service catalog.
    pub enum Availability {
        /// The endpoint for end users.
        Public = "public",
        /// The endpoint for other services.
        Internal = "internal",
        /// The endpoint for administrators.
        Admin = "admin",
    }
}

/// Discovers OpenStack instances, hypervisors or load balancers. If `identity_endpoint` is not set, the
/// endpoint and credentials are read from `OS_AUTH_URL`, `OS_USERNAME` and the related environment variables.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Kind of resource to discover: `instance`, `hypervisor` or `loadbalancer`.
    #[syntax(required)]
    pub role: Role,
    /// Region whose service endpoints are queried.
    #[syntax(required)]
    pub region: String,
    /// URL of the Keystone identity service, such as `https://cloud.example:5000/v3`.
    pub identity_endpoint: String,
    /// Name of the user to authenticate as. Requires `domain_name` or `domain_id`.
    pub username: String,
    /// ID of the user to authenticate as. Takes precedence over `username`.
    pub userid: String,
    /// Password of the user.
    pub password: Secret,
    /// Name of the project to scope the token to.
    pub project_name: String,
    /// ID of the project to scope the token to. Takes precedence over `project_name`.
    pub project_id: String,
    /// Name of the domain that contains the user and the project.
    pub domain_name: String,
    /// ID of the domain that contains the user and the project. Takes precedence over `domain_name`.
    pub domain_id: String,
    /// Name of the application credential to authenticate with. Requires `username` or `userid`.
    pub application_credential_name: String,
    /// ID of the application credential to authenticate with. Takes precedence over its name.
    pub application_credential_id: String,
    /// Secret of the application credential. If set, it is used instead of `password`.
    pub application_credential_secret: Secret,
    /// Whether to discover the instances of all projects. Requires administrator rights.
    pub all_tenants: bool,
    /// Port to use in the address of each target.
    #[syntax(default = 80)]
    pub port: u16,
    /// How often to refresh the targets. Must be greater than 0.
    #[syntax(default = Duration::from_secs(60))]
    pub refresh_interval: Duration,
    /// Endpoint interface to select from the service catalog: `public`, `internal` or `admin`.
    #[syntax(default = Availability::Public)]
    pub availability: Availability,
    /// TLS settings for API requests.
    #[syntax(block)]
    pub tls_config: TlsConfig,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        check_interval(self.refresh_interval)
    }

    /// If `identity_endpoint` is empty, reads the settings from the environment variables of the OpenStack
    /// tools.
    fn with_environment_fallback(mut self) -> Result<Self, String> {
        if !self.identity_endpoint.is_empty() {
            return Ok(self);
        }
        let variable =
            |names: &[&str]| names.iter().find_map(|name| std::env::var(name).ok()).unwrap_or_default();
        self.identity_endpoint = variable(&["OS_AUTH_URL"]);
        if self.identity_endpoint.is_empty() {
            return Err("set identity_endpoint or the OS_AUTH_URL environment variable".to_owned());
        }
        self.username = variable(&["OS_USERNAME"]);
        self.userid = variable(&["OS_USERID", "OS_USER_ID"]);
        self.password = Secret::new(variable(&["OS_PASSWORD"]));
        self.project_id = variable(&["OS_PROJECT_ID", "OS_TENANT_ID"]);
        self.project_name = variable(&["OS_PROJECT_NAME", "OS_TENANT_NAME"]);
        self.domain_id = variable(&["OS_DOMAIN_ID", "OS_USER_DOMAIN_ID"]);
        self.domain_name = variable(&["OS_DOMAIN_NAME", "OS_USER_DOMAIN_NAME"]);
        self.application_credential_id = variable(&["OS_APPLICATION_CREDENTIAL_ID"]);
        self.application_credential_name = variable(&["OS_APPLICATION_CREDENTIAL_NAME"]);
        self.application_credential_secret = Secret::new(variable(&["OS_APPLICATION_CREDENTIAL_SECRET"]));
        Ok(self)
    }

    /// Builds the body of the token request
    /// (<https://docs.openstack.org/api-ref/identity/v3/#authentication-and-token-management>).
    fn auth_request(&self) -> Value {
        let id_or_name =
            |id: &str, name: &str| if id.is_empty() { json!({"name": name}) } else { json!({"id": id}) };
        let domain = id_or_name(&self.domain_id, &self.domain_name);
        let mut user = id_or_name(&self.userid, &self.username);
        if self.userid.is_empty() {
            user["domain"] = domain.clone();
        }
        if !self.application_credential_secret.is_empty() {
            let mut credential =
                id_or_name(&self.application_credential_id, &self.application_credential_name);
            if self.application_credential_id.is_empty() {
                credential["user"] = user;
            }
            credential["secret"] = json!(self.application_credential_secret.expose());
            return json!({"auth": {"identity": {"methods": ["application_credential"], "application_credential": credential}}});
        }
        user["password"] = json!(self.password.expose());
        let mut auth = json!({"identity": {"methods": ["password"], "password": {"user": user}}});
        if !self.project_id.is_empty() {
            auth["scope"] = json!({"project": {"id": self.project_id}});
        } else if !self.project_name.is_empty() {
            auth["scope"] = json!({"project": {"name": self.project_name, "domain": domain}});
        }
        json!({"auth": auth})
    }
}

/// The `discovery.openstack` implementation.
pub struct OpenStack {
    arguments: Arguments,
    identity: Api,
}

/// An authenticated client and its service catalog.
struct Session<'a> {
    arguments: &'a Arguments,
    catalog: Value,
    api: Api,
}

impl Polled for OpenStack {
    const NAME: &'static str = "discovery.openstack";
    type Arguments = Arguments;

    fn new(arguments: Arguments) -> Result<Self, ClassifiedError> {
        let arguments = arguments.with_environment_fallback()?;
        let tls_config = arguments.tls_config.clone();
        let client = HttpClientConfig { tls_config, ..HttpClientConfig::default() };
        Ok(Self { identity: api(&client, &arguments.identity_endpoint)?, arguments })
    }

    fn interval(&self) -> Duration {
        self.arguments.refresh_interval
    }

    fn source(&self) -> String {
        self.identity.url.to_string()
    }

    async fn find(&mut self) -> PollResult {
        let authenticate = self.authenticate().await?;
        match self.arguments.role {
            Role::Instance => authenticate.instances().await,
            Role::Hypervisor => authenticate.hypervisors().await,
            Role::LoadBalancer => authenticate.load_balancers().await,
        }
    }
}

impl OpenStack {
    /// Obtains a token and the service catalog.
    async fn authenticate(&self) -> Result<Session<'_>, ClassifiedError> {
        let has_version = self.identity.url.parsed().path().trim_end_matches('/').ends_with("/v3");
        let path: &[&str] = if has_version { &["auth", "tokens"] } else { &["v3", "auth", "tokens"] };
        let request =
            Request::post(self.identity.url_for(path, "").as_str()).header(CONTENT_TYPE, "application/json");
        let request = request
            .body(self.arguments.auth_request().to_string().into())
            .map_err(|error| error.to_string())?;
        let response = self.identity.client.fetch(request, request_timeout(self.interval())).await;
        let response = response.map_err(|error| net::classified(error).context("authentication failed"))?;
        let token = response.headers.get("x-subject-token").and_then(|token| token.to_str().ok());
        let token = token.ok_or("the identity service returned no token")?.to_owned();
        let catalog = serde_json::from_slice(&response.body).map_err(|error| error.to_string())?;
        let headers = vec![(HeaderName::from_static("x-auth-token"), token)];
        let api = Api { client: self.identity.client.clone(), url: self.identity.url.clone(), headers };
        Ok(Session { arguments: &self.arguments, catalog, api })
    }
}

impl Session<'_> {
    /// Lists all items of a service's resource, following the pagination links.
    async fn list(
        &self,
        service_url: &str,
        path: &[&str],
        name: &str,
        query: &str,
    ) -> Result<Vec<Value>, ClassifiedError> {
        let api = Api { url: self.service_url(service_url)?, ..self.api.clone() };
        let links = format!("{name}_links");
        let next = |_: &_, _: &_, page: &Value| {
            let mut links = page[&links].as_array().into_iter().flatten();
            links
                .find(|link| string_at(link, "/rel") == "next")
                .and_then(|link| string_at(link, "/href").parse().ok())
        };
        let pages =
            api.pages(api.url_for(path, query), request_timeout(self.arguments.refresh_interval), next).await;
        let pages = pages.map_err(net::classified)?;
        Ok(all_items(&pages, name)?.into_iter().cloned().collect())
    }

    fn service_url(&self, kind: &str) -> Result<net::HttpUrl, String> {
        let Arguments { availability, region, .. } = self.arguments;
        let catalog = self.catalog.pointer("/token/catalog").and_then(Value::as_array).into_iter().flatten();
        let services = catalog.filter(|service_url| string_at(service_url, "/type") == kind);
        let mut endpoints = services.filter_map(|service_url| service_url["endpoints"].as_array()).flatten();
        let matched = endpoints.find(|endpoint| {
            string_at(endpoint, "/interface") == availability.as_str()
                && [string_at(endpoint, "/region_id"), string_at(endpoint, "/region")].contains(region)
        });
        let matched =
            matched.ok_or_else(|| format!("no {availability} {kind} service in region {region:?}"))?;
        // Some clouds include the API version in the endpoint URL.
        let url = string_at(matched, "/url");
        let url = url.trim_end_matches('/');
        url.strip_suffix("/v2.0").unwrap_or(url).parse()
    }

    /// <https://docs.openstack.org/api-ref/compute/#list-servers-detailed>
    async fn instances(&self) -> PollResult {
        let floating = self.floating().await?;
        let public_ips: HashSet<&String> = floating.values().collect();
        let query = if self.arguments.all_tenants { "all_tenants=true" } else { "" };
        let servers = self.list("compute", &["servers", "detail"], "servers", query).await?;
        let mut targets = Vec::new();
        for server in &servers {
            let mut common = TargetBuilder::new("__meta_openstack_");
            common.set_from_json(
                server,
                &[
                    ("instance_id", "/id"),
                    ("instance_name", "/name"),
                    ("instance_status", "/status"),
                    ("instance_image", "/image/id"),
                    ("project_id", "/tenant_id"),
                    ("user_id", "/user_id"),
                ],
            );
            let flavor = ["/flavor/original_name", "/flavor/id"].map(|pointer| string_at(server, pointer));
            common
                .set("instance_flavor", flavor.iter().find(|name| !name.is_empty()).map_or("", |name| name));
            common.set_map("tag_", server.get("metadata"));
            for (pool, addresses) in server["addresses"].as_object().into_iter().flatten() {
                for address in
                    addresses.as_array().into_iter().flatten().map(|address| string_at(address, "/addr"))
                {
                    // A floating IP is not a target. It becomes a label on the fixed address that it maps to.
                    if !public_ips.contains(&address) {
                        let mut builder = common.clone();
                        builder.set("address_pool", pool).set("private_ip", &address);
                        let floating = floating.get(&(string_at(server, "/id"), address.clone()));
                        builder.set("public_ip", floating.map_or("", |address| address));
                        targets.push(builder.build(&address, self.arguments.port));
                    }
                }
            }
        }
        Ok(targets)
    }

    /// Returns floating IPs, keyed by device ID and fixed address.
    async fn floating(&self) -> Result<HashMap<(String, String), String>, ClassifiedError> {
        let ports = self.list("network", &["v2.0", "ports"], "ports", "").await?;
        let devices: HashMap<String, String> =
            ports.iter().map(|port| (string_at(port, "/id"), string_at(port, "/device_id"))).collect();
        let addresses = self.list("network", &["v2.0", "floatingips"], "floatingips", "").await?;
        let by_device = |address: &Value| {
            let device = devices.get(&string_at(address, "/port_id"))?.clone();
            Some((
                (device, string_at(address, "/fixed_ip_address")),
                string_at(address, "/floating_ip_address"),
            ))
        };
        Ok(addresses.iter().filter_map(by_device).collect())
    }

    /// <https://docs.openstack.org/api-ref/compute/#list-hypervisors-details>
    async fn hypervisors(&self) -> PollResult {
        let hypervisors = self.list("compute", &["os-hypervisors", "detail"], "hypervisors", "").await?;
        let target = |hypervisor: &Value| {
            let mut builder = TargetBuilder::new("__meta_openstack_hypervisor_");
            builder.set_from_json(
                hypervisor,
                &[
                    ("id", "/id"),
                    ("hostname", "/hypervisor_hostname"),
                    ("host_ip", "/host_ip"),
                    ("status", "/status"),
                    ("state", "/state"),
                    ("type", "/hypervisor_type"),
                ],
            );
            builder.build(&string_at(hypervisor, "/host_ip"), self.arguments.port)
        };
        Ok(hypervisors.iter().map(target).collect())
    }

    /// <https://docs.openstack.org/api-ref/load-balancer/v2/>
    async fn load_balancers(&self) -> PollResult {
        let balancers =
            self.list("load-balancer", &["v2.0", "lbaas", "loadbalancers"], "loadbalancers", "").await?;
        let listeners = self.list("load-balancer", &["v2.0", "lbaas", "listeners"], "listeners", "").await?;
        let addresses = self.list("network", &["v2.0", "floatingips"], "floatingips", "").await?;
        let floating: HashMap<String, String> = addresses
            .iter()
            .map(|item| (string_at(item, "/port_id"), string_at(item, "/floating_ip_address")))
            .collect();
        let mut ports = HashMap::new();
        for listener in listeners.iter().filter(|listener| string_at(listener, "/protocol") == "PROMETHEUS") {
            for balancer in listener["loadbalancers"].as_array().into_iter().flatten() {
                ports
                    .entry(string_at(balancer, "/id"))
                    .or_insert(listener["protocol_port"].as_u64().unwrap_or_default());
            }
        }
        let target = |balancer: &Value| {
            let port = *ports.get(&string_at(balancer, "/id"))?;
            let mut builder = TargetBuilder::new("__meta_openstack_");
            builder.set_from_json(
                balancer,
                &[
                    ("loadbalancer_id", "/id"),
                    ("loadbalancer_name", "/name"),
                    ("loadbalancer_operating_status", "/operating_status"),
                    ("loadbalancer_provisioning_status", "/provisioning_status"),
                    ("loadbalancer_availability_zone", "/availability_zone"),
                    ("loadbalancer_vip", "/vip_address"),
                    ("loadbalancer_provider", "/provider"),
                    ("project_id", "/project_id"),
                ],
            );
            builder.set("loadbalancer_tags", &strings_at(balancer, "/tags").join(","));
            let floating = floating.get(&string_at(balancer, "/vip_port_id"));
            builder.set("loadbalancer_floating_ip", floating.map_or("", |address| address));
            Some(builder.build(&string_at(balancer, "/vip_address"), port))
        };
        Ok(balancers.iter().filter_map(target).collect())
    }
}

#[cfg(test)]
mod tests {
    use http::Response;
    use testkit::server::{Server, build_response};

    use super::*;
    use crate::test_support::{arguments, formatted};

    #[tokio::test]
    async fn discovers_targets_for_each_role() {
        let server = Server::start(|request| {
            let host = request.headers()["host"].to_str().unwrap();
            let service = |kind: &str| {
                let version = if kind == "load-balancer" { "/v2.0" } else { "" };
                json!({"type": kind, "endpoints": [{"interface": "public", "region": "r", "url": format!("http://{host}/{kind}{version}")}]})
            };
            let body = match request.uri().path() {
                "/v3/auth/tokens" => {
                    let catalog = json!({"token": {"catalog": [service("compute"), service("network"), service("load-balancer")]}});
                    return Response::builder().status(201).header("x-subject-token", "t").body(catalog.to_string().into()).unwrap();
                }
                _ if request.headers().get("x-auth-token").is_none_or(|token| token != "t") => return build_response(401, ""),
                "/compute/servers/detail" if request.uri().query() == Some("marker=1") => json!({"servers": [{
                    "id": "s", "name": "web", "flavor": {"original_name": "m1"}, "image": "", "metadata": {"a-b": "c"},
                    "addresses": {"private": [{"addr": "10.0.0.1"}, {"addr": "203.0.113.1"}]},
                }]}),
                "/compute/servers/detail" => json!({"servers": [], "servers_links": [{"rel": "next", "href": "https://127.0.0.1/compute/servers/detail?marker=1"}]}),
                "/compute/os-hypervisors/detail" => json!({"hypervisors": [{"id": 1, "host_ip": "192.168.0.1", "state": "up"}]}),
                "/network/v2.0/ports" => json!({"ports": [{"id": "p", "device_id": "s"}]}),
                "/network/v2.0/floatingips" => json!({"floatingips": [{"port_id": "p", "fixed_ip_address": "10.0.0.1", "floating_ip_address": "203.0.113.1"}]}),
                "/load-balancer/v2.0/lbaas/loadbalancers" => json!({"loadbalancers": [{"id": "l", "vip_address": "10.0.0.9", "vip_port_id": "p", "tags": ["x", "y"]}, {"id": "m"}]}),
                "/load-balancer/v2.0/lbaas/listeners" => json!({"listeners": [{"protocol": "PROMETHEUS", "protocol_port": 8088, "loadbalancers": [{"id": "l"}]}]}),
                _ => return build_response(404, ""),
            };
            build_response(200, body.to_string())
        })
        .await;
        let mut targets = Vec::new();
        for role in ["instance", "hypervisor", "loadbalancer"] {
            let text = format!(
                "identity_endpoint = \"{}\"\nregion = \"r\"\nusername = \"u\"\ndomain_name = \"d\"\npassword = \"p\"\nproject_name = \"x\"\nrole = \"{role}\"",
                server.url("")
            );
            targets.extend(formatted(OpenStack::new(arguments(&text)).unwrap().find().await));
        }
        assert_eq!(
            targets,
            [
                r#"{__address__="10.0.0.1:80", __meta_openstack_address_pool="private", __meta_openstack_instance_flavor="m1", __meta_openstack_instance_id="s", __meta_openstack_instance_name="web", __meta_openstack_private_ip="10.0.0.1", __meta_openstack_public_ip="203.0.113.1", __meta_openstack_tag_a_b="c"}"#,
                r#"{__address__="192.168.0.1:80", __meta_openstack_hypervisor_host_ip="192.168.0.1", __meta_openstack_hypervisor_id="1", __meta_openstack_hypervisor_state="up"}"#,
                r#"{__address__="10.0.0.9:8088", __meta_openstack_loadbalancer_floating_ip="203.0.113.1", __meta_openstack_loadbalancer_id="l", __meta_openstack_loadbalancer_tags="x,y", __meta_openstack_loadbalancer_vip="10.0.0.9"}"#
            ]
        );
        let login: Value = serde_json::from_slice(server.take()[0].body()).unwrap();
        assert_eq!(login["auth"]["scope"], json!({"project": {"name": "x", "domain": {"name": "d"}}}));
    }
}
