//! The file of a recorded fleet (docs/development/formats.md), and the masking of its content.

use std::collections::{BTreeMap, HashMap};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use exposition::LabelBuffer;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use model::MetricType;
use serde::{Deserialize, Serialize};

use crate::pages::{Kind, Page, split_line};

const VERSION: u64 = 1;
/// The size limit after decompression, which allows for about a thousand jobs.
const MAX_BYTES: u64 = 256 << 20;
/// The limit on a group's targets and on a target's series. It keeps their products from overflowing.
const MAX_COUNT: usize = 100_000_000;
/// The limit on the series of a whole recording, far above any real fleet.
const MAX_SERIES: f64 = 1e12;
/// The series that are kept of a page. A replay repeats them to reach the real size.
const MAX_PAGE_SERIES: usize = 1000;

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
    /// Two scrapes, which show the values that change. The second has only those.
    Scrapes([String; 2]),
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

        let mut json = Vec::new();
        GzDecoder::new(file).take(limit + 1).read_to_end(&mut json).map_err(|error| damaged(&error))?;
        if json.len() as u64 > limit {
            return Err(format!("the recording exceeds {} MiB after decompression", limit >> 20));
        }

        let Header { version } = serde_json::from_slice(&json).map_err(|error| damaged(&error))?;
        if version != VERSION {
            return Err(format!(
                "the recording has version {version}, but this collector reads version {VERSION}"
            ));
        }

        let recording: Self = serde_json::from_slice(&json).map_err(|error| damaged(&error))?;
        recording.check().map(|()| recording)
    }

    fn check(&self) -> Result<(), String> {
        for TargetGroup { job, targets, series, examples, page, .. } in &self.groups {
            if !(1..=MAX_COUNT).contains(targets) || *series > MAX_COUNT || examples.is_empty() {
                return Err(format!(
                    "job {job:?} needs an example, 1 to {MAX_COUNT} targets and at most as many series per target"
                ));
            }
            if matches!(page, SamplePage::Scrapes([first, second]) if Page::parse(first, second).is_none()) {
                return Err(format!("the page of job {job:?} is not in the Prometheus text format"));
            }
        }

        let series: f64 = self.groups.iter().map(|group| (group.targets * group.series) as f64).sum();
        if !(1.0..=MAX_SERIES).contains(&series) {
            return Err(format!("the recording has {series} series, but needs 1 to {MAX_SERIES}"));
        }
        Ok(())
    }
}

impl SamplePage {
    /// Thins out and masks two scrapes. Returns the page and its real series, or `None` if they are invalid.
    pub fn from_scrapes(first: &str, second: &str) -> Option<(Self, usize)> {
        let later: HashMap<&str, &str> = second.lines().filter_map(split_line).collect();
        let total = first.lines().filter_map(split_line).count();
        let kept = total.min(MAX_PAGE_SERIES);

        let mut page = String::new();
        let mut changes = String::new();
        let mut pending_type = None;
        let mut position = 0;
        for line in first.lines() {
            // Other comments are free text, which could contain anything.
            if line.starts_with("# TYPE") {
                pending_type = Some(line);
            }
            let Some((series, sample)) = split_line(line) else { continue };

            position += 1;
            if position * kept / total == (position - 1) * kept / total {
                continue;
            }

            let masked = mask_series(series, position)?;
            page.extend(pending_type.take().into_iter().flat_map(|line| [line, "\n"]));
            page.extend([masked.as_str(), " ", sample, "\n"]);
            if let Some(changed) = later.get(series).filter(|later| **later != sample) {
                changes.extend([masked.as_str(), " ", changed, "\n"]);
            }
        }

        Page::parse(&page, &changes).filter(|_| total > 0)?;
        Some((Self::Scrapes([page, changes]), total))
    }
}

/// Returns text of the same size as a value.
pub fn filler(value: &str) -> String {
    "x".repeat(value.len())
}

/// Masks the value of a label with the name of a secret, and the credentials in any other.
pub fn mask_label(name: &str, value: &str) -> String {
    if syntax::is_secret_name(name) || name.ends_with("apikey") {
        filler(value)
    } else {
        syntax::mask_passwords(value).into_owned()
    }
}

/// `position` keeps series distinct that differ only in a secret.
fn mask_series(series: &str, position: usize) -> Option<String> {
    let mut labels = LabelBuffer::default();
    exposition::parse_series(series.as_bytes(), MetricType::Unknown, &mut labels).ok()?.ok()?;
    if labels.iter().all(|(name, value)| mask_label(name, value) == value) {
        return Some(series.to_owned());
    }

    let pairs = labels.iter().filter(|(name, _)| *name != "__name__").map(|(name, value)| {
        let masked = mask_label(name, value);
        if masked == value {
            format!("{name}={value:?}")
        } else {
            format!("{name}={:?}", format!("{masked}{position}"))
        }
    });
    Some(format!("{}{{{}}}", labels.get("__name__")?, Vec::from_iter(pairs).join(",")))
}
