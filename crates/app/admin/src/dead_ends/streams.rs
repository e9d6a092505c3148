//! Finds the dead ends of samples, logs, profiles and OpenTelemetry data, from the numbers of items that the
//! components have forwarded. A component's input is the output of its senders.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Weak};
use std::time::Instant;

use component::ErasedArguments;
use node_state::numbers::number;

use super::graph::FlowGraph;
use super::reading::{Reading, Stream};
use super::senders::SenderMonitor;
use super::silence::{Evidence, IDLE_AFTER, Progress};
use super::writers::{FilteringWriter, FilteringWriters};
use super::{Reasons, add_reason};

/// In a cluster, other nodes may emit this component's results. It reports its idle rules itself.
const AGGREGATE: &str = "prometheus.aggregate";

/// The output of a stream.
struct Output {
    total: u64,
    /// The items since the previous reading.
    new_items: u64,
    last_item_at: Instant,
}

/// The input of a stream since the component's arguments last changed.
struct Input {
    arguments: Weak<dyn ErasedArguments>,
    progress: Progress,
}

/// Follows the input and output of all components.
#[derive(Default)]
pub(super) struct StreamMonitor {
    outputs: HashMap<Stream, Output>,
    inputs: HashMap<Stream, Input>,
    writers: FilteringWriters,
    senders: SenderMonitor,
}

impl StreamMonitor {
    /// Takes a reading and returns the dead ends.
    pub fn observe(&mut self, reading: &Reading<'_>) -> Reasons {
        self.writers.observe(reading.controller, reading.components);
        self.senders.observe(reading);
        self.record_outputs(reading);
        self.record_inputs(reading);

        let mut reasons = Reasons::new();
        let silent = self.silent_inputs(reading);

        let mut filtered_senders = self.senders.overdue(reading);
        for stream in &filtered_senders {
            self.describe_unconnected_source(stream, reading, &mut reasons);
        }
        filtered_senders.retain(|stream| self.ends_at_shared_filter(stream, &silent, reading));

        if silent.is_empty() && filtered_senders.is_empty() {
            return reasons;
        }

        let mut blocked = silent.clone();
        blocked.extend(filtered_senders.iter().flat_map(|output| self.nodes_of(output, reading)));
        let graph = FlowGraph { edges: self.edges(reading), blocked };

        let mut sources = self.active_sources(reading);
        sources.retain(|source| !reading.allows_no_output(&source.id));
        let dead_ends = graph.dead_ends(sources);

        let mut silent_ends = Vec::from_iter(dead_ends.intersection(&silent));
        silent_ends.sort();
        for stream in silent_ends {
            self.describe_silent_input(stream, reading, &mut reasons);
        }

        for output in &filtered_senders {
            if self.nodes_of(output, reading).iter().any(|node| dead_ends.contains(node)) {
                self.describe_filtered_sender(output, reading, &mut reasons);
            }
        }
        reasons
    }

    fn record_outputs(&mut self, reading: &Reading<'_>) {
        let previous = std::mem::take(&mut self.outputs);

        for (id, totals) in reading.controller.sent() {
            for (kind, total) in totals.into_iter().filter(|(_, total)| *total > 0) {
                let stream = Stream { id: id.clone(), kind };

                // A rebuilt component's counter restarts at zero.
                let before = previous.get(&stream).filter(|before| before.total <= total);
                let new_items = total - before.map_or(0, |before| before.total);
                let idle_since = before.filter(|_| new_items == 0).map(|before| before.last_item_at);

                let last_item_at = idle_since.unwrap_or(reading.now);
                self.outputs.insert(stream, Output { total, new_items, last_item_at });
            }
        }
    }

    fn record_inputs(&mut self, reading: &Reading<'_>) {
        let mut received = HashMap::<Stream, u64>::new();
        for (stream, output) in &self.outputs {
            for receiver in reading.receivers(stream) {
                *received.entry(receiver).or_default() += output.new_items;
            }
        }

        let active = self.outputs.iter().filter(|(_, output)| output.new_items > 0);
        let active: HashSet<&str> = active.map(|(stream, _)| &*stream.id).collect();

        let mut previous = std::mem::take(&mut self.inputs);
        for (stream, items) in received {
            let writer = self.writers.get(&stream.id);
            let items = writer.map_or(items, FilteringWriter::dropped);

            let has_output = match writer {
                Some(writer) => writer.has_output(),
                None if !self.senders.can_forward(&stream.id) => continue,
                None if reading.name(&stream.id) == AGGREGATE => continue,
                None if reading.derives_metrics(&stream.id) => continue,
                None if reading.is_processor(&stream.id) => {
                    self.outputs.get(&stream).is_some_and(|output| output.new_items > 0)
                }
                None => active.contains(&*stream.id),
            };

            let Some(arguments) = reading.controller.arguments(&stream.id) else { continue };
            let arguments = Arc::downgrade(&arguments);
            let before = previous.remove(&stream);

            let mut progress = Progress::default();
            // After an update, the items of this reading may have passed through the previous arguments.
            if before.as_ref().is_none_or(|before| before.arguments.ptr_eq(&arguments)) {
                progress = before.map_or(progress, |before| before.progress);
                progress.advance(items, has_output, reading.now);
            }
            self.inputs.insert(stream, Input { arguments, progress });
        }
    }

    /// Returns the inputs whose silence has exceeded its timeout, and ends the silence of idle ones.
    fn silent_inputs(&mut self, reading: &Reading<'_>) -> HashSet<Stream> {
        let mut silent = HashSet::new();

        for (stream, Input { progress, .. }) in &mut self.inputs {
            if !progress.may_be_overdue(reading.now) {
                continue;
            }

            let scrape_interval = reading.longest_scrape_interval(&stream.id);
            let writer = self.writers.get(&stream.id);
            let evidence = if writer.is_none() && reading.missing_route(stream).is_some() {
                Evidence::Conclusive
            } else if writer.is_some() || reading.is_filter(&stream.id) {
                progress.filter_evidence(scrape_interval)
            } else {
                Evidence::Weak
            };

            let buffering_time =
                writer.map_or_else(|| reading.buffering_time(&stream.id), |writer| writer.send_deadline);
            if progress.check_overdue(evidence, scrape_interval.max(buffering_time), reading.now) {
                silent.insert(stream.clone());
            }
        }

        silent
    }

    /// Whether a sender's output ends at a component that works for other senders. Any other component is
    /// found by its own silence.
    fn ends_at_shared_filter(
        &self,
        output: &Stream,
        silent: &HashSet<Stream>,
        reading: &Reading<'_>,
    ) -> bool {
        let Some(sender) = self.senders.get(output) else { return false };

        let is_site = |id: &str| id != output.id && sender.sites.iter().any(|site| *site.component == *id);
        self.inputs.iter().any(|(stream, input)| {
            is_site(&stream.id)
                && input.progress.has_forwarded
                && !silent.contains(stream)
                && reading.topology.upstream(&stream.id).contains(&*output.id)
        })
    }

    /// Returns the nodes of the graph that produce an output: the stream of a source, or the inputs of any
    /// other component.
    fn nodes_of(&self, output: &Stream, reading: &Reading<'_>) -> Vec<Stream> {
        if reading.is_processor(&output.id) || !reading.topology.has_senders(&output.id) {
            return vec![output.clone()];
        }
        self.inputs.keys().filter(|input| input.id == output.id).cloned().collect()
    }

    /// Connects each stream to the streams that its output feeds.
    fn edges(&self, reading: &Reading<'_>) -> HashMap<Stream, Vec<Stream>> {
        let mut outputs_by_id = HashMap::<&str, Vec<&Stream>>::new();
        for stream in self.outputs.keys() {
            outputs_by_id.entry(&stream.id).or_default().push(stream);
        }

        let mut edges = HashMap::new();
        for source in self.active_sources(reading) {
            edges.insert(source.clone(), reading.receivers(source).collect());
        }
        for input in self.inputs.keys() {
            let outputs = outputs_by_id.get(&*input.id).into_iter().flatten();
            let outputs =
                outputs.filter(|output| output.kind == input.kind || !reading.is_processor(&input.id));
            edges.insert(input.clone(), outputs.flat_map(|output| reading.receivers(output)).collect());
        }
        edges
    }

    /// Returns the streams that have recently entered a pipeline.
    fn active_sources(&self, reading: &Reading<'_>) -> Vec<&Stream> {
        // A source with a long scrape interval stays active for as long as its input counts.
        let silences = self.inputs.values().filter_map(|input| input.progress.silence.as_ref());
        let oldest_input = silences.map(|silence| silence.last_item_at).min().unwrap_or(reading.now);

        let active = self.outputs.iter().filter(|(_, output)| {
            output.last_item_at >= oldest_input || reading.now - output.last_item_at <= IDLE_AFTER
        });
        active.map(|(stream, _)| stream).filter(|stream| !reading.topology.has_senders(&stream.id)).collect()
    }

    fn describe_silent_input(&self, stream: &Stream, reading: &Reading<'_>, reasons: &mut Reasons) {
        let Some(silence) = self.inputs.get(stream).and_then(|input| input.progress.silence.as_ref()) else {
            return;
        };

        let duration = silence.duration_text(reading.now);
        let summary =
            format!("forwarded no {} in {duration} ({} received)", stream.kind, number(silence.items));

        let reason = match (self.writers.get(&stream.id), reading.missing_route(stream)) {
            (Some(writer), _) => format!("{summary}, because of {}", writer.rules),
            (None, Some(argument)) => format!("{summary}, because {argument} is empty"),
            // Filters name the rule in their own message.
            (None, None) => summary,
        };
        add_reason(reasons, &stream.id, &reason);
    }

    /// Reports a source that has no receiver at all, unless it has another purpose.
    fn describe_unconnected_source(&self, output: &Stream, reading: &Reading<'_>, reasons: &mut Reasons) {
        let Stream { id, kind } = output;
        if reading.topology.has_senders(id)
            || reading.topology.has_receivers(id)
            || reading.exports_targets(id)
        {
            return;
        }

        let summary = self.senders.get(output).and_then(|sender| sender.summary(reading.now));
        if let (Some(summary), Some(argument)) = (summary, reading.missing_route(output)) {
            add_reason(reasons, id, &format!("forwarded no {kind} {summary}, because {argument} is empty"));
        }
    }

    /// Reports each component at which the output of a sender ends.
    fn describe_filtered_sender(&self, output: &Stream, reading: &Reading<'_>, reasons: &mut Reasons) {
        let Some(sender) = self.senders.get(output) else { return };
        let Some(summary) = sender.summary(reading.now) else { return };
        if reading.allows_no_output(&output.id) {
            return;
        }

        for site in &sender.sites {
            let cause = site.rule.as_ref().map(|rule| format!(", because of {rule}")).unwrap_or_default();
            let reason = format!("forwarded no {} from {} {summary}{cause}", output.kind, output.id);
            add_reason(reasons, &site.component, &reason);
        }
    }
}
