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

/// What a configuration needs for a fleet. docs/reference/load-test-formats.md#load-test-report describes its
/// JSON.
#[derive(Clone, Debug, Serialize)]
pub struct SizingReport {
    pub(super) config: String,
    /// The day of the run, in UTC.
    pub(super) date: String,
    #[serde(skip)]
    pub(super) is_unoptimized: bool,
    fleet: String,
    sample: f64,
    predicted: bool,
    static_targets: bool,
    targets: f64,
    scraped_series: f64,
    measured: Usage,
    file_backed_bytes: u64,
    cost: CostModel,
    jobs: Vec<JobTraffic>,
    receiver: Traffic,
    outage_seconds: u64,
    disk_bytes_per_sample: f64,
    deploy: Plan,
    pub(super) warnings: Vec<String>,
    pub(super) config_notes: Vec<String>,
    pub(super) timeline: Vec<Moment>,
}

impl SizingReport {
    pub(super) fn new(options: &SizingOptions, results: Results, mut warnings: Vec<String>) -> Self {
        let Results { measured, file_backed_bytes, model, workload, disk_bytes_per_sample, timeline, .. } =
            results;
        let receiver = workload.total();
        let backlog_bytes =
            options.outage.as_secs_f64() * receiver.samples_per_second * disk_bytes_per_sample;
        let deploy = Plan::new(&model, &workload, backlog_bytes);

        warnings.extend(results.warnings);
        warnings.extend(caveats(options, &workload, &deploy));

        let mut jobs =
            Vec::from_iter(workload.jobs.into_iter().map(|(id, traffic)| JobTraffic { id, traffic }));
        jobs.sort_by(|a, b| b.traffic.series.total_cmp(&a.traffic.series));

        let (fleet, sample) = if workload.is_static {
            (count(workload.targets, "static target"), 1.0)
        } else {
            (options.fleet.to_string(), options.share)
        };
        Self {
            config: options.config_name.clone(),
            date: jiff::Timestamp::now().strftime("%Y-%m-%d").to_string(),
            is_unoptimized: options.is_unoptimized,
            fleet,
            sample,
            predicted: sample < 1.0,
            static_targets: workload.is_static,
            targets: workload.targets.round(),
            scraped_series: workload.scraped_series.round(),
            measured,
            file_backed_bytes,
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
        let warnings = self.warnings.iter().map(|warning| format!("# Warning: {}\n", single_line(warning)));
        let warnings = String::from_iter(warnings);

        format!("# For {}.\n# {}\n{warnings}{}", self.scraped(), self.basis(), self.deploy.helm_values())
    }

    /// Describes what the configuration scrapes.
    pub(super) fn scraped(&self) -> String {
        let about = if self.predicted { "about " } else { "" };
        format!("{about}{} with {} series", count(self.targets, "target"), short_rate(self.scraped_series))
    }

    /// Returns a sentence on where those targets come from.
    pub(super) fn basis(&self) -> String {
        let fleet = &self.fleet;

        if self.static_targets {
            "The configuration lists these targets itself. The run simulated them and did not contact them."
                .to_owned()
        } else if self.predicted {
            let sample = percent(self.sample);
            format!("The configuration selects these from {fleet}, as predicted from a run with {sample}.")
        } else {
            format!("The configuration selects these from {fleet}, and the run simulated all of them.")
        }
    }

    /// Returns a sentence on whether the work needs a cluster, if it does not.
    pub(super) fn single_process_note(&self) -> Option<&'static str> {
        self.deploy.one_process_suffices.then_some(match self.deploy.replicas {
            1 => "One process suffices. Use a cluster only if scraping must continue while it is down.",
            _ => "One process would suffice. The others keep scraping when a pod is lost or the fleet grows.",
        })
    }

    /// Returns the name, the value and the reason of each setting.
    pub(super) fn plan_rows(&self) -> [[String; 3]; 4] {
        let Plan { replicas, max_replicas, memory_mib, cpu_millicores, volume_gib, usual, busiest, .. } =
            self.deploy;
        let outage = model::duration::format(Duration::from_secs(self.outage_seconds));
        let [usual_mib, peak_mib] = [usual, busiest].map(|usage| (usage.memory_bytes / MIB).ceil());
        let [usual_cpu, peak_cpu] = [usual, busiest].map(|usage| (usage.cores * 1000.0).ceil());

        let (scaling, memory_peak, cpu_peak) = match replicas {
            1 => ("no autoscaler".to_owned(), format!("up to {peak_mib}Mi"), String::new()),
            _ => (
                format!("autoscaler from {replicas} to {max_replicas}"),
                format!("up to {peak_mib}Mi after losing a pod"),
                format!(", {peak_cpu}m after losing a pod"),
            ),
        };
        let sample_bytes = self.disk_bytes_per_sample;

        [
            ["Replicas".to_owned(), replicas.to_string(), scaling],
            [
                "Memory".to_owned(),
                format!("{memory_mib}Mi"),
                format!("request and limit; predicted use {usual_mib}Mi, {memory_peak}"),
            ],
            [
                "CPU".to_owned(),
                format!("{cpu_millicores}m"),
                format!("request, no limit; predicted use {usual_cpu}m{cpu_peak}"),
            ],
            [
                "Volume".to_owned(),
                format!("{volume_gib}Gi"),
                format!("per pod, for an outage of {outage} at {sample_bytes:.1} bytes per sample"),
            ],
        ]
    }

    /// Returns a sentence that names the measure of memory.
    pub(super) fn memory_note(&self) -> String {
        format!(
            "Memory is anonymous resident memory. RSS, as on the cluster page, also counts {} MiB of the \
             executable, which the kernel can reclaim.",
            self.file_backed_bytes >> 20
        )
    }

    /// Returns the headings and the rows of the table of costs.
    pub(super) fn cost_rows(&self) -> Vec<[String; 3]> {
        let measured =
            format!("Measured on each of {CLUSTER_NODES} nodes, with {} of the load", percent(self.sample));

        vec![
            ["Part", "Memory", "CPU"].map(str::to_owned),
            usage_row("Base, on every node", self.cost.base),
            usage_row("Discovery, on every node", self.cost.discovery),
            usage_row("Scraping and sending, divided among the nodes", self.cost.divided),
            usage_row(&measured, self.measured),
        ]
    }

    /// Returns the headings and the rows of the table of jobs, followed by the total.
    pub(super) fn job_rows(&self) -> Vec<[String; 5]> {
        let row = |job: &str, writer: &str, traffic: Traffic| {
            let [series, samples, bytes] =
                [traffic.series, traffic.samples_per_second, traffic.bytes_per_second].map(short_rate);
            [single_line(job), writer.replace("prometheus.remote_write.", ""), series, samples, bytes]
        };

        let mut rows = vec![["Job", "Writer", "Series", "Samples/s", "Bytes/s"].map(str::to_owned)];
        rows.extend(
            self.jobs.iter().take(MAX_JOB_ROWS).map(|job| row(&job.id.job, &job.id.writer, job.traffic)),
        );
        let total = match self.jobs.len().saturating_sub(MAX_JOB_ROWS) {
            0 => "Total".to_owned(),
            omitted => format!("Total, with {omitted} smaller jobs"),
        };
        rows.push(row(&total, "", self.receiver));
        rows
    }
}

impl fmt::Display for SizingReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut plan = vec![self.basis()];
        plan.extend(self.single_process_note().map(str::to_owned));
        plan.push(String::new());
        plan.extend(self.plan_rows().map(|[name, value, reason]| format!("{name:<8}  {value:>7}  {reason}")));

        let mut costs = columns(&self.cost_rows());
        costs.push(self.memory_note());

        // In a terminal, the result comes last.
        let sections = [
            ("Cost".to_owned(), costs),
            ("At the backend".to_owned(), columns(&self.job_rows())),
            ("Warnings".to_owned(), self.warnings.clone()),
            (format!("Deploy for {}", self.scraped()), plan),
        ];
        for (heading, lines) in sections.iter().filter(|(_, lines)| !lines.is_empty()) {
            writeln!(f, "\n{heading}")?;
            for line in lines {
                let indent = if line.is_empty() { "" } else { "  " };
                writeln!(f, "{indent}{}", single_line(line))?;
            }
        }
        Ok(())
    }
}

/// Keeps a user's text within its line or comment, and its control characters from the terminal.
fn single_line(text: &str) -> String {
    text.replace(|character: char| character.is_whitespace() || character.is_control(), " ")
}

pub(super) fn count(number: f64, noun: &str) -> String {
    format!("{number:.0} {noun}{}", if number.round() == 1.0 { "" } else { "s" })
}

fn usage_row(name: &str, usage: Usage) -> [String; 3] {
    [name.to_owned(), format!("{:.0} MiB", usage.memory_bytes / MIB), format!("{:.3} cores", usage.cores)]
}

/// Rounds down, so that a share that is reported to fit does fit.
pub(super) fn percent(share: f64) -> String {
    format!("{}%", (share * 10_000.0 + 1e-6).floor() / 100.0)
}
