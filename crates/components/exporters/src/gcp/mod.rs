//! `prometheus.exporter.gcp`: exposes Google Cloud Monitoring metrics with the names of stackdriver_exporter.
//!
//! The API is described at <https://cloud.google.com/monitoring/api/ref_v3/rest>.

mod series;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use component::exporter::{Exporter, Families, Kind, Points, Scrape};
use component::{BuildError, ClassifiedError, Setup, StateLimit};
use futures_util::future::join_all;
use futures_util::{Stream, StreamExt as _};
use jiff::Timestamp;
use net::{ClientOptions, CloudAuthConfig, GoogleIamConfig};
use parking_lot::Mutex;
use serde_json::Value;
use syntax::Block;

use self::series::{Deltas, Series};
use crate::cloud_api::{CloudApi, LabelMap, MAX_PAGES, SeriesSet, items, run_queries, text};

/// The number of points per page. The API's default of 100,000 can exceed the response size limit.
const PAGE_SIZE: &str = "10000";
/// The maximum number of concurrent requests for one project. At 300 ms each, they stay below the default
/// quota of 6,000 per minute.
const PROJECT_CONCURRENCY: usize = 25;

/// Exposes metrics from Google Cloud Monitoring. The component uses Application Default Credentials: the file
/// named by `GOOGLE_APPLICATION_CREDENTIALS`, the `gcloud` credentials or the machine's service account.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(warnings = "Arguments::warnings")]
pub struct Arguments {
    /// IDs of the projects to query.
    #[syntax(required)]
    pub project_ids: Vec<String>,
    /// Prefixes of the metric types to query, such as `pubsub.googleapis.com/subscription`.
    #[syntax(required)]
    pub metrics_prefixes: Vec<String>,
    /// Filters in the form `PREFIX:FILTER`. Each restricts the series of the metric types with that prefix.
    pub extra_filters: Vec<String>,
    /// Length of the time range in which to look for points.
    #[syntax(default = Duration::from_secs(300))]
    pub request_interval: Duration,
    /// How far to move the time range into the past.
    pub request_offset: Duration,
    /// Whether to also move the time range into the past by each metric's documented ingestion delay.
    pub ingest_delay: bool,
    /// Whether to omit the series of other projects in a project's metrics scope.
    pub drop_delegated_projects: bool,
    /// Timeout of each API request. The scrape timeout also applies.
    #[syntax(default = Duration::from_secs(15))]
    pub gcp_client_timeout: Duration,
}

impl Arguments {
    fn warnings(&self) -> Vec<(&'static str, String)> {
        crate::lenient::warnings(self.validate())
    }

    fn validate(&self) -> Result<(), String> {
        if self.project_ids.is_empty() || self.metrics_prefixes.is_empty() {
            return Err("project_ids and metrics_prefixes must each have at least one item".to_owned());
        }
        for filter in &self.extra_filters {
            let Some((prefix, _)) = filter.split_once(':') else {
                return Err(format!("extra_filters: {filter:?} must have the form PREFIX:FILTER"));
            };
            if !self.metrics_prefixes.iter().any(|selected| selected.starts_with(prefix)) {
                return Err(format!(
                    "extra_filters: no item of metrics_prefixes starts with {prefix:?}; add one or \
                     remove the filter"
                ));
            }
        }
        Ok(())
    }
}

/// The `prometheus.exporter.gcp` component.
pub struct Gcp {
    arguments: Arguments,
    api: CloudApi,
    projects: Vec<Project>,
    limit: StateLimit,
}

#[derive(Default)]
struct Project {
    id: String,
    calls: AtomicU64,
    scrapes: AtomicU64,
    errors: AtomicU64,
    deltas: Mutex<Deltas>,
}

/// How the queries of one project ended.
struct ProjectResult {
    /// The first error.
    error: Option<ClassifiedError>,
    duration: Duration,
}

impl Exporter for Gcp {
    const NAME: &'static str = "prometheus.exporter.gcp";
    type Arguments = Arguments;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        arguments.validate().map_err(BuildError::new)?;
        let cloud =
            CloudAuthConfig { google_iam: Some(GoogleIamConfig::default()), ..CloudAuthConfig::default() };
        let google_scope = "https://www.googleapis.com/auth/monitoring.read";
        let options = ClientOptions { google_scope, ..ClientOptions::default() };
        let (url, role) = ("https://monitoring.googleapis.com", "roles/monitoring.viewer");
        let api = CloudApi::new(url, &cloud, options, arguments.gcp_client_timeout, role);
        let project = |id: &String| Project { id: id.clone(), ..Project::default() };
        Ok(Self {
            arguments: arguments.clone(),
            api: api.map_err(BuildError::new)?,
            projects: arguments.project_ids.iter().map(project).collect(),
            limit: StateLimit::new(setup, "delta_series", 16)?.losing(self_metrics::items::SAMPLES),
        })
    }

    async fn collect(&self, scrape: &Scrape, families: &mut Families) -> Result<(), ClassifiedError> {
        let output = Mutex::new(SeriesSet::default());
        let started = Instant::now();

        let mut collections = Vec::new();
        for project in &self.projects {
            collections.push(self.collect_project(project, scrape.deadline, &output));
        }
        let results = join_all(collections).await;

        // Several projects can have a total for the same series. A fixed order always exposes the same one.
        for (project, result) in self.projects.iter().zip(results) {
            let mut series = output.lock();
            project.deltas.lock().write(started, &mut series);
            project.write_status(&result, &mut series);
            if let Some(error) = result.error {
                families.report_error(error);
            }
        }
        Ok(output.into_inner().write(families)?)
    }
}

impl Gcp {
    /// Queries all selected metrics. An error does not stop other queries.
    async fn collect_project(
        &self,
        project: &Project,
        deadline: Instant,
        output: &Mutex<SeriesSet>,
    ) -> ProjectResult {
        let started = Instant::now();

        let descriptors = Mutex::new(BTreeMap::new());
        let mut listings = Vec::new();
        for prefix in &self.arguments.metrics_prefixes {
            listings.push(self.list_descriptors(project, prefix, deadline, &descriptors));
        }
        let listing_error = first_error(run_queries(listings, PROJECT_CONCURRENCY)).await;

        let descriptors = descriptors.into_inner();
        let mut queries = Vec::new();
        for descriptor in descriptors.values() {
            queries.push(self.collect_metric(project, descriptor, deadline, output));
        }
        let query_error = first_error(run_queries(queries, PROJECT_CONCURRENCY)).await;

        ProjectResult { error: listing_error.or(query_error), duration: started.elapsed() }
    }

    /// Adds the descriptors of the metric types with a prefix, by their type.
    async fn list_descriptors(
        &self,
        project: &Project,
        prefix: &str,
        deadline: Instant,
        descriptors: &Mutex<BTreeMap<String, Value>>,
    ) -> Result<(), ClassifiedError> {
        let filter = self.filter(project, &format!("metric.type = starts_with({prefix:?})"));
        let mut add = |descriptor: &Value| {
            descriptors.lock().insert(text(&descriptor["type"]).to_owned(), descriptor.clone());
        };
        self.list(project, "metricDescriptors", &[("filter", filter.as_str())], deadline, &mut add).await
    }

    async fn collect_metric(
        &self,
        project: &Project,
        descriptor: &Value,
        deadline: Instant,
        output: &Mutex<SeriesSet>,
    ) -> Result<(), ClassifiedError> {
        output.lock().check()?;

        let arguments = &self.arguments;
        let metric_type = text(&descriptor["type"]);
        let mut filter = self.filter(project, &format!("metric.type={metric_type:?}"));
        for extra in &arguments.extra_filters {
            if let Some((prefix, condition)) = extra.split_once(':')
                && !prefix.is_empty()
                && metric_type.starts_with(prefix)
            {
                filter = format!("{filter} AND ({condition})");
            }
        }
        let mut offset = arguments.request_offset;
        if arguments.ingest_delay {
            let delay = syntax::parse_duration(text(&descriptor["metadata"]["ingestDelay"]));
            offset = offset.saturating_add(delay.unwrap_or_default());
        }
        let now = Timestamp::now();
        let ago = |duration: Duration| now.checked_sub(duration).unwrap_or(Timestamp::UNIX_EPOCH).to_string();
        let (start, end) = (ago(offset.saturating_add(arguments.request_interval)), ago(offset));
        let parameters = [
            ("filter", filter.as_str()),
            ("interval.startTime", start.as_str()),
            ("interval.endTime", end.as_str()),
            ("pageSize", PAGE_SIZE),
        ];
        // The points of a series can continue on the next page, so a series is complete only when another
        // one starts.
        let mut pending: Option<Series> = None;
        let finish = |series: Series| {
            let is_delegated = series.labels.get("project_id").is_some_and(|id| *id != project.id);
            if arguments.drop_delegated_projects && is_delegated {
                return;
            }
            if series.is_delta {
                project.deltas.lock().add(series, &self.limit);
            } else {
                series.write_newest(&mut output.lock());
            }
        };
        let mut add = |value: &Value| {
            let Some(series) = Series::parse(descriptor, value) else { return };
            if let Some(previous) = &mut pending
                && previous.name == series.name
                && previous.labels == series.labels
            {
                previous.points.extend(series.points);
            } else if let Some(previous) = pending.replace(series) {
                finish(previous);
            }
        };
        self.list(project, "timeSeries", &parameters, deadline, &mut add).await?;
        if let Some(series) = pending {
            finish(series);
        }
        Ok(())
    }

    fn filter(&self, project: &Project, condition: &str) -> String {
        if self.arguments.drop_delegated_projects {
            format!("project={:?} AND {condition}", project.id)
        } else {
            condition.to_owned()
        }
    }

    /// Calls `visit` for each item on all pages of a collection.
    async fn list(
        &self,
        project: &Project,
        collection: &str,
        parameters: &[(&str, &str)],
        deadline: Instant,
        visit: &mut (dyn FnMut(&Value) + Send),
    ) -> Result<(), ClassifiedError> {
        let path = format!("/v3/projects/{}/{collection}", project.id);
        let mut token = String::new();
        for _ in 0..MAX_PAGES {
            let url = self.api.url(&path, &[parameters, &[("pageToken", token.as_str())]].concat());
            project.calls.fetch_add(1, Ordering::Relaxed);
            let page = self.api.request(&url, None, deadline).await?;
            for item in items(&page[collection]) {
                visit(item);
            }
            token = text(&page["nextPageToken"]).to_owned();
            if token.is_empty() {
                return Ok(());
            }
        }
        Err(format!("{path}: the list has more than {MAX_PAGES} pages; narrow it with extra_filters").into())
    }
}

/// Waits for all results, and returns the first error.
async fn first_error(results: impl Stream<Item = Result<(), ClassifiedError>>) -> Option<ClassifiedError> {
    results.collect::<Vec<_>>().await.into_iter().find_map(Result::err)
}

impl Project {
    /// Counts a scrape and writes the exporter's own metrics.
    fn write_status(&self, result: &ProjectResult, output: &mut SeriesSet) {
        let has_failed = result.error.is_some();
        self.scrapes.fetch_add(1, Ordering::Relaxed);
        self.errors.fetch_add(u64::from(has_failed), Ordering::Relaxed);
        let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed) as f64;
        for (name, help, value) in [
            ("api_calls_total", "Total number of Cloud Monitoring API calls.", count(&self.calls)),
            ("scrapes_total", "Total number of scrapes.", count(&self.scrapes)),
            ("scrape_errors_total", "Total number of scrapes with an error.", count(&self.errors)),
            ("last_scrape_error", "Whether the last scrape had an error.", f64::from(u8::from(has_failed))),
            ("last_scrape_timestamp", "Unix time of the last scrape.", Timestamp::now().as_second() as f64),
            ("last_scrape_duration_seconds", "Duration of the last scrape.", result.duration.as_secs_f64()),
        ] {
            let kind = if name.ends_with("_total") { Kind::Counter } else { Kind::Gauge };
            let labels = LabelMap::from([("project_id".to_owned(), self.id.clone())]);
            output.insert(
                format!("stackdriver_monitoring_{name}"),
                help,
                kind,
                labels,
                None,
                Points::Single(value),
            );
        }
    }
}

#[cfg(test)]
mod tests;
