//! Warns about data that is forwarded both to a filter and to the component behind it.

use syntax::Diagnostic;
use syntax::ast::Block;

use super::{Component, Module};
use crate::{string_attribute, warning};

/// The components that forward a part of their input, or all of it, under the same identity.
const FILTERS: [&str; 8] = [
    "loki.secretfilter",
    "otelcol.processor.batch",
    "otelcol.processor.filter",
    "otelcol.processor.limit",
    "otelcol.processor.memory_limiter",
    "otelcol.processor.probabilistic_sampler",
    "otelcol.processor.tail_sampling",
    "prometheus.limit",
];
/// The stages of `loki.process` for which a second copy of the lines can be intended.
const COPYING_STAGES: [&str; 4] = ["stage.match", "stage.metrics", "stage.static_labels", "stage.tenant"];

pub(super) fn lint(module: &Module<'_>, warnings: &mut Vec<Diagnostic>) {
    for output in module.components.iter().flat_map(Component::outputs) {
        let direct = module.listed_receivers(output);
        if !(2..=Module::MAX_CHAIN).contains(&direct.len()) {
            continue;
        }

        for (_, filter) in &direct {
            let behind = behind_filters(module, filter, &output.name.name);
            let Some((expr, receiver)) = direct.iter().find(|(_, other)| behind.contains(&other.id.as_str()))
            else {
                continue;
            };

            let message = format!(
                "this bypasses {}: {} gets all data directly, and a second copy of what passes",
                filter.id, receiver.id
            );
            warnings.push(warning(expr, message).with_help(Some("remove this receiver from the list")));
            break;
        }
    }
}

/// Returns the IDs of the components that `first` reaches through filters and their outputs named `signal`.
fn behind_filters<'m, 'a>(module: &'m Module<'a>, first: &'m Component<'a>, signal: &str) -> Vec<&'m str> {
    // An aggregation forwards what its rules do not match, unless an earlier filter has removed that.
    let is_candidate = is_filter(first) || first.name == "prometheus.aggregate";
    let mut pending = Vec::from_iter(is_candidate.then_some(first));
    let mut reached = Vec::new();

    while let Some(filter) = pending.pop().filter(|_| reached.len() < Module::MAX_CHAIN) {
        let outputs = filter.outputs().into_iter().filter(|output| *output.name.name == *signal);

        for (_, next) in outputs.flat_map(|output| module.listed_receivers(output)) {
            reached.push(next.id.as_str());
            pending.extend(is_filter(next).then_some(next));
        }
    }
    reached
}

/// A rule that writes a label makes a distinct copy, which can be intended.
fn is_filter(component: &Component<'_>) -> bool {
    let only_removes = |rule: &Block| {
        string_attribute(&rule.body, "action")
            .is_some_and(|(_, action)| action.contains("drop") || action.contains("keep"))
    };
    let mut blocks = component.body().blocks();

    match component.name.as_str() {
        "prometheus.relabel" | "loki.relabel" | "pyroscope.relabel" => blocks.all(only_removes),
        "loki.process" => blocks.all(|stage| !COPYING_STAGES.contains(&&*stage.full_name())),
        name => FILTERS.contains(&name),
    }
}
