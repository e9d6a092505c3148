//! The arguments of `otelcol.receiver.filelog`.

use std::collections::BTreeMap;
use std::time::Duration;

use operators::{Encoding, Multiline, Operators, RetryOnFailure, Trim};
use syntax::{Block, ByteSize};

use super::records::Format;
use super::search::Search;
use crate::output::{DebugMetrics, Output};
use crate::storage::Storage;

/// Tails log files, parses their lines with operators, and forwards them as OTLP log records.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check", warnings = "Arguments::warnings")]
pub struct Arguments {
    /// Glob patterns of the files to read. `**` matches any number of directories.
    #[syntax(required)]
    pub include: Vec<String>,
    /// Glob patterns of the files to skip.
    pub exclude: Vec<String>,
    /// Skip files that were not modified for this long. 0 disables the limit.
    pub exclude_older_than: Duration,
    /// Where to start in the files that exist at the first start: `beginning` or `end`. Later files are read
    /// from their beginning, also if they appear during a restart.
    #[syntax(default = "end")]
    pub start_at: String,
    /// Interval at which growing files are polled.
    #[syntax(default = Duration::from_millis(200))]
    pub poll_interval: Duration,
    /// How long a file must be idle before its incomplete last record is forwarded. With 0, an incomplete
    /// line waits indefinitely, and an incomplete multiline record waits for one hour.
    #[syntax(default = Duration::from_millis(500))]
    pub force_flush_period: Duration,
    /// Size at which a record is split. 0 selects the upper limit of 16 MiB.
    #[syntax(default = ByteSize(1 << 20))]
    pub max_log_size: ByteSize,
    /// Encoding of files without a byte-order mark, such as `utf-8`, `utf-16le` or `big5`.
    #[syntax(default = "utf-8")]
    pub encoding: String,
    /// `gzip` decompresses all files, and `auto` decompresses those whose name ends in `.gz`.
    pub compression: String,
    /// Delete each file once its records are delivered or persisted. Requires `start_at = "beginning"`.
    pub delete_after_read: bool,
    /// Add the file's name as `log.file.name`.
    #[syntax(default = true)]
    pub include_file_name: bool,
    /// Add the file's path as `log.file.path`.
    pub include_file_path: bool,
    /// Add the file's name after resolving symbolic links as `log.file.name_resolved`.
    pub include_file_name_resolved: bool,
    /// Add the file's path after resolving symbolic links as `log.file.path_resolved`.
    pub include_file_path_resolved: bool,
    /// Add the name of the file's owner as `log.file.owner.name`.
    pub include_file_owner_name: bool,
    /// Add the name of the file's group as `log.file.owner.group.name`.
    pub include_file_owner_group_name: bool,
    /// Add the file's octal permissions as `log.file.permissions`.
    pub include_file_permissions: bool,
    /// Add the number of the record in its file as `log.file.record_number`.
    pub include_file_record_number: bool,
    /// Attributes to add to each record. A value can contain `EXPR(…)`.
    pub attributes: BTreeMap<String, String>,
    /// Resource attributes to add to each record. A value can contain `EXPR(…)`.
    pub resource: BTreeMap<String, String>,
    /// Operators that parse, edit, combine or drop the records, such as `{type = "container"}`.
    pub operators: Operators,
    /// The `handler` of an `otelcol.storage.file` component, whose directory stores the positions. Without
    /// it, they are stored below `--storage.path`.
    pub storage: Option<Storage>,
    /// The whitespace to remove from each record.
    #[syntax(squash)]
    pub trim: Trim,
    /// Not supported: files are read without a lock.
    pub acquire_fs_lock: bool,
    /// Has no effect: files stay open, up to three quarters of the process's limit on open files.
    #[syntax(default = 1024_i64, ignored)]
    pub max_concurrent_files: i64,
    /// Has no effect: each round polls all files that are due.
    #[syntax(ignored)]
    pub max_batches: i64,
    /// Has no effect: files are identified by their inode and by hashes of their content.
    #[syntax(default = ByteSize(1024), ignored)]
    pub fingerprint_size: ByteSize,
    /// Has no effect: the kernel manages the page cache.
    #[syntax(ignored)]
    pub file_cache_advise: bool,
    /// Combines several lines into one record.
    #[syntax(block)]
    pub multiline: Option<Multiline>,
    /// Parses the first lines of each file into attributes. Requires `start_at = "beginning"`.
    #[syntax(block)]
    pub header: Option<Header>,
    /// Reads only the first files in a sort order.
    #[syntax(block)]
    pub ordering_criteria: Option<OrderingCriteria>,
    /// Has no effect: reading pauses while downstream queues are full, and lost records are read again.
    #[syntax(block, ignored)]
    pub retry_on_failure: RetryOnFailure,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
    /// The components that receive the log records.
    #[syntax(block, required)]
    pub output: Output,
}

/// Parses the first lines of a file into attributes of all its records.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Header {
    /// Regular expression that matches a header line. The header ends at the first other line.
    #[syntax(required)]
    pub pattern: String,
    /// Operators that parse a header line into attributes.
    #[syntax(required)]
    pub metadata_operators: Operators,
}

/// Selects the first files in a sort order.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct OrderingCriteria {
    /// Regular expression for the path, with a named group for each sort key. Other files are skipped.
    pub regex: String,
    /// Number of files to read from each group. 0 is the same as 1.
    pub top_n: usize,
    /// Regular expression for the path. Its first capture group assigns a file to a group.
    pub group_by: String,
    /// A sort order. The orders are applied in turn, so the last one takes precedence.
    #[syntax(block, required)]
    pub sort_by: Vec<SortBy>,
}

/// A sort order of files.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct SortBy {
    /// How to compare files: `numeric`, `alphabetical` (or `lexicographic`), `timestamp` or `mtime`.
    pub sort_type: String,
    /// Name of the group in `regex` that contains the sort key. `mtime` does not use it.
    pub regex_key: String,
    /// Whether the smallest key comes first.
    pub ascending: bool,
    /// Format of a `timestamp` key, such as `%Y%m%d`.
    pub layout: String,
    /// Time zone of a `timestamp` key. The default is UTC.
    pub location: String,
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        if !matches!(self.start_at.as_str(), "beginning" | "end") {
            return Err("start_at must be \"beginning\" or \"end\"".to_owned());
        }
        if self.start_at == "end" && (self.delete_after_read || self.header.is_some()) {
            return Err("delete_after_read and header require start_at = \"beginning\"".to_owned());
        }
        if !matches!(self.compression.as_str(), "" | "gzip" | "auto") {
            return Err("compression must be \"gzip\", \"auto\" or empty".to_owned());
        }
        if cfg!(windows) && (self.include_file_owner_name || self.include_file_owner_group_name) {
            return Err("include_file_owner_name and include_file_owner_group_name are not available on \
                        Windows; remove them"
                .to_owned());
        }
        Search::new(self)?;
        Format::new(self).map(drop)
    }

    fn warnings(&self) -> Vec<(&'static str, String)> {
        let mut warnings = self.operators.warnings("operators");
        if let Some(header) = &self.header {
            warnings.extend(header.metadata_operators.warnings("header"));
        }
        let limits = [
            (
                "acquire_fs_lock",
                self.acquire_fs_lock,
                "files are read without a lock; have the writer rename each file when it is complete",
            ),
            (
                "encoding",
                Encoding::for_name(&self.encoding) == Ok(Encoding::Binary),
                "binary files are not supported and are read as lines of UTF-8; set the file's text encoding",
            ),
        ];
        for (name, applies, message) in limits {
            if applies {
                warnings.push((name, message.to_owned()));
            }
        }
        warnings
    }
}
