//! Cluster membership: the records that nodes publish, and the table that combines them with local
//! observations. Streams, gossip, joining and ownership are in other modules.

mod record;
pub(crate) mod table;

pub(crate) use record::{Identity, Phase, Record};
pub use record::{MAX_NAME_BYTES, State};
