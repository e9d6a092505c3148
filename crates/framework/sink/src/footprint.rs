//! Adds the receiver and the tenant of an endpoint to a [`Footprint`], without its credentials.

use std::collections::BTreeMap;

use component::Footprint;
use net::{HttpClientConfig, HttpUrl};
use syntax::Secret;

/// Parts of the names of headers that carry a credential or describe the client. Receivers name their tenant
/// headers freely, so every other header counts: a mistake then duplicates data, but loses none.
const IGNORED_HEADERS: [&str; 12] = [
    "auth",
    "bearer",
    "cookie",
    "credential",
    "honeycomb-team",
    "jwt",
    "key",
    "password",
    "secret",
    "signature",
    "token",
    "user-agent",
];

/// Adds the address of a receiver.
pub(crate) fn declare_url(url: &HttpUrl, footprint: &mut Footprint) {
    footprint.add_address(&syntax::redact_credentials(url.parsed().as_str()));
}

/// Adds the settings of a client that can select a tenant. Hosted receivers derive it from the user.
pub fn declare_client(client: &HttpClientConfig, footprint: &mut Footprint) {
    if let Some(auth) = &client.basic_auth {
        match auth.username_file.as_str() {
            "" => footprint.add("user", &auth.username),
            path => footprint.add("user", content_or_path(path).expose().trim()),
        }
    }
    if let Some(oauth2) = &client.oauth2 {
        footprint.add("user", &oauth2.client_id);
    }

    for (name, values) in &client.http_headers {
        values.iter().for_each(|value| declare_header(name, value, footprint));
    }
    for (name, paths) in &client.http_header_files {
        paths.iter().for_each(|path| declare_header(name, &content_or_path(path), footprint));
    }
}

/// Adds the headers that can select a tenant.
pub fn declare_headers(headers: &BTreeMap<String, Secret>, footprint: &mut Footprint) {
    for (name, value) in headers {
        declare_header(name, value, footprint);
    }
}

fn declare_header(name: &str, value: &Secret, footprint: &mut Footprint) {
    let name = name.to_ascii_lowercase();
    if !IGNORED_HEADERS.iter().any(|part| name.contains(part)) {
        footprint.add(&name, value.expose().trim());
    }
}

/// Returns the content of a file. The endpoint reports an unreadable one.
fn content_or_path(path: &str) -> Secret {
    net::secret_from_file(path).unwrap_or_else(|_| path.into())
}
