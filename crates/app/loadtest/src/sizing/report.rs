//! The result of a sizing, as data and as text.

use std::fmt;
use std::time::Duration;

use serde::Serialize;

use super::caveats::caveats;
use super::experiment::{Moment, Results};
use super::model::{CostModel, Usage};
use super::plan::Plan;
use super::{CLUSTER_NODES, MIB, SizingOptions};
use crate::fleet::{JobId, Traffic};
use crate::report::{columns, short_rate};

/// The rows of the table of jobs. JSON has all.
const MAX_JOB_ROWS: usize = 30;

#[derive(Clone, Debug, Serialize)]
struct JobTraffic {
    #[serde(flatten)]
    id: JobId,
    #[serde(flatten)]
    traffic: Traffic,
}

/// What a configuration needs for a fleet. docs/development/load-test-reports.md describes its JSON.
#[derive(Clone, Debug, Serialize)]
pub struct SizingReport {
    pub(super) fleet: String,
    pub(super) sample: f64,
    predicted: bool,
    targets: f64,
    scraped_series: f64,
    measured: Usage,
    cost: CostModel,
    jobs: Vec<JobTraffic>,
    receiver: Traffic,
    outage_seconds: u64,
    disk_bytes_per_sample: f64,
    deploy: Plan,
    warnings: Vec<String>,
    pub(super) config_notes: Vec<String>,
    pub(super) timeline: Vec<Moment>,
}

/// A heading and its lines.
pub(super) type Section = (String, Vec<String>);

impl SizingReport {
    pub(super) fn new(options: &SizingOptions, results: Results, mut warnings: Vec<String>) -> Self {
        let Results { measured, model, workload, disk_bytes_per_sample, timeline, .. } = results;
        let receiver = workload.total();
        let backlog_bytes =
            options.outage.as_secs_f64() * receiver.samples_per_second * disk_bytes_per_sample;
        let deploy = Plan::new(&model, &workload, backlog_bytes);

        warnings.extend(results.warnings);
        warnings.extend(caveats(options, &workload, &deploy));

        let mut jobs =
            Vec::from_iter(workload.jobs.into_iter().map(|(id, traffic)| JobTraffic { id, traffic }));
        jobs.sort_by(|a, b| b.traffic.series.total_cmp(&a.traffic.series));
        Self {
            fleet: options.fleet.to_string(),
            sample: options.share,
            predicted: options.share < 1.0,
            targets: workload.targets.round(),
            scraped_series: workload.scraped_series.round(),
            measured,
            cost: model,
            jobs,
            receiver,
            outage_seconds: options.outage.as_secs(),
            disk_bytes_per_sample,
            deploy,
            warnings,
            config_notes: options.config.notes.clone(),
            timeline,
        }
    }

    /// Returns values for the Helm chart.
    pub fn helm_values(&self) -> String {
        // A warning can quote a user's text, which must stay within its comment.
        let comment = |warning: &String| {
            format!(
                "# Warning: {}\n",
                warning.replace(|character: char| character.is_whitespace() || character.is_control(), " ")
            )
        };
        let warnings = String::from_iter(self.warnings.iter().map(comment));

        format!("# For {}, {}.\n{warnings}{}", self.fleet, self.basis(), self.deploy.helm_values())
    }

    fn basis(&self) -> String {
        if self.predicted {
            format!("predicted from {} of the fleet", percent(self.sample))
        } else {
            "from a run at full size".to_owned()
        }
    }

    pub(super) fn sections(&self) -> Vec<Section> {
        let basis = self.basis();
        let work = format!("{} scraped series", short_rate(self.scraped_series));

        let mut sections = vec![
            (
                format!("Measured with {} of the fleet", percent(self.sample)),
                columns(&[usage_row(&format!("each of {CLUSTER_NODES} nodes"), self.measured)]),
            ),
            (format!("Cost of {work}, {basis}"), self.cost_lines()),
            (format!("At the receiver, {basis}"), self.job_lines()),
            ("Warnings".to_owned(), self.warnings.clone()),
            (format!("Deploy for {}, {basis}", self.fleet), self.plan_lines()),
        ];
        sections.retain(|(_, lines)| !lines.is_empty());
        sections
    }

    fn cost_lines(&self) -> Vec<String> {
        columns(&[
            usage_row("base, on every node", self.cost.base),
            usage_row("discovery, on every node", self.cost.discovery),
            usage_row("scraping and sending, divided among the nodes", self.cost.divided),
        ])
    }

    fn job_lines(&self) -> Vec<String> {
        let row = |job: &str, writer: &str, traffic: Traffic| {
            let [series, samples, bytes] =
                [traffic.series, traffic.samples_per_second, traffic.bytes_per_second].map(short_rate);
            [
                job.escape_debug().to_string(),
                writer.replace("prometheus.remote_write.", ""),
                series,
                samples,
                bytes,
            ]
        };

        let mut rows = vec![["job", "writer", "series", "samples/s", "bytes/s"].map(str::to_owned)];
        rows.extend(
            self.jobs.iter().take(MAX_JOB_ROWS).map(|job| row(&job.id.job, &job.id.writer, job.traffic)),
        );
        let total = match self.jobs.len().saturating_sub(MAX_JOB_ROWS) {
            0 => "total".to_owned(),
            omitted => format!("total, with {omitted} smaller jobs"),
        };
        rows.push(row(&total, "", self.receiver));
        columns(&rows)
    }

    fn plan_lines(&self) -> Vec<String> {
        let Plan { replicas, max_replicas, memory_mib, cpu_millicores, volume_gib, usual, busiest, .. } =
            self.deploy;
        let outage = model::duration::format(Duration::from_secs(self.outage_seconds));
        let [usual_mib, peak_mib] = [usual, busiest].map(|usage| (usage.memory_bytes / MIB).ceil());
        let [usual_cpu, peak_cpu] = [usual, busiest].map(|usage| (usage.cores * 1000.0).ceil());

        vec![
            format!("replicas    {replicas}"),
            format!("autoscaler  {replicas} to {max_replicas} replicas"),
            format!(
                "memory      {memory_mib}Mi request and limit (predicted use {usual_mib}Mi, up to {peak_mib}Mi after losing a pod)"
            ),
            format!(
                "CPU         {cpu_millicores}m request, no limit (predicted use {usual_cpu}m, {peak_cpu}m after losing a pod)"
            ),
            format!(
                "volume      {volume_gib}Gi per pod for an outage of {outage} ({:.1} bytes per sample)",
                self.disk_bytes_per_sample
            ),
        ]
    }
}

impl fmt::Display for SizingReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.sections()
            .iter()
            .try_for_each(|(heading, lines)| writeln!(f, "\n{heading}\n  {}", lines.join("\n  ")))
    }
}

fn usage_row(name: &str, usage: Usage) -> [String; 3] {
    [name.to_owned(), format!("{:.0} MiB", usage.memory_bytes / MIB), format!("{:.3} cores", usage.cores)]
}

/// Rounds down, so that a share that is reported to fit does fit.
pub(super) fn percent(share: f64) -> String {
    format!("{}%", (share * 10_000.0 + 1e-6).floor() / 100.0)
}
