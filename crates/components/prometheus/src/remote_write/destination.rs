//! Identifies where the samples of an endpoint are stored. Nodes may write to different receivers or tenants.

use http::HeaderValue;
use model::Labels;
use remote_write::TenantConfig;
use sink::Destination;
use sink::{EndpointKey, Tolerance, TransferScope};

use super::EndpointConfig;
use super::arguments::Endpoint;

/// As on a single node, a backlog follows an endpoint whose tenant was corrected.
pub(super) const TOLERANCE: Tolerance = Tolerance::NameOrTenant;

/// Returns the identity of an endpoint in messages to other nodes.
pub(super) fn identify(name: &str, config: &EndpointConfig) -> Destination {
    let endpoint = &config.endpoint;
    let tenant = static_tenant(config);
    let user = endpoint.http_client.basic_auth.as_ref().map_or("", user_identity);

    let parts = Labels::from_iter([
        ("name", name),
        ("tenant", &String::from_utf8_lossy(tenant.as_ref().map_or(&[], HeaderValue::as_bytes))),
        ("url", &endpoint.url.identity()),
        ("user", user),
    ]);
    let scope = TransferScope { name, tenant: tenant.as_ref(), tolerance: TOLERANCE };
    Destination { key: EndpointKey::new(scope), hash: parts.stable_hash() }
}

/// Returns the tenant of an endpoint. Among endpoints whose names change with their order, the user counts as
/// one, because hosted receivers derive the tenant from it.
pub(super) fn static_tenant(config: &EndpointConfig) -> Option<HeaderValue> {
    let auth = config.endpoint.http_client.basic_auth.as_ref().filter(|_| config.is_named_by_position);
    header_tenant(&config.endpoint).or_else(|| HeaderValue::from_bytes(user_identity(auth?).as_bytes()).ok())
}

/// Returns the user name, or the path that stands for it.
fn user_identity(auth: &net::BasicAuth) -> &str {
    if auth.username_file.is_empty() { &auth.username } else { &auth.username_file }
}

/// Returns the tenant that a configured header sets. The path of a header's file stands for its value.
fn header_tenant(endpoint: &Endpoint) -> Option<HeaderValue> {
    let client = &endpoint.http_client;
    let lists = client.http_headers.iter().filter_map(|(name, values)| Some((name, values.first()?)));
    let inline = endpoint.headers.iter().chain(lists).map(|(name, value)| (name, value.expose()));
    let files =
        client.http_header_files.iter().filter_map(|(name, paths)| Some((name, paths.first()?.as_str())));
    let mut headers = inline.chain(files);

    // Receivers other than Mimir use headers such as `THANOS-TENANT`.
    let standard = headers.clone().find(|(name, _)| name.eq_ignore_ascii_case(TenantConfig::DEFAULT_HEADER));
    let (_, tenant) =
        standard.or_else(|| headers.find(|(name, _)| name.to_lowercase().contains("tenant")))?;
    HeaderValue::from_bytes(tenant.trim().as_bytes()).ok()
}

#[cfg(test)]
mod tests {
    use sink::Writer as _;

    use super::*;
    use crate::remote_write::RemoteWrite;

    /// Returns the keys of two unnamed endpoints with one URL and these users.
    fn keys(users: [&str; 2]) -> Vec<EndpointKey> {
        let block =
            |user| format!("endpoint {{\nurl = \"http://a\"\nbasic_auth {{ username = {user:?} }}\n}}\n");
        let arguments = syntax::decode_str(&users.map(block).concat(), &syntax::Scope::new()).unwrap();

        let named = ["a", "a-2"].into_iter().zip(RemoteWrite::endpoints(&arguments));
        named.map(|(name, config)| identify(name, &config).key).collect()
    }

    #[test]
    fn reordered_endpoints_correspond_by_their_user() {
        let old = keys(["shop", "bank"]);
        let new = keys(["bank", "shop"]);

        assert_eq!(old[0].counterpart(&old, &new), Some(new[1]));
    }
}
