//! The format of recordings: JSON lines, with a header for each case and then one line per record.

use std::fmt::Write as _;
use std::path::Path;

use anyhow::{Context as _, Result};
use compare::{Counts, Fields, Record, unmatched};
use serde::{Deserialize, Serialize};

use crate::variation::Variation;

/// The reference's output for a case or one of its variations.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Recording {
    pub case: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub variation: Option<Variation>,
    /// The hash of the case.
    pub input: String,
    /// The program and version.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reference: String,
    #[serde(skip)]
    pub output: Counts,
    /// The collector's output, if it differs deliberately.
    #[serde(skip)]
    pub accepted: Option<Counts>,
}

/// Which program sends a record. A variation stores only how its output differs from that of its case.
#[derive(Clone, Copy, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
enum Mark {
    Output,
    NotInVariation,
    NotInCollector,
    OnlyCollector,
}

#[derive(Deserialize, Serialize)]
#[serde(untagged)]
enum Line {
    Record(Mark, u64, String, String, Fields),
    Header(Recording),
}

impl Recording {
    /// Returns the name of the case, followed by the variation.
    pub fn name(&self) -> String {
        self.variation
            .as_ref()
            .map_or_else(|| self.case.clone(), |variation| format!("{} {variation}", self.case))
    }

    /// Returns the output that the collector must produce.
    pub fn expected(&self) -> &Counts {
        self.accepted.as_ref().unwrap_or(&self.output)
    }
}

pub fn read(path: &Path) -> Result<Vec<Recording>> {
    let text = match std::fs::read_to_string(path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
        text => text?,
    };
    let mut recordings: Vec<Recording> = Vec::new();
    for (line, number) in text.lines().zip(1..) {
        let location = || format!("{}:{number}", path.display());
        match serde_json::from_str(line).with_context(location)? {
            Line::Header(mut recording) => {
                recording.output = base(&recordings, &recording).cloned().unwrap_or_default();
                recordings.push(recording);
            }
            Line::Record(mark, count, kind, name, fields) => {
                let Recording { output, accepted, .. } = recordings.last_mut().with_context(location)?;
                let counts = match mark {
                    Mark::Output | Mark::NotInVariation => output,
                    Mark::NotInCollector | Mark::OnlyCollector => {
                        accepted.get_or_insert_with(|| output.clone())
                    }
                };
                let record = Record { kind, name, fields };
                let before = counts.remove(&record).unwrap_or_default();
                let after = match mark {
                    Mark::Output | Mark::OnlyCollector => before + count,
                    Mark::NotInVariation | Mark::NotInCollector => before.saturating_sub(count),
                };
                counts.extend((after > 0).then_some((record, after)));
            }
        }
    }
    Ok(recordings)
}

pub fn write(path: &Path, recordings: &[Recording]) -> Result<()> {
    let (mut text, empty) = (String::new(), Counts::new());
    for recording in recordings {
        writeln!(text, "{}", serde_json::to_string(recording)?)?;
        let base = base(recordings, recording).unwrap_or(&empty);
        for (mark, counts) in [
            (Mark::Output, unmatched(&recording.output, base)),
            (Mark::NotInVariation, unmatched(base, &recording.output)),
            (Mark::NotInCollector, unmatched(&recording.output, recording.expected())),
            (Mark::OnlyCollector, unmatched(recording.expected(), &recording.output)),
        ] {
            for (Record { kind, name, fields }, count) in counts {
                writeln!(text, "{}", serde_json::to_string(&Line::Record(mark, count, kind, name, fields))?)?;
            }
        }
    }
    std::fs::create_dir_all(path.parent().unwrap_or(path))?;
    Ok(std::fs::write(path, text)?)
}

/// Returns the output of the case that a variation belongs to.
fn base<'a>(recordings: &'a [Recording], variation: &Recording) -> Option<&'a Counts> {
    variation.variation.as_ref()?;
    let is_base = |other: &&Recording| other.case == variation.case && other.variation.is_none();
    recordings.iter().find(is_base).map(|base| &base.output)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variations_and_accepted_differences_round_trip() {
        let counts = |names: &[(&str, u64)]| {
            names.iter().map(|(name, count)| (Record::new("span", *name), *count)).collect()
        };
        let case =
            Recording { case: "c".into(), output: counts(&[("a", 2), ("b", 1)]), ..Recording::default() };
        let variation = Recording {
            variation: Some(Variation { path: "x.y > z".into(), value: None }),
            output: counts(&[("a", 1), ("c", 1)]),
            accepted: Some(counts(&[("d", 1)])),
            ..case.clone()
        };
        let directory = tempfile::tempdir().unwrap();
        let (path, recordings) = (directory.path().join("r.jsonl"), [case, variation]);
        write(&path, &recordings).unwrap();
        assert_eq!(format!("{:?}", read(&path).unwrap()), format!("{recordings:?}"));
    }
}
