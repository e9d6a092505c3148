//! The requests of the Cortex ruler API.

use std::collections::BTreeMap;

use bytes::Bytes;
use http::Method;

use super::group::{Group, GroupId};
use crate::{Failure, Service};

/// The rules of one tenant.
#[derive(Clone, Copy)]
pub(super) struct RulerApi<'a> {
    pub service: &'a Service,
    /// The path of the API, relative to the service's address.
    pub path: &'a str,
}

impl RulerApi<'_> {
    /// Returns all groups of the tenant.
    pub async fn list(self) -> Result<BTreeMap<GroupId, Group>, Failure> {
        // Loki responds with 404 if there are no groups.
        let Some(text) = self.service.request(Method::GET, self.path, &[], Bytes::new()).await? else {
            return Ok(BTreeMap::new());
        };
        parse_groups(&text)
    }

    /// Creates or replaces a group.
    pub async fn write(self, id: &GroupId, group: &Group) -> Result<(), Failure> {
        let body = serde_json::to_vec(group).unwrap_or_default();
        let result = self.service.request(Method::POST, self.path, &[&id.namespace], body.into()).await;
        let result = result.and_then(|response| response.ok_or_else(|| self.service.not_found(self.path)));
        result.map_err(|failure| failure.context(&id.to_string()))?;

        tracing::info!(namespace = id.namespace, group = id.name, "created or updated a rule group");
        Ok(())
    }

    /// Deletes a group. One that does not exist counts as deleted.
    pub async fn delete(self, id: &GroupId) -> Result<(), Failure> {
        self.service.request(Method::DELETE, self.path, &[&id.namespace, &id.name], Bytes::new()).await?;

        tracing::info!(namespace = id.namespace, group = id.name, "deleted a rule group");
        Ok(())
    }
}

fn parse_groups(text: &[u8]) -> Result<BTreeMap<GroupId, Group>, Failure> {
    let by_namespace: Option<BTreeMap<String, Option<Vec<Group>>>> =
        syntax::from_yaml(&String::from_utf8_lossy(text)).map_err(|error| {
            Failure::transient(format!("failed to parse the ruler's response as rule groups: {error}"))
        })?;

    let mut listed = BTreeMap::new();
    for (namespace, groups) in by_namespace.unwrap_or_default() {
        listed.extend(groups.into_iter().flatten().map(|group| (GroupId::new(&namespace, &group), group)));
    }
    Ok(listed)
}

/// Returns whether a write failed only because the tenant has exactly as many groups as it may have.
///
/// Mimir and Loki check that limit after they have validated the group, and count the group as an additional
/// one (`CreateRuleGroup` in the ruler's `api.go`). Only the text distinguishes the error.
pub(super) fn needs_one_deletion(failure: &Failure) -> bool {
    let counts = || -> Option<(u64, u64)> {
        let (_, rest) = failure.error.message.rsplit_once("rule groups limit (limit: ")?;
        let (limit, actual) = rest.split_once(')')?.0.split_once(" actual: ")?;
        Some((limit.parse().ok()?, actual.parse().ok()?))
    };

    counts().is_some_and(|(limit, actual)| actual.checked_sub(limit) == Some(1))
}
