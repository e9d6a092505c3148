//! Detectors that query the instance metadata services of cloud providers.

use std::time::Duration;

use bytes::Bytes;
use component::{ClassifiedError, ErrorKind};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, StatusCode};
use http_body_util::Full;
use net::{Client, ClientOptions, HttpClientConfig, read_body};
use otlp::Value;
use serde_json::Value as Json;

use super::DetectedAttributes;
use super::arguments::{Azure, Ec2, Gcp};
use crate::processor::select::pattern;

/// The timeout is short because the metadata address does not respond outside the cloud.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The response size limit. Typical responses have a few kilobytes.
pub(super) const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// A client for a metadata service.
pub(super) struct MetadataClient {
    client: Client,
    /// The base URL, such as `http://169.254.169.254`.
    base: String,
}

impl MetadataClient {
    pub fn new(base: &str) -> Result<Self, String> {
        // No proxy is configured, because link-local addresses must be reached directly.
        let http = HttpClientConfig { follow_redirects: false, ..HttpClientConfig::default() };
        let options = ClientOptions { connect_timeout: CONNECT_TIMEOUT, ..ClientOptions::default() };
        let client = Client::new(&http, options).map_err(|error| error.to_string())?;
        Ok(Self { client, base: base.to_owned() })
    }

    pub async fn fetch(
        &self,
        method: Method,
        path: &str,
        header: (&'static str, &str),
    ) -> Result<String, ClassifiedError> {
        let url = format!("{}{path}", self.base);
        let mut request = Request::new(Full::<Bytes>::default());
        *request.method_mut() = method;
        *request.uri_mut() = url.parse().map_err(|error| format!("{url}: {error}"))?;
        let value = HeaderValue::from_bytes(header.1.as_bytes()).map_err(|error| error.to_string())?;
        *request.headers_mut() = HeaderMap::from_iter([(HeaderName::from_static(header.0), value)]);
        let response = self.client.send(request).await.map_err(net::classified)?;
        if response.status() != StatusCode::OK {
            return Err(ErrorKind::of_status(response.status().as_u16())
                .error(format!("{url}: status {}", response.status())));
        }
        let body = read_body(response, MAX_RESPONSE_BYTES)
            .await
            .map_err(|error| net::classified(error).context(&url))?;
        Ok(String::from_utf8_lossy(&body).into_owned())
    }

    /// <https://docs.aws.amazon.com/AWSEC2/latest/UserGuide/instance-identity-documents.html>
    pub async fn ec2(&self, settings: &Ec2) -> Result<DetectedAttributes, ClassifiedError> {
        let ttl = ("x-aws-ec2-metadata-token-ttl-seconds", "60");
        let token = self.fetch(Method::PUT, "/latest/api/token", ttl).await?;
        let token = ("x-aws-ec2-metadata-token", &*token);
        let get = async |path: &str| self.fetch(Method::GET, path, token).await;
        let document = json(&get("/latest/dynamic/instance-identity/document").await?)?;
        let host = get("/latest/meta-data/hostname").await.unwrap_or_default();
        let attributes = [
            ("cloud.provider", "aws"),
            ("cloud.platform", "aws_ec2"),
            ("cloud.region", text(&document, "region")),
            ("cloud.account.id", text(&document, "accountId")),
            ("cloud.availability_zone", text(&document, "availabilityZone")),
            ("host.id", text(&document, "instanceId")),
            ("host.image.id", text(&document, "imageId")),
            ("host.type", text(&document, "instanceType")),
            ("host.name", &host),
        ];
        let mut detected =
            enabled_attributes(&attributes, |name| settings.resource_attributes.is_enabled(name));
        if !settings.tags.is_empty() {
            let tags = get("/latest/meta-data/tags/instance").await.unwrap_or_default();
            for tag in tags.lines().filter(|tag| matches_any(&settings.tags, tag)) {
                let value = get(&format!("/latest/meta-data/tags/instance/{tag}")).await.unwrap_or_default();
                detected.push((format!("ec2.tag.{tag}"), value.into()));
            }
        }
        Ok(detected)
    }

    /// <https://cloud.google.com/compute/docs/metadata/predefined-metadata-keys>
    pub async fn gcp(&self, settings: &Gcp) -> Result<DetectedAttributes, ClassifiedError> {
        let path = "/computeMetadata/v1/?recursive=true";
        let metadata = json(&self.fetch(Method::GET, path, ("metadata-flavor", "Google")).await?)?;
        let (instance, project) = (&metadata["instance"], &metadata["project"]);
        let last_segment =
            |name: &str| text(instance, name).rsplit('/').next().unwrap_or_default().to_owned();
        let (zone, machine_type) = (last_segment("zone"), last_segment("machineType"));
        let region = zone.rsplit_once('-').map_or("", |(region, _)| region);
        let cluster = text(&instance["attributes"], "cluster-name");
        // The format is `projects/1/zones/a/instanceGroupManagers/b`, or the same with `regions`
        // (https://cloud.google.com/compute/docs/instance-groups/getting-info-about-migs).
        let creator: Vec<&str> = text(&instance["attributes"], "created-by").split('/').collect();
        let (group, group_zone, group_region) = match creator[..] {
            [.., "zones", zone, "instanceGroupManagers", name] => (name, zone, ""),
            [.., "regions", region, "instanceGroupManagers", name] => (name, "", region),
            _ => ("", "", ""),
        };
        let platform = if cluster.is_empty() { "gcp_compute_engine" } else { "gcp_kubernetes_engine" };
        let attributes = [
            ("cloud.provider", "gcp"),
            ("cloud.platform", platform),
            ("cloud.account.id", text(project, "projectId")),
            ("cloud.availability_zone", &zone),
            ("cloud.region", region),
            ("k8s.cluster.name", cluster),
            ("host.id", &instance["id"].to_string()),
            ("host.type", &machine_type),
            ("host.name", text(instance, "name")),
            ("gcp.gce.instance.name", text(instance, "name")),
            ("gcp.gce.instance.hostname", text(instance, "hostname")),
            ("gcp.gce.instance.group_manager.name", group),
            ("gcp.gce.instance.group_manager.zone", group_zone),
            ("gcp.gce.instance.group_manager.region", group_region),
        ];
        Ok(enabled_attributes(&attributes, |name| settings.resource_attributes.is_enabled(name)))
    }

    /// <https://learn.microsoft.com/en-us/azure/virtual-machines/instance-metadata-service>
    pub async fn azure_machine(&self) -> Result<Json, ClassifiedError> {
        let path = "/metadata/instance/compute?api-version=2020-09-01&format=json";
        Ok(json(&self.fetch(Method::GET, path, ("metadata", "true")).await?)?)
    }

    /// Detects the attributes of an Azure virtual machine.
    pub async fn azure(&self, settings: &Azure) -> Result<DetectedAttributes, ClassifiedError> {
        let machine = self.azure_machine().await?;
        // In a scale set, the VM name (`set_0`) differs from the hostname (`set000000`).
        let host = Some(text(&machine["osProfile"], "computerName")).filter(|host| !host.is_empty());
        let attributes = [
            ("cloud.provider", "azure"),
            // The value has a dot, as in semantic conventions 1.40, which Alloy's detector follows.
            ("cloud.platform", "azure.vm"),
            ("cloud.region", text(&machine, "location")),
            ("cloud.account.id", text(&machine, "subscriptionId")),
            ("cloud.availability_zone", text(&machine, "zone")),
            ("host.id", text(&machine, "vmId")),
            ("host.name", host.unwrap_or_else(|| text(&machine, "name"))),
            ("azure.vm.name", text(&machine, "name")),
            ("azure.vm.size", text(&machine, "vmSize")),
            ("azure.vm.scaleset.name", text(&machine, "vmScaleSetName")),
            ("azure.resourcegroup.name", text(&machine, "resourceGroupName")),
        ];
        let mut detected =
            enabled_attributes(&attributes, |name| settings.resource_attributes.is_enabled(name));
        for tag in machine["tagsList"].as_array().into_iter().flatten() {
            if matches_any(&settings.tags, text(tag, "name")) {
                detected
                    .push((format!("azure.tag.{}", text(tag, "name")), text(tag, "value").to_owned().into()));
            }
        }
        Ok(detected)
    }
}

pub(super) fn json(text: &str) -> Result<Json, String> {
    serde_json::from_str(text)
        .map_err(|error| format!("the cloud metadata response is not valid JSON: {error}"))
}

pub(super) fn text<'a>(object: &'a Json, name: &str) -> &'a str {
    object[name].as_str().unwrap_or_default()
}

/// Returns the attributes that are enabled and have a value.
pub(super) fn enabled_attributes(
    attributes: &[(&str, &str)],
    is_enabled: impl Fn(&str) -> bool,
) -> DetectedAttributes {
    let enabled =
        attributes.iter().filter(|(name, value)| is_enabled(name) && !value.is_empty() && *value != "null");
    enabled.map(|(name, value)| ((*name).to_owned(), Value::from((*value).to_owned()))).collect()
}

fn matches_any(patterns: &[String], tag: &str) -> bool {
    patterns.iter().any(|text| pattern(text).is_ok_and(|pattern| pattern.is_match(tag)))
}
