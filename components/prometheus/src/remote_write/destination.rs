//! Identifies where the samples of an endpoint are stored. Nodes may write to different receivers or tenants.

use http::HeaderValue;
use model::Labels;
use remote_write::TenantConfig;
use sink::{EndpointKey, Tolerance, TransferScope};

use super::arguments::Endpoint;

/// The identity of an endpoint in messages to other nodes.
#[derive(Clone, Copy)]
pub(super) struct Destination {
    /// Finds the endpoint that continues this one's series, even after a rollout has changed it.
    pub key: EndpointKey,
    /// Is the same only for the same name, URL, user and tenant.
    pub hash: u64,
}

impl Destination {
    pub(super) fn new(name: &str, endpoint: &Endpoint) -> Self {
        let tenant = static_tenant(endpoint);
        let user = endpoint.http_client.basic_auth.as_ref().map_or("", |auth| &auth.username);

        let parts = Labels::from_iter([
            ("name", name),
            ("tenant", &String::from_utf8_lossy(tenant.as_ref().map_or(&[], HeaderValue::as_bytes))),
            ("url", &endpoint.url.to_string()),
            ("user", user),
        ]);
        Self { key: EndpointKey::new(scope(name, tenant.as_ref())), hash: parts.stable_hash() }
    }
}

/// As on a single node, a backlog follows an endpoint whose tenant was corrected.
pub(super) fn scope<'a>(name: &'a str, tenant: Option<&'a HeaderValue>) -> TransferScope<'a> {
    TransferScope { name, tenant, tolerance: Tolerance::NameOrTenant }
}

/// Returns the tenant that `headers` or `http_headers` sets.
pub(super) fn static_tenant(endpoint: &Endpoint) -> Option<HeaderValue> {
    let lists = endpoint.http_client.http_headers.iter();
    let mut headers =
        endpoint.headers.iter().chain(lists.filter_map(|(name, values)| Some((name, values.first()?))));

    // Receivers other than Mimir use headers such as `THANOS-TENANT`.
    let standard = headers.clone().find(|(name, _)| name.eq_ignore_ascii_case(TenantConfig::DEFAULT_HEADER));
    let (_, tenant) =
        standard.or_else(|| headers.find(|(name, _)| name.to_lowercase().contains("tenant")))?;
    HeaderValue::from_str(tenant.expose().trim()).ok()
}
