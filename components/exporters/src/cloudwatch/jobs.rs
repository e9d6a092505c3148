//! Runs a job: discovers its series and fetches their values.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures_util::{StreamExt as _, stream};
use regex::Regex;
use serde_json::{Value, json};

use super::arguments::Role;
use super::aws::{Api, Aws, Place, Resource};
use super::lookups;
use super::services::{Dimensions, Owner, Owners, Service};

/// The number of concurrent requests per job.
const AT_ONCE: usize = 5;

/// The maximum number of metrics in a `GetMetricData` request.
const A_QUESTION: usize = 500;

/// A configured metric.
#[derive(Clone, Debug)]
pub struct Metric {
    pub name: String,
    pub statistics: Vec<String>,
    pub period: Duration,
    pub length: Duration,
    pub delay: Duration,
    /// Whether a missing value is 0.
    pub or_zero: bool,
    /// Whether samples keep their CloudWatch timestamps.
    pub keeps_time: bool,
}

/// How a job selects its series.
#[derive(Clone, Debug)]
pub enum Source {
    /// By the tags of resources.
    Tagged { service: Service, search: Vec<(String, Regex)>, tags: Vec<String> },
    /// By fixed dimensions.
    Fixed { name: String, dimensions: Dimensions },
    /// From a whole namespace.
    Named(String),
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
    pub only_active: bool,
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
struct Asked<'a> {
    metric: &'a Metric,
    statistic: &'a str,
    dimensions: Dimensions,
    labels: Vec<Label>,
}

impl Job {
    pub async fn run(&self, aws: &Aws, place: &Place) -> Result<Vec<Series>, String> {
        let account = aws.account(&place.role).await?;
        let mut common: Vec<Label> =
            vec![("", "region".to_owned(), place.region.clone()), ("", "account_id".to_owned(), account.id)];
        common.push(("", "account_alias".to_owned(), account.alias));
        common
            .extend(self.custom_tags.iter().map(|(name, value)| ("custom_tag", name.clone(), value.clone())));
        let mut found = Vec::new();
        let asked = match &self.source {
            Source::Tagged { service, search, tags } => {
                let resources = self.resources(aws, place, service, search).await?;
                if resources.is_empty() && service.has_resources() {
                    return Ok(found); // no resource matches; avoid billed queries for others
                }
                found.extend(resources.iter().map(|resource| self.info(resource)));
                let owners = Owners::new(service, &resources);
                self.listed(aws, place, |dimensions| match owners.of(dimensions) {
                    Owner::One(resource) => Some(named(&resource.arn, tags_of(resource, tags))),
                    Owner::Nobody => Some(named("global", Vec::new())),
                    Owner::Other => None,
                })
                .await
            }
            Source::Named(name) => self.listed(aws, place, |_| Some(named(name, Vec::new()))).await,
            Source::Fixed { name, dimensions } => {
                let asked = |metric| asked(metric, dimensions, &named(name, Vec::new()));
                self.metrics.iter().flat_map(asked).collect()
            }
        };
        let windows = windows(asked);
        let questions = windows
            .iter()
            .flat_map(|(window, asked)| asked.chunks(A_QUESTION).map(move |some| (window, some)))
            .map(|(window, some)| self.values(aws, place, window, some, &common));
        found.extend(self.answers(aws, questions.collect()).await);
        Ok(found)
    }

    /// Runs requests concurrently and merges their results. Failures are recorded and do not affect the
    /// others.
    async fn answers<T>(
        &self,
        aws: &Aws,
        questions: Vec<impl Future<Output = Result<Vec<T>, String>>>,
    ) -> Vec<T> {
        let (mut answers, mut found) = (stream::iter(questions).buffered(AT_ONCE), Vec::new());
        while let Some(answer) = answers.next().await {
            match answer {
                Ok(more) => found.extend(more),
                Err(error) => aws.troubles.lock().push(format!("{}: {error}", self.namespace)),
            }
        }
        found
    }

    /// Lists the resources whose tags match.
    async fn resources(
        &self,
        aws: &Aws,
        place: &Place,
        service: &Service,
        search: &[(String, Regex)],
    ) -> Result<Vec<Resource>, String> {
        let names: Vec<String> = search.iter().map(|(name, _)| name.clone()).collect();
        let mut resources = lookups::more(aws, place, &service.namespace).await?;
        if !service.kinds.is_empty() {
            resources.extend(aws.resources(place, &service.kinds, &names).await?);
        }
        resources.retain(|resource| {
            search.iter().all(|(name, pattern)| {
                resource.tags.iter().any(|(tag, value)| tag == name && pattern.is_match(value))
            })
        });
        lookups::renamed(aws, place, &service.namespace, resources).await
    }

    /// Builds the info series that exposes a resource's tags.
    fn info(&self, resource: &Resource) -> Series {
        let tags = resource.tags.iter().map(|(name, value)| ("tag", name.clone(), value.clone())).collect();
        Series {
            namespace: self.namespace.clone(),
            metric: "info".to_owned(),
            statistic: String::new(),
            labels: named(&resource.arn, tags),
            value: 0.0,
            time: None,
        }
    }

    /// Lists the series of the configured metrics. `labels` returns a series' resource labels, or `None` to
    /// skip it.
    async fn listed(
        &self,
        aws: &Aws,
        place: &Place,
        labels: impl Fn(&Dimensions) -> Option<Vec<Label>>,
    ) -> Vec<Asked<'_>> {
        let questions = self.metrics.iter().map(|metric| self.known(aws, place, metric));
        let known = self.answers(aws, questions.collect()).await;
        let asked = |(metric, dimensions): (_, Dimensions)| {
            labels(&dimensions).map(|labels| asked(metric, &dimensions, &labels))
        };
        known.into_iter().filter_map(asked).flatten().collect()
    }

    /// Lists the series of a metric.
    async fn known<'a>(
        &self,
        aws: &Aws,
        place: &Place,
        metric: &'a Metric,
    ) -> Result<Vec<(&'a Metric, Dimensions)>, String> {
        let mut question = json!({"Namespace": self.namespace, "MetricName": metric.name});
        if self.only_active {
            question["RecentlyActive"] = json!("PT3H");
        }
        let pages = aws.pages(Api::CloudWatch, place, "ListMetrics", question, "NextToken").await?;
        let found = pages.iter().filter_map(|page| page["Metrics"].as_array()).flatten().map(dimensions);
        let fits = |dimensions: &Dimensions| {
            self.dimensions.is_empty()
                || self.dimensions.len() == dimensions.len()
                    && dimensions.iter().all(|(name, _)| self.dimensions.contains(name))
        };
        Ok(found.filter(fits).map(|dimensions| (metric, dimensions)).collect())
    }

    /// Fetches the newest value of each series.
    async fn values(
        &self,
        aws: &Aws,
        place: &Place,
        window: &Window,
        asked: &[Asked<'_>],
        common: &[Label],
    ) -> Result<Vec<Series>, String> {
        let query = |(at, asked): (usize, &Asked<'_>)| {
            let dimensions: Value =
                asked.dimensions.iter().map(|(name, value)| json!({"Name": name, "Value": value})).collect();
            let metric = json!({"Namespace": self.namespace, "MetricName": asked.metric.name, "Dimensions": dimensions});
            let stat = json!({"Metric": metric, "Period": window.period.as_secs(), "Stat": asked.statistic});
            json!({"Id": format!("id_{at}"), "MetricStat": stat, "ReturnData": true})
        };
        aws.billed.fetch_add(asked.len() as u64, Ordering::Relaxed);
        let queries: Value = asked.iter().enumerate().map(query).collect();
        let (start, end) = window.around(SystemTime::now());
        let question = json!({"MetricDataQueries": queries, "StartTime": start, "EndTime": end, "ScanBy": "TimestampDescending"});
        let pages = aws.pages(Api::CloudWatch, place, "GetMetricData", question, "NextToken").await?;
        // A series may continue on the next page. Its newest value is on the first.
        let mut newest: BTreeMap<usize, Option<(f64, f64)>> = BTreeMap::new();
        for result in pages.iter().filter_map(|page| page["MetricDataResults"].as_array()).flatten() {
            let id = result["Id"].as_str().and_then(|id| id.strip_prefix("id_")?.parse().ok());
            let value = result["Values"][0].as_f64().zip(result["Timestamps"][0].as_f64());
            if let Some(id) = id {
                let known = newest.entry(id).or_default();
                *known = known.or(value);
            }
        }
        let series = |(at, value): (usize, Option<(f64, f64)>)| {
            let Asked { metric, statistic, dimensions, labels } = asked.get(at)?;
            // Static jobs export only series that have a value, as in the reference exporter.
            if value.is_none() && (metric.keeps_time || matches!(self.source, Source::Fixed { .. })) {
                return None;
            }
            let missing = if metric.or_zero { 0.0 } else { f64::NAN };
            let dimensions =
                dimensions.iter().map(|(name, value)| ("dimension", name.clone(), value.clone()));
            Some(Series {
                namespace: self.namespace.clone(),
                metric: metric.name.clone(),
                statistic: (*statistic).to_owned(),
                labels: labels.iter().cloned().chain(dimensions).chain(common.iter().cloned()).collect(),
                value: value.map_or(missing, |(value, _)| value),
                time: value.filter(|_| metric.keeps_time).map(|(_, time)| (time * 1000.0) as i64),
            })
        };
        Ok(newest.into_iter().filter_map(series).collect())
    }
}

fn named(name: &str, mut labels: Vec<Label>) -> Vec<Label> {
    labels.insert(0, ("", "name".to_owned(), name.to_owned()));
    labels
}

fn tags_of(resource: &Resource, wanted: &[String]) -> Vec<Label> {
    let tags = resource.tags.iter().filter(|(name, _)| wanted.contains(name));
    tags.map(|(name, value)| ("tag", name.clone(), value.clone())).collect()
}

fn asked<'a>(metric: &'a Metric, dimensions: &Dimensions, labels: &[Label]) -> Vec<Asked<'a>> {
    let one = |statistic: &'a String| Asked {
        metric,
        statistic,
        dimensions: dimensions.clone(),
        labels: labels.to_vec(),
    };
    metric.statistics.iter().map(one).collect()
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
    fn around(&self, now: SystemTime) -> (u64, u64) {
        let now = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let period = self.period.as_secs().max(1);
        let end = (now / period * period).saturating_sub(self.delay.as_secs());
        (end.saturating_sub(self.length.as_secs()), end)
    }
}

/// Groups series by window, because a request has only one.
fn windows(asked: Vec<Asked<'_>>) -> Vec<(Window, Vec<Asked<'_>>)> {
    let mut windows: Vec<(Window, Vec<Asked<'_>>)> = Vec::new();
    for asked in asked {
        let Metric { period, delay, length, .. } = *asked.metric;
        match windows.iter_mut().find(|(window, _)| window.period == period && window.delay == delay) {
            Some((window, others)) => {
                window.length = window.length.max(length);
                others.push(asked);
            }
            None => windows.push((Window { period, delay, length }, vec![asked])),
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
        assert_eq!(window.around(UNIX_EPOCH + seconds(3_599)), (2_640, 3_240));
    }
}
