//! `collector loadtest record`: describes the fleet of a running collector or Prometheus in one file.

mod groups;
mod pages;

use std::collections::{BTreeSet, HashMap};
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context as _, Result, ensure};
use clap::Args;
use loadtest::command::runtime;
use loadtest::fleet::recording::{LabelSet, Recording};
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::{output_file, write_file};
use crate::cli::cluster::client::{ClientArgs, base_url};
use crate::cli::cluster_key::ClusterKey;
use crate::cli::server::DEFAULT_SERVER;
use groups::{ActiveTarget, Grouper};

#[derive(Args)]
pub(super) struct Record {
    /// Any node of a cluster, or a Prometheus
    #[arg(long, default_value = DEFAULT_SERVER, value_name = "HOST:PORT|URL")]
    server: String,
    #[command(flatten)]
    key: ClusterKey,
    /// File to write, or - for standard output
    #[arg(long, value_name = "FILE", default_value = "fleet.json.gz", value_parser = output_file)]
    out: PathBuf,
    /// Contact no target; built-in pages of the same size replace yours
    #[arg(long)]
    no_pages: bool,
}

/// The configuration of a collector, or of a Prometheus.
#[derive(Default, Deserialize)]
#[serde(default)]
struct ServerConfig {
    files: Vec<ConfigFile>,
    yaml: String,
}

#[derive(Deserialize)]
struct ConfigFile {
    text: String,
}

#[derive(Default, Deserialize)]
struct QueryResult {
    result: Vec<InstantSample>,
}

#[derive(Deserialize)]
struct InstantSample {
    metric: LabelSet,
    value: (IgnoredAny, String),
}

impl Record {
    pub(super) fn execute(self) -> Result<ExitCode> {
        let recording = runtime()?.block_on(self.record())?;
        let file = recording.encode()?;
        write_file(&self.out, &file)?;

        eprintln!(
            "Recorded {} targets with {} series in {} ({} kB)",
            recording.targets(),
            recording.series(),
            self.out.display(),
            file.len().div_ceil(1000)
        );
        eprintln!(
            "Warning: known secrets are masked, but labels and pages can still be sensitive; read the file with zcat before you share it"
        );
        Ok(ExitCode::SUCCESS)
    }

    async fn record(&self) -> Result<Recording> {
        let client = ClientArgs::for_server(&self.server).with_key(&self.key);
        let (config, sizes) = match client.get_data::<ServerConfig>("/api/v1/status/config").await {
            Ok(prometheus) => (prometheus.yaml, query_sizes(&client).await),
            Err(_) => {
                let collector: ServerConfig = client
                    .get_data("/api/v1/config")
                    .await
                    .context("--server must be a collector or a Prometheus")?;
                (collector.files.into_iter().map(|file| file.text).collect(), HashMap::new())
            }
        };

        let mut grouper = Grouper::new(&config);
        let visit = |mut target: ActiveTarget| {
            target.samples = target.samples.or_else(|| sizes.get(&target.labels).copied());
            grouper.add(target);
            Ok(())
        };
        client.visit_targets("state=active", visit).await?;

        if grouper.unhealthy > 0 {
            eprintln!(
                "Warning: {} targets are down or not scraped yet, and get the usual size of their job",
                grouper.unhealthy
            );
        }
        let mut drafts = grouper.finish();
        ensure!(!drafts.is_empty(), "--server has no healthy target; wait for its first scrapes");

        if !self.no_pages {
            eprintln!("Reading the pages of {} targets", drafts.len());
            drafts = pages::read_all(&base_url(&self.server), &self.key, drafts).await?;
        }
        for job in
            BTreeSet::from_iter(drafts.iter().filter(|draft| !draft.is_sized).map(|draft| &draft.group.job))
        {
            eprintln!("Warning: job {job:?}: the size of its targets is unknown, so it is guessed");
        }
        Ok(Recording::new(drafts.into_iter().map(|draft| draft.group).collect()))
    }
}

/// Returns the series of each target of a Prometheus. An agent has no queries, so its sizes come from pages.
async fn query_sizes(client: &ClientArgs) -> HashMap<LabelSet, usize> {
    let response = client.get_data::<QueryResult>("/api/v1/query?query=scrape_samples_scraped").await;
    let samples =
        response.inspect_err(|error| eprintln!("Warning: cannot query the sizes of targets: {error}"));

    let sizes = samples.unwrap_or_default().result.into_iter().filter_map(|mut sample| {
        sample.metric.remove("__name__");
        Some((sample.metric, sample.value.1.parse().ok()?))
    });
    sizes.collect()
}
