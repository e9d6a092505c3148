//! The nodes that are not members but may return with a backlog: those that were lost, those that left with
//! samples on their disk, and the peers of this node's previous process.
//!
//! The file `peers` in the queue directory lists the last kind, one name per line. It exists only while the
//! endpoint fails or waits for other nodes, so a restart of a healthy cluster waits for no one.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::time::Duration;

use cluster::{LostNode, Peer, State};
use tokio::time::Instant;

const FILE: &str = "peers";
/// How long a node is remembered, as the cluster remembers lost ones.
const REMEMBERED: Duration = Duration::from_secs(3600);
/// The most nodes that are expected back.
const MAX_EXPECTED: usize = 1024;

/// See the module.
#[derive(Default)]
pub(super) struct Absent {
    /// Nodes that the cluster does not list as lost, and since when they are expected.
    expected: BTreeMap<String, Instant>,
    /// The cluster's lost nodes at the last update, with the time of that update.
    lost: Vec<(LostNode, Instant)>,
}

impl Absent {
    /// Expects the peers of the previous process.
    pub(super) fn load(directory: &Path, now: Instant) -> Self {
        let mut absent = Self::default();
        let names = std::fs::read_to_string(directory.join(FILE)).unwrap_or_default();
        names.lines().for_each(|name| absent.expect(name.to_owned(), now));
        absent
    }

    pub(super) fn expect(&mut self, node: String, now: Instant) {
        if self.expected.len() < MAX_EXPECTED {
            self.expected.insert(node, now);
        }
    }

    /// Forgets the nodes that have returned, and adds those that were lost.
    pub(super) fn update(&mut self, members: &[Peer], lost: Vec<LostNode>, now: Instant) {
        for member in members.iter().filter(|member| member.state != State::Terminating) {
            self.expected.remove(&member.name);
        }
        self.expected.retain(|_, since| now - *since < REMEMBERED);
        self.lost = lost.into_iter().map(|node| (node, now)).collect();
    }

    /// Returns the absent nodes, with the time since each disappeared.
    pub(super) fn list(&self, now: Instant) -> Vec<(String, Duration)> {
        let expected = self.expected.iter().map(|(name, since)| (name.clone(), now - *since));
        let lost = self.lost.iter().map(|(node, at)| (node.name.clone(), node.ago + (now - *at)));
        expected.chain(lost).collect()
    }
}

/// Replaces the file, or deletes it if there are no `names`.
pub(super) fn save(directory: &Path, names: &BTreeSet<String>) -> io::Result<()> {
    let path = directory.join(FILE);
    if names.is_empty() {
        return match std::fs::remove_file(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        };
    }
    let temporary = path.with_extension("new");
    let mut file =
        std::fs::File::options().write(true).create(true).truncate(true).mode(0o600).open(&temporary)?;
    file.write_all(names.iter().flat_map(|name| [name.as_str(), "\n"]).collect::<String>().as_bytes())?;
    std::fs::rename(temporary, path)
}
