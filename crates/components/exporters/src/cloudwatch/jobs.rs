//! Runs a job: discovers its series and fetches their values.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use component::ClassifiedError;
use futures_util::{StreamExt as _, stream};
use regex::Regex;
use serde_json::{Value, json};

use super::arguments::Role;
use super::aws::{Api, Aws, RegionRole, Resource};
use super::lookups;
use super::services::{Dimensions, MetricOwner, ResourceIndex, Service};

/// The number of concurrent requests per job.
const MAX_CONCURRENCY: usize = 5;

/// The maximum number of metrics in a `GetMetricData` request.
const MAX_QUERIES_PER_REQUEST: usize = 500;

/// A configured metric.
#[derive(Clone, Debug)]
pub struct Metric {
    pub name: String,
    pub statistics: Vec<String>,
    pub period: Duration,
    pub length: Duration,
    pub delay: Duration,
    /// Whether a missing value is 0.
    pub nil_to_zero: bool,
    /// Whether samples keep their CloudWatch timestamps.
    pub add_timestamp: bool,
}

/// How a job selects its series.
#[derive(Clone, Debug)]
pub enum Source {
    /// By the tags of resources.
    Tagged { service: Service, search: Vec<(String, Regex)>, tags: Vec<String> },
    /// By fixed dimensions.
    Static { name: String, dimensions: Dimensions },
    /// From a whole namespace.
    Namespace(String),
}

/// A configured job.
#[derive(Clone, Debug)]
pub struct Job {
    pub namespace: String,
    pub source: Source,
    pub regions: Vec<String>,
    pub roles: Vec<Role>,
    pub custom_tags: BTreeMap<String, String>,
    pub metrics: Vec<Metric>,
    /// If not empty, only metrics with exactly these dimensions are used.
    pub dimensions: Vec<String>,
    pub recently_active_only: bool,
}

/// A label's prefix, name and value.
type Label = (&'static str, String, String);

/// A series with its value.
#[derive(Clone, Debug)]
pub struct Series {
    pub namespace: String,
    pub metric: String,
    pub statistic: String,
    pub labels: Vec<Label>,
    pub value: f64,
    /// The CloudWatch timestamp in milliseconds, if it is kept.
    pub time: Option<i64>,
}

/// A series whose value has yet to be fetched.
struct SeriesQuery<'a> {
    metric: &'a Metric,
    statistic: &'a str,
    dimensions: Dimensions,
    labels: Vec<Label>,
}

impl Job {
    pub async fn run(&self, aws: &Aws, scope: &RegionRole) -> Result<Vec<Series>, ClassifiedError> {
        let account = aws.account(&scope.role).await?;
        let mut common_labels: Vec<Label> =
            vec![("", "region".to_owned(), scope.region.clone()), ("", "account_id".to_owned(), account.id)];
        common_labels.push(("", "account_alias".to_owned(), account.alias));
        common_labels
            .extend(self.custom_tags.iter().map(|(name, value)| ("custom_tag", name.clone(), value.clone())));
        let mut all_series = Vec::new();
        let series_queries = match &self.source {
            Source::Tagged { service, search, tags } => {
                let resources = self.resources(aws, scope, service, search).await?;
                if resources.is_empty() && service.has_resources() {
                    return Ok(all_series); // no resource matches; avoid billed queries for others
                }
                all_series.extend(resources.iter().map(|resource| self.info_series(resource)));
                let resource_index = ResourceIndex::new(service, &resources);
                self.list_queries(aws, scope, |dimensions| match resource_index.lookup(dimensions) {
                    MetricOwner::Resource(resource) => {
                        Some(with_name_label(&resource.arn, tag_labels(resource, tags)))
                    }
                    MetricOwner::WholeService => Some(with_name_label("global", Vec::new())),
                    MetricOwner::Undiscovered => None,
                })
                .await
            }
            Source::Namespace(name) => {
                self.list_queries(aws, scope, |_| Some(with_name_label(name, Vec::new()))).await
            }
            Source::Static { name, dimensions } => {
                let series_queries =
                    |metric| series_queries(metric, dimensions, &with_name_label(name, Vec::new()));
                self.metrics.iter().flat_map(series_queries).collect()
            }
        };
        let windows = windows(series_queries, self.is_static());
        let requests = windows
            .iter()
            .flat_map(|(window, series_queries)| {
                series_queries.chunks(MAX_QUERIES_PER_REQUEST).map(move |chunk| (window, chunk))
            })
            .map(|(window, chunk)| self.fetch_values(aws, scope, window, chunk, &common_labels));
        all_series.extend(self.run_requests(aws, requests.collect()).await);
        Ok(all_series)
    }

    fn is_static(&self) -> bool {
        matches!(self.source, Source::Static { .. })
    }

    /// Runs requests concurrently and merges their results. Failures are recorded and do not affect the
    /// others.
    async fn run_requests<T>(
        &self,
        aws: &Aws,
        requests: Vec<impl Future<Output = Result<Vec<T>, ClassifiedError>>>,
    ) -> Vec<T> {
        let mut responses = stream::iter(requests).buffered(MAX_CONCURRENCY);
        let mut results = Vec::new();
        while let Some(response) = responses.next().await {
            match response {
                Ok(items) => results.extend(items),
                Err(error) => aws.errors.lock().push(error.context(&self.namespace)),
            }
        }
        results
    }

    /// Lists the resources whose tags match.
    async fn resources(
        &self,
        aws: &Aws,
        scope: &RegionRole,
        service: &Service,
        search: &[(String, Regex)],
    ) -> Result<Vec<Resource>, ClassifiedError> {
        let names: Vec<String> = search.iter().map(|(name, _)| name.clone()).collect();
        let mut resources = lookups::extra_resources(aws, scope, &service.namespace).await?;
        if !service.resource_types.is_empty() {
            resources.extend(aws.resources(scope, &service.resource_types, &names).await?);
        }
        resources.retain(|resource| {
            search.iter().all(|(name, pattern)| {
                resource.tags.iter().any(|(tag, value)| tag == name && pattern.is_match(value))
            })
        });
        lookups::rename_resources(aws, scope, &service.namespace, resources).await
    }

    /// Builds the info series that exposes a resource's tags.
    fn info_series(&self, resource: &Resource) -> Series {
        let tags = resource.tags.iter().map(|(name, value)| ("tag", name.clone(), value.clone())).collect();
        Series {
            namespace: self.namespace.clone(),
            metric: "info".to_owned(),
            statistic: String::new(),
            labels: with_name_label(&resource.arn, tags),
            value: 0.0,
            time: None,
        }
    }

    /// Lists the series of the configured metrics. `labels` returns a series' resource labels, or `None` to
    /// skip it.
    async fn list_queries(
        &self,
        aws: &Aws,
        scope: &RegionRole,
        labels: impl Fn(&Dimensions) -> Option<Vec<Label>>,
    ) -> Vec<SeriesQuery<'_>> {
        let requests = self.metrics.iter().map(|metric| self.list_metric_series(aws, scope, metric));
        let listed_series = self.run_requests(aws, requests.collect()).await;
        let to_queries = |(metric, dimensions): (_, Dimensions)| {
            labels(&dimensions).map(|labels| series_queries(metric, &dimensions, &labels))
        };
        listed_series.into_iter().filter_map(to_queries).flatten().collect()
    }

    /// Lists the series of a metric.
    async fn list_metric_series<'a>(
        &self,
        aws: &Aws,
        scope: &RegionRole,
        metric: &'a Metric,
    ) -> Result<Vec<(&'a Metric, Dimensions)>, ClassifiedError> {
        let mut request = json!({"Namespace": self.namespace, "MetricName": metric.name});
        if self.recently_active_only {
            request["RecentlyActive"] = json!("PT3H");
        }
        let pages = aws.json_pages(Api::CloudWatch, scope, "ListMetrics", request, "NextToken").await?;
        let results = pages.iter().filter_map(|page| page["Metrics"].as_array()).flatten().map(dimensions);
        let has_required_dimensions = |dimensions: &Dimensions| {
            self.dimensions.is_empty()
                || self.dimensions.len() == dimensions.len()
                    && dimensions.iter().all(|(name, _)| self.dimensions.contains(name))
        };
        Ok(results.filter(has_required_dimensions).map(|dimensions| (metric, dimensions)).collect())
    }

    /// Fetches the newest value of each series. As in the reference exporter, the `Average` of a static job
    /// is the mean of all values in the window instead.
    async fn fetch_values(
        &self,
        aws: &Aws,
        scope: &RegionRole,
        window: &Window,
        series_queries: &[SeriesQuery<'_>],
        common_labels: &[Label],
    ) -> Result<Vec<Series>, ClassifiedError> {
        let query = |(index, series): (usize, &SeriesQuery<'_>)| {
            let dimensions: Value =
                series.dimensions.iter().map(|(name, value)| json!({"Name": name, "Value": value})).collect();
            let metric = json!({"Namespace": self.namespace, "MetricName": series.metric.name, "Dimensions": dimensions});
            let stat = json!({"Metric": metric, "Period": window.period.as_secs(), "Stat": series.statistic});
            json!({"Id": format!("id_{index}"), "MetricStat": stat, "ReturnData": true})
        };
        aws.billed_metrics.fetch_add(series_queries.len() as u64, Ordering::Relaxed);
        let queries: Value = series_queries.iter().enumerate().map(query).collect();
        let (start, end) = window.range_at(SystemTime::now());
        let request = json!({"MetricDataQueries": queries, "StartTime": start, "EndTime": end, "ScanBy": "TimestampDescending"});
        let pages = aws.json_pages(Api::CloudWatch, scope, "GetMetricData", request, "NextToken").await?;
        // The values and their times, newest first. A series may continue on the next page.
        let mut points_by_id: BTreeMap<usize, Vec<(f64, f64)>> = BTreeMap::new();
        for result in pages.iter().filter_map(|page| page["MetricDataResults"].as_array()).flatten() {
            let id = result["Id"].as_str().and_then(|id| id.strip_prefix("id_")?.parse().ok());
            let numbers = |name: &str| -> Vec<f64> {
                result[name].as_array().into_iter().flatten().filter_map(Value::as_f64).collect()
            };
            if let Some(id) = id {
                let points = numbers("Values").into_iter().zip(numbers("Timestamps"));
                points_by_id.entry(id).or_default().extend(points);
            }
        }
        let series = |(index, points): (usize, Vec<(f64, f64)>)| {
            let SeriesQuery { metric, statistic, dimensions, labels } = series_queries.get(index)?;
            let mut value = points.first().copied();
            if self.is_static() && *statistic == "Average" {
                let sum: f64 = points.iter().map(|point| point.0).sum();
                value = value.map(|(_, time)| (sum / points.len() as f64, time));
            }
            // Static jobs export only series that have a value, as in the reference exporter.
            if value.is_none() && (metric.add_timestamp || self.is_static()) {
                return None;
            }
            let missing = if metric.nil_to_zero { 0.0 } else { f64::NAN };
            let dimensions =
                dimensions.iter().map(|(name, value)| ("dimension", name.clone(), value.clone()));
            Some(Series {
                namespace: self.namespace.clone(),
                metric: metric.name.clone(),
                statistic: (*statistic).to_owned(),
                labels: labels
                    .iter()
                    .cloned()
                    .chain(dimensions)
                    .chain(common_labels.iter().cloned())
                    .collect(),
                value: value.map_or(missing, |(value, _)| value),
                time: value.filter(|_| metric.add_timestamp).map(|(_, time)| (time * 1000.0) as i64),
            })
        };
        Ok(points_by_id.into_iter().filter_map(series).collect())
    }
}

fn with_name_label(name: &str, mut labels: Vec<Label>) -> Vec<Label> {
    labels.insert(0, ("", "name".to_owned(), name.to_owned()));
    labels
}

fn tag_labels(resource: &Resource, exported_tags: &[String]) -> Vec<Label> {
    let tags = resource.tags.iter().filter(|(name, _)| exported_tags.contains(name));
    tags.map(|(name, value)| ("tag", name.clone(), value.clone())).collect()
}

fn series_queries<'a>(metric: &'a Metric, dimensions: &Dimensions, labels: &[Label]) -> Vec<SeriesQuery<'a>> {
    let to_query = |statistic: &'a String| SeriesQuery {
        metric,
        statistic,
        dimensions: dimensions.clone(),
        labels: labels.to_vec(),
    };
    metric.statistics.iter().map(to_query).collect()
}

fn dimensions(metric: &Value) -> Dimensions {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let dimensions = metric["Dimensions"].as_array().into_iter().flatten();
    dimensions.map(|dimension| (text(&dimension["Name"]), text(&dimension["Value"]))).collect()
}

/// The time range of a query.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Window {
    period: Duration,
    delay: Duration,
    length: Duration,
}

impl Window {
    /// Returns the start and end in Unix seconds. Aligning to the period makes the query cheaper and yields
    /// complete data points.
    fn range_at(&self, now: SystemTime) -> (u64, u64) {
        let now = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let period = self.period.as_secs().max(1);
        let end = (now / period * period).saturating_sub(self.delay.as_secs());
        (end.saturating_sub(self.length.as_secs()), end)
    }
}

/// Groups series by window, because a request has only one. Unless `keeps_lengths` is set, series that
/// differ only in length share the longest window.
fn windows(series_queries: Vec<SeriesQuery<'_>>, keeps_lengths: bool) -> Vec<(Window, Vec<SeriesQuery<'_>>)> {
    let mut windows: Vec<(Window, Vec<SeriesQuery<'_>>)> = Vec::new();
    for query in series_queries {
        let Metric { period, delay, length, .. } = *query.metric;
        match windows.iter_mut().find(|(window, _)| {
            window.period == period && window.delay == delay && (!keeps_lengths || window.length == length)
        }) {
            Some((window, window_queries)) => {
                window.length = window.length.max(length);
                window_queries.push(query);
            }
            None => windows.push((Window { period, delay, length }, vec![query])),
        }
    }
    windows
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn window_is_aligned_to_the_period() {
        let seconds = Duration::from_secs;
        let window = Window { period: seconds(300), delay: seconds(60), length: seconds(600) };
        assert_eq!(window.range_at(UNIX_EPOCH + seconds(3_599)), (2_640, 3_240));
    }
}
