//! The check of completeness and identity: compares what has arrived with what was emitted.

use std::collections::BTreeMap;
use std::fmt;

use loadtest::verifier::{SlotFault, SlotGrid};
use serde::Serialize;

use super::arrivals::{Arrivals, SourceArrivals};
use super::item::{PodOrigin, Source};
use super::manifest::{Emitted, Manifest, PodManifest};
use super::rounds::RoundSet;

/// The findings that the text of a report lists. One fault usually affects most pods.
const PRINTED_FINDINGS: usize = 20;

/// The items of one source, over all pods.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Counts {
    /// The items of the manifest.
    pub emitted: u64,
    /// The items of the manifest that have not arrived intact.
    pub missing: u64,
    /// The arrivals of an item after its first.
    pub duplicates: u64,
    /// The items that arrived without the namespace, the service or the name of their own pod.
    pub misattributed: u64,
    /// The items whose content was modified.
    pub damaged: u64,
    /// The items that arrived after a later one of their series or file. They do not fail the check.
    pub reordered: u64,
}

/// The result of the check for one destination.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Report {
    /// The totals of each source.
    pub counts: BTreeMap<Source, Counts>,
    /// The intervals between a pod's first and last scrape that have no scrape. A stalled machine causes
    /// them, so they do not fail the check.
    pub missed_scrapes: u64,
    /// Each reason why the check fails, with its pod and source.
    pub findings: Vec<String>,
}

impl Report {
    /// Runs the check.
    #[must_use]
    pub fn new(manifest: &Manifest, arrivals: &Arrivals) -> Self {
        let mut report = Self::default();
        let nothing = SourceArrivals::default();

        if manifest.sources().next().is_none() {
            report.findings.push("the manifest is empty".to_owned());
        }
        for (origin, source, emitted) in manifest.sources() {
            let arrived = arrivals.pods.get(origin).and_then(|sources| sources.get(&source));
            report.check_completeness(origin, source, emitted, arrived.unwrap_or(&nothing));
        }

        // These faults also count for items that the manifest does not list.
        for (origin, sources) in &arrivals.pods {
            for (source, arrived) in sources {
                report.check_arrivals(origin, *source, arrived);
            }
        }

        for (origin, pod) in &manifest.pods {
            report.check_schedule(origin, pod);
        }
        report
    }

    /// Returns whether each item has arrived once, intact and with the labels of its own pod.
    #[must_use]
    pub fn passed(&self) -> bool {
        self.findings.is_empty()
    }

    /// Returns whether no item is missing.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.counts.values().all(|counts| counts.missing == 0)
    }

    fn check_completeness(
        &mut self,
        origin: &PodOrigin,
        source: Source,
        emitted: &Emitted,
        arrived: &SourceArrivals,
    ) {
        let no_rounds = RoundSet::default();
        let gaps = (0..emitted.items_per_round)
            .flat_map(|index| arrived.rounds.get(&index).unwrap_or(&no_rounds).gaps(emitted.rounds));

        let mut missing = 0;
        let mut first_missing = u64::MAX;
        for gap in gaps {
            missing += gap.end - gap.start;
            first_missing = first_missing.min(gap.start);
        }

        let items = emitted.rounds * u64::from(emitted.items_per_round);
        let counts = self.counts.entry(source).or_default();
        counts.emitted += items;
        counts.missing += missing;

        // Without this, a pod that no collector scrapes would pass.
        if items == 0 {
            self.findings.push(format!("{origin} {source}: emitted nothing"));
        }
        if missing > 0 {
            self.findings.push(format!(
                "{origin} {source}: {missing} of {items} items are missing, the first in round {first_missing}"
            ));
        }
    }

    fn check_arrivals(&mut self, origin: &PodOrigin, source: Source, arrived: &SourceArrivals) {
        let SourceArrivals { duplicates, reordered, damaged, misattributed, .. } = *arrived;
        let counts = self.counts.entry(source).or_default();
        counts.duplicates += duplicates;
        counts.reordered += reordered;
        counts.damaged += damaged;
        counts.misattributed += misattributed;

        if let Some(wrong_pod) = &arrived.wrong_pod {
            self.findings.push(format!(
                "{origin} {source}: {misattributed} items have wrong labels, the first those of {wrong_pod}"
            ));
        }
        if duplicates > 0 {
            self.findings.push(format!("{origin} {source}: {duplicates} items arrived again"));
        }
        if damaged > 0 {
            self.findings.push(format!("{origin} {source}: {damaged} items were modified"));
        }
    }

    /// If two collectors scrape a pod, each scrape is its own round. Only the times reveal the duplicate.
    fn check_schedule(&mut self, origin: &PodOrigin, pod: &PodManifest) {
        let (Some(first), Some(last)) = (pod.scrape_times_ms.first(), pod.scrape_times_ms.last()) else {
            return;
        };
        let times = pod.scrape_times_ms.iter().copied();
        let grid = SlotGrid::fit(pod.scrape_interval_ms, times.clone());
        let slots = grid.slot(*first)..grid.slot(*last) + 1;

        let faults = grid.faults(times.clone(), slots.clone());
        let missed = faults.iter().filter(|fault| matches!(fault, SlotFault::Missed { .. })).count() as u64;

        // A late scrape leaves its own slot empty and shares the next one. It is recognized between its
        // neighbors, so the first scrape gets a predecessor.
        let predecessor = first - 2 * pod.scrape_interval_ms;
        let late = grid.late_scrapes(std::iter::once(predecessor).chain(times), slots);
        let repeated = (faults.len() as u64 - missed).saturating_sub(late);
        self.missed_scrapes += missed.saturating_sub(late);

        if repeated > 0 {
            self.findings
                .push(format!("{origin} {}: {repeated} intervals were scraped again", Source::Scrape));
        }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (source, counts) in &self.counts {
            let Counts { emitted, missing, duplicates, misattributed, damaged, reordered } = counts;
            writeln!(
                f,
                "{source}: {emitted} emitted, {missing} missing, {duplicates} duplicates, \
                 {misattributed} misattributed, {damaged} damaged, {reordered} reordered"
            )?;
        }
        write!(f, "missed scrapes: {}", self.missed_scrapes)?;

        for finding in self.findings.iter().take(PRINTED_FINDINGS) {
            write!(f, "\n  {finding}")?;
        }
        match self.findings.len().saturating_sub(PRINTED_FINDINGS) {
            0 => Ok(()),
            omitted => write!(f, "\n  and {omitted} more"),
        }
    }
}
