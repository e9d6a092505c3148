//! One attempt to write all waiting telemetry: first the backlog on disk, and then the buffer. It blocks.

use std::collections::HashSet;

use component::ClassifiedError;
use model::flow::Signal as _;
use otlp::{Kind, Otlp, Telemetry};

use super::backlog::{Backlog, FileId, Replay, ReplayTarget};
use super::metrics::Metrics;
use super::resume::ResumeMarker;
use super::writer::{FileWriter, WriteError};

/// The files, the marker that protects them at the next start, and the data that they have yet to get.
pub(super) struct Destination {
    pub writer: FileWriter,
    pub marker: ResumeMarker,
    pub backlog: Backlog,
}

/// The result of a pass.
#[derive(Default)]
pub(super) struct WriteReport {
    /// Why data remains unwritten, or could not be written if there were any.
    pub error: Option<ClassifiedError>,
    /// A problem that needs no retry.
    pub warning: Option<ClassifiedError>,
    /// Whether the next pass can continue with the backlog at once.
    pub has_more: bool,
}

impl Destination {
    /// Writes the backlog and `pending`, and moves the data of the files that fail to the backlog. Returns
    /// the data that does not fit there.
    pub fn write(&mut self, pending: Vec<Telemetry>, metrics: &Metrics) -> (Vec<Telemetry>, WriteReport) {
        let mut report = WriteReport::default();

        let mut parts = pending.iter().flat_map(Telemetry::parts);
        if parts.any(|part| part.receipt.is_replayable()) {
            report.warning = self.marker.keep(self.writer.pattern()).err();
        }

        let mut pass = Pass {
            writer: &mut self.writer,
            metrics,
            failed: HashSet::new(),
            is_behind_backlog: false,
            unwritten: Vec::new(),
            report,
        };
        pass.replay(&mut self.backlog);
        for telemetry in pending {
            let groups = pass.writer.group(telemetry);
            pass.write_or_keep(groups);
        }

        let Pass { unwritten, mut report, .. } = pass;
        if report.error.is_none() && unwritten.is_empty() {
            // Report a directory that would fail future writes.
            report.error = self.writer.check_directory().err();
        }

        let remaining = self.store(unwritten, &mut report);
        metrics.backlog_bytes.set(self.backlog.bytes() as i64);
        (remaining, report)
    }

    /// Appends to the backlog until that fails, and returns the rest.
    fn store(&mut self, unwritten: Vec<(FileId, Telemetry)>, report: &mut WriteReport) -> Vec<Telemetry> {
        let mut remaining = Vec::new();

        for (file, telemetry) in unwritten {
            if remaining.is_empty() {
                let Err(error) = self.backlog.append(file, &telemetry) else {
                    Otlp::acknowledge(telemetry);
                    continue;
                };
                let overflow = error.context("data waits in memory");
                let errors: Vec<_> = report.error.take().into_iter().chain([overflow]).collect();
                report.error = Some(ClassifiedError::join(&errors));
            }
            remaining.push(telemetry);
        }
        remaining
    }
}

/// The state of a pass.
struct Pass<'a> {
    writer: &'a mut FileWriter,
    metrics: &'a Metrics,
    /// The files that get no more data in this pass. A smaller batch might fit, and would overtake the one
    /// that failed.
    failed: HashSet<FileId>,
    /// Whether the backlog may have earlier data for any file.
    is_behind_backlog: bool,
    /// Oldest first.
    unwritten: Vec<(FileId, Telemetry)>,
    report: WriteReport,
}

impl Pass<'_> {
    fn replay(&mut self, backlog: &mut Backlog) {
        match backlog.replay(self) {
            Ok(Replay::Complete) => return,
            Ok(Replay::Partial) => self.report.has_more = true,
            Err(error) => self.report.error = Some(error),
        }
        self.is_behind_backlog = true;
    }

    fn write_or_keep(&mut self, groups: Vec<(Option<String>, Telemetry)>) {
        for (path, group) in groups {
            match self.write_group(path.as_deref(), &group) {
                Ok(()) => Otlp::acknowledge(group),
                Err(file) => self.unwritten.push((file, group)),
            }
        }
    }

    /// Writes the telemetry of one file. An error means that it must be retried.
    fn write_group(&mut self, path: Option<&str>, group: &Telemetry) -> Result<(), FileId> {
        let Some(path) = path else {
            self.count_ungrouped(group);
            return Ok(());
        };

        let file = FileId::of(path);
        if self.is_behind_backlog || self.has_failed(file) {
            return Err(file);
        }

        match self.writer.write(path, group) {
            Ok(()) => self.metrics.sent.add(group.kind(), group.items()),
            Err(WriteError::UnusableGroup) => self.count_ungrouped(group),
            Err(WriteError::Io(error)) => {
                self.report.error.get_or_insert(error);
                self.failed.insert(file);
                return Err(file);
            }
        }
        Ok(())
    }

    fn count_ungrouped(&mut self, group: &Telemetry) {
        self.metrics.ungrouped.inc_by(group.resources().count() as u64);
        self.report.warning =
            Some("dropped resources whose group_by attribute is missing or unusable".into());
    }
}

impl ReplayTarget for Pass<'_> {
    fn has_failed(&self, file: FileId) -> bool {
        self.failed.contains(&file)
    }

    fn write(&mut self, telemetry: Telemetry) -> Result<(), FileId> {
        let groups = self.writer.group(telemetry);
        if let [(path, group)] = &groups[..] {
            return self.write_group(path.as_deref(), group);
        }

        // `group_by` has changed since the record was stored, so the groups that fail become new records.
        self.write_or_keep(groups);
        Ok(())
    }

    fn count_lost(&mut self, kind: Kind, items: u32) {
        self.metrics.failed.add(kind, items as usize);
        self.report.warning =
            Some("dropped unwritten telemetry that was damaged in the storage directory".into());
    }
}
