//! What the block takes.

use std::time::Duration;

use component::Target;
use syntax::Block;
use tail::{Encoding, Format};

use crate::LogsReceiver;

/// Reads log files, and goes on where it was after a restart. Files may be renamed, emptied or compressed
/// meanwhile.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// Files to read: `__path__` is where one is, and the other labels are those of its lines. Lines get the
    /// path as `filename`.
    #[syntax(required)]
    pub targets: Vec<Target>,
    /// Where the lines go.
    #[syntax(required)]
    pub forward_to: Vec<LogsReceiver>,
    /// What files are written in that have no byte-order mark, by its IANA name. UTF-8 if it is empty.
    pub encoding: String,
    /// For files that are compressed. Each is read once.
    #[syntax(block)]
    pub decompression: Option<Decompression>,
    /// How often to look at files.
    #[syntax(block)]
    pub file_watch: FileWatch,
    /// Finds files by patterns in `__path__` and `__path_exclude__`.
    #[syntax(block)]
    pub file_match: FileMatch,
    /// Reads only new lines of files that have no position yet.
    pub tail_from_end: bool,
    /// Positions of Promtail or of Grafana Agent in static mode, for the first start.
    pub legacy_positions_file: String,
    /// What to do with a file whose position in Alloy's or Promtail's file can't be read.
    #[syntax(default = PositionError::RestartFromBeginning)]
    pub on_positions_file_error: PositionError,
}

syntax::text_enum! {
    /// What to do with a file whose position can't be read.
    pub enum PositionError {
        /// Don't read it.
        Skip = "skip",
        /// Read what is new.
        RestartFromEnd = "restart_from_end",
        /// Read all of it.
        RestartFromBeginning = "restart_from_beginning",
    }
}

syntax::text_enum! {
    /// How files are compressed.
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

/// How files are compressed.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Decompression {
    /// Whether they are.
    #[syntax(required)]
    pub enabled: bool,
    /// A file is read when it has not changed for so long: before, it may not be complete.
    pub initial_delay: Duration,
    /// `gz`, `z` (zlib), `bz2`, `zst` or `xz`.
    #[syntax(required)]
    pub format: CompressionFormat,
}

/// How often to look at files.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct FileWatch {
    /// For files that grow. If many do, it is 10 ms for each of them, and at most four times this.
    #[syntax(default = Duration::from_millis(250))]
    pub min_poll_frequency: Duration,
    /// For files that are quiet. After a minute without a change it is a second at least.
    #[syntax(default = Duration::from_millis(250))]
    pub max_poll_frequency: Duration,
}

/// Finds files by patterns.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct FileMatch {
    /// Whether paths are patterns: `*`, `?`, `[a-z]`, `{a,b}`, and `**` for any folders.
    pub enabled: bool,
    /// How often to look for new files.
    #[syntax(default = Duration::from_secs(10))]
    pub sync_period: Duration,
    /// Leaves out files that have not changed for so long; `0s` leaves out none.
    pub ignore_older_than: Duration,
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        if self.file_match.sync_period.is_zero() {
            return Err("sync_period must be greater than 0".to_owned());
        }
        self.encoding().map(drop)
    }

    /// What files are written in.
    pub(super) fn encoding(&self) -> Result<&'static Encoding, String> {
        match self.encoding.as_str() {
            "" => Ok(encoding_rs::UTF_8),
            // Without a byte-order mark the first byte is the higher one (RFC 2781, section 4.3).
            name if name.eq_ignore_ascii_case("utf-16") => Ok(encoding_rs::UTF_16BE),
            name => Encoding::for_label_no_replacement(name.as_bytes()).ok_or_else(|| {
                format!("encoding {name:?} is not known; write a name such as UTF-16LE or ISO-8859-1")
            }),
        }
    }

    /// How files are compressed, if they are.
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
