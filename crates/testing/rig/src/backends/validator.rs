//! Applies the validation rules of an intake to the items of a request.

use std::collections::HashMap;

use loadtest::receiver::WriteRejection;

use super::items::{self, Item, SeriesId};
use super::profile::{Intake, Reply, Validation};

/// The number of series whose order is checked. The fleets of the tests have a few thousand.
const MAX_SERIES: usize = 1_000_000;

/// A request without its invalid items.
#[derive(Debug)]
pub(super) struct Validated {
    /// The request with the valid items.
    pub request: Vec<u8>,
    pub invalid: Vec<InvalidItem>,
    /// The response, unless all items are valid.
    pub reply: Option<Reply>,
}

/// An item that violates a rule.
#[derive(Debug)]
pub(super) struct InvalidItem {
    pub name: String,
    pub series: SeriesId,
    pub time_ns: u64,
}

/// The state of an intake's validation.
#[derive(Debug, Default)]
pub(super) struct Validator {
    /// The time of the newest stored item of each series.
    newest_ns: HashMap<SeriesId, u64>,
}

impl Validator {
    /// Removes the invalid items. The others count as stored, unless the reply is a [`Reply::Error`].
    pub fn validate(&mut self, intake: &Intake, request: &[u8]) -> Result<Validated, WriteRejection> {
        if intake.validation.is_empty() {
            return Ok(Validated { request: request.to_vec(), invalid: Vec::new(), reply: None });
        }

        let mut appended = HashMap::new();
        let mut invalid = Vec::new();
        let mut reply = None;

        let request = items::retain(intake.protocol, request, |item| {
            let series = item.series();
            let newest_ns = appended.get(&series).or_else(|| self.newest_ns.get(&series)).copied();

            let violated = intake.validation.iter().find(|rule| !rule.requires.holds(item, newest_ns));
            let Some(rule) = violated else {
                appended.insert(series, item.time_ns);
                return true;
            };

            // Backends report the first invalid item, unless a later one rejects the whole request.
            if reply.is_none() || matches!(rule.otherwise, Reply::Error(..)) {
                reply = Some(rule.otherwise);
            }
            invalid.push(InvalidItem { name: item.name.clone(), series, time_ns: item.time_ns });
            false
        })?;

        if !matches!(reply, Some(Reply::Error(..))) && self.newest_ns.len() < MAX_SERIES {
            self.newest_ns.extend(appended);
        }
        Ok(Validated { request, invalid, reply })
    }
}

impl Validation {
    fn holds(self, item: &Item, newest_ns: Option<u64>) -> bool {
        match self {
            Self::LabelValueBytes(maximum) => item.labels.iter().all(|(_, value)| value.len() <= maximum),
            Self::LabelSetBytes(maximum) => {
                let pairs = item.resource.iter().chain(&item.labels);
                pairs.map(|(name, value)| name.len() + value.len()).sum::<usize>() <= maximum
            }
            Self::NameStartsWithLetter => item.name.starts_with(|first: char| first.is_ascii_alphabetic()),
            Self::ResourceAttribute(names) => {
                item.resource.iter().any(|(name, value)| names.contains(&name.as_str()) && !value.is_empty())
            }
            Self::InOrder => newest_ns.is_none_or(|newest_ns| newest_ns <= item.time_ns),
            Self::NotCumulative => item.cumulative_since_ns.is_none(),
            Self::StartTime => {
                item.cumulative_since_ns.is_none_or(|start| (1..item.time_ns).contains(&start))
            }
        }
    }
}
