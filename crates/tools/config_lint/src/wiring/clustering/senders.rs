//! Finds the components that receive telemetry which a load balancer may spread across the nodes.

use std::collections::HashSet;

use syntax::ast::Body;

use crate::wiring::{Component, Module, is_module};
use crate::{Environment, string_attribute};

/// The receivers to which applications send their telemetry.
const SERVERS: [&str; 4] =
    ["faro.receiver", "otelcol.receiver.jaeger", "otelcol.receiver.otlp", "otelcol.receiver.zipkin"];
const LOAD_BALANCER: &str = "otelcol.exporter.loadbalancing";

/// Returns those of the [`servers`] that other hosts can reach.
pub(super) fn public_servers<'m, 'a>(module: &'m Module<'a>) -> Vec<&'m Component<'a>> {
    servers(module).into_iter().filter(|server| !is_loopback(server.body())).collect()
}

/// Returns the receivers of applications. If the module is its own first tier, those that do not lead to the
/// load-balancing exporter are assumed to be its backends, and are omitted.
pub(super) fn servers<'m, 'a>(module: &'m Module<'a>) -> Vec<&'m Component<'a>> {
    let is_server = |component: &&Component<'_>| component.is_one_of(&SERVERS);
    let servers: Vec<_> = module.components.iter().filter(is_server).take(Module::MAX_CHAIN).collect();

    let is_first_tier = |server: &&'m Component<'a>| {
        fed_by(module, &[*server], |_| true).iter().any(|component| component.name == LOAD_BALANCER)
    };
    let first_tier: Vec<_> = servers.iter().copied().filter(is_first_tier).collect();

    if first_tier.is_empty() { servers } else { first_tier }
}

/// Returns the blocks through which another module can send data: exports and custom components.
pub(super) fn other_modules<'m, 'a>(
    module: &'m Module<'a>,
    environment: Environment,
) -> Vec<&'m Component<'a>> {
    let is_link = |component: &&Component<'_>| {
        component.block.label().is_some()
            && !is_module(component.block)
            && environment.registration(&component.name).is_none()
    };
    module.components.iter().filter(is_link).collect()
}

/// Returns the `otelcol` components that the data of `senders` reaches. It continues behind those that
/// `passes` accepts.
pub(super) fn fed_by<'m, 'a>(
    module: &'m Module<'a>,
    senders: &[&'m Component<'a>],
    passes: impl Fn(&Component<'a>) -> bool,
) -> Vec<&'m Component<'a>> {
    let references = senders.iter().flat_map(|sender| syntax::references_in_body(sender.body()));
    let mut pending: Vec<_> = references.filter_map(|reference| module.resolve(&reference)).collect();

    let mut visited = HashSet::new();
    let mut reached = Vec::new();
    while let Some(component) = pending.pop() {
        if component.is_one_of(&["otelcol."]) && visited.insert(&component.id) {
            reached.push(component);
            if passes(component) {
                pending.extend(module.receivers_of(component));
            }
        }
    }
    reached
}

/// Whether all servers of a receiver, or of one of its blocks, listen on a loopback address.
fn is_loopback(body: &Body) -> bool {
    if let Some((_, endpoint)) = string_attribute(body, "endpoint") {
        return ["127.", "localhost:", "[::1]:"].iter().any(|host| endpoint.starts_with(host));
    }

    let is_protocol =
        |name: &str| name.starts_with("thrift_") || ["grpc", "http", "protocols"].contains(&name);
    let mut protocols = body.blocks().filter(|block| is_protocol(&block.full_name())).peekable();
    protocols.peek().is_some() && protocols.all(|block| is_loopback(&block.body))
}
