//! The requests between the nodes that have one limit, and their encodings. The name of a limit is equal on
//! all nodes.

use bytes::Bytes;
use cluster::{Body, MAX_BODY_BYTES, Malformed, PeerCall};
use model::source_state::SourceId;

use super::copies::{PieceRequest, PieceStatus};
use super::record::{self, Record, decode_ids, encode_id};
use super::succession::SuccessorList;

/// Stores a piece of the sender's backup.
#[derive(Clone)]
pub(super) struct Backup {
    pub limit: String,
}

impl PeerCall for Backup {
    const KIND: &str = "limit.backup";
    type Request = PieceRequest;
    type Response = PieceStatus;

    fn scope(&self) -> Option<String> {
        Some(self.limit.clone())
    }
}

/// Stores a piece of the sender's pushed series.
#[derive(Clone)]
pub(crate) struct SharePushed {
    pub limit: String,
}

impl PeerCall for SharePushed {
    const KIND: &str = "limit.pushed";
    type Request = PieceRequest;
    type Response = PieceStatus;

    fn scope(&self) -> Option<String> {
        Some(self.limit.clone())
    }
}

/// Returns those of the sources that are active on the node.
pub(super) struct Offer {
    pub limit: String,
}

impl PeerCall for Offer {
    const KIND: &str = "limit.offer";
    type Request = SourceList;
    type Response = SourceList;

    fn scope(&self) -> Option<String> {
        Some(self.limit.clone())
    }
}

/// Returns the waiting records of the sources, and those in backups.
pub(crate) struct Fetch {
    pub limit: String,
}

impl PeerCall for Fetch {
    const KIND: &str = "limit.fetch";
    type Request = SourceList;
    type Response = RecordList;

    fn scope(&self) -> Option<String> {
        Some(self.limit.clone())
    }
}

/// Returns the records of the predecessors, whose origins are the requested sources.
pub(super) struct FetchPredecessors {
    pub limit: String,
}

impl PeerCall for FetchPredecessors {
    const KIND: &str = "limit.predecessors";
    type Request = SuccessorList;
    type Response = RecordList;

    fn scope(&self) -> Option<String> {
        Some(self.limit.clone())
    }
}

/// Restores records.
pub(super) struct Restore {
    pub limit: String,
}

impl PeerCall for Restore {
    const KIND: &str = "limit.series";
    type Request = RecordList;
    type Response = ();

    fn scope(&self) -> Option<String> {
        Some(self.limit.clone())
    }
}

/// The key and the replica of each source.
pub(crate) struct SourceList;

impl Body for SourceList {
    type Value = Vec<SourceId>;

    fn encode(sources: &Self::Value) -> Result<Bytes, Malformed> {
        Ok(sources.iter().copied().flat_map(encode_id).collect())
    }

    fn decode(body: Bytes) -> Result<Self::Value, Malformed> {
        Ok(decode_ids(&body).collect())
    }
}

/// Records as in a file.
pub(crate) struct RecordList;

impl Body for RecordList {
    type Value = Vec<Record>;

    fn encode(records: &Self::Value) -> Result<Bytes, Malformed> {
        Ok(record::encode(records).into())
    }

    fn decode(body: Bytes) -> Result<Self::Value, Malformed> {
        record::decode(&body).ok_or_else(|| Malformed::new("malformed records of series"))
    }
}

/// Removes the records that do not fit into a response.
pub(super) fn fit_response(mut records: Vec<Record>) -> Vec<Record> {
    let mut capacity = MAX_BODY_BYTES;

    records.retain(|record| {
        let Some(rest) = capacity.checked_sub(record.encoded_len()) else { return false };
        capacity = rest;
        true
    });
    records
}
