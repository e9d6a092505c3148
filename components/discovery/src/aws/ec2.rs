//! `discovery.ec2`: discovers Amazon EC2 instances, with the same labels as Prometheus.

use std::collections::HashMap;
use std::time::Duration;

use component::Target;
use syntax::Block;

use super::{Account, MAX_PAGES, Service};
use crate::found::Found;
use crate::polled::{Answered, Polled};
use net::xml::{self, Node};

/// The EC2 API version (<https://docs.aws.amazon.com/AWSEC2/latest/APIReference/>).
pub(super) const VERSION: &str = "2016-11-15";
/// The page size, which is the maximum that `DescribeInstances` allows.
const A_PAGE: &str = "1000";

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
    service: Service,
    /// Availability zone IDs by zone name. The mapping differs between accounts and is fetched once.
    zones: Option<HashMap<String, String>>,
}

impl Polled for Ec2 {
    const NAME: &'static str = "discovery.ec2";
    type Arguments = Arguments;

    fn new(arguments: Arguments) -> Result<Self, String> {
        Ok(Self { filters: arguments.filter, service: Service::new(arguments.account, "ec2"), zones: None })
    }

    fn interval(&self) -> Duration {
        self.service.account.refresh_interval
    }

    fn source(&self) -> String {
        self.service.source()
    }

    async fn find(&mut self) -> Answered {
        if self.zones.is_none() {
            // Instance discovery still works if the permission to list zones is missing.
            match self.zones().await {
                Ok(zones) => self.zones = Some(zones),
                Err(error) => tracing::debug!(error, "failed to list availability zone IDs"),
            }
        }
        let (mut targets, mut token) = (Vec::new(), String::new());
        for _ in 0..MAX_PAGES {
            let question = self.question(&token);
            let answer = self.service.xml(("DescribeInstances", VERSION), &question).await?;
            let document = xml::read(&answer)?;
            let root = document.root_element();
            let reservations =
                xml::child(root, "reservationSet").ok_or("the response has no list of instances")?;
            for reservation in xml::all(reservations, "item") {
                let instances = xml::child(reservation, "instancesSet").into_iter();
                let instances = instances.flat_map(|instances| xml::all(instances, "item"));
                let owner = xml::at(reservation, "ownerId");
                targets.extend(instances.filter_map(|instance| self.target(instance, owner)));
            }
            token = xml::at(root, "nextToken").to_owned();
            if token.is_empty() {
                return Ok(targets);
            }
        }
        Err(format!("more than {MAX_PAGES} pages of instances").into())
    }
}

impl Ec2 {
    fn question(&self, token: &str) -> Vec<(String, String)> {
        let mut question = vec![("MaxResults".to_owned(), A_PAGE.to_owned())];
        for (filter, number) in self.filters.iter().zip(1..) {
            question.push((format!("Filter.{number}.Name"), filter.name.clone()));
            let values = filter.values.iter().zip(1..);
            question.extend(values.map(|(value, at)| (format!("Filter.{number}.Value.{at}"), value.clone())));
        }
        question.extend((!token.is_empty()).then(|| ("NextToken".to_owned(), token.to_owned())));
        question
    }

    async fn zones(&mut self) -> Result<HashMap<String, String>, String> {
        let answer = self.service.xml(("DescribeAvailabilityZones", VERSION), &[]).await?;
        let document = xml::read(&answer)?;
        let zones = xml::child(document.root_element(), "availabilityZoneInfo");
        let zones = zones.into_iter().flat_map(|zones| xml::all(zones, "item"));
        Ok(zones.map(|zone| (xml::at(zone, "zoneName").into(), xml::at(zone, "zoneId").into())).collect())
    }

    /// Builds the target for an instance. Returns `None` if the instance has no address yet.
    fn target(&self, instance: Node<'_>, owner: &str) -> Option<Target> {
        let networks = Networks::of(instance);
        let default = networks.primary.iter().chain(&networks.ipv6).find(|address| !address.is_empty());
        let private = xml::at(instance, "privateIpAddress");
        let host = Some(private).filter(|address| !address.is_empty()).or(default.copied())?;
        let mut found = Found::new("__meta_ec2_");
        for (name, place) in [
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
            found.set(name, xml::at(instance, place));
        }
        let region = self.service.found.as_ref().map_or("", |(region, _)| region);
        found.set("owner_id", owner).set("region", region);
        found.set("default_ipv6_address", default.copied().unwrap_or_default());
        found.join("primary_ipv6_addresses", &networks.primary, ",");
        found.join("ipv6_addresses", &networks.ipv6, ",").join("subnet_id", &networks.subnets, ",");
        let zone =
            self.zones.as_ref().and_then(|zones| zones.get(xml::at(instance, "placement/availabilityZone")));
        found.set("availability_zone_id", zone.map_or("", |zone| zone));
        for tag in items(instance, "tagSet") {
            let name = model::labels::sanitized(xml::at(tag, "key"));
            found.set(&format!("tag_{name}"), xml::at(tag, "value"));
        }
        Some(found.at(host, self.service.account.port))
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
    fn of(instance: Node<'a>) -> Self {
        let mut networks = Self::default();
        let interfaces = items(instance, "networkInterfaceSet");
        for interface in interfaces.filter(|interface| !xml::at(*interface, "subnetId").is_empty()) {
            let subnet = xml::at(interface, "subnetId");
            if !networks.subnets.contains(&subnet) {
                networks.subnets.push(subnet);
            }
            let index: usize = xml::at(interface, "attachment/deviceIndex").parse().unwrap_or_default();
            for address in items(interface, "ipv6AddressesSet") {
                let (address, is_primary) =
                    (xml::at(address, "ipv6Address"), xml::at(address, "isPrimaryIpv6"));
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
    xml::child(node, name).into_iter().flat_map(|set| xml::all(set, "item"))
}

#[cfg(test)]
mod tests {
    use testkit::server::{Server, answer};

    use super::*;
    use crate::tried::{arguments, shown};

    #[tokio::test]
    async fn discovers_instances_across_pages() {
        let server = Server::start(|request| {
            let question = String::from_utf8_lossy(request.body()).into_owned();
            let instance = |id: &str, more: &str| {
                format!("<item><ownerId>1</ownerId><instancesSet><item><instanceId>{id}</instanceId><placement><availabilityZone>z-a</availabilityZone></placement>{more}</item></instancesSet></item>")
            };
            let networks = "<vpcId>v</vpcId><networkInterfaceSet><item><subnetId>s</subnetId><attachment><deviceIndex>1</deviceIndex></attachment>\
                <ipv6AddressesSet><item><ipv6Address>2001:db8::1</ipv6Address><isPrimaryIpv6>true</isPrimaryIpv6></item></ipv6AddressesSet></item></networkInterfaceSet>";
            answer(200, match &question {
                question if question.contains("DescribeAvailabilityZones") => {
                    "<r><availabilityZoneInfo><item><zoneName>z-a</zoneName><zoneId>id-1</zoneId></item></availabilityZoneInfo></r>".to_owned()
                }
                question if question.contains("NextToken=a%2Fb") => {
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
            shown(Ec2::new(arguments(&text)).unwrap().find().await),
            [
                r#"{__address__="[2001:db8::1]:80", __meta_ec2_availability_zone="z-a", __meta_ec2_availability_zone_id="id-1", __meta_ec2_default_ipv6_address="2001:db8::1", __meta_ec2_instance_id="i-1", __meta_ec2_ipv6_addresses=",2001:db8::1,", __meta_ec2_owner_id="1", __meta_ec2_primary_ipv6_addresses=",,2001:db8::1,", __meta_ec2_region="z", __meta_ec2_subnet_id=",s,", __meta_ec2_vpc_id="v"}"#,
                r#"{__address__="10.0.0.1:80", __meta_ec2_availability_zone="z-a", __meta_ec2_availability_zone_id="id-1", __meta_ec2_instance_id="i-2", __meta_ec2_owner_id="1", __meta_ec2_private_ip="10.0.0.1", __meta_ec2_region="z", __meta_ec2_tag_my_tag="<v>"}"#
            ]
        );
        let asked = server.take();
        assert!(asked[1].headers()["authorization"].to_str().unwrap().contains("/z/ec2/aws4_request"));
        assert!(
            String::from_utf8_lossy(asked[1].body()).contains("Filter.1.Name=tag%3Aa&Filter.1.Value.1=b")
        );
    }
}
