//! The options for reading files.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use encoding_rs::{Encoding, UTF_8};
use model::Labels;

use crate::bookmark::Bookmark;
use crate::code_page::CodePage;
use crate::content::Format;

/// The default of [`Options::max_line_bytes`]. By default, Loki accepts lines of up to 256 KB.
pub const DEFAULT_MAX_LINE_BYTES: usize = 1 << 20;

/// The default of [`Options::position_retention`]. Volumes can return, and rotated files may be compressed late.
const POSITION_RETENTION: Duration = Duration::from_secs(24 * 3600);
/// Replaces that default, in seconds, for the endurance test, which cannot wait for a day. It is not a setting
/// for users: a short retention repeats lines.
const TEST_RETENTION_VARIABLE: &str = "COLLECTOR_TEST_POSITION_RETENTION";

/// Returns the start for a file without a stored position, given its path and labels, or `None` if it is
/// unknown.
pub type LegacyPositions = Arc<dyn Fn(&str, &str) -> Option<StartPosition> + Send + Sync>;

/// Where to start reading a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartPosition {
    /// At this byte offset.
    At(u64),
    /// At the end, so that only new lines are read.
    End,
    /// It is not read.
    Skip,
}

/// The options for reading files.
#[derive(Clone)]
pub struct Options {
    /// The name of the label for the file path.
    pub path_label: &'static str,
    /// The name of a label for the byte offset of a stream's first line. Each read then has its own stream.
    pub offset_label: Option<&'static str>,
    /// Formats the labels of a target as the key of its positions.
    pub format_key: fn(&Labels) -> String,
    /// The encoding of files without a byte-order mark.
    pub encoding: &'static Encoding,
    /// A DOS code page for files without a byte-order mark. If it is set, `encoding` must be UTF-8.
    pub code_page: Option<CodePage>,
    /// The compression of archives, which are read once and not tailed.
    pub format: Option<Format>,
    /// The end of an archive's path. If it is empty, `format` applies to all files.
    pub archive_suffix: &'static str,
    /// The size at which a line is split.
    pub max_line_bytes: usize,
    /// Whether a line that ends with CRLF keeps its CR.
    pub keeps_carriage_returns: bool,
    /// How long a file must be unmodified before it is first read.
    pub initial_delay: Duration,
    /// How long a file must be idle before an unterminated last line is forwarded. `None` waits for its end.
    pub partial_line_timeout: Option<Duration>,
    /// Whether to skip the existing lines of files that have no position and are older than the first start.
    pub from_end: bool,
    /// When the component started. `legacy_positions` does not apply to files created later.
    pub started_at: SystemTime,
    /// The poll interval for growing files.
    pub min_poll_interval: Duration,
    /// The poll interval limit for idle files. Values below one second count as one second.
    pub max_poll_interval: Duration,
    /// The limit on open files across all components, which leaves descriptors for other uses.
    pub max_files: usize,
    /// Looks up the positions that another program has stored.
    pub legacy_positions: LegacyPositions,
    /// The bookmarks of the targets that a search has ignored until now, by path.
    pub bookmarks: Arc<HashMap<String, Bookmark>>,
    /// The interval of the search for new files. A file can be written and rotated within it.
    pub search_interval: Duration,
    /// How long a position is kept after its file disappears.
    pub position_retention: Duration,
}

/// Returns the process's value for [`Options::max_files`]. A quarter of its descriptors is reserved for
/// connections, queues and configuration.
#[must_use]
pub fn max_open_files() -> usize {
    let limit = platform::process::open_files_limit();
    limit.map_or(usize::MAX, |limit| usize::try_from(limit / 4 * 3).unwrap_or(usize::MAX))
}

impl Options {
    /// Returns the compression of the file at `path`, or `None` if it is read as plain text.
    #[must_use]
    pub fn format_of(&self, path: &str) -> Option<Format> {
        self.format.filter(|_| path.ends_with(self.archive_suffix))
    }
}

impl Default for Options {
    fn default() -> Self {
        let test_seconds = std::env::var(TEST_RETENTION_VARIABLE).ok().and_then(|text| text.parse().ok());

        Self {
            path_label: "filename",
            offset_label: None,
            format_key: Labels::to_string,
            encoding: UTF_8,
            code_page: None,
            format: None,
            archive_suffix: "",
            max_line_bytes: DEFAULT_MAX_LINE_BYTES,
            keeps_carriage_returns: false,
            initial_delay: Duration::ZERO,
            partial_line_timeout: None,
            from_end: false,
            started_at: SystemTime::now(),
            min_poll_interval: Duration::from_millis(250),
            max_poll_interval: Duration::from_millis(250),
            max_files: usize::MAX,
            legacy_positions: Arc::new(|_, _| None),
            bookmarks: Arc::default(),
            search_interval: Duration::ZERO,
            position_retention: test_seconds.map_or(POSITION_RETENTION, Duration::from_secs),
        }
    }
}
