//! The request kinds of the protocol. They distinguish a request for a component that this node does not run,
//! which is ordinary, from a request that this release does not implement.

/// The [`PeerCall::KIND`](super::PeerCall::KIND) of every call. A test compares this list with the
/// implementations and with `docs/development/formats.md`.
pub(super) const KINDS: &[&str] = &[
    "aggregate.partials",
    "cardinality",
    "cardinality.selector",
    "cardinality.sent",
    "cloudwatch.result",
    "configuration",
    "dead_letters",
    "delivery",
    "discovery-status",
    "explain.drops",
    "explain.observe",
    "explain.related",
    "explain.response",
    "explain.survey",
    "explain.trace",
    "flags",
    "flows",
    "history",
    "inventory",
    "limit.backup",
    "limit.fetch",
    "limit.ledger",
    "limit.offer",
    "limit.predecessors",
    "limit.pushed",
    "limit.series",
    "log.positions",
    "log_sources",
    "moves",
    "node figures",
    "otelcol.forward",
    "placement.report",
    "placement.table",
    "plan.series",
    "problems",
    "queue.endpoints",
    "queue.letters",
    "queue.probe",
    "queue.settings",
    "queue.stream",
    "records",
    "remote_write.forward",
    "remote_write.labels",
    "remote_write.ordering",
    "scale",
    "scrape.claims.digest",
    "scrape.claims.resolve",
    "scrape.fingerprints",
    "scrape.series",
    "tap",
    "target listing",
    "targets",
    "views",
];

/// Returns whether a request without a handler shows that its sender needs a protocol that this release
/// lacks. `is_served` returns whether this node has a handler for a scoped kind.
pub(crate) fn is_unsupported(scoped_kind: &str, is_served: impl Fn(&str) -> bool) -> bool {
    let mut words = scoped_kind.split(' ');

    match (words.next(), words.next()) {
        // Release 1.3.0 sends this in every handover, and continues at once if it is rejected.
        (Some("scrape.acknowledged"), _) => false,
        // Release 1.3.0 falls back to these if this node rejects `queue.endpoints` for lack of the component.
        (Some("queue.transfer" | "remote_write.backlog"), Some(component)) => {
            is_served(&format!("queue.endpoints {component}"))
        }
        _ => {
            let mut scopes = KINDS.iter().filter_map(|kind| scoped_kind.strip_prefix(kind));
            !scopes.any(|scope| scope.is_empty() || scope.starts_with(' '))
        }
    }
}
