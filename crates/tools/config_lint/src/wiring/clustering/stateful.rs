//! Warns about a component that needs related data on one node, and does not forward it there.

use component::{Related, Replicas};
use syntax::Diagnostic;
use syntax::ast::File;

use super::{ALLOW_DUPLICATES, senders};
use crate::Environment;
use crate::replica_label::is_clustered;
use crate::wiring::{Component, Module};

const SAMPLER: &str = "otelcol.processor.tail_sampling";

pub(super) fn lint(
    module: &Module<'_>,
    files: &[&File],
    environment: Environment,
    warnings: &mut Vec<Diagnostic>,
) {
    let lacks_block = |component: &Component<'_>, related| {
        let replicas = environment.registration(&component.name).map(|registration| registration.replicas);

        replicas == Some(Replicas::Routed(related))
            && component.nested("clustering").next().is_none()
            && !component.has_comment(files, ALLOW_DUPLICATES)
    };

    // The spans of a trace come from several hosts, whichever module or address receives them. Behind a
    // clustered sampler, they are on one node.
    let span_senders = [senders::servers(module), senders::other_modules(module, environment)].concat();
    let gathers_traces =
        |component: &Component<'_>| component.name == SAMPLER && is_clustered(component.block);
    for component in senders::fed_by(module, &span_senders, |component| !gathers_traces(component)) {
        if lacks_block(component, Related::Trace) {
            let effect = if component.name == SAMPLER { "samples" } else { "pairs" };
            warnings.push(warning(component, &format!("{effect} only its own part of each trace")));
        }
    }

    // The series of a connector are generated on the node, and those of a DaemonSet's pods stay there.
    let keeps_series = |component: &Component<'_>| {
        !component.is_one_of(&["otelcol.connector."]) && !super::writers::may_depend_on_node(component)
    };
    for component in senders::fed_by(module, &senders::public_servers(module), keeps_series) {
        if lacks_block(component, Related::Series) {
            warnings.push(warning(component, "writes its own total for each series that reaches it"));
        }
    }
}

fn warning(component: &Component<'_>, effect: &str) -> Diagnostic {
    let message = format!("{} has no `clustering` block, so each node of a cluster {effect}", component.id);
    let help = format!(
        "add `clustering {{ enabled = true }}`; if related data already reaches one node, as behind \
         otelcol.exporter.loadbalancing, set `enabled = false` or add the comment `// {ALLOW_DUPLICATES}` inside \
         the block"
    );

    component.warning(message, &help)
}
