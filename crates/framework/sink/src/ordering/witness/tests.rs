//! When the list of a lost node counts, and who keeps it.

use super::*;

const SECOND: Duration = Duration::from_secs(1);

impl Witness {
    /// Returns whether the list of a member includes `source`.
    pub(in super::super) fn lists(&self, member: &str, source: u64) -> bool {
        let list = self.members.get(member).and_then(|member| member.list.as_ref());
        list.is_some_and(|list| list.sources.contains(&source))
    }
}

fn peer(name: &str) -> Peer {
    Peer {
        name: name.to_owned(),
        addr: "10.0.0.1:1".parse().unwrap(),
        is_self: false,
        state: State::Participant,
        version: String::new(),
        config_hash: String::new(),
        full_config_hash: String::new(),
        ready: true,
        started: SystemTime::UNIX_EPOCH,
        placement: <_>::default(),
        load: 0,
        zone: String::new(),
        keys: None,
        target_keys: None,
        keys_differ: false,
        clock_ahead_ms: None,
        key_ids: None,
        backlogs: Backlogs::default(),
    }
}

/// Returns a witness that has fetched the list of `a` at the time `now`, and also knows `b`.
fn witness(now: Instant) -> Witness {
    let mut witness = Witness::default();
    witness.update(&[peer("a"), peer("b")], &[], |_| true, now);
    witness.record_list(&peer("a"), Some(vec![1, 2]), now);
    witness
}

/// Loses `a`, and returns which of the sources 2 and 3 wait for it, if that is known.
fn lose(witness: &mut Witness, remaining: &[Peer], now: Instant) -> Option<Vec<u64>> {
    let Peer { name, addr, backlogs, .. } = peer("a");
    let lost = LostNode { name, addr, backlogs, ago: Duration::ZERO, silent_for: Duration::ZERO };

    witness.update(remaining, &[lost], |_| true, now);
    witness.select("a", Duration::ZERO, &[2, 3], now)
}

#[test]
fn list_counts_only_if_it_is_recent() {
    let now = Instant::now();
    assert_eq!(lose(&mut witness(now), &[peer("b")], now + SECOND), Some(vec![2]));
    assert_eq!(lose(&mut witness(now), &[peer("b")], now + MAX_LIST_AGE + SECOND), None);
}

#[test]
fn list_does_not_count_after_a_possible_transfer() {
    let now = Instant::now();
    let leaving = Peer { state: State::Terminating, ..peer("b") };
    assert_eq!(lose(&mut witness(now), &[leaving], now + SECOND), None);
    assert_eq!(lose(&mut witness(now), &[], now + SECOND), None);
}

#[test]
fn list_counts_if_the_leaving_node_has_nothing_to_transfer() {
    let now = Instant::now();
    let is_behind = |backlogs: &Backlogs| *backlogs == Backlogs::Unknown;
    let behind = Peer { backlogs: Backlogs::Unknown, ..peer("a") };
    let leaving = Peer { state: State::Terminating, ..peer("b") };

    let mut witness = Witness::default();
    witness.update(&[behind.clone(), leaving], &[], is_behind, now);
    witness.record_list(&behind, Some(vec![1, 2]), now);

    let Peer { name, addr, backlogs, .. } = behind;
    let lost = LostNode { name, addr, backlogs, ago: Duration::ZERO, silent_for: Duration::ZERO };
    witness.update(&[], &[lost], is_behind, now + SECOND);
    assert_eq!(witness.select("a", Duration::ZERO, &[2, 3], now + SECOND), Some(vec![2]));
}

#[test]
fn list_of_a_previous_process_does_not_count() {
    let now = Instant::now();
    let mut witness = witness(now);
    lose(&mut witness, &[peer("b")], now);

    let restarted = Peer { started: wall_clock::now(), ..peer("a") };
    witness.update(&[restarted, peer("b")], &[], |_| true, now);
    assert_eq!(lose(&mut witness, &[peer("b")], now + SECOND), None);
}

#[test]
fn node_witnesses_its_predecessors() {
    let mut members = ["a", "b", "c", "d", "e", "f"].map(peer);
    members[1].is_self = true;

    let names: Vec<&str> = witnessed(&members).iter().map(|peer| peer.name.as_str()).collect();
    assert_eq!(names, ["a", "f", "e"]);
}

#[test]
fn leave_that_begins_after_the_last_sign_of_life_does_not_matter() {
    let start = Instant::now();
    let mut witness = witness(start);
    witness.update(&[peer("a"), peer("b")], &[], |_| true, start + 2 * SECOND);

    let Peer { name, addr, backlogs, .. } = peer("a");
    let silent_for = 8 * SECOND;
    let lost = LostNode { name, addr, backlogs, ago: Duration::ZERO, silent_for };
    witness.update(&[], &[lost], |_| true, start + silent_for);

    assert_eq!(witness.select("a", silent_for, &[2, 3], start + silent_for), Some(vec![2]));
}
