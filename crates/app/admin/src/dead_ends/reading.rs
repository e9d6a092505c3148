//! The running configuration at the time of a reading, and what it implies for the flow of data.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use cluster::domain_without_rank;
use component::is_same_or_subcomponent;
use node_state::topology::{self, ItemKind, Topology};
use runtime::{ComponentInfo, Controller};
use scrape::TargetRegistry;
use syntax::{FromValue as _, Statement};

/// The text of the comment with which a user declares that a component may send nothing. An argument would
/// make the configuration invalid for Alloy.
pub(crate) const ALLOW_NO_OUTPUT: &str = "collector:allow-no-output";

/// The components that drop items by the user's rules.
const FILTERS: [&str; 5] =
    ["prometheus.relabel", "loki.relabel", "loki.process", "pyroscope.relabel", "otelcol.processor.filter"];
/// The family that forwards each OpenTelemetry signal separately. Connectors and bridges change the kind.
const PROCESSORS: &str = "otelcol.processor.";
/// The arguments that specify how long a component buffers its input.
const BUFFERING_ARGUMENTS: [&str; 4] = ["timeout", "interval", "decision_wait", "metrics_flush_interval"];

/// One kind of item at one component.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) struct Stream {
    pub id: String,
    pub kind: ItemKind,
}

/// The configuration at the time of a reading.
pub(super) struct Reading<'a> {
    pub controller: &'a Controller,
    pub components: &'a [ComponentInfo],
    pub topology: Topology,
    pub now: Instant,
    targets: &'a TargetRegistry,
    /// The component name of each ID.
    names: HashMap<&'a str, &'a str>,
}

impl<'a> Reading<'a> {
    pub fn new(
        controller: &'a Controller,
        components: &'a [ComponentInfo],
        targets: &'a TargetRegistry,
        now: Instant,
    ) -> Self {
        let topology = Topology::read(controller, components);
        let names = components.iter().map(|info| (&*info.id, &*info.name)).collect();

        Self { controller, components, topology, now, targets, names }
    }

    pub fn name(&self, id: &str) -> &str {
        self.names.get(id).copied().unwrap_or_default()
    }

    pub fn is_filter(&self, id: &str) -> bool {
        FILTERS.contains(&self.name(id))
    }

    pub fn is_processor(&self, id: &str) -> bool {
        self.name(id).starts_with(PROCESSORS)
    }

    /// Whether the user has marked the component, or a custom component around it, as deliberately silent.
    pub fn allows_no_output(&self, id: &str) -> bool {
        let modules = id.match_indices('/').filter_map(|(end, _)| id.get(..end));

        // The block of a `foreach` also contains the comments of all components in its template.
        let mut blocks = modules.filter(|module| self.name(module) != "foreach").chain([id]);
        blocks.any(|block| self.controller.block_contains(block, ALLOW_NO_OUTPUT))
    }

    /// Whether the component turns log lines into metrics, which is output even if it then drops the lines.
    pub fn derives_metrics(&self, id: &str) -> bool {
        self.name(id) == "loki.process"
            && self.controller.arguments(id).is_some_and(|arguments| has_metrics_stage(&arguments.to_body()))
    }

    /// Whether the component also exports targets, as `database_observability.*` does besides its logs.
    pub fn exports_targets(&self, id: &str) -> bool {
        let exports = self.controller.exports(id).and_then(|exports| exports.to_object());
        exports.is_some_and(|exports| exports.get("targets").is_some())
    }

    /// Returns the empty argument because of which a forwarding component has no receiver for a stream.
    pub fn missing_route(&self, stream: &Stream) -> Option<String> {
        if self.is_processor(&stream.id) {
            let attribute = topology::output_attribute(stream.kind);
            return self.receivers(stream).next().is_none().then(|| format!("output.{attribute}"));
        }
        if self.topology.has_receivers(&stream.id) {
            return None;
        }

        let arguments = self.controller.arguments(&stream.id)?.to_body();
        let is_bridge = topology::attribute(&arguments, "forward_to").is_some();
        let has_output_block = topology::has_output_block(self.name(&stream.id)) && !is_bridge;
        Some(if has_output_block { "output" } else { "forward_to" }.to_owned())
    }

    /// Iterates over the streams that an output feeds.
    pub fn receivers(&self, output: &Stream) -> impl Iterator<Item = Stream> {
        let kind = output.kind;
        self.topology.receivers(&output.id, kind).map(move |id| Stream { id: id.to_owned(), kind })
    }

    /// Returns the longest interval of the targets whose samples can pass through a component.
    pub fn longest_scrape_interval(&self, id: &str) -> Option<Duration> {
        let mut origins = self.topology.upstream(id);
        origins.insert(id);

        let mut pools = self.targets.pools();
        pools.retain(|pool| {
            origins.iter().any(|id| is_same_or_subcomponent(domain_without_rank(&pool.pool), id))
        });
        pools.iter().flat_map(|pool| pool.known.iter()).map(|stub| stub.interval()).max()
    }

    /// Returns how long the component is configured to buffer its input.
    pub fn buffering_time(&self, id: &str) -> Option<Duration> {
        let arguments = self.controller.arguments(id)?.to_body();
        let values = BUFFERING_ARGUMENTS.iter().filter_map(|name| topology::attribute(&arguments, name));
        values.filter_map(|value| Duration::from_value(value).ok()).max()
    }
}

/// Whether the arguments have a `stage.metrics`, which can be nested in a `stage.match`.
pub(super) fn has_metrics_stage(arguments: &[Statement]) -> bool {
    arguments.iter().any(|statement| match statement {
        Statement::Block { name, body, .. } => name == "stage.metrics" || has_metrics_stage(body),
        Statement::Attribute { .. } => false,
    })
}
