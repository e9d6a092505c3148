//! The `tenant` block of the writers of logs and OTLP. It is a subset of that of `prometheus.remote_write`.

use delivery::{MAX_TENANT_BYTES, is_valid_tenant};
use syntax::Block;

/// The header that names the tenant, in lower case.
pub const TENANT_HEADER: &str = "x-scope-orgid";

/// Sends data to the tenant that one of its labels names, in the header `X-Scope-OrgID`. Not available in
/// Alloy.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "TenantRouting::check")]
pub struct TenantRouting {
    /// Label whose value is the tenant. For OTLP, it is an attribute of the resource.
    #[syntax(required)]
    pub label: String,
    /// Tenant of data that lacks the label, or whose value is not 1 to 256 printable ASCII characters without
    /// spaces.
    #[syntax(required)]
    pub default: String,
    /// Whether to remove the label from data that is sent to the tenant that it names.
    pub drop_label: bool,
}

impl TenantRouting {
    fn check(&self) -> Result<(), String> {
        if self.label.is_empty() {
            return Err("label must not be empty".to_owned());
        }
        if !is_valid_tenant(&self.default) {
            return Err(format!(
                "default must have 1 to {MAX_TENANT_BYTES} printable ASCII characters and no spaces"
            ));
        }
        Ok(())
    }

    /// Checks the names of the other headers that a writer sets.
    ///
    /// # Errors
    /// Fails if one of them is the tenant's.
    pub fn check_headers<'a>(mut names: impl Iterator<Item = &'a str>) -> Result<(), String> {
        if names.any(|name| name.eq_ignore_ascii_case(TENANT_HEADER)) {
            return Err(
                "tenant: the header X-Scope-OrgID is also set elsewhere; remove it there and set default"
                    .to_owned(),
            );
        }
        Ok(())
    }
}
