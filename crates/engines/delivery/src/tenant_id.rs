//! The tenant IDs that writers take from their data.

/// The maximum length of a tenant ID in bytes.
pub const MAX_TENANT_BYTES: usize = 256;

/// Returns whether `id` consists of 1 to [`MAX_TENANT_BYTES`] printable ASCII characters without spaces. Such
/// text passes through HTTP unchanged.
#[must_use]
pub fn is_valid_tenant(id: &str) -> bool {
    (1..=MAX_TENANT_BYTES).contains(&id.len()) && id.bytes().all(|byte| byte.is_ascii_graphic())
}
