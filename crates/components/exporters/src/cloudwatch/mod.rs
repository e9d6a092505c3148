//! `prometheus.exporter.cloudwatch`: exports Amazon CloudWatch metrics. Names and labels match
//! `yet-another-cloudwatch-exporter` 0.64, which Alloy 1.18 embeds
//! (<https://github.com/prometheus-community/yet-another-cloudwatch-exporter>).

mod arguments;
mod aws;
mod decoupled;
mod instance;
mod jobs;
mod lookups;
mod names;
mod services;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use cluster::Cluster;
use component::exporter::{Exporter, Families, Scrape};
use component::{BuildError, ClassifiedError, ErrorKind, Setup};
use futures_util::{FutureExt as _, StreamExt as _};

pub use arguments::Arguments;
use arguments::Role;
use aws::{Aws, RegionRole};
use decoupled::{Decoupled, LatestResult};
use jobs::{Job, Series};

use crate::cloud_api::run_queries;

/// The maximum number of jobs that run at once, counting each region and role. Alloy runs all at once. At
/// 300 ms per request, this allows about 1,500 discovery jobs within the default scrape timeout.
const MAX_CONCURRENT_JOBS: usize = 200;

/// The series and errors of one collection.
type CollectionResult = (Vec<Series>, Vec<ClassifiedError>);

/// The component's state.
pub struct CloudWatch {
    jobs: Vec<Job>,
    aws: Aws,
    arguments: Arguments,
    /// `None` if each scrape queries AWS.
    decoupled: Option<Decoupled<CollectionResult>>,
}

impl Exporter for CloudWatch {
    const NAME: &'static str = "prometheus.exporter.cloudwatch";
    type Arguments = Arguments;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let jobs = arguments.jobs().map_err(BuildError::new)?;
        let aws = Aws::new(arguments);
        let decoupled = arguments.decoupled_scraping.enabled.then(|| {
            let cluster = setup.services().get::<Cluster>().as_deref().cloned();
            Decoupled::new(arguments.decoupled_scraping.scrape_interval, cluster, &instance::label(arguments))
        });
        Ok(Self { jobs, aws, arguments: arguments.clone(), decoupled })
    }

    /// A hash of the arguments.
    fn instance(&self, _: &Setup) -> String {
        instance::label(&self.arguments)
    }

    async fn run(&self) -> Result<(), ClassifiedError> {
        let Some(decoupled) = &self.decoupled else { return std::future::pending().await };
        let query = || self.run_jobs(Instant::now() + self.arguments.decoupled_scraping.scrape_interval);
        let render = |result: &CollectionResult| {
            let mut families = Families::default();
            names::write_metrics(&result.0, self.arguments.labels_snake_case, &mut families);
            families.into_text()
        };
        decoupled.run(query, render).await;
        Ok(())
    }

    async fn collect(&self, scrape: &Scrape, out: &mut Families) -> Result<(), ClassifiedError> {
        let latest = match &self.decoupled {
            Some(decoupled) => decoupled.latest(scrape.deadline.into()).await,
            None => LatestResult::Own(Arc::new(self.run_jobs(scrape.deadline).await)),
        };
        match latest {
            LatestResult::Own(result) => {
                let (series, errors) = &*result;
                let duplicates = names::write_metrics(series, self.arguments.labels_snake_case, out);
                self.aws.duplicates.fetch_add(duplicates, Ordering::Relaxed);
                for error in errors {
                    out.report_error(error.clone());
                }
            }
            LatestResult::Copy(text) => out.set_text(text.to_string()),
        }
        self.aws.write_metrics(out);
        Ok(())
    }
}

impl CloudWatch {
    /// Runs all jobs. Failures are recorded and do not affect other jobs.
    async fn run_jobs(&self, deadline: Instant) -> CollectionResult {
        let mut runs = Vec::new();
        for job in &self.jobs {
            for region in &job.regions {
                let scope = |role: &Role| RegionRole { region: region.clone(), role: role.clone() };
                runs.extend(job.roles.iter().map(|role| (job, scope(role))));
            }
        }
        let run = async |(job, scope): (&Job, RegionRole)| {
            let result = tokio::time::timeout_at(deadline.into(), job.run(&self.aws, &scope)).await;
            let result = result.unwrap_or_else(|_| Err(ErrorKind::Timeout.error("job timed out")));
            result.unwrap_or_else(|error| {
                let error = error.context(format_args!("{} in {}", job.namespace, scope.region));
                self.aws.errors.lock().push(error);
                Vec::new()
            })
        };
        let result = run_concurrently(runs.into_iter().map(run).collect()).await;
        (result, std::mem::take(&mut self.aws.errors.lock()))
    }
}

/// Concatenates the results of jobs in the order of the configuration, which selects among duplicate series.
async fn run_concurrently<T, F: Future<Output = Vec<T>>>(jobs: Vec<F>) -> Vec<T> {
    let mut numbered = Vec::new();
    for (number, job) in jobs.into_iter().enumerate() {
        numbered.push(job.map(move |series| (number, series)));
    }

    let results: BTreeMap<usize, Vec<T>> = run_queries(numbered, MAX_CONCURRENT_JOBS).collect().await;
    results.into_values().flatten().collect()
}
