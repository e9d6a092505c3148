//! `discovery.ec2`: discovers Amazon EC2 instances, with the same labels as Prometheus.

use std::collections::HashMap;
use std::time::Duration;

use component::{ClassifiedError, Target};
use syntax::Block;

use super::{Account, MAX_PAGES, ServiceClient};
use crate::polled::{PollResult, Polled};
use crate::target_builder::TargetBuilder;
use net::xml::{self, Node};

/// The EC2 API version (<https://docs.aws.amazon.com/AWSEC2/latest/APIReference/>).
pub(super) const VERSION: &str = "2016-11-15";
/// The page size, which is the maximum that `DescribeInstances` allows.
const PAGE_SIZE: &str = "1000";

/// Discovers Amazon EC2 instances. The credentials need the `ec2:DescribeInstances` permission. The
/// `__meta_ec2_availability_zone_id` label also requires `ec2:DescribeAvailabilityZones`.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// AWS credentials, region and connection settings.
    #[syntax(squash)]
    pub account: Account,
    /// Restricts discovery to instances that match all filters.
    #[syntax(block)]
    pub filter: Vec<Filter>,
}

/// An instance filter that AWS evaluates. For the supported names, see
/// <https://docs.aws.amazon.com/AWSEC2/latest/APIReference/API_DescribeInstances.html>.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Filter::validate")]
pub struct Filter {
    /// Name of the filter, such as `tag:Name` or `instance-state-name`.
    #[syntax(required)]
    pub name: String,
    /// Accepted values. An instance must match one of them. Must not be empty.
    #[syntax(required)]
    pub values: Vec<String>,
}

impl Filter {
    fn validate(&self) -> Result<(), String> {
        if self.values.is_empty() { Err("values must not be empty".to_owned()) } else { Ok(()) }
    }
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        self.account.check()
    }
}

/// The `discovery.ec2` implementation.
pub struct Ec2 {
    filters: Vec<Filter>,
    service: ServiceClient,
    /// Availability zone IDs by zone name. The mapping differs between accounts and is fetched once.
    zones: Option<HashMap<String, String>>,
}

impl Polled for Ec2 {
    const NAME: &'static str = "discovery.ec2";
    type Arguments = Arguments;

    fn new(arguments: Arguments) -> Result<Self, ClassifiedError> {
        Ok(Self {
            filters: arguments.filter,
            service: ServiceClient::new(arguments.account, "ec2"),
            zones: None,
        })
    }

    fn interval(&self) -> Duration {
        self.service.account.refresh_interval
    }

    fn source(&self) -> String {
        self.service.source()
    }

    async fn find(&mut self) -> PollResult {
        if self.zones.is_none() {
            // Instance discovery still works if the permission to list zones is missing.
            match self.zones().await {
                Ok(zones) => self.zones = Some(zones),
                Err(error) => tracing::debug!(error = error.message, "failed to list availability zone IDs"),
            }
        }
        let (mut targets, mut token) = (Vec::new(), String::new());
        for _ in 0..MAX_PAGES {
            let page_parameters = self.request_parameters(&token);
            let response = self.service.call_xml(("DescribeInstances", VERSION), &page_parameters).await?;
            let document = xml::parse(&response)?;
            let root = document.root_element();
            let reservations =
                xml::child(root, "reservationSet").ok_or("the response has no list of instances")?;
            for reservation in xml::children(reservations, "item") {
                let instances = xml::child(reservation, "instancesSet").into_iter();
                let instances = instances.flat_map(|instances| xml::children(instances, "item"));
                let owner = xml::text_at(reservation, "ownerId");
                targets.extend(instances.filter_map(|instance| self.target(instance, owner)));
            }
            token = xml::text_at(root, "nextToken").to_owned();
            if token.is_empty() {
                return Ok(targets);
            }
        }
        Err(format!("more than {MAX_PAGES} pages of instances").into())
    }
}

impl Ec2 {
    fn request_parameters(&self, token: &str) -> Vec<(String, String)> {
        let mut page_parameters = vec![("MaxResults".to_owned(), PAGE_SIZE.to_owned())];
        for (filter, number) in self.filters.iter().zip(1..) {
            page_parameters.push((format!("Filter.{number}.Name"), filter.name.clone()));
            let values = filter.values.iter().zip(1..);
            page_parameters.extend(
                values.map(|(value, index)| (format!("Filter.{number}.Value.{index}"), value.clone())),
            );
        }
        if !token.is_empty() {
            page_parameters.push(("NextToken".to_owned(), token.to_owned()));
        }
        page_parameters
    }

    async fn zones(&mut self) -> Result<HashMap<String, String>, ClassifiedError> {
        let response = self.service.call_xml(("DescribeAvailabilityZones", VERSION), &[]).await?;
        let document = xml::parse(&response)?;
        let zones = xml::child(document.root_element(), "availabilityZoneInfo");
        let zones = zones.into_iter().flat_map(|zones| xml::children(zones, "item"));
        Ok(zones
            .map(|zone| (xml::text_at(zone, "zoneName").into(), xml::text_at(zone, "zoneId").into()))
            .collect())
    }

    /// Builds the target for an instance. Returns `None` if the instance has no address yet.
    fn target(&self, instance: Node<'_>, owner: &str) -> Option<Target> {
        let networks = Networks::from_instance(instance);
        let default_ipv6 = networks.primary.iter().chain(&networks.ipv6).find(|address| !address.is_empty());
        let private_ip = xml::text_at(instance, "privateIpAddress");
        let host = if private_ip.is_empty() { default_ipv6.copied()? } else { private_ip };
        let mut builder = TargetBuilder::new("__meta_ec2_");
        for (name, path) in [
            ("instance_id", "instanceId"),
            ("ami", "imageId"),
            ("architecture", "architecture"),
            ("availability_zone", "placement/availabilityZone"),
            ("instance_lifecycle", "instanceLifecycle"),
            ("instance_state", "instanceState/name"),
            ("instance_type", "instanceType"),
            ("platform", "platform"),
            ("private_dns_name", "privateDnsName"),
            ("private_ip", "privateIpAddress"),
            ("public_dns_name", "dnsName"),
            ("public_ip", "ipAddress"),
            ("vpc_id", "vpcId"),
            ("primary_subnet_id", "subnetId"),
        ] {
            builder.set(name, xml::text_at(instance, path));
        }
        let region = self.service.resolved.as_ref().map_or("", |(region, _)| region);
        builder.set("owner_id", owner).set("region", region);
        builder.set("default_ipv6_address", default_ipv6.copied().unwrap_or_default());
        builder.set_list("primary_ipv6_addresses", &networks.primary, ",");
        builder.set_list("ipv6_addresses", &networks.ipv6, ",").set_list("subnet_id", &networks.subnets, ",");
        let zone = self
            .zones
            .as_ref()
            .and_then(|zones| zones.get(xml::text_at(instance, "placement/availabilityZone")));
        builder.set("availability_zone_id", zone.map_or("", |zone| zone));
        for tag in items(instance, "tagSet") {
            let name = model::labels::sanitized(xml::text_at(tag, "key"));
            builder.set(&format!("tag_{name}"), xml::text_at(tag, "value"));
        }
        Some(builder.build(host, self.service.account.port))
    }
}

/// The subnets and IPv6 addresses of an instance's network interfaces.
#[derive(Default)]
struct Networks<'a> {
    subnets: Vec<&'a str>,
    ipv6: Vec<&'a str>,
    /// Primary IPv6 addresses, indexed by the interface's device index.
    primary: Vec<&'a str>,
}

impl<'a> Networks<'a> {
    fn from_instance(instance: Node<'a>) -> Self {
        let mut networks = Self::default();
        let interfaces = items(instance, "networkInterfaceSet");
        for interface in interfaces.filter(|interface| !xml::text_at(*interface, "subnetId").is_empty()) {
            let subnet = xml::text_at(interface, "subnetId");
            if !networks.subnets.contains(&subnet) {
                networks.subnets.push(subnet);
            }
            let index: usize = xml::text_at(interface, "attachment/deviceIndex").parse().unwrap_or_default();
            for address in items(interface, "ipv6AddressesSet") {
                let (address, is_primary) =
                    (xml::text_at(address, "ipv6Address"), xml::text_at(address, "isPrimaryIpv6"));
                networks.ipv6.push(address);
                // An instance has at most 32 interfaces.
                if is_primary == "true" && index < 64 {
                    networks.primary.resize(networks.primary.len().max(index + 1), "");
                    networks.primary[index] = address;
                }
            }
        }
        networks
    }
}

fn items<'a>(node: Node<'a>, name: &str) -> impl Iterator<Item = Node<'a>> {
    xml::child(node, name).into_iter().flat_map(|set| xml::children(set, "item"))
}

#[cfg(test)]
mod tests {
    use testkit::server::{Server, build_response};

    use super::*;
    use crate::test_support::{arguments, formatted};

    #[tokio::test]
    async fn discovers_instances_across_pages() {
        let server = Server::start(|request| {
            let parameters = String::from_utf8_lossy(request.body()).into_owned();
            let instance = |id: &str, extra: &str| {
                format!("<item><ownerId>1</ownerId><instancesSet><item><instanceId>{id}</instanceId><placement><availabilityZone>z-a</availabilityZone></placement>{extra}</item></instancesSet></item>")
            };
            let networks = "<vpcId>v</vpcId><networkInterfaceSet><item><subnetId>s</subnetId><attachment><deviceIndex>1</deviceIndex></attachment>\
                <ipv6AddressesSet><item><ipv6Address>2001:db8::1</ipv6Address><isPrimaryIpv6>true</isPrimaryIpv6></item></ipv6AddressesSet></item></networkInterfaceSet>";
            build_response(200, match &parameters {
                parameters if parameters.contains("DescribeAvailabilityZones") => {
                    "<r><availabilityZoneInfo><item><zoneName>z-a</zoneName><zoneId>id-1</zoneId></item></availabilityZoneInfo></r>".to_owned()
                }
                parameters if parameters.contains("NextToken=a%2Fb") => {
                    let tags = "<privateIpAddress>10.0.0.1</privateIpAddress><tagSet><item><key>my tag</key><value>&lt;v&gt;</value></item></tagSet>";
                    format!("<r><reservationSet>{}{}</reservationSet></r>", instance("i-2", tags), instance("i-3", ""))
                }
                _ => format!("<r><reservationSet>{}</reservationSet><nextToken>a/b</nextToken></r>", instance("i-1", networks)),
            })
        })
        .await;
        let text = format!(
            "endpoint = \"{}\"\nregion = \"z\"\naccess_key = \"a\"\nsecret_key = \"s\"\nfilter {{\n name = \"tag:a\"\n values = [\"b\"]\n}}",
            server.url("")
        );
        assert_eq!(
            formatted(Ec2::new(arguments(&text)).unwrap().find().await),
            [
                r#"{__address__="[2001:db8::1]:80", __meta_ec2_availability_zone="z-a", __meta_ec2_availability_zone_id="id-1", __meta_ec2_default_ipv6_address="2001:db8::1", __meta_ec2_instance_id="i-1", __meta_ec2_ipv6_addresses=",2001:db8::1,", __meta_ec2_owner_id="1", __meta_ec2_primary_ipv6_addresses=",,2001:db8::1,", __meta_ec2_region="z", __meta_ec2_subnet_id=",s,", __meta_ec2_vpc_id="v"}"#,
                r#"{__address__="10.0.0.1:80", __meta_ec2_availability_zone="z-a", __meta_ec2_availability_zone_id="id-1", __meta_ec2_instance_id="i-2", __meta_ec2_owner_id="1", __meta_ec2_private_ip="10.0.0.1", __meta_ec2_region="z", __meta_ec2_tag_my_tag="<v>"}"#
            ]
        );
        let requests = server.take();
        assert!(requests[1].headers()["authorization"].to_str().unwrap().contains("/z/ec2/aws4_request"));
        assert!(
            String::from_utf8_lossy(requests[1].body()).contains("Filter.1.Name=tag%3Aa&Filter.1.Value.1=b")
        );
    }
}
