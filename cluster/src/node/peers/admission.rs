//! Admission of peers.
//!
//! A known process is admitted immediately. A new one must be reachable at its advertised address, since
//! other nodes will dial it, and no other live process may have its name. The check dials both addresses
//! while the handshake waits. A rejection includes what the check found.

use std::collections::HashMap;

use crate::{
    membership::{Identity, table::Presence},
    node::{context::Context, effect::Action, input::Checked, quorum::QuorumGuard},
    transport::{
        DialError, Reason, Step,
        event::Verdict,
        handshake::PeerHello,
        wire::{Intent, Node, Nodes, Reject},
    },
};

/// A peer whose handshake waits for a check.
struct Newcomer {
    hello: PeerHello,
    verdict: Verdict,
    /// The known process of its name at another address.
    namesake: Option<Identity>,
}

/// The new peers that are being checked. Bounded by the limit on concurrent handshakes.
#[derive(Default)]
pub(super) struct Admission {
    waiting: HashMap<u64, Newcomer>,
    last_ticket: u64,
}

impl Admission {
    pub(super) fn hello(
        &mut self,
        cx: &mut Context,
        hello: PeerHello,
        verdict: Verdict,
        has_room: bool,
        quorum: &QuorumGuard,
    ) {
        let me = &cx.me().identity;
        let peer = &hello.peer.identity;
        let answer = match cx.members.presence(peer) {
            // The dialler only needs this node's identity.
            _ if hello.intent == Intent::Check || peer == me => Ok(cx.record.news()),
            _ if peer.name == me.name => {
                // A node that has not joined yet never takes over a name, even with a higher generation.
                let generation = if cx.has_joined() { me.generation } else { 0 };
                Err(Reject { generation, ..conflict(cx, me, "live process") })
            }
            Some(Presence::Alive | Presence::Lost) => Ok(admit(cx, hello, quorum)),
            // A process that has left must return with a higher generation.
            Some(Presence::Left) => Err(too_old(peer, "this process has already left the cluster")),
            None if has_room => return self.check(cx, hello, verdict),
            None if cx.members.is_full() => Err(Reason::Full.reject("the member table is full")),
            None => {
                Err(Reason::Full.reject("the gossip digest has no capacity for a node name of this length"))
            }
        };
        // The handshake may have timed out and dropped its receiver.
        drop(verdict.send(answer));
    }

    fn check(&mut self, cx: &mut Context, hello: PeerHello, verdict: Verdict) {
        let newcomer = hello.peer.identity.addr;
        let known = cx.members.get(&hello.peer.identity.name);
        let namesake =
            known.filter(|(known, presence)| *presence != Presence::Left && known.identity.addr != newcomer);
        let namesake = namesake.map(|(known, _)| known.identity.clone());
        self.last_ticket += 1;
        cx.act(Action::Check {
            ticket: self.last_ticket,
            newcomer,
            namesake: namesake.as_ref().map(|old| old.addr),
        });
        self.waiting.insert(self.last_ticket, Newcomer { hello, verdict, namesake });
    }

    pub(super) fn checked(&mut self, cx: &mut Context, checked: Checked, quorum: &QuorumGuard) {
        let Some(Newcomer { hello, verdict, namesake }) = self.waiting.remove(&checked.ticket) else {
            return;
        };
        let peer = &hello.peer.identity;
        let passed = namesake
            .zip(checked.namesake)
            .map_or(Ok(()), |(old, found)| is_gone(cx, &old, found, quorum))
            .and_then(|()| is_reachable(peer, checked.newcomer))
            .and_then(|()| is_latest(cx, peer));
        drop(verdict.send(passed.map(|()| admit(cx, hello, quorum))));
    }
}

/// Checks that an older process with the same name is gone. It keeps the name while it responds or, if it is
/// silent, until its loss is certain.
fn is_gone(
    cx: &Context,
    old: &Identity,
    found: Result<Identity, DialError>,
    quorum: &QuorumGuard,
) -> Result<(), Reject> {
    match found {
        Ok(found) if found == *old => Err(conflict(cx, old, "live process")),
        Err(error) if !error.nobody_there() && !quorum.is_given_up(old) => {
            Err(conflict(cx, old, "process whose loss no majority has confirmed"))
        }
        _ => Ok(()),
    }
}

/// Checks that the new peer itself responds at its advertised address.
fn is_reachable(peer: &Identity, found: Result<Identity, DialError>) -> Result<(), Reject> {
    let unreachable = format!("this peer cannot reach the advertised address {}", peer.addr);
    Err(match found {
        Ok(found) if found == *peer => return Ok(()),
        // The peer has restarted in the meantime, or responded under the generation that it is about to
        // replace.
        Ok(found) if found.name == peer.name && found.addr == peer.addr => {
            Reason::Unavailable.reject("the process restarted during the check; retry")
        }
        Ok(found) => Reason::Advertise.reject(format!(
            "the advertised address {} leads to the node \"{}\" at {}",
            peer.addr, found.name, found.addr
        )),
        Err(error) if error.step() == Step::Tls => {
            Reason::Tls.reject(format!("{unreachable}: {error}; {}", error.remedy()))
        }
        Err(error) => Reason::Advertise.reject(format!("{unreachable}: {error}")),
    })
}

/// Checks the generation. The table replaces a process only with one of a higher generation.
fn is_latest(cx: &Context, peer: &Identity) -> Result<(), Reject> {
    let known = cx.members.get(&peer.name).map(|(known, _)| &known.identity);
    let later = known.filter(|known| *known != peer && known.generation >= peer.generation);
    later.map_or(Ok(()), |later| Err(too_old(later, "a later process with this name is known")))
}

fn conflict(cx: &Context, holder: &Identity, what: &str) -> Reject {
    cx.metrics.gossip_event("node_conflict");
    let detail = format!("the node name \"{}\" belongs to the {what} at {}", holder.name, holder.addr);
    Reject { generation: holder.generation, ..Reason::Conflict.reject(detail) }
}

fn too_old(known: &Identity, detail: &str) -> Reject {
    Reject { generation: known.generation, ..Reason::Generation.reject(detail) }
}

/// Adds the peer as a member and broadcasts this. Returns the member list for the peer.
fn admit(cx: &mut Context, hello: PeerHello, quorum: &QuorumGuard) -> Nodes {
    let PeerHello { peer, intent, members_hash, .. } = hello;
    if cx.members.presence(&peer.identity) != Some(Presence::Alive) {
        cx.broadcast(&Nodes { others: vec![Node::from(&peer)], ..cx.record.news() });
        cx.metrics.broadcast("node_join");
    }
    let name = peer.identity.name.clone();
    cx.members.met(peer, cx.now);
    // A starting cluster opens N² streams, so omit the list if the peer has the same members.
    if intent == Intent::Link && members_hash == cx.members.summary().hash {
        return cx.record.news();
    }
    let others = cx.members.alive().chain(quorum.suspects(cx)).filter(|record| record.identity.name != name);
    Nodes { others: others.map(Node::from).collect(), complete: true, ..cx.record.news() }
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

    type Found = Result<Identity, DialError>;

    /// Returns the number of members sent to a peer, or the rejection reason, given the results of the check.
    fn verdict(
        cx: &mut Context,
        peer: &Identity,
        newcomer: Found,
        namesake: Option<Found>,
    ) -> Result<usize, Reason> {
        let quorum = QuorumGuard::new(cx);
        let members_hash = cx.members.summary().hash;
        let hello = PeerHello {
            peer: Record::new(peer.clone()),
            intent: Intent::Link,
            members_hash,
            mode: Mode::Duplex,
        };
        let (verdict, mut answer) = oneshot::channel();
        let mut admission = Admission::default();
        admission.hello(cx, hello, verdict, true, &quorum);
        if let Some(Action::Check { ticket, .. }) = cx.actions().pop() {
            admission.checked(cx, Checked { ticket, newcomer, namesake }, &quorum);
        }
        answer
            .try_recv()
            .unwrap()
            .map(|nodes| nodes.others.len())
            .map_err(|reject| Reason::from_wire(reject.reason))
    }

    fn elsewhere(name: &str, generation: u64) -> Identity {
        Identity { name: name.into(), generation, ..Record::named("elsewhere").identity }
    }

    fn refused() -> Found {
        Err(ConnectError::Refused.into())
    }

    #[test]
    fn new_peer_must_be_reachable_and_is_checked_once() {
        let cx = &mut Context::among(&["a", "b"]);
        let new = elsewhere("new", 1);
        assert_eq!(verdict(cx, &new, refused(), None), Err(Reason::Advertise));
        assert_eq!(verdict(cx, &new, Ok(elsewhere("other", 1)), None), Err(Reason::Advertise));
        assert_eq!(verdict(cx, &new, Ok(new.clone()), None), Ok(2));
        assert!(matches!(cx.actions()[..], [Action::Broadcast(_)]));
        assert_eq!(verdict(cx, &new, refused(), None), Ok(0), "the peer already has the same members");
    }

    #[test]
    fn name_is_free_once_policy_confirms_old_process_is_gone() {
        let new = elsewhere("a", 2);
        for (policy, old, expected) in [
            (PartitionPolicy::Both, Ok(Record::named("a").identity), Err(Reason::Conflict)),
            (PartitionPolicy::Both, Err(DialError::Handshake), Ok(0)),
            (PartitionPolicy::Majority, Err(DialError::Handshake), Err(Reason::Conflict)),
            (PartitionPolicy::Majority, refused(), Ok(0)),
        ] {
            let cx = &mut Context::among(&["a"]);
            cx.change_record(|record| record.policy = policy);
            assert_eq!(verdict(cx, &new, Ok(new.clone()), Some(old)), expected, "{policy}");
        }
        assert_eq!(
            verdict(&mut Context::among(&[]), &elsewhere("me", 2), refused(), None),
            Err(Reason::Conflict)
        );
    }

    #[test]
    fn outdated_generation_is_rejected() {
        for new in [elsewhere("a", 0), elsewhere("a", 1)] {
            let cx = &mut Context::among(&["a"]);
            assert_eq!(verdict(cx, &new, Ok(new.clone()), Some(refused())), Err(Reason::Generation));
        }
    }
}
