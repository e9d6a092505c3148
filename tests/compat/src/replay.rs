//! Replays the recorded cases with the collector.

use std::path::Path;

use anyhow::{Context as _, Result};
use compare::{Counts, Report};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};

use crate::file::{CaseFile, Filter};
use crate::recording::Recording;
use crate::run::RECORDING_ZONE;
use crate::run::{Agent, Output, Run};
use crate::server::Unavailable;

/// The number of examples for each difference of a failed case.
const EXAMPLES: usize = 12;
/// The time zone in which written cases are replayed. It has daylight saving time.
const OTHER_ZONE: &str = "Europe/Berlin";

/// Replays cases.
#[derive(Debug)]
pub struct Replay<'a> {
    /// The collector's executable.
    pub collector: &'a Path,
    /// Multiplies the time that a case waits for missing output before it fails.
    pub timeout_factor: u32,
}

/// The result of one test.
#[derive(Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The output equals the reference's, or differs deliberately.
    Passed,
    /// The case needs a server that cannot be installed. The text gives the reason.
    ServerUnavailable(String),
    /// The text describes the unexpected output.
    Failed(String),
}

impl Replay<'_> {
    /// Runs one of the file's [tests](CaseFile::test_names).
    ///
    /// # Errors
    /// Fails if the case cannot run. Unexpected output is a verdict.
    pub async fn test(&self, file: &CaseFile, name: &str) -> Result<Verdict> {
        let Some(recording) = current_recording(file, name) else {
            let remedy = "record it with `cargo xtask compat --alloy PATH`";
            return Ok(Verdict::Failed(format!("the case is new or has changed; {remedy}")));
        };

        match self.verify(file, recording).await {
            Ok(verdict) => Ok(verdict),
            Err(error) => Ok(Verdict::ServerUnavailable(error.downcast::<Unavailable>()?.0)),
        }
    }

    /// Runs the selected tests, `jobs` at a time, and returns their full names and verdicts in order.
    ///
    /// # Errors
    /// Fails if a case cannot run.
    pub async fn test_all(
        &self,
        files: &[CaseFile],
        filter: &Filter,
        jobs: usize,
    ) -> Result<Vec<(String, Verdict)>> {
        let mut selected = Vec::new();
        for file in files {
            let names = file.test_names().into_iter().filter(|name| filter.selects(file, name));
            selected.extend(names.map(|name| (file, name)));
        }

        let runs = stream::iter(selected).map(async |(file, name)| {
            let full_name = format!("{}/{name}", file.id);
            let verdict = self.test(file, &name).await.with_context(|| full_name.clone())?;
            anyhow::Ok((full_name, verdict))
        });
        let mut verdicts: Vec<_> = runs.buffer_unordered(jobs).try_collect().await?;

        verdicts.sort_by(|a, b| a.0.cmp(&b.0));
        Ok(verdicts)
    }

    /// Stores the collector's output for the selected cases that the file lists under `differences`, and
    /// removes the stored output of the other selected cases.
    ///
    /// # Errors
    /// Fails if a case cannot run or the recordings cannot be written.
    pub async fn accept(&self, file: &mut CaseFile, filter: &Filter) -> Result<()> {
        let mut has_changed = false;
        for index in 0..file.recordings.len() {
            let name = file.recordings[index].name();
            let Some(recording) = current_recording(file, &name).filter(|_| filter.selects(file, &name))
            else {
                continue;
            };

            let mut accepted = None;
            if file.differences.iter().any(|difference| difference.covers(&name)) {
                let output = self
                    .output(file, recording, RECORDING_ZONE)
                    .await
                    .with_context(|| format!("{}/{name}", file.id))?;
                accepted = Some(output.records).filter(|records| *records != recording.output);
            }

            has_changed |= accepted != recording.accepted;
            file.recordings[index].accepted = accepted;
        }

        if has_changed {
            file.save()?;
        }
        Ok(())
    }

    /// Replays a recording. A written case runs in another time zone than the reference did, which must
    /// change its output only if the file lists it under `depend_on_time_zone`.
    async fn verify(&self, file: &CaseFile, recording: &Recording) -> Result<Verdict> {
        let is_written = recording.variation.is_none();
        let depends_on_zone = is_written && file.depend_on_time_zone.contains(&recording.case);

        if depends_on_zone {
            // This run always waits for the timeout.
            let output = Self { timeout_factor: 1, ..*self }.output(file, recording, OTHER_ZONE).await?;
            if output.records == *recording.expected() {
                return Ok(Verdict::Failed(format!("the time zone {OTHER_ZONE} does not change the output")));
            }
        }

        let time_zone = if is_written && !depends_on_zone { OTHER_ZONE } else { RECORDING_ZONE };
        let output = self.output(file, recording, time_zone).await?;
        if output.records != *recording.expected() {
            return Ok(Verdict::Failed(format!("with TZ={time_zone}: {}", describe(recording, &output))));
        }
        Ok(Verdict::Passed)
    }

    async fn output(&self, file: &CaseFile, recording: &Recording, time_zone: &str) -> Result<Output> {
        let run = Run {
            root: &file.root,
            template: file.case(&recording.case).context("the case has been deleted")?,
            variation: recording.variation.as_ref(),
            agent: Agent::Collector(self.collector),
            expected: Some(recording.expected()),
            timeout_factor: self.timeout_factor,
            time_zone,
        };
        run.output().await
    }
}

/// Returns the recording with this name, unless its case has changed since.
fn current_recording<'a>(file: &'a CaseFile, name: &str) -> Option<&'a Recording> {
    let recording = file.recordings.iter().find(|recording| recording.name() == name)?;
    let case = file.case(&recording.case)?;

    (case.hash() == recording.input).then_some(recording)
}

fn describe(recording: &Recording, output: &Output) -> String {
    let expected: &Counts = recording.expected();
    let baseline = if recording.accepted.is_some() { " (\"Alloy\" is the accepted output here)" } else { "" };
    let is_notable =
        |line: &&str| output.has_exited() && !line.contains("level=info") || line.contains("level=error");
    let log: Vec<_> = output.log.lines().filter(is_notable).take(12).collect();
    if output.has_exited() {
        return format!("the collector exited{baseline}\n{}\n", log.join("\n"));
    }
    let differences = Report::new(expected, &output.records, EXAMPLES).differences;
    let differences: String = differences.iter().map(ToString::to_string).collect();
    format!("unexpected output{baseline}\n{differences}{}\n", log.join("\n"))
}
