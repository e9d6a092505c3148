//! Decides from peers' responses whether this node may keep its name and generation. Both are stored in its
//! record.

use crate::{
    membership::Identity,
    node::{context::Context, effect::Signal},
    transport::{DialError, Reason},
};

/// The reason that the node must search for its cluster again.
pub(super) enum Consequence {
    NameLost { cause: String },
    NewGeneration,
}

/// Handles a rejection that may require this node to change its generation or give up its name.
pub(super) fn rejected(cx: &mut Context, error: &DialError) -> Option<Consequence> {
    let DialError::Rejected { reason, detail, generation } = error else { return None };
    let own = cx.me().identity.generation;
    match reason {
        Reason::Generation if *generation >= own => Some(start_anew(cx, generation.checked_add(1)?)),
        // The failure itself has already been reported.
        Reason::Conflict if !cx.has_joined() => {
            cx.record.set_name_conflict(true);
            None
        }
        // Of two joined processes the newer keeps the name. The older one learns this here or through gossip.
        Reason::Conflict if *generation > own => lose_name(cx, detail),
        _ => None,
    }
}

/// Gives up this node's name and all its keys to a process with a higher generation.
pub(super) fn lose_name(cx: &mut Context, cause: &str) -> Option<Consequence> {
    if cx.record.set_name_conflict(true) {
        return None;
    }
    tracing::error!(
        cause,
        remedy = Reason::Conflict.remedy(),
        "another process has taken this node's name; this node stops scraping and remains a viewer"
    );
    cx.metrics.gossip_event("node_conflict");
    cx.signal(Signal::NameLost);
    Some(Consequence::NameLost { cause: cause.to_owned() })
}

/// Clears the name conflict after a peer admitted this node.
pub(super) fn admitted(cx: &mut Context, by: &Identity) {
    if cx.record.set_name_conflict(false) {
        tracing::info!(node = %by.name, "node name conflict resolved");
    }
}

/// Clears the name conflict when the node proceeds without the peers that rejected it.
pub(super) fn forget(cx: &mut Context) {
    if cx.record.set_name_conflict(false) {
        tracing::info!("node name conflict cleared because no remaining peer reports it");
    }
}

/// Switches to a generation above the one that peers remember. Keys held under the old generation are
/// released.
fn start_anew(cx: &mut Context, generation: u64) -> Consequence {
    tracing::info!(
        generation,
        "peers remember a later generation of this node; switching to a higher generation"
    );
    cx.change_record(|record| record.identity.generation = generation);
    cx.members.set_me(cx.me().identity.clone());
    cx.signal(Signal::NewGeneration);
    Consequence::NewGeneration
}
