//! What a stage is, and the list of them.

use std::cell::Cell;

use component::BuildError;
use metrics::Metrics;
use prometheus::IntCounter;
use syntax::BlockEnum;

use super::release::Release;
use super::row::Row;
use super::warning::Warning;
use super::{
    choose, formats, geoip, json, labels, limit, logfmt, luhn, measure, metadata, multiline, pattern, regex,
};
use super::{sampling, template, text, timestamp, windows};

/// A stage that hands on rows: the one that came, others, or none.
pub(super) trait Stage: Send + Sync {
    fn run<'a>(&'a self, row: Row<'a>, next: &mut dyn FnMut(Row<'a>));

    /// Hands on rows that were kept for long enough, or all.
    fn release<'a>(&'a self, _which: Release, _next: &mut dyn FnMut(Row<'a>)) {}

    /// Whether time alone makes it release rows.
    fn is_timed(&self) -> bool {
        false
    }

    /// Whether it has rows that it will hand on later.
    fn keeps(&self) -> bool {
        false
    }

    /// Whether so much has come that whoever sends has to wait.
    fn is_exhausted(&self) -> bool {
        false
    }
}

/// A stage that edits rows. Most do no more.
pub(super) trait Edit: Send + Sync {
    /// Whether the row goes on.
    fn edit<'a>(&'a self, row: &mut Row<'a>) -> bool;
}

impl<E: Edit> Stage for E {
    fn run<'a>(&'a self, mut row: Row<'a>, next: &mut dyn FnMut(Row<'a>)) {
        if self.edit(&mut row) {
            next(row);
        }
    }
}

/// Stages in a row.
pub(super) struct Pipeline(Vec<Box<dyn Stage>>);

impl Pipeline {
    pub fn new(blocks: &[StageBlock], tools: &Tools<'_>) -> Result<Self, BuildError> {
        for remark in blocks.iter().filter_map(StageBlock::remark) {
            tracing::warn!("{remark}");
        }
        let last = blocks.len().saturating_sub(1);
        let tools = |at| Tools { has_readers: tools.has_readers || at < last, ..*tools };
        let stages = blocks.iter().enumerate().map(|(at, block)| block.build(&tools(at)));
        stages.collect::<Result<_, _>>().map(Self)
    }

    /// Takes a row through all stages.
    pub fn run<'a>(&'a self, mut row: Row<'a>, out: &mut dyn FnMut(Row<'a>)) {
        row.enter();
        go(&self.0, row, out);
    }

    /// Does the same, and says how many stages have let something through.
    pub fn follow<'a>(&'a self, mut row: Row<'a>, out: &mut dyn FnMut(Row<'a>)) -> usize {
        row.enter();
        let passed = Cell::new(0);
        self.follow_from(0, row, &passed, out);
        passed.get()
    }

    fn follow_from<'a>(
        &'a self,
        at: usize,
        row: Row<'a>,
        passed: &Cell<usize>,
        out: &mut dyn FnMut(Row<'a>),
    ) {
        passed.set(passed.get().max(at));
        match self.0.get(at) {
            None => out(row),
            Some(stage) => stage.run(row, &mut |row| self.follow_from(at + 1, row, passed, out)),
        }
    }

    /// See [`Stage::release`].
    pub fn release<'a>(&'a self, which: Release, out: &mut dyn FnMut(Row<'a>)) {
        for (number, stage) in self.0.iter().enumerate() {
            stage.release(which, &mut |row| go(&self.0[number + 1..], row, out));
        }
    }

    /// See [`Stage::is_timed`].
    pub fn is_timed(&self) -> bool {
        self.0.iter().any(|stage| stage.is_timed())
    }

    /// See [`Stage::keeps`].
    pub fn keeps(&self) -> bool {
        self.0.iter().any(|stage| stage.keeps())
    }

    /// See [`Stage::is_exhausted`].
    pub fn is_exhausted(&self) -> bool {
        self.0.iter().any(|stage| stage.is_exhausted())
    }
}

fn go<'a>(stages: &'a [Box<dyn Stage>], row: Row<'a>, out: &mut dyn FnMut(Row<'a>)) {
    match stages.split_first() {
        None => out(row),
        Some((first, rest)) => first.run(row, &mut |row| go(rest, row, out)),
    }
}

impl StageBlock {
    /// What can't have been meant, though it breaks nothing.
    fn remark(&self) -> Option<String> {
        match self {
            Self::Timestamp(stage) => stage.remark(),
            Self::Regex(stage) => stage.remark(),
            Self::Json(stage) => stage.remark(),
            _ => None,
        }
    }
}

/// What stages are built with.
pub(super) struct Tools<'a> {
    pub component_id: &'a str,
    pub metrics: &'a Metrics,
    /// Whether later stages may read what this one extracts.
    pub has_readers: bool,
}

impl Tools<'_> {
    /// Counts lines that are dropped for this reason.
    pub fn dropped(&self, reason: &str) -> Result<IntCounter, BuildError> {
        let help = "A count of all log lines dropped as a result of a pipeline stage";
        let dropped = self.metrics.counters("loki_process_dropped_lines_total", help, &["reason"]);
        Ok(dropped.map_err(BuildError::new)?.with_label_values(&[reason]))
    }

    /// Counts and logs each time that a stage reaches `limit`.
    pub fn limit(&self, limit: &str, message: &'static str) -> Result<Warning, BuildError> {
        let help = "Number of times that a stage reached one of its size or time limits.";
        let counters = self.metrics.counters("collector_process_limit_reached_total", help, &["limit"]);
        Ok(self.warning(counters.map_err(BuildError::new)?.with_label_values(&[limit]), message))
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

/// A stage, in the order of the configuration.
#[derive(BlockEnum, Clone, Debug, PartialEq)]
#[syntax(prefix = "stage")]
pub enum StageBlock {
    /// Takes lines of container runtimes apart.
    Cri(formats::Cri),
    /// Removes colours.
    Decolorize(text::Decolorize),
    /// Takes lines of Docker's log files apart.
    Docker(formats::Docker),
    /// Drops lines.
    Drop(choose::Drop),
    /// Extracts the fields of a Windows event's message.
    Eventlogmessage(windows::EventLogMessage),
    /// Extracts where an address is.
    Geoip(geoip::GeoIp),
    /// Extracts values of JSON.
    Json(json::Json),
    /// Removes labels.
    LabelDrop(labels::LabelDrop),
    /// Removes all other labels.
    LabelKeep(labels::LabelKeep),
    /// Makes labels of extracted values.
    Labels(labels::Labels),
    /// Lets so many lines a second pass.
    Limit(limit::Limit),
    /// Extracts values of logfmt.
    Logfmt(logfmt::Logfmt),
    /// Replaces numbers of credit cards and the like.
    Luhn(luhn::Luhn),
    /// Has stages for some lines only, or drops these.
    Match(choose::Match),
    /// Makes metrics of lines.
    Metrics(measure::Measure),
    /// Joins lines.
    Multiline(multiline::Multiline),
    /// Replaces the line.
    Output(text::Output),
    /// Puts labels into the line.
    Pack(text::Pack),
    /// Extracts what stands between fixed texts.
    Pattern(pattern::PatternStage),
    /// Extracts what groups of an expression match.
    Regex(regex::RegexStage),
    /// Replaces what groups of an expression match.
    Replace(template::Replace),
    /// Lets a part of the lines pass.
    Sampling(sampling::Sampling),
    /// Makes a line of each element of an array.
    SplitJson(json::SplitJson),
    /// Sets labels.
    StaticLabels(labels::StaticLabels),
    /// Sets structured metadata.
    StructuredMetadata(metadata::StructuredMetadata),
    /// Removes structured metadata.
    StructuredMetadataDrop(metadata::StructuredMetadataDrop),
    /// Makes a value by a template.
    Template(template::Template),
    /// Sets the tenant.
    Tenant(labels::Tenant),
    /// Sets the time.
    Timestamp(timestamp::Timestamp),
    /// Cuts what is too long.
    Truncate(text::Truncate),
    /// Extracts the fields of a Windows event.
    Windowsevent(windows::WindowsEvent),
}

impl StageBlock {
    fn build(&self, tools: &Tools<'_>) -> Result<Box<dyn Stage>, BuildError> {
        Ok(match self {
            Self::Cri(block) => Box::new(block.build(tools)?),
            Self::Decolorize(_) => Box::new(text::Decolorizer::new()),
            Self::Docker(_) => Box::new(formats::DockerStage),
            Self::Drop(block) => Box::new(block.build(tools)?),
            Self::Eventlogmessage(block) => Box::new(block.clone()),
            Self::Geoip(block) => Box::new(block.build(tools)?),
            Self::Json(block) => Box::new(block.build(tools)?),
            Self::LabelDrop(block) => Box::new(block.clone()),
            Self::LabelKeep(block) => Box::new(block.clone()),
            Self::Labels(block) => Box::new(block.clone()),
            Self::Limit(block) => block.build(tools)?,
            Self::Logfmt(block) => Box::new(block.build().map_err(BuildError::new)?),
            Self::Luhn(block) => Box::new(block.build().map_err(BuildError::new)?),
            Self::Match(block) => block.build(tools)?,
            Self::Metrics(block) => Box::new(block.build(tools)?),
            Self::Multiline(block) => Box::new(block.build(tools)?),
            Self::Output(block) => Box::new(block.clone()),
            Self::Pack(block) => Box::new(block.clone()),
            Self::Pattern(block) => Box::new(block.build().map_err(BuildError::new)?),
            Self::Regex(block) => Box::new(block.build().map_err(BuildError::new)?),
            Self::Replace(block) => Box::new(block.build(tools)?),
            Self::Sampling(block) => Box::new(block.build(tools)?),
            Self::SplitJson(block) => Box::new(block.build(tools)?),
            Self::StaticLabels(block) => Box::new(block.clone()),
            Self::StructuredMetadata(block) => Box::new(block.build().map_err(BuildError::new)?),
            Self::StructuredMetadataDrop(block) => Box::new(block.clone()),
            Self::Template(block) => Box::new(block.build(tools)?),
            Self::Tenant(block) => Box::new(block.clone()),
            Self::Timestamp(block) => Box::new(block.build().map_err(BuildError::new)?),
            Self::Truncate(block) => Box::new(block.build(tools)?),
            Self::Windowsevent(block) => Box::new(block.clone()),
        })
    }
}
