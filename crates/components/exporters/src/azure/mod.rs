//! `prometheus.exporter.azure`: exposes Azure Monitor metrics with the names of azure-metrics-exporter.
//!
//! The APIs are described at <https://learn.microsoft.com/rest/api/monitor/metrics> and
//! <https://learn.microsoft.com/rest/api/azureresourcegraph/resourcegraph/resources/resources>.

mod arguments;
mod series;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use component::exporter::{Exporter, Families, Scrape, Selection};
use component::{BuildError, ClassifiedError, Setup};
use futures_util::StreamExt as _;
use futures_util::stream::SelectAll;
use net::{AzureAdConfig, AzureSdk, ClientOptions, CloudAuthConfig};
use parking_lot::Mutex;
use serde_json::{Value, json};
use url::Url;

pub use self::arguments::Arguments;
use self::arguments::TagScope;
use self::series::Converter;
use crate::cloud_api::{CloudApi, MAX_PAGES, SeriesSet, items, run_queries, text};

/// The maximum number of concurrent requests for one subscription, as in Alloy.
const SUBSCRIPTION_CONCURRENCY: usize = 10;
/// Azure Monitor's limit for one request.
const MAX_METRICS_PER_REQUEST: usize = 20;
/// The number of series to request when a metric is split. The API's default is 10.
const ALL_SERIES: &str = "100000000";
/// How long tags and subscription names are reused. Resource Graph allows 15 queries in 5 seconds.
const METADATA_TTL: Duration = Duration::from_secs(300);
/// The number of cached queries. URL parameters can select different ones.
const MAX_CACHED_QUERIES: usize = 64;

/// Resource Graph rows by their lowercase ID.
type Rows = BTreeMap<String, Value>;

/// The `prometheus.exporter.azure` component.
pub struct Azure {
    arguments: Arguments,
    api: CloudApi,
    /// The results of metadata queries, oldest first.
    metadata: Mutex<Vec<CachedRows>>,
}

#[derive(Clone)]
struct CachedRows {
    /// The subscriptions and the query.
    key: String,
    expires: Instant,
    rows: Arc<Rows>,
}

impl Exporter for Azure {
    const NAME: &'static str = "prometheus.exporter.azure";
    type Arguments = Arguments;

    fn new(arguments: &Arguments, _: &Setup) -> Result<Self, BuildError> {
        arguments.validate().map_err(BuildError::new)?;
        let (cloud, url) = arguments.cloud().map_err(BuildError::new)?;
        let azuread = AzureAdConfig {
            managed_identity: None,
            workload_identity: None,
            certificate: None,
            oauth: None,
            sdk: Some(AzureSdk { tenant_id: String::new() }),
            cloud,
            scope: format!("{url}/.default"),
        };
        let auth = CloudAuthConfig { azuread: Some(azuread), ..CloudAuthConfig::default() };
        let api =
            CloudApi::new(url, &auth, ClientOptions::default(), Duration::ZERO, "the Monitoring Reader role");
        Ok(Self {
            arguments: arguments.clone(),
            api: api.map_err(BuildError::new)?,
            metadata: Mutex::default(),
        })
    }

    fn selection(&self, scrape: &Scrape) -> Selection {
        let is_configured =
            self.arguments.with_overrides(&scrape.query).is_ok_and(|merged| merged == self.arguments);
        Selection::new(is_configured || self.arguments.allow_any_target, false)
    }

    async fn collect(&self, scrape: &Scrape, families: &mut Families) -> Result<(), ClassifiedError> {
        let arguments = self
            .arguments
            .with_overrides(&scrape.query)
            .map_err(|error| format!("URL parameters: {error}"))?;
        let (tags, deadline) = (arguments.tags()?, scrape.deadline);
        let mut resources = Arc::new(Rows::new());
        if arguments.regions.is_empty() || !tags.is_empty() {
            let filter = &arguments.resource_graph_query_filter;
            let pipe = if filter.is_empty() { "" } else { "| " };
            let query = format!(
                "Resources | where type =~ {:?} {pipe}{filter} | project id, tags",
                arguments.resource_type
            );
            // With `regions`, the resource list provides only tags.
            resources = if arguments.regions.is_empty() {
                Arc::new(self.query_graph(&arguments, &query, deadline).await?)
            } else {
                self.query_metadata(&arguments, &query, deadline, families).await?
            };
        }
        let needs_groups = tags.iter().any(|tag| tag.scopes.contains(&TagScope::Group));
        let filter = if needs_groups { "" } else { "| where type =~ 'microsoft.resources/subscriptions' " };
        let query = format!("ResourceContainers {filter}| project id, name, tags");
        let containers = self.query_metadata(&arguments, &query, deadline, families).await?;

        // Each scope is a resource, or a subscription and a region.
        let mut scopes: Vec<(String, &str)> = Vec::new();
        if arguments.regions.is_empty() {
            scopes.extend(resources.values().map(|row| (text(&row["id"]).to_owned(), "")));
        }
        for region in &arguments.regions {
            for subscription in &arguments.subscriptions {
                scopes.push((format!("/subscriptions/{subscription}"), region.as_str()));
            }
        }

        let mut requests_by_subscription: BTreeMap<String, Vec<_>> = BTreeMap::new();
        for (scope, region) in &scopes {
            let requests = requests_by_subscription.entry(subscription_of(scope)).or_default();
            for metrics in arguments.metrics.chunks(MAX_METRICS_PER_REQUEST) {
                let url = self.metrics_url(&arguments, scope, region, metrics);
                requests.push(self.query_metrics(scope, url, deadline));
            }
        }

        let mut total = 0;
        let mut responses = SelectAll::new();
        for requests in requests_by_subscription.into_values() {
            total += requests.len();
            responses.push(run_queries(requests, SUBSCRIPTION_CONCURRENCY).boxed());
        }

        let converter =
            Converter { arguments: &arguments, tags: &tags, resources: &resources, containers: &containers };
        let (mut output, mut failures, mut first_error) = (SeriesSet::default(), 0_usize, None);
        while let Some(result) = responses.next().await {
            if let Err(error) =
                result.and_then(|(scope, response)| Ok(converter.add(&scope, &response, &mut output)?))
            {
                failures += 1;
                first_error = first_error.or(Some(error));
            }
            output.check()?;
        }
        if let Some(error) = first_error {
            families.report_error(error.context(format_args!("{failures} of {total} metric queries failed")));
        }
        Ok(output.write(families)?)
    }
}

impl Azure {
    /// Returns the rows of a query that provides only labels. If a refresh fails, the expired rows are used.
    async fn query_metadata(
        &self,
        arguments: &Arguments,
        query: &str,
        deadline: Instant,
        families: &mut Families,
    ) -> Result<Arc<Rows>, ClassifiedError> {
        let key = format!("{} {query}", arguments.subscriptions.join(","));
        let cached = self.metadata.lock().iter().find(|entry| entry.key == key).cloned();
        if let Some(entry) = &cached
            && Instant::now() < entry.expires
        {
            return Ok(entry.rows.clone());
        }
        let rows = match (self.query_graph(arguments, query, deadline).await, cached) {
            (Ok(rows), _) => Arc::new(rows),
            (Err(error), Some(entry)) => {
                families.report_error(error.context("failed to refresh tags and subscription names"));
                return Ok(entry.rows);
            }
            (Err(error), None) => return Err(error),
        };
        let mut metadata = self.metadata.lock();
        metadata.retain(|entry| entry.key != key);
        if metadata.len() >= MAX_CACHED_QUERIES {
            metadata.remove(0);
        }
        metadata.push(CachedRows { key, expires: Instant::now() + METADATA_TTL, rows: rows.clone() });
        Ok(rows)
    }

    /// Returns the rows on all pages of a Resource Graph query.
    async fn query_graph(
        &self,
        arguments: &Arguments,
        query: &str,
        deadline: Instant,
    ) -> Result<Rows, ClassifiedError> {
        let url =
            self.api.url("/providers/Microsoft.ResourceGraph/resources", &[("api-version", "2021-03-01")]);
        let options = json!({ "resultFormat": "objectArray", "$top": 1000 });
        // Without an order, pages can repeat or omit rows.
        let query = format!("{query} | order by id asc");
        let mut body =
            json!({ "subscriptions": arguments.subscriptions, "query": query, "options": options });
        let mut rows = Rows::new();
        for _ in 0..MAX_PAGES {
            let page = self.api.request(&url, Some(&body), deadline).await?;
            for row in items(&page["data"]) {
                rows.insert(text(&row["id"]).to_lowercase(), row.clone());
            }
            match text(&page["$skipToken"]) {
                "" => return Ok(rows),
                token => body["options"]["$skipToken"] = token.into(),
            }
        }
        Err(format!("the resource list has more than {MAX_PAGES} pages; set resource_graph_query_filter")
            .into())
    }

    async fn query_metrics(
        &self,
        scope: &str,
        url: Url,
        deadline: Instant,
    ) -> Result<(String, Value), ClassifiedError> {
        Ok((scope.to_owned(), self.api.request(&url, None, deadline).await?))
    }

    /// Builds the query for a resource, or for a subscription if `region` is not empty.
    fn metrics_url(&self, arguments: &Arguments, scope: &str, region: &str, metrics: &[String]) -> Url {
        let mut namespace = arguments.metric_namespace.as_str();
        let mut dimensions: Vec<&str> = arguments.included_dimensions.iter().map(String::as_str).collect();
        let mut path = scope.to_owned();
        if !region.is_empty() {
            dimensions.insert(0, "Microsoft.ResourceId");
            if namespace.is_empty() {
                namespace = &arguments.resource_type;
            }
        } else if namespace.to_lowercase().starts_with("microsoft.storage/storageaccounts/") {
            // The metrics of a storage service belong to a child of the account.
            path = format!("{scope}/{}/default", namespace.rsplit('/').next().unwrap_or_default());
        }
        let filters: Vec<String> = dimensions.iter().map(|name| format!("{name} eq '*'")).collect();
        self.api.url(
            &format!("{path}/providers/Microsoft.Insights/metrics"),
            &[
                ("api-version", "2021-05-01"),
                ("region", region),
                ("metricnames", metrics.join(",").as_str()),
                ("metricnamespace", namespace),
                ("aggregation", arguments.metric_aggregations.join(",").as_str()),
                ("timespan", arguments.timespan.as_str()),
                ("interval", arguments.interval.as_str()),
                ("$filter", filters.join(" and ").as_str()),
                ("top", if filters.is_empty() { "" } else { ALL_SERIES }),
                ("resultType", "Data"),
                ("AutoAdjustTimegrain", "true"),
                ("ValidateDimensions", if arguments.validate_dimensions { "true" } else { "false" }),
            ],
        )
    }
}

/// Returns the subscription of a scope, which starts with `/subscriptions/ID`.
fn subscription_of(scope: &str) -> String {
    scope.split('/').nth(2).unwrap_or_default().to_lowercase()
}

#[cfg(test)]
mod tests;
