//! Reduces a page to a few masked series of each metric, so that a filter keeps the same share of a replay.

use std::collections::HashMap;

use exposition::LabelBuffer;
use model::MetricType;
use serde::{Deserialize, Serialize};

use crate::pages::{Page, mix, split_line};

/// The series that are kept of a page, apart from one for each metric and bucket.
const PAGE_SERIES: usize = 1000;
/// In a header, a command line or JSON, a credential follows one of these.
const CREDENTIAL_WORDS: [&str; 9] =
    ["api-key", "api_key", "apikey", "basic", "bearer", "passwd", "password", "secret", "token"];

/// Some series of a page.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Excerpt {
    /// Their lines in the text format.
    pub(super) text: String,
    /// The lines that had changed in a second scrape.
    changes: String,
    /// For each series, the number of series that it stands for.
    weights: Vec<u32>,
}

impl Excerpt {
    /// Thins out and masks two scrapes. Returns `None` if they are invalid or empty.
    pub fn from_scrapes(first: &str, second: &str) -> Option<Self> {
        let later: HashMap<&str, &str> = second.lines().filter_map(split_line).collect();
        let mut weights = weights(first)?.into_iter().enumerate();

        let mut excerpt = Self::default();
        let mut pending_type = None;
        for line in first.lines() {
            // Other comments are free text, which could contain anything.
            if line.starts_with("# TYPE") {
                pending_type = Some(line);
            }
            let Some((series, sample)) = split_line(line) else { continue };
            let (position, weight @ 1..) = weights.next()? else { continue };

            let masked = mask_series(series, position)?;
            excerpt.text.extend(pending_type.take().into_iter().flat_map(|line| [line, "\n"]));
            excerpt.text.extend([masked.as_str(), " ", sample, "\n"]);
            excerpt.weights.push(weight);

            if let Some(changed) = later.get(series).filter(|later| **later != sample) {
                excerpt.changes.extend([masked.as_str(), " ", changed, "\n"]);
            }
        }

        excerpt.to_page().map(|_| excerpt)
    }

    /// Returns the series of the whole page.
    pub fn series(&self) -> usize {
        self.weights.iter().map(|weight| *weight as usize).sum()
    }

    /// Returns `None` if the excerpt is invalid or empty.
    pub(super) fn to_page(&self) -> Option<Page> {
        let is_plausible = (1..=u32::MAX as usize).contains(&self.series());
        Page::parse(&self.text, &self.changes).filter(|_| is_plausible)?.with_weights(&self.weights)
    }
}

/// Returns the weight of each series of a page, which is 0 if it is omitted.
fn weights(page: &str) -> Option<Vec<u32>> {
    let mut strata: HashMap<String, Vec<usize>> = HashMap::new();
    for (position, (series, _)) in page.lines().filter_map(split_line).enumerate() {
        let labels = parse(series)?;
        let stratum = ["__name__", "le", "quantile"].map(|name| labels.get(name).unwrap_or_default());
        strata.entry(stratum.join(" ")).or_default().push(position);
    }

    let total = strata.values().map(Vec::len).sum();
    let mut weights = vec![0; total];
    for positions in strata.values() {
        // Labels repeat in cycles, so the offset varies. It is the same for all buckets of a histogram.
        for (number, similar) in (0..).zip(positions.chunks(total.div_ceil(PAGE_SERIES))) {
            weights[similar[mix(0, number) as usize % similar.len()]] = similar.len() as u32;
        }
    }
    Some(weights)
}

fn parse(series: &str) -> Option<LabelBuffer> {
    let mut labels = LabelBuffer::default();
    exposition::parse_series(series.as_bytes(), MetricType::Unknown, &mut labels).ok()?.ok()?;
    Some(labels)
}

/// Returns text of the same size as a value.
pub fn filler(value: &str) -> String {
    "x".repeat(value.len())
}

/// Masks the value of a label with the name of a secret, and the credentials in any other.
pub fn mask_label(name: &str, value: &str) -> String {
    if syntax::is_secret_name(name) || name.ends_with("apikey") || has_credential(value) {
        filler(value)
    } else {
        syntax::mask_passwords(value).into_owned()
    }
}

fn has_credential(value: &str) -> bool {
    let value = value.to_ascii_lowercase();
    let mut following = CREDENTIAL_WORDS.iter().flat_map(|word| value.split(word).skip(1));
    following.any(|rest| rest.starts_with([' ', '"', '\'', '=']) || rest.starts_with(": "))
}

/// `position` keeps series distinct that differ only in a secret.
fn mask_series(series: &str, position: usize) -> Option<String> {
    let labels = parse(series)?;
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
