//! Records the output of the reference programs.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use tokio::sync::Semaphore;

use crate::case::{Format, Template};
use crate::file::{CaseFile, Filter};
use crate::recording::Recording;
use crate::run::{Agent, Output, Run};
use crate::variation::{self, Schema};

/// Records cases.
#[derive(Debug)]
pub struct Recorder {
    /// Alloy's executable.
    pub alloy: Option<PathBuf>,
    /// The OpenTelemetry Collector's executable.
    pub otelcol: Option<PathBuf>,
    /// Prometheus' executable.
    pub prometheus: Option<PathBuf>,
    /// The collector's executable, which provides the schemas.
    pub collector: PathBuf,
    /// Whether cases with a current recording are recorded again.
    pub force: bool,
    /// Limits the number of concurrent runs.
    pub jobs: Semaphore,
}

impl Recorder {
    /// Records the selected cases that are new or have changed, and saves the files.
    ///
    /// # Errors
    /// Fails if a case cannot run.
    pub async fn record(&self, files: &mut [CaseFile], filter: &Filter) -> Result<()> {
        let schemas = serde_json::from_str(&stdout(&self.collector, &["tools", "schema"])?)?;
        let files = stream::iter(files).map(|file| self.file(file, filter, &schemas));
        files.buffer_unordered(4).try_collect().await
    }

    async fn file(
        &self,
        file: &mut CaseFile,
        filter: &Filter,
        schemas: &BTreeMap<String, Schema>,
    ) -> Result<()> {
        let is_due =
            |case: &&Template| filter.selects(file, &case.name) && (self.force || !file.is_recorded(case));
        let runs = file.cases.iter().filter(is_due).map(async |case| {
            self.case(file, case, schemas).await.with_context(|| format!("{}/{}", file.id, case.name))
        });
        let recorded = futures_util::future::try_join_all(runs).await?.concat();
        if recorded.is_empty() && file.recordings.iter().all(|old| file.case(&old.case).is_some()) {
            return Ok(());
        }
        println!("recorded {} runs of {}", recorded.len(), file.id);
        file.recordings.retain(|old| recorded.iter().all(|new| new.case != old.case));
        file.recordings.extend(recorded);
        file.save()
    }

    async fn case(
        &self,
        file: &CaseFile,
        template: &Template,
        schemas: &BTreeMap<String, Schema>,
    ) -> Result<Vec<Recording>> {
        let case = template.case(&[], None)?;
        let reference = match (case.format, &case.otelcol) {
            (Format::Prometheus, _) => self.prometheus.as_deref().map(Agent::Prometheus),
            (Format::Alloy, Some(_)) => self.otelcol.as_deref().map(Agent::Otelcol),
            (Format::Alloy, None) => self.alloy.as_deref().map(Agent::Alloy),
        };
        let Some(agent) = reference else { return Ok(Vec::new()) };

        let run = Run {
            root: &file.root,
            template,
            variation: None,
            agent,
            expected: None,
            timeout_factor: 1,
            time_zone: crate::run::RECORDING_ZONE,
        };
        let base = self.output(run).await?;
        if base.has_exited() || base.records.keys().all(|record| record.kind == "response") {
            let log: Vec<_> =
                base.log.lines().filter(|line| !line.to_lowercase().contains("level=info")).collect();
            println!(
                "note: no data from the reference in {}/{}:\n{}",
                file.id,
                template.name,
                log.join("\n")
            );
        }
        let config = template.value["config"].as_str().unwrap_or_default();
        let variations = if case.vary.is_empty() || case.otelcol.is_some() || base.has_exited() {
            Vec::new()
        } else {
            variation::generate(config, &case.vary, &case.vary_except, schemas)?
        };
        let recording =
            Recording { case: template.name.clone(), input: template.hash(), ..Recording::default() };
        let varied = variations.iter().map(async |variation| {
            let run = Run { variation: Some(variation), expected: Some(&base.records), ..run };
            let output = self.stable_output(run).await?;
            let variation = Some(variation.clone());
            anyhow::Ok(output.map(|output| Recording {
                variation,
                output: output.records,
                ..recording.clone()
            }))
        });
        let varied = futures_util::future::try_join_all(varied).await?;
        let base = Recording { reference: version(agent.program())?, output: base.records, ..recording };
        Ok(std::iter::once(base).chain(varied.into_iter().flatten()).collect())
    }

    /// Returns the output of a variation, unless the reference rejects it or two runs disagree. The collector
    /// may accept more than the reference does, and a varied timeout can make the output depend on timing.
    async fn stable_output(&self, run: Run<'_>) -> Result<Option<Output>> {
        let first = self.output(run).await?;
        if first.has_exited() {
            return Ok(None);
        }
        if Some(&first.records) == run.expected {
            return Ok(Some(first));
        }
        let second = self.output(Run { expected: Some(&first.records), ..run }).await?;
        Ok((second.records == first.records).then_some(second))
    }

    async fn output(&self, run: Run<'_>) -> Result<Output> {
        let _permit = self.jobs.acquire().await?;
        run.output().await
    }
}

/// Returns the name and version from the first line of `--version`, such as `alloy 1.18.1`.
fn version(program: &Path) -> Result<String> {
    static VERSIONS: parking_lot::Mutex<BTreeMap<PathBuf, String>> = parking_lot::Mutex::new(BTreeMap::new());
    let mut versions = VERSIONS.lock();
    if let Some(version) = versions.get(program) {
        return Ok(version.clone());
    }
    let text = stdout(program, &["--version"])?;
    let (name, rest) = text.split_once(" version ").context("--version printed no version")?;
    let number = rest.split_whitespace().next().unwrap_or_default().trim_start_matches('v');
    Ok(versions
        .entry(program.to_owned())
        .or_insert(format!("{} {number}", name.trim_end_matches(',')))
        .clone())
}

fn stdout(program: &Path, arguments: &[&str]) -> Result<String> {
    let output = std::process::Command::new(program).args(arguments).output();
    Ok(String::from_utf8(output.with_context(|| format!("failed to run {}", program.display()))?.stdout)?)
}
