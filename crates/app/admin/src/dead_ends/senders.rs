//! Finds the senders whose whole output is discarded in a way that item counts do not show: by a filter that
//! forwards the data of other senders, or for lack of any receiver. See [`component::drop_trace`].

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Weak};
use std::time::Instant;

use component::ErasedArguments;
use component::drop_trace::{DropSite, OutputReport};
use node_state::numbers::number;

use super::reading::{Reading, Stream};
use super::silence::{Evidence, Progress};

/// Follows the outcomes of the output of all components.
#[derive(Default)]
pub(super) struct SenderMonitor {
    senders: HashMap<Stream, Sender>,
    /// The components that can forward data, as opposed to destinations.
    forwarders: HashSet<String>,
}

/// What happens to one kind of a component's output.
#[derive(Default)]
pub(super) struct Sender {
    progress: Progress,
    /// Where the last sampled batch ended.
    pub sites: Vec<DropSite>,
    /// The arguments that the other components among the `sites` had at that time.
    site_arguments: Vec<(Arc<str>, Weak<dyn ErasedArguments>)>,
}

impl SenderMonitor {
    /// Takes a reading.
    pub fn observe(&mut self, reading: &Reading<'_>) {
        let mut previous = std::mem::take(&mut self.senders);
        self.forwarders.clear();

        for component in reading.components {
            let Some(tap) = reading.controller.tap(&component.id) else { continue };

            for (kind, report) in tap.take_output_reports() {
                let stream = Stream { id: component.id.clone(), kind };
                let mut sender = previous.remove(&stream).unwrap_or_default();
                sender.advance(&stream, report, reading);

                self.forwarders.insert(component.id.clone());
                self.senders.insert(stream, sender);
            }
        }
    }

    /// Whether the component has an argument that lists receivers.
    pub fn can_forward(&self, id: &str) -> bool {
        self.forwarders.contains(id)
    }

    pub fn get(&self, stream: &Stream) -> Option<&Sender> {
        self.senders.get(stream)
    }

    /// Returns the streams that have been dropped on every branch for longer than their timeout.
    pub fn overdue(&mut self, reading: &Reading<'_>) -> Vec<Stream> {
        let mut overdue = Vec::new();

        for (stream, sender) in &mut self.senders {
            if sender.sites.is_empty() || !sender.progress.may_be_overdue(reading.now) {
                continue;
            }

            let scrape_interval = reading.longest_scrape_interval(&stream.id);
            let evidence = if !reading.topology.has_receivers(&stream.id) {
                Evidence::Conclusive
            } else if sender.sites.iter().any(|site| reading.is_filter(&site.component)) {
                sender.progress.filter_evidence(scrape_interval)
            } else {
                Evidence::Weak
            };

            if sender.progress.check_overdue(evidence, scrape_interval, reading.now)
                && !sender.feeds_metrics_stage(stream, reading)
            {
                overdue.push(stream.clone());
            }
        }

        overdue.sort();
        overdue
    }
}

impl Sender {
    fn advance(&mut self, stream: &Stream, report: OutputReport, reading: &Reading<'_>) {
        // The items of this reading may have passed through the previous arguments.
        if self.site_arguments.iter().any(|(id, arguments)| !are_current(id, arguments, reading)) {
            *self = Self::default();
            return;
        }

        self.progress.advance(report.dropped, report.has_accepted, reading.now);

        if self.progress.silence.is_none() {
            self.set_sites(Vec::new(), stream, reading);
        } else if !report.sites.is_empty() {
            self.set_sites(report.sites, stream, reading);
        }
    }

    fn set_sites(&mut self, sites: Vec<DropSite>, stream: &Stream, reading: &Reading<'_>) {
        // The arguments of a source change with each discovered target, which must not restart its silence.
        let others = sites.iter().map(|site| &site.component).filter(|id| ***id != *stream.id);
        self.site_arguments = others
            .filter_map(|id| Some((id.clone(), Arc::downgrade(&reading.controller.arguments(id)?))))
            .collect();

        self.sites = sites;
    }

    /// Whether the data passes a `stage.metrics` before it is dropped.
    fn feeds_metrics_stage(&self, stream: &Stream, reading: &Reading<'_>) -> bool {
        let topology = &reading.topology;

        self.sites.iter().any(|site| {
            let mut candidates = topology.upstream(&site.component);
            candidates.insert(&site.component);

            let mut stages = candidates.into_iter().filter(|id| reading.derives_metrics(id));
            stages.any(|id| id == stream.id || topology.upstream(id).contains(&*stream.id))
        })
    }

    /// Summarizes the silence, as in `in 20s (5 dropped)`.
    pub fn summary(&self, now: Instant) -> Option<String> {
        let silence = self.progress.silence.as_ref()?;
        Some(format!("in {} ({} dropped)", silence.duration_text(now), number(silence.items)))
    }
}

fn are_current(id: &str, arguments: &Weak<dyn ErasedArguments>, reading: &Reading<'_>) -> bool {
    reading.controller.arguments(id).is_some_and(|current| Arc::downgrade(&current).ptr_eq(arguments))
}
