//! Samples that a successful scrape drops. An invalid series affects only its own samples, and the first one
//! of each scrape is reported.

use std::borrow::Cow;
use std::fmt;

use xxhash_rust::xxh3::xxh3_64;

use super::appender::{Appender, REFUSED};
use super::error::SeriesError;
use super::labels;
use super::layouts::Finder;

/// The maximum number of rejected series texts that are recognized without parsing them again.
const MAX_KNOWN: usize = 4096;

/// The samples that a successful scrape dropped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BadSamples {
    /// The number of dropped samples.
    pub count: usize,
    /// The series of the first sample, and the reason.
    pub first: Box<str>,
}

impl fmt::Display for BadSamples {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.count {
            1 => write!(f, "dropped 1 sample: {}", self.first),
            count => write!(f, "dropped {count} samples, first: {}", self.first),
        }
    }
}

impl Appender<'_> {
    /// Notes that a sample of a row was dropped.
    #[cold]
    pub(super) fn note_bad(&mut self, row: u32, why: impl Into<Cow<'static, str>>) {
        if self.first_bad.is_none() {
            self.first_bad = Some((row, why.into()));
        }
    }

    /// Rejects a new series and remembers its text. Returns the pseudo-row of rejected series.
    #[cold]
    pub(super) fn refuse(&mut self, text: &[u8], error: &SeriesError) -> u32 {
        let known = self.target.aliases.get_or_insert_default();
        if known.len() < MAX_KNOWN {
            known.insert(xxh3_64(text), REFUSED);
        }
        if self.counts.invalid == 0 {
            self.target.refusal = Some(error.to_string().into());
        }
        REFUSED
    }

    /// Summarizes the dropped samples. It must be called before the layout changes.
    pub(super) fn bad_samples(&mut self) -> Option<BadSamples> {
        let counts = &self.counts;
        let count = counts.duplicates + counts.out_of_order + counts.out_of_bounds + counts.invalid;
        let named = self.first_bad.take().map(|(row, why)| {
            let finder = Finder::new(&self.target.layout);
            format!("series {}: {why}", labels::shown(self.series(&finder, row).iter())).into()
        });
        let first = named.or_else(|| self.target.refusal.clone()).unwrap_or_default();
        (count > 0).then_some(BadSamples { count, first })
    }
}
