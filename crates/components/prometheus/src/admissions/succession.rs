//! Finds the admitted series of a target by its ID, after it has changed both its key and its node.

use bytes::Bytes;
use cluster::{Body, Cluster, Malformed};
use model::source_state::SourceId;
use tokio::runtime::Handle;

use super::calls::{FetchPredecessors, fit_response};
use super::record::{ID_BYTES, Record, decode_ids, encode_id};

/// The name under which a node responds for the `series_limit` of all its jobs. A predecessor can belong to
/// another job than its successor.
pub(crate) const ALL_JOBS: &str = "prometheus.scrape";
/// The size of an encoded [`Successor`].
const SUCCESSOR_BYTES: usize = ID_BYTES + size_of::<u64>();

/// A target that a node has acquired without state, and that may replace one with the same labels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Successor {
    pub(crate) source: SourceId,
    /// See [`model::Slot::target`].
    pub(crate) target: u64,
}

impl Successor {
    fn encode(self) -> impl Iterator<Item = u8> {
        encode_id(self.source).chain(self.target.to_be_bytes())
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (source, target) = bytes.split_last_chunk::<8>()?;
        Some(Self { source: decode_ids(source).next()?, target: u64::from_be_bytes(*target) })
    }
}

/// Any number of `key │ replica │ target ID`, in 8, 4 and 8 big-endian bytes.
pub(super) struct SuccessorList;

impl Body for SuccessorList {
    type Value = Vec<Successor>;

    fn encode(successors: &Self::Value) -> Result<Bytes, Malformed> {
        Ok(successors.iter().copied().flat_map(Successor::encode).collect())
    }

    fn decode(body: Bytes) -> Result<Self::Value, Malformed> {
        let successors: Option<_> = body.chunks(SUCCESSOR_BYTES).map(Successor::decode).collect();
        successors.ok_or_else(|| Malformed::new("malformed list of targets"))
    }
}

/// Responds for the limit with this name. `find` returns the records for the successors, or `None` if the
/// limit was removed.
pub(crate) fn respond_to_successors(
    cluster: &Cluster,
    name: &str,
    find: impl Fn(&[Successor]) -> Option<Vec<Record>> + Send + Sync + 'static,
) {
    let call = FetchPredecessors { limit: name.to_owned() };

    cluster.calls().serve_blocking(&call, &Handle::current(), move |successors| {
        Ok(fit_response(find(&successors).ok_or("the component was removed")?))
    });
}
