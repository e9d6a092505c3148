//! Determines whether a source reads the same input on every node.

use component::{Input, Replicas};
use syntax::Schema;
use syntax::ast::{Body, Expr, ExprKind};

use super::is_scrape;
use crate::Environment;
use crate::targets::is_false;
use crate::wiring::{Component, Module};

/// The arguments and blocks that do not select the input, or that are examined separately.
const NOT_SELECTING: [&str; 8] =
    ["authorization", "basic_auth", "client", "forward_to", "oauth", "oauth2", "targets", "tls_config"];

/// The labels and arguments that have the address of a target.
const ADDRESSES: [&str; 4] = ["__address__", "__param_target", "__unix_socket__", "address"];

/// Whether `source` has an input, and all of it is known to be the same on every node.
pub(super) fn is_same_on_all_nodes<'a>(
    module: &Module<'a>,
    source: &Component<'a>,
    environment: Environment,
) -> bool {
    let Some(chain) = module.chain(source, "targets") else { return false };
    let mut has_input = false;

    for component in chain {
        let Some(registration) = environment.registration(&component.name) else { return false };
        let (input, can_select_by_node) = match registration.replicas {
            Replicas::Exports(input) => (input, true),
            // Among the sources, only scrapes have rules that drop targets.
            Replicas::Clustered(input) | Replicas::Unshared(input) => (input, is_scrape(component)),
            _ => return false,
        };
        let is_unrestricted =
            || !can_select_by_node || has_constant_selection(component.body(), (registration.arguments)());

        let listed = listed_addresses(component);
        let is_same = match input {
            Input::Global => is_unrestricted(),
            Input::NodeFiltered => is_unrestricted() && !has_node_filter(component),
            Input::Targets => is_unrestricted() && listed.iter().all(|address| is_remote(address)),
            Input::Address(name) => {
                component.body().attribute(name).is_some_and(|address| is_remote(&address.value))
            }
        };
        if !is_same {
            return false;
        }

        has_input |= input != Input::Targets || !listed.is_empty();
    }
    has_input
}

/// Whether the arguments that can select a part of the input are literals that name no node. A variable or a
/// file can differ between nodes.
fn has_constant_selection(body: &Body, schema: &Schema) -> bool {
    let is_selecting = |name: &str| {
        !NOT_SELECTING.contains(&name)
            && schema.field(name).is_none_or(|field| !field.type_name.contains("secret"))
    };

    let mut attributes = body.attributes().filter(|attribute| is_selecting(&attribute.name.name));
    let mut blocks = body.blocks().filter(|block| is_selecting(&block.full_name()));

    attributes.all(|attribute| is_constant(&attribute.value))
        && blocks.all(|block| {
            let nested = schema.field(&block.full_name()).and_then(|field| field.nested);
            nested.is_some_and(|nested| has_constant_selection(&block.body, nested()))
        })
}

fn is_constant(expr: &Expr) -> bool {
    // A template can have written each node's name into its own copy of the configuration.
    let selects_node = expr.string_literal().is_some_and(|text| text.contains("spec.nodeName="));

    !selects_node && syntax::references(expr).is_empty()
}

fn has_node_filter(component: &Component<'_>) -> bool {
    let mut settings = component.nested("node_filter").filter_map(|block| block.body.attribute("enabled"));
    settings.any(|enabled| !is_false(&enabled.value))
}

/// Returns the addresses of the targets that are written in the component itself.
fn listed_addresses<'a>(component: &Component<'a>) -> Vec<&'a Expr> {
    let in_blocks = component.nested("target").filter_map(|block| block.body.attribute("address"));
    let mut addresses: Vec<&Expr> = in_blocks.map(|address| &address.value).collect();

    let mut pending = Vec::from_iter(component.body().attribute("targets").map(|targets| &targets.value));
    while let Some(expr) = pending.pop() {
        if let ExprKind::Object(labels) = &expr.kind {
            let labels = labels.iter().filter(|label| ADDRESSES.contains(&&*label.key.name));
            addresses.extend(labels.map(|label| &label.value));
        } else {
            pending.extend(expr.children());
        }
    }
    addresses
}

/// Whether an expression is a literal address of another host, or a list of such addresses.
fn is_remote(expr: &Expr) -> bool {
    match &expr.kind {
        ExprKind::Array(addresses) => !addresses.is_empty() && addresses.iter().all(is_remote),
        _ => expr.string_literal().is_some_and(|text| !component::may_be_own_host(&text)),
    }
}
