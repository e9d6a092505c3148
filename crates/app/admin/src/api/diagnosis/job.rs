//! Identifies a scraped target across nodes, and the configuration of its job.

use std::sync::Arc;

use component::{MetricsReceiver, is_same_or_subcomponent};
use prometheus_components::{operator, scrape as scrape_component};
use runtime::ComponentInfo;
use scrape::{JobInspector, Target};
use serde::{Deserialize, Serialize};

use super::{arguments_of, monitors};
use crate::Api;

/// Refers to a configured target. No request is ever sent to a URL from outside.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct TargetRef {
    pub pool: String,
    pub key: u64,
    /// These two choose among the targets of the key. Nodes can differ in both.
    pub url: String,
    pub id: u64,
}

impl TargetRef {
    pub(crate) fn new(pool: &str, target: &Target) -> Self {
        Self { pool: pool.to_owned(), key: target.key, url: target.url.to_string(), id: target.slot_target() }
    }

    /// Whether both refer to a target with the same labels in the same pool.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        self.key == other.key && self.id == other.id && self.pool == other.pool
    }

    /// Finds the target among those that this node scrapes. A source in place of the key matches the target in
    /// any sharing group.
    pub(crate) fn find_owned(&self, api: &Api) -> Result<(Arc<Target>, JobInspector), String> {
        let not_owned = || format!("{} does not scrape the target now", api.name);
        let (local, inspector) = api.targets.inspect(&self.pool).ok_or_else(not_owned)?;

        let owned = local
            .targets
            .into_iter()
            .filter(|target| [target.key, target.source()].contains(&self.key) && target.status().owned);
        let target = owned.max_by_key(|target| (*target.url == *self.url, target.slot_target() == self.id));
        Ok((target.ok_or_else(not_owned)?, inspector))
    }
}

/// The component and the monitor that define a pool.
pub(crate) struct Job<'a> {
    pub component: &'a ComponentInfo,
    /// The kind, namespace and name.
    pub monitor: Option<String>,
}

impl<'a> Job<'a> {
    pub fn of_pool(components: &'a [ComponentInfo], pool: &str) -> Option<Self> {
        let pool = cluster::domain_without_rank(pool);
        let parents = components.iter().filter(|component| is_same_or_subcomponent(pool, &component.id));
        let component = parents.max_by_key(|component| component.id.len())?;

        // The pool of a monitor ends in `/kind/namespace/name`, and possibly the index of an endpoint.
        let name: Vec<&str> = pool[component.id.len()..].split('/').skip(2).take(2).collect();
        let monitor = monitors::kinds(&component.name).map(|(kind, _)| format!("{kind} {}", name.join("/")));
        Some(Self { component, monitor })
    }

    /// Returns where the scrape settings are written.
    pub fn location(&self) -> &str {
        self.monitor.as_ref().unwrap_or(&self.component.location)
    }

    pub fn receivers(&self, api: &Api) -> Vec<MetricsReceiver> {
        let id = &self.component.id;
        let of_scrape =
            arguments_of::<scrape_component::Arguments>(api, id).map(|scrape| scrape.forward_to.clone());

        of_scrape
            .or_else(|| Some(arguments_of::<operator::Arguments>(api, id)?.forward_to.clone()))
            .unwrap_or_default()
    }
}
