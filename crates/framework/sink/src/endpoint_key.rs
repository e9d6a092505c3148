//! Finds the endpoint of another node that corresponds to one of this node, also during a rollout that
//! changes it.

use http::HeaderValue;
use model::Labels;

use crate::names::counterpart;

/// What identifies an endpoint within its component.
#[derive(Clone, Copy)]
pub struct TransferScope<'a> {
    /// The endpoint's name.
    pub name: &'a str,
    /// Its default tenant.
    pub tenant: Option<&'a HeaderValue>,
    /// What may differ on another node.
    pub tolerance: Tolerance,
}

/// How an endpoint of another node may differ and still receive the same data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tolerance {
    /// Not at all, because the name determines which data the endpoint receives.
    None,
    /// In its name, which derives from the URL by default.
    Name,
    /// In its name or in its tenant, but not in both.
    NameOrTenant,
}

impl<'a> TransferScope<'a> {
    /// Returns the scope of an endpoint that receives all data of its component.
    #[must_use]
    pub const fn new(name: &'a str, tenant: Option<&'a HeaderValue>) -> Self {
        Self { name, tenant, tolerance: Tolerance::Name }
    }
}

/// Identifies an endpoint on all nodes. It consists of hashes, because a tenant from a header may be secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EndpointKey {
    /// Covers the name and the tenant.
    pub(crate) identity: u64,
    /// Stays the same when the name changes, if that is tolerated.
    without_name: u64,
    /// Stays the same when the tenant changes, if that is tolerated.
    without_tenant: u64,
}

impl EndpointKey {
    /// Hashes a scope.
    #[must_use]
    pub fn new(scope: TransferScope<'_>) -> Self {
        let tenant = String::from_utf8_lossy(scope.tenant.map_or(&[], HeaderValue::as_bytes));
        let identity = hash(scope.name, &tenant);

        let (without_name, without_tenant) = match scope.tolerance {
            Tolerance::None => (identity, identity),
            Tolerance::Name => (hash("", &tenant), identity),
            Tolerance::NameOrTenant => (hash("", &tenant), hash(scope.name, "")),
        };
        Self { identity, without_name, without_tenant }
    }

    /// Returns the endpoint among `other_keys` that corresponds to this one. `own_keys` are all endpoints of
    /// its component.
    #[must_use]
    pub fn counterpart(self, own_keys: &[Self], other_keys: &[Self]) -> Option<Self> {
        let own_of_tenant = self.of_same_tenant(own_keys);
        if let Some(key) = counterpart(&self, &own_of_tenant, &self.of_same_tenant(other_keys)) {
            return Some(*key);
        }

        // Tenants of one URL are named by their position, so another one can have taken this endpoint's name.
        let same_name = other_keys.iter().copied().find(|key| key.without_tenant == self.without_tenant);
        same_name.filter(|key| key.of_same_tenant(own_keys).is_empty())
    }

    fn of_same_tenant(self, keys: &[Self]) -> Vec<Self> {
        keys.iter().copied().filter(|key| key.without_name == self.without_name).collect()
    }

    /// Returns the hashes, for messages to other nodes.
    #[must_use]
    pub const fn to_hashes(self) -> [u64; 3] {
        [self.identity, self.without_name, self.without_tenant]
    }

    /// The inverse of [`Self::to_hashes`].
    #[must_use]
    pub const fn from_hashes([identity, without_name, without_tenant]: [u64; 3]) -> Self {
        Self { identity, without_name, without_tenant }
    }
}

fn hash(name: &str, tenant: &str) -> u64 {
    Labels::from_iter([("name", name), ("tenant", tenant)]).stable_hash()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(name: &str, tenant: &'static str, tolerance: Tolerance) -> EndpointKey {
        EndpointKey::new(TransferScope { name, tenant: Some(&HeaderValue::from_static(tenant)), tolerance })
    }

    #[test]
    fn only_tolerated_differences_correspond() {
        for (tolerance, expected) in [
            (Tolerance::None, [true, false, false, false]),
            (Tolerance::Name, [true, true, false, false]),
            (Tolerance::NameOrTenant, [true, true, true, false]),
        ] {
            let own = key("old", "a", tolerance);
            let others = [("old", "a"), ("new", "a"), ("old", "b"), ("new", "b")];

            let found = others
                .map(|(name, tenant)| own.counterpart(&[own], &[key(name, tenant, tolerance)]).is_some());
            assert_eq!(found, expected, "{tolerance:?}");
        }
    }

    #[test]
    fn removing_the_first_tenant_of_a_url_does_not_mix_the_tenants() {
        let [removed, kept, renumbered] = [("url", "a"), ("url-2", "b"), ("url", "b")]
            .map(|(name, tenant)| key(name, tenant, Tolerance::NameOrTenant));

        assert_eq!(kept.counterpart(&[removed, kept], &[renumbered]), Some(renumbered));
        assert_eq!(removed.counterpart(&[removed, kept], &[renumbered]), None);
    }
}
