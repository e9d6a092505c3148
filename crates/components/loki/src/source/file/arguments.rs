//! The arguments of `loki.source.file`.

use std::time::Duration;

use component::Target;
use syntax::Block;
use tail::{CodePage, Encoding, Format};

use crate::LogsReceiver;

/// Tails log files and resumes from the saved positions after a restart, even if the files were renamed,
/// truncated or compressed in the meantime.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// Files to read. `__path__` is the file's path, and labels without the `__` prefix are added to its
    /// lines. The path is added as the `filename` label.
    #[syntax(required)]
    pub targets: Vec<Target>,
    /// Receivers to forward log lines to.
    #[syntax(required)]
    pub forward_to: Vec<LogsReceiver>,
    /// IANA name of the character encoding of files without a byte-order mark, such as `UTF-16LE`,
    /// `ISO-8859-1` or `IBM850`. Defaults to UTF-8.
    pub encoding: String,
    /// Reads compressed files. Each file is read once.
    #[syntax(block)]
    pub decompression: Option<Decompression>,
    /// Polling intervals for file changes.
    #[syntax(block)]
    pub file_watch: FileWatch,
    /// Finds files by glob patterns in `__path__` and `__path_exclude__`.
    #[syntax(block)]
    pub file_match: FileMatch,
    /// Whether to start at the end of files that have no saved position and existed before the component's
    /// first start. Files that are created later, also during a restart, are read from their beginning.
    pub tail_from_end: bool,
    /// Positions file of Promtail or Grafana Agent static mode, imported on the first start.
    pub legacy_positions_file: String,
    /// Where to start if a file's position in Alloy's or Promtail's positions file is unreadable:
    /// `restart_from_beginning`, `restart_from_end` or `skip`.
    #[syntax(default = PositionError::RestartFromBeginning)]
    pub on_positions_file_error: PositionError,
}

syntax::text_enum! {
    /// Where to start in a file whose position is unreadable.
    pub enum PositionError {
        /// Do not read the file.
        Skip = "skip",
        /// Read only new lines.
        RestartFromEnd = "restart_from_end",
        /// Read the whole file.
        RestartFromBeginning = "restart_from_beginning",
    }
}

syntax::text_enum! {
    /// A compression format.
    pub enum CompressionFormat {
        /// gzip
        Gz = "gz",
        /// zlib
        Z = "z",
        /// bzip2
        Bz2 = "bz2",
        /// zstd
        Zst = "zst",
        /// xz
        Xz = "xz",
    }
}

/// Settings for reading compressed files.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Decompression {
    /// Whether to decompress the files.
    #[syntax(required)]
    pub enabled: bool,
    /// How long a file must be unchanged before it is read, to avoid reading an incomplete file.
    pub initial_delay: Duration,
    /// Compression format: `gz`, `z` (zlib), `bz2`, `zst` or `xz`.
    #[syntax(required)]
    pub format: CompressionFormat,
}

/// Polling intervals for file changes.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct FileWatch {
    /// Polling interval for growing files.
    #[syntax(default = Duration::from_millis(250))]
    pub min_poll_frequency: Duration,
    /// Polling interval for idle files. After a minute without a change, it is at least one second.
    #[syntax(default = Duration::from_millis(250))]
    pub max_poll_frequency: Duration,
}

/// Finds files by glob patterns in `__path__` and `__path_exclude__`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct FileMatch {
    /// Whether to treat paths as glob patterns: `*`, `?`, `[a-z]`, `{a,b}`, and `**` for any number of
    /// directories.
    pub enabled: bool,
    /// Interval between searches for new files. Must be greater than 0.
    #[syntax(default = Duration::from_secs(10))]
    pub sync_period: Duration,
    /// Ignores files that have not been modified for this long. `0s` ignores none.
    pub ignore_older_than: Duration,
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        if self.file_match.sync_period.is_zero() {
            return Err("sync_period must be greater than 0".to_owned());
        }
        self.encoding().map(drop)
    }

    /// Returns the DOS code page that the `encoding` argument names, if any.
    pub(super) fn code_page(&self) -> Option<CodePage> {
        CodePage::for_name(&self.encoding)
    }

    /// Resolves the `encoding` argument. A code page takes precedence over the result.
    pub(super) fn encoding(&self) -> Result<&'static Encoding, String> {
        match self.encoding.as_str() {
            name if name.is_empty() || self.code_page().is_some() => Ok(encoding_rs::UTF_8),
            // UTF-16 without a byte-order mark is big-endian (RFC 2781, section 4.3).
            name if name.eq_ignore_ascii_case("utf-16") => Ok(encoding_rs::UTF_16BE),
            name => Encoding::for_label_no_replacement(name.as_bytes()).ok_or_else(|| {
                format!("unknown encoding {name:?}; expected a name such as UTF-16LE or ISO-8859-1")
            }),
        }
    }

    /// Returns the compression format if decompression is enabled.
    pub(super) fn format(&self) -> Option<Format> {
        let decompression = self.decompression.as_ref().filter(|decompression| decompression.enabled)?;
        Some(match decompression.format {
            CompressionFormat::Gz => Format::Gzip,
            CompressionFormat::Z => Format::Zlib,
            CompressionFormat::Bz2 => Format::Bzip2,
            CompressionFormat::Zst => Format::Zstd,
            CompressionFormat::Xz => Format::Xz,
        })
    }
}
