//! What `prometheus.exporter.cloudwatch` takes.

use std::collections::BTreeMap;
use std::time::Duration;

use model::re2;
use syntax::Block;

use super::jobs::{Job, Metric as Wanted, Source};
use super::services::Service;

/// The period and length of metrics that have none.
const PERIOD: Duration = Duration::from_secs(300);
/// How far back to look at least: CloudWatch has most values after some minutes only, and a missing one shows
/// as 0 (<https://github.com/grafana/alloy/issues/1850>).
const LATE: Duration = Duration::from_secs(300);

/// Exports metrics of Amazon CloudWatch. Credentials are those that AWS' own tools find.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// The region of the Security Token Service, which tells the account.
    #[syntax(required)]
    pub sts_region: String,
    /// Has no effect.
    #[syntax(default = true)]
    pub aws_sdk_version_v2: bool,
    /// Whether AWS' endpoints are the usual ones, not those for FIPS.
    #[syntax(default = true)]
    pub fips_disabled: bool,
    /// Has no effect.
    pub debug: bool,
    /// Tags of resources that become labels of their metrics, by namespace.
    pub discovery_exported_tags: BTreeMap<String, Vec<String>>,
    /// Whether names of dimensions and tags are written with small letters and underscores.
    pub labels_snake_case: bool,
    /// Finds the resources of a service by their tags, and their metrics.
    #[syntax(block)]
    pub discovery: Vec<Discovery>,
    /// Metrics with fixed dimensions.
    #[syntax(block, name = "static")]
    pub fixed: Vec<Fixed>,
    /// Metrics of a namespace of one's own.
    #[syntax(block)]
    pub custom_namespace: Vec<Custom>,
    /// Asking at intervals of one's own, as each question costs money.
    #[syntax(block)]
    pub decoupled_scraping: Decoupled,
}

/// Asking at intervals of one's own.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Decoupled {
    /// Whether AWS is queried in the background, and scrapes return the latest result. In a cluster, a node
    /// queries AWS only while its exporter is being scraped.
    pub enabled: bool,
    /// How often to look.
    #[syntax(default = Duration::from_secs(300))]
    pub scrape_interval: Duration,
}

/// Where and as whom to ask.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Where {
    /// The regions.
    #[syntax(required)]
    pub regions: Vec<String>,
    /// Roles to take on, one after the other; without any, the credentials themselves count.
    #[syntax(block)]
    pub role: Vec<Role>,
    /// Labels of all its series, as `custom_tag_NAME`.
    pub custom_tags: BTreeMap<String, String>,
    /// Which metrics.
    #[syntax(block)]
    pub metric: Vec<Metric>,
    /// How long the time is that one value stands for; 5 minutes if none is given.
    pub period: Duration,
    /// How far back to look for the newest value. If none is given, the period, and 5 minutes at least.
    pub length: Duration,
    /// How long ago the newest value is.
    pub delay: Duration,
    /// Whether a missing value is 0.
    pub nil_to_zero: Option<bool>,
}

/// A role to take on.
#[derive(Block, Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Role {
    /// Its ARN.
    #[syntax(required)]
    pub role_arn: String,
    /// The external ID that it asks for.
    pub external_id: String,
}

/// The resources of a service.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Discovery {
    /// The namespace, such as `AWS/EC2`.
    #[syntax(required, name = "type")]
    pub kind: String,
    /// Where and as whom.
    #[syntax(squash)]
    pub place: Where,
    /// Finds resources only whose tags match these expressions.
    pub search_tags: BTreeMap<String, String>,
    /// Finds metrics with exactly these dimensions only.
    pub dimension_name_requirements: Vec<String>,
    /// Finds metrics only that had a value in the last three hours.
    pub recently_active_only: bool,
    /// Whether values keep CloudWatch's time.
    pub add_cloudwatch_timestamp: bool,
}

/// Metrics with fixed dimensions.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Fixed {
    /// The label `name`.
    #[syntax(label)]
    pub name: String,
    /// The namespace.
    #[syntax(required)]
    pub namespace: String,
    /// The dimensions.
    #[syntax(required)]
    pub dimensions: BTreeMap<String, String>,
    /// Where and as whom.
    #[syntax(squash)]
    pub place: Where,
}

/// Metrics of a namespace of one's own.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Custom {
    /// The label `name`.
    #[syntax(label)]
    pub name: String,
    /// The namespace.
    #[syntax(required)]
    pub namespace: String,
    /// Where and as whom.
    #[syntax(squash)]
    pub place: Where,
    /// Finds metrics with exactly these dimensions only.
    pub dimension_name_requirements: Vec<String>,
    /// Finds metrics only that had a value in the last three hours.
    pub recently_active_only: bool,
    /// Whether values keep CloudWatch's time.
    pub add_cloudwatch_timestamp: bool,
}

/// A metric.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Metric {
    /// Its name in CloudWatch.
    #[syntax(required)]
    pub name: String,
    /// `Average`, `Sum`, `Maximum`, `Minimum`, `SampleCount`, `p99` …
    #[syntax(required)]
    pub statistics: Vec<String>,
    /// As in the block around it.
    pub period: Duration,
    /// As in the block around it.
    pub length: Duration,
    /// As in the block around it.
    pub nil_to_zero: Option<bool>,
    /// As in the block around it.
    pub add_cloudwatch_timestamp: Option<bool>,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        if self.decoupled_scraping.scrape_interval.is_zero() {
            return Err("decoupled_scraping scrape_interval must be greater than 0".to_owned());
        }
        self.jobs().map(drop)
    }

    /// What is to be done.
    pub(super) fn jobs(&self) -> Result<Vec<Job>, String> {
        let tags = |namespace: &str| -> Vec<String> {
            let given = self.discovery_exported_tags.iter();
            let mut own = given
                .filter(|(name, _)| Service::find(name).is_some_and(|known| known.namespace == namespace));
            own.next().map(|(_, tags)| tags.clone()).unwrap_or_default()
        };
        let discoveries = self.discovery.iter().map(|block| {
            let service = Service::find(&block.kind)
                .ok_or_else(|| format!("discovery type {:?} is no namespace that is known", block.kind))?;
            let tags = tags(&service.namespace);
            let mut search = Vec::new();
            for (name, pattern) in &block.search_tags {
                let pattern = re2::translate(pattern).and_then(|pattern| pattern.compile());
                let pattern = pattern.map_err(|error| format!("search_tags {name}: {error}"))?;
                search.push((name.clone(), pattern));
            }
            let namespace = service.namespace.clone();
            let source = Source::Tagged { service, search, tags };
            let job = block.place.job(namespace, source, block.add_cloudwatch_timestamp)?;
            Ok(Job {
                dimensions: block.dimension_name_requirements.clone(),
                only_active: block.recently_active_only,
                ..job
            })
        });
        let fixed = self.fixed.iter().map(|block| {
            let namespace =
                Service::find(&block.namespace).map_or(block.namespace.clone(), |known| known.namespace);
            let dimensions = block.dimensions.clone().into_iter().collect();
            block.place.job(namespace, Source::Fixed { name: block.name.clone(), dimensions }, false)
        });
        let custom = self.custom_namespace.iter().map(|block| {
            let source = Source::Named(block.name.clone());
            let job = block.place.job(block.namespace.clone(), source, block.add_cloudwatch_timestamp)?;
            Ok(Job {
                dimensions: block.dimension_name_requirements.clone(),
                only_active: block.recently_active_only,
                ..job
            })
        });
        discoveries.chain(fixed).chain(custom).collect()
    }
}

impl Where {
    fn job(&self, namespace: String, source: Source, keeps_time: bool) -> Result<Job, String> {
        if self.regions.is_empty() || self.metric.is_empty() {
            return Err(format!("{namespace}: regions and metric must have one each at least"));
        }
        let or = |given: Duration, other: Duration| if given.is_zero() { other } else { given };
        let metric = |metric: &Metric| {
            let period = or(or(metric.period, self.period), PERIOD);
            let length = or(or(metric.length, self.length), period.max(LATE));
            if length < period {
                return Err(format!("{namespace} {}: length must not be less than period", metric.name));
            }
            Ok(Wanted {
                name: metric.name.clone(),
                statistics: metric.statistics.clone(),
                period,
                length,
                delay: self.delay,
                or_zero: metric.nil_to_zero.or(self.nil_to_zero).unwrap_or(true),
                keeps_time: metric.add_cloudwatch_timestamp.unwrap_or(keeps_time),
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
            only_active: false,
        })
    }
}
