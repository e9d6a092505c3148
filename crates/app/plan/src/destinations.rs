//! Compares the destinations that the data of each source can reach.

use std::collections::{BTreeMap, BTreeSet};

use crate::impact::{Components, Impact, downstream};
use crate::outline::Role;
use crate::report::{Destination, DestinationChange, Plan};

/// Lists the destinations that gain or lose senders.
pub(super) fn compare(impact: &Impact<'_>, plan: &mut Plan) {
    let mut changes: BTreeMap<&Destination, DestinationChange> = BTreeMap::new();
    let ids: BTreeSet<&str> = sources(&impact.old).union(&sources(&impact.new)).copied().collect();

    for id in ids {
        let path = downstream(&impact.new, id);
        let is_known = path.iter().skip(1).all(|component| impact.doubt(&component.id).is_none())
            && path.first().map_or_else(|| impact.is_removed(id), |source| source.settings.is_some());
        if !is_known {
            continue;
        }

        let (old, new) = (destinations(&impact.old, id), destinations(&impact.new, id));
        for destination in old.symmetric_difference(&new) {
            let change = changes.entry(destination).or_insert_with(|| DestinationChange {
                destination: (*destination).clone(),
                added_senders: Vec::new(),
                removed_senders: Vec::new(),
            });
            let senders = if new.contains(destination) {
                &mut change.added_senders
            } else {
                &mut change.removed_senders
            };
            senders.push(id.to_owned());
        }

        // Only scraped series are known.
        let edits_series = |role: &Role| matches!(role, Role::SeriesRules(_) | Role::Writer { .. });
        let is_pushed =
            path.first().is_some_and(|source| !matches!(source.role, Role::Scrape(_) | Role::Monitors));
        let mut editors = path.iter().filter(|new| edits_series(&new.role));
        if is_pushed && editors.any(|new| impact.old.get(&new.id).is_none_or(|old| old.role != new.role)) {
            plan.add_unknown(
                id,
                "its series pass changed rules or labels, but are unknown, because they are not scraped",
            );
        }
    }
    plan.destinations = changes.into_values().collect();
}

/// Returns the components that send data, and receive none from another.
fn sources(components: &Components) -> BTreeSet<&str> {
    let receivers: BTreeSet<&String> =
        components.values().flat_map(|component| &component.receivers).collect();
    let senders = components.values().filter(|component| !component.receivers.is_empty());
    let sources = senders.filter(|sender| {
        !receivers.contains(&sender.id) && !matches!(sender.role, Role::SeriesRules(_) | Role::Limit)
    });
    sources.map(|source| source.id.as_str()).collect()
}

fn destinations<'a>(components: &'a Components, source: &str) -> BTreeSet<&'a Destination> {
    downstream(components, source).into_iter().flat_map(|component| &component.destinations).collect()
}
