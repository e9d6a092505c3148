//! Finds the queries that need something that the printed rules remove.

use std::collections::BTreeSet;

use aggregate::delay::{DEFAULT_TIMEOUT, MAX_DEFAULT};

use crate::analysis::{Finding, Need, Usage};
use crate::removals::{self, Removal};

/// Returns the queries whose results the rules in `text` change.
///
/// # Errors
/// Fails if the file has no such components, or a rule whose effect is unknown.
pub fn check(usage: &Usage, file_name: &str, text: &str) -> Result<BTreeSet<Finding>, String> {
    let mut findings = BTreeSet::new();

    let rules = removals::parse(file_name, text)?;
    let filtered = rules.filters.iter().flat_map(|filter| filter.dropped_names(usage));

    for (name, removal) in filtered.map(|name| (name, Removal::Metric)).chain(rules.removals) {
        for need in usage.of(&name) {
            findings
                .extend(conflict(need, &name, &removal).map(|problem| Finding::new(&need.query, problem)));
        }
    }
    Ok(findings)
}

/// Returns whether the rules in `text` leave `delay` at its default, although their intervals allow scrapes
/// that outlast it. Only a server knows whether the scrape timeouts do.
///
/// # Errors
/// See [`check`].
pub fn may_lose_slow_scrapes(file_name: &str, text: &str) -> Result<bool, String> {
    let removals = removals::parse(file_name, text)?.removals;

    Ok(removals.iter().any(|(_, removal)| {
        matches!(removal, Removal::Labels { interval, delay: None, .. } if *interval > DEFAULT_TIMEOUT)
    }))
}

/// Describes how a removal affects a selector of its metric, if it does.
pub(crate) fn conflict(need: &Need, name: &str, removal: &Removal) -> Option<String> {
    match removal {
        Removal::Metric => Some(format!("needs the dropped metric {name}")),
        Removal::Series { label, value } => need
            .selector
            .allows(label, value)
            .then(|| format!("needs the dropped series {name}{{{label}={value:?}}}")),
        Removal::Labels { without, output, interval, delay } => {
            let label = || {
                without
                    .iter()
                    .find(|label| need.needs_label(label))
                    .map(|label| format!("needs the label {label}"))
            };
            let delay = delay.unwrap_or(MAX_DEFAULT);
            let problem = need.objection(*output, *interval, delay).map(str::to_owned).or_else(label)?;
            Some(format!("{problem}, but {name} is aggregated"))
        }
    }
}
