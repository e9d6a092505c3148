//! The arguments of `prometheus.exporter.cloudwatch`.

use std::collections::BTreeMap;
use std::time::Duration;

use model::re2;
use syntax::Block;

use super::jobs::{Job, Metric as Wanted, Source};
use super::services::Service;

/// The default period of a metric.
const DEFAULT_PERIOD: Duration = Duration::from_secs(300);
/// The minimum default length. CloudWatch publishes most values after several minutes, and a missing value is
/// exported as 0 (<https://github.com/grafana/alloy/issues/1850>).
const MIN_DEFAULT_LENGTH: Duration = Duration::from_secs(300);

/// Exports metrics from Amazon CloudWatch. Uses the standard AWS credential sources.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Region of the Security Token Service, which is used to assume roles and to look up the account.
    #[syntax(required)]
    pub sts_region: String,
    /// Has no effect: the exporter calls the AWS APIs directly, without an SDK.
    #[syntax(default = true, ignored)]
    pub aws_sdk_version_v2: bool,
    /// Whether to use the standard AWS endpoints. If false, FIPS endpoints are used.
    #[syntax(default = true)]
    pub fips_disabled: bool,
    /// Has no effect: requests to AWS are not logged.
    #[syntax(ignored)]
    pub debug: bool,
    /// Resource tags to add as labels to discovered metrics, by namespace.
    pub discovery_exported_tags: BTreeMap<String, Vec<String>>,
    /// Whether to convert dimension and tag names to snake case in labels.
    pub labels_snake_case: bool,
    /// Discovers the resources of an AWS service by their tags, and exports their metrics.
    #[syntax(block)]
    pub discovery: Vec<Discovery>,
    /// Exports metrics with fixed dimensions.
    #[syntax(block, name = "static")]
    pub fixed: Vec<StaticJob>,
    /// Discovers and exports metrics in a custom namespace.
    #[syntax(block)]
    pub custom_namespace: Vec<CustomNamespaceJob>,
    /// Queries AWS on a fixed interval instead of on each scrape, which limits API costs.
    #[syntax(block)]
    pub decoupled_scraping: Decoupled,
}

/// Queries AWS on a fixed interval instead of on each scrape, which limits API costs.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Decoupled {
    /// Whether AWS is queried in the background, and scrapes return the latest result. In a cluster, a node
    /// queries AWS only while its exporter is being scraped.
    pub enabled: bool,
    /// Interval between background queries. Must be greater than 0.
    #[syntax(default = Duration::from_secs(300))]
    pub scrape_interval: Duration,
}

/// The regions, roles and metrics to query.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct JobOptions {
    /// AWS regions to query. At least one is required.
    #[syntax(required)]
    pub regions: Vec<String>,
    /// An IAM role to assume. The job runs once per role. Without roles, the credentials are used directly.
    #[syntax(block)]
    pub role: Vec<Role>,
    /// Labels to add to all series of the job, as `custom_tag_NAME`.
    pub custom_tags: BTreeMap<String, String>,
    /// A metric to export. At least one is required.
    #[syntax(block)]
    pub metric: Vec<Metric>,
    /// Aggregation period of each data point. Defaults to 5 minutes.
    pub period: Duration,
    /// How far back to search for the newest data point. Must be at least `period`. Defaults to `period` or 5
    /// minutes, whichever is longer.
    pub length: Duration,
    /// How far to shift the query window into the past.
    pub delay: Duration,
    /// Whether to export a missing value as 0 instead of NaN. Defaults to true.
    pub nil_to_zero: Option<bool>,
}

/// An IAM role to assume.
#[derive(Block, Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Role {
    /// ARN of the role.
    #[syntax(required)]
    pub role_arn: String,
    /// External ID, if the role requires one.
    pub external_id: String,
}

/// Discovers the resources of an AWS service by their tags, and exports their metrics.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Discovery {
    /// CloudWatch namespace of the service, such as `AWS/EC2`.
    #[syntax(required, name = "type")]
    pub kind: String,
    /// The regions, roles and metrics to query.
    #[syntax(squash)]
    pub place: JobOptions,
    /// Map of tag names to regular expressions. Only resources that match all entries are discovered.
    pub search_tags: BTreeMap<String, String>,
    /// If set, only metrics with exactly these dimensions are discovered.
    pub dimension_name_requirements: Vec<String>,
    /// Whether to discover only metrics that had data in the last three hours.
    pub recently_active_only: bool,
    /// Whether to export samples with their CloudWatch timestamps.
    pub add_cloudwatch_timestamp: bool,
}

/// Exports metrics with fixed dimensions.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct StaticJob {
    /// Value of the `name` label.
    #[syntax(label)]
    pub name: String,
    /// CloudWatch namespace of the metrics.
    #[syntax(required)]
    pub namespace: String,
    /// Names and values of the metrics' dimensions.
    #[syntax(required)]
    pub dimensions: BTreeMap<String, String>,
    /// The regions, roles and metrics to query.
    #[syntax(squash)]
    pub place: JobOptions,
}

/// Discovers and exports metrics in a custom namespace.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct CustomNamespaceJob {
    /// Value of the `name` label.
    #[syntax(label)]
    pub name: String,
    /// CloudWatch namespace of the metrics.
    #[syntax(required)]
    pub namespace: String,
    /// The regions, roles and metrics to query.
    #[syntax(squash)]
    pub place: JobOptions,
    /// If set, only metrics with exactly these dimensions are discovered.
    pub dimension_name_requirements: Vec<String>,
    /// Whether to discover only metrics that had data in the last three hours.
    pub recently_active_only: bool,
    /// Whether to export samples with their CloudWatch timestamps.
    pub add_cloudwatch_timestamp: bool,
}

/// A metric to export.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Metric {
    /// Name of the metric in CloudWatch.
    #[syntax(required)]
    pub name: String,
    /// Statistics to export: `Average`, `Sum`, `Maximum`, `Minimum`, `SampleCount`, or percentiles such as
    /// `p99`.
    #[syntax(required)]
    pub statistics: Vec<String>,
    /// Aggregation period of each data point. Defaults to the job's `period`.
    pub period: Duration,
    /// How far back to search for the newest data point. Defaults to the job's `length`.
    pub length: Duration,
    /// Whether to export a missing value as 0 instead of NaN. Defaults to the job's setting.
    pub nil_to_zero: Option<bool>,
    /// Whether to export samples with their CloudWatch timestamps. Defaults to the job's setting.
    pub add_cloudwatch_timestamp: Option<bool>,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        if self.decoupled_scraping.scrape_interval.is_zero() {
            return Err("decoupled_scraping scrape_interval must be greater than 0".to_owned());
        }
        self.jobs().map(drop)
    }

    /// Converts the job blocks to jobs.
    pub(super) fn jobs(&self) -> Result<Vec<Job>, String> {
        let tags = |namespace: &str| -> Vec<String> {
            let configured = self.discovery_exported_tags.iter();
            let mut matching = configured
                .filter(|(name, _)| Service::find(name).is_some_and(|known| known.namespace == namespace));
            matching.next().map(|(_, tags)| tags.clone()).unwrap_or_default()
        };
        let discoveries = self.discovery.iter().map(|block| {
            let service = Service::find(&block.kind)
                .ok_or_else(|| format!("discovery type {:?} is not a known namespace", block.kind))?;
            let tags = tags(&service.namespace);
            let mut search = Vec::new();
            for (name, pattern) in &block.search_tags {
                let pattern = re2::translate(pattern).and_then(|pattern| pattern.compile());
                let pattern = pattern.map_err(|error| format!("search_tags {name}: {error}"))?;
                search.push((name.clone(), pattern));
            }
            let namespace = service.namespace.clone();
            let source = Source::Tagged { service, search, tags };
            let job = block.place.job(namespace, source, Some(block.add_cloudwatch_timestamp))?;
            Ok(Job {
                dimensions: block.dimension_name_requirements.clone(),
                recently_active_only: block.recently_active_only,
                ..job
            })
        });
        let fixed = self.fixed.iter().map(|block| {
            let namespace =
                Service::find(&block.namespace).map_or(block.namespace.clone(), |known| known.namespace);
            let dimensions = block.dimensions.clone().into_iter().collect();
            let source = Source::Static { name: block.name.clone(), dimensions };

            // A `static` block has no `add_cloudwatch_timestamp`; only its metrics do.
            block.place.job(namespace, source, None)
        });
        let custom = self.custom_namespace.iter().map(|block| {
            let source = Source::Namespace(block.name.clone());
            let job =
                block.place.job(block.namespace.clone(), source, Some(block.add_cloudwatch_timestamp))?;
            Ok(Job {
                dimensions: block.dimension_name_requirements.clone(),
                recently_active_only: block.recently_active_only,
                ..job
            })
        });
        discoveries.chain(fixed).chain(custom).collect()
    }
}

impl JobOptions {
    /// Builds a job. `add_timestamp` is the block's `add_cloudwatch_timestamp`, if it has that argument.
    fn job(&self, namespace: String, source: Source, add_timestamp: Option<bool>) -> Result<Job, String> {
        if self.regions.is_empty() || self.metric.is_empty() {
            return Err(format!("{namespace}: at least one region and one metric are required"));
        }
        let non_zero_or = |configured: Duration, fallback: Duration| {
            if configured.is_zero() { fallback } else { configured }
        };
        let metric = |metric: &Metric| {
            let period = non_zero_or(non_zero_or(metric.period, self.period), DEFAULT_PERIOD);
            let length = non_zero_or(non_zero_or(metric.length, self.length), period.max(MIN_DEFAULT_LENGTH));
            if length < period {
                return Err(format!("{namespace} {}: length must not be less than period", metric.name));
            }
            Ok(Wanted {
                name: metric.name.clone(),
                statistics: metric.statistics.clone(),
                period,
                length,
                delay: self.delay,
                nil_to_zero: metric.nil_to_zero.or(self.nil_to_zero).unwrap_or(true),
                add_timestamp: metric.add_cloudwatch_timestamp.or(add_timestamp).unwrap_or(false),
            })
        };
        let metrics = self.metric.iter().map(metric).collect::<Result<_, _>>()?;
        let roles = if self.role.is_empty() { vec![Role::default()] } else { self.role.clone() };
        let (regions, custom_tags) = (self.regions.clone(), self.custom_tags.clone());
        Ok(Job {
            namespace,
            source,
            regions,
            roles,
            custom_tags,
            metrics,
            dimensions: Vec::new(),
            recently_active_only: false,
        })
    }
}
