//! Admission of peers.
//!
//! A known process is admitted immediately. A new one must be reachable at its advertised address, since
//! other nodes will dial it, and no other live process may have its name. The check dials both addresses
//! while the handshake waits. A rejection includes what the check found.

use std::collections::HashMap;

use crate::{
    membership::{Identity, table::Liveness},
    node::{
        context::Context,
        effect::Action,
        input::{CheckId, CheckResult},
        quorum::QuorumGuard,
    },
    transport::{
        DialError, RejectReason, Step,
        event::AdmissionSender,
        handshake::PeerHello,
        wire::{Intent, Node, Nodes, Reject},
    },
};

/// A peer whose handshake waits for a check.
struct PendingPeer {
    hello: PeerHello,
    decision_tx: AdmissionSender,
    /// The known process of its name at another address.
    same_name_peer: Option<Identity>,
}

/// The new peers that are being checked. Bounded by the limit on concurrent handshakes.
#[derive(Default)]
pub(super) struct PendingPeers {
    waiting: HashMap<CheckId, PendingPeer>,
    last_check_id: CheckId,
}

impl PendingPeers {
    pub(super) fn on_hello(
        &mut self,
        cx: &mut Context,
        hello: PeerHello,
        decision_tx: AdmissionSender,
        quorum: &QuorumGuard,
    ) {
        let me = &cx.me().identity;
        let peer = &hello.peer.identity;

        let decision = match cx.members.liveness(peer) {
            // The dialler only needs this node's identity.
            _ if hello.intent == Intent::Check || peer == me => Ok(cx.record.to_message()),
            _ if peer.name == me.name => {
                // A node that has not joined yet never takes over a name, even with a higher generation.
                let generation = if cx.has_joined() { me.generation } else { 0 };
                Err(Reject { generation, ..conflict(cx, me, "live process") })
            }
            Some(Liveness::Alive | Liveness::Lost) => Ok(admit(cx, hello, quorum)),
            // A process that has left must return with a higher generation.
            Some(Liveness::Left) => {
                Err(outdated_generation(peer, "this process has already left the cluster"))
            }
            None if cx.members.is_full() && cx.members.get(&peer.name).is_none() => {
                Err(RejectReason::Full.reject("the member table is full"))
            }
            None => return self.check(cx, hello, decision_tx),
        };

        // The handshake may have timed out and dropped its receiver.
        drop(decision_tx.send(decision));
    }

    fn check(&mut self, cx: &mut Context, hello: PeerHello, decision_tx: AdmissionSender) {
        let newcomer = hello.peer.identity.addr;
        let known = cx.members.get(&hello.peer.identity.name);
        let same_name_peer =
            known.filter(|(known, liveness)| *liveness != Liveness::Left && known.identity.addr != newcomer);
        let same_name_peer = same_name_peer.map(|(known, _)| known.identity.clone());

        let check_id = self.last_check_id.advance();
        cx.push_action(Action::Check {
            check_id,
            newcomer,
            same_name_peer: same_name_peer.as_ref().map(|old| old.addr),
        });
        self.waiting.insert(check_id, PendingPeer { hello, decision_tx, same_name_peer });
    }

    pub(super) fn on_check_result(&mut self, cx: &mut Context, result: CheckResult, quorum: &QuorumGuard) {
        let Some(PendingPeer { hello, decision_tx, same_name_peer }) = self.waiting.remove(&result.check_id)
        else {
            return;
        };

        let peer = &hello.peer.identity;
        let name_check = match (same_name_peer, result.same_name_peer) {
            (Some(old), Some(responder)) => check_gone(cx, &old, responder, quorum),
            _ => Ok(()),
        };
        let validation = name_check
            .and_then(|()| check_reachable(peer, result.newcomer))
            .and_then(|()| check_generation(cx, peer));

        drop(decision_tx.send(validation.map(|()| admit(cx, hello, quorum))));
    }
}

/// Checks that an older process with the same name is gone. It keeps the name while it responds or, if it is
/// silent, until its loss is certain.
fn check_gone(
    cx: &Context,
    old: &Identity,
    responder: Result<Identity, DialError>,
    quorum: &QuorumGuard,
) -> Result<(), Reject> {
    match responder {
        Ok(responder) if responder == *old => Err(conflict(cx, old, "live process")),
        Err(error) if !error.is_connection_refused() && !quorum.is_confirmed_lost(old) => {
            Err(conflict(cx, old, "process whose loss no majority has confirmed"))
        }
        _ => Ok(()),
    }
}

/// Checks that the new peer itself responds at its advertised address.
fn check_reachable(peer: &Identity, responder: Result<Identity, DialError>) -> Result<(), Reject> {
    let unreachable = format!("this peer cannot reach the advertised address {}", peer.addr);
    Err(match responder {
        Ok(responder) if responder == *peer => return Ok(()),
        // The peer has restarted in the meantime, or responded under the generation that it is about to
        // replace.
        Ok(responder) if responder.name == peer.name && responder.addr == peer.addr => {
            RejectReason::Unavailable.reject("the process restarted during the check; retry")
        }
        Ok(responder) => RejectReason::Advertise.reject(format!(
            "the advertised address {} leads to the node \"{}\" at {}",
            peer.addr, responder.name, responder.addr
        )),
        Err(error) if error.step() == Step::Tls => {
            RejectReason::Tls.reject(format!("{unreachable}: {error}; {}", error.remedy()))
        }
        Err(error) => RejectReason::Advertise.reject(format!("{unreachable}: {error}")),
    })
}

/// Checks the generation. The table replaces a process only with one of a higher generation.
fn check_generation(cx: &Context, peer: &Identity) -> Result<(), Reject> {
    let known = cx.members.get(&peer.name).map(|(known, _)| &known.identity);
    let later = known.filter(|known| *known != peer && known.generation >= peer.generation);
    later.map_or(Ok(()), |later| Err(outdated_generation(later, "a later process with this name is known")))
}

fn conflict(cx: &Context, holder: &Identity, description: &str) -> Reject {
    cx.metrics.gossip_event("node_conflict");
    let detail = format!("the node name \"{}\" belongs to the {description} at {}", holder.name, holder.addr);
    Reject { generation: holder.generation, ..RejectReason::Conflict.reject(detail) }
}

fn outdated_generation(known: &Identity, detail: &str) -> Reject {
    Reject { generation: known.generation, ..RejectReason::Generation.reject(detail) }
}

/// Adds the peer as a member and broadcasts this. Returns the member list for the peer.
fn admit(cx: &mut Context, hello: PeerHello, quorum: &QuorumGuard) -> Nodes {
    let PeerHello { peer, intent, members_hash, .. } = hello;
    if cx.members.liveness(&peer.identity) != Some(Liveness::Alive) {
        cx.broadcast(&Nodes { others: vec![Node::from(&peer)], ..cx.record.to_message() });
        cx.metrics.broadcast("node_join");
    }

    let name = peer.identity.name.clone();
    cx.members.merge_direct(peer, cx.now);

    // A starting cluster opens N² streams, so omit the list if the peer has the same members.
    if intent == Intent::Link && members_hash == cx.members.summary().hash {
        return cx.record.to_message();
    }

    let others = cx.members.alive().chain(quorum.suspects(cx)).filter(|record| record.identity.name != name);
    let others = others.map(|record| cx.list_entry(record)).collect();
    Nodes { others, complete: true, ..cx.record.to_message() }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;
    use crate::{
        membership::Record,
        quorum::PartitionPolicy,
        transport::{ConnectError, wire::Mode},
    };

    type CheckOutcome = Result<Identity, DialError>;

    /// Returns the number of members sent to a peer, or the rejection reason, given the results of the check.
    fn decision_tx(
        cx: &mut Context,
        peer: &Identity,
        newcomer: CheckOutcome,
        same_name_peer: Option<CheckOutcome>,
    ) -> Result<usize, RejectReason> {
        let quorum = QuorumGuard::new(cx);
        let members_hash = cx.members.summary().hash;
        let hello = PeerHello {
            peer: Record::new(peer.clone()),
            intent: Intent::Link,
            members_hash,
            mode: Mode::Duplex,
        };
        let (sender, mut decision) = oneshot::channel();
        let mut admission = PendingPeers::default();
        admission.on_hello(cx, hello, sender, &quorum);
        if let Some(Action::Check { check_id, .. }) = cx.actions().pop() {
            admission.on_check_result(cx, CheckResult { check_id, newcomer, same_name_peer }, &quorum);
        }
        decision
            .try_recv()
            .unwrap()
            .map(|nodes| nodes.others.len())
            .map_err(|reject| RejectReason::from_wire(reject.reason))
    }

    fn at_other_address(name: &str, generation: u64) -> Identity {
        Identity { name: name.into(), generation, ..Record::named("elsewhere").identity }
    }

    fn connection_refused() -> CheckOutcome {
        Err(ConnectError::ConnectionRefused.into())
    }

    #[test]
    fn new_peer_must_be_reachable_and_is_checked_once() {
        let cx = &mut Context::with_peers(&["a", "b"]);
        let new = at_other_address("new", 1);
        assert_eq!(decision_tx(cx, &new, connection_refused(), None), Err(RejectReason::Advertise));
        assert_eq!(
            decision_tx(cx, &new, Ok(at_other_address("other", 1)), None),
            Err(RejectReason::Advertise)
        );
        assert_eq!(decision_tx(cx, &new, Ok(new.clone()), None), Ok(2));
        assert!(matches!(cx.actions()[..], [Action::Broadcast(_)]));
        assert_eq!(
            decision_tx(cx, &new, connection_refused(), None),
            Ok(0),
            "the peer already has the same members"
        );
    }

    #[test]
    fn name_is_free_once_policy_confirms_old_process_is_gone() {
        let new = at_other_address("a", 2);
        for (policy, old, expected) in [
            (PartitionPolicy::Both, Ok(Record::named("a").identity), Err(RejectReason::Conflict)),
            (PartitionPolicy::Both, Err(DialError::HandshakeTimeout), Ok(0)),
            (PartitionPolicy::Majority, Err(DialError::HandshakeTimeout), Err(RejectReason::Conflict)),
            (PartitionPolicy::Majority, connection_refused(), Ok(0)),
        ] {
            let cx = &mut Context::with_peers(&["a"]);
            cx.change_record(|record| record.policy = policy);
            assert_eq!(decision_tx(cx, &new, Ok(new.clone()), Some(old)), expected, "{policy}");
        }
        assert_eq!(
            decision_tx(
                &mut Context::with_peers(&[]),
                &at_other_address("me", 2),
                connection_refused(),
                None
            ),
            Err(RejectReason::Conflict)
        );
    }

    #[test]
    fn outdated_generation_is_rejected() {
        for new in [at_other_address("a", 0), at_other_address("a", 1)] {
            let cx = &mut Context::with_peers(&["a"]);
            assert_eq!(
                decision_tx(cx, &new, Ok(new.clone()), Some(connection_refused())),
                Err(RejectReason::Generation)
            );
        }
    }
}
