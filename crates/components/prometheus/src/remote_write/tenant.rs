//! The `tenant` block of an endpoint, and its validation.

use http::HeaderName;
use remote_write::{MAX_TENANT_BYTES, TenantConfig, is_valid_tenant};
use syntax::Block;

/// Headers that the transport, the protocol or authentication determine.
const RESERVED_HEADERS: [&str; 8] = [
    "authorization",
    "connection",
    "content-encoding",
    "content-length",
    "content-type",
    "host",
    "transfer-encoding",
    "user-agent",
];

/// Sends each series to the tenant that one of its labels names. Not available in Alloy.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Tenant {
    /// Label whose value is the tenant. It is read after `external_labels` and `write_relabel_config`.
    #[syntax(required)]
    pub label: String,
    /// Tenant of series that lack the label, whose value is not a valid tenant, or that exceed `max_tenants`.
    #[syntax(required)]
    pub default: String,
    /// Header that carries the tenant.
    #[syntax(default = "X-Scope-OrgID".to_owned())]
    pub header: String,
    /// Whether to remove the label from series that are sent to the tenant that it names.
    pub drop_label: bool,
    /// Maximum number of tenants on each node, not counting `default`.
    #[syntax(default = 100_usize)]
    pub max_tenants: usize,
}

impl Tenant {
    /// Returns the routing configuration. `static_headers` are the other headers that the endpoint sets.
    ///
    /// # Errors
    /// An argument is invalid. The message names it.
    pub(super) fn config<'a>(
        &self,
        mut static_headers: impl Iterator<Item = &'a String>,
    ) -> Result<TenantConfig, String> {
        if self.label.is_empty() {
            return Err("tenant: label must not be empty".to_owned());
        }
        if !is_valid_tenant(&self.default) {
            return Err(format!(
                "tenant: default must have 1 to {MAX_TENANT_BYTES} printable ASCII characters and no spaces"
            ));
        }
        if self.max_tenants == 0 {
            return Err("tenant: max_tenants must be greater than zero".to_owned());
        }
        let name = &self.header;
        let header: HeaderName = name.parse().map_err(|error| format!("tenant: header {name:?}: {error}"))?;
        if RESERVED_HEADERS
            .iter()
            .chain(&super::post::RESERVED_HEADERS)
            .any(|other| *other == header.as_str())
        {
            return Err(format!(
                "tenant: header {name:?} is reserved; use another, such as \"X-Scope-OrgID\""
            ));
        }
        if static_headers.any(|other| other.eq_ignore_ascii_case(name)) {
            return Err(format!(
                "tenant: header {name:?} is also set in headers or http_headers; remove it there and set \
                 default instead"
            ));
        }
        Ok(TenantConfig {
            label: self.label.as_str().into(),
            default: self.default.as_str().into(),
            header,
            drop_label: self.drop_label,
            max_tenants: self.max_tenants,
        })
    }
}

#[cfg(test)]
mod tests {
    use syntax::Scope;

    use crate::remote_write::Arguments;

    fn decode(tenant: &str, endpoint: &str) -> Result<Arguments, String> {
        let source =
            format!("endpoint {{\nurl = \"http://localhost/write\"\ntenant {{\n{tenant}\n}}\n{endpoint}\n}}");
        syntax::decode_str(&source, &Scope::new()).map_err(|error| error.to_string())
    }

    #[test]
    fn invalid_arguments_are_rejected() {
        let valid = "label = \"team\"\ndefault = \"shared\"";
        decode(valid, "").unwrap();
        for (tenant, endpoint, expected) in [
            ("label = \"team\"".to_owned(), "", "default"),
            ("label = \"\"\ndefault = \"shared\"".to_owned(), "", "label must not be empty"),
            ("label = \"team\"\ndefault = \"a b\"".to_owned(), "", "printable ASCII"),
            (format!("{valid}\nmax_tenants = 0"), "", "max_tenants must be greater than zero"),
            (format!("{valid}\nheader = \"X Y\""), "", "header \"X Y\""),
            (format!("{valid}\nheader = \"Content-Type\""), "", "is reserved"),
            (valid.to_owned(), "headers = { \"x-scope-orgid\" = \"a\" }", "is also set in headers"),
        ] {
            let error = decode(&tenant, endpoint).unwrap_err();
            assert!(error.contains(expected), "{tenant}: {error}");
        }
    }
}
