//! The response to a request with partials.
//!
//! It has the version byte, a [`PeerStatus`], a bit set of the partitions that the node holds and then,
//! for each of them and each rule, the sender's mark and the last written window. Further entries of that form
//! have a [`Notice`] in the rule's hash, so a node that does not know them takes them for those of other rules.

use std::collections::BTreeMap;

use crate::attendance::DeliveryTimes;
use crate::codec::{MESSAGE_VERSION, Reader, Writer};
use crate::directory::Directory;
use crate::{PARTITIONS, Timestamps};

/// What the window of a further entry is. The value is combined with the rule's hash by XOR.
#[derive(Clone, Copy)]
pub(super) enum Notice {
    /// The last one whose frames a held partition discards.
    Floor = 1,
    /// The last one that a forfeited partition has written.
    Forfeit = 2,
}

/// What a node reports about itself.
pub(super) struct PeerStatus {
    pub(super) timestamps: Timestamps,
    pub(super) directory: Directory,
    /// Its previous rules, as far as results may still include their series.
    pub(super) retired: Directory,
    /// The node has discarded samples from before this time.
    pub(super) lost_until: i64,
    pub(super) delivered: DeliveryTimes,
    /// The series that the recipient must isolate.
    pub(super) duplicates: Vec<u64>,
}

impl PeerStatus {
    /// Includes the rules unless their hash is `recipients_rules`.
    fn encode(&self, recipients_rules: u64, out: &mut Writer) {
        out.flag(self.timestamps == Timestamps::Output);

        let hash = self.directory.hash();
        out.fixed(hash);
        out.flag(hash != recipients_rules);
        if hash != recipients_rules {
            self.directory.encode(out);
        }

        self.retired.encode(out);
        out.time(self.lost_until);
        self.delivered.iter().for_each(|time| out.time(*time));

        out.count(self.duplicates.len());
        self.duplicates.iter().for_each(|series| out.fixed(*series));
    }

    fn decode(input: &mut Reader<'_>, own: &Directory) -> Option<Self> {
        let timestamps = if input.flag()? { Timestamps::Output } else { Timestamps::WindowEnd };

        let hash = input.fixed()?;
        let directory = if input.flag()? {
            Directory::decode(input)?
        } else {
            (hash == own.hash()).then(|| own.clone())?
        };

        let retired = Directory::decode(input)?;
        let lost_until = input.time()?;
        let mut delivered = [0; PARTITIONS];
        for time in &mut delivered {
            *time = input.time()?;
        }

        let duplicates = (0..input.count()?).map(|_| input.fixed()).collect::<Option<_>>()?;
        Some(Self { timestamps, directory, retired, lost_until, delivered, duplicates })
    }
}

/// How far a partition has processed the frames of the recipient.
#[derive(Clone, Copy)]
pub(super) struct Progress {
    /// The highest merged sequence number.
    pub(super) merged: u64,
    /// The last written window.
    pub(super) written: i64,
}

pub(super) struct Response {
    pub(super) status: PeerStatus,
    /// One bit for each partition that the node holds.
    pub(super) held: u64,
    /// By rule hash and partition.
    pub(super) progress: BTreeMap<(u64, usize), Progress>,
}

impl Response {
    pub(super) fn holds(&self, index: usize) -> bool {
        self.held & (1 << index) != 0
    }

    pub(super) fn add_notice(&mut self, notice: Notice, rule: u64, index: usize, window: i64) {
        self.progress.insert((rule ^ notice as u64, index), Progress { merged: 0, written: window });
    }

    /// Returns the window of a notice.
    pub(super) fn notice(&self, notice: Notice, rule: u64, index: usize) -> Option<i64> {
        self.progress.get(&(rule ^ notice as u64, index)).map(|progress| progress.written)
    }

    pub(super) fn encode(&self, recipients_rules: u64) -> Vec<u8> {
        let mut out = Writer(vec![MESSAGE_VERSION]);
        self.status.encode(recipients_rules, &mut out);

        out.fixed(self.held);
        for ((rule, partition), progress) in &self.progress {
            out.fixed(*rule);
            out.count(*partition);
            out.varint(progress.merged);
            out.time(progress.written);
        }
        out.0
    }

    /// Also returns `None` if the response refers to rules that this node had before `own`.
    pub(super) fn decode(bytes: &[u8], own: &Directory) -> Option<Self> {
        let mut input = Reader(bytes.strip_prefix(&[MESSAGE_VERSION])?);
        let status = PeerStatus::decode(&mut input, own)?;

        let mut response = Self { status, held: input.fixed()?, progress: BTreeMap::new() };
        while !input.is_empty() {
            let key = (input.fixed()?, input.partition()?);
            response.progress.insert(key, Progress { merged: input.varint()?, written: input.time()? });
        }
        Some(response)
    }
}
