//! The encoding of messages for the `majority` policy: reports, and ownership messages with a number prefix.
//! `quorum` interprets them.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use prost::Message;

use crate::{
    membership::MAX_NAME_BYTES,
    quorum::{self, Ballot, Lineage, Name, Nodes, State},
};

/// The maximum number of names in a list: as many as a node remembers.
const MAX_NAMES: usize = crate::membership::table::MAX_NODES;

/// A report on the wire.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct QuorumReport {
    #[prost(uint64, tag = "1")]
    to: u64,
    #[prost(uint64, tag = "2")]
    number: u64,
    #[prost(uint64, tag = "3")]
    heard: u64,
    #[prost(uint64, tag = "4")]
    version: u64,
    #[prost(message, optional, tag = "5")]
    state: Option<Electorate>,
    #[prost(message, repeated, tag = "6")]
    lost: Vec<NamedNumber>,
    #[prost(uint64, tag = "7")]
    known: u64,
}

/// A name with a number, such as a node and its generation or a proposer and its round.
#[derive(Clone, PartialEq, Eq, prost::Message)]
struct NamedNumber {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(uint64, tag = "2")]
    number: u64,
}

#[derive(Clone, PartialEq, Eq, prost::Message)]
struct Electorate {
    #[prost(message, optional, tag = "1")]
    founded: Option<NamedNumber>,
    #[prost(uint64, tag = "2")]
    epoch: u64,
    #[prost(message, repeated, tag = "3")]
    nodes: Vec<NamedNumber>,
    #[prost(message, repeated, tag = "4")]
    previous: Vec<NamedNumber>,
    #[prost(bool, tag = "5")]
    amnesic: bool,
    #[prost(message, optional, tag = "6")]
    promised: Option<NamedNumber>,
    #[prost(message, optional, tag = "7")]
    accepted_in: Option<NamedNumber>,
    #[prost(message, repeated, tag = "8")]
    accepted: Vec<NamedNumber>,
}

impl QuorumReport {
    /// Encodes a report.
    pub(crate) fn write(report: &quorum::QuorumReport) -> Bytes {
        let lost = report.lost.iter().map(|(name, number)| named(name, *number)).collect();
        let state = report.state.as_ref().map(electorate);
        let quorum::QuorumReport { to, number, heard, version, known, .. } = *report;
        Self { to, number, heard, version, state, lost, known }.encode_to_vec().into()
    }

    /// Decodes a report. Returns `None` if the bytes are invalid.
    pub(crate) fn read(payload: &[u8]) -> Option<quorum::QuorumReport> {
        let Self { to, number, heard, version, state, lost, known } = Self::decode(payload).ok()?;
        let state = match state {
            Some(state) => Some(state.read()?),
            None => None,
        };
        let lost = pairs(lost)?;
        Some(quorum::QuorumReport { to, number, heard, version, state, known, lost })
    }
}

impl Electorate {
    fn read(self) -> Option<State> {
        let (founder, founded_ms) = self.founded?.read()?;
        let promised = match self.promised {
            Some(promised) => Some(ballot(promised)?),
            None => None,
        };
        let accepted = match self.accepted_in {
            Some(accepted_in) => Some((ballot(accepted_in)?, nodes(self.accepted)?)),
            None => None,
        };

        Some(State {
            lineage: Lineage { founded_ms, founder },
            epoch: self.epoch,
            nodes: nodes(self.nodes).filter(|nodes| !nodes.is_empty())?,
            previous: nodes(self.previous)?,
            amnesic: self.amnesic,
            promised,
            accepted,
        })
    }
}

impl NamedNumber {
    fn read(self) -> Option<(Name, u64)> {
        let is_valid = !self.name.is_empty()
            && self.name.len() <= MAX_NAME_BYTES
            && !self.name.contains(char::is_control);
        is_valid.then(|| (Name::from(self.name), self.number))
    }
}

fn electorate(state: &State) -> Electorate {
    Electorate {
        founded: Some(named(&state.lineage.founder, state.lineage.founded_ms)),
        epoch: state.epoch,
        nodes: named_nodes(&state.nodes),
        previous: named_nodes(&state.previous),
        amnesic: state.amnesic,
        promised: state.promised.as_ref().map(named_ballot),
        accepted_in: state.accepted.as_ref().map(|(ballot, _)| named_ballot(ballot)),
        accepted: state.accepted.as_ref().map(|(_, nodes)| named_nodes(nodes)).unwrap_or_default(),
    }
}

fn named_nodes(nodes: &Nodes) -> Vec<NamedNumber> {
    nodes.iter().map(|(name, generation)| named(name, *generation)).collect()
}

fn named_ballot(ballot: &Ballot) -> NamedNumber {
    named(&ballot.proposer, ballot.round)
}

fn named(name: &Name, number: u64) -> NamedNumber {
    NamedNumber { name: name.to_string(), number }
}

fn ballot(named: NamedNumber) -> Option<Ballot> {
    named.read().map(|(by, round)| Ballot { round, proposer: by })
}

fn nodes(list: Vec<NamedNumber>) -> Option<Nodes> {
    pairs(list).map(Nodes::from_iter)
}

fn pairs(list: Vec<NamedNumber>) -> Option<Vec<(Name, u64)>> {
    if list.len() > MAX_NAMES {
        return None;
    }
    list.into_iter().map(NamedNumber::read).collect()
}

/// Prefixes an ownership message with the last report number that the sender received from the receiver.
pub(crate) fn add_stamp(number: u64, message: &[u8]) -> Bytes {
    let mut bytes = BytesMut::with_capacity(size_of::<u64>() + message.len());
    bytes.put_u64(number);
    bytes.put_slice(message);
    bytes.freeze()
}

/// Splits a stamped message into its number and the ownership message.
pub(crate) fn split_stamp(mut payload: Bytes) -> Option<(u64, Bytes)> {
    if payload.len() < size_of::<u64>() {
        return None;
    }
    let number = payload.get_u64();
    Some((number, payload))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report() -> quorum::QuorumReport {
        let nodes = |names: &[&str]| names.iter().map(|name| (Name::from(*name), 7)).collect::<Nodes>();
        let ballot = Ballot { round: 3, proposer: Name::from("b") };
        let state = State {
            lineage: Lineage { founded_ms: 5, founder: Name::from("a") },
            epoch: 9,
            nodes: nodes(&["a", "b"]),
            previous: nodes(&["a"]),
            amnesic: true,
            promised: Some(ballot.clone()),
            accepted: Some((ballot, nodes(&["a", "b", "c"]))),
        };
        quorum::QuorumReport {
            to: 1,
            number: 2,
            heard: 3,
            version: 4,
            state: Some(state),
            known: 6,
            lost: vec![(Name::from("d"), 8)],
        }
    }

    #[test]
    fn report_round_trips() {
        assert_eq!(QuorumReport::read(&QuorumReport::write(&report())), Some(report()));
        let short = quorum::QuorumReport { state: None, lost: Vec::new(), ..report() };
        assert_eq!(QuorumReport::read(&QuorumReport::write(&short)), Some(short));
    }

    #[test]
    fn invalid_reports_are_rejected() {
        assert_eq!(QuorumReport::read(b"\xff\xff"), None);
        let corruptions: [fn(&mut quorum::QuorumReport); 3] = [
            |report| report.lost.push((Name::from("a\nb"), 1)),
            |report| report.lost = (0..=MAX_NAMES).map(|index| (Name::from(index.to_string()), 1)).collect(),
            |report| report.state.as_mut().unwrap().nodes.clear(),
        ];
        for (index, corrupt) in corruptions.into_iter().enumerate() {
            let mut report = report();
            corrupt(&mut report);
            assert_eq!(QuorumReport::read(&QuorumReport::write(&report)), None, "case {index}");
        }
    }

    #[test]
    fn stamp_round_trips() {
        assert_eq!(split_stamp(add_stamp(300, b"message")), Some((300, Bytes::from_static(b"message"))));
        assert_eq!(split_stamp(Bytes::from_static(b"short")), None);
    }
}
