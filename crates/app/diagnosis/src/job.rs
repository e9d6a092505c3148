//! Identifies a scraped target across nodes, and the configuration of its job.

use std::sync::Arc;

use component::{MetricsReceiver, is_same_or_subcomponent};
use node_state::NodeState;
use prometheus_components::{operator, scrape as scrape_component};
use runtime::ComponentInfo;
use scrape::{JobInspector, Target};
use serde::{Deserialize, Serialize};

use crate::{arguments_of, monitors};

/// Refers to a configured target. No request is ever sent to a URL from outside.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct TargetRef {
    /// The scrape pool.
    pub pool: String,
    /// The key by which the cluster assigns the target.
    pub key: u64,
    /// Chooses among the targets of the key. It can differ between nodes.
    pub url: String,
    /// The hash of the labels, which does the same.
    pub id: u64,
}

impl TargetRef {
    /// Refers to a target of this pool.
    pub fn new(pool: &str, target: &Target) -> Self {
        Self { pool: pool.to_owned(), key: target.key, url: target.url.to_string(), id: target.slot_target() }
    }

    /// Whether both refer to a target with the same labels in the same pool.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        self.key == other.key && self.id == other.id && self.pool == other.pool
    }

    /// Finds the target among those that this node scrapes. A source in place of the key matches the target in
    /// any sharing group.
    pub(crate) fn find_owned(&self, this_node: &NodeState) -> Result<(Arc<Target>, JobInspector), String> {
        let not_owned = || format!("{} does not scrape the target now", this_node.name);
        let (local, inspector) = this_node.targets.inspect(&self.pool).ok_or_else(not_owned)?;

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

    pub fn receivers(&self, this_node: &NodeState) -> Vec<MetricsReceiver> {
        let id = &self.component.id;
        let of_scrape = arguments_of::<scrape_component::Arguments>(this_node, id)
            .map(|scrape| scrape.forward_to.clone());

        of_scrape
            .or_else(|| Some(arguments_of::<operator::Arguments>(this_node, id)?.forward_to.clone()))
            .unwrap_or_default()
    }
}
