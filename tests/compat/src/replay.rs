//! Replays the recorded cases with the collector.

use std::path::Path;

use anyhow::{Context as _, Result};
use compare::{Counts, Report};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};

use crate::file::{CaseFile, Filter};
use crate::recording::Recording;
use crate::run::{Agent, Output, Run};

/// The number of examples for each difference of a failed case.
const EXAMPLES: usize = 12;

/// Replays cases.
#[derive(Debug)]
pub struct Replay<'a> {
    /// The collector's executable.
    pub collector: &'a Path,
    /// The number of concurrent runs.
    pub jobs: usize,
    /// Multiplies the time that a case waits for missing output before it fails.
    pub timeout_factor: u32,
    /// How often a failed case is repeated. On a busy machine, a case can miss a timeout of the agent.
    pub retries: u32,
    /// Stores the collector's output for the cases that a file lists under `differences`.
    pub accept: bool,
}

/// The result of a replay.
#[derive(Debug, Default)]
pub struct Outcome {
    /// The number of runs with the expected output.
    pub passed: usize,
    /// Cases whose server is unavailable.
    pub skipped: Vec<String>,
    /// A description of each failure.
    pub failures: Vec<String>,
}

impl Replay<'_> {
    /// Replays the selected cases.
    ///
    /// # Errors
    /// Fails if a case cannot run. Unexpected output is part of the outcome.
    pub async fn run(&self, files: &mut [CaseFile], filter: &Filter) -> Result<Outcome> {
        let mut outcome = Outcome::default();
        let mut selected = Vec::new();
        for (file_index, file) in files.iter().enumerate() {
            for case in
                file.cases.iter().filter(|case| filter.selects(file, &case.name) && !file.is_recorded(case))
            {
                let remedy = "record it with `cargo xtask compat --alloy PATH`";
                outcome.failures.push(format!("{}/{} is new or has changed; {remedy}", file.id, case.name));
            }
            for (index, recording) in file.recordings.iter().enumerate() {
                let is_current =
                    file.case(&recording.case).is_some_and(|case| case.hash() == recording.input);
                if is_current && filter.selects(file, &recording.name()) {
                    selected.push((file_index, index));
                }
            }
        }
        let runs =
            stream::iter(&selected).map(|&(file, index)| {
                let file = &files[file];
                async move {
                    anyhow::Ok((file.id.clone(), index, self.output(file, &file.recordings[index]).await?))
                }
            });
        let mut outputs: Vec<_> = runs.buffer_unordered(self.jobs).try_collect().await?;
        outputs.sort_by(|a, b| (&a.0, a.1).cmp(&(&b.0, b.1)));
        for file in files {
            let mut has_changed = false;
            for (id, index, output) in outputs.extract_if(.., |(id, ..)| *id == file.id).collect::<Vec<_>>() {
                let recording = &mut file.recordings[index];
                let name = format!("{id}/{}", recording.name());
                let Some(output) = output else {
                    outcome.skipped.push(name);
                    continue;
                };
                if self.accept {
                    let is_listed =
                        file.differences.iter().any(|difference| difference.covers(&recording.name()));
                    let accepted =
                        (is_listed && output.records != recording.output).then(|| output.records.clone());
                    has_changed |= accepted != recording.accepted;
                    recording.accepted = accepted;
                }
                if output.records == *recording.expected() {
                    outcome.passed += 1;
                } else {
                    outcome.failures.push(describe(&name, recording, &output));
                }
            }
            if has_changed {
                file.save()?;
            }
        }
        Ok(outcome)
    }

    async fn output(&self, file: &CaseFile, recording: &Recording) -> Result<Option<Output>> {
        let run = Run {
            root: &file.root,
            template: file.case(&recording.case).context("the case has been deleted")?,
            variation: recording.variation.as_ref(),
            agent: Agent::Collector(self.collector),
            expected: Some(recording.expected()),
            timeout_factor: self.timeout_factor,
        };
        let mut retries = 0..self.retries;
        loop {
            let output = run.output().await.with_context(|| format!("{}/{}", file.id, recording.name()));
            let has_failed = output.as_ref().map_or(true, |output| {
                output.as_ref().is_some_and(|output| output.records != *recording.expected())
            });
            if !has_failed || retries.next().is_none() {
                return output;
            }
        }
    }
}

fn describe(name: &str, recording: &Recording, output: &Output) -> String {
    let expected: &Counts = recording.expected();
    let baseline = if recording.accepted.is_some() { " (\"Alloy\" is the accepted output here)" } else { "" };
    let is_notable =
        |line: &&str| output.has_exited() && !line.contains("level=info") || line.contains("level=error");
    let log: Vec<_> = output.log.lines().filter(is_notable).take(12).collect();
    if output.has_exited() {
        return format!("{name}: the collector exited{baseline}\n{}\n", log.join("\n"));
    }
    let differences = Report::new(expected, &output.records, EXAMPLES).differences;
    let differences: String = differences.iter().map(ToString::to_string).collect();
    format!("{name}{baseline}\n{differences}{}\n", log.join("\n"))
}
