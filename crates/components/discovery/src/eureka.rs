//! `discovery.eureka`: discovers application instances registered with Eureka, with the same labels as
//! Prometheus.

use std::time::Duration;

use component::discovery::check_interval;
use component::{ClassifiedError, Target};
use http::Request;
use http::header::ACCEPT;
use model::labels::sanitized;
use net::{Api, HttpClientConfig, HttpUrl};
use syntax::Block;

use crate::polled::{PollResult, Polled, api, request_timeout};
use crate::target_builder::TargetBuilder;
use net::xml::{self, Node};

/// Discovers the application instances that are registered with a Eureka server.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// URL of the Eureka server, including the API path, such as `http://localhost:8761/eureka`.
    #[syntax(required)]
    pub server: HttpUrl,
    /// How often to refresh the targets. Must be greater than 0.
    #[syntax(default = Duration::from_secs(30))]
    pub refresh_interval: Duration,
    /// HTTP client settings for requests to the server.
    #[syntax(squash)]
    pub client: HttpClientConfig,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        check_interval(self.refresh_interval)
    }
}

/// The `discovery.eureka` implementation.
pub struct Eureka {
    arguments: Arguments,
    api: Api,
}

impl Polled for Eureka {
    const NAME: &'static str = "discovery.eureka";
    type Arguments = Arguments;

    fn new(arguments: Arguments) -> Result<Self, ClassifiedError> {
        Ok(Self { api: api(&arguments.client, arguments.server.as_written())?, arguments })
    }

    fn interval(&self) -> Duration {
        self.arguments.refresh_interval
    }

    fn source(&self) -> String {
        self.arguments.server.to_string()
    }

    /// <https://github.com/Netflix/eureka/wiki/Eureka-REST-operations>
    async fn find(&mut self) -> PollResult {
        let request =
            Request::get(self.api.url_for(&["apps"], "").as_str()).header(ACCEPT, "application/xml");
        let response = self
            .api
            .client
            .fetch(request.body(Default::default())?, request_timeout(self.interval()))
            .await?;
        let text = xml::text(&response.body)?;
        let document = xml::parse(&text)?;
        let root = document.root_element();
        if root.tag_name().name() != "applications" {
            return Err("the response is not a list of applications".into());
        }
        let applications = xml::children(root, "application");
        let instances =
            applications.flat_map(|app| xml::children(app, "instance").map(move |item| target(app, item)));
        Ok(instances.collect())
    }
}

fn target(application: Node<'_>, instance: Node<'_>) -> Target {
    let mut builder = TargetBuilder::new("__meta_eureka_app_");
    builder
        .set("name", xml::text_at(application, "name"))
        .set_unprefixed("instance", xml::text_at(instance, "instanceId"));
    for (label, name) in [
        ("hostname", "hostName"),
        ("homepage_url", "homePageUrl"),
        ("statuspage_url", "statusPageUrl"),
        ("healthcheck_url", "healthCheckUrl"),
        ("ip_addr", "ipAddr"),
        ("vip_address", "vipAddress"),
        ("secure_vip_address", "secureVipAddress"),
        ("status", "status"),
        ("id", "instanceId"),
        ("port", "port"),
        ("secure_port", "securePort"),
        ("datacenterinfo_name", "dataCenterInfo/name"),
    ] {
        builder.set(&format!("instance_{label}"), xml::text_at(instance, name));
    }
    let country: i64 = xml::text_at(instance, "countryId").trim().parse().unwrap_or_default();
    builder.set("instance_country_id", &country.to_string());
    for (label, name) in [("port_enabled", "port"), ("secure_port_enabled", "securePort")] {
        let enabled = xml::child(instance, name).and_then(|port| port.attribute("enabled"));
        builder.set(&format!("instance_{label}"), enabled.unwrap_or_default());
    }
    for (prefix, name) in [("datacenterinfo_metadata", "dataCenterInfo/metadata"), ("metadata", "metadata")] {
        let items = xml::child(instance, name).into_iter().flat_map(|node| node.children());
        for item in items.filter(Node::is_element) {
            let name = format!("instance_{prefix}_{}", sanitized(item.tag_name().name()));
            builder.set(&name, item.text().unwrap_or_default());
        }
    }
    let port: u16 = xml::text_at(instance, "port").trim().parse().unwrap_or(80);
    builder.build(xml::text_at(instance, "hostName"), port)
}

#[cfg(test)]
mod tests {
    use testkit::server::{Server, build_response};

    use super::*;
    use crate::test_support::{arguments, formatted};

    #[tokio::test]
    async fn discovers_instances() {
        let response_body = r#"<applications><versions__delta>1</versions__delta><application><name>WEB</name><instance>
            <instanceId>web-1</instanceId><hostName>h</hostName><status>UP</status><port enabled="true">8080</port>
            <dataCenterInfo class="x"><name>MyOwn</name><metadata><zone>a</zone></metadata></dataCenterInfo>
            <metadata><management.port>9</management.port></metadata></instance></application></applications>"#;
        let server = Server::start(move |request| match request.uri().path() {
            "/eureka/apps" => build_response(200, response_body),
            _ => build_response(200, "<html/>"),
        })
        .await;
        let find = async |path| {
            let text = format!("server = \"{}\"", server.url(path));
            Eureka::new(arguments(&text)).unwrap().find().await
        };
        assert_eq!(
            formatted(find("/eureka/").await),
            [
                r#"{__address__="h:8080", __meta_eureka_app_instance_country_id="0", __meta_eureka_app_instance_datacenterinfo_metadata_zone="a", __meta_eureka_app_instance_datacenterinfo_name="MyOwn", __meta_eureka_app_instance_hostname="h", __meta_eureka_app_instance_id="web-1", __meta_eureka_app_instance_metadata_management_port="9", __meta_eureka_app_instance_port="8080", __meta_eureka_app_instance_port_enabled="true", __meta_eureka_app_instance_status="UP", __meta_eureka_app_name="WEB", instance="web-1"}"#
            ]
        );
        assert!(find("").await.is_err());
    }
}
