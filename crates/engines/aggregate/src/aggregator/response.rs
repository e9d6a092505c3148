//! The response to a request with partials.
//!
//! Version 1 is a bit set of the partitions that the node holds and then, for each of them and each rule, the
//! sender's mark and the last written window. Version 2 starts with a [`PeerStatus`].

use std::collections::BTreeMap;

use crate::PARTITIONS;
use crate::attendance::DeliveryTimes;
use crate::codec::{Reader, Version, Writer};
use crate::directory::Directory;

/// The encoding of [`PeerStatus::is_aggregating`] if it is set.
const AGGREGATING: u8 = 2;

/// What a node reports about itself.
pub(super) struct PeerStatus {
    /// Only 1.1.0 uses this: a node that has missed voters resumes when a peer aggregates.
    pub(super) is_aggregating: bool,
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
        out.0.push(if self.is_aggregating { AGGREGATING } else { 0 });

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
        let is_aggregating = input.byte()? == AGGREGATING;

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
        Some(Self { is_aggregating, directory, retired, lost_until, delivered, duplicates })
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
    /// `None` to or from 1.0.0.
    pub(super) status: Option<PeerStatus>,
    /// One bit for each partition that the node holds.
    pub(super) held: u64,
    /// By rule hash and partition.
    pub(super) progress: BTreeMap<(u64, usize), Progress>,
}

impl Response {
    pub(super) fn version(&self) -> Version {
        if self.status.is_some() { Version::V2 } else { Version::V1 }
    }

    pub(super) fn encode(&self, recipients_rules: u64) -> Vec<u8> {
        let mut out = Writer(vec![self.version() as u8]);
        if let Some(status) = &self.status {
            status.encode(recipients_rules, &mut out);
        }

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
        let mut input = Reader(bytes);
        let status = match Version::decode(&mut input)? {
            Version::V1 => None,
            Version::V2 => Some(PeerStatus::decode(&mut input, own)?),
        };

        let mut response = Self { status, held: input.fixed()?, progress: BTreeMap::new() };
        while !input.is_empty() {
            let key = (input.fixed()?, input.partition()?);
            response.progress.insert(key, Progress { merged: input.varint()?, written: input.time()? });
        }
        Some(response)
    }
}
