//! Decides from peers' responses whether this node may keep its name and generation. Both are stored in its
//! record.

use crate::{
    membership::Identity,
    node::{context::Context, effect::Signal},
    transport::{DialError, RejectReason},
};

/// The reason that the node must search for its cluster again.
pub(super) enum IdentityChange {
    NameLost { cause: String },
    NewGeneration,
}

/// Handles a rejection that may require this node to change its generation or give up its name.
pub(super) fn on_rejected(cx: &mut Context, error: &DialError) -> Option<IdentityChange> {
    let DialError::Rejected { reason, detail, generation } = error else { return None };
    let own = cx.me().identity.generation;
    match reason {
        RejectReason::Generation if *generation >= own => {
            Some(switch_generation(cx, generation.checked_add(1)?))
        }
        // The failure itself has already been reported.
        RejectReason::Conflict if !cx.has_joined() => {
            cx.record.begin_name_conflict();
            None
        }
        // Of two joined processes the newer keeps the name. The older one learns this here or through gossip.
        RejectReason::Conflict if *generation > own => lose_name(cx, detail),
        _ => None,
    }
}

/// Gives up this node's name and all its keys to a process with a higher generation.
pub(super) fn lose_name(cx: &mut Context, cause: &str) -> Option<IdentityChange> {
    if !cx.record.begin_name_conflict() {
        return None;
    }

    tracing::error!(
        cause,
        remedy = RejectReason::Conflict.remedy(),
        "another process has taken this node's name; this node stops scraping and remains a viewer"
    );
    cx.metrics.gossip_event("node_conflict");
    cx.signal(Signal::NameLost);
    Some(IdentityChange::NameLost { cause: cause.to_owned() })
}

/// Clears the name conflict after a peer admitted this node.
pub(super) fn on_admitted(cx: &mut Context, peer: &Identity) {
    if cx.record.end_name_conflict() {
        tracing::info!(node = %peer.name, "node name conflict resolved");
    }
}

/// Clears the name conflict when the node proceeds without the peers that rejected it.
pub(super) fn clear_conflict(cx: &mut Context) {
    if cx.record.end_name_conflict() {
        tracing::info!("node name conflict cleared because no remaining peer reports it");
    }
}

/// Switches to a generation above the one that peers remember. Keys held under the old generation are
/// released.
fn switch_generation(cx: &mut Context, generation: u64) -> IdentityChange {
    tracing::info!(
        generation,
        "peers remember a later generation of this node; switching to a higher generation"
    );
    cx.change_record(|record| record.identity.generation = generation);
    cx.members.set_me(cx.me().identity.clone());
    cx.signal(Signal::NewGeneration);
    IdentityChange::NewGeneration
}
