//! The status of the files, as debug information.

use component::SourceReport;
use syntax::Block;
use tail::{FileState, ReadProblem, TailedFiles};

/// The component's debug information.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub(super) struct DebugInfo {
    /// Always present, which distinguishes an empty list from a missing reply.
    #[syntax(required)]
    target_count: u64,
    /// The status of a file.
    #[syntax(block)]
    targets_info: Vec<TargetInfo>,
}

/// The status of a file. The list of log sources reads these attributes by name.
#[derive(Block, Clone, Debug, Default, PartialEq)]
struct TargetInfo {
    path: String,
    is_running: bool,
    is_missing: bool,
    read_offset: u64,
    unread_bytes: Option<u64>,
    last_read_ms: i64,
    error: String,
}

/// Returns the state of each file.
pub(super) fn sources(files: &TailedFiles) -> Vec<SourceReport> {
    let report = |file: FileState<'_>| SourceReport {
        name: file.path.to_owned(),
        labels: None,
        is_running: file.offset.is_some(),
        is_missing: file.is_missing,
        error: file.error.map(|problem| problem.kind.error(describe(problem))),
        unread_bytes: file.unread_bytes,
        last_read_ms: file.last_read_ms,
    };
    files.states().map(report).collect()
}

impl DebugInfo {
    pub(super) fn new(files: &TailedFiles) -> Self {
        let info = |file: FileState<'_>| TargetInfo {
            path: file.path.to_owned(),
            is_running: file.offset.is_some(),
            is_missing: file.is_missing,
            read_offset: file.offset.unwrap_or_default(),
            unread_bytes: file.unread_bytes,
            last_read_ms: file.last_read_ms,
            error: file.error.map(describe).unwrap_or_default(),
        };

        let mut targets_info: Vec<TargetInfo> = files.states().map(info).collect();
        targets_info.sort_by(|a, b| a.path.cmp(&b.path));
        Self { target_count: targets_info.len() as u64, targets_info }
    }
}

/// Describes a problem with this component's arguments. The `tail` crate names those of `loki.source.file`.
pub(super) fn describe(problem: &ReadProblem) -> String {
    problem.message.replace("`decompression`", "`compression`").replace("__path_exclude__", "exclude")
}
