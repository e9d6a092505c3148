//! The nodes that are not members but may return with a backlog: those that were lost while they were
//! behind, those that left with samples on their disk, and the peers of this node's previous process.
//!
//! The file `peers` in the queue directory carries them over a restart. Each line has the name of a member,
//! or the name of an absent node, a tab, and the time of its disappearance in milliseconds since the epoch.
//! Only members that are behind are listed, so a restart of a healthy cluster waits for no one.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use cluster::{LostNode, Peer, State};
use platform::atomic_file::{Durability, Replacement};
use tokio::time::Instant;

const PEERS_FILE: &str = "peers";
/// How long an absent node is tracked. It matches the cluster's retention of lost nodes.
const RETENTION: Duration = Duration::from_secs(3600);
/// The maximum number of nodes that are expected to return.
const MAX_EXPECTED: usize = 1024;

/// How long a node had been absent at a given instant.
#[derive(Clone, Copy)]
struct Absence {
    observed_at: Instant,
    ago: Duration,
}

impl Absence {
    fn ago(self, now: Instant) -> Duration {
        self.ago + (now - self.observed_at)
    }
}

/// The nodes that are not members but may return with a backlog.
#[derive(Default)]
pub(super) struct AbsentNodes {
    /// Nodes that the cluster does not list as lost.
    expected: BTreeMap<String, Absence>,
    /// Those of them that are expected only because they were members when the file was written, and when
    /// that was.
    previous_members: Option<(BTreeSet<String>, SystemTime)>,
    /// The cluster's lost nodes at the last update.
    lost: Vec<(String, Absence)>,
    /// The participants that were behind at the last update, with the start of their process.
    behind: BTreeMap<String, SystemTime>,
    /// Since when the list is complete, because it is inherited from processes that have run since then.
    pub complete_since: Option<SystemTime>,
}

impl AbsentNodes {
    /// Expects the nodes that the previous process has recorded.
    pub(super) fn load(directory: &Path, now: Instant) -> Self {
        let (mut absent, mut members, path) = (Self::default(), BTreeSet::new(), directory.join(PEERS_FILE));
        for line in std::fs::read_to_string(&path).unwrap_or_default().lines().take(MAX_EXPECTED) {
            let (name, since) = line.split_once('\t').unwrap_or((line, ""));
            let since = since.parse().ok().and_then(|ms| UNIX_EPOCH.checked_add(Duration::from_millis(ms)));
            if since.is_none() {
                members.insert(name.to_owned());
            }
            let ago = since.map(wall_clock::since).unwrap_or_default();
            absent.expected.insert(name.to_owned(), Absence { observed_at: now, ago });
        }
        let modified_at = std::fs::metadata(path).and_then(|file| file.modified());
        absent.previous_members = modified_at.ok().map(|modified_at| (members, modified_at));
        absent
    }

    /// Expects a node that leaves with a backlog.
    pub(super) fn expect_return(&mut self, node: String, now: Instant) {
        if let Some((members, _)) = &mut self.previous_members {
            members.remove(&node);
        }
        if self.expected.len() < MAX_EXPECTED {
            self.expected.insert(node, Absence { observed_at: now, ago: Duration::ZERO });
        }
    }

    /// Expects the nodes that a peer reports as absent, so that they are still awaited when that peer is
    /// gone.
    pub(super) fn inherit(&mut self, absent: &[(String, Duration)], members: &[Peer], now: Instant) {
        for (name, ago) in absent {
            if has_returned(name, members) || self.expected.len() >= MAX_EXPECTED {
                continue;
            }

            if let Some((previous, _)) = &mut self.previous_members {
                previous.remove(name);
            }
            self.expected.insert(name.clone(), Absence { observed_at: now, ago: *ago });
        }
    }

    /// Notes that the list includes what a peer has known since the time `since`.
    pub(super) fn extend_history(&mut self, since: SystemTime) {
        self.complete_since = Some(self.complete_since.map_or(since, |own| own.min(since)));
    }

    /// Expects the nodes that were behind and restarted between two updates, given the members that are
    /// `behind` now. Call this before [`Self::update`].
    pub(super) fn note_restarts(&mut self, members: &[Peer], behind: &[&Peer], now: Instant) {
        for member in members {
            if self.behind.get(&member.name).is_some_and(|started| *started != member.started) {
                self.expect_return(member.name.clone(), now);
            }
        }

        let participants = behind.iter().filter(|member| member.state == State::Participant);
        self.behind = participants.map(|member| (member.name.clone(), member.started)).collect();
    }

    /// Forgets the nodes that have returned, and adds those that were lost.
    pub(super) fn update(&mut self, members: &[Peer], lost: Vec<LostNode>, now: Instant) {
        // Peers that know the time before the file was written report which previous members have a backlog.
        let starts = members.iter().filter(|member| !member.is_self).map(|member| member.started);
        let known_since = starts.chain(self.complete_since).min();
        let is_covered =
            |(_, written_at): &mut (_, SystemTime)| known_since.is_some_and(|since| since < *written_at);
        if let Some((previous, _)) = self.previous_members.take_if(is_covered) {
            self.expected.retain(|name, _| !previous.contains(name));
        }

        // The cluster stops listing a node as lost once it is a member, which may not have opened its queues.
        for (name, absence) in std::mem::take(&mut self.lost) {
            if lost.iter().all(|node| node.name != name) && self.expected.len() < MAX_EXPECTED {
                self.expected.insert(name, absence);
            }
        }

        self.expected.retain(|name, _| !has_returned(name, members));
        self.expected.retain(|_, since| since.ago(now) < RETENTION);

        // Samples have already waited for the node while its loss was being detected.
        self.lost = lost
            .into_iter()
            .map(|node| (node.name, Absence { observed_at: now, ago: node.silent_for }))
            .collect();
    }

    /// Returns the absent nodes, with the time since each disappeared.
    pub(super) fn list(&self, now: Instant) -> Vec<(String, Duration)> {
        let all = self.expected.iter().chain(self.lost.iter().map(|(name, since)| (name, since)));
        all.map(|(name, since)| (name.clone(), since.ago(now))).collect()
    }
}

/// Returns whether a node has opened its queues. A viewer may still be waiting for a secret or a module.
pub(super) fn has_returned(name: &str, members: &[Peer]) -> bool {
    members.iter().any(|member| member.name == name && (member.is_self || member.state == State::Participant))
}

/// Replaces the file, or deletes it if there are no `nodes`. An absent node has the time since it
/// disappeared.
pub(super) fn save(directory: &Path, nodes: &BTreeMap<String, Option<Duration>>) -> io::Result<()> {
    let path = directory.join(PEERS_FILE);
    if nodes.is_empty() {
        return match std::fs::remove_file(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        };
    }
    let now = wall_clock::since(UNIX_EPOCH);
    let line = |(name, ago): (&String, &Option<Duration>)| match ago {
        Some(ago) => format!("{name}\t{}\n", now.saturating_sub(*ago).as_millis()),
        None => format!("{name}\n"),
    };
    let content: String = nodes.iter().map(line).collect();
    let replacement = Replacement::write(&path, content.as_bytes(), Durability::ProcessCrash)?;

    // The next process compares this time with the start times of nodes, so it must come from their clock.
    // A file system that rejects the call has set its own time.
    let _ = replacement.file().set_modified(wall_clock::now());
    replacement.commit()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn absence_includes_the_time_to_detect_the_loss() {
        let now = Instant::now();
        let silent_for = Duration::from_secs(9);
        let addr = "127.0.0.1:1".parse().unwrap();
        let lost = LostNode {
            name: "a".to_owned(),
            addr,
            ago: Duration::ZERO,
            silent_for,
            backlogs: <_>::default(),
        };

        let mut absent = AbsentNodes::default();
        absent.update(&[], vec![lost], now);
        assert_eq!(absent.list(now), [("a".to_owned(), silent_for)]);

        absent.update(&[], Vec::new(), now);
        assert_eq!(absent.list(now), [("a".to_owned(), silent_for)], "it is not a participant yet");
    }

    #[test]
    fn previous_members_are_not_awaited_if_the_inherited_list_is_older_than_the_file() {
        let directory = tempfile::tempdir().unwrap();
        let now = Instant::now();
        save(directory.path(), &[("crashed".to_owned(), None), ("left".to_owned(), None)].into()).unwrap();

        let mut absent = AbsentNodes::load(directory.path(), now);
        let inherited = [("crashed".to_owned(), Duration::from_secs(5))];
        absent.inherit(&inherited, &[], now);
        absent.extend_history(wall_clock::now() + RETENTION);
        absent.update(&[], Vec::new(), now);
        assert_eq!(absent.list(now).len(), 2);

        absent.extend_history(wall_clock::now() - RETENTION);
        absent.update(&[], Vec::new(), now);
        assert_eq!(absent.list(now), inherited);
    }

    #[test]
    fn restart_keeps_timeout_of_absent_node() {
        let (directory, now) = (tempfile::tempdir().unwrap(), Instant::now());
        let nodes = [("gone".to_owned(), Some(Duration::from_secs(600))), ("member".to_owned(), None)];
        save(directory.path(), &nodes.into()).unwrap();
        let [gone, member] = &AbsentNodes::load(directory.path(), now).list(now)[..] else { panic!() };
        assert!(gone.0 == "gone" && gone.1 >= Duration::from_secs(600));
        assert_eq!(*member, ("member".to_owned(), Duration::ZERO));
    }
}
