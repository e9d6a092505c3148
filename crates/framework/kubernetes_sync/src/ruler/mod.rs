//! Syncs PrometheusRules to a ruler, for `mimir.rules.kubernetes` and `loki.rules.kubernetes`. Both rulers
//! implement the Cortex API, with YAML groups by namespace. A [`Ruler`] defines the differences.

mod arguments;
mod desired;
mod group;
mod matchers;

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use component::ClassifiedError;
use futures_util::stream::{self, StreamExt as _};
use http::Method;
use self_metrics::Metrics;
use syntax::Block;

use crate::{Failure, Mirror, Service, Source, SyncResult};
pub use arguments::{Common, ExtraQueryMatchers, Matcher, check};
use desired::{Change, DesiredGroups, changes, is_managed};
use group::Group;
pub use group::PrometheusRule;
pub use matchers::Language;

/// The maximum number of concurrent requests.
const MAX_CONCURRENT_REQUESTS: usize = 4;

/// Groups by namespace.
type Groups = BTreeMap<String, Vec<Group>>;

/// A product with a ruler.
pub trait Ruler: Send + Sync + 'static {
    /// The component's name.
    const NAME: &'static str;
    /// The prefix of its metrics, such as `mimir_rules`.
    const METRICS: &'static str;
    /// The name of its request duration histogram.
    const DURATION_METRIC: &'static str;
    /// The query language of its rules.
    const LANGUAGE: Language;
    /// The component's arguments.
    type Arguments: Block + Clone + PartialEq + Send + Sync + 'static;

    /// Returns the settings from the arguments.
    fn settings(arguments: &Self::Arguments) -> Settings<'_>;
}

/// The settings of a ruler component.
pub struct Settings<'a> {
    /// The arguments that all rulers share.
    pub common: &'a Common,
    /// The path of the rules API, relative to the address.
    pub path: String,
    /// The interval of full reconciliations.
    pub sync_interval: Duration,
    /// The prefix of the ruler namespaces that this component manages.
    pub prefix: &'a str,
    /// The separator between the parts of a namespace name.
    pub separator: &'a str,
    /// The default separator.
    pub default_separator: &'static str,
}

/// Syncs rules to a ruler.
pub struct Rules<R> {
    service: Service,
    ruler: PhantomData<fn() -> R>,
}

/// The debug information of the component.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct DebugInfo {
    /// The selected PrometheusRule objects.
    #[syntax(block)]
    prometheus_rule: Vec<RuleInfo>,
}

/// A selected PrometheusRule object.
#[derive(Block, Clone, Debug, Default, PartialEq)]
struct RuleInfo {
    namespace: String,
    name: String,
    uid: String,
    num_rule_groups: usize,
}

impl<R: Ruler> Mirror for Rules<R> {
    const NAME: &'static str = R::NAME;
    const METRICS: &'static str = R::METRICS;
    type Object = PrometheusRule;
    type Arguments = R::Arguments;
    type Debug = DebugInfo;

    fn new(arguments: &R::Arguments, metrics: &Metrics) -> Result<Self, ClassifiedError> {
        let Common { address, http_client, tenant_id, .. } = R::settings(arguments).common;
        let service = Service::new(address, http_client, tenant_id, metrics, R::DURATION_METRIC)?;
        Ok(Self { service, ruler: PhantomData })
    }

    fn source(arguments: &R::Arguments) -> Source<'_> {
        let Settings { common, sync_interval, .. } = R::settings(arguments);
        Source {
            client: common.client.as_ref(),
            objects: &common.rule_selector,
            namespaces: &common.rule_namespace_selector,
            sync_interval,
        }
    }

    async fn apply(&self, arguments: &R::Arguments, rules: &[Arc<PrometheusRule>]) -> SyncResult<DebugInfo> {
        let settings = R::settings(arguments);
        let DesiredGroups { groups, mut failures } = DesiredGroups::from_rules::<R>(&settings, rules);
        failures.extend(self.reconcile(&settings, &groups).await);
        let info = |rule: &Arc<PrometheusRule>| RuleInfo {
            namespace: rule.metadata.namespace().to_string(),
            name: rule.metadata.name().to_string(),
            uid: rule.metadata.uid().to_string(),
            num_rule_groups: rule.spec.groups.len(),
        };
        SyncResult {
            failures,
            summary: format!(
                "{} groups are synced to the ruler",
                groups.values().map(Vec::len).sum::<usize>()
            ),
            info: DebugInfo { prometheus_rule: rules.iter().map(info).collect() },
        }
    }
}

impl<R: Ruler> Rules<R> {
    /// Reconciles the ruler's groups with `desired`. A rejected group does not affect the others.
    async fn reconcile(&self, settings: &Settings<'_>, desired: &Groups) -> Vec<Failure> {
        let mut current = match self.list(&settings.path).await {
            Ok(current) => current,
            Err(failure) => return vec![failure],
        };
        current.retain(|namespace, _| is_managed(settings, namespace));
        let mut requests = Vec::new();
        for change in changes(desired, &current) {
            requests.push(self.apply_change(&settings.path, change));
        }
        let mut failures = Vec::new();
        let mut responses = stream::iter(requests).buffered(MAX_CONCURRENT_REQUESTS);
        while let Some(response) = responses.next().await {
            failures.extend(response.err());
        }
        failures
    }

    /// All groups of the tenant.
    async fn list(&self, path: &str) -> Result<Groups, Failure> {
        // Rulers respond with 404 if there are no groups.
        let Some(text) = self.service.request(Method::GET, path, &[], Bytes::new()).await? else {
            return Ok(Groups::new());
        };
        parse_groups(&text)
    }

    async fn apply_change(&self, path: &str, change: Change<'_>) -> Result<(), Failure> {
        match change {
            Change::Set(namespace, group) => {
                let body = serde_json::to_vec(group).unwrap_or_default();
                let result = self.service.request(Method::POST, path, &[namespace], body.into()).await;
                let result = result.and_then(|response| response.ok_or_else(|| self.service.not_found(path)));
                result.map_err(|failure| failure.context(&format!("group {} of {namespace}", group.name)))?;
                tracing::info!(namespace, group = group.name, "created or updated a rule group");
            }
            // A group that does not exist counts as deleted.
            Change::Delete(namespace, group) => {
                self.service.request(Method::DELETE, path, &[namespace, group], Bytes::new()).await?;
                tracing::info!(namespace, group, "deleted a rule group");
            }
        }
        Ok(())
    }
}

/// Parses the ruler's list of groups.
fn parse_groups(text: &[u8]) -> Result<Groups, Failure> {
    let groups = syntax::from_yaml(&String::from_utf8_lossy(text));
    let groups = groups.map_err(|error| {
        Failure::transient(format!("failed to parse the ruler's response as rule groups: {error}"))
    });
    Ok(groups?.unwrap_or_default())
}
