//! The file of a recorded fleet (docs/development/formats.md).

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead as _, BufReader, Read as _};
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use serde::{Deserialize, Serialize};

pub use super::excerpt::{Excerpt, filler, mask_label};
use crate::pages::Kind;

const VERSION: u64 = 1;
const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];
/// The size limit after decompression, which allows for about a thousand jobs.
const MAX_BYTES: u64 = 256 << 20;
/// The limit on a group's targets and on a target's series. It keeps their products from overflowing.
const MAX_COUNT: usize = 100_000_000;
/// The limit on the series of a whole recording, far above any real fleet.
const MAX_SERIES: f64 = 1e12;

/// Label values by name.
pub type LabelSet = BTreeMap<String, String>;

/// A recorded fleet.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Recording {
    version: u64,
    pub(crate) groups: Vec<TargetGroup>,
}

/// The targets of one job that have a similar size.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct TargetGroup {
    /// The scrape pool: the ID of a component, or the name of a job or a monitor.
    pub job: String,
    /// The scrape interval, such as `30s`.
    pub interval: String,
    /// The number of targets.
    pub targets: usize,
    /// Their mean number of series.
    pub series: usize,
    /// Some of the targets.
    pub examples: Vec<ExampleTarget>,
    /// What they expose.
    pub page: SamplePage,
}

/// The labels of a target.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ExampleTarget {
    /// The labels from discovery.
    pub discovered: LabelSet,
    /// The labels that its series get.
    pub labels: LabelSet,
}

/// The page of a group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SamplePage {
    /// A part of one target's page.
    Excerpt(Excerpt),
    /// The name of a built-in page, because no target was read.
    BuiltIn(String),
}

impl Default for SamplePage {
    fn default() -> Self {
        Self::BuiltIn(Kind::Application.name().to_owned())
    }
}

/// A file that is not a usable recording.
#[derive(Debug, thiserror::Error)]
#[error("{path}: {reason}; create the file with `collector loadtest record`")]
pub struct RecordingError {
    path: PathBuf,
    reason: String,
}

impl Recording {
    /// Creates a recording in the current version.
    pub fn new(groups: Vec<TargetGroup>) -> Self {
        Self { version: VERSION, groups }
    }

    /// Returns the number of targets.
    pub fn targets(&self) -> usize {
        self.groups.iter().map(|group| group.targets).sum()
    }

    /// Returns the number of series.
    pub fn series(&self) -> usize {
        self.groups.iter().map(|group| group.targets * group.series).sum()
    }

    /// Returns the jobs that have a built-in page instead of their own.
    pub(crate) fn jobs_without_page(&self) -> BTreeSet<&str> {
        let groups = self.groups.iter().filter(|group| matches!(group.page, SamplePage::BuiltIn(_)));
        groups.map(|group| group.job.as_str()).collect()
    }

    /// Returns the content of the file.
    ///
    /// # Errors
    /// Fails if the recording exceeds the size limit.
    pub fn encode(&self) -> io::Result<Vec<u8>> {
        let json = serde_json::to_vec_pretty(self)?;
        if json.len() as u64 > MAX_BYTES {
            let limit = MAX_BYTES >> 20;
            return Err(io::Error::other(format!("the recording exceeds {limit} MiB; use --no-pages")));
        }

        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        io::Write::write_all(&mut encoder, &json)?;
        encoder.finish()
    }

    /// Reads a file.
    ///
    /// # Errors
    /// Fails if it is unreadable, damaged, too large or of a later version.
    pub fn read(path: &Path) -> Result<Self, RecordingError> {
        let file = std::fs::File::open(path).map_err(|error| error.to_string());
        let recording = file.and_then(|file| Self::decode(file, MAX_BYTES));
        recording.map_err(|reason| RecordingError { path: path.to_owned(), reason })
    }

    pub(super) fn decode(file: impl io::Read, limit: u64) -> Result<Self, String> {
        #[derive(Deserialize)]
        struct Header {
            version: u64,
        }
        let damaged = |error: &dyn std::fmt::Display| format!("not a fleet recording, or damaged: {error}");

        // The user may have decompressed the file to redact it.
        let mut file = BufReader::new(file);
        let is_gzip = file.fill_buf().is_ok_and(|start| start.starts_with(&GZIP_MAGIC));
        let content: &mut dyn io::Read = if is_gzip { &mut GzDecoder::new(&mut file) } else { &mut file };

        let mut json = Vec::new();
        content.take(limit + 1).read_to_end(&mut json).map_err(|error| damaged(&error))?;
        if json.len() as u64 > limit {
            return Err(format!("the recording exceeds {} MiB after decompression", limit >> 20));
        }

        let json = syntax::decode_text(&json).map_err(|error| damaged(&format_args!("it {error}")))?;
        let Header { version } = serde_json::from_str(&json).map_err(|error| damaged(&error))?;
        if version != VERSION {
            return Err(format!(
                "the recording has version {version}, but this collector reads version {VERSION}"
            ));
        }

        let recording: Self = serde_json::from_str(&json).map_err(|error| damaged(&error))?;
        recording.check().map(|()| recording)
    }

    fn check(&self) -> Result<(), String> {
        for TargetGroup { job, targets, series, examples, page, .. } in &self.groups {
            if !(1..=MAX_COUNT).contains(targets) || *series > MAX_COUNT || examples.is_empty() {
                return Err(format!(
                    "job {job:?} needs an example, 1 to {MAX_COUNT} targets and at most as many series per target"
                ));
            }
            if matches!(page, SamplePage::Excerpt(excerpt) if excerpt.to_page().is_none()) {
                return Err(format!(
                    "the page of job {job:?} is not in the Prometheus text format, or lacks a weight for each series"
                ));
            }
        }

        let series: f64 = self.groups.iter().map(|group| (group.targets * group.series) as f64).sum();
        if !(1.0..=MAX_SERIES).contains(&series) {
            return Err(format!("the recording has {series} series, but needs 1 to {MAX_SERIES}"));
        }
        Ok(())
    }
}
