//! Decides which endpoints may send each other's requests.
//!
//! A relay adds its own headers and credentials to a finished body. Any of them can select the tenant, so
//! everything must be equal except the secrets that expire.

use std::fmt;

use component::fingerprint;

use crate::remote_write::EndpointConfig;
use crate::remote_write::destination::Destination;

/// Is the same for interchangeable endpoints. Builds may hash differently, and then do not relay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::remote_write) struct RelayIdentity(u64);

impl RelayIdentity {
    pub fn new(destination: Destination, config: &EndpointConfig) -> Self {
        let endpoint = &config.endpoint;
        let client = &endpoint.http_client;

        let lists = client.http_headers.iter();
        let listed = lists.flat_map(|(name, values)| values.iter().map(move |value| (name, value)));
        let headers: Vec<_> =
            endpoint.headers.iter().chain(listed).map(|(name, value)| (name, value.expose())).collect();
        let oauth2_client = client.oauth2.as_ref().map(|oauth2| (&oauth2.client_id, &oauth2.scopes));

        // After a reordering, the name belongs to another endpoint, which may differ in nothing else.
        let credentials = config.is_named_by_position.then(|| {
            let authorization = client.authorization.as_ref();
            (
                (client.bearer_token.expose(), &client.bearer_token_file),
                authorization.map(|header| (header.credentials.expose(), &header.credentials_file)),
                (&client.tls_config.cert_pem, &client.tls_config.cert_file),
            )
        });

        Self(fingerprint((
            destination.hash,
            headers,
            oauth2_client,
            &endpoint.write_relabel_config,
            credentials,
        )))
    }
}

impl fmt::Display for RelayIdentity {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:016x}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use sink::Writer as _;

    use super::*;
    use crate::remote_write::RemoteWrite;

    /// Returns the identity of the first of several endpoints with one URL.
    fn identity(settings: &[&str]) -> RelayIdentity {
        let block = |setting| format!("endpoint {{\nurl = \"http://receiver/write\"\n{setting}\n}}\n");
        let text: String = settings.iter().map(block).collect();

        let config =
            RemoteWrite::endpoints(&syntax::decode_str(&text, &syntax::Scope::new()).unwrap()).remove(0);
        RelayIdentity::new(Destination::new("first", &config), &config)
    }

    #[test]
    fn endpoints_that_may_have_different_tenants_differ() {
        for setting in [
            r#"headers = {"THANOS-TENANT" = "TEAM"}"#,
            r#"http_headers = {"X-Account" = ["TEAM"]}"#,
            r#"basic_auth { username = "TEAM" }"#,
            "write_relabel_config {\naction = \"keep\"\nsource_labels = [\"team\"]\nregex = \"TEAM\"\n}",
        ] {
            let [shop, bank] = ["shop", "bank"].map(|team| identity(&[&setting.replace("TEAM", team)]));
            assert_ne!(shop, bank, "{setting}");
        }
    }

    #[test]
    fn token_counts_only_among_unnamed_endpoints_of_one_url() {
        let old = r#"bearer_token = "old""#;
        let new = r#"bearer_token = "new""#;

        assert_eq!(identity(&[old]), identity(&[new]));
        assert_ne!(identity(&[old, new]), identity(&[new, old]));
    }
}
