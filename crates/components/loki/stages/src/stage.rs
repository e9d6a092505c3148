//! The stage traits, the pipeline and the list of stage blocks.

use std::time::Duration;

use component::DroppingStage;
use component::{BuildError, Footprint, Locality};
use prometheus::IntCounter;
use reassembly::ReleaseScope;
use self_metrics::Metrics;
use self_metrics::{AccountEntry, Fate, LossCause, items};
use syntax::BlockEnum;

use super::row::Row;
use super::warning::Warning;
use super::{
    cri, filter, formats, geoip, json, labels, limit, log_metrics, logfmt, luhn, metadata, multiline,
    pattern, regex,
};
use super::{sampling, template, text, timestamp, windows};

/// How often buffered rows are checked for their timeouts.
pub(super) const TICK_INTERVAL: Duration = Duration::from_millis(250);

/// A pipeline stage, which emits zero or more rows for each input row.
///
/// Rows are passed by reference, because they are large and the next line reuses their buffers. The content
/// of a row is unspecified after it was passed on.
pub(super) trait Stage: Send + Sync {
    fn run<'a>(&'a self, row: &mut Row<'a>, next: &mut dyn FnMut(&mut Row<'a>));

    /// Emits buffered rows: those that are due, or all of them.
    fn release<'a>(&'a self, _scope: ReleaseScope, _next: &mut dyn FnMut(&mut Row<'a>)) {}

    /// Returns the time after which the stage may have rows to release, or `None` if it needs no timer.
    fn tick_interval(&self) -> Option<Duration> {
        None
    }

    /// Returns whether the stage has buffered rows.
    fn has_buffered(&self) -> bool {
        false
    }

    /// Returns whether the stage's buffer is full, which blocks all sources.
    fn is_buffer_full(&self) -> bool {
        false
    }

    /// Returns the nested stages that process this row, if there are any.
    fn nested_for(&self, _row: &Row<'_>) -> Option<&Pipeline> {
        None
    }
}

/// A stage that only edits or drops rows, as most stages do.
pub(super) trait Edit: Send + Sync {
    /// Edits the row. Returns false to drop it.
    fn edit<'a>(&'a self, row: &mut Row<'a>) -> bool;
}

impl<E: Edit> Stage for E {
    fn run<'a>(&'a self, row: &mut Row<'a>, next: &mut dyn FnMut(&mut Row<'a>)) {
        if self.edit(row) {
            next(row);
        }
    }
}

/// A sequence of stages.
pub(super) struct Pipeline(Vec<Box<dyn Stage>>, Vec<&'static str>);

impl Pipeline {
    pub fn new(blocks: &[StageBlock], context: &BuildContext<'_>) -> Result<Self, BuildError> {
        for warning in blocks.iter().filter_map(StageBlock::lint) {
            tracing::warn!("{warning}");
        }
        let last = blocks.len().saturating_sub(1);
        let context =
            |index| BuildContext { has_later_stages: context.has_later_stages || index < last, ..*context };
        let stages = blocks.iter().enumerate().map(|(index, block)| block.build(&context(index)));
        let names = blocks.iter().map(|block| block.to_named_value().0).collect();
        Ok(Self(stages.collect::<Result<_, _>>()?, names))
    }

    /// Runs a row through all stages.
    pub fn run<'a>(&'a self, row: &mut Row<'a>, out: &mut dyn FnMut(&mut Row<'a>)) {
        row.copy_labels_to_values();
        run_stages(&self.0, row, out);
    }

    /// Runs a row through all stages and returns the number of stages that it passed.
    pub fn trace<'a>(
        &'a self,
        row: &mut Row<'a>,
        out: &mut dyn FnMut(&mut Row<'a>),
    ) -> Option<DroppingStage> {
        row.copy_labels_to_values();
        self.trace_from(0, row, out)
    }

    fn trace_from<'a>(
        &'a self,
        index: usize,
        row: &mut Row<'a>,
        out: &mut dyn FnMut(&mut Row<'a>),
    ) -> Option<DroppingStage> {
        let Some(stage) = self.0.get(index) else {
            out(row);
            return None;
        };

        let mut outcome = None;
        let mut next = |row: &mut Row<'a>| outcome = Some(self.trace_from(index + 1, row, out));
        let nested = match stage.nested_for(row) {
            Some(nested) => nested.trace(row, &mut next),
            None => {
                stage.run(row, &mut next);
                None
            }
        };
        outcome.unwrap_or_else(|| Some(self.describe(index, nested)))
    }

    /// Describes the stage at `index`, or the `nested` one in it.
    fn describe(&self, index: usize, nested: Option<DroppingStage>) -> DroppingStage {
        let name = self.1[index];
        let own = format!("stage {} ({name})", index + 1);
        let mut path = vec![(name, self.1[..index].iter().filter(|other| **other == name).count())];

        let Some(nested) = nested else { return DroppingStage { description: own, path } };
        path.extend(nested.path);
        DroppingStage { description: format!("{} in {own}", nested.description), path }
    }

    /// See [`Stage::release`].
    pub fn release<'a>(&'a self, scope: ReleaseScope, out: &mut dyn FnMut(&mut Row<'a>)) {
        for (index, stage) in self.0.iter().enumerate() {
            stage.release(scope, &mut |row| run_stages(&self.0[index + 1..], row, out));
        }
    }

    /// See [`Stage::tick_interval`].
    pub fn tick_interval(&self) -> Option<Duration> {
        self.0.iter().filter_map(|stage| stage.tick_interval()).min()
    }

    /// See [`Stage::has_buffered`].
    pub fn has_buffered(&self) -> bool {
        self.0.iter().any(|stage| stage.has_buffered())
    }

    /// See [`Stage::is_buffer_full`].
    pub fn is_buffer_full(&self) -> bool {
        self.0.iter().any(|stage| stage.is_buffer_full())
    }
}

/// Passes on a row that a stage has buffered.
pub(super) fn forward_owned<'a>(mut row: Row<'a>, next: &mut dyn FnMut(&mut Row<'a>)) {
    next(&mut row);
}

fn run_stages<'a>(stages: &'a [Box<dyn Stage>], row: &mut Row<'a>, out: &mut dyn FnMut(&mut Row<'a>)) {
    match stages.split_first() {
        None => out(row),
        Some((first, rest)) => first.run(row, &mut |row| run_stages(rest, row, out)),
    }
}

impl StageBlock {
    /// Returns a warning for a configuration that is valid but probably a mistake.
    fn lint(&self) -> Option<String> {
        match self {
            Self::Timestamp(stage) => stage.lint(),
            Self::Regex(stage) => stage.lint(),
            Self::Json(stage) => stage.lint(),
            Self::Geoip(stage) => stage.lint(),
            _ => None,
        }
    }

    /// Adds the labels and the tenant that the stage gives to all lines.
    pub(super) fn declare_footprint(&self, footprint: &mut Footprint) {
        match self {
            Self::StaticLabels(stage) => {
                for (name, value) in &stage.values {
                    footprint.add(name, value.as_deref().unwrap_or_default());
                }
            }
            Self::Tenant(stage) if !stage.value.is_empty() => footprint.add("tenant", &stage.value),
            _ if self.exposes_metrics() => footprint.restrict(Locality::Node),
            _ => {}
        }
    }

    /// Whether the stage has results that only this process serves.
    fn exposes_metrics(&self) -> bool {
        match self {
            Self::Match(block) => block.stage.iter().any(Self::exposes_metrics),
            other => matches!(other, Self::Metrics(_)),
        }
    }
}

/// The context for building stages.
pub(super) struct BuildContext<'a> {
    pub component_id: &'a str,
    pub metrics: &'a Metrics,
    /// Whether later stages may read what this one extracts.
    pub has_later_stages: bool,
}

impl BuildContext<'_> {
    /// Returns the counter of lines that a rule drops for `reason`.
    pub fn dropped_counter(&self, reason: &str) -> Result<IntCounter, BuildError> {
        self.dropped_counter_as(Fate::Filtered, reason)
    }

    /// Returns the counter of lines dropped for `reason`, which the account lists under `fate`.
    pub fn dropped_counter_as(&self, fate: Fate, reason: &str) -> Result<IntCounter, BuildError> {
        let help = "A count of all log lines dropped as a result of a pipeline stage";
        let counters = self.metrics.counters("loki_process_dropped_lines_total", help, &["reason"]);
        let counter = counters.map_err(BuildError::new)?.with_label_values(&[reason]);
        self.metrics.account().track(AccountEntry::new(items::LOG_ENTRIES, fate), &counter);
        Ok(counter)
    }

    /// Counts and logs each time that a stage reaches `limit_warning`.
    pub fn limit_warning(&self, limit_warning: &str, message: &'static str) -> Result<Warning, BuildError> {
        Ok(self.warning(self.limit_counter(limit_warning)?, message))
    }

    /// Like [`BuildContext::limit_warning`], for a limit at which a metric misses a line.
    pub fn series_limit_warning(&self, limit: &str, message: &'static str) -> Result<Warning, BuildError> {
        let counter = self.limit_counter(limit)?;
        self.metrics.account().track(AccountEntry::lost(items::SAMPLES, LossCause::Limit), &counter);
        Ok(self.warning(counter, message))
    }

    fn limit_counter(&self, limit: &str) -> Result<IntCounter, BuildError> {
        let help = "Number of times that a stage reached one of its size or time limits.";
        let counters = self.metrics.counters("collector_process_limit_reached_total", help, &["limit"]);
        Ok(counters.map_err(BuildError::new)?.with_label_values(&[limit]))
    }

    /// Returns the limit that all stages of the component share for `state`: an eighth of the memory limit.
    pub fn state_limit(&self, state: &'static str) -> Result<component::StateLimit, BuildError> {
        component::StateLimit::with_budget(memory::budget(), self.metrics, self.component_id, state, 8)
    }

    /// Counts and logs the lines for which the template of `stage` fails.
    pub fn template_errors(&self, stage: &str, message: &'static str) -> Result<Warning, BuildError> {
        let help = "Lines that a stage left unchanged because its template failed.";
        let counters = self.metrics.counters("collector_process_template_errors_total", help, &["stage"]);
        Ok(self.warning(counters.map_err(BuildError::new)?.with_label_values(&[stage]), message))
    }

    pub fn warning(&self, counter: IntCounter, message: &'static str) -> Warning {
        Warning::new(counter, self.component_id, message)
    }

    pub fn counter(&self, name: &str, help: &str) -> Result<IntCounter, BuildError> {
        self.metrics.counter(name, help).map_err(BuildError::new)
    }
}

/// A stage block. Stages run in the order in which they are declared.
#[derive(BlockEnum, Clone, Debug, PartialEq)]
#[syntax(prefix = "stage")]
pub enum StageBlock {
    /// Parses the CRI log format.
    Cri(cri::Cri),
    /// Removes ANSI color codes and other terminal escape sequences from the line.
    Decolorize(text::Decolorize),
    /// Parses Docker's JSON log format.
    Docker(formats::Docker),
    /// Drops lines that meet the configured conditions.
    Drop(filter::Drop),
    /// Extracts the `name: value` fields of a Windows event message.
    Eventlogmessage(windows::EventLogMessage),
    /// Looks up an IP address in a MaxMind database.
    Geoip(geoip::GeoIp),
    /// Extracts values from JSON.
    Json(json::Json),
    /// Removes the listed labels.
    LabelDrop(labels::LabelDrop),
    /// Removes all labels except the listed ones.
    LabelKeep(labels::LabelKeep),
    /// Sets labels from extracted values.
    Labels(labels::Labels),
    /// Limits the rate of lines.
    Limit(limit::Limit),
    /// Extracts values from logfmt.
    Logfmt(logfmt::Logfmt),
    /// Redacts numbers that pass the Luhn check, such as credit card numbers.
    Luhn(luhn::Luhn),
    /// Runs nested stages on matching lines, or drops them.
    Match(filter::Match),
    /// Derives metrics from lines.
    Metrics(log_metrics::MetricsBlock),
    /// Merges consecutive lines into one record.
    Multiline(multiline::Multiline),
    /// Replaces the line with an extracted value.
    Output(text::Output),
    /// Embeds labels and extracted values in the line as JSON.
    Pack(text::Pack),
    /// Extracts values with a LogQL pattern.
    Pattern(pattern::PatternStage),
    /// Extracts the named capture groups of a regular expression.
    Regex(regex::RegexStage),
    /// Replaces the text that the capture groups of a regular expression match.
    Replace(template::Replace),
    /// Forwards a random sample of the lines and drops the rest.
    Sampling(sampling::Sampling),
    /// Splits a JSON array into one line per element.
    SplitJson(json::SplitJson),
    /// Sets labels to fixed values.
    StaticLabels(labels::StaticLabels),
    /// Sets structured metadata from extracted values or labels.
    StructuredMetadata(metadata::StructuredMetadata),
    /// Removes the listed structured metadata.
    StructuredMetadataDrop(metadata::StructuredMetadataDrop),
    /// Sets an extracted value from a Go template.
    Template(template::Template),
    /// Sets the tenant ID.
    Tenant(labels::Tenant),
    /// Sets the timestamp of the line from an extracted value.
    Timestamp(timestamp::Timestamp),
    /// Truncates lines, labels, structured metadata or extracted values that exceed a size limit.
    Truncate(text::Truncate),
    /// Extracts the description and the sections of fields of a Windows event message.
    Windowsevent(windows::WindowsEvent),
}

impl StageBlock {
    fn build(&self, context: &BuildContext<'_>) -> Result<Box<dyn Stage>, BuildError> {
        Ok(match self {
            Self::Cri(block) => Box::new(block.build(context)?),
            Self::Decolorize(_) => Box::new(text::Decolorizer::new()),
            Self::Docker(_) => Box::new(formats::DockerStage),
            Self::Drop(block) => Box::new(block.build(context)?),
            Self::Eventlogmessage(block) => Box::new(block.clone()),
            Self::Geoip(block) => Box::new(block.build(context)?),
            Self::Json(block) => Box::new(block.build(context)?),
            Self::LabelDrop(block) => Box::new(block.clone()),
            Self::LabelKeep(block) => Box::new(block.build()),
            Self::Labels(block) => Box::new(block.clone()),
            Self::Limit(block) => block.build(context)?,
            Self::Logfmt(block) => Box::new(block.build().map_err(BuildError::new)?),
            Self::Luhn(block) => Box::new(block.build().map_err(BuildError::new)?),
            Self::Match(block) => block.build(context)?,
            Self::Metrics(block) => Box::new(block.build(context)?),
            Self::Multiline(block) => Box::new(block.build(context)?),
            Self::Output(block) => Box::new(block.clone()),
            Self::Pack(block) => Box::new(block.clone()),
            Self::Pattern(block) => Box::new(block.build().map_err(BuildError::new)?),
            Self::Regex(block) => Box::new(block.build().map_err(BuildError::new)?),
            Self::Replace(block) => Box::new(block.build(context)?),
            Self::Sampling(block) => Box::new(block.build(context)?),
            Self::SplitJson(block) => Box::new(block.build(context)?),
            Self::StaticLabels(block) => Box::new(block.clone()),
            Self::StructuredMetadata(block) => Box::new(block.build().map_err(BuildError::new)?),
            Self::StructuredMetadataDrop(block) => Box::new(block.clone()),
            Self::Template(block) => Box::new(block.build(context)?),
            Self::Tenant(block) => Box::new(block.clone()),
            Self::Timestamp(block) => Box::new(block.build().map_err(BuildError::new)?),
            Self::Truncate(block) => Box::new(block.build(context)?),
            Self::Windowsevent(block) => Box::new(block.clone()),
        })
    }
}
