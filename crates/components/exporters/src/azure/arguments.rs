//! The arguments of `prometheus.exporter.azure`, and their overrides in URL parameters.

use std::collections::BTreeMap;

use net::AzureCloud;
use syntax::Block;

/// The aggregations of Azure Monitor, which are also the field names of a data point.
pub(super) const AGGREGATIONS: [&str; 5] = ["total", "minimum", "maximum", "average", "count"];

/// Exposes metrics from Azure Monitor. The component authenticates with the client secret or workload
/// identity in the `AZURE_*` environment variables, or else with the machine's managed identity.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(warnings = "Arguments::warnings")]
pub struct Arguments {
    /// IDs of the subscriptions to query.
    #[syntax(required)]
    pub subscriptions: Vec<String>,
    /// Type of the resources to query, such as `Microsoft.Storage/storageAccounts`.
    #[syntax(required)]
    pub resource_type: String,
    /// Names of the metrics to query.
    #[syntax(required)]
    pub metrics: Vec<String>,
    /// Kusto operators that filter the resources, such as `where location == "westeurope"`. Cannot be
    /// combined with `regions`.
    pub resource_graph_query_filter: String,
    /// Regions to query with one request per subscription and region, instead of one per resource.
    pub regions: Vec<String>,
    /// Aggregations to query: `minimum`, `maximum`, `average`, `total` or `count`. Defaults to each metric's
    /// primary aggregation.
    pub metric_aggregations: Vec<String>,
    /// Time range to query, as an ISO 8601 duration. Must not be shorter than `interval`.
    #[syntax(default = "PT5M")]
    pub timespan: String,
    /// Period of each data point, as an ISO 8601 duration.
    #[syntax(default = "PT1M")]
    pub interval: String,
    /// Dimensions by which to split the metrics.
    pub included_dimensions: Vec<String>,
    /// Resource tags to add as `tag_NAME` labels.
    #[syntax(default = vec!["owner".to_owned()])]
    pub included_resource_tags: Vec<String>,
    /// Namespace of the metrics, for resource types that have several.
    pub metric_namespace: String,
    /// Template of metric names. `{type}` is the namespace or resource type. Any other placeholder moves the
    /// label of that name into the metric name.
    #[syntax(default = "azure_{type}_{metric}_{aggregation}_{unit}")]
    pub metric_name_template: String,
    /// Template of the help text, with the same placeholders as `metric_name_template`.
    #[syntax(default = "Azure metric {metric} for {type} with aggregation {aggregation} as {unit}")]
    pub metric_help_template: String,
    /// Cloud to connect to: `azurecloud`, `azurechinacloud` or `azuregovernmentcloud`.
    #[syntax(default = "azurecloud")]
    pub azure_cloud_environment: String,
    /// Whether Azure rejects a query for a metric that lacks one of `included_dimensions`.
    pub validate_dimensions: bool,
    /// Lets every client of the HTTP server override the query with URL parameters, and thus read whatever the
    /// credentials permit. Otherwise, only the collector's own scrapes, root and the collector's user can.
    pub allow_any_target: bool,
}

impl Arguments {
    fn warnings(&self) -> Vec<(&'static str, String)> {
        crate::lenient::warnings(self.validate())
    }

    pub(super) fn validate(&self) -> Result<(), String> {
        if self.subscriptions.is_empty() || self.resource_type.is_empty() || self.metrics.is_empty() {
            return Err("subscriptions, resource_type and metrics must not be empty".to_owned());
        }
        if !self.regions.is_empty() && !self.resource_graph_query_filter.is_empty() {
            return Err(
                "regions cannot be combined with resource_graph_query_filter; filter by location instead"
                    .to_owned(),
            );
        }
        // An ID becomes a segment of the request path.
        let is_id = |id: &str| id.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
        if let Some(id) = self.subscriptions.iter().find(|id| !is_id(id)) {
            return Err(format!(
                "subscriptions: {id:?} is not a subscription ID; use the subscription's GUID"
            ));
        }
        for name in &self.metric_aggregations {
            if !AGGREGATIONS.iter().any(|known| known.eq_ignore_ascii_case(name)) {
                return Err(format!(
                    "metric_aggregations: {name:?} must be one of {}",
                    AGGREGATIONS.join(", ")
                ));
            }
        }
        if seconds("timespan", &self.timespan)? < seconds("interval", &self.interval)? {
            return Err("timespan must not be shorter than interval".to_owned());
        }
        self.tags()?;
        self.cloud().map(drop)
    }

    /// Returns the cloud and the URL of its Resource Manager.
    pub(super) fn cloud(&self) -> Result<(AzureCloud, &'static str), String> {
        match self.azure_cloud_environment.to_lowercase().as_str() {
            "azurecloud" | "azurepublic" | "azurepubliccloud" => {
                Ok((AzureCloud::Public, "https://management.azure.com"))
            }
            "azurechina" | "azurechinacloud" => {
                Ok((AzureCloud::China, "https://management.chinacloudapi.cn"))
            }
            "usgov" | "azuregovernment" | "azuregovernmentcloud" | "azureusgovernmentcloud" => {
                Ok((AzureCloud::Government, "https://management.usgovcloudapi.net"))
            }
            other => Err(format!(
                "azure_cloud_environment {other:?} is not supported; use azurecloud, azurechinacloud or \
                 azuregovernmentcloud, or run azure-metrics-exporter for a private cloud"
            )),
        }
    }

    pub(super) fn tags(&self) -> Result<Vec<Tag>, String> {
        self.included_resource_tags.iter().map(String::as_str).map(Tag::parse).collect()
    }

    /// Applies the URL parameters of a scrape. A repeated parameter sets a list.
    pub(super) fn with_overrides(&self, query: &str) -> Result<Self, String> {
        let mut parameters: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for (name, value) in url::form_urlencoded::parse(query.as_bytes()).into_owned() {
            parameters.entry(name).or_default().extend(Some(value).filter(|value| !value.is_empty()));
        }
        let mut merged = self.clone();
        for (name, values) in parameters {
            match (name.as_str(), values.first().cloned()) {
                ("subscriptions", _) => merged.subscriptions = values,
                ("metrics", _) => merged.metrics = values,
                ("regions", _) => merged.regions = values,
                ("metric_aggregations", _) => merged.metric_aggregations = values,
                ("included_dimensions", _) => merged.included_dimensions = values,
                ("included_resource_tags", _) => merged.included_resource_tags = values,
                ("resource_type", Some(value)) => merged.resource_type = value,
                ("resource_graph_query_filter", Some(value)) => merged.resource_graph_query_filter = value,
                ("timespan", Some(value)) => merged.timespan = value,
                ("interval", Some(value)) => merged.interval = value,
                ("metric_namespace", Some(value)) => merged.metric_namespace = value,
                ("metric_name_template", Some(value)) => merged.metric_name_template = value,
                ("metric_help_template", Some(value)) => merged.metric_help_template = value,
                ("validate_dimensions", Some(value)) => {
                    merged.validate_dimensions = match value.to_lowercase().as_str() {
                        "1" | "t" | "true" => true,
                        "0" | "f" | "false" => false,
                        _ => return Err("validate_dimensions must be true or false".to_owned()),
                    };
                }
                _ => {}
            }
        }
        merged.validate()?;
        Ok(merged)
    }
}

/// Returns the approximate length of an ISO 8601 duration.
fn seconds(argument: &str, text: &str) -> Result<i64, String> {
    let span = text.parse::<jiff::Span>().ok().filter(|_| text.starts_with('P'));
    let span =
        span.ok_or_else(|| format!("{argument} {text:?} must be an ISO 8601 duration, such as PT5M"))?;
    let days = i64::from(span.get_years()) * 365
        + i64::from(span.get_months()) * 30
        + i64::from(span.get_weeks()) * 7
        + i64::from(span.get_days());
    Ok(((days * 24 + i64::from(span.get_hours())) * 60 + span.get_minutes()) * 60 + span.get_seconds())
}

/// An item of `included_resource_tags`, in the form `NAME` or `NAME?OPTIONS`.
pub(super) struct Tag {
    pub(super) name: String,
    pub(super) label: String,
    /// The scopes in which to look for the tag, in order.
    pub(super) scopes: Vec<TagScope>,
    pub(super) convert_case: fn(&str) -> String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum TagScope {
    Resource,
    Group,
    Subscription,
}

impl Tag {
    fn parse(text: &str) -> Result<Self, String> {
        let (name, options) = text.split_once('?').unwrap_or((text, ""));
        let options: BTreeMap<String, String> = url::form_urlencoded::parse(options.as_bytes())
            .map(|(option, value)| (option.to_lowercase(), value.to_lowercase()))
            .collect();
        let mut scopes = vec![match options.get("source").map(String::as_str) {
            None | Some("resource") => TagScope::Resource,
            Some("resourcegroup") => TagScope::Group,
            Some("subscription") => TagScope::Subscription,
            Some(_) => {
                let sources = "resource, resourcegroup or subscription";
                return Err(format!("included_resource_tags: the source in {text:?} must be {sources}"));
            }
        }];
        if options.contains_key("inherit") {
            scopes.extend([TagScope::Group, TagScope::Subscription]);
        }
        let convert_case: fn(&str) -> String = if options.contains_key("toupper") {
            str::to_uppercase
        } else if options.contains_key("tolower") {
            str::to_lowercase
        } else {
            str::to_owned
        };
        let label =
            model::labels::sanitized(&options.get("name").map_or(name, String::as_str).to_lowercase());
        Ok(Self { name: name.to_owned(), label: format!("tag_{label}"), scopes, convert_case })
    }
}
